#ifndef FULMAR_BACKUP_GENERATION_H_
#define FULMAR_BACKUP_GENERATION_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/history.h"
#include "services/log/format/frame_scanner.h"

namespace fulmar::backup {

// What a backup target holds, as values and as bytes (docs/formats.md). Everything here is pure.

inline constexpr char kGenerationsFolder[] = "generations";
inline constexpr char kPiecesFolder[] = "pieces";

// The name of a file with a run of entries. It has the checksum of the file, so a name never means other bytes.
struct PieceName {
  std::string log;             // "broker" or "offset"
  int64_t generation = 0;      // the one for which it was written
  int64_t begin = 0, end = 0;  // positions in the log
  uint32_t crc = 0;

  std::string Text() const;
  std::string Path() const;  // inside the target
  uint64_t FileBytes() const { return log::kSegmentHeaderBytes + static_cast<uint64_t>(end - begin); }
  static std::optional<PieceName> Parse(std::string_view text);
};

struct Piece {
  PieceName name;
  log::LogCursor end;
};

// Short texts that say where a data folder is. Two folders are at the same place if they have a mark in common.
using PlaceMarks = std::set<std::string>;

// One log of a generation.
struct LogCopy {
  std::string shard;
  absl::Time time;            // when its backup began
  log::LogCursor first;       // after its first entry that has a time; entries before that are alike in all logs
  std::vector<Piece> pieces;  // at least one; each begins where the one before ends
  std::string missing;        // what the copy is known to lack; empty: nothing
  bool unchecked = false;     // the log has other replicas, and nobody could ask their leader how far it is
  // Only if `unchecked`: after the last entry that is known to be committed. Earlier versions have not noted it.
  std::optional<log::LogCursor> committed = {};
  std::string drained_shards = {};  // of a broker: its file of that name
  // By replica: where the data folders are that back up into this target. Earlier versions have not noted it.
  std::map<uint64_t, PlaceMarks> places = {};
  // The replicas with a vote, and the registries of machines that were replaced. Earlier versions have not noted them.
  std::set<uint64_t> members = {};
  std::set<std::string> forgotten = {};
  History history = {};  // of its last entry
  // Where all replicas were, for `fulmar restore --fence`. Earlier versions have not noted it.
  std::set<std::string> addresses = {};

  uint64_t Bytes() const;
};

struct Generation {
  int64_t number = 0;
  std::map<std::string, LogCopy> logs;  // by PieceName::log; at least one

  bool IsWhole() const;
};

// Whether two cursors stand after the same entry. Replicas differ in the chain of checksums, so that does not count.
bool AfterSameEntry(const log::LogCursor& a, const log::LogCursor& b);

std::string ManifestPath(int64_t generation);  // inside the target
std::optional<int64_t> ParseManifestName(std::string_view name);

std::string EncodeManifest(const Generation& generation);
// Errors: DataLoss, FailedPrecondition (a format that this build does not know).
absl::StatusOr<Generation> ParseManifest(std::string_view text);

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_GENERATION_H_
