#ifndef FULMAR_BROKER_API_REMEDY_CALLS_H_
#define FULMAR_BROKER_API_REMEDY_CALLS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// A message that a group has begun and not finished. The fields are those of fulmar.admin.v1.Delivery.
struct OpenDelivery {
  enum class State : uint8_t { kAny, kHeld, kWaiting, kFetched };
  std::string topic;
  int32_t queue = 0;
  int64_t offset = 0;
  State state = State::kAny;
  int32_t attempt = 0;
  std::string client_id;
  std::optional<absl::Time> stored, since, due;
  bool is_next = true;
  int64_t held_behind = 0;
  uint64_t mark = 0;
};

struct ListDeliveriesCommand {
  std::string group, topic, client_id;  // the last two: empty for all
  OpenDelivery::State state = OpenDelivery::State::kAny;
  size_t max = 0;
};
struct DeliveryList {
  std::vector<OpenDelivery> deliveries;
  int64_t total = 0;
};

struct SettleDeliveriesCommand {
  enum class Action : uint8_t { kDeliverNow = 1, kSkip, kDeadLetter };
  std::string group;
  Action action = Action::kDeliverNow;
  std::vector<OpenDelivery> deliveries;
};

// What one consumer has in one group.
struct Holding {
  struct Queue {
    std::string topic;
    int32_t queue = 0;
  };
  std::string client_id, group;
  int64_t messages = 0;
  std::vector<Queue> queues;  // of a classic member
};

// What an operator can see of single deliveries and clients, and do about them. Threads: as Shard.
class RemedyCalls {
 public:
  virtual ~RemedyCalls() = default;
  // Errors: ConsumerGroupNotFound.
  virtual void ListDeliveries(ListDeliveriesCommand command, index::Done<DeliveryList> done) = 0;
  // Answers how many it has acted on, once a new leader would know that.
  // Errors: ConsumerGroupNotFound, those of the log.
  virtual void SettleDeliveries(SettleDeliveriesCommand command, index::Done<int32_t> done) = 0;
  // Of the consumers of `group`, or of all if it is empty.
  virtual void ListHoldings(std::string group, index::Done<std::vector<Holding>> done) = 0;
  // As if the clients with this id had said goodbye; the caller closes their connections next. Answers whether there
  // were any.
  virtual void ForgetClient(std::string client_id, index::Done<bool> done) = 0;
  // Lets the retention of a restored log remove messages again. It may be repeated. Errors: those of the log.
  virtual void ResumeRetention(index::DoneStatus done) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_REMEDY_CALLS_H_
