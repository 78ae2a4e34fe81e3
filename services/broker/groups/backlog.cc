#include "services/broker/groups/backlog.h"

#include <algorithm>

namespace fulmar::broker {

int64_t CursorIn(const Subscription& reader, size_t queue) {
  const SubscribedQueue* const own = reader.queues().Find(static_cast<int64_t>(queue));
  return own == nullptr ? 0 : own->progress.cursor();
}

int64_t UnconsumedIn(const Subscription& reader, size_t queue) {
  const SubscribedQueue* const own = reader.queues().Find(static_cast<int64_t>(queue));
  return own == nullptr ? 0 : own->progress.Lag(own->queue.counters.next);
}

int64_t UnconsumedOf(const Subscription& reader) {
  int64_t messages = 0;
  for (const auto& own : reader.queues()) messages += own->progress.Lag(own->queue.counters.next);
  return messages;
}

void BacklogSurvey::Add(const Subscription& reader) {
  if (!CountsInBacklog(reader) || !reader.group_name().starts_with(groups_)) return;
  ++readers_;
  queues_.resize(reader.topic->queues.size());
  common::CountVisits(queues_.size());
  int64_t unconsumed = 0;
  for (size_t i = 0; i < queues_.size(); ++i) {
    OfQueue& of = queues_[i];
    const int64_t next = reader.topic->queues[i]->counters.next;
    const int64_t cursor = CursorIn(reader, i), messages = UnconsumedIn(reader, i);
    unconsumed += messages;
    ++of.readers;
    of.lowest_cursor = std::min(of.lowest_cursor, cursor);
    of.least_done = std::min(of.least_done, next - messages);
    of.consumed += next - messages;
    if (cursor >= of.slowest_without_gaps.cursor) continue;
    if (messages < next - cursor) {
      of.with_gaps.push_back({reader.id, cursor});
    } else {
      of.slowest_without_gaps = {reader.id, cursor};
    }
  }
  if (unconsumed <= most_unconsumed_) return;
  most_unconsumed_ = unconsumed;
  slowest_ = reader.group_name();
}

Backlog BacklogSurvey::AtMost(const Topic& topic) const {
  Backlog backlog{.queues = {}, .readers = readers_, .slowest = slowest_};
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const index::QueueCounters& counters = topic.queues[i]->counters;
    Backlog::OfQueue& of = backlog.queues.emplace_back();
    of.first = counters.min;
    of.messages = counters.next - counters.min;
    if (i >= queues_.size() || queues_[i].readers < readers_) continue;
    of.first = std::clamp(queues_[i].lowest_cursor, counters.min, counters.next);
    of.messages = std::min(of.messages, counters.next - queues_[i].least_done);
    of.consumed = queues_[i].consumed;
  }
  return backlog;
}

Backlog BacklogSurvey::AtLeast(Consumers& consumers, const Topic& topic) const {
  Backlog backlog = AtMost(topic);
  if (readers_ == 0) return backlog;
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const index::QueueCounters& counters = topic.queues[i]->counters;
    Backlog::OfQueue& of = backlog.queues[i];
    of.first = counters.next;
    of.messages = 0;
    if (i >= queues_.size()) continue;
    const OfQueue& seen = queues_[i];
    const auto look_again = [&](const Reader& slow) {
      common::CountVisits(1);
      const Subscription* const reader = consumers.Find(slow.id);
      if (reader == nullptr || reader->topic != &topic) return;
      of.slowest.push_back(reader);
      of.first = std::max(counters.min, std::min(of.first, CursorIn(*reader, i)));
      of.messages = std::max(of.messages, UnconsumedIn(*reader, i));
    };
    for (const Reader& reader : seen.with_gaps) {
      if (reader.cursor < seen.slowest_without_gaps.cursor) look_again(reader);
    }
    look_again(seen.slowest_without_gaps);
  }
  return backlog;
}

}  // namespace fulmar::broker
