#include "tools/fulmarctl/receive_exec.h"

#include <poll.h>
#include <unistd.h>

#include <csignal>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/messaging.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/program.h"
#include "tools/fulmarctl/stop_signals.h"

namespace fulmar::ctl {
namespace {

// Every variable is always set, so that a worker which another one starts inherits none.
std::map<std::string, std::string> VariablesOf(const client::ReceivedMessage& message) {
  const auto text = [](const nlohmann::json& value) {
    return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  };
  return {{"MESSAGE_ID", message.id},           {"MESSAGE_TOPIC", message.topic},
          {"MESSAGE_TAG", message.tag},         {"MESSAGE_GROUP", message.message_group},
          {"MESSAGE_CHANNEL", message.channel}, {"MESSAGE_ATTEMPT", absl::StrCat(message.attempt)},
          {"MESSAGE_KEYS", text(message.keys)}, {"MESSAGE_PROPERTIES", text(message.properties)}};
}

void SayChannelIsLost(const std::string& /*topic*/, const std::string& channel) {
  std::cerr << absl::StrCat("fulmarctl: another member of the group has taken the channel ", channel, "\n");
}

bool IsOutputClosed() {
  pollfd output{STDOUT_FILENO, 0, 0};
  return poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

// The different messages that have failed since the last success. They tell a wrong command from a bad message.
class FailuresInARow {
 public:
  void NoteSuccess() {
    has_succeeded_ = true;
    failed_.clear();
    not_started_.clear();
  }

  void NoteFailure(const client::ReceivedMessage& message, std::optional<int> exit_code) {
    // Bad messages come back together, and say nothing against a command that has worked for others.
    if (has_succeeded_ && message.attempt > 1) return;
    if (failed_.size() < kMostFailed) failed_.insert(message.id);
    // These are the shell's codes for a program that it cannot execute, or cannot find.
    if (exit_code == 126 || exit_code == 127) not_started_.insert(message.id);
  }

  // Call it from the listener, after NoteFailure(). Empty: the worker may go on.
  std::string WhyCommandIsWrong(const client::ReceivedMessage& message) const {
    if (not_started_.size() > 1) return "the command could not be started for two messages in a row";
    // Until dead letters are at stake, retries may outlast the trouble, such as a database that is away.
    if (failed_.size() < kMostFailed || !client::PushConsumer::IsLastAttempt(message)) return "";
    return absl::StrCat("the command has failed for ", kMostFailed, " different messages in a row");
  }

 private:
  static constexpr size_t kMostFailed = 5;

  bool has_succeeded_ = false;
  std::set<std::string> failed_, not_started_;  // ids
};

// Runs the programs, and knows when the work is over. Any thread may call it.
class ExecWorker {
 public:
  ExecWorker(Programs& programs, const std::string& command) : programs_(programs), command_(command) {}

  client::Outcome Process(const client::ReceivedMessage& message) {
    const client::Outcome outcome = Begin() ? RunAndJudge(message) : GiveBack(message);
    // Without the pause, this thread would take the next message. It fails only for a consumer that is closing.
    if (IsStopped()) (void)client::PushConsumer::PauseFromListener();
    return outcome;
  }

  void Stop() {
    const absl::MutexLock lock(&mutex_);
    is_stopped_ = true;
    changed_.SignalAll();
  }

  // Returns after Stop(), or when no program has run for the time `idle`.
  void WaitUntilIdle(absl::Duration idle) {
    const absl::MutexLock lock(&mutex_);
    while (!is_stopped_) {
      const bool timed_out = changed_.WaitWithTimeout(&mutex_, running_ > 0 ? absl::InfiniteDuration() : idle);
      if (timed_out && running_ == 0) is_stopped_ = true;
    }
  }

  void WaitForPrograms() {
    const absl::MutexLock lock(&mutex_);
    while (running_ > 0) changed_.Wait(&mutex_);
  }

  absl::Status Result() {
    const absl::MutexLock lock(&mutex_);
    if (failed_ == 0) return absl::OkStatus();
    return absl::UnknownError(
        absl::StrCat(failed_, " of ", started_, " runs failed; their messages come again, or are dead letters"));
  }

 private:
  struct Failure {
    std::string what;
    std::optional<int> exit_code{};
    bool is_lost = false, was_interrupted = false;
  };

  // The message comes again at once, and this attempt does not count.
  static client::Outcome GiveBack(const client::ReceivedMessage& message) {
    return client::PushConsumer::PauseChannel(message, client::Duration::zero());
  }

  bool Begin() {
    const absl::MutexLock lock(&mutex_);
    if (is_stopped_ || StopSignals::has_come()) return false;
    ++started_;
    ++running_;
    return true;
  }

  client::Outcome RunAndJudge(const client::ReceivedMessage& message) {
    const std::optional<Failure> failure = Run(message);
    const std::string excuse = CountEnd(message, failure);
    if (!failure) return client::Outcome::kAck;
    std::cerr << absl::StrCat("fulmarctl: message ", EscapedText(message.id), ", attempt ", message.attempt, ": ",
                              failure->what, excuse.empty() ? "" : "; the attempt does not count, because ", excuse,
                              "\n");
    return excuse.empty() ? client::Outcome::kRetry : GiveBack(message);
  }

  std::optional<Failure> Run(const client::ReceivedMessage& message) {
    if (message.compressed) return Failure{"its compressed body cannot be unpacked"};
    // Once another member may have the message, this program could finish it after its successors.
    client::Status held;
    const auto is_held = [&] {
      if (held.code() != client::Code::kStale) held = client::PushConsumer::CheckHeld(message);
      return held.code() != client::Code::kStale;
    };
    const absl::StatusOr<ProgramEnd> end =
        programs_.Run({command_, message.body, VariablesOf(message)}, is_held, [this] { return AwaitSignal(); });
    if (!end.ok()) return Failure{std::string(end.status().message())};
    if (end->exit_code == 0) return std::nullopt;
    if (held.code() == client::Code::kStale)
      return Failure{.what = absl::StrCat("the program was killed: ", held.message()), .is_lost = true};
    return Failure{.what = end->exit_code ? absl::StrCat("the program ended with exit code ", *end->exit_code)
                                          : "the program was killed",
                   .exit_code = end->exit_code,
                   .was_interrupted = end->was_interrupted};
  }

  // Returns why the message is not to blame for the failure, or an empty text.
  std::string CountEnd(const client::ReceivedMessage& message, const std::optional<Failure>& failure) {
    const absl::MutexLock lock(&mutex_);
    --running_;
    changed_.SignalAll();
    if (!failure) {
      failures_.NoteSuccess();
      return "";
    }
    ++failed_;
    if (failure->is_lost) return "";
    if (failure->was_interrupted) return "a stop has interrupted it";
    failures_.NoteFailure(message, failure->exit_code);
    const std::string reason = IsOutputClosed() ? "nobody reads the output" : failures_.WhyCommandIsWrong(message);
    if (reason.empty()) return "";
    is_stopped_ = true;
    return absl::StrCat(reason, ", which stops this worker");
  }

  // A supervisor signals one process after the other, so a program can end before this process has its own signal.
  bool AwaitSignal() {
    const absl::MutexLock lock(&mutex_);
    mutex_.AwaitWithTimeout(absl::Condition(&is_stopped_), absl::Seconds(1));
    return StopSignals::has_come();
  }

  bool IsStopped() {
    const absl::MutexLock lock(&mutex_);
    return is_stopped_ || StopSignals::has_come();
  }

  Programs& programs_;
  const std::string command_;
  absl::Mutex mutex_;
  absl::CondVar changed_;
  uint64_t started_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t running_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t failed_ ABSL_GUARDED_BY(mutex_) = 0;
  FailuresInARow failures_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
};

absl::Status CheckSyntax(Programs& programs, const std::string& command) {
  const auto yes = [] { return true; };
  FULMAR_ASSIGN_OR_RETURN(const ProgramEnd end, programs.Run({"set -n\n" + command}, yes, yes));
  if (!end.exit_code) return absl::UnknownError("--exec: cannot run /bin/sh");
  return end.exit_code == 0 ? absl::OkStatus()
                            : absl::InvalidArgumentError("--exec: the shell cannot read this command");
}

}  // namespace

absl::Status ReceiveAndExec(Session& session, const ExecOptions& options) {
  std::signal(SIGPIPE, SIG_IGN);  // A log that nobody reads any more must not cut off the programs.
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<Programs> programs, Programs::Create());
  FULMAR_RETURN_IF_ERROR(CheckSyntax(*programs, options.command));
  ExecWorker worker(*programs, options.command);
  const StopSignals signals(STDIN_FILENO, [&worker] { worker.Stop(); });
  const client::PushConsumerOptions consuming{.group = options.group,
                                              .subscriptions = {options.subscription},
                                              .threads = options.parallel,
                                              .prefetch = {.enabled = false},
                                              .on_lost_channel = SayChannelIsLost};
  // Unlike other commands, a worker outlasts troubles, and so it must tell of them.
  client::ConnectionOptions connection = ConnectionOf(session);
  connection.retry_timeout = ToClient(session.options().timeout);
  connection.on_log = nullptr;
  const auto listener = [&worker](const client::ReceivedMessage& message) { return worker.Process(message); };
  FULMAR_ASSIGN_OR_RETURN(client::PushConsumer consumer,
                          ToAbsl(client::PushConsumer::Create(std::move(connection), consuming, listener)));
  if (!options.channels.empty())
    FULMAR_RETURN_IF_ERROR(ToAbsl(consumer.SubscribeChannels(options.subscription.topic, options.channels)));
  worker.WaitUntilIdle(options.idle);
  // Silence means that nothing is left only if the consumer could have received something.
  const absl::Status receiving = ToAbsl(consumer.status());
  (void)consumer.Pause();  // It fails only for a consumer that is closed.
  // A consumer that closes soon stops trying to keep its messages, and to acknowledge them.
  worker.WaitForPrograms();
  consumer.Close(ToClient(session.options().timeout));
  programs.reset();  // The end of `signals` may be the end of this process.
  FULMAR_RETURN_IF_ERROR(receiving);
  return worker.Result();
}

}  // namespace fulmar::ctl
