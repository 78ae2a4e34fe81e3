#ifndef FULMAR_CLASSIC_BASE_HELD_CALLS_H_
#define FULMAR_CLASSIC_BASE_HELD_CALLS_H_

#include <deque>
#include <memory>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "services/classic/base/session.h"

namespace fulmar::classic {

// Calls that wait until the server has learned something. Those of one connection keep their order, and end with it.
// Threads: those sessions' loop, whose timers must not run after the end of this object.
class HeldCalls {
 public:
  // Serves the call, or returns false if it must wait.
  using Attempt = absl::AnyInvocable<bool()>;

  bool empty() const { return lines_.empty(); }
  // Makes the attempt now unless an earlier one waits, and then from time to time until it returns true.
  void Try(Session& session, Attempt attempt);

 private:
  using Line = std::deque<Attempt>;

  void TryLater(Session& session);

  // The sessions own their lines. Each entry has a timer, which keeps its session alive.
  absl::flat_hash_map<const Session*, std::weak_ptr<Line>> lines_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_BASE_HELD_CALLS_H_
