// An index whose process gets no file descriptors for a while. The limit is the real one of this program.
#include "services/common/base/shortage.h"

#include <sys/resource.h>

#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/index/rocks/manual_executor.h"
#include "services/index/rocks/rocks_kv.h"
#include "services/index/rocks/temp_dir.h"

namespace fulmar::index {
namespace {

class WithoutDescriptors {
 public:
  WithoutDescriptors() {
    getrlimit(RLIMIT_NOFILE, &before_);
    const rlimit none = {.rlim_cur = 0, .rlim_max = before_.rlim_max};
    setrlimit(RLIMIT_NOFILE, &none);
  }
  ~WithoutDescriptors() { setrlimit(RLIMIT_NOFILE, &before_); }
  WithoutDescriptors(const WithoutDescriptors&) = delete;
  WithoutDescriptors& operator=(const WithoutDescriptors&) = delete;

 private:
  rlimit before_ = {};
};

class IndexShortageTest : public ::testing::Test {
 protected:
  void Open() {
    kv_.reset();
    auto opened = RocksKv::Open(options_, background_);
    ASSERT_TRUE(opened.ok()) << opened.status();
    kv_ = *std::move(opened);
  }
  void Put(const std::string& key) {
    KvBatch batch;
    batch.Put(key, "value");
    kv_->Write(batch);
  }
  void AwaitHealth(bool healthy) {
    while (kv_->GetStats().healthy != healthy) std::this_thread::yield();
  }

  TempDir dir_;
  ManualExecutor background_;
  // With so few files, RocksDB opens most tables only when they are read.
  const RocksKvOptions options_ = {
      .dir = dir_.path() + "/index", .max_open_files = 20, .retry_interval = absl::Milliseconds(1)};
  std::unique_ptr<RocksKv> kv_;
};

TEST_F(IndexShortageTest, AFlushWaitsAndNamesTheCause) {
  Open();
  Put("key");
  {
    const WithoutDescriptors shortage;
    EXPECT_TRUE(IsShortage(kv_->Flush()));
    EXPECT_TRUE(kv_->GetStats().is_short);
    EXPECT_THAT(kv_->GetStats().problem, ::testing::HasSubstr("file descriptors"));
  }

  AwaitHealth(true);
  ASSERT_TRUE(kv_->Flush().ok());
  Open();
  EXPECT_EQ(kv_->Get("key"), "value");
}

TEST_F(IndexShortageTest, AReaderWaitsForATableThatIsNotOpenAndFindsNoDamage) {
  constexpr int kTables = 7;  // One more would be merged with them.
  Open();
  for (int i = 0; i < kTables; ++i) {
    Put(absl::StrCat("key", i));
    ASSERT_TRUE(kv_->Flush().ok());
  }
  Open();
  int found = 0;
  std::thread reader;
  {
    const WithoutDescriptors shortage;
    reader = std::thread([&] {
      for (int i = 0; i < kTables; ++i) found += static_cast<int>(kv_->Get(absl::StrCat("key", i)) == "value");
    });
    AwaitHealth(false);
    EXPECT_TRUE(kv_->GetStats().is_short);
  }
  reader.join();

  EXPECT_EQ(found, kTables);
  EXPECT_TRUE(kv_->GetStats().healthy);
  EXPECT_FALSE(kv_->GetStats().damaged);
}

TEST_F(IndexShortageTest, OpeningFailsWithTheShortageAndNotWithDamage) {
  Open();
  kv_.reset();
  const WithoutDescriptors shortage;

  const absl::Status opened = RocksKv::Open(options_, background_).status();

  EXPECT_TRUE(IsShortage(opened)) << opened;
}

}  // namespace
}  // namespace fulmar::index
