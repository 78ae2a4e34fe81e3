#include "services/client/consumer/expiry.h"

#include <algorithm>
#include <chrono>

#include "services/client/base/timing.h"

namespace fulmar::client::internal {
namespace {

constexpr size_t kMostAsked = 16'384;

}  // namespace

bool Expiry::HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived, bool may_ask) {
  const bool has_own = message.ttl && message.dead_letter_of.empty();
  if (!has_own && topic_ttl == Duration(0)) return false;
  const Duration most = topic_ttl == Duration(0) ? kForever : topic_ttl;
  const Duration ttl = has_own ? std::clamp(*message.ttl, Duration(0), most) : most;
  const Time now = std::chrono::system_clock::now();
  if (arrived + ttl <= now) return true;
  const Time begun = std::min(std::max(message.stored_at, message.deliver_at.value_or(Time())), arrived);
  return may_ask && begun + ttl <= now && IsFirstQuestion(message);
}

bool Expiry::IsFirstQuestion(const ReceivedMessage& message) {
  const std::lock_guard lock(mutex_);
  if (asked_.size() == kMostAsked) asked_.clear();
  return asked_.emplace(message.id, message.queue, message.offset).second;
}

}  // namespace fulmar::client::internal
