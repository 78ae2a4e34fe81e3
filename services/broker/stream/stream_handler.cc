#include "services/broker/stream/stream_handler.h"

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/edge/call_names_convert.h"
#include "services/broker/stream/stream_edge.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/threads/run_and_wait.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMostOpenStreams = 10'000;

common::Gauge& OpenStreamsGauge(common::Metrics& metrics, const char* rpc) {
  return metrics.AddGauge("fulmar_stream_open_streams", "Open calls of the stream API", {{"rpc", rpc}});
}

void EndStreamWith(const common::RpcService& service, common::ServerCall& call, const absl::Status& why) {
  // Errors of the protocol carry their code. Those of the transport, which a gateway passes on, have none.
  if (HasV2Code(why)) call.context().AddTrailingMetadata(kStreamCodeTrailer, absl::StrCat(V2CodeOf(why)));
  service.RpcService::Refuse(call, why);
}

v2edge::CallKind KindOfStream(const common::CallContext& context) {
  return context.Header(":path").ends_with("/Publish") ? v2edge::CallKind::kSend : v2edge::CallKind::kReceive;
}

std::string_view TextAt(std::string_view message, uint32_t field) {
  for (::fulmar::wire::Reader in(message); in.Next();) {
    if (in.field() == field && in.Is(::fulmar::wire::WireType::kBytes)) return in.bytes();
  }
  return {};
}

}  // namespace

// Owns itself, until the call is over.
class StreamHandler::Call final : public common::ServerReactor, public StreamLine {
 public:
  Call(common::ServerCall& call, StreamHandler& handler, common::Gauge& gauge)
      : ServerReactor(call), handler_(handler), gauge_(gauge) {}

  void Begin(const MakeSession& make) {
    session_ = make(*this, context());
    handler_.of_loop_.here().open.insert(this);
    gauge_.Add(1);
    StartSendInitialMetadata();  // some stubs send nothing before they have it
    session_->Begin();
  }
  void Stop(const absl::Status& why) {
    was_stopped_ = true;
    session_->Stop(why);
  }
  bool publishes() const { return &gauge_ == &handler_.publishers_; }

 private:
  void Read() override { call().Read(); }
  common::SharedBytes OwnRequest() override { return Own(); }
  void Write(common::OutBytes response) override { call().Write(std::move(response)); }
  void Close(const absl::Status& status) override {
    if (status.ok()) return Finish(grpc::Status::OK);
    if (!was_stopped_)
      handler_.metrics_.NoteAnswer(v2edge::CallInfoOf(context()), {KindOfStream(context()), topic_, group_}, status);
    EndStreamWith(handler_, call(), status);
  }

  void ReadNames(std::string_view first_request) {
    const std::string_view name_space = v2edge::CallInfoOf(context()).name_space;
    const std::string_view subscribe = publishes() ? std::string_view() : TextAt(first_request, 1);
    topic_ = v2edge::WholeName(name_space, publishes() ? TextAt(first_request, 2) : TextAt(subscribe, 1));
    group_ = v2edge::WholeName(name_space, TextAt(subscribe, 2));
  }

  bool Take(std::string_view request) override {
    if (!std::exchange(has_names_, true)) ReadNames(request);
    session_->OnRequest(request);
    return true;
  }
  // A call that breaks ends its read as well. Posted, this comes after OnCancel(), and does not pass for a clean end.
  void OnReadDone(bool ok) override {
    if (!ok) loop().Post([session = session_] { session->OnRequestsEnd(); });
  }
  void OnWriteDone(bool ok) override {
    if (ok) session_->OnWritten();
  }
  void OnTokenEnds(const absl::Status& why) override { Stop(why); }
  void OnCancel() override {
    session_->OnBroken();
    Finish(grpc::Status::CANCELLED);
  }
  void OnDone() override {
    handler_.of_loop_.here().open.erase(this);
    --handler_.open_;
    gauge_.Add(-1);
    delete this;
  }

  StreamHandler& handler_;
  common::Gauge& gauge_;
  std::shared_ptr<StreamSession> session_;
  std::string topic_, group_;
  bool has_names_ = false;
  bool was_stopped_ = false;  // the client is to open a new stream, which is no refusal
};

StreamHandler::Sessions StreamHandler::SessionsOf(std::shared_ptr<common::PerLoop<StreamEdge>> edges) {
  const auto by = [&edges](auto* make) {
    return [edges, make](StreamLine& line, const common::CallContext& context) {
      return make(edges->here(), line, v2edge::CallInfoOf(context));
    };
  };
  return {.publish = by(MakePublishSession), .consume = by(MakeConsumeSession)};
}

StreamHandler::StreamHandler(Sessions sessions, common::GrpcServer& server, v2edge::RpcMetrics& metrics)
    : RpcService(kStreamService, For::kUsers),
      sessions_(std::move(sessions)),
      metrics_(metrics),
      loops_(server.loops()),
      publishers_(OpenStreamsGauge(metrics.all(), "Publish")),
      consumers_(OpenStreamsGauge(metrics.all(), "Consume")) {
  AddBidi("Publish", &StreamHandler::Publish);
  AddBidi("Consume", &StreamHandler::Consume);
  server.AddService(*this);
}

void StreamHandler::Consume(common::ServerCall* call) {
  // A frozen gateway would hold the messages of clients that have moved on. Clients themselves get the usual time,
  // because some answer no ping while they process a message.
  if (!call->context().Header(v2edge::kConnectionHeader).empty()) call->WatchPeerClosely();
  Open(*call, sessions_.consume, consumers_);
}

void StreamHandler::Open(common::ServerCall& call, const MakeSession& make, common::Gauge& gauge) {
  if (const absl::Status& stopped = of_loop_.here().stopped; !stopped.ok()) return Refuse(call, stopped);
  if (const absl::Status client = CheckClient(v2edge::CallInfoOf(call.context())); !client.ok())
    return Refuse(call, client);
  if (++open_ > kMostOpenStreams) {
    --open_;
    return Refuse(call,
                  errors::TooManyRequests(absl::StrCat(kMostOpenStreams, " streams are open, which is the limit")));
  }
  (new Call(call, *this, gauge))->Begin(make);
}

void StreamHandler::Stop() {
  for (size_t i = 0; i < loops_.size(); ++i) {
    common::RunAndWait(loops_[i], [this] {
      OfLoop& own = of_loop_.here();
      own.stopped = errors::HaNotAvailable("the server is stopping; open a new stream");
      for (Call* const call : own.open) call->Stop(own.stopped);
    });
  }
}

void StreamHandler::ForEachStream(absl::FunctionRef<void(const common::CallContext&, bool)> visit) const {
  for (const Call* const call : of_loop_.here().open) visit(call->context(), call->publishes());
}

bool StreamHandler::Disconnect(std::string_view client_id) {
  bool had_one = false;
  for (Call* const call : of_loop_.here().open) {
    if (v2edge::CallInfoOf(call->context()).client_id != client_id) continue;
    constexpr std::string_view kWhy = "an operator has disconnected the client; open a new stream";
    // A gateway hides other ends of a producer's stream from its client.
    const bool tells_gateway = call->publishes() && v2edge::CallInfoOf(call->context()).is_passed_on;
    call->Stop(tells_gateway ? absl::AbortedError(kWhy) : errors::HaNotAvailable(kWhy));
    had_one = true;
  }
  return had_one;
}

void StreamHandler::Refuse(common::ServerCall& call, const absl::Status& why) const {
  metrics_.NoteAnswer(v2edge::CallInfoOf(call.context()), {KindOfStream(call.context())}, why);
  EndStreamWith(*this, call, why);
}

}  // namespace fulmar::broker
