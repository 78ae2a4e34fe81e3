#include "services/broker/edge/messaging_handler.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "google/protobuf/unknown_field_set.h"
#include "services/broker/edge/call_names_convert.h"
#include "services/broker/edge/channel_convert.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/edge/delivery_writer.h"
#include "services/broker/edge/message_convert.h"
#include "services/broker/edge/message_rules.h"
#include "services/broker/edge/pull_reply_handler.h"
#include "services/broker/edge/with_user.h"
#include "services/broker/filter/filter_cache.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/client_roles.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/v2/call_info_convert.h"
#include "services/v2/client_traits.h"
#include "services/v2/status_convert.h"

namespace fulmar::broker {
namespace {

using v2edge::CallInfo;
using v2edge::CallInfoOf;

absl::StatusOr<Filter> ToFilter(FilterCache& filters, int32_t type, std::string_view expression) {
  return filters.Get(type == pb::SQL ? FilterKind::kSql : FilterKind::kTag, expression);
}

OffsetPolicy ToPolicy(pb::QueryOffsetPolicy policy) {
  switch (policy) {
    case pb::END: return OffsetPolicy::kEnd;
    case pb::TIMESTAMP: return OffsetPolicy::kTime;
    default: return OffsetPolicy::kBeginning;
  }
}

absl::StatusOr<PullCommand> ToPullCommand(const pb::PullMessageRequest& request, const CallInfo& call, absl::Duration max_wait, FilterCache& filters) {
  PullCommand command;
  command.client = ClientOf(call);
  command.topic = WholeName(request.message_queue().topic(), call);
  command.group = WholeName(request.group(), call);
  FULMAR_RETURN_IF_ERROR(CheckConsumer(call, command.topic, command.group, false));
  if (request.offset() < 0) return errors::IllegalOffset(absl::StrCat("the offset ", request.offset(), " is negative"));
  FULMAR_ASSIGN_OR_RETURN(command.filter, ToFilter(filters, request.filter_expression().type(), request.filter_expression().expression()));
  command.queue = request.message_queue().id();
  command.offset = request.offset();
  command.archives = RoleOfClient(command.client.client_id) == ClientRole::kArchive;
  command.max_messages = std::max(1, request.batch_size());
  std::optional<absl::Duration> asked;
  if (request.has_long_polling_timeout()) asked = v2edge::FromProto(request.long_polling_timeout());
  command.wait = PollTime(asked, call.remaining, /*push_consumer=*/false, max_wait);
  return command;
}

void LeaveOutBody(pb::Message& message) {
  message.clear_body();
  message.mutable_system_properties()->set_body_encoding(pb::IDENTITY);
  message.mutable_system_properties()->mutable_body_digest()->set_checksum(BodyDigester().Md5(""));
}

absl::Status NothingCame() { return errors::MessageNotFound("no message came in time"); }

common::OutBytes StatusPart(const absl::Status& status) {
  PullReply::Part part;
  v2edge::SetStatus(status, part.mutable_status());
  return common::ToOutBytes(part);
}

// In fields that the official protocol does not have: which topic of this name it is, how many messages are gone, and who holds the topic.
void AddForArchive(const PullOutcome::ForArchive& facts, PullReply::Part& part) {
  constexpr int kIdentity = 1000, kMissing = 1001, kHolders = 1002;
  google::protobuf::UnknownFieldSet& fields = *part.GetReflection()->MutableUnknownFields(&part);
  fields.AddLengthDelimited(kIdentity, absl::StrCat(facts.topic.topic_id, "-", absl::ToUnixMillis(facts.topic.created)));
  fields.AddVarint(kMissing, static_cast<uint64_t>(facts.missing));
  for (const std::string& shard : index::HoldersOf(facts.topic)) fields.AddLengthDelimited(kHolders, shard);
}

// Bodies are not copied: clients may ask for many at once that they do not read.
std::vector<common::OutBytes> ToParts(const absl::StatusOr<PullOutcome>& outcome, const DeliveryTarget& target) {
  if (!outcome.ok()) return {StatusPart(outcome.status())};
  std::vector<common::OutBytes> parts;
  parts.push_back(StatusPart(outcome->messages.empty() ? NothingCame() : absl::OkStatus()));
  for (const Delivered& message : outcome->messages) {
    parts.push_back(EncodeDelivery(PullReply::Part::kMessageFieldNumber, message, target));
  }
  PullReply::Part next;
  next.set_next_offset(outcome->next_offset);
  if (outcome->for_archive) AddForArchive(*outcome->for_archive, next);
  parts.push_back(common::ToOutBytes(next));
  return parts;
}

// Our C++ client adds a field to the official protocol, by which it says that nobody has seen the message.
bool IsUnseen(const pb::ChangeInvisibleDurationRequest& request) {
  constexpr int kUnseenField = 1000;
  const google::protobuf::UnknownFieldSet& additions = request.GetReflection()->GetUnknownFields(request);
  return !additions.empty() && additions.field(0).number() == kUnseenField;
}

}  // namespace

MessagingHandler::MessagingHandler(MessagingOptions options, Shard& shard, registry::RouteSource* routes, common::GrpcServer& server, common::Clock& clock,
                                   v2edge::RpcMetrics& metrics)
    : MessagingService(&metrics),
      options_(std::move(options)),
      shard_(shard),
      shard_routes_(options_.routes, shard),
      routes_(routes != nullptr ? *routes : shard_routes_, server, clock, metrics,
              [this](const CallInfo& call, const std::string& topic) { shard_.ClientLooksFor(ClientOf(call), topic); }),
      server_(server),
      clock_(clock),
      metrics_(metrics),
      data_planes_(server.loops(),
                   [&, shared = std::make_shared<DataPlane::Shared>()](common::EventLoop& loop) {
                     return DataPlane(options_.data_plane, shard, loop, clock, metrics, shared);
                   }),
      telemetry_(options_.settings, *this) {
  AddUnary("Heartbeat", &MessagingHandler::Heartbeat);
  AddBidi("Telemetry", &MessagingHandler::Telemetry);
  AddUnary("NotifyClientTermination", &MessagingHandler::NotifyClientTermination);
  AddUnary("ChangeInvisibleDuration", &MessagingHandler::ChangeInvisibleDuration);
  AddUnary("ForwardMessageToDeadLetterQueue", &MessagingHandler::ForwardMessageToDeadLetterQueue);
  AddServerStream("PullMessage", &MessagingHandler::PullMessage);
  AddUnary("UpdateOffset", &MessagingHandler::UpdateOffset);
  AddUnary("GetOffset", &MessagingHandler::GetOffset);
  AddUnary("QueryOffset", &MessagingHandler::QueryOffset);
  AddUnary("EndTransaction", &MessagingHandler::EndTransaction);
  AddUnary("RecallMessage", &MessagingHandler::RecallMessage);
  AddUnary("SyncLiteSubscription", &MessagingHandler::SyncLiteSubscription);
  AddRaw("SendMessage", [this](common::ServerCall& call, std::string_view request) { HotCalls(data_planes_.here()).Send(call, request); });
  AddRaw("AckMessage", [this](common::ServerCall& call, std::string_view request) { HotCalls(data_planes_.here()).Ack(call, request); });
  AddRaw("ReceiveMessage", [this](common::ServerCall& call, std::string_view request) { HotCalls(data_planes_.here()).Receive(call, request); });
  server.AddService(*this);
  server.loops().PostToEach([this] { TellNewPoliciesLater(); });
  // The shard does not write to sockets.
  shard_.AskProducersBy(Asker());
  shard_.TellLostChannelsBy([this](LostChannels lost) {
    const auto is_loser = [&](uint64_t nonce) { return ClientHash(lost.client_id, nonce) == lost.client_hash; };
    telemetry_.TellLostChannels(lost.client_id, is_loser, {.group = lost.group, .topic = lost.topic, .names = std::move(lost.channels)});
  });
}

MessagingHandler::~MessagingHandler() = default;

broker::AskProducer MessagingHandler::Asker() {
  return [this](const std::string& client_id, OrphanedTransaction question, absl::AnyInvocable<void(bool) &&> done) {
    server_.data_plane().Post([this, client_id, question = std::move(question), done = std::move(done)]() mutable { AskInTurn(client_id, std::move(question), std::move(done)); });
  };
}

void MessagingHandler::Stop() {
  stopping_ = true;
  telemetry_.Stop();
  server_.loops().PostToEach([this] { data_planes_.here().Stop(); });
}

void MessagingHandler::TellNewPoliciesLater() {
  loop().After(options_.policy_period, [this] {
    if (stopping_) return;
    telemetry_.TellNewPolicies();
    TellNewPoliciesLater();
  });
}

// A heartbeat may come before settings, or without any after a restart of the server: it stands for itself. Go's first one after a lost
// connection carries no metadata at all, not even a client id, and counts as a check of the connection.
void MessagingHandler::Heartbeat(common::UnaryCall* unary, const pb::HeartbeatRequest* request, pb::HeartbeatResponse* response) {
  const auto reply = ReplyTo(unary, response, "Heartbeat");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string group = WholeName(request->group(), call);
  absl::Status status;
  if (!group.empty()) status = index::CheckGroupName(group);
  if (status.ok() && !group.empty()) status = call.caller.CheckGroup(group);
  if (!status.ok() || call.client_id.empty()) return reply.End(status);
  shard_.TouchClient(ClientOf(call), group);
  // The status finds a stalled archive through its group. One that has never reached its database makes no other call that would create it.
  if (!group.empty() && RoleOfClient(call.client_id) == ClientRole::kStalledArchive)
    shard_.ResolveGroup(group, MayCreateOf(call.caller), [](const absl::StatusOr<index::GroupDefinition>&) {});
  return reply.End(status);
}

// A gateway does not read the answers to settings, so the shards count them.
void MessagingHandler::RefusedSettings(const CallInfo& call, const std::string& group, const absl::Status& why) {
  CallInfo client = call;
  if (std::exchange(client.is_passed_on, false)) client.address = {};
  metrics_.NoteAnswer(client, {.group = group}, why);
}

void MessagingHandler::Telemetry(common::ServerCall* call) { telemetry_.Open(*call); }

// Never an error: clients wait for it while they shut down.
void MessagingHandler::NotifyClientTermination(common::UnaryCall* unary, const pb::NotifyClientTerminationRequest* request,
                                                                    pb::NotifyClientTerminationResponse* response) {
  const auto reply = ReplyTo(unary, response, "NotifyClientTermination");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string group = WholeName(request->group(), call);
  absl::Status status = CheckClient(call);
  if (status.ok() && !group.empty()) status = call.caller.CheckGroup(group);
  if (status.ok()) shard_.ClientTerminated(ClientOf(call), group);
  if (status.ok()) telemetry_.OnTermination(call.client_id, group);
  return reply.End(status);
}

// There is always a handle in the answer, the old one on errors: some clients take it over before they look at the status.
void MessagingHandler::ChangeInvisibleDuration(common::UnaryCall* unary, const pb::ChangeInvisibleDurationRequest* request,
                                                                    pb::ChangeInvisibleDurationResponse* response) {
  const auto reply = ReplyTo(unary, response, "ChangeInvisibleDuration");
  const CallInfo call = CallInfoOf(unary->context());
  ChangeInvisibleCommand command{.client = ClientOf(call),
                                 .topic = WholeName(request->topic(), call),
                                 .group = WholeName(request->group(), call),
                                 .receipt_handle = request->receipt_handle(),
                                 .message_id = request->message_id(),
                                 .invisible_duration = v2edge::FromProto(request->invisible_duration()),
                                 .is_unseen = IsUnseen(*request),
                                 .pauses = request->suspend()};
  reply->set_receipt_handle(request->receipt_handle());
  if (const absl::Status status = CheckConsumer(call, command.topic, command.group); !status.ok()) return reply.End(status);
  shard_.ChangeInvisible(std::move(command), [reply](absl::StatusOr<std::string> handle) {
    if (handle.ok() && !handle->empty()) reply->set_receipt_handle(*handle);
    reply.EndOnLoop(handle.status());
  });
}

void MessagingHandler::ForwardMessageToDeadLetterQueue(common::UnaryCall* unary,
                                                                            const pb::ForwardMessageToDeadLetterQueueRequest* request,
                                                                            pb::ForwardMessageToDeadLetterQueueResponse* response) {
  const auto reply = ReplyTo(unary, response, "ForwardMessageToDeadLetterQueue");
  const CallInfo call = CallInfoOf(unary->context());
  DeadLetterCommand command{.client = ClientOf(call),
                            .topic = WholeName(request->topic(), call),
                            .group = WholeName(request->group(), call),
                            .receipt_handle = request->receipt_handle(),
                            .message_id = request->message_id(),
                            .delivery_attempt = request->delivery_attempt()};
  if (const absl::Status status = CheckConsumer(call, command.topic, command.group); !status.ok()) return reply.End(status);
  if (!ReportsOneFailure(*request)) return shard_.ForwardToDeadLetter(std::move(command), [reply](absl::Status status) { reply.EndOnLoop(std::move(status)); });
  shard_.ChangeInvisible(ToFailedAttempt(std::move(command)), [reply](const absl::StatusOr<std::string>& handle) { reply.EndOnLoop(AnswerToFailure(handle.status())); });
}

void MessagingHandler::PullMessage(common::ServerCall* stream, const pb::PullMessageRequest* request) {
  const std::shared_ptr<PullReply> reply = PullReply::Make(*stream);
  v2edge::RpcMetrics::Rpc& rpc = metrics_.Of("PullMessage");
  const CallInfo call = CallInfoOf(stream->context());
  absl::StatusOr<PullCommand> command = ToPullCommand(*request, call, options_.data_plane.max_wait, filters());
  const pb::Resource& topic = request->message_queue().topic();
  auto note = [this, call, name = WholeName(topic, call), group = WholeName(request->group(), call)](const absl::Status& answer) {
    metrics_.NoteAnswer(call, {v2edge::CallKind::kReceive, name, group}, answer);
  };
  if (!command.ok()) {
    note(command.status());
    rpc.Record(V2CodeOf(command.status()), absl::ZeroDuration());
    return reply->Reply({StatusPart(command.status())});
  }
  DeliveryTarget target{.name_space = std::string(v2edge::EffectiveNamespace(topic.resource_namespace(), call.name_space)),
                        .topic = topic.name(),
                        .store_host = options_.data_plane.store_host};
  const ReceiveId parked = shard_.Pull(*std::move(command), [this, reply, &rpc, note = std::move(note), started = clock_.Steady(), target = std::move(target)](absl::StatusOr<PullOutcome> outcome) mutable {
    note(outcome.status());
    rpc.Record(outcome.ok() && outcome->messages.empty() ? V2CodeOf(NothingCame()) : V2CodeOf(outcome.status()), clock_.Steady() - started);
    reply->loop().Post([reply, target = std::move(target), outcome = std::move(outcome)] { reply->Reply(ToParts(outcome, target)); });
  });
  reply->WhenCancelled([this, parked] { shard_.CancelPull(parked); });
}

void MessagingHandler::UpdateOffset(common::UnaryCall* unary, const pb::UpdateOffsetRequest* request, pb::UpdateOffsetResponse* response) {
  const auto reply = ReplyTo(unary, response, "UpdateOffset");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string topic = WholeName(request->message_queue().topic(), call), group = WholeName(request->group(), call);
  absl::Status status = CheckConsumer(call, topic, group);
  if (status.ok() && request->offset() < 0) status = errors::IllegalOffset(absl::StrCat("the offset ", request->offset(), " is negative"));
  if (!status.ok()) return reply.End(status);
  shard_.UpdateOffset(ClientOf(call), topic, group, request->message_queue().id(), request->offset(), [reply](absl::Status done) { reply.EndOnLoop(std::move(done)); });
}

void MessagingHandler::GetOffset(common::UnaryCall* unary, const pb::GetOffsetRequest* request, pb::GetOffsetResponse* response) {
  const auto reply = ReplyTo(unary, response, "GetOffset");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string topic = WholeName(request->message_queue().topic(), call), group = WholeName(request->group(), call);
  if (const absl::Status status = CheckConsumer(call, topic, group); !status.ok()) return reply.End(status);
  shard_.GetOffset(ClientOf(call), topic, group, request->message_queue().id(), [reply](absl::StatusOr<int64_t> offset) {
    if (offset.ok()) reply->set_offset(*offset);
    reply.EndOnLoop(offset.status());
  });
}

void MessagingHandler::QueryOffset(common::UnaryCall* unary, const pb::QueryOffsetRequest* request, pb::QueryOffsetResponse* response) {
  const auto reply = ReplyTo(unary, response, "QueryOffset");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string topic = WholeName(request->message_queue().topic(), call);
  absl::Status status = CheckConsumer(call, topic, "", false);
  if (status.ok() && request->query_offset_policy() == pb::TIMESTAMP && !request->has_timestamp())
    status = errors::BadRequest("the policy TIMESTAMP needs a time, which is missing");
  if (!status.ok()) return reply.End(status);
  shard_.QueryOffset(topic, request->message_queue().id(), ToPolicy(request->query_offset_policy()), v2edge::FromProto(request->timestamp()),
                     [reply](absl::StatusOr<int64_t> offset) {
                       if (offset.ok()) reply->set_offset(*offset);
                       reply.EndOnLoop(offset.status());
                     });
}

void MessagingHandler::EndTransaction(common::UnaryCall* unary, const pb::EndTransactionRequest* request, pb::EndTransactionResponse* response) {
  const auto reply = ReplyTo(unary, response, "EndTransaction");
  const CallInfo call = CallInfoOf(unary->context());
  EndTransactionCommand command{.client = ClientOf(call), .topic = WholeName(request->topic(), call), .transaction_id = request->transaction_id()};
  // The libraries for Go, C++ and C# name no source. A caller that is no library names no language either.
  command.may_be_answer = request->source() == pb::SOURCE_SERVER_CHECK || (request->source() != pb::SOURCE_CLIENT && !call.language.empty());
  absl::Status status = CheckProducer(call, command.topic);
  if (status.ok() && IsBlank(command.transaction_id)) status = errors::InvalidTransactionId("the transaction id is missing");
  switch (request->resolution()) {
    case pb::COMMIT: command.resolution = Resolution::kCommit; break;
    case pb::ROLLBACK: command.resolution = Resolution::kRollback; break;
    case pb::TRANSACTION_RESOLUTION_UNSPECIFIED: command.resolution = Resolution::kUnknown; break;
    default:
      if (status.ok()) status = errors::BadRequest(absl::StrCat("the resolution ", static_cast<int>(request->resolution()), " is neither commit nor rollback"));
  }
  if (!status.ok()) return reply.End(status);
  if (command.resolution == Resolution::kRollback && request->source() == pb::SOURCE_SERVER_CHECK && !namesakes_.AllRollBack(command.transaction_id, call))
    command.resolution = Resolution::kUnknown;
  auto finish = [this, reply, client_id = command.client.client_id, id = command.transaction_id](const absl::Status& done) mutable {
    server_.data_plane().Post([this, reply, client_id = std::move(client_id), id = std::move(id), done] {
      question_turns_.Finished(client_id, id);
      reply.End(done);
    });
  };
  shard_.EndTransaction(std::move(command), std::move(finish));
}

void MessagingHandler::RecallMessage(common::UnaryCall* unary, const pb::RecallMessageRequest* request, pb::RecallMessageResponse* response) {
  const auto reply = ReplyTo(unary, response, "RecallMessage");
  const CallInfo call = CallInfoOf(unary->context());
  const std::string topic = WholeName(request->topic(), call);
  if (const absl::Status status = CheckProducer(call, topic); !status.ok()) return reply.End(status);
  shard_.Recall(topic, request->recall_handle(), [reply](absl::StatusOr<std::string> message_id) {
    if (message_id.ok()) reply->set_message_id(*message_id);
    reply.EndOnLoop(message_id.status());
  });
}

void MessagingHandler::SyncLiteSubscription(common::UnaryCall* unary, const pb::SyncLiteSubscriptionRequest* request,
                                                                 pb::SyncLiteSubscriptionResponse* response) {
  const auto reply = ReplyTo(unary, response, "SyncLiteSubscription");
  absl::StatusOr<SubscribeChannelsCommand> command = ToSubscribeCommand(*request, CallInfoOf(unary->context()));
  if (!command.ok()) return reply.End(command.status());
  shard_.SubscribeChannels(*std::move(command), [reply](absl::Status status) { reply.EndOnLoop(std::move(status)); });
}

absl::Status MessagingHandler::CheckFilter(int32_t type, std::string_view expression) { return ToFilter(filters(), type, expression).status(); }

void MessagingHandler::ResolveConsumer(const CallInfo& call, std::string group, std::vector<std::string> topics,
                                       absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) {
  ResolveGroup(std::move(group), MayCreateOf(call.caller), [this, client = ClientOf(call), topics = std::move(topics),
                                  done = std::move(done)](absl::StatusOr<index::GroupDefinition> definition) mutable {
    if (!definition.ok() || topics.empty() || definition->mode != index::ConsumeMode::kBroadcast) return std::move(done)(std::move(definition));
    // A client that has its settings may expect everything that is sent from now on.
    const std::string name = definition->name;
    shard_.Subscribe(std::move(client), name, std::move(topics), [&back = loop(), definition = *std::move(definition), done = std::move(done)](absl::Status subscribed) mutable {
      back.Post([done = std::move(done), definition = std::move(definition), subscribed = std::move(subscribed)]() mutable {
        if (subscribed.ok()) std::move(done)(std::move(definition));
        else std::move(done)(std::move(subscribed));
      });
    });
  });
}

void MessagingHandler::ResolveGroup(std::string group, index::MayCreate may_create, absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) {
  shard_.ResolveGroup(std::move(group), may_create, [&back = loop(), done = std::move(done)](absl::StatusOr<index::GroupDefinition> definition) mutable {
    back.Post([done = std::move(done), definition = std::move(definition)]() mutable { std::move(done)(std::move(definition)); });
  });
}

void MessagingHandler::TellQuestionTurns(void (QuestionTurns::*event)(const CallInfo&), const CallInfo& call) {
  common::RunOrPost(server_.data_plane(), [this, event, id = std::string(call.client_id), language = std::string(call.language)] {
    (question_turns_.*event)({.client_id = id, .language = language});
  });
}

void MessagingHandler::StreamOpened(const CallInfo& call) {
  data_planes_.here().OnStreamOpen(call);
  TellQuestionTurns(&QuestionTurns::StreamOpened, call);
  shard_.ClientStream(ClientOf(call), +1);
}
void MessagingHandler::StreamEnded(const CallInfo& call) {
  TellQuestionTurns(&QuestionTurns::StreamEnded, call);
  data_planes_.here().OnStreamEnd(call, [this](ClientRef client) {
    client.still_connected = client.still_connected || stopping_;  // this server ends the streams: no answer is lost with them
    shard_.ClientStream(client, -1);
  });
}
void MessagingHandler::FiltersBy(const CallInfo& call, const std::string& group, std::string topic, int32_t type, std::string_view expression) {
  absl::StatusOr<Filter> filter = ToFilter(filters(), type, expression);
  if (filter.ok()) shard_.ClientWillAsk(ClientOf(call), group, std::move(topic), *std::move(filter));
}

void MessagingHandler::ClientSeen(const CallInfo& call, const std::string& group) { shard_.TouchClient(ClientOf(call), group); }
void MessagingHandler::ProducesTo(const CallInfo& call, std::vector<std::string> topics) { shard_.ClientProduces(ClientOf(call), std::move(topics)); }

void MessagingHandler::AskInTurn(const std::string& client_id, OrphanedTransaction question, absl::AnyInvocable<void(bool) &&> done) {
  std::string id = question.transaction_id;
  question_turns_.Ask(client_id, std::move(id), [this, client_id, question = std::move(question), done = std::move(done)](bool its_turn) mutable {
    if (!its_turn) return std::move(done)(false);
    AskProducer(client_id, question, std::move(done));
  });
}

// Clients read the message like any delivered one, so it has all of its parts. Only the body is left out where a client would fail with it, and never be
// asked: its checker can tell by the id, the keys and the properties how the transaction ended.
void MessagingHandler::AskProducer(const std::string& client_id, const OrphanedTransaction& question, absl::AnyInvocable<void(bool) &&> done) {
  const auto make = [&](const CallInfo& client) {
    const std::string topic = v2edge::NameWithin(client.name_space, question.topic);
    const DeliveryTarget target{.name_space = std::string(topic == question.topic ? "" : client.name_space), .topic = topic, .store_host = options_.data_plane.store_host};
    const Delivered delivered{.record = question.record, .receipt_handle = question.transaction_id};
    pb::TelemetryCommand command;
    pb::RecoverOrphanedTransactionCommand& check = *command.mutable_recover_orphaned_transaction_command();
    FULMAR_CHECK(check.ParseFromString(EncodeDelivery(pb::RecoverOrphanedTransactionCommand::kMessageFieldNumber, delivered, target).Flat()));
    check.set_transaction_id(question.transaction_id);
    const uint64_t max_bytes = v2edge::TraitsOf(client.language).max_message_bytes;
    if (max_bytes > 0 && command.ByteSizeLong() > max_bytes) LeaveOutBody(*check.mutable_message());
    return command;
  };
  const std::vector<Namesakes::Stream> streams = namesakes_.Choose(telemetry_.StreamsOf(client_id), question);
  if (streams.empty()) return std::move(done)(false);
  for (size_t i = 0; i + 1 < streams.size(); ++i) streams[i].write(make(streams[i].call), [](bool) {});
  streams.back().write(make(streams.back().call), std::move(done));
}

}  // namespace fulmar::broker
