// What the web console shows, for the command line. With --output json, these commands print the API's answer as it is.
#include "tools/fulmarctl/insight_commands.h"

#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cmath>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "services/common/grpc/json_options.h"
#include "tools/fulmarctl/cluster_report.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace insight {
namespace {

namespace v1 = admin::v1;
using Rows = std::vector<std::vector<std::string>>;

std::string Count(int64_t count, bool incomplete) {
  return !incomplete ? absl::StrCat(count) : count == 0 ? "?" : absl::StrCat(count, "+");
}
std::string Rate(bool known, double rate) { return known ? absl::StrFormat("%.1f", rate) : "?"; }
std::string Oldest(const v1::Backlog& backlog) {
  return backlog.has_oldest() ? AgeText(absl::Now() - TimeOf(backlog.oldest())) : "-";
}

std::string ReadingsTable(const google::protobuf::RepeatedPtrField<v1::Reading>& readings, bool incomplete) {
  Rows rows;
  for (const v1::Reading& reading : readings) {
    const v1::Backlog& backlog = reading.backlog();
    rows.push_back({reading.group(), reading.topic(), Count(backlog.lag(), incomplete), Oldest(backlog),
                    Rate(backlog.has_in_rate(), backlog.in_rate()),
                    Rate(backlog.has_done_rate(), backlog.done_rate())});
  }
  const char* const note = std::ranges::any_of(readings, &v1::Reading::selects_channels)
                               ? "Without --channels all, the lag in a lite topic counts only channels that have a "
                                 "subscriber. `fulmarctl channel list TOPIC --group GROUP` shows the others too.\n"
                               : "";
  return Table({"GROUP", "TOPIC", "LAG", "OLDEST", "IN/S", "DONE/S"}, rows) + note;
}

std::string KeysTable(const v1::GroupFigures& group) {
  Rows rows;
  for (const v1::Reading& reading : group.readings()) {
    for (const v1::KeyBacklog& key : reading.keys()) {
      rows.push_back({reading.topic(), key.key().empty() ? "(none)" : absl::Utf8SafeCHexEscape(key.key()),
                      Count(key.waiting(), group.incomplete()), Count(key.at_work(), group.incomplete())});
    }
  }
  return rows.empty() ? "" : "\n" + Table({"TOPIC", "BUSIEST KEYS", "WAITING", "AT WORK"}, rows);
}

std::string LossesTable(const google::protobuf::RepeatedPtrField<v1::Loss>& losses) {
  Rows rows;
  for (const v1::Loss& loss : losses) {
    rows.push_back({loss.group().empty() ? "-" : loss.group(), loss.topic(), absl::StrCat(loss.messages()),
                    absl::AsciiStrToLower(v1::Loss::Kind_Name(loss.kind())), TimeText(TimeOf(loss.last()))});
  }
  return rows.empty() ? "" : "\n" + Table({"GROUP", "TOPIC", "LOST", "HOW", "LAST"}, rows);
}

std::string Text(const v1::ExplainGroupResponse& answer) {
  const v1::GroupFigures& group = answer.figures();
  std::string text;
  if (group.causes().empty())
    text = answer.missing().empty() ? "The group keeps up so far. A hold-up is named after about 15 seconds.\n"
                                    : "The shards that answer show no cause.\n";
  if (group.causes().empty() && answer.missing().empty() && group.readings().empty() && group.consumers() == 0)
    text = "The group has no consumer, and its place in no topic, so it has no lag.\n";
  for (const v1::Finding& cause : group.causes()) {
    absl::StrAppend(&text, cause.text(), "\n  ", cause.remedy(), "\n");
    if (!cause.has_obstacle() || !cause.arguments().contains("topic")) continue;
    const v1::Obstacle& message = cause.obstacle();
    absl::StrAppend(&text, "  The message has offset ", message.offset(), " in queue ", message.queue(), " of ",
                    message.shard(), ": `fulmarctl message find '", cause.arguments().at("topic"), "' --from ",
                    TimeText(TimeOf(message.stored())), "`.\n");
  }
  return absl::StrCat(text, "\n", ReadingsTable(group.readings(), group.incomplete()), KeysTable(group),
                      LossesTable(group.losses()));
}

std::string Text(const v1::GetHealthResponse& answer) {
  std::string text = answer.all_is_well() ? "All is well.\n" : "";
  for (int i = 0; i < answer.problems_size(); ++i) {
    const v1::Finding& problem = answer.problems(i);
    if (problem.has_part_of()) continue;
    absl::StrAppend(&text, problem.text(), "\n");
    for (const v1::Finding& part : answer.problems()) {
      if (part.has_part_of() && part.part_of() == i) absl::StrAppend(&text, "  - ", part.text(), "\n");
    }
    absl::StrAppend(&text, "  ", problem.remedy(), "\n");
  }
  if (answer.troubled_groups() == 0) return text;
  absl::StrAppend(&text, "Groups that need attention: ", answer.troubled_groups());
  if (!answer.troubled_names().empty()) {
    absl::StrAppend(&text, " (", absl::StrJoin(answer.troubled_names(), ", "),
                    answer.troubled_groups() > answer.troubled_names_size() ? ", ...)" : ")");
  }
  return absl::StrCat(text, ". See `fulmarctl group top`.\n");
}

std::string Text(const v1::ExplainTopicResponse& answer) {
  return ReadingsTable(answer.readings(), !answer.missing().empty()) + LossesTable(answer.figures().losses());
}

std::string Text(const v1::RankTopicsResponse& answer) {
  Rows rows;
  for (const v1::TopicFigures& topic : answer.topics()) {
    const bool incomplete = topic.incomplete();
    rows.push_back({topic.name(), Rate(topic.has_in_rate(), topic.in_rate()), Count(topic.messages(), incomplete),
                    Count(topic.groups(), incomplete), Count(topic.lag(), incomplete)});
  }
  return absl::StrCat(Table({"TOPIC", "IN/S", "MESSAGES", "GROUPS", "LAG"}, rows), rows.size(), " of ", answer.total(),
                      "\n");
}

std::string Text(const v1::RankGroupsResponse& answer) {
  Rows rows;
  for (const v1::GroupFigures& group : answer.groups()) {
    const v1::Backlog& backlog = group.backlog();
    const bool incomplete = group.incomplete();
    rows.push_back({group.name(), Count(backlog.lag(), incomplete), Oldest(backlog),
                    Rate(backlog.has_done_rate(), backlog.done_rate()), Count(group.consumers(), incomplete),
                    Count(group.waiting_dead_letters(), incomplete),
                    group.causes().empty() ? "-" : group.causes(0).code()});
  }
  return absl::StrCat(Table({"GROUP", "LAG", "OLDEST", "DONE/S", "CONSUMERS", "DEAD LETTERS", "CAUSE"}, rows),
                      rows.size(), " of ", answer.total(), "\n");
}

std::string Text(const v1::GetHistoryResponse& answer) {
  const v1::History& history = answer.history();
  Rows rows;
  for (int i = 0; i < history.lag_size(); ++i) {
    if (std::isnan(history.in_rate(i))) continue;
    const bool has_groups = !std::isnan(history.lag(i));  // A team gets no sums over all groups of a topic.
    rows.push_back({TimeText(absl::FromUnixSeconds(history.first_second() + int64_t{i} * history.step_seconds())),
                    Rate(true, history.in_rate(i)), Rate(has_groups, history.done_rate(i)),
                    has_groups ? absl::StrFormat("%.0f", history.lag(i)) : "-"});
  }
  return Table({"TIME", "IN/S", "DONE/S", "LAG"}, rows);
}

std::string Text(const v1::PreviewResetResponse& answer) {
  Rows rows;
  for (const v1::QueueMove& move : answer.queues()) {
    rows.push_back({move.shard(), absl::StrCat(move.queue()), absl::StrCat(move.from()), absl::StrCat(move.to()),
                    absl::StrCat(move.again()), absl::StrCat(move.skipped()), move.client_id()});
  }
  const bool incomplete = !answer.missing().empty();
  return absl::StrCat(
      answer.approximate() ? "about " : "", Count(answer.again(), incomplete), " messages would come again, and ",
      Count(answer.skipped(), incomplete), " would be skipped; nothing was changed\n",
      "Messages that are in flight or wait for a retry would also come again, unless they are skipped.\n\n",
      Table({"SHARD", "QUEUE", "FROM", "TO", "AGAIN", "SKIPPED", ""}, rows));
}

std::string UsersTable(const std::vector<v1::GetAccessResponse::User>& users) {
  Rows rows;
  for (const auto& user : users) {
    std::vector<std::string> quota;
    if (const auto messages = user.quota().messages()) quota.push_back(absl::StrCat(messages, " messages/s"));
    if (const auto bytes = user.quota().bytes()) quota.push_back(absl::StrCat(bytes, " bytes/s"));
    rows.push_back({user.name().empty() ? "anonymous" : user.name(),
                    user.enabled() ? absl::StrJoin(user.rights(), ",") : "switched off", absl::StrJoin(user.pub(), ","),
                    absl::StrJoin(user.sub(), ","), absl::StrJoin(user.groups(), ","), absl::StrJoin(quota, ", ")});
  }
  return Table({"USER", "RIGHTS", "PUB", "SUB", "GROUPS", "QUOTA"}, rows);
}

std::string WhoText(const v1::GetCallerResponse& caller) {
  if (!caller.has_user()) return "This server has no users: everybody may do everything.\n";
  const v1::GetAccessResponse::User& user = caller.user();
  return absl::StrCat("You are ", user.name().empty() ? "anonymous" : user.name(),
                      user.roles().empty() ? "" : ", with the roles ", absl::StrJoin(user.roles(), ", "), ".",
                      caller.has_valid_until()
                          ? absl::StrCat(" Your token counts until ", TimeText(TimeOf(caller.valid_until())), ".")
                          : "",
                      "\n\n", UsersTable({user}));
}

std::string Text(const v1::GetAccessResponse& answer) {
  Rows issuers, events;
  for (const auto& issuer : answer.issuers()) {
    const char* const keys = issuer.has_keys() ? "has keys" : "has no keys";
    issuers.push_back(
        {issuer.name(), issuer.url(), absl::StrCat(keys, issuer.problem().empty() ? "" : "; ", issuer.problem())});
  }
  for (const auto& event : answer.events()) {
    events.push_back({TimeText(TimeOf(event.time())), event.user(), event.address(),
                      event.method().substr(event.method().rfind('/') + 1), event.request()});
  }
  return UsersTable({answer.users().begin(), answer.users().end()}) + "\n" +
         (issuers.empty() ? "" : Table({"ISSUER", "URL", "STATE"}, issuers) + "\n") +
         Table({"TIME", "USER", "FROM", "CALL", "REQUEST"}, events);
}

template <class Response>
absl::Status Show(const absl::StatusOr<Response>& answer, bool json) {
  if (!answer.ok()) return answer.status();
  std::string text;
  if (json && !google::protobuf::util::MessageToJsonString(*answer, &text, common::JsonWithAllFields()).ok())
    return absl::InternalError("the answer has no form in JSON");
  std::cout << (json ? text + "\n" : Text(*answer));
  return absl::OkStatus();
}

// A broker knows only its own shard, so its "keeps up" or "all is well" must not pass for that of the cluster.
void WarnIfBroker(Session& session) {
  v1::GetClusterStatusRequest request;
  request.set_only_itself(true);
  const auto own = CallAdmin(session, &v1::AdminService::Stub::GetClusterStatus, request);
  if (!own.ok() || own->services().empty() || own->services(0).role() != "broker") return;
  std::cerr << "warning: this broker answers only for the topics and groups on " << own->services(0).log()
            << "; ask a registry about all shards\n";
}

// Makes `command` call `method`. Returns the request, for its options to fill; it lives as long as the command.
template <class Request, class Response>
Request& Calls(CLI::App& command, Invocation& invocation,
               grpc::Status (InsightStub::*method)(grpc::ClientContext*, const Request&, Response*)) {
  const auto request = std::make_shared<Request>();
  command.callback([&invocation, method, request] {
    invocation.run = [&invocation, method, request](Session& session) {
      const absl::StatusOr<Response> answer = CallInsight(session, method, *request);
      if (answer.ok()) WarnIfBroker(session);
      return Show(answer, invocation.json);
    };
  });
  return *request;
}

void AddRankOptions(CLI::App& command, v1::RankRequest& request,
                    const std::map<std::string, v1::RankRequest::Order>& orders) {
  request.set_order(v1::RankRequest::LAG);
  command.add_option("--filter", *request.mutable_filter(), "Only names that contain this text");
  command
      .add_option_function<std::string>(
          "--by", [&request, orders](const std::string& by) { request.set_order(orders.at(by)); },
          "The order; lag unless you set it")
      ->check(CLI::IsMember(orders));
  command
      .add_option_function<uint32_t>(
          "--max", [&request](uint32_t max) { request.set_max(max); }, "At most this many rows; 50 unless you set it")
      ->check(CLI::Range(1, 1000));
  command.add_option_function<uint32_t>(
      "--skip", [&request](uint32_t skip) { request.set_skip(skip); }, "Leave out this many rows at the beginning");
}

void AddHealth(CLI::App& cluster, Invocation& invocation) {
  const char* const help = "Say whether all is well, with servers and with messages. If not, the exit code is 7 or 8";
  cluster.add_subcommand("health", help)->callback([&invocation] {
    invocation.run = [&invocation](Session& session) {
      const absl::StatusOr<v1::GetHealthResponse> health = HealthOfCluster(session);
      if (health.ok()) WarnIfBroker(session);
      if (health.ok() && !health->all_is_well()) {
        const bool is_down = !health->problems().empty() && health->problems(0).severity() == v1::Finding::DOWN;
        invocation.exit_code = is_down ? kDown : kDegraded;
      }
      return Show(health, invocation.json);
    };
  });
}

// Administrators get more than their own row.
absl::Status ShowAccess(Session& session, bool json) {
  const auto caller = CallInsight(session, &InsightStub::GetCaller, v1::GetCallerRequest());
  if (!caller.ok()) return caller.status();
  const bool sees_all = !caller->has_user() || absl::c_linear_search(caller->user().rights(), "admin");
  absl::StatusOr<v1::GetAccessResponse> all = v1::GetAccessResponse();
  if (sees_all) all = CallInsight(session, &InsightStub::GetAccess, v1::GetAccessRequest());
  if (!all.ok()) return all.status();
  *all->mutable_caller() = *caller;
  if (!json) std::cout << WhoText(*caller) << (sees_all ? "\n" : "");
  return json || sees_all ? Show(all, json) : absl::OkStatus();
}

void AddHistory(CLI::App& cluster, Invocation& invocation) {
  CLI::App& command = *cluster.add_subcommand("history", "Show the rates and the lag of the last hour");
  v1::GetHistoryRequest& request = Calls(command, invocation, &InsightStub::GetHistory);
  command.add_option_function<std::string>(
      "--topic", [&request](const std::string& name) { request.set_topic(name); }, "Only of this topic");
  command
      .add_option_function<std::string>(
          "--group", [&request](const std::string& name) { request.set_group(name); }, "Only of this consumer group")
      ->excludes("--topic");
  command.add_flag_callback(
      "--day", [&request] { request.set_day(true); }, "Of the last 24 hours");
}

}  // namespace
}  // namespace insight

absl::Status PrintResetPreview(Session& session, const admin::v1::ResetGroupOffsetRequest& request, bool json) {
  const auto preview = CallInsight(session, &InsightStub::PreviewReset, request);
  if (absl::Status shown = insight::Show(preview, json); !shown.ok() || preview->missing().empty()) return shown;
  return absl::UnavailableError(absl::StrCat("the queues on shard '", preview->missing(0).shard(), "' were left out"));
}

void AddInsightCommands(CLI::App& app, Invocation& invocation) {
  using insight::Calls;
  using Rank = admin::v1::RankRequest;
  CLI::App &topic = *app.get_subcommand("topic"), &group = *app.get_subcommand("group"),
           &cluster = *app.get_subcommand("cluster");

  CLI::App& why = *group.add_subcommand("why", "Say why a consumer group is behind, and what to do about it");
  why.add_option("NAME", *Calls(why, invocation, &InsightStub::ExplainGroup).mutable_name(),
                 "The consumer group's name")
      ->required();

  CLI::App& readers = *topic.add_subcommand("groups", "List the consumer groups of a topic, with their lag and rates");
  readers
      .add_option("NAME", *Calls(readers, invocation, &InsightStub::ExplainTopic).mutable_name(), "The topic's name")
      ->required();

  CLI::App& topics = *topic.add_subcommand("top", "List topics with their rates and lag");
  insight::AddRankOptions(
      topics, Calls(topics, invocation, &InsightStub::RankTopics),
      {{"name", Rank::NAME}, {"rate", Rank::RATE}, {"lag", Rank::LAG}, {"messages", Rank::MESSAGES}});

  CLI::App& groups = *group.add_subcommand("top", "List consumer groups with their lag and its cause");
  insight::AddRankOptions(groups, Calls(groups, invocation, &InsightStub::RankGroups),
                          {{"name", Rank::NAME},
                           {"rate", Rank::RATE},
                           {"lag", Rank::LAG},
                           {"age", Rank::AGE},
                           {"dead-letters", Rank::DEAD_LETTERS}});

  insight::AddHealth(cluster, invocation);
  insight::AddHistory(cluster, invocation);
  const char* const help =
      "Say who you are, or why you are refused. Administrators also see the users, the issuers of tokens, and the "
      "latest logins and changes at this server";
  cluster.add_subcommand("access", help)->callback([&invocation] {
    invocation.run = [&invocation](Session& session) { return insight::ShowAccess(session, invocation.json); };
  });
}

}  // namespace fulmar::ctl
