#ifndef FULMAR_LOG_LOG_COPY_H_
#define FULMAR_LOG_LOG_COPY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/history.h"
#include "services/common/base/ids.h"
#include "services/common/files/files.h"
#include "services/log/format/frame_scanner.h"
#include "services/log/format/raft_state.h"
#include "services/log/storage/recovery.h"

namespace fulmar::log {

// Makes a log of a copy, or of a replica that is left. A plain copy is a folder of segments: a data folder, or a backup by a version without
// generations (services/backup). Everything else can be made again from the segments.

struct CopiedLog {
  std::string shard_name;
  LogIndex last_index;
  int64_t segments = 0;
  uint64_t bytes = 0;       // of the whole copy
  absl::Time last_time = {};  // of the last entry
  std::string missing = {};   // what the source lacks
};

// What tells a new history from others that go on from the same data.
struct NewHistory {
  std::optional<absl::Time> now = {};  // for its first term
  uint64_t id = 0;                     // random; 0: the first leader draws it
};

struct CopyOptions {
  std::function<void(int64_t done_bytes, int64_t all_bytes)> progress = [](int64_t, int64_t) {};
  NewHistory history = {};
  bool partial = false;  // go on although the beginning or the end is missing
  // When the new log has the entries up to `end`, the last of them in a new segment. The older segments are whole, and may be replaced by stubs.
  std::function<absl::Status(const SegmentHeader& segment, LogPosition end)> on_segment = [](const SegmentHeader&, LogPosition) { return absl::OkStatus(); };
};

// What a restore will write. The last segment gets its full length, whatever it holds.
struct RestoreSize {
  uint64_t log_bytes = 0;
  uint64_t segment_bytes = 0;
};

// Where the entries of a log end, which may be in use. Blocking. Errors: DataLoss (what looks like the end is damage), as Files.
absl::StatusOr<LogCursor> FindEndOfLastSegment(common::Files& files, const RecoveredSegment& segment);
// What the log in `dir` lacks before `begin` although it has not removed it; empty: nothing. Blocking.
std::string LostBeginning(common::Files& files, const std::string& dir, LogPosition begin);

// What the small files beside the segments say of a log. If it is in use, read them before the segments.
struct LogFacts {
  std::optional<RaftState> state;  // nothing: the folder has no raft.state, or a damaged one
  absl::Status damage;             // of raft.state
  LogIndex committed;              // the last entry that is known to be committed
  LogPosition committed_at;        // inside that entry, or its end

  // That of the entries up to one of the term `last`. A restored log that has not run yet has only those of its parent.
  History HistoryUpTo(Term last) const;
  bool IsAlone() const { return state && state->voters == std::vector{state->node_id} && state->voters_outgoing.empty(); }
};
// Blocking. Errors: as Files.
absl::StatusOr<LogFacts> ReadLogFacts(common::Files& files, const std::string& dir);
// What the data folder or plain copy `dir` lacks after `last`, where the entries of `segments` end; empty: nothing. Blocking. Errors: as Files.
absl::StatusOr<std::string> LostEnd(common::Files& files, const std::string& dir, const LogFacts& facts, const std::vector<RecoveredSegment>& segments,
                                    const LogCursor& last);

// A restore and a recovery leave this empty file. A broker removes it when it has told the other shards.
std::string RestoredNotePath(const std::string& dir);

// Reads and checks a plain copy as RestoreLog() does, and writes nothing. Blocking. Errors: NotFound (no copy), DataLoss (damage), as Files.
absl::StatusOr<CopiedLog> VerifyLog(common::Files& files, const std::string& dir, const CopyOptions& options = {});

// Of the plain copy in `dir`, by its headers. Blocking. Errors: as VerifyLog().
absl::StatusOr<RestoreSize> SizeOfLog(common::Files& files, const std::string& dir);

// Makes a log in `to`, where none is, of the plain copy in `from`: that of a replica `node_id` which is alone, and from which others can be filled.
// Its term is so high that nobody takes it for a leader of old. After a crash it may be done again. Blocking.
// Errors: NotFound (no copy), AlreadyExists (a log is there), DataLoss (damage, or a part is missing), as Files.
absl::StatusOr<CopiedLog> RestoreLog(common::Files& files, const std::string& from, const std::string& to, uint64_t node_id, const CopyOptions& options = {});
// Its first and last step, for those who get the segments elsewhere. The first removes what an earlier attempt has left. `open` is the last segment,
// whose file ends at `last`.
absl::Status BeginRestore(common::Files& files, const std::string& to);
absl::Status FinishRestore(common::Files& files, const std::string& to, const SegmentHeader& open, const LogCursor& last, uint64_t node_id, const History& source,
                           NewHistory history);

// A replica as its files say, for the recovery of a log that has lost most of its replicas.
struct LeftReplica {
  std::string shard_name;
  uint64_t id = 0;
  std::vector<uint64_t> voters;  // this one included, unless it is a learner
  LogIndex last_index;
  Term term;                     // of the last entry
};
// Of the log in `dir`, which nobody uses. Errors: NotFound (no log there), Unavailable (a process uses it), DataLoss (damage), as Files.
absl::StatusOr<LeftReplica> FindLeftReplica(common::Files& files, const std::string& dir);

// Makes that replica the only one, with all that it has: as RestoreLog(), but in place. Entries that only the others had are lost, and they must never
// run again with what they have: they begin anew with nothing, and are filled from this one. Errors as above.
absl::Status GoOnAlone(common::Files& files, const std::string& dir, NewHistory history = {});

// The same for several replicas that are left. Each of them calls it with the same sorted `survivors`, which become the only voters. They then elect
// the one with the best log, as ever, so nothing is lost that was committed and that one of them has. Errors as above.
absl::Status GoOnTogether(common::Files& files, const std::string& dir, const std::vector<uint64_t>& survivors);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_LOG_COPY_H_
