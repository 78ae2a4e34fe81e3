#include "services/classic/wire/heartbeat.h"

#include <gtest/gtest.h>

#include <string>

#include "services/classic/wire/json_body.h"

namespace fulmar::classic {
namespace {

TEST(HeartbeatTest, ReadsThatOfTheJavaClient) {
  const absl::StatusOr<Heartbeat> beat = ParseHeartbeat(
      R"({"clientID":"10.0.0.9@4711#99","heartbeatFingerprint":0,"withoutSub":false,"producerDataSet":[{"groupName":"p"},{"groupName":"CLIENT_INNER_PRODUCER"}],)"
      R"("consumerDataSet":[{"groupName":"g","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_LAST_OFFSET","unitMode":false,)"
      R"("subscriptionDataSet":[{"topic":"t","subString":"a > 1","expressionType":"SQL92","tagsSet":[],"codeSet":[],"subVersion":1797914633497,"classFilterMode":false},)"
      R"({"topic":"%RETRY%g","subString":"*","expressionType":"TAG"}]}]})");

  ASSERT_TRUE(beat.ok()) << beat.status();
  EXPECT_EQ(beat->client_id, "10.0.0.9@4711#99");
  EXPECT_EQ(beat->producer_groups, (std::vector<std::string>{"p", "CLIENT_INNER_PRODUCER"}));
  ASSERT_EQ(beat->consumer_groups.size(), 1u);
  const ConsumerGroup& group = beat->consumer_groups[0];
  EXPECT_EQ(group.name, "g");
  EXPECT_FALSE(group.is_broadcast);
  EXPECT_EQ(group.from, "CONSUME_FROM_LAST_OFFSET");
  EXPECT_EQ(group.subscriptions,
            (std::vector<Subscription>{{.topic = "t", .expression = "a > 1", .is_sql = true, .version = 1797914633497},
                                       {.topic = "%RETRY%g", .expression = "*"}}));
}

TEST(HeartbeatTest, TakesNullForAnEmptyList) {
  const absl::StatusOr<Heartbeat> beat = ParseHeartbeat(R"({"clientID":"c","producerDataSet":null})");
  ASSERT_TRUE(beat.ok()) << beat.status();
  EXPECT_TRUE(beat->producer_groups.empty());
}

TEST(HeartbeatTest, SaysWhatIsWrong) {
  EXPECT_EQ(ParseHeartbeat("{").status().message(), "the heartbeat is no JSON object");
  EXPECT_EQ(ParseHeartbeat("{}").status().message(), "the heartbeat has no clientID");
  EXPECT_EQ(ParseHeartbeat(R"({"clientID":"c","consumerDataSet":[7]})").status().message(),
            "the heartbeat has a consumer group without a name");
  EXPECT_FALSE(
      ParseHeartbeat(R"({"clientID":"c","consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{}]}]})").ok());
}

// Two bytes each, of which one becomes more than fifty.
TEST(HeartbeatTest, WhatWouldTakeMuchMemoryIsRefusedBeforeItDoes) {
  std::string text = R"({"clientID":"c","x":[)";
  for (size_t i = 0; i < kMaxJsonParts; ++i) text += "[],";
  EXPECT_EQ(ParseHeartbeat(text + "[]]}").status().message(), "the heartbeat has more than 262144 parts");
  EXPECT_EQ(ParseHeartbeat(R"({"clientID":")" + std::string(256, 'c') + R"("})").status().message(),
            "the heartbeat has a clientID of more than 255 bytes");
}

}  // namespace
}  // namespace fulmar::classic
