#include "tools/bench/ledger.h"

#include "gtest/gtest.h"

namespace fulmar::bench {
namespace {

TEST(BenchLedgerTest, NeitherARepeatNorAnUnconfirmedMessageHidesALoss) {
  Ledger ledger;

  ledger.Received(63);
  ledger.Sent(63, 3);
  ledger.Received(64);
  ledger.Received(64);
  ledger.Received(1000);

  EXPECT_EQ(ledger.totals().sent, 3U);
  EXPECT_EQ(ledger.totals().missing, 1U);
  EXPECT_EQ(ledger.totals().repeated, 1U);
}

}  // namespace
}  // namespace fulmar::bench
