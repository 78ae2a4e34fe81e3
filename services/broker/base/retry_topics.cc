#include "services/broker/base/retry_topics.h"

#include "absl/strings/str_cat.h"
#include "services/broker/state/slice_bounds.h"

namespace fulmar::broker {
namespace {

void CountAllTimers(ShardContext& context) {
  if (!context.state.held().CountMoreTimers(kLookUpsPerSlice)) context.Post([&context] { CountAllTimers(context); });
}

}  // namespace

Topic* FindRetryTopic(ShardContext& context, std::string_view group) {
  Topic* const topic = context.state.FindTopic(absl::StrCat(index::kRetryPrefix, group));
  return topic == nullptr || topic->deleting ? nullptr : topic;
}

const Topic* FindStoredRetryTopic(ShardContext& context, const Group& group) {
  const uint64_t group_id = index::IdOf(group.definition);
  for (const auto& [id, topic] : context.state.deleted_topics()) {
    if (topic->definition.deleted->group_id == group_id) return topic;
  }
  return FindRetryTopic(context, group.definition.name);
}

std::vector<const Topic*> SourcesOfRetries(ShardContext& context, const Topic& retries) {
  const std::string_view name = index::LastNameOf(retries.definition);
  if (!name.starts_with(index::kRetryPrefix)) return {};
  const Group* const group = retries.definition.deleted
                                 ? context.state.FindStoredGroup(retries.definition.deleted->group_id)
                                 : context.state.FindGroup(name.substr(index::kRetryPrefix.size()));
  if (group == nullptr) return {};
  std::vector<const Topic*> sources;
  for (const index::SubscriptionId& id : context.state.subscriptions().OfGroup(group->definition.name)) {
    const Topic* const source = context.state.FindStoredTopic(id.topic_id);
    if (source != nullptr && context.state.subscriptions().FindLive(group->definition, id.topic_id) != nullptr)
      sources.push_back(source);
  }
  return sources;
}

std::optional<int64_t> OffsetInNote(const ShardContext& context, const index::RetriesNote& note) {
  const ShardState::ProgressId row{index::RowOfRetriesNote(note, 0).group, {0, 0}, "", 0};
  if (!context.state.logged_progress().contains(row)) return std::nullopt;
  const absl::StatusOr<index::QueueProgress> noted = context.state.ReadLoggedProgress(row);
  if (!noted.ok()) return 0;  // That repeats retries at worst.
  return noted->deleted ? std::nullopt : std::optional(noted->cursor);
}

int64_t RetriesNotDue(ShardContext& context, const Topic& topic) {
  if (!topic.definition.name.starts_with(index::kRetryPrefix)) return 0;
  if (!context.state.held().counts_timers()) CountAllTimers(context);
  return context.state.held().TimersOf(topic.definition.topic_id);
}

}  // namespace fulmar::broker
