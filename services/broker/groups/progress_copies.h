#ifndef FULMAR_BROKER_PROGRESS_COPIES_H_
#define FULMAR_BROKER_PROGRESS_COPIES_H_

#include <cstdint>
#include <utility>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/groups/progress_flusher.h"

namespace fulmar::broker {

// Writes the progress of groups into the shard's own log, once in each ShardOptions::progress_copy_interval, so that
// the log is enough to restore the shard. A copy has the sequence of the last write to the offset service, and
// therefore counts only at a claim that finds the service without that.
// Borrows: everything given. Threads: the shard's.
class ProgressCopies {
 public:
  ProgressCopies(ShardContext& context, Consumers& consumers, const ProgressFlusher& flusher)
      : context_(context), consumers_(consumers), flusher_(flusher) {}

  void Start();
  void Stop();

 private:
  void Begin();
  void CopyNext();
  bool LogLacks(const SubscribedQueue& queue) const;

  ShardContext& context_;
  Consumers& consumers_;
  const ProgressFlusher& flusher_;
  std::vector<std::pair<uint64_t, size_t>> left_;  // of this round: Subscription::id, queue
  common::Executor::TimerId timer_ = 0;
  uint64_t run_ = 0;  // answers to earlier ones are late
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PROGRESS_COPIES_H_
