#include "services/index/subscription.h"

#include "absl/strings/escaping.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/index/format_record.h"
#include "services/index/rows/keys.h"
#include "services/index/store/mem_kv.h"
#include "services/index/subscription_table.h"

namespace fulmar::index {
namespace {

SubscriptionDefinition SomeSubscription(const std::string& group = "g", uint32_t topic_id = 7, uint64_t version = 5) {
  return {.group = group,
          .group_created = absl::FromUnixMicros(1),
          .topic = "t",
          .topic_id = topic_id,
          .version = version,
          .created = absl::FromUnixMicros(2),
          .origin = SubscriptionOrigin::kOperator,
          .start = absl::FromUnixMicros(3),
          .filters = {{.wish = {.sql = true, .expression = "a", .max_bytes = 4}, .shards = {"s"}}}};
}

TEST(SubscriptionTest, TheStoredBytesStayAsTheyAre) {
  const std::string bytes = absl::HexStringToBytes("0a016710011a0174200728053002380340034a0a0a016110011804220173");
  EXPECT_EQ(Encode(SomeSubscription()), bytes);
  EXPECT_EQ(DecodeSubscription(bytes).value(), SomeSubscription());
}

TEST(SubscriptionTest, FieldsOfLaterVersionsArePassedOverAndDamageIsRefused) {
  const std::string bytes = Encode(SomeSubscription());
  EXPECT_EQ(DecodeSubscription(bytes + "\x78\x01").value(), SomeSubscription());
  EXPECT_TRUE(absl::IsDataLoss(DecodeSubscription(bytes.substr(0, bytes.size() - 1)).status()));
  EXPECT_TRUE(absl::IsDataLoss(DecodeSubscription("").status()));
}

TEST(SubscriptionTest, ATableKeepsTheNewestAndLosesWhatIsDeleted) {
  MemKv kv;
  KvBatch batch;
  SubscriptionTable table;
  using Put = SubscriptionTable::Put;
  EXPECT_EQ(table.Apply(SomeSubscription(), {}, batch), Put::kNew);
  EXPECT_EQ(table.Apply(SomeSubscription(), {}, batch), Put::kRepeated);
  EXPECT_EQ(table.Apply(SomeSubscription("g", 7, 4), {}, batch), Put::kOlder);
  for (const auto& other : {SomeSubscription("g", 8), SomeSubscription("h", 7)}) table.Apply(other, {}, batch);
  table.RemoveTopic(8, batch);
  table.RemoveGroup("h", batch);
  kv.Write(batch);

  SubscriptionTable loaded;
  ASSERT_TRUE(loaded.Load(kv).ok());
  EXPECT_THAT(loaded.Page({}), testing::ElementsAre(SomeSubscription()));
  EXPECT_TRUE(loaded.HasLive({.name = "g", .created = absl::FromUnixMicros(1)}));
  EXPECT_FALSE(loaded.HasLive({.name = "g", .created = absl::FromUnixMicros(9)})) << "a later group of that name";
}

TEST(SubscriptionTest, VoidRowsAreHiddenAtOnceAndForgottenInPortionsButLaterOnesStay) {
  SubscriptionTable table;
  KvBatch batch;
  for (int i = 0; i < 1000; ++i) table.Apply({.group = std::to_string(i), .topic_id = 7, .version = 9}, {10}, batch);
  ASSERT_TRUE(table.IsCrowded(7));

  table.VoidTopic(7, {20});
  table.Apply({.group = "5", .topic_id = 7, .version = 1}, {30}, batch);

  EXPECT_EQ(table.Find({"4", 7}), nullptr);
  EXPECT_EQ(table.OfTopic(7).size(), 1u);
  EXPECT_EQ(table.Page({}).size(), 1u);
  while (table.has_void_rows()) EXPECT_LT(table.ForgetSomeVoid().size(), 500u);
  EXPECT_EQ(table.rows().size(), 1u);
  EXPECT_NE(table.Find({"5", 7}), nullptr);
}

TEST(SubscriptionTest, ProgressWithCountsIsReadBack) {
  QueueProgress progress{.group = "g", .topic_id = 7, .cursor = 100, .sequence = 1};
  progress.counts = {.began = 10, .also_offered = 3};
  for (size_t i = 0; i < kOutcomes; ++i) progress.counts->ended.of[i] = static_cast<int64_t>(i) + 1;
  progress.counts->ended.unexplained = -2;
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
  for (const absl::Time start : {absl::InfinitePast(), absl::UnixEpoch(), absl::FromUnixSeconds(1'800'000'000)}) {
    progress.start = start;
    EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
  }
}

class MergeTest : public testing::Test {
 protected:
  // Declared at this time, with the next message.
  static SubscriptionDefinition Declared(uint64_t time, uint64_t earlier_removed = 0) {
    SubscriptionDefinition subscription = SomeSubscription("g", 7, time);
    subscription.created = subscription.start = TimeOfVersion(time);
    subscription.earlier_removed = earlier_removed;
    return subscription;
  }
  // Two shards must come to the same beginning, whichever of them hears of the other's.
  void ExpectBeginning(const SubscriptionDefinition& one, const SubscriptionDefinition& other, absl::Time start,
                       uint64_t earlier_removed) {
    for (const SubscriptionDefinition& merged : {Merge(group, one, other), Merge(group, other, one)}) {
      EXPECT_EQ(merged.start, start);
      EXPECT_EQ(merged.earlier_removed, earlier_removed);
    }
  }
  GroupDefinition group{.name = "g", .created = absl::FromUnixMicros(1)};
};

TEST_F(MergeTest, OneThatWasLostKeepsItsEarlierStart) {
  ExpectBeginning(Declared(10), Declared(20), TimeOfVersion(10), 0);
  ExpectBeginning(Declared(10, /*earlier_removed=*/5), Declared(20), TimeOfVersion(10), 5);
}

TEST_F(MergeTest, ADeletedOneYieldsToItsSuccessorAlthoughItWasChangedLater) {
  SubscriptionDefinition deleted = Declared(10);
  deleted.version = 30;
  ExpectBeginning(deleted, Declared(20, /*earlier_removed=*/15), TimeOfVersion(20), 15);
}

TEST_F(MergeTest, OneThatAConsumerHasMadeYieldsToTheOneThatWasThereBefore) {
  SubscriptionDefinition of_consumer = Declared(20);
  of_consumer.origin = SubscriptionOrigin::kClient;
  of_consumer.start = absl::InfinitePast();
  ExpectBeginning(Declared(10), of_consumer, TimeOfVersion(10), 0);
}

TEST_F(MergeTest, ADeletedOneThatIsStillInUseBeginsAnew) {
  SubscriptionDefinition removed = Declared(10), in_use = Declared(10);
  removed.removed = true;
  removed.version = 15;
  in_use.version = 30;
  const SubscriptionDefinition merged = Merge(group, removed, in_use);
  ExpectBeginning(merged, in_use, absl::InfinitePast(), 15);
}

TEST(FormatRecordTest, AVersionThatThisProgramDoesNotKnowIsRefusedInWords) {
  KvBatch batch;
  const absl::Status applied = StoredFormat().Apply(EncodeFormatRecord(kNewestFormatVersion + 1), {}, 1, batch);
  EXPECT_THAT(std::string(applied.message()), testing::HasSubstr("this program knows versions up to"));

  MemKv kv;
  batch.Put(kFormatKey, EncodeIndexFormat(1, kNewestFormatVersion + 1));
  kv.Write(batch);
  EXPECT_THAT(std::string(CheckIndexFormat(kv).message()), testing::HasSubstr("start the newer program"));
}

}  // namespace
}  // namespace fulmar::index
