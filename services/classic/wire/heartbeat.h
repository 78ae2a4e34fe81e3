#ifndef FULMAR_CLASSIC_HEARTBEAT_H_
#define FULMAR_CLASSIC_HEARTBEAT_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace fulmar::classic {

struct Subscription {
  std::string topic;
  std::string expression;  // "*", "a || b", or SQL
  bool is_sql = false;
  int64_t version = 0;  // grows with each rebalance of the client
  friend bool operator==(const Subscription&, const Subscription&) = default;
};

struct ConsumerGroup {
  std::string name;
  bool is_broadcast = false;
  std::string type, from;  // as the client writes them: CONSUME_PASSIVELY, CONSUME_FROM_LAST_OFFSET
  std::vector<Subscription> subscriptions;
  friend bool operator==(const ConsumerGroup&, const ConsumerGroup&) = default;
};

// What a client says of itself every 30 s, and after each change.
struct Heartbeat {
  std::string client_id;
  std::vector<std::string> producer_groups;
  std::vector<ConsumerGroup> consumer_groups;
};

// A client with more groups or subscriptions of one group is refused.
inline constexpr size_t kMaxGroups = 1024, kMaxSubscriptions = 4096;
inline constexpr size_t kMaxClientIdBytes = 255;

// Errors: InvalidArgument says what is wrong.
absl::StatusOr<Heartbeat> ParseHeartbeat(std::string_view json);

// About what it takes in memory.
size_t BytesOf(const Heartbeat& beat);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_HEARTBEAT_H_
