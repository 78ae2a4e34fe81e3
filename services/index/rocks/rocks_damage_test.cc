// Damaged tables of a real RocksDB.
#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "rocksdb/version.h"
#include "services/index/rocks/manual_executor.h"
#include "services/index/rocks/rocks_kv.h"
#include "services/index/rocks/temp_dir.h"

namespace fulmar::index {
namespace {

namespace fs = std::filesystem;

constexpr int kTables = 3, kRowsOfTable = 300;

// Imports put three tables side by side into the last level. Each has a few blocks.
class RocksDamageTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const std::unique_ptr<RocksKv> kv = *RocksKv::Open({.dir = good_}, background_);
    for (int table = 0; table < kTables; ++table) {
      const std::unique_ptr<KvStore::Import> import = kv->BeginImport();
      for (int row = 0; row < kRowsOfTable; ++row)
        ASSERT_TRUE(import->Add(absl::StrCat("k", table, 1000 + row), std::string(150, 'v')).ok());
      ASSERT_TRUE(import->Finish().ok());
    }
    for (const auto& entry : fs::directory_iterator(good_)) {
      if (entry.path().extension() == ".sst") tables_.push_back(entry.path().filename());
    }
    std::ranges::sort(tables_);
    ASSERT_EQ(std::ssize(tables_), kTables);
  }
  // It flips the lowest bit, which turns a digit into another.
  void CopyWithFlip(const std::string& file, uint64_t byte) {
    fs::remove_all(bad_);
    fs::copy(good_, bad_);
    FlipBit(absl::StrCat(bad_, "/", file), 8 * byte);
  }
  static int Count(KvStore::Iterator& rows) {
    int count = 0;
    for (; rows.Valid(); rows.Next()) ++count;
    return count;
  }

  TempDir dir_;
  const std::string good_ = dir_.path() + "/good", bad_ = dir_.path() + "/bad";
  ManualExecutor background_;
  std::vector<std::string> tables_;
};

TEST_F(RocksDamageTest, AScanThatCannotEnterTheNextTableFails) {
  CopyWithFlip(tables_[1], 100);
  const std::unique_ptr<RocksKv> kv = *RocksKv::Open({.dir = bad_}, background_);
  ASSERT_TRUE(kv->damage().ok());

  const auto rows = kv->Scan("k", "l");

  EXPECT_EQ(Count(*rows), kRowsOfTable);
  EXPECT_TRUE(absl::IsDataLoss(rows->status())) << rows->status();
  EXPECT_FALSE(kv->damage().ok());
  if (ROCKSDB_MAJOR == 7) {
    EXPECT_EQ(rows->status().message(), "index: scan: a block of a table cannot be read") << "RocksDB says nothing";
  }
}

// Method: bytes all over the data of the middle table, and many of its index, properties and footer.
TEST_F(RocksDamageTest, NoScanEndsEarlyWithoutAnError) {
  const uint64_t size = fs::file_size(absl::StrCat(good_, "/", tables_[1]));
  for (uint64_t byte = 0; byte < size; byte += byte + 1500 < size ? 1499 : 37) {
    CopyWithFlip(tables_[1], byte);
    const auto kv = RocksKv::Open({.dir = bad_}, background_);
    if (!kv.ok()) {
      EXPECT_TRUE(absl::IsDataLoss(kv.status())) << byte << ": " << kv.status();
      continue;
    }

    const auto rows = (*kv)->Scan("k", "l");

    const bool is_whole = Count(*rows) == kTables * kRowsOfTable;
    EXPECT_EQ(rows->status().ok(), is_whole) << byte;
    EXPECT_EQ((*kv)->damage().ok(), is_whole) << byte;
  }
}

// Only that error makes a server build the index again.
TEST_F(RocksDamageTest, WhateverKeepsItFromOpeningIsDataLoss) {
  const auto expect_data_loss = [this](const std::string& what) {
    const absl::Status opened = RocksKv::Open({.dir = bad_}, background_).status();
    EXPECT_TRUE(opened.ok() || absl::IsDataLoss(opened)) << what << ": " << opened;
    EXPECT_EQ(RocksKv::Remove(bad_), absl::OkStatus()) << what;
    EXPECT_EQ(RocksKv::Open({.dir = bad_}, background_).status(), absl::OkStatus()) << what;
  };
  for (const auto& entry : fs::directory_iterator(good_)) {
    const std::string name = entry.path().filename();
    for (uint64_t byte = 0; byte < entry.file_size(); byte += name == "CURRENT" ? 2 : entry.file_size() / 3 + 1) {
      CopyWithFlip(name, byte);
      expect_data_loss(absl::StrCat(name, " at ", byte));
    }
    fs::remove_all(bad_);
    fs::copy(good_, bad_);
    fs::remove(absl::StrCat(bad_, "/", name));
    expect_data_loss(absl::StrCat("without ", name));
  }
}

TEST_F(RocksDamageTest, ACacheThatHoldsNothingIsNoDamage) {
  const std::unique_ptr<RocksKv> kv = *RocksKv::Open({.dir = good_, .block_cache_bytes = 1}, background_);

  EXPECT_EQ(Count(*kv->Scan("k", "l")), kTables * kRowsOfTable);

  EXPECT_EQ(kv->damage(), absl::OkStatus());
}

TEST_F(RocksDamageTest, TheScrubFindsWhatNobodyReads) {
  const std::unique_ptr<RocksKv> kv = *RocksKv::Open({.dir = good_, .scrub_interval = absl::Hours(1)}, background_);
  const auto scrub = [this] {
    for (int step = 0; step < kTables; ++step) background_.Run(/*timers=*/true);
  };
  scrub();
  ASSERT_EQ(kv->damage(), absl::OkStatus());
  FlipBit(absl::StrCat(good_, "/", tables_[0]), 8 * 20'000);

  scrub();

  EXPECT_NE(kv->damage().message().find(tables_[0]), std::string::npos) << kv->damage();
}

TEST_F(RocksDamageTest, NothingBecomesDurableAfterDamage) {
  CopyWithFlip(tables_[0], 100);
  const std::unique_ptr<RocksKv> kv = *RocksKv::Open({.dir = bad_}, background_);
  ASSERT_EQ(kv->Get("k01000"), std::nullopt);
  KvBatch batch;
  batch.Put("z", "rests on that answer");

  kv->Write(batch);

  EXPECT_EQ(kv->Get("z"), "rests on that answer");
  EXPECT_FALSE(kv->Flush().ok());
  EXPECT_EQ(kv->GetDurable("z"), std::nullopt);
}

}  // namespace
}  // namespace fulmar::index
