// A process that gets no file descriptors or no memory for a while, or no right to make files.
#include <cerrno>
#include <cstring>
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/base/status_fields.h"
#include "services/common/sim/test_seed.h"
#include "services/log/api/log_health.h"
#include "services/log/testing/log_test_node.h"

namespace fulmar::log {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;

class ShortageTest : public ::testing::TestWithParam<int> {
 protected:
  // The next large record begins a new segment, for which the spare is ready.
  ShortageTest() {
    Open();
    for (int i = 0; i < 9; ++i) EXPECT_TRUE(node_->AppendAndWait(BodyOf(i, 1000)).ok());
    scheduler_.RunUntilIdle();
  }

  void Open() {
    node_.reset();
    node_ = std::make_unique<LogNode>(files_, scheduler_, random_, SmallLog());
    EXPECT_TRUE(node_->OpenAndLead().ok());
    scheduler_.RunUntilIdle();
  }

  void ExpectWellAndDurable() {
    EXPECT_THAT(node_->machine.faults, IsEmpty());
    EXPECT_THAT(node_->machine.space, IsEmpty());
    EXPECT_TRUE(node_->Stats().shortage.ok());
    const std::vector<std::string> bodies = node_->machine.Bodies();
    node_->Crash();
    files_.LosePower();
    Open();
    EXPECT_EQ(node_->machine.Bodies(), bodies);
  }

  sim::SimClock clock_;
  sim::SeededRandom random_{sim::TestSeed()};
  sim::SimScheduler scheduler_{clock_};
  sim::SimFiles files_{sim::TestSeed()};
  std::unique_ptr<LogNode> node_;
};

TEST_P(ShortageTest, ANewSegmentWaitsForItsEndWhileUsersAreToldTheCause) {
  files_.SetShortage(GetParam());
  const std::shared_ptr<Outcome> waiting = node_->Append(BodyOf(9, 8000));
  scheduler_.RunFor(absl::Minutes(1));

  EXPECT_FALSE(waiting->result.has_value());
  EXPECT_EQ(ReasonOf(node_->CanAppend(10)), Reason::kShortage);
  EXPECT_EQ(ReasonOf(node_->Stats().shortage), Reason::kShortage);
  EXPECT_TRUE(node_->Stats().space.ok());

  files_.SetShortage(0);
  scheduler_.RunFor(absl::Seconds(5));
  EXPECT_TRUE(waiting->result.has_value() && waiting->result->ok());
  EXPECT_TRUE(node_->AppendAndWait(BodyOf(10, 8000)).ok());
  ExpectWellAndDurable();
}

TEST_P(ShortageTest, WithoutASpareTheOpenSegmentGrowsUntilThereIsOne) {
  for (int nth = 1; nth <= 5; ++nth) files_.FailNth(sim::FileOp::kOpen, nth, ".tmp", GetParam());
  ASSERT_TRUE(node_->AppendAndWait(BodyOf(9, 8000)).ok());
  const absl::Duration begin = clock_.Steady();

  for (int i = 10; i < 20; ++i) ASSERT_TRUE(node_->AppendAndWait(BodyOf(i, 8000)).ok());

  EXPECT_LT(clock_.Steady() - begin, absl::Seconds(1));
  EXPECT_EQ(node_->Segments().size(), 2U);
  scheduler_.RunFor(absl::Minutes(1));
  EXPECT_EQ(files_.PendingFaults(), 0U);
  ASSERT_TRUE(node_->AppendAndWait(BodyOf(20, 8000)).ok());
  EXPECT_EQ(node_->Segments().size(), 3U);
  ExpectWellAndDurable();
}

TEST_P(ShortageTest, WhicheverCallMeetsItNothingAcknowledgedIsLost) {
  using sim::FileOp;
  int number = 9;
  for (const FileOp op : {FileOp::kOpen, FileOp::kWrite, FileOp::kSync, FileOp::kRename, FileOp::kSyncDir}) {
    for (int nth = 1; nth <= 4; ++nth) {
      files_.FailNth(op, nth, "", GetParam());
      while (files_.PendingFaults() > 0) {
        ASSERT_EQ(node_->AppendAndWait(BodyOf(number++, 3000)).status(), absl::OkStatus());
      }
      scheduler_.RunFor(absl::Seconds(5));
      ExpectWellAndDurable();
    }
  }
}

TEST_P(ShortageTest, ALogThatWaitsCanBeStoppedAndReportsNoFault) {
  const std::vector<std::string> bodies = node_->machine.Bodies();
  files_.SetShortage(GetParam());
  node_->Append(BodyOf(9, 8000));
  scheduler_.RunFor(absl::Seconds(5));

  node_->StopAndClose();

  EXPECT_THAT(node_->machine.faults, IsEmpty());
  files_.KillProcess();
  Open();
  EXPECT_EQ(node_->machine.Bodies(), bodies);
}

INSTANTIATE_TEST_SUITE_P(Errors, ShortageTest, ::testing::Values(EMFILE, ENFILE, ENOMEM));

class ForbiddenFolderTest : public ShortageTest {};

TEST_P(ForbiddenFolderTest, ItIsNamedAndNotTakenForAFullDiskWhileTheOpenSegmentGrows) {
  for (int nth = 1; nth <= 20; ++nth) files_.FailNth(sim::FileOp::kOpen, nth, ".tmp", GetParam());

  for (int i = 9; i < 20; ++i) ASSERT_EQ(node_->AppendAndWait(BodyOf(i, 8000)).status(), absl::OkStatus());

  const LogStats stats = node_->Stats();
  EXPECT_FALSE(stats.space_exhausted);
  EXPECT_EQ(stats.space, absl::OkStatus());
  EXPECT_THAT(HealthWithLog(absl::OkStatus(), stats, Serves::kYes).message(), HasSubstr(std::strerror(GetParam())));
  scheduler_.RunFor(absl::Minutes(1));
  EXPECT_EQ(HealthWithLog(absl::OkStatus(), node_->Stats(), Serves::kYes), absl::OkStatus());
  ASSERT_TRUE(node_->AppendAndWait(BodyOf(20, 8000)).ok());
  EXPECT_EQ(node_->Segments().size(), 3U);
  ExpectWellAndDurable();
}

INSTANTIATE_TEST_SUITE_P(Errors, ForbiddenFolderTest, ::testing::Values(EACCES, EPERM));

}  // namespace
}  // namespace fulmar::log
