#include "services/broker/base/retry_topics.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/state/records.h"
#include "services/broker/state/slice_bounds.h"

namespace fulmar::broker {
namespace {

void CountAllTimers(ShardContext& context) {
  if (!context.state.held().CountMoreTimers(kLookUpsPerSlice)) context.Post([&context] { CountAllTimers(context); });
}

// Of two rows, the log keeps the one with the higher sequence. So the high bits of a note's sequence count its
// removals, and these low bits grow as its offset falls.
constexpr uint64_t kOffsetBits = (uint64_t{1} << 40) - 1;

ShardState::ProgressId IdOfRetriesNote(const index::RetriesNote& note) {
  return {index::RowOfRetriesNote(note, 0).group, {0, 0}, "", 0};
}

uint64_t LoggedSequence(const ShardContext& context, const index::RetriesNote& note) {
  const auto row = context.state.logged_progress().find(IdOfRetriesNote(note));
  return row == context.state.logged_progress().end() ? 0 : row->second.sequence;
}

}  // namespace

Topic* FindRetryTopic(ShardContext& context, std::string_view group) {
  Topic* const topic = context.state.FindTopic(absl::StrCat(index::kRetryPrefix, group));
  return topic == nullptr || topic->deleting ? nullptr : topic;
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

std::string EncodeSkip(const ShardContext& context, const index::RetriesNote& note, int64_t offset) {
  const uint64_t logged = LoggedSequence(context, note);
  const uint64_t sequence = (logged | kOffsetBits) - std::min(static_cast<uint64_t>(offset), kOffsetBits - 1);
  return sequence <= logged ? "" : EncodeProgressBatch({index::Encode(index::RowOfRetriesNote(note, sequence))});
}

std::string EncodeRemoval(const ShardContext& context, const index::RetriesNote& note) {
  index::QueueProgress row = index::RowOfRetriesNote(note, (LoggedSequence(context, note) | kOffsetBits) + 1);
  row.deleted = true;
  return EncodeProgressBatch({index::Encode(row)});
}

std::optional<int64_t> OffsetInNote(const ShardContext& context, const index::RetriesNote& note) {
  const uint64_t bits = LoggedSequence(context, note) & kOffsetBits;
  return bits == 0 ? std::nullopt : std::optional(static_cast<int64_t>(kOffsetBits - bits));
}

int64_t RetriesNotDue(ShardContext& context, const Topic& topic) {
  if (!topic.definition.name.starts_with(index::kRetryPrefix)) return 0;
  if (!context.state.held().counts_timers()) CountAllTimers(context);
  return context.state.held().TimersOf(topic.definition.topic_id);
}

}  // namespace fulmar::broker
