#include "services/classic/base/client_calls.h"

#include <gtest/gtest.h>

#include "services/classic/base/calls_testing.h"

namespace fulmar::classic {
namespace {

struct Watcher final : ConsumerWatcher {
  void OnHeartbeat(Session& session) override { heard.push_back("beat of " + session.client_id()); }
  void OnLeave(Session&, const std::string& group) override { heard.push_back("leaves " + group); }
  void OnEnd(Session&) override {}
  std::vector<std::string> heard;
};

class ClientCallsTest : public CallsTest {
 protected:
  ClientCallsTest() {
    calls_.AddWatcher(watcher_);
    AddClientCalls(calls_);
  }
  int Streams() {
    return shard_.Peek([](broker::FakeShard::State& state) { return state.streams["c"]; });
  }
  Watcher watcher_;
};

const std::string kBeat =
    R"({"clientID":"c","producerDataSet":[{"groupName":"p"}],"consumerDataSet":[{"groupName":"g"}]})";

TEST_F(ClientCallsTest, AHeartbeatSaysWhoIsThereUntilTheConnectionEnds) {
  EXPECT_EQ(Serve(Request(kHeartBeat, {}, kBeat))->code, kSuccess);
  EXPECT_EQ(Serve(Request(kHeartBeat, {}, kBeat))->code, kSuccess);
  EXPECT_EQ(session_->client_id(), "c");
  EXPECT_EQ(Streams(), 1);

  EXPECT_EQ(Serve(Request(kUnregisterClient, {{"clientID", "c"}, {"consumerGroup", "g"}}))->code, kSuccess);
  EXPECT_TRUE(session_->heartbeat().consumer_groups.empty());
  EXPECT_EQ(watcher_.heard, (std::vector<std::string>{"beat of c", "beat of c", "leaves g"}));

  loop_.Invoke([&] { session_->End(); });
  scheduler_.RunFor(absl::Seconds(1));
  EXPECT_EQ(Streams(), 0);
}

TEST_F(ClientCallsTest, AHeartbeatSaysWhoCanBeAskedAboutTheHalfMessagesOfAGroup) {
  Serve(Request(kHeartBeat, {}, kBeat));
  EXPECT_EQ(shard_.Peek([](broker::FakeShard::State& state) { return state.produces["c"]; }),
            (std::vector<std::string>{broker::ProducerGroupKey(broker::ClientHash("p"))}));
}

TEST_F(ClientCallsTest, AGroupOfOthersIsRefused) {
  access_.Use(*security::Acl::Parse("anonymous: {pub: [public]}", "acl.yaml"));
  EXPECT_EQ(Serve(Request(kHeartBeat, {}, kBeat))->code, kNoPermission);
  EXPECT_EQ(Serve(Request(kHeartBeat, {}, "nonsense"))->code, kInvalidParameter);
  EXPECT_TRUE(watcher_.heard.empty());
}

}  // namespace
}  // namespace fulmar::classic
