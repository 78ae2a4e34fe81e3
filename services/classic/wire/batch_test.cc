#include "services/classic/wire/batch.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"

namespace fulmar::classic {
namespace {

TEST(BatchTest, ReadsItsMessages) {
  const std::string bytes = absl::HexStringToBytes(
      "0000001f"
      "00000000"
      "00000000"
      "00000007"
      "00000002"
      "6869"
      "0007"
      "54414753016102"
      "00000017"
      "00000000"
      "00000000"
      "00000000"
      "00000001"
      "78"
      "0000");

  const absl::StatusOr<std::vector<BatchEntry>> entries = ParseBatch(bytes);

  ASSERT_TRUE(entries.ok()) << entries.status();
  ASSERT_EQ(entries->size(), 2u);
  EXPECT_EQ((*entries)[0].flag, 7);
  EXPECT_EQ((*entries)[0].body, "hi");
  EXPECT_EQ((*entries)[0].properties,
            "TAGS\x01"
            "a\x02");
  EXPECT_EQ((*entries)[1].body, "x");
  std::string again;
  for (const BatchEntry& entry : *entries) AppendBatchEntry(entry, again);
  EXPECT_EQ(again, bytes);
}

TEST(BatchTest, RefusesWhatIsCutOffEmptyOrTooLong) {
  std::string one, many;
  AppendBatchEntry({.body = "b"}, one);
  for (size_t i = 0; i <= kMaxBatchEntries; ++i) AppendBatchEntry({.body = "b"}, many);

  for (size_t size = 0; size < one.size(); ++size) EXPECT_FALSE(ParseBatch(one.substr(0, size)).ok()) << size;
  EXPECT_FALSE(ParseBatch(many).ok());
  EXPECT_FALSE(ParseBatch(std::string(40, '\0')).ok());
}

}  // namespace
}  // namespace fulmar::classic
