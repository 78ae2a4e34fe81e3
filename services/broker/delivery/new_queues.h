#ifndef FULMAR_BROKER_DELIVERY_NEW_QUEUES_H_
#define FULMAR_BROKER_DELIVERY_NEW_QUEUES_H_

#include <cstdint>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// A classic BROADCASTING consumer keeps its own offsets, and begins a queue that is new to it at the end. So it must
// find the queue before any message does:
//
//   it pulls ──► the topic `has_broadcasters` ──new queues or shards──► sends stay in the `earlier` places
//                              ▲                                                      │
//                              └──── each shard reports that all readers know them ◄──┘
//
// The topic also remembers ordered listeners, so that moves and api/chosen_queues.h can protect their order.
//
// The offset service stores each of these steps in the topic's definition, so a new leader only begins its wait again.
// Borrows: the context. Leader only.
class NewQueues {
 public:
  explicit NewQueues(ShardContext& context) : context_(context) {}

  void OnBroadcaster(const Topic& topic);
  void OnLock(const Topic& topic);
  // Call it for each topic at the start of a term, and whenever its definition changes.
  void Watch(const Topic& topic);
  void Stop();

 private:
  void Mark(const Topic& topic, index::HolderReport::What what);
  void ReportAfter(absl::Duration pause, uint32_t topic_id, uint64_t version);

  ShardContext& context_;
  absl::btree_set<uint32_t> marking_;                             // The offset service is being told of their readers.
  absl::btree_map<uint32_t, common::Executor::TimerId> waiting_;  // by topic id
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_NEW_QUEUES_H_
