#ifndef FULMAR_LOG_REPLICA_DISKS_H_
#define FULMAR_LOG_REPLICA_DISKS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "services/log/api/log_transport.h"
#include "services/log/api/replicated_log.h"
#include "services/log/storage/owned_tasks.h"

namespace fulmar::log {

// What the replicas of a log say of their disks. An entry needs a majority that can store it. Once too few replicas
// have space, user records would use up what the full ones have kept for acknowledgements, so the leader takes no more
// of them. Borrows: everything it is given. Threads: the shard. The file system is asked on Env::reader.
class ReplicaDisks : private OwnedTasks {
 public:
  ReplicaDisks(const LogOptions& options, const LogEnv& env);

  // Once a tick. `full`: this replica takes nothing that users send.
  void Tick(bool full, uint64_t kept_bytes);
  // Of this replica; `replica` is 0 until the file system has answered.
  const DiskReport& own() const { return own_; }
  // Whether this replica's disk is below Watermarks::warn; not OK while it is below Watermarks::refuse.
  bool low() const { return low_; }
  const absl::Status& watermark() const { return watermark_; }
  void Hear(const DiskReport& report) { others_[report.replica] = report; }
  void ForgetOthers() { others_.clear(); }
  // `replica` is 0 when nothing is known.
  DiskReport Of(uint64_t id) const;

  // Of a leader whose own disk has space: OK when a majority of `voters` can store entries. Else the error names the
  // others whose disks are full.
  absl::Status Weigh(const std::vector<uint64_t>& voters, absl::FunctionRef<bool(uint64_t)> is_active) const;

 private:
  void HoldAgainstWatermarks(uint64_t free);

  const LogOptions& options_;
  const LogEnv env_;
  DiskReport own_;
  bool low_ = false;
  absl::Status watermark_;
  std::map<uint64_t, DiskReport> others_;  // by replica
  uint32_t ticks_ = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICA_DISKS_H_
