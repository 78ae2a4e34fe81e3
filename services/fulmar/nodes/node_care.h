#ifndef FULMAR_FULMAR_NODES_NODE_CARE_H_
#define FULMAR_FULMAR_NODES_NODE_CARE_H_

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "services/common/files/files.h"
#include "services/common/threads/executor.h"
#include "services/index/store/kv_store.h"
#include "services/log/api/replicated_log.h"

namespace fulmar {

// The damage that the logs of a process have found and not repaired, for its status. Threads: any.
class DamageNotes {
 public:
  void Set(const std::string& log_dir, const absl::Status& damage);
  // One line for each damaged log.
  std::vector<std::string> All() const;

 private:
  mutable absl::Mutex mutex_;
  std::map<std::string, std::string> by_log_ ABSL_GUARDED_BY(mutex_);
};

// Decides what happens about the damage that a running log cannot repair itself: an index is built again, and a log is
// copied again from other replicas. Both need a new start of the process.
// Borrows: everything given; `background` has stopped when this goes. Threads: the one that polls the node's status.
class NodeCare {
 public:
  struct Remedies {
    std::function<void()> restart;
    // Has the other replicas go on without this one, and then calls `left`. Null: there are none that would fill it.
    std::function<void(std::function<void()> left)> leave = nullptr;
  };

  NodeCare(std::string log_dir, common::Files& files, common::Executor& background, DamageNotes& notes)
      : log_dir_(std::move(log_dir)), files_(files), background_(background), notes_(notes) {}

  // The index that the node has opened. `is_rebuilt`: it is made from an existing log since this start.
  void Watch(const index::KvStore& kv, bool is_rebuilt) {
    kv_ = &kv;
    is_index_rebuilt_ = is_rebuilt;
  }
  // Until this is called, damage is only noted.
  void RepairBy(Remedies remedies) { remedies_ = std::move(remedies); }
  // For the log's environment. Look() passes on what a backup has reported. Any thread.
  log::DamageReports& damage_reports() { return damage_reports_; }
  // Takes each status of the node.
  void Look(const log::LogStats& log, const index::KvStore::Stats& index);
  // Whether the node has to delete its index when it has stopped.
  bool gives_up_index() const { return gives_up_index_; }

  // The others have taken this replica in, so what is left of a damaged log can go. Any thread.
  void RemoveSetAside();

 private:
  void BeginAnew(const log::LogStats& log);

  const std::string log_dir_;
  common::Files& files_;
  common::Executor& background_;
  DamageNotes& notes_;
  const index::KvStore* kv_ = nullptr;
  Remedies remedies_;
  log::DamageReports damage_reports_;
  bool is_index_rebuilt_ = false;
  bool gives_up_index_ = false, gives_up_log_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_NODES_NODE_CARE_H_
