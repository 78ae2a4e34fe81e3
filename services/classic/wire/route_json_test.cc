#include "services/classic/wire/route_json.h"

#include <gtest/gtest.h>

namespace fulmar::classic {
namespace {

TEST(RouteJsonTest, IsWhatClientsReadWithOrWithoutQuotedIds) {
  const std::vector<RouteShard> shards = {{.name = "broker-a", .addresses = {{0, "10.0.0.7:10911"}}, .queues = 4}};

  EXPECT_EQ(
      RouteJson("DefaultCluster", shards, true),
      R"({"brokerDatas":[{"brokerAddrs":{"0":"10.0.0.7:10911"},"brokerName":"broker-a","cluster":"DefaultCluster","enableActingMaster":false}],)"
      R"("filterServerTable":{},"queueDatas":[{"brokerName":"broker-a","perm":6,"readQueueNums":4,"topicSysFlag":0,"writeQueueNums":4}]})");
  EXPECT_NE(RouteJson("c", shards, false).find(R"("brokerAddrs":{0:"10.0.0.7:10911"})"), std::string::npos);
}

TEST(RouteJsonTest, SeparatesSeveralShards) {
  const std::string json =
      RouteJson("c", {{.name = "a", .addresses = {{0, "h:1"}}}, {.name = "b", .addresses = {{0, "h:2"}}}}, true);

  EXPECT_NE(json.find("},{\"brokerAddrs\""), std::string::npos);
  EXPECT_NE(json.find("},{\"brokerName\":\"b\""), std::string::npos);
  EXPECT_EQ(json.find(' '), std::string::npos);
}

TEST(RouteJsonTest, NamesEveryReplica) {
  const std::vector<RouteShard> shards = {{.name = "a", .addresses = {{0, "h:1"}, {2, "h:1"}, {3, "h:2"}}}};

  EXPECT_NE(RouteJson("c", shards, true).find(R"({"0":"h:1","2":"h:1","3":"h:2"})"), std::string::npos);
  EXPECT_NE(RouteJson("c", shards, false).find(R"({0:"h:1",2:"h:1",3:"h:2"})"), std::string::npos);
}

TEST(RouteJsonTest, DecidesByTheVersionOfTheClient) {
  Frame request;
  request.version = 317;  // what Go always says
  EXPECT_FALSE(WantsQuotedIds(request));
  request.fields.Add("acceptStandardJsonOnly", "true");
  EXPECT_TRUE(WantsQuotedIds(request));
  EXPECT_TRUE(WantsQuotedIds({.version = 401}));
}

}  // namespace
}  // namespace fulmar::classic
