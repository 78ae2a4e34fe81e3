// From the headers of a client's calls to a whole shard, on simulated time: what the shard does for a client depends on
// who calls, and only the edge can tell it that.
#include "services/broker/edge/client_of.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "apache/rocketmq/v2/service.pb.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/edge/data_plane.h"
#include "services/broker/testing/answer_parts.h"
#include "services/broker/testing/shard_world.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::broker {
namespace {

namespace pb = ::apache::rocketmq::v2;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// One consumer in front of a whole shard. The transport takes over every answer, whether or not the client still gets
// it.
class CallsOfAClient {
 public:
  explicit CallsOfAClient(const char* language) {
    context_.AddHeader("x-mq-client-id", "consumer");
    context_.AddHeader("x-mq-language", language);
    context_.Begin("127.0.0.1");
  }
  ~CallsOfAClient() { world_.Stop(); }  // the shard answers everything before the data plane is gone

  void Send(const std::string& body) {
    pb::SendMessageRequest request;
    pb::Message& message = *request.add_messages();
    message.mutable_topic()->set_name("orders");
    message.set_body(body);
    message.mutable_system_properties()->set_message_id(body);
    pb::SendMessageResponse response;
    plane_.Send(Call(), request.SerializeAsString(),
                [&](absl::StatusOr<std::string> reply) { EXPECT_TRUE(response.ParseFromString(*reply)); });
    EXPECT_TRUE(world_.scheduler.RunUntil([&] { return response.has_status(); }, absl::Minutes(1)));
    EXPECT_EQ(response.status().code(), pb::OK);
  }

  // A push consumer's poll, with an attempt id that no earlier one had; the bodies that came.
  std::vector<std::string> Receive() {
    pb::ReceiveMessageRequest request;
    request.mutable_group()->set_name("billing");
    request.mutable_message_queue()->mutable_topic()->set_name("orders");
    request.set_batch_size(32);
    request.set_auto_renew(true);
    request.mutable_long_polling_timeout()->set_seconds(20);
    request.set_attempt_id(std::to_string(++polls_));
    std::vector<std::string> bodies;
    bool replied = false;
    plane_.Receive(Call(), request.SerializeAsString(), std::make_unique<Answer>(bodies, replied));
    EXPECT_TRUE(world_.scheduler.RunUntil([&] { return replied; }, absl::Minutes(1)));
    return bodies;
  }

  void Pause(absl::Duration time) { world_.scheduler.RunFor(time); }

 private:
  class Answer final : public ReceiveStream {
   public:
    Answer(std::vector<std::string>& bodies, bool& replied) : bodies_(bodies), replied_(replied) {}
    void Reply(ReceiveAnswer answer, absl::AnyInvocable<void(size_t) &&> done) override {
      for (const std::string& part : SplitAnswer(answer)) {
        pb::ReceiveMessageResponse response;
        EXPECT_TRUE(response.ParseFromString(part));
        if (response.has_message()) bodies_.push_back(response.message().body());
      }
      replied_ = true;
      std::move(done)(answer.parts);
    }
    void Fail(absl::Status) override { replied_ = true; }

   private:
    std::vector<std::string>& bodies_;
    bool& replied_;
  };

  v2edge::CallInfo Call() const { return v2edge::CallInfoOf(context_); }

  struct StartedWorld : ShardWorld {
    StartedWorld() : ShardWorld(1) { Start(); }
  };
  StartedWorld world_;
  common::CallContext context_;
  sim::SimExecutor loop_{world_.scheduler, "data-plane"};
  common::Metrics metrics_;
  v2edge::RpcMetrics rpc_metrics_{metrics_};
  DataPlane plane_{DataPlaneOptions{}, *world_.shard, loop_, world_.clock, rpc_metrics_};
  int polls_ = 0;
};

// Goal: the same of C#, whose client never opens its stream again. It asks late after an error, so what it has got does
// not come a second time. Method: a listener that works for ten minutes; then an answer that is lost.
TEST(ClientOfTest, WhatAConsumerInCSharpWithoutAStreamLostComesAgainAndNothingElse) {
  CallsOfAClient dotnet("DOTNET");
  dotnet.Send("slow");
  ASSERT_THAT(dotnet.Receive(), ElementsAre("slow"));
  for (int polls = 0; polls < 30; ++polls) ASSERT_THAT(dotnet.Receive(), IsEmpty());

  dotnet.Send("lost");
  ASSERT_THAT(dotnet.Receive(), ElementsAre("lost"));
  dotnet.Pause(absl::Seconds(1));
  std::vector<std::string> again;
  for (int polls = 0; polls < 6 && again.empty(); ++polls) again = dotnet.Receive();

  EXPECT_THAT(again, ElementsAre("lost"));
}

// Goal: what a Go consumer loses on a broken connection comes again within minutes, also while the client has no
// telemetry stream whose end would tell the server about it. Method: the client polls again as if it had never got the
// first answer, and lives on.
TEST(ClientOfTest, WhatAGoConsumerWithoutAStreamLostComesAgainWithinMinutes) {
  CallsOfAClient go("GO");
  go.Send("lost");
  ASSERT_THAT(go.Receive(), ElementsAre("lost"));

  std::vector<std::string> again;
  for (int polls = 0; polls < 6 && again.empty(); ++polls) again = go.Receive();

  EXPECT_THAT(again, ElementsAre("lost"));
}

}  // namespace
}  // namespace fulmar::broker
