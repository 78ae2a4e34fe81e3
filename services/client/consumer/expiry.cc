#include "services/client/consumer/expiry.h"

#include <algorithm>
#include <chrono>

#include "services/client/base/timing.h"

namespace fulmar::client::internal {
namespace {

constexpr size_t kMostAsked = 16'384;
constexpr std::chrono::minutes kAskedFor(1);

}  // namespace

bool Expiry::HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived,
                        std::optional<Duration> clock_ahead) {
  const bool has_own = message.ttl && message.dead_letter_of.empty();
  if (!has_own && topic_ttl == Duration(0)) return false;
  const Duration most = topic_ttl == Duration(0) ? kForever : topic_ttl;
  const Duration ttl = has_own ? std::clamp(*message.ttl, Duration(0), most) : most;
  const Time now = std::chrono::system_clock::now();
  if (arrived + ttl <= now) return true;
  if (!clock_ahead) return false;
  const Time begun = std::max(message.stored_at, message.deliver_at.value_or(Time()));
  const Time end = std::min(begun, arrived - *clock_ahead) + *clock_ahead + ttl;
  // A server delivers no expired message. So one that seems expired on arrival has been long on its way, as to a
  // frozen process, or its time has begun anew. It goes back only once.
  return end <= now && (end > arrived || IsFirstQuestion(message, now));
}

bool Expiry::IsFirstQuestion(const ReceivedMessage& message, Time now) {
  const std::lock_guard lock(mutex_);
  if (now - last_asked_ > kAskedFor) asked_.clear();
  if (asked_.size() == kMostAsked || !asked_.emplace(message.id, message.queue, message.offset).second) return false;
  last_asked_ = now;
  return true;
}

}  // namespace fulmar::client::internal
