// Replicas over loopback, and ends that do what no replica would.
#include "services/replication/replica_transport.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <iterator>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/grpc/tls_certificate.h"
#include "services/common/http2/raw_client_testing.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/system/system_random.h"
#include "services/replication/replica_wire.h"
#include "services/replication/replication_handler.h"

namespace fulmar::replication {
namespace {

using common::RawClient;
using ::testing::HasSubstr;

log::ReplicaMessage MessageTo(uint64_t to, std::string raft, size_t payload_bytes = 0) {
  log::ReplicaMessage message{.to = to, .in_order = payload_bytes > 0, .raft = std::move(raft)};
  if (payload_bytes > 0) message.payloads.push_back({{7}, {3}, {4096}, common::SharedBytes(std::string(payload_bytes, 'p'))});
  return message;
}

// A process with one replica of 'shard': its server, what it was sent, and its way to the others.
class Replica {
 public:
  static constexpr uint64_t kLog = 0xaaaa;  // identity of the log
  explicit Replica(uint64_t id, common::GrpcServerOptions options = {}) : id_(id), options_(std::move(options)) {
    if (options_.listen == common::GrpcServerOptions().listen) options_.listen = "127.0.0.1:0";
    Start();
  }
  ~Replica() { Stop(); }

  void Start() {
    server_ = *common::GrpcServer::Create(options_, metrics_);
    options_.listen = absl::StrCat("127.0.0.1:", server_->port());  // the same in the next life
    const auto deliver = [this](log::ReplicaMessage message) {
      absl::MutexLock lock(&mutex_);
      received_.push_back(std::move(message));
    };
    handler_ = std::make_unique<ReplicationHandler>("shard", id_, metrics_, deliver, [] { return kLog; });
    server_->AddService(*handler_);
    EXPECT_TRUE(server_->Start().ok());
  }
  void Stop() {
    if (server_ == nullptr) return;
    transport_.reset();
    handler_->Stop();
    server_->Shutdown(absl::Seconds(10));
    server_.reset();
  }
  ReplicaTransport& Connect(std::vector<Peer> peers, ReplicaTransport::Options options = {}, std::shared_ptr<const common::TlsContext> tls = nullptr) {
    if (options.shard.empty()) options.shard = "shard";
    options.id = id_;
    transport_ = std::make_unique<ReplicaTransport>(
        std::move(options), ReplicaTransport::Env{server_->data_plane(), random_, metrics_, options_.access}, std::move(peers), std::move(tls));
    return *transport_;
  }

  Peer peer() const { return {id_, options_.listen}; }
  ReplicaTransport& transport() { return *transport_; }
  common::GrpcServer& server() { return *server_; }

  std::vector<log::ReplicaMessage> AwaitMessages(size_t count) {
    absl::MutexLock lock(&mutex_);
    const auto there = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return received_.size() >= count; };
    mutex_.Await(absl::Condition(&there));
    return received_;
  }
  // Those with payloads alone.
  std::vector<log::ReplicaMessage> AwaitEntries(size_t count) {
    absl::MutexLock lock(&mutex_);
    std::vector<log::ReplicaMessage> entries;
    const auto there = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      entries.clear();
      std::copy_if(received_.begin(), received_.end(), std::back_inserter(entries), [](const log::ReplicaMessage& message) { return !message.payloads.empty(); });
      return entries.size() >= count;
    };
    mutex_.Await(absl::Condition(&there));
    return entries;
  }
  // As Raft does, until the other side has heard it.
  void RepeatUntilHeard(Replica& by, const std::string& text) {
    absl::MutexLock lock(&by.mutex_);
    const auto heard = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(by.mutex_) { return !by.received_.empty() && by.received_.back().raft == text; };
    do {
      transport_->Send(MessageTo(by.id_, text));
    } while (!by.mutex_.AwaitWithTimeout(absl::Condition(&heard), absl::Milliseconds(10)));
  }
  uint64_t Dropped(uint64_t peer) { return metrics_.AddCounter("fulmar_replication_dropped_messages_total", "", {{"peer", absl::StrCat(peer)}}).value(); }
  // An attempt to connect that fails drops what has waited for it; what was on its way already is lost without being counted.
  void AwaitDropped(uint64_t peer, uint64_t count) {
    while (Dropped(peer) < count) {
      transport_->Send(MessageTo(peer, "one more"));
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }

 private:
  const uint64_t id_;
  common::GrpcServerOptions options_;
  common::SystemRandom random_;
  common::Metrics metrics_;
  absl::Mutex mutex_;
  std::vector<log::ReplicaMessage> received_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<common::GrpcServer> server_;
  std::unique_ptr<ReplicationHandler> handler_;
  std::unique_ptr<ReplicaTransport> transport_;
};

// Somebody at the address of a replica who answers by hand, or not at all.
class Impostor {
 public:
  Impostor() {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    EXPECT_EQ(bind(fd_.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
    EXPECT_EQ(listen(fd_.get(), 10), 0);
    EXPECT_EQ(getsockname(fd_.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    port_ = ntohs(address.sin_port);
  }
  Peer peer() const { return {2, absl::StrCat("127.0.0.1:", port_)}; }
  common::Fd Accept() { return common::Fd(accept(fd_.get(), nullptr, nullptr)); }

 private:
  common::Fd fd_{socket(AF_INET, SOCK_STREAM, 0)};
  int port_ = 0;
};

TEST(ReplicaTransportTest, EntriesArriveInOrderAndWhole) {
  Replica one(1), two(2);
  ReplicaTransport& transport = one.Connect({one.peer(), two.peer()});
  const std::vector<size_t> sizes = {1, 100, 5000, 70'000, 1 << 20, 3 << 20, 17};

  for (int i = 0; i < 70; ++i) {
    log::ReplicaMessage message = MessageTo(2, absl::StrCat(i), sizes[static_cast<size_t>(i) % sizes.size()]);
    message.log_begin = {i};
    message.log_begin_since = {i + 1};
    message.payloads.push_back({{8}, {4}, {8192}, common::SharedBytes(absl::StrCat("second of ", i))});
    transport.Send(std::move(message));
    if (i % 7 == 6) two.AwaitMessages(static_cast<size_t>(i) + 1);  // all of them would be too many at once
  }

  const std::vector<log::ReplicaMessage> received = two.AwaitMessages(70);
  ASSERT_EQ(received.size(), 70u);
  for (int i = 0; i < 70; ++i) {
    const log::ReplicaMessage& message = received[static_cast<size_t>(i)];
    ASSERT_EQ(message.raft, absl::StrCat(i));
    EXPECT_EQ(message.to, 2u);
    EXPECT_EQ(message.log_begin, LogPosition{i});
    EXPECT_EQ(message.log_begin_since, LogIndex{i + 1});
    ASSERT_EQ(message.payloads.size(), 2u);
    EXPECT_EQ(message.payloads[0].index, LogIndex{7});
    EXPECT_EQ(message.payloads[0].term, Term{3});
    EXPECT_EQ(message.payloads[0].position, LogPosition{4096});
    EXPECT_EQ(message.payloads[0].bytes.view(), std::string(sizes[static_cast<size_t>(i) % sizes.size()], 'p'));
    EXPECT_EQ(message.payloads[1].bytes.view(), absl::StrCat("second of ", i));
  }
  EXPECT_EQ(one.Dropped(2), 0u);
}

TEST(ReplicaTransportTest, APeerThatWasStartedAgainIsReachedAgain) {
  Replica one(1), two(2);
  one.Connect({two.peer()});
  one.RepeatUntilHeard(two, "first");

  two.Stop();
  two.Start();

  one.RepeatUntilHeard(two, "second");
}

TEST(ReplicaTransportTest, PeersCanMoveAndGo) {
  Replica one(1), two(2), moved(2);
  one.Connect({two.peer()});
  one.RepeatUntilHeard(two, "here");

  one.transport().SetPeers({moved.peer()});
  one.RepeatUntilHeard(moved, "there");

  one.transport().SetPeers({});
  one.transport().Send(MessageTo(2, "nobody"));
  EXPECT_EQ(two.AwaitMessages(1).back().raft, "here");
}

TEST(ReplicaTransportTest, WhatAPeerDoesNotTakeIsDroppedAtTheBound) {
  Replica one(1);
  Impostor silent;
  ReplicaTransport& transport = one.Connect({silent.peer()}, {.max_waiting_bytes = 3 << 20, .ping_after = absl::Hours(1)});

  for (int i = 0; i < 10; ++i) transport.Send(MessageTo(2, "entry", (1 << 20) - 1000));

  EXPECT_EQ(one.Dropped(2), 7u);
}

// Rounds of the lease, above all.
TEST(ReplicaTransportTest, WhatCarriesNoEntriesOvertakesThem) {
  Replica one(1);
  Impostor slow;
  ReplicaTransport& transport = one.Connect({slow.peer()});
  transport.Send(MessageTo(2, "entry", 1 << 20));
  common::Fd fd = slow.Accept();
  std::string hello(common::kClientHello.size(), '\0');
  ASSERT_EQ(recv(fd.get(), hello.data(), hello.size(), MSG_WAITALL), static_cast<ssize_t>(hello.size()));
  // Only streams hold the client back, as with a server of ours.
  RawClient server(std::move(fd), common::Settings() + common::Frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, "") +
                                      common::Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, common::BigEndian(1 << 20, 4)));
  ASSERT_EQ(server.Next(NGHTTP2_DATA).stream, 1u);  // and no more of it

  transport.Send(MessageTo(2, "heartbeat"));

  std::string heard;
  while (heard.empty()) {
    const RawClient::RawFrame frame = server.Next(NGHTTP2_DATA);
    ASSERT_NE(frame.type, -1);
    if (frame.stream == 3) heard = frame.payload;
  }
  EXPECT_THAT(heard, HasSubstr("heartbeat"));
}

TEST(ReplicaTransportTest, AConnectionWithoutASignOfLifeIsMadeAnew) {
  Replica one(1);
  Impostor silent;
  one.Connect({silent.peer()}, {.min_pause = absl::Milliseconds(1), .ping_after = absl::Milliseconds(20)});

  const common::Fd first = silent.Accept();
  const common::Fd second = silent.Accept();

  EXPECT_TRUE(first.valid() && second.valid());
}

// --- What a replica refuses.

class ReplicationHandlerTest : public ::testing::Test {
 protected:
  // How the stream ends that brings these bytes.
  std::string EndOf(const std::string& bytes) {
    RawClient client(two_.server().port());
    client.Send(common::Headers(1, common::GrpcRequest("/fulmar.replication.v1.Replication/Carry")) + common::Data(1, common::GrpcMessage(bytes), 0));
    const RawClient::RawAnswer answer = client.Answer(1);
    return absl::StrCat(answer.fields.at("grpc-status"), " ", answer.fields.at("grpc-message"));
  }
  static std::string Encode(const Sender& from, log::ReplicaMessage message) {
    std::string bytes;
    for (const common::OutBytes& part : EncodeReplicaMessage(from, std::move(message))) bytes += part.Flat();
    return bytes;
  }
  Replica two_{2};
};

TEST_F(ReplicationHandlerTest, MessagesForOthersEndTheStreamAndNameBoth) {
  EXPECT_EQ(EndOf(Encode({"elsewhere", 1}, MessageTo(2, "raft"))), "9 this is replica 2 of 'shard', and the message is for replica 2 of 'elsewhere'");
  EXPECT_EQ(EndOf(Encode({"shard", 1}, MessageTo(3, "raft"))), "9 this is replica 2 of 'shard', and the message is for replica 3 of 'shard'");
}

TEST_F(ReplicationHandlerTest, MessagesOfAnotherLogOfTheSameNameEndTheStream) {
  EXPECT_THAT(EndOf(Encode({"shard", 1, 0xbbbb}, MessageTo(2, "raft"))), HasSubstr("9 this is replica 2 of another log that is called 'shard'"));
  Replica stranger(1), one(1);
  stranger.Connect({two_.peer()}, {.log = [] { return uint64_t{0xbbbb}; }, .min_pause = absl::Milliseconds(1)});
  stranger.transport().Send(MessageTo(2, "wrong"));
  one.Connect({two_.peer()}, {.log = [] { return Replica::kLog; }});

  one.RepeatUntilHeard(two_, "right");

  for (const log::ReplicaMessage& message : two_.AwaitMessages(1)) EXPECT_EQ(message.raft, "right");
}

TEST_F(ReplicationHandlerTest, AProgramThatDoesNotKnowFormatVersion4IsRefusedWhateverTheLogHas) {
  EXPECT_THAT(EndOf(Encode({.shard = "shard", .id = 1, .newest_format_version = 3}, MessageTo(2, "raft"))),
              HasSubstr("9 the log of 'shard' needs format version 4, and the program of replica 1 knows versions up to 3"));
}

TEST_F(ReplicationHandlerTest, BytesThatAreNoMessageEndTheStream) { EXPECT_EQ(EndOf("\x0a\x7f"), "3 this is no message of a replica"); }

TEST_F(ReplicationHandlerTest, AReplicaOfAnotherShardKeepsTryingWithoutHarm) {
  Replica stranger(1), one(1);
  stranger.Connect({two_.peer()}, {.shard = "elsewhere", .min_pause = absl::Milliseconds(1)});
  stranger.transport().Send(MessageTo(2, "wrong"));
  one.Connect({two_.peer()});

  one.RepeatUntilHeard(two_, "right");

  for (const log::ReplicaMessage& message : two_.AwaitMessages(1)) EXPECT_EQ(message.raft, "right");
}

TEST(ReplicaTransportAccessTest, OnlyProcessesOfTheClusterAreHeard) {
  sim::SimClock clock;
  common::Metrics metrics;
  security::AccessControl known(clock, metrics), unknown(clock, metrics);
  const auto acl = [](const std::string& secret) { return *security::Acl::Parse(absl::StrCat("users: {fulmar: {secret: ", secret, ", service: true}}"), "acl.yaml"); };
  known.Use(acl("a-good-secret"));
  unknown.Use(acl("a-wrong-secret"));
  Replica two(2, {.access = &known}), one(1, {.access = &known}), stranger(1, {.access = &unknown});
  stranger.Connect({two.peer()}, {.min_pause = absl::Milliseconds(1)});
  stranger.transport().Send(MessageTo(2, "wrong"));
  one.Connect({two.peer()});

  one.RepeatUntilHeard(two, "right");

  for (const log::ReplicaMessage& message : two.AwaitMessages(1)) EXPECT_EQ(message.raft, "right");
}

// --- TLS. Each replica has a certificate of its own, and the authority is the list of those that are believed.

class ReplicaTlsTest : public ::testing::Test {
 protected:
  ReplicaTlsTest() {
    std::string name = std::filesystem::temp_directory_path() / "fulmar-replicas-XXXXXX";
    dir_ = mkdtemp(name.data());
  }
  ~ReplicaTlsTest() override { std::filesystem::remove_all(dir_); }

  common::TlsIdentity Identity(const std::string& of, const std::string& name = "127.0.0.1") {
    const std::string dir = absl::StrCat(dir_, "/", of);
    std::filesystem::create_directories(dir);
    return *common::SelfSignedIdentity(dir, {name});
  }
  static common::GrpcServerOptions Server(common::TlsIdentity identity, const std::string& authority) {
    identity.authority = authority;
    return {.tls = common::TlsMode::kMutual, .identity = std::move(identity)};
  }
  static std::shared_ptr<const common::TlsContext> Client(common::TlsIdentity identity, const std::string& authority) {
    identity.authority = authority;
    return *common::TlsContext::Create(identity);
  }

  std::string dir_;
};

TEST_F(ReplicaTlsTest, ReplicasKnowEachOtherByTheirCertificates) {
  const common::TlsIdentity first = Identity("one"), second = Identity("two");
  Replica one(1), two(2, Server(second, first.certificate_chain));
  ReplicaTransport& transport = one.Connect({two.peer()}, {}, Client(first, second.certificate_chain));

  one.RepeatUntilHeard(two, "hello");
  for (int i = 0; i < 20; ++i) transport.Send(MessageTo(2, "entry", 1 << 20));

  for (const log::ReplicaMessage& message : two.AwaitEntries(20)) EXPECT_EQ(message.payloads[0].bytes.view(), std::string(1 << 20, 'p'));
}

TEST_F(ReplicaTlsTest, AServerWithoutTheRightNameOrAuthorityIsNotSpokenTo) {
  const common::TlsIdentity first = Identity("one"), second = Identity("two"), misnamed = Identity("misnamed", "elsewhere.example");
  Replica one(1), two(2, Server(misnamed, first.certificate_chain)), other(3, Server(second, first.certificate_chain));
  one.Connect({two.peer(), other.peer()}, {.min_pause = absl::Milliseconds(1)}, Client(first, misnamed.certificate_chain));
  one.transport().Send(MessageTo(2, "secret"));
  one.transport().Send(MessageTo(3, "secret"));

  // Both have been tried once these are dropped.
  one.AwaitDropped(2, 1);
  one.AwaitDropped(3, 1);

  EXPECT_TRUE(two.AwaitMessages(0).empty());
  EXPECT_TRUE(other.AwaitMessages(0).empty());
}

TEST_F(ReplicaTlsTest, ARenewedCertificateIsShownFromTheNextConnectionOn) {
  const common::TlsIdentity first = Identity("one"), renewed = Identity("renewed"), second = Identity("two");
  Replica one(1), two(2, Server(second, renewed.certificate_chain));
  one.Connect({two.peer()}, {.min_pause = absl::Milliseconds(1)}, Client(first, second.certificate_chain));
  one.transport().Send(MessageTo(2, "not believed"));
  one.AwaitDropped(2, 1);

  one.transport().UseTls(Client(renewed, second.certificate_chain));

  one.RepeatUntilHeard(two, "believed");
  // What was sent since may have waited for the new connection; what went with the old certificate is gone.
  for (const log::ReplicaMessage& message : two.AwaitMessages(1)) EXPECT_NE(message.raft, "not believed");
}

}  // namespace
}  // namespace fulmar::replication
