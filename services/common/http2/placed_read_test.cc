#include "services/common/http2/placed_read.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "services/common/base/status.h"
#include "services/common/http2/http2_server.h"
#include "services/common/http2/raw_client_testing.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/test_seed.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar::common {
namespace {

constexpr size_t kMessageBytes = 300'000, kFrameBytes = 16 << 10;

struct Upload {
  std::string bytes;
  size_t copied = 0;
};

// Takes one message of kMessageBytes.
class RoomyStream final : public Http2Stream {
 public:
  explicit RoomyStream(std::vector<Upload>& requests) : requests_(requests) {}

 private:
  void OnHeader(std::string_view /*name*/, std::string_view /*value*/) override {}
  void OnRequest() override {}
  Room RoomForData() override { return {{memory_, memory_.get() + size_}, kMessageBytes - size_}; }
  void OnData(std::string_view bytes) override {
    if (bytes.data() != memory_.get() + size_) copied_ += bytes.copy(memory_.get() + size_, bytes.size());
    size_ += bytes.size();
  }
  void OnDataEnd() override {
    requests_.push_back({std::string(memory_.get(), size_), copied_});
    SendHeadersOnly({{":status", "200"}});
  }
  void FillTrailers(Http2Fields& /*fields*/) override {}
  void OnClosed(bool /*complete*/) override { delete this; }

  std::vector<Upload>& requests_;
  const std::shared_ptr<char[]> memory_ = std::make_shared<char[]>(kMessageBytes);
  size_t size_ = 0, copied_ = 0;
};

// A whole request, with its message in full frames.
std::string FramesOf(uint32_t stream, const std::string& message) {
  std::string frames = Headers(stream, GrpcRequest("/"));
  for (size_t at = 0; at < message.size(); at += kFrameBytes) {
    const bool is_last = at + kFrameBytes >= message.size();
    frames += Data(stream, message.substr(at, kFrameBytes), is_last ? NGHTTP2_FLAG_END_STREAM : 0);
  }
  return frames;
}

class PlacedReadTest : public testing::Test {
 protected:
  PlacedReadTest() {
    std::array<int, 2> ends = {};
    FULMAR_CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0 && fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0);
    servers_end_ = ends[1];
    loop_.Start();
    server_.Add(std::make_unique<Socket>(Fd(ends[1]), nullptr), nullptr);
    client_ = std::make_unique<RawClient>(Fd(ends[0]));
  }
  ~PlacedReadTest() override {
    client_.reset();
    server_.Stop(absl::Seconds(10));
    loop_.Stop();
  }

  size_t Below(size_t bound) { return random_.Next() % bound; }
  std::string AnyMessage() {
    std::string bytes(kMessageBytes, 0);
    random_.Fill(bytes.data(), bytes.size());
    return bytes;
  }
  // The server finds each part whole, and reads it before the next one comes.
  void SendInParts(std::string_view bytes, size_t most) {
    for (size_t size = 0; !bytes.empty(); bytes.remove_prefix(size)) {
      size = std::min(bytes.size(), 1 + Below(Below(4) == 0 ? 20 : most));
      SendPart(bytes.substr(0, size));
    }
  }
  void SendPart(std::string_view bytes) {
    RunAndWait(loop_, [&] { ASSERT_TRUE(client_->Send(bytes)); });
    for (int unread = 1; unread > 0; std::this_thread::yield()) ASSERT_EQ(ioctl(servers_end_, FIONREAD, &unread), 0);
  }
  std::vector<Upload> TakeRequests() {
    std::vector<Upload> taken;
    RunAndWait(loop_, [&] { taken.swap(requests_); });
    return taken;
  }

  const testing::ScopedTrace trace_{__FILE__, __LINE__, "FULMAR_SEED=" + std::to_string(sim::TestSeed())};
  sim::SeededRandom random_{sim::TestSeed()};
  std::vector<Upload> requests_;
  EventLoop loop_{"server"};
  Http2Server server_{loop_, {.accept = [this] { return new RoomyStream(requests_); }}};
  int servers_end_ = -1;
  std::unique_ptr<RawClient> client_;
};

TEST_F(PlacedReadTest, OnlyTheEdgesOfLongMessagesAreCopied) {
  for (uint32_t stream = 1; stream < 10; stream += 2) {
    const std::string message = AnyMessage();

    ASSERT_TRUE(client_->Send(FramesOf(stream, message)));

    ASSERT_TRUE(client_->Answer(stream).whole);
    const Upload request = TakeRequests().at(0);
    EXPECT_TRUE(request.bytes == message);
    if (stream > 1) {
      EXPECT_LT(request.copied, kMessageBytes / 4);
    }
  }
}

TEST_F(PlacedReadTest, ALateEndOfOneMessageDoesNotHaveTheNextOneCopied) {
  constexpr size_t kPartBytes = 99'000;  // The fourth part lies within the last frame.
  for (const uint32_t stream : {1U, 3U}) {
    const std::string frames = FramesOf(stream, AnyMessage());

    for (size_t at = 0; at < frames.size(); at += kPartBytes) SendPart(frames.substr(at, kPartBytes));

    ASSERT_TRUE(client_->Answer(stream).whole);
  }
  EXPECT_LT(TakeRequests().at(1).copied, kMessageBytes / 4);
}

TEST_F(PlacedReadTest, MessagesArriveWholeWhateverComesBetweenTheirFramesAndWhereverAReadEnds) {
  for (uint32_t first = 1; first < 400; first += 4) {
    std::map<uint32_t, std::string> rests = {{first, AnyMessage()}, {first + 2, AnyMessage()}};
    const std::map<uint32_t, std::string> messages = rests;
    std::vector<std::string> expected;
    std::string frames = Headers(first, GrpcRequest("/")) + Headers(first + 2, GrpcRequest("/"));
    for (uint32_t stream = first; !rests.empty();) {
      if (!rests.contains(stream) || Below(6) == 0)
        stream = Below(2) == 0 ? rests.begin()->first : rests.rbegin()->first;
      std::string& rest = rests[stream];
      const std::string data = rest.substr(0, Below(5) == 0 ? Below(Below(2) == 0 ? 12 : kFrameBytes) : kFrameBytes);
      rest.erase(0, data.size());
      const int flags = rest.empty() ? NGHTTP2_FLAG_END_STREAM : 0;
      const bool is_padded = Below(12) == 0 && data.size() < kFrameBytes - 4;
      frames += is_padded ? Data(stream, "\3" + data + std::string(3, 0), flags | NGHTTP2_FLAG_PADDED)
                          : Data(stream, data, flags);
      if (Below(12) == 0) frames += Frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, "12345678");
      const bool is_reset = !rest.empty() && Below(200) == 0;
      if (is_reset) frames += Frame(NGHTTP2_RST_STREAM, 0, stream, BigEndian(NGHTTP2_CANCEL, 4));
      if (rest.empty()) expected.push_back(messages.at(stream));
      if (rest.empty() || is_reset) rests.erase(stream);
    }

    SendInParts(frames, 100'000);

    const std::vector<Upload> requests = TakeRequests();
    ASSERT_EQ(requests.size(), expected.size());
    for (size_t i = 0; i < expected.size(); ++i) ASSERT_TRUE(requests[i].bytes == expected[i]) << first;
  }
}

// The last read has ended inside a head, so what is taken for the next head has data at its end.
TEST(PlacedReadAloneTest, DataThatIsTakenForAHeadDestroysNothing) {
  const std::shared_ptr<char[]> memory = std::make_shared<char[]>(20);
  std::vector<char> buffer(16 << 10);
  PlacedRead read({memory, 20}, /*left_of_frame=*/0, /*frame_bytes=*/20, buffer);
  std::string_view rest = "headabcdefghijklmnopqrst";
  for (const iovec& piece : read.pieces())
    rest.remove_prefix(rest.copy(static_cast<char*>(piece.iov_base), piece.iov_len));
  size_t size = 0;

  read.Deliver(
      24, [&](std::string_view bytes) { return bytes.data() == memory.get() + size; },
      [&](std::string_view bytes) { size += bytes.copy(memory.get() + size, 20, size == 0 ? 4 : 0); });

  EXPECT_EQ(std::string_view(memory.get(), size), "abcdefghijklmnopqrst");
}

}  // namespace
}  // namespace fulmar::common
