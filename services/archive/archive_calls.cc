#include "services/archive/archive_calls.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/host_port.h"
#include "services/common/security/signature.h"
#include "services/common/status.h"

namespace fulmar::archive {
namespace {

constexpr absl::Duration kTimeout = absl::Seconds(10);

absl::Status StatusOf(const grpc::Status& status) {
  if (status.ok()) return absl::OkStatus();
  return absl::Status(static_cast<absl::StatusCode>(status.error_code()), status.error_message());  // same numbers
}

absl::Status StatusOf(const pb::Status& status) {
  const int code = status.code();
  if (code == pb::OK || code == pb::MULTIPLE_RESULTS || code == pb::MESSAGE_NOT_FOUND) return absl::OkStatus();
  const std::string text = absl::StrCat(pb::Code_Name(status.code()), ": ", status.message());
  switch (code / 100) {  // as in HTTP
    case 400:
    case 413:
    case 431:
      return absl::InvalidArgumentError(text);
    case 401:
    case 403:
      return absl::PermissionDeniedError(text);
    case 404:
      return absl::NotFoundError(text);
    default:
      return absl::UnavailableError(text);
  }
}

std::string NameOfProcess() {
  char host[256] = "localhost";
  gethostname(host, sizeof host - 1);
  return absl::StrCat(host, "@", getpid());
}

std::string AddressOf(const pb::MessageQueue& queue) {
  const pb::Address& address = queue.broker().endpoints().addresses(0);
  return common::FormatHostPort({address.host(), address.port()});
}

google::protobuf::Duration ToProto(absl::Duration duration) {
  google::protobuf::Duration out;
  out.set_seconds(absl::IDivDuration(duration, absl::Seconds(1), &duration));
  out.set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(duration)));
  return out;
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
    if (field.number() == kShard) pulled.shards.push_back(field.length_delimited());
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

class PullCall final : public common::ClientStream<pb::PullMessageRequest, pb::PullMessageResponse> {
 public:
  PullCall(common::RpcClient& client, common::Executor& executor, Done<Pulled> done)
      : ClientStream(client, "PullMessage"), executor_(executor), done_(std::move(done)) {}

 private:
  void OnMessage(pb::PullMessageResponse& part) override {
    switch (part.content_case()) {
      case pb::PullMessageResponse::kStatus:
        return status_.Update(StatusOf(part.status()));
      case pb::PullMessageResponse::kMessage:
        return pulled_.messages.push_back(std::move(*part.mutable_message()));
      case pb::PullMessageResponse::kNextOffset:
        pulled_.next = part.next_offset();
        is_whole_ = true;
        return ReadAdditions(part, pulled_);
      case pb::PullMessageResponse::CONTENT_NOT_SET:
        return;
    }
  }

  void OnEnd(const grpc::Status& status) override {
    status_.Update(StatusOf(status));
    if (status_.ok() && !is_whole_) status_ = absl::UnavailableError("the answer ended early");
    absl::StatusOr<Pulled> answer(std::move(pulled_));
    if (!status_.ok()) answer = status_;
    executor_.Post(
        [done = std::move(done_), answer = std::move(answer)]() mutable { std::move(done)(std::move(answer)); });
  }

  common::Executor& executor_;
  Done<Pulled> done_;
  Pulled pulled_;
  bool is_whole_ = false;
  absl::Status status_;
};

}  // namespace

ArchiveCalls::ArchiveCalls(Options options, common::Executor& executor, common::Clock& clock)
    : options_(std::move(options)), process_(NameOfProcess()), executor_(executor), clock_(clock) {}

common::RpcClient& ArchiveCalls::ClientOf(const std::string& address) {
  std::unique_ptr<common::RpcClient>& client = by_address_[address];
  if (client == nullptr) {
    grpc::ChannelArguments arguments;
    arguments.SetMaxReceiveMessageSize(-1);
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
    client = std::make_unique<common::RpcClient>(clients_,
                                                 grpc::CreateCustomChannel(address, options_.credentials, arguments),
                                                 "apache.rocketmq.v2.MessagingService");
  }
  return *client;
}

common::RpcMetadata ArchiveCalls::Metadata(std::string_view role) const {
  common::RpcMetadata metadata = {{"x-mq-client-id", absl::StrCat(process_, "@", role)},
                                  {"x-mq-language", "CPP"},
                                  {"x-mq-client-version", "fulmar-archive"},
                                  {"x-mq-protocol-version", "v2"}};
  if (!options_.access_key.empty()) {
    const std::string now = absl::FormatTime("%Y%m%dT%H%M%SZ", clock_.Now(), absl::UTCTimeZone());
    metadata.emplace_back("x-mq-date-time", now);
    metadata.emplace_back("authorization", security::AuthorizationHeader(options_.access_key, options_.secret, now));
  }
  return metadata;
}

template <class Response, class Request>
void ArchiveCalls::Call(const std::string& address, const std::string& method, const Request& request,
                        Done<Response> done, std::string_view role) {
  ClientOf(address).UnaryBytes(method, common::ToBytes(request), Metadata(role), kTimeout,
                               [this, done = std::move(done)](const grpc::Status& status, const grpc::ClientContext&,
                                                              grpc::ByteBuffer& bytes) mutable {
                                 Response response;
                                 absl::Status said = StatusOf(status);
                                 if (said.ok() && !common::FromBytes(bytes, response))
                                   said = absl::InternalError("the answer cannot be read");
                                 if (said.ok()) said = StatusOf(response.status());
                                 absl::StatusOr<Response> answer(std::move(response));
                                 if (!said.ok()) answer = said;
                                 executor_.Post([done = std::move(done), answer = std::move(answer)]() mutable {
                                   std::move(done)(std::move(answer));
                                 });
                               });
}

void ArchiveCalls::Queues(const std::string& topic, Done<std::vector<pb::MessageQueue>> done) {
  const common::HostPort address = *common::ParseHostPort(endpoint());
  pb::QueryRouteRequest request;
  request.mutable_topic()->set_name(topic);
  request.mutable_endpoints()->set_scheme(pb::DOMAIN_NAME);
  pb::Address& named = *request.mutable_endpoints()->add_addresses();
  named.set_host(address.host);
  named.set_port(address.port);
  Call<pb::QueryRouteResponse>(
      endpoint(), "QueryRoute", request,
      [this, asked = endpoint_, done = std::move(done)](absl::StatusOr<pb::QueryRouteResponse> answer) mutable {
        if (!answer.ok()) {
          if (!absl::IsNotFound(answer.status())) endpoint_ = asked + 1;
          return std::move(done)(answer.status());
        }
        std::vector<pb::MessageQueue> queues;
        for (pb::MessageQueue& queue : *answer->mutable_message_queues()) {
          const bool second_way = absl::EndsWith(queue.broker().name(), "@registry");
          if (!second_way && queue.broker().endpoints().addresses_size() > 0) queues.push_back(std::move(queue));
        }
        if (queues.empty()) return std::move(done)(absl::UnavailableError("its route has no queue"));
        std::move(done)(std::move(queues));
      });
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
  *request.mutable_long_polling_timeout() = ToProto(wait);
  const auto call =
      std::make_shared<PullCall>(ClientOf(AddressOf(request.message_queue())), executor_, std::move(done));
  for (const auto& [name, value] : Metadata(kUsualRole)) call->context().AddMetadata(name, value);
  call->SetTimeout(wait + kTimeout);
  call->Start();
  call->WriteLast(request);
}

void ArchiveCalls::Pull(const pb::MessageQueue& queue, const pb::FilterExpression& filter, int64_t offset, int32_t max,
                        absl::Duration wait, Done<Pulled> done) {
  pb::PullMessageRequest request = PullOf(queue, filter, offset, max);
  request.mutable_group()->set_name(options_.group);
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
  request.mutable_group()->set_name(options_.group);
  *request.mutable_message_queue() = queue;
  request.set_offset(offset);
  Call(AddressOf(queue), "UpdateOffset", request, std::move(done));
}

void ArchiveCalls::Send(const pb::MessageQueue& queue, pb::Message message, Done<std::string> done) {
  const bool is_half = message.system_properties().message_type() == pb::TRANSACTION;
  const bool is_held = is_half || message.system_properties().message_type() == pb::DELAY;
  const auto finish = [this, queue, is_half, is_held](const pb::SendMessageResponse& answer, Done<std::string> end) {
    if (answer.entries_size() != 1) return std::move(end)(absl::InternalError("the answer names no message"));
    const pb::SendResultEntry& entry = answer.entries(0);
    if (absl::Status refused = StatusOf(entry.status()); !refused.ok()) return std::move(end)(refused);
    if (entry.offset() < 0 && !is_held)
      return std::move(end)(absl::ResourceExhaustedError("the topic is full, and has dropped it"));
    if (!is_half) return std::move(end)(entry.message_id());
    pb::EndTransactionRequest commit;
    *commit.mutable_topic() = queue.topic();
    commit.set_message_id(entry.message_id());
    commit.set_transaction_id(entry.transaction_id());
    commit.set_resolution(pb::COMMIT);
    const auto committed = [id = entry.message_id()](const auto&, Done<std::string> last) { std::move(last)(id); };
    Call(AddressOf(queue), "EndTransaction", commit, Then<pb::EndTransactionResponse>(std::move(end), committed));
  };
  pb::SendMessageRequest request;
  *message.mutable_topic() = queue.topic();
  *request.add_messages() = std::move(message);
  Call(AddressOf(queue), "SendMessage", request, Then<pb::SendMessageResponse>(std::move(done), finish));
}

void ArchiveCalls::MakeGroup(const std::string& topic) {
  pb::QueryAssignmentRequest request;
  request.mutable_topic()->set_name(topic);
  request.mutable_group()->set_name(options_.group);
  Call<pb::QueryAssignmentResponse>(endpoint(), "QueryAssignment", request, [](const auto&) {});
}

void ArchiveCalls::SayStalled() {
  pb::HeartbeatRequest request;
  request.mutable_group()->set_name(options_.group);
  Call<pb::HeartbeatResponse>(
      endpoint(), "Heartbeat", request, [](const auto&) {}, kStalledRole);
}

void ArchiveCalls::SayRecovered() {
  pb::NotifyClientTerminationRequest request;
  request.mutable_group()->set_name(options_.group);
  Call<pb::NotifyClientTerminationResponse>(
      endpoint(), "NotifyClientTermination", request, [](const auto&) {}, kStalledRole);
}

}  // namespace fulmar::archive
