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
  state_.RaiseIndexFormat(index::kIndexFormatWithRuns);

  ApplyMessages();

  EXPECT_LT(kv_.rows, kMessages / 25);
  EXPECT_LT(kv_.bytes, kMessages * 28) << "24 bytes for the look-up, which is written twice";
}

TEST_F(IndexRowsTest, FifteenMessagesWithMessageGroupsCostLessThanOneRowAlsoToRemove) {
  state_.RaiseIndexFormat(index::kIndexFormatWithBlocks);
  const size_t messages = 4 * index::GroupIndex::kBlockOffsets;
  for (size_t i = 0; i < messages; ++i) {
    Add(log::RecordType::kMessage, Message(static_cast<int32_t>(i % 4), static_cast<int64_t>(i / 4), 1 + i % 1000));
    if (records_.size() == 512) EndEntry();
  }
  EXPECT_LT(std::exchange(kv_.rows, 0), messages / 15);

  TrimTo(end_);

  EXPECT_LT(kv_.rows, messages / 15);
}

TEST_F(IndexRowsTest, TheFirstFormatKeepsARowForEachMessage) {
  ApplyMessages();

  size_t rows = 0;
  for (const auto& [key, value] : kv_.Contents()) rows += index::DecodeQueueEntry(key, value).ok() ? 1 : 0;
  EXPECT_EQ(rows, kMessages);
}

TEST_F(IndexRowsTest, OneEntryRemovesAndCarriesMessagesOfOneRun) {
  state_.RaiseIndexFormat(index::kIndexFormatWithRuns);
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
  state_.RaiseIndexFormat(index::kIndexFormatWithRuns);
  for (int64_t offset = 0; offset < 5000; ++offset) {
    Add(log::RecordType::kMessage, Message(0, offset, /*group=*/7));
    if (records_.size() == 100) EndEntry();
  }

  TrimTo(end_);

  EXPECT_TRUE(Offsets().empty());
  EXPECT_TRUE(state_.index().QueuesWithGroups().empty());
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
