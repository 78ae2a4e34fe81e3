// What applying messages writes to the index.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/records.h"
#include "services/broker/state/shard_state.h"
#include "services/index/store/mem_kv.h"
#include "services/log/format/frame.h"

namespace fulmar::broker {
namespace {

class RowCountingKv final : public index::MemKv {
 public:
  void Write(const index::KvBatch& batch) override {
    rows += batch.ops().size();
    for (const index::KvBatch::Op& op : batch.ops()) bytes += op.key.size() + op.value.size();
    MemKv::Write(batch);
  }
  size_t rows = 0, bytes = 0;
};

class IndexRowsTest : public ::testing::Test {
 protected:
  static constexpr size_t kMessages = 16 * 512;  // fill more than one block of the look-ups

  IndexRowsTest() { EXPECT_TRUE(state_.Load().ok()); }

  static std::string Message(int32_t queue, int64_t offset, uint64_t group = 0) {
    const std::string id = absl::StrCat(queue, "-", offset), body(1024, 'b');
    MessageView message;
    message.topic_id = 1;
    message.queue = queue;
    message.offset = offset;
    message.message_id = id;
    message.body = body;
    message.group_hash = group;
    return EncodeMessageRecord(message);
  }
  void Add(log::RecordType type, std::string body) {
    records_.push_back({type, end_, common::SharedBytes(std::move(body))});
    end_.value += static_cast<int64_t>(log::kRecordHeaderBytes + records_.back().body.size());
  }
  void EndEntry() {
    Changes changes;
    state_.Apply({.index = {state_.applied().index.value + 1}, .end = end_, .records = records_}, changes);
    records_.clear();
    ASSERT_TRUE(state_.damage().ok()) << state_.damage();
  }
  // Entries of 512 messages, in which four queues take turns.
  void ApplyMessages() {
    for (size_t i = 0; i < kMessages; ++i) {
      Add(log::RecordType::kMessage, Message(static_cast<int32_t>(i % 4), static_cast<int64_t>(i / 4)));
      if (records_.size() == 512) EndEntry();
    }
  }
  void TrimTo(LogPosition begin) {
    ShardState::TrimPlace at;
    for (bool done = false; !done;) done = state_.Trim(begin, at, 10, [](Queue&) {}).value();
  }
  std::vector<int64_t> Offsets() {
    const auto entries = state_.index().Read({1, 0}, 0, INT64_MAX, 100).value();
    std::vector<int64_t> offsets;
    for (const index::QueueEntry& entry : entries) offsets.push_back(entry.offset);
    return offsets;
  }

  RowCountingKv kv_;
  ShardState state_{kv_};
  std::vector<log::AppliedRecord> records_;
  LogPosition end_{64};
};

TEST_F(IndexRowsTest, TwentyFiveMessagesCostLessThanOneRow) {
  ApplyMessages();

  EXPECT_LT(kv_.rows, kMessages / 25);
  EXPECT_LT(kv_.bytes, kMessages * 28) << "24 bytes for the look-up, which is written twice";
}

TEST_F(IndexRowsTest, FifteenMessagesWithMessageGroupsCostLessThanOneRowAlsoToRemove) {
  const size_t messages = 4 * index::GroupIndex::kBlockOffsets;
  for (size_t i = 0; i < messages; ++i) {
    Add(log::RecordType::kMessage, Message(static_cast<int32_t>(i % 4), static_cast<int64_t>(i / 4), 1 + i % 1000));
    if (records_.size() == 512) EndEntry();
  }
  EXPECT_LT(std::exchange(kv_.rows, 0), messages / 15);

  TrimTo(end_);

  EXPECT_LT(kv_.rows, messages / 15);
}

TEST_F(IndexRowsTest, OneEntryRemovesAndCarriesMessagesOfOneRun) {
  for (int64_t offset = 0; offset < 8; ++offset) Add(log::RecordType::kMessage, Message(0, offset));
  const LogPosition carried = records_[4].position, second_entry = end_;
  EndEntry();

  Add(log::RecordType::kMessagesRemoved, EncodeMessagesRemoved({{1, 0}, {{.offset = 2}}}));
  Add(log::RecordType::kCarriedMessage, EncodeCarriedMessage({.position = carried, .message = Message(0, 4)}));
  Add(log::RecordType::kMessagesRemoved, EncodeMessagesRemoved({{1, 0}, {{.offset = 7}}}));
  EndEntry();

  EXPECT_EQ(Offsets(), (std::vector<int64_t>{0, 1, 3, 4, 5, 6}));
  TrimTo(second_entry);
  EXPECT_EQ(Offsets(), std::vector<int64_t>{4});
}

TEST_F(IndexRowsTest, RetentionLeavesNoRowWhenItsStepsEndInsideRuns) {
  for (int64_t offset = 0; offset < 5000; ++offset) {
    Add(log::RecordType::kMessage, Message(0, offset, /*group=*/7));
    if (records_.size() == 100) EndEntry();
  }

  TrimTo(end_);

  EXPECT_TRUE(Offsets().empty());
  EXPECT_TRUE(index::QueueIndex(kv_).QueuesWithGroups().empty());
}

TEST_F(IndexRowsTest, FairKeysAreNoMessageGroupsAndLeaveNoRowWithTheirTopic) {
  Add(log::RecordType::kTopicCopy, EncodeTopicCopy({.name = "t", .topic_id = 1, .queues = 1, .fair_key = "tenant"}));
  const LogPosition first = end_;
  const auto with_key = [](int64_t offset) {
    std::string record = Message(0, offset) + std::string(kKeyHashBytes, '\0');
    AddKeyHash(record.data(), record.size() - kKeyHashBytes, 7);
    return record;
  };
  for (int64_t offset = 0; offset < 5000; ++offset) Add(log::RecordType::kMessage, with_key(offset));
  Add(log::RecordType::kCarriedMessage, EncodeCarriedMessage({.position = first, .message = with_key(0)}));
  EndEntry();
  ShardState loaded(kv_);
  ASSERT_TRUE(loaded.Load().ok());
  for (ShardState* const state : {&state_, &loaded}) {
    EXPECT_FALSE(state->FindTopic("t")->has_groups) << "its groups would become ordered";
    EXPECT_TRUE(state->FindTopic("t")->queues[0]->has_keys());
  }

  Add(log::RecordType::kTopicDeleted, EncodeTopicDeleted({.topic_id = 1, .version = 1, .name = "t"}));
  EndEntry();

  for (const auto& [key, value] : kv_.Contents()) EXPECT_FALSE(std::string_view("obeq").contains(key[0])) << key[0];
}

// A queue with the offsets 0 to 39, stored a second apart in rows of ten, of which the index loses some silently.
class LostRowsTest : public IndexRowsTest {
 protected:
  static absl::Time StoreTimeOf(int64_t offset) { return absl::FromUnixSeconds(2'000'000'000 + offset); }
  void Define(absl::Time changed) {
    topic_.version = static_cast<uint64_t>(absl::ToUnixMicros(changed));
    Add(log::RecordType::kTopicCopy, EncodeTopicCopy(topic_));
    EndEntry();
  }
  void SetUp() override {
    Define(topic_.created);
    for (int64_t offset = 0; offset < 40; ++offset) {
      const int64_t ms = absl::ToUnixMillis(StoreTimeOf(offset));
      Add(log::RecordType::kMessage, EncodeMessageRecord({.topic_id = 1, .offset = offset, .store_time_ms = ms}));
      if (records_.size() == 10) EndEntry();
    }
  }
  void Lose(int64_t from, int64_t to) {
    index::KvBatch batch;
    index::QueueIndex::Trim(batch, {1, 0}, from, to);
    kv_.Write(batch);
  }
  absl::Status ReadAll(const ShardState& state) { return state.index().Read({1, 0}, 0, INT64_MAX, 100).status(); }

  index::TopicDefinition topic_{.name = "t", .topic_id = 1, .queues = 1, .created = StoreTimeOf(-100)};
};

class LostRangeTest : public LostRowsTest, public ::testing::WithParamInterface<std::pair<int64_t, int64_t>> {
 protected:
  void SetUp() override {
    LostRowsTest::SetUp();
    Lose(GetParam().first, GetParam().second);
  }
};
INSTANTIATE_TEST_SUITE_P(, LostRangeTest,
                         ::testing::Values(std::pair(0, 10), std::pair(10, 30), std::pair(30, 40), std::pair(0, 40)));

TEST_P(LostRangeTest, AReadOverItIsDamage) {
  EXPECT_TRUE(absl::IsDataLoss(ReadAll(state_)));
  EXPECT_TRUE(absl::IsDataLoss(state_.damage()));
}

TEST_P(LostRangeTest, AReadOfOneEntryDoesNotTakeTheNextOneInstead) {
  EXPECT_TRUE(absl::IsDataLoss(state_.index().Read({1, 0}, GetParam().first, 40, 1).status()));
}

TEST_P(LostRangeTest, ASearchDoesNotPassOverIt) {
  const auto found = state_.index().FindByTime({1, 0}, {.next = 40, .min = 0}, StoreTimeOf(GetParam().first + 5));

  EXPECT_TRUE(absl::IsDataLoss(found.status()));
}

TEST_P(LostRangeTest, TheRetentionDoesNotTakeItsMessagesForRemovedOnes) {
  ShardState::TrimPlace at;
  const auto before = index::QueueIndex(kv_).Read({1, 0}, 0, GetParam().first, 100).value();

  const auto trimmed = state_.Trim({before.empty() ? 1 : before.back().position.value + 1}, at, 10, [](Queue&) {});

  EXPECT_TRUE(absl::IsDataLoss(trimmed.status()));
  EXPECT_EQ(state_.FindQueue({1, 0})->counters.min, 0);
}

TEST_F(LostRowsTest, AChangeOfTheTopicBeforeItsOldestMessageExcusesNothing) {
  Define(StoreTimeOf(-50));
  Lose(10, 20);

  EXPECT_TRUE(absl::IsDataLoss(ReadAll(state_)));
}

TEST_F(LostRowsTest, WhatCompactionHasRemovedIsNoDamageAlsoAfterItIsTurnedOff) {
  topic_.retention.latest_of_key = true;
  Define(StoreTimeOf(-50));
  Add(log::RecordType::kMessagesRemoved, EncodeMessagesRemoved({{1, 0}, {{.offset = 0}, {.offset = 17}}}));
  EndEntry();
  ShardState compacted(kv_), no_longer(kv_);
  ASSERT_TRUE(compacted.Load().ok());
  EXPECT_EQ(ReadAll(compacted), absl::OkStatus());

  topic_.retention.latest_of_key = false;
  Define(StoreTimeOf(50));
  ASSERT_TRUE(no_longer.Load().ok());

  EXPECT_EQ(ReadAll(state_), absl::OkStatus());
  EXPECT_EQ(ReadAll(no_longer), absl::OkStatus());
}

// What the leader remembers of one group would otherwise count for another.
TEST_F(IndexRowsTest, GroupsThatAreLoadedHaveNumbersOfTheirOwn) {
  for (const char* name : {"a", "b"}) Add(log::RecordType::kGroupCopy, EncodeGroupCopy({.name = name}));
  EndEntry();

  ShardState loaded(kv_);
  ASSERT_TRUE(loaded.Load().ok());

  EXPECT_EQ(loaded.FindGroup("a")->number, 1);
  EXPECT_EQ(loaded.FindGroup("b")->number, 2);
}

}  // namespace
}  // namespace fulmar::broker
