#include "services/client/producer/lane.h"

#include <algorithm>
#include <utility>

namespace fulmar::client::internal {
namespace {

// For each track. A few batches keep a shard busy while it syncs, and what waits meanwhile makes the next ones larger.
constexpr size_t kMaxCalls[] = {4, 128};
constexpr Duration kResponseMemory = std::chrono::seconds(10);
constexpr Duration kDetourTime = std::chrono::seconds(30);
constexpr Duration kQuotaPeriod = std::chrono::seconds(1);

}  // namespace

void Lane::Add(Track track, SendPtr send) {
  if (std::exchange(send->lane, this) != this) send->stays_until.reset();
  waiting_[track].push_back(std::move(send));
  ++active_;
}

Sends Lane::Begin(Track track, const BatchOptions& limits) {
  if (calls_[track] == kMaxCalls[track]) return {};
  Sends batch;
  size_t most = track == kAlone ? 1 : limits.max_messages, bytes = 0;
  for (std::deque<SendPtr>& waiting = waiting_[track]; !waiting.empty(); waiting.pop_front()) {
    SendPtr& send = waiting.front();
    if (send->is_answered) {
      --active_;
      continue;
    }
    most = std::min(most, send->batch_limit);
    bytes += send->bytes;
    if (!batch.empty() && (batch.size() >= most || bytes > limits.max_bytes)) break;
    batch.push_back(std::move(send));
  }
  if (!batch.empty()) ++calls_[track];
  return batch;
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
}

void Lane::Failed(const std::string& tried, const Status& why, Duration avoid_for) {
  const bool is_throttled = why.code() == Code::kThrottled;
  is_failing_ = true;
  avoid_until_ = After(is_throttled ? std::min(avoid_for, kQuotaPeriod) : avoid_for);
  if (!is_throttled) detour_until_ = tried == shard.address ? After(kDetourTime) : Instant();
}

ShardLoad Lane::Load(Instant now) const {
  return {shard.name, active_, now - measured_ < kResponseMemory ? response_time_ : std::chrono::microseconds(0)};
}

}  // namespace fulmar::client::internal
