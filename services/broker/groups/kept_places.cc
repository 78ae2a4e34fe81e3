// The part of Consumers that keeps the progress of deleted topics and groups while they can come back. It has no place
// meanwhile, and waits like that of an earlier leader. So no rule and no report has to pass over it.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "services/broker/base/slices.h"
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
  Ended ended;
  // A group can come back before the slices have copied its progress.
  for (LeftPlace& left : left_places_) {
    if (left.place != nullptr && left.group_id == index::IdOf(group.definition)) KeepLeftPlace(std::move(left), ended);
  }
  ended.kept.clear();  // All that waits is logged below.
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
  for (auto& [row, copy] : all) KeepRenamed(group, std::move(copy), ended);
  LeavePlaces(from, group, ended);
  return ended;
}

void Consumers::KeepRenamed(const Group& group, index::QueueProgress copy, Ended& ended) {
  const ShardState::ProgressId row = RowOfCopy(copy);
  const auto [waiting, is_new] = WaitingIn(row.queue.topic_id).try_emplace(row);
  if (!is_new) return;
  // So it counts more than whatever a restored service has of another group under this name.
  copy.sequence = std::max(copy.sequence + 1, group.definition.version);
  StopRenewing(context_.env.clock.Now(), copy.in_flight);
  if (context_.state.FindQueue(row.queue) != nullptr && !group.deleting) ended.kept.push_back(copy);
  waiting->second = std::move(copy);
}

// The offset service has moved the rows of these places, so it has nothing to forget.
void Consumers::LeavePlaces(const std::string& name, const Group& group, Ended& ended) {
  DropOfDeletedTopics(name);
  const auto places = groups_.find(name);
  if (places != groups_.end()) {
    for (const auto& [key, place] : places->second) Current(*place);
  }
  const auto instances = std::make_shared<BroadcastInstances::OfGroup>(instances_.RemoveGroup(name));
  if (places == groups_.end()) return FreeDropped();
  first_sequence_ = std::max(first_sequence_, highest_sequence_ + 1);
  const bool is_under_way = !left_places_.empty();
  const common::SliceBudget budget;
  for (auto& [key, place] : places->second) {
    if (place->instance == nullptr) orphaned_filters_.Keep(place->group_key, place->topic_name(), place->takers);
    Unlist(*place, ended);
    // The rows of channels cannot wait, and neither can a group that is to get places under its new name.
    const bool may_wait = index::IsHiddenName(group.definition.name) && place->channels() == nullptr;
    LeftPlace left{index::IdOf(group.definition), instances, std::move(place)};
    may_wait&& budget.spent() ? left_places_.push_back(std::move(left)) : KeepLeftPlace(std::move(left), ended);
  }
  groups_.erase(name);
  FreeDropped();
  if (is_under_way || left_places_.empty()) return;
  Slices::Run(context_, life_.watch(), common::Work::kGroups, [this] {
    Ended kept;
    for (const common::SliceBudget slice; !left_places_.empty() && !slice.spent(); left_places_.pop_front()) {
      if (left_places_.front().place != nullptr) KeepLeftPlace(std::move(left_places_.front()), kept);
    }
    FreeDropped();
    on_ended_(std::move(kept));
    return left_places_.empty();
  });
}

void Consumers::KeepLeftPlace(LeftPlace left, Ended& ended) {
  Subscription& place = *dropped_.emplace_back(std::move(left.place));
  common::CountVisits(1 + place.queues().size());
  for (const auto& queue : place.queues()) waiting_bytes_ -= std::exchange(queue->counted_bytes_, 0);
  if (context_.state.FindStoredGroup(left.group_id) != place.group ||
      context_.state.FindStoredTopic(place.topic_id) != place.topic)
    return;
  for (index::QueueProgress& copy : CopiesOf(place)) KeepRenamed(*place.group, std::move(copy), ended);
}

}  // namespace fulmar::broker
