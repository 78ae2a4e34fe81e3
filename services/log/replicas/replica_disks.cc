#include "services/log/replicas/replica_disks.h"

#include <algorithm>
#include <iterator>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/common/monitoring/log.h"

namespace fulmar::log {
namespace {

// Between two questions to the file system: a second, unless ticks are longer than usual.
constexpr uint32_t kTicksPerLook = 10;

}  // namespace

ReplicaDisks::ReplicaDisks(const LogOptions& options, const LogEnv& env)
    : OwnedTasks(env.shard), options_(options), env_(env) {}

void ReplicaDisks::Tick(bool full, uint64_t kept_bytes) {
  own_.kept_bytes = kept_bytes;
  own_.full = full || !watermark_.ok();
  if (ticks_++ % kTicksPerLook != 0) return;
  RunOn(
      env_.reader, [&files = env_.files, dir = options_.dir] { return files.FreeBytes(dir); },
      [this](const absl::StatusOr<uint64_t>& free) {
        if (!free.ok()) return;
        own_.replica = options_.node_id;
        own_.free_bytes = *free;
        HoldAgainstWatermarks(*free);
      });
}

void ReplicaDisks::HoldAgainstWatermarks(uint64_t free) {
  const bool low = free < options_.watermarks.warn, refuses = free < options_.watermarks.refuse;
  if ((low && !low_) || (refuses && watermark_.ok())) {
    FULMAR_LOG(kWarn, "disk_space_low",
               {{"shard", options_.shard_name},
                {"free_bytes", free},
                {"effect", refuses ? "this replica counts as full" : "none yet"}});
  }
  low_ = low;
  watermark_ = absl::OkStatus();
  if (!refuses) return;
  const std::string text = absl::StrCat("the disk of shard '", options_.shard_name, "' has less than ",
                                        options_.watermarks.refuse, " bytes free (broker.disk.refuse_bytes)");
  watermark_ = WithReason(errors::TooManyRequests(text), Reason::kDiskBelowLimit);
}

DiskReport ReplicaDisks::Of(uint64_t id) const {
  if (id == options_.node_id) return own_;
  const auto found = others_.find(id);
  return found == others_.end() ? DiskReport() : found->second;
}

absl::Status ReplicaDisks::Weigh(const std::vector<uint64_t>& voters,
                                 absl::FunctionRef<bool(uint64_t)> is_active) const {
  const auto is_full = [this](uint64_t id) { return id != options_.node_id && Of(id).full; };
  std::vector<uint64_t> full;
  std::copy_if(voters.begin(), voters.end(), std::back_inserter(full), is_full);
  if (full.empty()) return absl::OkStatus();
  const auto able = std::count_if(voters.begin(), voters.end(), [&](uint64_t id) {
    return id == options_.node_id || (!is_full(id) && is_active(id));
  });
  if (2 * static_cast<size_t>(able) > voters.size()) return absl::OkStatus();
  return errors::TooManyRequests(absl::StrCat("no disk space for shard '", options_.shard_name, "' at ",
                                              full.size() == 1 ? "replica " : "replicas ", absl::StrJoin(full, ", "),
                                              ": only ", able, " of ", voters.size(), " can store messages"));
}

}  // namespace fulmar::log
