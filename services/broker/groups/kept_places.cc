// The part of Consumers that keeps the progress of deleted topics and groups while they can come back. It has no place
// meanwhile, and waits like that of an earlier leader. So no rule and no report has to pass over it.
#include <algorithm>
#include <utility>
#include <vector>

#include "services/broker/groups/consumers.h"
#include "services/broker/groups/progress_match.h"
#include "services/broker/groups/restored_flights.h"
#include "services/index/deleted.h"

namespace fulmar::broker {
namespace {

ShardState::ProgressId RowOfCopy(const index::QueueProgress& copy) {
  return {copy.group, {copy.topic_id, copy.queue}, copy.instance, 0};
}

}  // namespace

Consumers::Adopted& Consumers::WaitingIn(uint32_t topic_id) {
  return context_.state.deleted_topics().contains(topic_id) ? kept_[topic_id] : adopted_;
}

std::vector<index::QueueProgress> Consumers::TakeWaitingOf(std::string_view group) {
  std::vector<index::QueueProgress> taken;
  const ShardState::ProgressId first{std::string(group), {}, "", 0};
  const auto take = [&](Adopted& waiting) {
    for (auto row = waiting.lower_bound(first); row != waiting.end() && row->first.group == group;
         row = waiting.erase(row))
      taken.push_back(std::move(row->second));
  };
  take(adopted_);
  for (auto& [topic_id, kept] : kept_) take(kept);
  return taken;
}

std::vector<index::QueueProgress> Consumers::CopiesOf(Subscription& place) {
  std::vector<index::QueueProgress> copies;
  for (const auto& queue : place.queues()) {
    if (!queue->writes.is_worth_keeping()) continue;
    common::CountVisits(2);
    index::QueueProgress& copy = copies.emplace_back(copy_progress_(*queue));
    ++copy.sequence;  // It may have more than the last write.
  }
  return copies;
}

void Consumers::KeepOfDeletedTopic(Subscription& reader, Ended& ended) {
  const auto kept = kept_.find(reader.topic_id);
  if (kept == kept_.end() || context_.state.FindStoredTopic(reader.topic_id) != reader.topic ||
      context_.state.FindGroup(reader.group_key) != reader.group)
    return;
  const bool may_log = !context_.state.IsEnding({reader.group_key, reader.topic_id});
  for (index::QueueProgress& copy : CopiesOf(reader)) {
    kept->second[RowOfCopy(copy)] = copy;
    if (may_log) ended.kept.push_back(std::move(copy));
  }
}

void Consumers::ReturnTopic(uint32_t topic_id) {
  while (FirstIdOfTopic(topic_id) != 0) DropSomeOfDeletedTopics();
  for (auto& [row, progress] : kept_[topic_id]) {
    StopRenewing(context_.env.clock.Now(), progress.in_flight);
    adopted_[row] = std::move(progress);
  }
  kept_.erase(topic_id);
}

Consumers::Ended Consumers::RenameGroup(const std::string& from, const Group& group) {
  const std::string& name = group.definition.name;
  // If the service has renamed the group before this leader's claim, its progress came under the new name. The places
  // under the old one have then begun anew, and count only where there is nothing else.
  Adopted all;
  for (const std::string& of : {name, from}) {
    for (index::QueueProgress& copy : TakeWaitingOf(of)) {
      if (!IsProgressOf(group, copy)) continue;
      copy.group = name;
      copy.group_id = index::IdOf(group.definition);
      index::QueueProgress& newest = all[RowOfCopy(copy)];
      if (newest.sequence <= copy.sequence) newest = std::move(copy);
    }
  }
  ForEachOfGroup(from, [&](Subscription& place) {
    for (const index::QueueProgress& copy : CopiesOf(place)) all.try_emplace(RowOfCopy(copy), copy);
  });
  Ended ended = RemoveGroup(from);
  ended.forget.clear();  // The service has moved these rows.
  for (auto& [row, copy] : all) {
    // So it counts more than whatever a restored service has of another group under this name.
    copy.sequence = std::max(copy.sequence + 1, group.definition.version);
    StopRenewing(context_.env.clock.Now(), copy.in_flight);
    if (context_.state.FindQueue(row.queue) != nullptr) ended.kept.push_back(copy);
    WaitingIn(row.queue.topic_id)[row] = std::move(copy);
  }
  return ended;
}

}  // namespace fulmar::broker
