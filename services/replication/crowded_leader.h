#ifndef FULMAR_FULMAR_CROWDED_LEADER_H_
#define FULMAR_FULMAR_CROWDED_LEADER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "services/common/threads/executor.h"
#include "services/log/api/replica_control.h"

namespace fulmar {

// The replica that should lead instead of this one, whose disk is full or has less than `needed_bytes` free. 0: none.
// The others must be a majority with twice that space, so that leadership does not go round while all disks fill.
uint64_t RoomierLeader(const log::ReplicaGroup& group, uint64_t needed_bytes);

// The replica that should lead instead of this one, whose clock is wrong. 0: none.
uint64_t OtherLeader(const log::ReplicaGroup& group);

// Lets a leader hand over before its disk is full: it would refuse what the other replicas could store. It also hands
// over while `is_clock_wrong` says so.
// Borrows: everything given, until Stop() has returned. Threads: Start() and Stop() from one; the rest on `control`.
class CrowdedLeader : public std::enable_shared_from_this<CrowdedLeader> {
 public:
  CrowdedLeader(std::string log_name, log::ReplicaControl& own, common::Executor& control, int64_t needed_bytes,
                std::function<bool()> is_clock_wrong)
      : log_name_(std::move(log_name)),
        own_(own),
        control_(control),
        needed_bytes_(static_cast<uint64_t>(needed_bytes)),
        is_clock_wrong_(std::move(is_clock_wrong)) {}
  void Start() { Look(); }
  void Stop();

 private:
  void Look();
  void Seen(const log::ReplicaGroup& group);
  void LookAfter(absl::Duration delay);

  const std::string log_name_;
  log::ReplicaControl& own_;
  common::Executor& control_;
  const uint64_t needed_bytes_;
  const std::function<bool()> is_clock_wrong_;
  bool stopped_ = false;  // on the control thread
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CROWDED_LEADER_H_
