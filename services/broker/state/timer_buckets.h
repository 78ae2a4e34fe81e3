#ifndef FULMAR_BROKER_STATE_TIMER_BUCKETS_H_
#define FULMAR_BROKER_STATE_TIMER_BUCKETS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/broker/state/held_messages.h"

// From format version 5 on, timers that were sent in the same millisecond and lie within 4 KiB of the log share their
// rows of the index. So a dozen messages of 200 bytes are released for the price of one.
//
// The id alone decides the *bucket* of a timer, and a bucket's rows follow from its states. So equal states give equal
// rows, in whatever order an index has learned of them. A larger bucket would cost more where its timers are due at
// different times, because each release rewrites it.
namespace fulmar::broker {

inline constexpr int64_t kIdsOfBucket = 4096;

inline int64_t BucketOfId(int64_t id) { return id / kIdsOfBucket; }
inline int64_t LastIdOfBucket(int64_t bucket) { return bucket * kIdsOfBucket + (kIdsOfBucket - 1); }

// Each timer is a varint with a bit for each of its numbers that differs from the timer before it, and then these
// differences as signed varints.
std::string EncodeTimerBucket(const TimerBucket& bucket);
// Errors: DataLoss.
absl::StatusOr<TimerBucket> DecodeTimerBucket(int64_t number, std::string_view bytes);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_TIMER_BUCKETS_H_
