#ifndef FULMAR_TOOLS_FULMARCTL_PROGRAM_GUARD_H_
#define FULMAR_TOOLS_FULMARCTL_PROGRAM_GUARD_H_

#include <sys/types.h>

#include <span>

#include "absl/functional/function_ref.h"

// A guard is the process between a worker and one of its programs. As a subreaper, it inherits every orphan among the
// program's descendants, whatever their process group and session, and it lives until none of them is left.
//
//   worker ── guard ── /bin/sh ── the program, and all that it starts
//
// It blocks all signals, because supervisors send theirs to every process of a service. It takes orders only by the end
// of a pipe or socket, which the kernel also gives for a worker that is killed.
namespace fulmar::ctl {

// The guard sends this when the shell has ended.
struct GuardReport {
  int wait_status;
  bool has_got_sigterm;  // The guard itself has, so probably all processes of the program have.
};

// A guard exits with 0, or with this if it has killed what a released program had left running.
inline constexpr int kKilledLeftovers = 1;

struct GuardOrders {
  const char* command;
  char* const* environment;
  int input;
  // When this pipe ends, the guard kills all its descendants.
  int lifeline;
  // The same holds for this socket, unless a byte has come first, which releases the program.
  int line;
  // The memory from which `ps` reads the command line. The guard writes its own name there.
  std::span<char> title;
};

// Call it right after fork(), with all signals blocked. Other threads may have held locks, so it only makes system
// calls.
[[noreturn]] void BecomeGuard(const GuardOrders& orders);

// Calls `visit` for each child of this process, also for those that have ended and are not collected. It needs /proc.
void ForEachChild(absl::FunctionRef<void(pid_t)> visit);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_PROGRAM_GUARD_H_
