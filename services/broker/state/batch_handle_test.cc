#include "services/broker/state/batch_handle.h"

#include "absl/strings/escaping.h"
#include "gtest/gtest.h"

namespace fulmar::broker {
namespace {

HandleSource SomeSource() {
  return {.shard = "s",
          .group = "g",
          .topic = "t",
          .topic_id = 2,
          .term = {3},
          .instance = 4,
          .key = {.id = 1, .secret = {9}}};
}

TEST(BatchHandleTest, HasTheBytesThatOtherVersionsExpect) {
  const std::string bytes =
      EncodeBatchHandle(SomeSource(), {{.queue = 5, .offset = 6, .attempt = 7, .serial = 8, .count = 9}});

  EXPECT_EQ(absl::BytesToHexString(bytes.substr(0, bytes.size() - sizeof(HandleTag))),
            "04010173020000000300000000000000040000000000000005000000060000000000000007000000080000000900");
}

TEST(BatchHandleTest, GivesItsStoreTimesToEachMessage) {
  const std::string bytes = EncodeBatchHandle(SomeSource(), {{.count = 2}}, StoreSpan{5, 6});

  const BatchHandle handle = ParseBatchHandle(bytes).value();

  EXPECT_EQ(absl::BytesToHexString(bytes.substr(0, 40)),
            "0c010173020000000300000000000000040000000000000005000000000000000600000000000000");
  const StoreSpan stored = handle.HandleOf(handle.runs.front(), 1).stored.value();
  for (const int64_t ms : {4, 5, 6, 7}) EXPECT_EQ(stored.Contains(ms), ms == 5 || ms == 6) << ms;
}

TEST(BatchHandleTest, NamesEachMessageAcrossTheWrapOfSerials) {
  const std::vector<uint32_t> serials = {UINT32_MAX - 1, UINT32_MAX, 1, 2};
  std::vector<HandleRun> runs;
  for (int i = 0; i < 4; ++i) AppendHandleRun({.offset = i, .serial = serials[i]}, runs);

  const std::string bytes = EncodeBatchHandle(SomeSource(), runs);
  const BatchHandle handle = ParseBatchHandle(bytes).value();

  ASSERT_EQ(handle.runs.size(), 2U);
  for (int i = 0; i < 4; ++i) {
    EXPECT_EQ(handle.HandleOf(handle.runs[i / 2], i % 2).offset, i);
    EXPECT_EQ(handle.HandleOf(handle.runs[i / 2], i % 2).serial, serials[i]);
  }
}

TEST(BatchHandleTest, CountsOnlyUnchangedAndForItsNames) {
  const std::string good = EncodeBatchHandle(SomeSource(), {{.count = 3}, {.queue = 1}});
  const auto counts = [](const std::string& bytes, const char* group = "g", const char* topic = "t") {
    return ParseBatchHandle(bytes).ok() && VerifyBatchHandle(bytes, SomeSource().key, group, topic);
  };

  EXPECT_TRUE(counts(good));
  EXPECT_FALSE(counts(good, "other"));
  EXPECT_FALSE(counts(good, "g", "other"));
  for (size_t i = 0; i < good.size(); ++i) {
    std::string changed = good;
    changed[i] ^= 1;
    EXPECT_FALSE(counts(changed)) << i;
    EXPECT_FALSE(counts(good.substr(0, i))) << i;
  }
}

}  // namespace
}  // namespace fulmar::broker
