// Goal: raft.state can always be opened, and never goes back behind a state that somebody has relied on.
// Method: every short series of failed writes, failed syncs and restarts, with a loss of power at its end.
#include "services/log/format/raft_state.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/sim/sim_files.h"

namespace fulmar::log {
namespace {

constexpr const char* kPath = "/raft.state";

struct Step {
  const char* name;
  bool restarts = false;  // otherwise it writes the next term
  std::optional<sim::FileOp> fails;
  int nth = 0;
};
constexpr std::array kSteps = {
    Step{"write"},
    Step{"write, 1st pwrite fails", false, sim::FileOp::kWrite, 1},
    Step{"write, 2nd pwrite fails", false, sim::FileOp::kWrite, 2},
    Step{"write, 3rd pwrite fails", false, sim::FileOp::kWrite, 3},
    Step{"write, 1st sync fails", false, sim::FileOp::kSync, 1},
    Step{"write, 2nd sync fails", false, sim::FileOp::kSync, 2},
    Step{"write, 3rd sync fails", false, sim::FileOp::kSync, 3},
    Step{"restart", true},
    Step{"restart, 1st pwrite fails", true, sim::FileOp::kWrite, 1},
    Step{"restart, 2nd pwrite fails", true, sim::FileOp::kWrite, 2},
    Step{"restart, 1st sync fails", true, sim::FileOp::kSync, 1},
    Step{"restart, 2nd sync fails", true, sim::FileOp::kSync, 2},
};

// Two terms differ in the first and in the last sector of a slot, so that nearly every torn write damages it.
RaftState StateOf(int64_t term) {
  return {.shard_name = "shard-0", .term = {term}, .replaced_by = LogStart{.index = {term}}};
}

class Replica {
 public:
  explicit Replica(uint64_t disk) : files_(disk), file_(RaftStateFile::Create(files_, kPath, StateOf(1)).value()) {
    EXPECT_TRUE(files_.SyncDir("/").ok());
  }

  absl::Status Do(const Step& step) {
    if (file_ == nullptr && !step.restarts) return absl::OkStatus();
    if (step.fails.has_value()) files_.FailNth(*step.fails, step.nth);
    const absl::Status status = step.restarts ? Restart() : Write();
    const bool struck = step.fails.has_value() && files_.PendingFaults() == 0;
    files_.ForgetFaults();
    return struck ? absl::OkStatus() : status;
  }

  absl::Status LosePower() {
    files_.LosePower();
    return Restart();
  }

 private:
  absl::Status Write() {
    const absl::Status written = file_->Write(StateOf(++tried_));
    if (written.ok()) relied_on_ = tried_;
    return written;
  }

  absl::Status Restart() {
    files_.KillProcess();
    file_ = nullptr;
    auto opened = RaftStateFile::Open(files_, kPath);
    if (!opened.ok()) return opened.status();
    file_ = *std::move(opened);
    const int64_t term = file_->state().term.value;
    if (term < relied_on_) return absl::DataLossError(absl::StrCat("term ", term, " after term ", relied_on_));
    relied_on_ = term;
    return absl::OkStatus();
  }

  sim::SimFiles files_;
  std::unique_ptr<RaftStateFile> file_;
  int64_t tried_ = 1, relied_on_ = 1;
};

TEST(RaftStateFileTest, NoSeriesOfErrorsAndRestartsLosesWhatWasReliedOn) {
  constexpr uint64_t kChoices = kSteps.size(), kSeries = kChoices * kChoices * kChoices * kChoices;
  constexpr uint64_t kDisks = 4;  // each tears its writes in other places
  for (uint64_t disk = 0; disk < kDisks * kSeries; ++disk) {
    Replica replica(disk);
    std::string story;
    for (uint64_t digit = 1; digit < kSeries; digit *= kChoices) {
      const Step& step = kSteps.at(disk / digit % kChoices);
      absl::StrAppend(&story, step.name, "; ");
      ASSERT_EQ(replica.Do(step), absl::OkStatus()) << story;
    }
    ASSERT_EQ(replica.LosePower(), absl::OkStatus()) << story << "the power goes";
  }
}

}  // namespace
}  // namespace fulmar::log
