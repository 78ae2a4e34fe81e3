#include "services/broker/parts/waiting_calls.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

void WaitingCalls::When(Need need, Gated task, uint64_t bytes) {
  context_.Post([this, need, task = std::move(task), bytes]() mutable {
    if (IsMet(need)) return std::move(task)(absl::OkStatus());
    Wait({.need = need, .task = std::move(task), .bytes = bytes});
  });
}

void WaitingCalls::Wait(Call call) {
  FULMAR_CHECK(!calls_.empty() || bytes_ == 0, "bytes are counted for calls that wait no more");
  const bool is_hopeless =
      phase_ == Phase::kOutdated || phase_ == Phase::kFenced || phase_ == Phase::kDamaged || phase_.is_ending();
  if (is_hopeless || phase_.LeaderElsewhere() != 0) return std::move(call.task)(phase_.WhyNot());
  if (std::ssize(calls_) >= context_.options.max_parked_receives ||
      bytes_ + call.bytes > static_cast<uint64_t>(context_.options.log.max_pending_bytes)) {
    return std::move(call.task)(errors::TooManyRequests(
        absl::StrCat(calls_.size(), " calls wait for shard '", context_.options.name, "' to lead")));
  }
  const uint64_t id = call.id = ++last_id_;
  bytes_ += call.bytes;
  calls_.push_back(std::move(call));
  context_.After(context_.options.start_grace, [this, id] {
    if (const Call* const late = FirstFrom(id); late != nullptr && late->id == id) End(id, phase_.WhyNot());
  });
}

void WaitingCalls::RunReady() {
  std::deque<Call> still;
  for (Call& call : std::exchange(calls_, {})) {
    if (IsMet(call.need)) {
      Run(call, absl::OkStatus());
    } else {
      still.push_back(std::move(call));
    }
  }
  FULMAR_CHECK(still.empty() || calls_.empty() || still.back().id < calls_.front().id,
               "waiting calls change their order");
  calls_.insert(calls_.begin(), std::make_move_iterator(still.begin()), std::make_move_iterator(still.end()));
  readers_wait_();
}

void WaitingCalls::FailAll(const absl::Status& why) {
  for (Call& call : std::exchange(calls_, {})) Run(call, why);
}

const WaitingCalls::Call* WaitingCalls::FirstFrom(uint64_t id) const {
  const auto call = std::ranges::lower_bound(calls_, id, {}, &Call::id);
  return call == calls_.end() ? nullptr : &*call;
}

void WaitingCalls::End(uint64_t id, const absl::Status& result) {
  const auto found = std::ranges::lower_bound(calls_, id, {}, &Call::id);
  FULMAR_CHECK(found != calls_.end() && found->id == id, "a call that does not wait is ended");
  Call call = std::move(*found);
  calls_.erase(found);
  Run(call, result);
}

void WaitingCalls::Run(Call& call, const absl::Status& result) {
  bytes_ -= call.bytes;
  std::move(call.task)(result);
}

bool WaitingCalls::AnyWaitsForMark() const {
  return std::ranges::any_of(calls_, [](const Call& call) {
    return call.need == Need::kStore || call.need == Need::kKnow ||
           (!call.reader.group.empty() && !call.reader.by_offset);
  });
}

}  // namespace fulmar::broker
