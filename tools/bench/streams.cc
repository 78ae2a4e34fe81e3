#include "tools/bench/streams.h"

#include <utility>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "tools/bench/messages.h"

namespace fulmar::bench {

PublishStream::PublishStream(Engine& engine, int connection, const std::string& topic)
    : engine_(engine), connection_(connection) {
  wire::Writer(topic_field_).Bytes(stream::v1::PublishRequest::kTopicFieldNumber, topic);
}

void PublishStream::Send(common::SharedBytes messages, Done done) {
  common::OutBytes request{.head = {}, .body = std::move(messages)};
  if (!std::exchange(is_open_, true)) {
    Open(engine_, connection_, "/fulmar.stream.v1.StreamService/Publish", absl::InfiniteDuration());
    request.head = topic_field_;
  }
  waiting_.push_back(std::move(done));
  Write(std::move(request));
}

void PublishStream::Close(Done closed) {
  if (!is_open_) return closed(absl::OkStatus());
  waiting_.push_back(std::move(closed));
  Cancel();
}

void PublishStream::OnMessage(std::string_view /*message*/) {
  const Done done = std::move(waiting_.front());
  waiting_.pop_front();
  done(absl::OkStatus());
}

void PublishStream::OnStatus(const absl::Status& status) {
  is_open_ = false;
  for (const Done& done : std::exchange(waiting_, {})) done(status.ok() ? absl::UnknownError("no answer") : status);
}

void ConsumeStream::Subscribe(Engine& engine, int connection, const std::string& topic, const std::string& group,
                              int batch, absl::Duration invisible) {
  stream::v1::ConsumeRequest request;
  stream::v1::Subscribe& subscribe = *request.mutable_subscribe();
  subscribe.set_topic(topic);
  subscribe.set_group(group);
  subscribe.set_max_messages(batch);
  subscribe.set_max_bytes(UINT32_MAX);
  subscribe.mutable_invisible_duration()->set_seconds(absl::ToInt64Seconds(invisible));
  Open(engine, connection, "/fulmar.stream.v1.StreamService/Consume", absl::InfiniteDuration());
  can_write_ = true;
  Write({.head = request.SerializeAsString(), .body = {}});
}

void ConsumeStream::Close() {
  if (std::exchange(can_write_, false)) WritesDone();
}

void ConsumeStream::OnStatus(const absl::Status& status) {
  can_write_ = false;
  OnEnded(status);
}

void ConsumeStream::OnMessage(std::string_view message) {
  using Response = stream::v1::ConsumeResponse;
  wire::Reader in(message);
  if (!in.Next()) return;
  if (in.field() == Response::kBatchFieldNumber && can_write_) return TakeBatch(in.bytes());
  stream::v1::Settled settled;
  if (in.field() == Response::kSettledFieldNumber && Parse(in.bytes(), settled))
    OnSettled(settled.status().code(), settled.sequence());
}

// Read in place: the generated parser would cost more than the server does.
void ConsumeStream::TakeBatch(std::string_view batch) {
  stream::v1::ConsumeRequest request;
  messages_.clear();
  for (wire::Reader in(batch); in.Next();) {
    if (in.field() == stream::v1::Batch::kHandleFieldNumber)
      request.mutable_settle()->set_handle(std::string(in.bytes()));
    if (in.field() != stream::v1::Batch::kMessagesFieldNumber) continue;
    Message& message = messages_.emplace_back();
    for (wire::Reader part(in.bytes()); part.Next();) {
      if (part.field() == v2::Message::kBodyFieldNumber) message.body = part.bytes();
      if (part.field() != v2::Message::kSystemPropertiesFieldNumber) continue;
      for (wire::Reader system(part.bytes()); system.Next();) {
        if (system.field() == v2::SystemProperties::kMessageIdFieldNumber) message.id = system.bytes();
        if (system.field() == v2::SystemProperties::kDeliveryAttemptFieldNumber)
          message.attempt = static_cast<int>(system.varint());
      }
    }
  }
  request.mutable_settle()->set_sequence(messages_.size());  // the answer repeats it
  Write({.head = request.SerializeAsString(), .body = {}});
  OnBatch(messages_);
}

}  // namespace fulmar::bench
