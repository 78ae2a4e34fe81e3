// Goal: a log of format version 1 to 3 is served only after its migration, which needs the operator's consent, keeps
// everything, and survives crashes and full disks. Method: the test appends the records of an old program to a bare
// log.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using log::RecordType;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

// Writes a log as a program did that knew no rosters.
class OldProgram final : private log::StateMachine {
 public:
  explicit OldProgram(OffsetNode& node) : node_(node) {
    log_ = log::ReplicatedLog::Open(node.options().log,
                                    {node.files(), node.clock(), node.random(), shard_, writer_, reader_}, *this, {})
               .value();
    shard_.Post([this] { log_->Start(); });
    FULMAR_CHECK(node.scheduler().RunUntil([this] { return leads_; }, absl::Seconds(10)));
  }
  OldProgram(const OldProgram&) = delete;
  OldProgram& operator=(const OldProgram&) = delete;
  ~OldProgram() override {
    for (sim::SimExecutor* const executor : {&shard_, &writer_, &reader_}) executor->Stop();
  }

  absl::Status Append(RecordType type, const std::string& body) {
    const auto place = OffsetNode::NewAnswer<absl::StatusOr<log::RecordPlace>>();
    shard_.Post([&] {
      log_->Append(type, body, log::Durability::kSync, log::AppendClass::kInternal, OffsetNode::Into(place));
    });
    return node_.Wait(place).status();
  }

 private:
  void Apply(const log::AppliedEntry& /*entry*/) override {}
  void OnLeader(Term /*term*/) override { leads_ = true; }
  void OnFollower(Term /*term*/) override {}
  void OnFault(const absl::Status& why) override { ADD_FAILURE() << why; }
  void OnSpace(bool /*exhausted*/) override {}
  void Forget(absl::AnyInvocable<void() &&> /*done*/) override {}
  uint32_t FormatVersion() const override { return kFirstFormatVersion; }

  OffsetNode& node_;
  sim::SimExecutor shard_{node_.scheduler(), "old"}, writer_{node_.scheduler(), "old"},
      reader_{node_.scheduler(), "old"};
  std::unique_ptr<log::ReplicatedLog> log_;
  bool leads_ = false;
};

// Shard "a" is in use, "b" was drained, and so was "c", which has never called this log.
class OffsetMigrationTest : public ::testing::TestWithParam<uint32_t> {
 protected:
  void WriteOldData(OffsetNode& node, bool fills_disk = false) const {
    OldProgram old(node);
    const DefinitionCounters counters{.next_topic_id = 2, .version = 7};
    const std::vector<std::pair<RecordType, std::string>> records = {
        {RecordType::kClaim, Encode(ClaimRecord{"a", Term{3}})},
        {RecordType::kClaim, Encode(ClaimRecord{"b", Term{2}, /*draining=*/true})},
        {RecordType::kClaim, Encode(ClaimRecord{"c", Term(), /*draining=*/true})},
        {RecordType::kTopicDefinition, Encode(TopicRecord{counters, topic_})},
        {RecordType::kGroupDefinition, Encode(GroupRecord{counters, {.name = "g", .version = 2}})},
        {RecordType::kProgress, Encode(ProgressRecord{"a", Term{3}, {progress_}})}};
    for (const auto& [type, body] : records) ASSERT_TRUE(old.Append(type, body).ok());
    if (GetParam() > kFirstFormatVersion) {
      ASSERT_TRUE(old.Append(RecordType::kClusterFormat, index::EncodeFormatRecord(GetParam())).ok());
    }
    if (!fills_disk) return;
    node.files().SetCapacity(node.files().UsedBytes());
    while (old.Append(RecordType::kDefinitionCounters, Encode(counters)).ok()) {
    }
  }

  void ExpectEverything(OffsetNode& node) const {
    index::ShardLog shard("a", 0xa, "a:8081");
    EXPECT_THAT(node.Claim(shard, 4).value(), ElementsAre(progress_));
    EXPECT_EQ(node.core().format_version(), kOldestRunningFormat);
    EXPECT_EQ(node.GetTopic("t").value(), topic_);
    EXPECT_THAT(node.EnsureTopic("new").value().shards, ElementsAre("a"));
    OffsetState stored(node.kv(), 10);
    ASSERT_TRUE(stored.Load().ok());
    EXPECT_EQ(stored.drains(), (index::Drains{{"b", {true, 7}}, {"c", {true, 7}}}));
  }

  static std::vector<RecordType> RecordsOf(OffsetNode& node) {
    std::vector<RecordType> types;
    const auto add = [&types](const log::AppliedEntry& entry) {
      for (const log::AppliedRecord& record : entry.records) types.push_back(record.type);
      return true;
    };
    FULMAR_CHECK(log::ScanLog(node.files(), node.options().log.dir, add).ok());
    return types;
  }

  const testing::ScopedTrace trace_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  const index::TopicDefinition topic_{.name = "t", .topic_id = 1, .version = 1, .shards = {"a"}};
  const index::QueueProgress progress_{.group = "g", .topic_id = 1, .cursor = 5};
  OffsetNode node_{sim::TestSeed(), /*segment_bytes=*/16 << 10};
};
INSTANTIATE_TEST_SUITE_P(Formats, OffsetMigrationTest, ::testing::Values(1, 2, 3));

TEST_P(OffsetMigrationTest, WithoutConsentNothingIsServedOrAppended) {
  WriteOldData(node_);
  const std::vector<RecordType> before = RecordsOf(node_);

  ASSERT_TRUE(node_.Start().ok());
  const absl::Status claimed = node_.Claim("a", 4).status();
  node_.core().NameCluster(1);
  node_.scheduler().RunFor(absl::Minutes(1));

  const auto names_both_ways = AllOf(HasSubstr("fulmarctl cluster finalize"), HasSubstr("--migrate"));
  EXPECT_TRUE(absl::IsUnavailable(claimed));
  EXPECT_THAT(claimed.ToString(), names_both_ways);
  EXPECT_FALSE(node_.Status().serving);
  EXPECT_THAT(node_.Status().health.ToString(), names_both_ways);
  EXPECT_EQ(node_.Status().replicas.history.cluster, 0U);
  EXPECT_EQ(RecordsOf(node_), before);
}

TEST_P(OffsetMigrationTest, TheFormatAndTheDrainsComeFirstAndOnlyOnce) {
  WriteOldData(node_);
  std::vector<RecordType> expected = RecordsOf(node_);
  expected.insert(expected.end(), {RecordType::kClusterFormat, RecordType::kDrains});
  node_.options().log.may_migrate = true;

  for (int life = 0; life < 2; ++life) {
    ASSERT_TRUE(node_.Start().ok());
    node_.scheduler().RunFor(absl::Seconds(1));
    node_.StopAndClose();
    EXPECT_EQ(RecordsOf(node_), expected);
  }

  node_.options().log.may_migrate = false;
  node_.ForgetIndex();
  ASSERT_TRUE(node_.Start().ok());
  ExpectEverything(node_);
}

TEST_P(OffsetMigrationTest, APowerFailureAfterAnyStepIsMadeUpFor) {
  bool was_done = false;
  for (int steps = 0; !was_done && !HasFailure(); ++steps) {
    SCOPED_TRACE(steps);
    OffsetNode node(sim::TestSeed() + static_cast<uint64_t>(steps), /*segment_bytes=*/16 << 10);
    WriteOldData(node);
    node.options().log.may_migrate = true;
    ASSERT_TRUE(node.Start().ok());

    for (int step = 0; step < steps; ++step) node.scheduler().RunOne();
    was_done = node.kv().Get(index::kDrainsKey).has_value();
    node.LosePower();

    ASSERT_TRUE(node.Start().ok());
    ExpectEverything(node);
  }
}

TEST_P(OffsetMigrationTest, ItGoesOnByItselfWhenAFullDiskHasRoomAgain) {
  WriteOldData(node_, /*fills_disk=*/true);
  node_.options().log.may_migrate = true;
  ASSERT_TRUE(node_.Start().ok());
  node_.scheduler().RunFor(absl::Seconds(10));
  ASSERT_EQ(node_.core().format_version(), GetParam());
  EXPECT_FALSE(node_.Status().serving);

  node_.files().SetCapacity(std::nullopt);
  node_.scheduler().RunFor(absl::Seconds(10));

  ExpectEverything(node_);
}

// The service's own version would otherwise migrate the shard.
TEST_P(OffsetMigrationTest, AnEmptyServiceNeedsConsentOnlyForAShardWithOldData) {
  ASSERT_TRUE(node_.Start().ok());
  index::ShardLog shard("a", 0xa, "a:8081");
  shard.format_version = GetParam();
  const auto checked = OffsetNode::NewAnswer<absl::Status>();

  node_.core().CheckCaller(shard, Term{1}, OffsetNode::Into(checked));

  EXPECT_THAT(node_.Wait(checked).ToString(), HasSubstr("--migrate"));
  EXPECT_THAT(node_.Claim(shard, 1).status().ToString(), HasSubstr("--migrate"));
  EXPECT_EQ(node_.core().format_version(), 0U);
  shard.is_empty = true;
  EXPECT_TRUE(node_.Claim(shard, 1).ok());
  EXPECT_EQ(node_.core().format_version(), kNewestFormatVersion);
}

}  // namespace
}  // namespace fulmar::offset
