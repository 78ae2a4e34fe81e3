#include "services/fulmar/roles/throwaway.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <iostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_port.h"
#include "services/fulmar/config/exec_beside.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/role_mains.h"

namespace fulmar {
namespace {

constexpr const char* kThrowawayDefaults[] = {
    "--server.listen=127.0.0.1:0",
    "--http.listen=127.0.0.1:0",
    "--console.listen=127.0.0.1:0",
    "--server.classic_listen=none",
    "--server.metrics=",
    "--server.shutdown_grace=0",
    // A test that runs it in a container makes it listen beyond loopback.
    "--security.open=true",
    "--security.allow_plaintext=true",
    "--logging.level=error",
    "--logging.format=text",
    "--broker.disk.warn_bytes=0",
    // Each log has one segment and one spare, and each index reserves 5 MiB: 22 MiB in all.
    "--broker.log.segment_bytes=5MiB",
    "--offset.log.segment_bytes=1MiB",
};

// The process that has started this one. Linux can signal a parent's death, but it does so when the parent's thread
// ends, and Java and Go end threads at any time. getppid() changes only when the whole process is gone.
class Parent {
 public:
  bool IsGone() const { return was_gone_ || getppid() != pid_; }

 private:
  const pid_t pid_ = getppid();
  // If it died before we could look, another process has adopted this one. Unlike that, a real parent shares our
  // session, unless it has given us a new one.
  const bool was_gone_ = getsid(0) != getpid() && getsid(pid_) != getsid(0);
};

// `fulmarctl apply`, as a child process that dies with the thread that has started it.
class ApplyRun {
 public:
  ~ApplyRun() {
    if (pid_ == 0) return;
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }

  absl::Status Start(const std::string& endpoint, const std::string& file, bool needs_user) {
    FULMAR_ASSIGN_OR_RETURN(const std::string program, FindBeside("fulmarctl"));
    std::vector<std::string> arguments = {program, "--endpoint", endpoint, "apply", "--", file};
    std::vector<std::string> environment = {"FULMAR_PROFILES="};  // A profile describes another server.
    for (const auto& [name, value] : common::SystemEnvironment()) {
      const bool names_user = name == "FULMAR_ACCESS_KEY" || name == "FULMAR_SECRET";
      if (!name.starts_with("FULMAR_") || (names_user && needs_user)) environment.push_back(name + "=" + value);
    }
    std::signal(SIGCHLD, SIG_DFL);  // Our parent may have set it to be ignored, which would discard the exit code.
    const std::vector<char*> argv = Pointers(arguments), envp = Pointers(environment);
    const pid_t parent = getpid(), child = fork();
    if (child < 0) return absl::ErrnoToStatus(errno, "cannot start " + program);
    if (child == 0) Become(parent, argv.data(), envp.data());
    pid_ = child;
    return absl::OkStatus();
  }

  // Whether it has succeeded; false while it runs. It has printed why it failed.
  absl::StatusOr<bool> HasSucceeded() {
    int status = -1;
    if (waitpid(pid_, &status, WNOHANG) == 0) return false;
    pid_ = 0;
    if (status == 0) return true;
    return absl::InvalidArgumentError("the server has stopped, because it could not apply all definitions");
  }

  bool is_running() const { return pid_ != 0; }

 private:
  // The other threads do not exist in the child, and may have held locks. So this only makes system calls.
  [[noreturn]] static void Become(pid_t parent, char* const* argv, char* const* envp) {
    const int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && dup2(nowhere, STDOUT_FILENO) >= 0)
      execve(argv[0], argv, envp);
    _exit(1);
  }

  static std::vector<char*> Pointers(std::vector<std::string>& texts) {
    std::vector<char*> pointers;
    for (std::string& text : texts) pointers.push_back(text.data());
    pointers.push_back(nullptr);
    return pointers;
  }

  pid_t pid_ = 0;
};

// Does what a throw-away server does beyond a standalone one. Outlives the process, on whose control thread it runs.
class ThrowawayAttendant {
 public:
  explicit ThrowawayAttendant(std::string definitions) : definitions_(std::move(definitions)) {}

  void Start(Process& process, const HttpAddresses& http) {
    endpoint_ = common::FormatHostPort(process.server().Addresses().front());
    urls_.clear();
    for (const std::string& address : {http.messages, http.console}) {
      if (!address.empty()) absl::StrAppend(&urls_, " http://", address);
    }
    process.control().Post([this, &process] { Look(process); });
  }

 private:
  void Look(Process& process) {
    if (parent_.IsGone()) {
      FULMAR_LOG(kInfo, "parent_gone");
      return process.End(absl::OkStatus());
    }
    if (!is_ready_ && process.health().ok()) {
      if (absl::Status status = GetReady(process); !status.ok()) return process.End(std::move(status));
    }
    process.control().After(absl::Milliseconds(is_ready_ ? 100 : 2), [this, &process] { Look(process); });
  }

  // Takes the next step, and waits for nothing.
  absl::Status GetReady(const Process& process) {
    if (!definitions_.empty()) {
      if (!apply_.is_running()) return apply_.Start(endpoint_, definitions_, !process.options().security.acl.empty());
      FULMAR_ASSIGN_OR_RETURN(const bool is_applied, apply_.HasSucceeded());
      if (!is_applied) return absl::OkStatus();
    }
    is_ready_ = true;
    std::cout << absl::StrCat(endpoint_, urls_, "\n") << std::flush;
    return std::cout ? absl::OkStatus() : absl::UnavailableError("cannot write the addresses to the standard output");
  }

  const Parent parent_;
  const std::string definitions_;
  std::string endpoint_, urls_;
  ApplyRun apply_;
  bool is_ready_ = false;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Config>> ThrowawayConfig(const std::vector<std::string>& flags) {
  std::vector<std::string> all(std::begin(kThrowawayDefaults), std::end(kThrowawayDefaults));
  all.insert(all.end(), flags.begin(), flags.end());
  auto config = std::make_unique<Config>("", std::move(all), Config::Environment::kIgnored);
  FULMAR_RETURN_IF_ERROR(config->Load());
  if (config->options().server.data == ServerOptions().data) return config;
  return absl::InvalidArgumentError(
      "--server.data: a throw-away server makes its own folder in TMPDIR; to keep the data, use `fulmar standalone`");
}

absl::Status RunThrowaway(Config& config, const std::string& definitions) {
  ThrowawayAttendant attendant(definitions);
  return RunWithRestarts(Role::kStandalone, config, [&attendant](Process& process) {
    return RunStandalone(process, [&](const HttpAddresses& http) { attendant.Start(process, http); });
  });
}

}  // namespace fulmar
