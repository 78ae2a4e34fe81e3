// The library's own encoding and decoding, against generated code.

#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <gtest/gtest.h>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/client/base/pages.h"
#include "services/client/protocol/decoding.h"
#include "services/client/protocol/v2_convert.h"
#include "services/client/testing/same_message.h"

namespace fulmar::client::internal {
namespace {

constexpr Time kBorn(std::chrono::microseconds(1'700'000'000'123'456));

Message WithAllFields() {
  return {.body = std::string(200, '\xff'),
          .tag = "tag",
          .keys = {"k", ""},
          .properties = {{"a", ""}, {kTtlProperty, "7"}},
          .message_group = "group",
          .deliver_at = kBorn + Duration(1),
          .priority = -1,
          .ttl = Duration(7),
          .trace_context = "trace",
          .id = "id"};
}

class EncodingTest : public ::testing::Test {
 protected:
  Outgoing Encoded(const Message& message) {
    const Stamp stamp{.id = message.id, .host = "host", .born = kBorn};
    const Encoder encoder(message, stamp);
    Outgoing out{pages_.Take(encoder.bytes())};
    encoder.Write(out);
    return out;
  }

  Pages<char, 16 << 10> pages_{1 << 20};
};

TEST_F(EncodingTest, GeneratedCodeReadsEveryFieldWhateverItsLength) {
  pb::Resource topic;
  topic.set_name("t");
  Message message = WithAllFields();
  for (const size_t bytes : {1, 127, 128, 16'383, 16'384, (1 << 21) - 1, 1 << 21}) {
    message.body.resize(bytes);
    const Outgoing outgoing = Encoded(message);

    pb::SendMessageRequest request;
    ASSERT_TRUE(request.ParseFromString(SendRequestOf(topic.SerializeAsString(), std::vector(2, &outgoing))));

    ASSERT_EQ(request.messages_size(), 2);
    const ReceivedMessage read = Take(*request.mutable_messages(1));
    EXPECT_TRUE(SentFields(read) == SentFields(message)) << bytes;
    EXPECT_TRUE(read.topic == "t" && read.sender_host == "host" && read.sent_at == kBorn);
    EXPECT_TRUE(outgoing.id == "id" && outgoing.message_group == "group");
  }
}

TEST_F(EncodingTest, NeighboursLeaveWithoutACopyAndScatteredMessagesWithOne) {
  std::vector<Outgoing> all;
  while (all.size() < 40) all.push_back(Encoded({.body = std::string(1000, 'x'), .id = std::to_string(all.size())}));
  for (const size_t step : {1, 2}) {
    std::vector<const Outgoing*> some;
    std::string wanted = "head";
    for (size_t i = 0; i < all.size(); i += step) wanted += some.emplace_back(&all[i])->encoded;

    Request request = PublishRequestOf("head", some);

    EXPECT_EQ(request.rest.size(), step == 1 ? pages_.pages() : 0);
    for (const Request::Piece& piece : request.rest) request.head.append(piece.begin.get(), piece.bytes);
    EXPECT_EQ(request.head, wanted);
  }
}

TEST_F(EncodingTest, GeneratedCodeAndOursReadABatchAlikeWhereverItsBuffersEnd) {
  stream::v1::ConsumeResponse response;
  response.mutable_batch()->set_handle("handle");
  pb::Message& full = *response.mutable_batch()->add_messages();
  const std::string unknown =
      "\x7d"
      "1234"
      "\x79"
      "12345678"
      "\x78\x01\x7a\x01.";  // field 15 in each wire type
  ASSERT_TRUE(full.ParseFromString(std::string(FieldsOf(Encoded(WithAllFields()))) + unknown));
  pb::SystemProperties& system = *full.mutable_system_properties();
  system.set_body_encoding(pb::GZIP);
  system.set_queue_id(3);
  system.set_queue_offset(int64_t{1} << 40);
  system.set_delivery_attempt(2);
  system.mutable_store_timestamp()->set_seconds(INT64_MAX);
  system.mutable_dead_letter_queue()->set_topic("origin");
  response.mutable_batch()->add_messages();  // nothing of the first may show in it
  const std::string bytes = unknown + response.SerializeAsString();
  const ReceivedMessage wanted[] = {Take(full), {}};
  const auto split = [&bytes](int size, int buffer_bytes, EncodedBatch& batch) {
    stream::v1::ConsumeResponse rest;
    return SplitResponse(
        {std::make_shared<google::protobuf::io::ArrayInputStream>(bytes.data(), size, buffer_bytes), size}, batch,
        rest);
  };

  const int size = static_cast<int>(bytes.size());
  for (int cut = 1; cut <= size; ++cut) {
    EncodedBatch batch, partial;
    ASSERT_TRUE(split(size, cut, batch)) << cut;

    EXPECT_EQ(batch.handle, "handle");
    ASSERT_EQ(batch.messages.size(), 2U);
    ReceivedMessage read;
    for (const int i : {0, 1})
      EXPECT_TRUE(Decode(batch.messages[i], read) && AllFields(read) == AllFields(wanted[i])) << cut;
    EXPECT_FALSE(Decode(batch.messages[0].substr(0, batch.messages[0].size() - 1), read));
    EXPECT_TRUE(cut <= std::ssize(unknown) || cut == size || !split(cut, size, partial)) << cut;
  }
}

TEST(PagesTest, ItemsThatLiveLongHoldABoundedNumberOfPages) {
  Pages<char, 1000> pages(10'000);
  std::vector<std::shared_ptr<char>> kept;

  while (kept.size() < 100) {
    kept.push_back(pages.Take(100));
    for (int i = 0; i < 9; ++i) pages.Take(100);
  }

  EXPECT_EQ(pages.pages(), 11U);
  kept.clear();
  const std::shared_ptr<char> next = pages.Take(100);
  EXPECT_EQ(pages.pages(), 1U);
  EXPECT_EQ(pages.Take(100).get(), next.get() + 100);
}

}  // namespace
}  // namespace fulmar::client::internal
