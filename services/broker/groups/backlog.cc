#include "services/broker/groups/backlog.h"

#include <algorithm>

namespace fulmar::broker {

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
      // A queue that was added since the group last asked is all new to it.
      const bool knows = i < reader->queues.size();
      of.first = std::min(of.first, knows ? reader->queues[i]->progress.cursor() : counters.min);
      of.messages =
          std::max(of.messages, knows ? reader->queues[i]->progress.Lag(counters.next) : counters.next - counters.min);
    }
    if (backlog.readers.empty()) of = {.first = counters.min, .messages = counters.next - counters.min};
    of.first = std::max(of.first, counters.min);
  }
  return backlog;
}

}  // namespace fulmar::broker
