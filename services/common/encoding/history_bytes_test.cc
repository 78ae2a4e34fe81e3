#include "services/common/encoding/history_bytes.h"

#include "gtest/gtest.h"

namespace fulmar {
namespace {

TEST(HistoryBytesTest, DamagedOnesChangeNothing) {
  const History child = {.cluster = 1, .id = 11, .parent = 10, .first_term = {1'110'000}};
  History read;

  EXPECT_TRUE(ParseHistory(EncodeHistory(child), read));
  EXPECT_FALSE(ParseHistory("\x08", read));
  EXPECT_EQ(read, child);
}

}  // namespace
}  // namespace fulmar
