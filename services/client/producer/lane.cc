#include "services/client/producer/lane.h"

#include <algorithm>
#include <utility>

namespace fulmar::client::internal {
namespace {

// A few batches keep a shard busy while it syncs, and what waits meanwhile makes the next ones larger.
constexpr size_t kMaxBatches = 4, kMaxSingles = 128;
// Full batches gain nothing by waiting. Calls would share a slow line and time out together; on a stream they take
// turns.
constexpr size_t kMaxFullBatches = 16;
// Most are small, and finding one bad message takes about sixteen of them.
constexpr size_t kMaxSuspects = 32;
constexpr Duration kResponseMemory = std::chrono::seconds(10);
constexpr Duration kDetourTime = std::chrono::seconds(30);
constexpr Duration kQuotaPeriod = std::chrono::seconds(1);

}  // namespace

void Lane::Add(Track track, SendPtr send) {
  if (std::exchange(send->lane, this) != this) send->stays_until.reset();
  waiting_[track].push_back(std::move(send));
  ++active_;
}

bool Lane::MayBegin(Track track, bool shares, bool is_full_on_stream) const {
  if (Now() < (calls_[track] == 0 ? paused_until_ : careful_until_)) return false;
  if (is_full_on_stream && calls_[track] < kMaxFullBatches) return true;
  return calls_[track] < (!shares ? kMaxSingles : track == kSuspect ? kMaxSuspects : kMaxBatches);
}

Sends Lane::Begin(Track track, const BatchOptions& limits, Way way) {
  const bool shares = track != kAlone && way != Way::kSingleCalls;
  const size_t most = shares ? limits.max_messages : 1;
  if (!MayBegin(track, shares, way == Way::kStream && waiting_[track].size() >= most)) return {};
  BatchInWork batch(most, limits.max_bytes);
  batch.sends.reserve(std::min(most, waiting_[track].size()));
  for (std::deque<SendPtr>& waiting = waiting_[track]; !waiting.empty(); waiting.pop_front()) {
    SendPtr& send = waiting.front();
    if (send->is_answered) {
      --active_;
      continue;
    }
    if (!batch.Fits(*send)) break;
    batch.Add(std::move(send));
  }
  if (!batch.sends.empty()) ++calls_[track];
  return std::move(batch.sends);
}

// A group with more than fits goes to the back, so that it holds up no other.
Sends Lane::BeginGrouped(MessageGroups& groups, const BatchOptions& limits, CallId stream) {
  const size_t most = stream != 0 ? limits.max_messages : 1;
  if (!MayBegin(kGrouped, stream != 0, stream != 0 && groups.waiting() >= most)) return {};
  BatchInWork batch(most, limits.max_bytes);
  batch.sends.reserve(std::min(most, groups.waiting()));
  for (std::deque<SendPtr>& offers = waiting_[kGrouped]; !offers.empty(); offers.pop_front(), --active_) {
    const PendingSend& offered = *offers.front();
    if (offered.is_answered) continue;
    if (!batch.Fits(offered)) break;
    if (SendPtr next = groups.Take(offered, stream, batch)) Add(kGrouped, std::move(next));
  }
  for (const SendPtr& send : batch.sends) send->lane = this;
  active_ += batch.sends.size();
  if (!batch.sends.empty()) ++calls_[kGrouped];
  return std::move(batch.sends);
}

void Lane::End(Track track, const Sends& batch) {
  --calls_[track];
  active_ -= batch.size();
}

Sends Lane::TakeWaiting() {
  Sends all;
  for (std::deque<SendPtr>& waiting : waiting_) {
    all.insert(all.end(), waiting.begin(), waiting.end());
    waiting.clear();
  }
  active_ -= all.size();
  return all;
}

void Lane::Succeeded(Instant begun) {
  const Instant now = Now();
  const auto took = std::chrono::ceil<std::chrono::microseconds>(now - begun), before = Load(now).response_time;
  response_time_ = before.count() == 0 ? took : (3 * before + took) / 4;
  measured_ = now;
  is_failing_ = false;
  new_epochs = 0;
}

void Lane::Failed(const std::string& tried, const Status& why, Duration avoid_for) {
  const bool is_throttled = why.code() == Code::kThrottled;
  is_failing_ = true;
  avoid_until_ = After(is_throttled ? std::min(avoid_for, kQuotaPeriod) : avoid_for);
  if (!is_throttled) detour_until_ = tried == shard.address ? After(kDetourTime) : Instant();
}

void Lane::Throttle(Instant until, const Status& why) {
  paused_until_ = until;
  careful_until_ = until + kQuotaPeriod;
  throttling_ = why;
}

ShardLoad Lane::Load(Instant now) const {
  return {shard.name, active_, now - measured_ < kResponseMemory ? response_time_ : std::chrono::microseconds(0)};
}

}  // namespace fulmar::client::internal
