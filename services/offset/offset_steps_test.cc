// No step of the offset service grows with what it stores. Method: several times more groups than the bounds, and an
// index that counts the work of each task of the simulation.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/sim/test_seed.h"
#include "services/index/deleted.h"
#include "services/index/rows/step_work_testing.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

constexpr int kGroups = 4000;
constexpr int64_t kMostWork = 1500;  // a slice of the sweep passes 512 rows, and may delete them all

class OffsetStepsTest : public testing::Test {
 protected:
  void SetUp() override {
    auto kv = std::make_unique<index::StepCountingKv>();
    kv_ = kv.get();
    node_.UseIndex(std::move(kv));
    node_.options().deleted.keep = absl::ZeroDuration();
    Start();
    ASSERT_TRUE(node_.Claim("s", 1).ok());
    const std::vector<uint32_t> topics = {node_.EnsureTopic("even")->topic_id, node_.EnsureTopic("odd")->topic_id};
    OffsetNode::Progress progress;
    for (size_t i = 0; i < kGroups; ++i) {
      progress.push_back({.group = absl::StrCat("g", i), .topic_id = topics[i % 2]});
      progress.back().sequence = 1;
      node_.core().EnsureGroup({.name = progress.back().group}, [](const auto& made) { ASSERT_TRUE(made.ok()); });
    }
    Watch();
    node_.core().Write(std::string("s"), Term{1}, std::move(progress),
                       [](const auto& kept) { ASSERT_TRUE(kept.ok()); });
    Watch();
  }
  void Start() {
    kv_->CountOnly(between_lives_);  // the executor of the last life is about to be destroyed
    ASSERT_TRUE(node_.Start().ok());
    kv_->CountOnly(node_.shard());
  }
  // Runs for a second, and fails at a step that does too much.
  void Watch() {
    kv_->EndStep();
    index::MostWork most;
    const auto after_each_task = [&] {
      most.Add(kv_->EndStep());
      return false;
    };
    node_.scheduler().RunUntil(after_each_task, absl::Seconds(1));
    EXPECT_LE(std::max({most.rows, most.rows_to_apply, most.visits}), kMostWork);
  }
  int64_t RowsOfProgress() {
    return std::ranges::count_if(node_.IndexContents(), [](const auto& row) { return row.first.starts_with('P'); });
  }

  OffsetNode node_{sim::TestSeed()};
  sim::SimExecutor between_lives_{node_.scheduler(), "between"};
  index::StepCountingKv* kv_ = nullptr;
};

TEST_F(OffsetStepsTest, AClaimGetsAllProgressInBoundedSteps) {
  const auto claimed = OffsetNode::NewAnswer<absl::StatusOr<OffsetNode::Progress>>();

  node_.core().Claim(std::string("s"), Term{2}, OffsetNode::Into(claimed));
  Watch();

  EXPECT_EQ(std::ssize(node_.Wait(claimed).value()), kGroups);
}

TEST_F(OffsetStepsTest, GroupsAreListedAndRemindedOfInBoundedSteps) {
  const auto listed = OffsetNode::NewAnswer<absl::StatusOr<std::vector<index::GroupDefinition>>>();
  const auto reminded = OffsetNode::NewAnswer<absl::Status>();

  node_.core().ListGroups(OffsetNode::Into(listed));
  Watch();
  index::Definitions known{.groups = node_.Wait(listed).value()};
  known.groups.push_back({.name = "lost"});
  node_.core().Remind(known, OffsetNode::Into(reminded));
  Watch();

  EXPECT_EQ(std::ssize(known.groups), kGroups + 1);
  EXPECT_TRUE(node_.Wait(reminded).ok());
  EXPECT_EQ(node_.Status().sizes.groups, size_t{kGroups + 1});
}

TEST_F(OffsetStepsTest, AWatchGetsEverythingInBoundedStepsAndThenWhatChangedMeanwhile) {
  std::vector<uint64_t> versions;
  node_.reader().Pause();
  const auto watch = node_.core().WatchDefinitions(0, [&](const index::DefinitionEvent& event) {
    if (VersionOf(event) != 0) versions.push_back(VersionOf(event));
  });
  Watch();
  ASSERT_TRUE(node_.DeleteGroup("g7").ok());

  node_.reader().Resume();
  Watch();

  EXPECT_EQ(std::ssize(versions), 2 + kGroups + 1);
  EXPECT_TRUE(std::ranges::is_sorted(versions));
}

TEST_F(OffsetStepsTest, TheProgressOfADeletedTopicGoesInBoundedSteps) {
  node_.core().DeleteTopic("odd", [](const absl::Status& deleted) { EXPECT_TRUE(deleted.ok()); });
  Watch();
  node_.ConfirmDeletions("s", 1);
  Watch();

  EXPECT_EQ(RowsOfProgress(), kGroups / 2);
}

TEST_F(OffsetStepsTest, WhatACrashLeavesOfThatProgressIsNeverClaimedAndGoesToo) {
  ASSERT_TRUE(node_.DeleteTopic("odd").ok());
  node_.PurgeDeleted();
  ASSERT_TRUE(kv_->Flush().ok());
  node_.Kill();
  ASSERT_GT(RowsOfProgress(), kGroups / 2);

  OffsetState left(*kv_, 10);
  ASSERT_TRUE(left.Load().ok());
  EXPECT_EQ(std::ssize(left.ReadClaimed("s").value()), kGroups / 2);
  Start();
  Watch();

  EXPECT_EQ(RowsOfProgress(), kGroups / 2);
}

// The group "wide" has as many rows as all others together.
class WideGroupStepsTest : public OffsetStepsTest {
 protected:
  void SetUp() override {
    OffsetStepsTest::SetUp();
    node_.Kill();
    node_.options().deleted.keep = absl::Hours(1);
    Start();
    ASSERT_TRUE(node_.Claim("s", 1).ok());
    hidden_ = index::HiddenName(index::IdOf(node_.EnsureGroup("wide").value()));
    topic_id_ = node_.GetTopic("even")->topic_id;
    OffsetNode::Progress progress;
    for (int i = 0; i < kGroups; ++i) progress.push_back(RowOf(i, /*cursor=*/7, /*sequence=*/5));
    ASSERT_TRUE(node_.Write("s", 1, std::move(progress)).ok());
  }
  index::QueueProgress RowOf(int client, int64_t cursor, uint64_t sequence) const {
    return {.group = "wide",
            .topic_id = topic_id_,
            .cursor = cursor,
            .sequence = sequence,
            .instance = absl::StrCat("c", client),
            .seen = absl::UnixEpoch()};
  }
  void DeleteUntilItsRowsMove() {
    node_.core().DeleteGroup("wide", [](const absl::Status&) {});
    ASSERT_TRUE(node_.scheduler().RunUntil([this] { return kv_->Get("M").has_value(); }, absl::Seconds(1)));
  }
  static int64_t Count(const OffsetNode::Progress& claimed, const std::string& group, int64_t cursor) {
    return std::ranges::count_if(claimed, [&](const auto& row) { return row.group == group && row.cursor == cursor; });
  }

  std::string hidden_;
  uint32_t topic_id_ = 0;
};

TEST_F(WideGroupStepsTest, ItsProgressIsSetAsideInBoundedSteps) {
  node_.core().DeleteGroup("wide", [](const absl::Status& deleted) { EXPECT_TRUE(deleted.ok()); });
  Watch();

  EXPECT_FALSE(kv_->Get("M").has_value());
  EXPECT_EQ(Count(node_.Claim("s", 1).value(), hidden_, 7), kGroups);
}

TEST_F(WideGroupStepsTest, MeanwhileAndAfterACrashItIsNotMixedWithThatOfANewGroupOfItsName) {
  DeleteUntilItsRowsMove();
  ASSERT_TRUE(kv_->Flush().ok());
  node_.Kill();
  index::MemKv copy;
  index::KvBatch rows;
  for (const auto& [key, value] : kv_->Contents()) rows.Put(key, value);
  copy.Write(rows);

  OffsetState left(copy, 10);
  ASSERT_TRUE(left.Load().ok());
  EXPECT_EQ(Count(left.ReadClaimed("s").value(), hidden_, 7), kGroups);
  EXPECT_EQ(std::ssize(left.ReadProgress("s", hidden_, topic_id_).value()), kGroups);
  EXPECT_TRUE(left.ReadProgress("s", "wide", topic_id_).value().empty());
  const ProgressRecord of_new_group{"s", Term{1}, {RowOf(999, /*cursor=*/1, /*sequence=*/1)}};
  const log::AppliedRecord record{log::RecordType::kProgress, index::ReadApplied(copy).position,
                                  common::SharedBytes(Encode(of_new_group))};
  ASSERT_TRUE(left.Apply({.end = record.position, .records = {&record, 1}}, [](const auto&) {}).ok());
  ASSERT_TRUE(left.moves_progress());
  while (left.sweeps()) left.SweepSome();

  const OffsetNode::Progress claimed = left.ReadClaimed("s").value();
  EXPECT_EQ(Count(claimed, hidden_, 7), kGroups);
  EXPECT_EQ(Count(claimed, "wide", 1), 1);
  EXPECT_EQ(std::ssize(claimed), (2 * kGroups) + 1);
  Start();
  node_.scheduler().RunFor(absl::Seconds(1));
  EXPECT_FALSE(kv_->Get("M").has_value());
}

}  // namespace
}  // namespace fulmar::offset
