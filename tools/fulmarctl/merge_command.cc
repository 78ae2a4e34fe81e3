// `topic merge`: gives what waits in a topic that was set aside to the topic that has its name now.
#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/api/merging_topic.h"
#include "services/broker/api/redrive_group.h"
#include "services/common/base/status.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/backlogs.h"
#include "tools/fulmarctl/classic_readers.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/readers.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;

struct MergeArguments {
  std::string name;
  uint64_t id = 0;
  bool force = false;
};

struct MergeCounts {
  int64_t waiting = 0, delayed = 0, refused = 0;
  int64_t ordered = 0;  // of the waiting ones
};

using Risks = std::vector<std::string_view>;
constexpr std::string_view kBehindMessageGroups = "come after newer messages of their message groups";

absl::StatusOr<std::set<std::string>> GroupsOf(Session& session, const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(const auto all, SubscriptionsOf(session, /*group=*/"", topic));
  std::set<std::string> groups;
  for (const auto& subscription : all.subscriptions()) groups.insert(subscription.group());
  std::erase_if(groups, broker::IsRedriveGroup);
  return groups;
}

absl::StatusOr<bool> HasOrderedGroup(Session& session, const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(const std::set<std::string> readers, GroupsOf(session, topic));
  FULMAR_ASSIGN_OR_RETURN(const auto all,
                          CallAdmin(session, &AdminService::Stub::ListGroups, admin::v1::ListGroupsRequest()));
  return std::ranges::any_of(all.groups(), [&](const admin::v1::Group& group) {
    return group.order() == admin::v1::DELIVERY_ORDER_FIFO && readers.contains(group.name());
  });
}

// A merge puts older messages behind newer ones. Returns what they may do there.
absl::StatusOr<Risks> RisksIn(Session& session, const std::string& name) {
  FULMAR_ASSIGN_OR_RETURN(const auto present, DescriptionOf(session, name));
  const admin::v1::Topic& topic = present.topic();
  if (topic.type() == admin::v1::TOPIC_TYPE_LITE) {
    return absl::FailedPreconditionError(absl::StrCat(
        "topic '", name,
        "' has channels, whose messages a merge cannot move. Nothing was changed. "
        "Read the other topic under a name of its own, with `fulmarctl topic undelete --id ID --as NAME`"));
  }
  FULMAR_ASSIGN_OR_RETURN(const bool has_ordered_group, HasOrderedGroup(session, name));
  Risks risks;
  if (topic.type() == admin::v1::TOPIC_TYPE_FIFO ||
      (topic.type() == admin::v1::TOPIC_TYPE_MIXED &&
       !std::ranges::all_of(present.queues(), &admin::v1::QueueState::without_message_groups)))
    risks.push_back(kBehindMessageGroups);
  if (topic.has_ordered_listeners() || has_ordered_group)
    risks.emplace_back("come after newer messages for those who read the topic in order");
  if (topic.retention().latest_of_key()) risks.emplace_back("replace newer values of their keys in the compaction");
  if (DropsOldMessages(topic.capacity()) || topic.retention().messages() > 0 || topic.retention().bytes() > 0)
    risks.emplace_back("push unconsumed messages out of the topic's limits");
  return risks;
}

// Returns its name. An earlier run may have brought it back already.
absl::StatusOr<std::string> BringBack(Session& session, const MergeArguments& arguments) {
  FULMAR_ASSIGN_OR_RETURN(const auto topics,
                          CallAdmin(session, &AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest()));
  for (const admin::v1::Topic& topic : topics.topics()) {
    const auto merging = broker::MergingTopic::Parse(topic.name(), topic.topic_id());
    if (merging && merging->into == arguments.name && (arguments.id == 0 || arguments.id == merging->id))
      return topic.name();
  }
  FULMAR_ASSIGN_OR_RETURN(const auto deleted,
                          CallAdmin(session, &AdminService::Stub::ListDeleted, admin::v1::ListDeletedRequest()));
  std::vector<uint64_t> ids;
  for (const admin::v1::Deleted& one : deleted.deleted()) {
    const bool is_wanted = arguments.id == 0 ? !one.has_kept_until() : one.id() == arguments.id;
    if (is_wanted && !one.is_group() && one.name() == arguments.name) ids.push_back(one.id());
  }
  if (ids.empty())
    return absl::NotFoundError(absl::StrCat("no such topic with the name '", arguments.name,
                                            "' is set aside; `fulmarctl topic deleted` lists them"));
  if (ids.size() > 1)
    return absl::FailedPreconditionError(absl::StrCat("several topics with the name '", arguments.name,
                                                      "' are set aside: choose with --id ",
                                                      absl::StrJoin(ids, " or ")));
  admin::v1::UndeleteRequest request;
  request.set_name(arguments.name);
  request.set_id(ids.front());
  request.set_new_name(broker::MergingTopic{arguments.name, ids.front()}.Name());
  FULMAR_RETURN_IF_ERROR(CallAdmin(session, &AdminService::Stub::Undelete, request).status());
  return request.new_name();
}

// Returns a request without a filter if the subscription declares none.
admin::v1::SetSubscriptionFiltersRequest DeclarationOf(const admin::v1::Subscription& subscription) {
  admin::v1::SetSubscriptionFiltersRequest request;
  for (const admin::v1::Subscription::Filter& filter : subscription.filters()) {
    if (filter.declared()) *(filter.sql() ? request.mutable_sql() : request.mutable_tags()) = filter.expression();
  }
  return request;
}

absl::Status CarryFilters(Session& session, const admin::v1::Subscription& from, const admin::v1::Subscription& to) {
  admin::v1::SetSubscriptionFiltersRequest wanted = DeclarationOf(from);
  const admin::v1::SetSubscriptionFiltersRequest present = DeclarationOf(to);
  if (wanted.ByteSizeLong() == 0 || (wanted.tags() == present.tags() && wanted.sql() == present.sql()))
    return absl::OkStatus();
  if (present.ByteSizeLong() > 0 || TimeOf(to.created()) < TimeOf(from.created())) {
    std::cerr << "warning: group " << to.group() << " had declared other filters for the merged messages, and skips "
              << "those that no filter of its subscription to " << to.topic() << " takes\n";
    return absl::OkStatus();
  }
  wanted.set_group(to.group());
  wanted.set_topic(to.topic());
  return CallAdmin(session, &AdminService::Stub::SetSubscriptionFilters, wanted).status();
}

// A group that came while the other topic had the name would otherwise begin after the merged messages, and without its
// declared filters. A member may have subscribed for it since.
absl::Status CarrySubscriptions(Session& session, const std::string& from, const std::string& to) {
  FULMAR_ASSIGN_OR_RETURN(const auto all, SubscriptionsOf(session, /*group=*/"", from));
  for (const admin::v1::Subscription& subscription : all.subscriptions()) {
    if (broker::IsRedriveGroup(subscription.group())) continue;
    admin::v1::CreateSubscriptionRequest request;
    request.set_group(subscription.group());
    request.set_topic(to);
    *request.mutable_time() = subscription.created();
    FULMAR_ASSIGN_OR_RETURN(const auto answer, CallAdmin(session, &AdminService::Stub::CreateSubscription, request));
    FULMAR_RETURN_IF_ERROR(CarryFilters(session, subscription, answer.subscription()));
  }
  return absl::OkStatus();
}

void Count(const admin::v1::RetriedDeadLetter& result, bool is_delayed, MergeCounts& counts) {
  const v2::SystemProperties& system = result.letter().message().system_properties();
  if (result.outcome() == admin::v1::RETRY_OUTCOME_REFUSED) {
    ++counts.refused;
    std::cerr << "message " << EscapedText(system.message_id()) << " was refused: " << result.error() << "\n";
  }
  if (result.outcome() != admin::v1::RETRY_OUTCOME_RETRIED) return;
  ++(is_delayed ? counts.delayed : counts.waiting);
  if (!is_delayed && !(system.message_group().empty() && system.lite_topic().empty())) ++counts.ordered;
}

absl::Status SendAll(Session& session, admin::v1::RetryDeadLettersRequest request, MergeCounts& counts) {
  constexpr absl::Duration kColdReads = absl::Seconds(60);
  request.set_max_messages(broker::kMostLettersOfBatch);
  common::ProgressLines progress("topic merge");
  do {
    admin::v1::RetryDeadLettersResponse batch;
    const auto context = session.NewContext(kColdReads);
    const grpc::Status status = session.admin().RedriveDeadLetters(context.get(), request, &batch);
    if (!status.ok()) return session.ToStatus(status, *context);
    for (const admin::v1::RetriedDeadLetter& result : batch.results())
      Count(result, request.source().delayed(), counts);
    request.set_page(batch.next_page());
    progress.Count(counts.delayed + counts.waiting, "messages moved");
  } while (!request.page().empty());
  return absl::OkStatus();
}

// Delayed messages come first, because those that become due meanwhile enter the queues.
absl::Status SendWaiting(Session& session, const std::string& from, const std::string& to, MergeCounts& counts) {
  admin::v1::RetryDeadLettersRequest request;
  request.set_to(to);
  request.set_max_redrives(INT32_MAX);
  request.mutable_source()->set_topic(from);
  FULMAR_ASSIGN_OR_RETURN(const std::set<std::string> groups, GroupsOf(session, to));
  request.mutable_source()->mutable_groups()->Assign(groups.begin(), groups.end());
  for (const bool delayed : {true, false}) {
    request.mutable_source()->set_delayed(delayed);
    FULMAR_RETURN_IF_ERROR(SendAll(session, request, counts));
  }
  if (counts.refused > 0) return absl::UnknownError(absl::StrCat(counts.refused, " messages were refused"));
  return absl::OkStatus();
}

// They lie in the retry topics of their groups, and end with the topic that they came from. The open ones return to the
// lag only some time after an undelete, so this counts all that were ever handed back.
absl::Status CheckEndsNoRetries(Session& session, const std::string& topic, bool force) {
  FULMAR_ASSIGN_OR_RETURN(const std::set<std::string> groups, GroupsOf(session, topic));
  int64_t retries = 0;
  for (const std::string& group : groups) {
    admin::v1::DescribeGroupRequest request;
    request.set_name(group);
    FULMAR_ASSIGN_OR_RETURN(const auto described, CallAdmin(session, &AdminService::Stub::DescribeGroup, request));
    for (const admin::v1::GroupQueueState& queue : described.queues())
      retries += queue.topic() == topic ? queue.balance().handed_back() : 0;
  }
  if (retries == 0) return absl::OkStatus();
  const std::string left = absl::StrCat("up to ", retries, " retries that classic consumers have handed back");
  if (!force)
    return absl::FailedPreconditionError(absl::StrCat(left, " cannot be moved: to give them up, add --force"));
  std::cerr << "warning: " << left << " are given up\n";
  return absl::OkStatus();
}

absl::Status DeleteMerged(Session& session, const std::string& topic) {
  admin::v1::ListTransactionsRequest open;
  open.set_topic(topic);
  FULMAR_ASSIGN_OR_RETURN(const auto found, CallAdmin(session, &AdminService::Stub::ListTransactions, open));
  if (!found.transactions().empty())
    return absl::FailedPreconditionError(
        absl::StrCat("it has open transactions: decide those of `fulmarctl transaction list --topic ", topic, "`"));
  admin::v1::DeleteTopicRequest request;
  request.set_name(topic);
  return CallAdmin(session, &AdminService::Stub::DeleteTopic, request).status();
}

void SayCounts(const std::string& name, const MergeCounts& counts, const Risks& risks, bool json) {
  if (json) {
    const nlohmann::ordered_json out = {{"name", name},
                                        {"waiting", counts.waiting},
                                        {"delayed", counts.delayed},
                                        {"ordered", counts.ordered},
                                        {"refused", counts.refused}};
    std::cout << out.dump() << "\n";
  } else {
    std::cout << "topic " << name << " has got " << counts.waiting << " unconsumed and " << counts.delayed
              << " delayed messages\n";
  }
  const auto warn = [](int64_t count, std::string_view risk) {
    if (count > 0) std::cerr << "warning: " << count << " of them may " << risk << "\n";
  };
  warn(counts.ordered, kBehindMessageGroups);
  for (const std::string_view risk : risks) {
    if (risk != kBehindMessageGroups) warn(counts.waiting, risk);
  }
}

absl::Status Merge(Session& session, const MergeArguments& arguments, bool json) {
  FULMAR_ASSIGN_OR_RETURN(const Risks risks, RisksIn(session, arguments.name));
  if (!risks.empty() && !arguments.force) {
    return absl::FailedPreconditionError(
        absl::StrCat("in topic '", arguments.name, "', the merged messages may ", absl::StrJoin(risks, ", and may "),
                     ". Nothing was changed. To merge them all the same, add --force"));
  }
  FULMAR_ASSIGN_OR_RETURN(const std::string from, BringBack(session, arguments));
  MergeCounts counts;
  absl::Status merged = CarrySubscriptions(session, from, arguments.name);
  if (merged.ok()) merged = SendWaiting(session, from, arguments.name, counts);
  SayCounts(arguments.name, counts, risks, json);
  if (merged.ok()) merged = CheckEndsNoRetries(session, from, arguments.force);
  if (merged.ok()) merged = DeleteMerged(session, from);
  return Annotate(merged, absl::StrCat("the rest is in topic '", from, "', and the same command goes on there"));
}

}  // namespace

void AddMergeCommand(CLI::App& topic, Invocation& invocation) {
  CLI::App* const command = topic.add_subcommand("merge",
                                                 "Give the unconsumed and delayed messages of a topic that was set "
                                                 "aside to the one that has its name, and delete it");
  MergeArguments& arguments = Runs(*command, invocation, Merge);
  command->add_option("NAME", arguments.name, "The name of both topics")->required();
  command->add_option("--id", arguments.id, "Which one, if several were set aside")->check(CLI::PositiveNumber);
  command->add_flag("--force", arguments.force, "Merge although that may break an order or cost messages");
}

}  // namespace fulmar::ctl
