#include <string>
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
  EXPECT_EQ(stream.responses[1].ShortDebugString(),
            R"(sequence: 2 shard: "shard-a" runs { first_offset: 1 count: 3 })");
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

TEST_F(PublishSessionTest, TheShardRefusesWhatWasPostedAfterARefusedBatch) {
  world.topic.capacity.messages = 3;
  world.Serve();
  TestPublisher& stream = world.Publisher();
  stream.Send(BatchOf(1, {"a"}));
  world.Pass();

  stream.Send(BatchOf(2, {"too", "many", "for", "it"}));
  for (int i = 3; i < 10; ++i) stream.Send(BatchOf(i, {"fits"}));
  world.Pass();

  EXPECT_EQ(V2CodeOf(stream.end.value()), v2pb::TOO_MANY_REQUESTS);
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a"));
}

TEST_F(PublishSessionTest, GoesOnAfterBatchesThatAFullTopicHasDropped) {
  world.topic.capacity = {.messages = 3, .overflow = index::Overflow::kDropNewest};

  const TestPublisher& stream = Publish({{"a", "b"}, {"c", "d"}, {"e"}});

  ASSERT_EQ(stream.responses.size(), 3U);
  EXPECT_EQ(stream.responses[1].runs(0).ShortDebugString(), "first_offset: -1 count: 2");
  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("a", "b", "e"));
}

TEST_F(PublishSessionTest, StopsReadingWhileTheShardDoesNotAnswer) {
  world.topic.capacity = {.messages = 1, .overflow = index::Overflow::kSlowDown};

  const TestPublisher& stream = Publish(std::vector(30, std::vector{std::string(512 << 10, 'x')}));

  EXPECT_FALSE(stream.end.has_value());
  EXPECT_GT(stream.unsent(), 10U);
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
