#include "services/fulmar/commands/backup_choice.h"

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <map>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "services/backup/catalog.h"
#include "services/common/base/status.h"

namespace fulmar {
namespace {

// Generations come oldest first, so a later one replaces the choice.
absl::Status ConsiderGeneration(const backup::Generation& generation, const std::string& target, const BackupRule& rule,
                                std::map<std::string, LogBackup>& logs) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, PartsOf(generation));
  for (const DataPart& part : parts) {
    const backup::LogCopy& copy = generation.logs.at(part.folder);
    LogBackup& log = logs.try_emplace(copy.shard, LogBackup{copy.shard, part, target}).first->second;
    if (absl::FromUnixSeconds(absl::ToUnixSeconds(copy.time)) > rule.at) continue;
    if (!copy.missing.empty() && !rule.takes_incomplete) {
      log.passed_over.push_back(
          absl::StrCat("generation ", generation.number, " lacks ", copy.missing, " (--partial takes it)"));
      continue;
    }
    log.generation = generation;
    log.passed_over.clear();
  }
  return absl::OkStatus();
}

// None if it is no target.
absl::StatusOr<std::map<std::string, LogBackup>> ChooseInTarget(const std::string& target, const BackupRule& rule) {
  BackupPlace place(target);
  FULMAR_ASSIGN_OR_RETURN(const auto generations, ReadGenerationsByAge(place));
  std::map<std::string, LogBackup> logs;
  absl::Status damage;
  for (const absl::StatusOr<backup::Generation>& generation : generations) {
    if (generation.ok()) {
      FULMAR_RETURN_IF_ERROR(ConsiderGeneration(*generation, target, rule, logs));
    } else {
      damage = generation.status();
      for (auto& [name, log] : logs) log.passed_over.emplace_back(damage.message());
    }
  }
  if (logs.empty() && !damage.ok()) return damage;
  FULMAR_ASSIGN_OR_RETURN(const int64_t newest, backup::NewestGeneration(*place.target));
  FULMAR_ASSIGN_OR_RETURN(auto newest_pieces, backup::NewestPieces(*place.target));
  for (auto& [name, log] : logs) {
    if (const int64_t number = newest_pieces[log.part.folder]; number > newest)
      log.passed_over.push_back(absl::StrCat("generation ", number, " has not finished, or its manifest is lost"));
  }
  return logs;
}

absl::StatusOr<std::vector<std::string>> SubfoldersOf(const std::string& from) {
  BackupPlace place(from);
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, place.files.List(from));
  std::vector<std::string> folders;
  for (const std::string& name : names) {
    std::string path = absl::StrCat(absl::StripSuffix(from, "/"), "/", name);
    std::error_code ignored;
    const bool may_be_target = tier::IsObjectName(path) || std::filesystem::is_directory(path, ignored);
    if (may_be_target && name != "lost+found" && !name.starts_with('.')) folders.push_back(std::move(path));
  }
  return folders;
}

// `own` are the logs of `from` itself. A subfolder that has one of them too is some other copy, and is passed over.
absl::StatusOr<std::map<std::string, LogBackup>> ChooseInSubfolders(const std::string& from, const BackupRule& rule,
                                                                    const std::map<std::string, LogBackup>& own) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> targets, SubfoldersOf(from));
  std::map<std::string, LogBackup> logs;
  for (const std::string& target : targets) {
    auto found = ChooseInTarget(target, rule);
    if (!found.ok() && !own.empty()) {
      std::cerr << "NOT USED: " << target << ": " << found.status().message() << "\n";
      continue;
    }
    FULMAR_ASSIGN_OR_RETURN(auto more, std::move(found));
    if (std::ranges::any_of(more, [&own](const auto& log) { return own.contains(log.first); })) continue;
    logs.merge(more);
    if (more.empty()) continue;
    // They may be of two clusters.
    const std::string& name = more.begin()->first;
    return absl::FailedPreconditionError(absl::StrCat("both ", logs.at(name).target, " and ", target,
                                                      " have a backup of '", name,
                                                      "': name one of them with --from, or move the other away"));
  }
  return logs;
}

}  // namespace

absl::StatusOr<std::vector<LogBackup>> ChooseBackups(const std::string& from, const BackupRule& rule) {
  FULMAR_ASSIGN_OR_RETURN(auto logs, ChooseInTarget(from, rule));
  FULMAR_ASSIGN_OR_RETURN(auto below, ChooseInSubfolders(from, rule, logs));
  logs.merge(below);
  if (logs.empty()) return absl::NotFoundError(absl::StrCat("no backup in ", from, " or its subfolders"));
  std::vector<LogBackup> sorted;
  sorted.reserve(logs.size());
  for (auto& [name, log] : logs) sorted.push_back(std::move(log));
  return sorted;
}

absl::StatusOr<const LogBackup*> BackupOf(const std::vector<LogBackup>& backups, const std::string& name) {
  const auto found = std::ranges::find(backups, name, &LogBackup::name);
  if (found == backups.end()) {
    const auto add_name = [](std::string* out, const LogBackup& log) { out->append(log.name); };
    return absl::NotFoundError(
        absl::StrCat("there is no backup of '", name, "', only of '", absl::StrJoin(backups, "', '", add_name), "'"));
  }
  if (found->exists()) return &*found;
  return absl::NotFoundError(absl::StrCat(
      "no generation of '", name, "' is whole and early enough: see `fulmar backup list --from ", found->target, "`"));
}

absl::Status ReadRecordsOf(const LogBackup& chosen, const log::CopyOptions& options, backup::VisitRecord visit) {
  BackupPlace place(chosen.target);
  if (chosen.generation.number != kPlainCopy) return backup::ReadRecords(*place.target, chosen.copy(), options, visit);
  FULMAR_ASSIGN_OR_RETURN(backup::SourceLog source,
                          backup::SourceLog::Open(place.files, DirsBelow(place.files, place.name).*chosen.part.log));
  return backup::ReadRecords(source, visit);
}

std::string TextOf(const LogBackup& chosen) {
  std::string text = chosen.exists() ? absl::StrCat(chosen.name, ": generation ", chosen.generation.number, " of ",
                                                    chosen.target, ", from ", TextOf(chosen.copy().time), "\n")
                                     : absl::StrCat(chosen.name, ": NO generation of ", chosen.target, " fits\n");
  for (const std::string& why : chosen.passed_over) absl::StrAppend(&text, "  NOT USED: ", why, "\n");
  if (chosen.exists() && !chosen.copy().missing.empty())
    absl::StrAppend(&text, "  INCOMPLETE: it lacks ", chosen.copy().missing, "\n");
  return text;
}

std::string TextOf(const std::vector<LogBackup>& backups) {
  std::string text;
  for (const LogBackup& log : backups) {
    text += TextOf(log);
    if (log.exists()) absl::StrAppend(&text, "  ", CostOfRestoring(log.part, log.copy()), "\n");
  }
  return text;
}

std::string CostOfRestoring(const DataPart& part, const backup::LogCopy& copy) {
  if (IsShard(part))
    return absl::StrCat("Restoring it loses the messages that this shard got after ", TextOf(copy.time),
                        ". In channels, it also repeats what was consumed since.");
  return absl::StrCat("Restoring it with the shards repeats the messages that were consumed after ", TextOf(copy.time),
                      ", and can undo later changes of topics and groups.");
}

}  // namespace fulmar
