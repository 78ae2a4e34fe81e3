#ifndef FULMAR_BROKER_GROUPS_QUEUE_LOAN_H_
#define FULMAR_BROKER_GROUPS_QUEUE_LOAN_H_

#include <cstdint>

#include "services/broker/base/shard_context.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// What other rules may know of a queue that is lent to a member that reads by offset. Only MemberQueues changes it.
//
// While the queue is lent, receives get nothing of it. A loan ends by itself, unless MemberQueues prolongs it.
class QueueLoan {
 public:
  // It reads the clock only for a queue that was ever lent.
  bool IsLent(const ShardContext& context) const { return WasEverLent() && context.NowMs() < until_ms_; }
  bool WasEverLent() const { return until_ms_ != 0; }
  // Whether it is kept from receivers although no member reads it: one waits for it, is expected, or has just left.
  bool ChangesHands(const ShardContext& context) const { return !has_reader_ && IsLent(context); }
  // Where the last answer has told the member to go on, or -1. The member may still work on what lies below.
  int64_t pulled_to() const { return pulled_to_; }

  // Others can have ended messages after those that the member still needs. When it finishes these, the cursor leaps
  // over its next offset. The messages in that leap are not for it, unless it seeks them.
  bool IsInLeap(int64_t offset) const { return offset >= leap_.begin && offset < leap_.end; }

  // Returns the state for progress that replaces this one. The loan goes on, but nothing of it was pulled.
  QueueLoan ForNewProgress() const {
    QueueLoan next = *this;
    next.pulled_to_ = -1;
    next.leap_ = {};
    return next;
  }

 private:
  friend class MemberQueues;

  void LendUntil(int64_t until_ms, bool has_reader) {
    until_ms_ = until_ms;
    has_reader_ = has_reader;
  }
  void NoteAnswer(int64_t next_offset) { pulled_to_ = next_offset; }
  int64_t until_ms() const { return until_ms_; }

  int64_t until_ms_ = 0;
  int64_t pulled_to_ = -1;
  index::OffsetRange leap_;
  bool has_reader_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_QUEUE_LOAN_H_
