#include "services/broker/parts/lag_facts.h"

#include <algorithm>

#include "services/broker/api/redrive_group.h"
#include "services/broker/groups/backlog.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

bool NoFilterTakes(ShardState& state, const SubscribedQueue& queue, int64_t offset) {
  const Takers& takers = queue.subscription.takers;
  if (!takers.MaySkip()) return false;
  common::CountVisits(common::kVisitsPerLookUp);
  const auto entry = state.index().Read(queue.queue.id, offset, offset + 1, 1);
  return entry.ok() && !entry->empty() && takers.AllRefuse({.tag_hash = entry->front().tag_hash});
}

}  // namespace

int64_t FirstWaitingIn(ShardState& state, const MemberQueues& members, const SubscribedQueue& queue) {
  int64_t passed = queue.progress.first_open();
  const auto member = members.BorrowerOf(queue);
  // An earlier leader has left no note of what it passed over.
  const auto is_passed = [&](int64_t offset) {
    return queue.progress.WasPassedOver(offset) || (member && NoFilterTakes(state, queue, offset));
  };
  if (!is_passed(passed)) return passed;
  const bool has_fetched = member && member->fetched_to > passed && !is_passed(member->fetched_to - 1);
  int64_t waiting = has_fetched ? member->fetched_to - 1 : queue.queue.counters.next;
  while (waiting - passed > 1) {
    const int64_t middle = passed + (waiting - passed) / 2;
    (is_passed(middle) ? passed : waiting) = middle;
  }
  return waiting;
}

absl::Time WaitingSince(const SubscribedQueue& queue, absl::Time stored) {
  const ChannelQueue* const channels = queue.progress.channels();
  return channels == nullptr ? stored : std::max(stored, channels->FirstOpenSince());
}

DeadLetterCounts CountDeadLettersIn(const Topic& letters, Consumers& consumers) {
  DeadLetterCounts counts;
  common::CountVisits(letters.queues.size());
  for (const Queue* const queue : letters.queues) counts.stored += queue->counters.next - queue->counters.min;
  counts.waiting = counts.stored;
  consumers.ForEachOfTopic(letters.definition.topic_id, [&counts](const Subscription& reader) {
    common::CountVisits(1);
    if (IsRedriveGroup(reader.group_name())) counts.waiting = std::min(counts.waiting, UnconsumedOf(reader));
  });
  return counts;
}

}  // namespace fulmar::broker
