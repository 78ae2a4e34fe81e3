#include "services/mirror/plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

using testing::ElementsAre;
using testing::Key;

Plan PlanOf(const std::vector<std::string>& chosen) {
  BrokerContents broker = *BrokerContents::Parse(
      "a",
      {"{}", R"({"subscriptionGroupTable":{"my_g":{},"other":{},"TOOLS_CONSUMER":{}}})",
       R"({"offsetTable":{"my_t@my_g":{0:17},"%RETRY%my_g_my_t@my_g":{0:2},"news@other":{0:1},"my_t@deleted":{0:1}}})"});
  for (const char* topic :
       {"my_t", "news", "%RETRY%my_g", "%RETRY%my_g_my_t", "%RETRY%my_g+my_t", "%DLQ%my_g", "%DLQ%other",
        "%RETRY%TOOLS_CONSUMER", "TBW102", "RMQ_SYS_TRANS_HALF_TOPIC", "a", "Main", "Main_REPLY_TOPIC"})
    broker.topics[topic] = {.queues = 1, .readable = 1};
  return MakePlan({{"a", broker}}, {"Main"}, chosen);
}

TEST(PlanTest, LeavesOutWhatRocketMqHasForItself) {
  const Plan plan = PlanOf({});

  EXPECT_THAT(plan.topics,
              ElementsAre(Key("%DLQ%my_g"), Key("%DLQ%other"), Key("%RETRY%my_g"), Key("my_t"), Key("news")));
  EXPECT_THAT(plan.groups, ElementsAre(Key("my_g"), Key("other")));
  EXPECT_THAT(plan.topics.at("my_t").positions, ElementsAre(testing::Pair("my_g", Positions{{{"my_t", "a", 0}, 17}})));
}

TEST(PlanTest, AChosenTopicBringsItsGroupsWithAllTheirRetries) {
  const Plan plan = PlanOf({"my_t"});

  EXPECT_THAT(plan.topics, ElementsAre(Key("%DLQ%my_g"), Key("%RETRY%my_g"), Key("my_t")));
  EXPECT_EQ(plan.topics.at("%RETRY%my_g").queues.size(), 3);
  EXPECT_EQ(plan.topics.at("%RETRY%my_g").positions.at("my_g").at({"%RETRY%my_g_my_t", "a", 0}), 2);
}

TEST(PlanTest, ATopicWithTooManyQueuesIsRefusedAndNotCopiedInPart) {
  const auto contents =
      BrokerContents::Parse("a", {R"({"topicConfigTable":{"t":{"readQueueNums":5000}}})", "{}", "{}"});

  EXPECT_THAT(contents.status().ToString(), testing::HasSubstr("'t' has 5000 queues"));
}

TEST(LooseJsonTest, QuotesNumbersThatAreKeysAndNothingElse) {
  EXPECT_EQ(ParseLooseJson(R"({0:"10.0.0.7:10911",-1:2,"a\"3:":[4]})", "")->dump(),
            R"({"-1":2,"0":"10.0.0.7:10911","a\"3:":[4]})");
  EXPECT_FALSE(ParseLooseJson(R"({"a\)", "").ok());
}

}  // namespace
}  // namespace fulmar::mirror
