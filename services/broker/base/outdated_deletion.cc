#include "services/broker/base/outdated_deletion.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/container/btree_set.h"
#include "services/index/rows/key_index.h"

namespace fulmar::broker {
namespace {

// Messages that race with a deletion go with it. This also covers the difference between the clocks of two machines.
constexpr absl::Duration kHeardInTime = absl::Seconds(30);
// Versions follow the clock. Those of the first release counted from 1.
constexpr absl::Time kFirstTimeInVersions = absl::FromUnixSeconds(1'000'000'000);

// Sends that only race with a leader's first look at the definitions bring no group back.
constexpr absl::Duration kFirstLook = absl::Seconds(2);
constexpr size_t kMostRead = 4096;

// The first millisecond after a deletion. Nothing: the shard has heard of it in time.
std::optional<int64_t> AfterLateDeletion(uint64_t version, absl::Time heard_in_time_from) {
  const absl::Time deleted = index::TimeOfVersion(version);
  if (deleted < kFirstTimeInVersions || deleted >= heard_in_time_from) return std::nullopt;
  return absl::ToUnixMillis(deleted) + 1;
}

absl::Time HeardInTimeFrom(const ShardContext& context, absl::Time follows_since) {
  return std::max(follows_since, context.env.clock.Now() - kHeardInTime);
}

std::vector<index::QueueEntry> FirstEntriesSince(const ShardContext& context, const Queue& queue, int64_t ms,
                                                 size_t most) {
  const QueueEntries& index = context.state.index();
  const int64_t first =
      index.FindByTime(queue.id, queue.counters, absl::FromUnixMillis(ms)).value_or(queue.counters.next);
  return index.Read(queue.id, first, queue.counters.next, most).value_or(std::vector<index::QueueEntry>());
}

// Held messages that have only become due do not count.
bool HasQueuedSince(const ShardContext& context, const Topic& topic, int64_t ms) {
  return std::ranges::any_of(topic.queues, [&](const Queue* queue) {
    const std::vector<index::QueueEntry> entries = FirstEntriesSince(context, *queue, ms, kMostRead);
    const bool may_be_coming = queue->projected > queue->counters.next && topic.messages_in > 0;
    return may_be_coming || entries.size() == kMostRead || std::ranges::count(entries, 0, &index::QueueEntry::held) > 0;
  });
}

// Held messages have no order by topic, so any of too many may be the topic's.
bool MayHaveHeldSince(const ShardContext& context, const Topic& topic, int64_t ms) {
  const HeldMessages& held = context.state.held();
  const LogPosition from = index::KeyIndex::FirstSince(context.env.kv, ms).value_or(LogPosition());
  const LogPosition end = context.state.applied().position;
  if (from >= end) return false;
  const std::vector<HeldMessages::BodyAt> bodies = held.Bodies(from, end, kMostRead);
  return bodies.size() == kMostRead || std::ranges::any_of(bodies, [&](const HeldMessages::BodyAt& body) {
           return held.Find(body.id).value_or(HeldState()).topic_id == topic.definition.topic_id;
         });
}

// The log has the places that no subscription stands for (ProgressCopies).
absl::btree_set<uint32_t> TopicsOf(const ShardState& state, const index::GroupDefinition& group) {
  absl::btree_set<uint32_t> topics;
  for (const index::SubscriptionId& id : state.subscriptions().OfGroup(group.name)) {
    if (state.subscriptions().FindLive(group, id.topic_id) != nullptr) topics.insert(id.topic_id);
  }
  const auto& rows = state.logged_progress();
  for (auto row = rows.lower_bound({group.name, {}, "", 0}); row != rows.end() && row->first.group == group.name; ++row)
    topics.insert(row->first.queue.topic_id);
  return topics;
}

}  // namespace

bool IsDeletionOfTopicOutdated(const ShardContext& context, const Topic& topic, uint64_t version,
                               absl::Time follows_since) {
  const std::optional<int64_t> after_ms = AfterLateDeletion(version, HeardInTimeFrom(context, follows_since));
  return after_ms && (HasQueuedSince(context, topic, *after_ms) || MayHaveHeldSince(context, topic, *after_ms) ||
                      !context.state.damage().ok());
}

bool IsDeletionOfGroupOutdated(ShardContext& context, const Group& group, uint64_t version, absl::Time follows_since) {
  const std::optional<int64_t> after_ms = AfterLateDeletion(version, HeardInTimeFrom(context, follows_since));
  if (!after_ms) return false;
  // An offset service that did not know of the deletion has stored it, so operators have seen the group in use since.
  const auto was_stored_since = [&](const index::SubscriptionId& id) {
    const auto* const stored = context.state.subscriptions().FindLive(group.definition, id.topic_id);
    return stored != nullptr && stored->version > version;
  };
  if (std::ranges::any_of(context.state.subscriptions().OfGroup(group.definition.name), was_stored_since)) return true;
  const bool is_first_look = context.env.clock.Now() < follows_since + kFirstLook;
  const auto has_taken_some = [&](const Queue* queue) {
    const std::vector<index::QueueEntry> first = FirstEntriesSince(context, *queue, *after_ms, 1);
    return !first.empty() && (!is_first_look || first.front().store_time_ms < absl::ToUnixMillis(follows_since));
  };
  return std::ranges::any_of(TopicsOf(context.state, group.definition), [&](uint32_t topic_id) {
    const Topic* const topic = context.state.FindTopic(topic_id);
    if (topic == nullptr) return false;
    const auto has_lost_all = [](const Queue* queue) { return queue->counters.min == queue->counters.next; };
    const bool may_have_others =
        MayHaveHeldSince(context, *topic, *after_ms) || std::ranges::all_of(topic->queues, has_lost_all);
    return std::ranges::any_of(topic->queues, has_taken_some) || (topic->messages_in > 0 && may_have_others);
  });
}

}  // namespace fulmar::broker
