#include "services/client/consumer/expiry.h"

#include <algorithm>

namespace fulmar::client::internal {

// A shard delivers no expired message. If one seems to have expired well before it was sent, its time has begun anew.
bool HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time sent, const ShardClock& clock) {
  constexpr Duration kUntilSent(250);
  const bool has_own = message.ttl && message.dead_letter_of.empty();
  if (!has_own && topic_ttl == Duration(0)) return false;
  const Duration most = topic_ttl == Duration(0) ? kForever : topic_ttl;
  const Duration ttl = has_own ? std::clamp(*message.ttl, Duration(0), most) : most;
  const Time begun = std::min(std::max(message.stored_at, message.deliver_at.value_or(Time())), sent);
  const bool is_plausible = begun + ttl + kUntilSent > sent;
  return (is_plausible ? begun : sent) + ttl <= clock.Read();
}

}  // namespace fulmar::client::internal
