#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/classic/admin/admin_broker_calls.h"
#include "services/classic/admin/admin_group_calls.h"
#include "services/classic/admin/admin_reset_calls.h"
#include "services/classic/admin/admin_topic_calls.h"
#include "services/classic/admin/lookup_calls.h"
#include "services/classic/consume/consume_offsets.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/monitoring/metrics.h"

// What mqadmin asks a broker, before a whole shard on simulated time.
namespace fulmar::classic {
namespace {

using testing::HasSubstr;

struct UnusedRoutes final : registry::RouteSource {
  void QueryRoute(registry::RouteQuery, absl::AnyInvocable<void(absl::StatusOr<registry::Route>) &&>) override {}
  void QueryAssignment(registry::AssignmentQuery,
                       absl::AnyInvocable<void(absl::StatusOr<registry::Assignment>) &&>) override {}
};

class AdminCallsTest : public testing::Test {
 protected:
  AdminCallsTest() {
    world_.Start();
    calls_.emplace(Core{.shard = *world_.shard,
                        .routes = routes_,
                        .loop = loop_,
                        .clock = world_.clock,
                        .random = world_.random,
                        .access = &access_,
                        .shard_name = "broker-a"});
    const auto disk = [] { return DiskSpace{.total_bytes = 4 << 20, .free_bytes = 1 << 20}; };
    AddAdminBrokerCalls(*calls_, traffic_, {.version = "Fulmar 1", .settings = {}, .disk = disk});
    AddAdminTopicCalls(*calls_, world_.definitions, traffic_);
    AddAdminGroupCalls(*calls_, world_.definitions, clients_, traffic_);
    AddAdminResetCalls(*calls_);
    AddLookupCalls(*calls_, world_.definitions);
    AddOffsetHandlers(*calls_);
  }

  using Values = std::vector<std::pair<std::string, std::string>>;
  Frame Ask(RequestCode code, const Values& fields, std::string body = "") {
    Frame request{.code = code, .opaque = 1};
    for (const auto& [name, value] : fields) request.fields.Add(name, value);
    request.body = common::SharedBytes(std::move(body));
    auto answer = std::make_shared<std::optional<Frame>>();
    loop_.Invoke(
        [&] { calls_->Serve(tool_, std::move(request), [answer](Frame frame) { *answer = std::move(frame); }); });
    EXPECT_TRUE(world_.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10))) << "code " << code;
    return answer->value_or(Frame{.code = -1});
  }
  std::string Body(RequestCode code, const Values& fields) {
    const Frame answer = Ask(code, fields);
    return answer.code == kSuccess ? std::string(answer.body.view()) : absl::StrCat(answer.code, ": ", answer.remark);
  }
  static Values TopicFields(const std::string& topic, int queues, int perm = 6, const std::string& attributes = "") {
    return {{"topic", topic},
            {"defaultTopic", "TBW102"},
            {"readQueueNums", absl::StrCat(queues)},
            {"writeQueueNums", absl::StrCat(queues)},
            {"perm", absl::StrCat(perm)},
            {"topicFilterType", "SINGLE_TAG"},
            {"order", "false"},
            {"attributes", attributes}};
  }
  std::vector<StoredMessage> Messages(const Frame& answer) {
    kept_.push_back(answer.body);
    std::vector<StoredMessage> messages;
    for (std::string_view body = kept_.back().view(); !body.empty();) messages.push_back(*TakeStoredMessage(body));
    return messages;
  }
  // A member of group "g" that consumes topic "t".
  std::shared_ptr<Session> Connect(const std::string& id) {
    auto session = std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 10911), loop_,
                                             [this](Frame frame) { told_.push_back(std::move(frame)); });
    session->TakeForm({.language = kGo, .version = 317});
    session->Take({.client_id = id,
                   .producer_groups = {"p"},
                   .consumer_groups = {{.name = "g",
                                        .type = "CONSUME_PASSIVELY",
                                        .from = "CONSUME_FROM_FIRST_OFFSET",
                                        .subscriptions = {{.topic = "t", .expression = "a || b"}}}}});
    clients_.OnHeartbeat(*session);
    return session;
  }

  broker::ShardWorld world_{22};
  sim::SimExecutor loop_{world_.scheduler, "loop"};
  common::Metrics metrics_;
  security::AccessControl access_{world_.clock, metrics_, {.allows_plaintext = true}};
  UnusedRoutes routes_;
  Clients clients_;
  broker::Traffic traffic_;
  std::optional<Calls> calls_;
  std::shared_ptr<Session> tool_ =
      std::make_shared<Session>(Host::Of("10.0.0.8", 4712), Host::Of("10.0.0.1", 10911), loop_, [](const Frame&) {});
  std::vector<Frame> told_;  // to the members
  std::vector<common::SharedBytes> kept_;
};

TEST_F(AdminCallsTest, ATopicIsMadeChangedAndDeleted) {
  EXPECT_EQ(Ask(kUpdateAndCreateTopic, TopicFields("new", 8)).code, kSuccess);
  EXPECT_EQ(Ask(kUpdateAndCreateTopic, TopicFields("new", 8)).code, kSuccess) << "each broker is asked";
  EXPECT_EQ(world_.definitions.topics.at("new").type, index::TopicType::kMixed);
  EXPECT_THAT(Body(kGetTopicConfig, {{"topic", "new"}}), HasSubstr(R"("readQueueNums":8)"));

  EXPECT_EQ(Ask(kUpdateAndCreateTopic, TopicFields("ordered", 2, 6, "+message.type=FIFO")).code, kSuccess);
  EXPECT_THAT(Body(kGetTopicConfig, {{"topic", "ordered"}}), HasSubstr(R"({"message.type":"FIFO"})"));

  EXPECT_EQ(Ask(kDeleteTopicInBroker, {{"topic", "new"}}).code, kSuccess);
  EXPECT_EQ(Ask(kDeleteTopicInBroker, {{"topic", "new"}}).code, kSuccess);
  EXPECT_EQ(Body(kGetTopicConfig, {{"topic", "new"}}), "17: topic 'new' does not exist");
}

// The store has changed, as by the request to another broker, and this shard has not been told.
TEST_F(AdminCallsTest, AChangeIsAnsweredWhenTheShardUsesIt) {
  ASSERT_TRUE(world_.Send("t", {"one"}).ok());
  ASSERT_EQ(world_.Drain("t", "g").size(), 1u);
  ASSERT_TRUE(world_.Send("t", {"two"}).ok());
  index::GroupDefinition& group = world_.definitions.groups.at("g");
  group.suspended = true;
  ++group.version;

  EXPECT_EQ(Ask(kUpdateAndCreateSubscriptionGroup, {}, R"({"groupName":"g","consumeEnable":false})").code, kSuccess);

  EXPECT_THAT(world_.Drain("t", "g"), testing::IsEmpty());
}

TEST_F(AdminCallsTest, ADeletionIsAnsweredWhenTheShardHasCarriedItOut) {
  ASSERT_TRUE(world_.Send("t", {"one"}).ok());
  ASSERT_EQ(world_.Drain("t", "g").size(), 1u);
  world_.definitions.news_take = absl::Seconds(1);

  EXPECT_EQ(Ask(kDeleteSubscriptionGroup, {{"groupName", "g"}}).code, kSuccess);
  EXPECT_EQ(world_.Status().groups, 0);
  EXPECT_EQ(Ask(kDeleteTopicInBroker, {{"topic", "t"}}).code, kSuccess);
  EXPECT_EQ(world_.Status().topics, 0);
}

TEST_F(AdminCallsTest, ADeletionIsAnsweredInTimeAlthoughTheShardDoesNotHearOfIt) {
  ASSERT_TRUE(world_.Send("t", {"one"}).ok());
  world_.definitions.news_take = absl::Minutes(1);
  for (const bool is_held : {false, true}) {
    world_.definitions.hold = is_held;
    const absl::Time began = world_.clock.Now();

    EXPECT_EQ(Ask(kDeleteTopicInBroker, {{"topic", "t"}}).code, kSuccess);

    EXPECT_LT(world_.clock.Now() - began, absl::Seconds(4));
  }
  world_.definitions.Release();
  world_.scheduler.RunFor(absl::Seconds(5));  // the late word of the shard is no second answer
}

TEST_F(AdminCallsTest, SettingsThatNoTopicHasAreRefusedByName) {
  EXPECT_THAT(Ask(kUpdateAndCreateTopic, TopicFields("new", 8, 4)).remark, HasSubstr("permission 4"));
  EXPECT_THAT(Ask(kUpdateAndCreateTopic, TopicFields("new", 0)).remark, HasSubstr("0 queues, expected 1 to"));
  EXPECT_THAT(Ask(kUpdateAndCreateTopic, TopicFields("new", 8, 6, "+x=y")).remark, HasSubstr("attribute '+x=y'"));
  EXPECT_FALSE(world_.definitions.topics.contains("new"));
}

TEST_F(AdminCallsTest, TheStateOfATopicHasEachQueue) {
  ASSERT_TRUE(world_.Send("t", {"one", "two"}).ok());
  const std::string stored = absl::StrCat(absl::ToUnixMillis(world_.clock.Now()));

  const std::string state = Body(kGetTopicStatsInfo, {{"topic", "t"}});

  EXPECT_THAT(state, HasSubstr(R"({"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"t"}:{"lastUpdate)"));
  EXPECT_THAT(state, HasSubstr(absl::StrCat(R"("lastUpdateTimestamp":)", stored.substr(0, stored.size() - 3))));
  EXPECT_THAT(state, HasSubstr(R"("topicPutTps":0)"));
  EXPECT_EQ(Body(kGetTopicStatsInfo, {{"topic", "absent"}}), "17: topic 'absent' does not exist");
}

TEST_F(AdminCallsTest, AGroupIsMadeChangedAndDeleted) {
  EXPECT_EQ(Ask(kUpdateAndCreateSubscriptionGroup, {}, R"({"groupName":"new","retryMaxTimes":3})").code, kSuccess);
  EXPECT_EQ(world_.definitions.groups.at("new").retry.max_attempts, 4);
  EXPECT_EQ(Ask(kUpdateAndCreateSubscriptionGroup, {}, R"({"groupName":"new","consumeEnable":false})").code, kSuccess);
  EXPECT_TRUE(world_.definitions.groups.at("new").suspended);
  EXPECT_THAT(Body(kGetSubscriptionGroupConfig, {{"group", "new"}}), HasSubstr(R"("retryMaxTimes":3)"));

  EXPECT_EQ(Ask(kDeleteSubscriptionGroup, {{"groupName", "new"}}).code, kSuccess);
  EXPECT_EQ(Body(kGetSubscriptionGroupConfig, {{"group", "new"}}), "24: group 'new' does not exist");
  EXPECT_EQ(Ask(kUpdateAndCreateSubscriptionGroup, {}, R"({"retryMaxTimes":3})").remark,
            "the group's configuration has no groupName");
}

TEST_F(AdminCallsTest, ProgressIsShownAndTakenBackWithItsMembers) {
  ASSERT_TRUE(world_.Send("t", {"one", "two", "three"}).ok());
  world_.Drain("t", "g");
  ASSERT_THAT(Body(kGetConsumeStats, {{"consumerGroup", "g"}}), HasSubstr(R"("consumerOffset":)"));
  ASSERT_THAT(Body(kQueryTopicConsumeByWho, {{"topic", "t"}}), R"({"groupList":["g"]})");
  const auto session = Connect("member");

  const std::string offsets =
      Body(kInvokeBrokerToResetOffset, {{"topic", "t"}, {"group", "g"}, {"timestamp", "0"}, {"isForce", "true"}});

  EXPECT_THAT(offsets, HasSubstr(R"("queueId":0,"topic":"t"}:0)"));
  const absl::StatusOr<broker::GroupState> group = world_.Group("g");
  ASSERT_TRUE(group.ok());
  for (const broker::GroupQueueState& queue : group->queues) EXPECT_EQ(queue.cursor, 0);
  EXPECT_TRUE(told_.empty()) << "the shard decides who is told: tests/integration/classic_groups.py";
}

TEST_F(AdminCallsTest, OneQueueCanBeSetToAnOffset) {
  for (int queue = 0; queue < 4; ++queue) ASSERT_TRUE(world_.Send("t", {"one", "two"}).ok());
  world_.Drain("t", "g");
  Values reset = {{"topic", "t"}, {"group", "g"}, {"timestamp", "0"}, {"queueId", "1"}};
  EXPECT_EQ(Ask(kInvokeBrokerToResetOffset, reset).remark, "a reset of one queue must name the offset");
  reset.emplace_back("offset", "1");

  EXPECT_EQ(Body(kInvokeBrokerToResetOffset, reset),
            R"({"offsetTable":{{"brokerName":"broker-a","queueId":1,"topic":"t"}:1}})");
  EXPECT_EQ(Ask(kInvokeBrokerToResetOffset, {{"topic", "t"}, {"group", "g"}, {"timestamp", "0"}}).code,
            kInvalidParameter)
      << "without isForce";
}

TEST_F(AdminCallsTest, ConnectionsAreThoseOfTheGroup) {
  EXPECT_THAT(Body(kGetConsumerConnectionList, {{"consumerGroup", "g"}}), "206: no member of group 'g' is connected");
  const auto session = Connect("member");

  const std::string consumers = Body(kGetConsumerConnectionList, {{"consumerGroup", "g"}});

  const std::string connection = R"({"clientAddr":"10.0.0.9:4711","clientId":"member","language":"GO","version":317})";
  EXPECT_THAT(consumers, HasSubstr(connection));
  EXPECT_THAT(consumers, HasSubstr(R"("tagsSet":["a","b"])"));
  EXPECT_EQ(Body(kGetProducerConnectionList, {{"producerGroup", "p"}}),
            absl::StrCat(R"({"connectionSet":[)", connection, "]}"));
  EXPECT_EQ(Body(kGetProducerConnectionList, {{"producerGroup", "q"}}), "1: no producer of group 'q' is connected");
}

TEST_F(AdminCallsTest, AMessageIsFoundByItsIdAndThenByItsPlace) {
  ASSERT_TRUE(world_.Send("t", {"one", "two"}).ok());
  const auto found = world_.Receive("t", "g");
  ASSERT_TRUE(found.ok());
  const std::string id(broker::ParseMessageRecord(found->front().record.view())->message_id);

  const std::vector<StoredMessage> by_id =
      Messages(Ask(kQueryMessage, {{"topic", "t"}, {"key", id}, {"_UNIQUE_KEY_QUERY", "true"}, {"maxNum", "32"}}));
  ASSERT_EQ(by_id.size(), 1u);
  EXPECT_GT(by_id[0].position, 0);

  for (const Values& place : {Values{{"topic", "t"}, {"offset", absl::StrCat(by_id[0].position)}},
                              Values{{"offset", absl::StrCat(by_id[0].position)}}}) {
    const std::vector<StoredMessage> by_place = Messages(Ask(kViewMessageById, place));
    ASSERT_EQ(by_place.size(), 1u);
    EXPECT_EQ(by_place[0].body, by_id[0].body);
    EXPECT_EQ(by_place[0].offset, by_id[0].offset);
    EXPECT_EQ(by_place[0].topic, "t");
  }
  EXPECT_EQ(Body(kViewMessageById, {{"topic", "t"}, {"offset", "7"}}), "22: there is no message with the position 7");
}

TEST_F(AdminCallsTest, TheStateOfTheBrokerHasWhatClusterListReads) {
  traffic_.stored().Add(25, 2500);
  traffic_.Sample(absl::Milliseconds(4500), world_.clock.Now());

  const std::string state = Body(kGetBrokerRuntimeInfo, {});
  for (const char* const text :
       {R"("brokerActive":"true")", R"("brokerVersionDesc":"Fulmar 1")", R"("putTps":"5.00 5.00 5.00")",
        R"("getTransferredTps":"0.00 0.00 0.00")", R"("commitLogDiskRatio":"0.75")", R"("health":"ok")"})
    EXPECT_THAT(state, HasSubstr(text));
}

// Two messages a second from midnight on for 50 hours, and then none for two minutes.
TEST_F(AdminCallsTest, CountsAreThoseOfTheirWindowsAndDays) {
  constexpr int kBusySeconds = 50 * 3600;
  for (int second = 0; second <= kBusySeconds + 120; second += 10) {
    traffic_.Sample(absl::Seconds(second), absl::FromUnixSeconds(86400 + second));
    if (second >= kBusySeconds) continue;
    traffic_.stored().Add(20, 2000);
    traffic_.TallyOf("t").Add(20, 2000);
  }
  const Values asked = {{"statsName", "TOPIC_PUT_NUMS"}, {"statsKey", "t"}};

  const std::string windows = Body(kViewBrokerStatsData, asked), days = Body(kGetBrokerRuntimeInfo, {});

  EXPECT_THAT(windows, HasSubstr(R"("statsMinute":{"avgpt":0.0,"sum":0,"tps":0.0})"));
  EXPECT_THAT(windows, HasSubstr(R"("statsHour":{"avgpt":20.0,"sum":7200,"tps":1.93)"));
  EXPECT_THAT(windows, HasSubstr(R"("statsDay":{"avgpt":20.0,"sum":172800,"tps":1.99)"));
  EXPECT_THAT(days, HasSubstr(R"("msgPutTotalYesterdayMorning":"172800")"));
  EXPECT_THAT(days, HasSubstr(R"("msgPutTotalTodayMorning":"345600","msgPutTotalTodayNow":"360000")"));
  traffic_.Forget("t");
  EXPECT_THAT(Body(kViewBrokerStatsData, asked), HasSubstr(R"("statsDay":{"avgpt":0.0,"sum":0,)"));
}

TEST_F(AdminCallsTest, OnlyAdministratorsMayAsk) {
  access_.Use(*security::Acl::Parse("anonymous: {pub: ['*'], sub: ['*'], groups: ['*']}", "acl.yaml"));
  for (const RequestCode code :
       {kQueryMessage, kUpdateAndCreateTopic, kGetBrokerRuntimeInfo, kViewMessageById,
        kUpdateAndCreateSubscriptionGroup, kGetTopicStatsInfo, kGetConsumerConnectionList, kGetProducerConnectionList,
        kDeleteSubscriptionGroup, kGetConsumeStats, kDeleteTopicInBroker, kInvokeBrokerToResetOffset,
        kQueryTopicConsumeByWho, kGetTopicConfig, kGetSubscriptionGroupConfig}) {
    EXPECT_EQ(Ask(code, {{"topic", "t"}}).code, kNoPermission) << code;
  }
  access_.Use(*security::Acl::Parse("anonymous: {admin: true}", "acl.yaml"));
  EXPECT_EQ(Ask(kGetBrokerRuntimeInfo, {}).code, kSuccess);
}

}  // namespace
}  // namespace fulmar::classic
