// Goal: the newest drain or cancellation counts, whether the service or a shard has it. Method: the test plays the
// shards of a real service, in both format versions that servers run in.
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using index::Drains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Key;

class OffsetDrainsTest : public ::testing::TestWithParam<uint32_t> {
 protected:
  OffsetDrainsTest() {
    node_.options().first_format_version = GetParam();
    node_.options().compaction.max_sealed_segments = 2;
    FULMAR_CHECK(node_.Start().ok());
    Report("a");
    Report("b");
  }

  index::ShardLog LogOf(const std::string& name, const Drains& drains) const {
    index::ShardLog log(name, static_cast<uint64_t>(name[0]), name + ":8081");
    log.format_version = GetParam();
    log.is_empty = true;
    log.drains = drains;
    return log;
  }
  index::StoreMark Renew(const index::ShardLog& shard, const index::StoreMark& seen) {
    auto answer = OffsetNode::NewAnswer<absl::StatusOr<index::StoreMark>>();
    node_.core().Renew(shard, Term{term_}, seen, OffsetNode::Into(answer));
    return node_.Wait(answer).value();
  }
  // The calls of a shard that starts with these drains in its log. Returns those of the last answer.
  Drains Report(const std::string& name, const Drains& drains = {}) {
    FULMAR_CHECK(node_.Claim(LogOf(name, drains), ++term_).ok());
    index::StoreMark seen = Renew(LogOf(name, drains), {});
    seen.is_reminded = true;
    return Renew(LogOf(name, drains), seen).drains;
  }
  // What a shard has heard of a command that the service has lost.
  Drains Later(bool drained) {
    node_.scheduler().RunFor(absl::Seconds(1));
    return {{"b", {drained, static_cast<uint64_t>(absl::ToUnixMicros(node_.clock().Now()))}}};
  }
  void Restart() {
    node_.StopAndClose();
    node_.ForgetIndex();
    ASSERT_TRUE(node_.Start().ok());
  }
  void Restore() {
    node_.StopAndClose();
    ASSERT_TRUE(log::GoOnAlone(node_.files(), node_.options().log.dir).ok());
    ASSERT_TRUE(node_.Start().ok());
  }
  void StartEmpty() {
    node_.Kill();
    node_.ForgetIndex();
    node_.options().log.dir = "/empty";
    ASSERT_TRUE(node_.Start().ok());
  }
  // Empty: it is refused.
  std::vector<std::string> ShardsOfNewTopic() {
    return node_.EnsureTopic(absl::StrCat("t", ++topics_)).value_or(index::TopicDefinition()).shards;
  }

  OffsetNode node_{sim::TestSeed(), /*segment_bytes=*/16 << 10};
  int64_t term_ = 0;
  int topics_ = 0;
};
INSTANTIATE_TEST_SUITE_P(Formats, OffsetDrainsTest, ::testing::Values(kOldestRunningFormat, kNewestFormatVersion));

TEST_P(OffsetDrainsTest, ARestoredServiceGoesOnWithoutAShardThatWasDrainedSinceItsBackup) {
  ASSERT_TRUE(node_.Ensure({.name = "deleted-since", .shards = {"b"}}).ok());
  Restore();
  EXPECT_TRUE(absl::IsUnavailable(node_.EnsureTopic("early").status()));

  Report("a", Later(/*drained=*/true));

  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
  Restart();
  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
}

TEST_P(OffsetDrainsTest, ARestoredServiceWaitsForAShardWhoseDrainWasCancelledSinceItsBackup) {
  ASSERT_TRUE(node_.Drain("b").ok());
  const Drains cancelled = Later(/*drained=*/false);
  Restore();

  Report("a", cancelled);

  EXPECT_THAT(node_.Status().awaited_shards, ElementsAre("b"));
  Report("b");
  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a", "b"));
}

TEST_P(OffsetDrainsTest, AnEmptyServiceKnowsWithItsFirstClaimThatTheClaimantIsDrained) {
  const Drains drained = Later(/*drained=*/true);
  StartEmpty();

  ASSERT_TRUE(node_.Claim(LogOf("b", drained), ++term_).ok());

  EXPECT_THAT(ShardsOfNewTopic(), IsEmpty());
}

TEST_P(OffsetDrainsTest, AShardThatWasDrainedWhileItWasAwayGetsNothingFromAnEmptyService) {
  const Drains drained = Later(/*drained=*/true);
  StartEmpty();
  Report("a", drained);

  EXPECT_EQ(Report("b"), drained);

  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
}

TEST_P(OffsetDrainsTest, AnOutdatedCancellationUndoesNoDrainAfterARestart) {
  const Drains outdated = Later(/*drained=*/false);
  node_.scheduler().RunFor(absl::Seconds(1));
  ASSERT_TRUE(node_.Drain("b").ok());
  Restart();

  Report("b", outdated);

  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
}

TEST_P(OffsetDrainsTest, ACommandOutranksAMarkFromAClockThatWasAhead) {
  const Drains drained = Later(/*drained=*/true);
  node_.clock().JumpWall(-absl::Hours(1));
  Report("a", drained);

  ASSERT_TRUE(node_.Drain("b", /*drain=*/false).ok());
  Report("a", drained);

  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a", "b"));
}

TEST_P(OffsetDrainsTest, ADrainOutlastsFinalisingAndCompaction) {
  ASSERT_TRUE(node_.Drain("b").ok());
  auto raised = OffsetNode::NewAnswer<absl::Status>();
  node_.core().RaiseFormat(kNewestFormatVersion, OffsetNode::Into(raised));
  ASSERT_TRUE(node_.Wait(raised).ok());
  const Drains drains = Report("a");
  ASSERT_THAT(drains, ElementsAre(Key("b")));

  const LogPosition end = node_.Status().log.end;
  while (node_.Status().log.begin < end) {
    ASSERT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
    node_.scheduler().RunFor(absl::Milliseconds(10));
  }
  Restart();

  EXPECT_EQ(Report("a"), drains);
}

TEST_P(OffsetDrainsTest, ImpossibleMarksAreIgnored) {
  const Drains drained = Later(/*drained=*/true);
  Drains given = drained;
  given.insert({{"a", {true, UINT64_MAX}}, {"c", {true, 0}}, {"no shard", {true, 1}}});

  EXPECT_EQ(Report("a", given), drained);
  EXPECT_THAT(ShardsOfNewTopic(), ElementsAre("a"));
}

TEST(DrainsRecordTest, EncodesToTheBytesThatAreOnDisk) {
  const Drains drains{{"a", {false, 1}}, {"b", {true, 300}}};

  const std::string bytes = index::Encode(drains);

  EXPECT_EQ(absl::BytesToHexString(bytes), "0a050a016118010a080a0162100118ac02");
  EXPECT_EQ(index::DecodeDrains(bytes).value(), drains);
  EXPECT_TRUE(absl::IsDataLoss(index::DecodeDrains(bytes.substr(0, bytes.size() - 1)).status()));
}

}  // namespace
}  // namespace fulmar::offset
