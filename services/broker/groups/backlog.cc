#include "services/broker/groups/backlog.h"

#include <algorithm>

namespace fulmar::broker {
namespace {

// A queue that was added since the group last asked is all new to it.
int64_t UnconsumedIn(const Subscription& reader, size_t queue) {
  const index::QueueCounters& counters = reader.topic->queues[queue]->counters;
  return queue < reader.queues.size() ? reader.queues[queue]->progress.Lag(counters.next)
                                      : counters.next - counters.min;
}

}  // namespace

std::vector<Subscription*> ReadersOf(Consumers& consumers, const Topic& topic, std::string_view groups) {
  std::vector<Subscription*> readers;
  consumers.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& subscription) {
    if (!subscription.group_name().starts_with(groups)) return;
    if (subscription.in_use() && (subscription.instance == nullptr || subscription.instance->here))
      readers.push_back(&subscription);
  });
  return readers;
}

Backlog BacklogOf(Consumers& consumers, const Topic& topic, std::string_view groups) {
  Backlog backlog{.queues = {}, .readers = ReadersOf(consumers, topic, groups)};
  for (const Queue* const queue : topic.queues) {
    const index::QueueCounters& counters = queue->counters;
    const int64_t first = backlog.readers.empty() ? counters.min : counters.next;
    backlog.queues.push_back({.first = first, .messages = counters.next - first});
  }
  int64_t most = -1;
  for (const Subscription* const reader : backlog.readers) {
    int64_t unconsumed = 0;
    for (size_t i = 0; i < topic.queues.size(); ++i) {
      Backlog::OfQueue& of = backlog.queues[i];
      const int64_t min = topic.queues[i]->counters.min, messages = UnconsumedIn(*reader, i);
      of.first =
          std::max(min, std::min(of.first, i < reader->queues.size() ? reader->queues[i]->progress.cursor() : min));
      of.messages = std::max(of.messages, messages);
      unconsumed += messages;
    }
    if (unconsumed <= most) continue;
    most = unconsumed;
    backlog.slowest = reader->group_name();
  }
  return backlog;
}

std::vector<const Subscription*> SlowestIn(const std::vector<Subscription*>& readers, const Queue& queue) {
  const auto number = static_cast<size_t>(queue.id.queue);
  const Subscription* slowest = nullptr;  // of those that have consumed nothing beyond their cursor
  int64_t its_cursor = INT64_MAX;
  std::vector<const Subscription*> others;
  for (const Subscription* const reader : readers) {
    if (number >= reader->queues.size()) return {reader};
    const GroupQueue& progress = reader->queues[number]->progress;
    if (progress.cursor() >= its_cursor) continue;
    if (progress.Lag(queue.counters.next) < queue.counters.next - progress.cursor()) {
      others.push_back(reader);
      continue;
    }
    slowest = reader;
    its_cursor = progress.cursor();
  }
  std::erase_if(others,
                [&](const Subscription* other) { return other->queues[number]->progress.cursor() >= its_cursor; });
  if (slowest != nullptr) others.push_back(slowest);
  return others;
}

int64_t UnconsumedOf(const Subscription& reader) {
  int64_t messages = 0;
  for (size_t i = 0; i < reader.topic->queues.size(); ++i) messages += UnconsumedIn(reader, i);
  return messages;
}

}  // namespace fulmar::broker
