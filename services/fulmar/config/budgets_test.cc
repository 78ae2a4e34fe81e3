#include "services/fulmar/config/budgets.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/common/base/units.h"

namespace fulmar {
namespace {

using ::testing::HasSubstr;

constexpr KeptLogs kBothLogs = {.shard = true, .offset = true};

TEST(BudgetsTest, TheDefaultsStayInTheMemoryOfTheChart) {
  ProcessOptions options;

  EXPECT_EQ(FitIntoMemory(512_MiB, kBothLogs, options).value_or("an error"), "");

  EXPECT_EQ(options.server.client_memory_bytes, 128_MiB);
  EXPECT_EQ(options.shard_memory.waiting_work_bytes, 64_MiB);
  EXPECT_EQ(options.shard_memory.dedup_table_bytes, 32_MiB);
  EXPECT_EQ(options.broker.log_cache_bytes, BrokerOptions().log_cache_bytes);
}

TEST(BudgetsTest, InLittleMemoryOnlyTheDefaultsShrink) {
  ProcessOptions options;
  options.broker.log_cache_bytes = 40_MiB;

  const absl::StatusOr<std::string> shrunk = FitIntoMemory(160_MiB, kBothLogs, options);

  ASSERT_TRUE(shrunk.ok()) << shrunk.status();
  EXPECT_THAT(*shrunk, HasSubstr("broker.log.max_pending_bytes 8 MiB"));
  EXPECT_EQ(options.broker.log_cache_bytes, 40_MiB);
  const BrokerOptions& broker = options.broker;
  EXPECT_LE(options.server.client_memory_bytes + broker.log_cache_bytes + broker.log_max_pending_bytes +
                2 * broker.index_memtable_bytes + broker.index_block_cache_bytes +
                options.shard_memory.waiting_work_bytes + options.shard_memory.dedup_table_bytes,
            128_MiB);
}

TEST(BudgetsTest, SettingsThatDoNotFitAreRefusedByNameWhereTheyAreUsed) {
  ProcessOptions options;
  options.broker.index_block_cache_bytes = 1024_MiB;

  EXPECT_TRUE(FitIntoMemory(512_MiB, {.offset = true}, options).ok());
  EXPECT_THAT(FitIntoMemory(512_MiB, kBothLogs, options).status().message(),
              HasSubstr("broker.index.block_cache_bytes 1024 MiB"));
}

TEST(BudgetsTest, BothIndexesAndSomeClientsFitIntoEveryLimitThatIsAccepted) {
  for (const int limit : {600, 1024, 4096, 65536, 1 << 30}) {
    const absl::StatusOr<DescriptorBudget> budget = DivideDescriptors(limit, kBothLogs);

    ASSERT_TRUE(budget.ok()) << budget.status();
    EXPECT_GT(budget->kept, 2 * OpenTablesOfIndex(limit) + budget->extra_connections);
    EXPECT_LT(budget->kept, limit);
  }
  EXPECT_THAT(DivideDescriptors(512, kBothLogs).status().message(), HasSubstr("needs at least 600"));
  EXPECT_TRUE(DivideDescriptors(512, {}).ok());
}

}  // namespace
}  // namespace fulmar
