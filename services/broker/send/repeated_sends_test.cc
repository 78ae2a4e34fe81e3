// Sends that a gateway repeats, at a whole shard on simulated time and disk.
#include "services/broker/send/repeated_sends.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/stream_calls.h"
#include "services/broker/send/placement.h"
#include "services/broker/state/passed_call.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/encoding/wire_writer.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::ElementsAreArray;
using testing::UnorderedElementsAre;

using SendAnswer = std::optional<absl::StatusOr<std::vector<SendOutcome>>>;

struct Sent {
  std::vector<std::string> bodies;
  uint8_t type = sent_as::kNormal;
  int64_t born_ms = 1;
  int64_t classic_call = 0;
  absl::Duration delay = absl::Minutes(1);
};

class RepeatedSendsTest : public testing::Test {
 public:
  RepeatedSendsTest() {
    world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .queues = 1};
    world.definitions.topics["t"].type = index::TopicType::kMixed;
  }

  // All messages have the same id.
  [[nodiscard]] SendCommand Command(const Sent& sent) const {
    SendCommand command;
    command.client.client_id = "producer";
    command.topic = "t";
    command.type = sent.type;
    command.is_classic = sent.classic_call != 0;
    const int64_t due_ms = absl::ToUnixMillis(world.clock.Now() + sent.delay);
    std::string system;
    wire::Writer out(system);
    out.TimeMs(7, sent.born_ms);
    if (command.is_classic && sent.type == sent_as::kDelay) out.TimeMs(11, due_ms);
    out.NumberIfSet(kPassedCallField, sent.classic_call);
    for (const std::string& body : sent.bodies) {
      MessageView view;
      view.type = sent.type;
      view.message_id = "id";
      view.system = system;
      view.body = body;
      command.messages.push_back({.record = EncodeMessageRecord(view), .message_id = "id", .delivery_ms = due_ms});
    }
    return command;
  }
  SendAnswer& Begin(const Sent& sent, std::optional<absl::Duration> first_passed_ago = std::nullopt) {
    SendCommand command = Command(sent);
    command.first_passed_ago = first_passed_ago;
    SendAnswer& answer = answers.emplace_back();
    world.shard->Send(std::move(command), [&answer](auto result) { answer = std::move(result); });
    return answer;
  }
  auto Finish(const SendAnswer& answer) {
    std::vector<std::tuple<std::string, int32_t, int64_t, int64_t, std::string, std::string>> told;
    const auto outcomes = world.Await(answer);
    EXPECT_TRUE(outcomes.ok()) << outcomes.status();
    for (const SendOutcome& one : outcomes.value_or(std::vector<SendOutcome>())) {
      EXPECT_TRUE(one.status.ok()) << one.status;
      told.emplace_back(one.message_id.view(), one.queue, one.offset, one.position.value, one.recall_handle,
                        one.transaction_id);
    }
    return told;
  }
  auto Send(const Sent& sent) { return Finish(Begin(sent)); }
  auto Repeat(const Sent& sent, absl::Duration ago = absl::Seconds(5)) { return Finish(Begin(sent, ago)); }
  void Restart() {
    world.Kill();
    world.Start();
  }

  common::LogCapture quiet;
  std::deque<SendAnswer> answers;
  ShardWorld world{sim::TestSeed()};
};

TEST_F(RepeatedSendsTest, TheNextLeaderGivesTheLostAnswerForEveryKindOfMessage) {
  world.Start();
  const std::vector<Sent> sends = {{.bodies = {"a", "b"}},
                                   {.bodies = {"delayed"}, .type = sent_as::kDelay},
                                   {.bodies = {"classic"}, .type = sent_as::kDelay, .classic_call = 7},
                                   {.bodies = {"half"}, .type = sent_as::kTransaction}};
  std::vector<decltype(Send({}))> first;
  first.reserve(sends.size());
  for (const Sent& sent : sends) first.push_back(Send(sent));
  Restart();
  world.scheduler.RunFor(absl::Seconds(1));

  for (size_t i = 0; i < sends.size(); ++i) EXPECT_EQ(Repeat(sends[i]), first[i]) << i;

  EXPECT_EQ(world.counts.stored, 5U);
  EXPECT_EQ(world.counts.deduplicated, 5U);
  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_THAT(world.Drain("t", "g"), UnorderedElementsAre("a", "b", "delayed", "classic"));
}

TEST_F(RepeatedSendsTest, TheBatchesOfAStreamAreStoredOnceAndInOrderHoweverTheyAreCut) {
  world.Start();
  Send({.bodies = {"1", "2", "3"}});
  Restart();
  const auto chain = std::make_shared<SendChain>();
  const std::vector<Sent> batches = {{.bodies = {"1", "2"}}, {.bodies = {"3", "4", "5"}}, {.bodies = {"6"}}};
  std::vector<int64_t> offsets;

  for (uint64_t number = 0; number < batches.size(); ++number) {
    SendCommand command = Command(batches[number]);
    command.chain = chain;
    command.number_in_chain = number;
    if (number < 2) command.first_passed_ago = absl::Seconds(5);
    world.shard->Send(std::move(command), [&, number](const absl::StatusOr<std::vector<SendOutcome>>& result) {
      chain->Answered(number, result.ok());
      for (const SendOutcome& run : result.value_or(std::vector<SendOutcome>())) {
        for (int32_t i = 0; i < run.count; ++i) offsets.push_back(run.offset + i);
      }
    });
  }
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_THAT(offsets, ElementsAre(0, 1, 2, 3, 4, 5));
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("1", "2", "3", "4", "5", "6"));
}

TEST_F(RepeatedSendsTest, OtherSendsWithTheSameIdAreStored) {
  world.Start();
  Send({.bodies = {"a"}});
  Send({.bodies = {"classic"}, .classic_call = 1});

  Repeat({.bodies = {"b"}});
  Repeat({.bodies = {"a"}, .born_ms = 2});
  Repeat({.bodies = {"classic"}, .classic_call = 2});
  Send({.bodies = {"a"}});

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "classic", "b", "a", "classic", "a"));
}

TEST_F(RepeatedSendsTest, ItLooksBackAsFarAsTheFirstAttempt) {
  world.Start();
  Send({.bodies = {"a"}});
  Send({.bodies = {"b"}});
  world.scheduler.RunFor(absl::Minutes(5));

  Repeat({.bodies = {"a"}}, absl::Minutes(5));
  Repeat({.bodies = {"b"}}, absl::Seconds(1));

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b", "b"));
}

TEST_F(RepeatedSendsTest, OfABatchThatIsStoredInPartOnlyTheRestIsStored) {
  world.Start();
  const auto part = Send({.bodies = {"a", "a"}});

  const auto whole = Repeat({.bodies = {"a", "a", "a", "b"}});

  ASSERT_EQ(whole.size(), 4U);
  EXPECT_EQ(std::vector(whole.begin(), whole.begin() + 2), part);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "a", "a", "b"));
}

TEST_F(RepeatedSendsTest, AttemptsThatMeetAtOneLeaderAreStoredOnceAndNothingOvertakesThem) {
  world.Start();
  Send({.bodies = {"0"}});
  world.StallDisk(absl::Seconds(1));

  Begin({.bodies = {"1"}});
  Begin({.bodies = {"1"}}, absl::ZeroDuration());
  Begin({.bodies = {"2"}}, absl::ZeroDuration());
  Begin({.bodies = {"2"}}, absl::ZeroDuration());
  Begin({.bodies = {"3"}});
  Begin({.bodies = {"3"}}, absl::ZeroDuration());
  Begin({.bodies = {"4"}});
  for (const SendAnswer& answer : answers) Finish(answer);

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("0", "1", "2", "3", "4"));
}

TEST_F(RepeatedSendsTest, AFirstAttemptThatWaitsForRoomInAFullTopicCounts) {
  world.definitions.topics["t"].capacity = {.messages = 2, .overflow = index::Overflow::kSlowDown};
  world.Start();
  Send({.bodies = {"0"}});
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("0"));
  world.scheduler.RunFor(absl::Seconds(1));
  Send({.bodies = {"1"}});
  Send({.bodies = {"2"}});
  const SendAnswer& first = Begin({.bodies = {"3"}});
  const SendAnswer& repeat = Begin({.bodies = {"3"}}, absl::ZeroDuration());
  world.scheduler.RunFor(absl::Milliseconds(200));
  ASSERT_FALSE(first.has_value());

  std::vector<std::string> bodies = world.Drain("t", "g");

  EXPECT_EQ(Finish(repeat), Finish(first));
  for (std::string& body : world.Drain("t", "g")) bodies.push_back(std::move(body));
  EXPECT_THAT(bodies, ElementsAre("1", "2", "3"));
}

TEST_F(RepeatedSendsTest, ALeaderThatStopsAnswersWhatWaits) {
  world.Start();
  Send({.bodies = {"0"}});
  world.StallDisk(absl::Seconds(1));
  const SendAnswer& repeat = Begin({.bodies = {"0"}}, absl::ZeroDuration());
  const SendAnswer& next = Begin({.bodies = {"1"}});
  world.scheduler.RunFor(absl::Milliseconds(10));

  world.Stop();

  EXPECT_TRUE(repeat.has_value());
  EXPECT_TRUE(next.has_value());
}

// Method: the power fails at a random moment, and a gateway repeats in their order all sends without an answer.
TEST_F(RepeatedSendsTest, EachSendIsStoredOnceWheneverThePowerFails) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  constexpr int kLives = 25;
  constexpr int kSendsPerLife = 4;
  std::vector<std::string> bodies;
  std::vector<const SendAnswer*> latest;
  const auto repeat_open = [&] {
    for (size_t i = 0; i < bodies.size(); ++i) {
      if (!latest[i]->has_value()) latest[i] = &Begin({.bodies = {bodies[i]}}, absl::Hours(1));
    }
  };
  for (int life = 0; life < kLives; ++life) {
    world.Start();
    repeat_open();
    for (int i = 0; i < kSendsPerLife; ++i) {
      bodies.push_back(absl::StrCat(bodies.size()));
      latest.push_back(&Begin({.bodies = {bodies.back()}}));
    }
    world.scheduler.RunUntil([steps = common::RandomBelow(world.random, 40)]() mutable { return steps-- == 0; },
                             absl::Seconds(1));
    world.LosePower();
  }
  world.Start();
  repeat_open();
  for (const SendAnswer* answer : latest) Finish(*answer);

  EXPECT_THAT(world.Drain("t", "g"), ElementsAreArray(bodies));
}

}  // namespace
}  // namespace fulmar::broker
