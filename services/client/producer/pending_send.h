#ifndef FULMAR_CLIENT_PRODUCER_PENDING_SEND_H_
#define FULMAR_CLIENT_PRODUCER_PENDING_SEND_H_

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "services/client/protocol/transport.h"

namespace fulmar::client::internal {

class Lane;
struct PendingSend;
using SendPtr = std::shared_ptr<PendingSend>;
using Sends = std::vector<SendPtr>;

// One send, from the application's call to its answer. When its time is over, it is answered wherever it is; whatever
// still holds it then skips it.
struct PendingSend : Outgoing {
  Instant deadline;
  size_t bytes = 0;
  bool is_async = false;
  SendCallback done;

  // For the loop.
  uint64_t number = 0;
  std::list<SendPtr>::iterator among_open;
  bool is_answered = false;
  int failures = 0;
  Status last_error;
  Lane* lane = nullptr;                // that was chosen last
  std::optional<Instant> stays_until;  // in that lane, whose shard may have stored it
  size_t batch_limit = kMaxBatch;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_PENDING_SEND_H_
