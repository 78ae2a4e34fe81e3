// A shard whose offset service has lost what it knew, or knows another one by the same name. Nothing of the shard's may
// be deleted or mixed for it.
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;

class ShardMistakesTest : public ::testing::Test {
 protected:
  ShardMistakesTest()
      : trace_(__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())), world(sim::TestSeed()) {
    world.Start();
  }

  testing::ScopedTrace trace_;
  ShardWorld world;
};

TEST_F(ShardMistakesTest, AnOffsetServiceWithOlderDataGetsBackWhatItHasLost) {
  for (const char* body : {"a", "b", "c", "d"}) ASSERT_TRUE(world.Send("t", {body}).ok());  // one for each queue
  ASSERT_THAT(world.Drain("t", "g"), testing::SizeIs(4));
  ASSERT_TRUE(world.Send("t", {"held"}).ok());
  const auto held = world.Receive("t", "g");
  ASSERT_TRUE(held.ok());
  world.scheduler.RunFor(absl::Seconds(2));
  const auto kept = world.progress.kept;
  ASSERT_FALSE(kept.empty());

  world.progress.kept.clear();
  world.progress.claimed = Term();
  ASSERT_TRUE(world.Send("t", {"e"}).ok());
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("e"));
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_TRUE(world.Status().serving);
  EXPECT_EQ(world.progress.kept.size(), kept.size());
  EXPECT_TRUE(world.Ack("t", "g", held->front().receipt_handle).ok()) << "what was out at a client stays out";
  world.scheduler.RunFor(absl::Seconds(2));
  world.Kill();
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(ShardMistakesTest, AnAttemptToReachTheServiceTakesNoAcknowledgementAlongWhileTheShardClaimsAgain) {
  world.options.progress_flush_interval = absl::Seconds(1);
  world.options.progress_max_backoff =
      absl::Milliseconds(100);  // so that an attempt comes before the log has everything
  world.Kill();
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a", "b"}).ok());
  const auto got = world.Receive("t", "g", {.max_messages = 2, .invisible_duration = absl::Seconds(20)});
  ASSERT_TRUE(got.ok() && got->size() == 2);
  world.progress.away = true;
  ASSERT_TRUE(world.Ack("t", "g", got->front().receipt_handle).ok());
  world.scheduler.RunFor(absl::Seconds(5));

  world.progress.set_back = true;
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return !world.progress.set_back; }, absl::Seconds(10)));
  ASSERT_TRUE(world.Ack("t", "g", got->back().receipt_handle).ok());
  world.scheduler.RunFor(absl::Minutes(1));

  EXPECT_TRUE(world.Status().serving);
  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(ShardMistakesTest, ProgressOutlivesALeaderThatEndsBeforeTheServiceIsBackWithoutItsData) {
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("a"));
  world.scheduler.RunFor(absl::Seconds(1));

  world.progress.away = true;
  world.scheduler.RunFor(absl::Seconds(10));
  world.Kill();
  world.progress.kept.clear();
  world.progress.away = false;
  world.Start();

  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(ShardMistakesTest, WithCopiesTheLogAloneHasTheProgress) {
  world.Stop();
  world.options.progress_copy_interval = absl::Minutes(1);
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("a"));
  ASSERT_TRUE(world.Send("t", {"b"}).ok());
  const auto pass = [&](int seconds) {  // the member stays, because the end of its filter would be stored
    for (; seconds > 0; --seconds) {
      world.shard->TouchClient(world.MakeReceive("t", "g").client, "g");
      world.scheduler.RunFor(absl::Seconds(1));
    }
  };
  pass(61);
  const LogPosition copied = world.Status().log.applied_end;
  pass(300);
  EXPECT_EQ(world.Status().log.applied_end, copied) << "what has not changed is not written again";

  world.Kill();
  world.progress.kept.clear();
  world.Start();

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("b"));
}

TEST_F(ShardMistakesTest, NewerProgressAtTheServiceCountsMoreThanACopy) {
  world.Stop();
  world.options.progress_copy_interval = absl::Minutes(1);
  world.Start();
  for (const char* const body : {"a", "b"}) {
    world.scheduler.RunFor(absl::Seconds(61));
    ASSERT_TRUE(world.Send("t", {body}).ok());
    ASSERT_THAT(world.Drain("t", "g"), ElementsAre(body));
  }
  world.scheduler.RunFor(absl::Seconds(1));

  world.Kill();
  world.Start();

  EXPECT_THAT(world.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(ShardMistakesTest, AShardThatWasRefusedServesWhenTheReasonIsGone) {
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  world.progress.claimed = Term{1000};
  world.scheduler.RunFor(absl::Seconds(1));
  (void)world.Drain("t", "g");
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_FALSE(world.Status().serving);

  world.progress.claimed = Term();
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_TRUE(world.Status().serving);
}

}  // namespace
}  // namespace fulmar::broker
