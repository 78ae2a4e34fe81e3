#include "tools/fulmarctl/messaging.h"

#include <set>
#include <utility>

#include "services/client/base/status_fields.h"

namespace fulmar::ctl {
namespace {

namespace library = client::internal;

absl::StatusCode AbslCodeOf(const client::Status& status) {
  using client::Code;
  const bool is_refusal = status.protocol_code() != 0;
  switch (status.code()) {
    case Code::kOk:
      return absl::StatusCode::kOk;
    case Code::kInvalidArgument:
    case Code::kStale:
      return absl::StatusCode::kInvalidArgument;
    case Code::kNotFound:
      return absl::StatusCode::kNotFound;
    case Code::kPermissionDenied:
      return status.protocol_code() == v2::FORBIDDEN ? absl::StatusCode::kPermissionDenied
                                                     : absl::StatusCode::kUnauthenticated;
    case Code::kUnsupported:
      return absl::StatusCode::kUnimplemented;
    case Code::kThrottled:
      return absl::StatusCode::kResourceExhausted;
    case Code::kUnavailable:
      return absl::StatusCode::kUnavailable;
    case Code::kTimeout:
      return is_refusal ? absl::StatusCode::kInternal : absl::StatusCode::kDeadlineExceeded;
    default:
      return absl::StatusCode::kInternal;
  }
}

template <class T, class Start>
absl::StatusOr<T> Await(Session& session, Start start) {
  T value;
  const client::Status status =
      session.rpc().loop().Wait([&](const library::DoneStatus& done) { start(library::Into(value, done)); });
  return ToAbsl(library::ResultOf(status, std::move(value)));
}

absl::StatusOr<std::vector<v2::MessageQueue>> BrokersNamedBy(Session& session, const std::string& endpoint,
                                                             const v2::Resource& topic) {
  auto queues = Await<std::vector<v2::MessageQueue>>(
      session, [&](const auto& done) { library::QueuesV2(session.rpc(), endpoint, topic, done); });
  std::set<std::string> seen;
  if (queues.ok())
    std::erase_if(*queues, [&](const auto& queue) { return !seen.insert(queue.broker().name()).second; });
  return queues;
}

}  // namespace

absl::Status ToAbsl(const client::Status& status) { return {AbslCodeOf(status), WithFlagHint(status)}; }

client::ConnectionOptions ConnectionOf(const Session& session) {
  client::ConnectionOptions connection = session.connection();
  for (const std::string& other : session.options().other_endpoints) connection.endpoints.push_back(other);
  for (std::string& endpoint : connection.endpoints) {
    if (endpoint.find(':') == std::string::npos) endpoint += ":443";  // as gRPC does for the other commands
  }
  return connection;
}

absl::StatusOr<client::Producer> ProducerOf(const Session& session, client::ProducerOptions options) {
  client::ConnectionOptions connection = ConnectionOf(session);
  // A gateway repeats a call whose leader fails or whose topic moves. On a stream, it leaves that to the client.
  connection.streams.enabled = options.retry.max_attempts != 1;
  return ToAbsl(client::Producer::Create(std::move(connection), std::move(options)));
}

absl::StatusOr<std::vector<v2::MessageQueue>> BrokersOf(Session& session, const v2::Resource& topic) {
  return BrokersNamedBy(session, session.options().endpoint, topic);
}

absl::StatusOr<std::vector<v2::MessageQueue>> BrokersFromAnyEndpoint(Session& session, const v2::Resource& topic) {
  absl::StatusOr<std::vector<v2::MessageQueue>> brokers = BrokersOf(session, topic);
  for (const std::string& other : session.options().other_endpoints) {
    if (!brokers.ok()) brokers = BrokersNamedBy(session, other, topic);
  }
  return brokers;
}

absl::StatusOr<Received> ReceiveFrom(Session& session, v2::ReceiveMessageRequest request, const v2::MessageQueue& queue,
                                     absl::Duration wait) {
  *request.mutable_message_queue() = queue;
  absl::StatusOr<library::FetchedV2> answer = Await<library::FetchedV2>(
      session, [&](const auto& done) { library::ReceiveV2(session.rpc(), std::move(request), ToClient(wait), done); });
  if (!answer.ok()) return answer.status();
  const bool misses_some =
      library::StatusFields::Of(library::StatusOf(answer->status, "")).reason == Reason::kSkippedByGroup;
  return Received{std::move(answer->messages), misses_some ? answer->status.message() : ""};
}

absl::Status AcknowledgeAt(Session& session, const v2::MessageQueue& queue, const v2::Resource& group,
                           std::span<const v2::Message> messages) {
  v2::AckMessageRequest request;
  *request.mutable_group() = group;
  *request.mutable_topic() = queue.topic();
  for (const v2::Message& message : messages) {
    v2::AckMessageEntry& entry = *request.add_entries();
    entry.set_message_id(message.system_properties().message_id());
    entry.set_receipt_handle(message.system_properties().receipt_handle());
  }
  return Acknowledge(session, AddressOf(queue), request);
}

absl::Status Acknowledge(Session& session, const std::string& address, const v2::AckMessageRequest& request) {
  library::Rpc& rpc = session.rpc();
  return ToAbsl(rpc.loop().Wait([&](const auto& done) { library::AckV2(rpc, address, request, done); }));
}

absl::StatusOr<std::string> ChangeInvisible(Session& session, const v2::ChangeInvisibleDurationRequest& request) {
  using Response = v2::ChangeInvisibleDurationResponse;
  const absl::StatusOr<Response> answer = Await<Response>(session, [&](const auto& done) {
    library::CallV2<Response>(session.rpc(), {session.options().endpoint}, "ChangeInvisibleDuration", request, done);
  });
  if (!answer.ok()) return answer.status();
  return answer->receipt_handle();
}

absl::StatusOr<v2::SendResultEntry> StoreAt(Session& session, const v2::MessageQueue& queue, v2::Message message) {
  return Await<v2::SendResultEntry>(session, [&](const auto& done) {
    library::StoreV2(session.rpc(), {AddressOf(queue)}, std::move(message), done);
  });
}

client::Status CallAt(Session& session, const v2::MessageQueue& queue, const char* method,
                      const google::protobuf::MessageLite& request) {
  library::Rpc& rpc = session.rpc();
  return rpc.loop().Wait([&](const auto& done) { library::TellV2(rpc, {AddressOf(queue)}, method, request, done); });
}

}  // namespace fulmar::ctl
