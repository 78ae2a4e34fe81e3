#ifndef FULMAR_BROKER_BACKLOG_H_
#define FULMAR_BROKER_BACKLOG_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// What a topic's consumer groups have not consumed yet, queue by queue. Groups that nobody uses in this mode and
// clients of broadcast groups that are gone don't count.
struct Backlog {
  struct OfQueue {
    int64_t first = 0;     // the lowest offset that some group has not consumed
    int64_t messages = 0;  // of the group that is furthest behind
  };
  std::vector<OfQueue> queues;
  std::vector<Subscription*> readers;  // none: everything in the queues is backlog
  std::string_view slowest = {};       // the group that has most left
};
// `groups`: only those whose names begin so.
std::vector<Subscription*> ReadersOf(Consumers& consumers, const Topic& topic, std::string_view groups = "");
// It looks at each queue of each reader.
Backlog BacklogOf(Consumers& consumers, const Topic& topic, std::string_view groups = "");
// What the subscription has not consumed, in all queues of its topic.
int64_t UnconsumedOf(const Subscription& reader);

// Those of `readers` that no other one stands for: a reader that has consumed nothing beyond its cursor in the queue
// stands for all that are further on. With many readers, that usually leaves one.
std::vector<const Subscription*> SlowestIn(const std::vector<Subscription*>& readers, const Queue& queue);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BACKLOG_H_
