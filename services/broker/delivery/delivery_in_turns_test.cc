// Fair groups, seen from outside: a whole shard on simulated time and disk.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::DeliveryOrder;
using testing::Contains;
using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;

constexpr int32_t kQueues = 4;

std::string KeyOfBody(const std::string& body) { return body.substr(0, body.find('-')); }

class FairDeliveryTest : public testing::Test, public ShardWorld {
 protected:
  FairDeliveryTest() : ShardWorld(sim::TestSeed()) {
    definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .queues = kQueues};
    definitions.groups["g"] = {.name = "g", .order = DeliveryOrder::kFair};
  }

  std::string PropertiesOf(const std::string& key) {
    const std::string& name = definitions.topics["t"].fair_key;
    return name.empty() ? "" : UserProperty(name, key);
  }
  // A classic producer chooses the queue itself, so the messages of one key go to all queues in turn.
  void Put(const std::string& key, int count = 1, const std::string& tag = "") {
    while (count > 0) {
      std::vector<std::string> bodies;
      for (; count > 0 && bodies.size() < 500; --count)
        bodies.push_back(absl::StrCat(key, "-", sent_.size() + bodies.size()));
      SendCommand command = MakeSend("t", bodies, tag);
      for (NewMessage& message : command.messages) {
        MessageView view = ParseMessageRecord(message.record).value();
        const std::string user = PropertiesOf(key);
        view.user = user;
        view.group_hash = message.group_hash = key.empty() ? 0 : MessageGroupHash(key);
        message.record = EncodeMessageRecord(view);
      }
      command.is_classic = true;
      command.queue = sends_++ % kQueues;
      const auto send = [&](auto done) { shard->Send(command, std::move(done)); };
      ASSERT_EQ(Ask<std::vector<SendOutcome>>(send).status(), absl::OkStatus());
      sent_.insert(bodies.begin(), bodies.end());
    }
  }
  std::vector<std::string> Get(ReceiveCommand command) {
    std::vector<std::string> bodies;
    for (const Delivered& message : Receive("t", "g", std::move(command)).value_or(std::vector<Delivered>())) {
      bodies.push_back(Body(message));
      handles_[bodies.back()] = message.receipt_handle;
    }
    return bodies;
  }
  std::vector<std::string> Get(int32_t most) { return Get({.max_messages = most}); }
  std::vector<std::string> KeysOfNext(int32_t most) {
    std::vector<std::string> keys = Get(most);
    std::ranges::transform(keys, keys.begin(), KeyOfBody);
    return keys;
  }
  absl::Status Finish(const std::string& body) { return Ack("t", "g", handles_.at(body)); }
  void ChangeGroup(DeliveryOrder order, uint32_t max_per_key = 0) {
    index::GroupDefinition group = definitions.groups["g"];
    group.order = order;
    group.max_per_key = max_per_key;
    definitions.UpdateGroup(group, [](const auto&) {});
    scheduler.RunFor(absl::Seconds(1));
  }
  void Restart() {
    scheduler.RunFor(absl::Seconds(1));
    Kill();
    Start();
  }
  std::vector<HoldBack> HeldBack() {
    std::vector<HoldBack> reasons;
    shard->Inspect([&reasons](const absl::StatusOr<Inspector*>& inspector) {
      reasons = inspector.value()->Groups("g", 1, Inspector::Detail::kAll).at(0).readings.at(0).of_all.held_back;
    });
    scheduler.RunFor(absl::Milliseconds(10));
    return reasons;
  }

  common::LogCapture quiet_;
  std::set<std::string> sent_;
  std::map<std::string, std::string> handles_;
  int32_t sends_ = 0;
};

TEST_F(FairDeliveryTest, AQuietKeyIsNextInAColdBacklogAndAfterAChangeOfLeader) {
  Start();
  Put("busy", 40'000);
  Put("quiet");
  Restart();
  EXPECT_THAT(KeysOfNext(2), Contains("quiet"));

  Put("busy", 20'000);
  Put("other");
  Restart();

  EXPECT_THAT(KeysOfNext(2), Contains("other"));
}

TEST_F(FairDeliveryTest, AKeyInAllQueuesHasOneTurnAndSoHaveTheMessagesWithoutAKey) {
  Start();
  Put("everywhere", 2000);
  Put("", 2000);
  Put("here", 100);

  const std::vector<std::string> keys = KeysOfNext(30);

  for (const char* const key : {"everywhere", "", "here"}) EXPECT_EQ(std::ranges::count(keys, key), 10) << key;
}

TEST_F(FairDeliveryTest, ALoneKeyFillsTheAnswersOfPushConsumersAndEndsInAnyOrder) {
  Start();
  Put("busy", 100);

  const std::vector<std::string> first = Get({.client = {.client_id = "one"}, .max_messages = 16, .auto_renew = true});
  const std::vector<std::string> second = Get({.client = {.client_id = "two"}, .max_messages = 16, .auto_renew = true});
  ASSERT_THAT(first, SizeIs(16));
  ASSERT_THAT(second, SizeIs(16));
  for (const std::string& body : second) ASSERT_TRUE(Finish(body).ok());
  Restart();
  for (const std::string& body : first) EXPECT_TRUE(Finish(body).ok());

  EXPECT_THAT(Drain("t", "g"), SizeIs(68));
}

TEST_F(FairDeliveryTest, TheLimitOfAKeyHoldsOverAllQueuesAndOverAChangeOfLeader) {
  definitions.groups["g"].max_per_key = 3;
  Start();
  Put("busy", 2000);
  const std::vector<std::string> first = Get(32);
  ASSERT_THAT(first, SizeIs(3));
  EXPECT_THAT(HeldBack(), ElementsAre(HoldBack::kKeysAtLimit));

  Restart();
  Put("quiet");
  EXPECT_THAT(KeysOfNext(32), ElementsAre("quiet"));
  ASSERT_TRUE(Finish(first[1]).ok());
  EXPECT_THAT(Get(32), SizeIs(1));
  ChangeGroup(DeliveryOrder::kFair, 5);
  EXPECT_THAT(Get(32), SizeIs(2));
}

TEST_F(FairDeliveryTest, AReceiveThatWaitsForTheLimitIsServedWhenAMessageEndsOrFails) {
  definitions.groups["g"].max_per_key = 1;
  Start();
  Put("busy", 3);
  std::vector<Delivered> held = Receive("t", "g", {.auto_renew = true}).value();
  for (const bool fails : {true, false}) {
    ASSERT_THAT(held, SizeIs(1));
    const std::string handle = std::exchange(held, {}).front().receipt_handle;
    shard->Receive(MakeReceive("t", "g", {.auto_renew = true, .wait = absl::Seconds(20)}),
                   [&held](const auto& answer) { held = answer.value_or(std::vector<Delivered>()); });
    scheduler.RunFor(absl::Seconds(1));
    ASSERT_THAT(held, IsEmpty());

    ASSERT_TRUE(fails ? Change("t", "g", handle, absl::Minutes(10)).ok() : Ack("t", "g", handle).ok());
    scheduler.RunFor(absl::Milliseconds(100));

    EXPECT_THAT(held, SizeIs(1));
  }
}

TEST_F(FairDeliveryTest, MoreKeysAtTheirLimitThanTakeTurnsKeepNoLaterKeyOut) {
  definitions.groups["g"].max_per_key = 1;
  Start();
  for (int key = 0; key < 4200; ++key) Put(absl::StrCat("k", key), 2);

  size_t out = 0;
  for (std::vector<std::string> some; !(some = Get({.invisible_duration = absl::Hours(1)})).empty();)
    out += some.size();

  EXPECT_EQ(out, 4200);
}

TEST_F(FairDeliveryTest, AMessageThatKeepsFailingBecomesADeadLetterAndHoldsUpNoOther) {
  definitions.groups["g"].retry.max_attempts = 2;
  Start();
  Put("a", 10);
  const std::vector<std::string> failing = Get(1);
  EXPECT_THAT(Drain("t", "g"), SizeIs(9));

  scheduler.RunFor(absl::Seconds(31));
  EXPECT_EQ(Get(32), failing);
  scheduler.RunFor(absl::Seconds(31));

  EXPECT_THAT(Get(32), IsEmpty());
  EXPECT_EQ(counts.dead_lettered, 1);
}

TEST_F(FairDeliveryTest, MembersWithDifferentFiltersGetTheirMessagesWithinTheLimit) {
  definitions.groups["g"].max_per_key = 2;
  Start();
  const auto get = [this](const std::string& tag) {
    return Get({.client = {.client_id = tag}, .filter = *Filter::Parse(FilterKind::kTag, tag)});
  };
  for (const char* const tag : {"red", "blue"}) ASSERT_THAT(get(tag), IsEmpty());
  for (const char* const tag : {"blue", "green", "red"}) Put("a", 10, tag);

  size_t finished = 0;
  for (int round = 0; round < 20; ++round) {
    std::vector<std::string> out = get("red");
    for (const std::string& body : get("blue")) out.push_back(body);
    EXPECT_LE(out.size(), 2);
    for (const std::string& body : out) finished += Finish(body).ok() ? 1 : 0;
  }

  EXPECT_EQ(finished, 20);
}

TEST_F(FairDeliveryTest, AResetOffersEverythingAgainAndFreesTheLimit) {
  definitions.groups["g"].max_per_key = 2;
  Start();
  Put("a", 10);
  for (const std::string& body : Get(2)) ASSERT_TRUE(Finish(body).ok());
  ASSERT_THAT(Get(32), SizeIs(2));

  const ResetOffset reset{.policy = OffsetPolicy::kBeginning};
  ASSERT_TRUE(Do([&](auto done) { shard->ResetGroupOffset("g", "t", reset, std::move(done)); }).ok());

  EXPECT_THAT(Drain("t", "g"), SizeIs(10));
}

TEST_F(FairDeliveryTest, ChangesOfOrderKeepWhatIsOutAndRepeatNothing) {
  Start();
  Put("a", 300);
  Put("b", 300);
  std::multiset<std::string> finished;
  for (const DeliveryOrder order :
       {DeliveryOrder::kFifo, DeliveryOrder::kFair, DeliveryOrder::kConcurrent, DeliveryOrder::kFair}) {
    const std::vector<std::string> out = Get(20);
    ChangeGroup(order);
    for (const std::string& body : out) EXPECT_TRUE(Finish(body).ok()) << body;
    finished.insert(out.begin(), out.end());
  }
  Restart();

  for (const std::string& body : Drain("t", "g")) finished.insert(body);

  EXPECT_TRUE(std::ranges::equal(finished, sent_));
}

TEST_F(FairDeliveryTest, ExpiredMessagesArePassedOverAndFreeTheLimit) {
  definitions.topics["t"].message_ttl = absl::Minutes(1);
  definitions.groups["g"].max_per_key = 1;
  Start();
  Put("a", 100);
  ASSERT_THAT(Get(32), SizeIs(1));
  scheduler.RunFor(absl::Minutes(2));

  Put("a");

  EXPECT_THAT(Drain("t", "g"), ElementsAre("a-100"));
  EXPECT_EQ(counts.expired, 100);
}

TEST_F(FairDeliveryTest, ALiteTopicIsRefused) {
  definitions.topics["l"] = {
      .name = "l", .topic_id = 901, .version = 901, .type = index::TopicType::kLite, .queues = 1};
  Start();

  EXPECT_THAT(Receive("l", "g").status().message(), HasSubstr("delivered by channel"));
}

TEST_F(FairDeliveryTest, WaysOfReadingThatCannotTakeTurnsAreRefused) {
  definitions.topics["p"] = {
      .name = "p", .topic_id = 901, .version = 901, .type = index::TopicType::kPriority, .queues = 2};
  Start();
  Put("a");
  ASSERT_THAT(Get(1), SizeIs(1));

  const auto pull = [this](auto done) { shard->Pull({.topic = "t", .group = "g"}, std::move(done)); };

  EXPECT_THAT(Ask<PullOutcome>(pull).status().message(), HasSubstr("takes turns between keys"));
  EXPECT_THAT(Receive("p", "g").status().message(), HasSubstr("delivered by priority"));
}

// The group's dead letters are sent again.
class FairLettersTest : public FairDeliveryTest {
 protected:
  void StartWithLimit(uint32_t max_per_key) {
    definitions.groups["g"].max_per_key = max_per_key;
    definitions.groups["marks"] = {.name = "marks", .version = 49, .order = DeliveryOrder::kConcurrent};
    definitions.topics["%DLQ%g"] = {
        .name = "%DLQ%g", .topic_id = 52, .version = 52, .type = index::TopicType::kMixed, .queues = 1};
    Start();
    ASSERT_THAT(Next(), IsEmpty());  // This subscribes the group.
  }
  void RetryLetters(const std::string& key, int count) {
    std::vector<std::string> bodies;
    for (; count > 0; --count) bodies.push_back(absl::StrCat(key, "-letter", count));
    SendCommand send = MakeFifo("%DLQ%g", bodies);
    const std::string user = PropertiesOf(key);
    for (NewMessage& message : send.messages) {
      MessageView view = ParseMessageRecord(message.record).value();
      view.user = user;
      message.record = EncodeCopy(view, {.topic = "t"});
    }
    ASSERT_TRUE(Ask<std::vector<SendOutcome>>([&](auto done) { shard->Send(send, std::move(done)); }).ok());
    RetryLettersCommand retry;
    retry.letters = {.group = "g", .progress_group = "marks"};
    retry.max_messages = 1000;
    ASSERT_TRUE(Ask<RetriedLetters>([&](auto done) { shard->RetryDeadLetters(retry, std::move(done)); }).ok());
    sent_.insert(bodies.begin(), bodies.end());
  }
  // Letters may have to be read from the disk, so this receive waits.
  std::vector<std::string> Next() { return Get({.invisible_duration = absl::Hours(1), .wait = absl::Seconds(1)}); }
  std::vector<std::string> NextKeys() {
    std::vector<std::string> keys = Next();
    std::ranges::transform(keys, keys.begin(), KeyOfBody);
    return keys;
  }
};

TEST_F(FairLettersTest, LettersShareTheLimitOfTheirKeyAndAllArrive) {
  definitions.topics["t"].fair_key = "tenant";
  StartWithLimit(2);
  RetryLetters("n", 90);
  Put("q");
  Put("n", 5);

  std::vector<std::string> all = Next();
  ASSERT_THAT(all, SizeIs(3));
  ASSERT_THAT(all, Contains("q-90"));
  EXPECT_THAT(Next(), IsEmpty());
  std::erase(all, "q-90");
  for (size_t ended = 0; all.size() < 95; ++ended) {
    ASSERT_TRUE(Finish(all[ended]).ok());
    const std::vector<std::string> next = Next();
    ASSERT_THAT(next, SizeIs(1));
    ASSERT_THAT(Next(), IsEmpty());
    all.push_back(next.front());
  }

  all.emplace_back("q-90");
  EXPECT_EQ(std::set<std::string>(all.begin(), all.end()), sent_);
}

TEST_F(FairLettersTest, LettersAtTheirLimitHoldBackNoLettersOfOtherKeys) {
  StartWithLimit(2);
  RetryLetters("n", 30);
  RetryLetters("q", 1);

  EXPECT_THAT(NextKeys(), UnorderedElementsAre("n", "n", "q"));
}

TEST_F(FairLettersTest, LettersAndOtherMessagesGetAnswersInTurn) {
  StartWithLimit(0);
  RetryLetters("n", 200);
  ASSERT_THAT(Next(), SizeIs(32));

  Put("q");
  EXPECT_THAT(NextKeys(), ElementsAre("q"));
  Put("busy", 500);
  for (const char* const key : {"n", "busy", "n", "busy"})
    EXPECT_THAT(NextKeys(), testing::AllOf(SizeIs(32), Each(std::string(key))));
}

TEST_F(FairLettersTest, LettersAtWorkCountAfterAChangeOfLeaderUntilTheirTimeEnds) {
  StartWithLimit(2);
  RetryLetters("n", 90);
  const std::vector<std::string> first = Next();
  ASSERT_THAT(first, SizeIs(2));
  Put("n", 5);

  Restart();

  EXPECT_THAT(Next(), IsEmpty());
  ASSERT_TRUE(Finish(first[0]).ok());
  EXPECT_THAT(Next(), SizeIs(1));
  scheduler.RunFor(absl::Minutes(61));
  std::set<std::string> finished = {first[0]};
  for (std::vector<std::string> some; !(some = Next()).empty(); finished.insert(some.begin(), some.end())) {
    EXPECT_LE(some.size(), 2);
    for (const std::string& body : some) ASSERT_TRUE(Finish(body).ok());
  }
  EXPECT_EQ(finished, sent_);
}

TEST_F(FairLettersTest, AReceiveThatWaitsGetsALetterWhenAMessageOrALetterOfItsKeyEnds) {
  StartWithLimit(1);
  Put("n");
  std::vector<Delivered> held = Receive("t", "g").value();
  RetryLetters("n", 2);
  for (int letter = 0; letter < 2; ++letter) {
    ASSERT_THAT(held, SizeIs(1));
    const std::string handle = std::exchange(held, {}).front().receipt_handle;
    shard->Receive(MakeReceive("t", "g", {.wait = absl::Seconds(20)}),
                   [&held](const auto& answer) { held = answer.value_or(std::vector<Delivered>()); });
    scheduler.RunFor(absl::Seconds(1));
    ASSERT_THAT(held, IsEmpty());

    ASSERT_TRUE(Ack("t", "g", handle).ok());
    scheduler.RunFor(absl::Milliseconds(100));

    EXPECT_THAT(held, SizeIs(1));
  }
}

// Goal: no message is lost, and the balance adds up, whenever crashes and changes of order come. Replay:
// FULMAR_SEED=<seed>.
TEST_F(FairDeliveryTest, EveryMessageIsFinishedThroughCrashesAndChangesOfOrder) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 draw(sim::TestSeed());
  definitions.groups["g"].retry.max_attempts = 1000;
  Start();
  std::set<std::string> finished;
  std::vector<std::string> out;
  for (int step = 0; step < 600; ++step) {
    const uint64_t what = draw() % 40;
    if (what < 8) {
      Put(what == 0 ? "" : absl::StrCat("k", draw() % what), static_cast<int>(1 + draw() % 40));
    } else if (what < 20) {
      for (const std::string& body : Get(static_cast<int32_t>(1 + draw() % 32))) out.push_back(body);
    } else if (what < 34) {
      std::ranges::shuffle(out, draw);
      for (uint64_t left = draw() % 30; left > 0 && !out.empty(); --left, out.pop_back()) {
        if (Finish(out.back()).ok()) finished.insert(out.back());
      }
    } else if (what < 37) {
      scheduler.RunFor(absl::Milliseconds(draw() % 20'000));
    } else if (what < 39) {
      what == 37 ? Kill() : LosePower();
      Start();
    } else if (draw() % 2 == 0) {
      ChangeGroup(DeliveryOrder::kFair, static_cast<uint32_t>(draw() % 8));
    } else {
      ChangeGroup(draw() % 2 == 0 ? DeliveryOrder::kFifo : DeliveryOrder::kConcurrent);
      ChangeGroup(DeliveryOrder::kFair);
    }
  }
  scheduler.RunFor(absl::Minutes(1));

  for (const std::string& body : Drain("t", "g")) finished.insert(body);

  EXPECT_EQ(finished, sent_);
}

}  // namespace
}  // namespace fulmar::broker
