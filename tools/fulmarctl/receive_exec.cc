#include "tools/fulmarctl/receive_exec.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <iostream>
#include <map>
#include <nlohmann/json.hpp>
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

// These exit codes of a shell say nothing about the message, so every other message would fail, too: the command cannot
// be started, it was not found, or nobody reads its output any more.
bool WouldFailAll(int exit_code) { return exit_code == 126 || exit_code == 127 || exit_code == 128 + SIGPIPE; }

void SayChannelIsLost(const std::string& /*topic*/, const std::string& channel) {
  std::cerr << absl::StrCat("fulmarctl: another member of the group has taken the channel ", channel, "\n");
}

// Runs the programs, and knows when the work is over. Any thread may call it.
class ExecWorker {
 public:
  explicit ExecWorker(const std::string& command) : command_(command) {}

  client::Outcome Process(const client::ReceivedMessage& message) {
    {
      const absl::MutexLock lock(&mutex_);
      ++started_;
    }
    const absl::Status ran = Run(message);
    if (!ran.ok()) {
      std::cerr << absl::StrCat("fulmarctl: message ", CellText(message.id), ", attempt ", message.attempt, ": ",
                                ran.message(), "\n");
    }
    CountEnd(ran);
    // Without the pause, this thread would take the next message. It fails only for a consumer that is closing.
    if (IsStopped()) (void)client::PushConsumer::PauseFromListener();
    return ran.ok() ? client::Outcome::kAck : client::Outcome::kRetry;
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
      const bool timed_out = changed_.WaitWithTimeout(&mutex_, IsBusyLocked() ? absl::InfiniteDuration() : idle);
      if (timed_out && !IsBusyLocked()) return;
    }
  }

  absl::Status Result() {
    const absl::MutexLock lock(&mutex_);
    if (failed_ == 0) return absl::OkStatus();
    return absl::UnknownError(
        absl::StrCat(failed_, " of ", started_, " runs failed; their messages come again, or are dead letters"));
  }

 private:
  absl::Status Run(const client::ReceivedMessage& message) {
    if (message.compressed) return absl::DataLossError("its compressed body cannot be unpacked");
    // Once another member may have the message, this program could finish it after its successors.
    client::Status held;
    const absl::StatusOr<int> exit_code = RunProgram(command_, message.body, VariablesOf(message), [&] {
      held = client::PushConsumer::CheckHeld(message);
      return held.code() != client::Code::kStale;
    });
    if (!exit_code.ok()) return held.ok() ? exit_code.status() : Annotate(ToAbsl(held), exit_code.status().message());
    if (*exit_code == 0) return absl::OkStatus();
    if (WouldFailAll(*exit_code)) Stop();
    return absl::UnknownError(absl::StrCat("the program ended with exit code ", *exit_code,
                                           WouldFailAll(*exit_code) ? ", which stops this worker" : ""));
  }

  void CountEnd(const absl::Status& ran) {
    const absl::MutexLock lock(&mutex_);
    ++(ran.ok() ? succeeded_ : failed_);
    changed_.SignalAll();
  }

  bool IsStopped() {
    const absl::MutexLock lock(&mutex_);
    return is_stopped_;
  }

  bool IsBusyLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return started_ > succeeded_ + failed_; }

  const std::string command_;
  absl::Mutex mutex_;
  absl::CondVar changed_;
  uint64_t started_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t succeeded_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t failed_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace

absl::Status ReceiveAndExec(Session& session, const ExecOptions& options) {
  std::signal(SIGCHLD, SIG_DFL);  // A parent may have set it to be ignored, which would discard the exit codes.
  FULMAR_ASSIGN_OR_RETURN(const int syntax, RunProgram("set -n\n" + options.command, "", {}, [] { return true; }));
  if (syntax != 0) return absl::InvalidArgumentError("--exec: the shell cannot read this command");
  ExecWorker worker(options.command);
  const StopSignals signals(STDIN_FILENO, [&worker] { worker.Stop(); });
  // Programs may be slow, so it leaves as much as it can to the other members of the group. With a smaller prefetch,
  // the library would use no streams, and only those keep a busy consumer's messages through a change of leader.
  const client::PushConsumerOptions consuming{.group = options.group,
                                              .subscriptions = {options.subscription},
                                              .threads = options.parallel,
                                              .prefetch = {.max_messages = std::max<size_t>(8, 2 * options.parallel)},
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
  consumer.Close(client::Duration::zero());
  FULMAR_RETURN_IF_ERROR(receiving);
  return worker.Result();
}

}  // namespace fulmar::ctl
