#ifndef FULMAR_FULMAR_BACKUP_PLACE_H_
#define FULMAR_FULMAR_BACKUP_PLACE_H_

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup/generation.h"
#include "services/backup/target.h"
#include "services/fulmar/nodes/drains_file.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/log/backup/log_copy.h"
#include "services/tier/object_files.h"

namespace fulmar {

// What the commands for backups share. Calls block.

// One log of a data folder.
struct DataPart {
  const char* name;    // for people
  const char* folder;  // also its name in a generation
  std::string DataDirs::*log;
  std::string DataDirs::*index;
};
// The shard first: what the offset service knows later includes every topic that the shard has. Consumption that is
// ahead of the shard's log is taken back to its end when the shard claims it.
inline constexpr std::array<DataPart, 2> kDataParts = {
    {{"broker", "broker", &DataDirs::broker_log, &DataDirs::broker_index},
     {"offset service", "offset", &DataDirs::offset_log, &DataDirs::offset_index}}};

inline bool IsShard(const DataPart& part) { return part.log == &DataDirs::broker_log; }
// The logs that a server of this role keeps, and their replicas. A standalone server has the same replicas for both.
std::vector<DataPart> PartsOfRole(const std::string& role);
absl::StatusOr<ReplicaSet> ReplicasOfServer(const std::string& role, const ProcessOptions& options);

// A folder or s3://BUCKET/FOLDER, with the ways to it.
struct BackupPlace {
  explicit BackupPlace(std::string given);

  const std::string name;
  common::PosixFiles local;
  common::SystemRandom random;
  LogFiles logs{local};
  tier::ObjectFiles files{logs.files, tier::S3OptionsOfProcess};  // reads logs and plain copies, wherever they are
  std::unique_ptr<backup::Target> target;
};

// Versions without generations have written a plain copy, in the layout of a data folder. It has this number.
inline constexpr int64_t kPlainCopy = 0;

DataDirs DirsBelow(common::Files& files, const std::string& folder);
// Of a data folder or a plain copy. Errors: NotFound (there is none).
absl::StatusOr<std::vector<DataPart>> PartsIn(common::Files& files, const std::string& folder);
// Errors: DataLoss (the data folder or plain copy had more than `found`).
absl::Status CheckHasAllParts(common::Files& files, const std::string& folder, const std::vector<DataPart>& found);
// Errors: DataLoss (a restore of one of `parts` into `folder` has not finished).
absl::Status CheckRestoresHaveEnded(const std::string& folder, const std::vector<DataPart>& parts);
// Errors: FailedPrecondition (it has a log that this version does not know).
absl::StatusOr<std::vector<DataPart>> PartsOf(const backup::Generation& generation);

// The plain copy as a generation in which each log is one piece without a file. Errors: NotFound, DataLoss.
absl::StatusOr<backup::Generation> DescribePlainCopy(BackupPlace& place);
// All generations of a target, and its plain copy, from the oldest to the newest. A damaged one is its DataLoss.
// Errors: as Target.
absl::StatusOr<std::vector<absl::StatusOr<backup::Generation>>> ReadGenerationsByAge(BackupPlace& place);
// `wanted`, or else the newest; of the plain copy only the number. Errors: NotFound, DataLoss, FailedPrecondition (an
// earlier version has renewed the plain copy since the newest generation, or that lacks one of the target's logs).
absl::StatusOr<backup::Generation> ChooseGeneration(BackupPlace& place, std::optional<int64_t> wanted);

// Says on standard error if no leader has confirmed that this log of the generation was all that there was.
void WarnIfUnchecked(BackupPlace& place, const backup::Generation& generation, const DataPart& part);

// Where the server of the log in `log_dir` has last seen its replicas. A server that is alone notes none.
std::set<std::string> ReplicaAddressesOf(common::Files& files, const std::string& log_dir);

// The text of DrainedShardsPath(). Empty: there is no such file.
absl::StatusOr<std::string> ReadDrainedShards(common::Files& files, const std::string& data);
// For the server's metric. It says on standard error if that fails.
void TellServerOfBackup(common::Files& files, const std::string& log_dir, absl::Time time);

std::string TextOf(absl::Time time);
std::string TextOf(const log::CopiedLog& copied);
// Shows how much of that part is copied, as common::ProgressLines does.
std::function<void(int64_t done_bytes, int64_t all_bytes)> ProgressOf(const DataPart& part);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_BACKUP_PLACE_H_
