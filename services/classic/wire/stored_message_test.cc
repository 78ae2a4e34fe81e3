#include "services/classic/wire/stored_message.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"

namespace fulmar::classic {
namespace {

StoredMessage Sample() {
  return {.queue = 3,
          .flag = 7,
          .offset = 5,
          .position = 0x1234,
          .sys_flag = kCompressed,
          .born_ms = 1'700'000'000'000,
          .born_host = Host::Of("10.0.0.9", 4711),
          .store_ms = 1'700'000'000'001,
          .store_host = Host::Of("127.0.0.1", 8081),
          .reconsume_times = 2,
          .body = "hi",
          .topic = "demo",
          .properties =
              "TAGS\x01"
              "a\x02"};
}

TEST(StoredMessageTest, HasTheBytesThatClientsRead) {
  std::string bytes;
  AppendStoredMessage(Sample(), bytes);

  EXPECT_EQ(absl::BytesToHexString(bytes),
            "00000068"
            "daa320a7"
            "58932aac"
            "00000003"
            "00000007"
            "0000000000000005"
            "0000000000001234"
            "00000001"
            "0000018bcfe56800"
            "0a000009"
            "00001267"
            "0000018bcfe56801"
            "7f000001"
            "00001f91"
            "00000002"
            "0000000000000000"
            "00000002"
            "6869"
            "04"
            "64656d6f"
            "0007"
            "54414753016102");
  EXPECT_EQ(bytes.size(), StoredMessageBytes(Sample()));
}

TEST(StoredMessageTest, ReadsBackOneAfterTheOther) {
  StoredMessage long_topic = Sample();
  const std::string topic(200, 't');
  long_topic.topic = topic;
  long_topic.born_host = Host::Of("fd00::9", 1);
  std::string bytes;
  AppendStoredMessage(Sample(), bytes);
  AppendStoredMessage(long_topic, bytes);

  std::string_view rest = bytes;
  const absl::StatusOr<StoredMessage> first = TakeStoredMessage(rest), second = TakeStoredMessage(rest);

  ASSERT_TRUE(first.ok()) << first.status();
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_TRUE(rest.empty());
  EXPECT_EQ(first->body, "hi");
  EXPECT_EQ(first->position, 0x1234);
  EXPECT_EQ(first->reconsume_times, 2);
  EXPECT_EQ(second->topic, topic);
  EXPECT_EQ(second->born_host, long_topic.born_host);
  EXPECT_EQ(second->sys_flag, kCompressed | kBornV6);
}

TEST(StoredMessageTest, NoticesDamage) {
  std::string bytes;
  AppendStoredMessage(Sample(), bytes);
  for (size_t size = 0; size < bytes.size(); ++size) {
    std::string_view cut = std::string_view(bytes).substr(0, size);
    EXPECT_FALSE(TakeStoredMessage(cut).ok()) << size;
  }
  bytes[bytes.find("hi")] = 'H';
  std::string_view damaged = bytes;
  EXPECT_FALSE(TakeStoredMessage(damaged).ok());
}

}  // namespace
}  // namespace fulmar::classic
