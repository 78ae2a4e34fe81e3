#include "services/fulmar/commands/restore_command.h"

#include <filesystem>
#include <functional>
#include <iostream>
#include <memory>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "services/backup/catalog.h"
#include "services/backup/log_restore.h"
#include "services/backup/server_notes.h"
#include "services/common/base/status.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/commands/restore_space.h"
#include "services/log/format/segment_names.h"
#include "services/tier/log_folders.h"
#include "services/tier/restore.h"

namespace fulmar {
namespace {

// Lies in the folder of each log until all of them are restored.
std::string RestoreMark(const std::string& log_dir) { return log_dir + "/restore.unfinished"; }

absl::StatusOr<std::vector<DataPart>> WantedParts(std::vector<DataPart> found, const RestoreArguments& arguments) {
  std::erase_if(found, [&](const DataPart& part) { return !arguments.log.empty() && arguments.log != part.folder; });
  if (found.empty()) return absl::NotFoundError(absl::StrCat(arguments.from, " has no log '", arguments.log, "'"));
  return found;
}

absl::Status CheckHasNoLogs(common::Files& files, const DataDirs& dirs, const std::vector<DataPart>& parts) {
  for (const DataPart& part : parts) {
    FULMAR_ASSIGN_OR_RETURN(const bool has_log, files.Exists(log::RaftStatePath(dirs.*part.log)));
    FULMAR_ASSIGN_OR_RETURN(const bool unfinished, files.Exists(RestoreMark(dirs.*part.log)));
    if (!has_log || unfinished) continue;
    return absl::AlreadyExistsError(
        absl::StrCat(dirs.*part.log, " holds a log already. To replace it, stop its server and move ",
                     std::filesystem::path(dirs.*part.log).parent_path().string(), " away",
                     parts.size() > 1 ? ". To keep it, name the other one with --log" : ""));
  }
  return absl::OkStatus();
}

// Undoes an attempt that did not end. Returns the locks of the logs.
absl::StatusOr<std::vector<std::unique_ptr<common::File>>> PrepareRestore(common::Files& files, const DataDirs& dirs,
                                                                          const std::vector<DataPart>& parts) {
  std::vector<std::unique_ptr<common::File>> locks;
  for (const DataPart& part : parts) {
    const std::string& dir = dirs.*part.log;
    FULMAR_RETURN_IF_ERROR(files.MakeDirs(dir));
    FULMAR_ASSIGN_OR_RETURN(locks.emplace_back(), files.Lock(log::LockPath(dir)));
    FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files, RestoreMark(dir), ""));
    if (const absl::Status removed = files.Remove(log::RaftStatePath(dir)); !absl::IsNotFound(removed))
      FULMAR_RETURN_IF_ERROR(removed);
    FULMAR_RETURN_IF_ERROR(index::RocksKv::Remove(dirs.*part.index));  // it is that of the lost log
  }
  return locks;
}

// One kind of source.
struct RestoreSource {
  absl::FunctionRef<absl::StatusOr<log::RestoreSize>(const DataPart&)> size_of;
  absl::FunctionRef<absl::StatusOr<log::CopiedLog>(const DataPart&, const std::string& dir, const log::CopyOptions&)>
      restore;
  bool stays_in_storage = false;
};

bool IsShard(const DataPart& part) { return part.log == &DataDirs::broker_log; }

absl::Status CheckPartsFit(const std::vector<DataPart>& parts, const RestoreArguments& arguments,
                           const RestoreSource& source) {
  const DataDirs dirs(arguments.data);
  std::vector<PlannedLog> logs;
  for (const DataPart& part : parts) {
    const absl::StatusOr<log::RestoreSize> size = source.size_of(part);
    if (arguments.partial && absl::IsNotFound(size.status())) continue;
    if (!size.ok()) return Annotate(size.status(), part.name);
    const bool moves = IsShard(part) && (source.stays_in_storage || !arguments.tier_location.empty());
    logs.push_back({.dir = dirs.*part.log, .size = *size, .can_move = IsShard(part), .moves = moves});
  }
  return CheckLogsFit(logs);
}

absl::Status RestoreParts(BackupPlace& place, const std::vector<DataPart>& parts, const RestoreArguments& arguments,
                          const RestoreSource& source) {
  common::Files& files = place.local;
  const DataDirs dirs(arguments.data);
  FULMAR_RETURN_IF_ERROR(CheckHasNoLogs(files, dirs, parts));
  FULMAR_RETURN_IF_ERROR(CheckPartsFit(parts, arguments, source));
  FULMAR_ASSIGN_OR_RETURN(const auto locks, PrepareRestore(files, dirs, parts));
  const absl::Time now = absl::Now();
  size_t lost = 0;
  for (const DataPart& part : parts) {
    log::CopyOptions options{ProgressOf(part), now, arguments.partial};
    RestoreMover mover(place, dirs.*part.log, arguments.tier_location);
    if (IsShard(part) && !arguments.tier_location.empty())
      options.on_segment = std::bind_front(&RestoreMover::OnSegment, &mover);
    const absl::StatusOr<log::CopiedLog> restored = source.restore(part, dirs.*part.log, options);
    if (arguments.partial && absl::IsNotFound(restored.status()) && ++lost < parts.size()) {
      std::cerr << part.name << ": INCOMPLETE: nothing was restored: " << restored.status().message() << "\n";
      continue;
    }
    if (!restored.ok()) return Annotate(restored.status(), part.name);
    std::cerr << part.name << ": restored " << TextOf(*restored) << "\n";
    if (!restored->missing.empty())
      std::cerr << part.name << ": INCOMPLETE: the source lacks " << restored->missing << "\n";
  }
  absl::SleepFor(absl::FromUnixSeconds(absl::ToUnixSeconds(now) + 1) -
                 absl::Now());  // so that the next copy gets another history
  for (const DataPart& part : parts) {
    FULMAR_RETURN_IF_ERROR(files.Remove(RestoreMark(dirs.*part.log)));
    FULMAR_RETURN_IF_ERROR(files.SyncDir(dirs.*part.log));
  }
  std::cerr << "This folder leads alone, as replica " << arguments.replica
            << ". It does not start beside replicas that still have their data. "
            << "A single lost replica needs no restore; start it with an empty folder.\n";
  if (parts.size() == 1 && IsShard(parts.front())) {
    std::cerr << "Topics and groups that were deleted since are deleted again as soon as this shard reaches the offset "
                 "service. "
              << "To get their messages back, see \"A topic that was deleted by mistake\" in docs/backup.md.\n";
  }
  std::cerr << "If you restore a whole cluster, stop all its brokers before the restored offset service starts, or "
               "they give it their newer settings back.\n";
  return absl::OkStatus();
}

absl::Status RestoreTieredLog(BackupPlace& place, const std::string& folder, const RestoreArguments& arguments) {
  if (arguments.generation)
    return absl::InvalidArgumentError(folder + " is a log in object storage, which has no generations");
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, WantedParts({kDataParts.front()}, arguments));
  std::cerr << "broker: reading " << folder
            << "; keep it until the metric fulmar_tier_elsewhere_bytes of the restored shard is 0\n";
  const auto size_of = [&](const DataPart&) { return tier::SizeOfPieces(place.logs.objects, folder); };
  const auto restore = [&](const DataPart&, const std::string& dir, const log::CopyOptions& options) {
    return tier::RestoreFromPieces(place.logs.files, place.logs.objects, folder, dir, arguments.replica, options);
  };
  return RestoreParts(place, parts, arguments, {.size_of = size_of, .restore = restore, .stays_in_storage = true});
}

// Returns `status`, unless it names a loss that the user accepts.
absl::Status UnlessPartial(const absl::Status& status, const RestoreArguments& arguments) {
  if (!absl::IsDataLoss(status)) return status;
  if (!arguments.partial)
    return absl::DataLossError(absl::StrCat(status.message(), ". With --partial, you get what is there"));
  std::cerr << "INCOMPLETE: " << status.message() << "\n";
  return absl::OkStatus();
}

// A list that the folder has already is newer.
absl::Status PutDrainedShardsBack(common::Files& files, const std::string& data, const std::string& text) {
  FULMAR_ASSIGN_OR_RETURN(const std::string there, ReadDrainedShards(files, data));
  return text.empty() || !there.empty() ? absl::OkStatus() : common::ReplaceFile(files, DrainedShardsPath(data), text);
}

absl::StatusOr<log::CopiedLog> RestorePlainLog(BackupPlace& place, const DataPart& part, const std::string& dir,
                                               const RestoreArguments& arguments, const log::CopyOptions& options) {
  const std::string from = DirsBelow(place.files, place.name).*part.log;
  if (std::error_code ignored; std::filesystem::equivalent(log::SegmentsDir(from), log::SegmentsDir(dir), ignored))
    return absl::InvalidArgumentError(absl::StrCat(dir, " is the backup itself: expected a new or empty data folder"));
  WarnIfUnchecked(place, {.number = kPlainCopy}, part);
  FULMAR_ASSIGN_OR_RETURN(const bool is_snapshot, place.files.Exists(log::RaftStatePath(from)));
  FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored, log::RestoreLog(place.files, from, dir, arguments.replica, options));
  const std::optional<absl::Time> backed_up =
      is_snapshot ? backup::ReadLastBackup(place.files, from) : restored.last_time;
  if (backed_up) TellServerOfBackup(place.local, dir, *backed_up);
  if (is_snapshot && IsShard(part)) {
    const std::string folder(absl::StripSuffix(place.name, "/"));
    FULMAR_ASSIGN_OR_RETURN(const std::string drained, ReadDrainedShards(place.files, folder));
    FULMAR_RETURN_IF_ERROR(PutDrainedShardsBack(place.local, arguments.data, drained));
  }
  return restored;
}

absl::Status RestorePlainCopy(BackupPlace& place, const RestoreArguments& arguments) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> found, PartsIn(place.files, arguments.from));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, WantedParts(found, arguments));
  if (arguments.log.empty())
    FULMAR_RETURN_IF_ERROR(UnlessPartial(CheckHasAllParts(place.files, arguments.from, parts), arguments));
  FULMAR_RETURN_IF_ERROR(UnlessPartial(CheckRestoresHaveEnded(arguments.from, parts), arguments));
  const auto size_of = [&](const DataPart& part) {
    return log::SizeOfLog(place.files, DirsBelow(place.files, place.name).*part.log);
  };
  const auto restore = [&](const DataPart& part, const std::string& dir, const log::CopyOptions& options) {
    return RestorePlainLog(place, part, dir, arguments, options);
  };
  return RestoreParts(place, parts, arguments, {.size_of = size_of, .restore = restore});
}

absl::Status RestoreGeneration(BackupPlace& place, const backup::Generation& generation,
                               const RestoreArguments& arguments) {
  std::cerr << "reading generation " << generation.number << "\n";
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> found, PartsOf(generation));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, WantedParts(found, arguments));
  const auto restore = [&](const DataPart& part, const std::string& dir,
                           const log::CopyOptions& options) -> absl::StatusOr<log::CopiedLog> {
    const backup::LogCopy& copy = generation.logs.at(part.folder);
    WarnIfUnchecked(place, generation, part);
    FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored,
                            backup::RestoreCopy(*place.target, copy, place.local, dir, arguments.replica, options));
    TellServerOfBackup(place.local, dir, copy.time);  // so that the alert fires if no backup follows
    FULMAR_RETURN_IF_ERROR(PutDrainedShardsBack(place.local, arguments.data, copy.drained_shards));
    return restored;
  };
  const auto size_of = [&](const DataPart& part) {
    return backup::SizeOfCopy(*place.target, generation.logs.at(part.folder));
  };
  return RestoreParts(place, parts, arguments, {.size_of = size_of, .restore = restore});
}

absl::Status CheckDataFolder(const RestoreArguments& arguments) {
  if (absl::StrContains(arguments.data, "://") || arguments.data.starts_with('~') || arguments.data.starts_with('$'))
    return absl::InvalidArgumentError(absl::StrCat("--data ", arguments.data, ": expected a folder of this machine"));
  std::error_code ignored;
  if (!std::filesystem::equivalent(arguments.from, arguments.data, ignored)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("--data ", arguments.data, " is the backup itself: expected a new or empty data folder"));
}

}  // namespace

absl::Status Restore(const RestoreArguments& arguments) {
  FULMAR_RETURN_IF_ERROR(CheckDataFolder(arguments));
  const Interruption interruption("run the command again before you start the server");
  BackupPlace place(arguments.from);
  if (!arguments.tier_location.empty()) FULMAR_RETURN_IF_ERROR(RestoreMover::Check(place, arguments.tier_location));
  if (tier::IsObjectName(arguments.from)) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<std::string> folder, tier::FindLog(place.logs.objects, arguments.from));
    FULMAR_ASSIGN_OR_RETURN(const int64_t newest, backup::NewestGeneration(*place.target));
    if (folder && newest > 0 && !arguments.generation)
      std::cerr << arguments.from << " also has backups, which are not read; --generation " << newest
                << " restores the newest\n";
    if (folder && (newest == 0 || !arguments.generation)) return RestoreTieredLog(place, *folder, arguments);
  }
  FULMAR_ASSIGN_OR_RETURN(const backup::Generation generation, ChooseGeneration(place, arguments.generation));
  return generation.number == kPlainCopy ? RestorePlainCopy(place, arguments)
                                         : RestoreGeneration(place, generation, arguments);
}

absl::Status CheckRestoreHasEnded(const std::string& log_dir) {
  if (!common::PosixFiles().Exists(RestoreMark(log_dir)).value_or(false)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("`fulmar restore` has not finished ", log_dir, ": run it again, or empty the data folder"));
}

}  // namespace fulmar
