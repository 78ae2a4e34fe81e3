#include "services/broker/state/dedup/dedup_runs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <bit>
#include <map>
#include <memory>
#include <random>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/state/dedup/dedup_index.h"
#include "services/common/base/format_version.h"
#include "services/common/sim/test_seed.h"
#include "services/index/store/mem_kv.h"

namespace fulmar::broker {
namespace {

class DedupRunsTest : public testing::Test {
 protected:
  class CountingKv : public index::MemKv {
   public:
    std::optional<std::string> Get(std::string_view key) const override {
      ++reads;
      return MemKv::Get(key);
    }
    std::unique_ptr<Iterator> Scan(std::string_view begin, std::string_view end) const override {
      ++reads;
      return MemKv::Scan(begin, end);
    }
    mutable int64_t reads = 0;
  };

  void Start(size_t memory_bytes = SIZE_MAX) {
    dedup_ = std::make_unique<DedupIndex>(kv_, memory_bytes);
    dedup_->Load(end_);
  }
  DedupKey NewKey() { return std::bit_cast<DedupKey>(std::array<uint64_t, 2>{chance_(), chance_()}); }
  DedupEntry Add(uint32_t topic_id, const DedupKey& key) {
    const DedupEntry entry{.topic_id = topic_id,
                           .key = key,
                           .queue = static_cast<int32_t>(chance_() % 5) - 1,
                           .offset = static_cast<int64_t>(chance_() % 100'000),
                           .store_time_ms = now_ms_,
                           .position = end_};
    end_.value += 100;
    dedup_->Add(entry);
    return entry;
  }
  void EndEntry(uint32_t format_version = kFormatWithSafeDefaults) {
    index::KvBatch batch;
    dedup_->EndEntry(format_version, batch);
    kv_.Write(batch);
  }
  std::vector<DedupEntry> Store(uint32_t topic_id, size_t keys, uint32_t format_version = kFormatWithSafeDefaults) {
    std::vector<DedupEntry> entries;
    while (entries.size() < keys) entries.push_back(Add(topic_id, NewKey()));
    EndEntry(format_version);
    return entries;
  }
  void Expire(DedupIndex::Test is_over) {
    constexpr size_t kSlice = 5;
    do {
      index::KvBatch batch;
      dedup_->ExpireRuns(kSlice, is_over, batch);
      kv_.Write(batch);
    } while (!dedup_->runs().has_seen_all_topics());
    do {
      index::KvBatch batch;
      dedup_->ExpireSingles(kSlice, end_, is_over, batch);
      kv_.Write(batch);
    } while (!dedup_->has_seen_all_singles());
  }
  // Does what retention does before the log below its present end goes.
  void Carry(DedupIndex::Test wanted) {
    for (DedupIndex::Walk walk(std::exchange(begin_, end_), end_); !walk.is_done();) {
      index::KvBatch batch;
      for (DedupEntry entry : dedup_->Next(walk, DedupRuns::kMostInRun, wanted)) {
        entry.position = end_;
        dedup_->PutCarried(entry, batch);
      }
      end_.value += 100;
      kv_.Write(batch);
    }
  }
  static bool Always(const DedupEntry& /*entry*/) { return true; }

  const uint64_t seed_ = sim::TestSeed();
  const testing::ScopedTrace trace_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", seed_)};
  std::mt19937_64 chance_{seed_};
  CountingKv kv_;
  LogPosition begin_, end_{1};
  int64_t now_ms_ = 1'700'000'000'000;
  std::unique_ptr<DedupIndex> dedup_;
};

TEST_F(DedupRunsTest, NewKeysCostAlmostNoRowsAndNoReadsHoweverFullTheWindowIs) {
  constexpr size_t kKeys = 1'280'000;
  Start();
  for (size_t stored = 0; stored < kKeys; stored += 128) Store(1, 128);
  kv_.reads = 0;

  for (int i = 0; i < 100'000; ++i) ASSERT_FALSE(dedup_->Find(1, NewKey()));

  EXPECT_LT(kv_.reads, 100);
  EXPECT_EQ(kv_.Contents().size(), kKeys / DedupRuns::kMostInRun);
  EXPECT_LT(dedup_->runs().memory_bytes(), 10 * kKeys);
}

TEST_F(DedupRunsTest, ARepeatedBatchIsReadOnceForEachRun) {
  Start();
  const std::vector<DedupEntry> stored = Store(1, 640);
  kv_.reads = 0;

  for (const DedupEntry& entry : stored) ASSERT_EQ(dedup_->Find(1, entry.key), entry);

  EXPECT_LE(kv_.reads, 20);
}

TEST_F(DedupRunsTest, BeforeFormatVersionFiveOnlyRowsOfTheLastReleaseAreWritten) {
  Start();

  Store(1, 10, kFormatWithSafeDefaults - 1);

  EXPECT_THAT(kv_.Contents(), testing::SizeIs(20));
  EXPECT_THAT(kv_.Contents(),
              testing::Each(testing::Key(testing::AnyOf(testing::StartsWith("dk"), testing::StartsWith("dp")))));
}

TEST_F(DedupRunsTest, KeysBeyondTheMemoryAreFoundTooAndTheMemoryComesBack) {
  constexpr size_t kMemory = 20'000;
  Start(kMemory);

  for (const DedupEntry& entry : Store(1, 10'000)) ASSERT_EQ(dedup_->Find(1, entry.key), entry);
  EXPECT_LE(dedup_->runs().memory_bytes(), kMemory);
  EXPECT_TRUE(dedup_->has_singles());
  Expire(Always);

  EXPECT_EQ(dedup_->runs().memory_bytes(), 0U);
  EXPECT_FALSE(dedup_->has_singles());
  EXPECT_THAT(kv_.Contents(), testing::IsEmpty());
}

TEST_F(DedupRunsTest, KeysFromAClockThatWasAheadKeepNoLaterOnes) {
  Start();
  const int64_t true_ms = std::exchange(now_ms_, 2 * now_ms_);
  const DedupEntry ahead = Store(1, 1).front();
  now_ms_ = true_ms;
  const DedupEntry later = Store(1, 1).front();

  Expire([&](const DedupEntry& entry) { return entry.store_time_ms <= true_ms; });

  EXPECT_EQ(dedup_->Find(1, ahead.key), ahead);
  EXPECT_FALSE(dedup_->Find(1, later.key));
}

TEST_F(DedupRunsTest, ARunThatCannotBeDecodedIsDamage) {
  Start();
  Store(1, 3);
  const auto [key, value] = *kv_.Contents().begin();
  index::KvBatch batch;
  batch.Put(key, value.substr(0, value.size() - 1));
  kv_.Write(batch);

  Start();

  EXPECT_FALSE(kv_.damage().ok());
}

// Method: topics with different windows get new and old keys, in both formats and with changing memory, while entries
// are expired and carried. A map says what must be found.
TEST_F(DedupRunsTest, EveryKeyInItsWindowIsFoundWithItsLastMessage) {
  const auto is_over = [this](const DedupEntry& entry) {
    return now_ms_ - entry.store_time_ms >= 100 * entry.topic_id;
  };
  std::vector<DedupKey> keys(1500);
  for (DedupKey& key : keys) key = NewKey();
  for (size_t i = 0; i < 40; ++i) std::ranges::fill_n(keys[i].begin(), 8, 0xff);  // These look alike in a table.
  std::map<std::pair<uint32_t, DedupKey>, DedupEntry> model;
  Start();

  for (int step = 0; step < 1500; ++step, ++now_ms_) {
    std::map<std::pair<uint32_t, DedupKey>, DedupEntry> added;
    for (uint64_t left = chance_() % 4 == 0 ? chance_() % 300 : 1; left > 0; --left) {
      const std::pair name(static_cast<uint32_t>(1 + chance_() % 3), keys[chance_() % keys.size()]);
      std::optional<DedupEntry> found = dedup_->Find(name.first, name.second);
      if (const auto known = model.find(name); known != model.end() && !is_over(known->second)) {
        ASSERT_TRUE(found) << step;
        ASSERT_TRUE(found->position >= begin_) << "it was not carried, at step " << step;
        found->position = known->second.position;
        ASSERT_EQ(found, known->second) << step;
        continue;
      }
      ASSERT_TRUE(!found || is_over(*found)) << step;
      if (!added.contains(name)) added[name] = Add(name.first, name.second);
    }
    EndEntry(step < 100 ? kFormatWithSafeDefaults - 1 : kFormatWithSafeDefaults);
    for (const auto& [name, entry] : added) model[name] = entry;
    if (chance_() % 20 == 0) Expire(is_over);
    if (chance_() % 200 == 0) Carry([&](const DedupEntry& entry) { return !is_over(entry); });
    if (chance_() % 100 == 0) Start(chance_() % 2 == 0 ? SIZE_MAX : chance_() % 30'000);
  }

  Expire(Always);
  EXPECT_THAT(kv_.Contents(), testing::IsEmpty());
}

}  // namespace
}  // namespace fulmar::broker
