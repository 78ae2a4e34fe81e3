#include "services/insight/message_problems.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/api/merging_topic.h"
#include "services/broker/api/overdue_backlog.h"
#include "services/common/encoding/bytes_text.h"
#include "services/index/definitions.h"
#include "services/v2/refusals.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

// Retention removes messages only now and then.
constexpr absl::Duration kLossIsOver = absl::Minutes(10);
constexpr size_t kMaxOfTopics = 10;  // problems in one list; one more counts the rest

// A notice outlasts its refusals by a minute.
constexpr char kLastRefusal[] = "The last refusal was {ago} s ago. The client is told: {error}";

constexpr Cause kTopicFull{
    "topic_full", v1::Finding::DEGRADED,
    "{topic} is full on {shards}: it has refused a send, and still has no room for it within its capacity ({limits}).",
    "Let its groups or its archive catch up, delete groups that nobody uses, or raise the topic's capacity."};
constexpr Cause kSendsRefused{
    "sends_refused", v1::Finding::DEGRADED,
    "Sends to {topic} are refused with {reason}: {calls} in the last {seconds} s, for example from {client}.",
    kLastRefusal};
constexpr Cause kSendsOverQuota{
    "sends_over_quota", v1::Finding::DEGRADED,
    "Sends to {topic} exceed a quota and are refused: {calls} in the last {seconds} s, for example from {client}.",
    kLastRefusal};
constexpr Cause kReceivesRefused{"receives_refused", v1::Finding::DEGRADED,
                                 "Receives of {group} from {topic} are refused with {reason}: {calls} in the last "
                                 "{seconds} s, for example from {client}.",
                                 kLastRefusal};
constexpr Cause kClientsRefused{"clients_refused", v1::Finding::DEGRADED,
                                "Clients cannot begin to use {name}, because they are refused with {reason}: {calls} "
                                "times in the last {seconds} s, for example {client}.",
                                kLastRefusal};
constexpr Cause kCallersRefused{"callers_refused", v1::Finding::DEGRADED,
                                "Clients are refused with {reason} before they can send or receive: {calls} times in "
                                "the last {seconds} s, for example {client}.",
                                kLastRefusal};
constexpr Cause kDropping{
    "dropping", v1::Finding::DEGRADED,
    "{topic} drops unconsumed messages when it is full: {messages} so far, the last one {seconds} s ago.",
    "Add consumers, raise the topic's capacity, or let it reject sends instead."};
constexpr Cause kExpiring{
    "expiring", v1::Finding::NOTE,
    "Messages of {topic} expire before {group} finishes them: {messages} so far, the last one {seconds} s ago.",
    "Their time to live asks for this. If the group needs them, add consumers or raise the time to live."};
constexpr Cause kRemoving{"removing", v1::Finding::DEGRADED,
                          "Retention removes messages of {topic} before {group} consumes them: {messages} so far, the "
                          "last one {seconds} s ago.",
                          "Add consumers, or let the topic keep its messages longer."};
// These two are only notes, because a filter that was widened on purpose may not want old messages.
constexpr Cause kFilterMissed{
    "filter_missed", v1::Finding::NOTE,
    "A filter of {group} takes messages of {topic} that were skipped too long before it came: {messages}.",
    "If the group needs them, run `fulmarctl group reset-offset {group} --topic {topic} --time {time}`. That also "
    "repeats what it has finished since then."};
constexpr Cause kFilterMissedRemoved{
    "filter_missed_removed", v1::Finding::NOTE,
    "A filter of {group} may take messages of {topic} that were skipped, and that the retention had removed before it "
    "came: up to {messages}. An SQL filter may have missed none of them.",
    "If the group needs them, their producers must send them again. Declare the filters of consumers that can be away "
    "for days: `fulmarctl subscription update --help`."};
constexpr Cause kGivingUp{
    "giving_up", v1::Finding::DEGRADED,
    "Clients of {group} give up messages of {topic} after the last attempt: {messages} so far, "
    "the last one {seconds} s ago.",
    "Look for errors in the consumers' logs. The messages are dead letters now, and `fulmarctl dlq "
    "redrive {group}` sends them to their topic again."};
constexpr Cause kMoreTopics{"more_topics", v1::Finding::NOTE, "Further problems of topics are not listed: {problems}.",
                            "The list of groups shows each group that loses messages."};
constexpr Cause kParked{"parked_transactions", v1::Finding::DEGRADED,
                        "Transactions that no producer has decided wait for you: {transactions}.",
                        "Commit them or roll them back: `fulmarctl transaction list --parked`."};
constexpr Cause kOverdue{
    "overdue_transactions", v1::Finding::DEGRADED,
    "Transactions stay open on {shard}, because no producer that may be asked is there. The oldest is the "
    "message {message} of {topic}, which {client} sent {seconds} s ago.",
    "If that producer has ended, start it again. Or decide with `fulmarctl transaction commit {message}` or "
    "`fulmarctl transaction rollback {message}`. `fulmarctl transaction list` shows the others."};
constexpr Cause kBacklogOverdue{
    "backlog_overdue", v1::Finding::DEGRADED,
    "{group} keeps {size} of {topic} beyond the retention, because it has not finished the oldest of these messages: "
    "{messages} in all.",
    "Start or add consumers; `fulmarctl group why {group}` says what holds it up. If nobody needs the subscription, "
    "let its messages go: "
    "`fulmarctl subscription delete {group} {topic}`."};
constexpr Cause kAbsentConsumerOverdue{
    "absent_consumer_overdue", v1::Finding::DEGRADED,
    "{group} keeps {size} of {topic} beyond the retention, because some of these messages wait for a consumer that is "
    "gone. They are {messages} in all.",
    "Start that consumer again. If it is gone for good, let its messages go: "
    "`fulmarctl subscription update {group} {topic} --from-members`."};
constexpr Cause kBroadcasterOverdue{
    "broadcaster_overdue", v1::Finding::DEGRADED,
    "{group} keeps {size} of {topic} beyond the retention, because one of its BROADCASTING consumers has not fetched "
    "these messages: {messages} in all.",
    "Look for a listener that hangs. The messages go when that consumer has fetched them, or when you stop it."};
constexpr Cause kRetriesOverdue{
    "retries_overdue", v1::Finding::DEGRADED,
    "Retries of {group} stay beyond the retention, because it has not finished the oldest of them. They take {size}.",
    "Start or add consumers. If nobody needs these retries, let them go: "
    "`fulmarctl group reset-offset {group} --topic {topic} --to latest`."};
constexpr Cause kDeadLettersOverdue{
    "dead_letters_overdue", v1::Finding::NOTE,
    "Dead letters of {group} stay beyond the retention, because some of them wait for your decision. They take {size}.",
    "Send them again with `fulmarctl dlq retry {group}`, or with `dlq redrive` in a broadcast group. If nobody needs "
    "them, let them go: `fulmarctl dlq dismiss {group}`."};
constexpr Cause kMergeUnfinished{
    "merge_unfinished", v1::Finding::DEGRADED,
    "The merge into {into} has not ended, so messages may still wait in {topic}, which nobody reads.",
    "Unless the command still runs, repeat it: `fulmarctl topic merge {into} --id {id}`."};
constexpr Cause kDeadLetters{"dead_letters", v1::Finding::NOTE, "Dead letters wait for your decision: {letters}.",
                             "`fulmarctl group top --by dead-letters` shows their groups. Fix the cause, and then send "
                             "them again or dismiss them: `fulmarctl dlq --help`."};

const Cause* CauseOfLoss(v1::Loss::Kind kind) {
  switch (kind) {
    case v1::Loss::DROPPED:
      return &kDropping;
    case v1::Loss::EXPIRED:
      return &kExpiring;
    case v1::Loss::REMOVED:
      return &kRemoving;
    case v1::Loss::GIVEN_UP:
      return &kGivingUp;
    default:
      return nullptr;
  }
}

const Cause& CauseOfOverdue(const broker::OverdueBacklog& backlog) {
  if (backlog.topic == index::DeadLetterTopicOf(backlog.group)) return kDeadLettersOverdue;
  if (backlog.topic.starts_with(index::kRetryPrefix)) return kRetriesOverdue;
  if (backlog.holder == broker::OverdueBacklog::Holder::kBroadcaster) return kBroadcasterOverdue;
  return backlog.holder == broker::OverdueBacklog::Holder::kAbsentConsumer ? kAbsentConsumerOverdue : kBacklogOverdue;
}

v1::Finding OfMessages(const Cause& cause, const Arguments& arguments) {
  v1::Finding finding = FindingOf(cause, arguments);
  finding.set_of_messages(true);
  return finding;
}

void AddTheWorst(std::vector<v1::Finding> found, Findings& problems) {
  std::ranges::stable_sort(found, IsWorse);
  for (size_t i = 0; i < std::min(found.size(), kMaxOfTopics); ++i) problems.Add(std::move(found[i]));
  if (found.size() > kMaxOfTopics)
    problems.Add(OfMessages(kMoreTopics, {{"problems", absl::StrCat(found.size() - kMaxOfTopics)}}));
}

// Of each kind, the largest loss that still goes on.
void FindLossesOf(const v1::TopicFigures& topic, absl::Time now, std::vector<v1::Finding>& found) {
  std::map<v1::Loss::Kind, std::pair<int64_t, v1::Finding>> largest;
  for (const v1::Loss& loss : topic.losses()) {
    std::optional<v1::Finding> finding = FindingOfLoss(loss, now);
    if (finding && loss.messages() >= largest[loss.kind()].first)
      largest[loss.kind()] = {loss.messages(), *std::move(finding)};
  }
  for (auto& [kind, loss] : largest) found.push_back(std::move(loss.second));
}

void AddFullTopics(const Summary& summary, Findings& problems) {
  std::vector<v1::Finding> found;
  for (const v1::TopicFigures& topic : summary.topics) {
    if (topic.full_on().empty()) continue;
    std::vector<std::string> limits;  // shards may have reached different ones
    if (topic.full_at_messages() > 0) limits.push_back(absl::StrCat("max-messages ", topic.full_at_messages()));
    if (topic.full_at_bytes() > 0) limits.push_back(absl::StrCat("max-bytes ", topic.full_at_bytes()));
    const uint64_t limit = topic.full_at_messages() > 0 ? topic.full_at_messages() : topic.full_at_bytes();
    found.push_back(OfMessages(kTopicFull, {{"topic", topic.name()},
                                            {"shards", absl::StrJoin(topic.full_on(), ", ")},
                                            {"limits", absl::StrJoin(limits, ", ")},
                                            {"limit", absl::StrCat(limit)}}));
  }
  AddTheWorst(std::move(found), problems);
}

// A reset to a time after the oldest waiting message would skip that.
std::string TimeOfResetFor(const v1::Reading& reading) {
  absl::Time time = v2edge::FromProto(reading.missed_since());
  if (reading.backlog().has_oldest()) time = std::min(time, v2edge::FromProto(reading.backlog().oldest()));
  return absl::FormatTime("%FT%H:%M:%E3SZ", time, absl::UTCTimeZone());
}

void AddLateFilters(const Summary& summary, Findings& problems) {
  std::vector<v1::Finding> found;
  for (const v1::GroupFigures& group : summary.groups) {
    for (const v1::Reading& reading : group.readings()) {
      if (reading.missed_and_removed() > 0) {
        found.push_back(OfMessages(kFilterMissedRemoved, {{"group", group.name()},
                                                          {"topic", reading.topic()},
                                                          {"messages", absl::StrCat(reading.missed_and_removed())}}));
      }
      if (reading.missed() == 0) continue;
      found.push_back(OfMessages(kFilterMissed, {{"group", group.name()},
                                                 {"topic", reading.topic()},
                                                 {"messages", absl::StrCat(reading.missed())},
                                                 {"time", TimeOfResetFor(reading)}}));
    }
  }
  AddTheWorst(std::move(found), problems);
}

std::string SecondsSince(const google::protobuf::Timestamp& time, absl::Time now) {
  return absl::StrCat(std::max<int64_t>(1, absl::ToInt64Seconds(now - v2edge::FromProto(time))));
}

const Cause& CauseOfRefusal(const v1::Refusal& refusal) {
  if (refusal.topic().empty() && refusal.group().empty()) return kCallersRefused;
  if (refusal.call() == v1::Refusal::SEND)
    return refusal.reason() == v2edge::kOverQuota ? kSendsOverQuota : kSendsRefused;
  return refusal.call() == v1::Refusal::RECEIVE ? kReceivesRefused : kClientsRefused;
}

}  // namespace

std::optional<v1::Finding> FindingOfLoss(const v1::Loss& loss, absl::Time now) {
  const Cause* const cause = CauseOfLoss(loss.kind());
  const absl::Duration age = std::max(absl::ZeroDuration(), now - v2edge::FromProto(loss.last()));
  if (cause == nullptr || age > kLossIsOver) return std::nullopt;
  return OfMessages(*cause, {{"topic", loss.topic()},
                             {"group", loss.group()},
                             {"messages", absl::StrCat(loss.messages())},
                             {"seconds", absl::StrCat(absl::ToInt64Seconds(age))}});
}

void AddParkedTransactions(const v1::GetClusterStatusResponse& status, Findings& problems) {
  int64_t parked = 0;
  for (const v1::ShardStatus& shard : status.shards()) parked += shard.parked_transactions();
  if (parked > 0) problems.Add(OfMessages(kParked, {{"transactions", absl::StrCat(parked)}}));
}

void AddOverdueBacklogs(const v1::GetClusterStatusResponse& status, Findings& problems) {
  std::map<std::pair<std::string, std::string>, broker::OverdueBacklog> sums;
  for (const v1::ShardStatus& shard : status.shards()) {
    for (const v1::OverdueBacklog& one : shard.overdue_backlogs()) {
      broker::OverdueBacklog& sum = sums[{one.group(), one.topic()}];
      sum = {one.group(), one.topic(), sum.messages + one.messages(), sum.bytes + one.bytes(),
             std::max(sum.holder, static_cast<broker::OverdueBacklog::Holder>(one.holder()))};
    }
  }
  std::vector<broker::OverdueBacklog> backlogs;
  for (auto& [names, sum] : sums) backlogs.push_back(std::move(sum));
  std::ranges::stable_sort(backlogs, std::greater(), &broker::OverdueBacklog::bytes);
  std::vector<v1::Finding> found;
  for (const broker::OverdueBacklog& backlog : backlogs) {
    found.push_back(OfMessages(CauseOfOverdue(backlog), {{"group", backlog.group},
                                                         {"topic", backlog.topic},
                                                         {"messages", absl::StrCat(backlog.messages)},
                                                         {"bytes", absl::StrCat(backlog.bytes)},
                                                         {"size", common::BytesText(backlog.bytes)}}));
  }
  AddTheWorst(std::move(found), problems);
}

std::vector<v1::Finding> FindingsOfRefusals(const v1::GetClusterStatusResponse& status, absl::Time now) {
  std::map<std::tuple<int, std::string, std::string, std::string>, v1::Refusal> sums;
  for (const v1::ServiceStatus& process : status.services()) {
    for (const v1::Refusal& one : process.refusals()) {
      const auto [found, is_new] = sums.try_emplace({one.call(), one.topic(), one.group(), one.reason()}, one);
      if (is_new) continue;
      v1::Refusal& sum = found->second;
      sum.set_calls(sum.calls() + one.calls());
      if (one.first().seconds() < sum.first().seconds()) *sum.mutable_first() = one.first();
      if (one.last().seconds() > sum.last().seconds()) *sum.mutable_last() = one.last();
    }
  }
  std::vector<v1::Finding> found;
  for (const auto& [key, sum] : sums) {
    found.push_back(OfMessages(CauseOfRefusal(sum), {{"topic", sum.topic()},
                                                     {"group", sum.group()},
                                                     {"name", sum.topic().empty() ? sum.group() : sum.topic()},
                                                     {"reason", sum.reason()},
                                                     {"calls", absl::StrCat(sum.calls())},
                                                     {"seconds", SecondsSince(sum.first(), now)},
                                                     {"ago", SecondsSince(sum.last(), now)},
                                                     {"client", sum.client()},
                                                     {"error", sum.error()}}));
  }
  return found;
}

void AddRefusals(const v1::GetClusterStatusResponse& status, absl::Time now, Findings& problems) {
  AddTheWorst(FindingsOfRefusals(status, now), problems);
}

void AddMessageProblems(const Summary& summary, absl::Time now, Findings& problems) {
  AddFullTopics(summary, problems);
  for (const v1::OverdueTransaction& overdue : summary.overdue) {
    problems.Add(OfMessages(kOverdue, {{"shard", overdue.shard()},
                                       {"topic", overdue.topic()},
                                       {"message", overdue.message_id()},
                                       {"client", overdue.client()},
                                       {"seconds", SecondsSince(overdue.sent(), now)}}));
  }
  std::vector<v1::Finding> losses;
  for (const v1::TopicFigures& topic : summary.topics) {
    FindLossesOf(topic, now, losses);
    if (const auto merging = broker::MergingTopic::Parse(topic.name(), topic.topic_id())) {
      problems.Add(OfMessages(kMergeUnfinished,
                              {{"topic", topic.name()}, {"into", merging->into}, {"id", absl::StrCat(merging->id)}}));
    }
  }
  AddTheWorst(std::move(losses), problems);
  AddLateFilters(summary, problems);
  if (const int64_t letters = summary.totals.waiting_dead_letters(); letters > 0)
    problems.Add(OfMessages(kDeadLetters, {{"letters", absl::StrCat(letters)}}));
}

}  // namespace fulmar::insight
