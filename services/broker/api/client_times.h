#ifndef FULMAR_BROKER_API_CLIENT_TIMES_H_
#define FULMAR_BROKER_API_CLIENT_TIMES_H_

#include <cstdint>

// The times that decide what becomes of a client's messages, in milliseconds. ClientTable (base/client_table.h) says
// what happens when they are over. Settings take their defaults from here, the causes of lag their texts, and
// tests/checks/client_times.py compares the manual with them.
namespace fulmar::broker::times {

// ---- What RocketMQ's clients do. We cannot choose these.

inline constexpr int64_t kHeartbeatMs = 10'000;
inline constexpr int64_t kSlowHeartbeatMs = 30'000;  // of classic clients, and of the gRPC client for Rust
inline constexpr int64_t kLongestPollMs = 30'000;
inline constexpr int64_t kLooksForTopicsMs = 5'000;    // how often a push consumer looks for new subscriptions
inline constexpr int64_t kLongestBackoffMs = 144'000;  // of gRPC, before it connects again after a long outage
inline constexpr int64_t kTrustsLockMs = 30'000;  // how long an ordered listener works after it has renewed its lock

// ---- While a client is there

// An answer may be under way for so long, and a busy client makes its next call within it.
inline constexpr int64_t kMomentMs = 2'000;
// A client whose stream or connection has ended, or whose shard has a new leader, is usually back by then.
inline constexpr int64_t kReturnsMs = 5'000;
// A new subscription may be so old when its first receive comes.
inline constexpr int64_t kFindsTopicsMs = 6'000;
// A call takes less. So a list of channels that arrives later cannot have crossed a single change.
inline constexpr int64_t kLongestCallMs = 10'000;
// A member that reads by offset keeps a queue for so long after it has pulled or saved there.
inline constexpr int64_t kLoanMs = 15'000;
// An ordered group waits for so long for the offset service to say where it starts.
inline constexpr int64_t kAwaitsStartMs = kLongestPollMs;
// By then, every client has sent its next heartbeat, and every receiver has asked again.
inline constexpr int64_t kNextCallMs = 40'000;
// The lock of a queue lasts so long.
inline constexpr int64_t kLockMs = 60'000;
// A round of messages that may kill their consumer is tried for so long. One that kills does it soon.
inline constexpr int64_t kAloneMs = 60'000;

// ---- When a client counts as vanished

inline constexpr int64_t kSilenceMs = 25'000;
// This applies if it beats slowly, or has a stream open. A dead connection has been closed by then.
inline constexpr int64_t kSlowSilenceMs = 90'000;
// A classic member's heartbeat keeps it for so long, as in RocketMQ.
inline constexpr int64_t kMemberSilenceMs = 120'000;
// After a long outage, every living client has called by then.
inline constexpr int64_t kReconnectsMs = 155'000;

// ---- How long its wishes outlast it

// Other members run for so long without a filter before that ends. A program starts again in less.
inline constexpr int64_t kFilterMemoryMs = 120'000;
// The time at which a client of a broadcast group was last there is stored so often.
inline constexpr int64_t kSeenIsStoredMs = 60'000;
// A subscription to an idle channel is kept for so long, and a vacant place in a broadcast group counts for newcomers.
inline constexpr int64_t kKeptMs = 86'400'000;

// One lost heartbeat must not end a client.
static_assert(kSilenceMs > 2 * kHeartbeatMs && kSlowSilenceMs > 2 * kSlowHeartbeatMs);
static_assert(kMemberSilenceMs > kSlowSilenceMs);
static_assert(kNextCallMs > kSlowHeartbeatMs + kMomentMs && kNextCallMs > kLongestPollMs + kMomentMs);
static_assert(kReconnectsMs > kLongestBackoffMs + kHeartbeatMs);
static_assert(kFindsTopicsMs > kLooksForTopicsMs);
// The next list of channels must count.
static_assert(kLongestCallMs < kSlowHeartbeatMs);
// Nobody else may get a queue while its owner still works on it.
static_assert(kLockMs > kTrustsLockMs);
// The filter's time runs from the last call, and must not be over when the silence is noticed.
static_assert(kFilterMemoryMs > kSlowSilenceMs);

}  // namespace fulmar::broker::times

#endif  // FULMAR_BROKER_API_CLIENT_TIMES_H_
