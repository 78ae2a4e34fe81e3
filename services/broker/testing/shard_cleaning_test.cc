// Compaction by key, and segments that go although some of their messages stay.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_cleaning_testing.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;

class ShardCleaningTest : public testing::Test {
 protected:
  static constexpr int64_t kSegment = 64 << 10;
  ShardCleaningTest() : world(sim::TestSeed()) {
    world.options.retention_check_interval = absl::Seconds(2);
    world.options.log.segment_bytes = kSegment;
    world.definitions.topics["t"] = {
        .name = "t", .topic_id = 7, .version = 1, .type = index::TopicType::kMixed, .queues = 1};
    world.definitions.topics["noise"] = {.name = "noise", .topic_id = 8, .version = 1, .queues = 1};
    world.definitions.topics["noise"].retention.messages = 1;
  }
  void Start(index::Retention retention = {.latest_of_key = true}) {
    world.definitions.topics["t"].retention = retention;
    world.Start();
  }
  void Change(index::Retention retention) {
    index::TopicDefinition topic = world.definitions.topics["t"];
    topic.retention = retention;
    for (int i = 0; i < 2; ++i) world.definitions.UpdateTopic(topic, [](const auto&) {});  // beyond version 1
    Run(5);
  }
  void Run(int seconds) { world.scheduler.RunFor(absl::Seconds(seconds)); }
  void Send(const std::string& body, const std::vector<std::string>& keys) {
    ASSERT_EQ(SendWithKeys(world, ShardWorld::MakeFifo("t", {body}), keys), absl::OkStatus());
  }
  void Noise(int segments) {
    for (int i = 0; i < 8 * segments; ++i) ASSERT_TRUE(world.Send("noise", {std::string(8 << 10, 'x')}).ok());
  }
  std::vector<std::string> Bodies() {
    const std::vector<Delivered> all = PullAll(world, "t").value();
    std::vector<std::string> bodies(all.size());
    std::transform(all.begin(), all.end(), bodies.begin(), ShardWorld::Body);
    return bodies;
  }
  size_t Found(const std::string& key) {
    std::optional<absl::StatusOr<FindOutcome>> answer;
    FindCommand command;
    command.key = key;
    world.shard->FindMessages(command, [&](auto result) { answer = std::move(result); });
    return world.Await(answer)->messages.size();
  }
  common::LogCapture quiet;
  ShardWorld world;
};

TEST_F(ShardCleaningTest, OnlyTheLatestMessageWithTheSameKeysInAnyOrderStays) {
  Start();
  Send("a-1", {"x"});
  Send("a-2", {"x", "y"});
  Send("a-3", {"xy"});
  Send("a-4", {"y", "x"});
  Run(3);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a-1", "a-3", "a-4"));
  EXPECT_EQ(Found("y"), 1u);
  EXPECT_EQ(world.counts.compacted, 1u);
  EXPECT_EQ(world.counts.lost, 0u);
}

TEST_F(ShardCleaningTest, ReplacedMessagesAreNoLossAlthoughTheGroupsProgressIsOlderThanTheCompaction) {
  Start();
  Send("a-1", {"k"});
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("a-1"));
  Run(1);
  for (const char* const body : {"a-2", "a-3", "a-4"}) Send(body, {"k"});
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.counts.compacted == 3; }, absl::Seconds(5)));
  world.scheduler.RunFor(absl::Milliseconds(5));
  world.Kill();
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a-4"));
  EXPECT_EQ(world.counts.lost, 0u);
}

TEST_F(ShardCleaningTest, RetentionCountsOnlyWhatCompactionHasLeftAsLost) {
  Start({.time = absl::Seconds(60), .latest_of_key = true});
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre());
  Send("a-1", {"a"});
  for (int i = 0; i < 8; ++i) Send("b-" + std::to_string(i), {"b"});
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.counts.compacted == 7; }, absl::Seconds(30)));

  Run(90);

  const index::Balance balance = world.Group("g").value().queues.back().balance;
  EXPECT_EQ(balance.ended[index::Outcome::kRemoved], 2);
  EXPECT_EQ(balance.ended[index::Outcome::kCompacted], 7);
  EXPECT_EQ(world.counts.lost, 2u);
}

TEST_F(ShardCleaningTest, ATopicWithMessagesCanBecomeCompactedAndThenWantsKeys) {
  Start({});
  Send("a-1", {});
  Send("a-2", {"k"});
  Send("a-3", {"k"});
  Change({.latest_of_key = true});
  EXPECT_THAT(Bodies(), ElementsAre("a-1", "a-3"));
  EXPECT_THAT(std::string(world.Send("t", {"b"}).status().message()), testing::HasSubstr("message 'id-b' has no key"));
}

TEST_F(ShardCleaningTest, LimitsOfBytesWorkOverTheGapsThatCompactionLeft) {
  Start();
  Send("a-first", {"first"});
  for (int i = 0; i < 600; ++i) Send(absl::StrCat("a-", i), {"k"});
  Run(3);
  Change({.bytes = 1000});
  EXPECT_THAT(Bodies(), ElementsAre("a-first", "a-599"));
  Change({.bytes = 150});
  EXPECT_THAT(Bodies(), ElementsAre("a-599"));
}

class GapsTest : public ShardCleaningTest {
 protected:
  // Offsets 0 and 30 to 33 are left, and a group has consumed none of them.
  GapsTest() {
    Start();
    world.Drain("t", "g");
    Send("a-1", {"a"});
    for (int i = 0; i < 30; ++i) Send(absl::StrCat("b-", i), {"b"});
    for (const std::string key : {"c", "d", "e"}) Send(key + "-1", {key});
    Run(10);
  }
};

TEST_F(GapsTest, AFullTopicDropsAGapInsteadOfTheMessagesBehindIt) {
  world.definitions.topics["t"].capacity = {.messages = 10, .overflow = index::Overflow::kDropOldest};
  Change({});

  EXPECT_THAT(Bodies(), ElementsAre("b-29", "c-1", "d-1", "e-1"));
}

TEST_F(GapsTest, SoDoesRetentionByCount) {
  Change({.messages = 10});

  EXPECT_THAT(Bodies(), ElementsAre("b-29", "c-1", "d-1", "e-1"));
}

TEST_F(ShardCleaningTest, AReplacedMessageStaysWhileAConsumerHasIt) {
  Start();
  Send("a-1", {"k"});
  const auto received = world.Receive("t", "g");
  Send("a-2", {"k"});
  Run(5);
  EXPECT_THAT(Bodies(), ElementsAre("a-1", "a-2"));
  ASSERT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
  Run(5);
  EXPECT_THAT(Bodies(), ElementsAre("a-2"));
}

TEST_F(ShardCleaningTest, AReplacedMessageStaysForGroupsThatTheTopicWaitsFor) {
  Start({.unconsumed = absl::Hours(1), .latest_of_key = true});
  Send("a-1", {"k"});
  ASSERT_EQ(world.Drain("t", "g").size(), 1u);
  Send("a-2", {"k"});
  Send("a-3", {"k"});
  Run(5);
  EXPECT_THAT(Bodies(), ElementsAre("a-2", "a-3"));
}

// Method: the next leader gets progress from a time when the removed message was still out.
TEST_F(ShardCleaningTest, MessagesBehindARemovedOneOfTheirGroupOutliveOlderProgress) {
  Start();
  Send("a-1", {"k"});
  Send("a-2", {"k"});
  const auto received = world.Receive("t", "g", {.auto_renew = true});
  ASSERT_EQ(received->size(), 1u);
  Run(1);
  const auto older = world.progress.kept;
  ASSERT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
  Run(5);
  world.Kill();
  world.progress.kept = older;
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a-2"));
}

TEST_F(ShardCleaningTest, ACarriedMessageKeepsItsPlaceItsHandleAndItsKeys) {
  Start({});
  Send("a-1", {"k"});
  Send("a-2", {"l"});
  const Delivered before = PullAll(world, "t")->front();
  const auto received = world.Receive("t", "g", {.max_messages = 1, .invisible_duration = absl::Minutes(5)});
  Noise(10);
  Run(30);
  EXPECT_LE(LogBytes(world), kSegment);
  const Delivered after = PullAll(world, "t")->front();
  EXPECT_EQ(after.record.view(), before.record.view());
  EXPECT_EQ(after.position, before.position);
  EXPECT_EQ(Found("k"), 1u);
  EXPECT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a-2"));
}

TEST_F(ShardCleaningTest, ANewIndexKnowsWhereAQueueBeginsAlthoughItsCompactionWasInterrupted) {
  const auto lowest_offset = [&] {
    std::optional<absl::StatusOr<PullOutcome>> answer;
    world.shard->Pull({.topic = "t", .offset = 1, .only_looks = true},
                      [&](auto result) { answer = std::move(result); });
    return world.Await(answer)->min_offset;
  };
  Start();
  Send("a-1", {"k"});
  Send("a-2", {"l"});
  Noise(10);
  Run(30);
  ASSERT_GT(world.counts.carried_bytes, 0u);
  Send("a-3", {"k"});
  world.scheduler.RunUntil([&] { return world.counts.compacted > 0; }, absl::Seconds(5));
  ASSERT_TRUE(world.kv->Flush().ok());
  world.Kill();
  world.Start();
  Run(5);
  ASSERT_EQ(lowest_offset(), 1);

  world.Kill();
  world.kv = std::make_unique<index::MemKv>();
  world.Start();
  EXPECT_EQ(lowest_offset(), 1);
  EXPECT_THAT(Bodies(), ElementsAre("a-2", "a-3"));
}

TEST_F(ShardCleaningTest, SegmentsThatAreMostlyAliveAreNotCopiedEvenBeyondTheBrokersLimits) {
  world.options.retention_time = absl::Minutes(1);
  world.options.retention_bytes = 2 * kSegment;
  Start();
  for (int i = 0; i < 60; ++i) Send("a-" + std::string(8 << 10, 'x'), {absl::StrCat(i)});
  Run(200);
  EXPECT_EQ(Bodies().size(), 60u);
  EXPECT_EQ(world.counts.carried_bytes, 0u);
}

TEST_F(ShardCleaningTest, TheLimitOfSizeTakesNoMessageWhileCleaningMakesRoom) {
  world.options.retention_bytes = 4 * kSegment;
  Start({});
  for (int i = 0; i < 20; ++i) {
    Send(absl::StrCat("a-", i), {});
    Noise(1);
    Run(4);
    EXPECT_LE(LogBytes(world), 5 * kSegment);
  }
  EXPECT_EQ(Bodies().size(), 20u);
}

TEST_F(ShardCleaningTest, ASegmentStaysWhileOneOfItsMessagesCannotBeRead) {
  world.options.log.cache_bytes = 1;
  Start({});
  Send("a-precious", {});
  Noise(4);
  const std::string path = world.options.log.dir + "/segments/00000000000000000000.seg";
  const size_t at = world.files.Contents(path).rfind("a-precious");
  world.files.FlipBit(path, at, 0);
  Run(40);
  EXPECT_EQ(world.Status().log.begin.value, 0);
  world.files.FlipBit(path, at, 0);
  Run(10);
  EXPECT_GT(world.Status().log.begin.value, 0);
  EXPECT_THAT(Bodies(), ElementsAre("a-precious"));
}

}  // namespace
}  // namespace fulmar::broker
