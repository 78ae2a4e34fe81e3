#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/backlogs.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;
using admin::v1::Subscription;
using nlohmann::ordered_json;

struct SubscriptionArguments {
  std::string group, topic, from, tag, sql;
  bool from_members = false, force = false, unread = false;
};

const char* OriginText(Subscription::Origin origin) {
  if (origin == Subscription::CLASSIC_CLIENT) return "classic client";
  if (origin == Subscription::OPERATOR) return "operator";
  return origin == Subscription::EARLIER_PROGRESS ? "earlier progress" : "client";
}

std::string StartText(const Subscription& subscription) {
  return subscription.has_start() ? TimeText(TimeOf(subscription.start())) : "earliest";
}

ordered_json SubscriptionJson(const Subscription& subscription) {
  ordered_json filters = ordered_json::array();
  for (const Subscription::Filter& filter : subscription.filters()) {
    filters.push_back({{"expression", filter.expression()},
                       {"sql", filter.sql()},
                       {"declared", filter.declared()},
                       {"maxBytes", filter.max_bytes()},
                       {"shards", std::vector<std::string>(filter.shards().begin(), filter.shards().end())}});
  }
  return {{"group", subscription.group()},
          {"topic", subscription.topic()},
          {"from", StartText(subscription)},
          {"origin", OriginText(subscription.origin())},
          {"created", TimeText(TimeOf(subscription.created()))},
          {"filters", filters}};
}

std::string FiltersText(const Subscription& subscription) {
  constexpr size_t kColumns = 60;
  std::map<std::string, bool> is_declared;
  for (const Subscription::Filter& filter : subscription.filters())
    is_declared[PreviewText(filter.expression(), filter.expression().size(), kColumns)] |= filter.declared();
  const auto append = [](std::string* out, const auto& one) {
    absl::StrAppend(out, one.first, one.second ? " (declared)" : "");
  };
  return is_declared.empty() ? "*" : absl::StrJoin(is_declared, "; ", append);
}

void WarnIfUnconfirmed(const std::string& why) {
  if (!why.empty()) std::cerr << "warning: a shard has not confirmed it, and will follow later: " << why << "\n";
}

absl::StatusOr<Subscription> SetFilters(Session& session, const SubscriptionArguments& arguments,
                                        bool only_if_different) {
  admin::v1::SetSubscriptionFiltersRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  request.set_tags(arguments.tag);
  request.set_sql(arguments.sql);
  request.set_only_if_different(only_if_different);
  const auto before = SubscriptionsOf(session, arguments.group, arguments.topic);
  const Backlogs backlogs = Backlogs::OfGroup(session, arguments.group, arguments.topic);
  const auto answer = CallAdmin(session, &AdminService::Stub::SetSubscriptionFilters, request);
  if (!answer.ok()) return answer.status();
  WarnIfUnconfirmed(answer->unconfirmed());
  const bool is_known = before.ok() && !before->subscriptions().empty();
  if (!is_known || FiltersText(before->subscriptions(0)) != FiltersText(answer->subscription()))
    backlogs.WarnOfFilters();
  return answer->subscription();
}

void PrintResult(const Subscription& subscription, const char* result, bool with_filters, bool json) {
  ordered_json out = SubscriptionJson(subscription);
  out["result"] = result;
  const std::string filters = with_filters ? absl::StrCat(", filters ", FiltersText(subscription)) : "";
  std::cout << (json ? out.dump()
                     : absl::StrCat("subscription of ", subscription.group(), " to ", subscription.topic(), " ", result,
                                    ": from ", StartText(subscription), filters))
            << "\n";
}

absl::Status UpdateSubscription(Session& session, const SubscriptionArguments& arguments, bool json) {
  if (arguments.tag.empty() && arguments.sql.empty() && !arguments.from_members)
    return absl::InvalidArgumentError("say which filters count, with --tag, --sql or --from-members");
  FULMAR_ASSIGN_OR_RETURN(const Subscription updated, SetFilters(session, arguments, /*only_if_different=*/false));
  PrintResult(updated, "updated", /*with_filters=*/!arguments.from_members, json);
  return absl::OkStatus();
}

absl::Status CreateSubscription(Session& session, const SubscriptionArguments& arguments, bool json) {
  admin::v1::CreateSubscriptionRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  if (arguments.from == "earliest" || arguments.from == "latest") {
    request.set_from(arguments.from == "latest" ? admin::v1::START_FROM_LATEST : admin::v1::START_FROM_EARLIEST);
  } else if (!arguments.from.empty()) {
    FULMAR_ASSIGN_OR_RETURN(*request.mutable_time(), MomentProto(arguments.from));
  }
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallAdmin(session, &AdminService::Stub::CreateSubscription, request));
  WarnIfUnconfirmed(answer.unconfirmed());
  Subscription subscription = answer.subscription();
  const bool has_filters = !arguments.tag.empty() || !arguments.sql.empty();
  if (has_filters) {
    FULMAR_ASSIGN_OR_RETURN(subscription, SetFilters(session, arguments, /*only_if_different=*/true));
  }
  PrintResult(subscription, answer.created() ? "created" : "exists", has_filters, json);
  return absl::OkStatus();
}

absl::Status DeleteSubscription(Session& session, const SubscriptionArguments& arguments, bool json) {
  if (!arguments.force) FULMAR_RETURN_IF_ERROR(CheckSubscriptionUnused(session, arguments.group, arguments.topic));
  admin::v1::DeleteSubscriptionRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  const Backlogs backlogs = Backlogs::OfGroup(session, arguments.group, arguments.topic);
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallAdmin(session, &AdminService::Stub::DeleteSubscription, request));
  backlogs.WarnOfDeletion();
  WarnIfUnconfirmed(answer.unconfirmed());
  if (!answer.has_kept_until()) std::cerr << "warning: this subscription cannot be brought back\n";
  const ordered_json out = {{"group", arguments.group}, {"topic", arguments.topic}, {"result", "deleted"}};
  std::cout << (json ? out.dump()
                     : absl::StrCat("subscription of ", arguments.group, " to ", arguments.topic, " deleted"))
            << "\n";
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Subscription>> DeletedSubscriptions(Session& session,
                                                               const SubscriptionArguments& arguments) {
  admin::v1::ListSubscriptionsRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  request.set_deleted(true);
  std::vector<Subscription> all;
  do {
    FULMAR_ASSIGN_OR_RETURN(const auto page, CallAdmin(session, &AdminService::Stub::ListSubscriptions, request));
    all.insert(all.end(), page.subscriptions().begin(), page.subscriptions().end());
    request.set_page(page.next_page());
  } while (!request.page().empty());
  if (std::ranges::all_of(all, &Subscription::has_kept_until)) return all;
  return absl::FailedPreconditionError("the server runs an older program, which keeps no deleted subscriptions");
}

absl::Status ListDeletedSubscriptions(Session& session, const SubscriptionArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<Subscription> all, DeletedSubscriptions(session, arguments));
  ordered_json out = ordered_json::array();
  std::vector<std::vector<std::string>> rows;
  for (const Subscription& one : all) {
    const std::string deleted = TimeText(TimeOf(one.deleted())), until = TimeText(TimeOf(one.kept_until()));
    out.push_back(SubscriptionJson(one));
    out.back().update({{"deleted", deleted}, {"keptUntil", until}});
    rows.push_back({one.group(), one.topic(), deleted, until, FiltersText(one)});
  }
  std::cout << (json ? out.dump() + "\n" : Table({"GROUP", "TOPIC", "DELETED", "KEPT UNTIL", "FILTERS"}, rows));
  return absl::OkStatus();
}

absl::Status UndeleteSubscription(Session& session, const SubscriptionArguments& arguments, bool json) {
  // A server of version 0.4.0 would take the request for an ordinary one, and make a new subscription.
  FULMAR_ASSIGN_OR_RETURN(const std::vector<Subscription> kept, DeletedSubscriptions(session, arguments));
  FULMAR_ASSIGN_OR_RETURN(const auto live, SubscriptionsOf(session, arguments.group, arguments.topic));
  if (kept.empty() && live.subscriptions().empty()) {
    return absl::NotFoundError(absl::StrCat("no deleted subscription of group '", arguments.group, "' to topic '",
                                            arguments.topic, "' is kept; see `fulmarctl subscription deleted`"));
  }
  admin::v1::CreateSubscriptionRequest request;
  request.set_group(arguments.group);
  request.set_topic(arguments.topic);
  request.set_undelete(true);
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallAdmin(session, &AdminService::Stub::CreateSubscription, request));
  WarnIfUnconfirmed(answer.unconfirmed());
  PrintResult(answer.subscription(), "undeleted", /*with_filters=*/true, json);
  return absl::OkStatus();
}

absl::Status ListUnread(Session& session, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const Unread unread, UnreadTopics(session));
  if (unread.unknown > 0) std::cerr << "warning: " << unread.unknown << " topic(s) of missing shards are left out\n";
  std::vector<std::vector<std::string>> rows;
  for (const std::string& name : unread.topics) rows.push_back({name});
  std::cout << (json ? ordered_json(unread.topics).dump() + "\n" : Table({"TOPIC THAT NOBODY READS"}, rows));
  return absl::OkStatus();
}

// An empty list would look as if a misspelt name were right.
absl::Status CheckNamesExist(Session& session, const SubscriptionArguments& arguments) {
  if (!arguments.group.empty()) FULMAR_RETURN_IF_ERROR(ReaderOf(session, arguments.group).status());
  return arguments.topic.empty() ? absl::OkStatus() : CheckTopicExists(session, arguments.topic);
}

absl::Status ListSubscriptions(Session& session, const SubscriptionArguments& arguments, bool json) {
  if (arguments.unread) return ListUnread(session, json);
  FULMAR_ASSIGN_OR_RETURN(auto all, SubscriptionsOf(session, arguments.group, arguments.topic));
  if (all.subscriptions().empty()) FULMAR_RETURN_IF_ERROR(CheckNamesExist(session, arguments));
  std::sort(all.mutable_subscriptions()->pointer_begin(), all.mutable_subscriptions()->pointer_end(),
            [](const Subscription* a, const Subscription* b) {
              return std::tie(a->group(), a->topic()) < std::tie(b->group(), b->topic());
            });
  ordered_json out = ordered_json::array();
  std::vector<std::vector<std::string>> rows;
  for (const Subscription& one : all.subscriptions()) {
    out.push_back(SubscriptionJson(one));
    rows.push_back({one.group(), one.topic(), StartText(one), OriginText(one.origin()), TimeText(TimeOf(one.created())),
                    FiltersText(one)});
  }
  std::cout << (json ? out.dump() + "\n" : Table({"GROUP", "TOPIC", "FROM", "MADE BY", "CREATED", "FILTERS"}, rows));
  return absl::OkStatus();
}

SubscriptionArguments& AddGroupAndTopic(CLI::App& command, SubscriptionArguments& arguments) {
  command.add_option("GROUP", arguments.group, "The consumer group's name")->required();
  command.add_option("TOPIC", arguments.topic, "The topic's name")->required();
  return arguments;
}

void AddFilterOptions(CLI::App& command, SubscriptionArguments& arguments) {
  command.add_option("--tag", arguments.tag, "Keep messages with these tags for the group: \"a || b\", * for all")
      ->check(NotBlank());
  command.add_option("--sql", arguments.sql, "Keep messages that match this expression for the group")
      ->check(NotBlank());
}

}  // namespace

void AddSubscriptionCommands(CLI::App& app, Invocation& invocation) {
  CLI::App& all = *app.add_subcommand("subscription", "Say and see which consumer groups read which topics");
  all.require_subcommand(1);

  CLI::App& create = *all.add_subcommand(
      "create", "Let a group read a topic before its first consumer runs. If it does already, its start stays");
  SubscriptionArguments& made = AddGroupAndTopic(create, Runs(create, invocation, CreateSubscription));
  create.add_option("--from", made.from,
                    "earliest, latest, a time (RFC 3339) or an age (2h). Without it, as the group's --from says");
  AddFilterOptions(create, made);

  CLI::App& update = *all.add_subcommand(
      "update", "Set a subscription's filters. Other filters end at once, unless a connected member has them");
  SubscriptionArguments& changed = AddGroupAndTopic(update, Runs(update, invocation, UpdateSubscription));
  AddFilterOptions(update, changed);
  update.add_flag("--from-members", changed.from_members, "Declare no filter; only those of connected members count")
      ->excludes("--tag")
      ->excludes("--sql");

  CLI::App& list = *all.add_subcommand("list", "List the subscriptions, with the filters that count for them");
  SubscriptionArguments& which = Runs(list, invocation, ListSubscriptions);
  list.add_option("--group", which.group, "Only those of this consumer group");
  list.add_option("--topic", which.topic, "Only those to this topic");
  list.add_flag("--unread", which.unread, "List the topics without any subscription instead")
      ->excludes("--group")
      ->excludes("--topic");

  CLI::App& remove = *all.add_subcommand("delete", "End a subscription, and delete the group's progress in that topic");
  remove.add_flag("--force", AddGroupAndTopic(remove, Runs(remove, invocation, DeleteSubscription)).force,
                  "Delete it even if clients read the topic. They would subscribe again and get all messages again");

  CLI::App& deleted = *all.add_subcommand("deleted", "List the deleted subscriptions that can still be brought back");
  Runs(deleted, invocation, ListDeletedSubscriptions);

  CLI::App& undelete =
      *all.add_subcommand("undelete", "Bring a deleted subscription back with its start, filters and progress");
  AddGroupAndTopic(undelete, Runs(undelete, invocation, UndeleteSubscription));
}

}  // namespace fulmar::ctl
