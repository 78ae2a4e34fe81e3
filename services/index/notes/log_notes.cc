#include "services/index/notes/log_notes.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace fulmar::index {
namespace {

constexpr char kTimeNotePrefix[] = "(kept) ";

}  // namespace

QueueProgress ReachNote(LogPosition position) {
  QueueProgress note;
  note.group = kReachGroup;
  note.sequence = static_cast<uint64_t>(position.value);
  return note;
}

QueueProgress PauseNote(Term term) {
  QueueProgress note;
  note.group = kPauseGroup;
  note.sequence = (2 * static_cast<uint64_t>(term.value)) + 1;
  return note;
}

QueueProgress ResumeNote(Term term) {
  QueueProgress note = PauseNote(term);
  ++note.sequence;
  return note;
}

QueueProgress NamesNote(Term term, absl::Time now) {
  QueueProgress note;
  note.group = kNamesGroup;
  note.sequence = static_cast<uint64_t>(term.value);
  note.cursor = absl::ToUnixSeconds(now);
  return note;
}

absl::Time TimeOfNamesNote(const QueueProgress& note) { return absl::FromUnixSeconds(note.cursor); }

QueueProgress RowOfRetriesNote(RetriesNote note, uint64_t sequence) {
  QueueProgress row;
  row.group = absl::StrCat(kRetriesNotePrefix, note.deleted_topic, " ", note.retries.topic_id, " ", note.retries.queue);
  row.sequence = sequence;
  return row;
}

std::optional<RetriesNote> RetriesNoteOfGroup(const std::string& group) {
  if (!group.starts_with(kRetriesNotePrefix)) return std::nullopt;
  const std::vector<std::string> parts = absl::StrSplit(group, ' ');
  RetriesNote note;
  const bool is_whole = parts.size() == 4 && absl::SimpleAtoi(parts[1], &note.deleted_topic) &&
                        absl::SimpleAtoi(parts[2], &note.retries.topic_id) &&
                        absl::SimpleAtoi(parts[3], &note.retries.queue);
  return is_whole ? std::optional(note) : std::nullopt;
}

QueueProgress UncheckedNote(std::optional<LogPosition> position) {
  QueueProgress note;
  note.group = kUncheckedGroup;
  note.cursor = position.value_or(LogPosition()).value;
  note.deleted = !position.has_value();
  return note;
}

std::optional<LogPosition> UncheckedFrom(const QueueProgress& note) {
  if (note.deleted) return std::nullopt;
  return LogPosition{note.cursor};
}

QueueProgress ShardsNote(const std::vector<std::string>& shards) {
  QueueProgress note;
  note.group = kShardsGroup;
  for (const std::string& shard : shards) note.members.push_back({.expression = shard});
  return note;
}

std::vector<std::string> ShardsInNote(const QueueProgress& note) {
  std::vector<std::string> shards;
  shards.reserve(note.members.size());
  for (const MemberWish& member : note.members) shards.push_back(member.expression);
  return shards;
}

Drains DrainsInNote(const QueueProgress& note) {
  return note.members.empty() ? Drains() : DecodeDrains(note.members.front().expression).value_or(Drains());
}

std::string GroupOfNote(TimeNote note) { return absl::StrCat(kTimeNotePrefix, note.dead_letters, " ", note.source); }

std::optional<TimeNote> TimeNoteOfGroup(const std::string& group) {
  absl::string_view text = group;
  if (!absl::ConsumePrefix(&text, kTimeNotePrefix)) return std::nullopt;
  const std::pair<absl::string_view, absl::string_view> ids = absl::StrSplit(text, ' ');
  TimeNote note;
  if (!absl::SimpleAtoi(ids.first, &note.dead_letters) || !absl::SimpleAtoi(ids.second, &note.source))
    return std::nullopt;
  return note;
}

QueueProgress RowOfTimeNote(TimeNote note, absl::Duration time) {
  QueueProgress row;
  row.group = GroupOfNote(note);
  row.sequence = static_cast<uint64_t>(absl::ToInt64Milliseconds(time));
  return row;
}

QueueProgress RowOfLoanNote(const LentQueue& queue, const std::optional<LoanNote>& note, uint64_t sequence) {
  QueueProgress row;
  row.group = queue.group;
  row.queue = queue.queue;
  row.instance = absl::StrCat(queue.topic, " ", queue.instance);
  row.sequence = sequence;
  row.deleted = !note;
  if (note) {
    row.cursor = note->topic_id;
    row.members.push_back(
        {.sql = note->is_fenced, .expression = note->lock_owner, .max_bytes = note->is_outdated ? 1U : 0U});
  }
  return row;
}

std::optional<LentQueue> LentQueueOfRow(const std::string& group, QueueId queue, const std::string& instance) {
  const size_t space = instance.find(' ');
  if (queue.topic_id != 0 || space == std::string::npos) return std::nullopt;
  LentQueue lent{.group = group, .topic = instance.substr(0, space), .queue = queue.queue};
  if (!absl::SimpleAtoi(instance.substr(space + 1), &lent.instance)) return std::nullopt;
  return lent;
}

std::optional<LoanNote> LoanNoteOf(const QueueProgress& row) {
  if (row.members.empty()) return std::nullopt;
  return LoanNote{.topic_id = static_cast<uint32_t>(row.cursor),
                  .is_fenced = row.members.front().sql,
                  .lock_owner = row.members.front().expression,
                  .is_outdated = row.members.front().max_bytes != 0};
}

}  // namespace fulmar::index
