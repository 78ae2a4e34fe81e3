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
#include "services/broker/send/placement.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/encoding/wire_writer.h"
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

// The records name their message group, as those of real producers do.
SendCommand OrderedSendOf(const std::string& topic, const Bodies& bodies) {
  SendCommand send = ShardWorld::MakeFifo(topic, bodies);
  for (NewMessage& message : send.messages) {
    MessageView view = ParseMessageRecord(message.record).value();
    std::string system(view.system);
    wire::Writer(system).Bytes(kMessageGroupField, "a");
    view.system = system;
    message.record = EncodeMessageRecord(view);
  }
  return send;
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
    definitions.groups["marks"] = {.name = "marks", .version = 49, .order = index::DeliveryOrder::kConcurrent};
    definitions.topics["t"] = {
        .name = "t", .topic_id = 51, .version = 51, .type = index::TopicType::kMixed, .queues = 4};
    definitions.topics["t"].capacity = capacity;
    definitions.topics["%DLQ%g"] = {
        .name = "%DLQ%g", .topic_id = 52, .version = 52, .type = index::TopicType::kMixed, .queues = 1};
    Start();
    EXPECT_THAT(Consume(), testing::IsEmpty());  // This subscribes the group.
  }

  // They have failed in the queues in turn, three in each.
  void AddLetters(SendCommand send) {
    int32_t number = 0;
    for (NewMessage& message : send.messages)
      message.record =
          EncodeCopy(ParseMessageRecord(message.record).value(), {.topic = "t", .queue = number++ / 3 % 4});
    ASSERT_TRUE(Ask<std::vector<SendOutcome>>([&](auto done) { shard->Send(send, done); }).ok());
  }
  void AddOrderedLetters(const Bodies& bodies) { AddLetters(OrderedSendOf("%DLQ%g", bodies)); }

  // All that the group gets in its topic, also as retries.
  Bodies Consume() {
    ReceiveCommand receive;
    receive.wait = absl::Seconds(1);
    Bodies bodies;
    for (auto got = Receive("t", "g", receive); got.ok() && !got->empty(); got = Receive("t", "g", receive)) {
      for (const Delivered& one : *got) {
        bodies.push_back(Body(one));
        EXPECT_EQ(Ack("t", "g", one.receipt_handle), absl::OkStatus());
      }
    }
    return bodies;
  }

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
  EXPECT_THAT(world.Consume(), testing::UnorderedElementsAreArray(bodies));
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

    ASSERT_EQ(LastOfEach(world.Consume()), bodies) << steps;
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

    ASSERT_EQ(world.Consume(), bodies) << steps;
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
  EXPECT_THAT(world.Consume(), testing::UnorderedElementsAre("1", "2", "3", "4", "5"));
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
    EXPECT_THAT(world.Consume(), testing::ElementsAre("a-0", "a-1", "a-2"));
    world.scheduler.RunFor(absl::Seconds(2));
    EXPECT_FALSE(world.Run(LetterWorld::CommandTo(SendLetters::kToTopic)).ends_run);
    EXPECT_THAT(world.Consume(), testing::ElementsAre("a-3", "a-4"));
  }
}

TEST(RedriveRunTest, AfterASendOfSeveralIsRefusedEachLetterGetsItsOwnAnswer) {
  const common::LogCapture quiet;
  LetterWorld world;
  world.definitions.topics["plain"] = {
      .name = "plain", .topic_id = 54, .version = 54, .type = index::TopicType::kNormal, .queues = 1};
  world.AddLetters(ShardWorld::MakeSend("%DLQ%g", {"1", "2"}, ""));
  world.AddOrderedLetters(NumberedLetters(3));
  world.AddLetters(ShardWorld::MakeSend("%DLQ%g", {"3", "4"}, ""));
  RetryLettersCommand command = LetterWorld::CommandTo(SendLetters::kToTopic);
  command.redrive = {.to = "plain", .allowed_topics = {"plain"}};

  const RetriedLetters batch = world.Run(command);

  EXPECT_FALSE(batch.ends_run);
  EXPECT_EQ(std::ranges::count(batch.results, RetriedLetter::Outcome::kRefused, &RetriedLetter::outcome), 3);
  EXPECT_THAT(world.Drain("plain", "reader"), testing::ElementsAre("1", "2", "3", "4"));
}

TEST(RedriveRunTest, ASmallLetterDoesNotOvertakeOneThatIsLargerThanTheTopicsCapacity) {
  const common::LogCapture quiet;
  LetterWorld world({.bytes = 2000});
  world.AddOrderedLetters({"a-0", "a-" + std::string(3000, 'x'), "a-2"});

  EXPECT_TRUE(world.Run(LetterWorld::CommandTo(SendLetters::kToTopic)).ends_run);

  EXPECT_THAT(world.Consume(), testing::ElementsAre("a-0"));
}

TEST(RedriveRunTest, CopiesFromAnotherShardAreStoredUpToTheFirstRefusal) {
  const common::LogCapture quiet;
  LetterWorld world({.messages = 3});
  std::vector<std::string> copies;
  for (const NewMessage& message : OrderedSendOf("t", NumberedLetters(5)).messages)
    copies.push_back(message.record.Flat());
  const auto store = [&] {
    return world.Ask<size_t>([&](auto done) { world.shard->StoreRedrives("t", copies, done); });
  };

  EXPECT_EQ(store().value(), 3U);
  EXPECT_TRUE(absl::IsResourceExhausted(store().status()));

  EXPECT_THAT(world.Consume(), testing::ElementsAre("a-0", "a-1", "a-2"));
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
