#ifndef FULMAR_BROKER_STREAM_STREAM_TESTING_H_
#define FULMAR_BROKER_STREAM_STREAM_TESTING_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fulmar/stream/v1/stream.pb.h"
#include "google/protobuf/text_format.h"
#include "services/broker/stream/stream_edge.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/metrics.h"

namespace fulmar::broker {

namespace spb = ::fulmar::stream::v1;
namespace v2pb = ::apache::rocketmq::v2;

// A client and its connection, on simulated time. Responses go through the generated parser.
template <class Request, class Response>
class TestStream final : public StreamLine {
 public:
  template <class Make>
  TestStream(StreamEdge& edge, Make make, std::string client) : loop_(edge.loop), client_(std::move(client)) {
    v2edge::CallInfo call;
    call.client_id = client_;
    session = make(edge, *this, call);
    loop_.Post([this] { session->Begin(); });
  }

  void Send(const Request& request) { Queue(request.SerializeAsString()); }
  void CloseRequests() { Queue(std::nullopt); }
  void Break() {
    end = absl::CancelledError();
    loop_.Post([this] { session->OnBroken(); });
  }
  void SetReading(bool reads) {
    reads_ = reads;
    MoveLater();
  }
  size_t unsent() const { return requests_.size(); }
  size_t unread() const { return unread_.size(); }

  std::shared_ptr<StreamSession> session;
  std::vector<Response> responses;
  std::function<void(const Response&)> on_response = [](const Response&) {};
  std::optional<absl::Status> end;

 private:
  void Read() override {
    FULMAR_CHECK(!std::exchange(wanted_, true));
    MoveLater();
  }
  common::SharedBytes OwnRequest() override { return common::SharedBytes(*requests_.front()); }
  void Write(common::OutBytes response) override {
    FULMAR_CHECK(unread_.emplace_back().ParseFromString(response.Flat()));
    MoveLater();
  }
  void Close(const absl::Status& status) override { end = status; }

  void Queue(std::optional<std::string> request) {
    requests_.push_back(std::move(request));
    MoveLater();
  }
  void MoveLater() {
    loop_.Post([this] {
      if (!end.has_value() && reads_ && !unread_.empty()) {
        for (const Response& response : std::exchange(unread_, {})) on_response(responses.emplace_back(response));
        session->OnWritten();
      }
      if (end.has_value() || requests_.empty() || !std::exchange(wanted_, false)) return;
      requests_.front().has_value() ? session->OnRequest(*requests_.front()) : session->OnRequestsEnd();
      requests_.pop_front();
    });
  }

  common::Executor& loop_;
  const std::string client_;
  std::deque<std::optional<std::string>> requests_;  // none: their end
  std::vector<Response> unread_;
  bool wanted_ = false, reads_ = true;
};
using TestPublisher = TestStream<spb::PublishRequest, spb::PublishResponse>;
using TestConsumer = TestStream<spb::ConsumeRequest, spb::ConsumeResponse>;

// Adds the fields of protobuf's text format.
inline void MergeText(const std::string& text, google::protobuf::Message* message) {
  FULMAR_CHECK(google::protobuf::TextFormat::MergeFromString(text, message), text);
}

// In one line. ShortDebugString() of newer libraries begins with a marker.
inline std::string TextOf(const google::protobuf::Message& message) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  FULMAR_CHECK(printer.PrintToString(message, &text));
  if (text.ends_with(' ')) text.pop_back();
  return text;
}

// For the topic "t". What stands before a '-' in a body is its message group.
inline spb::PublishRequest BatchOf(uint64_t sequence, const std::vector<std::string>& bodies) {
  spb::PublishRequest request;
  request.set_topic("t");
  request.set_sequence(sequence);
  for (const std::string& body : bodies) {
    v2pb::Message& message = *request.add_messages();
    message.set_body(body);
    message.mutable_system_properties()->set_message_id("id" + body.substr(0, 20));
    if (const size_t dash = body.find('-'); dash != body.npos)
      message.mutable_system_properties()->set_message_group(body.substr(0, dash));
  }
  return request;
}

inline spb::ConsumeRequest SettleOf(const spb::Batch& batch, const std::string& fields = "") {
  spb::ConsumeRequest request;
  request.mutable_settle()->set_handle(batch.handle());
  MergeText(fields, request.mutable_settle());
  return request;
}

// A shard with the edge of streams in front of it, the topic "t" and the group "g".
class StreamWorld : public ShardWorld {
 public:
  explicit StreamWorld(uint64_t seed) : ShardWorld(seed) {
    topic.name = "t";
    topic.topic_id = 100;
    topic.version = group.version = 50;
    topic.type = index::TopicType::kMixed;
    topic.queues = 1;
    group.name = "g";
  }

  void Serve() {
    Start();
    edges_.emplace_back(new StreamEdge{.shard = *shard,
                                       .shard_name = options.name,
                                       .loop = loops_.emplace_back(scheduler, "data-plane"),
                                       .clock = clock,
                                       .metrics = rpc_metrics_,
                                       .filters = filters_});
  }
  // The process ends as `how` says, and a new one serves.
  void Restart(void (ShardWorld::*how)()) {
    loops_.back().Stop();
    for (TestPublisher& one : publishers_) one.end = absl::UnavailableError("");
    for (TestConsumer& one : consumers_) one.end = absl::UnavailableError("");
    (this->*how)();
    Serve();
  }
  void Pass(double seconds = 0.2) { scheduler.RunFor(absl::Seconds(seconds)); }

  TestPublisher& Publisher() { return publishers_.emplace_back(*edges_.back(), MakePublishSession, "publisher"); }
  // `fields`: of its Subscribe.
  TestConsumer& Consumer(const std::string& fields = "", const std::string& client = "consumer") {
    spb::ConsumeRequest request;
    MergeText("topic: 't' group: 'g' " + fields, request.mutable_subscribe());
    consumers_.emplace_back(*edges_.back(), MakeConsumeSession, client).Send(request);
    return consumers_.back();
  }

  // To be changed before Serve().
  index::TopicDefinition& topic = definitions.topics["t"];
  index::GroupDefinition& group = definitions.groups["g"];

 private:
  common::Metrics metrics_;
  v2edge::RpcMetrics rpc_metrics_{metrics_};
  FilterCache filters_;
  std::deque<sim::SimExecutor> loops_;
  std::vector<std::unique_ptr<StreamEdge>> edges_;
  std::deque<TestPublisher> publishers_;
  std::deque<TestConsumer> consumers_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_STREAM_TESTING_H_
