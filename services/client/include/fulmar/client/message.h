#ifndef FULMAR_CLIENT_MESSAGE_H_
#define FULMAR_CLIENT_MESSAGE_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace fulmar::client {

using Duration = std::chrono::milliseconds;
using Time = std::chrono::system_clock::time_point;

// Only topic and body are required. All text except the body must be UTF-8.
struct Message {
  std::string topic{};
  std::string body{};                               // any bytes, 1 to 4 MiB
  std::string tag{};                                // for filters
  std::vector<std::string> keys{};                  // for look-ups, compaction and ConsistentHash()
  std::map<std::string, std::string> properties{};  // for SQL filters and for you

  // A message has at most one of these three, and the type of its topic must allow it.
  std::string message_group{};       // messages of one group keep their order
  std::optional<Time> deliver_at{};  // no consumer gets it earlier
  std::optional<int> priority{};     // from 0; higher ones are delivered first

  std::optional<Duration> ttl{};  // it is not delivered later than this after it has entered its queue
  std::string trace_context{};    // passed on as it is
  std::string id{};               // empty: the producer makes one

  // Every message of a lite topic has one, and none of the three above. What this library says of the order in a
  // message group holds for a channel too.
  std::string channel{};
};

// An id as the producer makes it, for programs that need to know it before they send.
std::string NewMessageId();

namespace internal {
struct Place;
struct Receipt {
  std::shared_ptr<const Place> from{};  // shared by the messages of one answer
  std::string handle{};
};
}  // namespace internal

struct ReceivedMessage : Message {
  int attempt = 1;  // counts the deliveries to this consumer group
  int queue = 0;    // within its shard
  int64_t offset = 0;
  Time sent_at{};
  Time stored_at{};
  std::string sender_host{};
  std::string dead_letter_of{};  // of a dead letter: the topic in which it failed
  bool compressed = false;       // its producer has compressed the body in a way that this client cannot undo
  uint64_t ledger_token = 0;     // with PushConsumerOptions::ledger: the fencing token of docs/ledger.md
  internal::Receipt receipt{};
};

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_MESSAGE_H_
