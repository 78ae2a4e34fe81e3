#include "services/broker/state/timer_buckets.h"

#include <array>
#include <bit>
#include <cstddef>

#include "services/common/base/status.h"
#include "services/common/encoding/wire_builder.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

// The order of these numbers is on disk. Their differences may wrap.
using TimerNumbers = std::array<uint64_t, 14>;
constexpr uint64_t kTimerWasReleased = 1, kTimerIsByTopic = 2, kTimerLacksChoice = 4, kTimerIsParked = 8;

TimerNumbers NumbersOfTimer(const BucketedTimer& timer) {
  const auto all = [](auto... numbers) { return TimerNumbers{static_cast<uint64_t>(numbers)...}; };
  const HeldState& state = timer.state;
  const uint64_t flags = (state.stage == HeldStage::kReleased ? kTimerWasReleased : 0) |
                         (state.by_topic ? kTimerIsByTopic : 0) | (state.lacks_choice ? kTimerLacksChoice : 0) |
                         (state.parked ? kTimerIsParked : 0);
  return all(timer.id % kIdsOfBucket, flags, state.topic_id, state.body.value, state.body_bytes, state.end.value,
             state.due_ms, state.tag_hash, state.key_hash, state.checks, state.sender, state.user, timer.choice.queue,
             timer.choice.producer_group);
}

BucketedTimer TimerOfNumbers(int64_t bucket, const TimerNumbers& numbers) {
  const auto& [id, flags, topic, body, bytes, end, due, tag, key, checks, sender, user, queue, producers] = numbers;
  BucketedTimer timer{.id = bucket * kIdsOfBucket + static_cast<int64_t>(id),
                      .choice = {.queue = static_cast<int32_t>(queue), .producer_group = producers}};
  HeldState& state = timer.state;
  state.stage = (flags & kTimerWasReleased) != 0 ? HeldStage::kReleased : HeldStage::kWaiting;
  state.by_topic = (flags & kTimerIsByTopic) != 0;
  state.lacks_choice = (flags & kTimerLacksChoice) != 0;
  state.parked = (flags & kTimerIsParked) != 0;
  state.in_bucket = true;
  state.topic_id = static_cast<uint32_t>(topic);
  state.body.value = static_cast<int64_t>(body);
  state.body_bytes = static_cast<uint32_t>(bytes);
  state.end.value = static_cast<int64_t>(end);
  state.due_ms = static_cast<int64_t>(due);
  state.tag_hash = static_cast<uint32_t>(tag);
  state.key_hash = key;
  state.checks = static_cast<uint32_t>(checks);
  state.sender = sender;
  state.user = user;
  return timer;
}

}  // namespace

std::string EncodeTimerBucket(const TimerBucket& bucket) {
  constexpr size_t kMostBytesOfTimer = 10 * (1 + std::tuple_size_v<TimerNumbers>);
  std::string bytes;
  bytes.resize_and_overwrite(bucket.size() * kMostBytesOfTimer, [&bucket](char* const begin, size_t /*room*/) {
    char* end = begin;
    TimerNumbers before{};
    for (const BucketedTimer& timer : bucket) {
      const TimerNumbers numbers = NumbersOfTimer(timer);
      uint64_t changed = 0;
      for (size_t i = 0; i < numbers.size(); ++i) changed |= uint64_t{numbers[i] != before[i] ? 1U : 0U} << i;
      end = wire::PutVarint(end, changed);
      for (; changed != 0; changed &= changed - 1) {
        const auto i = static_cast<size_t>(std::countr_zero(changed));
        const uint64_t difference = numbers[i] - before[i];
        end = wire::PutVarint(end, (difference << 1) ^ (0 - (difference >> 63)));  // as ByteWriter::SignedVarint()
      }
      before = numbers;
    }
    return static_cast<size_t>(end - begin);
  });
  return bytes;
}

absl::StatusOr<TimerBucket> DecodeTimerBucket(int64_t number, std::string_view bytes) {
  TimerBucket bucket;
  index::ByteReader reader(bytes);
  TimerNumbers numbers{};
  while (!reader.rest().empty()) {
    const uint64_t changed = reader.Varint(), last_id = numbers[0];
    for (size_t i = 0; i < numbers.size(); ++i) {
      if ((changed >> i & 1) != 0) numbers[i] += static_cast<uint64_t>(reader.SignedVarint());
    }
    const bool ascends = bucket.empty() || numbers[0] > last_id;
    if (changed >> numbers.size() != 0 || numbers[0] >= uint64_t{kIdsOfBucket} || !ascends) reader.Fail();
    if (reader.ok()) bucket.push_back(TimerOfNumbers(number, numbers));
  }
  FULMAR_RETURN_IF_ERROR(reader.Finish("bucket of held messages"));
  return bucket;
}

}  // namespace fulmar::broker
