// Goal: whatever breaks, replicas agree, nothing acknowledged is lost, and never do two of them believe that they may answer; when nothing breaks
// any more, all come to the same log by themselves. Method: storms over three replicas from one seed, and a checker that looks after every task.
// The checker is shown to notice planted bugs.
//   FULMAR_SEED=<seed> replays; FULMAR_LOG_STORMS=<n> makes it longer (default 20).

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

class Storm {
 public:
  explicit Storm(uint64_t seed) : group(seed) {
    group.options.cache_bytes = 4 << 10;
    group.options.max_message_bytes = 4 << 10;
  }

  void Run(absl::Duration time) {
    group.scheduler.RunUntil([this] { Look(); return !problems.empty(); }, time);
  }

  void Rage(absl::Duration length) {
    group.StartAll();
    const absl::Duration end = group.clock.Steady() + length;
    while (group.clock.Steady() < end && problems.empty()) {
      Run(absl::Milliseconds(Draw(300)));
      for (uint64_t i = Draw(10); i > 0; --i) Append();
      if (Draw(3) == 0) Strike();
      RestartFaulted();
    }
  }

  // While the leader is frozen the others elect: one has gone on to the next term, another one has not. Then the leader wakes up, is heard by that one
  // for a moment and is cut off, while messages of the election are still on their way.
  void WakeALeaderDuringElection() {
    LogNode* const leader = group.Leader();
    if (leader == nullptr) return;
    const uint64_t id = LogGroup::IdOf(leader);
    const Term term = leader->Stats().term;
    uint64_t ahead = 0;
    const auto others_elect = [&] {
      Look();
      bool has_no_leader = false;
      for (const auto& [other, replica] : group.replicas) {
        if (other == id || replica->node == nullptr) continue;
        const ReplicaGroup seen = replica->node->OnShard([&, node = replica->node.get()] { return node->log().Replicas(); });
        if (seen.term > term) ahead = other;
        has_no_leader = has_no_leader || (seen.term == term && seen.leader == 0);
      }
      return !problems.empty() || (ahead != 0 && has_no_leader);
    };
    group.network.weather.max_delay = absl::Milliseconds(200);
    leader->Freeze();
    group.scheduler.RunUntil(others_elect, absl::Seconds(3));
    group.network.weather = {};
    group.network.Cut(id, ahead);
    group.network.Cut(ahead, id);
    leader->Resume();
    Run(absl::Milliseconds(Draw(20)));
    group.CutOff(id);
    Later(absl::Seconds(3), [this] { group.network.Heal(); });
  }

  void CalmDown() {
    group.network.Heal();
    group.network.weather = {};
    for (const auto& [id, replica] : group.replicas) {
      replica->files.SetCapacity(std::nullopt);
      if (replica->node != nullptr) replica->node->Resume();
    }
    // Faults that were ordered may still strike.
    for (int i = 0; i < 500 && problems.empty(); ++i) {
      for (const auto& [id, replica] : group.replicas)
        if (replica->node == nullptr) Restart(id);
      RestartFaulted();
      TakeInTheEmpty();
      Run(absl::Milliseconds(120));  // more than a tick, after which followers know of the last commit
      if (i > 20 && AllAgree()) break;
      Append();
    }
    if (problems.empty() && !AllAgree()) Problem("after a minute of calm the replicas still differ");
    for (const auto& [id, replica] : group.replicas) {
      if (!problems.empty()) return;
      const LogPosition begin = std::max(replica->node->Segments().front().base, removed_before_copy_[id]);
      for (const int64_t position : promised_)
        if (position >= begin.value && !has_[id].contains(position)) Problem(absl::StrCat("replica ", id, " lacks the record at ", position));
    }
  }

  LogGroup group;
  std::vector<std::string> problems;
  int64_t acknowledged = 0, begun_anew = 0, stores_taken = 0;

 private:
  struct Said {
    LogIndex index;
    std::string body;
    friend bool operator==(const Said&, const Said&) = default;
  };

  uint64_t Draw(uint64_t below) { return group.random.Next() % below; }
  void Problem(std::string what) {
    if (problems.size() < 10) problems.push_back(std::move(what));
  }
  // What replicas have applied and may say at this moment.
  void Look() {
    int holders = 0;
    for (const auto& [id, replica] : group.replicas) {
      if (replica->node == nullptr) continue;
      const RecordingMachine& machine = replica->node->machine;
      if (machine.forgotten != forgotten_[id]) {
        forgotten_[id] = machine.forgotten;
        ++begun_anew;
        looked_[id] = 0;
        has_[id].clear();
        removed_before_copy_[id] = {};
      }
      if (machine.stores_taken != taken_[id]) {
        taken_[id] = machine.stores_taken;
        ++stores_taken;
        removed_before_copy_[id] = removed_below_;
      }
      for (size_t& at = looked_[id]; at < machine.records.size(); ++at) {
        const RecordingMachine::Record& record = machine.records[at];
        const auto [known, is_new] = said_.try_emplace(record.position.value, Said{record.index, record.body});
        if (!is_new && known->second != Said{record.index, record.body})
          Problem(absl::StrCat("replica ", id, " applied another record at position ", record.position.value));
        has_[id].insert(record.position.value);
      }
      if (!replica->node->HoldsLease()) continue;
      ++holders;
      if (machine.applied.index < newest_promise_)
        Problem(absl::StrCat("replica ", id, " may answer, but lacks entry ", newest_promise_.value));
    }
    if (holders > 1) Problem("two replicas hold a lease");
  }

  // Whoever was killed before it had heard of the new log may take it as a learner only, and votes when it has everything.
  void TakeInTheEmpty() {
    LogNode* const leader = group.Leader();
    if (leader == nullptr) return;
    const std::vector<ReplicaState> members = leader->OnShard([&] { return leader->log().Replicas(); }).replicas;
    for (const auto& [id, replica] : group.replicas) {
      if (replica->node == nullptr) continue;
      const ReplicaGroup own = replica->node->OnShard([&, node = replica->node.get()] { return node->log().Replicas(); });
      const auto member = std::find_if(members.begin(), members.end(), [id = id](const ReplicaState& one) { return one.id == id; });
      MemberChange change{.kind = MemberChange::Kind::kAddLearner, .id = id};
      if (member != members.end()) {
        if (member->voter && own.has_log) continue;
        if (!member->voter && !own.following) continue;
        change.kind = member->voter ? MemberChange::Kind::kRemove : MemberChange::Kind::kAddVoter;
      }
      leader->OnShard([&] {
        leader->log().ChangeMembers({change}, [](const absl::Status&) {});
        return true;
      });
    }
  }

  // All have applied the same.
  bool AllAgree() {
    const LogNode* const leader = group.Leader();
    if (leader == nullptr) return false;
    for (const auto& [id, replica] : group.replicas)
      if (replica->node == nullptr || replica->node->machine.applied.index != leader->machine.applied.index) return false;
    return true;
  }

  void Append() {
    LogNode* const leader = group.Leader();
    if (leader == nullptr) return;
    leader->OnShard([&] {
      leader->log().Append(RecordType::kMessage, BodyOf(next_++, 20 + Draw(Draw(20) == 0 ? 5000 : 300)), Durability::kSync, AppendClass::kUser,
                           [this](const absl::StatusOr<RecordPlace>& place) {
                             if (!place.ok()) return;
                             ++acknowledged;
                             promised_.insert(place->position.value);
                             newest_promise_ = std::max(newest_promise_, place->index);
                           });
    });
  }

  void Later(absl::Duration most, std::function<void()> task) {
    fate_.After(absl::Milliseconds(Draw(static_cast<uint64_t>(absl::ToInt64Milliseconds(most)))), std::move(task));
  }

  void Strike() {
    const uint64_t id = 1 + Draw(3);
    LogGroup::Replica& replica = *group.replicas[id];
    LogNode* const node = replica.node.get();
    const auto resume = [&replica] {
      if (replica.node != nullptr) replica.node->Resume();
    };
    switch (Draw(14)) {
      case 0:
      case 1:
      case 2:
        if (node == nullptr) break;
        End(id);
        Later(absl::Seconds(4), [this, id] {
          if (group.replicas[id]->node == nullptr) Restart(id);
        });
        break;
      case 3:
        if (node == nullptr) break;
        node->Freeze();
        Later(absl::Seconds(4), resume);
        break;
      case 4:
        if (node == nullptr) break;
        node->StallDisk();
        Later(absl::Seconds(2), resume);
        break;
      case 5:
      case 6: {
        const uint64_t how = Draw(3);
        for (uint64_t other = 1; other <= 3; ++other) {
          if (how != 0) group.network.Cut(id, other);
          if (how != 1) group.network.Cut(other, id);
        }
        Later(absl::Seconds(5), [this] { group.network.Heal(); });
        break;
      }
      case 7:
        group.network.weather.lost_per_mille = static_cast<uint32_t>(Draw(200));
        group.network.weather.doubled_per_mille = static_cast<uint32_t>(Draw(50));
        group.network.weather.late_per_mille = static_cast<uint32_t>(Draw(50));
        Later(absl::Seconds(5), [this] { group.network.weather = {}; });
        break;
      case 8: {
        constexpr sim::FileOp kOps[] = {sim::FileOp::kWrite, sim::FileOp::kSync, sim::FileOp::kSyncDir, sim::FileOp::kRename};
        replica.files.FailNth(kOps[Draw(4)], static_cast<int>(1 + Draw(20)), "", Draw(2) == 0 ? ENOSPC : EIO);
        break;
      }
      case 9:
        replica.files.SetOverwritesNeedSpace(Draw(2) == 0);
        replica.files.SetCapacity(replica.files.UsedBytes() + Draw(20 << 10));
        Later(absl::Seconds(3), [&replica] { replica.files.SetCapacity(std::nullopt); });
        break;
      case 10:
        if (LogNode* const leader = group.Leader()) leader->OnShard([&] { return leader->log().TransferLeader(id); }).IgnoreError();
        break;
      case 11:  // who was away for long begins anew
        if (LogNode* const leader = group.Leader()) {
          const std::vector<SegmentInfo> segments = leader->Segments();
          const LogPosition begin = segments[Draw(segments.size())].base;
          leader->RemoveSegmentsBelow(begin);
          removed_below_ = std::max(removed_below_, begin);
        }
        break;
      case 12:
      case 13:
        WakeALeaderDuringElection();
        break;
    }
  }

  void End(uint64_t id) {
    Look();
    applied_[id] = group.Node(id).machine.applied;
    records_[id] = std::move(group.Node(id).machine.records);
    if (Draw(2) == 0) {
      group.Kill(id);
    } else {
      group.Crash(id);
    }
  }

  void Restart(uint64_t id) {
    group.replicas[id]->files.SetCapacity(std::nullopt);
    looked_[id] = 0;
    forgotten_[id] = taken_[id] = 0;
    // The state machine's store is as new as it was, or lost.
    if (Draw(2) == 0) {
      applied_[id] = {};
      records_[id] = {};
      removed_before_copy_[id] = {};
    }
    const auto start = [&] { return group.TryStart(id, applied_[id], records_[id]); };
    absl::Status started = start();
    while (absl::StrContains(started.message(), "injected fault")) {
      group.replicas[id]->files.LosePower();
      started = start();
    }
    if (!started.ok()) Problem(absl::StrCat("replica ", id, " does not start: ", started.ToString()));
  }

  void RestartFaulted() {
    for (const auto& [id, replica] : group.replicas) {
      if (replica->node == nullptr || replica->node->machine.faults.empty()) continue;
      const absl::Status& why = replica->node->machine.faults.front();
      if (!absl::StrContains(why.message(), "injected fault"))
        Problem(absl::StrCat("replica ", id, " failed without a reason: ", why.ToString()));
      End(id);
      Restart(id);
    }
  }

  sim::SimExecutor fate_{group.scheduler, "fate"};
  int next_ = 0;
  std::map<int64_t, Said> said_;        // by position: what any replica applied
  std::set<int64_t> promised_;          // positions
  LogIndex newest_promise_;
  std::map<uint64_t, std::set<int64_t>> has_;
  std::map<uint64_t, size_t> looked_;   // into the records of this life
  std::map<uint64_t, int> forgotten_, taken_;
  // A copy of a store may lack what a leader had removed by then, even if the log came from an earlier leader and still has it.
  LogPosition removed_below_;
  std::map<uint64_t, LogPosition> removed_before_copy_;
  std::map<uint64_t, AppliedPoint> applied_;
  std::map<uint64_t, std::vector<RecordingMachine::Record>> records_;
};

constexpr uint64_t kUsualStorms = 20;

uint64_t Storms() {
  uint64_t storms = kUsualStorms;
  if (const char* text = std::getenv("FULMAR_LOG_STORMS")) (void)absl::SimpleAtoi(text, &storms);
  return storms;
}

TEST(LogGroupTortureTest, NoStormBreaksAPromise) {
  int64_t acknowledged = 0, begun_anew = 0, stores_taken = 0;
  // The usual number of storms sometimes misses a rare path; then more follow.
  const auto has_missed_a_path = [&] { return Storms() >= kUsualStorms && (begun_anew == 0 || stores_taken == 0); };
  for (uint64_t i = 0; i < Storms() || (has_missed_a_path() && i < 10 * kUsualStorms); ++i) {
    const uint64_t seed = sim::TestSeed() + i;
    Storm storm(seed);
    storm.Rage(absl::Seconds(60));
    storm.CalmDown();
    ASSERT_THAT(storm.problems, ::testing::IsEmpty()) << "FULMAR_LOG_STORMS=1 FULMAR_SEED=" << seed;
    acknowledged += storm.acknowledged;
    begun_anew += storm.begun_anew;
    stores_taken += storm.stores_taken;
  }
  RecordProperty("acknowledged", absl::StrCat(acknowledged));
  EXPECT_GT(acknowledged, 0);
  if (Storms() < kUsualStorms) return;  // a storm that is repeated alone need not reach the rare paths
  EXPECT_GT(begun_anew, 0);
  EXPECT_GT(stores_taken, 0);
}

// Goal: leases are for one. Method: the moment in which that is hardest to keep, again and again.
TEST(LogGroupTortureTest, ALeaderThatWakesUpDuringAnElectionSharesNoLease) {
  for (uint64_t i = 0; i < Storms(); ++i) {
    const uint64_t seed = sim::TestSeed() + i;
    Storm storm(seed);
    storm.group.StartAll();
    for (int round = 0; round < 50 && storm.problems.empty(); ++round) {
      storm.group.AwaitLeader();
      storm.Run(absl::Seconds(1));
      storm.WakeALeaderDuringElection();
      storm.Run(absl::Seconds(4));
    }
    ASSERT_THAT(storm.problems, ::testing::IsEmpty()) << "FULMAR_LOG_STORMS=1 FULMAR_SEED=" << seed;
  }
}

// What a mistake in the code would look like from outside.
struct PlantedBug {
  const char* name;
  void (*plant)(LogGroup& group);
};

class StandingClock final : public common::Clock {
 public:
  absl::Time Now() const override { return absl::UnixEpoch(); }
  absl::Duration Steady() const override { return absl::Hours(1); }
};

void Ignore(LogGroup& group, sim::FileOp op, const char* path) {
  for (const uint64_t id : group.options.voters) {
    group.replicas[id] = std::make_unique<LogGroup::Replica>(group, id, group.random.Next());
    group.replicas[id]->files.Ignore(op, path);
  }
}

constexpr PlantedBug kPlantedBugs[] = {
    {"entries are acknowledged before the sync", [](LogGroup& group) { Ignore(group, sim::FileOp::kSync, "segments"); }},
    {"the vote is not written", [](LogGroup& group) { Ignore(group, sim::FileOp::kWrite, "raft.state"); }},
    {"the vote is not synced", [](LogGroup& group) { Ignore(group, sim::FileOp::kSync, "raft.state"); }},
    {"the folder is not synced after a roll", [](LogGroup& group) { Ignore(group, sim::FileOp::kSyncDir, "segments"); }},
    {"a void tail stays in the file", [](LogGroup& group) { Ignore(group, sim::FileOp::kTruncate, "segments"); }},
    {"a lease never runs out",
     [](LogGroup& group) {
       static StandingClock clock;
       group.clock_of_processes = &clock;
     }},
};

// In a process of its own, since a check of the code may end it.
bool FindsIn(const PlantedBug& bug, uint64_t seed) {
  const pid_t child = fork();
  if (child == 0) {
    if (std::freopen("/dev/null", "w", stderr) == nullptr) _exit(0);
    Storm storm(seed);
    bug.plant(storm.group);
    storm.Rage(absl::Seconds(60));
    storm.CalmDown();
    _exit(storm.problems.empty() ? 0 : 1);
  }
  int status = 0;
  waitpid(child, &status, 0);
  return status != 0;
}

TEST(LogGroupTortureTest, PlantedBugsAreFound) {
  constexpr uint64_t kMostStorms = 100;
  constexpr PlantedBug kNone = {"none", [](LogGroup& group) { Ignore(group, sim::FileOp::kSync, "no such file"); }};
  EXPECT_FALSE(FindsIn(kNone, sim::TestSeed())) << "something else is found";
  for (const PlantedBug& bug : kPlantedBugs) {
    uint64_t storms = 0;
    bool found = false;
    while (!found && storms < kMostStorms) found = FindsIn(bug, sim::TestSeed() + storms++);
    EXPECT_TRUE(found) << bug.name;
    RecordProperty(bug.name, static_cast<int>(storms));
  }
}

}  // namespace
}  // namespace fulmar::log
