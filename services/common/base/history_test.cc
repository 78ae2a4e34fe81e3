#include "services/common/base/history.h"

#include "gtest/gtest.h"

namespace fulmar {
namespace {

Epoch Restored(const Epoch& from, uint64_t id, uint64_t choice) {
  const Term first = FirstTermByChoice(from.term, choice);
  return {{.cluster = from.history.cluster, .id = id, .parent = from.history.id, .first_term = first}, first};
}
Epoch Later(Epoch epoch, int64_t elections) {
  epoch.term.value += elections;
  return epoch;
}
Epoch InOlderFormat(const Epoch& epoch) { return {.term = epoch.term}; }

constexpr Epoch kOriginal = {{.cluster = 1, .id = 10}, {7}};

TEST(HistoryTest, TwoRestoresWithTheSameTermsAreToldApart) {
  const Epoch first = Restored(kOriginal, 11, 5), second = Restored(kOriginal, 12, 5);

  EXPECT_TRUE(WasRestoredSince(Later(first, 3), second));
  EXPECT_EQ(KinshipOf(first, second), Kinship::kUnrelated);
  EXPECT_FALSE(WasRestoredSince(InOlderFormat(first), InOlderFormat(second)));
}

TEST(HistoryTest, NoNumberOfElectionsIsARestore) {
  const Epoch restored = Restored(kOriginal, 11, 5), later = Later(restored, 50'000);

  EXPECT_FALSE(WasRestoredSince(restored, later));
  EXPECT_FALSE(IsBeforeRestore(restored.term, later));
  EXPECT_TRUE(IsBeforeRestore(kOriginal.term, later));
  EXPECT_EQ(KinshipOf(restored, later), Kinship::kSame);
}

TEST(HistoryTest, AReturnToTheParentIsNoRestore) {
  const Epoch parent = Restored(kOriginal, 11, 5), child = Restored(parent, 12, 5);

  EXPECT_TRUE(WasRestoredSince(parent, child));
  EXPECT_FALSE(WasRestoredSince(child, parent));
  EXPECT_EQ(KinshipOf(parent, child), Kinship::kEarlier);
  EXPECT_EQ(KinshipOf(child, parent), Kinship::kLater);
}

TEST(HistoryTest, ARestoredLogOfAnotherClusterIsNoLaterHistory) {
  const Epoch theirs = Restored({{.cluster = 2, .id = 20}, {3}}, 21, 5);

  EXPECT_EQ(KinshipOf(theirs, kOriginal), Kinship::kUnrelated);
}

TEST(HistoryTest, OlderFormatsAreJudgedByTheirTerms) {
  const Epoch restored = InOlderFormat(Restored(kOriginal, 11, 5));

  EXPECT_TRUE(IsRestored(restored));
  EXPECT_FALSE(IsRestored(Later(kOriginal, 900'000)));
  EXPECT_EQ(KinshipOf(restored, kOriginal), Kinship::kLater);
  EXPECT_EQ(KinshipOf(Later(restored, 9'999), restored), Kinship::kSame);
}

TEST(HistoryTest, TwoRestoresInARowDoNotLeadToTheTermsOfAThird) {
  for (int64_t second = 0; second < 10'007; ++second) {
    const auto at = [second](int64_t later) { return absl::FromUnixSeconds(1'800'000'000 + second + later); };
    const Term twice = FirstTermByTime(FirstTermByTime({7}, at(0)), at(60));
    ASSERT_NE(twice, FirstTermByTime({7}, at(120))) << second;
  }
}

// Buckets name their folders by these numbers.
TEST(HistoryTest, TheJumpsAreThoseOfEarlierVersions) {
  EXPECT_EQ(FirstTermByTime({7}, std::nullopt), Term{1'000'007});
  EXPECT_EQ(FirstTermByChoice({7}, 5), Term{1'110'000});
  EXPECT_EQ(NumberInBuckets({1'000'007}), 0);
  EXPECT_EQ(NumberInBuckets({1'110'003}), 111);
}

}  // namespace
}  // namespace fulmar
