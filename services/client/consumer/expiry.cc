#include "services/client/consumer/expiry.h"

#include <algorithm>

namespace fulmar::client::internal {

bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, const Arrival& arrival, const ShardClock& clock) {
  constexpr Duration kUntilSent(250);
  const bool has_own = message.ttl && message.dead_letter_of.empty();
  if (!has_own && topic_ttl == Duration(0)) return false;
  const Duration most = topic_ttl == Duration(0) ? kForever : topic_ttl;
  const Duration ttl = has_own ? std::clamp(*message.ttl, Duration(0), most) : most;
  if (arrival.at + ttl <= Now()) return true;
  if (!arrival.sent) return false;
  const Time end = std::min(std::max(message.stored_at, message.deliver_at.value_or(Time())), *arrival.sent) + ttl;
  // A shard delivers no expired message. If one seems to have expired well before it was sent, its time has begun anew.
  return end + kUntilSent > *arrival.sent && end <= clock.Read();
}

}  // namespace fulmar::client::internal
