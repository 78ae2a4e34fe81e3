// What a single record costs three replicas, and how soon all of them know that it is committed.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <set>

#include "absl/strings/str_cat.h"
#include "services/common/sim/test_seed.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

class LogGroupCostsTest : public testing::Test, public LogGroup {
 protected:
  // Ends just after a heartbeat, so the next 90 ms have none.
  LogGroupCostsTest() : LogGroup(sim::TestSeed()) {
    network.weather.max_delay = network.weather.min_delay;
    StartAll();
    EXPECT_TRUE(AwaitLeader()->AppendAndWait("first").ok());
    scheduler.RunFor(absl::Seconds(2));
    scheduler.RunUntil([this, before = network.sent] { return network.sent > before; }, options.tick_interval);
    scheduler.RunFor(absl::Milliseconds(1));
  }
  void AppendSingly(int records) {
    for (int i = 0; i < records; ++i) {
      ASSERT_TRUE(Leader()->AppendAndWait("single").ok());
      scheduler.RunFor(absl::Milliseconds(1));
    }
  }
  uint64_t Syncs() { return Node(1).Stats().syncs + Node(2).Stats().syncs + Node(3).Stats().syncs; }
  int64_t AsyncWrites() { return Node(1).async_writes() + Node(2).async_writes() + Node(3).async_writes(); }
};

TEST_F(LogGroupCostsTest, ARecordNeedsTwoPacketsForEachFollowerAndOneRequestToEachDisk) {
  const uint64_t packets = network.sent, syncs = Syncs();
  const int64_t writes = AsyncWrites();

  AppendSingly(10);

  EXPECT_EQ(network.sent - packets, 10u * 4);
  EXPECT_EQ(Syncs() - syncs, 10u * 3);
  EXPECT_EQ(AsyncWrites() - writes, 10 * 3) << "none of them wakes a writer";
}

TEST_F(LogGroupCostsTest, AFollowerAppliesSmallEntriesTogether) {
  LogNode& follower = Node(IdOf(Leader()) % 3 + 1);
  std::set<LogIndex> applied;

  for (int i = 0; i < 20; ++i) {
    AppendSingly(1);
    applied.insert(follower.Stats().applied);
  }

  EXPECT_LE(applied.size(), 2u) << "before and after its own tick";
}

TEST_F(LogGroupCostsTest, AFollowerAppliesWhatHasGatheredWhenItsLeaderFallsSilent) {
  LogNode& follower = Node(IdOf(Leader()) % 3 + 1);
  AppendSingly(5);

  CutOff(IdOf(Leader()));
  scheduler.RunFor(options.tick_interval);

  EXPECT_EQ(follower.Stats().applied, follower.Stats().committed);
}

TEST_F(LogGroupCostsTest, EveryReplicaHasAppliedAndNotedTheLastRecordAfter120Milliseconds) {
  for (int round = 0; round < 40; ++round) {  // each ends at another time between two ticks
    AppendSingly(2);

    scheduler.RunFor(absl::Milliseconds(120));

    const LogIndex last = Leader()->Stats().last_index;
    for (const auto& [id, replica] : replicas) {
      ASSERT_EQ(Node(id).Stats().applied, last) << id;
      ASSERT_THAT(replica->files.Contents("/log/committed"), testing::StartsWith(absl::StrCat(last.value, " "))) << id;
    }
  }
}

}  // namespace
}  // namespace fulmar::log
