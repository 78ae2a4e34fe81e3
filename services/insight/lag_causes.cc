#include "services/insight/lag_causes.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "services/admin/cluster_problems.h"
#include "services/index/definitions.h"
#include "services/insight/course.h"
#include "services/insight/findings.h"
#include "services/insight/message_problems.h"
#include "services/insight/pace_limits.h"
#include "services/insight/stuck_causes.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

constexpr Cause kSuspended{"suspended", v1::Finding::DEGRADED, "The group is suspended, so it receives nothing.",
                           "Resume it: `fulmarctl group resume {group}`."};
constexpr Cause kNoConsumers{
    "no_consumers", v1::Finding::DEGRADED, "No consumer of the group is connected.",
    "Start the application, and check its endpoint and group name. If nobody needs the group, delete it."};
constexpr Cause kBlocked{
    "blocked", v1::Finding::DEGRADED,
    "The message at offset {offset} in queue {queue} of {topic} on {shard} has failed, was paused or was not "
    "acknowledged "
    "(attempt {attempt}), and later messages must wait for it to keep their order.",
    "Fix the consumer, or end the message with "
    "`fulmarctl group skip {group} --topic {topic} --shard {shard} --queue {queue} --offset {offset}`. "
    "With `--dead-letter`, it is kept."};
constexpr Cause kClientBlocked{
    kBlocked.code, kBlocked.severity, kBlocked.text,
    "Fix the consumer, or end the message for this client with "
    "`fulmarctl group skip {group} --topic {topic} --shard {shard} --queue {queue} --offset {offset} "
    "--client={client}`."};
constexpr Cause kQuota{"quota", v1::Finding::DEGRADED,
                       "Messages of {topic} wait, and the group is at or near its quota.",
                       "Raise or remove the quota in the group's settings."};
constexpr Cause kRetries{"retries", v1::Finding::DEGRADED,
                         "Messages of {topic} need another attempt: consumers have failed or not acknowledged them.",
                         "Look for errors in the consumers' logs. After the last attempt, a message becomes a dead "
                         "letter."};
constexpr Cause kNotSubscribed{"not_subscribed", v1::Finding::DEGRADED,
                               "Consumers are connected, but none of them subscribes to {topic}.",
                               "Start a consumer that reads this topic. If the group no longer needs it, run "
                               "`fulmarctl subscription delete {group} {topic}`."};
constexpr Cause kPositionLeftOver{
    "position_left_over", v1::Finding::DEGRADED,
    "The consumers read {topic} in the mode BROADCASTING. The lag is that of the group's position in the mode "
    "CLUSTERING, which none of them uses.",
    "Unless they will return to that mode, delete the position with "
    "`fulmarctl subscription delete {group} {topic} --force`."};
constexpr Cause kRetriesUnread{
    "retries_unread", v1::Finding::DEGRADED, "Retries wait in {topic}, and none of the connected consumers reads them.",
    "Pull consumers read only the topics that they name. Run one push consumer or gRPC consumer of the group until "
    "the retries are done."};
constexpr Cause kWaitsForMember{
    "waits_for_member", v1::Finding::DEGRADED,
    "Messages stay unfinished in {topic}, where some may be waiting for a member with another filter.",
    "Finish the update of the consumers. `fulmarctl subscription update {group} {topic} --from-members` ends "
    "each filter that no member has, and skips the messages that wait for it. That includes the filters of callers "
    "over HTTP; to keep some, declare them with `--tag` instead. If the members are meant "
    "to differ, check that each kind keeps up."};
constexpr Cause kTooSlow{"too_slow", v1::Finding::DEGRADED,
                         "{topic} gets {in_rate} messages a second, and the consumers finish {done_rate}. The lag is "
                         "{messages}, and was {before} about {seconds} s ago.",
                         "Make the processing faster if you can."};
constexpr Cause kBehind{"behind", v1::Finding::DEGRADED,
                        "The group finishes messages of {topic}, but is still behind. The lag is {messages}, and was "
                        "{before} about {seconds} s ago.",
                        "If the lag does not fall fast enough for you, make the processing faster."};
constexpr Cause kFallingBehind{
    "falling_behind", v1::Finding::NOTE,
    "The lag in {topic} grows: it gets {in_rate} messages a second, and the group finishes {done_rate}.",
    "Look again in half a minute. If this is more than a burst, the cause is named then."};
constexpr Cause kCatchingUp{"catching_up", v1::Finding::NOTE,
                            "The group is catching up in {topic}, and needs about {seconds} s more at this pace.",
                            "Wait, if that is soon enough."};
constexpr Cause kMembersDiffer{
    "members_differ", v1::Finding::NOTE, "The members of the group differ in their {detail}.",
    "This is usual while an update is rolled out. Otherwise give all members the same subscriptions, or each kind a "
    "group of its own: a message that its member cannot take waits for another one."};
constexpr Cause kHasExpired{"has_expired", v1::Finding::NOTE,
                            "Some of the messages that wait in {topic} have expired, and will not come any more.",
                            "They leave the lag, and count as expired, when a consumer of the group comes to them. One "
                            "that already has such a message can still finish it."};
constexpr Cause kUntracked{
    "untracked", v1::Finding::NOTE,
    "Consumers read {topic} in the mode BROADCASTING, so only they know what waits for them.",
    "To see their lag, give the group `--mode broadcast`, and let the consumers use the mode CLUSTERING."};
constexpr Cause kSelectsChannels{"selects_channels", v1::Finding::NOTE,
                                 "Each member gets only its own channels of {topic}. Another consumer helps only if it "
                                 "subscribes to those that wait.",
                                 "`fulmarctl channel list {topic} --group {group} --behind` shows these channels, "
                                 "their subscribers, and the message that each waits for."};
constexpr Cause kMeasuring{
    "measuring", v1::Finding::NOTE,
    "The group {group} has a lag of {messages} in {topic}, and its oldest message has waited {seconds} s. Its trend is "
    "not known yet.",
    "Look again in half a minute. `fulmarctl group deliveries {group}` shows what the consumers have begun."};
constexpr Cause kNewLeader{"new_leader", v1::Finding::NOTE,
                           "Messages of {topic} wait for {group} on {shard}, which has just started or got a new "
                           "leader. The group's consumers may not have noticed that yet.",
                           "Look again in half a minute. Classic consumers need up to {return_time} s."};

// What the shards hold back. Most of it is as it should be, and ends by itself.
constexpr Cause kWaitsForPredecessor{
    "waits_for_predecessor", v1::Finding::NOTE,
    "A new client gets nothing of {topic} until it is clear whether the client before it on its host still lives.",
    "Wait. It goes on when that client calls again, or has been silent for `broker.client.silence`."};
constexpr Cause kWaitsForStart{
    "waits_for_start", v1::Finding::NOTE,
    "The group keeps an order, so it gets nothing of {topic} until the offset service has said where it starts.",
    "Check the offset service with `fulmarctl cluster health`. Without it, the group goes on after {start_time} s."};
constexpr Cause kWaitsForShard{
    "waits_for_shard", v1::Finding::NOTE,
    "{topic} has moved. To keep the order, its new shard delivers nothing until the group has finished the old one.",
    "Let the consumers finish the messages on the old shard. Check that it and the offset service are running."};
constexpr Cause kTooManyOut{
    "too_many_out", v1::Finding::NOTE,
    "The consumers have as many unacknowledged messages as they may, so they get no new ones of {topic}.",
    "Acknowledge messages sooner, or raise `broker.receive.max_in_flight_per_group`. If they have fewer than that, "
    "the shard's memory for waiting work is spent: give the server more memory."};
constexpr Cause kTooManyRetries{
    "too_many_retries", v1::Finding::NOTE,
    "So many messages of {topic} wait for their next attempt that the group gets no new ones. It has spent its part of "
    "the shard's memory for waiting work, or has ten times `broker.receive.max_in_flight_per_group`.",
    "Fix the consumers. Their retries go on, and so do other groups. With more memory, a server lets more wait."};
constexpr Cause kSuspect{
    "suspect", v1::Finding::NOTE,
    "Consumers have vanished more than once with messages of {topic}. These suspects go out in small rounds, which "
    "show whether one of them is the cause.",
    "Wait. Check whether a message makes the consumers crash, or whether they are killed before they have stopped."};
constexpr Cause kKeysAtLimit{
    "keys_at_limit", v1::Finding::NOTE,
    "Messages of {topic} wait, because their keys have as many at work as the group allows. That includes those that "
    "only wait for a thread in a consumer. Other keys go on.",
    "If a consumer holds more messages than it has threads, add threads or consumers. Otherwise, if the services "
    "behind these keys can take more, raise the limit with `fulmarctl group update {group} --max-per-key N`."};
constexpr Cause kClientQuota{"client_quota", v1::Finding::DEGRADED,
                             "The quota of a consumer's user or client slows down the deliveries from {topic}.",
                             "Raise that quota. The consumer's error message says whose it is."};
constexpr Cause kExpectsMembers{
    "expects_members", v1::Finding::NOTE,
    "No known filter takes some messages of {topic}. They wait for members that the shard may not have heard of yet.",
    "Wait. This ends `broker.client.silence` after a change of leader, and {filter_time} s after the topic has got "
    "another shard."};
constexpr Cause kQueueChangesHands{
    "queue_changes_hands", v1::Finding::NOTE,
    "A queue of {topic} is kept for a classic member that does not read it yet, or not any more.",
    "Wait. The member gets it when the other consumers have finished their messages. The lock of a member that is gone "
    "ends within {lock_time} s."};
constexpr Cause kUnreadable{
    "unreadable", v1::Finding::DEGRADED,
    "A message of {topic} cannot be read. It stays in the lag, and is tried again every minute.",
    "Look for `message_unreadable` and `index_entry_unreadable` in the broker's log, and check its disk."};
constexpr Cause kNoChannels{"no_channels", v1::Finding::NOTE,
                            "No member has subscribed to a channel of the lite topic {topic}, so the group gets none "
                            "of its messages. They count as unread, not as lag.",
                            "This is usual while lite consumers are idle or stopped. Other consumers do not subscribe "
                            "to channels, and need `fulmarctl group update {group} --channels all`."};

constexpr Cause kSubscriberVanished{
    "subscriber_vanished", v1::Finding::DEGRADED,
    "Messages wait in channels of {topic} whose subscriber has gone without a word, or has not listed its channels "
    "since a restore or an undelete.",
    "Start a consumer that subscribes to them; `fulmarctl channel list {topic} --group {group} --behind` shows them. "
    "Running clients list their channels every 30 s, but those for C# must be restarted. "
    "If nobody needs them, end these subscriptions with `fulmarctl subscription update {group} {topic} "
    "--from-members`."};

// The reasons that are missing here have older fields of their own, or are of later versions. MEMBER_FULL is the usual
// state of busy consumers, and only explains a verdict on their pace.
struct OfHoldBack {
  v1::Reading::HoldBack reason;
  const Cause& cause;
  bool excuses_pace = false;  // the consumers could not have been faster
};
constexpr OfHoldBack kHoldBacks[] = {{v1::Reading::PREDECESSOR, kWaitsForPredecessor},
                                     {v1::Reading::START, kWaitsForStart},
                                     {v1::Reading::EARLIER_SHARD, kWaitsForShard},
                                     {v1::Reading::TOO_MANY_OUT, kTooManyOut},
                                     {v1::Reading::TOO_MANY_RETRIES, kTooManyRetries},
                                     {v1::Reading::SUSPECT, kSuspect},
                                     {v1::Reading::CLIENT_QUOTA, kClientQuota},
                                     {v1::Reading::MEMBERS_EXPECTED, kExpectsMembers, true},
                                     {v1::Reading::QUEUE_CHANGES_HANDS, kQueueChangesHands},
                                     {v1::Reading::UNREADABLE, kUnreadable},
                                     {v1::Reading::NO_CHANNELS, kNoChannels},
                                     {v1::Reading::SUBSCRIBER_VANISHED, kSubscriberVanished, true},
                                     {v1::Reading::KEYS_AT_LIMIT, kKeysAtLimit}};

bool IsHeldBack(const v1::Reading& reading, v1::Reading::HoldBack reason) {
  return std::ranges::count(reading.held_back(), reason) > 0;
}

std::string Rounded(double value) { return absl::StrFormat("%.*f", value < 10 ? 1 : 0, value); }

bool IsOfRetries(const v1::Reading& reading) { return reading.topic().starts_with(index::kRetryPrefix); }

bool HasOlderThan(const v1::Backlog& backlog, absl::Duration age, absl::Time now) {
  return backlog.has_oldest() && now - v2edge::FromProto(backlog.oldest()) > age;
}

// A failing message explains the lag only if others must wait for it, or if the consumers keep up with the rest.
std::optional<v1::Finding> CauseInFailures(const v1::Reading& reading, absl::Time now) {
  const v1::Backlog& backlog = reading.backlog();
  const v1::Obstacle& obstacle = reading.obstacle();
  if (!reading.has_obstacle() || (obstacle.has_out_since() && obstacle.attempt() == 1)) return std::nullopt;
  const int64_t begun = backlog.in_flight() + backlog.waiting_retry();
  const double on_their_way = backlog.done_rate() * absl::ToDoubleSeconds(kUsualWait);
  const bool is_behind_anyway =
      2 * begun < backlog.lag() && on_their_way > 0 && static_cast<double>(backlog.lag() - begun) > on_their_way;
  if (backlog.waiting_in_order() == 0 && is_behind_anyway) return std::nullopt;
  // A broadcast group has no common readers. In other groups, each attempt may go to another client.
  const Cause& blocked = reading.readers().empty() && !obstacle.client_id().empty() ? kClientBlocked : kBlocked;
  v1::Finding finding =
      FindingOf(backlog.waiting_in_order() > 0 ? blocked : kRetries, {{"topic", reading.topic()},
                                                                      {"client", obstacle.client_id()},
                                                                      {"group", reading.group()},
                                                                      {"shard", obstacle.shard()},
                                                                      {"queue", absl::StrCat(obstacle.queue())},
                                                                      {"offset", absl::StrCat(obstacle.offset())},
                                                                      {"attempt", absl::StrCat(obstacle.attempt())}});
  *finding.mutable_obstacle() = obstacle;
  const bool has_failed_once = obstacle.attempt() == (obstacle.has_out_since() ? 2 : 1);
  const bool rest_moves = backlog.waiting_in_order() == 0 && AreFew(backlog.waiting_retry(), backlog.done_rate());
  if (has_failed_once && (rest_moves || !HasOlderThan(backlog, kUsualWait, now)))
    finding.set_severity(v1::Finding::NOTE);
  return finding;
}

// What classic consumers have handed back waits in the group's retry topic, which does not show the attempts.
v1::Finding CauseInRetryTopic(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now) {
  double done_rate = 0;  // that of the group is unknown if one of these is
  for (const v1::Reading& one : group.readings()) done_rate += one.backlog().done_rate();
  const v1::Reading& origin =
      *std::ranges::max_element(group.readings(), {}, [](const v1::Reading& one) { return one.retries().lag(); });
  v1::Finding finding = FindingOf(kRetries, {{"topic", (origin.has_retries() ? origin : reading).topic()}});
  if (AreFew(reading.backlog().lag(), done_rate) && !HasOlderThan(reading.backlog(), kUsualWait, now))
    finding.set_severity(v1::Finding::NOTE);
  return finding;
}

// A new leader cannot tell consumers that are missing from those that are on their way back. Returns a note that says
// so, or else `cause`.
v1::Finding UnlessLeaderIsNew(const v1::Reading& reading, v1::Finding cause) {
  const auto front = std::ranges::find_if(reading.fronts(), &v1::Front::has_new_leader);
  if (front == reading.fronts().end()) return cause;
  return FindingOf(kNewLeader,
                   {{"group", reading.group()}, {"topic", reading.topic()}, {"shard", front->message().shard()}});
}

bool BlamesPace(const v1::Finding& cause) { return Is(cause, kTooSlow) || Is(cause, kBehind); }

// The time for a shrinking lag comes from the rates that are shown beside it, because the course may reach back to
// another pace. There is none if these rates do not show that the lag shrinks.
std::optional<double> SecondsToCatchUp(const v1::Reading& reading, const Pace& pace, double done_rate) {
  constexpr double kNoise = 0.01;
  const v1::Backlog& backlog = reading.backlog();
  // The topic's rate includes channels that the group does not read.
  const bool are_comparable = backlog.has_in_rate() && backlog.has_done_rate() && !reading.selects_channels();
  const double shrink_rate = static_cast<double>(pace.lag_before - reading.course().lag(0)) / pace.seconds;
  const double gain = done_rate - (are_comparable ? backlog.in_rate() : pace.done_rate - shrink_rate);
  if (gain <= kNoise * done_rate) return std::nullopt;
  return static_cast<double>(backlog.lag()) / gain;
}

// States how the lag has developed, and passes a verdict only on what has lasted and what all shards have reported.
std::optional<v1::Finding> CauseInPace(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now) {
  const v1::Backlog& backlog = reading.backlog();
  if (!HasOlderThan(backlog, kUsualWait / 2, now)) return std::nullopt;
  const absl::Duration wait = now - v2edge::FromProto(backlog.oldest());
  const Pace pace = PaceOf(group.incomplete() ? v1::Course::default_instance() : reading.course(), wait);
  // The sum of the rates is unknown for a moment whenever the consumers turn to a shard that they have left alone.
  const double done_rate = backlog.has_done_rate() ? backlog.done_rate() : pace.done_rate;
  const bool gets_more = !reading.selects_channels() && backlog.in_rate() > done_rate;
  Arguments seen{{"group", reading.group()},
                 {"topic", reading.topic()},
                 {"messages", absl::StrCat(backlog.lag())},
                 {"in_rate", Rounded(backlog.in_rate())},
                 {"done_rate", Rounded(done_rate)}};
  if (!pace.is_behind) return pace.grows && gets_more ? std::optional(FindingOf(kFallingBehind, seen)) : std::nullopt;
  if (MayTimeOut(reading, reading.obstacle(), now)) return std::nullopt;
  const bool finishes_nothing = backlog.has_done_rate() && backlog.done_rate() == 0;
  if (finishes_nothing && reading.fronts().empty() && !group.incomplete()) return FindingOfStall(reading);
  const bool has_shrunk = pace.trend == Pace::Trend::kShrinks;
  if (const std::optional<double> seconds = has_shrunk ? SecondsToCatchUp(reading, pace, done_rate) : std::nullopt) {
    seen["seconds"] = Rounded(*seconds);
    return FindingOf(kCatchingUp, seen);
  }
  if (pace.trend == Pace::Trend::kUnknown || has_shrunk) {
    seen["seconds"] = absl::StrCat(absl::ToInt64Seconds(wait));
    if (std::ranges::count(reading.fronts(), v1::Front::UNREAD, &v1::Front::kind) == 0)
      return FindingOf(kMeasuring, seen);
    return UnlessLeaderIsNew(reading, FindingOf(kMeasuring, seen));
  }
  seen["before"] = absl::StrCat(pace.lag_before);
  seen["seconds"] = Rounded(pace.seconds);
  return FindingOf(pace.trend == Pace::Trend::kGrows && gets_more ? kTooSlow : kBehind, seen);
}

// What the consumers of one topic show.
struct Signs {
  const v1::GroupFigures& group;
  const v1::Reading& reading;
  absl::Time now;
  std::optional<v1::Finding> unread, pace;
};
using Verdict = std::optional<v1::Finding>;

// The first rule that finds a cause is the answer.
constexpr Verdict (*kRanking[])(const Signs&) = {
    // Nobody asks for messages, so a failed one does not come either.
    [](const Signs& signs) { return signs.reading.backlog().done_rate() == 0 ? signs.unread : std::nullopt; },
    // A message fails. If that is only worth a note, a slow pace matters more.
    [](const Signs& signs) {
      const Verdict cause = CauseInFailures(signs.reading, signs.now);
      const bool hides_pace = cause && cause->severity() == v1::Finding::NOTE && signs.pace && BlamesPace(*signs.pace);
      return hides_pace ? std::nullopt : cause;
    },
    // Messages that were handed back wait for their time.
    [](const Signs& signs) {
      const bool wait = signs.reading.backlog().waiting_retry() > 0 && IsOfRetries(signs.reading);
      return wait ? Verdict(CauseInRetryTopic(signs.group, signs.reading, signs.now)) : std::nullopt;
    },
    // The quota holds the group back, which it does not if the group keeps up just below it.
    [](const Signs& signs) {
      const bool holds =
          signs.reading.throttled() && (signs.pace || IsHeldBack(signs.reading, v1::Reading::GROUP_QUOTA));
      return holds ? Verdict(FindingOf(kQuota, {{"topic", signs.reading.topic()}})) : std::nullopt;
    },
    // Nobody reads some of the queues.
    [](const Signs& signs) { return signs.unread; },
    // The consumers are too slow, or catch up.
    [](const Signs& signs) { return signs.pace; },
};

Verdict CauseIn(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now) {
  if (reading.backlog().lag() == 0) return std::nullopt;
  // While a shard does not answer, consumers may be waiting for it, and that is no fault of theirs.
  const Signs signs{group, reading, now, group.incomplete() ? std::nullopt : NothingIsRead(reading, now),
                    CauseInPace(group, reading, now)};
  for (const auto rule : kRanking) {
    if (Verdict cause = rule(signs)) return cause;
  }
  return std::nullopt;
}

void AddNumberOfSuspects(const v1::Reading& reading, v1::Finding& cause) {
  if (reading.suspects() == 0) return;  // Brokers up to 0.4.0 do not count them.
  (*cause.mutable_arguments())["suspects"] = absl::StrCat(reading.suspects());
  absl::StrAppend(cause.mutable_text(), " Suspects that are left: ", reading.suspects(), ".");
  if (!reading.has_suspect_seconds()) return;
  (*cause.mutable_arguments())["suspect_seconds"] = absl::StrCat(reading.suspect_seconds());
  absl::StrAppend(cause.mutable_text(), " Without another crash, they need about ", reading.suspect_seconds(), " s.");
}

std::vector<v1::Finding> CausesInShards(const v1::Reading& reading) {
  std::vector<v1::Finding> causes;
  for (const OfHoldBack& row : kHoldBacks) {
    const bool is_of_suspects = row.reason == v1::Reading::SUSPECT;
    const bool applies = IsHeldBack(reading, row.reason) || (is_of_suspects && reading.suspects() > 0);
    const bool matters = reading.backlog().lag() > 0 || row.reason == v1::Reading::NO_CHANNELS;
    const bool is_said_better = row.reason == v1::Reading::MEMBERS_EXPECTED && reading.filters_differ();
    if (!applies || !matters || is_said_better) continue;
    causes.push_back(FindingOf(row.cause, {{"group", reading.group()}, {"topic", reading.topic()}}));
    if (is_of_suspects) AddNumberOfSuspects(reading, causes.back());
  }
  return causes;
}

bool WaitsForSubscriber(const v1::Reading& reading, absl::Time now) {
  const v1::Backlog& backlog = reading.backlog();
  return reading.has_no_member() && backlog.has_done_rate() && backlog.done_rate() == 0 && backlog.in_flight() == 0 &&
         (HasOlderThan(backlog, kUsualWait, now) || HasOlderThan(reading.retries(), kUsualWait, now));
}

bool IsUnjudged(const v1::Finding& cause) { return Is(cause, kMeasuring) || Is(cause, kNewLeader); }
bool IsAboutPace(const v1::Finding& cause) {
  return BlamesPace(cause) || Is(cause, kCatchingUp) || Is(cause, kFallingBehind) || Is(cause, kMeasuring);
}
bool SaysNothingIsRead(const v1::Finding& cause) { return Is(cause, kStalled) || Is(cause, kQueueUnread); }

// To a shard, consumers that are refused seem to be absent or to hang.
bool MayComeFromRefusal(const v1::Finding& cause) {
  return Is(cause, kNoConsumers) || Is(cause, kNotSubscribed) || Is(cause, kRetriesUnread) || IsUnjudged(cause) ||
         SaysNothingIsRead(cause) || NamesStuckMember(cause);
}

// A cause that names members is explained only by the refusal of one of them.
bool ComesFrom(const v1::Finding& cause, const v1::Finding& refusal) {
  const std::string_view topic = ArgumentOf(cause, "topic"), refused_topic = ArgumentOf(refusal, "topic");
  if (!MayComeFromRefusal(cause) || (!topic.empty() && !refused_topic.empty() && topic != refused_topic)) return false;
  const std::string_view caller = ArgumentOf(refusal, "client");  // "id (user, address)"
  for (const char* const argument : {"client", "last_reader", "readers"}) {
    const std::vector<std::string> named = absl::StrSplit(ArgumentOf(cause, argument), ", ", absl::SkipEmpty());
    if (!named.empty()) return std::ranges::count(named, caller.substr(0, caller.rfind(" ("))) > 0;
  }
  return true;
}

// Consumers are to blame only for messages that they could have got.
std::vector<v1::Finding> CausesInTopic(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now) {
  std::vector<v1::Finding> held_back = CausesInShards(reading);
  const auto excuses_pace = [&](const OfHoldBack& row) { return row.excuses_pace && IsHeldBack(reading, row.reason); };
  const bool has_mostly_suspects = 2 * reading.suspects() > reading.backlog().lag();
  std::vector<v1::Finding> causes = StuckMembers(group, reading, now);
  if (std::optional<v1::Finding> cause = causes.empty() ? CauseIn(group, reading, now) : std::nullopt) {
    const bool is_behind = BlamesPace(*cause) || (Is(*cause, kMeasuring) && reading.backlog().has_done_rate());
    if ((SaysNothingIsRead(*cause) || is_behind) && reading.filters_differ()) {
      causes.push_back(FindingOf(kWaitsForMember, {{"group", reading.group()}, {"topic", reading.topic()}}));
    } else if (SaysNothingIsRead(*cause) && !held_back.empty()) {
      held_back.front().set_severity(cause->severity());
    } else if (Is(*cause, kCatchingUp) && has_mostly_suspects) {
      // Suspects do not go at an even pace, so only their own cause knows the time.
    } else if (!BlamesPace(*cause) || std::ranges::none_of(kHoldBacks, excuses_pace)) {
      if (IsAboutPace(*cause) && !group.incomplete() && !has_mostly_suspects) AddLimitOfPace(reading, *cause);
      causes.push_back(*std::move(cause));
    }
  }
  if (reading.selects_channels() && !causes.empty())
    causes.push_back(FindingOf(kSelectsChannels, {{"group", reading.group()}, {"topic", reading.topic()}}));
  std::ranges::move(held_back, std::back_inserter(causes));
  return causes;
}

// The retry topic has a cause of its own, which says less than that of the member that fills it.
void DropExplainedRetries(std::vector<v1::Finding>& causes) {
  std::set<std::string> topics;
  for (const v1::Finding& cause : causes) {
    if (Is(cause, kMemberFails)) topics.emplace(ArgumentOf(cause, "topic"));
  }
  std::erase_if(causes, [&topics](const v1::Finding& cause) {
    return Is(cause, kRetries) && topics.contains(std::string(ArgumentOf(cause, "topic")));
  });
}

std::vector<v1::Finding> CausesOfWaiting(const v1::GroupFigures& group, absl::Time now) {
  if (group.suspended()) return {FindingOf(kSuspended, {{"group", group.name()}})};
  if (group.backlog().lag() > 0 && group.consumers() == 0) {
    if (group.incomplete()) return {};  // they may be at a shard that does not answer
    v1::Finding absent = FindingOf(kNoConsumers, {{"group", group.name()}});
    if (admin::IsArchiveGroup(group.name())) {
      absent.set_severity(v1::Finding::NOTE);  // it may run on a schedule
    } else {
      for (const v1::Reading& reading : group.readings()) absent = UnlessLeaderIsNew(reading, std::move(absent));
    }
    return {absent};
  }
  std::vector<v1::Finding> causes;
  int64_t unwanted_retries = 0;
  for (const v1::Reading& reading : group.readings()) {
    if (!WaitsForSubscriber(reading, now) || IsOfRetries(reading)) continue;
    const Cause& unused =
        std::ranges::count(group.untracked_topics(), reading.topic()) > 0 ? kPositionLeftOver : kNotSubscribed;
    causes.push_back(
        UnlessLeaderIsNew(reading, FindingOf(unused, {{"group", group.name()}, {"topic", reading.topic()}})));
    unwanted_retries += reading.retries().lag();
  }
  for (const v1::Reading& reading : group.readings()) {
    if (IsOfRetries(reading) && reading.backlog().lag() <= unwanted_retries) continue;
    if (!WaitsForSubscriber(reading, now)) {
      std::ranges::move(CausesInTopic(group, reading, now), std::back_inserter(causes));
    } else if (IsOfRetries(reading)) {
      causes.push_back(UnlessLeaderIsNew(reading, FindingOf(kRetriesUnread, {{"topic", reading.topic()}})));
    }
  }
  DropExplainedRetries(causes);
  return causes;
}

}  // namespace

std::optional<v1::Finding> FirstUnjudged(const google::protobuf::RepeatedPtrField<v1::GroupFigures>& groups) {
  for (const v1::GroupFigures& group : groups) {
    const auto unjudged = std::ranges::find_if(group.causes(), IsUnjudged);
    if (unjudged == group.causes().end()) continue;
    v1::Finding doubt = *unjudged;
    doubt.set_of_messages(true);
    return doubt;
  }
  return std::nullopt;
}

std::vector<v1::Finding> CausesOfLag(const v1::GroupFigures& group, absl::Time now) {
  std::vector<v1::Finding> causes = CausesOfWaiting(group, now);
  // What only another member takes may wait however fast the rest goes.
  if (!group.differences().empty())
    std::erase_if(causes, [](const v1::Finding& cause) { return Is(cause, kCatchingUp); });
  for (const std::string& difference : group.differences())
    causes.push_back(FindingOf(kMembersDiffer, {{"detail", difference}}));
  for (const v1::Reading& reading : group.readings()) {
    if (reading.has_expired()) causes.push_back(FindingOf(kHasExpired, {{"topic", reading.topic()}}));
  }
  for (const std::string& topic : group.untracked_topics()) causes.push_back(FindingOf(kUntracked, {{"topic", topic}}));
  for (const v1::Loss& loss : group.losses()) {
    if (std::optional<v1::Finding> cause = FindingOfLoss(loss, now)) causes.push_back(*std::move(cause));
  }
  std::ranges::stable_sort(causes, IsWorse);
  return causes;
}

bool IsTroubled(const v1::GroupFigures& group) {
  return !group.causes().empty() && group.causes(0).severity() != v1::Finding::NOTE;
}

bool MayBeRefused(const v1::GroupFigures& group) {
  return !group.incomplete() && (group.consumers() == 0 || std::ranges::any_of(group.causes(), MayComeFromRefusal));
}

void ExplainByRefusals(const std::vector<v1::Finding>& refusals, v1::GroupFigures& group) {
  Findings causes;
  for (const v1::Finding& refusal : refusals) {
    if (ArgumentOf(refusal, "group") != group.name()) continue;
    *causes.Add() = refusal;
    causes.rbegin()->set_of_messages(false);
  }
  if (causes.empty()) return;
  const Findings own_refusals = causes;
  for (const v1::Finding& cause : group.causes()) {
    const auto explains_it = [&cause](const v1::Finding& refusal) { return ComesFrom(cause, refusal); };
    if (std::ranges::none_of(own_refusals, explains_it)) *causes.Add() = cause;
  }
  group.mutable_causes()->Swap(&causes);
}

}  // namespace fulmar::insight
