// Goal: a service that has lost data changes no definition until every shard has reported, and a log that has lost data
// says so until an operator has dealt with it. Method: the test plays the shards of a real service.
#include "services/offset/shards/recovery.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Key;

constexpr int64_t kRestored = 1'000'000;  // Only a restore or recovery leads to such a term.

class RecoveryTest : public ::testing::Test {
 protected:
  RecoveryTest() { FULMAR_CHECK(node_.Start().ok()); }

  static index::ShardLog LogOf(const std::string& shard, uint64_t identity, int64_t position = 100) {
    index::ShardLog log(shard, identity, shard + ":8081");
    log.format_version = kNewestFormatVersion;
    log.position = {position};
    return log;
  }
  static index::ShardLog Empty(index::ShardLog log) {
    log.is_empty = true;
    return log;
  }
  absl::StatusOr<index::StoreMark> Renew(const index::ShardLog& shard, int64_t term, const index::StoreMark& seen) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<index::StoreMark>>();
    node_.core().Renew(shard, Term{term}, seen, OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  // The calls of a leader that starts and has nothing to give back. Its log names these `others`.
  void Report(const index::ShardLog& shard, int64_t term, const std::vector<std::string>& others = {}) {
    ASSERT_TRUE(node_.Claim(shard, term).ok());
    index::StoreMark seen = Renew(shard, term, {.shards = others}).value();
    seen.is_reminded = true;
    ASSERT_TRUE(Renew(shard, term, seen).ok());
  }
  void StartCluster() {
    Report(Empty(a_), 1);
    Report(Empty(b_), 1);
    ASSERT_TRUE(node_.EnsureTopic("t").ok());
    ASSERT_TRUE(node_.EnsureGroup("g").ok());
  }
  void Restart() {
    node_.scheduler().RunFor(absl::Seconds(1));
    node_.LosePower();
    ASSERT_TRUE(node_.Start().ok());
    ASSERT_TRUE(node_.GetTopic("none").status().code() == absl::StatusCode::kNotFound);
  }
  void Recover() {
    node_.StopAndClose();
    ASSERT_TRUE(log::GoOnAlone(node_.files(), node_.options().log.dir).ok());
    ASSERT_TRUE(node_.Start().ok());
    ASSERT_TRUE(node_.GetTopic("t").ok());
  }
  uint64_t Token(const std::string& key) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<LedgerBegun>>();
    node_.core().LedgerBegin({.group = "g", .key = key, .holder = "h"}, OffsetNode::Into(answer));
    return node_.Wait(answer).value().entry.token;
  }

  OffsetNode node_{sim::TestSeed()};
  const index::ShardLog a_ = LogOf("a", 0xa), b_ = LogOf("b", 0xb);
};

TEST_F(RecoveryTest, ARestoredServiceChangesNothingUntilEveryShardHasReported) {
  StartCluster();
  Recover();
  Report(a_, 2);
  const auto names_the_way_out = AllOf(HasSubstr("shard 'b'"), HasSubstr("fulmarctl shard accept-loss b"));
  EXPECT_THAT(std::string(node_.EnsureTopic("new").status().message()), names_the_way_out);
  ASSERT_TRUE(node_.Claim(b_, 2).ok());  // which is no report yet

  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));
  const auto asks_for_patience = AllOf(HasSubstr("shard 'b'"), testing::Not(HasSubstr("accept-loss")));
  EXPECT_THAT(std::string(node_.EnsureTopic("new").status().message()), asks_for_patience);
  EXPECT_TRUE(absl::IsResourceExhausted(node_.EnsureGroup("new").status()));
  EXPECT_TRUE(absl::IsResourceExhausted(node_.UpdateTopic({.name = "t", .queues = 8}).status()));
  EXPECT_TRUE(absl::IsResourceExhausted(node_.DeleteTopic("t")));
  EXPECT_TRUE(absl::IsResourceExhausted(node_.DeleteGroup("only b knows it")));
  EXPECT_TRUE(node_.EnsureTopic("t").ok());

  Report(b_, 2);
  EXPECT_TRUE(node_.DeleteTopic("t").ok());
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, TheWaitOutlastsARestartAndDoesNotReturnWithOne) {
  StartCluster();
  Recover();
  Report(a_, 2);
  Restart();
  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));

  Report(b_, 2);
  Restart();
  EXPECT_THAT(node_.Status().awaited_shards, IsEmpty());
}

TEST_F(RecoveryTest, AnEmptyServiceWaitsForAShardThatOnlyAnotherOneNames) {
  Report(a_, 5, {"b"});

  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("offset")));
  EXPECT_THAT(Renew(a_, 5, {}).value().shards, ElementsAre("a", "b"));
}

TEST_F(RecoveryTest, ALossThatIsAcceptedBeforeItsWitnessHasReportedStaysAccepted) {
  const index::StoreMark of_lost_data{.leadership = 7, .position = 1'000'000};
  ASSERT_TRUE(absl::IsAborted(Renew(a_, 5, of_lost_data).status()));
  ASSERT_THAT(node_.Status().losses, ElementsAre(Key("offset")));
  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("a"));

  ASSERT_TRUE(node_.AcceptLoss("offset").ok());
  Report(a_, 5, {"b"});

  EXPECT_THAT(node_.Status().losses, IsEmpty());
  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));
}

TEST_F(RecoveryTest, AShardThatWasGivenUpIsAwaitedAgainOnlyWhenItIsBack) {
  Report(a_, 5, {"b"});
  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  ASSERT_TRUE(node_.AcceptLoss("offset").ok());
  Restart();
  Report(a_, 6, {"b"});
  EXPECT_TRUE(node_.EnsureGroup("g").ok());

  ASSERT_TRUE(node_.Claim(b_, 5).ok());
  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));
  Report(b_, 5);
  EXPECT_THAT(node_.Status().awaited_shards, IsEmpty());
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardThatReportsAfterItWasGivenUpIsAwaitedAtTheNextLoss) {
  StartCluster();
  Recover();
  ASSERT_TRUE(node_.Claim(b_, 2).ok());
  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  index::StoreMark seen = Renew(b_, 2, {}).value();
  seen.is_reminded = true;
  ASSERT_TRUE(Renew(b_, 2, seen).ok());

  Recover();

  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("a", "b"));
}

TEST_F(RecoveryTest, AMisspeltLogIsRefusedWithTheRightNames) {
  StartCluster();

  EXPECT_THAT(std::string(node_.AcceptLoss("c").message()), HasSubstr("'offset' or one of: a, b"));
}

TEST_F(RecoveryTest, AShardThatStartsEmptyIsNamedUntilItsLogIsBack) {
  StartCluster();
  Report(Empty(LogOf("b", 0xe)), 1);
  Restart();
  node_.scheduler().RunFor(absl::Minutes(1));
  Report(LogOf("b", 0xe), 2);
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("b")));

  Report(b_, 2);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardThatStartsEmptyIsNamedAfterTheServiceHasRestartedToo) {
  StartCluster();
  Restart();
  node_.scheduler().RunFor(absl::Minutes(1));
  Report(Empty(LogOf("b", 0xe)), 1);
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("b")));

  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  Restart();
  node_.scheduler().RunFor(absl::Minutes(1));
  Report(LogOf("b", 0xe), 2);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardWithoutTopicsLosesNothing) {
  Report(Empty(a_), 1);
  Report(Empty(LogOf("a", 0xe)), 1);

  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardThatHasBecomeShorterIsNamedUnlessItWasRestored) {
  StartCluster();
  Report(LogOf("a", 0xa, /*position=*/50), kRestored + 1);
  Report(LogOf("b", 0xb, /*position=*/50), 2);
  Report(LogOf("b", 0xb, /*position=*/500), 3);
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("b")));

  Report(LogOf("b", 0xb, /*position=*/70), kRestored + 1);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

index::ShardLog LedBy(index::ShardLog log, uint64_t leadership, int64_t position) {
  log.leadership = leadership;
  log.position = {position};
  return log;
}

TEST_F(RecoveryTest, AShorterShardIsNamedByALeaderThatNeverHeardOfItAndInItsOldTerm) {
  StartCluster();
  Report(LedBy(b_, 1, 500), 2);
  Restart();

  Report(LedBy(b_, 2, 499), 2);

  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("b")));
  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  Restart();
  Report(LedBy(b_, 3, 499), 3);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AClaimThatLaterCallsHaveOvertakenIsNoLoss) {
  StartCluster();
  Report(LedBy(b_, 1, 500), 2);

  ASSERT_TRUE(node_.Claim(LedBy(b_, 1, 100), 2).ok());
  Restart();
  ASSERT_TRUE(node_.Claim(LedBy(b_, 1, 100), 2).ok());

  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardThatHasStoredMoreThanTheServiceHasRevealsItsLossUnlessOneWasRestored) {
  StartCluster();
  index::ShardLog witness = LedBy(a_, 1, 100);
  witness.of_store = {.leadership = 7, .term = {1}, .position = {1'000'000}, .noted_in = {1}};
  Restart();
  Report(witness, kRestored + 1);
  EXPECT_THAT(node_.Status().losses, IsEmpty());

  witness.of_store.noted_in = {kRestored + 1};
  Restart();
  Report(witness, kRestored + 2);
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("offset")));
  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));

  Recover();
  Report(witness, kRestored + 3);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

// Its history is `id`, and a restore has begun it if it has a parent.
index::ShardLog OfHistory(index::ShardLog log, uint64_t id, uint64_t parent = 0) {
  log.history = {.id = id, .parent = parent, .first_term = {parent == 0 ? 0 : kRestored}};
  return log;
}

TEST_F(RecoveryTest, ASecondRestoreWithTheTermsOfTheFirstIsNoLoss) {
  StartCluster();
  Report(OfHistory(LedBy(b_, 1, 500), 11, /*parent=*/10), kRestored + 1);
  Restart();

  Report(OfHistory(LedBy(b_, 2, 200), 12, /*parent=*/10), kRestored + 1);

  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, NoShardGoesBackBehindARestoreUntilTheOperatorAcceptsThat) {
  StartCluster();
  const index::ShardLog parent = OfHistory(LedBy(b_, 1, 900), 10), elder = OfHistory(LedBy(b_, 2, 800), 11, 10);
  const index::ShardLog younger = OfHistory(LedBy(b_, 3, 200), 12, 10);
  Report(elder, kRestored + 1);
  Report(younger, kRestored + 2);
  Restart();
  node_.scheduler().RunFor(absl::Minutes(1));

  EXPECT_THAT(std::string(node_.Claim(elder, kRestored + 3).status().message()), HasSubstr("accept-loss b"));
  EXPECT_THAT(std::string(node_.Claim(parent, 5).status().message()), HasSubstr("has replaced"));

  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  Report(parent, 5);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
  EXPECT_THAT(node_.Status().awaited_shards, IsEmpty());
  EXPECT_TRUE(absl::IsFailedPrecondition(node_.Claim(younger, kRestored + 4).status()));
}

TEST_F(RecoveryTest, AShardMayComeBackAfterItWasStartedEmpty) {
  StartCluster();
  Report(OfHistory(b_, 10), 2);
  Report(OfHistory(Empty(LogOf("b", 0xe)), 20), 1);

  Report(OfHistory(b_, 10), 3);

  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardThatHasServedInAHistoryWhichTheServiceNeverSawIsNoRestore) {
  StartCluster();
  const index::ShardLog present = OfHistory(LedBy(b_, 1, 200), 12, 10);
  index::ShardLog stale = OfHistory(LedBy(b_, 2, 800), 11, 10);
  stale.of_store = {.leadership = 7, .term = {1}, .noted_in = {kRestored + 1}};
  Report(present, kRestored + 1);
  Restart();

  EXPECT_THAT(std::string(node_.Claim(stale, kRestored + 2).status().message()), HasSubstr("has replaced"));

  Report(present, kRestored + 3);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
}

TEST_F(RecoveryTest, AShardOfAnotherClusterIsRefusedWhateverItsNameAndAddress) {
  StartCluster();
  node_.core().NameCluster(1);
  node_.scheduler().RunFor(absl::Seconds(1));
  Recover();
  node_.scheduler().RunFor(absl::Minutes(1));

  for (const char* const name : {"b", "unknown"}) {
    index::ShardLog stranger = OfHistory(LogOf(name, 0xf), 30);
    stranger.history.cluster = 2;
    EXPECT_THAT(std::string(node_.Claim(stranger, 9).status().message()), HasSubstr("another cluster"));

    ASSERT_TRUE(node_.AcceptLoss(name).ok());
    EXPECT_THAT(node_.Status().awaited_shards, testing::Contains("b"));
    EXPECT_TRUE(node_.Claim(stranger, 9).ok());
  }
}

TEST_F(RecoveryTest, AnEmptyServiceTakesTheShardsOfItsFormerClusterBack) {
  const auto of_former_cluster = [](index::ShardLog log) {
    log.history = {.cluster = 2, .id = log.log};
    return log;
  };
  Report(Empty(LogOf("new", 0xe)), 1);
  node_.core().NameCluster(1);
  node_.scheduler().RunFor(absl::Seconds(1));

  Report(of_former_cluster(a_), 2, {"b"});
  ASSERT_TRUE(node_.AcceptLoss("b").ok());
  ASSERT_TRUE(node_.EnsureTopic("t").ok());

  EXPECT_TRUE(node_.Claim(of_former_cluster(b_), 2).ok());
}

TEST_F(RecoveryTest, AServiceFromBeforeItsRestoreServesNoShardUntilTheOperatorAcceptsThat) {
  StartCluster();
  node_.scheduler().RunFor(absl::Seconds(1));
  const History own = Renew(a_, 1, {}).value().history;
  index::ShardLog witness = a_;
  witness.of_store = {.leadership = 7, .term = {kRestored}, .noted_in = {1}, .history = {.id = 5, .parent = own.id}};

  EXPECT_TRUE(absl::IsUnavailable(Renew(witness, 1, {}).status()));
  EXPECT_THAT(std::string(node_.Claim(witness, 2).status().message()), HasSubstr("accept-loss offset"));
  EXPECT_THAT(node_.Status().losses, ElementsAre(Key("offset")));
  EXPECT_TRUE(absl::IsResourceExhausted(node_.EnsureTopic("new").status()));

  ASSERT_TRUE(node_.AcceptLoss("offset").ok());
  Report(witness, 2);
  EXPECT_THAT(node_.Status().losses, IsEmpty());
  EXPECT_TRUE(node_.EnsureTopic("new").ok());
}

TEST_F(RecoveryTest, ASightingDoesNotMoveThePositionThatShardsStore) {
  StartCluster();
  Report(LedBy(b_, 1, 100), 2);
  const int64_t before = Renew(LedBy(b_, 1, 200), 2, {}).value().position;

  node_.scheduler().RunFor(absl::Seconds(1));

  EXPECT_EQ(Renew(LedBy(b_, 1, 200), 2, {}).value().position, before);
}

TEST_F(RecoveryTest, LedgerTokensGrowAcrossALossOfAllData) {
  StartCluster();
  uint64_t last = 0;
  for (int key = 0; key < 100; ++key) last = Token(std::to_string(key));
  node_.Kill();
  node_.ForgetIndex();
  node_.options().log.dir = "/empty";
  node_.scheduler().RunFor(absl::Seconds(1));
  ASSERT_TRUE(node_.Start().ok());
  Report(a_, 2);

  EXPECT_GT(Token("0"), last);
}

TEST_F(RecoveryTest, LedgerTokensGrowWhenTheClockGoesBack) {
  StartCluster();
  const uint64_t first = Token("first");
  node_.clock().JumpWall(-absl::Hours(1));
  Restart();

  EXPECT_GT(Token("second"), first);
}

}  // namespace
}  // namespace fulmar::offset
