#include "services/insight/insight_handler.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "services/admin/admin_convert.h"
#include "services/admin/admin_remote_client.h"
#include "services/admin/cluster_problems.h"
#include "services/admin/definitions_file.h"
#include "services/admin/lookup_convert.h"
#include "services/admin/message_rights.h"
#include "services/admin/remedy_convert.h"
#include "services/admin/subscription_handler.h"
#include "services/admin/transaction_convert.h"
#include "services/common/security/audit_trail.h"
#include "services/common/security/issuer_keys.h"
#include "services/common/security/rights_text.h"
#include "services/insight/client_list.h"
#include "services/insight/findings.h"
#include "services/insight/history.h"
#include "services/insight/lag_causes.h"
#include "services/insight/message_problems.h"
#include "services/insight/ranking.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

// A summary is kept in proportion to what it costs, so a small cluster always shows fresh figures.
constexpr absl::Duration kKeptPerRow = absl::Microseconds(500), kLongestKept = absl::Seconds(5);
constexpr int kMaxReadings = 1000, kMostTroubledNames = 10, kMostParkedOfShard = 1000;

std::optional<admin::Team> TeamOf(common::UnaryCall* call) { return admin::Team::OfViewer(call->context().caller()); }

// The status counts the parked transactions of all teams together. This returns one that has only those of `team`.
v1::GetClusterStatusResponse ParkedOf(const admin::Team& team, const Reports& reports) {
  const auto is_own = [&team](const v1::Transaction& one) { return team.HasTopic(one.topic()); };
  v1::GetClusterStatusResponse status;
  for (const v1::ShardReport& report : reports.answers)
    status.add_shards()->set_parked_transactions(std::ranges::count_if(report.transactions().transactions(), is_own));
  return status;
}

void FinishHealth(common::UnaryCall* call, v1::GetHealthResponse& health) {
  SortAndFold(*health.mutable_problems());
  for (const v1::Finding& problem : health.problems()) {
    if (problem.severity() != v1::Finding::NOTE || problem.of_messages()) health.set_all_is_well(false);
  }
  call->Finish(grpc::Status::OK);
}

// `answer` holds a Summary or Reports. Returns true if it is incomplete, and has then finished the call with a note.
template <class Answer>
bool GaveUpOnArchives(common::UnaryCall* call, const absl::StatusOr<Answer>& answer, v1::GetHealthResponse& health) {
  if (answer.ok() && answer->missing.empty()) return false;
  const std::string why = answer.ok() ? answer->missing[0].shard() + ": " + answer->missing[0].why()
                                      : std::string(answer.status().message());
  *health.add_problems() = FindingOf(admin::MakeProblem("archives_unknown", {{"detail", why}}));
  health.set_all_is_well(false);
  FinishHealth(call, health);
  return true;
}

constexpr absl::Time kLastTime = absl::FromUnixSeconds(253'402'300'799);  // that a Timestamp can hold: the end of 9999

v1::GetAccessResponse::User UserProto(const security::User& user) {
  const security::Rights& rights = user.rights;
  v1::GetAccessResponse::User out;
  out.set_name(user.access_key);
  out.set_enabled(user.enabled);
  out.mutable_roles()->Add(user.roles.begin(), user.roles.end());
  for (const std::string& pattern : security::WithDenials(rights.pub, rights.deny.pub)) out.add_pub(pattern);
  for (const std::string& pattern : security::WithDenials(rights.sub, rights.deny.sub)) out.add_sub(pattern);
  for (const std::string& pattern : security::WithDenials(rights.groups, rights.deny.groups)) out.add_groups(pattern);
  for (const std::string& right : security::OtherRights(rights)) out.add_rights(right);
  if (user.quota != nullptr) {
    out.mutable_quota()->set_messages(user.quota->messages);
    out.mutable_quota()->set_bytes(user.quota->bytes);
  }
  return out;
}

// Takes one field out of each report.
template <class Part>
std::vector<Part> TakeParts(Reports& reports, Part* (v1::ShardReport::*field)()) {
  std::vector<Part> parts;
  for (v1::ShardReport& report : reports.answers) parts.push_back(std::move(*(report.*field)()));
  return parts;
}

absl::Time StoreTimeOfFirst(const v1::ListDeliveriesResponse& list) {
  return list.deliveries().empty() ? absl::InfiniteFuture() : v2edge::FromProto(list.deliveries(0).stored());
}

// Returns true if it has finished the call.
bool Refused(common::UnaryCall* call, const absl::Status& allowed) {
  if (!allowed.ok()) call->Finish(ToGrpc(allowed));
  return !allowed.ok();
}

void AddMove(const v1::QueueMove& move, v1::PreviewResetResponse& preview) {
  preview.set_again(preview.again() + move.again());
  preview.set_skipped(preview.skipped() + move.skipped());
  preview.set_approximate(preview.approximate() || move.approximate());
  if (!preview.has_way_back() || v2edge::FromProto(move.way_back()) < v2edge::FromProto(preview.way_back()))
    *preview.mutable_way_back() = move.way_back();
  *preview.add_queues() = move;
  if (preview.limits().empty() || preview.limits().rbegin()->shard() != move.shard())
    preview.add_limits()->set_shard(move.shard());
  v1::ResetLimit& limit = *preview.mutable_limits()->rbegin();
  limit.set_again(limit.again() + move.again());
  limit.set_skipped(limit.skipped() + move.skipped());
}

}  // namespace

InsightHandler::InsightHandler(Env env) : RpcService("fulmar.admin.v1.InsightService", For::kAdmins), env_(env) {
  AddUnary("GetHealth", &InsightHandler::GetHealth);
  AddUnary("RankTopics", &InsightHandler::RankTopics);
  AddUnary("RankGroups", &InsightHandler::RankGroups);
  AddUnary("ExplainTopic", &InsightHandler::ExplainTopic);
  AddUnary("ExplainGroup", &InsightHandler::ExplainGroup);
  AddUnary("GetHistory", &InsightHandler::GetHistory);
  AddUnary("PreviewReset", &InsightHandler::PreviewReset);
  AddUnary("ListDeliveries", &InsightHandler::ListDeliveries);
  AddUnary("ListClients", &InsightHandler::ListClients);
  AddUnary("ListChannels", &InsightHandler::ListChannels);
  AddUnary("SearchMessages", &InsightHandler::SearchMessages);
  AddUnary("SearchTraces", &InsightHandler::SearchTraces);
  AddUnary("SearchTransactions", &InsightHandler::SearchTransactions);
  AddUnary("GetDefinitionsFile", &InsightHandler::GetDefinitionsFile);
  AddUnary("GetAccess", &InsightHandler::GetAccess);
  AddUnary("GetCaller", &InsightHandler::GetCaller);
}

void InsightHandler::GetHealth(Call* call, const v1::GetHealthRequest*, v1::GetHealthResponse* response) {
  env_.survey.AskAll([this, call, response](absl::StatusOr<v1::GetClusterStatusResponse> status) {
    if (Refused(call, status.status())) return;
    // Of the servers, a team learns only what stops its messages.
    const std::optional<admin::Team> team = TeamOf(call);
    for (const admin::Problem& problem : admin::ProblemsOf(*status)) {
      if (!team || problem.severity == admin::Severity::kDown) *response->add_problems() = FindingOf(problem);
    }
    const bool asks_for_parked = team && std::ranges::any_of(status->shards(), &v1::ShardStatus::parked_transactions);
    if (team) admin::NarrowStatus(*team, *status);
    // While a part is down, further questions would only wait for it.
    const bool is_down = !response->problems().empty() && response->problems(0).severity() == v1::Finding::DOWN;
    AddParkedTransactions(*status, *response->mutable_problems());
    AddOverdueBacklogs(*status, *response->mutable_problems());
    *response->mutable_status() = *std::move(status);
    if (is_down) return FinishHealth(call, *response);
    const auto go_on = [this, call, response] {
      WithSummary(call, [=, this](const absl::StatusOr<Summary>& now) { LookAtMessages(call, now, response); });
    };
    if (!asks_for_parked) return go_on();
    v1::ShardQuestion question;
    question.mutable_transactions()->set_parked_only(true);
    question.mutable_transactions()->set_max(kMostParkedOfShard);
    env_.shards.Ask(question, [team, response, go_on](const absl::StatusOr<Reports>& reports) {
      if (reports.ok()) AddParkedTransactions(ParkedOf(*team, *reports), *response->mutable_problems());
      go_on();
    });
  });
}

void InsightHandler::LookAtMessages(Call* call, const absl::StatusOr<Summary>& summary,
                                    v1::GetHealthResponse* response) {
  if (summary.ok()) {
    AddMessageProblems(*summary, env_.clock.Now(), *response->mutable_problems());
    if (std::optional<v1::Finding> doubt = FirstUnjudged(summary->groups))
      *response->add_problems() = *std::move(doubt);
    response->set_troubled_groups(summary->totals.troubled_groups());
    for (const v1::GroupFigures& group : summary->groups) {
      if (IsTroubled(group) && response->troubled_names_size() < kMostTroubledNames)
        response->add_troubled_names(group.name());
    }
    response->set_all_is_well(response->troubled_groups() == 0);  // unless FinishHealth() finds a problem
  }
  AddRefusals(response->status(), env_.clock.Now(), *response->mutable_problems());  // after the causes of some
  if (GaveUpOnArchives(call, summary, *response)) return;
  std::vector<std::string> groups;
  for (const v1::GroupFigures& group : summary->groups) {
    if (admin::IsArchiveGroup(group.name()) && !group.deleted()) groups.push_back(group.name());
  }
  LookAtArchives(call, std::move(groups), response);
}

void InsightHandler::LookAtArchives(Call* call, std::vector<std::string> groups, v1::GetHealthResponse* response) {
  if (groups.empty()) return FinishHealth(call, *response);
  v1::ShardQuestion question;
  question.set_group(groups.back());
  groups.pop_back();
  auto look = [this, call, rest = std::move(groups), response](const absl::StatusOr<Reports>& reports) {
    if (absl::IsNotFound(reports.status())) return LookAtArchives(call, rest, response);  // deleted since the summary
    if (GaveUpOnArchives(call, reports, *response)) return;
    v1::DescribeGroupResponse group;
    for (const v1::ShardReport& report : reports->answers) admin::AddDescription(report.group(), group);
    for (const admin::Problem& problem : admin::ProblemsOfArchive(group, env_.clock.Now()))
      *response->add_problems() = FindingOf(problem);
    LookAtArchives(call, rest, response);
  };
  env_.shards.Ask(question, OnExecutor<Reports>(std::move(look)));
}

void InsightHandler::RankTopics(Call* call, const v1::RankRequest* request, v1::RankTopicsResponse* response) {
  WithSummary(call, [call, request, response](const absl::StatusOr<Summary>& summary) {
    if (summary.ok()) *response = TopicsPage(*summary, *request);
    call->Finish(ToGrpc(summary.status()));
  });
}

void InsightHandler::RankGroups(Call* call, const v1::RankRequest* request, v1::RankGroupsResponse* response) {
  WithSummary(call, [this, call, request, response](const absl::StatusOr<Summary>& summary) {
    if (Refused(call, summary.status())) return;
    *response = GroupsPage(*summary, *request);
    auto& groups = *response->mutable_groups();
    FinishWithRefusals(call, {groups.pointer_begin(), groups.pointer_end()});
  });
}

void InsightHandler::ExplainTopic(Call* call, const v1::ExplainRequest* request, v1::ExplainTopicResponse* response) {
  v1::ShardQuestion question;
  question.set_topic(request->name());
  AnswerFromReports(call, question, response->mutable_missing(), [this, response](Reports& reports) {
    for (const v1::ShardReport& report : reports.answers) {
      admin::AddDescription(report.topic(), *response->mutable_description());
      *response->add_default_quotas() = report.default_quota();
    }
    const Summary summary = Summarize(reports, env_.clock.Now());
    if (!summary.topics.empty()) *response->mutable_figures() = summary.topics[0];
    v1::RankRequest by_lag;
    by_lag.set_order(v1::RankRequest::LAG);
    by_lag.set_max(kMaxReadings);
    const v1::RankGroupsResponse readers = GroupsPage(summary, by_lag);
    for (const v1::GroupFigures& group : readers.groups()) {
      response->mutable_readings()->MergeFrom(group.readings());
      if (group.readings().empty() && !group.untracked_topics().empty()) response->add_untracked_groups(group.name());
    }
  });
}

void InsightHandler::ExplainGroup(Call* call, const v1::ExplainRequest* request, v1::ExplainGroupResponse* response) {
  v1::ShardQuestion question;
  question.set_group(request->name());
  auto explain = [this, call, response](absl::StatusOr<Reports> reports) {
    if (Refused(call, reports.status())) return;
    *response->mutable_missing() = reports->missing;
    v1::DescribeGroupResponse& description = *response->mutable_description();
    for (const v1::ShardReport& report : reports->answers) {
      admin::AddDescription(report.group(), description);
      *response->add_default_quotas() = report.default_quota();
    }
    const std::set<std::string> clients(description.client_ids().begin(), description.client_ids().end());
    description.mutable_client_ids()->Assign(clients.begin(), clients.end());
    const Summary summary = Summarize(*reports, env_.clock.Now());
    if (summary.groups.empty()) return call->Finish(grpc::Status::OK);
    *response->mutable_figures() = summary.groups[0];
    FinishWithRefusals(call, {response->mutable_figures()});
  };
  env_.executor.Post([this, question, explain] { env_.shards.Ask(question, OnExecutor<Reports>(explain)); });
}

void InsightHandler::GetHistory(Call* call, const v1::GetHistoryRequest* request, v1::GetHistoryResponse* response) {
  if (request->of_case() != v1::GetHistoryRequest::OF_NOT_SET && request->topic().empty() && request->group().empty())
    return call->Finish(ToGrpc(absl::InvalidArgumentError("the name of the topic or group is empty")));
  v1::ShardQuestion question;
  *question.mutable_history() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [call, request, response](Reports& reports) {
    v1::History& history = *response->mutable_history() = SumOfHistories(reports.answers);
    if (request->has_group() || !TeamOf(call)) return;
    // These two are sums over the groups of all teams.
    std::ranges::fill(*history.mutable_done_rate(), std::numeric_limits<float>::quiet_NaN());
    std::ranges::fill(*history.mutable_lag(), std::numeric_limits<float>::quiet_NaN());
  });
}

void InsightHandler::PreviewReset(Call* call, const v1::ResetGroupOffsetRequest* request,
                                  v1::PreviewResetResponse* response) {
  if (Refused(call, admin::ResetFrom(*request).status())) return;
  // Store times are whole milliseconds, and messages of this one belong to the preview.
  *response->mutable_end() = v2edge::ToProto(absl::FromUnixMillis(absl::ToUnixMillis(env_.clock.Now()) + 1));
  v1::ShardQuestion question;
  *question.mutable_reset() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [response](Reports& reports) {
    for (const v1::ShardReport& report : reports.answers) {
      for (const v1::QueueMove& move : report.moves()) AddMove(move, *response);
    }
  });
}

void InsightHandler::ListDeliveries(Call* call, const v1::ListDeliveriesRequest* request,
                                    v1::ListDeliveriesResponse* response) {
  constexpr uint32_t kUsual = 100;
  if (!v1::Delivery::State_IsValid(request->state()))
    return call->Finish(ToGrpc(absl::InvalidArgumentError("state must be HELD, WAITING or FETCHED")));
  const uint32_t max = request->max() == 0 ? kUsual : std::min<uint32_t>(request->max(), admin::kMostDeliveries);
  v1::ShardQuestion question;
  *question.mutable_deliveries() = *request;
  question.mutable_deliveries()->set_max(max);
  AnswerFromReports(call, question, response->mutable_missing(), [response, max](Reports& reports) {
    std::vector<v1::ListDeliveriesResponse> lists = TakeParts(reports, &v1::ShardReport::mutable_deliveries);
    for (const v1::ListDeliveriesResponse& list : lists) response->set_total(response->total() + list.total());
    // The shards take turns, so each has its longest begun ones on the page.
    std::ranges::stable_sort(lists, std::less<>(), StoreTimeOfFirst);
    for (int row = 0; std::cmp_less(row, max); ++row) {
      for (v1::ListDeliveriesResponse& list : lists) {
        if (row < list.deliveries_size() && std::cmp_less(response->deliveries_size(), max))
          *response->add_deliveries() = std::move(*list.mutable_deliveries(row));
      }
    }
  });
}

void InsightHandler::ListClients(Call* call, const v1::ListClientsRequest* request, v1::ListClientsResponse* response) {
  v1::ShardQuestion question;
  *question.mutable_clients() = *request;
  const std::optional<admin::Team> team = TeamOf(call);
  if (team) question.mutable_clients()->set_max(std::numeric_limits<uint32_t>::max());  // Shards know no teams.
  AnswerFromReports(call, question, response->mutable_missing(), [team, request, response](Reports& reports) {
    ClientList list;
    for (const v1::ShardReport& report : reports.answers) {
      for (const v1::Client& client : report.clients().clients()) list.Add(client);
      if (report.clients().more()) response->set_more(true);
    }
    if (team) list.KeepConsumersOf(*team);
    response->MergeFrom(std::move(list).Page(*request));
  });
}

void InsightHandler::ListChannels(Call* call, const v1::ListChannelsRequest* request,
                                  v1::ListChannelsResponse* response) {
  if (Refused(call, index::CheckTopicName(request->topic()))) return;
  v1::ShardQuestion question;
  *question.mutable_channels() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [response](Reports& reports) {
    // A lite topic has only one shard, so there are no pages to merge.
    for (const v1::ShardReport& report : reports.answers) response->MergeFrom(report.channels());
  });
}

void InsightHandler::SearchMessages(Call* call, const v1::SearchMessagesRequest* request,
                                    v1::SearchMessagesResponse* response) {
  if (Refused(call, admin::CheckSeesMessages(call->context().caller(), request->find(), request->body_contains())))
    return;
  v1::ShardQuestion question;
  *question.mutable_messages() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [call, request, response](Reports& reports) {
    using admin::ListOrder;
    const ListOrder order = request->delayed()        ? ListOrder::kNextDueFirst
                            : request->newest_first() ? ListOrder::kNewestFirst
                                                      : ListOrder::kOldestFirst;
    *response->mutable_found() =
        admin::Merge(request->find(), TakeParts(reports, &v1::ShardReport::mutable_messages), order);
    admin::HideForbidden(call->context().caller(), request->find(), *response->mutable_found());
  });
}

void InsightHandler::SearchTraces(Call* call, const v1::TraceMessageRequest* request,
                                  v1::SearchTracesResponse* response) {
  if (Refused(call, admin::CheckSeesMessages(call->context().caller(), request->topic()))) return;
  v1::ShardQuestion question;
  *question.mutable_traces() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [call, response](Reports& reports) {
    for (const v1::ShardReport& report : reports.answers) response->mutable_found()->MergeFrom(report.traces());
    admin::HideForbidden(call->context().caller(), response->mutable_found()->mutable_traces());
  });
}

void InsightHandler::SearchTransactions(Call* call, const v1::ListTransactionsRequest* request,
                                        v1::SearchTransactionsResponse* response) {
  if (Refused(call, admin::CheckSeesMessages(call->context().caller(), request->topic()))) return;
  v1::ShardQuestion question;
  *question.mutable_transactions() = *request;
  AnswerFromReports(call, question, response->mutable_missing(), [call, request, response](Reports& reports) {
    *response->mutable_found() = admin::Merge(*request, TakeParts(reports, &v1::ShardReport::mutable_transactions));
    admin::HideForbidden(call->context().caller(), response->mutable_found()->mutable_transactions());
  });
}

void InsightHandler::GetDefinitionsFile(Call* call, const v1::GetDefinitionsFileRequest* request,
                                        v1::GetDefinitionsFileResponse* response) {
  using Topics = std::vector<index::TopicDefinition>;
  using Groups = std::vector<index::GroupDefinition>;
  env_.definitions.ListTopics([this, call, request, response](absl::StatusOr<Topics> topics) {
    if (Refused(call, topics.status())) return;
    auto write = [this, call, request, response, topics = *std::move(topics)](const absl::StatusOr<Groups>& groups) {
      if (Refused(call, groups.status())) return;
      v1::ListTopicsResponse all_topics;
      v1::ListGroupsResponse all_groups;
      const std::optional<admin::Team> team = TeamOf(call);
      for (const index::TopicDefinition& topic : topics) {
        if (!team || team->HasTopic(topic.name)) *all_topics.add_topics() = admin::ToProto(topic);
      }
      for (const index::GroupDefinition& group : *groups) {
        if (!team || team->HasGroup(group.name)) *all_groups.add_groups() = admin::ToProto(group);
      }
      response->set_yaml(admin::DefinitionsFile(std::move(all_topics), all_groups, request->without_shards()));
      admin::ListAllSubscriptions(env_.definitions, [call, team, response](auto subscriptions) {
        if (Refused(call, subscriptions.status())) return;
        admin::KeepOnly(subscriptions->mutable_subscriptions(),
                        [&team](const v1::Subscription& one) { return !team || team->HasGroup(one.group()); });
        response->mutable_yaml()->append(admin::SubscriptionsSection(*subscriptions));
        call->Finish(grpc::Status::OK);
      });
    };
    env_.definitions.ListGroups(OnExecutor<Groups>(std::move(write)));
  });
}

void InsightHandler::GetAccess(Call* call, const v1::GetAccessRequest*, v1::GetAccessResponse* response) {
  if (const std::shared_ptr<const security::Acl> acl = env_.access.acl()) {
    for (const auto& [name, user] : acl->users()) *response->add_users() = UserProto(*user);
    for (const security::Issuer& issuer : acl->issuers()) {
      const security::IssuerKeys::Known known = env_.access.issuer_keys().Of(issuer.name);
      v1::GetAccessResponse::Issuer& out = *response->add_issuers();
      out.set_name(issuer.name);
      out.set_url(issuer.url);
      out.set_has_keys(known.keys != nullptr);
      out.set_problem(std::string((known.problem.ok() ? known.sign_in.status() : known.problem).message()));
    }
  }
  for (const security::AuditTrail::Event& event : env_.access.audit_trail().Kept()) {
    v1::GetAccessResponse::Event& out = *response->add_events();
    *out.mutable_time() = v2edge::ToProto(event.time);
    out.set_user(event.user);
    out.set_address(event.address);
    out.set_method(event.method);
    out.set_request(event.request);
  }
  call->Finish(grpc::Status::OK);
}

void InsightHandler::GetCaller(Call* call, const v1::GetCallerRequest*, v1::GetCallerResponse* response) {
  if (const security::User* const user = call->context().caller().user()) {
    *response->mutable_user() = UserProto(*user);
    if (user->token) *response->mutable_valid_until() = v2edge::ToProto(std::min(user->token->valid_until, kLastTime));
  }
  call->Finish(grpc::Status::OK);
}

void InsightHandler::AnswerFromReports(Call* call, v1::ShardQuestion question, MissingShards* missing,
                                       std::function<void(Reports&)> fill) {
  auto finish = [call, missing, fill = std::move(fill)](absl::StatusOr<Reports> reports) {
    if (Refused(call, reports.status())) return;
    *missing = reports->missing;
    fill(*reports);
    call->Finish(grpc::Status::OK);
  };
  env_.executor.Post([this, call, question = std::move(question), finish] {
    env_.shards.AskFor(call->caller_gone(), question, OnExecutor<Reports>(finish));
  });
}

void InsightHandler::FinishWithRefusals(Call* call, std::vector<v1::GroupFigures*> groups) {
  std::erase_if(groups, [](const v1::GroupFigures* group) { return !MayBeRefused(*group); });
  if (groups.empty()) return call->Finish(grpc::Status::OK);
  env_.survey.AskAll([this, call, groups = std::move(groups)](absl::StatusOr<v1::GetClusterStatusResponse> status) {
    if (status.ok()) {
      const std::vector<v1::Finding> refusals = FindingsOfRefusals(*status, env_.clock.Now());
      for (v1::GroupFigures* const group : groups) ExplainByRefusals(refusals, *group);
    }
    call->Finish(grpc::Status::OK);
  });
}

void InsightHandler::WithSummary(Call* call, UseSummary use) {
  if (const std::optional<admin::Team> team = TeamOf(call)) {
    use = [team, use](const absl::StatusOr<Summary>& whole) { whole.ok() ? use(PartOf(*team, *whole)) : use(whole); };
  }
  env_.executor.Post([this, use = std::move(use)] {
    waiting_.push_back(use);
    if (summary_.ok()) return AnswerWaiting();
    if (waiting_.size() == 1) RenewSummary();
  });
}

void InsightHandler::RenewSummary() {
  using Definitions = std::vector<index::TopicDefinition>;
  v1::ShardQuestion question;
  question.set_everything(true);
  env_.shards.Ask(
      question, OnExecutor<Reports>([this](absl::StatusOr<Reports> reports) {
        if (!reports.ok()) return KeepSummary(reports.status());
        if (reports->missing.empty()) return KeepSummary(Summarize(*reports, env_.clock.Now()));
        auto summarize = [this, reports = *std::move(reports)](const absl::StatusOr<Definitions>& topics) mutable {
          KeepSummary(Summarize(reports, env_.clock.Now(), topics.ok() ? &*topics : nullptr));
        };
        env_.definitions.ListTopics(OnExecutor<Definitions>(std::move(summarize)));
      }));
}

void InsightHandler::KeepSummary(absl::StatusOr<Summary> summary) {
  summary_ = std::move(summary);
  AnswerWaiting();
  if (!summary_.ok()) return;
  const absl::Duration kept = std::min(kKeptPerRow * (summary_->topics.size() + summary_->groups.size()), kLongestKept);
  env_.executor.After(kept, [this] { summary_ = absl::UnavailableError("the summary has expired"); });
}

void InsightHandler::AnswerWaiting() {
  for (const UseSummary& use : std::exchange(waiting_, {})) use(summary_);
}

}  // namespace fulmar::insight
