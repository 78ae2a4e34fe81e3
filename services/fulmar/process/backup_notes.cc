#include "services/fulmar/process/backup_notes.h"

#include <filesystem>
#include <system_error>

#include "services/backup/server_notes.h"
#include "services/common/monitoring/log.h"
#include "services/fulmar/process/place_marks.h"
#include "services/fulmar/process/process.h"

namespace fulmar {
namespace {

constexpr absl::Duration kBetweenReplicasNotes = absl::Seconds(2);

std::string AbsolutePathOf(const std::string& path) {
  std::error_code error;
  return path.empty() ? path : std::filesystem::absolute(path, error).string();
}

backup::ReplicasNote ReplicasNoteOf(const Process& process, const ReplicaLink& link) {
  backup::ReplicasNote note{.acl = AbsolutePathOf(process.options().security.acl)};
  bool knows_itself = false;
  for (const Replica& replica : link.known()) {
    note.endpoints.insert(replica.endpoint);
    knows_itself = knows_itself || replica.id == link.replicas().own_id;
  }
  if (!knows_itself) note.endpoints.insert(process.advertised());
  const ServerOptions& server = process.options().server;
  if (server.tls_authority.empty()) return note;
  note.tls_certificate = AbsolutePathOf(server.tls_certificate);
  note.tls_key = AbsolutePathOf(server.tls_key);
  note.tls_authority = AbsolutePathOf(server.tls_authority);
  return note;
}

void RenewBackupNotes(Process& process, ReplicaLink& link, const std::string& log_dir, backup::ReplicasNote written) {
  link.KnowBackup(backup::ReadLastBackup(process.machine().files, log_dir).has_value());
  if (const backup::ReplicasNote note = ReplicasNoteOf(process, link); note != written) {
    const absl::Status status = backup::WriteReplicasNote(process.machine().files, log_dir, note);
    if (status.ok()) {
      written = note;
    } else {
      FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "replicas_not_noted",
                       {{"error", status}, {"effect", "a backup may not find the leader"}});
    }
  }
  process.control().After(kBetweenReplicasNotes,
                          [&process, &link, log_dir, written] { RenewBackupNotes(process, link, log_dir, written); });
}

common::Metrics::Callback ShowLastBackup(Machine& machine, const char* log_name, const std::string& log_dir) {
  return machine.metrics.AddGaugeCallback(
      "fulmar_backup_last_success_timestamp_seconds",
      "When the last successful backup of this data folder began, in seconds since 1970. 0 if there was none.",
      {{"log", log_name}}, [&files = machine.files, log_dir] {
        return static_cast<double>(
            absl::ToUnixSeconds(backup::ReadLastBackup(files, log_dir).value_or(absl::UnixEpoch())));
      });
}

}  // namespace

void ShowLastBackups(Machine& machine, Role role, const DataDirs& dirs, std::vector<common::Metrics::Callback>& shown) {
  const bool both = role == Role::kStandalone;
  if (both || role == Role::kBroker) shown.push_back(ShowLastBackup(machine, "broker", dirs.broker_log));
  if (both || role == Role::kOffset) shown.push_back(ShowLastBackup(machine, "offset", dirs.offset_log));
}

void NoteParts(common::Files& files, Role role, const std::string& data) {
  constexpr char kBoth[] = "broker\noffset\n";
  const std::string path = backup::PartsPath(data);
  if (role == Role::kBroker || role == Role::kOffset) files.Remove(path).IgnoreError();
  if (role != Role::kStandalone || common::ReadWholeFile(files, path).value_or("") == kBoth) return;
  if (const absl::Status written = common::ReplaceFile(files, path, kBoth); !written.ok())
    FULMAR_LOG(kWarn, "parts_not_noted", {{"error", written}});
}

void KeepBackupNotes(Process& process, ReplicaLink& link) {
  const std::string& data = process.options().server.data;
  const DataDirs dirs(data);
  const std::string& log_dir = link.service() == Role::kBroker ? dirs.broker_log : dirs.offset_log;
  if (const absl::Status noted = backup::NoteHome(process.machine().files, log_dir, PlaceOf(data)); !noted.ok()) {
    FULMAR_LOG(kWarn, "home_not_noted",
               {{"error", noted}, {"effect", "after a recovery, a backup may take this folder for a copy"}});
  }
  RenewBackupNotes(process, link, log_dir, {});
}

}  // namespace fulmar
