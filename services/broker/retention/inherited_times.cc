#include "services/broker/retention/inherited_times.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {
namespace {

constexpr char kTimeNotePrefix[] = "(kept) ";  // no group's name can begin so

// Two topic ids, which stand in place of the row's group. Its sequence is the time in milliseconds.
struct TimeNote {
  uint32_t dead_letters = 0, source = 0;
};

ShardState::ProgressId RowOfNote(TimeNote note) {
  return {absl::StrCat(kTimeNotePrefix, note.dead_letters, " ", note.source), {0, 0}, "", 0};
}

std::optional<TimeNote> AsTimeNote(const ShardState::ProgressId& row) {
  absl::string_view text = row.group;
  if (!absl::ConsumePrefix(&text, kTimeNotePrefix)) return std::nullopt;
  const std::pair<absl::string_view, absl::string_view> ids = absl::StrSplit(text, ' ');
  TimeNote note;
  if (!absl::SimpleAtoi(ids.first, &note.dead_letters) || !absl::SimpleAtoi(ids.second, &note.source))
    return std::nullopt;
  return note;
}

// Zero: the server's limits apply.
absl::Duration TimeInheritedFrom(const ShardContext& context, const Topic& source) {
  const index::Retention& limits = source.definition.retention;
  return std::max(limits.unconsumed, limits.time > context.options.retention_time ? limits.time : absl::ZeroDuration());
}

bool HoldsInheritingDeadLetters(const Topic& topic) {
  return topic.definition.name.starts_with(index::kDeadLetterPrefix) && !InheritsFrom(topic).empty() &&
         std::any_of(topic.queues.begin(), topic.queues.end(),
                     [](const Queue* queue) { return queue->counters.min < queue->counters.next; });
}

}  // namespace

std::string_view InheritsFrom(const Topic& topic) {
  const std::string_view name = topic.definition.name;
  if (name.starts_with(index::kDeadLetterPrefix) && topic.definition.retention == index::Retention())
    return name.substr(index::kDeadLetterPrefix.size());
  return name.starts_with(index::kRetryPrefix) ? name.substr(index::kRetryPrefix.size()) : std::string_view();
}

absl::Duration UnconsumedTime(const ShardContext& context, Consumers& consumers, const Topic& topic) {
  absl::Duration time = topic.definition.retention.unconsumed;
  const std::string_view group = InheritsFrom(topic);
  if (group.empty()) return time;
  consumers.ForEachOfGroup(group, [&](const Subscription& subscription) {
    time = std::max(time, TimeInheritedFrom(context, *subscription.topic));
  });
  const auto& rows = context.state.logged_progress();
  for (auto row = rows.lower_bound(RowOfNote({topic.definition.topic_id, 0})); row != rows.end(); ++row) {
    const std::optional<TimeNote> note = AsTimeNote(row->first);
    if (!note.has_value() || note->dead_letters != topic.definition.topic_id) break;
    if (consumers.Find(group, note->source) == nullptr) time = std::max(time, absl::Milliseconds(row->second.sequence));
  }
  return time;
}

void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Topic& topic) {
  if (!HoldsInheritingDeadLetters(topic)) return;
  const auto& rows = context.state.logged_progress();
  std::vector<std::string> notes;
  consumers.ForEachOfGroup(InheritsFrom(topic), [&](const Subscription& subscription) {
    const ShardState::ProgressId id = RowOfNote({topic.definition.topic_id, subscription.topic->definition.topic_id});
    index::QueueProgress note;
    note.group = id.group;
    note.sequence = static_cast<uint64_t>(absl::ToInt64Milliseconds(TimeInheritedFrom(context, *subscription.topic)));
    const auto noted = rows.find(id);
    if (note.sequence > (noted == rows.end() ? 0 : noted->second.sequence)) notes.push_back(index::Encode(note));
  });
  if (notes.empty()) return;
  context.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(notes), log::Durability::kSync,
                      log::AppendClass::kInternal, [](const absl::StatusOr<log::RecordPlace>& /*place*/) {});
}

void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Changes& changes) {
  const auto note = [&](const Topic* topic) {
    if (topic != nullptr) NoteInheritedTimes(context, consumers, *topic);
  };
  for (const Queue* const queue : changes.grown) note(context.state.FindTopic(queue->id.topic_id));
  for (const std::string& name : changes.topics) {
    const Topic* const changed = context.state.FindTopic(name);
    note(changed);
    if (changed == nullptr || TimeInheritedFrom(context, *changed) == absl::ZeroDuration()) continue;
    consumers.ForEachOfTopic(changed->definition.topic_id, [&](const Subscription& reader) {
      note(context.state.FindTopic(index::DeadLetterTopicOf(reader.group_name())));
    });
  }
}

bool IsObsoleteTimeNote(ShardState& state, const ShardState::ProgressId& id) {
  const std::optional<TimeNote> note = AsTimeNote(id);
  return note.has_value() && state.FindTopic(note->dead_letters) == nullptr;
}

}  // namespace fulmar::broker
