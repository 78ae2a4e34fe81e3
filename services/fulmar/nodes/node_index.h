#ifndef FULMAR_FULMAR_NODES_NODE_INDEX_H_
#define FULMAR_FULMAR_NODES_NODE_INDEX_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "services/common/threads/executor.h"
#include "services/fulmar/nodes/node_care.h"
#include "services/index/rocks/rocks_kv.h"

namespace fulmar {

// The index of a node. It is only a view of the log, so a damaged one is replaced by an empty one, which the log fills.
// Borrows: `background` and `care`, which outlive it. Threads: those of the node's start and end; all calls block.
class NodeIndex {
 public:
  NodeIndex(index::RocksKvOptions options, common::Executor& background, NodeCare& care)
      : options_(std::move(options)), background_(background), care_(care) {}
  // Deletes the index if `care` has given it up.
  ~NodeIndex();

  // `has_log`: the log exists already.
  absl::Status Open(bool has_log);
  // Both replace the store, which nobody may use any more.
  absl::Status OpenEmpty();
  absl::Status Rebuild(absl::Status damage);
  // Makes it durable, so that the next start has little to apply again. A failure costs only that.
  void Flush();

  index::RocksKv& kv() { return *kv_; }

 private:
  const index::RocksKvOptions options_;
  common::Executor& background_;
  NodeCare& care_;
  std::unique_ptr<index::RocksKv> kv_;
};

// Whether this error of an index means that only a new one helps.
inline bool IsIndexDamage(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsFailedPrecondition(status);
}

}  // namespace fulmar

#endif  // FULMAR_FULMAR_NODES_NODE_INDEX_H_
