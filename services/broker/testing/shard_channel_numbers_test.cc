// Clients' offsets count within each channel.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "services/broker/queue/unread_ages.h"
#include "services/broker/testing/channel_world.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using At = ChannelStart::At;

class ChannelNumbersTest : public testing::Test, public ChannelWorld {
 protected:
  ChannelNumbersTest() : ChannelWorld(sim::TestSeed()) { topic().queues = 1; }

  std::vector<int64_t> Told(const Names& bodies) {
    std::vector<int64_t> offsets;
    const std::vector<SendOutcome> outcomes = Post(bodies).value();
    offsets.reserve(outcomes.size());
    for (const SendOutcome& outcome : outcomes) offsets.push_back(outcome.offset);
    return offsets;
  }
  std::vector<int64_t> Seen() {
    std::vector<int64_t> offsets;
    for (const Delivered& message : Get("x", {.invisible_duration = absl::Minutes(1)}))
      offsets.push_back(message.offset_for_client());
    return offsets;
  }
  Names From(const std::string& channel, int64_t offset) {
    EXPECT_EQ(Add("x", {channel}, {At::kOffset, offset}), absl::OkStatus());
    return Read("x");
  }
  static Names OnePerChannel(int first, int channels) {
    Names bodies;
    for (int i = first; i < first + channels; ++i) bodies.push_back(absl::StrCat(i, "-0"));
    return bodies;
  }
  void KeepMessagesFor20Seconds() {
    options.retention_time = absl::Seconds(20);
    options.retention_check_interval = absl::Seconds(5);
  }
  void RemoveAllMessages() {
    FillLog();
    Pass(absl::Minutes(1));
    EXPECT_THAT(List({}).channels, IsEmpty());
  }
};

TEST_F(ChannelNumbersTest, ProducersSubscribersAndStartsAgree) {
  Begin();

  EXPECT_THAT(Told({"a-0", "b-0", "b-1", "a-1"}), ElementsAre(0, 0, 1, 1));
  EXPECT_THAT(Told({"b-2", "a-2"}), ElementsAre(2, 2));

  EXPECT_THAT(From("a", 2), ElementsAre("a-2"));
  EXPECT_THAT(From("a", 0), ElementsAre("a-0", "a-1", "a-2"));
  EXPECT_THAT(From("a", 3), IsEmpty());
  EXPECT_THAT(From("a", INT64_MAX), IsEmpty());
  ASSERT_EQ(Add("x", {"b"}), absl::OkStatus());
  EXPECT_THAT(Seen(), ElementsAre(0, 1, 2));
}

TEST_F(ChannelNumbersTest, AnOlderTopicGoesOnCountingItsQueue) {
  topic().numbers_channels = false;
  Begin();

  EXPECT_THAT(Told({"a-0", "b-0", "a-1", "b-1"}), ElementsAre(0, 1, 2, 3));

  EXPECT_THAT(From("a", 2), ElementsAre("a-1"));
  ASSERT_EQ(Add("x", {"b"}), absl::OkStatus());
  EXPECT_THAT(Seen(), ElementsAre(1, 3));
}

TEST_F(ChannelNumbersTest, AGroupWithAllChannelsSeesTheOffsetsOfTheQueue) {
  group().channels = index::ChannelMode::kAll;
  Begin();
  Told({"a-0", "b-0", "c-0"});

  EXPECT_THAT(Seen(), ElementsAre(0, 1, 2));
}

TEST_F(ChannelNumbersTest, AStartIsFoundInALongChannel) {
  Begin();
  for (int sent = 0; sent < 3000;) {
    Names bodies;
    for (; bodies.size() < 500; ++sent) bodies.insert(bodies.end(), {absl::StrCat("a-", sent), "b-"});
    Told(bodies);
    if (sent % 1000 == 0) List({});
  }

  for (const int offset : {2999, 2744, 1500, 257, 256, 255}) {
    const Names read = From("a", offset);
    ASSERT_EQ(std::ssize(read), 3000 - offset);
    EXPECT_EQ(read.front(), absl::StrCat("a-", offset));
  }
}

TEST_F(ChannelNumbersTest, ARepeatInADedupWindowIsToldItsFirstNumber) {
  topic().dedup_window = absl::Minutes(1);
  Begin();

  EXPECT_THAT(Told({"b-0", "a-0", "a-1", "a-1"}), ElementsAre(0, 0, 1, 1));
  EXPECT_THAT(Told({"a-1", "a-2"}), ElementsAre(1, 2));
}

TEST_F(ChannelNumbersTest, AChannelGoesOnCountingAfterItsMessagesAndTheIndexAreGone) {
  KeepMessagesFor20Seconds();
  Begin();
  Told({"a-0", "a-1", "a-2"});

  RemoveAllMessages();
  RemoveAllMessages();
  Stop();
  kv = std::make_unique<index::MemKv>();
  Begin();

  EXPECT_THAT(Told({"a-3", "a-4", "b-0"}), ElementsAre(3, 4, 0));
  EXPECT_THAT(From("a", 4), ElementsAre("a-4"));
  EXPECT_THAT(From("a", 1), ElementsAre("a-3", "a-4"));
}

TEST_F(ChannelNumbersTest, NoCounterIsForgottenHoweverManyChannelsAreIdle) {
  KeepMessagesFor20Seconds();
  Begin();
  for (int first = 0; first < 8000; first += 500) Told(OnePerChannel(first, 500));

  for (int turn = 0; turn < 3; ++turn) RemoveAllMessages();
  Crash();

  for (int first = 0; first < 8000; first += 500) ASSERT_THAT(Told(OnePerChannel(first, 500)), testing::Each(1));
}

TEST_F(ChannelNumbersTest, NewChannelsAreRefusedBeforeCountersFillALogWithASizeLimit) {
  options.retention_bytes = 1 << 20;
  options.retention_check_interval = absl::Seconds(1);
  Begin();
  absl::Status refusal;
  for (int first = 0; refusal.ok() && first < 50'000; first += 500) {
    refusal = Post(OnePerChannel(first, 500)).status();
    Pass(absl::Seconds(1));
  }

  EXPECT_THAT(std::string(refusal.message()), testing::HasSubstr("broker.retention.bytes"));
  EXPECT_THAT(Told(OnePerChannel(0, 500)), testing::Each(1)) << "known channels go on";

  options.retention_bytes *= 8;
  Crash();
  EXPECT_THAT(Told({"new-0"}), ElementsAre(0));
}

TEST_F(ChannelNumbersTest, UnreadMessagesThatAreRemovedCountAsRemovedButNotAsLost) {
  KeepMessagesFor20Seconds();
  Begin();
  Told({"a-0", "b-0", "b-1", "c-0"});
  ASSERT_THAT(From("a", 0), ElementsAre("a-0"));
  ASSERT_EQ(Balance().ended[index::Outcome::kUnread], 3);

  RemoveAllMessages();
  Told({"b-2"});

  for (int life = 0; life < 2; ++life) {
    const index::Balance balance = Balance();
    EXPECT_EQ(balance.ended[index::Outcome::kUnread], 1);
    EXPECT_EQ(balance.ended[index::Outcome::kRemoved], 3);
    EXPECT_EQ(balance.ended.Sum(), 5);
    Crash();
  }
  EXPECT_EQ(counts.lost, 0U);
}

TEST(UnreadAgesTest, ItNeverTakesAStoredMessageForRemoved) {
  UnreadAges ages;
  ages.Follow(10, 4000);
  ages.Follow(15, 9000);
  ages.NoteRead(8500);

  EXPECT_EQ(ages.From(3000), 14);
  EXPECT_EQ(ages.From(8000), 4);
  EXPECT_EQ(ages.From(20'000), 0);
}

}  // namespace
}  // namespace fulmar::broker
