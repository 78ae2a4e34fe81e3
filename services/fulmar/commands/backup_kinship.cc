#include "services/fulmar/commands/backup_kinship.h"

#include <algorithm>
#include <cstdint>
#include <iostream>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/records.h"
#include "services/common/base/status.h"
#include "services/offset/state/offset_state.h"
#include "services/offset/state/records.h"

namespace fulmar {
namespace {

// The first version counted its topics from 1, so all its clusters have the same ids.
constexpr uint32_t kLowestRandomTopicId = 1 << 20;

// What the offset service knows that no other cluster has.
struct ClusterMarks {
  std::set<std::string> logs;  // as offset::NameOfLog()
  std::set<uint32_t> topic_ids;
};

absl::Status CollectMarks(const log::RecordView& record, ClusterMarks& marks) {
  if (record.type == log::RecordType::kClaim) {
    FULMAR_ASSIGN_OR_RETURN(const offset::ClaimRecord claim, offset::DecodeClaimRecord(record.body));
    if (claim.shard.find('@') != std::string::npos) marks.logs.insert(claim.shard);
  } else if (record.type == log::RecordType::kTopicDefinition) {
    FULMAR_ASSIGN_OR_RETURN(const offset::TopicRecord defined, offset::DecodeTopicRecord(record.body));
    if (defined.topic.topic_id >= kLowestRandomTopicId) marks.topic_ids.insert(defined.topic.topic_id);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> HasMark(const log::RecordView& record, const std::string& shard, const ClusterMarks& marks) {
  if (record.type == log::RecordType::kHandleKey) {
    FULMAR_ASSIGN_OR_RETURN(const broker::HandleKey key, broker::DecodeHandleKey(record.body));
    return marks.logs.contains(offset::NameOfLog(shard, broker::IdentityOf(key)));
  }
  if (record.type == log::RecordType::kTopicCopy) {
    FULMAR_ASSIGN_OR_RETURN(const index::TopicDefinition topic, broker::DecodeTopicCopy(record.body));
    return marks.topic_ids.contains(topic.topic_id);
  }
  if (record.type != log::RecordType::kMessage) return false;
  FULMAR_ASSIGN_OR_RETURN(const broker::MessageView message, broker::ParseMessageRecord(record.body));
  return marks.topic_ids.contains(message.topic_id);
}

absl::Status CheckBelongsTo(const LogBackup& service, const ClusterMarks& marks, const LogBackup& shard) {
  bool belongs = false;
  const absl::Status read = ReadRecordsOf(shard, {}, [&](const log::RecordView& record, LogPosition) -> absl::Status {
    FULMAR_ASSIGN_OR_RETURN(belongs, HasMark(record, shard.name, marks));
    return belongs ? absl::CancelledError("the rest is not needed") : absl::OkStatus();
  });
  if (belongs) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(read);
  return absl::FailedPreconditionError(
      absl::StrCat("the backup of '", shard.name, "' in ", shard.target,
                   " may be of another cluster: the offset service in ", service.target,
                   " knows neither its log nor any of its topics. Nothing was changed. Move the wrong target away. If "
                   "the shard is only newer than the "
                   "service's backup, name each server's own target with --from"));
}

// Damage in one backup must not keep the others from being restored. Its own restore fails.
absl::Status WarnIfUnreadable(const absl::Status& status, const LogBackup& chosen) {
  if (!absl::IsDataLoss(status)) return status;
  std::cerr << chosen.name
            << ": UNCHECKED: it is not known whether it is of the same cluster as the others: " << status.message()
            << "\n";
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckAreOfOneCluster(const std::vector<LogBackup>& backups) {
  if (std::ranges::count_if(backups, &LogBackup::exists) < 2) return absl::OkStatus();
  const absl::StatusOr<const LogBackup*> service = BackupOf(backups, "offset");
  const uint64_t cluster = service.ok() ? (*service)->copy().history.cluster : 0;
  const auto is_in_doubt = [cluster](const LogBackup& shard) {
    return shard.exists() && IsShard(shard.part) && (cluster == 0 || shard.copy().history.cluster != cluster);
  };
  if (std::ranges::none_of(backups, is_in_doubt)) return absl::OkStatus();
  ClusterMarks marks;
  if (service.ok()) {
    const auto collect = [&](const log::RecordView& record, LogPosition) { return CollectMarks(record, marks); };
    if (const absl::Status read = ReadRecordsOf(**service, {}, collect); !read.ok())
      return WarnIfUnreadable(read, **service);
  }
  if (marks.logs.empty()) {
    std::cerr << "UNCHECKED: no backup of the offset service says whether these logs are of one cluster\n";
    return absl::OkStatus();
  }
  for (const LogBackup& shard : backups) {
    if (is_in_doubt(shard)) FULMAR_RETURN_IF_ERROR(WarnIfUnreadable(CheckBelongsTo(**service, marks, shard), shard));
  }
  return absl::OkStatus();
}

}  // namespace fulmar
