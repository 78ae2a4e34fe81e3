#include "services/gateway/classic_lines_handler.h"

#include <memory>
#include <string>
#include <utility>

#include "services/common/net/host_port.h"
#include "services/gateway/classic_passed.h"

namespace fulmar::gateway {
namespace {

absl::StatusOr<classic::Host> HostIn(const std::string& text) {
  const absl::StatusOr<common::HostPort> parsed = common::ParseHostPort(text);
  if (!parsed.ok()) return parsed.status();
  return classic::Host::Of(parsed->host, parsed->port);
}

}  // namespace

// Owns itself until the call is over.
class ClassicLinesHandler::Line final : public common::ServerStream<Passed, Passed>,
                                        public std::enable_shared_from_this<Line> {
 public:
  Line(common::ServerCall& call, ClassicLinesHandler& all) : ServerStream(call), all_(all), calls_(all.calls_here_()) {}

  void Begin() {
    self_ = shared_from_this();
    all_.open_.Add(call());
    StartSendInitialMetadata();
    StartRead(&heard_);
  }

 private:
  void OnReadDone(bool ok) override {
    if (!ok) return End(grpc::Status::OK);
    if (ended_) return;
    const absl::Status taken = session_ == nullptr ? Greet() : TakeFrame();
    if (!taken.ok()) return End({grpc::StatusCode::INVALID_ARGUMENT, std::string(taken.message())});
    StartRead(&heard_);
  }

  absl::Status Greet() {
    const absl::StatusOr<classic::Host> client = HostIn(heard_.client()), server = HostIn(heard_.server());
    if (!client.ok()) return client.status();
    if (!server.ok()) return server.status();
    session_ = std::make_shared<classic::Session>(*client, *server, calls_.loop(),
                                                  [this](const classic::Frame& frame) { Send(frame); });
    session_->SetPassedOn();
    session_->DisconnectBy([this] { End({grpc::StatusCode::ABORTED, "an operator has disconnected the client"}); });
    return absl::OkStatus();
  }

  absl::Status TakeFrame() {
    absl::StatusOr<classic::Frame> frame = classic::ParseFrame(common::SharedBytes(std::move(*heard_.mutable_frame())));
    if (!frame.ok()) return frame.status();
    if (frame->is_answer) {
      session_->TakeAnswer(*std::move(frame));
      return absl::OkStatus();
    }
    if (heard_.has_first_passed_ms_ago()) frame->first_passed_ago = absl::Milliseconds(heard_.first_passed_ms_ago());
    session_->TakeForm(*frame);
    calls_.Serve(session_, *std::move(frame),
                 [session = session_](classic::Frame answer) { session->Answer(std::move(answer)); });
    return absl::OkStatus();
  }

  // What the registry does not read waits with the call, where it counts as memory for clients.
  void Send(const classic::Frame& frame) { StartWrite(ToPassed(frame)); }

  void OnCancel() override { End(grpc::Status::CANCELLED); }

  void End(const grpc::Status& status) {
    if (std::exchange(ended_, true)) return;
    if (session_ != nullptr) {
      session_->End();
      for (classic::ConsumerWatcher* const watcher : calls_.watchers()) watcher->OnEnd(*session_);
    }
    Finish(status);
  }

  void OnDone() override {
    all_.open_.Remove(call());
    self_.reset();
  }

  ClassicLinesHandler& all_;
  classic::CallTable& calls_;
  std::shared_ptr<Line> self_;
  Passed heard_;
  std::shared_ptr<classic::Session> session_;  // null: the registry has not said who it is
  bool ended_ = false;
};

ClassicLinesHandler::ClassicLinesHandler(std::function<classic::CallTable&()> calls_here)
    : RpcService("fulmar.classic.v1.Lines"), calls_here_(std::move(calls_here)) {
  AddBidi("Connect", &ClassicLinesHandler::Connect);
}

void ClassicLinesHandler::Connect(common::ServerCall* call) { std::make_shared<Line>(*call, *this)->Begin(); }

}  // namespace fulmar::gateway
