// Goal: no change adds an allocation or a row of the index for each message unnoticed. Method: batches go through the
// edge and a whole shard, from the bytes of the send to the answer to the acknowledgement. Everything that the server's
// side allocates is counted, the simulated disk, index and threads included; what the client does is not.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/config.h"
#include "absl/strings/str_format.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "gtest/gtest.h"
#include "services/broker/edge/client_of.h"
#include "services/broker/edge/data_plane.h"
#include "services/broker/edge/wire_replies.h"
#include "services/broker/stream/stream_edge.h"
#include "services/broker/testing/answer_parts.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/metrics.h"
#include "services/index/rows/step_work_testing.h"

namespace {
thread_local int64_t allocations = 0;
}  // namespace

#if defined(ABSL_HAVE_ADDRESS_SANITIZER) || defined(ABSL_HAVE_THREAD_SANITIZER)
// A sanitizer has its own operator new, and reports to hooks. GCC has no header for them.
extern "C" int __sanitizer_install_malloc_and_free_hooks(void (*)(const volatile void*, size_t),
                                                         void (*)(const volatile void*));
[[maybe_unused]] const int kHooks = __sanitizer_install_malloc_and_free_hooks(
    [](const volatile void*, size_t) { ++allocations; }, [](const volatile void*) {});
#else
[[gnu::noinline]] void* operator new(size_t bytes) {
  ++allocations;
  void* const memory = std::malloc(bytes);
  if (memory == nullptr) std::abort();
  return memory;
}
[[gnu::noinline]] void operator delete(void* memory) noexcept { std::free(memory); }
[[gnu::noinline]] void operator delete(void* memory, size_t) noexcept { std::free(memory); }
#endif

namespace fulmar::broker {
namespace {

namespace pb = ::apache::rocketmq::v2;
namespace spb = ::fulmar::stream::v1;

// Allocations for each message. What a call costs is shared by the messages of its batch.
struct Bounds {
  double in, out;
  double rows = 0.2;  // of the index, written or read
};
constexpr int kV2Batch = 32, kStreamBatch = 128;
// About a third above the counts of a release build, so one more allocation for each plain message breaks them.
constexpr Bounds kV2Bounds{.in = 2.4, .out = 2.1};
constexpr Bounds kStreamBounds{.in = 0.6, .out = 0.55};
constexpr Bounds kFromDiskBounds{.in = 0.6, .out = 1.1};
constexpr Bounds kOrderedBounds{.in = 4.2, .out = 5.7, .rows = 0.6};
constexpr Bounds kDelayedBounds{.in = 36, .out = 56, .rows = 8};
constexpr Bounds kTransactionBounds{.in = 180, .out = 5.7, .rows = 14};

constexpr int kWarmRounds = 4, kCountedRounds = 16;
// Too long to fit inside a std::string.
constexpr char kTopic[] = "orders-of-all-customers", kGroup[] = "billing-of-all-customers";

class KeptAnswer final : public ReceiveStream {
 public:
  explicit KeptAnswer(ReceiveAnswer& kept) : kept_(kept) {}
  void Reply(ReceiveAnswer answer, absl::AnyInvocable<void(size_t) &&> done) override {
    kept_ = std::move(answer);
    std::move(done)(kept_.parts);
  }
  void Fail(absl::Status status) override { ADD_FAILURE() << status; }

 private:
  ReceiveAnswer& kept_;
};

struct KeptLine final : StreamLine {
  void Read() override {}
  common::SharedBytes OwnRequest() override { return request; }
  void Write(common::OutBytes response) override { responses.push_back(std::move(response)); }
  void Close(const absl::Status& status) override { ADD_FAILURE() << status; }

  std::shared_ptr<StreamSession> session;
  common::SharedBytes request;
  std::vector<common::OutBytes> responses;
};

class AllocationsTest : public ::testing::Test {
 protected:
  struct TracingWorld : ShardWorld {
    explicit TracingWorld(int64_t cache_bytes) : ShardWorld(7) {
      options.log.cache_bytes = cache_bytes;
      options.trace_bytes = 4 << 20;
      options.index_block_offsets = index::GroupIndex::kBlockOffsets;
      kv = std::make_unique<index::StepCountingKv>();
      options.log.segment_bytes = 8 << 20;
      Start();
    }
  };

  explicit AllocationsTest(int64_t cache_bytes = 64 << 20) : world_(cache_bytes) {}

  // Runs `call` on the loop, and the server until `is_over()`. Adds what that has allocated to `sum`.
  template <class Call, class IsOver>
  void Count(int64_t& sum, Call call, IsOver is_over) {
    loop_.Post(std::move(call));
    const int64_t before = allocations;
    EXPECT_TRUE(world_.scheduler.RunUntil(is_over, absl::Seconds(10)));
    world_.scheduler.RunUntilIdle();
    sum += allocations - before;
  }

  template <class Request>
  void Exchange(int64_t& sum, KeptLine& line, const Request& request, size_t responses) {
    line.request = common::SharedBytes(request.SerializeAsString());
    line.responses.clear();
    Count(
        sum, [&] { line.session->OnRequest(line.request.view()); }, [&] { return line.responses.size() >= responses; });
    Count(
        sum, [&] { line.session->OnWritten(); }, [] { return true; });
  }

  void Fill(pb::Message& message) {
    message.set_body(std::string(1024, 'b'));
    (*message.mutable_user_properties())["region-of-the-customer"] = "north-west-of-the-river";
    pb::SystemProperties& system = *message.mutable_system_properties();
    system.set_message_id(absl::StrFormat("%034d", ++last_id_));
    system.add_keys(absl::StrFormat("order-%016d", last_id_));
    system.set_tag("new");
    system.set_message_type(type_);
    if (type_ == pb::FIFO) system.set_message_group(absl::StrFormat("customer-%d", last_id_ % 10));
    if (type_ == pb::DELAY)
      system.mutable_delivery_timestamp()->set_seconds(absl::ToUnixSeconds(world_.clock.Now()) + 2);
  }

  void SendV2() {
    pb::SendMessageRequest request;
    for (int i = 0; i < kV2Batch; ++i) Fill(*request.add_messages());
    for (pb::Message& message : *request.mutable_messages()) message.mutable_topic()->set_name(kTopic);
    const std::string bytes = request.SerializeAsString();
    int code = 0;
    Count(
        in_, [&] { plane_.Send(call_, bytes, CodeInto(code)); }, [&] { return code != 0; });
    EXPECT_EQ(code, pb::OK);
  }

  // A transaction has one message.
  void SendAndCommit() {
    pb::SendMessageRequest request;
    Fill(*request.add_messages());
    request.mutable_messages(0)->mutable_topic()->set_name(kTopic);
    const std::string bytes = request.SerializeAsString();
    std::string answer;
    const auto keep = [&answer](absl::StatusOr<std::string> response) { answer = *std::move(response); };
    Count(
        in_, [&] { plane_.Send(call_, bytes, keep); }, [&] { return !answer.empty(); });
    pb::SendMessageResponse response;
    ASSERT_TRUE(response.ParseFromString(answer));
    EndTransactionCommand commit{.client = ClientOf(call_),
                                 .topic = kTopic,
                                 .transaction_id = response.entries(0).transaction_id(),
                                 .resolution = Resolution::kCommit};
    bool is_committed = false;
    const auto note = [&is_committed](const absl::Status& status) { is_committed = status.ok(); };
    Count(
        in_, [&] { world_.shard->EndTransaction(std::move(commit), note); }, [&] { return is_committed; });
  }

  ReceiveAnswer ReceiveV2() {
    pb::ReceiveMessageRequest request;
    request.mutable_group()->set_name(kGroup);
    request.mutable_message_queue()->mutable_topic()->set_name(kTopic);
    request.set_batch_size(kV2Batch);
    request.mutable_invisible_duration()->set_seconds(30);
    const std::string bytes = request.SerializeAsString();
    ReceiveAnswer answer;
    Count(
        out_, [&] { plane_.Receive(call_, bytes, std::make_unique<KeptAnswer>(answer)); },
        [&] { return answer.parts > 0; });
    return answer;
  }

  void AckV2(const ReceiveAnswer& answer) {
    pb::AckMessageRequest request;
    request.mutable_group()->set_name(kGroup);
    request.mutable_topic()->set_name(kTopic);
    for (const std::string& part : SplitAnswer(answer)) {
      pb::ReceiveMessageResponse response;
      ASSERT_TRUE(response.ParseFromString(part));
      if (!response.has_message()) continue;
      pb::AckMessageEntry& entry = *request.add_entries();
      entry.set_message_id(response.message().system_properties().message_id());
      entry.set_receipt_handle(response.message().system_properties().receipt_handle());
    }
    const std::string bytes = request.SerializeAsString();
    int code = 0;
    Count(
        out_, [&] { plane_.Ack(call_, bytes, CodeInto(code)); }, [&] { return code != 0; });
    EXPECT_EQ(code, pb::OK);
  }

  static DataPlane::UnaryReply CodeInto(int& code) {
    return [&code](const absl::StatusOr<std::string>& response) { code = wire::CodeIn(response.value()); };
  }

  void Publish() {
    spb::PublishRequest request;
    request.set_topic(kTopic);
    request.set_sequence(++last_sequence_);
    for (int i = 0; i < kStreamBatch; ++i) Fill(*request.add_messages());
    Exchange(in_, publisher_, request, 1);
  }

  // The window has one batch, so the next one is delivered now, and not while it is published.
  void SettleAndGetNext() {
    spb::ConsumeRequest request;
    for (const common::OutBytes& bytes : consumer_.responses) {
      spb::ConsumeResponse response;
      ASSERT_TRUE(response.ParseFromString(bytes.Flat()));
      if (response.has_batch()) request.mutable_settle()->set_handle(response.batch().handle());
    }
    Exchange(out_, consumer_, request, 2);
  }

  template <class Round>
  void ExpectWithin(const Bounds& bounds, int batch, Round round) {
    for (int i = 0; i < kWarmRounds; ++i) round();
    in_ = out_ = 0;
    auto& counting = static_cast<index::StepCountingKv&>(*world_.kv);
    counting.EndStep();
    for (int i = 0; i < kCountedRounds; ++i) round();

    const double messages = kCountedRounds * batch;
    const double in = static_cast<double>(in_) / messages, out = static_cast<double>(out_) / messages;
    const double rows = static_cast<double>(counting.EndStep().rows) / messages;
    std::cout << absl::StrFormat(
        "for each message, in batches of %d: %.2f allocations in, %.2f out and acknowledged; %.2f rows\n", batch, in,
        out, rows);
    EXPECT_EQ(world_.counts.acknowledged, static_cast<uint64_t>((kWarmRounds + kCountedRounds) * batch));
    EXPECT_TRUE(in > 0 && out > 0) << "nothing was counted";
    EXPECT_LE(in, bounds.in);
    EXPECT_LE(out, bounds.out);
    EXPECT_LE(rows, bounds.rows);
  }

  void ExpectStreamsWithin(const Bounds& bounds, int backlog_batches) {
    publisher_.session = MakePublishSession(edge_, publisher_, call_);
    consumer_.session = MakeConsumeSession(edge_, consumer_, call_);
    for (KeptLine* const line : {&publisher_, &consumer_}) loop_.Post([line] { line->session->Begin(); });
    for (int i = 0; i < backlog_batches; ++i) Publish();
    spb::ConsumeRequest first;
    first.mutable_subscribe()->set_topic(kTopic);
    first.mutable_subscribe()->set_group(kGroup);
    first.mutable_subscribe()->set_window(1);
    first.mutable_subscribe()->set_max_messages(kStreamBatch);
    Exchange(out_, consumer_, first, 2);

    ExpectWithin(bounds, kStreamBatch, [&] {
      Publish();
      SettleAndGetNext();
    });
  }

  TracingWorld world_;
  sim::SimExecutor loop_{world_.scheduler, "data-plane"};
  common::Metrics metrics_;
  v2edge::RpcMetrics rpc_metrics_{metrics_};
  DataPlane plane_{DataPlaneOptions(), *world_.shard, loop_, world_.clock, rpc_metrics_};
  StreamEdge edge_{.shard = *world_.shard,
                   .shard_name = world_.options.name,
                   .loop = loop_,
                   .clock = world_.clock,
                   .metrics = rpc_metrics_,
                   .filters = plane_.filters()};
  const v2edge::CallInfo call_{.client_id = "some-host@4711@0@abcdefgh", .name_space = "", .language = "JAVA"};
  KeptLine publisher_, consumer_;
  pb::MessageType type_ = pb::NORMAL;
  int64_t in_ = 0, out_ = 0;
  uint64_t last_id_ = 0, last_sequence_ = 0;
};

TEST_F(AllocationsTest, BatchesOfTheOfficialProtocolStayWithinTheirBounds) {
  ExpectWithin(kV2Bounds, kV2Batch, [&] {
    SendV2();
    AckV2(ReceiveV2());
  });
}

TEST_F(AllocationsTest, OrderedMessagesStayWithinTheirBounds) {
  type_ = pb::FIFO;
  world_.definitions.topics[kTopic] = {
      .name = kTopic, .topic_id = 9, .version = 9, .type = index::TopicType::kFifo, .queues = 4};

  ExpectWithin(kOrderedBounds, kV2Batch, [&] {
    SendV2();
    AckV2(ReceiveV2());
  });
}

TEST_F(AllocationsTest, DelayedMessagesStayWithinTheirBounds) {
  type_ = pb::DELAY;

  ExpectWithin(kDelayedBounds, kV2Batch, [&] {
    SendV2();
    AckV2(ReceiveV2());
  });
}

TEST_F(AllocationsTest, TransactionsStayWithinTheirBounds) {
  type_ = pb::TRANSACTION;

  ExpectWithin(kTransactionBounds, kV2Batch, [&] {
    for (int i = 0; i < kV2Batch; ++i) SendAndCommit();
    AckV2(ReceiveV2());
  });
}

TEST_F(AllocationsTest, StreamsStayWithinTheirBounds) { ExpectStreamsWithin(kStreamBounds, /*backlog_batches=*/1); }

class AllocationsFromDiskTest : public AllocationsTest {
 protected:
  AllocationsFromDiskTest() : AllocationsTest(/*cache_bytes=*/1) {}
};

TEST_F(AllocationsFromDiskTest, AStreamThatReadsABacklogStaysWithinItsBounds) {
  ExpectStreamsWithin(kFromDiskBounds, /*backlog_batches=*/48);
}

}  // namespace
}  // namespace fulmar::broker
