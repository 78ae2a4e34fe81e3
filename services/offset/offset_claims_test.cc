// Clusters whose operators made a mistake: two logs of one name, and an offset service that returns with older data, or
// with none.
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/index/notes/lineage.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using index::ShardLog;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class OffsetClaimsTest : public ::testing::Test {
 protected:
  OffsetClaimsTest()
      : trace_(__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())), node_(sim::TestSeed()) {
    FULMAR_CHECK(node_.Start().ok());
  }

  absl::StatusOr<OffsetNode::Progress> Claim(const ShardLog& shard, int64_t term) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<OffsetNode::Progress>>();
    node_.core().Claim(shard, Term{term}, OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  absl::Status Write(const ShardLog& shard, int64_t term, int64_t cursor) {
    auto answer = OffsetNode::NewAnswer<absl::Status>();
    node_.core().Write(shard, Term{term}, {At(cursor)}, OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  absl::StatusOr<index::StoreMark> Renew(const ShardLog& shard, int64_t term, index::StoreMark seen) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<index::StoreMark>>();
    node_.core().Renew(shard, Term{term}, seen, OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  absl::StatusOr<OffsetNode::Progress> ReadGroup(const ShardLog& shard, int64_t term) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<OffsetNode::Progress>>();
    node_.core().ReadGroup(shard, Term{term}, "g", OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  absl::Status Remind(index::Definitions known) {
    auto answer = OffsetNode::NewAnswer<absl::Status>();
    node_.core().Remind(std::move(known), OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  index::QueueProgress At(int64_t cursor) const {
    return {.group = "g", .topic_id = topic_, .cursor = cursor, .sequence = static_cast<uint64_t>(cursor)};
  }
  void MakeTopicAndGroup() {
    topic_ = node_.EnsureTopic("t").value().topic_id;
    ASSERT_TRUE(node_.EnsureGroup("g").ok());
  }
  void Wait(absl::Duration time) { node_.scheduler().RunFor(time); }

  // The service waits for the report of an unknown shard unless that is empty.
  static ShardLog NewLog(uint64_t identity, const std::string& address) {
    ShardLog log("s", identity, address);
    log.is_empty = true;
    return log;
  }

  testing::ScopedTrace trace_;
  OffsetNode node_;
  uint32_t topic_ = 0;
  const ShardLog first_ = NewLog(0xaaaa, "10.0.0.1:8081"), second_ = NewLog(0xbbbb, "10.0.0.2:8081");
};

// Goal: forgetting --broker.shard must not move the positions of the groups on the first broker.
TEST_F(OffsetClaimsTest, ASecondLogOfTheSameNameIsRefusedWithBothAddressesAndHasItsOwnProgressLater) {
  ASSERT_TRUE(Claim(first_, 1).ok());
  MakeTopicAndGroup();
  ASSERT_TRUE(Write(first_, 1, 5).ok());

  for (const int64_t term : {1, 9}) {
    const absl::Status refused = Claim(second_, term).status();
    EXPECT_EQ(refused.code(), absl::StatusCode::kFailedPrecondition);
    EXPECT_THAT(refused.message(),
                AllOf(HasSubstr("10.0.0.1:8081"), HasSubstr("10.0.0.2:8081"), HasSubstr("--broker.shard")));
  }
  Wait(absl::Seconds(31));
  EXPECT_THAT(Claim(second_, 1).value(), IsEmpty()) << "the other one is gone";
  ASSERT_TRUE(Write(second_, 1, 70).ok());
  EXPECT_THAT(std::string(Write(first_, 1, 6).message()), HasSubstr("10.0.0.2:8081"))
      << "it comes back, and hears who has the name";

  Wait(absl::Seconds(31));
  EXPECT_THAT(Claim(first_, 2).value(), ElementsAre(At(5)));
  Wait(absl::Seconds(31));
  EXPECT_THAT(Claim(second_, 2).value(), ElementsAre(At(70)));
  EXPECT_THAT(node_.EnsureTopic("u").value().shards, ElementsAre("s")) << "there is one shard";
}

TEST_F(OffsetClaimsTest, WhichLogHasWhatProgressSurvivesRestartsAndRebuildsOfTheIndex) {
  ASSERT_TRUE(Claim(first_, 1).ok());
  MakeTopicAndGroup();
  ASSERT_TRUE(Write(first_, 1, 5).ok());
  Wait(absl::Seconds(31));
  ASSERT_TRUE(Claim(second_, 1).ok());
  ASSERT_TRUE(Write(second_, 1, 70).ok());

  node_.LosePower();
  node_.ForgetIndex();
  ASSERT_TRUE(node_.Start().ok());
  EXPECT_THAT(Claim(second_, 2).value(), ElementsAre(At(70)));
  const ShardLog third{"s", 0xcccc, "10.0.0.3:8081"};
  EXPECT_FALSE(Claim(third, 1).ok());
  Wait(absl::Seconds(31));
  EXPECT_THAT(Claim(first_, 2).value(), ElementsAre(At(5)));
}

// A broker whose folder is empty, or another one by mistake, listens where the old one did.
TEST_F(OffsetClaimsTest, ALogWhoseProcessWasStartedWithOtherDataServesAtOnce) {
  ASSERT_TRUE(Claim(first_, 3).ok());
  MakeTopicAndGroup();
  ASSERT_TRUE(Write(first_, 3, 5).ok());
  const ShardLog empty{"s", 0xbbbb, first_.address};

  EXPECT_THAT(Claim(empty, 1).value(), IsEmpty());
  EXPECT_TRUE(Write(empty, 1, 1).ok());
  EXPECT_THAT(Claim(first_, 4).value(), ElementsAre(At(5))) << "the mistake was corrected";
}

// A snapshot of the broker's volume: the same log, which has had a higher term.
TEST_F(OffsetClaimsTest, ALogThatWasSetBackServesAtOnceAndOneThatLostItsLeadDoesNot) {
  ASSERT_TRUE(Claim(first_, 7).ok());
  MakeTopicAndGroup();
  ASSERT_TRUE(Write(first_, 7, 5).ok());
  const ShardLog other_replica{"s", first_.log, "10.0.0.9:8081"};

  const absl::Status refused = Claim(other_replica, 6).status();
  EXPECT_EQ(refused.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(refused.message(), AllOf(HasSubstr("term 7"), HasSubstr("10.0.0.1:8081")));
  EXPECT_THAT(Claim(first_, 4).value(), ElementsAre(At(5)));
  EXPECT_TRUE(Write(first_, 4, 6).ok());
  EXPECT_THAT(Claim(other_replica, 8).value(), ElementsAre(At(6)));
  EXPECT_FALSE(Write(first_, 4, 7).ok());
}

// Goal: one wrong claim does not shut the shard's own leader out.
TEST_F(OffsetClaimsTest, ATermThatNoLogCanHaveComeToIsRefusedAndChangesNothing) {
  ASSERT_TRUE(Claim(first_, 7).ok());
  MakeTopicAndGroup();

  const absl::Status refused = Claim({"s", first_.log, ""}, (int64_t{1} << 62) - 1).status();

  EXPECT_THAT(std::string(refused.message()), AllOf(HasSubstr("term 7"), HasSubstr("4611686018427387903")));
  EXPECT_TRUE(Write(first_, 7, 5).ok());
  EXPECT_THAT(Claim(first_, 1000).value(), ElementsAre(At(5)));
}

TEST_F(OffsetClaimsTest, ACopyOfALogInTheSameTermIsRefusedWithBothAddresses) {
  ASSERT_TRUE(Claim(first_, 2).ok());
  const ShardLog copy{"s", first_.log, "10.0.0.7:8081"};

  EXPECT_THAT(std::string(Claim(copy, 2).status().message()),
              AllOf(HasSubstr("10.0.0.1:8081"), HasSubstr("10.0.0.7:8081")));
  EXPECT_TRUE(Claim(first_, 2).ok()) << "the same leader may ask again";
}

// --- An offset service that returns with older data: here a second one, which never knew.

TEST_F(OffsetClaimsTest, TopicIdsAreNotGivenTwiceByServicesThatDoNotKnowOfEachOther) {
  std::set<uint32_t> ids;
  uint64_t newest = 0;
  for (uint64_t life = 0; life < 3; ++life) {
    OffsetNode node(sim::TestSeed() + life);
    ASSERT_TRUE(node.Start().ok());
    ASSERT_TRUE(node.Claim("s", 1).ok());
    node.scheduler().RunFor(absl::Minutes(static_cast<int64_t>(life)));
    for (int i = 0; i < 300; ++i) {
      const index::TopicDefinition topic = node.EnsureTopic(absl::StrCat("t", i)).value();
      EXPECT_TRUE(ids.insert(topic.topic_id).second) << topic.topic_id;
      EXPECT_GE(topic.topic_id, 1u << 20) << "earlier versions counted from 1";
      EXPECT_TRUE(i > 0 || topic.version > newest) << "brokers pass over older versions";
      newest = std::max(newest, topic.version);
    }
  }
}

TEST_F(OffsetClaimsTest, WhoeverClaimedOfAServiceThatHasForgottenItClaimsAgain) {
  EXPECT_EQ(Write(first_, 2, 1).code(), absl::StatusCode::kAborted) << "claimed by nobody";
  ASSERT_TRUE(Claim(first_, 1).ok());
  EXPECT_EQ(Renew(first_, 2, {}).status().code(), absl::StatusCode::kAborted) << "claimed by a lower term";
  ASSERT_TRUE(Claim(first_, 2).ok());

  const index::StoreMark mark = Renew(first_, 2, {}).value();
  EXPECT_EQ(Renew(first_, 2, {.leadership = 1, .position = mark.position + 1}).status().code(),
            absl::StatusCode::kAborted)
      << "its claim is there, but an earlier leader had come further than this one when it began";
  node_.LosePower();
  ASSERT_TRUE(node_.Start().ok());
  EXPECT_TRUE(Renew(first_, 2, mark).ok()) << "nothing was lost";
}

TEST_F(OffsetClaimsTest, WhatShardsHaveAndTheServiceHasLostComesBackUnlessItWasDeleted) {
  ASSERT_TRUE(Claim(first_, 1).ok());
  const index::TopicDefinition deleted = node_.EnsureTopic("deleted").value();
  ASSERT_TRUE(node_.DeleteTopic("deleted").ok());
  index::GroupDefinition group = node_.EnsureGroup("g").value();
  group.suspended = true;
  ++group.version;  // it was changed after the copy was made
  const index::TopicDefinition lost{
      .name = "lost", .topic_id = 77, .version = 5, .queues = 3, .shards = {"s"}, .created = absl::FromUnixSeconds(9)};

  EXPECT_TRUE(Remind({.topics = {deleted, lost}, .groups = {group, {.name = "h", .version = 6}}}).ok());

  EXPECT_EQ(node_.GetTopic("lost").value(), lost) << "with its version, so that a newer one can still replace it";
  EXPECT_FALSE(node_.GetTopic("deleted").ok());
  EXPECT_TRUE(node_.EnsureGroup("g").value().suspended);
  const uint64_t version = node_.EnsureGroup("h").value().version;
  EXPECT_TRUE(Remind({.topics = {lost}, .groups = {group, {.name = "h", .version = 6}}}).ok())
      << "another shard says the same";
  EXPECT_EQ(node_.EnsureGroup("h").value().version, version);
}

TEST_F(OffsetClaimsTest, OfTwoTopicsWithOneNameTheEarlierOneIsSetAside) {
  ASSERT_TRUE(Claim(first_, 1).ok());
  const index::TopicDefinition earlier = node_.EnsureTopic("t").value();
  index::TopicDefinition later = earlier;
  later.topic_id = 3;
  ++later.version;

  EXPECT_TRUE(Remind({.topics = {later}, .groups = {}}).ok());
  EXPECT_TRUE(Remind({.topics = {earlier}, .groups = {}}).ok());

  EXPECT_EQ(node_.GetTopic("t").value(), later);
  auto answer = OffsetNode::NewAnswer<absl::StatusOr<std::vector<index::DeletedRow>>>();
  node_.core().ListDeleted(OffsetNode::Into(answer));
  const std::vector<index::DeletedRow> rows = node_.Wait(answer).value();
  ASSERT_EQ(rows.size(), 1U);
  EXPECT_EQ(rows[0].what.id, earlier.topic_id);
  EXPECT_EQ(rows[0].until, absl::InfiniteFuture());
}

TEST_F(OffsetClaimsTest, OneGroupIsReadWithTheLineageAndWithoutTheOthers) {
  ASSERT_TRUE(node_.Claim("s", 1).ok());
  MakeTopicAndGroup();
  ASSERT_TRUE(node_.EnsureGroup("g2").ok());
  index::QueueProgress other = At(9), lineage = index::EmptyLineage();
  other.group = "g2";
  index::AddLeader(1, LogPosition{100}, lineage);
  ASSERT_TRUE(node_.Write("s", 1, {At(5), other, lineage}).ok());

  EXPECT_THAT(ReadGroup("s", 1).value(), ElementsAre(At(5), lineage));
}

TEST_F(OffsetClaimsTest, OnlyTheShardWhoseClaimIsStoredReadsAGroup) {
  const ShardLog shard("s", 1, "here:1");
  ASSERT_TRUE(Claim(shard, 2).ok());

  EXPECT_TRUE(ReadGroup(shard, 2).ok());
  for (const int64_t term : {0, 1, 3}) EXPECT_TRUE(absl::IsAborted(ReadGroup(shard, term).status())) << term;
  EXPECT_TRUE(absl::IsAborted(ReadGroup(ShardLog("s", 1, "copy:1"), 2).status()));
  EXPECT_TRUE(absl::IsAborted(ReadGroup(ShardLog("s", 2, "here:1"), 2).status()));
  node_.core().Claim(shard, Term{3}, [](const auto&) {});
  EXPECT_TRUE(absl::IsAborted(ReadGroup(shard, 3).status()));  // writes of term 2 may still be on their way
}

TEST_F(OffsetClaimsTest, AGroupWithVeryMuchProgressIsNotReadByItself) {
  ASSERT_TRUE(node_.Claim("s", 1).ok());
  MakeTopicAndGroup();
  OffsetNode::Progress entries(1025, At(1));
  for (size_t i = 0; i < entries.size(); ++i) entries[i].instance = absl::StrCat("client-", i);
  ASSERT_TRUE(node_.Write("s", 1, entries).ok());

  EXPECT_TRUE(absl::IsOutOfRange(ReadGroup("s", 1).status()));
}

}  // namespace
}  // namespace fulmar::offset
