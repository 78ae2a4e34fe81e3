#include "services/fulmar/commands/restore_command.h"

#include <algorithm>
#include <deque>
#include <filesystem>
#include <functional>
#include <iostream>
#include <memory>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "services/backup/catalog.h"
#include "services/backup/log_restore.h"
#include "services/backup/server_notes.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"
#include "services/common/system/system_random.h"
#include "services/fulmar/commands/backup_choice.h"
#include "services/fulmar/commands/backup_kinship.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/commands/present_members.h"
#include "services/fulmar/commands/restore_space.h"
#include "services/fulmar/nodes/old_data.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/set_aside.h"
#include "services/members/log_addresses.h"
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

std::string FolderOf(const std::string& data, const DataPart& part) { return absl::StrCat(data, "/", part.folder); }

// Those of `parts` of which the data folder has a log. Errors: AlreadyExists (and they are not to be replaced),
// Unavailable (a server uses one).
absl::StatusOr<std::vector<DataPart>> PartsToReplace(common::Files& files, const std::vector<DataPart>& parts,
                                                     const RestoreArguments& arguments) {
  std::vector<DataPart> old;
  for (const DataPart& part : parts) {
    const std::string dir = DataDirs(arguments.data).*part.log, folder = FolderOf(arguments.data, part);
    FULMAR_ASSIGN_OR_RETURN(const bool has_log, files.Exists(log::RaftStatePath(dir)));
    FULMAR_ASSIGN_OR_RETURN(const bool unfinished, files.Exists(RestoreMark(dir)));
    if (!has_log || unfinished) continue;
    if (!arguments.replace) {
      return absl::AlreadyExistsError(
          absl::StrCat(dir, " holds a log already. To replace it, stop its server, and add --replace or move ", folder,
                       " away", parts.size() > 1 ? ". To keep it, name the other one with --log" : ""));
    }
    if (absl::IsUnavailable(files.Lock(log::LockPath(dir)).status()))
      return absl::UnavailableError(absl::StrCat("a server uses ", dir, ": stop it first"));
    // The new log would be on another disk than the operator has chosen.
    if (std::error_code ignored;
        std::filesystem::is_symlink(folder, ignored) || std::filesystem::is_symlink(dir, ignored))
      return absl::FailedPreconditionError(
          absl::StrCat(dir, " is reached through a link: move its content away yourself"));
    old.push_back(part);
  }
  return old;
}

// They keep the layout of a data folder, because they may have the only copy of newer messages.
absl::Status MoveAway(common::Files& files, const std::vector<DataPart>& parts, const std::string& data) {
  if (parts.empty()) return absl::OkStatus();
  const std::string aside = data + absl::FormatTime("/replaced-%Y%m%dT%H%M%SZ", absl::Now(), absl::UTCTimeZone());
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(aside));
  for (const DataPart& part : parts) {
    FULMAR_RETURN_IF_ERROR(Annotate(files.Rename(FolderOf(data, part), FolderOf(aside, part)),
                                    absl::StrCat("move the content of ", FolderOf(data, part), " away yourself")));
    FULMAR_ASSIGN_OR_RETURN(const bool has_drains, files.Exists(DrainedShardsPath(data)));
    if (IsShard(part) && has_drains)
      FULMAR_RETURN_IF_ERROR(files.Rename(DrainedShardsPath(data), DrainedShardsPath(aside)));
  }
  FULMAR_RETURN_IF_ERROR(files.SyncDir(aside));
  std::cerr << "The old data is now in " << aside << ". Delete that folder when you no longer need it.\n";
  return files.SyncDir(data);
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

// Where one log comes from.
struct LogSource {
  DataPart part;
  std::function<absl::StatusOr<log::RestoreSize>()> size;
  std::function<absl::StatusOr<log::CopiedLog>(const std::string& dir, const log::CopyOptions&)> restore;
  bool stays_in_storage = false;
};

absl::Status CheckSourcesFit(const std::vector<LogSource>& sources, const std::vector<DataPart>& replaced,
                             const RestoreArguments& arguments) {
  const DataDirs dirs(arguments.data);
  std::vector<PlannedLog> logs;
  for (const LogSource& source : sources) {
    const DataPart& part = source.part;
    const absl::StatusOr<log::RestoreSize> size = source.size();
    if (arguments.partial && absl::IsNotFound(size.status())) continue;
    if (!size.ok()) return Annotate(size.status(), part.name);
    logs.push_back({.dir = dirs.*part.log,
                    .size = *size,
                    .can_move = IsShard(part),
                    .moves = IsShard(part) && (source.stays_in_storage || !arguments.tier_location.empty()),
                    .keeps_old = std::ranges::count(replaced, part.log, &DataPart::log) > 0});
  }
  return CheckLogsFit(logs);
}

absl::Status SetRetentionPause(common::Files& files, const std::string& dir, const RestoreArguments& arguments) {
  if (!arguments.apply_retention) return common::ReplaceFile(files, log::RetentionPausePath(dir), "");
  const absl::Status removed = files.Remove(log::RetentionPausePath(dir));  // of an earlier attempt
  return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
}

void SayWhatFollows(const std::vector<DataPart>& parts, const RestoreArguments& arguments) {
  std::cerr << "This folder leads alone, as replica " << arguments.replica.value_or(1)
            << ". It does not start beside replicas that still have their data. "
            << "A single lost replica needs no restore; start it with an empty folder.\n";
  if (parts.size() == 1 && IsShard(parts.front())) {
    std::cerr << "Topics and groups that were deleted since are deleted again as soon as this shard reaches the offset "
                 "service. "
              << "To get their messages back, see \"A topic that was deleted by mistake\" in docs/backup.md.\n";
  }
  std::cerr << "If you restore a whole cluster, stop all its brokers before the restored offset service starts, or "
               "they give it their newer settings back.\n";
  if (std::ranges::any_of(parts, IsShard) && !arguments.apply_retention)
    std::cerr << "The retention removes nothing until you run `fulmarctl cluster resume-retention`.\n";
  std::cerr << "Backups go on in the same target. Only a copy, or a log that lacks entries of the newest generation, "
               "needs --take-over for that.\n";
}

absl::Status RestoreLogs(BackupPlace& place, const std::vector<LogSource>& sources, const RestoreArguments& arguments) {
  common::Files& files = place.local;
  const DataDirs dirs(arguments.data);
  std::vector<DataPart> parts;
  parts.reserve(sources.size());
  for (const LogSource& source : sources) parts.push_back(source.part);
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> replaced, PartsToReplace(files, parts, arguments));
  FULMAR_RETURN_IF_ERROR(CheckSourcesFit(sources, replaced, arguments));
  FULMAR_RETURN_IF_ERROR(MoveAway(files, replaced, arguments.data));
  FULMAR_ASSIGN_OR_RETURN(const auto locks, PrepareRestore(files, dirs, parts));
  const absl::Time now = absl::Now();
  size_t lost = 0;
  for (const LogSource& source : sources) {
    const DataPart& part = source.part;
    log::CopyOptions options{ProgressOf(part), {now, common::SystemRandom().Next()}, arguments.partial};
    RestoreMover mover(place, dirs.*part.log, arguments.tier_location);
    if (IsShard(part) && !arguments.tier_location.empty())
      options.on_segment = std::bind_front(&RestoreMover::OnSegment, &mover);
    const absl::StatusOr<log::CopiedLog> restored = source.restore(dirs.*part.log, options);
    if (arguments.partial && absl::IsNotFound(restored.status()) && ++lost < parts.size()) {
      std::cerr << part.name << ": INCOMPLETE: nothing was restored: " << restored.status().message() << "\n";
      continue;
    }
    if (!restored.ok()) return Annotate(restored.status(), part.name);
    if (IsShard(part)) FULMAR_RETURN_IF_ERROR(SetRetentionPause(files, dirs.*part.log, arguments));
    FULMAR_RETURN_IF_ERROR(common::ReplaceFile(files, MayMigratePath(dirs.*part.log), ""));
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
  SayWhatFollows(parts, arguments);
  return absl::OkStatus();
}

absl::Status RestoreTieredLog(BackupPlace& place, const std::string& folder, const RestoreArguments& arguments) {
  if (arguments.generation)
    return absl::InvalidArgumentError(folder + " is a log in object storage, which has no generations");
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, WantedParts({kDataParts.front()}, arguments));
  std::cerr << "broker: reading " << folder
            << "; keep it until the metric fulmar_tier_elsewhere_bytes of the restored shard is 0\n";
  const auto size = [&] { return tier::SizeOfPieces(place.logs.objects, folder); };
  const auto restore = [&](const std::string& dir, const log::CopyOptions& options) {
    return tier::RestoreFromPieces(place.logs.files, place.logs.objects, folder, dir, arguments.replica.value_or(1),
                                   options);
  };
  return RestoreLogs(place, {{parts.front(), size, restore, /*stays_in_storage=*/true}}, arguments);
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
  FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored,
                          log::RestoreLog(place.files, from, dir, arguments.replica.value_or(1), options));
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

// Borrows `place` and `arguments`.
absl::StatusOr<LogSource> SourceIn(BackupPlace& place, const backup::Generation& generation, const DataPart& part,
                                   const RestoreArguments& arguments) {
  if (generation.number == kPlainCopy) {
    FULMAR_RETURN_IF_ERROR(UnlessPartial(CheckRestoresHaveEnded(place.name, {part}), arguments));
    const auto size = [&place, part] {
      return log::SizeOfLog(place.files, DirsBelow(place.files, place.name).*part.log);
    };
    const auto restore = [&place, part, &arguments](const std::string& dir, const log::CopyOptions& options) {
      return RestorePlainLog(place, part, dir, arguments, options);
    };
    return LogSource{part, size, restore};
  }
  const auto size = [&place, copy = generation.logs.at(part.folder)] {
    return backup::SizeOfCopy(*place.target, copy);
  };
  const auto restore = [&place, generation, part, &arguments](
                           const std::string& dir, const log::CopyOptions& options) -> absl::StatusOr<log::CopiedLog> {
    const backup::LogCopy& copy = generation.logs.at(part.folder);
    WarnIfUnchecked(place, generation, part);
    FULMAR_ASSIGN_OR_RETURN(log::CopiedLog restored, backup::RestoreCopy(*place.target, copy, place.local, dir,
                                                                         arguments.replica.value_or(1), options));
    TellServerOfBackup(place.local, dir, copy.time);  // so that the alert fires if no backup follows
    FULMAR_RETURN_IF_ERROR(PutDrainedShardsBack(place.local, arguments.data, copy.drained_shards));
    return restored;
  };
  return LogSource{part, size, restore};
}

absl::StatusOr<std::vector<DataPart>> PartsOfPlainCopy(BackupPlace& place, const RestoreArguments& arguments) {
  absl::StatusOr<std::vector<DataPart>> found = PartsIn(place.files, arguments.from);
  if (absl::IsNotFound(found.status()) && ChooseBackups(arguments.from, {}).ok()) {
    return absl::NotFoundError(
        absl::StrCat(arguments.from,
                     " has targets in its subfolders. Name one of them, or give the server's role and options: "
                     "fulmar restore standalone|broker|offset --from ",
                     arguments.from, " --config FILE"));
  }
  if (found.ok() && arguments.log.empty())
    FULMAR_RETURN_IF_ERROR(UnlessPartial(CheckHasAllParts(place.files, arguments.from, *found), arguments));
  return found;
}

absl::Status RestoreGeneration(BackupPlace& place, const backup::Generation& generation,
                               const RestoreArguments& arguments) {
  const bool is_plain = generation.number == kPlainCopy;
  if (!is_plain) std::cerr << "reading generation " << generation.number << "\n";
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> found,
                          is_plain ? PartsOfPlainCopy(place, arguments) : PartsOf(generation));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, WantedParts(found, arguments));
  std::vector<LogSource> sources;
  for (const DataPart& part : parts) {
    if (!is_plain) std::cerr << part.name << ": " << CostOfRestoring(part, generation.logs.at(part.folder)) << "\n";
    FULMAR_ASSIGN_OR_RETURN(LogSource source, SourceIn(place, generation, part, arguments));
    sources.push_back(std::move(source));
  }
  return RestoreLogs(place, sources, arguments);
}

absl::Status CheckDataFolder(const RestoreArguments& arguments) {
  if (absl::StrContains(arguments.data, "://") || arguments.data.starts_with('~') || arguments.data.starts_with('$'))
    return absl::InvalidArgumentError(absl::StrCat("--data ", arguments.data, ": expected a folder of this machine"));
  std::error_code ignored;
  if (!std::filesystem::equivalent(arguments.from, arguments.data, ignored)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("--data ", arguments.data, " is the backup itself: expected a new or empty data folder"));
}

KnownMembers MembersOf(const ReplicaSet& replicas, const LogBackup& backup, const std::string& data) {
  common::PosixFiles files;
  KnownMembers known{.own = replicas.own_id,
                     .configured = {replicas.own_id},
                     .of_backup = backup.copy().members,
                     .of_folder = MembersOfFolder(files, DataDirs(data).*backup.part.log)};
  for (const Replica& replica : replicas.all) known.configured.insert(replica.id);
  return known;
}

absl::StatusOr<backup::FenceNote> FenceFor(const LogBackup& chosen, const RestoreArguments& arguments) {
  backup::FenceNote note{.history = chosen.copy().history.id, .addresses = chosen.copy().addresses};
  std::erase_if(note.addresses, std::not_fn(members::IsAddress));
  for (const std::string& address : arguments.old_servers) {
    if (!common::ParseHostPort(address).ok() || !members::IsAddress(address))
      return absl::InvalidArgumentError(absl::StrCat("--old-servers has '", address, "', expected HOST:PORT"));
    note.addresses.insert(address);
  }
  if (note.history == 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("the backup of '", chosen.name,
                     "' is older than format version 4, so nothing tells its servers from others. Nothing was changed. "
                     "Leave out --fence, and keep the old servers from running yourself"));
  }
  if (note.addresses.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the backup of '", chosen.name,
                     "' names no addresses, because it is of a single server or of a version before 0.5.0. Nothing was "
                     "changed. Name the old servers with --old-servers"));
  }
  std::cout << chosen.name << ": the old servers at " << absl::StrJoin(note.addresses, ", ")
            << " are fenced once this one runs.\n";
  return note;
}

// Errors: FailedPrecondition (--fence is given, and --from names what a shard keeps in object storage).
absl::Status CheckSourceCanFence(const RestoreArguments& arguments) {
  if (!arguments.fence || !tier::IsObjectName(arguments.from)) return absl::OkStatus();
  BackupPlace place(arguments.from);
  FULMAR_ASSIGN_OR_RETURN(const int64_t newest, backup::NewestGeneration(*place.target));
  if (newest > 0 || !tier::FindLog(place.logs.objects, arguments.from).value_or(std::nullopt)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "--fence cannot be used with ", arguments.from,
      ": a shard's log in object storage names neither its history nor its servers. Nothing was changed. Either "
      "restore a backup of `fulmar backup` with ROLE and --fence, or leave out ROLE and --fence, and keep the old "
      "servers from running yourself"));
}

// An empty replica may have the note of an earlier attempt.
absl::Status SetFence(common::Files& files, const std::string& log_dir, const std::optional<backup::FenceNote>& note) {
  if (note) return backup::WriteFenceNote(files, log_dir, *note);
  const absl::Status removed = files.Remove(backup::FenceNotePath(log_dir));
  return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
}

absl::Status RestoreChosen(const std::vector<const LogBackup*>& chosen, const RestoreArguments& arguments) {
  std::deque<BackupPlace> places;
  std::vector<LogSource> sources;
  for (const LogBackup* const log : chosen) {
    FULMAR_ASSIGN_OR_RETURN(LogSource source,
                            SourceIn(places.emplace_back(log->target), log->generation, log->part, arguments));
    sources.push_back(std::move(source));
  }
  if (!arguments.tier_location.empty())
    FULMAR_RETURN_IF_ERROR(RestoreMover::Check(places.front(), arguments.tier_location));
  return RestoreLogs(places.front(), sources, arguments);
}

}  // namespace

absl::Status Restore(const RestoreArguments& arguments) {
  FULMAR_RETURN_IF_ERROR(CheckDataFolder(arguments));
  FULMAR_RETURN_IF_ERROR(CheckSourceCanFence(arguments));
  if (arguments.fence) return absl::InvalidArgumentError("--fence requires ROLE, with the server's options");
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
  return RestoreGeneration(place, generation, arguments);
}

absl::Status RestoreServer(const std::string& role, const ProcessOptions& options, RestoreArguments arguments) {
  arguments.data = options.server.data;
  FULMAR_RETURN_IF_ERROR(CheckDataFolder(arguments));
  FULMAR_ASSIGN_OR_RETURN(const ReplicaSet replicas, ReplicasOfServer(role, options));
  arguments.joins = replicas.joins;
  std::vector<DataPart> parts = PartsOfRole(role);
  std::erase_if(parts, [&](const DataPart& part) { return !arguments.log.empty() && arguments.log != part.folder; });
  if (parts.empty())
    return absl::InvalidArgumentError(absl::StrCat("the role ", role, " has no log '", arguments.log, "'"));

  const Interruption interruption("run the command again before you start the server");
  FULMAR_RETURN_IF_ERROR(CheckSourceCanFence(arguments));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<LogBackup> backups,
                          ChooseBackups(arguments.from, {arguments.at, arguments.partial}));
  std::cout << TextOf(backups);
  std::vector<const LogBackup*> own;
  for (const DataPart& part : parts) {
    FULMAR_ASSIGN_OR_RETURN(own.emplace_back(), BackupOf(backups, IsShard(part) ? options.broker.shard : "offset"));
  }
  FULMAR_RETURN_IF_ERROR(CheckAreOfOneCluster(backups));
  FULMAR_ASSIGN_OR_RETURN(arguments.replica,
                          ReplicaThatGetsData(MembersOf(replicas, *own.front(), arguments.data), arguments.replica));
  std::vector<std::optional<backup::FenceNote>> fences(own.size());
  for (size_t i = 0; arguments.fence && i < own.size(); ++i) {
    FULMAR_ASSIGN_OR_RETURN(fences[i], FenceFor(*own[i], arguments));
  }
  if (!arguments.fence)
    std::cout << "The old servers are not contacted. If they are lost but may return, add --fence.\n";
  const bool gets_data = arguments.replica == replicas.own_id;
  std::cout << "This is replica " << replicas.own_id << ", with the folder " << arguments.data << ". "
            << (gets_data ? "It gets the data"
                          : absl::StrCat("Replica ", arguments.replica.value_or(1), " gets the data"))
            << (arguments.dry_run ? ". Nothing was changed.\n" : ".\n") << std::flush;
  if (arguments.dry_run) return absl::OkStatus();
  common::PosixFiles files;
  const DataDirs dirs(arguments.data);
  std::set<std::string> forgotten = ForgottenByFolder(files, dirs.*parts.front().log);
  forgotten.insert(own.front()->copy().forgotten.begin(), own.front()->copy().forgotten.end());
  FULMAR_RETURN_IF_ERROR(gets_data ? RestoreChosen(own, arguments) : LeaveEmpty(parts, arguments));
  for (const auto& [part, fence] : std::views::zip(parts, fences)) {
    FULMAR_RETURN_IF_ERROR(NoteForgotten(files, dirs.*part.log, forgotten));
    FULMAR_RETURN_IF_ERROR(SetFence(files, dirs.*part.log, fence));
  }
  return absl::OkStatus();
}

absl::Status LeaveEmpty(const std::vector<DataPart>& parts, const RestoreArguments& arguments) {
  common::PosixFiles files;
  const DataDirs dirs(arguments.data);
  for (const DataPart& part : parts) FULMAR_RETURN_IF_ERROR(CheckRestoreHasEnded(dirs.*part.log));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> replaced, PartsToReplace(files, parts, arguments));
  FULMAR_RETURN_IF_ERROR(MoveAway(files, replaced, arguments.data));
  for (const DataPart& part : parts) {
    FULMAR_RETURN_IF_ERROR(log::SetAsideNothing(files, dirs.*part.log));
    FULMAR_RETURN_IF_ERROR(index::RocksKv::Remove(dirs.*part.index));
  }
  std::cerr << "This replica is ready to start. It waits for a leader that has the data, and copies it from there.\n";
  if (arguments.joins)
    std::cerr << "warning: with replica.joins, it also waits for `fulmarctl shard add`. Remove that key, and it asks "
                 "for its vote by itself.\n";
  return absl::OkStatus();
}

absl::Status CheckRestoreHasEnded(const std::string& log_dir) {
  if (!common::PosixFiles().Exists(RestoreMark(log_dir)).value_or(false)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("`fulmar restore` has not finished ", log_dir, ": run it again, or empty the data folder"));
}

absl::Status CheckIsNotOnlyOffsetBackup(const std::string& data) {
  common::PosixFiles files;
  const DataDirs dirs(data);
  const std::string own = FolderOf(data, kDataParts.front());
  // An offset service that shares the folder has made its index.
  const bool is_unused = files.Exists(log::RestoredNotePath(dirs.offset_log)).value_or(false) &&
                         !files.Exists(dirs.offset_index).value_or(true);
  if (!is_unused || files.Exists(own).value_or(true)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      data,
      " has the restored log of the offset service, but none of a shard, so the broker would start without messages. "
      "Restore the shard's backup there. If the broker is to start empty, create the folder ",
      own));
}

}  // namespace fulmar
