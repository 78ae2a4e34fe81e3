// Several RaftCores on a network in memory: elections, replication, members, snapshots; and a storm of faults.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/sim/test_seed.h"
#include "services/log/raft/raft_core_test_group.h"

namespace fulmar::log {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using Type = RaftConfChange::Type;

void ProposeAll(TestGroup& group, uint64_t leader, const std::vector<uint64_t>& values) {
  for (uint64_t value : values) ASSERT_TRUE(group[leader].Propose(value).ok());
  group.Settle();
}

void Change(TestGroup& group, uint64_t leader, std::vector<RaftConfChange::Item> items) {
  absl::StatusOr<RaftCore::Place> place = group[leader].core().ProposeConfChange({std::move(items), "", false});
  ASSERT_TRUE(place.ok()) << place.status();
  group.Settle();
}

TEST(RaftCoreGroupTest, ThreeReplicasElectOneAndReplicateToAll) {
  TestGroup group(3);
  group.Tick(20);
  const uint64_t leader = group.Leader();
  ASSERT_NE(leader, 0u);

  ProposeAll(group, leader, {1, 2, 3});
  group.Tick(3);

  for (uint64_t id : group.ids()) {
    EXPECT_THAT(group[id].AppliedValues(), ElementsAre(1, 2, 3));
    EXPECT_EQ(group[id].core().Status().leader, leader);
  }
  for (const RaftPeer& peer : group[leader].core().Peers()) {
    EXPECT_TRUE(peer.voter);
    if (peer.id != leader) {
      EXPECT_EQ(peer.state, RaftPeer::State::kReplicate);
    }
    EXPECT_EQ(peer.matched, group[leader].core().Status().last_index);
  }
}

TEST(RaftCoreGroupTest, AppendMessagesNameTheEntriesWhosePayloadsMustTravel) {
  TestGroup group(3);
  group.Elect(1);
  group.Settle();
  const absl::StatusOr<RaftCore::Place> place = group[1].Propose(9);
  ASSERT_TRUE(place.ok());

  const std::vector<RaftMessage> messages = group[1].Work();

  ASSERT_THAT(messages, SizeIs(2));
  for (const RaftMessage& message : messages) {
    ASSERT_THAT(message.entries, SizeIs(1));
    EXPECT_EQ(message.entries[0].index, place->index);
    EXPECT_EQ(message.entries[0].term, place->term);
    EXPECT_EQ(message.entries[0].payload_bytes, 100u);
  }
}

TEST(RaftCoreGroupTest, ANewLeaderTakesOverAndTheOldOneFollows) {
  TestGroup group(3);
  group.Elect(1);
  ProposeAll(group, 1, {1});
  group.Cut(1);
  ASSERT_TRUE(group[1].Propose(666).ok());  // reaches nobody

  group.Tick(40);
  const uint64_t leader = group.Leader();
  ASSERT_TRUE(leader == 2 || leader == 3);
  EXPECT_FALSE(group[1].core().IsLeader()) << "check-quorum";
  ProposeAll(group, leader, {2});
  group.Heal();
  group.Tick(5);

  for (uint64_t id : group.ids()) EXPECT_THAT(group[id].AppliedValues(), ElementsAre(1, 2)) << id;
}

TEST(RaftCoreGroupTest, AFollowerBehindTheCompactionPointGetsASnapshot) {
  TestGroup group(3);
  group.serve_snapshots = false;
  group.Elect(1);
  group.Cut(3);
  ProposeAll(group, 1, {1, 2, 3});
  group[1].Compact(group[1].disk().applied);
  group[1].seen.clear();
  group.Heal();
  group.Tick(4);

  // The wish surfaces once, however often raft-rs repeats it.
  std::vector<RaftSnapshotWanted> wanted;
  for (const RaftReady& ready : group[1].seen) {
    wanted.insert(wanted.end(), ready.snapshots_wanted.begin(), ready.snapshots_wanted.end());
  }
  ASSERT_THAT(wanted, SizeIs(1));
  EXPECT_EQ(wanted[0].peer, 3u);
  EXPECT_EQ(wanted[0].at_least, group[1].disk().applied);
  EXPECT_THAT(group[3].AppliedValues(), IsEmpty());

  group[1].core().ProvideSnapshot(group[1].disk().applied, group[1].core().ConfState());
  group.Tick(4);
  EXPECT_THAT(group[3].AppliedValues(), ElementsAre(1, 2, 3));
  EXPECT_EQ(group[3].disk().stored.compacted, group[1].disk().stored.compacted);
  ProposeAll(group, 1, {4});
  group.Tick(3);
  EXPECT_THAT(group[3].AppliedValues(), ElementsAre(1, 2, 3, 4));
}

TEST(RaftCoreGroupTest, ALearnerReceivesButNeitherVotesNorCounts) {
  TestGroup group(1);
  group.Elect(1);
  group.AddReplica(2);
  Change(group, 1, {{Type::kAddLearner, 2}});
  ProposeAll(group, 1, {1, 2});
  group.Tick(3);
  EXPECT_THAT(group[2].AppliedValues(), ElementsAre(1, 2));
  EXPECT_EQ(group[2].core().Campaign().code(), absl::StatusCode::kInvalidArgument);

  group.Cut(2);
  ProposeAll(group, 1, {3});
  EXPECT_THAT(group[1].AppliedValues(), ElementsAre(1, 2, 3));

  for (int tick = 0; tick < 100; ++tick) group[2].core().Tick();
  EXPECT_EQ(group[2].core().Status().role, RaftRole::kFollower);
}

TEST(RaftCoreGroupTest, MembersAreAddedAndRemovedOneByOne) {
  TestGroup group(1);
  group.Elect(1);
  for (uint64_t id : {2, 3}) {
    group.AddReplica(id);
    Change(group, 1, {{Type::kAddVoter, id}});
  }
  ProposeAll(group, 1, {1});
  group.Tick(3);
  for (uint64_t id : group.ids()) {
    EXPECT_THAT(group[id].core().ConfState().voters, ElementsAre(1, 2, 3));
    EXPECT_THAT(group[id].AppliedValues(), ElementsAre(1));
  }

  Change(group, 1, {{Type::kRemove, 2}});
  group.Tick(3);
  EXPECT_THAT(group[3].core().ConfState().voters, ElementsAre(1, 3));
  group.Cut(2);
  ProposeAll(group, 1, {2});
  EXPECT_THAT(group[1].AppliedValues(), ElementsAre(1, 2));
}

TEST(RaftCoreGroupTest, SeveralMembersChangeAtOnceThroughAJointConfiguration) {
  TestGroup group(3);
  group.Elect(1);
  for (uint64_t id : {4, 5}) group.AddReplica(id);

  Change(group, 1, {{Type::kAddVoter, 4}, {Type::kAddVoter, 5}, {Type::kRemove, 2}, {Type::kAddLearner, 3}});
  group.Tick(5);

  const RaftConfState conf_state = group[1].core().ConfState();
  EXPECT_THAT(conf_state.voters, ElementsAre(1, 4, 5));
  EXPECT_THAT(conf_state.learners, ElementsAre(3));
  EXPECT_THAT(conf_state.voters_outgoing, IsEmpty());
  ProposeAll(group, 1, {1});
  group.Tick(3);
  for (uint64_t id : {1, 3, 4, 5}) EXPECT_THAT(group[id].AppliedValues(), ElementsAre(1)) << id;
}

// raft-rs panics when a leader goes on leading after it was removed.
TEST(RaftCoreGroupTest, ALeaderThatIsRemovedStepsDownAndTheOthersElect) {
  TestGroup group(3);
  group.Elect(1);
  ProposeAll(group, 1, {1});

  Change(group, 1, {{Type::kRemove, 1}});
  EXPECT_FALSE(group[1].core().IsLeader());
  group.Tick(60);

  const uint64_t leader = group.Leader();
  ASSERT_TRUE(leader == 2 || leader == 3) << leader;
  ProposeAll(group, leader, {2});
  EXPECT_THAT(group[leader].AppliedValues(), ElementsAre(1, 2));
}

TEST(RaftCoreGroupTest, LeadershipIsHandedOver) {
  TestGroup group(3);
  group.Elect(1);
  ProposeAll(group, 1, {1});

  EXPECT_EQ(group[1].core().TransferLeader(7).code(), absl::StatusCode::kNotFound);
  ASSERT_TRUE(group[1].core().TransferLeader(2).ok());
  EXPECT_EQ(group[1].Propose(9).status().code(), absl::StatusCode::kUnavailable);
  group.Settle();

  EXPECT_EQ(group.Leader(), 2u);
  EXPECT_FALSE(group[1].core().IsLeader());
  ProposeAll(group, 2, {2});
  group.Tick(3);
  EXPECT_THAT(group[1].AppliedValues(), ElementsAre(1, 2));
}

TEST(RaftCoreGroupTest, AReplicaThatComesBackDoesNotDisturb) {
  TestGroup group(3);
  group.Elect(1);
  const Term term = group[1].core().Status().term;
  group.Cut(3);
  group.Tick(100);
  EXPECT_EQ(group[3].core().Status().role, RaftRole::kPreCandidate);
  EXPECT_EQ(group[3].core().Status().term, term);

  group.Heal();
  group.Tick(20);

  EXPECT_EQ(group.Leader(), 1u);
  for (uint64_t id : group.ids()) EXPECT_EQ(group[id].core().Status().term, term);
}

TEST(RaftCoreGroupTest, ReadsLearnTheIndexFromAMajority) {
  TestGroup group(3);
  group.Elect(1);
  ProposeAll(group, 1, {1});
  const LogIndex committed = group[1].core().Status().committed;
  const auto reads = [&](uint64_t id) {
    std::vector<RaftReadState> states;
    for (const RaftReady& ready : group[id].seen) {
      states.insert(states.end(), ready.read_states.begin(), ready.read_states.end());
    }
    return states;
  };

  ASSERT_TRUE(group[1].core().ReadIndex("at the leader").ok());
  ASSERT_TRUE(group[2].core().ReadIndex("at a follower").ok());
  group.Settle();
  ASSERT_THAT(reads(1), SizeIs(1));
  EXPECT_EQ(reads(1)[0].index, committed);
  EXPECT_EQ(reads(1)[0].context, "at the leader");
  ASSERT_THAT(reads(2), SizeIs(1));
  EXPECT_EQ(reads(2)[0].context, "at a follower");

  group.Cut(1);
  ASSERT_TRUE(group[1].core().ReadIndex("alone").ok());
  group.Settle();
  EXPECT_THAT(reads(1), SizeIs(1)) << "no majority, no answer";
}

// Figure 8 of the Raft paper: an entry of an older term on a majority is not committed by counting.
TEST(RaftCoreGroupTest, EntriesOfOlderTermsCommitOnlyThroughOneOfTheCurrentTerm) {
  TestGroup group(3, [](RaftOptions& options) { options.max_message_payload_bytes = 1; });  // one entry per message
  group.Elect(1);
  group.Settle();
  // Entry 2 of term 1 reaches replica 2, whose answer is lost with the leader.
  const absl::StatusOr<RaftCore::Place> old = group[1].Propose(7);
  ASSERT_TRUE(old.ok());
  for (const RaftMessage& message : group[1].Work()) {
    if (message.to == 2) {
      ASSERT_TRUE(group[2].core().Step(message.bytes).ok());
    }
  }
  group[2].Work();
  group[2].Persist();
  group[2].Work();
  group.Cut(1);
  group.Tick(10);  // the leases run out
  ASSERT_TRUE(group[2].core().Campaign().ok());

  // By hand, until replica 3 has acknowledged the old entry and nothing else.
  const auto acknowledged = [&] {
    for (const RaftPeer& peer : group[2].core().Peers()) {
      if (peer.id == 3) return peer.matched;
    }
    return LogIndex{};
  };
  int rounds = 0;
  while (!(group[2].core().IsLeader() && acknowledged() >= old->index)) {
    ASSERT_LT(++rounds, 20);
    for (uint64_t from : {2, 3}) {
      std::vector<RaftMessage> messages = group[from].Work();
      group[from].Persist();
      std::vector<RaftMessage> more = group[from].Work();
      messages.insert(messages.end(), more.begin(), more.end());
      for (const RaftMessage& message : messages) {
        if (message.to != 1) group[message.to].core().Step(message.bytes).IgnoreError();
        if (group[2].core().IsLeader() && acknowledged() == old->index) break;
      }
    }
  }
  ASSERT_EQ(acknowledged(), old->index);
  EXPECT_LT(group[2].core().Status().committed, old->index) << "on a majority, but of an older term";

  group.Settle();
  EXPECT_GT(group[2].core().Status().committed, old->index);
  EXPECT_THAT(group[2].AppliedValues(), ElementsAre(7));
}

std::string Describe(const RaftReady& ready) {
  std::string text = absl::StrCat(ready.number, " persist=", ready.must_persist);
  if (ready.hard_state) absl::StrAppend(&text, " hs=", ready.hard_state->term.value, "/", ready.hard_state->vote);
  for (const RaftEntry& entry : ready.entries) absl::StrAppend(&text, " e", entry.index.value, "@", entry.term.value);
  for (const RaftEntry& entry : ready.committed) absl::StrAppend(&text, " c", entry.index.value);
  return text;
}

// A group under random faults. `record` gets everything that its replicas say.
class Storm {
 public:
  explicit Storm(uint64_t seed)
      : dice_(seed), group_(3, [seed](RaftOptions& options) {
          options.election_seed += seed;
          options.max_message_payload_bytes = 250;
        }) {
    group_.Tick(60);  // whoever misses the founding of the log is taken in as a learner, which nobody does here
  }

  void Run(int steps, std::string* record) {
    for (int step = 0; step < steps; ++step) {
      const uint64_t id = 1 + Below(3);
      switch (Below(12)) {
        case 0:
          group_[id].core().Tick();
          break;
        case 1:
        case 2:
          if (group_[id].Propose(next_value_).ok()) ++next_value_;
          break;
        case 3:
          group_[id].Persist(1 + Below(2));
          break;
        case 4:
          if (Below(20) == 0) group_[id].Crash(dice_());
          break;
        case 5:
          if (Below(10) == 0) group_[id].Compact(group_[id].disk().applied);
          break;
        default:
          Work(id, record);
          Deliver();
      }
    }
  }

  // What was applied anywhere is what is applied everywhere, in the same order.
  void CheckAgreement() {
    for (uint64_t id : {2, 3}) {
      const auto& one = group_[1].disk().applied_entries;
      const auto& other = group_[id].disk().applied_entries;
      for (size_t i = 0; i < std::min(one.size(), other.size()); ++i) ASSERT_EQ(one[i], other[i]) << i;
    }
  }

  // Calm weather: everything that is alive meets.
  void Calm() {
    for (const auto& [from, message] : group_.network) Lose(from, message);
    group_.network.clear();
    group_.Tick(80);
  }

  TestGroup& group() { return group_; }
  uint64_t proposed() const { return next_value_; }

 private:
  uint64_t Below(uint64_t n) { return dice_() % n; }

  void Work(uint64_t id, std::string* record) {
    TestReplica& replica = group_[id];
    replica.seen.clear();
    for (RaftMessage& message : replica.Work()) {
      absl::StrAppend(record, " m", message.to, ":", message.bytes);
      group_.network.emplace_back(id, std::move(message));
    }
    for (const RaftReady& ready : replica.seen) {
      absl::StrAppend(record, "\n", id, ": ", Describe(ready));
      if (ready.snapshots_wanted.empty()) continue;
      replica.core().ProvideSnapshot(replica.disk().applied, replica.core().ConfState());
    }
  }

  // Any message next: late, lost or twice.
  void Deliver() {
    if (group_.network.empty()) return;
    auto at = group_.network.begin() + Below(std::min<size_t>(group_.network.size(), 6));
    const auto [from, message] = *at;
    if (Below(20) != 0) group_.network.erase(at);
    if (Below(20) == 0) return Lose(from, message);
    const absl::Status status = group_[message.to].core().Step(message.bytes);
    ASSERT_TRUE(status.ok() || status.code() == absl::StatusCode::kUnavailable) << status;
    if (message.snapshot_index.value != 0) group_[from].core().ReportSnapshot(message.to, true);
  }

  // A transport knows when a snapshot did not arrive; of other messages it need not.
  void Lose(uint64_t from, const RaftMessage& message) {
    if (message.snapshot_index.value != 0) group_[from].core().ReportSnapshot(message.to, false);
  }

  std::mt19937_64 dice_;
  TestGroup group_;
  uint64_t next_value_ = 1;
};

// Goal: lost, late and repeated messages, slow disks, crashes and compaction never make two replicas apply different
// things. Method: random storms, then calm; compare all that was ever applied. Replay: FULMAR_SEED=<seed>.
TEST(RaftCoreGroupTest, ReplicasAgreeWhateverHappens) {
  constexpr uint64_t kStorms = 500;
  uint64_t applied = 0;
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + kStorms; ++seed) {
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed));
    Storm storm(seed);
    std::string record;
    storm.Run(4000, &record);
    storm.CheckAgreement();
    storm.Calm();
    storm.CheckAgreement();
    ASSERT_NE(storm.group().Leader(), 0u);
    for (uint64_t id : {2, 3}) {
      ASSERT_EQ(storm.group()[id].disk().applied, storm.group()[1].disk().applied) << "calm weather brings together";
    }
    applied += storm.group()[1].AppliedValues().size();
    if (HasFatalFailure()) return;
  }
  EXPECT_GT(applied, kStorms * 20u) << "the storms left no room for work";
}

TEST(RaftCoreGroupTest, TheSameInputsGiveTheSameOutputsByteForByte) {
  std::string records[3];
  for (int run = 0; run < 2; ++run) Storm(sim::TestSeed()).Run(5000, &records[run]);
  Storm(sim::TestSeed() + 1).Run(5000, &records[2]);

  EXPECT_GT(records[0].size(), 10000u);
  EXPECT_TRUE(records[0] == records[1]);
  EXPECT_FALSE(records[0] == records[2]);
}

}  // namespace
}  // namespace fulmar::log
