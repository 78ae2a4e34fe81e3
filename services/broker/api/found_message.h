#ifndef FULMAR_BROKER_FOUND_MESSAGE_H_
#define FULMAR_BROKER_FOUND_MESSAGE_H_

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/broker/filter/filter.h"
#include "services/common/base/bytes.h"
#include "services/common/base/ids.h"

namespace fulmar::broker {

// Numbers are those of fulmar.admin.v1.
enum class MessageStage : uint8_t {
  kInQueue = 1,     // whatever became of it there
  kTimer = 2,       // waits for its delivery time
  kHalf = 3,        // waits for its transaction's end
  kRecalled = 4,
  kRolledBack = 5,
  kTopicDeleted = 6,
};

// One stored message, as a look-up shows it. Looking changes nothing.
struct FoundMessage {
  std::string topic;
  common::SharedBytes record;     // ParseMessageRecord()
  MessageStage stage = MessageStage::kInQueue;
  int32_t queue = 0;              // kInQueue only, with offset
  int64_t offset = 0;
  int64_t store_time_ms = 0;      // when it came into its queue; of others: when it was sent
  std::optional<int64_t> due_ms;  // kTimer: delivery time; kHalf: next check
  int64_t held = 0;               // its number while it was (or still is) kTimer or kHalf; 0: never
};

// Where a message stands for one group, or for one client of a broadcast group.
struct StateInGroup {
  enum class Is : uint8_t { kWaiting, kInFlight, kWaitingForRetry, kDone };
  std::string group, client_id;
  Is is = Is::kWaiting;
  // Earlier events are those of a group or subscription that was deleted, or another leader may have later ones.
  int64_t since_ms = 0;
};

// The order of a list by time, over all shards. In a list of delayed messages, the time is when one is due, and the offset is FoundMessage::held.
struct FindPlace {
  int64_t store_time_ms = 0;
  std::string shard;
  int32_t queue = 0;
  int64_t offset = 0;
  friend auto operator<=>(const FindPlace&, const FindPlace&) = default;
};

// The positions of a shard's log from `from` up to `below`, without the latter. A search by key goes through them from the top.
struct PartOfLog {
  static constexpr LogPosition kTop{std::numeric_limits<int64_t>::max()};
  LogPosition below = kTop;
  LogPosition from = {};  // 0: the search ends the part when it has done the work of a page
};

// One of: by message id (every copy: a client's retry may have stored two, a dead letter keeps its id), by key (the newest first), by time alone
// (the oldest first).
struct FindCommand {
  std::string topic;                       // empty: all of them; not with time alone
  std::string message_id, key;
  absl::Time from = absl::InfinitePast();  // store time of what is in queues; with a message id not asked
  absl::Time to = absl::InfiniteFuture();  // excluded
  Filter filter;
  int32_t max_messages = 32;
  uint64_t max_bytes = 8 << 20;            // an answer ends with the message that reaches it
  std::optional<FindPlace> after;          // a list by time, or of delayed messages, goes on after this place
  std::string body_contains = {};          // only messages whose stored body has these bytes
  bool newest_first = false;               // turns a list by time around
  bool delayed = false;                    // lists the messages that wait for their time instead, the next one first; `topic` may be empty
  std::optional<PartOfLog> part = {};      // of a search by key; without one, it goes through the whole log
  std::stop_token caller_gone = {};        // ends the search with Cancelled
};
struct FindOutcome {
  std::vector<FoundMessage> messages;
  bool more = false;                 // there may be others
  std::optional<FindPlace> reached;  // of a list by time, or of delayed messages: with `more`, the next page begins after it
  int64_t looked_at = 0;             // how many messages the page has looked at; 0 in a search by id
  std::optional<LogPosition> rest_below = {};  // FindCommand::part is searched, and the next part lies below this
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_FOUND_MESSAGE_H_
