#include "services/broker/delivery/parked_receives.h"

#include <algorithm>

namespace fulmar::broker {

WaitingReceive& ParkedReceives::Add(std::unique_ptr<WaitingReceive> receive) {
  WaitingReceive& added = *receive;
  deadlines_.emplace(added.deadline_ms, added.id);
  if (added.subscriber != 0) of_subscribers_.emplace(added.subscription, added.subscriber, added.id);
  receives_[added.id] = std::move(receive);
  Arm();
  return added;
}

WaitingReceive* ParkedReceives::Find(ReceiveId id) {
  auto it = receives_.find(id);
  return it == receives_.end() ? nullptr : it->second.get();
}

std::unique_ptr<WaitingReceive> ParkedReceives::Remove(ReceiveId id) {
  auto it = receives_.find(id);
  if (it == receives_.end()) return nullptr;
  std::unique_ptr<WaitingReceive> receive = std::move(it->second);
  receives_.erase(it);
  if (receive->subscriber != 0) of_subscribers_.erase({receive->subscription, receive->subscriber, id});
  deadlines_.erase({receive->deadline_ms, id});
  return receive;
}

std::vector<ReceiveId> ParkedReceives::All() const {
  std::vector<ReceiveId> ids;
  ids.reserve(receives_.size());
  for (const auto& [id, receive] : receives_) ids.push_back(id);
  return ids;
}

std::vector<uint64_t> ParkedReceives::Subscriptions() const {
  std::vector<uint64_t> ids;
  for (const auto& [id, receive] : receives_) {
    ids.push_back(receive->subscription);
    if (!receive->taken.empty() && receive->taken_from != receive->subscription) ids.push_back(receive->taken_from);
  }
  return ids;
}

std::vector<ReceiveId> ParkedReceives::Of(const std::vector<uint64_t>& subscriptions) const {
  if (subscriptions.empty()) return {};
  std::vector<uint64_t> sorted = subscriptions;
  std::sort(sorted.begin(), sorted.end());
  const auto is_meant = [&sorted](uint64_t id) { return std::binary_search(sorted.begin(), sorted.end(), id); };
  std::vector<ReceiveId> ids;
  for (const auto& [id, receive] : receives_) {
    if (is_meant(receive->subscription) || (!receive->taken.empty() && is_meant(receive->taken_from))) ids.push_back(id);
  }
  return ids;
}

bool ParkedReceives::AddOfSubscriber(uint64_t subscription, uint64_t subscriber, std::vector<ReceiveId>& ids) const {
  const auto begin = of_subscribers_.lower_bound({subscription, subscriber, 0}), end = of_subscribers_.upper_bound({subscription, subscriber, UINT64_MAX});
  for (auto it = begin; it != end; ++it) ids.push_back(std::get<2>(*it));
  return begin != end;
}

// The timer may be early (its receive was answered meanwhile), never late.
void ParkedReceives::Arm() {
  if (deadlines_.empty()) return;
  const int64_t first = deadlines_.begin()->first;
  if (timer_ != 0) {
    if (timer_ms_ <= first) return;
    context_.env.shard.Cancel(timer_);
  }
  timer_ms_ = first;
  // Rounded up: the steady clock in milliseconds is cut off, and a poll must not end before its time.
  timer_ = context_.After(absl::Milliseconds(std::max<int64_t>(0, first - context_.NowMs())), [this] { OnTimer(); });
}

void ParkedReceives::OnTimer() {
  timer_ = 0;
  const int64_t now_ms = context_.NowMs();
  std::vector<ReceiveId> over;
  for (auto it = deadlines_.begin(); it != deadlines_.end() && it->first <= now_ms; ++it) over.push_back(it->second);
  for (const ReceiveId id : over) {
    WaitingReceive* receive = Find(id);
    if (receive == nullptr) continue;
    deadlines_.erase({receive->deadline_ms, id});
    on_deadline_(*receive);  // removes it, or lets it end when its bodies are there
  }
  Arm();
}

}  // namespace fulmar::broker
