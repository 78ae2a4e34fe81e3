#include "tools/bench/own_server.h"

#include <filesystem>
#include <functional>

#include "absl/strings/str_cat.h"
#include "tools/bench/calls.h"
#include "tools/bench/messages.h"

namespace fulmar::bench {
namespace {

constexpr absl::Duration kStartTimeout = absl::Minutes(2);

bool Serves(Engine& engine) {
  std::string answer;
  const absl::Status status = CallAndWait(engine, 0, "/grpc.health.v1.Health/Check", "", absl::Seconds(1), answer);
  return status.ok() && answer == "\x08\x01";  // {1: SERVING}
}

bool SendOne(Engine& engine, const std::string& topic) {
  std::string answer;
  v2::SendMessageResponse response;
  return CallAndWait(engine, 0, kSendMessage, SendTemplate(topic, 1, 1024).Next(Now()), absl::Seconds(10), answer).ok() && Parse(answer, response) &&
         response.status().code() == v2::OK;
}

}  // namespace

void AddOwnServerOptions(CLI::App* command, OwnServerOptions& options) {
  // Beside this program, as every build leaves it.
  std::error_code ignored;
  options.binary = (std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path() / "fulmar").string();
  command->add_option("--server", options.binary, "The executable `fulmar`")->check(CLI::ExistingFile)->capture_default_str();
  command->add_option("--dir", options.parent, "Where to put the data folder; on the disk to be measured")
      ->check(CLI::ExistingDirectory)
      ->capture_default_str();
  command->add_option("--server-argument", options.server_arguments, "One more argument of `fulmar standalone` (may be repeated)")
      ->allow_extra_args(false);
}

absl::StatusOr<StartTimes> TimeStart(ServerProcess& server, const std::string& topic) {
  const absl::Duration begin = Now();
  if (absl::Status started = server.Start(); !started.ok()) return started;
  if (absl::Status listening = server.WaitListening(kStartTimeout); !listening.ok()) return listening;
  StartTimes times;
  times.listening = Now() - begin;
  Engine engine(server.endpoint(), 1);
  const auto until = [&](const std::function<bool()>& done) {
    while (!done()) {
      if (!server.IsAlive() || Now() - begin > kStartTimeout) return false;
      SleepUntil(Now() + absl::Milliseconds(1));
    }
    return true;
  };
  if (!until([&] { return Serves(engine); })) return absl::AbortedError(absl::StrCat("the server does not serve, see ", server.log_path()));
  times.serving = Now() - begin;
  if (!until([&] { return SendOne(engine, topic); })) return absl::AbortedError(absl::StrCat("the server takes no message, see ", server.log_path()));
  times.acknowledged = Now() - begin;
  return times;
}

}  // namespace fulmar::bench
