#ifndef FULMAR_OFFSET_SHARDS_DRAIN_KEEPER_H_
#define FULMAR_OFFSET_SHARDS_DRAIN_KEEPER_H_

#include <string>
#include <vector>

#include "services/index/drains.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"

namespace fulmar::offset {

// Knows which shards are drained. Every shard keeps all marks and shows them with its calls. So a service that has lost
// one gets it back before that shard has reported (recovery.h).
//
// Owns:    the leader's marks, which include those on their way into the log.
// Borrows: everything given. Threads: the shard executor.
// Invariant: no mark is ever forgotten.
class DrainKeeper {
 public:
  DrainKeeper(const Context& context, Appender& appender) : context_(context), appender_(appender) {}

  // Reads the marks of the log. A log from before format version 4 has its drains in the claims, and they become marks
  // now.
  void BeginLeadership();
  // Takes the newer marks, and stores what the log lacks. The next call repeats what fails.
  void Take(const index::Drains& given);
  void Mark(const std::string& shard, bool is_drained, index::DoneStatus done);

  bool IsDrained(const std::string& shard) const;
  // Returns the shards that have ever claimed and are not drained.
  std::vector<std::string> ShardsInUse() const;
  const index::Drains& marks() const { return marks_; }

 private:
  void Store(index::DoneStatus done);

  const Context& context_;
  Appender& appender_;
  index::Drains marks_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_SHARDS_DRAIN_KEEPER_H_
