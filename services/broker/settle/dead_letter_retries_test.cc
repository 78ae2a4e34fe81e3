// Dead letters that go back in bulk, and what refusals, crashes and stops do to them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using Bodies = std::vector<std::string>;
enum class SendLetters : uint8_t { kToGroup, kToTopic };

// "a-0", "a-1" and so on, which are of one message group.
Bodies NumberedLetters(int count) {
  Bodies bodies;
  for (int i = 0; i < count; ++i) bodies.push_back(absl::StrCat("a-", i));
  return bodies;
}

Bodies LastOfEach(const Bodies& bodies) {
  Bodies last;
  for (const std::string& body : bodies) {
    std::erase(last, body);
    last.push_back(body);
  }
  return last;
}

// A shard with the topic "t", whose group "g" has dead letters.
class LetterWorld : public ShardWorld {
 public:
  explicit LetterWorld(const index::Capacity& capacity = {}) : ShardWorld(sim::TestSeed()) {
    definitions.groups["g"] = {.name = "g", .version = 50};
    definitions.topics["t"] = {
        .name = "t", .topic_id = 51, .version = 51, .type = index::TopicType::kMixed, .queues = 4};
    definitions.topics["t"].capacity = capacity;
    definitions.topics["%DLQ%g"] = {
        .name = "%DLQ%g", .topic_id = 52, .version = 52, .type = index::TopicType::kMixed, .queues = 1};
    Start();
    EXPECT_TRUE(Receive("t", "g").ok());
  }

  // They have failed in the queues in turn.
  void AddLetters(SendCommand send) {
    int32_t number = 0;
    for (NewMessage& message : send.messages)
      message.record = EncodeCopy(ParseMessageRecord(message.record).value(), {.topic = "t", .queue = number++ % 4});
    ASSERT_TRUE(Ask<std::vector<SendOutcome>>([&](auto done) { shard->Send(send, done); }).ok());
  }
  void AddOrderedLetters(const Bodies& bodies) { AddLetters(MakeFifo("%DLQ%g", bodies)); }

  static RetryLettersCommand CommandTo(SendLetters where) {
    RetryLettersCommand command;
    command.letters = {.group = "g", .progress_group = "marks"};
    command.max_messages = 1000;
    if (where == SendLetters::kToTopic) command.redrive = {.to = "", .allowed_topics = {"t"}};
    return command;
  }
  RetriedLetters Run(const RetryLettersCommand& command) {
    return Ask<RetriedLetters>([&](auto done) { shard->RetryDeadLetters(command, done); }).value();
  }
  // Returns false if the batch has ended within these steps.
  bool RunFirstSteps(SendLetters where, int steps) {
    const auto has_ended = std::make_shared<bool>(false);
    shard->RetryDeadLetters(CommandTo(where), [has_ended](const auto& /*answer*/) { *has_ended = true; });
    scheduler.RunUntil([&] { return *has_ended || steps-- == 0; }, absl::Minutes(1));
    return !*has_ended;
  }
};

class DeadLettersInBulkTest : public testing::TestWithParam<SendLetters> {
 protected:
  common::LogCapture quiet_;
};

TEST_P(DeadLettersInBulkTest, ABatchTakesAFewReadsAndSyncs) {
  int reads = 0;
  int syncs = 0;
  LetterWorld world;
  const Bodies bodies = NumberedLetters(1000);
  world.AddLetters(ShardWorld::MakeSend("%DLQ%g", bodies, ""));
  world.Stop();
  world.Start();
  world.files.SetLatencyHook([&](sim::FileOp op, const std::string& /*path*/, uint64_t /*bytes*/) {
    reads += op == sim::FileOp::kRead ? 1 : 0;
    syncs += op == sim::FileOp::kSync || op == sim::FileOp::kWrite ? 1 : 0;
  });

  EXPECT_THAT(world.Run(LetterWorld::CommandTo(GetParam())).results, testing::SizeIs(1000));

  EXPECT_LT(reads, 50);
  EXPECT_LT(syncs, 50);
  EXPECT_THAT(world.Drain("t", "g"), testing::UnorderedElementsAreArray(bodies));
}

TEST_P(DeadLettersInBulkTest, APowerLossAtAnyStepLosesNoneAndEndsTheirGroupInOrder) {
  const Bodies bodies = NumberedLetters(6);
  bool was_under_way = true;
  for (int steps = 0; was_under_way; ++steps) {
    LetterWorld world;
    world.AddOrderedLetters(bodies);
    was_under_way = world.RunFirstSteps(GetParam(), steps);

    world.LosePower();
    world.Start();
    world.Run(LetterWorld::CommandTo(GetParam()));

    ASSERT_EQ(LastOfEach(world.Drain("t", "g")), bodies) << steps;
  }
}

TEST_P(DeadLettersInBulkTest, ACleanStopAtAnyStepSendsEachOnce) {
  const Bodies bodies = NumberedLetters(6);
  bool was_under_way = true;
  for (int steps = 0; was_under_way; ++steps) {
    LetterWorld world;
    world.AddOrderedLetters(bodies);
    was_under_way = world.RunFirstSteps(GetParam(), steps);

    world.Stop();
    world.Start();
    world.Run(LetterWorld::CommandTo(GetParam()));

    ASSERT_EQ(world.Drain("t", "g"), bodies) << steps;
  }
}

TEST_P(DeadLettersInBulkTest, SmallBatchesOfASelectionSkipNoLetterThatTheyHaveReadAhead) {
  LetterWorld world;
  world.AddLetters(ShardWorld::MakeSend("%DLQ%g", NumberedLetters(20), "other"));
  world.AddLetters(ShardWorld::MakeSend("%DLQ%g", {"1", "2", "3", "4", "5"}, "wanted"));
  RetryLettersCommand command = LetterWorld::CommandTo(GetParam());
  command.tags = Filter::Parse(FilterKind::kTag, "wanted").value();
  command.max_messages = 2;

  std::vector<size_t> sizes;
  for (std::optional<LetterPage> page = LetterPage(); page.has_value();) {
    command.page = *page;
    const RetriedLetters batch = world.Run(command);
    sizes.push_back(batch.results.size());
    page = batch.next;
  }

  EXPECT_THAT(sizes, testing::ElementsAre(2, 2, 1));
  EXPECT_THAT(world.Drain("t", "g"), testing::UnorderedElementsAre("1", "2", "3", "4", "5"));
}

INSTANTIATE_TEST_SUITE_P(BothWays, DeadLettersInBulkTest,
                         testing::Values(SendLetters::kToGroup, SendLetters::kToTopic));

TEST(RedriveRunTest, NoLetterOfAMessageGroupOvertakesOneThatAFullTopicRefusesOrDrops) {
  const common::LogCapture quiet;
  for (const index::Overflow overflow : {index::Overflow::kReject, index::Overflow::kDropNewest}) {
    LetterWorld world({.messages = 3, .overflow = overflow});
    world.AddOrderedLetters(NumberedLetters(5));

    const RetriedLetters first = world.Run(LetterWorld::CommandTo(SendLetters::kToTopic));

    EXPECT_TRUE(first.ends_run);
    ASSERT_THAT(first.results, testing::SizeIs(4));
    EXPECT_EQ(first.results.back().outcome, RetriedLetter::Outcome::kRefused);
    EXPECT_THAT(world.Drain("t", "g"), testing::ElementsAre("a-0", "a-1", "a-2"));
    world.scheduler.RunFor(absl::Seconds(2));
    EXPECT_FALSE(world.Run(LetterWorld::CommandTo(SendLetters::kToTopic)).ends_run);
    EXPECT_THAT(world.Drain("t", "g"), testing::ElementsAre("a-3", "a-4"));
  }
}

TEST(RedriveRunTest, ASmallLetterDoesNotOvertakeOneThatIsLargerThanTheTopicsCapacity) {
  const common::LogCapture quiet;
  LetterWorld world({.bytes = 2000});
  world.AddOrderedLetters({"a-0", "a-" + std::string(3000, 'x'), "a-2"});

  EXPECT_TRUE(world.Run(LetterWorld::CommandTo(SendLetters::kToTopic)).ends_run);

  EXPECT_THAT(world.Drain("t", "g"), testing::ElementsAre("a-0"));
}

TEST(RedriveRunTest, CopiesFromAnotherShardAreStoredUpToTheFirstRefusal) {
  const common::LogCapture quiet;
  LetterWorld world({.messages = 3});
  std::vector<std::string> copies;
  for (const NewMessage& message : ShardWorld::MakeFifo("t", NumberedLetters(5)).messages)
    copies.push_back(message.record.Flat());
  const auto store = [&] {
    return world.Ask<size_t>([&](auto done) { world.shard->StoreRedrives("t", copies, done); });
  };

  EXPECT_EQ(store().value(), 3U);
  EXPECT_TRUE(absl::IsResourceExhausted(store().status()));

  EXPECT_THAT(world.Drain("t", "g"), testing::ElementsAre("a-0", "a-1", "a-2"));
}

TEST(DeadLetterMoveTest, ACleanStopAtAnyStepLeavesOneLetter) {
  const common::LogCapture quiet;
  bool was_under_way = true;
  for (int steps = 0; was_under_way; ++steps) {
    LetterWorld world;
    world.definitions.groups["once"] = {.name = "once", .version = 53, .retry = {.max_attempts = 1}};
    ASSERT_TRUE(world.Send("t", {"dies"}).ok());
    ASSERT_THAT(world.Receive("t", "once").value(), testing::SizeIs(1));
    ASSERT_TRUE(
        world.scheduler.RunUntil([&] { return world.definitions.topics.contains("%DLQ%once"); }, absl::Hours(1)));
    int left = steps;
    world.scheduler.RunUntil([&] { return world.counts.dead_lettered > 0 || left-- == 0; }, absl::Minutes(1));
    was_under_way = world.counts.dead_lettered == 0;

    world.Stop();
    world.Start();
    world.scheduler.RunFor(absl::Minutes(2));

    ASSERT_THAT(world.Drain("%DLQ%once", "undertaker"), testing::ElementsAre("dies")) << steps;
  }
}

}  // namespace
}  // namespace fulmar::broker
