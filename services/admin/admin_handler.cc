#include "services/admin/admin_handler.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/admin_convert.h"
#include "services/admin/deleted_convert.h"
#include "services/admin/finalizing.h"
#include "services/admin/leader_transfer.h"
#include "services/admin/message_rights.h"
#include "services/admin/remedy_convert.h"
#include "services/admin/transaction_convert.h"
#include "services/admin/whole_description.h"
#include "services/broker/api/chosen_queues.h"
#include "services/common/base/status.h"
#include "services/common/grpc/grpc_status.h"
#include "services/index/deleted.h"

namespace fulmar::admin {
namespace {

using common::ToGrpc;

void Fail(common::UnaryCall* reply, const absl::Status& status) { reply->Finish(ToGrpc(status)); }

// A callback that copies the answer into `response` by `fill` and ends the call.
template <class Response, class Fill>
auto Answer(common::UnaryCall* reply, Response* response, Fill fill) {
  return [reply, response, fill](auto result) mutable {
    if (result.ok()) fill(*std::move(result), response);
    reply->Finish(ToGrpc(result.status()));
  };
}

// The same for an answer whose `rows` are messages, of which the caller may not see all.
template <class Response, class Row>
auto AnswerVisible(common::UnaryCall* reply, Response* response, google::protobuf::RepeatedPtrField<Row>* (Response::*rows)()) {
  return Answer(reply, response, [reply, rows](Response all, Response* out) {
    *out = std::move(all);
    HideForbidden(reply->context().caller(), (out->*rows)());
  });
}

auto AnswerStatus(common::UnaryCall* reply) {
  return [reply](absl::Status status) { reply->Finish(ToGrpc(status)); };
}

// For the description that follows an update: a shard that describes something has fetched its definition, so the change holds for whatever the
// caller does next. It is stored in any case, and a shard that does not answer hears of it later.
auto AnswerOnceInForce(common::UnaryCall* reply) {
  return [reply](const auto& /*description*/) { reply->Finish(grpc::Status::OK); };
}

// For the description that follows a deletion: a shard does not deny knowing something before it has deleted it. Until then it would
// acknowledge messages for a new topic of that name, and delete them with the old one.
template <class Response>
auto AnswerOnceGone(common::UnaryCall* reply, Response* response) {
  return [reply, response](const auto& description) {
    if (!absl::IsNotFound(description.status())) response->set_unconfirmed(std::string(description.status().message()));
    reply->Finish(grpc::Status::OK);
  };
}

// Deletes what `request` names, and purges it if that says so. `get` and `remove` are the store's methods for its kind.
template <class Request, class Get, class Remove>
void DeleteIn(index::DefinitionStore& store, index::DeletedRef::Kind kind, Get get, Remove remove, const Request& request, index::DoneStatus done) {
  if (!request.purge()) return (store.*remove)(request.name(), std::move(done));
  (store.*get)(request.name(), [&store, kind, remove, done = std::move(done)](const auto& found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    (store.*remove)(found->name, [&store, ref = index::DeletedRef{kind, found->name, index::IdOf(*found)}, done = std::move(done)](const absl::Status& deleted) mutable {
      if (!deleted.ok()) return std::move(done)(deleted);
      store.Purge(ref, [done = std::move(done)](const absl::Status& purged) mutable {
        const bool was_not_kept = absl::IsNotFound(purged);
        std::move(done)(was_not_kept ? absl::OkStatus() : purged);
      });
    });
  });
}

// Says that the store does not know it, if the shard agrees: AnswerOnceGone() of a registry relies on that.
auto DenyAfterShard(common::UnaryCall* reply, absl::Status not_found) {
  return [reply, not_found = std::move(not_found)](const auto& description) {
    Fail(reply, description.ok() || absl::IsNotFound(description.status()) ? not_found : description.status());
  };
}

absl::Status CheckReadsAllTopics(const Team& team, const admin::v1::DescribeGroupResponse& group) {
  if (!group.missing_shards().empty())
    return absl::UnavailableError(absl::StrCat("shard '", group.missing_shards(0), "' is not there now, so not all topics of the group are known; name one"));
  for (const admin::v1::GroupQueueState& queue : group.queues()) FULMAR_RETURN_IF_ERROR(team.CheckReadsTopic(queue.topic()));
  return absl::OkStatus();
}

bool SameSettings(const index::TopicDefinition& a, const index::TopicDefinition& b) {
  return a.type == b.type && a.queues == b.queues && a.durability == b.durability && (a.shards.empty() || a.shards == b.shards) &&
         a.message_ttl == b.message_ttl && a.dedup_window == b.dedup_window && a.quota == b.quota && a.retention == b.retention &&
         a.capacity == b.capacity && a.fair_key == b.fair_key;
}

bool SameSettings(const index::GroupDefinition& a, const index::GroupDefinition& b) {
  return a.order == b.order && a.from == b.from && a.retry == b.retry && a.suspended == b.suspended && a.mode == b.mode &&
         a.quota == b.quota && a.channels == b.channels && a.max_per_key == b.max_per_key && a.max_per_member == b.max_per_member;
}

// The base of an update that replaces all settings. A topic cannot simply go back to the default type, queues and shards.
index::TopicDefinition WithDefaultSettings(const index::TopicDefinition& topic) {
  index::TopicDefinition plain;
  plain.topic_id = topic.topic_id;
  plain.version = topic.version;
  plain.created = topic.created;
  plain.type = topic.type;
  plain.queues = topic.queues;
  plain.shards = topic.shards;
  plain.closed = topic.closed;
  return plain;
}

index::GroupDefinition WithDefaultSettings(const index::GroupDefinition& group) {
  index::GroupDefinition plain;
  plain.version = group.version;
  plain.created = group.created;
  return plain;
}

}  // namespace

AdminHandler::AdminHandler(index::DefinitionStore& definitions, AdminView& view, const common::Clock& clock, common::Executor& timers,
                           SetLogLevelFn set_log_level, DrainFn drain, StatusFn status)
    : RpcService("fulmar.admin.v1.AdminService", For::kAdmins),
      definitions_(definitions),
      view_(view),
      clock_(clock),
      timers_(timers),
      set_log_level_(std::move(set_log_level)),
      drain_(std::move(drain)),
      status_(std::move(status)) {
  AddUnary("CreateTopic", &AdminHandler::CreateTopic);
  AddUnary("UpdateTopic", &AdminHandler::UpdateTopic);
  AddUnary("DeleteTopic", &AdminHandler::DeleteTopic);
  AddUnary("ListTopics", &AdminHandler::ListTopics);
  AddUnary("DescribeTopic", &AdminHandler::DescribeTopic);
  AddUnary("CreateGroup", &AdminHandler::CreateGroup);
  AddUnary("UpdateGroup", &AdminHandler::UpdateGroup);
  AddUnary("DeleteGroup", &AdminHandler::DeleteGroup);
  AddUnary("ListGroups", &AdminHandler::ListGroups);
  AddUnary("DescribeGroup", &AdminHandler::DescribeGroup);
  AddUnary("ResetGroupOffset", &AdminHandler::ResetGroupOffset);
  AddUnary("SettleDeliveries", &AdminHandler::SettleDeliveries);
  AddUnary("DisconnectClient", &AdminHandler::DisconnectClient);
  AddUnary("ResumeRetention", &AdminHandler::ResumeRetention);
  AddUnary("ListTransactions", &AdminHandler::ListTransactions);
  AddUnary("ResolveTransaction", &AdminHandler::ResolveTransaction);
  AddUnary("RetryDeadLetters", &AdminHandler::RetryDeadLetters);
  AddUnary("PreviewRetryDeadLetters", &AdminHandler::PreviewRetryDeadLetters);
  AddUnary("RedriveDeadLetters", &AdminHandler::RedriveDeadLetters);
  AddUnary("PreviewRedriveDeadLetters", &AdminHandler::PreviewRedriveDeadLetters);
  AddUnary("DismissDeadLetters", &AdminHandler::DismissDeadLetters);
  AddUnary("ForwardRetry", &AdminHandler::ForwardRetry);
  AddUnary("FindMessages", &AdminHandler::FindMessages);
  AddUnary("TraceMessage", &AdminHandler::TraceMessage);
  AddUnary("GetClusterStatus", &AdminHandler::GetClusterStatus);
  AddUnary("FinalizeCluster", &AdminHandler::FinalizeCluster);
  AddUnary("CreateSubscription", &AdminHandler::CreateSubscription);
  AddUnary("SetSubscriptionFilters", &AdminHandler::SetSubscriptionFilters);
  AddUnary("DeleteSubscription", &AdminHandler::DeleteSubscription);
  AddUnary("ListSubscriptions", &AdminHandler::ListSubscriptions);
  AddUnary("ListReplicas", &AdminHandler::ListReplicas);
  AddUnary("ChangeReplicas", &AdminHandler::ChangeReplicas);
  AddUnary("TransferLeader", &AdminHandler::TransferLeader);
  AddUnary("ListDeleted", &AdminHandler::ListDeleted);
  AddUnary("Undelete", &AdminHandler::Undelete);
  AddUnary("Purge", &AdminHandler::Purge);
  AddUnary("AcceptLoss", &AdminHandler::AcceptLoss);
  AddUnary("DrainShard", &AdminHandler::DrainShard);
  AddUnary("DrainNode", &AdminHandler::DrainNode);
  AddUnary("SetLogLevel", &AdminHandler::SetLogLevel);
}

void AdminHandler::CreateTopic(common::UnaryCall* reply, const admin::v1::CreateTopicRequest* request, admin::v1::CreateTopicResponse* response) {
  absl::StatusOr<index::TopicDefinition> wanted = TopicFrom(request->topic(), {});
  if (!wanted.ok()) return Fail(reply, wanted.status());
  if (absl::Status name = index::CheckTopicName(wanted->name); !name.ok()) return Fail(reply, name);
  definitions_.GetTopic(wanted->name, [this, reply, response, wanted = *wanted](absl::StatusOr<index::TopicDefinition> found) {
    const bool existed = found.ok();
    definitions_.EnsureTopic(wanted, [=](absl::StatusOr<index::TopicDefinition> topic) {
      if (!topic.ok()) return reply->Finish(ToGrpc(topic.status()));
      if (!SameSettings(wanted, *topic)) {
        return reply->Finish(ToGrpc(absl::AlreadyExistsError(
            absl::StrCat("topic '", topic->name, "' exists with other settings; see them with describe, change them with update"))));
      }
      *response->mutable_topic() = ToProto(*topic);
      response->set_created(!existed);
      reply->Finish(grpc::Status::OK);
    });
  });
}

void AdminHandler::UpdateTopic(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest* request, admin::v1::UpdateTopicResponse* response) {
  definitions_.GetTopic(request->topic().name(), [this, reply, request, response](absl::StatusOr<index::TopicDefinition> found) {
    if (!found.ok()) return reply->Finish(ToGrpc(found.status()));
    response->set_replaced(request->replace());
    absl::StatusOr<index::TopicDefinition> wanted = TopicFrom(request->topic(), request->replace() ? WithDefaultSettings(*found) : *found);
    if (!wanted.ok()) return reply->Finish(ToGrpc(wanted.status()));
    if (wanted->type != found->type || (wanted->queues != found->queues && index::HasMessageGroups(found->type)))
      return Redefine(reply, *request, *found, *wanted, response);
    ChangeInOrder(reply, *request, *found, *std::move(wanted), response);
  });
}

void AdminHandler::ChangeInOrder(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest& request, const index::TopicDefinition& now,
                                 index::TopicDefinition wanted, admin::v1::UpdateTopicResponse* response) {
  // It goes to as many shards as a topic of the new type has, unless that would break an order.
  const bool is_placed_anew = request.topic().shards().empty() && wanted.type != now.type;
  const bool is_checked = !request.force() && index::SpreadsKeysAnew(now, wanted);
  if (!is_checked && !is_placed_anew) return ChangeTopic(reply, std::move(wanted), response);
  view_.DescribeTopic(now.name, [=, this](const absl::StatusOr<admin::v1::DescribeTopicResponse>& state) mutable {
    absl::Status kept = broker::CheckKeysKeepTheirOrder(wanted.name, state.ok() ? ShownGroup(reply->context().caller(), state->behind_in_order()) : "");
    if (const absl::Status whole = CheckWhole(state); kept.ok() && !whole.ok() && wanted.has_ordered_listeners) {
      kept = errors::PreconditionFailed(absl::StrCat("topic '", wanted.name, "' has ordered listeners, and their backlog is not known: ", whole.message(),
                                                     ". Ask a registry while all shards serve, or use `fulmarctl topic update --force`"));
    }
    if (is_checked && !kept.ok()) return Fail(reply, kept);
    if (is_placed_anew && (kept.ok() || index::HasMessageGroups(wanted.type))) wanted.shards.clear();
    ChangeTopic(reply, wanted, response);
  });
}

void AdminHandler::ChangeTopic(common::UnaryCall* reply, index::TopicDefinition wanted, admin::v1::UpdateTopicResponse* response) {
  definitions_.UpdateTopic(std::move(wanted), [this, reply, response](const absl::StatusOr<index::TopicDefinition>& topic) {
    if (!topic.ok()) return Fail(reply, topic.status());
    *response->mutable_topic() = ToProto(*topic);
    view_.DescribeTopic(topic->name, AnswerOnceInForce(reply));
  });
}

void AdminHandler::Redefine(common::UnaryCall* reply, const admin::v1::UpdateTopicRequest& request, const index::TopicDefinition& now,
                            const index::TopicDefinition& wanted, admin::v1::UpdateTopicResponse* response) {
  const auto update = [this, reply, request, now, wanted, response] { ChangeInOrder(reply, request, now, wanted, response); };
  if (now.type == index::TopicType::kLite) return update();  // The store says why it refuses.
  // A mixed topic takes nearly everything, and what it has is delivered whatever its type is. So it can become what it should have been from the start.
  if (now.type == index::TopicType::kMixed && wanted.type != index::TopicType::kLite && wanted.queues == now.queues) return update();
  view_.DescribeTopic(now.name, [this, reply, response, now, wanted, update, force = request.force()](const absl::StatusOr<admin::v1::DescribeTopicResponse>& state) {
    if (!state.ok()) return reply->Finish(ToGrpc(state.status()));
    const bool used = state->messages_in() > 0 ||
                      std::any_of(state->queues().begin(), state->queues().end(), [](const admin::v1::QueueState& queue) { return queue.next_offset() > 0; });
    const bool may_grow = wanted.type == now.type && wanted.queues > now.queues && index::HoldersOf(now).size() == 1 && !state->queues().empty() &&
                          state->queues(0).without_message_groups();
    if (used && !may_grow) {
      const std::string what = wanted.type != now.type ? "its type" : "the number of its queues, which its message groups depend on,";
      return reply->Finish(ToGrpc(absl::InvalidArgumentError(absl::StrCat("topic '", now.name, "' has had messages, so ", what, " cannot change; make another topic"))));
    }
    if (wanted.type != now.type) return update();
    const std::string behind = ShownGroup(reply->context().caller(), state->behind_in_order());
    if (absl::Status kept = broker::CheckKeysKeepTheirOrder(now.name, behind); !kept.ok() && !force) return Fail(reply, kept);
    // The store lets the queues of message groups grow with a change of the type only.
    index::TopicDefinition between = now;
    between.type = index::TopicType::kNormal;
    definitions_.UpdateTopic(between, [this, reply, response, wanted](const absl::StatusOr<index::TopicDefinition>& changed) {
      if (!changed.ok()) return reply->Finish(ToGrpc(changed.status()));
      ChangeTopic(reply, wanted, response);
    });
  });
}

void AdminHandler::DeleteTopic(common::UnaryCall* reply, const admin::v1::DeleteTopicRequest* request, admin::v1::DeleteTopicResponse* response) {
  using Store = index::DefinitionStore;
  DeleteIn(definitions_, index::DeletedRef::kTopic, &Store::GetTopic, &Store::DeleteTopic, *request, [this, reply, request, response](const absl::Status& deleted) {
    if (!deleted.ok()) return Fail(reply, deleted);
    view_.DescribeTopic(request->name(), AnswerOnceGone(reply, response));
  });
}

void AdminHandler::ListTopics(common::UnaryCall* reply, const admin::v1::ListTopicsRequest* /*request*/, admin::v1::ListTopicsResponse* response) {
  definitions_.ListTopics(Answer(reply, response, [](std::vector<index::TopicDefinition> topics, auto* out) {
    std::sort(topics.begin(), topics.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
    for (const index::TopicDefinition& topic : topics) *out->add_topics() = ToProto(topic);
  }));
}

void AdminHandler::DescribeTopic(common::UnaryCall* reply, const admin::v1::DescribeTopicRequest* request, admin::v1::DescribeTopicResponse* response) {
  definitions_.GetTopic(request->name(), [this, reply, request, response](absl::StatusOr<index::TopicDefinition> found) {
    if (absl::IsNotFound(found.status()) && view_.has_shard()) return view_.DescribeTopic(request->name(), DenyAfterShard(reply, found.status()));
    if (!found.ok()) return reply->Finish(ToGrpc(found.status()));
    auto answer = Answer(reply, response, [](auto state, auto* out) { *out = std::move(state); });
    view_.DescribeTopic(request->name(), [this, topic = *std::move(found), answer = std::move(answer)](absl::StatusOr<admin::v1::DescribeTopicResponse> state) mutable {
      if (absl::IsNotFound(state.status()) && !view_.has_shard()) {  // it was made while its shards were away
        state = absl::UnavailableError(absl::StrCat("topic '", topic.name, "' is on shard '", absl::StrJoin(topic.shards, "', '"), "', which is not there now"));
      }
      std::move(answer)(std::move(state));
    });
  });
}

void AdminHandler::CreateGroup(common::UnaryCall* reply, const admin::v1::CreateGroupRequest* request, admin::v1::CreateGroupResponse* response) {
  absl::StatusOr<index::GroupDefinition> wanted = GroupFrom(request->group(), {});
  if (!wanted.ok()) return Fail(reply, wanted.status());
  if (absl::Status name = index::CheckGroupName(wanted->name); !name.ok()) return Fail(reply, name);
  definitions_.GetGroup(wanted->name, [this, reply, response, wanted = *wanted](absl::StatusOr<index::GroupDefinition> found) {
    const bool existed = found.ok();
    definitions_.EnsureGroup(wanted, [=](absl::StatusOr<index::GroupDefinition> group) {
      if (!group.ok()) return reply->Finish(ToGrpc(group.status()));
      if (!SameSettings(wanted, *group)) {
        return reply->Finish(ToGrpc(absl::AlreadyExistsError(
            absl::StrCat("group '", group->name, "' exists with other settings; see them with describe, change them with update"))));
      }
      *response->mutable_group() = ToProto(*group);
      response->set_created(!existed);
      reply->Finish(grpc::Status::OK);
    });
  });
}

void AdminHandler::UpdateGroup(common::UnaryCall* reply, const admin::v1::UpdateGroupRequest* request, admin::v1::UpdateGroupResponse* response) {
  definitions_.GetGroup(request->group().name(), [this, reply, request, response](absl::StatusOr<index::GroupDefinition> found) {
    if (!found.ok()) return reply->Finish(ToGrpc(found.status()));
    response->set_replaced(request->replace());
    absl::StatusOr<index::GroupDefinition> wanted = GroupFrom(request->group(), request->replace() ? WithDefaultSettings(*found) : *found);
    if (!wanted.ok()) return reply->Finish(ToGrpc(wanted.status()));
    definitions_.UpdateGroup(*std::move(wanted), [this, reply, response](const absl::StatusOr<index::GroupDefinition>& group) {
      if (!group.ok()) return Fail(reply, group.status());
      *response->mutable_group() = ToProto(*group);
      view_.DescribeGroup(group->name, AnswerOnceInForce(reply));
    });
  });
}

void AdminHandler::DeleteGroup(common::UnaryCall* reply, const admin::v1::DeleteGroupRequest* request, admin::v1::DeleteGroupResponse* response) {
  using Store = index::DefinitionStore;
  DeleteIn(definitions_, index::DeletedRef::kGroup, &Store::GetGroup, &Store::DeleteGroup, *request, [this, reply, request, response](const absl::Status& deleted) {
    if (!deleted.ok()) return Fail(reply, deleted);
    view_.DescribeGroup(request->name(), AnswerOnceGone(reply, response));
  });
}

void AdminHandler::ListDeleted(common::UnaryCall* reply, const admin::v1::ListDeletedRequest* /*request*/, admin::v1::ListDeletedResponse* response) {
  definitions_.ListDeleted(Answer(reply, response, [](std::vector<index::DeletedRow> rows, auto* out) {
    std::sort(rows.begin(), rows.end(), [](const auto& a, const auto& b) { return a.time > b.time; });
    for (const index::DeletedRow& row : rows) *out->add_deleted() = DeletedProto(row);
  }));
}

void AdminHandler::Undelete(common::UnaryCall* reply, const admin::v1::UndeleteRequest* request, admin::v1::UndeleteResponse* /*response*/) {
  const std::string& name = request->new_name().empty() ? request->name() : request->new_name();
  definitions_.Undelete({.what = DeletedRefOf(*request), .as = name, .replaces = request->take_name()}, [this, reply, request, name](const absl::Status& back) {
    if (!back.ok()) return Fail(reply, back);
    if (request->is_group()) return view_.DescribeGroup(name, AnswerOnceInForce(reply));
    view_.DescribeTopic(name, AnswerOnceInForce(reply));
  });
}

void AdminHandler::Purge(common::UnaryCall* reply, const admin::v1::PurgeRequest* request, admin::v1::PurgeResponse* /*response*/) {
  definitions_.Purge(DeletedRefOf(*request), AnswerStatus(reply));
}

void AdminHandler::ListGroups(common::UnaryCall* reply, const admin::v1::ListGroupsRequest* /*request*/, admin::v1::ListGroupsResponse* response) {
  definitions_.ListGroups(Answer(reply, response, [](std::vector<index::GroupDefinition> groups, auto* out) {
    std::sort(groups.begin(), groups.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
    for (const index::GroupDefinition& group : groups) *out->add_groups() = ToProto(group);
  }));
}

void AdminHandler::DescribeGroup(common::UnaryCall* reply, const admin::v1::DescribeGroupRequest* request, admin::v1::DescribeGroupResponse* response) {
  definitions_.GetGroup(request->name(), [this, reply, request, response](absl::StatusOr<index::GroupDefinition> found) {
    if (absl::IsNotFound(found.status()) && view_.has_shard()) return view_.DescribeGroup(request->name(), DenyAfterShard(reply, found.status()));
    if (!found.ok()) return reply->Finish(ToGrpc(found.status()));
    view_.DescribeGroup(request->name(), Answer(reply, response, [](auto state, auto* out) { *out = std::move(state); }));
  });
}

void AdminHandler::ResetGroupOffset(common::UnaryCall* reply, const admin::v1::ResetGroupOffsetRequest* request, admin::v1::ResetGroupOffsetResponse* response) {
  if (absl::StatusOr<broker::ResetOffset> reset = ResetFrom(*request); !reset.ok()) return Fail(reply, reset.status());
  const auto reset = [this, reply, request, response] {
    view_.ResetGroupOffset(*request, Answer(reply, response, [](auto done, auto* out) { *out = std::move(done); }));
  };
  const std::optional<Team> team = Team::OfChanger(reply->context().caller());
  if (!team || !request->topic().empty()) return reset();
  view_.DescribeGroup(request->group(), [reply, team, reset](const absl::StatusOr<admin::v1::DescribeGroupResponse>& group) {
    const absl::Status allowed = group.ok() ? CheckReadsAllTopics(*team, *group) : group.status();
    allowed.ok() ? reset() : Fail(reply, allowed);
  });
}

void AdminHandler::SettleDeliveries(common::UnaryCall* reply, const admin::v1::SettleDeliveriesRequest* request, admin::v1::SettleDeliveriesResponse* response) {
  if (absl::Status checked = CheckSettle(*request); !checked.ok()) return Fail(reply, checked);
  view_.SettleDeliveries(*request, Answer(reply, response, [](auto settled, auto* out) { *out = std::move(settled); }));
}

void AdminHandler::DisconnectClient(common::UnaryCall* reply, const admin::v1::DisconnectClientRequest* request, admin::v1::DisconnectClientResponse* /*response*/) {
  if (request->client_id().empty()) return Fail(reply, absl::InvalidArgumentError("client_id is empty"));
  view_.DisconnectClient(request->client_id(), AnswerStatus(reply));
}

void AdminHandler::ResumeRetention(common::UnaryCall* reply, const admin::v1::ResumeRetentionRequest* /*request*/, admin::v1::ResumeRetentionResponse* /*response*/) {
  view_.ResumeRetention(AnswerStatus(reply));
}

void AdminHandler::ListTransactions(common::UnaryCall* reply, const admin::v1::ListTransactionsRequest* request, admin::v1::ListTransactionsResponse* response) {
  if (absl::StatusOr<broker::ListTransactionsCommand> command = ListFrom(*request); !command.ok()) return Fail(reply, command.status());
  if (absl::Status allowed = CheckSeesMessages(reply->context().caller(), request->topic()); !allowed.ok()) return Fail(reply, allowed);
  const auto list = [this, reply, request, response] {
    view_.ListTransactions(*request, AnswerVisible(reply, response, &admin::v1::ListTransactionsResponse::mutable_transactions));
  };
  if (request->topic().empty()) return list();
  definitions_.GetTopic(request->topic(), [reply, list](const absl::StatusOr<index::TopicDefinition>& found) {
    if (absl::IsNotFound(found.status())) return reply->Finish(ToGrpc(found.status()));  // an empty list would mean that all is well
    list();
  });
}

void AdminHandler::ResolveTransaction(common::UnaryCall* reply, const admin::v1::ResolveTransactionRequest* request, admin::v1::ResolveTransactionResponse* /*response*/) {
  if (absl::StatusOr<broker::Resolution> resolution = ResolutionFrom(*request); !resolution.ok()) return Fail(reply, resolution.status());
  view_.ResolveTransaction(*request, AnswerStatus(reply));
}

void AdminHandler::FindMessages(common::UnaryCall* reply, const admin::v1::FindMessagesRequest* request, admin::v1::FindMessagesResponse* response) {
  if (absl::Status allowed = CheckSeesMessages(reply->context().caller(), *request); !allowed.ok()) return Fail(reply, allowed);
  view_.FindMessages(*request, reply->caller_gone(), Answer(reply, response, [reply, request](auto found, auto* out) {
    HideForbidden(reply->context().caller(), *request, found);
    *out = std::move(found);
  }));
}

void AdminHandler::TraceMessage(common::UnaryCall* reply, const admin::v1::TraceMessageRequest* request, admin::v1::TraceMessageResponse* response) {
  if (absl::Status allowed = CheckSeesMessages(reply->context().caller(), request->topic()); !allowed.ok()) return Fail(reply, allowed);
  view_.TraceMessage(*request, AnswerVisible(reply, response, &admin::v1::TraceMessageResponse::mutable_traces));
}

void AdminHandler::GetClusterStatus(common::UnaryCall* reply, const admin::v1::GetClusterStatusRequest* request, admin::v1::GetClusterStatusResponse* response) {
  status_(request->only_itself(), Answer(reply, response, [](auto status, auto* out) { *out = std::move(status); }));
}

void AdminHandler::FinalizeCluster(common::UnaryCall* reply, const admin::v1::FinalizeClusterRequest*, admin::v1::FinalizeClusterResponse* response) {
  status_(/*only_itself=*/false, [this, reply, response](const absl::StatusOr<admin::v1::GetClusterStatusResponse>& status) {
    if (!status.ok()) return Fail(reply, status.status());
    response->set_format_version(kNewestFormatVersion);
    response->set_raised(FormatVersionOfCluster(*status) < kNewestFormatVersion);
    if (absl::Status ready = CheckAllKnowFormat(*status, kNewestFormatVersion); response->raised() && !ready.ok()) return Fail(reply, ready);
    definitions_.RaiseFormat(kNewestFormatVersion, AnswerStatus(reply));
  });
}

void AdminHandler::ListReplicas(common::UnaryCall* reply, const admin::v1::ListReplicasRequest* request, admin::v1::ListReplicasResponse* response) {
  route_({reply, "ListReplicas", request->shard(), request, response, [this, reply, request, response] {
            view_.ListReplicas(*request, Answer(reply, response, [](auto replicas, auto* out) { *out = std::move(replicas); }));
          }});
}

void AdminHandler::ChangeReplicas(common::UnaryCall* reply, const admin::v1::ChangeReplicasRequest* request, admin::v1::ChangeReplicasResponse* response) {
  route_({reply, "ChangeReplicas", request->shard(), request, response, [this, reply, request] { view_.ChangeReplicas(*request, AnswerStatus(reply)); }});
}

void AdminHandler::TransferLeader(common::UnaryCall* reply, const admin::v1::TransferLeaderRequest* request, admin::v1::TransferLeaderResponse* response) {
  route_({reply, "TransferLeader", request->shard(), request, response, [this, reply, request, response] {
            TransferAndAwaitLeader({view_, timers_, clock_}, *request, reply->context().Remaining(),
                                   Answer(reply, response, [](uint64_t leader, admin::v1::TransferLeaderResponse* out) { out->set_leader(leader); }));
          }});
}

void AdminHandler::DrainShard(common::UnaryCall* reply, const admin::v1::DrainShardRequest* request, admin::v1::DrainShardResponse*) {
  definitions_.DrainShard(request->shard(), !request->cancel(), AnswerStatus(reply));
}

void AdminHandler::AcceptLoss(common::UnaryCall* reply, const admin::v1::AcceptLossRequest* request, admin::v1::AcceptLossResponse*) {
  definitions_.AcceptLoss(request->log(), AnswerStatus(reply));
}

void AdminHandler::DrainNode(common::UnaryCall* reply, const admin::v1::DrainNodeRequest* request, admin::v1::DrainNodeResponse*) {
  drain_(request->node(), AnswerStatus(reply));
}

void AdminHandler::SetLogLevel(common::UnaryCall* reply, const admin::v1::SetLogLevelRequest* request, admin::v1::SetLogLevelResponse* response) {
  absl::StatusOr<std::string> previous = set_log_level_(request->level());
  if (previous.ok()) response->set_previous(*previous);
  reply->Finish(ToGrpc(previous.status()));
}

}  // namespace fulmar::admin
