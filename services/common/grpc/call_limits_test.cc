// What clients may make the server hold, and what becomes of those that it holds most for.
#include <google/protobuf/descriptor.pb.h>

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/grpc/message_weight.h"
#include "services/common/grpc/rpc_testing.h"
#include "services/common/http2/raw_client_testing.h"
#include "services/common/threads/thread_executor.h"

namespace fulmar::common {
namespace {

constexpr char kResourceExhausted[] = "8";
constexpr size_t kMemory = 24 << 20;

class CallLimitsTest : public ::testing::Test {
 protected:
  explicit CallLimitsTest(int loops = 1) {
    GrpcServerOptions options;
    options.listen = "127.0.0.1:0";
    options.max_held_bytes = kMemory;
    options.loops = loops;
    server_ = *GrpcServer::Create(options, metrics_);
    server_->AddService(echo_);
    EXPECT_TRUE(server_->Start().ok());
    server_->SetServing("", true);
  }
  ~CallLimitsTest() override {
    server_->Shutdown(absl::ZeroDuration());
    elsewhere_.Stop();
  }
  static std::string Hello() { return GrpcMessage(TextOf("hello").SerializeAsString()); }
  // The client behaves: small requests, and it reads.
  void ExpectServed(RawClient& client, uint32_t stream) {
    client.Send(Headers(stream, GrpcRequest("/test.Echo/Say")) + Data(stream, Hello()));
    EXPECT_EQ(client.Answer(stream).data, Hello());
  }
  // Sends what begins a request of `size` bytes, in frames, up to the window of a stream.
  static std::string Begin(uint32_t stream, size_t size) {
    std::string bytes = Headers(stream, GrpcRequest("/test.Echo/Say"));
    const std::string message = GrpcMessage(std::string(size, 'x')).substr(0, 1 << 20);
    for (size_t at = 0; at < message.size(); at += 16384) bytes += Data(stream, message.substr(at, 16384), 0);
    return bytes;
  }

  Ledger ledger_;
  ThreadExecutor elsewhere_{"elsewhere"};
  Metrics metrics_;
  EchoService echo_{ledger_, elsewhere_};
  std::unique_ptr<GrpcServer> server_;
};

TEST_F(CallLimitsTest, UnfinishedRequestsStayWithinTheMemoryAndOthersAreServedOn) {
  RawClient modest(server_->port());
  modest.Send(Headers(1, GrpcRequest("/test.Echo/Say")));  // open all the time
  size_t most = 0;

  std::vector<std::unique_ptr<RawClient>> greedy;
  for (int client = 0; client < 4; ++client) {
    greedy.push_back(std::make_unique<RawClient>(server_->port()));
    for (uint32_t stream = 1; stream < 40; stream += 2) {
      greedy.back()->Send(Begin(stream, 2 << 20));
      ExpectServed(modest, static_cast<uint32_t>(client) * 100 + stream + 2);
      most = std::max(most, server_->connections().held_bytes());
    }
  }

  EXPECT_GT(most, kMemory / 2);
  EXPECT_LT(most, kMemory + kMemory / 4);
  EXPECT_GT(server_->connections().gave_way(), 0U);
  modest.Send(Data(1, Hello()));
  EXPECT_EQ(modest.Answer(1).data, Hello());
}

class LoopsTest : public CallLimitsTest {
 protected:
  static constexpr int kLoops = 4;
  LoopsTest() : CallLimitsTest(kLoops) {}
  // Returns when it has its loop.
  std::unique_ptr<RawClient> Connect() {
    auto client = std::make_unique<RawClient>(server_->port());
    ExpectServed(*client, 1);
    return client;
  }
  double ConnectionsOf(int loop) {
    return metrics_.AddGauge("fulmar_grpc_loop_connections", "", {{"loop", std::to_string(loop)}}).value();
  }
};

TEST_F(LoopsTest, AConnectionGoesToTheLoopThatHasTheFewest) {
  std::vector<std::unique_ptr<RawClient>> clients(2 * kLoops);
  for (auto& client : clients) client = Connect();
  for (int loop = 0; loop < kLoops; ++loop) EXPECT_EQ(ConnectionsOf(loop), 2);

  clients[2]->Close();
  while (ConnectionsOf(2) == 2) std::this_thread::yield();
  clients[2] = Connect();

  EXPECT_EQ(ConnectionsOf(2), 2);
}

TEST_F(LoopsTest, AllLoopsShareTheMemoryAndOneMayUseAllOfIt) {
  std::vector<std::unique_ptr<RawClient>> clients(kLoops);
  for (auto& client : clients) client = Connect();
  const std::unique_ptr<RawClient> modest = Connect();
  uint32_t asked = 1;
  const auto most_held_with = [&](RawClient& greedy) {
    size_t most = 0;
    for (uint32_t stream = 3; stream < 4 * 32; stream += 4) {
      greedy.Send(Begin(stream, 2 << 20));
      ExpectServed(greedy, stream + 2);
      ExpectServed(*modest, asked += 2);
      most = std::max(most, server_->connections().held_bytes());
    }
    return most;
  };

  EXPECT_GT(most_held_with(*clients[1]), kMemory * 3 / 4);
  for (const size_t other : {0, 2, 3}) EXPECT_LT(most_held_with(*clients[other]), kMemory + kMemory / 4);
}

TEST_F(CallLimitsTest, AnswersThatNobodyReadsStayWithinTheMemoryAndOthersAreServedOn) {
  RawClient modest(server_->port()),
      greedy(server_->port(), RawClient::Hello({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0}}));
  const std::string request = GrpcMessage(TextOf(std::string(500'000, 'x')).SerializeAsString());
  size_t most = 0;

  for (uint32_t stream = 1; stream < 200; stream += 2) {
    std::string bytes = Headers(stream, GrpcRequest("/test.Echo/Say"));
    for (size_t at = 0; at < request.size(); at += 16384)
      bytes += Data(stream, request.substr(at, 16384), at + 16384 < request.size() ? 0 : NGHTTP2_FLAG_END_STREAM);
    greedy.Send(bytes);
    ExpectServed(modest, stream);
    most = std::max(most, server_->connections().held_bytes());
  }

  EXPECT_GT(most, kMemory / 2);
  EXPECT_LT(most, kMemory + kMemory / 4);
}

TEST_F(CallLimitsTest, OpenCallsCountWithWhatTheyTake) {
  RawClient client(server_->port());
  const size_t before = server_->connections().held_bytes();

  for (uint32_t stream = 1; stream < 2001; stream += 2) client.Send(Headers(stream, GrpcRequest("/test.Echo/Talk")));
  ledger_.Await(ledger_.begun, 1000);
  EXPECT_GT(server_->connections().held_bytes(), before + 1000 * 2048);
  client.Close();
  ledger_.Await(ledger_.done, 1000);

  RawClient other(server_->port());
  ExpectServed(other, 1);  // after whatever the loop still had to do
  EXPECT_LT(server_->connections().held_bytes(), before + 100'000);
}

// Who is open to everybody gets short questions, and not many at once.
TEST_F(CallLimitsTest, HealthAndReflectionTakeLittleOfEachConnection) {
  RawClient client(server_->port());
  client.Send(Headers(1, GrpcRequest("/grpc.health.v1.Health/Watch")) +
              Data(1, GrpcMessage(std::string(5000, 'x')), 0));
  EXPECT_EQ(client.Answer(1).fields.at("grpc-status"), kResourceExhausted);

  constexpr uint32_t kMost = RpcDispatcher::kMaxOpenCalls;
  for (uint32_t i = 0; i < kMost; ++i)
    client.Send(Headers(3 + 2 * i, GrpcRequest("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")));
  const uint32_t next = 3 + 2 * kMost;
  client.Send(Headers(next, GrpcRequest("/grpc.health.v1.Health/Check")));
  EXPECT_EQ(client.Answer(next).fields.at("grpc-status"), kResourceExhausted);
  client.Send(Frame(NGHTTP2_RST_STREAM, 0, 3, BigEndian(NGHTTP2_CANCEL, 4)));
  ExpectServed(client, next + 2);  // the server has heard of the end by then
  client.Send(Headers(next + 4, GrpcRequest("/grpc.health.v1.Health/Check")) + Data(next + 4, GrpcMessage("")));
  EXPECT_EQ(client.Answer(next + 4).fields.at("grpc-status"), "0");
}

TEST_F(CallLimitsTest, QuestionsAreNotReadWhileTheirAnswersAreNot) {
  RawClient client(server_->port(), RawClient::Hello({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0}}));
  const std::string question =
      GrpcMessage(std::string("\x22\x0f"
                              "grpc.health.v1.Health",
                              17));
  std::string questions;
  while (questions.size() < 100'000) questions += question;

  client.Send(Headers(1, GrpcRequest("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")));
  for (size_t at = 0; at < questions.size(); at += 16384) client.Send(Data(1, questions.substr(at, 16384), 0));

  EXPECT_EQ(client.Answer(1).reset, static_cast<uint32_t>(NGHTTP2_ENHANCE_YOUR_CALM));
}

TEST_F(CallLimitsTest, AStatusThatIsTooLongForHeadersIsCut) {
  RawClient client(server_->port());
  const std::string path = "/test.Echo/Fail";
  client.Send(Headers(1, GrpcRequest(path)) + Data(1, GrpcMessage("")));

  const RawClient::RawAnswer answer = client.Answer(1);

  EXPECT_EQ(answer.fields.at("grpc-status"), "9");
  EXPECT_LT(answer.fields.at("grpc-message").size(), 8000U);
  EXPECT_TRUE(absl::StrContains(answer.fields.at("grpc-message"), "(300000 bytes)"));
}

// The protocol's own description, and lists of empty entries.
TEST(MessageWeightTest, IsAboutWhatTheParsedMessageTakes) {
  using google::protobuf::FileDescriptorProto;
  FileDescriptorProto real, empties;
  FileDescriptorProto::descriptor()->file()->CopyTo(&real);
  for (int i = 0; i < 10'000; ++i) empties.add_message_type();
  for (const FileDescriptorProto* const message : {&real, &empties}) {
    FileDescriptorProto parsed;
    const std::string bytes = message->SerializeAsString();
    ASSERT_TRUE(parsed.ParseFromString(bytes));

    const size_t weight = WeightOf(*FileDescriptorProto::descriptor(), bytes, SIZE_MAX);

    EXPECT_GT(weight, parsed.SpaceUsedLong() / 3);
    EXPECT_LT(weight, parsed.SpaceUsedLong() * 3);
    EXPECT_LT(WeightOf(*FileDescriptorProto::descriptor(), bytes, 1000), 10'000U) << "it stops there";
  }
}

}  // namespace
}  // namespace fulmar::common
