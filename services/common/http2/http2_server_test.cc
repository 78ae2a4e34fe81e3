// HTTP/2 on a pair of sockets, without gRPC.
#include "services/common/http2/http2_server.h"

#include <fcntl.h>
#include <sys/socket.h>

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "gtest/gtest.h"
#include "services/common/http2/echo_testing.h"
#include "services/common/http2/raw_client_testing.h"

namespace fulmar::common {
namespace {

class Http2ServerTest : public ::testing::Test {
 protected:
  // Connects `client`, which sends the pile. Returns how many requests the loop has accepted after its next turn.
  uint32_t AcceptedInOneTurn(const std::string& pile, std::optional<RawClient>& client) {
    uint32_t accepted = 0;
    absl::Notification counted;
    loop_.Post([&] {
      client.emplace(Connect(), pile);
      loop_.Post([&] {
        accepted = accepted_;
        counted.Notify();
      });
    });
    counted.WaitForNotification();
    return accepted;
  }

  ~Http2ServerTest() override {
    server_->Stop(absl::Seconds(10));
    loop_.Stop();
  }

  void Begin(Http2Server::Options options = {}) {
    options.accept = [this]() -> Http2Stream* {
      ++accepted_;
      return refuse_ ? nullptr : new EchoStream(ends_);
    };
    server_ = std::make_unique<Http2Server>(loop_, std::move(options));
    loop_.Start();
  }
  // With SOCK_SEQPACKET each call of the server's system is one packet.
  Fd Connect(int type = SOCK_STREAM) {
    std::array<int, 2> pair = {-1, -1};
    EXPECT_EQ(socketpair(AF_UNIX, type, 0, pair.data()), 0);
    EXPECT_EQ(fcntl(pair[1], F_SETFL, O_NONBLOCK), 0);
    server_->Add(std::make_unique<Socket>(Fd(pair[1]), nullptr), nullptr);
    return Fd(pair[0]);
  }

  Ends ends_;
  bool refuse_ = false;
  uint32_t accepted_ = 0;  // on the loop
  EventLoop loop_{"loop"};
  std::unique_ptr<Http2Server> server_;
};

std::string Request(uint32_t stream, const std::string& body, const std::string& path = "/") {
  return Headers(stream, GrpcRequest(path)) + Data(stream, body);
}

TEST_F(Http2ServerTest, AnswersARequest) {
  Begin();
  RawClient client(Connect());

  client.Send(Request(1, "hello", "/there"));
  const RawClient::RawAnswer answer = client.Answer(1);

  EXPECT_TRUE(answer.whole);
  EXPECT_EQ(answer.data, ">hello");
  EXPECT_EQ(answer.fields.at(":status"), "200");
  EXPECT_EQ(answer.fields.at("path"), "/there");
  ends_.Await(1, 0);
}

TEST_F(Http2ServerTest, FramesAreAsLargeAsTheClientAllows) {
  Begin();
  const std::string body(60'000, 'x');
  RawClient usual(Connect()), large(Connect(), RawClient::Hello({{NGHTTP2_SETTINGS_MAX_FRAME_SIZE, 1 << 20}}));

  usual.Send(Request(1, body));
  large.Send(Request(1, body));

  EXPECT_EQ(usual.Next(NGHTTP2_DATA).payload.size(), 16384u);
  EXPECT_EQ(large.Next(NGHTTP2_DATA).payload, ">" + body);
}

TEST_F(Http2ServerTest, BytesMayComeOneByOne) {
  Begin();
  RawClient client(Connect(), "");

  for (const char byte : RawClient::Hello() + Request(1, "slow")) ASSERT_TRUE(client.Send({&byte, 1}));

  EXPECT_EQ(client.Answer(1).data, ">slow");
}

TEST_F(Http2ServerTest, AnswersThatAreReadyTogetherLeaveInOneCallOfTheSystem) {
  Begin();
  RawClient client(Connect(SOCK_SEQPACKET));
  std::array<char, 4096> packet;
  while (recv(client.fd(), packet.data(), packet.size(), 0) > 0 && packet[3] != NGHTTP2_SETTINGS) {
  }

  client.Send(Request(1, "a") + Request(3, "b") + Request(5, "c"));
  std::string heard;
  int packets = 0;
  while (heard.find(">c") == heard.npos) {
    const ssize_t size = recv(client.fd(), packet.data(), packet.size(), 0);
    ASSERT_GT(size, 0);
    const std::string text(packet.data(), static_cast<size_t>(size));
    packets += text.find('>') != text.npos;
    heard += text;
  }

  EXPECT_EQ(packets, 1);
  ends_.Await(3, 0);
}

TEST_F(Http2ServerTest, APileOfTinyRequestsTakesSeveralTurns) {
  constexpr uint32_t kRequests = 8000;
  Begin();
  std::string pile = RawClient::Hello();
  // HPACK's fixed table has ":method POST", ":scheme http" and ":path /"; ":authority x" is spelled out.
  for (uint32_t i = 0; i < kRequests; ++i) pile += Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, 2 * i + 1, "\x83\x86\x84\x01\x01x");
  std::optional<RawClient> client;

  const uint32_t after_one_turn = AcceptedInOneTurn(pile, client);

  EXPECT_GT(after_one_turn, 0U);
  EXPECT_LT(after_one_turn, 5000U);
  client->Send(Request(2 * kRequests + 1, "last"));
  EXPECT_EQ(client->Answer(2 * kRequests + 1).data, ">last");
}

TEST_F(Http2ServerTest, AConnectionWithCostlyRequestsLetsOthersHaveTheirTurnSooner) {
  constexpr uint32_t kRequests = 12;
  Begin();
  std::string pile = RawClient::Hello();
  for (uint32_t i = 0; i < kRequests; ++i) pile += Request(2 * i + 1, std::string(5000, 'x'), "/costly");
  std::optional<RawClient> client;

  const uint32_t after_one_turn = AcceptedInOneTurn(pile, client);

  EXPECT_LE(after_one_turn, 4U);  // The smallest read has so many.
  EXPECT_EQ(client->Answer(1).data.size(), 5001U);
}

TEST_F(Http2ServerTest, ALargeBodyGoesThroughSmallWindows) {
  Begin();
  RawClient client(Connect(), RawClient::Hello({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 1000}}));
  const std::string body(3000, 'x');

  client.Send(Request(1, body));
  std::string data;
  for (int expected : {1000, 1000, 1000, 1}) {
    const RawClient::RawFrame frame = client.Next(NGHTTP2_DATA);
    ASSERT_EQ(frame.payload.size(), static_cast<size_t>(expected));
    data += frame.payload;
    client.Send(Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, BigEndian(1000, 4)));
  }

  EXPECT_EQ(data, ">" + body);
  ends_.Await(1, 0);
}

TEST_F(Http2ServerTest, WhoIsAnsweredEarlyIsToldToSayNoMore) {
  Begin();
  RawClient client(Connect());

  client.Send(Headers(1, GrpcRequest("/early")) + Data(1, "first", 0));

  EXPECT_TRUE(client.Answer(1).whole);
  const RawClient::RawFrame reset = client.Next(NGHTTP2_RST_STREAM);
  EXPECT_EQ(reset.payload, BigEndian(NGHTTP2_NO_ERROR, 4));
  ends_.Await(1, 0);
}

TEST_F(Http2ServerTest, StreamsOfACancellingOrVanishedClientEndIncomplete) {
  Begin();
  RawClient client(Connect());
  client.Send(Headers(1, GrpcRequest("/")) + Headers(3, GrpcRequest("/")) + Headers(5, GrpcRequest("/")));

  client.Send(Frame(NGHTTP2_RST_STREAM, 0, 3, BigEndian(NGHTTP2_CANCEL, 4)));
  ends_.Await(0, 1);
  client.Close();

  ends_.Await(0, 3);
}

// Its last write fails while it has more to say.
TEST_F(Http2ServerTest, AClientMayVanishInTheMiddleOfAnEndlessAnswer) {
  Begin();

  for (int i = 1; i <= 20; ++i) {
    RawClient client(Connect(), RawClient::Hello({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 1 << 30}}));
    client.Send(Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, BigEndian(1 << 30, 4)) + Request(1, "x", "/endless"));
    for (int frames = 0; frames < 10 * i; ++frames) ASSERT_EQ(client.Next(NGHTTP2_DATA).type, NGHTTP2_DATA);
    client.Close();
    ends_.Await(0, i);
  }
}

TEST_F(Http2ServerTest, AStreamTooManyIsRefusedSoThatItCanBeTriedAgain) {
  Begin();
  refuse_ = true;
  RawClient client(Connect());

  client.Send(Request(1, "x"));

  EXPECT_EQ(client.Answer(1).reset, static_cast<uint32_t>(NGHTTP2_REFUSED_STREAM));
}

TEST_F(Http2ServerTest, WhatIsNoHttp2IsCutOff) {
  Begin();
  for (const char* text : {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n\r\n"}) {
    RawClient client(Connect(), text);

    EXPECT_EQ(client.Next(NGHTTP2_DATA).type, -1);
  }
}

// Nobody has to read what nobody wants to keep for him.
TEST_F(Http2ServerTest, WhoAsksForAnswersWithoutEndAndDoesNotReadThemIsCutOff) {
  Begin();
  for (const std::string& question : {Frame(NGHTTP2_PING, 0, 0, "12345678"), Settings()}) {
    RawClient client(Connect());
    std::string flood;
    for (int i = 0; i < 1000; ++i) flood += question;

    while (client.Send(flood)) {
    }
  }
}

TEST_F(Http2ServerTest, WhoOpensAndCancelsWithoutEndIsCutOff) {
  Begin({.tick = absl::Milliseconds(20), .reset_burst = 1000, .resets_per_second = 10});
  RawClient client(Connect());

  for (uint32_t stream = 1; client.Send(Headers(stream, GrpcRequest("/")) + Frame(NGHTTP2_RST_STREAM, 0, stream, BigEndian(NGHTTP2_CANCEL, 4))); stream += 2) {
  }
}

// The same by breaking the rules: a window that grows beyond its limit is an error of its stream alone.
TEST_F(Http2ServerTest, WhoMakesTheServerCancelWithoutEndIsCutOff) {
  Begin({.tick = absl::Milliseconds(20), .reset_burst = 1000, .resets_per_second = 10});
  RawClient client(Connect());

  bool open = true;
  for (uint32_t stream = 1; stream < 100'000 && open; stream += 2)
    open = client.Send(Headers(stream, GrpcRequest("/")) + Frame(NGHTTP2_WINDOW_UPDATE, 0, stream, BigEndian(0x7fffffff, 4)));

  EXPECT_FALSE(open);
}

// Goal: a few bytes must not cost time for each open stream again and again. Method: the size of their windows changes, or one stream after the other
// takes all the others as its dependants.
TEST_F(Http2ServerTest, WhoMakesTheServerGoThroughItsStreamsWithoutEndIsCutOff) {
  Begin({.reset_burst = 10'000, .resets_per_second = 10});
  constexpr uint32_t kExclusive = 1U << 31;
  const auto priority = [](uint32_t i) { return BigEndian(kExclusive | (i == 0 ? 0 : 2 * i - 1), 4) + '\x0f'; };
  const std::function<std::string(uint32_t)> kinds[] = {
      [](uint32_t i) { return Settings({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, i}}); },
#if NGHTTP2_VERSION_NUM < 0x014100  // since 1.65, it skips these frames
      [&](uint32_t i) { return Frame(NGHTTP2_PRIORITY, 0, 2 * i + 1, priority(i)); },
#endif
      [&](uint32_t i) {
        return Frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_PRIORITY, 2 * i + 12'801, priority(i) + HeaderBlock(GrpcRequest("/")));
      },
  };
  for (const auto& frame : kinds) {
    RawClient client(Connect());
    for (uint32_t stream = 1; stream < 12'800; stream += 2) client.Send(Headers(stream, GrpcRequest("/")));

    bool open = true;
    for (uint32_t i = 0; i < 500 && open; ++i) open = client.Send(frame(i) + Frame(NGHTTP2_PING, 0, 0, "12345678")) && client.Next(NGHTTP2_PING).type != -1;

    EXPECT_FALSE(open);
  }
}

// Goal: refusals are memory, too. Method: a client that never reads, so that it need not know how many streams it may open.
TEST_F(Http2ServerTest, WhoDoesNotReadItsRefusalsIsCutOff) {
  Begin({.max_streams = 10, .reset_burst = 10'000'000, .max_held_bytes = 4 << 20});
  RawClient client(Connect(), std::string(kClientHello) + Settings());

  bool open = true;
  for (uint32_t stream = 1; stream < 400'000 && open; stream += 2) open = client.Send(Headers(stream, GrpcRequest("/")));

  EXPECT_FALSE(open);
}

TEST_F(Http2ServerTest, WhoOpensMoreStreamsThanHeMayIsCutOffAndNoneIsMadeForThem) {
  Begin({.max_streams = 10, .tick = absl::Milliseconds(20)});
  RawClient client(Connect());

  for (uint32_t stream = 1; client.Send(Headers(stream, GrpcRequest("/"))); stream += 2) {
  }

  ends_.Await(0, 10);
}

TEST_F(Http2ServerTest, ASilentClientIsAskedAndCutOffIfItDoesNotAnswer) {
  Begin({.tick = absl::Milliseconds(50), .ping_after_ticks = 2, .close_after_ticks = 6});
  RawClient client(Connect());

  for (int i = 0; i < 3; ++i) {
    const RawClient::RawFrame ping = client.Next(NGHTTP2_PING);
    ASSERT_EQ(ping.type, NGHTTP2_PING);
    client.Send(Frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, ping.payload));
  }

  while (client.Next().type != -1) {
  }
}

// Bytes that come one by one keep a connection from being silent, but not for ever.
TEST_F(Http2ServerTest, WhoNeverEndsAGreetingOrAHeaderIsCutOff) {
  Begin({.tick = absl::Milliseconds(20), .finish_after_ticks = 4});
  const std::string endless = Frame(NGHTTP2_HEADERS, 0, 1, HeaderBlock(GrpcRequest("/")));

  for (const std::string& hello : {std::string(kClientHello).substr(0, 20), RawClient::Hello() + endless}) {
    RawClient client(Connect(), hello);

    while (client.Next().type != -1) {
    }
  }
}

TEST_F(Http2ServerTest, WhoHoldsMostGivesWayAndOthersDoNot) {
  Begin({.max_held_bytes = 1 << 20});
  RawClient modest(Connect()), greedy(Connect(), RawClient::Hello({{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 0}}));
  modest.Send(Headers(1, GrpcRequest("/")));

  for (uint32_t stream = 1; stream < 401; stream += 2) greedy.Send(Request(stream, std::string(16'000, 'x')));
  EXPECT_EQ(greedy.Next(NGHTTP2_RST_STREAM).payload, BigEndian(NGHTTP2_ENHANCE_YOUR_CALM, 4));

  modest.Send(Data(1, "hello"));
  EXPECT_EQ(modest.Answer(1).data, ">hello");
  EXPECT_LE(server_->held_bytes(), 2U << 20);
}

// Not all in the same instant: they would all connect anew in the same instant.
TEST_F(Http2ServerTest, ClientsAreAskedToLeaveOneAfterTheOther) {
  Begin();
  RawClient first(Connect()), second(Connect());
  for (RawClient* const client : {&first, &second}) {
    client->Send(Request(1, "x"));
    EXPECT_EQ(client->Answer(1).data, ">x");
  }
  const absl::Time begun = absl::Now();
  absl::Notification done;

  loop_.Post([&] { server_->DrainOver(absl::Milliseconds(400), [&done] { done.Notify(); }); });

  EXPECT_EQ(first.Next(NGHTTP2_GOAWAY).type, NGHTTP2_GOAWAY);
  EXPECT_EQ(second.Next(NGHTTP2_GOAWAY).type, NGHTTP2_GOAWAY);
  EXPECT_GE(absl::Now() - begun, absl::Milliseconds(200));
  done.WaitForNotification();
}

TEST_F(Http2ServerTest, DrainingLetsCallsEndAndTakesNoNewOnes) {
  Begin();
  RawClient client(Connect());
  client.Send(Headers(1, GrpcRequest("/")));
  client.Send(Request(3, "before"));
  EXPECT_EQ(client.Answer(3).data, ">before");

  loop_.Post([this] { server_->Drain(); });
  const RawClient::RawFrame notice = client.Next(NGHTTP2_GOAWAY);
  client.Send(Request(5, "meanwhile"));  // the client has not read the notice yet
  const RawClient::RawFrame ping = client.Next(NGHTTP2_PING);
  client.Send(Frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, ping.payload));
  const RawClient::RawFrame last = client.Next(NGHTTP2_GOAWAY);
  client.Send(Request(7, "late") + Data(1, "open"));
  const RawClient::RawAnswer answer = client.Answer(1);

  EXPECT_EQ(notice.payload.substr(0, 4), BigEndian(0x7fffffff, 4));
  EXPECT_EQ(last.payload.substr(0, 4), BigEndian(5, 4));
  EXPECT_EQ(answer.data, ">open");
  while (client.Next().type != -1) {  // nothing is left to say
  }
  ends_.Await(3, 0);
}

TEST_F(Http2ServerTest, StopSendsTheLastAnswersAndWaitsForTheClientToClose) {
  Begin();
  RawClient client(Connect());
  const std::string body(1 << 19, 'x');
  client.Send(Headers(1, GrpcRequest("/")) + Request(3, "first"));
  EXPECT_EQ(client.Answer(3).data, ">first");
  for (size_t at = 0; at < body.size(); at += 16384) client.Send(Data(1, body.substr(at, 16384), at + 16384 < body.size() ? 0 : NGHTTP2_FLAG_END_STREAM));
  client.Send(Frame(NGHTTP2_WINDOW_UPDATE, 0, 0, BigEndian(2 << 20, 4)) + Frame(NGHTTP2_WINDOW_UPDATE, 0, 1, BigEndian(2 << 20, 4)));
  std::thread stop([this] { server_->Stop(absl::Hours(1)); });

  const RawClient::RawAnswer answer = client.Answer(1);
  client.Close();
  stop.join();

  EXPECT_EQ(answer.data.size(), body.size() + 1);
  ends_.Await(2, 0);
}

}  // namespace
}  // namespace fulmar::common
