#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/stream/stream_testing.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class PublishSessionTest : public ::testing::Test {
 protected:
  // Starts the shard, and sends all batches at once.
  TestPublisher& Publish(const std::vector<std::vector<std::string>>& batches) {
    world.Serve();
    TestPublisher& stream = world.Publisher();
    for (size_t i = 0; i < batches.size(); ++i) stream.Send(BatchOf(i + 1, batches[i]));
    stream.CloseRequests();
    world.Pass();
    return stream;
  }

  StreamWorld world{sim::TestSeed()};
};

TEST_F(PublishSessionTest, AnswersInOrderWithRunsOfOffsets) {
  const TestPublisher& stream = Publish({{"a"}, {"b", "c", "d"}, {"e"}});

  ASSERT_EQ(stream.responses.size(), 3U);
  EXPECT_EQ(TextOf(stream.responses[1]), R"(sequence: 2 shard: "shard-a" runs { first_offset: 1 count: 3 })");
  EXPECT_EQ(stream.end, absl::OkStatus());
  world.Restart(&ShardWorld::LosePower);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b", "c", "d", "e"));
}

TEST_F(PublishSessionTest, ABadBatchEndsTheStreamAfterTheEarlierAnswers) {
  const TestPublisher& stream = Publish({{"a"}, {"b"}, {"c", ""}, {"d"}});

  EXPECT_EQ(stream.responses.size(), 2U);
  EXPECT_EQ(V2CodeOf(stream.end.value()), v2pb::MESSAGE_BODY_EMPTY);
  EXPECT_THAT(stream.end->message(), HasSubstr("batch 3"));
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b"));
}

TEST_F(PublishSessionTest, TheErrorOfABatchWithoutANumberNamesNone) {
  world.Serve();
  TestPublisher& stream = world.Publisher();

  stream.Send(BatchOf(0, {""}));
  world.Pass();

  EXPECT_EQ(V2CodeOf(stream.end.value()), v2pb::MESSAGE_BODY_EMPTY);
  EXPECT_THAT(stream.end->message(), testing::Not(HasSubstr("batch 0")));
}

TEST_F(PublishSessionTest, TheShardRefusesWhatWasPostedAfterARefusedBatch) {
  world.topic.capacity.messages = 3;
  world.Serve();
  TestPublisher& stream = world.Publisher();
  stream.Send(BatchOf(1, {"a"}));
  world.Pass();

  stream.Send(BatchOf(2, {"too", "many", "now"}));
  for (int i = 3; i < 10; ++i) stream.Send(BatchOf(i, {"fits"}));
  world.Pass();

  EXPECT_EQ(V2CodeOf(stream.end.value()), v2pb::TOO_MANY_REQUESTS);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a"));
}

// Too many repeats are refused at once, while the rest of their send waits for the disk. The callbacks here do not tell
// the chain, so only the shard can have cut it.
TEST_F(PublishSessionTest, TheShardCutsTheChainAsSoonAsAPartOfASendFails) {
  using Answer = absl::StatusOr<std::vector<SendOutcome>>;
  world.topic.dedup_window = absl::Minutes(1);
  Publish({{"a"}});
  std::vector commands = {ShardWorld::MakeSend("t", {"b"}, ""), ShardWorld::MakeSend("t", {"overtakes"}, "")};
  commands[0].messages = std::vector(100, commands[0].messages.front());
  const auto chain = std::make_shared<SendChain>();
  std::vector<Answer> answers(commands.size());

  for (size_t i = 0; i < commands.size(); ++i) {
    commands[i].chain = chain;
    commands[i].number_in_chain = i;
    world.shard->Send(std::move(commands[i]), [&answers, i](Answer answer) { answers[i] = std::move(answer); });
  }
  world.Pass();

  ASSERT_EQ(answers[0].status(), absl::OkStatus());
  EXPECT_EQ(answers[0]->front().status, absl::OkStatus());
  EXPECT_EQ(V2CodeOf(answers[0]->back().status), v2pb::TOO_MANY_REQUESTS);
  EXPECT_THAT(answers[1].status().message(), HasSubstr("must not overtake"));
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b"));
}

TEST_F(PublishSessionTest, RunsNameThePlaceOfEachMessageOfABatchOverSeveralQueues) {
  world.topic.queues = 4;
  std::vector<std::string> bodies;
  std::vector<std::pair<int64_t, int64_t>> expected, answered;
  std::vector<int64_t> next_offset(4);
  for (int i = 0; i < 60; ++i) {
    const std::string group = std::to_string(i / 3);
    const uint64_t queue = MessageGroupHash(group) % next_offset.size();
    bodies.push_back(group + "-" + std::to_string(i));
    expected.emplace_back(queue, next_offset[queue]++);
  }

  const TestPublisher& stream = Publish({bodies});

  ASSERT_EQ(stream.responses.size(), 1U);
  for (const auto& run : stream.responses[0].runs()) {
    for (int64_t i = 0; i < run.count(); ++i) answered.emplace_back(run.queue(), run.first_offset() + i);
  }
  EXPECT_EQ(answered, expected);
  EXPECT_EQ(world.counts.stored, bodies.size());
}

TEST_F(PublishSessionTest, GoesOnAfterBatchesThatAFullTopicHasDropped) {
  world.topic.capacity = {.messages = 3, .overflow = index::Overflow::kDropNewest};

  const TestPublisher& stream = Publish({{"a", "b"}, {"c", "d"}, {"e"}});

  ASSERT_EQ(stream.responses.size(), 3U);
  EXPECT_EQ(TextOf(stream.responses[1].runs(0)), "first_offset: -1 count: 2");
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b", "e"));
}

TEST_F(PublishSessionTest, StopsReadingWhileTheShardDoesNotAnswer) {
  world.topic.capacity = {.messages = 1, .overflow = index::Overflow::kSlowDown};

  const TestPublisher& stream = Publish(std::vector(30, std::vector{std::string(512 << 10, 'x')}));

  EXPECT_FALSE(stream.end.has_value());
  EXPECT_GT(stream.unsent(), 10U);
}

TEST_F(PublishSessionTest, AFullTopicSaysSoBeforeTheClientGivesUp) {
  world.topic.capacity = {.messages = 1, .overflow = index::Overflow::kSlowDown};
  Publish({{"a"}});
  TestPublisher& stream = world.Publisher();
  spb::PublishRequest request = BatchOf(1, {"b"});
  request.set_timeout_ms(5000);

  stream.Send(request);

  world.Pass(4);
  EXPECT_FALSE(stream.end.has_value());
  world.Pass(0.8);
  EXPECT_THAT(stream.end.value().message(), HasSubstr("topic 't' is full"));
}

TEST_F(PublishSessionTest, ABatchOfAnEarlierGenerationIsRefusedAlsoAfterItsSuccessorHasEnded) {
  world.Serve();
  const auto send = [&](TestPublisher& stream, const std::string& body, const std::string& fence) {
    spb::PublishRequest request = BatchOf(1, {body});
    MergeText(fence, &request);
    stream.Send(request);
    world.Pass();
  };
  TestPublisher &stalled = world.Publisher(), &next = world.Publisher(), &other = world.Publisher();
  send(stalled, "g-1", "fence {producer: 7}");
  send(next, "g-2", "fence {producer: 7 generation: 1}");
  send(next, "g-3", "fence {producer: 7 generation: 1}");
  next.CloseRequests();

  send(stalled, "g-2", "fence {producer: 7}");
  send(other, "g-of another producer", "fence {producer: 8}");
  send(other, "g-without a fence", "");

  EXPECT_EQ(V2CodeOf(stalled.end.value()), v2pb::PRECONDITION_FAILED);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("g-1", "g-2", "g-3", "g-of another producer", "g-without a fence"));
}

TEST_F(PublishSessionTest, ANewLeaderRefusesABatchWithTheEpochOfAnEarlierOne) {
  world.Serve();
  // Returns the epoch that a refusal names.
  const auto send = [&](const std::string& body, const std::string& epoch) {
    spb::PublishRequest request = BatchOf(1, {body});
    MergeText("fence {producer: 7 epoch: " + epoch + "}", &request);
    TestPublisher& stream = world.Publisher();
    stream.Send(request);
    stream.CloseRequests();
    world.Pass();
    const std::string refusal(stream.end.value().message());
    return refusal.substr(refusal.rfind(' ') + 1);
  };
  const std::string first = send("g-without an epoch", "0");
  EXPECT_EQ(send("g-1", first), "");
  world.Restart(&ShardWorld::Kill);

  const std::string second = send("g-late", first);

  EXPECT_EQ(send("g-2", second), "");
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("g-1", "g-2"));
}

TEST_F(PublishSessionTest, AServerThatStopsAnswersAllThatItStores) {
  world.Serve();
  TestPublisher& stream = world.Publisher();
  stream.on_response = [&](const spb::PublishResponse& response) {
    if (response.sequence() == 2) stream.session->Stop(absl::UnavailableError("stopping"));
  };

  for (int i = 1; i < 100; ++i) stream.Send(BatchOf(i, {"a"}));
  world.Pass();

  EXPECT_EQ(stream.end, absl::UnavailableError("stopping"));
  EXPECT_EQ(stream.responses.size(), world.counts.stored);
}

}  // namespace
}  // namespace fulmar::broker
