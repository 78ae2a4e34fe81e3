#include "services/client/consumer/expiry.h"

#include <algorithm>
#include <chrono>

#include "services/client/base/timing.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kOnItsWay(250);
constexpr std::chrono::minutes kClocksDisagreeFor(1);
constexpr size_t kMostAsked = 65'536;

}  // namespace

bool Expiry::HasExpired(const ReceivedMessage& message, Duration topic_ttl, Time arrived, bool may_ask) {
  const bool has_own = message.ttl && message.dead_letter_of.empty();
  if (!has_own && topic_ttl == Duration(0)) return false;
  const Duration most = topic_ttl == Duration(0) ? kForever : topic_ttl;
  const Duration ttl = has_own ? std::clamp(*message.ttl, Duration(0), most) : most;
  const Time begun = std::min(std::max(message.stored_at, message.deliver_at.value_or(Time())), arrived);
  const bool seemed_expired_on_arrival = begun + ttl + kOnItsWay <= arrived;
  const bool counts_from_arrival = seemed_expired_on_arrival && (!may_ask || DoClocksDisagree(message, arrived));
  return (counts_from_arrival ? arrived : begun) + ttl <= std::chrono::system_clock::now();
}

bool Expiry::DoClocksDisagree(const ReceivedMessage& message, Time arrived) {
  const auto key = std::make_tuple(message.id, message.queue, message.offset);  // a repeated send keeps its id
  const std::lock_guard lock(mutex_);
  if (asked_.erase(key) > 0) clocks_disagree_until_ = arrived + kClocksDisagreeFor;
  if (arrived < clocks_disagree_until_) return true;
  if (asked_.size() == kMostAsked) asked_.clear();  // those that have really expired never come again
  asked_.insert(key);
  return false;
}

}  // namespace fulmar::client::internal
