#ifndef FULMAR_GATEWAY_LINK_OWN_CALL_H_
#define FULMAR_GATEWAY_LINK_OWN_CALL_H_

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>

#include "services/common/grpc/local_caller.h"
#include "services/common/grpc/rpc_call.h"
#include "services/gateway/link/shard_call.h"

namespace fulmar::gateway {

// A call to the broker in this process. Its handler runs at once, on this loop and with the client's own headers and
// rights, and gets the bytes that the client has sent. Nothing is encoded, signed or copied on the way.
//
// The client's call stays with the gateway, which ends it when its user loses rights, and can repeat it at a new
// leader.
class OwnCall final : public ShardCall, public common::LocalCaller {
 public:
  OwnCall(const ShardLink& link, Wake wake) : ShardCall(link, std::move(wake)) {}

  void Write(common::OutBytes message) override;
  void WritesDone() override;
  size_t unsent_bytes() const override { return call_ == nullptr ? 0 : call_->unread_bytes(); }

 private:
  void Begin(const Head& head) override;
  void OpenWindow() override;
  void OnTaken() override;
  void Cancel() override { Abort(absl::CancelledError()); }
  void AfterWake() override;

  void OnMessage(common::OutBytes message) override;
  void OnFramed(common::SharedBytes run) override;
  void OnEnd(const grpc::Status& status, const common::CallContext& context) override;

  void Abort(absl::Status why);
  void Close(bool complete);

  std::shared_ptr<common::ServerCall> call_;  // It owns this object. Null once it is closed.
  std::optional<absl::Status> status_;        // The broker's, until end() tells it.
  common::Executor::TimerId deadline_ = 0;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_OWN_CALL_H_
