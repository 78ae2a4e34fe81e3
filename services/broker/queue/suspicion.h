#ifndef FULMAR_BROKER_QUEUE_SUSPICION_H_
#define FULMAR_BROKER_QUEUE_SUSPICION_H_

#include <algorithm>
#include <bit>
#include <cstdint>

namespace fulmar::broker {

// How far the search for a message that kills its consumers has come with one message (groups/suspects.h). With each
// crash, the message moves to the right:
//
//   no suspect ──► in any round ──► ... ──► in rounds of 64 ──► of 8 ──► of 1 ──► has crashed alone
class Suspicion {
 public:
  Suspicion() = default;
  // Progress stores this byte (index::InFlight). Every value has a meaning.
  explicit Suspicion(uint8_t stored) : level_(std::min(stored, kInAnyRound)) {}
  uint8_t stored() const { return level_; }

  bool is_suspect() const { return level_ != kNone; }
  bool needs_round() const { return level_ != kNone && level_ != kInAnyRound; }
  bool goes_alone() const { return level_ == kInRoundsOfOne || level_ == kHasCrashedAlone; }
  bool has_crashed_alone() const { return level_ == kHasCrashedAlone; }
  // Returns the most messages that a round with this one may have.
  int64_t round_size() const { return needs_round() ? int64_t{1} << std::max(0, level_ - kInRoundsOfOne) : INT64_MAX; }

  void NoteCrashAlone() { level_ = kHasCrashedAlone; }
  // Its consumer has crashed with `held` messages. Most crashes have other causes, so the first one restricts nothing.
  void NoteCrashAmong(int64_t held) {
    // A round takes the time of one job, and a crash half a minute. So eighths are found sooner than halves.
    constexpr int64_t kParts = 8;
    const auto size = static_cast<uint64_t>(std::max<int64_t>(1, std::min(held, round_size()) / kParts));
    level_ = is_suspect() ? static_cast<uint8_t>(kInRoundsOfOne + std::bit_width(size) - 1) : kInAnyRound;
  }

 private:
  // From kInRoundsOfOne on, each level doubles the size of a round.
  static constexpr uint8_t kNone = 0, kHasCrashedAlone = 1, kInRoundsOfOne = 2, kInAnyRound = 64;

  uint8_t level_ = kNone;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_SUSPICION_H_
