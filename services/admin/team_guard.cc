#include "services/admin/team_guard.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

#include "fulmar/admin/v1/insight.pb.h"
#include "services/admin/message_rights.h"
#include "services/broker/api/redrive_group.h"
#include "services/common/base/status.h"
#include "services/common/grpc/grpc_status.h"
#include "services/index/definitions.h"

namespace fulmar::admin {
namespace team_rules {

using google::protobuf::Message;
using google::protobuf::RepeatedPtrField;

// ---- The names in requests

absl::Status NoNames(const Team& /*team*/, const Message& /*request*/) { return absl::OkStatus(); }

template <class Request>
absl::Status OwnTopic(const Team& team, const Request& request) {
  if constexpr (requires { request.name(); }) {
    return team.CheckTopic(request.name());
  } else {
    return team.CheckTopic(request.topic().name());
  }
}

template <class Request>
absl::Status SeenTopic(const Team& team, const Request& request) {
  return team.CheckSeesTopic(request.name());
}

template <class Request>
absl::Status OwnGroup(const Team& team, const Request& request) {
  if constexpr (requires { request.name(); }) {
    return team.CheckGroup(request.name());
  } else if constexpr (requires { request.group().name(); }) {
    return team.CheckGroup(request.group().name());
  } else {
    return team.CheckGroup(request.group());
  }
}

template <class Request>
absl::Status OwnGroupIfNamed(const Team& team, const Request& request) {
  return request.group().empty() ? absl::OkStatus() : team.CheckGroup(request.group());
}

// A reset that names no topic is checked by its handler, which finds out what the group reads.
template <class Request>
absl::Status OwnGroupAndReadTopic(const Team& team, const Request& request) {
  FULMAR_RETURN_IF_ERROR(team.CheckGroup(request.group()));
  return request.topic().empty() ? absl::OkStatus() : team.CheckReadsTopic(request.topic());
}

template <class Request>
absl::Status OwnDeleted(const Team& team, const Request& request) {
  return request.is_group() ? team.CheckGroup(request.name()) : team.CheckTopic(request.name());
}

// Under a new name, the messages would be there for everybody who may read that name.
absl::Status OwnUndeleted(const Team& team, const v1::UndeleteRequest& request) {
  FULMAR_RETURN_IF_ERROR(OwnDeleted(team, request));
  const std::string &from = request.name(), &to = request.new_name();
  if (to.empty() || to == from) return absl::OkStatus();
  if (request.is_group()) {
    FULMAR_RETURN_IF_ERROR(team.CheckGroup(to));
    return team.caller().CheckGroup(from);
  }
  if (HasCopies(from) || HasCopies(to)) return team.caller().CheckAdmin("Undelete under another name");
  FULMAR_RETURN_IF_ERROR(team.CheckTopic(to));
  FULMAR_RETURN_IF_ERROR(team.caller().CheckSub(from));
  return team.caller().CheckPub(to);
}

// A message that becomes a dead letter can be read by the team.
absl::Status OwnDeliveries(const Team& team, const v1::SettleDeliveriesRequest& request) {
  FULMAR_RETURN_IF_ERROR(team.CheckGroup(request.group()));
  if (request.action() != v1::SettleDeliveriesRequest::DEAD_LETTER) return absl::OkStatus();
  for (const v1::Delivery& delivery : request.deliveries())
    FULMAR_RETURN_IF_ERROR(team.CheckReadsTopic(delivery.topic()));
  return absl::OkStatus();
}

// The handler of a redrive checks `pub` on each topic that gets a letter.
template <class Request>
absl::Status OwnLetters(const Team& team, const Request& request) {
  bool needs_all = !request.properties().empty() || (!request.tags().empty() && request.tags() != "*");
  if constexpr (std::is_same_v<Request, v1::RetryDeadLettersRequest>) {
    if (request.has_source()) return team.caller().CheckAdmin("RedriveDeadLetters from a topic");
    needs_all = needs_all || !request.to().empty();
  }
  FULMAR_RETURN_IF_ERROR(team.CheckTopic(index::DeadLetterTopicOf(request.group())));
  // The call creates the group of this namespace that notes what was sent.
  const std::string& name_space = request.progress_namespace();
  if (!name_space.empty() && !request.group().starts_with(name_space + "%"))
    FULMAR_RETURN_IF_ERROR(team.CheckGroup(broker::RedriveGroupOf(name_space)));
  return needs_all ? CheckSeesAllCopies(team.caller()) : absl::OkStatus();
}

absl::Status OwnHistory(const Team& team, const v1::GetHistoryRequest& request) {
  if (request.has_topic()) return team.CheckSeesTopic(request.topic());
  if (request.has_group()) return team.CheckGroup(request.group());
  return team.caller().CheckNeed(security::Need::kView, "GetHistory of the whole cluster");
}

absl::Status OwnChannels(const Team& team, const v1::ListChannelsRequest& request) {
  FULMAR_RETURN_IF_ERROR(team.CheckSeesTopic(request.topic()));
  return OwnGroupIfNamed(team, request);
}

// With this, fulmarctl finds out whether it talks to a single broker.
absl::Status OnlyThisProcess(const Team& team, const v1::GetClusterStatusRequest& request) {
  return request.only_itself() ? absl::OkStatus() : team.caller().CheckNeed(security::Need::kView, "GetClusterStatus");
}

// ---- What is taken out of answers

template <class Row>
void KeepOfOwnGroups(const Team& team, RepeatedPtrField<Row>* rows) {
  KeepOnly(rows, [&team](const Row& row) { return row.group().empty() || team.HasGroup(row.group()); });
}

void OnlyOwnTopics(const Team& team, v1::ListTopicsResponse& list) {
  KeepOnly(list.mutable_topics(), [&team](const v1::Topic& topic) { return team.HasTopic(topic.name()); });
}

void OnlyOwnGroups(const Team& team, v1::ListGroupsResponse& list) {
  KeepOnly(list.mutable_groups(), [&team](const v1::Group& group) { return team.HasGroup(group.name()); });
}

void OnlyOwnDeleted(const Team& team, v1::ListDeletedResponse& list) {
  KeepOnly(list.mutable_deleted(), [&team](const v1::Deleted& one) {
    return one.is_group() ? team.HasGroup(one.name()) : team.HasTopic(one.name());
  });
}

// The owner still learns that a change of the queues would break somebody's order.
void DescribedWithoutOthers(const Team& team, v1::DescribeTopicResponse& topic) {
  KeepOfOwnGroups(team, topic.mutable_dropped_of_groups());
  for (v1::MovingFrom& moving : *topic.mutable_moving_from())
    moving.set_waits_for("it still holds some of the topic; a user with the right view sees why");
  topic.set_behind_in_order(ShownGroup(team.caller(), topic.behind_in_order()));
  if (team.HasTopic(topic.topic().name())) return;
  topic.clear_behind_in_order();
  topic.clear_backlog_in_order();
}

// The owner still learns how many groups read the topic, because a deletion takes it from all of them.
void ExplainedWithoutOthers(const Team& team, v1::ExplainTopicResponse& topic) {
  DescribedWithoutOthers(team, *topic.mutable_description());
  KeepOfOwnGroups(team, topic.mutable_readings());
  KeepOnly(topic.mutable_untracked_groups(), [&team](const std::string& group) { return team.HasGroup(group); });
  v1::TopicFigures& figures = *topic.mutable_figures();
  KeepOfOwnGroups(team, figures.mutable_losses());
  figures.clear_lag();
  for (const v1::Reading& reading : topic.readings()) figures.set_lag(std::max(figures.lag(), reading.backlog().lag()));
  figures.clear_unconsumed();
  if (!team.HasTopic(figures.name())) figures.set_groups(topic.readings_size() + topic.untracked_groups_size());
}

void TracesWithoutOthers(const Team& team, v1::TraceMessageResponse& found) {
  for (v1::MessageTrace& trace : *found.mutable_traces()) {
    KeepOfOwnGroups(team, trace.mutable_events());
    KeepOfOwnGroups(team, trace.mutable_groups());
  }
}

void OnlyOwnTransactions(const Team& team, v1::ListTransactionsResponse& list) {
  KeepOnly(list.mutable_transactions(), [&team](const v1::Transaction& one) { return team.HasTopic(one.topic()); });
}

void RetriedWithoutDenied(const Team& team, v1::RetryDeadLettersResponse& batch) {
  for (v1::RetriedDeadLetter& result : *batch.mutable_results()) BlankIfDenied(team.caller(), *result.mutable_letter());
}

void DismissedWithoutDenied(const Team& team, v1::DismissDeadLettersResponse& batch) {
  for (v1::StoredMessage& letter : *batch.mutable_letters()) BlankIfDenied(team.caller(), letter);
}

// For an answer that has another one as its field `found`.
template <class Response, auto kNarrow>
void InFound(const Team& team, Response& response) {
  kNarrow(team, *response.mutable_found());
}

// ---- The table

struct Rule {
  template <class Request>
  explicit Rule(absl::Status (*check_names)(const Team&, const Request&))
      : check([check_names](const Team& team, const Message& request) {
          return check_names(team, dynamic_cast<const Request&>(request));
        }) {}
  template <class Request, class Response>
  Rule(absl::Status (*check_names)(const Team&, const Request&), void (*narrow_answer)(const Team&, Response&))
      : Rule(check_names) {
    narrow = [narrow_answer](const Team& team, Message& response) {
      narrow_answer(team, dynamic_cast<Response&>(response));
    };
  }

  std::function<absl::Status(const Team&, const Message&)> check;
  std::function<void(const Team&, Message&)> narrow;  // null: the answer is only about the names of the request
};

// Null: the method is not for teams.
const Rule* RuleOf(std::string_view path) {
  static const auto& rules = *new std::map<std::string_view, Rule>{
      {"CreateTopic", Rule(OwnTopic<v1::CreateTopicRequest>)},
      {"UpdateTopic", Rule(OwnTopic<v1::UpdateTopicRequest>)},
      {"DeleteTopic", Rule(OwnTopic<v1::DeleteTopicRequest>)},
      {"ListTopics", Rule(NoNames, OnlyOwnTopics)},
      {"DescribeTopic", Rule(SeenTopic<v1::DescribeTopicRequest>, DescribedWithoutOthers)},
      {"ExplainTopic", Rule(SeenTopic<v1::ExplainRequest>, ExplainedWithoutOthers)},
      {"ListChannels", Rule(OwnChannels)},

      {"CreateGroup", Rule(OwnGroup<v1::CreateGroupRequest>)},
      {"UpdateGroup", Rule(OwnGroup<v1::UpdateGroupRequest>)},
      {"DeleteGroup", Rule(OwnGroup<v1::DeleteGroupRequest>)},
      {"ListGroups", Rule(NoNames, OnlyOwnGroups)},
      {"DescribeGroup", Rule(OwnGroup<v1::DescribeGroupRequest>)},
      {"ExplainGroup", Rule(OwnGroup<v1::ExplainRequest>)},
      {"ResetGroupOffset", Rule(OwnGroupAndReadTopic<v1::ResetGroupOffsetRequest>)},
      {"PreviewReset", Rule(OwnGroupAndReadTopic<v1::ResetGroupOffsetRequest>)},
      {"ListDeliveries", Rule(OwnGroup<v1::ListDeliveriesRequest>)},
      {"SettleDeliveries", Rule(OwnDeliveries)},

      {"ListDeleted", Rule(NoNames, OnlyOwnDeleted)},
      {"Undelete", Rule(OwnUndeleted)},
      {"Purge", Rule(OwnDeleted<v1::PurgeRequest>)},

      {"CreateSubscription", Rule(OwnGroupAndReadTopic<v1::CreateSubscriptionRequest>)},
      {"SetSubscriptionFilters", Rule(OwnGroupAndReadTopic<v1::SetSubscriptionFiltersRequest>)},
      {"DeleteSubscription", Rule(OwnGroup<v1::DeleteSubscriptionRequest>)},

      {"RetryDeadLetters", Rule(OwnLetters<v1::RetryDeadLettersRequest>, RetriedWithoutDenied)},
      {"PreviewRetryDeadLetters", Rule(OwnLetters<v1::RetryDeadLettersRequest>, RetriedWithoutDenied)},
      {"RedriveDeadLetters", Rule(OwnLetters<v1::RetryDeadLettersRequest>, RetriedWithoutDenied)},
      {"PreviewRedriveDeadLetters", Rule(OwnLetters<v1::RetryDeadLettersRequest>, RetriedWithoutDenied)},
      {"DismissDeadLetters", Rule(OwnLetters<v1::DismissDeadLettersRequest>, DismissedWithoutDenied)},

      // For these, message_rights.h decides which topics the caller may search, and which messages they get.
      {"FindMessages", Rule(NoNames)},
      {"SearchMessages", Rule(NoNames)},
      {"TraceMessage", Rule(NoNames, TracesWithoutOthers)},
      {"SearchTraces", Rule(NoNames, InFound<v1::SearchTracesResponse, TracesWithoutOthers>)},
      {"ListTransactions", Rule(NoNames, OnlyOwnTransactions)},
      {"SearchTransactions", Rule(NoNames, InFound<v1::SearchTransactionsResponse, OnlyOwnTransactions>)},

      // These count, page or make texts, so their handlers narrow what they start from.
      {"GetHealth", Rule(NoNames)},
      {"RankTopics", Rule(NoNames)},
      {"RankGroups", Rule(NoNames)},
      {"GetDefinitionsFile", Rule(NoNames)},
      {"GetHistory", Rule(OwnHistory)},
      {"ListClients", Rule(OwnGroupIfNamed<v1::ListClientsRequest>)},
      {"ListSubscriptions", Rule(OwnGroupIfNamed<v1::ListSubscriptionsRequest>)},

      {"GetClusterStatus", Rule(OnlyThisProcess, NarrowStatus)},
      {"GetCaller", Rule(NoNames)},
  };
  const auto rule = rules.find(path.substr(path.rfind('/') + 1));
  return rule == rules.end() ? nullptr : &rule->second;
}

std::optional<Team> TeamOf(const common::CallContext& context) {
  return context.only_views() ? Team::OfViewer(context.caller()) : Team::OfChanger(context.caller());
}

}  // namespace team_rules

grpc::Status TeamGuard::Check(const common::CallContext& context, const google::protobuf::Message& request) {
  const std::optional<Team> team = team_rules::TeamOf(context);
  if (!team) return grpc::Status::OK;
  const std::string_view path = context.Header(":path");
  const team_rules::Rule* const rule = team_rules::RuleOf(path);
  return common::ToGrpc(rule == nullptr ? context.caller().CheckAdmin(path) : rule->check(*team, request));
}

void TeamGuard::Narrow(const common::CallContext& context, google::protobuf::Message& response) {
  const std::optional<Team> team = team_rules::TeamOf(context);
  if (!team) return;
  const team_rules::Rule* const rule = team_rules::RuleOf(context.Header(":path"));
  if (rule != nullptr && rule->narrow) rule->narrow(*team, response);
}

// It copies what may be shown, so that a new field of the status stays hidden.
void NarrowStatus(const Team& team, v1::GetClusterStatusResponse& status) {
  const v1::GetClusterStatusResponse whole = std::exchange(status, {});
  for (const v1::ShardStatus& shard : whole.shards()) {
    v1::ShardStatus& shown = *status.add_shards();
    shown.set_name(shard.name());
    shown.set_serving(shard.serving());
    shown.set_format_version(shard.format_version());
    for (const v1::OverdueBacklog& backlog : shard.overdue_backlogs()) {
      if (team.HasGroup(backlog.group())) *shown.add_overdue_backlogs() = backlog;
    }
  }
  for (const v1::ServiceStatus& process : whole.services()) {
    v1::ServiceStatus& shown = *status.add_services();
    shown.set_role(process.role());
    shown.set_log(process.log());
    for (const v1::Refusal& refusal : process.refusals()) {
      const bool is_own = refusal.group().empty() ? !refusal.topic().empty() && team.HasTopic(refusal.topic())
                                                  : team.HasGroup(refusal.group());
      if (is_own) *shown.add_refusals() = refusal;
    }
  }
}

std::string ShownGroup(const security::Caller& caller, const std::string& group) {
  const std::optional<Team> team = Team::OfViewer(caller);
  return group.empty() || !team || team->HasGroup(group) ? group : "(of another team)";
}

}  // namespace fulmar::admin
