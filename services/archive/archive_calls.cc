#include "services/archive/archive_calls.h"

#include <chrono>
#include <utility>

#include "services/client/base/chance.h"
#include "services/client/protocol/v2_calls.h"
#include "services/common/base/client_roles.h"

namespace fulmar::archive {
namespace {

namespace library = client::internal;
using library::AddressOf;

absl::Status StatusOf(const client::Status& error) {
  switch (error.code()) {
    case client::Code::kInvalidArgument:
    case client::Code::kStale:
      return absl::InvalidArgumentError(error.message());
    case client::Code::kPermissionDenied:
      return absl::PermissionDeniedError(error.message());
    case client::Code::kNotFound:
      return absl::NotFoundError(error.message());
    default:
      break;
  }
  const bool is_silence = error.code() == client::Code::kTimeout && library::IsUnanswered(error);
  return is_silence ? absl::DeadlineExceededError(error.message()) : absl::UnavailableError(error.message());
}

// Fulmar's additions to the last part of a pull's answer.
void ReadAdditions(const pb::PullMessageResponse& part, Pulled& pulled) {
  constexpr int kTopicKey = 1000, kGone = 1001, kShard = 1002;
  using Field = google::protobuf::UnknownField;
  const google::protobuf::UnknownFieldSet& fields = pb::PullMessageResponse::GetReflection()->GetUnknownFields(part);
  for (int i = 0; i < fields.field_count(); ++i) {
    const Field& field = fields.field(i);
    if (field.number() == kGone && field.type() == Field::TYPE_VARINT)
      pulled.gone = static_cast<int64_t>(field.varint());
    if (field.type() != Field::TYPE_LENGTH_DELIMITED) continue;
    if (field.number() == kTopicKey) pulled.topic_key = field.length_delimited();
    if (field.number() == kShard) pulled.shards.emplace_back(field.length_delimited());
  }
}

pb::PullMessageRequest PullOf(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset,
                              int32_t max) {
  pb::PullMessageRequest request;
  *request.mutable_message_queue() = queue;
  *request.mutable_filter_expression() = filter;
  if (filter.expression().empty()) request.mutable_filter_expression()->set_expression("*");
  request.set_offset(offset);
  request.set_batch_size(max);
  return request;
}

}  // namespace

absl::StatusOr<ArchiveCalls::Options> ArchiveCalls::OptionsFor(client::ConnectionOptions connection,
                                                               std::string group) {
  connection.client_id = library::ClientId(kArchiveRole);
  connection.request_timeout = std::chrono::seconds(10);
  client::Result<library::Dialer> dialer = library::Dialer::Create(std::move(connection));
  if (!dialer.ok()) return StatusOf(dialer.status());
  return Options{*std::move(dialer), std::move(group)};
}

ArchiveCalls::ArchiveCalls(Options options, common::Executor& executor)
    : group_(std::move(options.group)), executor_(executor), rpc_(std::move(options.dialer)) {}

const std::string& ArchiveCalls::endpoint() const {
  const std::vector<std::string>& endpoints = rpc_.dialer().options().endpoints;
  return endpoints[endpoint_ % endpoints.size()];
}

template <class T, class Start>
void ArchiveCalls::Ask(Done<T> done, Start start) {
  const library::Done<T> answer = [this, once = std::make_shared<Done<T>>(std::move(done))](client::Result<T> result) {
    executor_.Post([end = std::move(*once), said = std::move(result)]() mutable {
      if (!said.ok()) return std::move(end)(StatusOf(said.status()));
      std::move(end)(*std::move(said));
    });
  };
  rpc_.loop().Post([answer, start = std::move(start)] { start(answer); });
}

template <class Response, class Request>
void ArchiveCalls::Call(const std::string& address, const char* method, const Request& request, Done<Response> done,
                        const std::string& client_id) {
  Ask<Response>(std::move(done), [=, this](const library::Done<Response>& answer) {
    library::CallV2<Response>(rpc_, {.address = address, .client_id = client_id}, method, request, answer);
  });
}

void ArchiveCalls::Queues(const std::string& topic, Done<std::vector<pb::MessageQueue>> done) {
  using Found = std::vector<pb::MessageQueue>;
  auto note = [this, asked = endpoint_, done = std::move(done)](absl::StatusOr<Found> queues) mutable {
    if (!queues.ok() && !absl::IsNotFound(queues.status())) endpoint_ = asked + 1;
    std::move(done)(std::move(queues));
  };
  pb::Resource name;
  name.set_name(topic);
  Ask<Found>(std::move(note),
             [this, name, at = endpoint()](const auto& answer) { library::QueuesV2(rpc_, at, name, answer); });
}

void ArchiveCalls::ExistingQueues(const std::string& topic, Done<std::vector<pb::MessageQueue>> done) {
  if (topic.starts_with("%DLQ%")) return Queues(topic, std::move(done));  // it exists only after the first dead letter
  pb::QueryOffsetRequest request;
  request.mutable_message_queue()->mutable_topic()->set_name(topic);
  Call<pb::QueryOffsetResponse>(endpoint(), "QueryOffset", request,
                                [this, topic, asked = endpoint_, done = std::move(done)](
                                    const absl::StatusOr<pb::QueryOffsetResponse>& answer) mutable {
                                  if (answer.ok()) return Queues(topic, std::move(done));
                                  if (!absl::IsNotFound(answer.status())) endpoint_ = asked + 1;
                                  std::move(done)(answer.status());
                                });
}

void ArchiveCalls::StartPull(pb::PullMessageRequest request, absl::Duration wait, Done<Pulled> done) {
  const auto unpack = [](library::FetchedV2 answer, Done<Pulled> end) {
    Pulled pulled{.messages = std::move(answer.messages), .next = answer.end.next_offset()};
    ReadAdditions(answer.end, pulled);
    if (pulled.topic_key.empty()) {
      return std::move(end)(absl::UnavailableError(
          "the answer does not identify its topic: the queue has just gone, or the server is older than Fulmar 0.4.0"));
    }
    std::move(end)(std::move(pulled));
  };
  Ask(Then<library::FetchedV2>(std::move(done), unpack),
      [this, request = std::move(request), wait](const auto& answer) {
        library::PullV2(rpc_, request, absl::ToChronoMilliseconds(wait), answer);
      });
}

void ArchiveCalls::Pull(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset, int32_t max,
                        absl::Duration wait, Done<Pulled> done) {
  pb::PullMessageRequest request = PullOf(queue, filter, offset, max);
  request.mutable_group()->set_name(group_);
  StartPull(std::move(request), wait, std::move(done));
}

void ArchiveCalls::Look(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset,
                        Done<Pulled> done) {
  StartPull(PullOf(queue, filter, offset, 1), absl::ZeroDuration(), std::move(done));
}

void ArchiveCalls::QueryOffset(const pb::QueryOffsetRequest& request, Done<int64_t> done) {
  const auto unpack = [](const pb::QueryOffsetResponse& answer, Done<int64_t> end) { std::move(end)(answer.offset()); };
  Call(AddressOf(request.message_queue()), "QueryOffset", request,
       Then<pb::QueryOffsetResponse>(std::move(done), unpack));
}

void ArchiveCalls::Offset(const pb::MessageQueue& queue, pb::QueryOffsetPolicy which, Done<int64_t> done) {
  pb::QueryOffsetRequest request;
  *request.mutable_message_queue() = queue;
  request.set_query_offset_policy(which);
  QueryOffset(request, std::move(done));
}

void ArchiveCalls::OffsetAfter(const pb::MessageQueue& queue, int64_t time_ms, Done<int64_t> done) {
  pb::QueryOffsetRequest request;
  *request.mutable_message_queue() = queue;
  request.set_query_offset_policy(pb::TIMESTAMP);
  const timespec time = absl::ToTimespec(absl::FromUnixMillis(time_ms + 1));
  request.mutable_timestamp()->set_seconds(time.tv_sec);
  request.mutable_timestamp()->set_nanos(static_cast<int32_t>(time.tv_nsec));
  QueryOffset(request, std::move(done));
}

void ArchiveCalls::SaveOffset(const pb::MessageQueue& queue, int64_t offset, Done<pb::UpdateOffsetResponse> done) {
  pb::UpdateOffsetRequest request;
  request.mutable_group()->set_name(group_);
  *request.mutable_message_queue() = queue;
  request.set_offset(offset);
  Call(AddressOf(queue), "UpdateOffset", request, std::move(done));
}

void ArchiveCalls::Send(const pb::MessageQueue& queue, pb::Message message, Done<std::string> done) {
  const bool is_half = message.system_properties().message_type() == pb::TRANSACTION;
  const bool is_held = is_half || message.system_properties().message_type() == pb::DELAY;
  const auto finish = [is_held](const pb::SendResultEntry& entry, Done<std::string> end) {
    if (entry.offset() >= 0 || is_held) return std::move(end)(entry.message_id());
    std::move(end)(absl::ResourceExhaustedError("the topic is full, and has dropped it"));
  };
  *message.mutable_topic() = queue.topic();
  Ask(Then<pb::SendResultEntry>(std::move(done), finish),
      [this, at = AddressOf(queue), message = std::move(message)](const auto& answer) {
        library::StoreV2(rpc_, {at}, message, [answer](const client::Result<pb::SendResultEntry>& result) {
          const client::Status& why = result.status();
          if (!library::IsTransient(why) || !library::MayHaveHappened(why)) return answer(result);
          // It counts as silence, after which a replay stops. A repeat could store a second copy.
          answer(client::Status(client::Code::kTimeout, why.message() + "; it may be stored"));
        });
      });
}

void ArchiveCalls::MakeGroup(const std::string& topic) {
  pb::QueryAssignmentRequest request;
  request.mutable_topic()->set_name(topic);
  request.mutable_group()->set_name(group_);
  Call<pb::QueryAssignmentResponse>(endpoint(), "QueryAssignment", request, [](const auto&) {});
}

void ArchiveCalls::SayStalled() {
  pb::HeartbeatRequest request;
  request.mutable_group()->set_name(group_);
  Call<pb::HeartbeatResponse>(
      endpoint(), "Heartbeat", request, [](const auto&) {}, library::ClientId(kStalledArchiveRole));
}

void ArchiveCalls::SayRecovered() {
  pb::NotifyClientTerminationRequest request;
  request.mutable_group()->set_name(group_);
  Call<pb::NotifyClientTerminationResponse>(
      endpoint(), "NotifyClientTermination", request, [](const auto&) {}, library::ClientId(kStalledArchiveRole));
}

}  // namespace fulmar::archive
