#include <gtest/gtest.h>
#include <zlib.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/classic/base/calls_testing.h"
#include "services/classic/consume/consume_calls.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/encoding/wire_writer.h"

// Consuming as classic clients do it, before a whole shard on simulated time.
namespace fulmar::classic {
namespace {

using Strings = std::vector<std::string>;

struct NoRoutes final : registry::RouteSource {
  void QueryRoute(registry::RouteQuery, absl::AnyInvocable<void(absl::StatusOr<registry::Route>) &&>) override {}
  void QueryAssignment(registry::AssignmentQuery,
                       absl::AnyInvocable<void(absl::StatusOr<registry::Assignment>) &&>) override {}
};

struct Client {
  std::shared_ptr<Session> session;
  std::vector<Frame> heard;
};

class ConsumeTest : public testing::Test {
 protected:
  ConsumeTest() {
    world_.Start();
    calls_.emplace(Core{.shard = *world_.shard,
                        .routes = routes_,
                        .loop = loop_,
                        .clock = world_.clock,
                        .random = world_.random,
                        .shard_name = "broker-a"});
    consume_.emplace(*calls_, members_.emplace(*world_.shard, "broker-a", contacts_));
  }

  std::unique_ptr<Client> Connect(const std::string& id, const std::string& expression = "*", bool is_sql = false) {
    auto client = std::make_unique<Client>();
    client->session =
        std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 10911), loop_,
                                  [heard = &client->heard](Frame frame) { heard->push_back(std::move(frame)); });
    Beat(*client, id,
         {ConsumerGroup{.name = "g", .subscriptions = {{.topic = "t", .expression = expression, .is_sql = is_sql}}}});
    return client;
  }
  void Beat(Client& client, const std::string& id, std::vector<ConsumerGroup> groups) {
    client.session->Take({.client_id = id, .producer_groups = {}, .consumer_groups = std::move(groups)});
    for (ConsumerWatcher* watcher : calls_->watchers()) watcher->OnHeartbeat(*client.session);
    world_.scheduler.RunFor(absl::Milliseconds(10));
  }
  void End(Client& client) {
    client.session->End();
    for (ConsumerWatcher* watcher : calls_->watchers()) watcher->OnEnd(*client.session);
    world_.scheduler.RunFor(absl::Milliseconds(10));
  }

  using Values = std::vector<std::pair<std::string, std::string>>;
  // 10 s are enough for a simulated answer; what comes later does not come.
  std::optional<Frame> Ask(Client& client, RequestCode code, const Values& fields, std::string body = "",
                           absl::Duration limit = absl::Seconds(10)) {
    Frame request{.code = code, .opaque = 1};
    for (const auto& [name, value] : fields) request.fields.Add(name, value);
    request.body = common::SharedBytes(std::move(body));
    auto answer = std::make_shared<std::optional<Frame>>();
    calls_->Serve(client.session, std::move(request), [answer](Frame frame) { *answer = std::move(frame); });
    world_.scheduler.RunUntil([&] { return answer->has_value(); }, limit);
    return *answer;
  }
  static Values PullAt(int64_t offset, int64_t flags = 0, const std::string& topic = "t") {
    return {{"consumerGroup", "g"}, {"topic", topic},
            {"queueId", "0"},       {"queueOffset", absl::StrCat(offset)},
            {"maxMsgNums", "32"},   {"sysFlag", absl::StrCat(flags)},
            {"commitOffset", "0"},  {"suspendTimeoutMillis", "15000"},
            {"subVersion", "1"}};
  }
  static Strings Numbers(const Frame& answer) {
    return {std::string(answer.fields.Text("nextBeginOffset")), std::string(answer.fields.Text("minOffset")),
            std::string(answer.fields.Text("maxOffset")), std::string(answer.fields.Text("suggestWhichBrokerId"))};
  }
  static std::vector<StoredMessage> Messages(const Frame& answer) {
    std::vector<StoredMessage> messages;
    for (std::string_view body = answer.body.view(); !body.empty();) {
      absl::StatusOr<StoredMessage> message = TakeStoredMessage(body);
      if (!message.ok()) {
        ADD_FAILURE() << message.status();
        break;
      }
      messages.push_back(*message);
    }
    return messages;
  }
  static Strings Bodies(const Frame& answer) {
    Strings bodies;
    for (const StoredMessage& message : Messages(answer)) bodies.emplace_back(message.body);
    return bodies;
  }
  void Send(const Strings& bodies, const std::string& tag = "") {
    for (const std::string& body : bodies) Store(ShardWorld::MakeSend("t", {body}, tag));
  }
  void Store(broker::SendCommand command) {
    command.queue = 0;
    std::optional<absl::StatusOr<std::vector<broker::SendOutcome>>> answer;
    world_.shard->Send(std::move(command),
                       [&](absl::StatusOr<std::vector<broker::SendOutcome>> result) { answer = std::move(result); });
    ASSERT_TRUE(world_.Await(answer).ok());
  }
  size_t Notices(const Client& client) const {
    return static_cast<size_t>(std::count_if(client.heard.begin(), client.heard.end(), [](const Frame& frame) {
      return frame.code == kNotifyConsumerIdsChanged;
    }));
  }

  using ShardWorld = broker::ShardWorld;
  ShardWorld world_{21};
  sim::SimExecutor loop_{world_.scheduler, "loop"};
  NoRoutes routes_;
  Clients contacts_;
  std::optional<Calls> calls_;
  std::optional<ConsumeMembers> members_;
  std::optional<ConsumeCalls> consume_;
};

TEST_F(ConsumeTest, APulledMessageIsWhatItsProducerSent) {
  broker::SendCommand command = ShardWorld::MakeSend("t", {"hello"}, "red");
  broker::MessageView view = broker::ParseMessageRecord(command.messages[0].record).value();
  std::string system;
  wire::Writer writer(system);
  writer.Bytes(2, "k1");
  writer.Bytes(2, "k2");
  writer.Bytes(8, "10.0.0.5:999");
  writer.Bytes(17, "order-7");
  const std::string user = ShardWorld::UserProperty("colour", "blue");
  view.system = system;
  view.user = user;
  view.born_time_ms = 1'760'000'000'123;
  command.messages[0].record = broker::EncodeMessageRecord(view);
  Store(std::move(command));
  const std::unique_ptr<Client> client = Connect("c1");

  const std::optional<Frame> answer = Ask(*client, kPullMessage, PullAt(0));

  ASSERT_TRUE(answer.has_value());
  EXPECT_EQ(answer->code, kSuccess) << answer->remark;
  EXPECT_EQ(Numbers(*answer), (Strings{"1", "0", "1", "0"}));
  const std::vector<StoredMessage> messages = Messages(*answer);
  ASSERT_EQ(messages.size(), 1U);
  EXPECT_EQ(messages[0].body, "hello");
  EXPECT_EQ(messages[0].topic, "t");
  EXPECT_EQ(messages[0].born_ms, 1'760'000'000'123);
  EXPECT_EQ(messages[0].born_host, Host::Of("10.0.0.5", 999));
  EXPECT_EQ(messages[0].store_host, Host::Of("10.0.0.1", 10911));
  EXPECT_GT(messages[0].position, 0);
  const std::vector<Property> properties = ParseProperties(messages[0].properties);
  EXPECT_EQ(FindProperty(properties, "UNIQ_KEY"), "id-hello");
  EXPECT_EQ(FindProperty(properties, "TAGS"), "red");
  EXPECT_EQ(FindProperty(properties, "KEYS"), "k1 k2");
  EXPECT_EQ(FindProperty(properties, "__SHARDINGKEY"), "order-7");
  EXPECT_EQ(FindProperty(properties, "CLUSTER"), "DefaultCluster");
  EXPECT_EQ(FindProperty(properties, "colour"), "blue");
}

TEST_F(ConsumeTest, AGzipBodyIsUnpackedSinceClassicClientsCannot) {
  const std::string plain(5000, 'x');
  std::string packed(6000, '\0');
  z_stream stream{};
  ASSERT_EQ(deflateInit2(&stream, 6, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(plain.data()));
  stream.avail_in = static_cast<uInt>(plain.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  ASSERT_EQ(deflate(&stream, Z_FINISH), Z_STREAM_END);
  packed.resize(stream.total_out);
  deflateEnd(&stream);
  broker::SendCommand command = ShardWorld::MakeSend("t", {"?"}, "");
  broker::MessageView view = broker::ParseMessageRecord(command.messages[0].record).value();
  std::string system;
  wire::Writer(system).Number(5, 2);
  view.system = system;
  view.body = packed;
  command.messages[0].record = broker::EncodeMessageRecord(view);
  Store(std::move(command));
  const std::unique_ptr<Client> client = Connect("c1");

  const std::optional<Frame> answer = Ask(*client, kPullMessage, PullAt(0));

  ASSERT_TRUE(answer.has_value());
  EXPECT_EQ(Bodies(*answer), (Strings{plain}));
  EXPECT_EQ(Messages(*answer)[0].sys_flag, 0);
}

TEST_F(ConsumeTest, EveryAnswerToAPullHasAllFourNumbers) {
  Send({"1", "2"}, "red");
  const std::unique_ptr<Client> client = Connect("c1", "blue");
  constexpr int64_t kMayWait = 2;

  const std::optional<Frame> filtered = Ask(*client, kPullMessage, PullAt(0));
  const std::optional<Frame> too_far = Ask(*client, kPullMessage, PullAt(9, kMayWait));
  EXPECT_FALSE(Ask(*client, kPullMessage, PullAt(2, kMayWait)).has_value());
  const std::optional<Frame> nothing = Ask(*client, kPullMessage, PullAt(2, kMayWait), "", absl::Seconds(16));

  ASSERT_TRUE(filtered && too_far && nothing);
  EXPECT_EQ(filtered->code, kPullRetryImmediately);
  EXPECT_EQ(Numbers(*filtered), (Strings{"2", "0", "2", "0"}));
  EXPECT_EQ(too_far->code, kPullOffsetMoved);
  EXPECT_EQ(Numbers(*too_far), (Strings{"0", "0", "2", "0"}));  // the group has consumed nothing
  EXPECT_EQ(nothing->code, kPullNotFound);
  EXPECT_EQ(Numbers(*nothing), (Strings{"2", "0", "2", "0"}));
}

// Clients ask for routes each 30 s only.
TEST_F(CallsTest, AReplicaThatDoesNotLeadSendsPullsToTheOneThatDoes) {
  Calls calls{{.shard = shard_,
               .routes = routes_,
               .loop = loop_,
               .clock = clock_,
               .random = random_,
               .shard_name = "shard-0",
               .replica = 2}};
  Clients contacts;
  ConsumeMembers members(shard_, "shard-0", contacts);
  ConsumePull pull(calls, members);
  const auto ask = [&] {
    std::optional<Frame> answer;
    const Frame request = Request(kPullMessage, {{"consumerGroup", "g"},
                                                 {"topic", "t"},
                                                 {"queueId", "0"},
                                                 {"queueOffset", "7"},
                                                 {"maxMsgNums", "32"},
                                                 {"sysFlag", "0"}});
    loop_.Invoke([&] { calls.Serve(session_, request, [&answer](Frame frame) { answer = std::move(frame); }); });
    scheduler_.RunFor(absl::Seconds(1));
    return answer.value_or(Frame{.code = -1});
  };
  EXPECT_EQ(ask().fields.Text("suggestWhichBrokerId"), "3");  // as long as it leads

  shard_.Peek([](broker::FakeShard::State& state) {
    state.pull_error = errors::HaNotAvailable("replica 2 does not lead");
    state.replicas = {.own = 2, .leader = 3};
  });
  const Frame elsewhere = ask();
  shard_.Peek([](broker::FakeShard::State& state) { state.replicas.leader = 0; });
  const Frame nowhere = ask();

  EXPECT_EQ(elsewhere.code, kPullNotFound);
  EXPECT_EQ(elsewhere.fields.Text("suggestWhichBrokerId"), "4");
  EXPECT_EQ(elsewhere.fields.Text("nextBeginOffset"), "7");
  EXPECT_EQ(nowhere.code, kServiceNotAvailable);  // the client tries again a moment later
}

TEST_F(ConsumeTest, AParkedPullEndsWithItsConnection) {
  Send({"1"});
  const std::unique_ptr<Client> client = Connect("c1");
  EXPECT_FALSE(Ask(*client, kPullMessage, PullAt(1, 2)).has_value());
  EXPECT_EQ(world_.Status().parked_receives, 1);

  End(*client);

  EXPECT_EQ(world_.Status().parked_receives, 0);
}

TEST_F(ConsumeTest, WithoutAHeartbeatTagsAreLeftToTheClientAndSqlWaitsForIt) {
  Send({"1"}, "red");
  Client client{.session = std::make_shared<Session>(Host::Of("10.0.0.9", 4711), Host::Of("10.0.0.1", 10911), loop_,
                                                     [](Frame) {}),
                .heard = {}};
  Values sql = PullAt(0);
  sql.emplace_back("expressionType", "SQL92");

  EXPECT_EQ(Bodies(*Ask(client, kPullMessage, PullAt(0))), (Strings{"1"}));
  EXPECT_EQ(Ask(client, kPullMessage, sql)->code, kSubscriptionNotExist);
}

TEST_F(ConsumeTest, MembersGetTheSameListAndHearOfChanges) {
  const std::unique_ptr<Client> first = Connect("10.0.0.1@1"), second = Connect("10.0.0.2@2");

  const std::optional<Frame> list = Ask(*first, kGetConsumerListByGroup, {{"consumerGroup", "g"}});
  ASSERT_TRUE(list.has_value());
  EXPECT_EQ(list->body.view(), R"({"consumerIdList":["10.0.0.1@1","10.0.0.2@2"]})");
  EXPECT_EQ(Notices(*first), 2U);

  End(*second);
  EXPECT_EQ(Notices(*first), 3U);
  Beat(*first, "10.0.0.1@1", {});  // it consumes no more
  EXPECT_EQ(Ask(*first, kGetConsumerListByGroup, {{"consumerGroup", "g"}})->code, kSystemError);
}

TEST_F(ConsumeTest, AGroupGoesOnWhereItSavedItsPlace) {
  Send({"1", "2", "3"});
  const std::unique_ptr<Client> client = Connect("c1");
  const Values place = {{"consumerGroup", "g"}, {"topic", "t"}, {"queueId", "0"}};
  const auto with = [&place](const std::string& name, const std::string& value) {
    Values fields = place;
    fields.emplace_back(name, value);
    return fields;
  };

  EXPECT_EQ(Ask(*client, kQueryConsumerOffset, with("setZeroIfNotFound", "false"))->fields.Text("offset"), "0");
  EXPECT_EQ(Ask(*client, kQueryConsumerOffset, place)->fields.Text("offset"), "0");
  EXPECT_EQ(Ask(*client, kUpdateConsumerOffset, with("commitOffset", "2"))->code, kSuccess);
  EXPECT_EQ(Ask(*client, kUpdateConsumerOffset, with("commitOffset", "-1"))->code, kSuccess);
  EXPECT_EQ(Ask(*client, kQueryConsumerOffset, place)->fields.Text("offset"), "2");
  EXPECT_EQ(Ask(*client, kGetMaxOffset, place)->fields.Text("offset"), "3");
  EXPECT_EQ(Ask(*client, kGetMinOffset, place)->fields.Text("offset"), "0");
  EXPECT_EQ(Ask(*client, kSearchOffsetByTimestamp, with("timestamp", "0"))->fields.Text("offset"), "0");
  EXPECT_EQ(Ask(*client, kSearchOffsetByTimestamp, with("timestamp", "9999999999999"))->fields.Text("offset"), "3");
}

TEST_F(ConsumeTest, AFailedMessageComesBackWithItsTopicAndItsNumberOfFailures) {
  Send({"1"});
  const std::unique_ptr<Client> client = Connect("c1");
  const std::string position = absl::StrCat(Messages(*Ask(*client, kPullMessage, PullAt(0)))[0].position);

  const std::optional<Frame> stored = Ask(
      *client, kConsumerSendMessageBack,
      {{"offset", position}, {"group", "g"}, {"delayLevel", "1"}, {"originTopic", "t"}, {"maxReconsumeTimes", "16"}});
  ASSERT_TRUE(stored.has_value());
  EXPECT_EQ(stored->code, kSuccess) << stored->remark;
  const std::optional<Frame> again = Ask(*client, kPullMessage, PullAt(0, 2, "%RETRY%g"));

  ASSERT_TRUE(again.has_value());
  ASSERT_EQ(Bodies(*again), (Strings{"1"}));
  EXPECT_EQ(Messages(*again)[0].reconsume_times, 1);
  const std::string text(Messages(*again)[0].properties);
  EXPECT_EQ(FindProperty(ParseProperties(text), "RETRY_TOPIC"), "t");
  EXPECT_EQ(FindProperty(ParseProperties(text), "UNIQ_KEY"), "id-1");
  EXPECT_EQ(FindProperty(ParseProperties(text), "RECONSUME_TIME"), "");
}

TEST_F(ConsumeTest, AQueueLockHasOneOwner) {
  Send({"1"});
  const std::unique_ptr<Client> first = Connect("c1"), second = Connect("c2");
  const auto request = [](std::string_view client) {
    return absl::StrCat(R"({"consumerGroup":"g","clientId":")", client,
                        R"(","mqSet":[{"topic":"t","brokerName":"broker-a","queueId":0}],"onlyThisBroker":false})");
  };

  EXPECT_EQ(Ask(*first, kLockBatchMessageQueue, {}, request("c1"))->body.view(),
            R"({"lockOKMQSet":[{"brokerName":"broker-a","queueId":0,"topic":"t"}]})");
  EXPECT_EQ(Ask(*second, kLockBatchMessageQueue, {}, request("c2"))->body.view(), R"({"lockOKMQSet":[]})");
  EXPECT_EQ(Ask(*first, kUnlockBatchMessageQueue, {}, request("c1"))->code, kSuccess);
  EXPECT_NE(Ask(*second, kLockBatchMessageQueue, {}, request("c2"))->body.view(), R"({"lockOKMQSet":[]})");
  EXPECT_EQ(Ask(*first, kLockBatchMessageQueue, {}, "no JSON")->code, kInvalidParameter);
}

TEST_F(ConsumeTest, ABadSqlFilterIsRefusedWhenTheClientStarts) {
  const std::unique_ptr<Client> client = Connect("c1");
  const auto request = [](std::string_view expression) {
    return absl::StrCat(R"({"clientId":"c1","group":"g","subscriptionData":{"topic":"t","subString":")", expression,
                        R"(","expressionType":"SQL92"}})");
  };

  EXPECT_EQ(Ask(*client, kCheckClientConfig, {}, request("a > 1"))->code, kSuccess);
  EXPECT_EQ(Ask(*client, kCheckClientConfig, {}, request("a > "))->code, kSubscriptionParseFailed);
}

}  // namespace
}  // namespace fulmar::classic
