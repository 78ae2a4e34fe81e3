#ifndef FULMAR_BACKUP_BACKUP_RUN_H_
#define FULMAR_BACKUP_BACKUP_RUN_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/backup/generation.h"
#include "services/backup/piece_maker.h"
#include "services/backup/target.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"

namespace fulmar::backup {

// How far the leader of a log is. Nothing that was acknowledged lies beyond it.
struct LeaderEnd {
  Term term;
  LogIndex index;
  std::map<uint64_t, LogIndex> matched;  // by replica: up to where the leader knows that it has the same entries
};

struct LogToCopy {
  std::string name;  // as PieceName::log
  std::string dir;
  std::string plain_copy = {};  // where a version without generations has put its copy of this log; empty: nowhere
  // Called only for a log with other replicas. Null: nobody knows where they are.
  std::function<absl::StatusOr<LeaderEnd>(const std::string& shard)> ask_leader = nullptr;
  PieceMaker::Progress progress = [](int64_t, int64_t) {};
  std::string drained_shards = {};       // as LogCopy::drained_shards
  std::set<std::string> forgotten = {};  // as LogCopy::forgotten
  std::set<std::string> addresses = {};  // as LogCopy::addresses
  std::string missing = {};              // what the caller knows its copy to lack
  PlaceMarks place = {};                 // of its data folder
};

struct RunOptions {
  int64_t keep = 7;      // generations
  bool partial = false;  // publish although the source lacks a part, or is behind its leader
  // The target's newest generation, if a log of another history may go on from it although it is at another place or
  // lacks entries. A number that is left in a job does not let the next copy in.
  std::optional<int64_t> take_over = std::nullopt;
  absl::Duration lock_wait = absl::Minutes(5);
  absl::Duration leader_wait = absl::Seconds(10);  // for a leader, and again for the source to catch up with it
  PieceOptions pieces;
};

struct RunEnv {
  common::Files& files;  // of the sources and the plain copies
  Target& target;
  common::Clock& clock;
  std::function<void(absl::Duration)> pause;
  std::function<void(const std::string&)> say;  // a line for the operator, about something that fails nothing
};

struct Published {
  Generation generation;
  std::map<std::string, uint64_t> written_bytes;  // by log
  // Why a leader could not be asked. Such a copy is published, because it may be all that is left of its log.
  absl::Status doubt;
  // What the generation lacks of a log that this run has not copied. Only a backup of that log can mend it.
  absl::Status other_log;
};

// Makes the next generation of the target: locks it, writes pieces, reads them back, publishes the manifest, and then
// removes old generations. After OK, the generation has everything that was acknowledged before the call, unless its
// `missing` or `unchecked` says otherwise. After an error or a crash, the earlier generations are as good as before.
//
// The logs are copied in the given order. Other logs of the generation before are checked and taken over, so that
// a broker and an offset service can share a target. Blocking.
// Errors: Unavailable (locked), FailedPrecondition (the target has another log, or the source lacks something), as
// PieceMaker.
absl::StatusOr<Published> BackUp(const RunEnv& env, const std::vector<LogToCopy>& logs, const RunOptions& options);

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_BACKUP_RUN_H_
