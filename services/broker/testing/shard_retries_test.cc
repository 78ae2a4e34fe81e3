// Failed messages of a group that has members of both kinds: those that pull and hand back, and those that receive.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/delivery/retry_finder.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;
using testing::SizeIs;

class ShardRetriesTest : public testing::Test {
 protected:
  ShardRetriesTest() {
    world.definitions.groups["g"] = {
        .name = "g", .version = 50, .retry = {.max_attempts = 3, .delays = {absl::Seconds(10)}}};
    world.definitions.topics["t"] = {
        .name = "t", .topic_id = 51, .version = 51, .type = index::TopicType::kMixed, .queues = 1};
    world.definitions.topics["u"] = {.name = "u", .topic_id = 52, .version = 52, .queues = 1};
  }

  void MoveTo(const std::string& topic, int64_t offset) {
    EXPECT_TRUE(
        world.Do([&](auto done) { world.shard->UpdateOffset({.client_id = "a"}, topic, "g", 0, offset, done); }).ok());
  }
  absl::Status HandBack(const std::string& topic, LogPosition position, int32_t level = 0) {
    const FailedMessage failed{
        .client = {.client_id = "a"}, .group = "g", .topic = topic, .position = position, .delay_level = level};
    return world.Do([&](auto done) { world.shard->SendBack(failed, done); });
  }
  // A classic member fails with these new messages, and goes on behind them. Returns where the last one lies.
  LogPosition Fail(const SendCommand& send, int32_t level = 0) {
    const auto sent = world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(send, done); });
    EXPECT_EQ(sent.status(), absl::OkStatus());
    if (!sent.ok()) return {};
    for (const SendOutcome& one : *sent) EXPECT_EQ(HandBack(send.topic, one.position, level), absl::OkStatus());
    MoveTo(send.topic, sent->back().offset + 1);
    return sent->back().position;
  }
  LogPosition Fail(const std::string& topic, const std::vector<std::string>& bodies, int32_t level = 0) {
    return Fail(ShardWorld::MakeSend(topic, bodies, ""), level);
  }
  std::vector<Delivered> Receive(const std::string& topic, ReceiveCommand command = {}) {
    command.wait = absl::Seconds(15);
    return world.Receive(topic, "g", std::move(command)).value_or(std::vector<Delivered>());
  }
  std::vector<std::string> Consume(const std::string& topic) {
    std::vector<std::string> bodies;
    for (const Delivered& one : Receive(topic)) {
      EXPECT_EQ(world.Ack(topic, "g", one.receipt_handle), absl::OkStatus());
      bodies.push_back(ShardWorld::Body(one));
    }
    return bodies;
  }
  int64_t Lag() {
    const GroupState group = world.Group("g").value();
    int64_t lag = 0;
    for (const GroupQueueState& queue : group.queues) lag += queue.lag;
    return lag;
  }
  // Of the topics that have one.
  std::map<std::string, int64_t> Lags() {
    const GroupState group = world.Group("g").value();
    std::map<std::string, int64_t> lags;
    for (const GroupQueueState& queue : group.queues) {
      if (queue.lag != 0) lags[queue.topic] += queue.lag;
    }
    return lags;
  }
  // As the offset service stores it, whose versions follow its clock.
  void DeleteSubscription(uint32_t topic_id) {
    world.scheduler.RunFor(absl::Seconds(1));
    index::SubscriptionDefinition removed = *world.definitions.subscriptions.Find({"g", topic_id});
    removed.removed = true;
    removed.filters.clear();
    world.definitions.SetVersion(static_cast<uint64_t>(absl::ToUnixMicros(world.clock.Now())));
    world.definitions.PutSubscription(removed, [](const auto&) {});
    world.scheduler.RunFor(absl::Seconds(1));
  }
  // Its message is older than the group.
  void StoreRetry(const std::string& body, MessageSource source) {
    source.since_ms = 1;
    world.definitions.EnsureTopic({.name = "%RETRY%g", .queues = 1}, [](const auto&) {});
    SendCommand send = ShardWorld::MakeSend("%RETRY%g", {body}, "");
    NewRecord& record = send.messages.front().record;
    record = EncodeCopy(ParseMessageRecord(record).value(), source);
    ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(send, done); }).ok());
  }
  RetriedLetters Retry(size_t most = 100, LetterPage page = {}) {
    RetryLettersCommand command;
    command.letters = {"g", "marks"};
    command.max_messages = most;
    command.page = page;
    return world.Ask<RetriedLetters>([&](auto done) { world.shard->RetryDeadLetters(command, done); }).value();
  }

  common::LogCapture quiet;
  ShardWorld world{sim::TestSeed()};
};

TEST_F(ShardRetriesTest, AReceiverGoesOnWithTheAttemptsThatAreLeft) {
  world.Start();
  Fail("t", {"m"});

  for (const int32_t attempt : {2, 3}) {
    ReceiveCommand push;
    push.auto_renew = true;
    const std::vector<Delivered> got = Receive("t", push);
    ASSERT_THAT(got, SizeIs(1));
    EXPECT_EQ(got[0].attempt, attempt);
    EXPECT_EQ(ParseMessageRecord(got[0].record.view())->origin_topic, "");
    ASSERT_TRUE(world.Change("t", "g", got[0].receipt_handle, absl::Seconds(1)).ok());
  }

  EXPECT_THAT(Receive("t"), IsEmpty());
  EXPECT_EQ(Lag(), 0);
  const std::vector<Delivered> dead = world.Receive("%DLQ%g", "undertaker").value();
  EXPECT_EQ(ParseMessageRecord(dead.at(0).record.view())->origin_topic, "t");
}

TEST_F(ShardRetriesTest, AClassicMemberGoesOnWithTheAttemptsOfReceivers) {
  world.Start();
  const LogPosition position = world.Send("u", {"m"})->at(0).position;
  for (int i = 0; i < 2; ++i)
    ASSERT_TRUE(world.Change("u", "g", Receive("u").at(0).receipt_handle, absl::Seconds(1)).ok());

  ASSERT_TRUE(HandBack("u", position).ok());

  EXPECT_EQ(world.counts.dead_lettered, 1U);
}

TEST_F(ShardRetriesTest, ManyRetriesOfAnotherTopicAreCountedAndDelayNobodyAlsoAfterARestart) {
  constexpr int64_t kMany = RetryFinder::kMaxOpen + 10;
  world.definitions.groups["g"].retry.delays = {absl::Minutes(5)};
  world.Start();
  Fail("u", std::vector<std::string>(kMany, "other"));
  Fail("t", {"mine"});
  world.Stop();
  world.Start();

  EXPECT_GT(Lag(), 0);
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(Lag(), kMany + 1);
  world.scheduler.RunFor(absl::Minutes(5));
  EXPECT_THAT(Consume("t"), ElementsAre("mine"));
  EXPECT_EQ(Lag(), kMany);
  while (!Consume("u").empty()) {
  }
  EXPECT_EQ(Lag(), 0);
}

TEST_F(ShardRetriesTest, RetriesCountInTheLagOfTheirTopicsWhetherDueOrNotAlsoAfterARestart) {
  constexpr int32_t kInTwoHours = 18;
  world.Start();
  Fail("t", std::vector<std::string>(100, "soon"));
  Fail(ShardWorld::MakeSend("u", std::vector<std::string>(2000, "late"), ""), kInTwoHours);
  EXPECT_THAT(Lags(), ElementsAre(Pair("t", 100), Pair("u", 2000)));
  world.scheduler.RunFor(absl::Seconds(11));
  world.Stop();
  world.Start();
  Lags();  // the delayed ones are found between other tasks
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Lags(), ElementsAre(Pair("t", 100), Pair("u", 2000)));

  const std::vector<Delivered> out = Receive("t");
  ASSERT_TRUE(world.Ack("t", "g", out.back().receipt_handle).ok());

  EXPECT_THAT(Lags(), ElementsAre(Pair("t", 99), Pair("u", 2000)));
  const auto lags = world.Ask<std::vector<GroupLag>>([&](auto done) { world.shard->CollectLag(done); }).value();
  std::map<std::string, std::vector<int64_t>> figures;
  for (const GroupLag& lag : lags) figures[lag.topic] = {lag.lag, lag.in_flight, lag.waiting_retry};
  EXPECT_THAT(figures,
              ElementsAre(Pair("%RETRY%g", ElementsAre(0, 0, 0)), Pair("t", ElementsAre(99, std::ssize(out) - 1, 0)),
                          Pair("u", ElementsAre(2000, 0, 2000))));
}

TEST_F(ShardRetriesTest, RetriesEndWithTheirSubscriptionAndThoseOfTheNextOneDoNot) {
  world.Start();
  Fail("u", {"stays"});
  Fail("t", {"due"});
  world.scheduler.RunFor(absl::Seconds(11));
  Fail("t", {"not due"});
  EXPECT_THAT(Lags(), ElementsAre(Pair("t", 2), Pair("u", 1)));

  DeleteSubscription(51);

  EXPECT_THAT(Lags(), ElementsAre(Pair("u", 1)));
  world.Stop();
  world.clock_ahead = -absl::Hours(1);  // so the new retry seems older than the deletion
  world.Start();
  MoveTo("t", 2);
  Fail("t", {"new"});
  EXPECT_THAT(Lags(), ElementsAre(Pair("t", 1), Pair("u", 1)));
  EXPECT_THAT(Consume("t"), ElementsAre("new"));
  EXPECT_THAT(Consume("u"), ElementsAre("stays"));
  EXPECT_EQ(world.counts.expired, 0U);
}

TEST_F(ShardRetriesTest, AMessageThatSeveralMembersHandBackGetsOneRetry) {
  world.Start();
  MoveTo("t", 0);
  const LogPosition position = Fail("t", {"m"});
  int answers = 0;
  const FailedMessage failed{.client = {.client_id = "b"}, .group = "g", .topic = "t", .position = position};

  EXPECT_EQ(HandBack("t", position), absl::OkStatus());
  world.scheduler.RunFor(absl::Seconds(12));
  EXPECT_THAT(Consume("t"), ElementsAre("m"));

  // That retry is over, so these get a new one. The second member asks before it is stored.
  for (int i = 0; i < 2; ++i)
    world.shard->SendBack(failed, [&](const absl::Status& end) { answers += end.ok() ? 1 : 0; });
  world.scheduler.RunFor(absl::Seconds(12));
  EXPECT_EQ(answers, 2);
  EXPECT_THAT(Consume("t"), ElementsAre("m"));
}

TEST_F(ShardRetriesTest, ALateRetryDoesNotStandInForAnEarlyOne) {
  world.Start();
  MoveTo("t", 0);
  const LogPosition position = Fail("t", {"m"}, /*level=*/18);

  EXPECT_EQ(HandBack("t", position), absl::OkStatus());

  EXPECT_THAT(Consume("t"), ElementsAre("m"));
}

TEST_F(ShardRetriesTest, ARetryThatHasLostItsSubscriptionStandsInForNone) {
  world.Start();
  MoveTo("t", 0);
  const LogPosition position = Fail("t", {"m"});
  DeleteSubscription(51);
  MoveTo("t", 1);

  EXPECT_EQ(HandBack("t", position), absl::OkStatus());

  EXPECT_THAT(Consume("t"), ElementsAre("m"));
}

// Version 0.2.0 stored only the id of the topic, and the mirror names no id either.
TEST_F(ShardRetriesTest, RetriesThatNameNoGenerationEndWithTheSubscriptionInWhoseTimeTheyWereStored) {
  world.definitions.groups["g"].created = world.clock.Now();
  world.Start();
  EXPECT_THAT(Receive("t"), IsEmpty());
  StoreRetry("ends", {.topic = "t", .topic_id = 51});
  StoreRetry("mirrored, ends", {.topic = "t"});
  StoreRetry("stays", {.topic = "u", .topic_id = 52});

  DeleteSubscription(51);
  StoreRetry("later", {.topic = "t", .topic_id = 51});
  StoreRetry("mirrored later", {.topic = "t"});

  EXPECT_THAT(Consume("t"), ElementsAre("later", "mirrored later"));
  EXPECT_THAT(Consume("u"), ElementsAre("stays"));
  EXPECT_EQ(Lag(), 0);
}

TEST_F(ShardRetriesTest, AMirroredRetryMayBeOlderThanItsGroup) {
  world.definitions.groups["g"].created = world.clock.Now() + absl::Seconds(5);
  world.Start();

  StoreRetry("m", {.topic = "t"});

  EXPECT_THAT(Consume("t"), ElementsAre("m"));
}

TEST_F(ShardRetriesTest, NoMemberGetsTheRetryOfADeletedTopicEvenBeforeAnyReport) {
  world.definitions.topics["t"].version = 0;  // below that of its deletion
  world.Start();
  Fail("t", {"gone"});
  Fail("u", {"stays"});
  ASSERT_TRUE(world.Do([&](auto done) { world.definitions.DeleteTopic("t", done); }).ok());
  world.scheduler.RunFor(absl::Seconds(11));

  const PullCommand pull{.client = {.client_id = "a"}, .topic = "%RETRY%g", .group = "g"};
  const PullOutcome pulled = world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(pull, done); }).value();

  ASSERT_THAT(pulled.messages, SizeIs(1));
  EXPECT_EQ(ShardWorld::Body(pulled.messages[0]), "stays");
}

TEST_F(ShardRetriesTest, ARetryStaysIfItsMessageCameAfterADeletionThatTheShardHeardOfLate) {
  world.Start();
  Fail("t", {"before"});
  world.definitions.news_take = absl::Seconds(5);
  DeleteSubscription(51);
  Fail("t", {"after"});
  world.scheduler.RunFor(absl::Seconds(20));
  MoveTo("t", 2);

  EXPECT_THAT(Consume("t"), ElementsAre("after"));
}

ReceiveCommand Wanting(const std::string& client, const std::string& tags) {
  ReceiveCommand command;
  command.client.client_id = client;
  command.filter = *Filter::Parse(FilterKind::kTag, tags);
  return command;
}

TEST_F(ShardRetriesTest, ARetryGoesToTheMemberWhoseFilterTakesItOrElseToAny) {
  world.Start();
  ASSERT_THAT(Receive("t", Wanting("old", "a")), IsEmpty());
  ASSERT_THAT(Receive("t", Wanting("new", "b")), IsEmpty());
  Fail(ShardWorld::MakeSend("t", {"for new"}, "b"));
  Fail(ShardWorld::MakeSend("t", {"for nobody"}, "c"));
  world.scheduler.RunFor(absl::Seconds(11));

  const std::vector<Delivered> of_old = Receive("t", Wanting("old", "a")), of_new = Receive("t", Wanting("new", "b"));

  ASSERT_THAT(of_old, SizeIs(1));
  ASSERT_THAT(of_new, SizeIs(1));
  EXPECT_EQ(ShardWorld::Body(of_old[0]), "for nobody");
  EXPECT_EQ(ShardWorld::Body(of_new[0]), "for new");
}

TEST_F(ShardRetriesTest, ARetryWaitsForADepartedMemberUntilItsFilterEnds) {
  world.Start();
  ASSERT_THAT(Receive("t", Wanting("gone", "b")), IsEmpty());
  ASSERT_THAT(Receive("t", Wanting("stays", "a")), IsEmpty());
  Fail(ShardWorld::MakeSend("t", {"m"}, "b"));

  int receives = 1;
  while (receives < 30 && Receive("t", Wanting("stays", "a")).empty()) ++receives;

  EXPECT_GT(receives, 4);
  EXPECT_LT(receives, 30);
}

TEST_F(ShardRetriesTest, ALostAnswerComesAgainAndItsHandleOutlivesTheServer) {
  world.Start();
  Fail("t", {"m"});
  ReceiveCommand push;
  push.auto_renew = true;
  push.attempt_id = "same";
  ASSERT_THAT(Receive("t", push), SizeIs(1));

  const Delivered again = Receive("t", push).at(0);
  world.Stop();
  world.Start();

  EXPECT_EQ(again.attempt, 2);
  EXPECT_FALSE(world.Ack("t", "other", again.receipt_handle).ok());
  EXPECT_TRUE(world.Ack("t", "g", again.receipt_handle).ok());
  EXPECT_EQ(Lag(), 0);
}

TEST_F(ShardRetriesTest, ReceiversFollowAResetAndADeletionOfTheRetryTopic) {
  world.Start();
  Fail("t", {"m"});
  ASSERT_THAT(Consume("t"), ElementsAre("m"));

  MoveTo("%RETRY%g", 0);
  EXPECT_THAT(Receive("t"), SizeIs(1));
  ASSERT_TRUE(world.Do([&](auto done) { world.definitions.DeleteTopic("%RETRY%g", done); }).ok());
  EXPECT_THAT(Receive("t"), IsEmpty());
  Fail("t", {"next"});
  EXPECT_THAT(Consume("t"), ElementsAre("next"));
}

TEST_F(ShardRetriesTest, TheTimeToLiveRunsOnInARetryAndMakesNoDeadLetter) {
  world.definitions.topics["t"].message_ttl = absl::Seconds(5);
  world.Start();
  Fail("t", {"waits"});
  const LogPosition slow = world.Send("t", {"slow"})->at(0).position;
  world.scheduler.RunFor(absl::Seconds(11));

  ASSERT_TRUE(HandBack("t", slow, /*level=*/-1).ok());
  const PullCommand pull{.client = {.client_id = "a"}, .topic = "%RETRY%g", .group = "g"};
  const PullOutcome pulled = world.Ask<PullOutcome>([&](auto done) { world.shard->Pull(pull, done); }).value();

  EXPECT_THAT(pulled.messages, IsEmpty());
  EXPECT_EQ(pulled.next_offset, 1);
  EXPECT_THAT(Receive("t"), IsEmpty());
  EXPECT_EQ(world.counts.dead_lettered, 0U);
}

TEST_F(ShardRetriesTest, DeadLettersOfAMessageGroupComeBackInTheirOrderAndOnce) {
  world.Start();
  Fail(ShardWorld::MakeFifo("t", {"a-1", "a-2", "b-1"}), /*level=*/-1);

  EXPECT_THAT(Retry().results, SizeIs(3));
  world.Kill();
  world.Start();

  EXPECT_THAT(Retry().results, IsEmpty());
  EXPECT_THAT(Consume("t"), ElementsAre("a-1", "b-1"));
  EXPECT_THAT(Consume("t"), ElementsAre("a-2"));
}

TEST_F(ShardRetriesTest, ARunLeavesOutWhatDiesAgainMeanwhile) {
  world.Start();
  Fail(ShardWorld::MakeSend("u", {"1", "2"}, ""), /*level=*/-1);
  const RetriedLetters first = Retry(1);
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(world.Forward("u", "g", Receive("u").at(0).receipt_handle).ok());

  const RetriedLetters rest = Retry(100, first.next.value());

  EXPECT_FALSE(rest.next.has_value());
  EXPECT_THAT(Consume("u"), ElementsAre("2"));
}

TEST_F(ShardRetriesTest, AMemberOfABroadcastGroupRetriesByItselfUntilItsAttemptsAreUsedUp) {
  world.definitions.groups["g"].mode = index::ConsumeMode::kBroadcast;
  world.Start();
  const LogPosition position = world.Send("u", {"m"})->at(0).position;
  ASSERT_TRUE(world.Group("g").ok());

  EXPECT_FALSE(HandBack("u", position).ok());
  EXPECT_FALSE(HandBack("u", position).ok());
  EXPECT_TRUE(HandBack("u", position).ok());

  EXPECT_EQ(world.counts.given_up, 1U);
  EXPECT_EQ(world.counts.dead_lettered, 1U);
}

TEST(MessageSourceTest, CopiesOfEarlierVersionsAndOfTheMirrorNameTheirTopic) {
  MessageView copy;
  const std::string user = ShardWorld::UserProperty("FULMAR_MIRRORED", "%RETRY%my_g+my_t/broker-a/0/7/1");
  copy.user = user;
  EXPECT_EQ(SourceOf(copy, "%RETRY%my_g", 5).topic, "my_t");

  copy.origin_topic = "t";
  EXPECT_EQ(SourceOf(copy, "%RETRY%my_g", 5).topic, "t");
  EXPECT_EQ(SourceOf(copy, "%RETRY%my_g", 5).since_ms, 5);
}

TEST(MessageSourceTest, TheRetryOfADeadLetterKeepsItsOriginAndBelongsToTheDeadLetterTopic) {
  MessageView letter;
  letter.origin_topic = "t";

  const std::string record = EncodeCopy(letter, {.topic = "%DLQ%g", .since_ms = 7, .failures = 1});

  const MessageView copy = ParseMessageRecord(record).value();
  EXPECT_EQ(copy.origin_topic, "t");
  EXPECT_EQ(copy.system, "\xca\x3e\x0a\x08\x07\x12\x06%DLQ%g");
  EXPECT_EQ(SourceOfCopy(copy, "undertaker").topic, "%DLQ%g");
}

}  // namespace
}  // namespace fulmar::broker
