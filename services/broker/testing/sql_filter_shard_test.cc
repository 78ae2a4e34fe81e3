// SQL filters through a whole shard: what does not match is done for the group, whether its body was in memory or on disk, and stays done.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/filter/sql_filter_testing.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

class SqlFilterShardTest : public testing::Test {
 protected:
  void SetUp() override { world.Start(); }

  void Send(const std::string& body, const std::vector<std::pair<std::string, std::string>>& properties, const std::string& tag = "") {
    SendCommand command = ShardWorld::MakeSend("t", {body}, tag);
    const std::string user = WireProperties(properties), id = absl::StrCat("id-", body);
    MessageView view{.type = 1, .tag_hash = TagHash(tag), .message_id = id, .tag = tag, .user = user, .body = body};
    command.messages[0].record = EncodeMessageRecord(view);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    world.shard->Send(std::move(command), [&](absl::StatusOr<std::vector<SendOutcome>> result) { answer = std::move(result); });
    ASSERT_TRUE(world.Await(answer).ok());
  }
  static ReceiveCommand Sql(const std::string& expression) {
    ReceiveCommand command;
    command.filter = Filter::Parse(FilterKind::kSql, expression).value();
    return command;
  }
  // Everything that matches and comes now, acknowledged.
  std::vector<std::string> TakeAll(const std::string& group, const std::string& expression) {
    std::vector<std::string> bodies;
    for (;;) {
      const auto received = world.Receive("t", group, Sql(expression));
      if (!received.ok()) return bodies;
      for (const Delivered& message : *received) {
        bodies.push_back(ShardWorld::Body(message));
        EXPECT_TRUE(world.Ack("t", group, message.receipt_handle).ok());
      }
    }
  }
  int64_t Lag(const std::string& group) {
    int64_t lag = 0;
    const GroupState state = world.Group(group).value();
    for (const auto& queue : state.queues) lag += queue.lag;
    return lag;
  }

  ::testing::ScopedTrace trace_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  ShardWorld world{sim::TestSeed()};
};

TEST_F(SqlFilterShardTest, WhatDoesNotMatchIsDoneForTheGroup) {
  Send("small", {{"amount", "5"}});
  Send("large", {{"amount", "500"}});
  Send("unknown", {{"amount", "many"}});
  Send("without", {});

  EXPECT_THAT(TakeAll("g", "amount > 100"), ElementsAre("large"));
  EXPECT_EQ(Lag("g"), 0);
  EXPECT_THAT(TakeAll("other", "amount IS NULL"), ElementsAre("without"));
}

TEST_F(SqlFilterShardTest, TagsAndPropertiesTogether) {
  Send("a", {{"vip", "true"}}, "gold");
  Send("b", {{"vip", "false"}}, "gold");
  Send("c", {{"vip", "true"}}, "silver");
  Send("d", {{"vip", "true"}});
  EXPECT_THAT(TakeAll("g", "TAGS IN ('gold', 'iron') AND vip = TRUE"), ElementsAre("a"));
  EXPECT_THAT(TakeAll("g2", "TAGS IS NULL OR NOT (TAGS = 'gold')"), UnorderedElementsAre("c", "d"));
}

// After a restart nothing is in memory: bodies come from the disk, and the test of the expression follows their reading.
TEST_F(SqlFilterShardTest, AfterARestartFilteredMessagesStayDoneAndColdOnesAreFiltered) {
  for (int i = 0; i < 100; ++i) Send(absl::StrCat("first ", i), {{"n", absl::StrCat(i)}});
  EXPECT_EQ(TakeAll("g", "n >= 50").size(), 50u);
  world.scheduler.RunFor(absl::Seconds(1));  // the progress is kept
  world.Kill();
  world.Start();

  EXPECT_EQ(Lag("g"), 0);
  EXPECT_THAT(TakeAll("g", "n >= 50"), IsEmpty());
  EXPECT_EQ(TakeAll("g", "n >= 0").size(), 50u) << "a wider filter gets only what was skipped";
  EXPECT_EQ(TakeAll("cold", "n < 10").size(), 10u);
  EXPECT_EQ(Lag("cold"), 0);
  Send("second", {{"n", "50"}});
  EXPECT_THAT(TakeAll("g", "n = 50"), ElementsAre("second"));
}

TEST_F(SqlFilterShardTest, AParkedReceiveWakesForWhatMatchesOnly) {
  Send("before", {{"n", "0"}});
  ReceiveCommand command = Sql("n = 1");
  command.wait = absl::Seconds(20);
  std::optional<absl::StatusOr<std::vector<Delivered>>> answer;
  world.shard->Receive(world.MakeReceive("t", "g", command), [&](absl::StatusOr<std::vector<Delivered>> result) { answer = std::move(result); });
  Send("not this", {{"n", "2"}});
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_FALSE(answer.has_value());
  Send("this", {{"n", "1"}});
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(answer.has_value() && answer->ok());
  EXPECT_EQ(ShardWorld::Body(answer->value().front()), "this");
}

TEST_F(SqlFilterShardTest, APullPassesOverWhatDoesNotMatch) {
  for (int i = 0; i < 300; ++i) Send(absl::StrCat(i), {{"n", absl::StrCat(i % 100)}});
  std::vector<std::string> bodies;
  for (int32_t queue = 0; queue < 8; ++queue) {
    for (int64_t at = 0;;) {
      PullCommand command{.client = {.client_id = "c"}, .topic = "t", .group = "g", .queue = queue, .offset = at, .filter = Sql("n = 7").filter};
      std::optional<absl::StatusOr<PullOutcome>> answer;
      world.shard->Pull(std::move(command), [&](absl::StatusOr<PullOutcome> result) { answer = std::move(result); });
      const auto outcome = world.Await(answer);
      if (!outcome.ok()) break;  // no such queue
      for (const Delivered& message : outcome->messages) bodies.push_back(ShardWorld::Body(message));
      if (outcome->next_offset == at) break;
      at = outcome->next_offset;
    }
  }
  EXPECT_THAT(bodies, UnorderedElementsAre("7", "107", "207"));
}

// A backlog that is only on the disk, in which one message in 500 has n = 7. Reads of the disk stand for the ways to a reader thread and back.
class ColdSqlFilterTest : public SqlFilterShardTest {
 protected:
  static constexpr int kMessages = 4000;

  void SetUp() override {}
  // `message_groups` 0: the messages have none.
  void Fill(index::TopicType type, int message_groups = 0) {
    index::TopicDefinition& topic = world.definitions.topics["t"];
    topic.name = "t";
    topic.topic_id = topic.version = 900;
    topic.type = type;
    topic.queues = 2;
    world.Start();
    for (int first = 0; first < kMessages; first += 100) {
      SendCommand command = ShardWorld::MakeSend("t", std::vector<std::string>(100, "x"), "");
      command.type = static_cast<uint8_t>(type);
      for (int i = 0; i < 100; ++i) {
        const std::string body = absl::StrCat(first + i), user = WireProperties({{"n", absl::StrCat((first + i) % 500)}});
        MessageView view{.type = command.type, .message_id = body, .user = user, .body = body};
        if (message_groups > 0) view.group_hash = MessageGroupHash(absl::StrCat(first / 100 % message_groups));
        command.messages[i].group_hash = view.group_hash;
        command.messages[i].record = EncodeMessageRecord(view);
      }
      ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(std::move(command), done); }).ok());
    }
    world.Stop();
    world.options.log.cache_bytes = 1 << 10;
    world.Start();
    reads_before_ = world.files.Count(sim::FileOp::kRead);
  }
  std::vector<std::string> TakeSingly(ReceiveCommand command) {
    command.max_messages = 1;
    std::vector<std::string> bodies;
    for (auto received = world.Receive("t", "g", command); received.ok(); received = world.Receive("t", "g", command)) {
      EXPECT_EQ(received->size(), 1U);
      bodies.push_back(ShardWorld::Body(received->front()));
      EXPECT_TRUE(world.Ack("t", "g", received->front().receipt_handle).ok());
    }
    return bodies;
  }
  void ExpectReadsInRuns() const {
    const int64_t reads = world.files.Count(sim::FileOp::kRead) - reads_before_;
    EXPECT_GT(reads, 0);
    EXPECT_LT(reads, kMessages / 16);
  }
  static auto AllMatches() { return UnorderedElementsAre("7", "507", "1007", "1507", "2007", "2507", "3007", "3507"); }

  int64_t reads_before_ = 0;
};

TEST_F(ColdSqlFilterTest, AReceiveOfOneMessagePassesTheOthersInRuns) {
  Fill(index::TopicType::kNormal);

  EXPECT_THAT(TakeSingly(Sql("n = 7")), AllMatches());

  ExpectReadsInRuns();
  EXPECT_EQ(Lag("g"), 0);
  EXPECT_EQ(world.counts.filtered, kMessages - 8U);
  EXPECT_EQ(world.counts.redelivered, 0U);
}

TEST_F(ColdSqlFilterTest, APushConsumerPassesOneMessageGroupInRunsAndInOrder) {
  Fill(index::TopicType::kFifo, 1);
  ReceiveCommand command = Sql("n = 7");
  command.auto_renew = true;

  EXPECT_THAT(TakeSingly(command), ElementsAre("7", "507", "1007", "1507", "2007", "2507", "3007", "3507"));

  ExpectReadsInRuns();
  EXPECT_EQ(Lag("g"), 0);
}

TEST_F(ColdSqlFilterTest, SeveralMessageGroupsArePassedInRuns) {
  Fill(index::TopicType::kFifo, 7);

  EXPECT_THAT(TakeSingly(Sql("n = 7")), AllMatches());

  ExpectReadsInRuns();
  EXPECT_EQ(Lag("g"), 0);
}

TEST_F(ColdSqlFilterTest, ReceivesThatWaitTogetherGetEachMatchOnce) {
  Fill(index::TopicType::kNormal);
  ReceiveCommand command = Sql("n = 7");
  command.max_messages = 1;
  command.wait = absl::Seconds(5);
  std::vector<std::string> bodies;

  for (int i = 0; i < 12; ++i) {
    world.shard->Receive(world.MakeReceive("t", "g", command), [&](const absl::StatusOr<std::vector<Delivered>>& received) {
      for (const Delivered& message : received.value_or(std::vector<Delivered>())) bodies.push_back(ShardWorld::Body(message));
    });
  }
  world.scheduler.RunFor(absl::Seconds(6));

  EXPECT_THAT(bodies, AllMatches());
  EXPECT_EQ(world.counts.filtered, kMessages - 8U);
}

TEST_F(ColdSqlFilterTest, APullOfOneMessagePassesTheOthersInRunsAndSkipsNoMatch) {
  Fill(index::TopicType::kNormal);
  std::vector<std::string> bodies;

  for (int32_t queue = 0; queue < 2; ++queue) {
    PullCommand command{.client = {.client_id = "c"}, .topic = "t", .group = "g", .queue = queue, .filter = Sql("n = 7 OR n = 9").filter};
    command.max_messages = 1;
    for (bool goes_on = true; goes_on;) {
      const PullOutcome outcome = world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(command, done); }).value();
      ASSERT_LE(outcome.messages.size(), 1U);
      for (const Delivered& message : outcome.messages) bodies.push_back(ShardWorld::Body(message));
      goes_on = std::exchange(command.offset, outcome.next_offset) != outcome.next_offset;
    }
  }

  EXPECT_EQ(bodies.size(), 16U);
  ExpectReadsInRuns();
}

}  // namespace
}  // namespace fulmar::broker
