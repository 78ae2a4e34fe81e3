#include "services/broker/delivery/topic_moves.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/api/inspector.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/delivery/retry_finder.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

using index::ClosedShard;
using What = index::HolderReport::What;

constexpr absl::Duration kAskAgain = absl::Milliseconds(200);
// Held messages have no order by topic. Timers are counted in steps of this size. While more half messages wait than can be read at once, all topics stay.
constexpr int64_t kMostHeld = 2000;

// `are_all`: otherwise an unknown number of others belong to them.
std::string FirstFew(std::vector<std::string> items, bool are_all = true) {
  constexpr size_t kNamed = 5;
  const size_t others = items.size() - std::min(kNamed, items.size());
  items.resize(items.size() - others);
  if (!are_all && !items.empty()) return absl::StrCat(absl::StrJoin(items, ", "), " and others");
  return absl::StrCat(absl::StrJoin(items, ", "), others == 0 ? "" : absl::StrCat(" and ", others, " more"));
}

std::string MomentText(absl::Time time) { return absl::FormatTime(absl::RFC3339_sec, time, absl::UTCTimeZone()); }

// The log's copy of a topic that has left says that each queue ends one message later than it does. So the next message would void the mark.
std::vector<int64_t> EndsAfterLeaving(const Topic& topic) {
  std::vector<int64_t> ends;
  for (const Queue* const queue : topic.queues) ends.push_back(queue->counters.next + 1);
  return ends;
}

// Returns the shard's own definition, which is not closed yet, on the shards of the authority's and closed here.
index::TopicDefinition PlacedLike(const index::TopicDefinition& of_authority, const index::TopicDefinition& own, const std::string& shard) {
  index::TopicDefinition placed = own;
  placed.shards = of_authority.shards;
  placed.closed = of_authority.closed;
  placed.closed.push_back({.shard = shard, .ends = {}});
  placed.queues = std::max(own.queues, of_authority.queues);  // Routes name the authority's queues.
  return placed;
}

}  // namespace

absl::Status CheckTakes(const Topic& topic, std::string_view shard, bool has_group) {
  const index::TopicDefinition& definition = topic.definition;
  if (definition.closed.empty()) return absl::OkStatus();
  const ClosedShard* const own = index::FindClosed(definition, shard);
  if (own != nullptr && (topic.closing || !own->ends.empty())) {
    return errors::HaNotAvailable(absl::StrCat("topic '", definition.name, "' has left shard '", shard, "': ", absl::StrJoin(definition.shards, ", "), " take its messages"));
  }
  if (!has_group) return absl::OkStatus();
  if (const std::string home = index::HomeOf(definition, 0); home != shard) {
    return errors::HaNotAvailable(absl::StrCat("topic '", definition.name, "' moves: its message groups are on shard '", home, "' still"));
  }
  return absl::OkStatus();
}

void TopicMoves::Start() {
  for (const auto& [name, topic] : context_.state.topics()) Watch(*topic);
}

void TopicMoves::Stop() {
  leaving_.clear();
  differing_.clear();
  timers_counted_ = false;
  held_at_ = {-1};
  look_from_ = 0;
  groups_.Stop();
  new_queues_.Stop();
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
}

void TopicMoves::OnTopics(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr) continue;
    if (index::FindClosed(topic->definition, context_.options.name) == nullptr) {
      topic->closing = false;
      topic->ends.clear();
    }
    // Each copy in the log clears this, also one that only repeats the last.
    if (Differing(*topic) != nullptr) topic->left = HasLeft(*topic);
    Watch(*topic);
    // Those who wait for the shards before this one.
    if (index::HasMessageGroups(topic->definition.type)) consumers_.ForEachWithWaiting(topic->definition.topic_id, [this](Subscription& subscription) { wake_(subscription); });
  }
}

void TopicMoves::Watch(const Topic& topic) {
  new_queues_.Watch(topic);
  if (index::FindClosed(topic.definition, context_.options.name) == nullptr && Differing(topic) == nullptr) return;
  leaving_.try_emplace(topic.definition.topic_id, Leaving{.next = context_.env.clock.Steady() + context_.options.route_lifetime, .told = {}});
  LookAfter(kInAMoment);
}

void TopicMoves::LookAfter(absl::Duration pause) {
  if (timer_ != 0) context_.env.shard.Cancel(timer_);
  timer_ = context_.After(pause, [this] {
    timer_ = 0;
    Look();
  });
}

void TopicMoves::Look() {
  groups_.Doubt();
  if (look_from_ == 0) {
    absl::erase_if(differing_, [this](const auto& one) { return context_.state.FindTopic(one.first) == nullptr; });
    timers_counted_ = context_.state.held().CountMoreTimers(kMostHeld);
    next_look_ = timers_counted_ ? kLookPeriod : kInAMoment;
  }
  const common::SliceBudget budget;
  for (auto it = leaving_.lower_bound(std::exchange(look_from_, 0)); it != leaving_.end();) {
    if (budget.spent()) {
      look_from_ = it->first;
      return LookAfter(absl::ZeroDuration());
    }
    common::CountVisits(common::kVisitsPerLookUp);
    Topic* const topic = context_.state.FindTopic(it->first);
    std::optional<absl::Duration> pause;
    if (topic != nullptr && !topic->left && !topic->deleting) {
      if (const index::TopicDefinition* const other = Differing(*topic)) pause = Reconcile(*topic, *other, it->second);
      const ClosedShard* const own = pause ? nullptr : index::FindClosed(topic->definition, context_.options.name);
      if (own != nullptr) pause = Step(*topic, *own, it->second);
    }
    next_look_ = std::min(next_look_, pause.value_or(next_look_));
    it = pause ? std::next(it) : leaving_.erase(it);
  }
  if (!leaving_.empty()) LookAfter(next_look_);
}

absl::Duration TopicMoves::Step(Topic& topic, const ClosedShard& own, Leaving& leaving) {
  if (leaving.asking) return kInAMoment;
  // Routes still send producers here.
  if (own.ends.empty() && topic.definition.earlier) leaving.next = context_.env.clock.Steady() + context_.options.route_lifetime + kLookPeriod;
  const absl::Duration left = leaving.next - context_.env.clock.Steady();
  if (own.ends.empty()) return left > absl::ZeroDuration() ? std::min(left, kLookPeriod) : Close(topic, leaving);
  // The authority may have only this shard's outdated definition so far. A report would make that newer than those of the others.
  if (left > absl::ZeroDuration() && own.ends == EndsAfterLeaving(topic)) return left;
  KeepProgress(topic, leaving);
  if (!leaving.reported) {
    Report(topic, What::kClosed, leaving);
  } else if (left <= absl::ZeroDuration() && Wanted(topic, 1).empty()) {
    leaving.next = context_.env.clock.Steady() + context_.options.route_lifetime;
    leaving.offered = true;
    Report(topic, topic.messages() == 0 ? What::kLeaves : What::kConsumed, leaving);
  }
  return kLookPeriod;
}

// No send is taken from here on. Once those that were taken are in the log, and this replica would not know it otherwise, the next leader takes none
// either: then the authority may give the message groups to another shard.
absl::Duration TopicMoves::Close(Topic& topic, Leaving& leaving) {
  topic.closing = true;
  std::vector<int64_t> ends;
  for (const Queue* const queue : topic.queues) {
    if (queue->projected != queue->counters.next) return kInAMoment;
    ends.push_back(queue->counters.next);
  }
  topic.ends = std::move(ends);
  leaving.asking = true;
  definitions_.LogEnds(topic, [this, topic_id = topic.definition.topic_id](const absl::Status&) {
    if (const auto it = leaving_.find(topic_id); it != leaving_.end()) it->second.asking = false;
  });
  return kInAMoment;
}

void TopicMoves::Report(const Topic& topic, What what, Leaving& leaving) {
  index::HolderReport report{.shard = context_.options.name, .topic_id = topic.definition.topic_id, .what = what, .ends = {}};
  if (what == What::kClosed) report.ends = index::FindClosed(topic.definition, context_.options.name)->ends;
  // A log that was restored has less, and ordered groups would wait for the rest at the next shard.
  for (size_t i = 0; i < std::min(report.ends.size(), topic.queues.size()); ++i) report.ends[i] = std::min(report.ends[i], topic.queues[i]->counters.next);
  if (what == What::kHolds) {
    for (const Queue* const queue : topic.queues) report.ends.push_back(queue->counters.next);
  }
  leaving.asking = true;
  context_.env.definitions.ReportHolder(std::move(report), context_.OnShard<absl::StatusOr<index::TopicDefinition>>(
                                                               [this, topic_id = topic.definition.topic_id, what, name = topic.definition.name](const absl::StatusOr<index::TopicDefinition>& answer) {
    const auto it = leaving_.find(topic_id);
    if (it == leaving_.end()) return;
    it->second.asking = false;
    if (!answer.ok()) return;
    it->second.reported = true;
    Topic* const still = context_.state.FindTopic(topic_id);
    const bool held = index::IsHeldBy(*answer, context_.options.name);
    if (held && what != What::kClosed) it->second.offered = false;
    if (still != nullptr && !still->deleting) {
      const index::TopicDefinition* const other = Differing(*still);
      if (other == nullptr ? !held : other->version < answer->version) definitions_.Hear(*answer);
    }
    if (what == What::kHolds || (held && what != What::kClosed)) return;
    if (const std::string absent = still != nullptr && what == What::kConsumed ? AbsentGroups(*still) : ""; !absent.empty()) {
      FULMAR_LOG(kWarn, "topic_left_before_groups_came", {{"shard", context_.options.name}, {"topic", name}, {"messages", still->messages()}, {"groups", absent}});
    }
    FULMAR_LOG(kInfo, what == What::kClosed ? "topic_closed_here" : "topic_left", {{"shard", context_.options.name}, {"topic", name}});
  }));
}

// The shard that comes after this one asks the offset service how far the groups are here. What moved them there by itself (retention) need not have
// been written.
void TopicMoves::KeepProgress(const Topic& topic, Leaving& leaving) {
  consumers_.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& subscription) {
    const bool done = std::all_of(subscription.queues().begin(), subscription.queues().end(), [](const auto& queue) { return queue->progress.Lag(queue->queue.counters.next) == 0; });
    if (!done || !leaving.told.insert(subscription.id).second) return;
    for (const auto& queue : consumers_.AllQueuesOf(subscription)) changes_.ChangedInBackground(*queue);
  });
}

// ---- where the authority differs

bool TopicMoves::Compare(Topic& topic, const index::TopicDefinition& of_authority) {
  const std::string& self = context_.options.name;
  const index::TopicDefinition& own = topic.definition;
  const bool is_held = index::IsHeldBy(of_authority, self);
  if (is_held || of_authority.version <= own.version) {
    differing_.erase(own.topic_id);
    // Another shard has given back the definition from before the topic left.
    if (is_held && of_authority.version == own.version && std::exchange(topic.left, false)) Watch(topic);
    return false;
  }
  differing_[own.topic_id] = of_authority;
  if (HasLeft(topic)) topic.left = true;
  if (!topic.left) Watch(topic);
  return true;
}

const index::TopicDefinition* TopicMoves::Differing(const Topic& topic) const {
  const auto found = differing_.find(topic.definition.topic_id);
  if (found == differing_.end()) return nullptr;
  return found->second.version > topic.definition.version ? &found->second : nullptr;
}

bool TopicMoves::HasLeft(const Topic& topic) {
  const ClosedShard* const own = index::FindClosed(topic.definition, context_.options.name);
  if (own == nullptr) return !index::IsHeldBy(topic.definition, context_.options.name);
  // A closed topic takes no held messages, except retries.
  return own->ends == EndsAfterLeaving(topic) && (!topic.definition.name.starts_with(index::kRetryPrefix) || Held(topic).empty());
}

int64_t TopicMoves::CountLeft() const {
  return std::count_if(differing_.begin(), differing_.end(), [this](const auto& one) {
    const Topic* const topic = context_.state.FindTopic(one.first);
    return topic != nullptr && topic->left;
  });
}

absl::Duration TopicMoves::Reconcile(Topic& topic, const index::TopicDefinition& of_authority, Leaving& leaving) {
  if (leaving.asking || definitions_.IsCopying(topic.definition.name) || !timers_counted_) return kInAMoment;
  const ClosedShard* const own = index::FindClosed(topic.definition, context_.options.name);
  // Whether consumed messages stay for later groups is for the authority to say.
  const bool may_go = own != nullptr && !own->ends.empty() && (leaving.offered || topic.messages() == 0);
  if (HasLeft(topic) || (may_go && Wanted(topic, 1).empty())) {
    Leave(topic);
    return kInAMoment;
  }
  if (own == nullptr) {
    definitions_.LogOwn(PlacedLike(of_authority, topic.definition, context_.options.name));
    return kAskAgain;
  }
  return own->ends.empty() ? Close(topic, leaving) : Join(topic, leaving);
}

absl::Duration TopicMoves::Join(const Topic& topic, Leaving& leaving) {
  const absl::Duration now = context_.env.clock.Steady();
  if (now < leaving.next_join) return kLookPeriod;
  leaving.next_join = now + kLookPeriod;
  FULMAR_LOG(kWarn, "topic_still_here", {{"shard", context_.options.name}, {"topic", topic.definition.name}, {"messages", topic.messages()},
                                        {"effect", "the offset service did not know of them, and learns it now"}});
  Report(topic, What::kHolds, leaving);
  return kLookPeriod;
}

void TopicMoves::Leave(Topic& topic) {
  topic.left = true;  // its messages go with the retention
  index::TopicDefinition marked = topic.definition;
  for (ClosedShard& closed : marked.closed) {
    if (closed.shard == context_.options.name) closed.ends = EndsAfterLeaving(topic);
  }
  definitions_.LogOwn(std::move(marked));
}

// ---- what is left

std::string TopicMoves::WaitsFor(const Topic& topic) {
  const ClosedShard* const own = index::FindClosed(topic.definition, context_.options.name);
  if (own == nullptr || topic.left) return "";
  groups_.Doubt();
  std::vector<std::string> reasons = Wanted(topic, SIZE_MAX);
  if (own->ends.empty()) reasons.insert(reasons.begin(), "clients may still use this shard");
  std::string waits = absl::StrJoin(reasons, ", and ");
  const int64_t messages = topic.messages();
  if (messages == 0) return waits;
  if (waits.empty()) waits = absl::StrCat("its ", messages, " messages are consumed, but kept for new groups until retention deletes them or the shard is drained");
  if (const std::string until = KeptUntil(topic); !until.empty()) absl::StrAppend(&waits, " (the retention time of its last message here ends at ", until, ")");
  if (const std::string absent = AbsentGroups(topic); !absent.empty()) absl::StrAppend(&waits, " (a drain does not wait for groups that have read only other topics: ", absent, ")");
  return waits;
}

// Empty: it has no time of its own. Dead letters and retries get theirs from other topics.
std::string TopicMoves::KeptUntil(const Topic& topic) {
  const index::Retention& retention = topic.definition.retention;
  if (topic.definition.name.starts_with('%') || retention.latest_of_key) return "";
  int64_t last_ms = 0;
  for (const Queue* const queue : topic.queues) {
    if (queue->counters.min == queue->counters.next) continue;
    const auto last = context_.state.index().Read(queue->id, queue->counters.next - 1, queue->counters.next, 1);
    if (last.ok() && !last->empty()) last_ms = std::max(last_ms, last->front().store_time_ms);
  }
  const absl::Duration time = retention.time > absl::ZeroDuration() ? retention.time : context_.options.retention_time;
  const bool is_awaited = !Unconsumed(topic).empty();
  if (is_awaited && retention.time + retention.unconsumed == absl::ZeroDuration()) return "";  // It stays for its group.
  const absl::Duration kept = is_awaited ? std::max(time, retention.unconsumed) : time;
  return last_ms == 0 ? "" : MomentText(absl::FromUnixMillis(last_ms) + kept);
}

std::string TopicMoves::AbsentGroups(const Topic& topic) {
  if (topic.definition.name.starts_with('%')) return "";
  const GroupSurvey::Result& groups = groups_.Get();
  std::vector<std::string> names = groups.readers;
  std::erase_if(names, [&](const std::string& name) { return consumers_.Find(name, topic.definition.topic_id) != nullptr; });
  return FirstFew(std::move(names), !groups.has_more_readers);
}

std::vector<std::string> TopicMoves::Wanted(const Topic& topic, size_t most) {
  std::vector<std::string> reasons;
  for (const auto ask : {&TopicMoves::Held, &TopicMoves::Retries, &TopicMoves::DeadLetters, &TopicMoves::Unconsumed, &TopicMoves::Kept, &TopicMoves::Newcomers,
                         &TopicMoves::Broadcasters, &TopicMoves::LaterDeadLetters}) {
    if (std::string reason = (this->*ask)(topic); !reason.empty()) reasons.push_back(std::move(reason));
    if (reasons.size() == most) break;
  }
  return reasons;
}

// Receivers get their retries from this shard only while it has their topic.
std::string TopicMoves::Retries(const Topic& topic) {
  std::vector<Group*> groups;
  consumers_.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& subscription) { groups.push_back(subscription.group); });
  for (Group* const group : groups) {
    if (HasOpenRetries(context_, consumers_, *group)) return absl::StrCat("group '", group->definition.name, "' has retries here");
  }
  return "";
}

std::string TopicMoves::LaterDeadLetters(const Topic& topic) {
  if (!absl::StartsWith(topic.definition.name, index::kDeadLetterPrefix)) return "";
  for (const auto& [name, other] : context_.state.topics()) {
    if (!other->left && !absl::StartsWith(name, index::kDeadLetterPrefix)) return absl::StrCat("dead letters of topic '", name, "' may still come");
  }
  return "";
}

std::string TopicMoves::Newcomers(const Topic& topic) {
  if (topic.definition.name.starts_with('%') || topic.messages() == 0) return "";
  std::vector<std::string> names;
  const GroupSurvey::Result& groups = groups_.Get();
  for (const auto& [start, name] : groups.newcomers) {
    const Group* const group = context_.state.FindGroup(name);
    const auto has_some = [&](const Queue* queue) { return consumers_.BeginOf(*group, *queue) < queue->counters.next; };
    bool is_of_broadcasters = false;  // Broadcasters() speaks for those.
    members_.ForEachOf(name, [&](const GroupMember& member) { is_of_broadcasters |= member.is_broadcast; });
    if (group != nullptr && !is_of_broadcasters && std::any_of(topic.queues.begin(), topic.queues.end(), has_some)) names.push_back(name);
  }
  if (names.empty()) return groups_.is_current() ? "" : "the groups of this shard are being looked at";
  std::sort(names.begin(), names.end());
  return absl::StrCat("groups that have never read anything may want its ", topic.messages(), " messages: ", FirstFew(std::move(names), !groups.has_more_newcomers),
                      " (start their consumers, or delete them)");
}

std::string TopicMoves::Unconsumed(const Topic& topic) {
  const int64_t messages = topic.messages();
  if (messages == 0) return "";
  std::vector<std::string> lacking;
  bool consumed = false;
  consumers_.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& subscription) {
    if (!subscription.in_use()) return;
    consumed = true;
    const int64_t lag = UnconsumedOf(subscription);
    if (lag > 0) lacking.push_back(absl::StrCat("group '", subscription.group_name(), "' lacks ", lag, " messages"));
  });
  if (consumed || topic.definition.name.starts_with(index::kDeadLetterPrefix)) return FirstFew(std::move(lacking));  // DeadLetters() counts the others
  return absl::StrCat("no group has consumed its ", messages, " messages: they stay until retention deletes them");
}

void TopicMoves::OnPull(const PullCommand& pull, const Queue& queue) {
  if (!pull.has_queue && members_.NoteBroadcasterPull(pull.group, pull.client.client_id, queue.id, pull.offset))
    new_queues_.OnBroadcaster(*context_.state.FindTopic(queue.id.topic_id));
}

std::string TopicMoves::Broadcasters(const Topic& topic) {
  if (!leaving_.contains(topic.definition.topic_id)) return "";
  std::vector<std::string> behind;
  const auto look_at = [&](const GroupMember& member) {
    common::CountVisits(1);
    if (!member.is_broadcast || std::ranges::find(member.topics, topic.definition.name, &GroupMember::Topic::name) == member.topics.end()) return;
    const auto lacks_some = [&](const Queue* queue) {
      return std::max(queue->counters.min, members_.PulledFrom(member, queue->id).value_or(0)) < queue->counters.next;
    };
    if (std::ranges::any_of(topic.queues, lacks_some)) behind.push_back(absl::StrCat(member.client.client_id, " of group '", member.group, "'"));
  };
  members_.ForEachGroup([&](const std::string& group) { members_.ForEachOf(group, look_at); });
  return behind.empty() ? "" : absl::StrCat("classic broadcast consumers have not pulled all of it: ", FirstFew(std::move(behind)));
}

std::string TopicMoves::Kept(const Topic& topic) {
  const index::Retention& retention = topic.definition.retention;
  const int64_t messages = topic.messages();
  if (messages == 0) return "";
  if (retention.latest_of_key) return "it is compacted, and the latest message of some keys may be only here";
  if (retention.time <= context_.options.retention_time) return "";
  return absl::StrCat("it keeps its ", messages, " messages for ", absl::FormatDuration(retention.time), ", also when they are consumed (--retention-time)");
}

// Reading a dead letter settles nothing: it can be sent again until the group of `dlq retry` and `dlq redrive` has passed it.
std::string TopicMoves::DeadLetters(const Topic& topic) {
  const std::string& name = topic.definition.name;
  if (!absl::StartsWith(name, index::kDeadLetterPrefix)) return "";
  int64_t waiting = topic.messages();
  consumers_.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& reader) {
    if (IsRedriveGroup(reader.group_name())) waiting = std::min(waiting, UnconsumedOf(reader));
  });
  if (waiting == 0) return "";
  const std::string group = name.substr(index::kDeadLetterPrefix.size());
  return absl::StrCat(waiting, " dead letters were not sent again: run `fulmarctl dlq retry ", group, "`, or give them up with `fulmarctl dlq dismiss ", group, "`");
}

// Whatever its type: classic producers send anything to any topic, and a type can change while messages wait.
std::string TopicMoves::Held(const Topic& topic) {
  const HeldMessages& held = context_.state.held();
  const HeldCounts& counts = held.counts();
  if (counts.timers > 0 && !timers_counted_) return absl::StrCat("the ", counts.timers, " delayed messages of this shard are being counted");
  const HeldOfTopic own = ReadHeld(topic.definition.topic_id);
  std::vector<std::string> kinds;
  if (const int64_t timers = held.TimersOf(topic.definition.topic_id); timers > 0) {
    const std::string last = MomentText(absl::FromUnixMillis(own.last_timer_ms));
    kinds.push_back(absl::StrCat(timers, " delayed messages are not due yet", own.last_timer_ms == 0 ? "" : ", the last until " + last));
  }
  if (own.halves > 0) kinds.push_back(absl::StrCat(own.halves, " transactions are open"));
  if (own.parked > 0) kinds.push_back(absl::StrCat(own.parked, " transactions wait for an operator: see `fulmarctl transaction list`"));
  if (!kinds.empty() || std::max(counts.halves, counts.parked) <= kMostHeld) return absl::StrJoin(kinds, ", and ");
  return absl::StrCat("it may have some of the ", counts.halves + counts.parked, " transactions that are open on this shard");
}

// Once for all topics that are looked at together.
int64_t TopicMoves::CountHeld(const Topic& topic) {
  const HeldMessages& held = context_.state.held();
  const HeldCounts& all = held.counts();
  const bool knows_timers = all.timers > 0 && held.CountMoreTimers(kMostHeld);
  const HeldOfTopic own = all.halves + all.parked > 0 ? ReadHeld(topic.definition.topic_id) : HeldOfTopic();
  return (knows_timers ? held.TimersOf(topic.definition.topic_id) : all.timers) + (all.halves > kMostHeld ? all.halves : own.halves) +
         (all.parked > kMostHeld ? all.parked : own.parked);
}

TopicMoves::HeldOfTopic TopicMoves::ReadHeld(uint32_t topic_id) {
  const HeldMessages& held = context_.state.held();
  const auto read = [&](HeldLine line, int64_t count, auto add) {
    if (count == 0 || count > kMostHeld) return;
    for (const HeldDue& due : held.Read(line, {}, static_cast<size_t>(kMostHeld))) {
      if (const std::optional<HeldState> state = held.Find(due.id)) add(held_[state->topic_id], due);
    }
  };
  if (std::exchange(held_at_, context_.state.applied().position) != context_.state.applied().position) {
    held_.clear();
    read(HeldLine::kTimers, held.counts().timers, [](HeldOfTopic& of, const HeldDue& due) { of.last_timer_ms = due.due_ms; });
    read(HeldLine::kHalves, held.counts().halves, [](HeldOfTopic& of, const HeldDue&) { ++of.halves; });
    read(HeldLine::kParked, held.counts().parked, [](HeldOfTopic& of, const HeldDue&) { ++of.parked; });
  }
  const auto found = held_.find(topic_id);
  return found == held_.end() ? HeldOfTopic() : found->second;
}

// ---- shards before this one

void TopicMoves::OnReset(Subscription& subscription) {
  constexpr absl::Duration kOthersAreResetWithin = absl::Seconds(4);  // a registry asks all at once, and reports a shard that takes 3 s
  if (!WaitsForEarlierShards(subscription, Reader::kListenerInOrder)) return;
  const int64_t from_ms = context_.NowMs() + absl::ToInt64Milliseconds(kOthersAreResetWithin);
  if (!subscription.move_wait.DistrustUntil(from_ms)) return;
  context_.After(kOthersAreResetWithin + kInAMoment, [this, id = subscription.id] {
    if (Subscription* const still = consumers_.Find(id)) wake_(*still);
  });
}

void TopicMoves::AskAboutEarlierShards(Subscription& subscription) {
  if (!subscription.move_wait.BeginQuestion(context_.NowMs())) return;
  const index::TopicDefinition& topic = subscription.topic->definition;
  context_.env.progress.HasCaughtUp(
      context_.options.name, topic.topic_id, subscription.group_name(), subscription.instance == nullptr ? "" : subscription.instance->client_id,
      context_.OnShard<absl::StatusOr<bool>>([this, id = subscription.id, version = topic.version](const absl::StatusOr<bool>& caught_up) {
        const auto ended = [this, id](uint64_t with) {
          Subscription* const still = consumers_.Find(id);
          if (still == nullptr) return;
          still->move_wait.EndQuestion(with, context_.NowMs());
          wake_(*still);
        };
        if (caught_up.value_or(false)) return ended(version);
        context_.After(kAskAgain, [ended] { ended(0); });
      }));
}

}  // namespace fulmar::broker
