#include "services/broker/groups/reset_mark.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace fulmar::broker {
namespace {

constexpr Term kTermOfReset{5};
constexpr uint64_t kRoundOfSerials = uint64_t{1} << 32;

ReceiptHandle HandleMadeAt(Term term, uint64_t count) {
  ReceiptHandle handle;
  handle.term = term;
  handle.serial = static_cast<uint32_t>(count);
  return handle;
}

ResetMark HandedOn(ResetMark mark, uint64_t saved_at, Term next) {
  index::QueueProgress progress;
  mark.SaveTo(progress, kTermOfReset, Serials(saved_at));
  return ResetMark::Restore(progress, next, Serials());
}

TEST(ResetMarkTest, VoidsExactlyTheOlderHandlesAlsoAcrossTheWrap) {
  for (const uint64_t at : {uint64_t{9}, kRoundOfSerials - 2, kRoundOfSerials + 2}) {
    const ResetMark mark = HandedOn(ResetMark(kTermOfReset, Serials(at)), at, Term{7});

    EXPECT_TRUE(mark.Voids(HandleMadeAt(Term{4}, at + 5)));
    EXPECT_TRUE(mark.Voids(HandleMadeAt(kTermOfReset, at - 5)));
    EXPECT_TRUE(mark.Voids(HandleMadeAt(kTermOfReset, at)));
    EXPECT_FALSE(mark.Voids(HandleMadeAt(kTermOfReset, at + 1)));
    EXPECT_FALSE(mark.Voids(HandleMadeAt(kTermOfReset, at + 5)));
    EXPECT_FALSE(mark.Voids(HandleMadeAt(Term{6}, at - 5)));
  }
}

TEST(ResetMarkTest, SparesTheSameSerialOfALaterRound) {
  const ResetMark mark = HandedOn(ResetMark(kTermOfReset, Serials(9)), kRoundOfSerials + 9, Term{6});

  EXPECT_FALSE(mark.Voids(HandleMadeAt(kTermOfReset, kRoundOfSerials + 8)));
}

TEST(ResetMarkTest, SparesNewHandlesAfterTheTermsWereSetBack) {
  for (const Term next : {Term{3}, kTermOfReset}) {
    EXPECT_FALSE(HandedOn(ResetMark(kTermOfReset, Serials(9)), 9, next).Voids(HandleMadeAt(next, 1)));
  }
}

}  // namespace
}  // namespace fulmar::broker
