// Goal: the index finds the messages, numbers and rows of channels, whether they are pending, written or carried, and
// needs few rows for that. Method: a random log is applied, trimmed and loaded again, and compared with maps.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/state/channels/channel_rows_testing.h"
#include "services/broker/state/channels/given_numbers.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/shard_state.h"
#include "services/common/encoding/wire_writer.h"
#include "services/common/sim/test_seed.h"
#include "services/index/store/mem_kv.h"
#include "services/log/format/frame.h"

namespace fulmar::broker {
namespace {

constexpr index::QueueId kQueueOfChannels{1, 0};

class CountingKv : public index::MemKv {
 public:
  void Write(const index::KvBatch& batch) override {
    for (const index::KvBatch::Op& op : batch.ops()) of_channels += op.key[0] == 'z' || op.key[0] == 'o' ? 1 : 0;
    MemKv::Write(batch);
  }
  int64_t of_channels = 0;
};

class LogOfChannels {
 public:
  LogOfChannels() {
    Restart();
    EXPECT_TRUE(follower->Load().ok());
  }

  void Restart() {
    state = std::make_unique<ShardState>(kv);
    EXPECT_TRUE(state->Load().ok());
  }
  static std::string RecordOf(const std::string& channel, int64_t offset, int64_t number) {
    std::string system;
    ::fulmar::wire::Writer(system).Bytes(kChannelField, channel);
    std::string record = EncodeMessageRecord({.type = kLiteMessage,
                                              .topic_id = kQueueOfChannels.topic_id,
                                              .offset = offset,
                                              .message_id = "id",
                                              .system = system,
                                              .group_hash = MessageGroupHash(channel)});
    if (number != kNoNumber) AddNumber(record, number);
    return record;
  }
  static std::string KeyOfPosition(const std::string& channel) {
    return EncodeChannelKey({ChannelKey::Kind::kPosition, kQueueOfChannels.topic_id, 7, 0, channel});
  }
  LogPosition Add(log::RecordType type, std::string body) {
    records_.push_back({type, end, common::SharedBytes(std::move(body))});
    end.value += static_cast<int64_t>(log::kRecordHeaderBytes + records_.back().body.size());
    return records_.back().position;
  }
  void Finalise() { Add(log::RecordType::kShardFormat, index::EncodeFormatRecord(kFormatWithChannelRuns)); }
  void EndEntry() {
    const log::AppliedEntry entry{.index = {++entries_}, .end = end, .records = records_};
    for (ShardState* replica : {state.get(), follower.get()}) {
      Changes changes;
      replica->Apply(entry, changes);
      ASSERT_TRUE(replica->damage().ok()) << replica->damage();
    }
    records_.clear();
  }

  CountingKv kv;
  index::MemKv kv_of_follower;
  std::unique_ptr<ShardState> state;
  // It only applies and trims, so its rows stay pending for longer.
  const std::unique_ptr<ShardState> follower = std::make_unique<ShardState>(kv_of_follower);
  LogPosition end{64};

 private:
  std::vector<log::AppliedRecord> records_;
  int64_t entries_ = 0;
};

class ChannelRowsModel : LogOfChannels {
 public:
  explicit ChannelRowsModel(uint64_t seed) : random_(seed) {}

  void Step() {
    if (!is_finalised_ && Below(30) == 0) {
      is_finalised_ = true;
      Finalise();
    }
    for (int64_t records = 1 + Below(Below(20) == 0 ? 900 : 6); records > 0; --records) AddRecord();
    EndEntry();
    ends_.push_back(end);
    if (Below(15) == 0) Restart();
    if (Below(20) == 0) Trim();
    if (Below(30) == 0) ListAll();
    for (int i = 0; i < 3; ++i) Search(*state, AnyChannel());
    Search(*follower, AnyChannel());
  }

 private:
  struct Stored {
    std::string channel;
    int64_t number;
    LogPosition position, record;
  };

  int64_t Below(int64_t limit) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(limit)); }
  std::string AnyChannel() { return absl::StrCat("c", Below(1 + Below(1 + Below(40)))); }
  static ChannelId IdOf(const std::string& channel) { return {kQueueOfChannels, MessageGroupHash(channel)}; }
  // Those with an odd name stand for the channels of older topics.
  bool IsNumbered(const std::string& channel) const { return is_finalised_ && channel.back() % 2 == 0; }

  void AddRecord() {
    const std::string channel = AnyChannel();
    const int64_t dice = Below(20);
    if (dice == 0 && !messages_.empty()) {
      auto& [offset, stored] = *std::next(messages_.begin(), Below(std::ssize(messages_)));
      const std::string message = RecordOf(stored.channel, offset, stored.number);
      stored.record = Add(log::RecordType::kCarriedMessage,
                          EncodeCarriedMessage({.position = stored.position, .message = message}));
    } else if (dice < 4) {
      const std::string value = dice == 1 ? "" : absl::StrCat(end.value);
      rows_[KeyOfPosition(channel)] = {value, end};
      Add(log::RecordType::kChannelRows, EncodeChannelRows({{KeyOfPosition(channel), value}}));
    } else {
      const int64_t number = IsNumbered(channel) ? next_numbers_[channel]++ : kNoNumber;
      messages_[next_] = {channel, number, end, end};
      Add(log::RecordType::kMessage, RecordOf(channel, next_++, number));
    }
  }

  // As the retention does it, with messages between the reading of the counters and their record.
  void Trim() {
    ends_.erase(ends_.begin(), ends_.begin() + Below(std::ssize(ends_)));
    const LogPosition begin = ends_.front();
    state->WritePendingChannels();
    std::vector<ChannelRow> counters;
    const auto is_counter = [](std::string_view key) { return key.starts_with("zn"); };
    const auto carry = [&](std::string_view key) {
      counters.push_back({std::string(key), state->channels().ValueOf(key).value()});
    };
    for (std::string from; !state->channels().NextBelow(begin, from, is_counter, carry).value();) continue;
    for (int i = 0; i < 20; ++i) AddRecord();
    EndEntry();
    if (Below(2) == 0) state->WritePendingChannels();
    Add(log::RecordType::kChannelRows, EncodeChannelRows(counters));
    EndEntry();

    for (ShardState* replica : {state.get(), follower.get()}) {
      ShardState::TrimPlace at;
      while (!replica->Trim(begin, at, 4, [](Queue&) {}).value()) continue;
    }
    std::erase_if(messages_, [begin](const auto& message) { return message.second.record < begin; });
    std::erase_if(rows_, [begin](const auto& row) { return row.second.second < begin; });
    for (const auto row = kv.Scan("zm", "zq"); row->Valid(); row->Next())
      ASSERT_GE(index::DecodeStored(row->value())->position, begin) << "a row has outlasted its segment";
    ASSERT_THAT(ComparableWithChannels(kv), testing::ContainerEq(ComparableWithChannels(kv_of_follower)));
  }

  void ListAll() {
    state->WritePendingChannels();
    std::set<std::string> listed;
    for (ChannelId at{kQueueOfChannels, 0}; const auto next = state->channels().ChannelAfter(at).value();) {
      ASSERT_TRUE(listed.insert(next->name).second);
      at.hash = next->hash;
    }
    for (const auto& [offset, stored] : messages_) ASSERT_TRUE(listed.contains(stored.channel));
  }

  void Search(const ShardState& replica, const std::string& channel) {
    const int64_t from = Below(next_ + 1), to = Below(2) == 0 ? next_ : from + Below(next_ - from + 1);
    const auto most = static_cast<size_t>(1 + Below(400));
    std::vector<std::pair<int64_t, int64_t>> expected, found;
    for (auto it = messages_.lower_bound(from); it != messages_.lower_bound(to) && expected.size() < most; ++it) {
      if (it->second.channel == channel) expected.emplace_back(it->first, it->second.number);
    }
    const auto take = [&](const ChannelRows::Found& message) {
      EXPECT_EQ(message.name, channel);
      if (messages_.contains(message.offset)) found.emplace_back(message.offset, message.number);
      return found.size() < most;
    };

    ASSERT_TRUE(replica.channels().ForEachMessage(IdOf(channel), from, to, take).ok());

    ASSERT_EQ(found, expected) << channel << " in [" << from << ", " << to << ")";
    ASSERT_EQ(replica.channels().NextNumber(IdOf(channel), channel).value(), next_numbers_[channel]) << channel;
    ASSERT_EQ(replica.channels().ValueOf(KeyOfPosition(channel)).value(), rows_[KeyOfPosition(channel)].first);
    ASSERT_TRUE(is_finalised_ || !kv.Scan("zj", "zo")->Valid()) << "version 0.3.0 could not read this index";
  }

  std::mt19937_64 random_;
  std::map<int64_t, Stored> messages_;
  std::map<std::string, int64_t> next_numbers_;
  std::map<std::string, std::pair<std::string, LogPosition>> rows_;
  std::vector<LogPosition> ends_;  // Of the entries that are left.
  int64_t next_ = 0;
  bool is_finalised_ = false;
};

TEST(ChannelRowsModelTest, MessagesNumbersAndRowsOutlastRestartsCopiesAndTrims) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  for (uint64_t life = 0; life < 6; ++life) {
    ChannelRowsModel model(sim::TestSeed() * 6 + life);
    for (int step = 0; step < 300 && !HasFailure(); ++step) model.Step();
  }
}

TEST(ChannelRowsTest, AThousandBusyChannelsNeedLessThanOneWriteForEightMessages) {
  constexpr int64_t kMessages = 128'000, kChannels = 1000;
  LogOfChannels shard;
  shard.Finalise();

  for (int64_t offset = 0; offset < kMessages;) {
    std::vector<ChannelRow> positions;
    for (; positions.size() < 32; ++offset) {
      const std::string channel = absl::StrCat("c", offset % kChannels);
      shard.Add(log::RecordType::kMessage, LogOfChannels::RecordOf(channel, offset, offset / kChannels));
      positions.push_back({LogOfChannels::KeyOfPosition(channel), "moved"});
    }
    shard.Add(log::RecordType::kChannelRows, EncodeChannelRows(positions));
    shard.EndEntry();
  }

  EXPECT_LT(shard.kv.of_channels, kMessages / 8);
}

TEST(ChannelRowsTest, ARemovedTopicLeavesNoPositionsForATopicWithTheSameId) {
  index::MemKv kv;
  ChannelRows rows(kv);
  const auto key_of = [](uint32_t topic, const char* name) {
    return EncodeChannelKey({ChannelKey::Kind::kPosition, topic, 7, 0, name});
  };
  index::KvBatch written, removal;
  ASSERT_TRUE(rows.Apply(EncodeChannelRows({{key_of(1, "written"), "9"}, {key_of(2, "other"), "9"}}), {64}).ok());
  rows.WritePending(written);
  kv.Write(written);
  ASSERT_TRUE(rows.Apply(EncodeChannelRows({{key_of(1, "pending"), "9"}}), {128}).ok());

  rows.RemoveTopic(1, removal);
  rows.EndEntry({192}, kFormatWithChannelRuns, removal);
  kv.Write(removal);

  EXPECT_EQ(rows.ValueOf(key_of(1, "written")).value(), "");
  EXPECT_EQ(rows.ValueOf(key_of(1, "pending")).value(), "");
  EXPECT_EQ(rows.ValueOf(key_of(2, "other")).value(), "9");
}

TEST(GivenNumbersTest, ARefusedNumberIsGivenAgainAndAnAppliedOneComesFromTheIndex) {
  GivenNumbers given;
  const auto stored = [] { return 5; };

  EXPECT_EQ(given.Give(1, 100, stored), 5);
  EXPECT_EQ(given.Give(2, 101, stored), 5);
  EXPECT_EQ(given.Give(1, 102, stored), 6);
  given.TakeBack(101);
  EXPECT_EQ(given.Give(1, 101, stored), 6);
  given.ForgetBelow(101);
  EXPECT_EQ(given.Give(1, 102, stored), 7);
  given.ForgetBelow(103);

  EXPECT_TRUE(given.empty());
}

}  // namespace
}  // namespace fulmar::broker
