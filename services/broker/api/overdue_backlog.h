#ifndef FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
#define FULMAR_BROKER_API_OVERDUE_BACKLOG_H_

#include <cstdint>
#include <string>

namespace fulmar::broker {

// The messages of a topic that are beyond the server's limit of time or size, and stay because a group waits for them.
struct OverdueBacklog {
  // Who in the group waits decides what lets the messages go.
  enum class Holder : uint8_t {
    kSubscription,
    kAbsentConsumer,  // a filter or a channel's subscriber that is gone
    kBroadcaster,     // a classic consumer that keeps its own offsets
  };

  std::string group, topic;
  uint64_t messages = 0, bytes = 0;
  Holder holder = Holder::kSubscription;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
