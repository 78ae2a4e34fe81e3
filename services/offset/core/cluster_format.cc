#include "services/offset/core/cluster_format.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/format_record.h"
#include "services/log/api/migration.h"

namespace fulmar::offset {

void ClusterFormat::Migrate(std::function<void()> serve) {
  serve_ = std::move(serve);
  if (!is_trying_ || context_.state.format_version() >= kOldestRunningFormat) TryToMigrate();
}

void ClusterFormat::TryToMigrate() {
  if (serve_ == nullptr || leadership_.is_over()) return;
  const uint32_t version = context_.state.format_version();
  if (version >= kOldestRunningFormat) return std::exchange(serve_, nullptr)();
  const bool has_old_data = !context_.state.is_new();
  if (const absl::Status allowed = log::CheckMayRun(context_.options.log, version); has_old_data && !allowed.ok())
    return leadership_.Refuse(Annotate(allowed, "the offset service"));
  FULMAR_CHECK(!is_trying_, "there is one attempt to migrate at a time");
  is_trying_ = true;
  const auto appended = [=, this](const absl::Status& stored) {
    if (stored.ok() && has_old_data)
      FULMAR_LOG(kInfo, "log_migrated", {{"log", context_.options.log.shard_name}, {"from", version}});
    if (!stored.ok() && serve_ != nullptr)
      leadership_.Refuse(Annotate(stored, "the offset service cannot store its format version"));
    const auto go_on = [this] {
      is_trying_ = false;
      TryToMigrate();
    };
    if (stored.ok()) return go_on();
    context_.env.shard.After(context_.options.log.space_retry_interval, go_on);
  };
  appender_.Append(log::RecordType::kClusterFormat, index::EncodeFormatRecord(kOldestRunningFormat), appended);
}

absl::Status ClusterFormat::CheckOldData(const index::ShardLog& shard) const {
  if (!context_.state.is_new() || shard.is_empty) return absl::OkStatus();
  return Annotate(log::CheckMayRun(context_.options.log, shard.format_version),
                  absl::StrCat("shard '", shard.name, "'"));
}

absl::Status ClusterFormat::Check(const index::ShardLog& shard) const {
  FULMAR_RETURN_IF_ERROR(CheckOldData(shard));
  if (shard.format_version > kNewestFormatVersion) {
    return absl::FailedPreconditionError(absl::StrCat(
        "shard '", shard.name, "' has format version ", shard.format_version,
        ", and the program of the offset service knows versions up to ", kNewestFormatVersion, ": upgrade it"));
  }
  if (shard.newest_format_version >= context_.state.format_version()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the cluster has format version ", context_.state.format_version(), ", and the program of shard '", shard.name,
      "' knows versions up to ", shard.newest_format_version, ": start it with the newer program"));
}

// An empty service may also belong to a cluster whose upgrade is not final. Then its shards are not empty.
void ClusterFormat::TakeFrom(const index::ShardLog& claimant, bool is_first) {
  uint32_t version = claimant.format_version;
  if (is_first && claimant.is_empty)
    version = std::max(version, std::min(context_.options.first_format_version, claimant.newest_format_version));
  if (version > context_.state.format_version())
    appender_.Append(log::RecordType::kClusterFormat, index::EncodeFormatRecord(version));
}

void ClusterFormat::Raise(uint32_t version, index::DoneStatus done) {
  if (version > kNewestFormatVersion) {
    return std::move(done)(
        absl::FailedPreconditionError(absl::StrCat("the offset service knows format versions up to ",
                                                   kNewestFormatVersion, ", not ", version, ": upgrade it first")));
  }
  appender_.WhenOpen([this, version, done = std::move(done)](const absl::Status& open) mutable {
    if (!open.ok() || version <= context_.state.format_version()) return std::move(done)(open);
    appender_.Append(log::RecordType::kClusterFormat, index::EncodeFormatRecord(version), std::move(done));
  });
}

}  // namespace fulmar::offset
