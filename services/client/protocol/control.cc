#include <google/protobuf/wrappers.pb.h>

#include <algorithm>
#include <utility>

#include "fulmar/ledger/v1/ledger.pb.h"
#include "services/client/protocol/transport.h"
#include "services/client/protocol/v2_convert.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kGoodbyeTimeout = std::chrono::seconds(1);

template <class Request>
Request AboutDelivery(const Rpc& rpc, const Profile& profile, const Place& at, const ReceivedMessage& message) {
  Request request;
  *request.mutable_group() = NameFor(rpc, profile.group);
  *request.mutable_topic() = NameFor(rpc, at.topic);
  request.set_message_id(message.id);
  request.set_receipt_handle(message.receipt.handle);
  return request;
}

template <class Request>
Request AboutKey(const Rpc& rpc, const Profile& profile, const LedgerClaim& claim) {
  const std::string& name_space = rpc.dialer().options().resource_namespace;
  Request request;
  request.set_group(name_space.empty() ? profile.group : name_space + "%" + profile.group);
  request.set_key(claim.key);
  return request;
}

pb::HeartbeatRequest HeartbeatOf(const Rpc& rpc, const Profile& profile) {
  pb::HeartbeatRequest request;
  request.set_client_type(ToProto(profile.role));
  if (!profile.group.empty()) *request.mutable_group() = NameFor(rpc, profile.group);
  return request;
}

std::string LedgerMethod(const char* name) { return std::string("/fulmar.ledger.v1.LedgerService/") + name; }

}  // namespace

// By the health of one of our services, which needs no right. The wrappers have the same bytes as the messages of
// grpc.health.v1, whose generated code an application may have linked itself.
void Control::AskIsFulmar(const std::string& address, Duration timeout, Done<bool> done) {
  google::protobuf::StringValue service;
  service.set_value("fulmar.admin.v1.AdminService");
  const auto health = std::make_shared<google::protobuf::Int32Value>();
  rpc_.Unary({address, timeout}, "/grpc.health.v1.Health/Check", service, *health,
             [health, done](const Status& status) {
               IsUnanswered(status) || status.code() == Code::kClosed ? done(status) : done(status.ok());
             });
}

// Unlike a route, an assignment also names the shards that have no leader at the moment.
void Control::FindRoute(const Place& at, Done<Route> done) {
  if (profile_.role != Role::kPush) {
    pb::QueryRouteRequest request;
    *request.mutable_topic() = NameFor(rpc_, at.topic);
    *request.mutable_endpoints() = EndpointsOf(at.address);
    CallV2<pb::QueryRouteResponse>(rpc_, {at.address}, "QueryRoute", request, [this, at, done](const auto& answer) {
      if (!answer.ok()) return done(answer.status());
      Result<Route> route = RouteOf(at.topic, {answer->message_queues().begin(), answer->message_queues().end()});
      if (route.ok() && profile_.role == Role::kSimple) AddAwayShards(*answer, at.address, *route);
      done(std::move(route));
    });
    return;
  }
  pb::QueryAssignmentRequest request;
  *request.mutable_topic() = NameFor(rpc_, at.topic);
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_endpoints() = EndpointsOf(at.address);
  CallV2<pb::QueryAssignmentResponse>(rpc_, {at.address}, "QueryAssignment", request, [at, done](const auto& answer) {
    if (!answer.ok()) return done(answer.status());
    std::vector<pb::MessageQueue> queues;
    for (const pb::Assignment& assignment : answer->assignments()) queues.push_back(assignment.message_queue());
    Result<Route> route = RouteOf(at.topic, queues);
    if (!route.ok()) return done(std::move(route));
    AddAwayShards(*answer, at.address, *route);
    for (Shard& shard : *route) shard.message_ttl = MessageTtlOf(*answer);
    done(std::move(route));
  });
}

CallId Control::OpenTelemetry(const std::string& address, TelemetryHooks hooks, DoneStatus done) {
  pb::TelemetryCommand hello;
  *hello.mutable_settings() = SettingsFor(rpc_, profile_, address);
  const auto heard = std::make_shared<pb::TelemetryCommand>();
  const auto hear = [this, heard, hooks = std::move(hooks)] {
    if (heard->has_settings()) hooks.on_settings(FromProto(heard->settings()));
    if (heard->has_notify_unsubscribe_lite_command() && hooks.on_lost_channel) {
      const pb::NotifyUnsubscribeLiteCommand& lost = heard->notify_unsubscribe_lite_command();
      hooks.on_lost_channel(TopicOf(rpc_, lost), lost.lite_topic());
    }
    if (!heard->has_recover_orphaned_transaction_command() || !hooks.on_check) return;
    pb::RecoverOrphanedTransactionCommand& check = *heard->mutable_recover_orphaned_transaction_command();
    hooks.on_check(Take(*check.mutable_message()), check.transaction_id());
  };
  const auto end = [heard, address, done = std::move(done)](const Status& status) {
    const Status said = heard->has_status() ? StatusOf(heard->status(), address) : Status();
    if (!said.ok()) return done(said);
    done(status.ok() ? Status(Code::kUnavailable, address + " has ended the telemetry stream") : status);
  };
  return rpc_.Stream({address, kForever}, V2Method("Telemetry"), hello, Rpc::Writes::kStayOpen, *heard, hear, end);
}

void Control::SendSettings(CallId telemetry, const std::string& address) {
  pb::TelemetryCommand command;
  *command.mutable_settings() = SettingsFor(rpc_, profile_, address);
  rpc_.Write(telemetry, {command.SerializeAsString()});
}

void Control::Heartbeat(const std::string& address, DoneStatus done) {
  TellV2(rpc_, {address}, "Heartbeat", HeartbeatOf(rpc_, profile_), std::move(done));
}

void Control::SayGoodbye(const std::string& address, DoneStatus done) {
  pb::NotifyClientTerminationRequest request;
  if (!profile_.group.empty()) *request.mutable_group() = NameFor(rpc_, profile_.group);
  TellV2(rpc_, {address, kGoodbyeTimeout}, "NotifyClientTermination", request, std::move(done));
}

void Control::ChangeChannels(const Place& at, const ChannelChange& change, DoneStatus done) {
  pb::SyncLiteSubscriptionRequest request = ToProto(change);
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_topic() = NameFor(rpc_, at.topic);
  TellV2(rpc_, {at.address}, "SyncLiteSubscription", request, std::move(done));
}

void Control::ChangeInvisible(const Place& at, const ReceivedMessage& message, Duration invisible,
                              Done<std::string> done) {
  auto request = AboutDelivery<pb::ChangeInvisibleDurationRequest>(rpc_, profile_, at, message);
  *request.mutable_invisible_duration() = ToProto(invisible);
  CallV2<pb::ChangeInvisibleDurationResponse>(
      rpc_, {at.address}, "ChangeInvisibleDuration", request,
      [done](const auto& answer) { answer.ok() ? done(answer->receipt_handle()) : done(answer.status()); });
}

void Control::ReturnUnseen(const Place& at, const ReceivedMessage& message, Duration invisible, DoneStatus done) {
  auto request = AboutDelivery<pb::ChangeInvisibleDurationRequest>(rpc_, profile_, at, message);
  *request.mutable_invisible_duration() = ToProto(invisible);
  AddFlag(request);
  TellV2(rpc_, {at.address}, "ChangeInvisibleDuration", request, std::move(done));
}

void Control::PauseChannel(const Place& at, const ReceivedMessage& message, Duration time, DoneStatus done) {
  auto request = AboutDelivery<pb::ChangeInvisibleDurationRequest>(rpc_, profile_, at, message);
  *request.mutable_invisible_duration() = ToProto(time);
  request.set_suspend(true);
  TellV2(rpc_, {at.address}, "ChangeInvisibleDuration", request, std::move(done));
}

void Control::DeadLetter(const Place& at, const ReceivedMessage& message, DoneStatus done) {
  auto request = AboutDelivery<pb::ForwardMessageToDeadLetterQueueRequest>(rpc_, profile_, at, message);
  request.set_delivery_attempt(message.attempt);
  request.set_max_delivery_attempts(message.attempt);
  TellV2(rpc_, {at.address}, "ForwardMessageToDeadLetterQueue", request, std::move(done));
}

void Control::EndTransaction(const Place& at, const SendReceipt& half, Resolution resolution, Decider decider,
                             DoneStatus done) {
  pb::EndTransactionRequest request;
  *request.mutable_topic() = NameFor(rpc_, at.topic);
  request.set_message_id(half.message_id);
  request.set_transaction_id(half.transaction_id);
  request.set_resolution(resolution == Resolution::kCommit ? pb::COMMIT : pb::ROLLBACK);
  request.set_source(decider == Decider::kChecker ? pb::SOURCE_SERVER_CHECK : pb::SOURCE_CLIENT);
  TellV2(rpc_, {at.address}, "EndTransaction", request, std::move(done));
}

void Control::Recall(const Place& at, const std::string& handle, Done<std::string> done) {
  pb::RecallMessageRequest request;
  *request.mutable_topic() = NameFor(rpc_, at.topic);
  request.set_recall_handle(handle);
  CallV2<pb::RecallMessageResponse>(rpc_, {at.address}, "RecallMessage", request, [done](const auto& answer) {
    answer.ok() ? done(answer->message_id()) : done(answer.status());
  });
}

CallId Control::Pull(const Fetch& fetch, int queue, int64_t offset, Done<Pulled> done) {
  pb::PullMessageRequest request;
  if (!profile_.group.empty()) *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_message_queue() = QueueFor(rpc_, fetch.from, queue);
  *request.mutable_filter_expression() = ToProto(fetch.filter);
  request.set_offset(offset);
  request.set_batch_size(static_cast<int32_t>(std::min(fetch.max_messages, kMaxBatch)));
  return PullV2(rpc_, std::move(request), fetch.wait, [done](Result<FetchedV2> answer) {
    if (!answer.ok()) return done(answer.status());
    done(Pulled{Take(answer->messages), answer->end.next_offset(), TopicKeyOf(answer->end)});
  });
}

void Control::FindOffset(const Place& at, int queue, OffsetQuery query, Done<int64_t> done) {
  pb::QueryOffsetRequest request;
  *request.mutable_message_queue() = QueueFor(rpc_, at, queue);
  if (query.of == OffsetQuery::Of::kEnd) request.set_query_offset_policy(pb::END);
  if (query.of == OffsetQuery::Of::kTime) {
    request.set_query_offset_policy(pb::TIMESTAMP);
    *request.mutable_timestamp() = ToProto(query.time);
  }
  CallV2<pb::QueryOffsetResponse>(rpc_, {at.address}, "QueryOffset", request, [done](const auto& answer) {
    answer.ok() ? done(answer->offset()) : done(answer.status());
  });
}

CallId Control::LoadOffset(const Place& at, int queue, Done<int64_t> done) {
  pb::GetOffsetRequest request;
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_message_queue() = QueueFor(rpc_, at, queue);
  return CallV2<pb::GetOffsetResponse>(rpc_, {at.address}, "GetOffset", request, [done](const auto& answer) {
    if (answer.status().protocol_code() == pb::OFFSET_NOT_FOUND) return done(int64_t{0});
    answer.ok() ? done(answer->offset()) : done(answer.status());
  });
}

void Control::SaveOffset(const Place& at, int queue, int64_t offset, DoneStatus done) {
  pb::UpdateOffsetRequest request;
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_message_queue() = QueueFor(rpc_, at, queue);
  request.set_offset(offset);
  TellV2(rpc_, {at.address}, "UpdateOffset", request, std::move(done));
}

void Control::BeginKey(const Place& at, const LedgerClaim& claim, Done<LedgerEntry> done) {
  using Response = ledger::v1::BeginResponse;
  auto request = AboutKey<ledger::v1::BeginRequest>(rpc_, profile_, claim);
  request.set_holder(claim.holder);
  *request.mutable_lease() = ToProto(claim.lease);
  *request.mutable_ttl() = ToProto(claim.ttl);
  const auto response = std::make_shared<Response>();
  rpc_.Unary({at.address}, LedgerMethod("Begin"), request, *response, [response, done](const Status& status) {
    LedgerEntry entry{.token = response->entry().token()};
    if (response->outcome() == Response::STARTED) entry.state = LedgerEntry::State::kStarted;
    if (response->outcome() == Response::COMPLETED) entry.state = LedgerEntry::State::kCompleted;
    done(ResultOf(status, entry));
  });
}

void Control::CompleteKey(const Place& at, const LedgerClaim& claim, uint64_t token, DoneStatus done) {
  auto request = AboutKey<ledger::v1::CompleteRequest>(rpc_, profile_, claim);
  request.set_token(token);
  *request.mutable_ttl() = ToProto(claim.ttl);
  const auto response = std::make_shared<ledger::v1::CompleteResponse>();
  rpc_.Unary({at.address}, LedgerMethod("Complete"), request, *response,
             [response, done](const Status& status) { done(status); });
}

void Control::AbandonKey(const Place& at, const LedgerClaim& claim, uint64_t token, DoneStatus done) {
  auto request = AboutKey<ledger::v1::AbandonRequest>(rpc_, profile_, claim);
  request.set_token(token);
  const auto response = std::make_shared<ledger::v1::AbandonResponse>();
  rpc_.Unary({at.address}, LedgerMethod("Abandon"), request, *response,
             [response, done](const Status& status) { done(status); });
}

}  // namespace fulmar::client::internal
