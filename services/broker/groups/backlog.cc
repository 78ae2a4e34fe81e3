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

Backlog BacklogOf(Consumers& consumers, const Topic& topic, std::string_view groups) {
  Backlog backlog;
  consumers.ForEachOfTopic(topic.definition.topic_id, [&](Subscription& subscription) {
    if (!subscription.group_name().starts_with(groups)) return;
    if (subscription.in_use() && (subscription.instance == nullptr || subscription.instance->here))
      backlog.readers.push_back(&subscription);
  });
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const index::QueueCounters& counters = topic.queues[i]->counters;
    Backlog::OfQueue& of = backlog.queues.emplace_back(Backlog::OfQueue{.first = counters.next, .messages = 0});
    for (const Subscription* reader : backlog.readers) {
      const bool knows = i < reader->queues.size();
      of.first = std::min(of.first, knows ? reader->queues[i]->progress.cursor() : counters.min);
      of.messages = std::max(of.messages, UnconsumedIn(*reader, i));
    }
    if (backlog.readers.empty()) of = {.first = counters.min, .messages = counters.next - counters.min};
    of.first = std::max(of.first, counters.min);
  }
  return backlog;
}

int64_t UnconsumedOf(const Subscription& reader) {
  int64_t messages = 0;
  for (size_t i = 0; i < reader.topic->queues.size(); ++i) messages += UnconsumedIn(reader, i);
  return messages;
}

std::string_view SlowestGroup(const Backlog& backlog) {
  const auto slowest =
      std::max_element(backlog.readers.begin(), backlog.readers.end(),
                       [](const auto* a, const auto* b) { return UnconsumedOf(*a) < UnconsumedOf(*b); });
  if (slowest == backlog.readers.end()) return "";
  return (*slowest)->group_name();
}

}  // namespace fulmar::broker
