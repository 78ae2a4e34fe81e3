#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "apache/rocketmq/v2/service.pb.h"
#include "google/protobuf/util/time_util.h"
#include "gtest/gtest.h"
#include "services/broker/edge/delivery_writer.h"
#include "services/broker/state/message_parts.h"
#include "services/broker/testing/answer_parts.h"

namespace fulmar::broker {
namespace {

// Goal: a message gets nothing of the one before it. Method: each row changes one thing, and the generated parser reads
// the answer.
TEST(DeliveryWriterTest, EachMessageOfAnAnswerKeepsItsOwnFields) {
  struct Row {
    int64_t time_ms;
    int32_t queue, attempt;
    std::string origin;
    size_t body_bytes;
  };
  const std::vector<Row> rows = {{1001, 0, 1, "", 1},    {1001, 0, 1, "", 4096},  {1002, 0, 1, "", 0},
                                 {1002, 3, 1, "", 4097}, {1002, 3, 2, "", 128},   {1002, 3, 2, "a", 1},
                                 {1002, 3, 2, "b", 1},   {1002, 3, 2, "", 70'000}};
  std::vector<Delivered> messages(rows.size());
  for (size_t i = 0; i < rows.size(); ++i) {
    const std::string body(rows[i].body_bytes, 'b');
    MessageView view;
    view.message_id = "id";
    view.tag = "tag";
    view.store_time_ms = rows[i].time_ms;
    view.origin_topic = view.origin_id = rows[i].origin;
    view.body = body;
    messages[i].record = common::SharedBytes(EncodeMessageRecord(view));
    messages[i].queue = rows[i].queue;
    messages[i].attempt = rows[i].attempt;
    messages[i].offset = int64_t{1} << (7 * i);
    messages[i].receipt_handle.assign(40 * i, 'h');
  }

  const ReceiveAnswer answer = EncodeReceiveAnswer(absl::OkStatus(), messages, {"", "t", "host"}, absl::UnixEpoch());

  EXPECT_EQ(answer.pieces.size(), 5u) << "two large bodies, and what stands around them";
  const std::vector<std::string> parts = SplitAnswer(answer);
  ASSERT_EQ(parts.size(), rows.size() + 2);
  for (size_t i = 0; i < rows.size(); ++i) {
    SCOPED_TRACE(i);
    apache::rocketmq::v2::ReceiveMessageResponse response;
    ASSERT_TRUE(response.ParseFromString(parts[i + 1]));
    const auto& system = response.message().system_properties();
    EXPECT_EQ(response.message().topic().name(), "t");
    EXPECT_EQ(response.message().body(), std::string(rows[i].body_bytes, 'b'));
    EXPECT_EQ(google::protobuf::util::TimeUtil::TimestampToMilliseconds(system.store_timestamp()), rows[i].time_ms);
    EXPECT_EQ(system.queue_id(), rows[i].queue);
    EXPECT_EQ(system.delivery_attempt(), rows[i].attempt);
    EXPECT_EQ(system.dead_letter_queue().topic(), rows[i].origin);
    EXPECT_EQ(system.dead_letter_queue().message_id(), rows[i].origin);
    EXPECT_EQ(system.queue_offset(), messages[i].offset);
    EXPECT_EQ(system.receipt_handle(), messages[i].receipt_handle);
  }
}

TEST(DeliveryWriterTest, ManySmallMessagesAreWrittenInPiecesThatTheTransportNeverRefuses) {
  const std::string body(4000, 'b');
  MessageView view;
  view.body = body;
  std::vector<Delivered> messages(32);
  for (Delivered& message : messages) message.record = common::SharedBytes(EncodeMessageRecord(view));

  const ReceiveAnswer answer = EncodeReceiveAnswer(absl::OkStatus(), messages, {"", "t", "host"}, absl::UnixEpoch());

  EXPECT_EQ(SplitAnswer(answer).size(), messages.size() + 2);
  for (const common::SharedBytes& piece : answer.pieces) EXPECT_LE(piece.size(), 64u << 10);
}

TEST(DeliveryWriterTest, TheBufferOfAnAnswerIsUsedAgainOnlyAfterItsLastByteHasLeft) {
  constexpr size_t kBytes = 100'000;
  const auto answer_of = [](size_t letter, size_t bytes) {
    auto out = BuilderForAnswer(kBytes);
    out.Raw(std::string(1, static_cast<char>(letter)));
    out.Raw(std::string(bytes - 1, '.'));
    return std::move(out).Share().Sub(0, 1);
  };
  std::vector<common::SharedBytes> unsent;
  for (size_t i = 0; i < 60; ++i) unsent.push_back(answer_of(i, i % 3 == 2 ? 5 * kBytes : kBytes));  // some must grow
  const void* const first = std::exchange(unsent[0], {}).view().data();

  unsent[0] = answer_of(0, kBytes);

  EXPECT_EQ(first, static_cast<const void*>(unsent[0].view().data()));
  for (size_t i = 0; i < unsent.size(); ++i) EXPECT_EQ(unsent[i].view().front(), static_cast<char>(i));
}

TEST(MessagePartsTest, OnlyAWholeRecordWithTheRightPlaceIsThatOfAMessage) {
  const std::string record = EncodeMessageRecord({.topic_id = 1, .queue = 2, .offset = 3, .body = "body"});

  EXPECT_TRUE(IsRecordOf(record, 1, 2, 3));
  EXPECT_FALSE(IsRecordOf(record, 9, 2, 3) || IsRecordOf(record, 1, 9, 3) || IsRecordOf(record, 1, 2, 9));
  for (size_t bytes = 0; bytes < record.size(); ++bytes) EXPECT_FALSE(IsRecordOf(record.substr(0, bytes), 1, 2, 3));
}

}  // namespace
}  // namespace fulmar::broker
