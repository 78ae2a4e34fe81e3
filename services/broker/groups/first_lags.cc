#include "services/broker/groups/first_lags.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/match.h"

namespace fulmar::broker {

FirstLags::FirstLags(const ShardContext& context, Consumers& consumers, const ClientTable& clients)
    : context_(context), consumers_(consumers), clients_(clients) {}

void FirstLags::FindUnread() {
  Consumers::Unread& known = consumers_.unread();
  known.walk.Next(context_.state.topics(), [&](const std::string& name, const std::unique_ptr<Topic>& topic) {
    if (!IsUnread(*topic)) return;
    known.topics.insert(name);
    if (known.topics.size() > kMaxTopics) known.topics.erase(std::prev(known.topics.end()));
  });
  for (auto name = known.topics.begin(); name != known.topics.end();) {
    const auto topic = context_.state.topics().find(*name);
    const bool is_unread = topic != context_.state.topics().end() && IsUnread(*topic->second);
    if (is_unread) unread_.push_back(topic->second.get());
    name = is_unread ? std::next(name) : known.topics.erase(name);
  }
}

// Not one of the system's own, such as dead letters.
bool FirstLags::IsUnread(const Topic& topic) const {
  if (topic.deleting || topic.left || absl::StartsWith(topic.definition.name, "%")) return false;
  const bool is_empty = std::all_of(topic.queues.begin(), topic.queues.end(),
                                    [](const Queue* queue) { return queue->counters.min == queue->counters.next; });
  return !is_empty &&
         !consumers_.IsRead(topic.definition.topic_id, [](const Subscription& reader) { return reader.in_use(); });
}

bool FirstLags::HasNoPlace(const Group& group) const {
  if (group.deleting || group.definition.mode != index::ConsumeMode::kClustering) return false;
  if (group.definition.name == kToolsGroup) return false;
  if (context_.state.subscriptions().HasLive(group.definition)) return false;
  const std::string& name = group.definition.name;
  return !consumers_.HasPlace(name) && clients_.MembersOf(name).empty();
}

void FirstLags::ForEachOf(const Group& group, Visit visit) {
  if (groups_ == kMaxGroups || !HasNoPlace(group)) return;
  if (++groups_ == 1) FindUnread();
  for (const Topic* topic : unread_) {
    common::CountVisits(topic->queues.size());
    for (const Queue* queue : topic->queues) {
      const int64_t from = consumers_.BeginOf(group, *queue);
      if (from < queue->counters.next) visit(*topic, *queue, from);
    }
  }
}

}  // namespace fulmar::broker
