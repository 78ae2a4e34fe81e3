#include "services/fulmar/nodes/old_data.h"

#include <optional>
#include <vector>

#include "services/common/base/status.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/index/format_record.h"
#include "services/index/rocks/rocks_peek.h"
#include "services/log/api/migration.h"
#include "services/log/format/raft_state.h"

namespace fulmar {
namespace {

// The folder of a peer stays one when its server is started without server.peers.
bool HasOtherMembers(common::Files& files, const std::string& log_dir) {
  const absl::StatusOr<log::RaftState> state = log::ReadRaftState(files, log_dir);
  return state.ok() &&
         (state->voters != std::vector{state->node_id} || !state->learners.empty() || !state->voters_outgoing.empty());
}

// Nothing: the log has no records, or cannot be read.
std::optional<uint32_t> FormatVersionInLog(common::Files& files, const std::string& log_dir) {
  index::StoredFormat format;
  bool has_records = false;
  const absl::Status scanned = log::ScanLog(files, log_dir, [&](const log::AppliedEntry& entry) {
    for (const log::AppliedRecord& record : entry.records) {
      has_records = true;
      if (record.type == log::RecordType::kShardFormat || record.type == log::RecordType::kClusterFormat)
        format.LoadRow({record.position, record.body.view()}).IgnoreError();
    }
    return format.version() < kOldestRunningFormat;
  });
  return scanned.ok() && has_records ? std::optional(format.version()) : std::nullopt;
}

absl::Status CheckLog(common::Files& files, const ServerOptions& server, const std::string& log_dir,
                      const std::string& index_dir, Evidence evidence) {
  if (MayMigrate(files, server, log_dir)) return absl::OkStatus();
  // The index of a migrated log is old too while it is being built, or if a kill has cost its newest part.
  const absl::StatusOr<log::RaftState> state = log::ReadRaftState(files, log_dir);
  if (!state.ok() || state->roster.ProvesMigration()) return absl::OkStatus();
  std::optional<uint32_t> version = index::PeekFormatVersion(index_dir);
  if (!version.has_value() && evidence == Evidence::kIndexOrLog) version = FormatVersionInLog(files, log_dir);
  return Annotate(log::CheckMayRun({}, version.value_or(kOldestRunningFormat)), log_dir);
}

}  // namespace

bool MayMigrate(common::Files& files, const ServerOptions& server, const std::string& log_dir) {
  return server.migrate || files.Exists(MayMigratePath(log_dir)).value_or(false);
}

absl::Status AdmitData(common::Files& files, KeptLogs logs, ServerOptions& server, Evidence evidence) {
  const DataDirs dirs(server.data);
  if (logs.shard && logs.offset && server.peers.empty() && !HasOtherMembers(files, dirs.offset_log) &&
      !HasOtherMembers(files, dirs.broker_log))
    server.migrate = true;
  if (logs.offset) FULMAR_RETURN_IF_ERROR(CheckLog(files, server, dirs.offset_log, dirs.offset_index, evidence));
  if (logs.shard) FULMAR_RETURN_IF_ERROR(CheckLog(files, server, dirs.broker_log, dirs.broker_index, evidence));
  return absl::OkStatus();
}

}  // namespace fulmar
