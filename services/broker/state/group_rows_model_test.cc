// Goal: an index finds exactly the messages of each message group and fair key, also if it begins with the rows of
// index format 1.
// Method: a random log of messages, removals and copies is applied to such an index. It is trimmed and loaded again,
// and compared with a map.
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/shard_state.h"
#include "services/common/base/status.h"
#include "services/common/sim/test_seed.h"
#include "services/index/rows/group_index_testing.h"
#include "services/index/store/mem_kv.h"
#include "services/log/format/frame.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kModelGroups = 12;

class GroupRowsModel {
 public:
  GroupRowsModel(uint64_t seed, int64_t old_messages) : random_(seed) {
    index::KvBatch batch;
    for (int64_t offset = 0; offset < old_messages; ++offset) {
      AddMessage();
      const Stored& stored = messages_[offset];
      index::QueueIndex::Append(batch, {1, 0}, {.offset = offset, .position = stored.position, .group = stored.group});
      index::QueueIndex::PutCounters(batch, {1, 0}, {.next = next_, .min = 0}, stored.position);
      if (Below(20) == 0) ends_.push_back(end_);
    }
    records_.clear();
    kv_.Write(batch);
    Restart();
  }

  void Step() {
    if (Below(15) == 0) Restart();
    const bool edits = ++steps_ % 100 >= 50;
    AddMessage();
    for (int64_t records = Below(Below(10) == 0 ? 200 : 6); records > 0; --records)
      edits&& Below(4) == 0 ? Edit() : AddMessage();
    EndEntry();
    if (Below(10) == 0) Trim();
    for (int i = 0; i < 4; ++i) Search();
  }

 private:
  struct Stored {
    uint64_t group;
    LogPosition position, record;
    uint64_t key;
  };

  int64_t Below(int64_t limit) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(limit)); }
  void Restart() {
    state_ = std::make_unique<ShardState>(kv_, index::kTestBlockOffsets);
    EXPECT_TRUE(state_->Load().ok());
  }
  static std::string RecordOf(int64_t offset, uint64_t group, uint64_t key) {
    MessageView message;
    message.topic_id = 1;
    message.offset = offset;
    message.message_id = "id";
    message.group_hash = group;
    std::string record = EncodeMessageRecord(message);
    if (key == 0) return record;
    record.resize(record.size() + kKeyHashBytes);
    AddKeyHash(record.data(), record.size() - kKeyHashBytes, key);
    return record;
  }
  void Add(log::RecordType type, std::string body) {
    records_.push_back({type, end_, common::SharedBytes(std::move(body))});
    end_.value += static_cast<int64_t>(log::kRecordHeaderBytes + records_.back().body.size());
  }
  void AddMessage() {
    const auto group = static_cast<uint64_t>(Below(1 + Below(kModelGroups)));
    const bool has_fair_key = steps_ % 70 >= 30;  // The topic's setting comes and goes.
    const auto key = static_cast<uint64_t>(has_fair_key ? kModelGroups + 1 + Below(1 + Below(kModelGroups)) : 0);
    messages_[next_] = {group, end_, end_, key};
    Add(log::RecordType::kMessage, RecordOf(next_++, group, key));
  }
  void Edit() {
    const auto message = std::next(messages_.begin(), Below(std::ssize(messages_)));
    auto& [offset, stored] = *message;
    if (Below(2) == 0 || messages_.size() == 1) {
      stored.record = end_;
      return Add(
          log::RecordType::kCarriedMessage,
          EncodeCarriedMessage({.position = stored.position, .message = RecordOf(offset, stored.group, stored.key)}));
    }
    Add(log::RecordType::kMessagesRemoved,
        EncodeMessagesRemoved({{1, 0}, {{.offset = offset, .group = stored.group, .key = stored.key}}}));
    messages_.erase(message);
  }
  void EndEntry() {
    Changes changes;
    state_->Apply({.index = {steps_}, .end = end_, .records = records_}, changes);
    ASSERT_TRUE(state_->damage().ok()) << state_->damage();
    queue_ = changes.grown.at(0);
    records_.clear();
    ends_.push_back(end_);
  }
  void Trim() {
    ends_.erase(ends_.begin(), ends_.begin() + Below(std::ssize(ends_)));
    const LogPosition begin = ends_.front();
    ShardState::TrimPlace at;
    for (bool done = false; !done;) done = state_->Trim(begin, at, 4, [](Queue&) {}).value();
    std::erase_if(messages_, [begin](const auto& message) { return message.second.record < begin; });
  }
  void Search() {
    const int64_t min = queue_->counters.min;
    const int64_t from = min + Below(next_ - min + 1), to = Below(2) == 0 ? next_ : from + Below(next_ - from + 1);
    const bool by_key = Below(2) == 0;
    const auto group = static_cast<uint64_t>(by_key ? Below(2 * kModelGroups) : 1 + Below(kModelGroups));
    const auto most = static_cast<size_t>(1 + Below(50));
    std::vector<int64_t> expected, found;
    for (auto it = messages_.lower_bound(from); it != messages_.lower_bound(to) && expected.size() < most; ++it) {
      const Stored& stored = it->second;
      if ((by_key && stored.key != 0 ? stored.key : stored.group) == group) expected.push_back(it->first);
    }

    const auto take = [&](int64_t offset) {
      found.push_back(offset);
      return found.size() < most;
    };
    by_key ? state_->ForEachOfKey(*queue_, group, from, to, take)
           : state_->ForEachOfGroup(*queue_, group, from, to, take);

    ASSERT_EQ(found, expected) << "group " << group << " in [" << from << ", " << to << ") at step " << steps_;
  }

  std::mt19937_64 random_;
  index::MemKv kv_;
  std::unique_ptr<ShardState> state_;
  Queue* queue_ = nullptr;
  std::map<int64_t, Stored> messages_;
  std::vector<log::AppliedRecord> records_;
  std::vector<LogPosition> ends_;  // of the entries that are left
  LogPosition end_{64};
  int64_t next_ = 0, steps_ = 0;
};

TEST(GroupRowsModelTest, TheIndexFindsTheMessagesOfAGroupInOldAndNewRows) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  for (uint64_t life = 0; life < 4; ++life) {
    GroupRowsModel model(sim::TestSeed() * 4 + life, /*old_messages=*/life == 0 ? 0 : 1000);
    for (int step = 0; step < 400 && !HasFailure(); ++step) model.Step();
  }
}

}  // namespace
}  // namespace fulmar::broker
