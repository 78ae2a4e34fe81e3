#ifndef FULMAR_BROKER_BACKLOG_H_
#define FULMAR_BROKER_BACKLOG_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Groups that nobody uses in this mode don't count. Nor does a client of a broadcast group that is gone, while others
// read the topic.
inline bool CountsInBacklog(const Subscription& reader) {
  return reader.in_use() && (reader.instance == nullptr || reader.instance->here || reader.succession->is_awaited());
}
// The lowest offset that the subscription has not consumed.
int64_t CursorIn(const Subscription& reader, size_t queue);
// What the subscription has not consumed, in one queue or in all queues of its topic.
int64_t UnconsumedIn(const Subscription& reader, size_t queue);
int64_t UnconsumedOf(const Subscription& reader);

// What a topic's consumer groups have not consumed yet, queue by queue. It is good until the end of the step.
struct Backlog {
  struct OfQueue {
    int64_t first = 0;     // the lowest offset that some group has not consumed
    int64_t messages = 0;  // of the group that is furthest behind
    // The readers that no other one stands for: one that has consumed nothing beyond its cursor stands for all that are
    // further on. With many readers, that usually leaves one. Only BacklogSurvey::AtLeast() names them.
    std::vector<const Subscription*> slowest;
    int64_t consumed = 0;  // by all readers together, when the survey began
  };
  std::vector<OfQueue> queues;
  size_t readers = 0;   // none: everything in the queues is backlog
  std::string slowest;  // the group that had most left
};

// Finds a Backlog in slices. It must see all readers as they were at one instant (TopicChanges). They go on meanwhile,
// so there are two results, which are the same if no time has passed.
class BacklogSurvey {
 public:
  // `groups`: only those whose names begin so.
  explicit BacklogSurvey(std::string_view groups = "") : groups_(groups) {}

  void Add(const Subscription& reader);
  // As if nothing had been consumed since that instant: for what may come in.
  Backlog AtMost(const Topic& topic) const;
  // What those who were the slowest then have left now: for what has to go.
  Backlog AtLeast(Consumers& consumers, const Topic& topic) const;

 private:
  struct Reader {
    uint64_t id = 0;
    int64_t cursor = INT64_MAX;
  };
  struct OfQueue {
    Reader slowest_without_gaps;
    std::vector<Reader> with_gaps;
    int64_t lowest_cursor = INT64_MAX, least_done = INT64_MAX, consumed = 0;
    size_t readers = 0;  // fewer than all if the queue was added meanwhile
  };

  std::string groups_;
  std::vector<OfQueue> queues_;
  size_t readers_ = 0;
  std::string slowest_;
  int64_t most_unconsumed_ = -1;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BACKLOG_H_
