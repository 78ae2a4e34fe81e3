// A broker's edge with a fake shard behind it, a gateway before it, and gRPC's own client before that.
#include "services/gateway/gateway_handler.h"

#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "absl/synchronization/notification.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/edge/wire_replies.h"
#include "services/broker/state/receipt_handle.h"
#include "services/broker/testing/every_call_client.h"
#include "services/broker/testing/messaging_test_server.h"
#include "services/common/base/status_fields.h"

namespace fulmar::gateway {
namespace {

using ::testing::_;
using ::testing::Contains;
using ::testing::Each;
using ::testing::Pair;
using ::testing::SizeIs;

namespace pb = ::apache::rocketmq::v2;

constexpr absl::Duration kErrorDelay = absl::Milliseconds(200);

common::GrpcServerOptions OnAFreePort() {
  common::GrpcServerOptions options;
  options.listen = "127.0.0.1:0";
  return options;
}

// Another broker's edge, with a shard of its own.
class OtherBroker {
 public:
  OtherBroker() { EXPECT_TRUE(server_->Start().ok()); }
  ~OtherBroker() {
    handler_.Stop();
    absl::Notification stopped;
    shard.Stop([&] { stopped.Notify(); });
    stopped.WaitForNotification();
    server_->Shutdown(absl::Seconds(5));
  }
  int port() const { return server_->port(); }

 private:
  common::SystemClock clock_;
  common::Metrics metrics_;
  v2edge::RpcMetrics rpc_metrics_{metrics_};
  common::ThreadExecutor executor_{"other-shard"};

 public:
  broker::FakeShard shard{executor_};

 private:
  std::unique_ptr<common::GrpcServer> server_ = *common::GrpcServer::Create(OnAFreePort(), metrics_);
  broker::MessagingHandler handler_{{}, shard, nullptr, *server_, clock_, rpc_metrics_};
};

// A broker that is frozen when a message comes.
class FrozenBroker {
 public:
  FrozenBroker() {
    server_->AddService(service_);
    EXPECT_TRUE(server_->Start().ok());
  }
  // Also ends the calls that it has.
  ~FrozenBroker() {
    Thaw();
    server_->Shutdown(absl::Seconds(5));
  }
  int port() const { return server_->port(); }
  void WaitForACall() const { service_.came.WaitForNotification(); }
  void Thaw() {
    server_->data_plane().Post([this] {
      for (const std::shared_ptr<common::ServerCall>& call : std::exchange(service_.calls, {}))
        call->Answer({.head = broker::wire::EncodeStatus(errors::InternalServerError("too late")), .body = {}});
    });
  }

 private:
  struct Service final : v2edge::MessagingService {
    Service() {
      AddRaw("SendMessage", [this](common::ServerCall& call, std::string_view) {
        calls.push_back(call.shared_from_this());
        came.Notify();
      });
    }
    std::vector<std::shared_ptr<common::ServerCall>> calls;
    absl::Notification came;
  };
  common::Metrics metrics_;
  std::unique_ptr<common::GrpcServer> server_ = *common::GrpcServer::Create(OnAFreePort(), metrics_);
  Service service_;
};

class GatewayTest : public broker::MessagingServerTest {
 protected:
  void SetUp() override {
    MessagingServerTest::SetUp();
    Announce("shard-0", server_->port());
    common::GrpcServerOptions options = OnAFreePort();
    options.access = &access_;
    options.loops = 3;
    gateway_server_ = *common::GrpcServer::Create(options, metrics_);
    shards_ = std::make_unique<common::PerLoop<ShardsClient>>(
        gateway_server_->loops(), [this](common::EventLoop& loop) { return ShardsClient({.loop = loop, .access = &access_}, table_); });
    options_.error_delay = kErrorDelay;
    gateway_ = std::make_unique<GatewayHandler>(options_, *shards_, *gateway_server_, clock_, gateway_metrics_);
    ASSERT_TRUE(gateway_server_->Start().ok());
    channel_ = grpc::CreateChannel("127.0.0.1:" + std::to_string(gateway_server_->port()), grpc::InsecureChannelCredentials());
    stub_ = pb::MessagingService::NewStub(channel_);
  }
  void TearDown() override {
    StopGateway();
    MessagingServerTest::TearDown();
  }

  void StopGateway() {
    gateway_->Stop();
    gateway_server_->Shutdown(absl::Seconds(5));
  }
  void Announce(const char* shard, int port, uint64_t term = 1) {
    registry::Announcement announcement;
    announcement.shard = shard;
    announcement.replica = term;  // each leads once
    announcement.term = term;
    announcement.leader = announcement.serving = true;
    announcement.lease = absl::Hours(1);
    announcement.endpoint = {.host = "127.0.0.1", .port = port};
    table_.Announce(announcement);
  }
  pb::AckMessageResponse Ack(const char* shard, absl::Duration timeout = absl::Seconds(20)) {
    grpc::ClientContext context;
    Identify(context, timeout);
    pb::AckMessageRequest request;
    request.mutable_group()->set_name("g");
    request.mutable_topic()->set_name("orders");
    request.add_entries()->set_receipt_handle(broker::EncodeHandle({.shard = shard, .attempt = 1}, {}, "g", "orders"));
    pb::AckMessageResponse response;
    const grpc::Status status = stub_->AckMessage(&context, request, &response);
    EXPECT_TRUE(status.ok()) << status.error_message();
    return response;
  }
  void WaitUntilParked() {
    while (shard_.Peek([](auto& s) { return s.parked.empty(); })) std::this_thread::yield();
  }

  void WaitUntilACallWaits() {
    const common::Counter& waited = gateway_registry_.AddCounter("fulmar_gateway_waited_calls_total", "");
    while (waited.value() == 0) std::this_thread::yield();
  }

  GatewayHandler::Options options_;
  registry::RouteTable table_{clock_};
  common::Metrics gateway_registry_;
  v2edge::RpcMetrics gateway_metrics_{gateway_registry_};
  std::unique_ptr<common::GrpcServer> gateway_server_;
  std::unique_ptr<common::PerLoop<ShardsClient>> shards_;
  std::unique_ptr<GatewayHandler> gateway_;
};

TEST_F(GatewayTest, CallsAndAnswersPassAsTheyAre) {
  pb::Message message = ExampleMessage();
  message.set_body(std::string(3'000'000, 'x'));

  const pb::SendMessageResponse sent = Send(message);
  const pb::SendMessageResponse also_sent = Send(message);
  const Received received = Receive(ExampleReceive());

  EXPECT_EQ(sent.entries(0).message_id(), "01ABCDEF");
  EXPECT_EQ(also_sent.entries(0).offset(), 1);
  ASSERT_THAT(received.parts, SizeIs(4)) << received.status.error_message();  // status, two messages, time
  EXPECT_EQ(received.parts[1].message().body(), message.body());
  EXPECT_EQ(received.parts[2].message().system_properties().receipt_handle(), "handle-1");
  EXPECT_TRUE(received.status.ok());
  EXPECT_EQ(shard_.Peek([](auto& s) { return s.sends.at(0).client.client_id; }), "client-1");
}

TEST_F(GatewayTest, PartsThatCrossFramesArriveWholeAndInOrder) {
  pb::Message message = ExampleMessage();
  const auto body = [](int i) { return std::string(1 + 997 * i, static_cast<char>('A' + i)); };
  for (int i = 0; i < 32; ++i) {
    message.set_body(body(i));
    Send(message);
  }
  pb::ReceiveMessageRequest request = ExampleReceive();
  request.set_batch_size(32);

  const Received received = Receive(request);

  ASSERT_THAT(received.parts, SizeIs(34)) << received.status.error_message();
  for (int i = 0; i < 32; ++i) EXPECT_TRUE(received.parts[1 + i].message().body() == body(i)) << i;
}

// A shard serves a client by what it is, so it must learn the same through a gateway as from the client itself.
TEST_F(GatewayTest, TheShardHearsWhoIsCallingAsWithoutAGateway) {
  broker::EveryCall(*stub_, "GO").Make();
  while (shard_.Peek([](auto& s) { return s.callers["ClientStream"].size() < 2; })) std::this_thread::yield();  // its end comes a little later

  const auto callers = shard_.Peek([](auto& s) { return s.callers; });
  EXPECT_THAT(callers, SizeIs(12));
  EXPECT_THAT(callers, Each(Pair(_, Each(broker::ClientOf({.client_id = "client", .name_space = "", .language = "GO"})))));
}

TEST_F(GatewayTest, AReceiveWaitsAtTheShardAndIsWokenThroughTheGateway) {
  Received received;
  std::thread consumer([&] { received = Receive(ExampleReceive(absl::Seconds(15))); });
  WaitUntilParked();

  Send(ExampleMessage());
  consumer.join();

  EXPECT_EQ(received.code(), pb::OK);
  EXPECT_LT(received.took, absl::Seconds(10));
}

// The topic "orders" on two shards, at which a simple consumer waits.
class TwoShardsGatewayTest : public GatewayTest {
 protected:
  void SetUp() override {
    GatewayTest::SetUp();
    Announce("shard-1", other_.port());
    table_.Learn({.name = "orders", .version = 1, .shards = {"shard-0", "shard-1"}});
  }
  void TearDown() override {
    if (consumer_.joinable()) consumer_.join();
    GatewayTest::TearDown();
  }
  void BeginToReceive() {
    consumer_ = std::thread([this] { received_ = Receive(ExampleReceive(absl::Seconds(40))); });
    for (broker::FakeShard* shard : {&shard_, &other_.shard})
      while (shard->Peek([](auto& s) { return s.parked.empty() || s.parked.begin()->second.first.wait == absl::ZeroDuration(); })) std::this_thread::yield();
  }
  // Past the gateway.
  static void SendTo(int port) {
    const auto stub = pb::MessagingService::NewStub(grpc::CreateChannel("127.0.0.1:" + std::to_string(port), grpc::InsecureChannelCredentials()));
    grpc::ClientContext context;
    Identify(context);
    pb::SendMessageRequest request;
    *request.add_messages() = ExampleMessage();
    pb::SendMessageResponse response;
    EXPECT_TRUE(stub->SendMessage(&context, request, &response).ok());
  }

  OtherBroker other_;
  std::thread consumer_;
  Received received_;
};

TEST_F(TwoShardsGatewayTest, ASimpleConsumerHearsOfAMessageWhicheverShardHasIt) {
  BeginToReceive();

  SendTo(other_.port());
  consumer_.join();

  EXPECT_EQ(received_.code(), pb::OK) << received_.status.error_message();
  EXPECT_THAT(received_.parts, SizeIs(3));  // status, message, time
  EXPECT_LT(received_.took, absl::Seconds(30));
  while (shard_.Peek([](auto& s) { return s.cancelled; }) == 0) std::this_thread::yield();
}

TEST_F(TwoShardsGatewayTest, WhatSeveralShardsHaveAtOnceIsDeliveredByOneAndTakenBackByTheOthers) {
  BeginToReceive();

  absl::Notification go_on;
  gateway_server_->data_plane().Post([&] { go_on.WaitForNotification(); });
  SendTo(server_->port());
  SendTo(other_.port());
  for (broker::FakeShard* shard : {&shard_, &other_.shard})
    while (shard->Peek([](auto& s) { return !s.parked.empty(); })) std::this_thread::yield();
  go_on.Notify();
  consumer_.join();

  EXPECT_THAT(received_.parts, SizeIs(3));
  const auto returned = [](broker::FakeShard& shard) { return shard.Peek([](auto& s) { return s.returned.size(); }); };
  while (returned(shard_) + returned(other_.shard) == 0) std::this_thread::yield();
  EXPECT_EQ(returned(shard_) + returned(other_.shard), 1);
}

TEST_F(TwoShardsGatewayTest, NothingIsSaidWhenNoShardHasAMessageInTime) {
  const Received received = Receive(ExampleReceive(absl::Seconds(1)));

  EXPECT_EQ(received.code(), pb::MESSAGE_NOT_FOUND);
  EXPECT_THAT(received.parts, SizeIs(2));
  EXPECT_TRUE(received.status.ok());
  EXPECT_GE(received.took, absl::Seconds(1));
}

TEST_F(TwoShardsGatewayTest, ASimpleConsumerGoesOnWithTheShardsThatAreThere) {
  table_.Withdraw("shard-1", 1);
  pb::ReceiveMessageRequest request = ExampleReceive(absl::Seconds(40));
  request.mutable_message_queue()->mutable_broker()->set_name("shard-1");
  consumer_ = std::thread([&] { received_ = Receive(request); });
  WaitUntilParked();

  Announce("shard-1", other_.port(), 2);
  while (other_.shard.Peek([](auto& s) { return s.parked.empty(); })) std::this_thread::yield();
  SendTo(other_.port());
  consumer_.join();

  EXPECT_EQ(received_.code(), pb::OK);
}

TEST_F(TwoShardsGatewayTest, AReceiveThatWaitsAtSeveralShardsIsAnsweredWhenTheGatewayStops) {
  BeginToReceive();

  StopGateway();
  consumer_.join();

  EXPECT_EQ(received_.code(), pb::MESSAGE_NOT_FOUND);
}

TEST_F(GatewayTest, AClientThatLeavesIsCancelledAtTheShard) {
  grpc::ClientContext context;
  Identify(context);
  const auto reader = stub_->ReceiveMessage(&context, ExampleReceive(absl::Seconds(50)));
  WaitUntilParked();

  context.TryCancel();
  pb::ReceiveMessageResponse part;
  while (reader->Read(&part)) {
  }

  EXPECT_EQ(reader->Finish().error_code(), grpc::StatusCode::CANCELLED);
  while (shard_.Peek([](auto& s) { return s.cancelled; }) == 0) std::this_thread::yield();
}

TEST_F(GatewayTest, AShardThatDoesNotAnswerIsToldInTime) {
  absl::Notification go_on, gone_on;
  executor_.Post([&] {
    go_on.WaitForNotification();
    gone_on.Notify();
  });

  const pb::AckMessageResponse response = Ack("shard-0", absl::Seconds(1));
  go_on.Notify();
  gone_on.WaitForNotification();

  EXPECT_EQ(response.status().code(), pb::PROXY_TIMEOUT) << response.status().message();
  EXPECT_EQ(response.entries_size(), 1);
}

TEST_F(GatewayTest, AShardThatDoesNotComeIsToldInTime) {
  Announce("gone", 1);
  pb::ReceiveMessageRequest receive = ExampleReceive();
  receive.mutable_message_queue()->mutable_broker()->set_name("gone");

  const pb::AckMessageResponse gone = Ack("gone", absl::Seconds(1));
  const pb::AckMessageResponse unknown = Ack("never heard of", absl::Seconds(1));
  const Received received = Receive(receive, absl::Seconds(1));

  EXPECT_EQ(gone.status().code(), pb::HA_NOT_AVAILABLE) << gone.status().message();
  EXPECT_EQ(unknown.status().code(), pb::HA_NOT_AVAILABLE) << unknown.status().message();
  EXPECT_EQ(received.code(), pb::HA_NOT_AVAILABLE);
  EXPECT_TRUE(received.status.ok());
}

TEST_F(GatewayTest, ASendWaitsForALeader) {
  table_.Withdraw("shard-0", 1);
  pb::SendMessageResponse response;
  std::thread producer([&] { response = Send(ExampleMessage()); });
  WaitUntilACallWaits();

  Announce("shard-0", server_->port(), 2);
  producer.join();

  EXPECT_EQ(response.status().code(), pb::OK) << response.status().message();
}

TEST_F(GatewayTest, ASendWaitsUntilItsLeaderIsReady) {
  shard_.Peek([](auto& s) { s.send_error = errors::HaNotAvailable("it begins"); });
  pb::SendMessageResponse response;
  std::thread producer([&] { response = Send(ExampleMessage()); });
  WaitUntilACallWaits();

  shard_.Peek([](auto& s) { s.send_error = absl::OkStatus(); });
  producer.join();

  EXPECT_EQ(response.status().code(), pb::OK) << response.status().message();
}

TEST_F(GatewayTest, AReceiveOutlivesItsLeader) {
  OtherBroker next;
  Received received;
  std::thread consumer([&] { received = Receive(ExampleReceive(absl::Seconds(30))); });
  WaitUntilParked();

  server_->Shutdown(absl::ZeroDuration());
  WaitUntilACallWaits();
  Announce("shard-0", next.port(), 2);
  const pb::SendMessageResponse sent = Send(ExampleMessage());
  consumer.join();

  EXPECT_EQ(sent.status().code(), pb::OK) << sent.status().message();
  EXPECT_EQ(received.code(), pb::OK);
  EXPECT_THAT(received.parts, SizeIs(3));  // status, message, time
}

TEST_F(GatewayTest, AReceiveWithoutADeadlineHasNoneAtTheNextLeaderEither) {
  OtherBroker next;
  std::thread consumer([&] { Receive(ExampleReceive(absl::Seconds(30)), absl::InfiniteDuration()); });
  WaitUntilParked();

  server_->Shutdown(absl::ZeroDuration());
  WaitUntilACallWaits();
  Announce("shard-0", next.port(), 2);
  while (next.shard.Peek([](auto& s) { return s.parked.empty(); })) std::this_thread::yield();
  StopGateway();
  consumer.join();

  EXPECT_EQ(next.shard.Peek([](auto& s) { return s.receives.at(0).wait; }), absl::Seconds(30));
}

TEST_F(GatewayTest, AReceiveLeavesALeaderThatHasBeenReplaced) {
  OtherBroker next;
  Received received;
  std::thread consumer([&] { received = Receive(ExampleReceive(absl::Seconds(30))); });
  WaitUntilParked();

  Announce("shard-0", next.port(), 2);
  Send(ExampleMessage());
  consumer.join();

  EXPECT_EQ(received.code(), pb::OK);
  while (shard_.Peek([](auto& s) { return s.cancelled; }) == 0) std::this_thread::yield();
}

TEST_F(GatewayTest, ASendToAFrozenLeaderGoesToTheOneThatTakesOver) {
  FrozenBroker frozen;
  Announce("shard-0", frozen.port(), 2);
  pb::SendMessageResponse response;
  std::thread producer([&] { response = Send(ExampleMessage()); });
  frozen.WaitForACall();

  Announce("shard-0", server_->port(), 3);
  frozen.Thaw();
  producer.join();

  EXPECT_EQ(response.status().code(), pb::OK) << response.status().message();
  EXPECT_THAT(shard_.Peek([](auto& s) { return s.sends.size(); }), 1);
}

TEST_F(GatewayTest, ASendThatMayBeStoredIsMarkedAndStaysWithItsShard) {
  FrozenBroker frozen;
  Announce("shard-0", frozen.port(), 2);
  pb::SendMessageResponse response;
  std::thread producer([&] { response = Send(ExampleMessage()); });
  frozen.WaitForACall();
  OtherBroker other;
  Announce("shard-1", other.port());
  shard_.Peek([](auto& s) { s.send_error = errors::HaNotAvailable("it begins"); });

  Announce("shard-0", server_->port(), 3);
  WaitUntilACallWaits();
  shard_.Peek([](auto& s) { s.send_error = absl::OkStatus(); });
  producer.join();

  EXPECT_EQ(response.status().code(), pb::OK) << response.status().message();
  EXPECT_EQ(other.shard.Peek([](auto& s) { return s.sends.size(); }), 0);
  EXPECT_TRUE(shard_.Peek([](auto& s) { return s.sends.back().first_passed_ago.has_value(); }));
}

TEST_F(GatewayTest, ASendLeavesTheShardThatHasLookedForItAndTakesItsTopicNoMore) {
  FrozenBroker frozen;
  Announce("shard-0", frozen.port(), 2);
  pb::SendMessageResponse response;
  std::thread producer([&] { response = Send(ExampleMessage()); });
  frozen.WaitForACall();
  OtherBroker other;
  Announce("shard-1", other.port());
  shard_.Peek([](auto& s) { s.send_error = WithReason(errors::HaNotAvailable("it has left"), Reason::kTopicOnOtherShards); });

  Announce("shard-0", server_->port(), 3);
  producer.join();

  EXPECT_EQ(response.status().code(), pb::OK) << response.status().message();
  EXPECT_FALSE(other.shard.Peek([](auto& s) { return s.sends.at(0).first_passed_ago.has_value(); }));
}

TEST_F(GatewayTest, AMessageWithoutATimeOfBirthHasTheSameOneInEachAttempt) {
  pb::Message message = ExampleMessage();
  message.mutable_system_properties()->clear_born_timestamp();
  shard_.Peek([](auto& s) { s.send_error = errors::SlavePersistenceTimeout("it leads no more"); });
  std::thread producer([&] { Send(message); });
  WaitUntilACallWaits();

  shard_.Peek([](auto& s) { s.send_error = absl::OkStatus(); });
  producer.join();

  shard_.Peek([](auto& s) {
    EXPECT_FALSE(s.sends.front().first_passed_ago.has_value());
    EXPECT_TRUE(s.sends.back().first_passed_ago.has_value());
    EXPECT_EQ(s.sends.front().messages.at(0).record.Flat(), s.sends.back().messages.at(0).record.Flat());
  });
}

TEST_F(GatewayTest, OtherShardsTakeWhatHasNoHome) {
  OtherBroker other;
  Announce("shard-1", other.port());
  Announce("gone", 1);
  shard_.Peek([](auto& s) { s.send_error = errors::HaNotAvailable("it stops"); });

  for (int i = 0; i < 6; ++i) EXPECT_EQ(Send(ExampleMessage()).status().code(), pb::OK);

  EXPECT_THAT(other.shard.Peek([](auto& s) { return s.sends.size(); }), 6);
}

TEST_F(GatewayTest, WhatWaitsIsRefusedWhenTheGatewayStops) {
  pb::AckMessageResponse response;
  std::thread consumer([&] { response = Ack("never heard of", absl::Seconds(50)); });
  WaitUntilACallWaits();

  StopGateway();
  consumer.join();

  EXPECT_EQ(response.status().code(), pb::HA_NOT_AVAILABLE) << response.status().message();
}

TEST_F(GatewayTest, AClientThatLeavesIsNotWaitedFor) {
  table_.Withdraw("shard-0", 1);
  grpc::ClientContext context;
  Identify(context);
  std::thread producer([&] {
    pb::SendMessageRequest request;
    pb::SendMessageResponse response;
    *request.add_messages() = ExampleMessage();
    EXPECT_EQ(stub_->SendMessage(&context, request, &response).error_code(), grpc::StatusCode::CANCELLED);
  });
  WaitUntilACallWaits();

  context.TryCancel();
  producer.join();
  const common::Counter& left = gateway_registry_.AddCounter("fulmar_rpc_requests_total", "", {{"rpc", "SendMessage"}, {"code", "none"}});
  while (left.value() == 0) std::this_thread::yield();
  Announce("shard-0", server_->port(), 2);
  Send(ExampleMessage());

  EXPECT_THAT(shard_.Peek([](auto& s) { return s.sends.size(); }), 1);
}

TEST_F(GatewayTest, AParkedReceiveIsAnsweredWhenTheGatewayStops) {
  Received received;
  std::thread consumer([&] { received = Receive(ExampleReceive(absl::Seconds(50))); });
  WaitUntilParked();

  StopGateway();
  consumer.join();

  EXPECT_EQ(received.code(), pb::MESSAGE_NOT_FOUND);
  EXPECT_LT(received.took, absl::Seconds(4));
}

class SmallGatewayTest : public GatewayTest {
 protected:
  SmallGatewayTest() {
    options_.max_streams = 1;
    options_.max_request_bytes = 100'000;
  }
};

TEST_F(SmallGatewayTest, WhatIsTooMuchIsRefusedAReceiveAfterAPause) {
  std::thread consumer([&] { Receive(ExampleReceive(absl::Seconds(50))); });
  WaitUntilParked();
  pb::Message message = ExampleMessage();
  message.set_body(std::string(100'000, 'x'));

  const Received received = Receive(ExampleReceive());
  const pb::SendMessageResponse sent = Send(message);
  StopGateway();
  consumer.join();

  EXPECT_EQ(received.code(), pb::TOO_MANY_REQUESTS);
  EXPECT_GE(received.took, kErrorDelay);
  EXPECT_EQ(sent.status().code(), pb::TOO_MANY_REQUESTS);
}

TEST_F(GatewayTest, TheShardHearsThatAClientLivesAndThatItGoes) {
  pb::HeartbeatRequest beat;
  beat.mutable_group()->set_name("g");
  pb::HeartbeatResponse beaten;
  pb::NotifyClientTerminationResponse ended;
  grpc::ClientContext first, second;
  Identify(first, absl::Seconds(20), "client-7");
  Identify(second, absl::Seconds(20), "client-7");

  ASSERT_TRUE(stub_->Heartbeat(&first, beat, &beaten).ok());
  ASSERT_TRUE(stub_->NotifyClientTermination(&second, {}, &ended).ok());

  EXPECT_EQ(beaten.status().code(), pb::OK);
  EXPECT_THAT(shard_.Peek([](auto& s) { return s.touched; }), Contains(Pair("client-7", "g")));
  EXPECT_THAT(shard_.Peek([](auto& s) { return s.terminated; }), Contains("client-7"));
}

TEST_F(GatewayTest, AShardTellsAndAsksAClientOnItsOwnStream) {
  grpc::ClientContext context;
  Identify(context);
  const auto stream = stub_->Telemetry(&context);
  pb::TelemetryCommand settings, answer, question;
  settings.mutable_settings()->mutable_publishing()->add_topics()->set_name("orders");
  ASSERT_TRUE(stream->Write(settings));
  ASSERT_TRUE(stream->Read(&answer));

  question.mutable_recover_orphaned_transaction_command()->set_transaction_id("t");
  handler_->telemetry().StreamsOf("client-1").at(0).write(question, [](bool taken) { EXPECT_TRUE(taken); });
  ASSERT_TRUE(stream->Read(&question));

  EXPECT_EQ(answer.status().code(), pb::OK);
  EXPECT_GT(answer.settings().publishing().max_body_size(), 0);
  EXPECT_EQ(question.recover_orphaned_transaction_command().transaction_id(), "t");
  EXPECT_EQ(shard_.Peek([](auto& s) { return s.streams["client-1"]; }), 1);
  stream->WritesDone();
  EXPECT_TRUE(stream->Finish().ok());
  while (shard_.Peek([](auto& s) { return s.streams["client-1"]; }) != 0) std::this_thread::yield();
}

TEST_F(GatewayTest, ManyCommandsThatComeTogetherAllReachTheClient) {
  constexpr int kCommands = 200;
  grpc::ClientContext context;
  Identify(context);
  const auto stream = stub_->Telemetry(&context);
  pb::TelemetryCommand command;
  command.mutable_settings()->mutable_publishing()->add_topics()->set_name("orders");
  ASSERT_TRUE(stream->Write(command));
  ASSERT_TRUE(stream->Read(&command));

  const auto go_on = std::make_shared<absl::Notification>();
  gateway_server_->data_plane().Post([go_on] { go_on->WaitForNotification(); });
  for (int i = 0; i < kCommands; ++i) {
    absl::Notification sent;
    command.mutable_recover_orphaned_transaction_command()->set_transaction_id(std::to_string(i));
    handler_->telemetry().StreamsOf("client-1").at(0).write(command, [&sent](bool) { sent.Notify(); });
    sent.WaitForNotification();
  }
  go_on->Notify();

  for (int i = 0; i < kCommands; ++i) {
    ASSERT_TRUE(stream->Read(&command)) << i;
    EXPECT_EQ(command.recover_orphaned_transaction_command().transaction_id(), std::to_string(i));
  }
  stream->WritesDone();
  EXPECT_TRUE(stream->Finish().ok());
}

TEST_F(GatewayTest, EachNewLeaderGetsAStreamOfEachClient) {
  OtherBroker next, added;
  grpc::ClientContext context;
  Identify(context);
  const auto stream = stub_->Telemetry(&context);
  pb::TelemetryCommand settings, answer;
  settings.mutable_settings()->mutable_publishing()->add_topics()->set_name("orders");
  ASSERT_TRUE(stream->Write(settings));
  ASSERT_TRUE(stream->Read(&answer));

  Announce("shard-1", added.port());
  Announce("shard-0", next.port(), 2);

  const auto streams = [](broker::FakeShard& shard) { return shard.Peek([](auto& s) { return s.streams["client-1"]; }); };
  while (streams(added.shard) != 1 || streams(next.shard) != 1 || streams(shard_) != 0) std::this_thread::yield();
  stream->WritesDone();
  EXPECT_TRUE(stream->Finish().ok());
}

TEST_F(GatewayTest, ANewLeaderHearsNothingOfAClientThatHasGoneAndLeftItsStreamOpen) {
  OtherBroker next;
  grpc::ClientContext of_gone, of_staying, of_goodbye;
  for (grpc::ClientContext* context : {&of_gone, &of_staying, &of_goodbye}) Identify(*context);
  const auto gone = stub_->Telemetry(&of_gone), staying = stub_->Telemetry(&of_staying);
  pb::TelemetryCommand settings, answer;
  settings.mutable_settings()->mutable_publishing()->add_topics()->set_name("orders");
  ASSERT_TRUE(gone->Write(settings) && gone->Read(&answer));
  pb::NotifyClientTerminationResponse response;
  ASSERT_TRUE(stub_->NotifyClientTermination(&of_goodbye, {}, &response).ok());
  ASSERT_TRUE(staying->Write(settings) && staying->Read(&answer));

  Announce("shard-0", next.port(), 2);

  const auto streams = [](broker::FakeShard& shard) { return shard.Peek([](auto& s) { return s.streams["client-1"]; }); };
  while (streams(next.shard) == 0) std::this_thread::yield();
  ASSERT_TRUE(staying->Write(settings) && staying->Read(&answer));
  EXPECT_EQ(streams(next.shard), 1);
  for (auto* stream : {gone.get(), staying.get()}) {
    stream->WritesDone();
    EXPECT_TRUE(stream->Finish().ok());
  }
}

// Rights on topics are asked for by the shard only, to which the gateway shows its own signature.
TEST_F(GatewayTest, AUserMayDoAtTheShardWhatHeMayDoAnywhere) {
  access_.Use(*security::Acl::Parse("users: {app: {secret: a-good-secret, pub: [orders]}, fulmar: {secret: our-own-secret, service: true}}", "acl.yaml"));
  const auto send = [&](const char* topic) {
    grpc::ClientContext context;
    Identify(context);
    const std::string now = absl::FormatTime(absl::Now());
    context.AddMetadata("x-mq-date-time", now);
    context.AddMetadata("authorization", security::AuthorizationHeader("app", "a-good-secret", now));
    pb::SendMessageRequest request;
    *request.add_messages() = ExampleMessage();
    request.mutable_messages(0)->mutable_topic()->set_name(topic);
    pb::SendMessageResponse response;
    EXPECT_TRUE(stub_->SendMessage(&context, request, &response).ok());
    return response.status().code();
  };

  EXPECT_EQ(send("orders"), pb::OK);
  EXPECT_EQ(send("invoices"), pb::UNAUTHORIZED);
}

TEST_F(GatewayTest, SettingsThatAreNoGoodEndTheStreamAsABrokerDoes) {
  grpc::ClientContext context;
  Identify(context);
  const auto stream = stub_->Telemetry(&context);
  pb::TelemetryCommand settings, answer;
  settings.mutable_settings()->set_client_type(pb::PRODUCER);  // neither a producer's nor a consumer's
  ASSERT_TRUE(stream->Write(settings));

  ASSERT_TRUE(stream->Read(&answer));

  EXPECT_EQ(answer.status().code(), pb::BAD_REQUEST);
  EXPECT_FALSE(stream->Read(&answer));
  EXPECT_EQ(stream->Finish().error_code(), grpc::StatusCode::INVALID_ARGUMENT);
}

}  // namespace
}  // namespace fulmar::gateway
