#include "services/broker/delivery/new_queues.h"

#include <algorithm>
#include <utility>

namespace fulmar::broker {

using Reported = absl::StatusOr<index::TopicDefinition>;

void NewQueues::OnBroadcaster(const Topic& topic) {
  if (!topic.definition.has_broadcasters) Mark(topic, index::HolderReport::What::kHasBroadcasters);
}

void NewQueues::OnLock(const Topic& topic) {
  if (!topic.definition.has_ordered_listeners) Mark(topic, index::HolderReport::What::kHasOrderedListeners);
}

// If the report fails, the reader's next call repeats it. Retry topics get no new queues.
void NewQueues::Mark(const Topic& topic, index::HolderReport::What what) {
  const uint32_t id = topic.definition.topic_id;
  if (topic.definition.name.starts_with(index::kRetryPrefix) || !marking_.insert(id).second) return;
  context_.env.definitions.ReportHolder(
      {.shard = context_.options.name, .topic_id = id, .what = what, .ends = {}},
      context_.OnShard<Reported>([this, id](const Reported&) { marking_.erase(id); }));
}

// A client needs one lifetime to get the new route, and shares its queues out again only 20 s after that. A shard is in
// the routes only while it serves, so each keeps its own time.
void NewQueues::Watch(const Topic& topic) {
  const index::TopicDefinition& definition = topic.definition;
  if (const auto timer = waiting_.extract(definition.topic_id)) context_.env.shard.Cancel(timer.mapped());
  if (definition.earlier && std::ranges::count(definition.shards, context_.options.name) > 0)
    ReportAfter(2 * context_.options.route_lifetime, definition.topic_id, definition.version);
}

// It repeats the report until Watch() sees the next definition.
void NewQueues::ReportAfter(absl::Duration pause, uint32_t topic_id, uint64_t version) {
  waiting_[topic_id] = context_.After(pause, [this, topic_id, version] {
    const Topic* const topic = context_.state.FindTopic(topic_id);
    if (topic == nullptr || topic->left) return void(waiting_.erase(topic_id));
    context_.env.definitions.ReportHolder({.shard = context_.options.name,
                                           .topic_id = topic_id,
                                           .what = index::HolderReport::What::kReadersKnow,
                                           .ends = {},
                                           .version = version},
                                          [](const Reported&) {});
    ReportAfter(absl::Seconds(2), topic_id, version);
  });
}

void NewQueues::Stop() {
  for (const auto& [topic_id, timer] : std::exchange(waiting_, {})) context_.env.shard.Cancel(timer);
}

}  // namespace fulmar::broker
