// A change of a topic or group holds on the shard, whatever else writes that definition into the log at the time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_cleaning_testing.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

constexpr auto kIgnore = [](const auto& /*answer*/) {};

// These tests describe no topic or group, because that would fetch its definition again.
class DefinitionCopiesTest : public testing::Test {
 protected:
  DefinitionCopiesTest() {
    world.options.log.segment_bytes = 64 << 10;
    world.options.retention_time = absl::Seconds(15);
    world.options.retention_check_interval = absl::Seconds(3);
  }
  void Create() {
    world.definitions.EnsureTopic({.name = "t", .queues = 1}, kIgnore);
    world.definitions.EnsureGroup({.name = "g", .retry = {.max_attempts = 1, .delays = {}}}, kIgnore);
  }
  void KeepUnconsumed() {
    index::TopicDefinition topic = world.definitions.topics.at("t");
    topic.retention.unconsumed = absl::Hours(1);
    world.definitions.UpdateTopic(std::move(topic), kIgnore);
  }
  void Suspend() {
    index::GroupDefinition group = world.definitions.groups.at("g");
    group.suspended = true;
    world.definitions.UpdateGroup(std::move(group), kIgnore);
  }
  void FillSegment() {
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(world.Send("filler", {std::string(8 << 10, 'x')}).ok());
  }
  // The change is still on its way to the disk when the retention repeats the definitions of the first segment.
  template <class Change>
  void WhileTheFirstSegmentGoes(Change change) {
    FillSegment();
    world.scheduler.RunFor(absl::Seconds(14));
    ASSERT_EQ(world.Status().log.begin.value, 0);
    world.StallDisk(absl::Seconds(8));
    change();
    world.scheduler.RunFor(absl::Seconds(9));
    ASSERT_GT(world.Status().log.begin.value, 0);
  }
  std::vector<Delivered> Receive() { return world.Receive("t", "g").value_or(std::vector<Delivered>()); }

  common::LogCapture quiet;
  ShardWorld world{sim::TestSeed()};
};

TEST_F(DefinitionCopiesTest, RetriesInheritATimeThatTheirTopicGotWhileASegmentWasRemoved) {
  Create();
  world.Start();
  WhileTheFirstSegmentGoes([this] { KeepUnconsumed(); });
  ASSERT_TRUE(world.Send("t", {"m"}).ok());
  ASSERT_EQ(world.Forward("t", "g", Receive().at(0).receipt_handle), absl::OkStatus());
  RetryLettersCommand retry;
  retry.letters = {"g", "marks"};
  ASSERT_TRUE(world.Ask<RetriedLetters>([&](auto done) { world.shard->RetryDeadLetters(retry, done); }).ok());

  FillSegment();
  world.scheduler.RunFor(absl::Minutes(1));

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("m"));
}

TEST_F(DefinitionCopiesTest, AGroupThatIsSuspendedWhileASegmentIsRemovedStaysSoAlsoInANewIndex) {
  Create();
  world.Start();

  WhileTheFirstSegmentGoes([this] { Suspend(); });

  ASSERT_TRUE(world.Send("t", {"m"}).ok());
  EXPECT_THAT(Receive(), IsEmpty());
  world.Kill();
  world.kv = std::make_unique<index::MemKv>();
  world.Start();
  EXPECT_EQ(StaleDefinition(world), "");
}

TEST_F(DefinitionCopiesTest, AnAnswerThatTheWatchHasOvertakenUndoesNothing) {
  for (const absl::Duration stall : {absl::ZeroDuration(), absl::Seconds(2)}) {
    const std::string name = absl::StrCat("new-", absl::ToInt64Seconds(stall));
    if (world.shard == nullptr) world.Start();
    ASSERT_TRUE(world.Send("t", {"m"}).ok());
    world.definitions.news_take = absl::Milliseconds(100);
    world.definitions.hold = true;
    world.definitions.EnsureTopic({.name = name, .queues = 1}, kIgnore);
    world.definitions.EnsureGroup({.name = name}, kIgnore);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world.shard->Send(ShardWorld::MakeSend(name, {"m"}, ""), [&sent](auto answer) { sent = std::move(answer); });
    world.shard->Receive(world.MakeReceive("t", name), kIgnore);
    world.scheduler.RunFor(absl::Milliseconds(10));
    world.definitions.UpdateTopic({.name = name, .queues = 2}, kIgnore);
    world.definitions.UpdateGroup({.name = name, .suspended = true}, kIgnore);
    world.StallDisk(stall);
    world.scheduler.RunFor(absl::Seconds(1));

    world.definitions.Release();

    EXPECT_EQ(world.Await(sent).status(), absl::OkStatus());
    world.scheduler.RunFor(absl::Seconds(2));
    EXPECT_EQ(StaleDefinition(world), "") << stall;
  }
}

TEST_F(DefinitionCopiesTest, ChangesThatAFullDiskRefusedHoldWhenThereIsSpace) {
  world.options.retention_time = absl::Hours(1);
  Create();
  world.Start();
  world.scheduler.RunFor(absl::Seconds(1));
  world.files.SetCapacity(world.files.UsedBytes());
  for (const size_t bytes : {10 << 10, 100, 1}) {  // these use up the log's reserve
    for (int i = 0; i < 150; ++i) {
      const std::vector<std::string> shards = {"shard-a", std::string(bytes, 's')};
      world.definitions.EnsureTopic({.name = absl::StrCat("filler-", bytes, "-", i), .shards = shards}, kIgnore);
      world.scheduler.RunFor(absl::Milliseconds(1));
    }
  }
  KeepUnconsumed();
  Suspend();
  world.scheduler.RunFor(absl::Seconds(3));
  ASSERT_NE(StaleDefinition(world), "") << "the reserve is not used up";

  world.files.SetCapacity(std::nullopt);
  world.scheduler.RunFor(absl::Seconds(10));

  EXPECT_EQ(StaleDefinition(world), "");
}

}  // namespace
}  // namespace fulmar::broker
