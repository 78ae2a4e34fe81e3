#ifndef FULMAR_OFFSET_RECOVERY_RECORD_H_
#define FULMAR_OFFSET_RECOVERY_RECORD_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/ids.h"

namespace fulmar::offset {

// The key of the record's row in the index.
inline constexpr std::string_view kRecoveryKey = "R";

// A log has lost data that it had acknowledged.
struct Loss {
  absl::Time noticed;
  Term term;              // of the log that has gone on without the data
  uint64_t lost_log = 0;  // the identity of the log that had the name before, or 0 if this log has become shorter
  friend bool operator==(const Loss&, const Loss&) = default;
};

// Why the service waits for shards, if it does.
enum class RecoveryPhase : uint8_t {
  kSettled,
  kInDoubt,     // A shard that it does not know has come with data. That may be the first sign of a loss.
  kRecovering,  // It was restored, or has noted its loss. Further signs are no further losses.
};

// All that the offset service stores about losses of data (recovery.h). Each record replaces the one before.
struct RecoveryRecord {
  Term restored_in;  // the term with which the service last went on from a restore
  RecoveryPhase phase = RecoveryPhase::kSettled;
  std::set<std::string> awaited;       // shards that have not reported yet
  std::set<std::string> given_up;      // shards for which nobody waits until they come back
  std::map<std::string, Loss> losses;  // by the name of the log
  friend bool operator==(const RecoveryRecord&, const RecoveryRecord&) = default;
};

std::string Encode(const RecoveryRecord& record);
// Errors: DataLoss.
absl::StatusOr<RecoveryRecord> DecodeRecoveryRecord(std::string_view bytes);

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_RECOVERY_RECORD_H_
