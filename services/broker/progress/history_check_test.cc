// A shard whose log has lost its end, beside an offset service that has not.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "services/log/testing/plain_copy.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;

class HistoryCheckTest : public testing::Test {
 protected:
  // The group has consumed two messages that the log loses, and holds a third.
  void SetUp() override {
    world.definitions.topics["t"] = {.name = "t", .topic_id = 7, .version = 1, .queues = 1};
    world.Start();
    ASSERT_TRUE(world.Send("t", {"kept"}).ok());
    ASSERT_EQ(world.Drain("t", "g").size(), 1u);
    ASSERT_TRUE(log::CopyLog(world.files, world.options.log.dir, "/backup").ok());
    ASSERT_NO_FATAL_FAILURE(CopyFolder(original_dir, "/snapshot"));
    ASSERT_NO_FATAL_FAILURE(CopyFolder(original_dir + "/segments", "/snapshot/segments"));
    ASSERT_TRUE(world.Send("t", {"lost-1", "lost-2"}).ok());
    ASSERT_EQ(world.Drain("t", "g").size(), 2u);
    ASSERT_TRUE(world.Send("t", {"lost-3"}).ok());
    old_handle = world.Receive("t", "g").value().front().receipt_handle;
    world.Stop();
    world.options.log.dir = "/restored";
    world.kv = std::make_unique<index::MemKv>();
    ASSERT_TRUE(log::RestoreLog(world.files, "/backup", world.options.log.dir, 1).ok());
  }
  // It leaves subfolders out.
  void CopyFolder(const std::string& from, const std::string& to) {
    ASSERT_TRUE(world.files.MakeDirs(to).ok());
    for (const std::string& name : world.files.List(from).value()) {
      const absl::StatusOr<std::string> bytes = common::ReadWholeFile(world.files, from + "/" + name);
      ASSERT_TRUE(!bytes.ok() || common::ReplaceFile(world.files, to + "/" + name, *bytes).ok());
    }
  }
  void SendNew() { ASSERT_TRUE(world.Send("t", {"a", "b", "c", "d"}).ok()); }
  void ExpectNewOnes() { EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b", "c", "d")); }

  common::LogCapture quiet;
  ShardWorld world{sim::TestSeed()};
  const std::string original_dir = world.options.log.dir;
  std::string old_handle;
};

TEST_F(HistoryCheckTest, AnIdleGroupGetsWhatWasSentRightAtTheStart) {
  world.Start(/*wait=*/false);
  SendNew();
  world.LosePower();
  world.Start();

  ExpectNewOnes();
}

TEST_F(HistoryCheckTest, ARestoredShardTakesNoSendUntilItKnowsWhatBecameOfItsNames) {
  world.progress.away = true;
  world.Start(/*wait=*/false);
  EXPECT_FALSE(world.Send("t", {"refused"}).ok());
  world.LosePower();
  world.progress.away = false;
  world.Start();
  world.Stop();

  world.progress.away = true;
  world.Start(/*wait=*/false);
  SendNew();
  world.LosePower();
  world.progress.away = false;
  world.Start();

  ExpectNewOnes();
}

// The snapshot of a volume does not tell the shard that its log was shortened, so it takes sends at once.
class SnapshotHistoryCheckTest : public HistoryCheckTest {
 protected:
  void SetUp() override {
    HistoryCheckTest::SetUp();
    world.options.log.dir = "/snapshot";
  }
};

TEST_F(SnapshotHistoryCheckTest, SendsGoOnWithoutTheOffsetServiceAndItsProgressIsCutOnce) {
  world.progress.away = true;
  for (const char* const body : {"a", "b", "c", "d"}) {
    world.Start(/*wait=*/false);
    ASSERT_TRUE(world.Send("t", {body}).ok());
    world.LosePower();
  }
  world.progress.away = false;
  world.Start();
  ExpectNewOnes();

  world.Stop();
  world.kv = std::make_unique<index::MemKv>();
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(HistoryCheckTest, ARestoredOffsetServiceDoesNotBringTheOldProgressBack) {
  const auto old_progress = world.progress.kept;
  world.Start();
  SendNew();
  world.Kill();
  world.progress.kept = old_progress;
  world.Start();

  ExpectNewOnes();
}

TEST_F(HistoryCheckTest, NorDoesOneThatIsRestoredAfterTheShardHasServedWithAnEmptyOne) {
  const auto old_progress = std::exchange(world.progress.kept, {});
  const auto old_lineage = std::exchange(world.progress.lineage, {});
  world.Start();
  SendNew();
  world.Stop();
  world.progress.kept = old_progress;
  world.progress.lineage = old_lineage;
  world.Start();

  ExpectNewOnes();
}

TEST_F(HistoryCheckTest, ProgressOfAnotherCopyIsCutWhereTheCopiesParted) {
  world.Start();
  SendNew();
  ExpectNewOnes();
  world.Stop();
  world.options.log.dir = original_dir;
  world.kv = std::make_unique<index::MemKv>();
  world.progress.claimed = Term();

  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("lost-1", "lost-2", "lost-3"));

  world.Stop();
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(SnapshotHistoryCheckTest, AGroupWhoseProgressMustBeCutIsNotServedBeforeTheCheck) {
  world.progress.claim_takes = absl::Seconds(3);
  world.Start(/*wait=*/false);
  SendNew();

  ExpectNewOnes();
  EXPECT_TRUE(world.Status().serving);
}

// The original log is long enough for the progress that the copy has made.
TEST_F(HistoryCheckTest, NorIsOneWhoseProgressIsOfAnotherCopy) {
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("a"));
  world.Stop();
  world.options.log.dir = original_dir;
  world.kv = std::make_unique<index::MemKv>();
  world.progress.claimed = Term();
  world.progress.claim_takes = absl::Seconds(3);

  world.Start(/*wait=*/false);

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("lost-1", "lost-2", "lost-3"));
}

TEST_F(HistoryCheckTest, AGroupThatIsServedBeforeTheCheckHidesNoLossOfAnother) {
  world.Start();
  ASSERT_THAT(world.Drain("t", "early"), ElementsAre("kept"));
  world.Stop();
  world.progress.kept.at({"g", 7, 0, "", 0}) = {.group = "g", .topic_id = 7, .cursor = 3, .sequence = UINT64_MAX / 2};
  world.progress.claim_takes = absl::Seconds(3);
  world.Start(/*wait=*/false);
  SendNew();
  ASSERT_THAT(world.Drain("t", "early"), ElementsAre("a", "b", "c", "d"));
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_FALSE(world.Status().serving);

  world.LosePower();
  world.Start();

  ExpectNewOnes();
  EXPECT_THAT(world.Drain("t", "early"), testing::IsEmpty());
}

TEST_F(HistoryCheckTest, TheHandleOfALostMessageDoesNotEndTheNewOneAtItsOffset) {
  world.Start();
  SendNew();

  EXPECT_FALSE(world.Ack("t", "g", old_handle).ok());
  world.Kill();
  world.Start();
  EXPECT_FALSE(world.Ack("t", "g", old_handle).ok());
  ExpectNewOnes();
}

TEST_F(HistoryCheckTest, AClassicMemberThatKeptRunningIsSentBack) {
  world.scheduler.RunFor(absl::Seconds(1));
  world.Start();
  SendNew();
  const ClientRef member{.client_id = "classic"};

  world.shard->SaveOffset(member, "g", {"t", 0}, 3, [](const absl::Status&) {});
  PullCommand pull{.client = member, .topic = "t", .group = "g", .offset = 4};
  pull.has_queue = pull.refuse_outside = true;
  std::optional<absl::StatusOr<PullOutcome>> answer;
  world.shard->Pull(pull, [&](auto result) { answer = std::move(result); });

  const PullOutcome outcome = world.Await(answer).value();
  EXPECT_TRUE(outcome.outside);
  EXPECT_EQ(outcome.next_offset, 1);
}

}  // namespace
}  // namespace fulmar::broker
