#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/stream/stream_testing.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class ConsumeSessionTest : public ::testing::Test {
 protected:
  void Store(const std::vector<std::string>& bodies) {
    world.Serve();
    world.Publisher().Send(BatchOf(1, bodies));
    world.Pass();
  }
  TestConsumer& Open(const std::string& fields = "") {
    TestConsumer& stream = world.Consumer(fields);
    world.Pass();
    return stream;
  }
  static std::vector<spb::Batch> Batches(const TestConsumer& stream) {
    std::vector<spb::Batch> batches;
    for (const spb::ConsumeResponse& response : stream.responses) {
      if (response.has_batch()) batches.push_back(response.batch());
    }
    return batches;
  }
  // The bodies with their attempts, and a '|' after each batch.
  static std::string Seen(const TestConsumer& stream) {
    std::string seen;
    for (const spb::Batch& batch : Batches(stream)) {
      for (const v2pb::Message& one : batch.messages())
        absl::StrAppend(&seen, one.body(), one.system_properties().delivery_attempt());
      seen += '|';
    }
    return seen;
  }
  int Settle(TestConsumer& stream, const spb::Batch& batch, const std::string& fields = "") {
    settled.Clear();
    stream.on_response = [this](const spb::ConsumeResponse& response) { settled.MergeFrom(response.settled()); };
    stream.Send(SettleOf(batch, fields));
    world.Pass();
    return settled.status().code();
  }

  StreamWorld world{sim::TestSeed()};
  spb::Settled settled;  // the last one
};

TEST_F(ConsumeSessionTest, EachSettledBatchOpensTheWindowOnce) {
  Store({"a", "b", "c", "d"});
  TestConsumer& stream = Open("window: 2 max_messages: 1");
  EXPECT_TRUE(stream.responses.at(0).has_subscribed());
  ASSERT_EQ(Seen(stream), "a1|b1|");

  EXPECT_EQ(Settle(stream, Batches(stream)[1], "action: KEEP"), v2pb::OK);
  EXPECT_EQ(Settle(stream, Batches(stream)[1]), v2pb::OK);

  EXPECT_EQ(Seen(stream), "a1|b1|c1|");
  EXPECT_EQ(world.counts.acknowledged, 1U);
}

TEST_F(ConsumeSessionTest, RangesOfOneBatchGoDifferentWays) {
  world.group.retry.delays = {absl::Seconds(10)};
  Store({"a", "b", "c", "d"});
  TestConsumer& stream = Open();
  const spb::Batch batch = Batches(stream).at(0);

  EXPECT_EQ(Settle(stream, batch, "action: RETRY ranges {first: 1 count: 1}"), v2pb::OK);
  EXPECT_EQ(Settle(stream, batch, "action: DEAD_LETTER ranges {first: 2 count: 1}"), v2pb::OK);
  EXPECT_EQ(Settle(stream, batch), v2pb::INVALID_RECEIPT_HANDLE);

  ASSERT_EQ(settled.refused_size(), 1);
  EXPECT_EQ(TextOf(settled.refused(0)), "first: 1 count: 2");
  EXPECT_EQ(world.counts.acknowledged, 2U);
  world.Pass(9);
  EXPECT_EQ(Seen(stream), "a1b1c1d1|");
  world.Pass(1);
  EXPECT_EQ(Seen(stream), "a1b1c1d1|b2|");
  EXPECT_THAT(world.Drain("%DLQ%g", "reader"), ElementsAre("c"));
}

TEST_F(ConsumeSessionTest, WrongSettlementsChangeNothing) {
  Store({"a", "b"});
  TestConsumer& stream = Open();
  const spb::Batch batch = Batches(stream).at(0);
  spb::Batch foreign = batch;
  (*foreign.mutable_handle())[3] = '\xff';  // the shard's name, which the error repeats

  for (const char* const fields : {"ranges {count: 3}", "ranges {}", "ranges {count: 2} ranges {first: 1 count: 1}",
                                   "ranges {first: 4294967295 count: 2}", "action: 9"}) {
    EXPECT_EQ(Settle(stream, batch, fields), v2pb::BAD_REQUEST) << fields;
  }
  EXPECT_EQ(Settle(stream, foreign), v2pb::INVALID_RECEIPT_HANDLE);
  EXPECT_EQ(Settle(Open("group: 'other'"), batch), v2pb::INVALID_RECEIPT_HANDLE);

  EXPECT_EQ(Settle(stream, batch), v2pb::OK);
}

TEST_F(ConsumeSessionTest, MessagesAreHeldAsLongAsTheirStreamLivesNotTheirClient) {
  Store({"a"});
  TestConsumer& first = Open("window: 1");
  world.Pass(600);
  const TestConsumer& second = Open();
  ASSERT_EQ(Seen(first), "a1|");

  first.Break();

  world.Pass(4);
  EXPECT_EQ(Seen(second), "");
  world.Pass(2);
  EXPECT_EQ(Seen(second), "a2|");
}

TEST_F(ConsumeSessionTest, AGoodbyeUnderItsClientIdTakesNothingFromAnOpenStream) {
  Store({"a", "b"});
  TestConsumer& staying = Open("window: 1 max_messages: 1");
  ReceiveCommand by_call;
  by_call.client.client_id = "consumer";
  by_call.auto_renew = true;
  ASSERT_TRUE(world.Receive("t", "g", by_call).ok());
  const TestConsumer& other = world.Consumer("", "other");

  for (const char* const group : {"g", "", "h"}) world.shard->ClientTerminated({.client_id = "consumer"}, group);

  world.Pass(3);
  EXPECT_EQ(Seen(other), "b1|") << "what the client has got without a stream";
  world.Pass(600);
  EXPECT_EQ(Seen(other), "b1|");
  staying.CloseRequests();
  world.Pass();
  EXPECT_EQ(Seen(other), "b1|a1|");
}

TEST_F(ConsumeSessionTest, AFailedMessageHoldsUpItsMessageGroupOnlyUntilItExpires) {
  world.topic.type = index::TopicType::kFifo;
  world.group.retry.delays = {absl::Minutes(1)};
  world.Serve();
  spb::PublishRequest request = BatchOf(1, {"x-a", "y-a", "z-a", "x-b", "y-b", "z-b"});
  (*request.mutable_messages(0)->mutable_user_properties())["FULMAR_TTL_MS"] = "2000";
  (*request.mutable_messages(1)->mutable_user_properties())["FULMAR_TTL_MS"] = "10000";
  world.Publisher().Send(request);
  TestConsumer& stream = Open();
  world.Pass(3);

  EXPECT_EQ(Settle(stream, Batches(stream).at(0), "action: RETRY"), v2pb::OK);

  world.Pass(6);
  EXPECT_EQ(Seen(stream), "x-a1y-a1z-a1|x-b1|");
  world.Pass(2);
  EXPECT_EQ(Seen(stream), "x-a1y-a1z-a1|x-b1|y-b1|");
  world.Pass(55);
  EXPECT_EQ(Seen(stream), "x-a1y-a1z-a1|x-b1|y-b1|z-a2|");
}

TEST_F(ConsumeSessionTest, ANewLeaderDeliversAgainWhatNoStreamKeeps) {
  Store({"a", "b"});
  const spb::Batch batch = Batches(Open()).at(0);
  world.Pass(2);
  world.Restart(&ShardWorld::Kill);
  TestConsumer& stream = Open();

  EXPECT_EQ(Settle(stream, batch, "action: KEEP ranges {count: 1}"), v2pb::OK);
  world.Pass(300);

  EXPECT_EQ(Seen(stream), "b1|") << "the other message may have caused a crash";
  EXPECT_EQ(Settle(stream, batch, "ranges {count: 1}"), v2pb::OK);
}

// Returns how many messages it gets.
size_t PullAsClassicMember(auto& world) {
  PullCommand pull{.client = {.client_id = "classic"}, .topic = "t", .group = "g", .offset = 0};
  pull.has_queue = true;
  size_t pulled = 0;
  world.shard->Pull(pull, [&](const auto& outcome) { pulled = outcome.value().messages.size(); });
  world.Pass();
  return pulled;
}

TEST_F(ConsumeSessionTest, AMessageThatAClassicMemberMayHaveReadCannotBeKept) {
  Store({"a"});
  TestConsumer& stream = Open("window: 1 invisible_duration {seconds: 10}");
  world.Pass(11);
  ASSERT_EQ(PullAsClassicMember(world), 1u);

  EXPECT_EQ(Settle(stream, Batches(stream).at(0), "action: KEEP"), v2pb::INVALID_RECEIPT_HANDLE);
}

TEST_F(ConsumeSessionTest, NorCanOneThatWaitsForANewStreamWhenTheClassicMemberReadsIt) {
  Store({"a"});
  TestConsumer& broken = Open("window: 1");
  const auto batch = Batches(broken).at(0);
  world.Pass(30);  // a member would wait for a younger delivery
  broken.Break();
  world.Pass();
  world.shard->ClientTerminated({.client_id = "consumer"}, "g");
  ASSERT_EQ(PullAsClassicMember(world), 1u);

  EXPECT_EQ(Settle(Open("window: 0"), batch, "action: KEEP"), v2pb::INVALID_RECEIPT_HANDLE);
}

TEST_F(ConsumeSessionTest, ACleanEndGivesUntouchedBatchesBackWithoutAnAttempt) {
  Store({"a", "b"});
  TestConsumer& stream = Open("max_messages: 1");

  stream.Send(SettleOf(Batches(stream).at(0)));
  stream.CloseRequests();
  world.Pass();

  EXPECT_EQ(stream.end, absl::OkStatus());
  EXPECT_EQ(stream.responses.back().settled().status().code(), v2pb::OK);
  EXPECT_EQ(Seen(Open()), "b1|");
}

TEST_F(ConsumeSessionTest, ACleanEndGivesKeptAndPartlySettledBatchesBackWithoutAnAttempt) {
  Store({"a", "b", "c"});
  TestConsumer& stream = Open("max_messages: 2");
  ASSERT_EQ(Settle(stream, Batches(stream).at(0), "ranges {count: 1}"), v2pb::OK);
  ASSERT_EQ(Settle(stream, Batches(stream).at(1), "action: KEEP"), v2pb::OK);

  stream.CloseRequests();
  world.Pass(2);

  EXPECT_EQ(Seen(Open()), "b1c1|");
}

TEST_F(ConsumeSessionTest, AChangeOfLeaderDoesNotUseUpTheLastAttempt) {
  world.group.retry = {.max_attempts = 1, .delays = {absl::Seconds(1)}};
  Store({"a"});
  ASSERT_EQ(Seen(Open()), "a1|");
  world.Pass(2);

  world.Restart(&ShardWorld::Kill);
  const TestConsumer& stream = Open();
  world.Pass(60);

  EXPECT_EQ(Seen(stream), "a1|");
}

TEST_F(ConsumeSessionTest, AnEndByTheServerDoesNotUseUpTheLastAttempt) {
  world.group.retry = {.max_attempts = 1, .delays = {absl::Seconds(1)}};
  Store({"a"});
  TestConsumer& stream = Open();

  stream.Send(spb::ConsumeRequest());
  world.Pass(10);

  ASSERT_TRUE(stream.end.has_value());
  EXPECT_EQ(Seen(Open()), "a1|");
}

TEST_F(ConsumeSessionTest, ABatchThatNeverLeftCostsNoAttempt) {
  Store({"a"});
  TestConsumer& stream = world.Consumer();
  stream.SetReading(false);
  world.Pass();

  stream.Break();

  EXPECT_EQ(Seen(Open()), "a1|");
  EXPECT_EQ(world.counts.delivered, 2U);
}

TEST_F(ConsumeSessionTest, AnInvisibleTimeOutlastsTheStreamAndCanBeProlonged) {
  Store({"k-a", "k-b"});
  TestConsumer& first = Open("invisible_duration {seconds: 20}");
  ASSERT_EQ(Seen(first), "k-a1k-b1|");

  EXPECT_EQ(Settle(first, Batches(first)[0], "action: KEEP duration {seconds: 99999}"), v2pb::ILLEGAL_INVISIBLE_TIME);
  EXPECT_EQ(Settle(first, Batches(first)[0], "action: KEEP duration {seconds: 40}"), v2pb::OK);
  first.Break();

  const TestConsumer& second = Open();
  world.Pass(39);
  EXPECT_EQ(Seen(second), "");
  world.Pass(2);
  EXPECT_EQ(Seen(second), "k-a2|");
}

TEST_F(ConsumeSessionTest, AMessageThatKillsItsConsumerBecomesADeadLetterAlone) {
  world.group.retry = {.max_attempts = 4, .delays = {absl::Seconds(1)}};
  Store({"a", "poison", "b"});

  for (int run = 0; run < 10; ++run) {
    TestConsumer& stream = world.Consumer();
    stream.on_response = [&stream](const spb::ConsumeResponse& response) {
      if (Seen(stream).find("poison") != std::string::npos) return stream.Break();
      if (response.has_batch()) stream.Send(SettleOf(response.batch()));
    };
    world.Pass(10);
  }

  EXPECT_EQ(world.counts.acknowledged, 2U);
  EXPECT_THAT(world.Drain("%DLQ%g", "reader"), ElementsAre("poison"));
}

TEST_F(ConsumeSessionTest, AQuotaSlowsTheStreamDownWithoutEndingIt) {
  world.options.client_quota.messages = 10;
  Store(std::vector<std::string>(60, "a"));

  const TestConsumer& stream = Open("window: 64 max_messages: 5");

  EXPECT_LE(world.counts.delivered, 15U);
  world.Pass(6);
  EXPECT_EQ(world.counts.delivered, 60U);
  EXPECT_FALSE(stream.end.has_value());
}

TEST_F(ConsumeSessionTest, AClientThatDoesNotReadGetsLittleAndThenAnError) {
  Store(std::vector(30, std::string(200 << 10, 'x')));
  TestConsumer& stream = world.Consumer("window: 64");
  stream.SetReading(false);

  world.Pass(320);

  EXPECT_LE(stream.unread(), 10U);
  EXPECT_EQ(world.Drain("t", "g").size(), 30U);
  stream.SetReading(true);
  world.Pass();
  EXPECT_THAT(stream.end.value().message(), HasSubstr("has not read its responses"));
}

}  // namespace
}  // namespace fulmar::broker
