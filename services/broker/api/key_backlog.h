#ifndef FULMAR_BROKER_API_KEY_BACKLOG_H_
#define FULMAR_BROKER_API_KEY_BACKLOG_H_

#include <cstdint>
#include <string>

namespace fulmar::broker {

// The messages of one key that a fair group has not finished on one shard.
struct KeyBacklog {
  std::string topic;
  std::string key;  // It is empty for the messages without a key.
  int64_t waiting = 0, at_work = 0;
  friend bool operator==(const KeyBacklog&, const KeyBacklog&) = default;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_KEY_BACKLOG_H_
