#ifndef FULMAR_BROKER_EDGE_WITH_USER_H_
#define FULMAR_BROKER_EDGE_WITH_USER_H_

#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "services/broker/api/client_ref.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/status.h"
#include "services/common/security/access_control.h"

namespace fulmar::broker {

inline index::MayCreate MayCreateOf(const security::Caller& caller) {
  return caller.MayCreate() ? index::MayCreate::kYes : index::MayCreate::kNo;
}

// As CallingUser::hash().
inline uint64_t UserHashOf(const security::Caller& caller) {
  return caller.user() == nullptr ? 0 : ClientHash(caller.user()->access_key);
}

// Adds all that the shard must know about the caller's user. The edges of all protocols use this function.
inline ClientRef WithUser(ClientRef client, const security::Caller& caller) {
  class User final : public CallingUser {
   public:
    explicit User(security::Caller of_call) : caller_(std::move(of_call)) {}
    uint64_t hash() const override { return UserHashOf(caller_); }
    absl::Status CheckNotDenied(std::string_view topic) const override {
      FULMAR_RETURN_IF_ERROR(caller_.CheckKept());  // A denial may have come while the call waited.
      return caller_.rights()->DeniesSub(topic) ? caller_.CheckSub(topic) : absl::OkStatus();
    }

   private:
    security::Caller caller_;
  };
  client.quota = caller.quota();
  client.may_create = MayCreateOf(caller);
  client.user = caller.is_limited() ? std::make_shared<const User>(caller) : nullptr;
  return client;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_WITH_USER_H_
