// Goal: a member is an id and a folder, so no other folder votes in its place. Method: three simulated replicas, whose
// disks are swapped. Without a roster, the same steps must show the loss.
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "services/log/replicas/roster_keeper.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ChangeKind = MemberChange::Kind;

class RosterWorld : public LogGroup {
 public:
  using Disk = std::unique_ptr<Replica>;

  explicit RosterWorld(uint64_t seed, uint32_t format = kNewestFormatVersion) : LogGroup(seed) {
    format_version = format;
    StartAll();
    Lead(2);
  }
  void Pass() { scheduler.RunFor(absl::Seconds(5)); }
  Roster RosterOf(uint64_t id) { return ReadRaftState(replicas[id]->files, options.dir).value().roster; }
  void Lead(uint64_t id) {
    for (Pass(); AwaitLeader() != &Node(id); Pass())
      Leader()->OnShard([&] { return Leader()->log().TransferLeader(id); }).IgnoreError();
  }
  absl::Status Change(std::vector<MemberChange> changes) {
    std::optional<absl::Status> answer;
    LogNode& leader = *AwaitLeader();
    leader.shard().Post([&] { leader.log().ChangeMembers(changes, [&](absl::Status said) { answer = said; }); });
    scheduler.RunUntil([&] { return answer.has_value(); }, absl::Seconds(10));
    Pass();
    return answer.value_or(absl::DeadlineExceededError("no answer"));
  }
  // Stops the replica, and gives it another disk or an empty one.
  Disk Swap(uint64_t id, Disk disk = nullptr) {
    if (replicas[id]->node != nullptr) Kill(id);
    return std::exchange(replicas[id], std::move(disk));
  }
  Disk Refill(uint64_t id) {
    Disk old = Swap(id);
    Start(id);
    for (const ChangeKind kind : {ChangeKind::kRemove, ChangeKind::kAddLearner, ChangeKind::kAddVoter})
      EXPECT_EQ(Change({{kind, id}}), absl::OkStatus());
    return old;
  }
  // Only 2 and the new 1 have the last record. Then both are down, and the old 1 meets 3.
  Disk MeetBehindTheirBacks() {
    Disk old = Refill(1);
    Kill(3);
    EXPECT_TRUE(Node(2).AppendAndWait("newest").ok());
    Kill(2);
    Disk successor = Swap(1, std::move(old));
    Pass();  // what was sent to 3 must find nobody there
    Start(1);
    Start(3);
    scheduler.RunFor(absl::Seconds(30));
    return successor;
  }
};

TEST(RosterTest, AFolderThatWasReplacedNeverVotesAgain) {
  RosterWorld world(sim::TestSeed());

  RosterWorld::Disk successor = world.MeetBehindTheirBacks();

  EXPECT_EQ(world.Leader(), nullptr);
  ASSERT_THAT(world.Node(1).machine.faults, Not(IsEmpty()));
  EXPECT_THAT(std::string(world.Node(1).machine.faults.front().message()), HasSubstr("filled again"));
  world.Swap(1, std::move(successor));
  world.Start(1);
  ASSERT_NE(world.AwaitLeader(), nullptr);
  world.Pass();
  EXPECT_THAT(world.Node(3).machine.Bodies(), Contains("newest"));
}

TEST(RosterTest, WithoutARosterThatFolderUndoesACommit) {
  RosterWorld world(sim::TestSeed());
  // Each sender claims the folder that its receiver expects.
  world.is_lost = [&world](uint64_t from, ReplicaMessage& message) {
    const absl::StatusOr<RaftState> receiver = ReadRaftState(world.replicas[message.to]->files, world.options.dir);
    if (receiver.ok() && receiver->roster.folders.contains(from))
      message.standing.folder = receiver->roster.folders.at(from);
    message.standing.folder_of_receiver = 0;
    return false;
  };

  const RosterWorld::Disk successor = world.MeetBehindTheirBacks();

  ASSERT_NE(world.Leader(), nullptr);
  EXPECT_THAT(world.Leader()->machine.Bodies(), Not(Contains("newest")));
}

TEST(RosterTest, AReplicaThatMissedAReplacementFollowsTheSuccessor) {
  RosterWorld world(sim::TestSeed());
  for (const uint64_t id : {4, 5}) {
    world.Start(id);
    for (const ChangeKind kind : {ChangeKind::kAddLearner, ChangeKind::kAddVoter})
      ASSERT_EQ(world.Change({{kind, id}}), absl::OkStatus());
  }
  world.Kill(5);
  world.Refill(1);
  world.Lead(1);
  ASSERT_TRUE(world.Node(1).AppendAndWait("newest").ok());

  world.Start(5);
  world.Pass();

  EXPECT_THAT(world.Node(5).machine.Bodies(), Contains("newest"));
  EXPECT_THAT(world.Node(1).machine.faults, IsEmpty());
}

TEST(RosterTest, AReplicaOfAnotherLogWithMoreChangesAndHigherTermsHarmsNobody) {
  RosterWorld ours(sim::TestSeed()), theirs(sim::TestSeed() + 100);
  theirs.Refill(3);
  for (const uint64_t id : {1, 3, 2, 1}) theirs.Lead(id);
  theirs.Kill(1);
  const RosterWorld::Disk own = ours.Swap(1);
  ours.files_of = [&](uint64_t id, sim::SimFiles& disk) -> common::Files& {
    return id == 1 ? theirs.replicas[1]->files : disk;
  };
  const Term term = ours.Node(2).Stats().term;

  ours.Start(1);
  ours.scheduler.RunFor(absl::Seconds(30));

  EXPECT_TRUE(ours.Node(2).AppendAndWait("ours").ok());
  EXPECT_EQ(ours.Node(2).Stats().term, term);
  for (const uint64_t id : {1, 2, 3}) EXPECT_THAT(ours.Node(id).machine.faults, IsEmpty());
  ours.Kill(1);
}

TEST(RosterTest, ARecoveryBeginsAHistoryThatTheNewReplicasLearnAndThatStopsItsParent) {
  RosterWorld world(sim::TestSeed());
  world.Node(2).shard().Post([&] { world.Node(2).log().JoinCluster(77); });
  world.Pass();
  const History parent = world.Node(1).log().history();
  for (const uint64_t id : {1, 2, 3}) world.Kill(id);

  ASSERT_TRUE(GoOnAlone(world.replicas[1]->files, world.options.dir, {.id = 5}).ok());
  world.Start(1);
  world.Start(4);
  ASSERT_EQ(world.Change({{ChangeKind::kAddLearner, 4}}), absl::OkStatus());
  world.Start(2);
  world.Pass();

  const History child = world.Node(4).log().history();
  EXPECT_EQ(child, (History{.cluster = 77, .id = 5, .parent = parent.id, .first_term = child.first_term}));
  EXPECT_THAT(world.Node(1).machine.faults, IsEmpty());
  EXPECT_THAT(world.Node(2).machine.faults, Not(IsEmpty()));
}

TEST(RosterTest, ALeaderChangesNeitherRosterNorMembersBeforeItHasMigrated) {
  RosterWorld world(sim::TestSeed(), kOldestRunningFormat - 1);
  EXPECT_TRUE(absl::IsUnavailable(world.Change({{ChangeKind::kAddLearner, 4}})));
  for (const uint64_t id : {1, 2, 3}) EXPECT_EQ(world.RosterOf(id), Roster());

  world.Leader()->machine.format_version = kOldestRunningFormat;
  world.Pass();

  for (const uint64_t id : {1, 2, 3}) EXPECT_TRUE(world.RosterOf(id).ProvesMigration());
}

TEST(RosterTest, AnEmptyReplicaKnowsOfTheMigrationBeforeItAppliesItsFirstRecord) {
  RosterWorld world(sim::TestSeed(), kOldestRunningFormat - 1);
  ASSERT_TRUE(world.Leader()->AppendAndWait("old").ok());
  for (const uint64_t id : {1, 2, 3}) world.Node(id).machine.format_version = kOldestRunningFormat;
  world.copy_stores = false;
  world.Start(4);
  LogNode& leader = *world.Leader();
  leader.shard().Post([&] { leader.log().ChangeMembers({{ChangeKind::kAddLearner, 4}}, [](const absl::Status&) {}); });

  ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.Node(4).Stats().last_index.value > 0; }, absl::Seconds(10)));

  EXPECT_TRUE(world.RosterOf(4).ProvesMigration());
}

TEST(RosterTest, ARecoveryKeepsTheProofOfAMigrationAndInventsNone) {
  for (const uint32_t format : {kOldestRunningFormat - 1, kOldestRunningFormat}) {
    RosterWorld world(sim::TestSeed(), format);
    for (const uint64_t id : {1, 2, 3}) world.Kill(id);

    ASSERT_TRUE(GoOnAlone(world.replicas[1]->files, world.options.dir, {.id = 5}).ok());
    ASSERT_TRUE(GoOnTogether(world.replicas[2]->files, world.options.dir, {2, 3}).ok());

    for (const uint64_t id : {1, 2}) EXPECT_EQ(world.RosterOf(id).ProvesMigration(), format == kOldestRunningFormat);
  }
}

TEST(RosterTest, ARetiredIdStaysRetiredThroughNewLeadersAndARecovery) {
  RosterWorld world(sim::TestSeed());
  world.Start(4);
  ASSERT_EQ(world.Change({{ChangeKind::kAddLearner, 4}}), absl::OkStatus());
  ASSERT_EQ(world.Change({{ChangeKind::kAddVoter, 4}, {ChangeKind::kRemove, 1, /*retires=*/true}}), absl::OkStatus());
  world.Kill(1);
  world.Start(5);
  for (const ChangeKind kind : {ChangeKind::kAddLearner, ChangeKind::kAddVoter})
    ASSERT_EQ(world.Change({{kind, 5}}), absl::OkStatus());
  world.Lead(5);
  EXPECT_TRUE(absl::IsAlreadyExists(world.Change({{ChangeKind::kAddLearner, 1}})));

  for (const uint64_t id : {2, 3, 4, 5}) world.Kill(id);
  ASSERT_TRUE(GoOnAlone(world.replicas[5]->files, world.options.dir).ok());
  world.Start(5);

  EXPECT_TRUE(absl::IsAlreadyExists(world.Change({{ChangeKind::kAddLearner, 1}})));
  EXPECT_EQ(world.Change({{ChangeKind::kAddLearner, 2}}), absl::OkStatus());
}

TEST(RosterTest, ItsBytesAreBoundedAndStable) {
  const Roster roster{
      .history = {.cluster = 3, .id = 5, .parent = 4, .first_term = {6}}, .folders = {{1, 7}}, .retired = {2}};
  const std::string bytes = "\x0a\x08\x08\x05\x10\x03\x18\x04\x20\x06\x12\x04\x08\x01\x10\x07\x18\x02";
  RaftState state{.shard_name = "a", .node_id = 1, .voters = {1}, .folder = 7, .roster = roster};

  EXPECT_EQ(EncodeRoster(roster), bytes);
  EXPECT_EQ(ParseRaftStateSlot(EncodeRaftStateSlot({.state = state}))->state.roster, roster);
  EXPECT_EQ(ParseRoster(bytes.substr(0, 5)), std::nullopt);
  absl::StatusOr<Roster> next = roster;
  for (uint64_t id = 3; next.ok(); ++id) {
    state.roster = *next;
    next = RosterKeeper(state).After({{ChangeKind::kRemove, id, /*retires=*/true}}, 0);
  }
  EXPECT_TRUE(absl::IsResourceExhausted(next.status()));
  EXPECT_GT(state.roster.retired.size(), 300U);
}

}  // namespace
}  // namespace fulmar::log
