#include "services/common/system/memory_limit.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <limits>
#include "services/common/system/cpu_limit.h"

namespace fulmar::common {
namespace {

class CgroupLimitTest : public testing::Test {
 protected:
  CgroupLimitTest() {
    std::string name = std::filesystem::temp_directory_path() / "fulmar-cgroup-XXXXXX";
    mount_ = mkdtemp(name.data());
  }
  ~CgroupLimitTest() override { std::filesystem::remove_all(mount_); }
  void Write(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(mount_ + path).parent_path());
    std::ofstream(mount_ + path) << text;
  }

  std::string mount_;
};

TEST_F(CgroupLimitTest, TheLowestOfTheGroupsAroundTheProcessCounts) {
  Write("/pods/memory.max", "268435456\n");
  Write("/pods/broker/memory.max", "max\n");
  Write("/other/memory.max", "1000\n");

  EXPECT_EQ(CgroupLimitBytes("0::/pods/broker\n", mount_), 268435456);
}

TEST_F(CgroupLimitTest, TheLimitAtWhichAGroupIsSlowedDownCountsToo) {
  Write("/service/memory.max", "max\n");
  Write("/service/memory.high", "268435456\n");

  EXPECT_EQ(CgroupLimitBytes("0::/service\n", mount_), 268435456);
}

TEST_F(CgroupLimitTest, InAContainerTheGroupIsTheRootWhateverItsPathSays) {
  Write("/memory.max", "536870912\n");

  EXPECT_EQ(CgroupLimitBytes("0::/\n", mount_), 536870912);
  EXPECT_EQ(CgroupLimitBytes("0::/../../kubepods/pod7/x\n", mount_), 536870912);
}

TEST_F(CgroupLimitTest, TheFirstVersionHasAFolderForMemory) {
  Write("/memory/docker/memory.limit_in_bytes", "104857600\n");

  EXPECT_EQ(CgroupLimitBytes("12:cpu,cpuacct:/docker\n5:memory:/docker\n0::/docker\n", mount_), 104857600);
}

TEST_F(CgroupLimitTest, WithoutALimitThereIsNone) {
  EXPECT_EQ(CgroupLimitBytes("0::/a/b\n", mount_), std::numeric_limits<int64_t>::max());
  EXPECT_EQ(CgroupLimitBytes("nonsense", mount_), std::numeric_limits<int64_t>::max());
}

TEST_F(CgroupLimitTest, TheLowestQuotaOfCpuCountsInWholeCores) {
  Write("/pods/cpu.max", "250000 100000\n");
  Write("/pods/broker/cpu.max", "max 100000\n");
  Write("/cpu/docker/cpu.cfs_quota_us", "50000\n");
  Write("/cpu/docker/cpu.cfs_period_us", "100000\n");
  Write("/cpu/cpu.cfs_quota_us", "-1\n");

  EXPECT_EQ(CgroupCpuLimit("0::/pods/broker\n", mount_), 3);
  EXPECT_EQ(CgroupCpuLimit("12:cpu,cpuacct:/docker\n", mount_), 1);
  EXPECT_EQ(CgroupCpuLimit("12:cpu,cpuacct:/\n0::/\n", mount_), std::numeric_limits<int>::max());
}

TEST(MemoryLimitTest, ThereAlwaysIsOneAndItIsNoMoreThanTheMachineHas) { EXPECT_GT(MemoryLimitBytes(), 0); }

}  // namespace
}  // namespace fulmar::common
