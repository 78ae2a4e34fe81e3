#include "services/broker/edge/hot_calls_handler.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/v2/call_info_convert.h"

namespace fulmar::broker {
namespace {

grpc::Status ToGrpc(const absl::Status& status) { return {grpc::StatusCode::INVALID_ARGUMENT, std::string(status.message())}; }

DataPlane::UnaryReply ReplyTo(common::ServerCall& call) {
  return [&call](absl::StatusOr<std::string> response) {
    if (response.ok()) call.Answer({.head = *std::move(response), .body = {}});
    else call.Finish(ToGrpc(response.status()));
  };
}

// One ReceiveMessage, until its answer has left or its client is gone.
class ReceiveCall final : public common::ServerReactor {
 public:
  ReceiveCall(common::ServerCall& call, DataPlane& data_plane) : ServerReactor(call), data_plane_(data_plane) {}

  void Begin(std::string_view request) { waiting_ = data_plane_.Receive(v2edge::CallInfoOf(context()), request, std::make_unique<Stream>(*this)); }

  void OnCancel() override {
    data_plane_.CancelReceive(waiting_);
    Finish(grpc::Status::CANCELLED);
  }
  // A client whose stream fails handles none of its messages, whatever had arrived.
  void OnDone() override {
    if (done_) std::move(done_)(call().is_complete() ? parts_ : 0);
    delete this;
  }

 private:
  // What the data plane holds of the call. It can be gone long before the call is.
  class Stream final : public ReceiveStream {
   public:
    explicit Stream(ReceiveCall& owner) : owner_(owner) {}
    void Reply(ReceiveAnswer answer, absl::AnyInvocable<void(size_t) &&> done) override {
      owner_.parts_ = answer.parts;
      owner_.done_ = std::move(done);
      for (common::SharedBytes& piece : answer.pieces) owner_.call().WriteFramed(std::move(piece));
      owner_.Finish(grpc::Status::OK);
    }
    void Fail(absl::Status status) override { owner_.Finish(ToGrpc(status)); }

   private:
    ReceiveCall& owner_;
  };

  DataPlane& data_plane_;
  DataPlane::ReceiveCall waiting_ = 0;
  size_t parts_ = 0;
  absl::AnyInvocable<void(size_t taken) &&> done_;
};

}  // namespace

void HotCalls::Send(common::ServerCall& call, std::string_view /*request*/) { data_plane_.Send(v2edge::CallInfoOf(call.context()), call.OwnRequest(), ReplyTo(call)); }

void HotCalls::Ack(common::ServerCall& call, std::string_view request) { data_plane_.Ack(v2edge::CallInfoOf(call.context()), request, ReplyTo(call)); }

void HotCalls::Receive(common::ServerCall& call, std::string_view request) { (new ReceiveCall(call, data_plane_))->Begin(request); }

}  // namespace fulmar::broker
