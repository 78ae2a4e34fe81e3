#include "services/insight/stuck_causes.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

constexpr size_t kMostStuckMembers = 3;
// A member that is slow, and not stuck, finishes some message within this time.
constexpr absl::Duration kLongestMessage = absl::Seconds(30);
// Classic members divide their queues anew every 20 seconds, and pause for ten after a skip or a reset.
constexpr absl::Duration kLongestHandOver = absl::Seconds(25);

constexpr Cause kUnacknowledged{
    "unacknowledged", v1::Finding::DEGRADED,
    "The client {client} has had a message of {topic} for {seconds} s without acknowledging it, and holds {messages} "
    "in all.",
    "It may hang, or need that long; a push consumer can keep a message for three hours. If it hangs, take its "
    "messages back with `fulmarctl group deliver-now {group} --client={client}`, and restart it."};
constexpr Cause kLeftBehind{"left_behind", v1::Finding::DEGRADED,
                            "A consumer has had a message of {topic} for {seconds} s without acknowledging it. It has "
                            "ended or lost its connection, or got the message from an earlier leader.",
                            "The message comes again when its invisible time ends, or at once with "
                            "`fulmarctl group deliver-now {group} --topic {topic} --held`."};
constexpr Cause kQueueStuck{
    "queue_stuck", v1::Finding::DEGRADED,
    "The client {client} has reported no progress from offset {offset} in queue {queue} of {topic} on {shard} for "
    "{seconds} s. Messages that it has not reported as done there: {messages}.",
    "The client may need that long, or wait {lock_time} s for a lock after a change of members. If it hangs, restart "
    "it, "
    "whether you skip the message or not. A pull consumer may "
    "have finished this message, and hang on another. If a listener keeps failing the message, fix it, or end the "
    "message with `fulmarctl group skip {group} --topic {topic} --shard {shard} --queue {queue} --offset {offset} "
    "--client={client}`. With `--dead-letter`, it is kept."};
constexpr Cause kStuckAfterSkip{
    "stuck_after_skip", v1::Finding::DEGRADED,
    "The client {client} has finished nothing in queue {queue} of {topic} on {shard} since a message was skipped there "
    "{seconds} s ago. Unfinished messages in that queue: {messages}.",
    "Look at the client's log. If its listener still hangs on the skipped message, restart the client. If it fails "
    "the next message too, fix it or skip that one, which `fulmarctl group deliveries {group} --topic {topic}` lists."};

// Where nothing is finished, a front has changed only because its message was skipped or taken away.
absl::Duration StandingOf(const v1::Reading& reading, const v1::Front& front, absl::Time now) {
  const bool finishes_nothing = reading.backlog().has_done_rate() && reading.backlog().done_rate() == 0;
  const v1::Obstacle& message = front.message();
  const absl::Time since = v2edge::FromProto(front.since());
  if (!finishes_nothing || !message.has_out_since()) return now - since;
  return now - std::min(since, v2edge::FromProto(message.out_since()));
}

// The longest standing first.
std::vector<const v1::Front*> StandingFronts(const v1::Reading& reading, absl::Time now) {
  std::vector<const v1::Front*> fronts;
  for (const v1::Front& front : reading.fronts()) {
    if (StandingOf(reading, front, now) > kUsualWait) fronts.push_back(&front);
  }
  std::ranges::stable_sort(fronts, std::greater<>(),
                           [&](const v1::Front* one) { return StandingOf(reading, *one, now); });
  return fronts;
}

int64_t BatchAt(const v1::Front& front) {
  constexpr int64_t kUsualBatch = 32;
  return front.has_queued() ? std::min(front.messages(), kUsualBatch) : 0;
}

// A member that is behind takes its queues, shards and topics in turn, a batch of each. So one of its fronts may stand
// for as long as it needs for the others, provided that it is seen to work through a backlog.
class Turns {
 public:
  Turns(const v1::GroupFigures& group, absl::Time now)
      : pace_(group.backlog().done_rate() / std::max(1, group.consumers())) {
    for (const v1::Reading& reading : group.readings()) {
      for (const v1::Front& front : reading.fronts()) {
        if (front.message().client_id().empty()) continue;
        Member& member = members_[front.message().client_id()];
        member.batches += BatchAt(front);
        if (front.has_queued() && StandingOf(reading, front, now) <= kLongestMessage) member.works = true;
      }
    }
  }

  absl::Duration LongestStandOf(const v1::Front& front) const {
    if (front.message().offset() == kAfterSkip) return kLongestHandOver;
    const auto member = members_.find(front.message().client_id());
    if (pace_ == 0 || member == members_.end() || !member->second.works) return kUsualWait;
    const int64_t others = member->second.batches - BatchAt(front);
    return (front.has_queued() ? kLongestMessage : kUsualWait) + absl::Seconds(2 * static_cast<double>(others) / pace_);
  }

 private:
  struct Member {
    int64_t batches = 0;
    bool works = false;
  };

  const double pace_;
  std::map<std::string_view, Member> members_;  // by client
};

v1::Finding FindingAt(const Cause& cause, const v1::Reading& reading, const v1::Front& front, absl::Time now) {
  const v1::Obstacle& message = front.message();
  const absl::Duration time =
      message.has_out_since() ? now - v2edge::FromProto(message.out_since()) : StandingOf(reading, front, now);
  v1::Finding finding = FindingOf(cause, {{"group", reading.group()},
                                          {"topic", reading.topic()},
                                          {"shard", message.shard()},
                                          {"queue", absl::StrCat(message.queue())},
                                          {"offset", absl::StrCat(message.offset())},
                                          {"client", message.client_id()},
                                          {"messages", absl::StrCat(front.messages())},
                                          {"seconds", absl::StrCat(absl::ToInt64Seconds(time))}});
  if (message.offset() != kAfterSkip) *finding.mutable_obstacle() = message;
  return finding;
}

// Adds a sentence about clients, if they are known. "{}" stands for their names.
v1::Finding Naming(v1::Finding finding, const char* argument, const std::string& names, std::string_view sentence) {
  if (names.empty()) return finding;
  (*finding.mutable_arguments())[argument] = names;
  finding.mutable_text()->append(absl::StrReplaceAll(sentence, {{"{}", names}}));
  return finding;
}

// Returns the front with all that its client holds, in every topic and on every shard.
v1::Front WithAllHeld(const v1::GroupFigures& group, v1::Front front) {
  if (front.kind() != v1::Front::HELD) return front;
  front.set_messages(0);
  for (const v1::Reading& reading : group.readings()) {
    for (const v1::Front& one : reading.fronts()) {
      if (one.kind() == v1::Front::HELD && one.message().client_id() == front.message().client_id())
        front.set_messages(front.messages() + one.messages());
    }
  }
  return front;
}

// Receivers that are behind take the shards in turn. Those that keep up elsewhere have no reason to leave one out.
bool ReceiversAreBusyElsewhere(const v1::Reading& reading, const std::vector<const v1::Front*>& standing,
                               absl::Time now) {
  const v1::Backlog& backlog = reading.backlog();
  if (backlog.done_rate() == 0) return backlog.in_flight() > 0;  // they have just begun, or are named as stuck
  const auto is_in_long_batch = [now](const v1::Front& front) {
    return front.kind() == v1::Front::HELD && front.message().has_out_since() &&
           now - v2edge::FromProto(front.message().out_since()) > kUsualWait / 2;
  };
  if (std::ranges::any_of(reading.fronts(), is_in_long_batch)) return true;
  int64_t elsewhere = backlog.lag();
  for (const v1::Front* const front : standing) {
    if (front->stands_for_shard()) elsewhere -= front->messages();
  }
  return static_cast<double>(elsewhere) > backlog.done_rate() * absl::ToDoubleSeconds(kUsualWait / 2);
}

v1::Finding FindingOfFailures(const v1::Reading& reading, const v1::FailingMember& member, absl::Time now) {
  const absl::Duration time = now - v2edge::FromProto(member.since());
  return FindingOf(kMemberFails, {{"topic", reading.topic()},
                                  {"shard", member.shard()},
                                  {"client", member.client_id()},
                                  {"messages", absl::StrCat(member.messages())},
                                  {"seconds", absl::StrCat(absl::ToInt64Seconds(time))}});
}

const Cause& CauseAt(const v1::Front& front) {
  if (front.kind() == v1::Front::FETCHED) return front.message().offset() == kAfterSkip ? kStuckAfterSkip : kQueueStuck;
  return front.message().client_id().empty() ? kLeftBehind : kUnacknowledged;
}

}  // namespace

const Cause kMemberFails{
    "member_fails", v1::Finding::DEGRADED,
    "The client {client} has failed every new message of {topic} on {shard} for {seconds} s, or has not acknowledged "
    "it in time: {messages} in a row.",
    "Look for errors in that client's log. If the other members work, stop it, and they take over. If they fail too, "
    "check the messages and the services that all of them need."};

const Cause kQueueUnread{
    "queue_unread", v1::Finding::DEGRADED,
    "No member has read queue {queue} of {topic} on {shard} for {seconds} s. Messages that wait there: {messages}.",
    "Classic members divide all queues among all members, so each must subscribe to the same topics. If they do, check "
    "that they reach that shard, and restart one that hangs. A lock that a member has left behind ends within "
    "{lock_time} s."};

const Cause kStalled{
    "stalled", v1::Finding::DEGRADED, "Consumers are connected, but they finish no messages of {topic}.",
    "Check that they still subscribe to this topic, and that they do not hang. After a member has "
    "joined or left, ordered classic consumers may just be waiting for a lock, for about {lock_time} s."};

bool AreFew(int64_t messages, double done_rate) {
  return done_rate > 0 &&
         static_cast<double>(messages) <= 1 + std::ceil(done_rate * absl::ToDoubleSeconds(kUsualWait) / 10);
}

bool MayTimeOut(const v1::Reading& reading, const v1::Obstacle& message, absl::Time now) {
  constexpr absl::Duration kUsualTimeOut = absl::Minutes(1);
  return message.attempt() == 1 && message.has_out_since() &&
         now - v2edge::FromProto(message.out_since()) <= kUsualTimeOut &&
         AreFew(reading.backlog().lag(), reading.backlog().done_rate());
}

std::vector<v1::Finding> StuckMembers(const v1::GroupFigures& group, const v1::Reading& reading, absl::Time now) {
  const std::vector<const v1::Front*> standing = StandingFronts(reading, now);
  if (standing.empty() && reading.failing().empty()) return {};
  const Turns turns(group, now);
  std::vector<v1::Finding> causes;
  std::set<std::string_view> named;
  for (const v1::Front* const front : standing) {
    if (front->kind() != v1::Front::HELD && front->kind() != v1::Front::FETCHED) continue;
    const std::string& client = front->message().client_id();
    if (StandingOf(reading, *front, now) <= turns.LongestStandOf(*front) || !named.insert(client).second) continue;
    causes.push_back(FindingAt(CauseAt(*front), reading, WithAllHeld(group, *front), now));
    const bool was_stuck_before = front->since().seconds() < front->message().out_since().seconds();
    if (!was_stuck_before && MayTimeOut(reading, front->message(), now)) causes.back().set_severity(v1::Finding::NOTE);
    if (causes.size() == kMostStuckMembers) break;
  }
  for (const v1::FailingMember& member : reading.failing()) {
    if (causes.size() < kMostStuckMembers && named.insert(member.client_id()).second)
      causes.push_back(FindingOfFailures(reading, member, now));
  }
  return causes;
}

bool NamesStuckMember(const v1::Finding& cause) {
  return Is(cause, kUnacknowledged) || Is(cause, kQueueStuck) || Is(cause, kStuckAfterSkip);
}

std::optional<v1::Finding> NothingIsRead(const v1::Reading& reading, absl::Time now) {
  const v1::Backlog& backlog = reading.backlog();
  if (!backlog.has_done_rate()) return std::nullopt;
  const std::vector<const v1::Front*> standing = StandingFronts(reading, now);
  const bool takes_turns = ReceiversAreBusyElsewhere(reading, standing, now);
  for (const v1::Front* const front : standing) {
    if (front->kind() != v1::Front::UNREAD || (front->stands_for_shard() && takes_turns)) continue;
    if (front->has_new_leader() || StandingOf(reading, *front, now) <= kLongestHandOver) continue;
    if (backlog.done_rate() == 0) return FindingOfStall(reading);
    return Naming(FindingAt(kQueueUnread, reading, *front, now), "last_reader", front->last_reader(),
                  " The client {} has read it last, and is still connected.");
  }
  return std::nullopt;
}

v1::Finding FindingOfStall(const v1::Reading& reading) {
  constexpr int kMostNamed = 3;
  const auto& readers = reading.readers();
  std::string names = absl::StrJoin(readers.begin(), readers.begin() + std::min(readers.size(), kMostNamed), ", ");
  if (readers.size() > kMostNamed) names += ", ...";
  return Naming(FindingOf(kStalled, {{"topic", reading.topic()}}), "readers", names,
                " The consumers of this topic: {}.");
}

}  // namespace fulmar::insight
