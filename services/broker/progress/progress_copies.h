#ifndef FULMAR_BROKER_PROGRESS_COPIES_H_
#define FULMAR_BROKER_PROGRESS_COPIES_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/progress/progress_flusher.h"

namespace fulmar::broker {

// Writes the progress of groups into the shard's own log:
// - all of it once in each ShardOptions::progress_copy_interval, so that the log is enough to restore the shard;
// - in any case what a loss of the offset service's data must not undo: resets, the places for which a topic keeps
//   unconsumed messages, and those that no stored subscription would bring back.
// A copy has the sequence of the last write to the offset service, and therefore counts only at a claim that finds the
// service without that. Large progress has a chain of its own instead, so its copies are changes too.
// Borrows: everything given. Threads: the shard's.
class ProgressCopies {
 public:
  ProgressCopies(ShardContext& context, Consumers& consumers, const ProgressFlusher& flusher)
      : context_(context), consumers_(consumers), flusher_(flusher) {}

  void Start();
  void OnFirstWrite(const SubscribedQueue& queue);
  void OnTopics(const std::vector<std::string>& names);
  void OnReset(const std::string& group);
  // These places of broadcast clients have ended, so their copies must not bring them back.
  void OnClientsForgotten(std::vector<EndedPlace> deleted);

  // Whether the log keeps its copy although the offset service has it too.
  static bool StaysInLog(const Subscription& subscription);
  static bool IsOfForgottenClient(const ShardState& state, const ShardState::ProgressId& id);

 private:
  void AddPeriodically();
  void Add(const Subscription& subscription);
  void Add(const SubscribedQueue& queue);
  void CopyAfter(absl::Duration pause);
  void CopyNext();
  bool LogLacks(const SubscribedQueue& queue) const;
  // Whether the log still has all copies that the next periodic one would follow.
  bool LogHasChain(const SubscribedQueue& queue) const;
  SubscribedQueue* Find(std::pair<uint64_t, size_t> key) const;

  ShardContext& context_;
  Consumers& consumers_;
  const ProgressFlusher& flusher_;
  absl::btree_set<std::pair<uint64_t, size_t>> left_;  // to be copied: Subscription::id, queue
  bool copying_ = false;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PROGRESS_COPIES_H_
