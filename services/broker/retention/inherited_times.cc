#include "services/broker/retention/inherited_times.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/state/records.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

using index::TimeNote;

ShardState::ProgressId RowOfNote(TimeNote note) { return {index::GroupOfNote(note), {0, 0}, "", 0}; }

// Zero: the server's limits apply.
absl::Duration TimeInheritedFrom(const ShardContext& context, const Topic& source) {
  const index::Retention& limits = source.definition.retention;
  return std::max(limits.unconsumed, limits.time > context.options.retention_time ? limits.time : absl::ZeroDuration());
}

bool HoldsInheritingMessages(const Topic* topic) {
  return topic != nullptr && !InheritsFrom(*topic).empty() &&
         std::any_of(topic->queues.begin(), topic->queues.end(),
                     [](const Queue* queue) { return queue->counters.min < queue->counters.next; });
}

}  // namespace

std::string_view InheritsFrom(const Topic& topic) {
  const std::string_view name = topic.definition.name;
  if (name.starts_with(index::kDeadLetterPrefix) && topic.definition.retention == index::Retention())
    return name.substr(index::kDeadLetterPrefix.size());
  return name.starts_with(index::kRetryPrefix) ? name.substr(index::kRetryPrefix.size()) : std::string_view();
}

absl::Duration UnconsumedTime(ShardContext& context, Consumers& consumers, const Topic& topic) {
  if (topic.is_set_aside()) return index::kMaxRetention;
  absl::Duration time = topic.definition.retention.unconsumed;
  // What is deleted has no places, but may come back.
  for (const Topic* const source : SourcesOfRetries(context, topic))
    time = std::max(time, TimeInheritedFrom(context, *source));
  const std::string_view group = InheritsFrom(topic);
  if (group.empty()) return time;
  consumers.ForEachOfGroup(group, [&](const Subscription& subscription) {
    time = std::max(time, TimeInheritedFrom(context, *subscription.topic));
  });
  const auto& rows = context.state.logged_progress();
  for (auto row = rows.lower_bound(RowOfNote({topic.definition.topic_id, 0})); row != rows.end(); ++row) {
    const std::optional<TimeNote> note = index::TimeNoteOfGroup(row->first.group);
    if (!note.has_value() || note->dead_letters != topic.definition.topic_id) break;
    if (consumers.Find(group, note->source) == nullptr) time = std::max(time, index::TimeInNote(row->second.sequence));
  }
  return time;
}

bool LengthensInheritedTime(ShardContext& context, Consumers& consumers, const Subscription& added) {
  const absl::Duration time = TimeInheritedFrom(context, *added.topic);
  const auto holds = [&](std::string_view prefix) {
    return HoldsInheritingMessages(context.state.FindTopic(absl::StrCat(prefix, added.group_name())));
  };
  if (time == absl::ZeroDuration() || !(holds(index::kDeadLetterPrefix) || holds(index::kRetryPrefix))) return false;
  absl::Duration before;
  consumers.ForEachOfGroup(added.group_name(), [&](const Subscription& other) {
    if (&other != &added) before = std::max(before, TimeInheritedFrom(context, *other.topic));
  });
  return time > before;
}

void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Topic& topic) {
  if (!topic.definition.name.starts_with(index::kDeadLetterPrefix) || !HoldsInheritingMessages(&topic)) return;
  const auto& rows = context.state.logged_progress();
  std::vector<std::string> notes;
  consumers.ForEachOfGroup(InheritsFrom(topic), [&](const Subscription& subscription) {
    const TimeNote note{topic.definition.topic_id, subscription.topic->definition.topic_id};
    const index::QueueProgress row = index::RowOfTimeNote(note, TimeInheritedFrom(context, *subscription.topic));
    const auto noted = rows.find(RowOfNote(note));
    if (row.sequence > (noted == rows.end() ? 0 : noted->second.sequence)) notes.push_back(index::Encode(row));
  });
  if (notes.empty()) return;
  context.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(notes), log::Durability::kSync,
                      log::AppendClass::kInternal, [](const absl::StatusOr<log::RecordPlace>& /*place*/) {});
}

void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Changes& changes) {
  const auto note = [&context, &consumers](const Topic* topic) {
    if (topic != nullptr) NoteInheritedTimes(context, consumers, *topic);
  };
  for (const Queue* const queue : changes.grown) note(context.state.FindTopic(queue->id.topic_id));
  std::vector<std::string> sources;
  for (const std::string& name : changes.topics) {
    const Topic* const changed = context.state.FindTopic(name);
    note(changed);
    if (changed != nullptr && TimeInheritedFrom(context, *changed) != absl::ZeroDuration()) sources.push_back(name);
  }
  if (sources.empty()) return;
  consumers.ForEachOfTopicsInSlices(sources, [&context, note](const Subscription& reader) {
    note(context.state.FindTopic(index::DeadLetterTopicOf(reader.group_name())));
  });
}

bool IsObsoleteTimeNote(ShardState& state, const ShardState::ProgressId& id) {
  const std::optional<TimeNote> note = index::TimeNoteOfGroup(id.group);
  return note.has_value() && state.FindStoredTopic(note->dead_letters) == nullptr;
}

}  // namespace fulmar::broker
