#include "services/broker/groups/topic_changes.h"

#include <utility>

#include "services/broker/base/slices.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {
namespace {

constexpr size_t kVisitsPerChange = 4;  // it is also counted in the metrics

}  // namespace

void TopicChanges::Add(uint32_t topic_id, ProgressWrite write, Change change) {
  const auto [topic, is_first] = topics_.try_emplace(topic_id);
  topic->second.pending.push_back({++last_number_, write, std::move(change), {}});
  if (!is_first) return;
  topic->second.walk_is_for = last_number_;
  Slices::Run(context_, life_.watch(), common::Work::kGroups, [this, topic_id] { return Walk(topic_id); });
}

void TopicChanges::WhenMade(uint32_t topic_id, absl::AnyInvocable<void() &&> then) {
  const auto topic = topics_.find(topic_id);
  if (topic == topics_.end()) return std::move(then)();
  topic->second.pending.back().waiting.push_back(std::move(then));
}

void TopicChanges::TellLater(const SubscribedQueue& queue, ProgressWrite write) {
  untold_.push_back({queue.subscription.id, queue.queue.id.queue, write});
  if (std::exchange(will_tell_, true)) return;
  life_.Post([this] {
    Slices::Run(context_, life_.watch(), common::Work::kGroups, [this] {
      will_tell_ = !TellChanged(common::SliceBudget());
      return !will_tell_;
    });
  });
}

void TopicChanges::Clear() {
  will_tell_ = false;
  life_.Renew();
  topics_.clear();
  untold_.clear();
}

void TopicChanges::ApplyMissing(Subscription& subscription) {
  const uint64_t had = std::exchange(subscription.change_mark.last_, last_number_);
  const auto topic = topics_.find(subscription.topic_id);
  if (topic == topics_.end() || topic->second.pending.back().number <= had) return;
  if (!subscription.HasDefinitionsIn(context_.state)) return;
  for (Pending& pending : topic->second.pending) {
    if (pending.number <= had) continue;
    common::CountVisits(kVisitsPerChange);
    if (const SubscribedQueue* const queue = pending.change(subscription); queue != nullptr)
      untold_.push_back({subscription.id, queue->queue.id.queue, pending.write});
  }
}

bool TopicChanges::Walk(uint32_t topic_id) {
  OfTopic& topic = topics_.at(topic_id);
  const common::SliceBudget budget;
  while (true) {
    if (!TellChanged(budget)) return false;
    const Subscription* const next = consumers_.NextOfTopic(topic_id, topic.walked_to);  // which applies them
    if (next == nullptr) break;
    topic.walked_to = next->id;
  }
  std::vector<absl::AnyInvocable<void() &&>> waiting;
  for (; !topic.pending.empty() && topic.pending.front().number <= topic.walk_is_for; topic.pending.pop_front()) {
    for (auto& then : topic.pending.front().waiting) waiting.push_back(std::move(then));
  }
  topic.walk_is_for = last_number_;
  topic.walked_to = 0;
  const bool is_over = topic.pending.empty();
  if (is_over) topics_.erase(topic_id);
  for (auto& then : waiting) std::move(then)();
  return is_over;
}

bool TopicChanges::TellChanged(const common::SliceBudget& budget) {
  while (!untold_.empty() && !budget.spent()) {
    const Untold untold = untold_.front();
    untold_.pop_front();
    common::CountVisits(1);
    if (Subscription* const subscription = consumers_.Find(untold.subscription); subscription != nullptr)
      changed_(subscription->queues().At(untold.queue), untold.write);
  }
  return !budget.spent();
}

}  // namespace fulmar::broker
