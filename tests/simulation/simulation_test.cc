// Whole clusters in one thread. See README.md.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

int64_t FromEnvironment(const char* name, int64_t otherwise) {
  const char* const text = std::getenv(name);
  int64_t value = 0;
  return text != nullptr && absl::SimpleAtoi(text, &value) ? value : otherwise;
}

// Goal: no promise is broken, whatever breaks; and when nothing breaks any more, everything comes right by itself. Replay: FULMAR_SEED=<seed>.
TEST(SimulationTest, NoStormBreaksAPromise) {
#ifdef NDEBUG
  constexpr int64_t kStorms = 20, kSeconds = 60;
#else
  constexpr int64_t kStorms = 2, kSeconds = 10;  // with sanitizers: for them, not for what storms find
#endif
  const int64_t storms = FromEnvironment("FULMAR_STORMS", kStorms);
  if (storms > 1) common::SetLogLevel(common::LogLevel::kError);
  for (int64_t i = 0; i < storms; ++i) {
    const uint64_t seed = sim::TestSeed() + static_cast<uint64_t>(i);
    Cluster cluster(seed, FromEnvironment("FULMAR_STORM_PACE", 1));
    cluster.Start();
    cluster.Storm(absl::Seconds(FromEnvironment("FULMAR_STORM_SECONDS", kSeconds)));
    const bool well = cluster.CalmDown();
    std::cerr << "seed " << seed << ": " << cluster.Summary() << "\n";
    EXPECT_TRUE(well) << "FULMAR_SEED=" << seed << " FULMAR_STORMS=1\n" << absl::StrJoin(cluster.problems(), "\n");
  }
}

// Lets `happen` loose on six clusters, one after the other. Each must keep its promises and come right by itself.
void ExpectToSurvive(const std::function<void(Cluster& cluster, uint64_t seed)>& happen) {
  common::SetLogLevel(common::LogLevel::kError);
  const uint64_t first = sim::TestSeed();
  for (uint64_t seed = first; seed < first + 6; ++seed) {
    Cluster cluster(seed);
    cluster.Start();
    cluster.Run(absl::Seconds(5));
    happen(cluster, seed);
    EXPECT_TRUE(cluster.CalmDown()) << "FULMAR_SEED=" << seed << "\n" << absl::StrJoin(cluster.problems(), "\n");
  }
}

// Goal: an offset service that was restored from an old copy, or started with an empty folder, mixes no topics, deletes nothing, and stops nobody; what it has lost comes back from
// the shards, acknowledgements too.
TEST(SimulationTest, AnOffsetServiceWithOlderDataBreaksNoPromise) {
  ExpectToSurvive([](Cluster& cluster, uint64_t seed) {
    cluster.UseNewTopic("old");
    cluster.SnapshotOffsets();
    cluster.Run(absl::Seconds(5));
    cluster.UseNewTopic("salaries");
    cluster.SetOffsetsBack(/*to_nothing=*/seed % 2 == 1);
    cluster.UseNewTopic("news");
    cluster.Run(absl::Seconds(5));
    cluster.UseNewTopic("sports");
    cluster.CheckUsedTopics();
  });
}

// Goal: old logs wait for the operator's consent, and their migration loses nothing, wherever it is interrupted.
TEST(SimulationTest, AMigrationAmidFaultsBreaksNoPromise) {
  common::SetLogLevel(common::LogLevel::kError);
  const uint64_t first = sim::TestSeed();
  for (uint64_t seed = first; seed < first + static_cast<uint64_t>(FromEnvironment("FULMAR_STORMS", 4)); ++seed) {
    Cluster cluster(seed, /*pace=*/1, kOldestRunningFormat);
    cluster.BeginWithOldData(seed % 2 == 0 ? 2 : 3);

    cluster.StartWithoutConsent();
    cluster.MigrateAmidFaults();
    cluster.Storm(absl::Seconds(10));

    EXPECT_TRUE(cluster.CalmDown()) << "FULMAR_SEED=" << seed << " FULMAR_STORMS=1\n" << absl::StrJoin(cluster.problems(), "\n");
  }
}

// Goal: nobody has to make space before messages are delivered.
TEST(SimulationTest, AClusterServesAfterARestartOnFullDisks) {
  ExpectToSurvive([](Cluster& cluster, uint64_t) { cluster.RestartOnFullDisks(); });
}

// Goal: no message is lost or late for good, and nobody has to replace a machine.
TEST(SimulationTest, FlippedBitsAreRepairedWithoutAnOperator) {
  ExpectToSurvive([](Cluster& cluster, uint64_t) { cluster.OutlastFlippedBits(); });
}

TEST(SimulationTest, DamageThatStaysIsFound) {
  Cluster cluster(sim::TestSeed());
  for (BrokerMachine* broker : cluster.Brokers()) broker->options.log.scrub_interval = absl::ZeroDuration();
  cluster.Start();

  cluster.OutlastFlippedBits();

  EXPECT_TRUE(absl::StrContains(absl::StrJoin(cluster.problems(), "\n"), "all damage is repaired"));
}

// Goal: within 15 s, sends have 80 % of their rate again, and the next leader names the sick replica and no other.
TEST(SimulationTest, ASickLeaderHandsOver) {
  ExpectToSurvive([](Cluster& cluster, uint64_t seed) {
    cluster.OutlastSickLeader(/*of_offsets=*/seed % 3 == 0, seed % 3 == 1 ? log::Ailment::kNetwork : log::Ailment::kSlowDisk);
  });
}

TEST(SimulationTest, ASickLeaderThatStaysIsFound) {
  Cluster cluster(sim::TestSeed());
  for (BrokerMachine* broker : cluster.Brokers()) broker->clock.stands_still = absl::Hours(1);  // So no write seems to take time.
  cluster.Start();
  cluster.Run(absl::Seconds(5));

  cluster.OutlastSickLeader(/*of_offsets=*/false, log::Ailment::kSlowDisk);

  EXPECT_TRUE(absl::StrContains(absl::StrJoin(cluster.problems(), "\n"), "has not handed over"));
}

#ifdef NDEBUG  // planted bugs take more storms than sanitizers leave time for

// What a mistake in the code would look like from outside, and how it must be found: each one breaks a promise, or ends a process by one of its
// own checks, within some storms.
struct PlantedBug {
  const char* name;
  void (*plant)(Cluster& cluster);
};

void Ignore(const std::vector<Machine*>& machines, sim::FileOp op, const char* path) {
  for (Machine* machine : machines) machine->files.Ignore(op, path);
}
std::vector<Machine*> BrokersOf(Cluster& cluster) {
  const std::vector<BrokerMachine*> brokers = cluster.Brokers();
  return {brokers.begin(), brokers.end()};
}

constexpr PlantedBug kPlantedBugs[] = {
    {"sends are answered before the sync", [](Cluster& cluster) { Ignore(BrokersOf(cluster), sim::FileOp::kSync, "segments"); }},
    {"the vote is not written", [](Cluster& cluster) { Ignore(BrokersOf(cluster), sim::FileOp::kWrite, "raft.state"); }},
    {"the vote is written and not synced", [](Cluster& cluster) { Ignore(BrokersOf(cluster), sim::FileOp::kSync, "raft.state"); }},
    {"the folder is not synced after a roll", [](Cluster& cluster) { Ignore(BrokersOf(cluster), sim::FileOp::kSyncDir, "segments"); }},
    {"a lease never runs out", [](Cluster& cluster) {
       for (BrokerMachine* broker : cluster.Brokers()) broker->clock.stands_still = absl::Hours(1);
     }},
    {"delayed messages come a moment early", [](Cluster& cluster) {
       for (BrokerMachine* broker : cluster.Brokers()) broker->clock.unseen_offset = absl::Milliseconds(20);
     }},
    {"acknowledgements are not written for seconds", [](Cluster& cluster) {
       for (BrokerMachine* broker : cluster.Brokers()) broker->options.progress_flush_interval = absl::Seconds(3);
     }},
    {"retention does not wait for consumers", [](Cluster& cluster) {
       for (BrokerMachine* broker : cluster.Brokers()) broker->options.retention_time = broker->options.retention_keep_unconsumed = absl::Seconds(1);
     }},
    {"the offset service answers before the sync", [](Cluster& cluster) { Ignore(cluster.Offsets(), sim::FileOp::kSync, "segments"); }},
    {"the offset service drops progress", [](Cluster& cluster) { cluster.mistakes().progress_is_dropped = true; }},
    {"a new leader begins without the progress of the old one", [](Cluster& cluster) { cluster.mistakes().claims_give_nothing = true; }},
    {"a copy of an index lacks rows", [](Cluster& cluster) { cluster.mistakes().copies_lack_rows = true; }},
    {"the upgrade is finalised beside older programs", [](Cluster& cluster) { cluster.mistakes().finalizes_too_early = true; }},
    {"message groups go on at their new shard at once", [](Cluster& cluster) { cluster.mistakes().new_homes_do_not_wait = true; }},
    {"a folder that was replaced passes for its successor", [](Cluster& cluster) { cluster.mistakes().folders_share_an_id = true; }},
    {"addresses are read only at the start", [](Cluster& cluster) { cluster.mistakes().lists_are_final = true; }},
    {"addresses of callers are ignored", [](Cluster& cluster) { cluster.mistakes().callers_are_ignored = true; }},
};

// In a process of its own, since a check of the code may end it. True: something was found.
bool FindsIn(const PlantedBug& bug, uint64_t seed) {
  const pid_t child = fork();
  if (child == 0) {
    if (std::freopen("/dev/null", "w", stderr) == nullptr) _exit(0);
    Cluster cluster(seed);
    bug.plant(cluster);
    cluster.Start();
    cluster.Storm(absl::Seconds(60));
    _exit(cluster.CalmDown() ? 0 : 1);
  }
  int status = 0;
  waitpid(child, &status, 0);
  return status != 0;
}

TEST(SimulationTest, PlantedBugsAreFound) {
  common::SetLogLevel(common::LogLevel::kError);
  constexpr uint64_t kMostStorms = 40;
  EXPECT_FALSE(FindsIn({"none", [](Cluster&) {}}, sim::TestSeed())) << "something else is found";
  const char* const only = std::getenv("FULMAR_PLANTED");
  for (const PlantedBug& bug : kPlantedBugs) {
    if (only != nullptr && !absl::StrContains(bug.name, only)) continue;
    uint64_t storms = 0;
    bool found = false;
    while (!found && storms < kMostStorms) found = FindsIn(bug, sim::TestSeed() + storms++);
    std::cerr << (found ? "found in storm " : "NOT found in ") << storms << ": " << bug.name << "\n";
    EXPECT_TRUE(found) << bug.name;
  }
}
#endif  // NDEBUG

}  // namespace
}  // namespace fulmar::simulation
