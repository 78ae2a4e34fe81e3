// Who is let in, and what is told of him. What the rights mean is tested in ../security.
#include <google/protobuf/any.pb.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/http2/raw_client_testing.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/sim_clock.h"

namespace fulmar::common {
namespace {

using ::google::protobuf::Any;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kSecret[] = "a-good-secret", kNow[] = "20260101T000030Z";
constexpr char kOk[] = "0", kUnauthenticated[] = "16";

class Door final : public RpcService {
 public:
  Door(std::string name, For whom) : RpcService(std::move(name), whom) {
    AddUnary("Open", &Door::Open);
    AddBidi("Wait", &Door::Wait);
  }
  void Open(UnaryCall* call, const Any*, Any*) { call->Finish(grpc::Status::OK); }
  void Wait(ServerCall* call) { new Waiting(*call); }

 private:
  // Until the client says something.
  class Waiting final : public ServerStream<Any, Any> {
   public:
    explicit Waiting(ServerCall& call) : ServerStream(call) {
      StartSendInitialMetadata();
      StartRead(&request_);
    }
    void OnReadDone(bool ok) override { Finish(ok ? grpc::Status::OK : grpc::Status::CANCELLED); }
    void OnDone() override { delete this; }

   private:
    Any request_;
  };
};

class AccessTest : public ::testing::Test {
 protected:
  AccessTest() {
    server_ = *GrpcServer::Create({.listen = "127.0.0.1:0", .loops = 3, .access = &access_}, metrics_);
    for (const Door* door : {&everybodys_, &users_, &admins_, &services_}) server_->AddService(*door);
    EXPECT_TRUE(server_->Start().ok());
  }
  ~AccessTest() override { server_->Shutdown(absl::Seconds(5)); }

  void KnowUsers() {
    const auto acl = security::Acl::Parse(R"(
users:
  app: {secret: a-good-secret}
  boss: {secret: a-good-secret, admin: true}
  other: {secret: a-good-secret, service: true}
  fulmar: {secret: a-good-secret, service: true}
)", "acl.yaml");
    ASSERT_TRUE(acl.ok()) << acl.status();
    access_.Use(*acl);
  }
  // The status that a call ends with.
  std::string Open(const std::string& door, const std::string& user, const std::string& secret = kSecret, const std::string& request = "") {
    RawFields fields = GrpcRequest(absl::StrCat("/", door, "/Open"));
    if (!user.empty()) {
      fields.emplace_back("x-mq-date-time", kNow);
      fields.emplace_back("authorization", security::AuthorizationHeader(user, secret, kNow));
    }
    RawClient client(server_->port());
    client.Send(Headers(1, fields) + Data(1, GrpcMessage(request)));
    return client.Answer(1).fields.at("grpc-status");
  }

  sim::SimClock clock_;
  Metrics metrics_;
  security::AccessControl access_{clock_, metrics_};
  Door everybodys_{"everybodys", RpcService::For::kEverybody}, users_{"users", RpcService::For::kUsers}, admins_{"admins", RpcService::For::kAdmins},
      services_{"services", RpcService::For::kServices};
  std::unique_ptr<GrpcServer> server_;
};

TEST_F(AccessTest, EachServiceAnswersThoseItIsFor) {
  const std::map<std::string, std::map<std::string, const char*>> expected = {
      {"everybodys", {{"", kOk}, {"app", kOk}, {"boss", kOk}, {"fulmar", kOk}}},
      {"users", {{"", kUnauthenticated}, {"app", kOk}, {"boss", kOk}, {"fulmar", kOk}}},
      {"admins", {{"", kUnauthenticated}, {"app", kUnauthenticated}, {"boss", kOk}, {"fulmar", kOk}}},
      {"services", {{"", kUnauthenticated}, {"app", kUnauthenticated}, {"boss", kUnauthenticated}, {"fulmar", kOk}}}};
  for (const auto& [door, users] : expected)
    for (const auto& [user, status] : users) EXPECT_EQ(Open(door, user), kOk) << "without an ACL: " << door << ", " << user;

  KnowUsers();

  for (const auto& [door, users] : expected)
    for (const auto& [user, status] : users) EXPECT_EQ(Open(door, user), status) << door << ", " << user;
  EXPECT_EQ(Open("users", "app", "another-secret"), kUnauthenticated);
}

TEST_F(AccessTest, WhoGuessesSecretsWaitsForHisAnswers) {
  KnowUsers();
  for (int i = 0; i < security::AccessOptions().guesses_per_second; ++i) access_.Admit({.authorization = "", .date_time = "", .address = ""});
  const absl::Time begin = absl::Now();

  EXPECT_EQ(Open("users", "app", "another-secret"), kUnauthenticated);

  EXPECT_GE(absl::Now() - begin, security::AccessControl::kPenalty);
}

// Otherwise guesses that are sent at once would cost no more time than one, and the right one would be known by its early answer.
TEST_F(AccessTest, WhoSignedWronglyWaitsForItsTurnWithTheNextCallsOfTheConnectionAndOnlyThere) {
  KnowUsers();
  constexpr int kGuesses = 60;  // 3 seconds
  const auto call = [](int stream, const std::string& secret) {
    RawFields fields = GrpcRequest("/users/Open");
    fields.emplace_back("x-mq-date-time", kNow);
    fields.emplace_back("authorization", security::AuthorizationHeader("app", secret, kNow));
    return Headers(stream, fields) + Data(stream, GrpcMessage(""));
  };
  RawClient guesser(server_->port());
  std::string calls;
  for (int i = 0; i < kGuesses; ++i) calls += call(2 * i + 1, i == 1 ? kSecret : "another-secret");  // the newest is the next one
  const absl::Time begin = absl::Now();

  guesser.Send(calls);
  EXPECT_EQ(Open("users", "app"), kOk);
  const absl::Duration other = absl::Now() - begin;

  EXPECT_EQ(guesser.Answer(3).fields.at("grpc-status"), kOk);
  const absl::Duration right = absl::Now() - begin;
  EXPECT_GE(right, absl::Seconds(2.9));
  EXPECT_LT(other, right);
  guesser.Send(call(2 * kGuesses + 1, kSecret));  // it has shown who it is
  EXPECT_EQ(guesser.Answer(2 * kGuesses + 1).fields.at("grpc-status"), kOk);
}

TEST_F(AccessTest, GuessesOverNewConnectionsAreAnsweredInTurnAndOthersAtOnce) {
  KnowUsers();
  constexpr int kAtOnce = security::AccessOptions().guesses_per_second, kGuesses = 3 * kAtOnce;
  const auto call = [this](const std::string& secret) {
    RawFields fields = GrpcRequest("/users/Open");
    fields.emplace_back("x-mq-date-time", kNow);
    fields.emplace_back("authorization", security::AuthorizationHeader("app", secret, kNow));
    auto client = std::make_unique<RawClient>(server_->port());
    client->Send(Headers(1, fields) + Data(1, GrpcMessage("")));
    return client;
  };
  std::vector<std::unique_ptr<RawClient>> guessers;
  const absl::Time begin = absl::Now();

  for (int i = 0; i < kGuesses; ++i) guessers.push_back(call("another-secret"));
  EXPECT_EQ(call(kSecret)->Answer(1).fields.at("grpc-status"), kOk);  // comes for the first time
  EXPECT_EQ(call(kSecret)->Answer(1).fields.at("grpc-status"), kOk);
  const absl::Duration user = absl::Now() - begin;
  for (const std::unique_ptr<RawClient>& guesser : guessers) EXPECT_EQ(guesser->Answer(1).fields.at("grpc-status"), kUnauthenticated);
  const absl::Duration guesser = absl::Now() - begin;

  EXPECT_GE(guesser, absl::Seconds((kGuesses - kAtOnce) / kAtOnce));
  EXPECT_LT(user, guesser);
}

// Whoever has seen one on its way could otherwise use it for ever.
TEST_F(AccessTest, ASignatureOfTheClustersProcessesIsGoodForADay) {
  KnowUsers();
  EXPECT_EQ(Open("services", "fulmar"), kOk);

  clock_.Advance(absl::Hours(48));

  EXPECT_EQ(Open("services", "fulmar"), kUnauthenticated);
  EXPECT_EQ(Open("users", "app"), kUnauthenticated);
}

// What is open goes on for hours, so its rights are looked at again when they have changed.
TEST_F(AccessTest, AStreamEndsWhenItsUserLosesRights) {
  KnowUsers();
  const auto open = [this](const std::string& user) {
    auto client = std::make_unique<RawClient>(server_->port());
    RawFields fields = GrpcRequest("/services/Wait");
    fields.emplace_back("x-mq-date-time", kNow);
    fields.emplace_back("authorization", security::AuthorizationHeader(user, kSecret, kNow));
    client->Send(Headers(1, fields));
    EXPECT_EQ(client->Next(NGHTTP2_HEADERS).stream, 1U);  // it has begun
    return client;
  };
  const std::unique_ptr<RawClient> kept = open("fulmar"), lost = open("other");

  access_.Use(*security::Acl::Parse("users: {fulmar: {secret: a-good-secret, service: true, pub: [more]}, other: {secret: a-good-secret, admin: true}}", "acl.yaml"));

  EXPECT_EQ(lost->Answer(1).fields.at("grpc-status"), kUnauthenticated);
  kept->Send(Data(1, GrpcMessage("")));
  EXPECT_EQ(kept->Answer(1).fields.at("grpc-status"), kOk);
}

// Before a byte of the request has come: a user who may send nothing needs no room for messages.
TEST_F(AccessTest, WhoCouldNeverBeAllowedIsRefusedBeforeHisRequestComes) {
  KnowUsers();
  RawFields fields = GrpcRequest("/users/Open");
  fields.emplace_back("x-mq-date-time", kNow);
  fields.emplace_back("authorization", security::AuthorizationHeader("app", kSecret, kNow));
  const auto server = *GrpcServer::Create({.listen = "127.0.0.1:0", .need_of = [](std::string_view) { return security::Need::kPub; }, .access = &access_}, metrics_);
  server->AddService(users_);
  ASSERT_TRUE(server->Start().ok());
  RawClient client(server->port());

  client.Send(Headers(1, fields));

  EXPECT_EQ(client.Answer(1).fields.at("grpc-status"), kUnauthenticated);
}

TEST_F(AccessTest, AClientIdHasABound) {
  RawFields fields = GrpcRequest("/users/Open");
  const std::string size = "\x7f\x81\x01";  // 256, as HPACK writes it
  const std::string id = std::string("\x00\x0ex-mq-client-id", 16) + size + std::string(256, 'x');
  RawClient client(server_->port());

  client.Send(Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, 1, HeaderBlock(fields) + id) + Data(1, GrpcMessage("")));

  const RawClient::RawAnswer answer = client.Answer(1);
  EXPECT_EQ(answer.fields.at("grpc-status"), "3");
  EXPECT_THAT(answer.fields.at("grpc-message"), HasSubstr("has 256 bytes, at most 255"));
}

TEST_F(AccessTest, TheCallsOfAProcessAreSigned) {
  KnowUsers();
  const auto channel = grpc::CreateChannel(absl::StrCat("127.0.0.1:", server_->port()), grpc::InsecureChannelCredentials());
  RpcClient client(server_->clients(), channel, "services");
  absl::Notification answered;

  client.Unary<Any>("Open", Any(), absl::Seconds(60), [&](const grpc::Status& status, const grpc::ClientContext&, const Any&) {
    EXPECT_TRUE(status.ok()) << status.error_message();
    answered.Notify();
  });
  answered.WaitForNotification();
}

TEST_F(AccessTest, WhatAdministratorsAskForIsToldWithoutContents) {
  Any request;
  request.set_type_url("topic-7");
  request.set_value("a body");
  const LogCapture log;
  EXPECT_EQ(Open("admins", "boss", kSecret, request.SerializeAsString()), kOk);
  EXPECT_THAT(log.Text(), Not(HasSubstr("admin_call")));  // nobody is known yet

  KnowUsers();
  EXPECT_EQ(Open("admins", "boss", kSecret, request.SerializeAsString()), kOk);
  EXPECT_EQ(Open("admins", "app", kSecret, request.SerializeAsString()), kUnauthenticated);

  EXPECT_THAT(log.Text(), AllOf(HasSubstr("\"admin_call\""), HasSubstr("\"user\":\"boss\",\"from\":\"127.0.0.1\",\"method\":\"/admins/Open\""),
                                HasSubstr("topic-7"), Not(HasSubstr("a body"))));
  EXPECT_THAT(log.Text(), AllOf(HasSubstr("\"access_denied\""), HasSubstr("\"user\":\"app\"")));
}

}  // namespace
}  // namespace fulmar::common
