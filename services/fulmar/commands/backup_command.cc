#include "services/fulmar/commands/backup_command.h"

#include <sys/stat.h>

#include <filesystem>
#include <iostream>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/backup/backup_run.h"
#include "services/backup/server_notes.h"
#include "services/backup/source_log.h"
#include "services/common/base/status.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/commands/leader_question.h"
#include "services/fulmar/commands/present_members.h"
#include "services/fulmar/commands/restore_command.h"
#include "services/fulmar/process/place_marks.h"
#include "services/log/format/segment_names.h"

namespace fulmar {
namespace {

absl::Status CheckIsNoDataFolder(BackupPlace& place) {
  if (tier::IsObjectName(place.name)) return absl::OkStatus();
  for (const DataPart& part : kDataParts) {
    const std::string dir = DataDirs(place.name).*part.log;
    FULMAR_ASSIGN_OR_RETURN(const bool taken, place.local.Exists(log::RaftStatePath(dir)));
    if (taken) return absl::AlreadyExistsError(absl::StrCat(dir, " holds a log already"));
  }
  return absl::OkStatus();
}

// Of a target below the data folder. A volume that is mounted there outlives the data.
absl::Status CheckIsOnOtherVolume(std::filesystem::path to, const BackupArguments& arguments) {
  struct stat target = {}, data = {};
  while (stat(to.c_str(), &target) != 0 && to.has_relative_path()) to = to.parent_path();
  if (stat(arguments.data.c_str(), &data) == 0 && data.st_dev != target.st_dev) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("--to ", arguments.to, " is inside the data folder, and would be lost with it: expected a folder elsewhere"));
}

// The address of another storage would become a local folder.
absl::Status CheckTargetName(const BackupArguments& arguments) {
  const std::string& to = arguments.to;
  if (tier::IsObjectName(to)) return absl::OkStatus();
  std::error_code ignored;
  const bool is_misspelt = to.find(':') < to.find('/') || to.starts_with('~') || to.starts_with('$') || absl::StartsWithIgnoreCase(to, "s3/");
  if (is_misspelt && !std::filesystem::exists(to, ignored)) {
    return absl::InvalidArgumentError(absl::StrCat("--to ", to, ": expected a folder or s3://BUCKET/FOLDER. ",
                                                   "For a folder of this name, write ./", to));
  }
  const auto resolved = [&](const std::string& path) {
    return std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored) / "", ignored) / "";
  };
  if (absl::StartsWith(resolved(to).string(), resolved(arguments.data).string()))
    return CheckIsOnOtherVolume(resolved(to), arguments);
  return absl::OkStatus();
}

bool IsUnusedSinceRestore(common::Files& files, const DataDirs& dirs, const DataPart& part) {
  if (files.Exists(dirs.*part.index).value_or(true)) return false;
  const absl::StatusOr<backup::SourceLog> log = backup::SourceLog::Open(files, dirs.*part.log);
  return log.ok() && log->IsUnusedSinceRestore();
}

// A restore from a shared target leaves both logs, and the server of one role uses only its own. The other one is
// outdated, because the original goes on elsewhere.
std::vector<DataPart> WithoutUnusedLog(common::Files& files, const std::string& data, const std::vector<DataPart>& parts) {
  if (parts.size() < 2) return parts;
  const DataDirs dirs(data);
  const bool first_is_unused = IsUnusedSinceRestore(files, dirs, parts.front());
  if (first_is_unused == IsUnusedSinceRestore(files, dirs, parts.back())) return parts;
  const DataPart& unused = first_is_unused ? parts.front() : parts.back();
  std::cerr << unused.name << ": not copied: no server has used " << dirs.*unused.log << " since it was restored\n";
  return {first_is_unused ? parts.back() : parts.front()};
}

// Otherwise, the backup of a standalone server would go on with its other log alone. Empty: no log is lost.
absl::StatusOr<std::string> FindLostLog(common::Files& files, const BackupArguments& arguments, const std::vector<DataPart>& found) {
  const absl::Status all = CheckHasAllParts(files, arguments.data, found);
  if (all.ok()) return std::string();
  if (!absl::IsDataLoss(all)) return all;
  if (arguments.partial) return absl::StrCat("the other log, because ", all.message());
  return absl::DataLossError(absl::StrCat(all.message(), ". Nothing was published. With --partial, you get what is there"));
}

absl::StatusOr<backup::LogToCopy> LogToCopyOf(BackupPlace& place, const DataPart& part, const std::string& data) {
  backup::LogToCopy log{.name = part.folder, .dir = DataDirs(data).*part.log, .progress = ProgressOf(part), .place = PlaceOf(data)};
  FULMAR_RETURN_IF_ERROR(CheckRestoreHasEnded(log.dir));
  log.forgotten = ForgottenByFolder(place.local, log.dir);
  log.addresses = ReplicaAddressesOf(place.local, log.dir);
  if (part.log == &DataDirs::broker_log) {
    FULMAR_ASSIGN_OR_RETURN(log.drained_shards, ReadDrainedShards(place.local, data));
  }
  const std::string plain_copy = DirsBelow(place.files, place.name).*part.log;
  FULMAR_ASSIGN_OR_RETURN(const bool has_plain_copy, place.files.Exists(plain_copy));
  if (has_plain_copy) log.plain_copy = plain_copy;
  if (absl::IsNotFound(backup::ReadReplicasNote(place.local, log.dir).status())) return log;
  // Read each time: the server needs some seconds to note a replica that was just added.
  log.ask_leader = [&files = place.local, dir = log.dir](const std::string& shard) -> absl::StatusOr<backup::LeaderEnd> {
    FULMAR_ASSIGN_OR_RETURN(const backup::ReplicasNote note, backup::ReadReplicasNote(files, dir));
    return AskLeader(note, shard);
  };
  return log;
}

void ReportCopy(const DataPart& part, const backup::LogCopy& copy, uint64_t written_bytes, bool verified) {
  const log::LogCursor& end = copy.pieces.back().end;
  const log::CopiedLog copied{.shard_name = copy.shard, .last_index = {end.next_index.value - 1}, .bytes = copy.Bytes(), .last_time = absl::FromUnixMillis(end.time_ms)};
  std::cerr << part.name << ": copied " << TextOf(copied) << ", of which " << (written_bytes >> 10) << " KiB written now" << (verified ? "\n" : "; the rest was not verified\n");
  if (!copy.missing.empty()) std::cerr << part.name << ": INCOMPLETE: the backup lacks " << copy.missing << "\n";
  if (copy.unchecked) std::cerr << part.name << ": UNCHECKED: no leader was asked, so other replicas may have more\n";
}

}  // namespace

absl::Status BackUp(const BackupArguments& arguments) {
  const Interruption interruption("the earlier generations are as they were; run the command again");
  FULMAR_RETURN_IF_ERROR(CheckTargetName(arguments));
  BackupPlace place(arguments.to);
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> found, PartsIn(place.files, arguments.data));
  FULMAR_RETURN_IF_ERROR(CheckIsNoDataFolder(place));
  FULMAR_ASSIGN_OR_RETURN(const std::string lost_log, FindLostLog(place.local, arguments, found));
  const std::vector<DataPart> parts = WithoutUnusedLog(place.files, arguments.data, found);
  std::vector<backup::LogToCopy> logs;
  for (const DataPart& part : parts) {
    FULMAR_ASSIGN_OR_RETURN(logs.emplace_back(), LogToCopyOf(place, part, arguments.data));
    logs.back().missing = lost_log;
  }
  // By chance, so that two runs that have given way to each other do not meet again.
  const auto pause = [&](absl::Duration most) { absl::SleepFor(most / 2 + most * static_cast<int64_t>(place.random.Next() % 500) / 1000); };
  const backup::RunEnv env{place.files, *place.target, place.logs.clock, pause, [](const std::string& line) { std::cerr << line << "\n"; }};
  const backup::RunOptions options{
      .keep = arguments.keep, .partial = arguments.partial, .take_over = arguments.take_over, .lock_wait = absl::Seconds(arguments.lock_wait_seconds), .pieces = {.verify = !arguments.no_verify}};
  FULMAR_ASSIGN_OR_RETURN(const backup::Published published, backup::BackUp(env, logs, options));
  for (const DataPart& part : parts) {
    const backup::LogCopy& copy = published.generation.logs.at(part.folder);
    ReportCopy(part, copy, published.written_bytes.at(part.folder), options.pieces.verify);
    if (copy.missing.empty() && !copy.unchecked) TellServerOfBackup(place.local, DataDirs(arguments.data).*part.log, copy.time);
  }
  std::cerr << "published generation " << published.generation.number << "\n";
  if (!published.other_log.ok()) {
    const std::string problem = absl::StrCat("generation ", published.generation.number, " is not whole: ", published.other_log.message());
    if (!arguments.partial) return absl::DataLossError(problem + ". Back up that log into this target again");
    std::cerr << "INCOMPLETE: " << problem << "\n";
  }
  if (published.doubt.ok() || arguments.partial) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat(published.doubt.message(), ". The generation can be restored, but may lack acknowledged messages. "
                                             "Repeat the command when the replicas have a leader, or accept that with --partial"));
}

}  // namespace fulmar
