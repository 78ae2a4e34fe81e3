// Topics that leave shards: what the offset service makes of it.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using index::ClosedShard;
using index::TopicDefinition;
using index::TopicType;
using What = index::HolderReport::What;
using Shards = std::vector<std::string>;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class OffsetMovesTest : public ::testing::Test {
 protected:
  OffsetMovesTest() : node_(sim::TestSeed()) {
    FULMAR_CHECK(node_.Start().ok());
    for (const char* shard : {"a", "b"}) FULMAR_CHECK(node_.Claim(shard, 1).ok());
  }
  TopicDefinition MoveTo(TopicDefinition topic, Shards shards) {
    topic.shards = std::move(shards);
    return node_.UpdateTopic(topic).value();
  }
  TopicDefinition Fifo(const std::string& shard) { return node_.Ensure({.name = "ordered", .type = TopicType::kFifo, .queues = 2, .shards = {shard}}).value(); }
  absl::Status Write(const std::string& shard, uint32_t topic, int32_t queue, int64_t cursor, std::vector<int64_t> open = {}) {
    return node_.Write(shard, 1, {{.group = "g", .topic_id = topic, .queue = queue, .cursor = cursor, .ordered = true, .open = std::move(open), .sequence = ++sequence_}});
  }

  OffsetNode node_;
  uint64_t sequence_ = 0;
};

TEST_F(OffsetMovesTest, ATopicWithOneShardDoesNotBeginOnASilentOne) {
  node_.scheduler().RunFor(absl::Seconds(6));
  ASSERT_TRUE(node_.Claim("b", 2).ok());

  for (int i = 0; i < 20; ++i) EXPECT_EQ(node_.EnsureTopic(absl::StrCat("t", i), 2, TopicType::kFifo).value().shards, Shards{"b"});
}

TEST_F(OffsetMovesTest, AShardThatIsNotNamedAnyMoreIsClosedAndLeavesWhenItSaysSo) {
  const TopicDefinition topic = node_.EnsureTopic("t").value();
  EXPECT_EQ(topic.shards, (Shards{"a", "b"}));

  const TopicDefinition moved = MoveTo(topic, {"b"});
  EXPECT_THAT(moved.closed, ElementsAre(ClosedShard{"a", {}}));
  const TopicDefinition closed = node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kClosed, .ends = {3, 4}}).value();
  EXPECT_THAT(closed.closed, ElementsAre(ClosedShard{"a", {3, 4}}));
  EXPECT_EQ(node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kClosed, .ends = {9, 9}}).value(), closed) << "said once";
  EXPECT_THAT(node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kLeaves, .ends = {}}).value().closed, IsEmpty());

  EXPECT_EQ(node_.Report({.shard = "a", .topic_id = 99, .what = What::kLeaves, .ends = {}}).status().code(), absl::StatusCode::kNotFound);
}

TEST_F(OffsetMovesTest, WhatWasConsumedStaysForNewGroupsUnlessTheShardIsDrained) {
  const TopicDefinition topic = MoveTo(node_.EnsureTopic("t").value(), {"b"});
  ASSERT_TRUE(node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kClosed, .ends = {3, 4}}).ok());
  EXPECT_THAT(node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kConsumed, .ends = {}}).value().closed, ElementsAre(ClosedShard{"a", {3, 4}}));
  ASSERT_TRUE(node_.Drain("a").ok());
  EXPECT_THAT(node_.Report({.shard = "a", .topic_id = topic.topic_id, .what = What::kConsumed, .ends = {}}).value().closed, IsEmpty());
}

TEST_F(OffsetMovesTest, ATopicWithoutMessageGroupsMayComeBackAtOnceOneWithThemWhenItWasConsumedThere) {
  const TopicDefinition plain = MoveTo(node_.EnsureTopic("t").value(), {"b"});
  EXPECT_THAT(MoveTo(plain, {"a", "b"}).closed, IsEmpty());

  const TopicDefinition ordered = MoveTo(Fifo("a"), {"b"});
  TopicDefinition back = ordered;
  back.shards = {"a"};
  EXPECT_THAT(node_.UpdateTopic(back).status().message(), HasSubstr("just left"));
  ASSERT_TRUE(node_.Report({.shard = "a", .topic_id = ordered.topic_id, .what = What::kClosed, .ends = {3, 0}}).ok());
  ASSERT_TRUE(node_.EnsureGroup("g").ok());
  ASSERT_TRUE(Write("a", ordered.topic_id, 0, 2).ok());
  EXPECT_THAT(node_.UpdateTopic(back).status().message(), HasSubstr("just left"));
  ASSERT_TRUE(Write("a", ordered.topic_id, 0, 3).ok());
  EXPECT_THAT(node_.UpdateTopic(back).value().closed, ElementsAre(Field(&ClosedShard::shard, "b")));
}

// Goal: the new shard may deliver to a group only what comes after everything on the old one, in every queue that had something.
TEST_F(OffsetMovesTest, AGroupHasCaughtUpWhenItIsDoneWithAllThatTheOldShardTook) {
  const uint32_t topic = Fifo("a").topic_id;
  ASSERT_TRUE(node_.EnsureGroup("g").ok());
  const auto caught_up = [&](const char* shard) { return node_.HasCaughtUp(shard, topic, "g").value(); };
  MoveTo(node_.GetTopic("ordered").value(), {"b"});
  EXPECT_FALSE(caught_up("b")) << "a still takes messages";
  ASSERT_TRUE(node_.Report({.shard = "a", .topic_id = topic, .what = What::kClosed, .ends = {5, 0}}).ok());
  EXPECT_FALSE(caught_up("b")) << "the group was never there";
  EXPECT_TRUE(caught_up("a")) << "nobody was before it";

  ASSERT_TRUE(Write("a", topic, 0, 4).ok());
  EXPECT_FALSE(caught_up("b"));
  ASSERT_TRUE(Write("a", topic, 0, 5, {2}).ok());
  EXPECT_FALSE(caught_up("b")) << "a message group is open";
  ASSERT_TRUE(Write("a", topic, 0, 5).ok());
  EXPECT_TRUE(caught_up("b"));

  ASSERT_TRUE(node_.Claim("c", 1).ok());
  MoveTo(node_.GetTopic("ordered").value(), {"c"});
  ASSERT_TRUE(node_.Report({.shard = "b", .topic_id = topic, .what = What::kClosed, .ends = {0, 1}}).ok());
  EXPECT_TRUE(caught_up("b")) << "only those before it count";
  EXPECT_FALSE(caught_up("c"));
  ASSERT_TRUE(Write("b", topic, 1, 1).ok());
  EXPECT_TRUE(caught_up("c"));
}

// Goal: after a drain no topic begins on the shard, and none takes messages there, whatever was being made at that moment; also after a restart
// without the index, and when the shard has another leader.
TEST_F(OffsetMovesTest, ADrainedShardIsLeftByAllTopicsAndGetsNoNewOnes) {
  for (int i = 0; i < 600; ++i) ASSERT_TRUE(node_.EnsureTopic(absl::StrCat("t", i)).ok());
  Fifo("a");
  auto made_meanwhile = OffsetNode::NewAnswer<absl::StatusOr<TopicDefinition>>();
  node_.core().EnsureTopic({.name = "meanwhile"}, OffsetNode::Into(made_meanwhile));

  ASSERT_TRUE(node_.Drain("a").ok());

  ASSERT_TRUE(node_.Wait(made_meanwhile).ok());
  for (int i = 0; i < 600; ++i) {
    const TopicDefinition topic = node_.GetTopic(absl::StrCat("t", i)).value();
    ASSERT_EQ(topic.shards, Shards{"b"}) << topic.name;
    ASSERT_THAT(topic.closed, ElementsAre(ClosedShard{"a", {}}));
  }
  for (const char* name : {"ordered", "meanwhile"}) EXPECT_EQ(node_.GetTopic(name).value().shards, Shards{"b"}) << name;
  ASSERT_TRUE(node_.Claim("a", 2).ok());
  node_.LosePower();
  node_.ForgetIndex();
  ASSERT_TRUE(node_.Start().ok());
  EXPECT_EQ(node_.EnsureTopic("new").value().shards, Shards{"b"});
  TopicDefinition wanted = node_.GetTopic("new").value();
  wanted.shards = {"a", "b"};
  EXPECT_THAT(node_.UpdateTopic(wanted).status().message(), HasSubstr("being drained"));
  EXPECT_TRUE(node_.Drain("a").ok()) << "again";
  EXPECT_EQ(node_.Drain("b").code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(node_.Drain("z").code(), absl::StatusCode::kNotFound);

  ASSERT_TRUE(node_.Drain("a", false).ok());
  EXPECT_EQ(node_.EnsureTopic("newer").value().shards, (Shards{"a", "b"}));
}

TEST_F(OffsetMovesTest, DeadLettersMayLieWhereTheyBecameSuchAlsoOnADrainedShard) {
  const TopicDefinition letters = node_.Ensure({.name = "%DLQ%g", .shards = {"b"}}).value();
  ASSERT_TRUE(node_.Drain("a").ok());
  const TopicDefinition joined = node_.Report({.shard = "a", .topic_id = letters.topic_id, .what = What::kHolds, .ends = {}}).value();
  EXPECT_EQ(joined.shards, Shards{"b"});
  EXPECT_THAT(joined.closed, ElementsAre(ClosedShard{"a", {}}));
  ASSERT_TRUE(node_.Claim("c", 1).ok());
  EXPECT_EQ(node_.Report({.shard = "c", .topic_id = letters.topic_id, .what = What::kHolds, .ends = {}}).value().shards, (Shards{"b", "c"}));
}

}  // namespace
}  // namespace fulmar::offset
