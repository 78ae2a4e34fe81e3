#include "services/client/session/namesakes.h"

#include <mutex>
#include <set>

#include "services/client/base/chance.h"

namespace fulmar::client::internal {
namespace {

struct AllClients {
  std::mutex mutex;
  std::set<uint64_t> sender_nonces;
};

// Never destroyed, because a client may be a static object too.
AllClients& OfProcess() {
  static auto* const all = new AllClients;
  return *all;
}

}  // namespace

std::shared_ptr<const uint64_t> TakeSenderNonce(const std::string& client_id) {
  const auto give_back = [](const uint64_t* nonce) {
    const std::lock_guard lock(OfProcess().mutex);
    OfProcess().sender_nonces.erase(uint64_t{*nonce});
  };
  const std::lock_guard lock(OfProcess().mutex);
  for (size_t number = 0;; ++number) {
    // Half messages store the nonce, and Score() is the same in all versions.
    const auto [nonce, was_free] = OfProcess().sender_nonces.insert(Score(client_id, std::to_string(number)));
    if (was_free) return {&*nonce, give_back};
  }
}

}  // namespace fulmar::client::internal
