// The client against the server of ../http2, and against servers that do what that one never would.
#include "services/common/http2/http2_client.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "gtest/gtest.h"
#include "services/common/http2/echo_testing.h"
#include "services/common/http2/http2_server.h"
#include "services/common/http2/raw_client_testing.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::common {
namespace {

// One request that is told what to say, and keeps what comes.
class TestCall final : public Http2Call {
 public:
  explicit TestCall(EventLoop& loop) : loop_(loop) {}

  void Begin(Http2Client& client, const std::string& path, absl::Duration timeout = absl::InfiniteDuration()) {
    loop_.Post([this, &client, path, timeout] {
      client.Start(*this, {{":method", "POST"}, {":scheme", "http"}, {":path", path}, {":authority", "test"}, {"a-name", "a value"}}, timeout);
    });
  }
  // Each after the one before has gone; the end behind the last.
  void SayAll(std::vector<std::string> parts) {
    loop_.Post([this, parts = std::move(parts)]() mutable {
      parts_ = std::move(parts);
      Next();
    });
  }
  void Say(const std::string& part) {
    loop_.Post([this, part] { SendBody(part, {}); });
  }
  void Stop() {
    loop_.Post([this] { Cancel(absl::AbortedError("enough")); });
  }
  absl::Status Await() {
    ended_.WaitForNotification();
    return status_;
  }

  // After Await().
  std::map<std::string, std::string> fields;
  std::string data;
  bool refused = false;

 private:
  void Next() {
    if (next_ == parts_.size()) return SendEnd();
    SendBody({}, {.head = parts_[next_++], .body = {}});
  }
  void OnBodySent() override {
    if (next_ > 0) Next();
  }
  void OnHeader(std::string_view name, std::string_view value) override { fields[std::string(name)] = value; }
  void OnData(std::string_view bytes) override {
    data += bytes;
    Consumed(bytes.size());
  }
  void OnEnd(const absl::Status& status) override {
    status_ = status;
    refused = was_refused();
    ended_.Notify();
  }

  EventLoop& loop_;
  std::vector<std::string> parts_;
  size_t next_ = 0;
  absl::Status status_;
  absl::Notification ended_;
};

class Http2ClientTest : public ::testing::Test {
 protected:
  Http2ClientTest() {
    sockaddr_in loopback = {};
    loopback.sin_family = AF_INET;
    loopback.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(bind(listener_.get(), reinterpret_cast<sockaddr*>(&loopback), sizeof loopback), 0);
    EXPECT_EQ(listen(listener_.get(), 10), 0);
    EXPECT_EQ(getsockname(listener_.get(), reinterpret_cast<sockaddr*>(&address_.bytes), &address_.size), 0);
    UseClient({.window_bytes = 20'000});
    loop_.Start();
  }
  ~Http2ClientTest() override {
    loop_.Post([this] { client_.reset(); });
    loop_.Stop();
    if (server_ == nullptr) return;
    server_->Stop(absl::Seconds(10));
    server_loop_.Stop();
  }

  // Before the first call.
  void UseClient(Http2Client::Options options) { client_ = std::make_unique<Http2Client>(loop_, "the server", std::vector{address_}, std::move(options)); }
  // The other end of the client's next connection.
  Fd Accept(int flags = 0) { return Fd(accept4(listener_.get(), nullptr, nullptr, flags)); }
  // Gives it to a real server.
  void Serve() {
    if (server_ == nullptr) {
      Http2Server::Options options;
      options.window_bytes = 20'000;
      options.accept = [this]() -> Http2Stream* { return refuse_ ? nullptr : new EchoStream(ends_); };
      server_ = std::make_unique<Http2Server>(server_loop_, std::move(options));
      server_loop_.Start();
    }
    server_->Add(std::make_unique<Socket>(Accept(SOCK_NONBLOCK), nullptr), nullptr);
  }
  // Or to one that says what the test tells it.
  std::unique_ptr<RawClient> ServeByHand(const std::vector<std::pair<int, uint32_t>>& settings = {}) {
    Fd fd = Accept();
    std::string hello(kClientHello.size(), '\0');
    EXPECT_EQ(recv(fd.get(), hello.data(), hello.size(), MSG_WAITALL), static_cast<ssize_t>(hello.size()));
    EXPECT_EQ(hello, kClientHello);
    return std::make_unique<RawClient>(std::move(fd), Settings(settings) + Frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, ""));
  }

  Fd listener_{socket(AF_INET, SOCK_STREAM, 0)};
  SocketAddress address_ = {{}, sizeof(sockaddr_in)};
  EventLoop loop_{"client"}, server_loop_{"server"};
  std::unique_ptr<Http2Client> client_;
  std::unique_ptr<Http2Server> server_;
  Ends ends_;
  bool refuse_ = false;
};

const std::string kAnswer = Headers(1, {{":status", "200"}}) + Data(1, "answer");

TEST_F(Http2ClientTest, CallsGetTheirAnswersOverOneConnection) {
  TestCall first(loop_), second(loop_);

  first.Begin(*client_, "/first");
  second.Begin(*client_, "/second");
  second.SayAll({"b"});
  first.SayAll({"a"});
  Serve();

  EXPECT_TRUE(first.Await().ok());
  EXPECT_TRUE(second.Await().ok());
  EXPECT_EQ(first.data, ">a");
  EXPECT_EQ(first.fields.at(":status"), "200");
  EXPECT_EQ(first.fields.at("path"), "/first");  // a trailer
  EXPECT_EQ(second.data, ">b");
  EXPECT_EQ(second.fields.at("path"), "/second");
}

TEST_F(Http2ClientTest, FieldsThatWereSentBeforeCostAByteEach) {
  TestCall first(loop_), second(loop_);
  first.Begin(*client_, "/path");
  const auto server = ServeByHand();

  const RawClient::RawFrame new_ones = server->Next(NGHTTP2_HEADERS);
  second.Begin(*client_, "/path");
  const RawClient::RawFrame known = server->Next(NGHTTP2_HEADERS);

  EXPECT_GT(new_ones.payload.size(), 20u);
  EXPECT_EQ(known.payload.size(), 4u + 6u);  // nghttp2 never puts paths into the table
  server->Close();
  EXPECT_TRUE(absl::IsUnavailable(first.Await()));
  EXPECT_TRUE(absl::IsUnavailable(second.Await()));
}

TEST_F(Http2ClientTest, LargeBodiesGoThroughSmallWindowsInBothDirections) {
  TestCall call(loop_);
  std::vector<std::string> parts;
  for (int i = 1; i <= 50; ++i) parts.emplace_back(static_cast<size_t>(i) * 1000, static_cast<char>('a' + i % 26));
  std::string all = ">";
  for (const std::string& part : parts) all += part;

  call.Begin(*client_, "/");
  call.SayAll(parts);
  Serve();

  EXPECT_TRUE(call.Await().ok());
  EXPECT_EQ(call.data, all);
  ends_.Await(1, 0);
}

TEST_F(Http2ClientTest, AnAnswerThatComesBeforeTheEndOfTheRequestIsAnAnswer) {
  TestCall call(loop_);
  call.Begin(*client_, "/early");
  call.Say("only the beginning");
  Serve();

  EXPECT_TRUE(call.Await().ok());
  EXPECT_EQ(call.data, ">only the beginning");
}

TEST_F(Http2ClientTest, AServerThatDoesNotResetWhatItHasAnsweredEarlyHearsTheEnd) {
  TestCall call(loop_);
  call.Begin(*client_, "/");
  const auto server = ServeByHand();
  server->Next(NGHTTP2_HEADERS);

  server->Send(kAnswer);

  EXPECT_TRUE(call.Await().ok());
  EXPECT_EQ(call.data, "answer");
  EXPECT_EQ(server->Next(NGHTTP2_RST_STREAM).stream, 1u);
}

TEST_F(Http2ClientTest, ALostConnectionEndsItsCallsAndTheNextCallOpensAnother) {
  TestCall lost(loop_), next(loop_);
  lost.Begin(*client_, "/");
  ServeByHand()->Next(NGHTTP2_HEADERS);  // and gone

  const absl::Status status = lost.Await();
  next.Begin(*client_, "/");
  next.SayAll({"x"});
  Serve();

  EXPECT_EQ(status, absl::UnavailableError("the connection to the server was lost"));
  EXPECT_FALSE(lost.refused);
  EXPECT_TRUE(next.Await().ok());
}

TEST_F(Http2ClientTest, WithoutAServerCallsEndAtOnceAndMayBeRepeated) {
  listener_.Close();
  TestCall call(loop_);

  call.Begin(*client_, "/");

  EXPECT_EQ(call.Await(), absl::UnavailableError("nothing answers at the server: Connection refused"));
  EXPECT_TRUE(call.refused);
}

TEST_F(Http2ClientTest, ARefusedStreamMayBeRepeated) {
  refuse_ = true;
  TestCall call(loop_);

  call.Begin(*client_, "/");
  Serve();

  EXPECT_TRUE(absl::IsUnavailable(call.Await()));
  EXPECT_TRUE(call.refused);
}

TEST_F(Http2ClientTest, ServersThatGoAwayFinishTheirCallsAndNewOnesGoElsewhere) {
  TestCall old(loop_), next(loop_), last(loop_);
  old.Begin(*client_, "/");
  Serve();
  next.Begin(*client_, "/early");
  next.Say("x");
  EXPECT_TRUE(next.Await().ok());

  server_loop_.Post([this] { server_->Drain(); });
  // Until the notice is here, calls still go to the old connection, which takes them.
  ends_.Await(1, 0);
  old.SayAll({"old"});

  EXPECT_TRUE(old.Await().ok());
  EXPECT_EQ(old.data, ">old");
  last.Begin(*client_, "/");
  const auto elsewhere = ServeByHand();  // the one that drains may refuse it there, too
  elsewhere->Next(NGHTTP2_HEADERS);
  elsewhere->Send(kAnswer);
  EXPECT_TRUE(last.Await().ok());
}

TEST_F(Http2ClientTest, WhatAServerThatGoesAwayHasNotSeenIsRefused) {
  TestCall seen(loop_), unseen(loop_), unsent(loop_), elsewhere(loop_);
  seen.Begin(*client_, "/");
  const auto server = ServeByHand({{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 2}});
  server->Next(NGHTTP2_HEADERS);
  server->Next(NGHTTP2_SETTINGS);  // are taken
  unseen.Begin(*client_, "/");
  unsent.Begin(*client_, "/");
  server->Next(NGHTTP2_HEADERS);
  absl::Notification begun;
  loop_.Post([&] { begun.Notify(); });
  begun.WaitForNotification();

  server->Send(Frame(NGHTTP2_GOAWAY, 0, 0, BigEndian(1, 4) + BigEndian(NGHTTP2_NO_ERROR, 4)));

  EXPECT_TRUE(absl::IsUnavailable(unseen.Await()));
  EXPECT_TRUE(absl::IsUnavailable(unsent.Await()));
  EXPECT_TRUE(unseen.refused && unsent.refused);
  elsewhere.Begin(*client_, "/");
  elsewhere.SayAll({"x"});
  Serve();
  EXPECT_TRUE(elsewhere.Await().ok());
  server->Send(kAnswer);
  EXPECT_TRUE(seen.Await().ok());
  EXPECT_EQ(seen.data, "answer");
}

TEST_F(Http2ClientTest, ACallEndsWithItsDeadlineAndTheServerHearsOfIt) {
  TestCall late(loop_), other(loop_);
  other.Begin(*client_, "/", absl::Hours(1));
  late.Begin(*client_, "/", absl::Milliseconds(100));
  Serve();

  EXPECT_EQ(late.Await(), absl::DeadlineExceededError("the server has not answered in time"));
  ends_.Await(0, 1);
  other.SayAll({"x"});

  EXPECT_TRUE(other.Await().ok());
}

TEST_F(Http2ClientTest, CallsCanBeCancelledWhereverTheyAre) {
  TestCall waiting(loop_), open(loop_), third(loop_);
  waiting.Begin(*client_, "/");
  waiting.Stop();  // before there is a connection
  EXPECT_EQ(waiting.Await(), absl::AbortedError("enough"));

  open.Begin(*client_, "/early");
  third.Begin(*client_, "/");
  Serve();
  loop_.Post([this] { client_->CancelCalls(); });

  EXPECT_TRUE(absl::IsCancelled(open.Await()));
  EXPECT_TRUE(absl::IsCancelled(third.Await()));
}

TEST_F(Http2ClientTest, AServerThatGivesNoSignOfLifeIsLost) {
  UseClient({.ping_after = absl::Milliseconds(20)});
  TestCall call(loop_);
  call.Begin(*client_, "/");
  const auto server = ServeByHand();

  EXPECT_EQ(call.Await(), absl::UnavailableError("the server gives no sign of life"));
  EXPECT_FALSE(call.refused);
}

TEST_F(Http2ClientTest, AttemptsThatKeepTimingOutGetMoreTime) {
  constexpr absl::Duration kLimit = absl::Milliseconds(20);
  for (const Http2Client::Options& options : {Http2Client::Options{.ping_after = kLimit}, Http2Client::Options{.connect_timeout = kLimit}}) {
    RunAndWait(loop_, [&] { UseClient(options); });
    absl::Duration took;
    // The server's kernel accepts each connection, but its process never greets.
    for (int attempt = 0; attempt < 5; ++attempt) {
      TestCall call(loop_);
      const absl::Time begin = absl::Now();
      call.Begin(*client_, "/");
      const Fd silent = Accept();
      EXPECT_EQ(call.Await(), absl::UnavailableError("the server gives no sign of life"));
      took = absl::Now() - begin;
    }

    EXPECT_GE(took, (1 + 2 + 4 + 8) * kLimit);
  }
}

// Method: with a backlog of 0, the kernel drops the SYN of a second connection, as if the machine were gone.
TEST_F(Http2ClientTest, AMachineThatIsGoneGetsNoMoreTime) {
  ASSERT_EQ(listen(listener_.get(), 0), 0);
  const Fd fills_backlog(socket(AF_INET, SOCK_STREAM, 0));
  ASSERT_EQ(connect(fills_backlog.get(), reinterpret_cast<sockaddr*>(&address_.bytes), address_.size), 0);
  UseClient({.connect_timeout = absl::Milliseconds(20), .grace = absl::Seconds(10)});
  TestCall call(loop_);
  const absl::Time begin = absl::Now();

  call.Begin(*client_, "/");

  EXPECT_TRUE(absl::IsUnavailable(call.Await()));
  EXPECT_LT(absl::Now() - begin, absl::Seconds(10));
  RunAndWait(loop_, [&] { EXPECT_EQ(client_->grace(), absl::Seconds(10)); });
}

TEST_F(Http2ClientTest, AServerThatAnswersPingsMayTakeItsTime) {
  UseClient({.ping_after = absl::Milliseconds(500)});
  TestCall call(loop_);
  call.Begin(*client_, "/");
  const auto server = ServeByHand();

  for (int i = 0; i < 2; ++i) server->Send(Frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, server->Next(NGHTTP2_PING).payload));
  server->Send(kAnswer);

  EXPECT_TRUE(call.Await().ok());
}

TEST_F(Http2ClientTest, WhatIsNoHttp2EndsCalls) {
  TestCall call(loop_);
  call.Begin(*client_, "/");
  RawClient server(Accept(), "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");

  EXPECT_TRUE(absl::IsUnavailable(call.Await()));
}

}  // namespace
}  // namespace fulmar::common
