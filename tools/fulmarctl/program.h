#ifndef FULMAR_TOOLS_FULMARCTL_PROGRAM_H_
#define FULMAR_TOOLS_FULMARCTL_PROGRAM_H_

#include <sys/types.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <thread>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"

namespace fulmar::ctl {

struct Program {
  std::string command;  // for /bin/sh
  std::string_view input{};
  std::map<std::string, std::string> variables{};  // They are added to our environment.
};

struct ProgramEnd {
  std::optional<int> exit_code;  // None: it was killed.
  // It has failed after a supervisor sent SIGTERM to it and to this process.
  bool was_interrupted = false;
};

// Runs programs, and owns every process that they start. None of these outlives this object, however this process ends:
// each program has a guard (program_guard.h), and this process takes the place of a guard that is killed.
// Only one may exist, and nothing else in this process may start or collect children.
// Threads: any thread may call Run().
class Programs {
 public:
  // Errors: FailedPrecondition (/proc does not show this process), and others of the system.
  static absl::StatusOr<std::unique_ptr<Programs>> Create();
  // Kills what successful programs have left running, and says so on standard error.
  ~Programs();

  // The program has no terminal, so Ctrl-C does not reach it. It is killed if `may_go_on` says no, which is asked once
  // a second. Unless the program succeeds, all its descendants are gone when this returns. They are killed, or waited
  // for if the program was interrupted. `is_stopping` says whether this process has been asked to stop.
  // Errors: it could not be started.
  absl::StatusOr<ProgramEnd> Run(const Program& program, absl::FunctionRef<bool()> may_go_on,
                                 absl::FunctionRef<bool()> is_stopping);

 private:
  Programs(int lifeline_of_guards, int lifeline);

  absl::StatusOr<pid_t> StartGuard(const Program& program, int line);
  void AwaitGuard(pid_t guard);
  void Collect();
  void KillOrphansLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int lifeline_of_guards_, lifeline_;  // the two ends of a pipe
  const std::span<char> title_;
  absl::Mutex mutex_;
  std::set<pid_t> guards_ ABSL_GUARDED_BY(mutex_);
  // These children are older than this object, such as the `tee` of `exec fulmarctl ... > >(tee log)`.
  std::set<pid_t> inherited_ ABSL_GUARDED_BY(mutex_);
  bool has_killed_leftovers_ ABSL_GUARDED_BY(mutex_) = false;
  absl::Notification ending_;
  std::thread collector_;
};

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_PROGRAM_H_
