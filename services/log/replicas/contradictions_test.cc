// One of three replicas goes back to a snapshot of its volume, and forms a majority with one that is behind.

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

using ::testing::HasSubstr;

// The parameter: how many records the forgetful majority takes before the intact replica returns.
class ContradictionsTest : public ::testing::TestWithParam<int> {
 protected:
  using Volume = std::map<std::string, std::string>;

  Volume Snapshot(uint64_t id) {
    sim::SimFiles& files = group.replicas[id]->files;
    Volume volume = {{RaftStatePath("/log"), files.Contents(RaftStatePath("/log"))}};
    const std::vector<std::string> names = *files.List(SegmentsDir("/log"));
    for (const std::string& name : names) {
      const std::string path = SegmentsDir("/log") + "/" + name;
      if (ParseSegmentName(name)) volume[path] = files.Contents(path);
    }
    return volume;
  }
  void ReturnTo(uint64_t id, const Volume& volume) {
    group.Kill(id);
    sim::SimFiles& files = group.replicas[id]->files;
    for (const auto& [path, bytes] : Snapshot(id)) ASSERT_TRUE(files.Remove(path).ok());
    for (const auto& [path, bytes] : volume) ASSERT_TRUE(common::ReplaceFile(files, path, bytes).ok());
  }
  void Append(int records, size_t bytes) {
    LogNode* const leader = group.AwaitLeader();
    ASSERT_NE(leader, nullptr);
    for (int i = 0; i < records; ++i) ASSERT_TRUE(leader->AppendAndWait(BodyOf(i, bytes)).ok());
    group.scheduler.RunFor(absl::Seconds(1));
  }

  void ExpectLossIsNamed(uint64_t intact, LogIndex committed, const Volume& whole) {
    group.scheduler.RunFor(absl::Seconds(10));
    EXPECT_THAT(std::string(group.Node(intact).Stats().fault.message()),
                HasSubstr("committed entries up to " + std::to_string(committed.value)));
    EXPECT_THAT(group.Node(intact).machine.faults, ::testing::SizeIs(1));
    for (const auto& [path, bytes] : Snapshot(intact)) {
      if (path == RaftStatePath("/log")) continue;
      EXPECT_TRUE(whole.at(path) == bytes) << path;
    }
  }
  void HandOverTo(uint64_t id) {
    while (LogGroup::IdOf(group.AwaitLeader()) != id) {
      LogNode& leader = *group.Leader();
      leader.OnShard([&] { leader.log().TransferLeader(id).IgnoreError(); });
      group.scheduler.RunFor(absl::Seconds(2));
    }
  }

  // The intact replica's index has flushed nothing when `end` ends it.
  void LoseAfter(void (LogGroup::*end)(uint64_t)) {
    group.StartAll();
    Append(5, 40);
    const uint64_t intact = LogGroup::IdOf(group.Leader()), forgetful = intact % 3 + 1, behind = forgetful % 3 + 1;
    const Volume snapshot = Snapshot(forgetful);
    group.Kill(behind);
    Append(20, 50);
    group.scheduler.RunFor(absl::Milliseconds(500));
    const LogIndex committed = group.Node(intact).machine.applied.index;
    (group.*end)(intact);
    const Volume whole = Snapshot(intact);
    ReturnTo(forgetful, snapshot);
    group.scheduler.RunFor(absl::Seconds(3));
    group.Start(forgetful);
    group.Start(behind);
    Append(GetParam(), 60);

    group.Start(intact);

    ExpectLossIsNamed(intact, committed, whole);
  }

  // The intact replica leads a term of which the two others know nothing later. All records are equally long.
  void ShareATerm(bool elects_again) {
    group.StartAll();
    Append(5, 50);
    const uint64_t forgetful = LogGroup::IdOf(group.Leader()), intact = forgetful % 3 + 1, behind = intact % 3 + 1;
    const Volume snapshot = Snapshot(forgetful);
    group.Kill(behind);
    HandOverTo(intact);
    Append(20, 50);
    const AppliedPoint applied = group.Node(intact).machine.applied;
    group.Kill(intact);
    const Volume whole = Snapshot(intact);
    ReturnTo(forgetful, snapshot);
    group.scheduler.RunFor(absl::Seconds(3));
    group.Start(forgetful);
    group.Start(behind);
    Append(std::max(GetParam(), 1), 50);
    if (elects_again) {
      HandOverTo(LogGroup::IdOf(group.Leader()) == behind ? forgetful : behind);
      Append(1, 50);
    }

    group.Start(intact);

    ExpectLossIsNamed(intact, applied.index, whole);
  }

  common::LogCapture quiet;
  LogGroup group{sim::TestSeed()};
};

TEST_P(ContradictionsTest, TheIntactReplicaStopsNamesTheLossAndKeepsItsEntries) {
  group.StartAll();
  Append(5, 40);
  const uint64_t intact = LogGroup::IdOf(group.Leader()), forgetful = intact % 3 + 1, behind = forgetful % 3 + 1;
  const Volume snapshot = Snapshot(forgetful);
  group.Kill(behind);
  Append(20, 50);
  const AppliedPoint applied = group.Node(intact).machine.applied;
  group.Kill(intact);
  const Volume whole = Snapshot(intact);
  ReturnTo(forgetful, snapshot);
  group.scheduler.RunFor(absl::Seconds(3));
  group.Start(forgetful);
  group.Start(behind);
  Append(GetParam(), 60);

  ASSERT_TRUE(group.TryStart(intact, applied).ok());

  ExpectLossIsNamed(intact, applied.index, whole);
}

TEST_P(ContradictionsTest, ItDoesSoAfterAKill) { LoseAfter(&LogGroup::Kill); }
TEST_P(ContradictionsTest, ItDoesSoAfterAPowerFailure) { LoseAfter(&LogGroup::Crash); }
TEST_P(ContradictionsTest, ItDoesSoIfAnotherLeaderHasItsTerm) { ShareATerm(/*elects_again=*/false); }
TEST_P(ContradictionsTest, ItDoesSoIfAnotherLeaderHadItsTerm) { ShareATerm(/*elects_again=*/true); }

TEST_P(ContradictionsTest, AnOlderCopyStopsAlsoIfEntriesReachItBeforeAHeartbeat) {
  group.StartAll();
  Append(5, 40);
  const uint64_t forgetful = LogGroup::IdOf(group.Leader()) % 3 + 1;
  const Volume snapshot = Snapshot(forgetful);
  Append(20, 50);
  ReturnTo(forgetful, snapshot);
  ASSERT_TRUE(group.replicas[forgetful]->files.Remove("/log/committed").ok());

  group.Start(forgetful);
  Append(GetParam(), 60);

  EXPECT_THAT(std::string(group.Node(forgetful).Stats().fault.message()), HasSubstr("durable entries are gone"));
}

INSTANTIATE_TEST_SUITE_P(FewerAsManyAndMore, ContradictionsTest, ::testing::Values(0, 3, 19, 20, 40));

}  // namespace
}  // namespace fulmar::log
