#include "services/fulmar/nodes/shard_tier.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/synchronization/notification.h"
#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_name.h"
#include "services/index/rows/keys.h"
#include "services/log/backup/log_copy.h"
#include "services/tier/credentials.h"
#include "services/tier/log_folders.h"
#include "services/tier/storage_check.h"

namespace fulmar {
namespace {

constexpr absl::Duration kBetweenRounds = absl::Seconds(1), kAfterFailedRound = absl::Seconds(5);
constexpr absl::Duration kWhileLogWaits = absl::Milliseconds(50);  // between rounds, for a follower that catches up
constexpr absl::Duration kFailedReadShows = absl::Seconds(70);     // an unreadable message is tried every minute

// The same after a restart, and different for a copy of the data folder.
uint32_t PlaceOfData(const ServerOptions& server) {
  std::error_code ignored;
  return common::Crc32c(absl::StrCat(common::HostName(), " ", server.advertise, " ",
                                     std::filesystem::weakly_canonical(server.data, ignored).string()));
}

absl::StatusOr<broker::ShardStatus> AwaitStatus(broker::Shard& shard) {
  absl::Notification answered;
  absl::StatusOr<broker::ShardStatus> status;
  shard.Status([&](absl::StatusOr<broker::ShardStatus> answer) {
    status = std::move(answer);
    answered.Notify();
  });
  answered.WaitForNotification();
  return status;
}

}  // namespace

absl::Status ShardTier::Check(const BrokerOptions& options) {
  if (!tier::IsObjectName(options.tier_location) || tier::ParseObjectName(options.tier_location).bucket.empty())
    return absl::InvalidArgumentError(
        absl::StrCat("broker.tier.location is '", options.tier_location, "', expected s3://BUCKET/FOLDER"));
  FULMAR_ASSIGN_OR_RETURN(const tier::S3Options storage, tier::S3OptionsOfProcess());
  const absl::Status found = storage.credentials->Get(absl::Now()).status();
  return absl::IsUnavailable(found) ? absl::OkStatus() : Annotate(found, "broker.tier.location");
}

ShardTier::ShardTier(const ProcessOptions& options, std::string log_dir, LogFiles& files, common::Metrics& metrics,
                     log::DamageReports& damage_reports)
    : options_(options.broker),
      log_dir_(std::move(log_dir)),
      place_(PlaceOfData(options.server)),
      files_(files),
      damage_reports_(damage_reports),
      uploaded_(metrics.AddCounter("fulmar_tier_uploaded_bytes_total",
                                   "Bytes of the log that this replica has uploaded to object storage.")),
      waiting_(
          metrics.AddGauge("fulmar_tier_waiting_bytes", "Bytes of the log that this leader has not uploaded yet.")),
      local_(metrics.AddGauge("fulmar_tier_local_bytes", "Size of the closed segments that are on the disk.")),
      moved_(metrics.AddGauge("fulmar_tier_moved_bytes", "Size of the segments that are only in object storage.")),
      elsewhere_(metrics.AddGauge("fulmar_tier_elsewhere_bytes",
                                  "Size of the segments that this replica still reads from an earlier folder of the "
                                  "object storage; -1 until it has looked.")),
      failing_(
          metrics.AddGauge("fulmar_tier_failing", "1 while uploading, verifying or removing in object storage fails.")),
      read_(metrics.AddCounterCallback("fulmar_tier_read_bytes_total",
                                       "Bytes of the log that were read from object storage.", {},
                                       [&files] { return static_cast<double>(files.blocks.fetched_bytes()); })),
      read_failures_(metrics.AddCounterCallback("fulmar_tier_read_failures_total",
                                                "Reads from object storage that failed or brought wrong bytes.", {},
                                                [&files] { return static_cast<double>(files.blocks.failures()); })) {
  elsewhere_.Set(-1);
}

void ShardTier::Start(broker::Shard& shard, index::KvStore& index) {
  thread_.Post([this, &shard, &index] { Round(shard, index); });
}

void ShardTier::Stop() {
  stopped_ = true;
  files_.objects.Stop();
  thread_.Stop();
}

std::string ShardTier::problem() const {
  const absl::MutexLock lock(&mutex_);
  return problem_;
}

void ShardTier::ShowProblem(const absl::Status& moved) {
  const uint64_t failures = files_.blocks.failures();
  if (std::exchange(seen_read_failures_, failures) != failures)
    reads_fail_until_ = files_.clock.Steady() + kFailedReadShows;
  std::string why = absl::StrReplaceAll(moved.message(), {{"\n", " "}});
  if (moved.ok() && files_.clock.Steady() < reads_fail_until_)
    why = "old messages could not be read in the last minute";
  const absl::MutexLock lock(&mutex_);
  problem_ = std::move(why);
}

void ShardTier::ShowSizes(const tier::Mover::Counts& bytes) {
  waiting_.Set(static_cast<double>(bytes.waiting));
  local_.Set(static_cast<double>(bytes.local));
  moved_.Set(static_cast<double>(bytes.moved));
  elsewhere_.Set(static_cast<double>(bytes.elsewhere));
}

void ShardTier::Round(broker::Shard& shard, index::KvStore& index) {
  const absl::Status moved = Move(shard, index);
  if (stopped_) return;
  ShowProblem(moved);
  failing_.Set(moved.ok() ? 0 : 1);
  // The sizes come last, so that whoever sees those of a round also sees whether it has failed.
  if (mover_.has_value()) ShowSizes(mover_->bytes());
  if (!moved.ok())
    FULMAR_LOG_EVERY(
        absl::Seconds(10), kWarn, "object_storage_fails",
        {{"shard", options_.shard}, {"error", moved}, {"effect", "segments stay on the disk, and it is tried again"}});
  const absl::Duration pause = far_.room == tier::Mover::kNoLimit ? kBetweenRounds : kWhileLogWaits;
  thread_.After(moved.ok() ? pause : kAfterFailedRound, [this, &shard, &index] { Round(shard, index); });
}

// Each data folder has a place of its own for this, and always the same, so that nothing piles up if it may not delete.
absl::Status ShardTier::CheckFolderOnce(uint64_t replica) {
  if (has_checked_folder_) return absl::OkStatus();
  const std::string place = absl::StrCat(folder_, "/check-", replica, "-", absl::Hex(place_, absl::kZeroPad8));
  const std::string label = absl::StrCat(absl::ToUnixMicros(files_.clock.Now()));
  FULMAR_RETURN_IF_ERROR(tier::CheckStorage(files_.objects, place, label, tier::CheckScope::kRestoring,
                                            [](std::string_view, const absl::Status&) {}));
  has_checked_folder_ = true;
  FULMAR_LOG(kInfo, "object_storage_checked", {{"shard", options_.shard}, {"folder", folder_}});
  return absl::OkStatus();
}

absl::Status ShardTier::Move(broker::Shard& shard, index::KvStore& index) {
  FULMAR_ASSIGN_OR_RETURN(const broker::ShardStatus status, AwaitStatus(shard));
  absl::Status filled = status.replicas.offered_log ? copies_.problem() : absl::OkStatus();
  if (status.log_identity == 0) {
    far_.room = tier::Mover::kNoLimit;
    return filled;
  }
  const std::string folder = tier::FolderOfLog(options_.tier_location, options_.shard, status.log_identity,
                                               NumberInBuckets(status.replicas.term));
  if (std::exchange(folder_, folder) != folder) {
    const tier::Mover::Options options{
        .dir = log_dir_,
        .folder = folder,
        .replica = status.replicas.own,
        .place = place_,
        .local_bytes = options_.tier_local_bytes,
        .segment_bytes = options_.log_segment_bytes,
        .upload_interval = options_.tier_upload_interval,
        .on_moved = [this](int64_t end) { far_.below = std::max(far_.below.load(), end); },
        .on_damage = [this](LogPosition segment) { damage_reports_.Report(segment); }};
    FULMAR_LOG(kInfo, "object_storage_in_use", {{"shard", options_.shard}, {"folder", options.folder}});
    mover_.emplace(options, files_.files, files_.objects, files_.clock);
    copies_.UseFolder(folder);
    has_checked_folder_ = false;
  }
  const absl::Status checked = CheckFolderOnce(status.replicas.own);
  tier::Mover::LogState log{.leads = status.log.leader,
                            .replicas = {},
                            .applied = status.log.applied_end.value,
                            .indexed = index::ReadDurableApplied(index).position.value,
                            .trusts_storage = checked.ok()};
  for (const log::ReplicaState& replica : status.replicas.replicas) log.replicas.push_back(replica.id);
  const tier::Mover::Counts& bytes = mover_->bytes();
  const int64_t uploaded = bytes.uploaded;
  absl::Status moved = mover_->Round(log);
  moved.Update(checked);
  moved.Update(filled);
  far_.room = mover_->room();
  // What the index has not made durable cannot move.
  const bool lags = log.applied - log.indexed > options_.tier_local_bytes || log.applied >= mover_->room();
  if (moved.ok() && bytes.local > options_.tier_local_bytes && lags) index.FlushAsync();
  uploaded_.Add(static_cast<uint64_t>(bytes.uploaded - uploaded));
  return moved;
}

}  // namespace fulmar
