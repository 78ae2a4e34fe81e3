#ifndef FULMAR_CLIENT_CONSUMER_EXPIRY_H_
#define FULMAR_CLIENT_CONSUMER_EXPIRY_H_

#include <atomic>
#include <chrono>
#include <optional>

#include "fulmar/client/message.h"
#include "services/client/base/timing.h"

// When a push consumer hands a message back because its time to live is over. One that goes back by mistake loses its
// place, and may expire behind others. So only the shard's clock counts.
namespace fulmar::client::internal {

// What a shard's clock shows at least: the time in its last answer, and the time since. Threads: any.
class ShardClock {
 public:
  // Takes the time of each answer. The first answer of a stream has none, so another server's time does not stay.
  void Set(std::optional<Time> time) {
    ahead_ = time ? std::chrono::floor<Duration>(time->time_since_epoch() - Now().time_since_epoch()) : Duration::min();
  }
  std::optional<Time> Read() const {
    const Duration ahead = ahead_;
    if (ahead == Duration::min()) return std::nullopt;
    return Time(std::chrono::floor<Duration>(Now().time_since_epoch()) + ahead);
  }

 private:
  std::atomic<Duration> ahead_{Duration::min()};  // of our steady clock
};

struct Arrival {
  Instant at;
  std::optional<Time> sent;  // by the shard's clock
};

// `topic_ttl` 0: none.
bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, const Arrival& arrival, const ShardClock& clock);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
