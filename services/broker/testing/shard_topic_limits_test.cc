// Topics that keep what they say themselves, and no more than they may hold: whole shards on simulated time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::Overflow;
using testing::ElementsAre;
using testing::HasSubstr;

class ShardTopicLimitsTest : public testing::Test {
 protected:
  ShardTopicLimitsTest() : world(sim::TestSeed()) {
    world.options.retention_check_interval = absl::Seconds(10);
    world.options.log.segment_bytes = 64 << 10;
  }
  void SetTopic(index::Retention retention, index::Capacity capacity = {}, int32_t queues = 2) {
    index::TopicDefinition topic = {.name = "t", .topic_id = 7, .version = 1, .queues = queues};
    topic.retention = retention;
    topic.capacity = capacity;
    if (world.shard == nullptr) {
      world.definitions.topics["t"] = topic;
      return world.Start();
    }
    world.definitions.UpdateTopic(topic, [](const absl::StatusOr<index::TopicDefinition>&) {});
    RunFor(absl::Milliseconds(100));
  }
  void RunFor(absl::Duration time) { world.scheduler.RunFor(time); }
  void Send(int from, int to, const std::string& topic = "t") {
    for (int i = from; i < to; ++i) ASSERT_TRUE(world.Send(topic, {absl::StrCat(i)}).ok());
  }
  TopicState Topic() {
    std::optional<absl::StatusOr<TopicState>> answer;
    world.shard->DescribeTopic("t", [&](auto result) { answer = std::move(result); });
    return *world.Await(answer);
  }
  int64_t Kept() {
    int64_t kept = 0;
    for (const QueueState& queue : Topic().queues) kept += queue.next_offset - queue.min_offset;
    return kept;
  }
  std::map<std::string, std::string> Index() {
    std::map<std::string, std::string> contents =
        index::ComparableContents(*world.kv, world.options.index_block_offsets);
    std::erase_if(contents, ChangesAtEachStart);
    return contents;
  }
  common::LogCapture quiet;
  ShardWorld world;

  void ExpectTheSameIndexMadeAnew() {
    const auto before = Index();
    world.Kill();
    world.kv = std::make_unique<index::MemKv>();
    world.Start();
    RunFor(absl::Milliseconds(1));
    EXPECT_EQ(Index(), before);
  }
};

TEST_F(ShardTopicLimitsTest, OnlyTheNewestMessagesStayAndOtherTopicsKeepAll) {
  SetTopic({.messages = 5});
  Send(0, 20);
  Send(0, 20, "other");
  RunFor(absl::Seconds(11));
  EXPECT_EQ(Kept(), 5);
  EXPECT_THAT(world.Drain("t", "g"), testing::UnorderedElementsAre("15", "16", "17", "18", "19"));
  EXPECT_EQ(world.Drain("other", "g").size(), 20u);
}

TEST_F(ShardTopicLimitsTest, OldMessagesGoAndAGroupThatHadThemLeftCountsTheLoss) {
  SetTopic({.time = absl::Minutes(10)});
  Send(0, 4);
  ASSERT_TRUE(world.Receive("t", "g").ok());
  RunFor(absl::Minutes(6));
  Send(4, 6);
  RunFor(absl::Minutes(5));
  EXPECT_EQ(Kept(), 2);
  EXPECT_EQ(world.counts.lost, 4u);
  EXPECT_THAT(world.Drain("t", "g"), testing::UnorderedElementsAre("4", "5"));
}

TEST_F(ShardTopicLimitsTest, BytesAreThoseOfTheMessagesThatStay) {
  SetTopic({.bytes = 101'000});
  const std::string body(9'900, 'x');
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(world.Send("t", {absl::StrCat(i, body)}).ok());
  RunFor(absl::Seconds(11));
  EXPECT_EQ(Kept(), 10);
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(world.Send("t", {absl::StrCat(i, body)}).ok());
  RunFor(absl::Seconds(11));
  EXPECT_EQ(Kept(), 10);
}

TEST_F(ShardTopicLimitsTest, RemovedMessagesAreFoundNeitherByIdNorByOffset) {
  SetTopic({.messages = 1}, {}, 1);
  Send(0, 3);
  const auto find = [this](const std::string& id) {
    std::optional<absl::StatusOr<FindOutcome>> answer;
    FindCommand command;
    command.topic = "t";
    command.message_id = id;
    world.shard->FindMessages(command, [&](auto result) { answer = std::move(result); });
    return world.Await(answer)->messages.size();
  };
  EXPECT_EQ(find("id-0"), 1u);
  RunFor(absl::Seconds(11));
  EXPECT_EQ(find("id-0"), 0u);
  EXPECT_EQ(find("id-2"), 1u);
}

// The broker's own retention would have removed them, too.
TEST_F(ShardTopicLimitsTest, UnconsumedMessagesStayUntilTheirOwnAge) {
  world.options.retention_time = absl::Minutes(10);
  SetTopic({.messages = 1, .unconsumed = absl::Hours(2)});
  Send(0, 4);
  const auto received = world.Receive("t", "g", {.max_messages = 1});
  ASSERT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
  const std::string filler(8 << 10, 'x');
  for (int i = 0; i < 64; ++i) ASSERT_TRUE(world.Send("other", {absl::StrCat(i, filler)}).ok());
  RunFor(absl::Minutes(100));
  EXPECT_EQ(world.Drain("t", "g").size(), 3u);
  EXPECT_LT(world.Drain("other", "g").size(), 8u);  // those of the open segment
  RunFor(absl::Minutes(1));
  EXPECT_LE(Kept(), 1);
  EXPECT_GT(world.Status().log.begin.value, 0);

  Send(0, 4);
  RunFor(absl::Minutes(121));
  EXPECT_LE(Kept(), 1);
  EXPECT_GE(world.counts.lost, 3u);
}

TEST_F(ShardTopicLimitsTest, SegmentsWithoutMessagesGoBeforeTheBrokersTime) {
  SetTopic({.messages = 3});
  const std::string body(8 << 10, 'x');
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(world.Send("t", {absl::StrCat(i, body)}).ok());
  RunFor(absl::Minutes(6));
  const log::LogStats stats = world.Status().log;
  EXPECT_LE(stats.end.value - stats.begin.value, 3 * (64 << 10));
  EXPECT_EQ(world.Drain("t", "g").size(), 3u);
}

// Goal: the log alone says what is gone. Method: limits, other topics and the broker's retention at work, kills in
// between; then an index made anew is equal.
TEST_F(ShardTopicLimitsTest, ARebuiltIndexAgreesByteByByte) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  world.options.retention_time = absl::Minutes(2);
  SetTopic({.messages = 7}, {.messages = 20, .bytes = 0, .overflow = Overflow::kDropOldest}, 3);
  const std::string body(2 << 10, 'x');
  for (int round = 0; round < 30; ++round) {
    for (uint64_t i = world.random.Next() % 40; i > 0; --i) {
      ASSERT_TRUE(world.Send(world.random.Next() % 3 == 0 ? "other" : "t", {absl::StrCat(i, body)}).ok());
    }
    if (world.random.Next() % 2 == 0) world.Drain("t", "g");
    RunFor(absl::Milliseconds(world.random.Next() % 30'000));
    if (world.random.Next() % 3 != 0) continue;
    if (world.random.Next() % 2 == 0)
      world.Kill();
    else
      world.LosePower();
    world.Start();
  }
  RunFor(absl::Seconds(30));
  EXPECT_GT(world.Status().log.begin.value, 0);
  world.options.retention_check_interval = absl::Hours(100);
  ExpectTheSameIndexMadeAnew();
}

TEST_F(ShardTopicLimitsTest, MessageGroupsGoOnInOrderBehindWhatWasDropped) {
  world.definitions.topics["t"] = {.name = "t",
                                   .topic_id = 7,
                                   .version = 1,
                                   .type = index::TopicType::kFifo,
                                   .queues = 1,
                                   .capacity = {.messages = 6, .bytes = 0, .overflow = Overflow::kDropOldest}};
  world.Start();
  const auto send = [this](int from, int to) {
    for (int i = from; i < to; ++i) {
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      world.shard->Send(ShardWorld::MakeFifo("t", {absl::StrCat(i % 2 == 0 ? "a-" : "b-", i)}),
                        [&](auto result) { answer = std::move(result); });
      ASSERT_TRUE(world.Await(answer).ok());
    }
    RunFor(absl::Milliseconds(100));
  };
  send(0, 4);
  const auto held = world.Receive("t", "g", {.max_messages = 1});
  ASSERT_TRUE(held.ok());
  send(4, 12);
  EXPECT_EQ(Topic().queues.front().min_offset, 6);
  EXPECT_EQ(world.counts.dropped, 6u);
  EXPECT_EQ(world.counts.dropped_of_groups, 6u);
  std::vector<std::string> a, b;
  for (const std::string& body : world.Drain("t", "g")) (body[0] == 'a' ? a : b).push_back(body);
  EXPECT_THAT(a, ElementsAre("a-6", "a-8", "a-10"));
  EXPECT_THAT(b, ElementsAre("b-7", "b-9", "b-11"));
  ExpectTheSameIndexMadeAnew();
}

TEST_F(ShardTopicLimitsTest, AFullTopicRefusesAndSaysWhatToDo) {
  SetTopic({}, {.messages = 3, .bytes = 0, .overflow = Overflow::kReject});
  Send(0, 3);
  const auto refused = world.Send("t", {"x"});
  EXPECT_EQ(V2CodeOf(refused.status()), 42900);
  EXPECT_THAT(refused.status().message(),
              AllOf(HasSubstr("topic 't' is full"), HasSubstr("3 messages"), HasSubstr("--max-messages")));
  EXPECT_EQ(world.Drain("t", "g").size(), 3u);
  RunFor(absl::Milliseconds(10));
  EXPECT_TRUE(world.Send("t", {"x"}).ok());
  EXPECT_EQ(V2CodeOf(world.Send("t", {"1", "2", "3", "4"}).status()), 42900);
}

TEST_F(ShardTopicLimitsTest, BytesFillATopicToo) {
  SetTopic({}, {.messages = 0, .bytes = 51'000, .overflow = Overflow::kReject});
  const std::string body(9'900, 'x');
  int stored = 0;
  while (stored < 100 && world.Send("t", {absl::StrCat(stored, body)}).ok()) ++stored;
  EXPECT_EQ(stored, 5);
  world.Kill();
  world.Start();
  EXPECT_EQ(V2CodeOf(world.Send("t", {body}).status()), 42900);
  EXPECT_EQ(world.Drain("t", "g").size(), 5u);
  RunFor(absl::Milliseconds(10));
  EXPECT_TRUE(world.Send("t", {body}).ok());
}

TEST_F(ShardTopicLimitsTest, ASlowedSendIsStoredAsSoonAsThereIsRoom) {
  SetTopic({}, {.messages = 2, .bytes = 0, .overflow = Overflow::kSlowDown});
  Send(0, 2);
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> first, second;
  const auto send = [this](const std::string& body, auto& answer) {
    SendCommand command = ShardWorld::MakeSend("t", {body}, "");
    command.remaining = absl::Seconds(3);
    world.shard->Send(std::move(command), [&answer](auto result) { answer = std::move(result); });
  };
  send("2", first);
  send("3", second);
  RunFor(absl::Seconds(1));
  EXPECT_FALSE(first.has_value());
  const auto received = world.Receive("t", "g", {.max_messages = 1});
  ASSERT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
  RunFor(absl::Milliseconds(50));
  ASSERT_TRUE(first.has_value());
  EXPECT_TRUE(first->ok()) << first->status();
  EXPECT_FALSE(second.has_value());
  RunFor(absl::Seconds(2));
  ASSERT_TRUE(second.has_value());
  EXPECT_EQ(V2CodeOf(second->status()), 42900);
}

TEST_F(ShardTopicLimitsTest, WaitingSendsAreAnsweredWhenTheTopicGoesOrTheShardStops) {
  SetTopic({}, {.messages = 1, .bytes = 0, .overflow = Overflow::kSlowDown});
  Send(0, 1);
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> deleted, stopped;
  world.shard->Send(ShardWorld::MakeSend("t", {"x"}, ""), [&](auto result) { deleted = std::move(result); });
  RunFor(absl::Milliseconds(100));
  world.definitions.DeleteTopic("t", [](const absl::Status&) {});
  RunFor(absl::Seconds(1));
  ASSERT_TRUE(deleted.has_value());
  EXPECT_EQ(V2CodeOf(deleted->status()), 40402);

  world.definitions.topics["u"] = {.name = "u",
                                   .topic_id = 90,
                                   .version = 900,
                                   .capacity = {.messages = 1, .bytes = 0, .overflow = Overflow::kSlowDown}};
  Send(0, 1, "u");
  world.shard->Send(ShardWorld::MakeSend("u", {"x"}, ""), [&](auto result) { stopped = std::move(result); });
  RunFor(absl::Milliseconds(100));
  EXPECT_FALSE(stopped.has_value());
  world.Stop();
  ASSERT_TRUE(stopped.has_value());
  EXPECT_FALSE(stopped->ok());
}

}  // namespace
}  // namespace fulmar::broker
