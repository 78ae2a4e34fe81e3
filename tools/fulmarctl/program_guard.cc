#include "tools/fulmarctl/program_guard.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <csignal>
#include <cstring>
#include <string_view>

namespace fulmar::ctl {
namespace {

constexpr int kCannotStart = 127;  // as the shell says of a command that it does not find
// With another name than the worker's, it survives `pkill -9 fulmarctl`, and can do its duty.
constexpr std::string_view kGuardName = "program-guard";

// Visits the entries of a folder of /proc whose names are numbers, and also passes the folder's own descriptor.
// Unlike opendir(), it allocates no memory.
void ForEachNumberIn(const char* path, absl::FunctionRef<void(int number, int folder)> visit) {
  const int folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  alignas(dirent64) char entries[8192];
  for (ssize_t size = 0; (size = syscall(SYS_getdents64, folder, entries, sizeof entries)) > 0;) {
    for (ssize_t at = 0; at < size;) {
      const auto* const entry = reinterpret_cast<const dirent64*>(entries + at);
      int number = -1;
      std::from_chars(entry->d_name, entry->d_name + std::strlen(entry->d_name), number);
      if (number >= 0) visit(number, folder);
      at += entry->d_reclen;
    }
  }
  close(folder);
}

[[noreturn]] void BecomeShell(pid_t guard, const GuardOrders& orders) {
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == guard && dup2(orders.input, STDIN_FILENO) == STDIN_FILENO) {
    for (int number = 1; number < NSIG; ++number) signal(number, SIG_DFL);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    execle("/bin/sh", "sh", "-c", orders.command, nullptr, orders.environment);
  }
  _exit(kCannotStart);
}

void TakeName(std::span<char> title) {
  prctl(PR_SET_NAME, kGuardName.data());
  std::ranges::fill(title, '\0');
  if (title.size() > kGuardName.size()) kGuardName.copy(title.data(), kGuardName.size());
}

// Collects the children that have ended, and reports the shell's end. Returns whether any child is left.
bool Collect(pid_t shell, int line) {
  int status = 0;
  pid_t child = 0;
  while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
    if (child != shell) continue;
    sigset_t pending;
    sigpending(&pending);
    const GuardReport report{status, sigismember(&pending, SIGTERM) == 1};
    send(line, &report, sizeof report, MSG_NOSIGNAL);
  }
  return child == 0;
}

// Also returns when a child ends, or has ended since the last call.
void Await(std::span<pollfd> files, const timespec* longest) {
  sigset_t others;
  sigfillset(&others);
  sigdelset(&others, SIGCHLD);
  ppoll(files.data(), files.size(), longest, &others);
}

// Only the numbers of children are safe to kill, since no other process gets them before they are collected. Each
// round makes the next generation our children. Those of another user, as after sudo, can only be waited for.
void KillDescendants(pid_t shell, int line) {
  constexpr timespec kBetweenRounds{0, 100'000'000};
  while (Collect(shell, line)) {
    ForEachChild([](pid_t child) { kill(child, SIGKILL); });
    Await({}, &kBetweenRounds);
  }
}

}  // namespace

void ForEachChild(absl::FunctionRef<void(pid_t)> visit) {
  ForEachNumberIn("/proc", [visit](int process, int /*folder*/) {
    siginfo_t ignored;
    if (waitid(P_PID, process, &ignored, WEXITED | WNOHANG | WNOWAIT) == 0) visit(process);
  });
}

void BecomeGuard(const GuardOrders& orders) {
  TakeName(orders.title);
  signal(SIGCHLD, [](int) {});
  // In a session of its own, it is out of reach of the terminal, and of SIGKILL to the worker's process group.
  if (setsid() < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) < 0) _exit(0);
  const pid_t guard = getpid();
  const pid_t shell = fork();
  if (shell < 0) _exit(0);
  if (shell == 0) BecomeShell(guard, orders);
  // Its copies would keep the worker's connections open, and the worker's ends of all lines.
  ForEachNumberIn("/proc/self/fd", [&orders](int file, int folder) {
    if (file != folder && file != orders.lifeline && file != orders.line) close(file);
  });

  pollfd files[] = {{orders.lifeline, POLLIN, 0}, {orders.line, POLLIN, 0}};
  auto& [lifeline, line] = files;
  while (Collect(shell, orders.line)) {
    Await(files, nullptr);
    char byte = 0;
    if (line.revents != 0 && read(line.fd, &byte, 1) == 1) line = {-1, 0, 0};
    if (lifeline.revents == 0 && line.revents == 0) continue;
    const bool has_leftovers = line.fd < 0 && Collect(shell, orders.line);
    KillDescendants(shell, orders.line);
    _exit(has_leftovers ? kKilledLeftovers : 0);
  }
  _exit(0);
}

}  // namespace fulmar::ctl
