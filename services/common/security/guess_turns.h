#ifndef FULMAR_COMMON_SECURITY_GUESS_TURNS_H_
#define FULMAR_COMMON_SECURITY_GUESS_TURNS_H_

#include <cstddef>
#include <cstdint>
#include <list>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/security/access_control.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"

namespace fulmar::security {

// Makes guessing secrets slow, over however many connections: callers learn in turn whether their signature was right.
//
// The turns are those of one access key at one address (Caller::source()), AccessControl::guesses_per_second() of them.
// Who has signed rightly from there is known, and waits no more, whatever others do; only wrong signatures still wait.
// Without that, guesses that are sent at once would take no longer than one, and the right one would be known by its
// early answer. Of those who wait, the newest is next: so a user who comes for the first time while a guesser's calls
// wait is served after one turn, not after all of them.
//
// What is remembered has a bound, and so has the number of those who wait, some of whom may have gone.
// Borrows: the loop and the clock. Threads: any. Callers are told without a lock held, on the loop or inside a Wait().
class GuessTurns {
 public:
  static constexpr absl::Duration kLongestWait = absl::Seconds(30);
  static constexpr size_t kMaxKnown = 20'000;  // further ones displace the oldest half
  static constexpr size_t kMaxSources =
      10'000;  // with wrong signatures in the last second; further ones share their turns
  static constexpr size_t kMaxWaiting = 20'000;  // beyond it, the oldest of a line is told that it is too late
  // Lets the caller know, or says that too many others wait if it is not `in_time`. Returns false, and does nothing, if
  // the caller has gone.
  using Tell = absl::AnyInvocable<bool(bool in_time)>;

  GuessTurns(common::Executor& loop, common::Clock& clock, const AccessControl* access)
      : loop_(loop), clock_(clock), per_second_(access == nullptr ? 1 : access->guesses_per_second()) {}
  GuessTurns(const GuessTurns&) = delete;
  GuessTurns& operator=(const GuessTurns&) = delete;

  // Whether the caller may know at once. If not, Wait() is next. `is_doubtful` belongs to the connection and begins as
  // false: its last signature was wrong, or nobody knows yet. Whoever tells a right one after a wait sets it to false.
  bool MayKnow(const Caller& caller, bool& is_doubtful);
  void Wait(const Caller& caller, Tell tell);

 private:
  struct Waiting {
    uint64_t source;
    bool is_right;
    absl::Duration until;
    Tell tell;
  };
  struct Line {
    double free;  // turns that can be had without waiting
    absl::Duration filled;
    std::list<Waiting> waiting;  // the newest is last
  };

  bool IsKnown(uint64_t source);
  void Know(uint64_t source);
  Line& LineOf(uint64_t source);
  bool TakeFree(Line& line);
  absl::Duration turn() const { return absl::Seconds(1) / per_second_; }
  void GiveTurnsLater();
  void GiveTurns();
  void GiveTurn(uint64_t line) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Waiting MakeRoom(Line& newest);
  Waiting Take(Line& line, bool oldest);

  common::Executor& loop_;
  common::Clock& clock_;
  const int per_second_;
  absl::Mutex mutex_;                                   // of all that follows
  absl::flat_hash_set<uint64_t> known_, known_before_;  // the older half goes when the newer one is full
  absl::flat_hash_map<uint64_t, Line> lines_;
  size_t waiting_ = 0;  // in all lines
  absl::Duration swept_;
  bool gives_turns_ = false;
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_GUESS_TURNS_H_
