#include "services/client/protocol/v2_calls.h"

#include <cstdlib>
#include <type_traits>

#include "services/client/base/status_fields.h"
#include "services/client/protocol/v2_convert.h"
#include "services/common/base/error_fields.h"

namespace fulmar::client::internal {
namespace {

Code CodeOf(pb::Code code) {
  if (code == pb::INVALID_RECEIPT_HANDLE || code == pb::INVALID_TRANSACTION_ID) return Code::kStale;
  if (code == pb::HA_NOT_AVAILABLE) return Code::kUnavailable;
  switch (code / 100) {  // as in HTTP
    case 401:
    case 402:
    case 403:
      return Code::kPermissionDenied;
    case 404:
      return Code::kNotFound;
    case 408:
    case 504:
      return Code::kTimeout;
    case 428:
      return Code::kStale;
    case 429:
      return Code::kThrottled;
    case 501:
    case 505:
      return Code::kUnsupported;
    default:
      return code / 10'000 == 4 ? Code::kInvalidArgument : Code::kInternal;
  }
}

std::string_view EncodedFieldsOf(const pb::Status& status) {
  using Field = google::protobuf::UnknownField;
  const google::protobuf::UnknownFieldSet& additions = pb::Status::GetReflection()->GetUnknownFields(status);
  for (int i = 0; i < additions.field_count(); ++i) {
    const Field& field = additions.field(i);
    if (field.number() == kReasonFieldOfV2Status && field.type() == Field::TYPE_LENGTH_DELIMITED)
      return field.length_delimited();
  }
  return {};
}

// Collects the parts of a receive or a pull.
template <class Part, class Request>
CallId Collect(Rpc& rpc, const char* method, Request& request, Duration wait, Done<FetchedV2> done) {
  struct State {
    Part part;
    FetchedV2 answer;
  };
  const auto state = std::make_shared<State>();
  const auto take = [state] {
    Part& part = state->part;
    if (part.has_status()) state->answer.status = part.status();
    if (part.has_message()) state->answer.messages.push_back(std::move(*part.mutable_message()));
    if constexpr (std::is_same_v<Part, pb::PullMessageResponse>) {
      if (part.has_next_offset()) state->answer.end = part;
    } else if (part.has_delivery_timestamp()) {
      state->answer.sent = TimeOf(part.delivery_timestamp());
    }
  };
  *request.mutable_long_polling_timeout() = ToProto(wait);
  const std::string address = AddressOf(request.message_queue());
  return rpc.Stream({address, wait + rpc.dialer().options().request_timeout}, V2Method(method), request,
                    Rpc::Writes::kEnd, state->part, take, [state, address, done = std::move(done)](Status status) {
                      if (status.ok() && state->answer.status.code() != pb::MESSAGE_NOT_FOUND)
                        status = StatusOf(state->answer.status, address);
                      done(ResultOf(status, std::move(state->answer)));
                    });
}

}  // namespace

Status StatusOf(const pb::Status& status, const std::string& address) {
  const pb::Code code = status.code();
  if (code == pb::OK || code == pb::MULTIPLE_RESULTS) return {};
  const std::string name = std::string(pb::Code_Name(code)) + ": ";
  const std::string text = (status.message().starts_with(name) ? "" : name) + status.message();
  return StatusFields::With({CodeOf(code), text + " (from " + address + ")", code},
                            DecodeErrorFields(EncodedFieldsOf(status)));
}

std::string AddressOf(const pb::MessageQueue& queue) {
  if (queue.broker().endpoints().addresses().empty()) return "";
  const pb::Address& address = queue.broker().endpoints().addresses(0);
  const bool is_ipv6 = queue.broker().endpoints().scheme() == pb::IPv6;
  return (is_ipv6 ? "[" + address.host() + "]" : address.host()) + ":" + std::to_string(address.port());
}

pb::Endpoints EndpointsOf(const std::string& address) {
  const size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  pb::Endpoints endpoints;
  endpoints.set_scheme(host.find_first_not_of("0123456789.") == std::string::npos ? pb::IPv4 : pb::DOMAIN_NAME);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
    endpoints.set_scheme(pb::IPv6);
  }
  pb::Address& one = *endpoints.add_addresses();
  one.set_host(host);
  if (colon != std::string::npos) one.set_port(std::atoi(address.c_str() + colon + 1));
  return endpoints;
}

CallId TellV2(Rpc& rpc, const CallOptions& options, const char* method, const Rpc::Proto& request, DoneStatus done) {
  // Every answer begins like this one.
  return CallV2<pb::HeartbeatResponse>(rpc, options, method, request,
                                       [done = std::move(done)](const auto& answer) { done(answer.status()); });
}

void QueuesV2(Rpc& rpc, const std::string& endpoint, const pb::Resource& topic,
              Done<std::vector<pb::MessageQueue>> done) {
  pb::QueryRouteRequest request;
  *request.mutable_topic() = topic;
  *request.mutable_endpoints() = EndpointsOf(endpoint);
  CallV2<pb::QueryRouteResponse>(rpc, {endpoint}, "QueryRoute", request, [topic, done](const auto& answer) {
    if (!answer.ok()) return done(answer.status());
    std::vector<pb::MessageQueue> queues;
    for (const pb::MessageQueue& queue : answer->message_queues())
      if (!queue.broker().name().ends_with(kDetourSuffix) && !AddressOf(queue).empty()) queues.push_back(queue);
    if (queues.empty()) return done(EmptyRoute(topic.name()));
    done(std::move(queues));
  });
}

void StoreV2(Rpc& rpc, const CallOptions& options, pb::Message message, Done<pb::SendResultEntry> done) {
  const bool is_half = message.system_properties().message_type() == pb::TRANSACTION;
  const auto finish = [&rpc, options, topic = message.topic(), is_half, done](const auto& answer) {
    if (!answer.ok()) return done(answer.status());
    if (answer->entries_size() != 1) return done(WrongEntries(options.address));
    const pb::SendResultEntry& entry = answer->entries(0);
    const Status stored = StatusOf(entry.status(), options.address);
    if (!stored.ok() || !is_half) return done(ResultOf(stored, entry));
    pb::EndTransactionRequest commit;
    *commit.mutable_topic() = topic;
    commit.set_message_id(entry.message_id());
    commit.set_transaction_id(entry.transaction_id());
    commit.set_resolution(pb::COMMIT);
    TellV2(rpc, options, "EndTransaction", commit, [entry, done](const Status& end) { done(ResultOf(end, entry)); });
  };
  pb::SendMessageRequest request;
  *request.add_messages() = std::move(message);
  CallV2<pb::SendMessageResponse>(rpc, options, "SendMessage", request, finish);
}

void AckV2(Rpc& rpc, const std::string& address, const pb::AckMessageRequest& request, DoneStatus done) {
  const auto response = std::make_shared<pb::AckMessageResponse>();
  rpc.Unary({address}, V2Method("AckMessage"), request, *response, [response, address, done](Status status) {
    if (!status.ok()) return done(status);
    for (const pb::AckMessageResultEntry& entry : response->entries()) {
      const Status one = StatusOf(entry.status(), address);
      if (one.ok() || (!status.ok() && !IsTransient(one))) continue;
      const std::string which = entry.message_id().empty() ? "message" : "message " + entry.message_id();
      status = Reworded(one, one.code(), which + " not acknowledged: " + one.message());
    }
    done(status.ok() ? StatusOf(response->status(), address) : status);
  });
}

CallId ReceiveV2(Rpc& rpc, pb::ReceiveMessageRequest request, Duration wait, Done<FetchedV2> done) {
  return Collect<pb::ReceiveMessageResponse>(rpc, "ReceiveMessage", request, wait, std::move(done));
}

CallId PullV2(Rpc& rpc, pb::PullMessageRequest request, Duration wait, Done<FetchedV2> done) {
  return Collect<pb::PullMessageResponse>(rpc, "PullMessage", request, wait, [done](Result<FetchedV2> answer) {
    if (answer.ok() && !answer->end.has_next_offset()) answer = Status(Code::kUnavailable, "the answer ended early");
    done(std::move(answer));
  });
}

}  // namespace fulmar::client::internal
