#ifndef FULMAR_TOOLS_BENCH_OWN_SERVER_H_
#define FULMAR_TOOLS_BENCH_OWN_SERVER_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tools/bench/process.h"

namespace fulmar::bench {

// What commands that start a server of their own share.
struct OwnServerOptions {
  std::string binary;
  std::string parent = "/tmp";
  std::vector<std::string> server_arguments;
};
// --server, --dir and --server-argument.
void AddOwnServerOptions(CLI::App* command, OwnServerOptions& options);

// Starts the server; the times from there until it listens, reports SERVING, and has acknowledged a send to `topic`.
struct StartTimes {
  absl::Duration listening, serving, acknowledged;
};
absl::StatusOr<StartTimes> TimeStart(ServerProcess& server, const std::string& topic);

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_OWN_SERVER_H_
