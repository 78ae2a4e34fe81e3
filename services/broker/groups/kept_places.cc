// The part of Consumers that keeps the progress of deleted topics and groups while they can come back. It has no place
// meanwhile, and waits like that of an earlier leader. So no rule and no report has to pass over it.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "services/broker/base/paced_slices.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/groups/progress_match.h"
#include "services/broker/groups/restored_flights.h"
#include "services/index/deleted.h"

namespace fulmar::broker {

Consumers::Adopted& Consumers::WaitingIn(uint32_t topic_id) {
  return context_.state.deleted_topics().contains(topic_id) ? kept_[topic_id] : adopted_;
}

const index::QueueProgress* Consumers::FirstWaitingCopy(const Subscription& place) const {
  const auto waiting = adopted_.empty() ? adopted_.end() : adopted_.find(place.place());
  return waiting != adopted_.end() && waiting->second.copies.contains(0) ? &waiting->second.copies.at(0) : nullptr;
}

Consumers::Adopted Consumers::TakeWaitingOf(std::string_view group) {
  Adopted taken;
  const PlaceId first{std::string(group), 0, ""};
  const auto take = [&](Adopted& waiting) {
    for (auto place = waiting.lower_bound(first); place != waiting.end() && place->first.group == group;
         place = waiting.erase(place))
      taken[place->first] = std::move(place->second);
  };
  take(adopted_);
  for (auto& [topic_id, kept] : kept_) take(kept);
  return taken;
}

// A single place can have hundreds of large copies.
void Consumers::DiscardWaiting(Adopted& waiting) {
  if (!waiting.empty()) context_.env.reader.Post([gone = std::exchange(waiting, {})] {});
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
    WaitingPlace& waiting = kept->second[PlaceOf(copy)];
    Revise(PlaceOf(copy), waiting, ended);
    waiting.copies.erase(copy.queue);
    waiting.TryAdd(auto(copy));
    if (may_log) ended.kept.push_back(std::move(copy));
  }
}

void Consumers::ReturnTopic(uint32_t topic_id) {
  while (FirstIdOfTopic(topic_id) != 0) DropSomeOfDeletedTopics();
  for (auto& [id, waiting] : kept_[topic_id]) {
    waiting.lacks = std::max(waiting.lacks, WaitingPlace::Lacks::kReturn);
    adopted_[id] = std::move(waiting);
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
  std::vector<PlaceId> ids;
  const auto is_foreign = [&group](const auto& copy) { return !IsProgressOf(group, copy.second); };
  for (const std::string& of : {name, from}) {
    for (auto& [old_id, taken] : TakeWaitingOf(of)) {
      if (std::ranges::all_of(taken.copies, is_foreign)) continue;
      PlaceId id{name, old_id.topic_id, old_id.instance};
      WaitingPlace& waiting = WaitingIn(id.topic_id)[id];
      if (waiting.copies.empty()) {
        waiting = std::move(taken);
        ids.push_back(std::move(id));
      } else {
        std::erase_if(waiting.copies, is_foreign);
        std::erase_if(taken.copies, is_foreign);
        for (auto& [queue, copy] : taken.copies) {
          const auto own = waiting.copies.find(queue);
          if (own != waiting.copies.end() && own->second.sequence <= copy.sequence) waiting.copies.erase(own);
          waiting.TryAdd(std::move(copy));
        }
      }
      waiting.lacks = WaitingPlace::Lacks::kRenaming;
    }
  }
  LeavePlaces(from, group, ended);
  if (ids.empty()) return ended;
  auto revise = [this, ids = std::move(ids)]() mutable {
    Ended renamed;
    for (const common::SliceBudget budget; !ids.empty() && !budget.spent(); ids.pop_back()) {
      common::CountVisits(1);
      Adopted& all = WaitingIn(ids.back().topic_id);
      if (const auto waiting = all.find(ids.back()); waiting != all.end())
        Revise(waiting->first, waiting->second, renamed);
    }
    on_ended_(std::move(renamed));
    return ids.empty();
  };
  life_.Post([this, revise = std::move(revise)]() mutable {  // This step begins several other walks.
    RunAtPaceOfLog(context_, life_.watch(), common::Work::kGroups, std::move(revise));
  });
  return ended;
}

void Consumers::Revise(const PlaceId& id, WaitingPlace& waiting, Ended& ended) {
  using Lacks = WaitingPlace::Lacks;
  const Lacks lacks = std::exchange(waiting.lacks, Lacks::kNothing);
  if (lacks == Lacks::kNothing) return;
  for (auto& [queue, copy] : waiting.copies) StopRenewing(context_.env.clock.Now(), copy.in_flight);
  if (lacks == Lacks::kReturn) return;
  const Group* const group = context_.state.FindStoredGroup(id.group);
  if (group == nullptr) return;  // The entry that is being applied has taken this name away, too.
  std::erase_if(waiting.copies, [group](const auto& copy) { return !IsProgressOf(*group, copy.second); });
  common::CountVisits(2 * waiting.copies.size());
  for (auto& [queue, copy] : waiting.copies) {
    copy.group = id.group;
    copy.group_id = index::IdOf(group->definition);
    // So it counts more than whatever a restored service has of another group under this name.
    copy.sequence = std::max(copy.sequence + 1, group->definition.version);
    if (context_.state.FindQueue({id.topic_id, queue}) != nullptr && !group->deleting) ended.kept.push_back(copy);
  }
}

void Consumers::Revise(const PlaceId& id, WaitingPlace& waiting) {
  if (waiting.lacks == WaitingPlace::Lacks::kNothing) return;
  Ended ended;
  Revise(id, waiting, ended);
  on_ended_(std::move(ended));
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
  RunAtPaceOfLog(context_, life_.watch(), common::Work::kGroups, [this] {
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
  std::vector<index::QueueProgress> copies = CopiesOf(place);
  if (copies.empty()) return;
  const PlaceId id = PlaceOf(copies.front());
  WaitingPlace& waiting = WaitingIn(id.topic_id)[id];
  std::erase_if(waiting.copies, [&place](const auto& copy) { return !IsProgressOf(*place.group, copy.second); });
  for (index::QueueProgress& copy : copies) waiting.TryAdd(std::move(copy));
  waiting.lacks = WaitingPlace::Lacks::kRenaming;
  Revise(id, waiting, ended);
}

}  // namespace fulmar::broker
