#ifndef FULMAR_CLIENT_CONSUMER_EXPIRY_H_
#define FULMAR_CLIENT_CONSUMER_EXPIRY_H_

#include <atomic>
#include <chrono>

#include "fulmar/client/message.h"
#include "services/client/base/timing.h"

// When a push consumer hands a message back because its time to live is over. One that goes back by mistake loses its
// place, and may expire behind others. So only the shard's clock counts.
namespace fulmar::client::internal {

// What a shard's clock shows at least: the last time that it has told, and the time since. If it tells none, as older
// ones do on a stream, this clock is in 1970. Threads: any.
class ShardClock {
 public:
  void Set(Time time) { ahead_ = std::chrono::floor<Duration>(time.time_since_epoch() - Now().time_since_epoch()); }
  Time Read() const { return Time(std::chrono::floor<Duration>(Now().time_since_epoch()) + ahead_.load()); }

 private:
  std::atomic<Duration> ahead_{Duration(0)};  // of our steady clock
};

// `topic_ttl` 0: none. `sent`: by `clock`.
bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time sent, const ShardClock& clock);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_EXPIRY_H_
