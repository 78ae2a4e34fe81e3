#include "services/gateway/link/own_call.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "services/common/grpc/addressee.h"
#include "services/common/grpc/grpc_status.h"
#include "services/v2/call_info.h"

namespace fulmar::gateway {
namespace {

// It copies only a message that has both parts.
common::SharedBytes InOnePiece(common::OutBytes message) {
  if (message.head.empty()) return std::move(message.body);
  return common::SharedBytes(std::move(message.head.append(message.body.view())));
}

}  // namespace

void OwnCall::Begin(const Head& head) {
  common::CallContext context = head.client != nullptr ? *head.client : common::CallContext();
  if (head.client != nullptr) {
    // The broker leaves to the gateway what concerns the client's connection, and does not count refusals again.
    context.AddHeader(v2edge::kConnectionHeader, absl::AlphaNum(context.connection_id()).Piece());
  } else {
    context.AddHeader(":path", absl::StrCat("/", head.service, "/", head.method));
  }
  context.SetTimeout(head.timeout);
  auto call = env().dispatcher->OpenLocally(std::move(context), common::kToBroker,
                                            std::static_pointer_cast<OwnCall>(shared_from_this()));
  if (!call.ok()) return EndUnheard(absl::UnavailableError(call.status().message()));
  call_ = *std::move(call);
  if (head.timeout == absl::InfiniteDuration()) return;
  deadline_ = env().loop.After(head.timeout, [this] {
    if (!end().has_value()) Abort(absl::DeadlineExceededError("its time is over"));
  });
}

void OwnCall::Write(common::OutBytes message) {
  if (call_ != nullptr) call_->WriteLocally(InOnePiece(std::move(message)));
}

void OwnCall::WritesDone() {
  if (call_ != nullptr) call_->EndWritingLocally();
}

void OwnCall::OnMessage(common::OutBytes message) {
  messages().AddMessage(InOnePiece(std::move(message)));
  WakeLater();
}

void OwnCall::OnFramed(common::SharedBytes run) {
  messages().AddRun(std::move(run));
  WakeLater();
}

// The end of an offer waits behind its messages, as it would on a connection.
void OwnCall::OnEnd(const grpc::Status& status, const common::CallContext& context) {
  for (const auto& [name, value] : context.trailing_metadata()) ReadTrailer(name, value);
  status_ = common::FromGrpc(status.error_code(), status.error_message(), status.error_details());
  if (has_window() || !has_message()) End(*status_);
}

void OwnCall::OpenWindow() { status_.has_value() ? End(*status_) : WakeLater(); }

void OwnCall::OnTaken() {
  if (call_ != nullptr) call_->OnTakenLocally();
}

// The gateway has had its look at the whole answer, and has not left the call.
void OwnCall::AfterWake() {
  if (end().has_value()) Close(/*complete=*/true);
}

void OwnCall::Abort(absl::Status why) {
  const std::shared_ptr<ShardCall> self = shared_from_this();
  Close(/*complete=*/false);
  if (!end().has_value()) End(std::move(why));
}

void OwnCall::Close(bool complete) {
  if (call_ == nullptr) return;
  env().loop.Cancel(deadline_);
  std::exchange(call_, nullptr)->CloseLocally(complete);
}

}  // namespace fulmar::gateway
