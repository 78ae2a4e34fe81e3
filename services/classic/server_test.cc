#include "services/classic/server.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "services/classic/wire/big_endian.h"
#include "services/common/system/fd.h"
#include "services/common/system/system_clock.h"
#include "services/common/threads/event_loops.h"

namespace fulmar::classic {
namespace {

constexpr int kEcho = 30;  // kGetMaxOffset
constexpr int kGenerousMs = 30'000;

// The client's end.
class Client {
 public:
  explicit Client(common::Fd fd) : fd_(std::move(fd)) {}

  void Send(std::string_view bytes) {
    while (!bytes.empty()) {
      const ssize_t sent = send(fd_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent <= 0) return;
      bytes.remove_prefix(static_cast<size_t>(sent));
    }
  }
  // Nothing: the connection has ended.
  std::optional<Frame> Read() {
    const std::string length = ReadBytes(kLengthBytes);
    if (length.size() < kLengthBytes) return std::nullopt;
    const absl::StatusOr<Frame> frame = ParseFrame(common::SharedBytes(ReadBytes(*FrameBytesIn(length))));
    EXPECT_TRUE(frame.ok()) << frame.status();
    return *frame;
  }

 private:
  std::string ReadBytes(size_t size) {
    std::string bytes(size, '\0');
    size_t got = 0;
    while (got < size) {
      pollfd wait = {.fd = fd_.get(), .events = POLLIN, .revents = 0};
      EXPECT_EQ(poll(&wait, 1, kGenerousMs), 1);
      const ssize_t part = recv(fd_.get(), bytes.data() + got, size - got, 0);
      if (part <= 0) break;
      got += static_cast<size_t>(part);
    }
    bytes.resize(got);
    return bytes;
  }
  const common::Fd fd_;
};

class ServerTest : public testing::Test {
 protected:
  struct OfLoop {
    CallTable calls;
    common::Http2Server grpc;
    std::vector<Reply> parked;
  };

  explicit ServerTest(size_t max_held = SIZE_MAX)
      : parts_(loops_, [&](common::EventLoop& loop) {
          return OfLoop{.calls = {loop, clock_, nullptr},
                        .grpc = {loop, {.accept = [] { return nullptr; }, .max_held_bytes = max_held}},
                        .parked = {}};
        }) {
    for (size_t i = 0; i < loops_.size(); ++i) {
      OfLoop& part = parts_.of(loops_[i]);
      part.calls.Add(kGetMaxOffset, [this](const Call& call, Reply reply) {
        std::move(reply)(
            {.remark = std::to_string(loops_.number_here()), .body = std::string(call.request.body.view())});
      });
      // Never answered.
      part.calls.Add(kPullMessage, [&part](const Call&, Reply reply) { part.parked.push_back(std::move(reply)); });
      server_.ServeOn(loops_[i], part.calls, part.grpc);
      loops_[i].Start();
    }
  }
  ~ServerTest() override {
    server_.Stop(absl::ZeroDuration());
    for (size_t i = 0; i < loops_.size(); ++i) loops_[i].Stop();
  }

  std::unique_ptr<Client> Connect() {
    int ends[2];
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    common::Fd ours(ends[0]);
    EXPECT_EQ(fcntl(ours.get(), F_SETFL, O_NONBLOCK), 0);
    server_.Add(std::make_unique<common::Socket>(std::move(ours), nullptr), nullptr);
    return std::make_unique<Client>(common::Fd(ends[1]));
  }
  static std::string Request(int32_t code, int32_t opaque, std::string body = "") {
    return EncodeFrame({.code = code, .opaque = opaque, .body = common::SharedBytes(std::move(body))}).Flat();
  }

  common::EventLoops loops_{"data-plane", 4};
  common::SystemClock clock_;
  common::Metrics metrics_;
  common::PerLoop<OfLoop> parts_;
  Server server_{metrics_};
};

TEST_F(ServerTest, EachLoopGetsWorkEvenIfEveryOtherConnectionIsIdle) {
  std::vector<std::unique_ptr<Client>> clients;
  std::set<std::string> busy_loops;

  for (size_t i = 0; i < loops_.size(); ++i) {
    clients.push_back(Connect());
    clients.emplace_back(Connect())->Send(Request(kEcho, 1));
    busy_loops.insert(clients.back()->Read()->remark);
  }

  EXPECT_EQ(busy_loops.size(), loops_.size());
}

TEST_F(ServerTest, PutsFramesTogetherWhateverPiecesTheyComeIn) {
  const std::unique_ptr<Client> client = Connect();
  const std::string large(3'000'000, 'x');

  for (const char byte : Request(kEcho, 1, "a")) client->Send({&byte, 1});
  client->Send(Request(kEcho, 2, "b") + Request(kEcho, 3, large) + Request(kEcho, 4, "d"));

  EXPECT_EQ(client->Read()->body.view(), "a");
  EXPECT_EQ(client->Read()->body.view(), "b");
  EXPECT_TRUE(client->Read()->body.view() == large);
  EXPECT_EQ(client->Read()->opaque, 4);
}

TEST_F(ServerTest, ClosesAConnectionThatSpeaksNoRemoting) {
  std::string too_large;
  AppendNumber(too_large, kMaxFrameBytes - 3, 4);
  for (const std::string& bytes : {too_large, std::string("\0\0\0\x06\0\0\0\x02[]", 10)}) {
    const std::unique_ptr<Client> client = Connect();
    client->Send(bytes);
    EXPECT_FALSE(client->Read().has_value());
  }
}

TEST_F(ServerTest, EndsAConnectionOnceItsAnswersHaveLeft) {
  const std::unique_ptr<Client> client = Connect();
  const std::string large(2'000'000, 'x');
  client->Send(Request(kEcho, 1, large));
  std::thread stopping([this] { server_.Stop(absl::Seconds(30)); });

  const std::optional<Frame> answer = client->Read();

  // The request may have come after the end.
  if (answer.has_value()) {
    EXPECT_EQ(answer->body.size(), large.size());
    EXPECT_FALSE(client->Read().has_value());
  }
  stopping.join();
}

// Codes of nobody's do not become series of their own.
TEST_F(ServerTest, CountsRequestsByTheirNames) {
  const std::unique_ptr<Client> client = Connect();
  client->Send(Request(kEcho, 1) + Request(3001, 2) + Request(3002, 3));
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(client->Read().has_value());

  const std::string metrics = metrics_.Render();
  EXPECT_NE(metrics.find(R"(fulmar_classic_requests_total{code="SUCCESS",request="GET_MAX_OFFSET"} 1)"), metrics.npos)
      << metrics;
  const std::string others = R"(fulmar_classic_requests_total{code="REQUEST_CODE_NOT_SUPPORTED",request="OTHER"} 2)";
  EXPECT_NE(metrics.find(others), metrics.npos) << metrics;
}

class SmallServerTest : public ServerTest {
 protected:
  SmallServerTest() : ServerTest(8 << 20) {}
};

TEST_F(SmallServerTest, CutsOffWhoeverHoldsMostWhenMemoryIsFull) {
  const std::unique_ptr<Client> modest = Connect(), greedy = Connect();
  modest->Send(Request(kEcho, 1));
  ASSERT_TRUE(modest->Read().has_value());

  for (int i = 0; i < 5; ++i) greedy->Send(Request(kPullMessage, i, std::string(1'000'000, 'x')));

  EXPECT_FALSE(greedy->Read().has_value());
  modest->Send(Request(kEcho, 2));
  EXPECT_TRUE(modest->Read().has_value());
}

// Neither loop is above the 4 MiB by itself, and the smaller client sends the bytes that are too many.
TEST_F(SmallServerTest, TheMemoryOfAllLoopsCountsTogether) {
  const std::unique_ptr<Client> smaller = Connect(), larger = Connect();
  const std::string pull = Request(kPullMessage, 0, std::string(100'000, 'x'));
  for (int i = 0; i < 30; ++i) larger->Send(pull);
  larger->Send(Request(kEcho, 1));
  ASSERT_TRUE(larger->Read().has_value());

  for (int i = 0; i < 15; ++i) smaller->Send(pull);

  EXPECT_FALSE(larger->Read().has_value());
  smaller->Send(Request(kEcho, 2));
  EXPECT_TRUE(smaller->Read().has_value());
}

}  // namespace
}  // namespace fulmar::classic
