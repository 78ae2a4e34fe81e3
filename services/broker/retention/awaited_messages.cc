#include "services/broker/retention/awaited_messages.h"

#include <algorithm>
#include <optional>

#include "services/broker/api/redrive_group.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/groups/backlog.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// A filter may still come for what the group has lately skipped, and health may offer a reset to what one has missed.
int64_t FirstSkippedToKeep(const SkippedMessages& skipped, absl::Time now) {
  const std::optional<SkippedMessages::Missed> missed = skipped.missed(now);
  return std::min(skipped.MayGoBackTo(now), missed ? missed->first_offset : INT64_MAX);
}

// Estimates from a sample how many bytes the queue keeps beyond the server's limits, from this offset on.
uint64_t OverdueBytesFrom(const ShardContext& context, const Queue& queue, int64_t first) {
  constexpr size_t kSample = 64;
  first = std::max(first, queue.counters.min);
  common::CountVisits(common::kVisitsPerLookUp);
  const auto sample = context.state.index().Read(queue.id, first, queue.overdue_below, kSample);
  if (!sample.ok() || sample->empty()) return 0;
  uint64_t bytes = 0;
  for (const index::QueueEntry& entry : *sample) bytes += entry.length;
  return bytes / sample->size() * static_cast<uint64_t>(queue.overdue_below - first);
}

// Nobody waits for most skipped messages, so a day of them must not fill the disk. On a tight one, a topic may keep a
// hundredth of it for them. Those that were overdue have had their space all along, and stay until it is full.
bool HasRoomForSkipped(const ShardContext& context, const SubscribedQueue& own, int64_t first) {
  const log::LogStats log = context.log->Stats();
  if (!log.space.ok()) return false;
  if (!IsTight(log) || first < own.skipped.overdue_below()) return true;
  return OverdueBytesFrom(context, own.queue, first) * own.subscription.topic->queues.size() < SpaceOfLog(log) / 100;
}

// An operator who sets the filters says that the ended ones are not needed.
int64_t FirstForEndedFilter(const ShardContext& context, const SubscribedQueue& own) {
  const absl::Time a_day_ago = context.env.clock.Now() - SkippedMessages::kComesBackWithin;
  if (own.skipped.FirstForEnded(a_day_ago) == INT64_MAX) return INT64_MAX;
  const Subscription& reader = own.subscription;
  const auto* const stored = context.state.subscriptions().FindLive(reader.group->definition, reader.topic_id);
  return own.skipped.FirstForEnded(stored == nullptr ? a_day_ago : std::max(a_day_ago, stored->filters_set));
}

}  // namespace

bool IsLook(const ShardContext& context, const Subscription& reader) {
  if (reader.activity.is_used()) return false;
  const auto* const stored = context.state.subscriptions().FindLive(reader.group->definition, reader.topic_id);
  return stored != nullptr && stored->is_look;
}

bool Awaits(const ShardContext& context, const Subscription& reader) {
  if (!reader.in_use()) return false;
  if (reader.instance == nullptr) return !IsLook(context, reader);
  // Between its calls, a caller without a session is no further away than a busy client.
  const absl::Duration silent = absl::Milliseconds(context.NowMs() - reader.instance->seen_ms);
  return reader.instance->here || (reader.instance->has_no_session && reader.succession->counts() &&
                                   silent < context.options.broadcast_retention);
}

int64_t FirstAwaitedBy(const ShardContext& context, const Subscription& reader, size_t queue) {
  const SubscribedQueue* const own = reader.queues().Find(static_cast<int64_t>(queue));
  if (own == nullptr) return 0;
  if (reader.channels() == nullptr) return std::min(own->progress.cursor(), FirstForEndedFilter(context, *own));
  return reader.channels()->loads_from ? 0 : own->progress.channels()->FirstWanted();
}

bool AwaitsAbsentConsumer(const ShardContext& context, const Subscription& reader, size_t queue) {
  if (reader.channels() != nullptr) return reader.channels()->wait_for_vanished;
  return FirstAwaitedBy(context, reader, queue) < CursorIn(reader, queue) ||
         (reader.instance == nullptr && reader.takers.HasFilterOfAbsentMember());
}

std::string_view OwnerOf(const Topic& topic) {
  const std::string_view name = topic.definition.name;
  for (const std::string_view prefix : {index::kDeadLetterPrefix, index::kRetryPrefix}) {
    if (name.starts_with(prefix)) return name.substr(prefix.size());
  }
  return {};
}

bool ReadsForOwner(const Subscription& reader) {
  if (reader.topic_name().starts_with(index::kDeadLetterPrefix)) return IsRedriveGroup(reader.group_name());
  return reader.group_name() == OwnerOf(*reader.topic);
}

absl::Duration LongestWait(const ShardContext& context, const Topic& topic) {
  if (topic.is_set_aside()) return absl::InfiniteDuration();
  const auto unless_unset = [](absl::Duration time, absl::Duration otherwise) {
    return time > absl::ZeroDuration() ? time : otherwise;
  };
  const absl::Duration of_server = unless_unset(context.options.retention_keep_unconsumed, absl::InfiniteDuration());
  return std::min(unless_unset(topic.definition.retention.unconsumed, of_server),
                  unless_unset(topic.definition.message_ttl, absl::InfiniteDuration()));
}

AwaitedMessages::AwaitedMessages(const Topic& topic, size_t from, size_t to)
    : from_(from), cursors_(to - from, INT64_MAX) {
  for (size_t i = from; i < to; ++i) rewinds_.push_back(topic.queues[i]->rewinds);
}

bool AwaitedMessages::IsOutdated(const Topic& topic, size_t queue) const {
  return queue - from_ >= rewinds_.size() || topic.queues[queue]->rewinds != rewinds_[queue - from_];
}

void AwaitedMessages::Add(const ShardContext& context, const Subscription& reader) {
  if (!Awaits(context, reader)) return;
  has_owner_ = has_owner_ || ReadsForOwner(reader);
  const absl::Time now = context.env.clock.Now();
  for (size_t i = 0; i < cursors_.size(); ++i) {
    cursors_[i] = std::min(cursors_[i], FirstAwaitedBy(context, reader, from_ + i));
    const SubscribedQueue* const own = reader.queues().Find(static_cast<int64_t>(from_ + i));
    const int64_t skipped = own == nullptr ? INT64_MAX : FirstSkippedToKeep(own->skipped, now);
    if (skipped < cursors_[i] && HasRoomForSkipped(context, *own, skipped)) cursors_[i] = skipped;
  }
}

void AwaitedMessages::AddBroadcasters(const GroupMembers& members, const Topic& topic) {
  if (topic.definition.has_broadcasters && members.IsNew()) std::ranges::fill(cursors_, 0);
  members.ForEachBroadcaster(topic, [&](const GroupMember& member) {
    common::CountVisits(cursors_.size());
    for (size_t i = 0; i < cursors_.size(); ++i)
      cursors_[i] = std::min(cursors_[i], members.PulledFrom(member, topic.queues[from_ + i]->id).value_or(INT64_MAX));
  });
}

absl::StatusOr<int64_t> AwaitedMessages::FirstIn(ShardContext& context, const Topic& topic, size_t queue) const {
  Queue& of = *topic.queues[queue];
  // A deleted topic has no readers, but comes back with them.
  const bool awaits_all =
      topic.definition.deleted || (!has_owner_ && !OwnerOf(topic).empty()) || IsOutdated(topic, queue);
  int64_t first = awaits_all ? 0 : cursors_[queue - from_];
  // The retries of a deleted topic are skipped, and needed again if it comes back.
  for (const Topic* const source : SourcesOfRetries(context, topic))
    first = std::min(first, OffsetInNote(context, {source->definition.topic_id, of.id}).value_or(first));
  first = std::clamp(first, of.counters.min, of.counters.next);
  const absl::Duration wait = LongestWait(context, topic);
  if (first < of.counters.next && wait != absl::InfiniteDuration()) {
    common::CountVisits(4 * common::kVisitsPerLookUp);
    const index::QueueCounters rest{.next = of.counters.next, .min = first};
    FULMAR_ASSIGN_OR_RETURN(first, context.state.index().FindByTime(of.id, rest, context.env.clock.Now() - wait));
  }
  return of.unawaited_below = first;
}

}  // namespace fulmar::broker
