#include "services/fulmar/commands/self_test_command.h"

#include <algorithm>
#include <iostream>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/fulmar/commands/health_command.h"
#include "services/fulmar/config/peers.h"
#include "services/fulmar/config/replicas.h"

namespace fulmar {
namespace {

constexpr uint64_t kFileBytes = 64 << 20;
constexpr absl::Duration kSyncTime = absl::Seconds(3), kAnswerTime = absl::Seconds(2);
constexpr int kRoundTrips = 100;
// Beyond these, clients and elections notice it.
constexpr absl::Duration kSlowSync = absl::Milliseconds(20), kSlowRoundTrip = absl::Milliseconds(20);
constexpr double kSlowMiBPerSecond = 50;

struct Times {
  absl::Duration usual, slowest;  // the median, and what one in a hundred exceeds
};

Times TimesOf(std::vector<absl::Duration> all) {
  std::sort(all.begin(), all.end());
  return {all[all.size() / 2], all[all.size() * 99 / 100]};
}

void Print(std::string_view what, const std::string& measured, std::string_view problem) {
  std::cout << absl::StreamFormat("%-44s %s%s%s\n", what, measured, problem.empty() ? "" : "   SLOW: ", problem);
}

std::string Milliseconds(const Times& times) {
  return absl::StrFormat("median %.2f ms, 99%% below %.2f ms", absl::ToDoubleMilliseconds(times.usual),
                         absl::ToDoubleMilliseconds(times.slowest));
}

// As the log does it: whole blocks past the page cache, into a file that has its space already.
absl::Status TestDisk(const std::string& folder) {
  common::PosixFiles files;
  FULMAR_RETURN_IF_ERROR(files.MakeDirs(folder));
  const std::string path = absl::StrCat(folder, "/self-test.tmp");
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(path, common::OpenMode::kCreateOrOpen));
  FULMAR_RETURN_IF_ERROR(files.Remove(path));  // now, so that an interruption leaves nothing behind

  Print("disk: folder", folder, "");

  const absl::Time begin = absl::Now();
  FULMAR_RETURN_IF_ERROR(file->ZeroFill(0, kFileBytes));
  const double speed = static_cast<double>(kFileBytes >> 20) / absl::ToDoubleSeconds(absl::Now() - begin);

  alignas(common::kBlockBytes) static constexpr char kBlock[common::kBlockBytes] = {1};
  std::vector<absl::Duration> syncs;
  const absl::Time end = absl::Now() + kSyncTime;
  for (uint64_t at = 0; absl::Now() < end; at = (at + sizeof(kBlock)) % kFileBytes) {
    const absl::Time started = absl::Now();
    FULMAR_RETURN_IF_ERROR(file->PWriteBlocks(at, {kBlock, sizeof(kBlock)}));
    FULMAR_RETURN_IF_ERROR(file->Sync());
    syncs.push_back(absl::Now() - started);
  }
  const Times times = TimesOf(std::move(syncs));
  Print("disk: write and sync 4 KiB", Milliseconds(times),
        times.slowest > kSlowSync ? "each send waits for this, on a majority of the replicas" : "");
  Print("disk: write 64 MiB", absl::StrFormat("%.0f MiB/s", speed),
        speed < kSlowMiBPerSecond
            ? "no shard can take more than that, and a replica that was away needs long to catch up"
            : "");
  return absl::OkStatus();
}

// The servers that this role calls.
absl::StatusOr<std::set<std::string>> OthersOf(ProcessOptions options, const std::string& role) {
  FULMAR_RETURN_IF_ERROR(FindItself(role, options));
  std::set<std::string> others;
  const auto add = [&others](const std::vector<std::string>& more) { others.insert(more.begin(), more.end()); };
  if (role == "registry") add(options.registry.offset_endpoints);
  if (role == "broker") {
    add(options.broker.registries);
    add(options.broker.offset_endpoints);
  }
  if (role == "standalone") {
    for (const std::string& peer : options.server.peers) others.insert(ParseReplica(peer)->endpoint);
    others.erase(options.server.advertise);
  }
  if (role == "registry" || role == "standalone") return others;
  const std::string& own = options.server.advertise.empty() ? options.server.listen : options.server.advertise;
  FULMAR_ASSIGN_OR_RETURN(const ReplicaSet replicas, role == "broker" ? ReplicasOf(role, options.broker, own)
                                                                      : ReplicasOf(role, options.offset, own));
  for (const Replica& replica : replicas.all) {
    if (replica.id != replicas.own_id) others.insert(replica.endpoint);
  }
  return others;
}

}  // namespace

absl::Status SelfTest(const ProcessOptions& options, const std::string& role) {
  if (role != "registry") FULMAR_RETURN_IF_ERROR(TestDisk(options.server.data));
  FULMAR_ASSIGN_OR_RETURN(const std::set<std::string> others, OthersOf(options, role));
  std::vector<std::string> silent;
  for (const std::string& endpoint : others) {
    const std::string what = absl::StrCat("network: to ", endpoint, " and back");
    absl::StatusOr<std::vector<absl::Duration>> trips = RoundTrips(options.server, endpoint, kRoundTrips, kAnswerTime);
    if (!trips.ok()) {
      Print(what, "no answer", "");
      silent.push_back(endpoint);
      continue;
    }
    const Times times = TimesOf(*std::move(trips));
    Print(what, Milliseconds(times), times.slowest > kSlowRoundTrip ? "each send takes longer by this" : "");
  }
  if (silent.empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("no answer from ", absl::StrJoin(silent, ", "),
                                             ". Is the server running, and does a firewall let this machine through?"));
}

}  // namespace fulmar
