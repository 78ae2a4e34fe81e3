#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/bio.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <fstream>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "fulmar/ledger/v1/ledger.pb.h"
#include "fulmar/offset/v1/offset.pb.h"
#include "services/fulmar/process/rpc_rights.h"
#include "tests/integration/client.h"
#include "tests/integration/server_process.h"

// A server that knows its users. Nothing of it answers somebody who does not show who he is, or asks for more than he may.
namespace fulmar::integration {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using ::testing::ElementsAre;

constexpr char kSecret[] = "a-secret-of-the-tests";
constexpr char kAcl[] = R"(
users:
  powerless: {secret: a-secret-of-the-tests}
  app: {secret: a-secret-of-the-tests, pub: ["orders*"], sub: ["orders*"], groups: ["billing*"], create: true}
  other: {secret: a-secret-of-the-tests, pub: ["invoices*"], sub: ["invoices*"], groups: ["audit*"], create: true}
  viewer: {secret: a-secret-of-the-tests, view: true}
  operator: {secret: a-secret-of-the-tests, admin: true}
  fulmar: {secret: a-secret-of-the-tests, service: true}
  producer: {secret: a-secret-of-the-tests, pub: ["*"], create: true}
  reader: {secret: a-secret-of-the-tests, sub: ["*"]}
  consumer: {secret: a-secret-of-the-tests, sub: ["*"], groups: ["*"], create: true}
)";

// A request that is whole enough to be judged: every resource has a name, of each choice the first is taken. The shard is one that there is.
void Fill(Message& message, int depth = 0) {
  const google::protobuf::Reflection* const reflection = message.GetReflection();
  const char* const name = message.GetDescriptor()->name() == "Broker" ? "shard-0" : "x";
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* const field = message.GetDescriptor()->field(i);
    if (const auto* const choice = field->real_containing_oneof(); choice != nullptr && choice->field(0) != field) continue;
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING && !field->is_repeated() && (field->name() == "name" || field->name() == "group"))
      reflection->SetString(&message, field, name);
    if (field->file()->package() == "fulmar.stream.v1" && field->name() == "topic") reflection->SetString(&message, field, name);
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE || field->is_map() || depth > 4) continue;
    Fill(field->is_repeated() ? *reflection->AddMessage(&message, field) : *reflection->MutableMessage(&message, field), depth + 1);
  }
}

std::string RequestOf(const google::protobuf::MethodDescriptor& method) {
  const std::unique_ptr<Message> request(google::protobuf::MessageFactory::generated_factory()->GetPrototype(method.input_type())->New());
  Fill(*request);
  return request->SerializeAsString();
}

// Asks for every method as somebody who is nobody or may nothing, and returns the services that are not served here. The list of methods comes from
// the descriptors: a new one is judged without a word here.
std::set<std::string> AskForEveryMethod(const std::string& endpoint) {
  Client unsigned_one(endpoint), wrong(endpoint, {.access_key = "app", .secret = "another-secret"}), unknown(endpoint, {.access_key = "nobody", .secret = kSecret}),
      powerless(endpoint, {.access_key = "powerless", .secret = kSecret});
  std::set<std::string> unserved;
  for (const google::protobuf::MethodDescriptor* method : AllMethods()) {
    const bool of_clients = method->service()->full_name() == "apache.rocketmq.v2.MessagingService";
    bool is_served = true;
    for (const auto& [who, client] : std::vector<std::pair<const char*, Client*>>{
             {"unsigned", &unsigned_one}, {"wrongly signed", &wrong}, {"unknown", &unknown}, {"without rights", &powerless}}) {
      SCOPED_TRACE(absl::StrCat(method->full_name(), ", ", who));
      const RawAnswer answer = client->Raw(PathOf(*method), RequestOf(*method));
      is_served = is_served && answer.status.error_code() != grpc::StatusCode::UNIMPLEMENTED;
      if (!is_served) continue;
      if (client == &powerless && method->name() == "GetCaller") continue;  // every user may ask who it is
      if (!of_clients) {
        EXPECT_EQ(answer.status.error_code(), grpc::StatusCode::UNAUTHENTICATED) << answer.status.error_message();
        EXPECT_TRUE(answer.messages.empty());
        continue;
      }
      if (answer.messages.empty() && method->client_streaming()) continue;  // a registry ends the stream of a client that has no more to say
      v2::NotifyClientTerminationResponse status;  // in every response of the protocol the status is field 1
      EXPECT_TRUE(!answer.messages.empty() && status.ParseFromString(answer.messages[0])) << answer.status.error_message();
      EXPECT_EQ(v2::Code_Name(status.status().code()), "UNAUTHORIZED") << status.status().message();
    }
    if (!is_served) unserved.insert(std::string(method->service()->full_name()));
  }
  return unserved;
}

// Whether a caller with the rights of this user is let in where the table asks for `need`.
bool IsEnough(const std::string& user, security::Need need) {
  using security::Need;
  static const std::map<std::string, std::set<Need>> kAllowed = {
      {"producer", {Need::kPub, Need::kRoute}},
      {"reader", {Need::kRoute}},
      {"consumer", {Need::kRoute, Need::kGroup, Need::kConsume}},
      {"viewer", {Need::kView, Need::kViewOwn}},
      {"operator", {Need::kView, Need::kViewOwn, Need::kManage, Need::kAdmin}},
      {"fulmar", {Need::kPub, Need::kRoute, Need::kGroup, Need::kConsume, Need::kView, Need::kViewOwn, Need::kManage, Need::kAdmin, Need::kService}},
  };
  return need == Need::kNothing || need == Need::kKnown || kAllowed.at(user).contains(need);
}

// Asks for every method with each right, and compares what is refused with the table. A method that the table does not have fails.
void CompareWithTable(const std::string& endpoint) {
  for (const google::protobuf::MethodDescriptor* method : AllMethods()) {
    const std::optional<security::Need> need = NeedOf(PathOf(*method));
    ASSERT_TRUE(need.has_value()) << method->full_name() << " has no row in services/fulmar/process/rpc_rights.cc";
    if (*need == security::Need::kKnown) continue;  // the rights on what the request names decide
    for (const std::string user : {"producer", "reader", "consumer", "viewer", "operator", "fulmar"}) {
      SCOPED_TRACE(absl::StrCat(method->full_name(), " as ", user));
      Client client(endpoint, {.access_key = user, .secret = kSecret});
      // These requests search all topics by content, for which `view` also needs `sub` on all of them.
      const bool lacks_sub = user == "viewer" && (method->name() == "FindMessages" || method->name() == "SearchMessages");
      const bool may = IsEnough(user, *need) && !lacks_sub;
      // Whoever is let in may have to wait for ever: not to be refused by then is enough.
      const RawAnswer answer = client.Raw(PathOf(*method), RequestOf(*method), may ? absl::Milliseconds(500) : absl::Seconds(10));
      if (answer.status.error_code() == grpc::StatusCode::UNIMPLEMENTED) break;
      v2::NotifyClientTerminationResponse status;
      const bool of_clients = method->service()->full_name() == "apache.rocketmq.v2.MessagingService";
      const bool is_refused = answer.status.error_code() == grpc::StatusCode::UNAUTHENTICATED ||
                              (of_clients && !answer.messages.empty() && status.ParseFromString(answer.messages[0]) && status.status().code() == v2::UNAUTHORIZED);
      EXPECT_EQ(is_refused, !may) << answer.status.error_message();
    }
  }
}

class SecurityTest : public testing::Test {
 protected:
  void Write(const std::string& acl) const { std::ofstream(path) << acl; }
  Client As(const std::string& access_key, const std::string& secret = kSecret) const {
    return Client(server->endpoint(), {.access_key = access_key, .secret = secret});
  }
  static bool Soon(const std::function<bool()>& holds, absl::Duration limit = absl::Seconds(5)) {
    for (const absl::Time until = absl::Now() + limit; absl::Now() < until; absl::SleepFor(absl::Milliseconds(50)))
      if (holds()) return true;
    return false;
  }

  const std::string path = testing::TempDir() + NewName("acl") + ".yaml";
  std::unique_ptr<ServerProcess> server = (Write(kAcl), std::make_unique<ServerProcess>(std::vector<std::string>{"--security.acl=" + path}));
};

TEST_F(SecurityTest, EveryMethodRefusesWhoIsNobodyOrMayNothing) {
  EXPECT_THAT(AskForEveryMethod(server->endpoint()), ElementsAre("fulmar.admin.v1.ShardReportService", "fulmar.classic.v1.Lines", "fulmar.offset.v1.OffsetService", "fulmar.registry.v1.RegistryService", "fulmar.replication.v1.Replication"));
}

TEST_F(SecurityTest, EveryRpcAsksForTheRightThatTheTableNames) { CompareWithTable(server->endpoint()); }

// One call of a client was enough to make a shard unusable for good.
TEST(InternalServicesTest, AStandaloneKeepsTheApisOfAClusterToItself) {
  const ServerProcess closed, open({"--server.internal_services"});
  for (const char* const method : {"/fulmar.offset.v1.OffsetService/GetTopic", "/fulmar.registry.v1.RegistryService/WatchRoutes"}) {
    EXPECT_EQ(Client(closed.endpoint()).Raw(method, "").status.error_code(), grpc::StatusCode::UNIMPLEMENTED) << method;
    EXPECT_NE(Client(open.endpoint()).Raw(method, "", absl::Seconds(1)).status.error_code(), grpc::StatusCode::UNIMPLEMENTED) << method;
  }
}

TEST(InternalServicesTest, AClaimWithATermThatNoLogCanHaveChangesNothing) {
  const ServerProcess server({"--server.internal_services"});
  Client client(server.endpoint());
  const std::string topic = NewName("claimed");
  ASSERT_NE(client.Send(NewMessage(topic)), "");
  const Received received = client.Receive(NewReceive(topic, "g", absl::Seconds(10)));
  ASSERT_EQ(received.code(), v2::OK);
  offset::v1::ClaimRequest claim;
  claim.set_shard("shard-0");
  claim.set_term(int64_t{1} << 62);

  EXPECT_EQ(client.Raw("/fulmar.offset.v1.OffsetService/Claim", claim.SerializeAsString()).status.error_code(), grpc::StatusCode::FAILED_PRECONDITION);

  EXPECT_EQ(client.Ack(topic, "g", {received.Handle(0)}).status().code(), v2::OK);
  ASSERT_NE(client.Send(NewMessage(topic)), "");
  EXPECT_EQ(client.Receive(NewReceive(topic, "g", absl::Seconds(10))).code(), v2::OK);
}

// Each process of a cluster is a door of its own; behind the registry the shard judges whom the registry let pass.
TEST_F(SecurityTest, EveryProcessOfAClusterRefusesThemToo) {
  const std::string acl = "--security.acl=" + path;
  const ServerProcess offset({acl}, "offset");
  const ServerProcess registry({acl, "--registry.route_mode=gateway", "--registry.offset_endpoints=" + offset.endpoint()}, "registry");
  const ServerProcess broker({acl, "--broker.offset_endpoints=" + offset.endpoint(), "--broker.registries=" + registry.endpoint()}, "broker");
  Client app(registry.endpoint(), {.access_key = "app", .secret = kSecret});
  ASSERT_TRUE(Soon([&] { return app.Send(OneOf(NewMessage("orders"))).status().code() == v2::OK; }));

  for (const ServerProcess* const process : {&offset, &registry, &broker}) CompareWithTable(process->endpoint());
  EXPECT_THAT(AskForEveryMethod(registry.endpoint()), ElementsAre("fulmar.admin.v1.ShardReportService", "fulmar.classic.v1.Lines", "fulmar.offset.v1.OffsetService", "fulmar.replication.v1.Replication"));
  EXPECT_THAT(AskForEveryMethod(broker.endpoint()), ElementsAre("fulmar.offset.v1.OffsetService", "fulmar.registry.v1.RegistryService"));
  EXPECT_THAT(AskForEveryMethod(offset.endpoint()), ElementsAre("apache.rocketmq.v2.MessagingService", "fulmar.admin.v1.InsightService", "fulmar.admin.v1.ShardReportService",
                                                                "fulmar.classic.v1.Lines", "fulmar.registry.v1.RegistryService", "fulmar.stream.v1.StreamService"));
}

TEST_F(SecurityTest, TheAuditLogTellsWhatAdministratorsAskForWithoutKeys) {
  admin::FindMessagesRequest request;
  request.set_topic("orders");
  request.set_key("order-of-mrs-miller");
  admin::FindMessagesResponse response;

  Client boss = As("operator");
  boss.admin().FindMessages(boss.Context().get(), request, &response);

  EXPECT_TRUE(server->WaitForLog(R"("user":"operator","from":"127.0.0.1","method":"/fulmar.admin.v1.AdminService/FindMessages",)"
                                 R"("request":"topic: \"orders\"")"));
  EXPECT_FALSE(absl::StrContains(server->Log(), "miller"));
}

// A line of 20 MiB for each call filled the disk, and an answer with such a text was never sent.
TEST_F(SecurityTest, LongNamesNeitherFillTheLogNorHoldUpTheAnswer) {
  const std::string name(8 << 20, 'x');
  ledger::v1::BeginRequest begin;
  begin.set_group(name);
  begin.set_key("key");
  begin.set_holder("holder");
  admin::DescribeTopicRequest describe;
  describe.set_name(name);
  const size_t before = server->Log().size();

  for (const char* const user : {"powerless", "app", "operator"}) {
    Client client = As(user);
    for (const auto& [method, request] : {std::pair("/fulmar.ledger.v1.LedgerService/Begin", begin.SerializeAsString()),
                                          std::pair("/fulmar.admin.v1.AdminService/DescribeTopic", describe.SerializeAsString())}) {
      const grpc::Status status = client.Raw(method, request).status;
      EXPECT_FALSE(status.ok());
      EXPECT_NE(status.error_code(), grpc::StatusCode::DEADLINE_EXCEEDED) << user << " at " << method;
      EXPECT_LT(status.error_message().size(), 8192U);
    }
  }

  EXPECT_LT(server->Log().size() - before, 20'000U);
}

TEST_F(SecurityTest, HealthAndReflectionAreOpen) {
  Client nobody(server->endpoint());
  EXPECT_TRUE(nobody.Raw("/grpc.health.v1.Health/Check", "").status.ok());
  EXPECT_FALSE(nobody.Raw("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", std::string("\x3a\x01x")).messages.empty());
}

TEST_F(SecurityTest, EachUserReachesWhatIsHisAndAHandleOfOthersIsNoKey) {
  Client app = As("app"), other = As("other");
  ASSERT_NE(app.Send(NewMessage("orders")), "");
  EXPECT_EQ(other.Send(OneOf(NewMessage("orders"))).status().code(), v2::UNAUTHORIZED);
  EXPECT_EQ(other.Receive(NewReceive("orders", "audit")).code(), v2::UNAUTHORIZED);
  EXPECT_EQ(app.Receive(NewReceive("orders", "audit")).code(), v2::UNAUTHORIZED);

  const Received received = app.Receive(NewReceive("orders", "billing", absl::Seconds(5)));
  ASSERT_EQ(received.messages.size(), 1U) << received.status.message();

  // Stolen: in the owner's names the thief lacks the rights, in his own the handle is none.
  EXPECT_EQ(other.Ack("orders", "billing", {received.Handle(0)}).status().code(), v2::UNAUTHORIZED);
  EXPECT_EQ(other.Ack("invoices", "audit", {received.Handle(0)}).status().code(), v2::INVALID_RECEIPT_HANDLE);
  EXPECT_EQ(other.Change("invoices", "audit", received.Handle(0), absl::Seconds(30)).status().code(), v2::INVALID_RECEIPT_HANDLE);
  EXPECT_EQ(app.Ack("orders", "billing", {received.Handle(0)}).status().code(), v2::OK);
  // Used once more.
  EXPECT_EQ(app.Ack("orders", "billing", {received.Handle(0)}).status().code(), v2::INVALID_RECEIPT_HANDLE);
}

TEST_F(SecurityTest, ANamespaceLeadsToNoOtherName) {
  Client app = As("app");
  const auto send = [&](const std::string& name_space, const std::string& name) {
    v2::Message message = NewMessage(name);
    message.mutable_topic()->set_resource_namespace(name_space);
    return app.Send(OneOf(message)).status().code();
  };

  EXPECT_EQ(send("", "orders"), v2::OK);
  EXPECT_EQ(send("eu", "orders"), v2::UNAUTHORIZED);  // eu%orders
  EXPECT_EQ(send("orders", "secrets"), v2::OK);       // orders%secrets, which its pattern allows, and no other topic
  EXPECT_EQ(send("", "Orders"), v2::UNAUTHORIZED);
  EXPECT_EQ(send("", " orders"), v2::ILLEGAL_TOPIC);
  EXPECT_EQ(send("", std::string("orders\0x", 8)), v2::ILLEGAL_TOPIC);
}

TEST_F(SecurityTest, ANewFileIsInForceWithinSecondsForWaitingReceivesTooAndABadOneIsNot) {
  Client app = As("app");
  ASSERT_NE(app.Send(NewMessage("orders")), "");

  Write("users: {app: {secret: ");
  EXPECT_TRUE(server->WaitForLog("file_refused"));
  EXPECT_NE(app.Send(NewMessage("orders")), "");
  EXPECT_FALSE(absl::StrContains(server->Log(), kSecret));

  Write(absl::StrCat("users: {app: {secret: ", kSecret, ", sub: [orders], groups: [billing], create: true}}"));
  EXPECT_TRUE(Soon([&] { return app.Send(OneOf(NewMessage("orders"))).status().code() == v2::UNAUTHORIZED; }));
  EXPECT_EQ(app.Receive(NewReceive("orders", "billing", absl::Seconds(5))).code(), v2::OK);
}

// It had shown its signature long before.
TEST_F(SecurityTest, AWaitingPullEndsWhenItsUserLosesTheRight) {
  Client app = As("app");
  ASSERT_NE(app.Send(NewMessage("orders")), "");
  v2::PullMessageRequest request;
  *request.mutable_group() = Name("billing");
  *request.mutable_message_queue()->mutable_topic() = Name("orders");
  request.set_offset(1000);
  request.set_batch_size(1);
  Set(request.mutable_long_polling_timeout(), absl::Seconds(50));
  absl::Duration took;
  Received pulled;
  std::thread waiting([&] {
    const absl::Time begun = absl::Now();
    pulled = app.Pull(request, absl::Seconds(60));
    took = absl::Now() - begun;
  });

  Write(absl::StrCat("users: {app: {secret: ", kSecret, ", pub: [orders]}}"));
  waiting.join();

  EXPECT_EQ(pulled.code(), v2::UNAUTHORIZED) << pulled.grpc.error_message();
  EXPECT_LT(took, absl::Seconds(30));
}

TEST_F(SecurityTest, APullWithoutAGroupNeedsTheRightsOfAConsumer) {
  Client reader = As("reader"), consumer = As("consumer");
  v2::PullMessageRequest request;
  *request.mutable_message_queue()->mutable_topic() = Name("orders");
  request.set_batch_size(1);
  ASSERT_NE(As("app").Send(NewMessage("orders")), "");

  EXPECT_EQ(reader.Pull(request).code(), v2::UNAUTHORIZED);
  EXPECT_NE(consumer.Pull(request).code(), v2::UNAUTHORIZED);
}

// The same certificate, good until a minute ago.
std::string Expired(const std::string& certificate_pem, const std::string& key_pem) {
  const std::unique_ptr<BIO, int (*)(BIO*)> in(BIO_new_mem_buf(certificate_pem.data(), -1), BIO_free), key_in(BIO_new_mem_buf(key_pem.data(), -1), BIO_free),
      out(BIO_new(BIO_s_mem()), BIO_free);
  const std::unique_ptr<X509, void (*)(X509*)> certificate(PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr), X509_free);
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(PEM_read_bio_PrivateKey(key_in.get(), nullptr, nullptr, nullptr), EVP_PKEY_free);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), -60);
  X509_sign(certificate.get(), key.get(), EVP_sha256());
  PEM_write_bio_X509(out.get(), certificate.get());
  char* text = nullptr;
  const long size = BIO_get_mem_data(out.get(), &text);
  return std::string(text, static_cast<size_t>(size));
}

std::string ReadFile(const std::string& path) {
  std::ifstream in(path);
  return std::string(std::istreambuf_iterator<char>(in), {});
}

TEST(CertificateTest, AnExpiredOneIsNotTakenInPlaceOfOneThatIsGood) {
  const ServerProcess maker;  // makes itself a pair
  const std::string certificate_file = maker.dir() + "/new.crt", key_file = maker.dir() + "/data/tls/tls.key";
  const std::string good = ReadFile(maker.dir() + "/data/tls/tls.crt");
  std::ofstream(certificate_file) << good;
  const ServerProcess server({"--server.tls.certificate=" + certificate_file, "--server.tls.key=" + key_file});

  std::ofstream(certificate_file) << Expired(good, ReadFile(key_file));

  EXPECT_TRUE(server.WaitForLog("file_refused"));
  EXPECT_TRUE(server.WaitForLog("expired at"));
  EXPECT_FALSE(absl::StrContains(server.Log(), "certificate_expired"));  // said of the one in force
}

}  // namespace
}  // namespace fulmar::integration
