#include "services/backup/server_notes.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/backup/json_members.h"
#include "services/common/base/status.h"

namespace fulmar::backup {
namespace {

std::string Beside(const std::string& log_dir, const char* name) {
  return log_dir.substr(0, log_dir.rfind('/') + 1) + name;
}

std::string ReplicasNotePath(const std::string& log_dir) { return Beside(log_dir, "replicas.json"); }
std::string HomeNotePath(const std::string& log_dir) { return Beside(log_dir, "home.json"); }
std::string DamageNotePath(const std::string& log_dir) { return Beside(log_dir, "backup-met-damage"); }

absl::Status WriteHomeNote(common::Files& files, const std::string& log_dir, const HomeNote& note) {
  nlohmann::json json = {{"place", note.place}};
  for (const Term term : note.recovered_from) json["recovered_from"].push_back(term.value);
  return common::ReplaceFile(files, HomeNotePath(log_dir), JsonText(json) + "\n");
}

}  // namespace

absl::Status WriteReplicasNote(common::Files& files, const std::string& log_dir, const ReplicasNote& note) {
  const nlohmann::json json = {{"endpoints", note.endpoints},
                               {"tls_certificate", note.tls_certificate},
                               {"tls_key", note.tls_key},
                               {"tls_authority", note.tls_authority},
                               {"acl", note.acl}};
  return common::ReplaceFile(files, ReplicasNotePath(log_dir), JsonText(json) + "\n");
}

absl::StatusOr<ReplicasNote> ReadReplicasNote(common::Files& files, const std::string& log_dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::string text, common::ReadWholeFile(files, ReplicasNotePath(log_dir)));
  const nlohmann::json json = ParseJson(text);
  ReplicasNote note{.endpoints = TextsIn(MemberOf(json, "endpoints")),
                    .tls_certificate = TextOf(json, "tls_certificate"),
                    .tls_key = TextOf(json, "tls_key"),
                    .tls_authority = TextOf(json, "tls_authority"),
                    .acl = TextOf(json, "acl")};
  if (note.endpoints.empty())
    return absl::DataLossError(ReplicasNotePath(log_dir) + " is damaged; the server writes it again at its start");
  return note;
}

absl::Status NoteHome(common::Files& files, const std::string& log_dir, const PlaceMarks& place) {
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(HomeNotePath(log_dir)));
  return exists ? absl::OkStatus() : WriteHomeNote(files, log_dir, {.place = place, .recovered_from = {}});
}

absl::Status NoteRecovery(common::Files& files, const std::string& log_dir, Term last) {
  FULMAR_ASSIGN_OR_RETURN(HomeNote note, ReadHomeNote(files, log_dir));
  if (note.place.empty() || std::ranges::count(note.recovered_from, last) > 0) return absl::OkStatus();
  note.recovered_from.push_back(last);
  return WriteHomeNote(files, log_dir, note);
}

absl::StatusOr<HomeNote> ReadHomeNote(common::Files& files, const std::string& log_dir) {
  const absl::StatusOr<std::string> text = common::ReadWholeFile(files, HomeNotePath(log_dir));
  if (absl::IsNotFound(text.status())) return HomeNote();
  FULMAR_RETURN_IF_ERROR(text.status());
  const nlohmann::json json = ParseJson(*text);
  HomeNote note{.place = TextsIn(MemberOf(json, "place")), .recovered_from = {}};
  for (const nlohmann::json& term : MemberOf(json, "recovered_from")) {
    if (term.is_number_integer()) note.recovered_from.push_back({term.get<int64_t>()});
  }
  return note;
}

std::string FenceNotePath(const std::string& log_dir) { return Beside(log_dir, "fence.json"); }

absl::Status WriteFenceNote(common::Files& files, const std::string& log_dir, const FenceNote& note) {
  const nlohmann::json json = {{"history", absl::StrCat(absl::Hex(note.history, absl::kZeroPad16))},
                               {"addresses", note.addresses},
                               {"place", note.place}};
  return common::ReplaceFile(files, FenceNotePath(log_dir), JsonText(json) + "\n");
}

absl::StatusOr<FenceNote> ReadFenceNote(common::Files& files, const std::string& log_dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::string text, common::ReadWholeFile(files, FenceNotePath(log_dir)));
  const nlohmann::json json = ParseJson(text);
  FenceNote note{.addresses = TextsIn(MemberOf(json, "addresses")), .place = TextsIn(MemberOf(json, "place"))};
  if (!absl::SimpleHexAtoi(TextOf(json, "history"), &note.history))
    return absl::DataLossError(FenceNotePath(log_dir) + " is damaged");
  return note;
}

absl::Status NoteDamage(common::Files& files, const std::string& log_dir, LogPosition position) {
  return common::ReplaceFile(files, DamageNotePath(log_dir), absl::StrCat(position.value, "\n"));
}

std::optional<LogPosition> TakeDamageNote(common::Files& files, const std::string& log_dir) {
  const absl::StatusOr<std::string> text = common::ReadWholeFile(files, DamageNotePath(log_dir));
  LogPosition position;
  if (!text.ok() || !files.Remove(DamageNotePath(log_dir)).ok() || !absl::SimpleAtoi(*text, &position.value))
    return std::nullopt;
  return position;
}

std::string PartsPath(const std::string& folder) { return absl::StrCat(absl::StripSuffix(folder, "/"), "/parts"); }

std::string LastBackupPath(const std::string& log_dir) { return Beside(log_dir, "last-backup"); }

absl::Status NoteLastBackup(common::Files& files, const std::string& log_dir, absl::Time time) {
  return common::ReplaceFile(files, LastBackupPath(log_dir), absl::StrCat(absl::ToUnixMillis(time), "\n"));
}

std::optional<absl::Time> ReadLastBackup(common::Files& files, const std::string& log_dir) {
  int64_t time_ms = 0;
  if (!absl::SimpleAtoi(common::ReadWholeFile(files, LastBackupPath(log_dir)).value_or(""), &time_ms))
    return std::nullopt;
  return absl::FromUnixMillis(time_ms);
}

}  // namespace fulmar::backup
