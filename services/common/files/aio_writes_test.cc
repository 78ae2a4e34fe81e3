#include "services/common/files/aio_writes.h"

#include <malloc.h>
#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "services/common/files/posix_files.h"
#include "services/common/system/system_random.h"
#include <gtest/gtest.h>

namespace fulmar::common {
namespace {

struct Free {
  void operator()(char* memory) const { std::free(memory); }
};

class AioWritesTest : public ::testing::Test {
 protected:
  AioWritesTest() {
    // Not the system's folder for temporary files, which may be in memory.
    dir_ = absl::StrCat("aio-writes-", SystemRandom().Next());
    EXPECT_TRUE(files_.MakeDirs(dir_).ok());
    loop_.Start();
  }
  ~AioWritesTest() override {
    loop_.Stop();
    std::filesystem::remove_all(dir_);
  }

  std::unique_ptr<File> Make(uint64_t size) {
    std::unique_ptr<File> file = *files_.Open(dir_ + "/file", OpenMode::kCreate);
    EXPECT_TRUE(file->ZeroFill(0, size).ok());
    return file;
  }
  char* Blocks(size_t count, char fill) {
    auto* const blocks = static_cast<char*>(memalign(kBlockBytes, count * kBlockBytes));
    std::fill(blocks, blocks + count * kBlockBytes, fill);
    blocks_.emplace_back(blocks);
    return blocks;
  }
  static absl::Status Write(AsyncFile& file, uint64_t offset, std::string_view blocks) {
    absl::Notification done;
    absl::Status result;
    file.Write(offset, blocks, [&](absl::Status status) {
      result = std::move(status);
      done.Notify();
    });
    done.WaitForNotification();
    return result;
  }

  PosixFiles files_;
  std::string dir_;
  std::vector<std::unique_ptr<char, Free>> blocks_;
  EventLoop loop_{"loop"};
  AioWrites writes_{loop_};
};

TEST_F(AioWritesTest, WhatIsWrittenIsReadThroughTheFileAsWell) {
  const std::unique_ptr<File> file = Make(8 * kBlockBytes);
  const std::unique_ptr<AsyncFile> async = writes_.Open(file->path());
  if (async == nullptr) GTEST_SKIP() << "this file system has no asynchronous writes";

  for (int round = 0; round < 200; ++round) {
    // By turns, so that neither may keep an old page.
    const char fill = static_cast<char>('a' + round % 26);
    ASSERT_TRUE(file->PWrite(2 * kBlockBytes - 3, "before").ok());
    ASSERT_TRUE(file->Sync().ok());
    const absl::Status written = Write(*async, kBlockBytes, {Blocks(2, fill), 2 * kBlockBytes});
    ASSERT_TRUE(written.ok()) << written;
    std::string read(2 * kBlockBytes, '\0');
    ASSERT_EQ(file->PRead(kBlockBytes, read.size(), read.data()).value(), read.size());
    ASSERT_EQ(read, std::string(2 * kBlockBytes, fill));
  }
}

TEST_F(AioWritesTest, SeveralFilesAtATime) {
  const std::unique_ptr<File> file = Make(100 * kBlockBytes);
  if (writes_.Open(file->path()) == nullptr) GTEST_SKIP() << "this file system has no asynchronous writes";
  // More than the kernel takes at once.
  std::vector<std::unique_ptr<AsyncFile>> asyncs;
  std::atomic<int> done = 0;
  absl::Notification all_done;

  for (size_t i = 0; i < 100; ++i) {
    asyncs.push_back(writes_.Open(file->path()));
    asyncs.back()->Write(i * kBlockBytes, {Blocks(1, static_cast<char>(i)), kBlockBytes}, [&](const absl::Status& status) {
      EXPECT_TRUE(status.ok()) << status;
      if (++done == 100) all_done.Notify();
    });
  }
  all_done.WaitForNotification();

  const std::string read = *ReadWholeFile(files_, file->path());
  for (size_t i = 0; i < 100; ++i) EXPECT_EQ(read[i * kBlockBytes + 7], static_cast<char>(i));
}

TEST_F(AioWritesTest, AnErrorNamesTheFile) {
  const std::unique_ptr<File> file = Make(kBlockBytes);
  const std::unique_ptr<AsyncFile> async = writes_.Open(file->path());
  if (async == nullptr) GTEST_SKIP() << "this file system has no asynchronous writes";

  const absl::Status refused = Write(*async, 1, {Blocks(1, 'a'), kBlockBytes});  // not at a block's begin

  EXPECT_FALSE(refused.ok());
  EXPECT_NE(refused.message().find(file->path()), std::string::npos) << refused;
}

// Goal: when only a part finds room, the error says why. Method: a limit on the size of files, which cuts a write as a full disk does.
TEST_F(AioWritesTest, AWriteThatIsCutShortEndsWithTheReason) {
  constexpr uint64_t kLimit = 64 << 20;  // beyond whatever else this process writes meanwhile
  const std::unique_ptr<File> file = Make(kBlockBytes);
  const std::unique_ptr<AsyncFile> async = writes_.Open(file->path());
  if (async == nullptr) GTEST_SKIP() << "this file system has no asynchronous writes";
  const auto signal_before = std::signal(SIGXFSZ, SIG_IGN);
  rlimit before = {};
  ASSERT_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
  const rlimit limited = {kLimit, before.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_FSIZE, &limited), 0);

  const absl::Status refused = Write(*async, kLimit - kBlockBytes, {Blocks(2, 'a'), 2 * kBlockBytes});
  EXPECT_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
  std::signal(SIGXFSZ, signal_before);

  EXPECT_NE(refused.message().find("File too large"), std::string::npos) << refused;
  EXPECT_EQ(file->Size().value(), kLimit) << "the first block found room";
}

TEST_F(AioWritesTest, NothingIsPromisedForAFileInMemory) {
  if (!std::filesystem::exists("/dev/shm")) GTEST_SKIP() << "no file system in memory";
  const std::string path = absl::StrCat("/dev/shm/fulmar-aio-", SystemRandom().Next());
  { ASSERT_TRUE(files_.Open(path, OpenMode::kCreate).ok()); }

  EXPECT_EQ(writes_.Open(path), nullptr);
  std::filesystem::remove(path);
}

}  // namespace
}  // namespace fulmar::common
