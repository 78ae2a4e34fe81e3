#ifndef FULMAR_INDEX_NOTES_LOG_NOTES_H_
#define FULMAR_INDEX_NOTES_LOG_NOTES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/common/base/ids.h"
#include "services/index/drains.h"
#include "services/index/progress.h"
#include "services/index/rows/keys.h"

// Facts that a shard keeps in its own log as progress in topic 0, which earlier versions pass over. No group can have
// the names that they use. The shard has each row's sequence in memory, so single numbers are stored there.
namespace fulmar::index {

// The log has lost nothing below a position (broker/groups/fallbacks.h).
inline constexpr char kReachGroup[] = "(reach)";
QueueProgress ReachNote(LogPosition position);
inline LogPosition ReachInNote(uint64_t sequence) { return {static_cast<int64_t>(sequence)}; }

// Messages from a position on were stored before the progress was checked against the log
// (broker/groups/history_check.h). Without a position, the note is removed.
inline constexpr char kUncheckedGroup[] = "(unchecked)";
QueueProgress UncheckedNote(std::optional<LogPosition> position);
std::optional<LogPosition> UncheckedFrom(const QueueProgress& note);

// The retention of a restored log waits for an operator (broker/retention/retention_pause.h). A later term's note
// counts, and within one term the end of the pause.
inline constexpr char kPauseGroup[] = "(retention)";
QueueProgress PauseNote(Term term);
QueueProgress ResumeNote(Term term);
inline bool IsPausedInNote(uint64_t sequence) { return sequence % 2 == 1; }

// The other shards that the offset service last named as in use, for a service that loses them
// (broker/groups/claim_keeper.h).
inline constexpr char kShardsGroup[] = "(shards)";
QueueProgress ShardsNote(const std::vector<std::string>& shards);
std::vector<std::string> ShardsInNote(const QueueProgress& note);

// Logs from before format version 4 have their drains in this note.
inline constexpr char kDrainsGroup[] = "(drains)";
Drains DrainsInNote(const QueueProgress& note);

// The last term in which a restored log has heard what became of its names (broker/base/name_changes.h).
inline constexpr char kNamesGroup[] = "(names)";
QueueProgress NamesNote(Term term, absl::Time now);
// Notes of version 0.3.0 say 1970.
absl::Time TimeOfNamesNote(const QueueProgress& note);

// The first retry of a deleted topic that was skipped in a queue of a retry topic (broker/settle/returning_retries.h).
// The row's sequence has the offset.
struct RetriesNote {
  uint32_t deleted_topic = 0;
  QueueId retries;
};
QueueProgress RowOfRetriesNote(RetriesNote note, uint64_t sequence);
// Nullopt: the row with this group is no such note.
std::optional<RetriesNote> RetriesNoteOfGroup(const std::string& group);
inline constexpr char kRetriesNotePrefix[] = "(retries) ";

// For how long a dead-letter topic keeps the letters from another topic (broker/retention/inherited_times.h).
struct TimeNote {
  uint32_t dead_letters = 0, source = 0;  // topic ids
};
std::string GroupOfNote(TimeNote note);
// Nullopt: the row with this group is no such note.
std::optional<TimeNote> TimeNoteOfGroup(const std::string& group);
QueueProgress RowOfTimeNote(TimeNote note, absl::Duration time);
inline absl::Duration TimeInNote(uint64_t sequence) { return absl::Milliseconds(sequence); }

// Names the topic as clients do, so it also fits a topic that was deleted and created again.
struct LentQueue {
  std::string group, topic;
  int32_t queue = 0;
  uint64_t instance = 0;  // of a broadcast group
  friend auto operator<=>(const LentQueue&, const LentQueue&) = default;
};

// What the next leader must know of a queue that members read by offset (broker/groups/loan_notes.h).
struct LoanNote {
  uint32_t topic_id = 0;  // to which the members' offsets belong
  bool is_fenced = false;
  std::string lock_owner;
  bool is_outdated = false;  // the members have their offsets from a group or topic that was deleted
  friend bool operator==(const LoanNote&, const LoanNote&) = default;
};

// Without a note, the row removes it.
QueueProgress RowOfLoanNote(const LentQueue& queue, const std::optional<LoanNote>& note, uint64_t sequence);
// Nullopt: the row with this key is no such note.
std::optional<LentQueue> LentQueueOfRow(const std::string& group, QueueId queue, const std::string& instance);
std::optional<LoanNote> LoanNoteOf(const QueueProgress& row);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_NOTES_LOG_NOTES_H_
