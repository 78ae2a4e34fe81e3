#include "tools/fulmarctl/program.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/program_guard.h"

namespace fulmar::ctl {
namespace {

// Without this, a SIGTERM to all processes would end the shell, and with it the exit code of a program that handles the
// signal. The shell runs the trap when its present command has ended, and goes on only if that has succeeded.
constexpr char kOutlastSigterm[] = "trap '[ $? = 0 ] || exit 143' TERM; ";

// A program that handles messages must not get fulmarctl's own credentials.
std::vector<std::string> EnvironmentWith(const std::map<std::string, std::string>& variables) {
  std::vector<std::string> entries;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string name(text.substr(0, text.find('=')));
    if (name != "FULMAR_SECRET" && name != "FULMAR_TOKEN" && !variables.contains(name)) entries.emplace_back(text);
  }
  for (const auto& [name, value] : variables) entries.push_back(absl::StrCat(name, "=", value));
  return entries;
}

// Leaves the file's position at its start.
bool FillFile(int file, std::string_view bytes) {
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t written = pwrite(file, bytes.data() + done, bytes.size() - done, static_cast<off_t>(done));
    if (written < 0) return false;
    done += static_cast<size_t>(written);
  }
  return true;
}

// The memory that holds the arguments of this process. Empty if it was started through a loader or an emulator.
std::span<char> OwnTitle() {
  std::ifstream file("/proc/self/cmdline");
  const std::string title(std::istreambuf_iterator<char>(file), {});
  if (std::mismatch(title.begin(), title.end(), program_invocation_name).first != title.end()) return {};
  return {program_invocation_name, title.size()};
}

// Returns the guard's report, or none when the guard has ended. It orders the kill if `may_go_on` says no.
std::optional<GuardReport> Listen(int line, absl::FunctionRef<bool()> may_go_on) {
  for (pollfd file{line, POLLIN, 0}; poll(&file, 1, 1000) <= 0;) {
    if (!may_go_on()) shutdown(line, SHUT_WR);
  }
  GuardReport report{};
  return recv(line, &report, sizeof report, 0) == sizeof report ? std::optional(report) : std::nullopt;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Programs>> Programs::Create() {
  if (std::error_code ignored; std::filesystem::read_symlink("/proc/self", ignored) != absl::StrCat(getpid()))
    return absl::FailedPreconditionError("--exec finds the processes of its programs in /proc: mount that");
  std::signal(SIGCHLD, SIG_DFL);  // A parent may have set it to be ignored, which would discard the exit codes.
  int ends[2];
  if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 || pipe2(ends, O_CLOEXEC) < 0)
    return absl::ErrnoToStatus(errno, "cannot watch over programs");
  return std::unique_ptr<Programs>(new Programs(ends[0], ends[1]));
}

Programs::Programs(int lifeline_of_guards, int lifeline)
    : lifeline_of_guards_(lifeline_of_guards), lifeline_(lifeline), title_(OwnTitle()) {
  std::set<pid_t> children;
  ForEachChild([&children](pid_t child) { children.insert(child); });
  inherited_ = std::move(children);
  // This is for the guards of released programs, for which no call waits.
  collector_ = std::thread([this] {
    while (!ending_.WaitForNotificationWithTimeout(absl::Seconds(1))) Collect();
  });
}

Programs::~Programs() {
  ending_.Notify();
  collector_.join();
  close(lifeline_);
  close(lifeline_of_guards_);
  for (const pid_t guard : std::set(guards_)) AwaitGuard(guard);
  if (has_killed_leftovers_) std::cerr << "fulmarctl: killed the processes that programs had left in the background\n";
}

absl::StatusOr<ProgramEnd> Programs::Run(const Program& program, absl::FunctionRef<bool()> may_go_on,
                                         absl::FunctionRef<bool()> is_stopping) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
    return absl::ErrnoToStatus(errno, "cannot start the program");
  const int line = ends[0];
  const absl::Cleanup closer = [line] { close(line); };
  const absl::StatusOr<pid_t> guard = StartGuard(program, ends[1]);
  close(ends[1]);
  FULMAR_RETURN_IF_ERROR(guard.status());

  const std::optional<GuardReport> report = Listen(line, may_go_on);
  ProgramEnd end;
  if (report && WIFEXITED(report->wait_status)) end.exit_code = WEXITSTATUS(report->wait_status);
  if (end.exit_code == 0) {
    send(line, "", 1, MSG_NOSIGNAL);
    return end;
  }
  end.was_interrupted = report && report->has_got_sigterm && is_stopping();
  if (!end.was_interrupted) shutdown(line, SHUT_WR);
  Listen(line, may_go_on);
  AwaitGuard(*guard);
  return end;
}

absl::StatusOr<pid_t> Programs::StartGuard(const Program& program, int line) {
  // Unlike a pipe, a file in memory takes the whole input at once, whether or not the program reads it.
  const int input = memfd_create("message", MFD_CLOEXEC);
  if (input < 0) return absl::ErrnoToStatus(errno, "cannot make the program's input");
  const absl::Cleanup closer = [input] { close(input); };
  if (!FillFile(input, program.input)) return absl::ErrnoToStatus(errno, "cannot write the program's input");

  const std::string command = kOutlastSigterm + program.command;
  std::vector<std::string> entries = EnvironmentWith(program.variables);
  std::vector<char*> environment;
  for (std::string& entry : entries) environment.push_back(entry.data());
  environment.push_back(nullptr);

  sigset_t all, before;
  sigfillset(&all);
  const absl::MutexLock lock(&mutex_);  // Until the guard is noted, it would look like an orphan.
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const absl::Cleanup unblocker = [&before] { pthread_sigmask(SIG_SETMASK, &before, nullptr); };
  const pid_t guard = fork();
  if (guard < 0) return absl::ErrnoToStatus(errno, "cannot start the program");
  if (guard == 0) BecomeGuard({command.c_str(), environment.data(), input, lifeline_of_guards_, line, title_});
  guards_.insert(guard);
  return guard;
}

// If another thread has collected the guard, that one holds the lock until the guard's orphans are gone.
void Programs::AwaitGuard(pid_t guard) {
  siginfo_t ignored;
  while (waitid(P_PID, guard, &ignored, WEXITED | WNOWAIT) < 0 && errno == EINTR) {
  }
  Collect();
}

void Programs::Collect() {
  const absl::MutexLock lock(&mutex_);
  bool may_have_orphans = false;
  int status = 0;
  for (pid_t child = 0; (child = waitpid(-1, &status, WNOHANG)) > 0;) {
    inherited_.erase(child);
    if (guards_.erase(child) == 0) continue;
    may_have_orphans |= !WIFEXITED(status);
    has_killed_leftovers_ |= WIFEXITED(status) && WEXITSTATUS(status) == kKilledLeftovers;
  }
  if (may_have_orphans) KillOrphansLocked();
}

// The children of a guard that is killed become ours, and so do theirs in the next round.
void Programs::KillOrphansLocked() {
  for (;;) {
    std::vector<pid_t> orphans;
    ForEachChild([&orphans](pid_t child) { orphans.push_back(child); });
    for (const pid_t guard : guards_) std::erase(orphans, guard);
    for (const pid_t child : inherited_) std::erase(orphans, child);
    if (orphans.empty()) return;
    for (const pid_t orphan : orphans) kill(orphan, SIGKILL);
    for (const pid_t orphan : orphans) waitpid(orphan, nullptr, 0);
  }
}

}  // namespace fulmar::ctl
