#ifndef FULMAR_OFFSET_CORE_CLUSTER_FORMAT_H_
#define FULMAR_OFFSET_CORE_CLUSTER_FORMAT_H_

#include <cstdint>
#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"

namespace fulmar::offset {

// The rules of the cluster's format version: the migration of an older log, the version of a new cluster, finalising,
// and which shards may call.
//
// Owns:    the attempt to migrate. Borrows: everything given. Threads: the shard executor.
// Crash:   the migration is one record. A leader that does not find it appends it.
// Invariant: there is one attempt to migrate at a time.
class ClusterFormat {
 public:
  ClusterFormat(const Context& context, Leadership& leadership, Appender& appender)
      : context_(context), leadership_(leadership), appender_(appender) {}

  // Calls `serve` once the log has a version that servers run in, at once if it has. Until then, the leadership's
  // health says what is in the way. A new log gets its first version in the same way.
  void Migrate(std::function<void()> serve);
  // Ends the attempt without a call of `serve`. Returns false if there is none.
  bool CancelMigration() { return std::exchange(serve_, nullptr) != nullptr; }

  // Errors of both: FailedPrecondition, with the remedy. A service that has lost its data must not make shards migrate
  // without the operator's consent, so CheckOldData() also comes before a watch.
  absl::Status CheckOldData(const index::ShardLog& shard) const;
  absl::Status Check(const index::ShardLog& shard) const;
  // Gives a new cluster its version, and a service that has lost data the one that its shards have. `is_first` says
  // that no other claim is stored or on its way.
  void TakeFrom(const index::ShardLog& claimant, bool is_first);
  // As DefinitionStore::RaiseFormat().
  void Raise(uint32_t version, index::DoneStatus done);

 private:
  void TryToMigrate();

  const Context& context_;
  Leadership& leadership_;
  Appender& appender_;
  std::function<void()> serve_;  // It is set during the attempt.
  bool is_trying_ = false;       // The record is on its way, or the timer for the next try is set.
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_CLUSTER_FORMAT_H_
