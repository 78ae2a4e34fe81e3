#ifndef FULMAR_MESSAGES_CALL_H_
#define FULMAR_MESSAGES_CALL_H_

#include <memory>
#include <string>
#include <vector>

#include "services/common/grpc/rpc_service.h"
#include "services/messages/translation.h"
#include "services/v2/refusals.h"

namespace fulmar::messages {

inline constexpr char kClientIdHeader[] = "x-mq-client-id", kNamespaceHeader[] = "x-mq-namespace";

// One call of fulmar.messages.v1, over whichever transport. It makes the official protocol's calls at the dispatcher of
// its own process, in the caller's name, so a standalone server's edge or a gateway serves them like any others.
//
// Destroying it cancels what is under way. Received messages then go back without using up an attempt, unless their
// answer has left.
// Borrows: the dispatcher and the refusals. Threads: the dispatcher's loop.
class Call {
 public:
  struct Origin {
    security::Caller caller;
    std::string address;
    std::string client_id, name_space;  // the headers; empty: missing
    absl::Duration remaining = absl::InfiniteDuration();
  };
  using Done = absl::AnyInvocable<void(Outcome) &&>;

  Call(common::RpcDispatcher& dispatcher, v2edge::Refusals& refusals, Done done)
      : dispatcher_(dispatcher), refusals_(refusals), done_(std::move(done)) {}
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // Once. `done` runs later or inside this call, and may destroy this object.
  void Begin(pb::Message& request, const Origin& origin, absl::Time now);
  void NoteAnswerHasLeft() { has_left_ = true; }

 private:
  void Take(size_t index, Translation::Answer answer);
  void CountAnswer();
  void Refuse(const pb::Message& request, const Origin& origin, const absl::Status& why);
  void Finish(Outcome outcome);

  common::RpcDispatcher& dispatcher_;
  v2edge::Refusals& refusals_;
  Done done_;
  security::Caller caller_;
  absl::AnyInvocable<Outcome(const std::vector<Translation::Answer>&)> conclude_;
  std::vector<std::shared_ptr<common::ServerCall>> calls_;
  std::vector<Translation::Answer> answers_;
  size_t missing_ = 0;
  bool has_left_ = false;
};

// For a request that ends before it has reached the edge, which counts all others. Only sends and receives count.
void CountRefusal(v2edge::Refusals& refusals, const pb::Message& request, const Call::Origin& origin,
                  const v2::Status& why);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_CALL_H_
