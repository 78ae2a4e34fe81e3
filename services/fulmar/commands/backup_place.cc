#include "services/fulmar/commands/backup_place.h"

#include <sys/stat.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "services/backup/bucket_target.h"
#include "services/backup/catalog.h"
#include "services/backup/folder_target.h"
#include "services/backup/server_notes.h"
#include "services/backup/source_log.h"
#include "services/common/base/status.h"
#include "services/common/system/progress_lines.h"
#include "services/fulmar/commands/restore_command.h"

namespace fulmar {
namespace {

// Somebody has gone back to an earlier version, and its backups have gone on.
bool IsPlainCopyNewer(const backup::Generation& plain, const backup::Generation& generation) {
  return std::any_of(plain.logs.begin(), plain.logs.end(), [&](const auto& log) {
    const auto own = generation.logs.find(log.first);
    return own != generation.logs.end() && own->second.pieces.back().end.time_ms < log.second.pieces.back().end.time_ms;
  });
}

constexpr char kAdvice[] = "; see `fulmar backup list`, and choose one with --generation";

// Fails if the target has a log that its newest generation lacks, so that nobody takes the rest for everything.
absl::Status CheckHasEveryLog(BackupPlace& place, const backup::Generation& newest,
                              const std::map<std::string, int64_t>& newest_pieces) {
  for (const DataPart& part : kDataParts) {
    if (newest.logs.contains(part.folder)) continue;
    FULMAR_ASSIGN_OR_RETURN(const bool in_plain_copy, place.files.Exists(DirsBelow(place.files, place.name).*part.log));
    const auto pieces = newest_pieces.find(part.folder);
    if (!in_plain_copy && (pieces == newest_pieces.end() || pieces->second > newest.number)) continue;
    return absl::FailedPreconditionError(absl::StrCat("generation ", newest.number, " has no log of the ", part.name,
                                                      ", but generation ", in_plain_copy ? kPlainCopy : pieces->second,
                                                      " had one", kAdvice));
  }
  return absl::OkStatus();
}

// No failure: an interrupted run leaves such pieces too, and must not stand in the way of a restore.
void WarnOfNewerPieces(const BackupPlace& place, int64_t chosen, const std::map<std::string, int64_t>& newest_pieces) {
  int64_t newest = chosen;
  for (const auto& [log, number] : newest_pieces) newest = std::max(newest, number);
  if (newest == chosen) return;
  std::cerr << "warning: " << place.name << " has pieces of generation " << newest
            << ", but not its manifest: that run has not finished, or the file is lost. Generation " << chosen
            << " is older\n";
}

}  // namespace

std::vector<DataPart> PartsOfRole(const std::string& role) {
  std::vector<DataPart> parts(kDataParts.begin(), kDataParts.end());
  std::erase_if(parts, [&](const DataPart& part) { return role != "standalone" && role != part.folder; });
  return parts;
}

absl::StatusOr<ReplicaSet> ReplicasOfServer(const std::string& role, const ProcessOptions& options) {
  const std::string& address = options.server.advertise.empty() ? options.server.listen : options.server.advertise;
  return role == "offset" ? ReplicasOf("offset", options.offset, address)
                          : ReplicasOf("broker", options.broker, address);
}

BackupPlace::BackupPlace(std::string given) : name(std::move(given)) {
  const std::string folder = name.substr(0, name.find_last_not_of('/') + 1);
  if (tier::IsObjectName(name)) {
    target = std::make_unique<backup::BucketTarget>(logs.objects, folder, logs.clock, random);
  } else {
    target = std::make_unique<backup::FolderTarget>(local, folder);
  }
}

// Some storages refuse "a//b". In the others, a plain copy that was made with a slash at the end of its name is there.
DataDirs DirsBelow(common::Files& files, const std::string& folder) {
  const DataDirs as_given(folder);
  const bool doubled = folder.ends_with('/') && (files.Exists(as_given.broker_log).value_or(false) ||
                                                 files.Exists(as_given.offset_log).value_or(false));
  return doubled ? as_given : DataDirs(std::string(absl::StripSuffix(folder, "/")));
}

absl::StatusOr<std::vector<DataPart>> PartsIn(common::Files& files, const std::string& folder) {
  std::vector<DataPart> parts;
  for (const DataPart& part : kDataParts) {
    FULMAR_ASSIGN_OR_RETURN(const bool there, files.Exists(DirsBelow(files, folder).*part.log));
    if (there) parts.push_back(part);
  }
  if (parts.empty()) return absl::NotFoundError(absl::StrCat("no log below ", folder));
  return parts;
}

absl::Status CheckHasAllParts(common::Files& files, const std::string& folder, const std::vector<DataPart>& found) {
  const DataDirs dirs = DirsBelow(files, folder);
  for (const DataPart& part : kDataParts) {
    FULMAR_ASSIGN_OR_RETURN(const bool has_log, files.Exists(dirs.*part.log));
    FULMAR_ASSIGN_OR_RETURN(const bool has_index, files.Exists(dirs.*part.index));
    if (has_index && !has_log) return absl::DataLossError(dirs.*part.log + " is missing, although its index is there");
  }
  const absl::StatusOr<std::string> text = common::ReadWholeFile(files, backup::PartsPath(folder));
  if (!absl::IsNotFound(text.status())) FULMAR_RETURN_IF_ERROR(text.status());
  std::set<std::string> missing = absl::StrSplit(text.value_or(""), '\n', absl::SkipEmpty());
  for (const DataPart& part : found) missing.erase(part.folder);
  if (missing.empty()) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat(folder, " lacks its folder '", absl::StrJoin(missing, "', '"), "'"));
}

absl::Status CheckRestoresHaveEnded(const std::string& folder, const std::vector<DataPart>& parts) {
  for (const DataPart& part : parts) {
    if (!CheckRestoreHasEnded(DataDirs(folder).*part.log).ok())
      return absl::DataLossError(absl::StrCat(folder, " is what a `fulmar restore` has left that has not finished"));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<DataPart>> PartsOf(const backup::Generation& generation) {
  std::vector<DataPart> parts;
  for (const DataPart& part : kDataParts) {
    if (generation.logs.contains(part.folder)) parts.push_back(part);
  }
  if (parts.size() == generation.logs.size()) return parts;
  return absl::FailedPreconditionError(
      absl::StrCat("generation ", generation.number, " has a kind of log that this version of Fulmar does not know"));
}

absl::StatusOr<backup::Generation> DescribePlainCopy(BackupPlace& place) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, PartsIn(place.files, place.name));
  backup::Generation plain{.number = kPlainCopy};
  for (const DataPart& part : parts) {
    const std::string dir = DirsBelow(place.files, place.name).*part.log;
    FULMAR_ASSIGN_OR_RETURN(const backup::SourceLog log, backup::SourceLog::Open(place.files, dir));
    const backup::Piece all{{.begin = log.begin().value, .end = log.end().position.value}, log.end()};
    plain.logs[part.folder] = {.shard = log.shard(),
                               .time = absl::FromUnixMillis(log.end().time_ms),
                               .first = log.first(),
                               .pieces = {all},
                               .missing = log.lost_end().empty() ? log.lost_beginning() : log.lost_end(),
                               .unchecked = true,
                               .history = log.epoch().history,
                               .addresses = ReplicaAddressesOf(place.files, dir)};
  }
  return plain;
}

absl::StatusOr<std::vector<absl::StatusOr<backup::Generation>>> ReadGenerationsByAge(BackupPlace& place) {
  using Read = absl::StatusOr<backup::Generation>;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<int64_t> numbers, backup::ListGenerations(*place.target));
  std::vector<Read> all;
  for (const int64_t number : numbers) all.push_back(backup::ReadGeneration(*place.target, number));
  const Read plain = DescribePlainCopy(place);
  const auto is_older = [&](const Read& one) { return plain.ok() && one.ok() && IsPlainCopyNewer(*plain, *one); };
  all.insert(std::find_if(all.rbegin(), all.rend(), is_older).base(), plain);
  std::erase_if(all, [](const Read& one) { return absl::IsNotFound(one.status()); });
  for (const Read& one : all) {
    if (!absl::IsDataLoss(one.status())) FULMAR_RETURN_IF_ERROR(one.status());
  }
  return all;
}

absl::StatusOr<backup::Generation> ChooseGeneration(BackupPlace& place, std::optional<int64_t> wanted) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<int64_t> numbers, backup::ListGenerations(*place.target));
  const int64_t number = wanted.value_or(numbers.empty() ? kPlainCopy : numbers.back());
  std::map<std::string, int64_t> newest_pieces;
  if (!wanted) {
    FULMAR_ASSIGN_OR_RETURN(newest_pieces, backup::NewestPieces(*place.target));
    WarnOfNewerPieces(place, number, newest_pieces);
  }
  if (number == kPlainCopy) return backup::Generation{.number = kPlainCopy};
  if (!std::binary_search(numbers.begin(), numbers.end(), number))
    return absl::NotFoundError(absl::StrCat(place.name, " has no generation ", number, kAdvice));
  absl::StatusOr<backup::Generation> generation = backup::ReadGeneration(*place.target, number);
  if (absl::IsDataLoss(generation.status()))
    return absl::DataLossError(absl::StrCat(generation.status().message(), kAdvice));
  if (generation.ok() && !wanted &&
      IsPlainCopyNewer(DescribePlainCopy(place).value_or(backup::Generation()), *generation))
    return absl::FailedPreconditionError(
        absl::StrCat("generation 0, which an earlier version of Fulmar has written, has newer entries than generation ",
                     number, kAdvice));
  if (generation.ok() && !wanted) FULMAR_RETURN_IF_ERROR(CheckHasEveryLog(place, *generation, newest_pieces));
  return generation;
}

void WarnIfUnchecked(BackupPlace& place, const backup::Generation& generation, const DataPart& part) {
  if (generation.number == kPlainCopy) {
    const auto facts = log::ReadLogFacts(place.files, DirsBelow(place.files, place.name).*part.log);
    if (!facts.ok() || !facts->state || facts->IsAlone()) return;
  } else if (!generation.logs.at(part.folder).unchecked) {
    return;
  }
  std::cerr << part.name << ": UNCHECKED: other replicas may have had more than this backup\n";
}

std::set<std::string> ReplicaAddressesOf(common::Files& files, const std::string& log_dir) {
  return backup::ReadReplicasNote(files, log_dir).value_or(backup::ReplicasNote()).endpoints;
}

absl::StatusOr<std::string> ReadDrainedShards(common::Files& files, const std::string& data) {
  absl::StatusOr<std::string> text = common::ReadWholeFile(files, DrainedShardsPath(data));
  if (absl::IsNotFound(text.status())) return std::string();
  return text;
}

void TellServerOfBackup(common::Files& files, const std::string& log_dir, absl::Time time) {
  if (const absl::Status noted = backup::NoteLastBackup(files, log_dir, time); !noted.ok()) {
    std::cerr << "the server's metric will not show this backup: " << noted.message() << "\n";
    return;
  }
  chmod(backup::LastBackupPath(log_dir).c_str(), 0644);  // the server may run as another user
}

std::string TextOf(absl::Time time) { return absl::FormatTime(absl::RFC3339_sec, time, absl::UTCTimeZone()); }

std::string TextOf(const log::CopiedLog& copied) {
  return absl::StrCat("log '", copied.shard_name, "' up to entry ", copied.last_index.value, " (",
                      TextOf(copied.last_time), "), ", copied.bytes >> 10, " KiB");
}

std::function<void(int64_t, int64_t)> ProgressOf(const DataPart& part) {
  return [progress = common::ProgressLines(std::string(part.name))](int64_t done, int64_t all) mutable {
    progress.Count(done >> 20, all >> 20, "MiB");
  };
}

}  // namespace fulmar
