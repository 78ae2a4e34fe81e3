// The part of Consumers that ends subscriptions: with their topic, their group, or their client of a broadcast group.
#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "services/broker/base/slices.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/groups/starts/broadcast_starts.h"
#include "services/index/deleted.h"

namespace fulmar::broker {

void Consumers::Drop(std::unique_ptr<Subscription> dropped, Ended& ended) {
  PlaceId place = dropped->place();
  Drop(std::move(dropped), std::move(place), ended);
}

// Topic, group and queues of the subscription may be gone already: only ids are used here.
void Consumers::Drop(std::unique_ptr<Subscription> dropped, PlaceId id, Ended& ended) {
  Subscription& subscription = *dropped_.emplace_back(std::move(dropped));
  int64_t flights = 0;
  EndedPlace place{std::move(id), {}};
  for (const auto& queue : subscription.queues()) {
    flights += queue->progress.flights();
    waiting_bytes_ -= std::exchange(queue->counted_bytes_, 0);
    if (!queue->writes.is_worth_keeping()) continue;
    place.queues.push_back(queue->writes.DeletionOf(queue->number));
    first_sequence_ = std::max(first_sequence_, place.queues.back().sequence);
  }
  if (flights > 0) ended.freed.emplace_back(subscription.group_key, flights);
  if (!place.queues.empty() && !kept_.contains(subscription.topic_id)) ended.forget.push_back(std::move(place));
  Unlist(subscription, ended);
}

void Consumers::Unlist(Subscription& subscription, Ended& ended) {
  AddOut(subscription, -subscription.out_);
  ended.subscriptions.push_back(subscription.id);
  of_topic_.erase({subscription.topic_id, subscription.id});
  with_waiting_.erase({subscription.topic_id, subscription.id});
  without_queues_.erase(subscription.id);
  by_id_.erase(subscription.id);
}

void Consumers::FreeDropped() {
  int64_t elements = 0;
  for (const auto& subscription : dropped_) {
    for (const auto& queue : subscription->queues()) elements += 1 + queue->progress.flights();
  }
  if (elements < common::kVisitsPerSlice) return dropped_.clear();
  context_.env.reader.Post([gone = std::exchange(dropped_, {})] {});
}

void Consumers::RemoveTopic(uint32_t topic_id, const std::string& name, Progress progress) {
  Arrived(topic_id);
  Adopted& kept = kept_[topic_id];
  for (auto place = adopted_.begin(); place != adopted_.end();) {
    if (place->first.topic_id == topic_id) kept.try_emplace(place->first, std::move(place->second));
    place = place->first.topic_id == topic_id ? adopted_.erase(place) : std::next(place);
  }
  if (progress == Progress::kEnds) {
    DiscardWaiting(kept);
    kept_.erase(topic_id);
  }
  const bool is_under_way = !deleted_topics_.empty();
  deleted_topics_.try_emplace({topic_id, last_id_}, name);
  if (!is_under_way)
    Slices::Run(context_, life_.watch(), common::Work::kGroups, [this] { return DropSomeOfDeletedTopics(); });
}

Consumers::DeletedTopics::const_iterator Consumers::DeletedTopicOf(const Subscription& subscription) const {
  const auto deleted = deleted_topics_.lower_bound({subscription.topic_id, subscription.id});
  return deleted != deleted_topics_.end() && deleted->first.first == subscription.topic_id ? deleted
                                                                                           : deleted_topics_.end();
}

uint64_t Consumers::FirstIdOfTopic(uint32_t topic_id) const {
  const auto after = deleted_topics_.upper_bound({topic_id, UINT64_MAX});
  if (after == deleted_topics_.begin() || std::prev(after)->first.first != topic_id) return 0;
  return std::prev(after)->first.second + 1;
}

bool Consumers::DropSomeOfDeletedTopics() {
  Ended ended;
  for (const common::SliceBudget budget; !deleted_topics_.empty() && !budget.spent();) {
    const std::pair<uint32_t, uint64_t> last = deleted_topics_.begin()->first;
    const auto reader = of_topic_.lower_bound({last.first, 0});
    if (reader != of_topic_.end() && reader->first <= last) {
      DropOfDeletedTopic(*reader->second, ended);
    } else {
      deleted_topics_.erase(deleted_topics_.begin());
    }
  }
  FreeDropped();
  on_ended_(std::move(ended));
  return deleted_topics_.empty();
}

void Consumers::DropOfDeletedTopics(std::string_view group) {
  const auto of_group = deleted_topics_.empty() ? groups_.end() : groups_.find(group);
  if (of_group == groups_.end()) return;
  std::vector<Subscription*> readers;
  for (const auto& [key, subscription] : of_group->second) {
    if (IsOfDeletedTopic(*subscription)) readers.push_back(subscription.get());
  }
  Ended ended;
  for (Subscription* const reader : readers) DropOfDeletedTopic(*reader, ended);
  FreeDropped();
  on_ended_(std::move(ended));
}

void Consumers::DropOfDeletedTopic(Subscription& reader, Ended& ended) {
  constexpr size_t kMostDeletedTopics = 256, kVisitsPerDrop = 4;
  common::CountVisits(kVisitsPerDrop + reader.queues().size());
  const std::string& name = DeletedTopicOf(reader)->second;
  if (reader.instance != nullptr && reader.succession->standing() != index::Standing::kSucceeded) {
    absl::btree_set<std::string>& deleted = reader.instance->deleted_topics;
    if (deleted.size() == kMostDeletedTopics) deleted.erase(deleted.begin());
    deleted.insert(name);
  }
  if (reader.instance == nullptr) orphaned_filters_.Keep(reader.group_key, name, reader.takers);
  KeepOfDeletedTopic(reader, ended);
  const auto group = groups_.find(reader.group_key);
  Drop(std::move(group->second.extract({reader.instance_id(), reader.topic_id}).mapped()), ended);
  if (group->second.empty()) groups_.erase(group);
}

Consumers::Ended Consumers::RemoveGroup(std::string_view group) {
  DropOfDeletedTopics(group);
  Ended ended;
  auto it = groups_.find(group);
  if (it != groups_.end()) {
    for (auto& [key, subscription] : it->second) {
      if (subscription->instance == nullptr)
        orphaned_filters_.Keep(subscription->group_key, subscription->topic_name(), subscription->takers);
      Drop(std::move(subscription), ended);
    }
    FreeDropped();
    groups_.erase(it);
  }
  Adopted waiting = TakeWaitingOf(group);
  if (!index::IsHiddenName(group)) {  // The copies of the next group with this name must count more.
    for (const auto& [id, place] : waiting) {
      for (const auto& [queue, copy] : place.copies) first_sequence_ = std::max(first_sequence_, copy.sequence + 1);
    }
  }
  DiscardWaiting(waiting);
  instances_.RemoveGroup(group);
  return ended;
}

Consumers::Ended Consumers::RemoveSubscription(const index::SubscriptionId& id) {
  DropOfDeletedTopics(id.group);
  Ended ended;
  if (const auto of_group = groups_.find(id.group); of_group != groups_.end()) {
    for (auto& [key, subscription] : of_group->second) {
      if (key.second != id.topic_id) continue;
      EnsureQueues(*subscription);  // The offset service is told to forget these.
      if (subscription->instance == nullptr)
        orphaned_filters_.Keep(id.group, subscription->topic_name(), subscription->takers);
      Drop(std::move(subscription), ended);
    }
    absl::erase_if(of_group->second, [](const auto& each) { return each.second == nullptr; });
    FreeDropped();
  }
  Adopted& waiting = WaitingIn(id.topic_id);
  waiting.erase(waiting.lower_bound({id.group, id.topic_id, ""}), waiting.lower_bound({id.group, id.topic_id + 1, ""}));
  return ended;
}

Consumers::Ended Consumers::SweepInstances(absl::FunctionRef<void(SubscribedQueue&)> save) {
  if (!deleted_topics_.empty()) return {};  // the clients do not know yet which of those they have read
  if (!without_queues_.empty()) return {};  // This would restore all of them in one step.
  const int64_t now_ms = context_.NowMs();
  const auto is_here = [this](const std::string& group, const BroadcastInstances::Instance& instance) {
    const Group* its_group = context_.state.FindGroup(group);
    return its_group != nullptr && its_group->definition.mode == index::ConsumeMode::kBroadcast && !instance.has_left &&
           clients_.Alive(instance.client_id);
  };
  const auto has_place = [this](const std::string& group, const BroadcastInstances::Instance& instance) {
    const auto of_group = groups_.find(group);
    if (of_group == groups_.end()) return false;
    const auto any = of_group->second.lower_bound({instance.id, 0});
    return any != of_group->second.end() && any->first.first == instance.id;
  };
  Ended ended;
  BroadcastInstances::Gone gone = instances_.TakeGone(now_ms, is_here, has_place);
  for (auto& [group, instance] : gone) {
    const auto of_group = groups_.find(group);
    if (of_group == groups_.end()) continue;
    for (auto it = of_group->second.lower_bound({instance.id, 0});
         it != of_group->second.end() && it->first.first == instance.id;) {
      const Subscription& place = *it->second;
      const bool was_in_lag = place.in_use() && place.succession->is_awaited();
      if (const int64_t lost = was_in_lag ? UnconsumedOf(place) : 0; lost > 0)
        context_.observer().OnLost(place.topic_name(), group, static_cast<uint64_t>(lost));
      Drop(std::move(it->second), {group, it->first.second, instance.client_id}, ended);
      it = of_group->second.erase(it);
    }
  }
  for (const Subscription* const place : broadcast_starts_->Sweep(save)) {
    OfGroup& of_group = groups_.find(place->group_key)->second;
    Drop(std::move(of_group.extract({place->instance_id(), place->topic_id}).mapped()), ended);
  }
  FreeDropped();
  // By this time, the next leader tells which clients were the last to read a topic.
  instances_.ForEach([&](const std::string& group, BroadcastInstances::Instance& instance) {
    if (instance.seen_ms - instance.saved_ms < times::kSeenIsStoredMs) return;
    const auto of_group = groups_.find(group);
    if (of_group == groups_.end()) return;
    const auto any = of_group->second.lower_bound({instance.id, 0});
    if (any == of_group->second.end() || any->first.first != instance.id || any->second->queues().empty()) return;
    if (Subscription* const place = Current(*any->second); place != nullptr) save(place->queues().first());
  });
  return ended;
}

}  // namespace fulmar::broker
