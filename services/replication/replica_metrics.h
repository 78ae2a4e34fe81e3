#ifndef FULMAR_FULMAR_REPLICA_METRICS_H_
#define FULMAR_FULMAR_REPLICA_METRICS_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "services/common/monitoring/metrics.h"
#include "services/log/api/replicated_log.h"

namespace fulmar {

// What a leader knows of each replica of its log, itself included: how much it lacks, and its disk. Other replicas show
// only the state of their own network, so each replica has one series. Threads: one.
class ReplicaMetrics {
 public:
  ReplicaMetrics(common::Metrics& metrics, std::string log_name) : metrics_(metrics), log_name_(std::move(log_name)) {}
  void Show(const log::ReplicaGroup& group);

 private:
  void ShowReplica(const log::ReplicaState& replica, LogIndex last);

  common::Metrics& metrics_;
  const std::string log_name_;
  std::vector<uint64_t> shown_;  // ids
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_REPLICA_METRICS_H_
