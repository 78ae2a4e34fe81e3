// What three replicas promise each other, one promise at a time. Storms are in log_group_torture_test.cc.

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

using Kind = MemberChange::Kind;

class LogGroupTest : public ::testing::Test, protected LogGroup {
 protected:
  LogGroupTest() : LogGroup(sim::TestSeed()) { options.cache_bytes = 4 << 20; }

  // Appends and waits for the last one; bodies are remembered.
  void AppendMany(LogNode& leader, int count, size_t size = 100) {
    for (int i = 0; i + 1 < count; ++i) {
      acknowledged_.push_back(BodyOf(next_, size));
      (void)leader.Append(BodyOf(next_++, size));
      if (i % 3 == 0) scheduler.RunFor(absl::Milliseconds(1));
    }
    acknowledged_.push_back(BodyOf(next_, size));
    const absl::StatusOr<RecordPlace> last = leader.AppendAndWait(BodyOf(next_++, size));
    ASSERT_TRUE(last.ok()) << last.status();
  }
  // While records come in.
  absl::Status Change(LogNode& leader, std::vector<MemberChange> changes) {
    std::optional<absl::Status> result;
    leader.OnShard([&] {
      leader.log().ChangeMembers(std::move(changes), [&](absl::Status status) { result = std::move(status); });
      return true;
    });
    for (int i = 0; i < 2000 && !result.has_value(); ++i) AppendMany(leader, 2);
    return result.value_or(absl::DeadlineExceededError("no answer"));
  }
  void ExpectAllHaveAll() {
    scheduler.RunFor(2 * options.tick_interval);  // a heartbeat tells the followers of the last commit
    for (const auto& [id, replica] : replicas) {
      if (replica->node == nullptr) continue;
      EXPECT_THAT(replica->node->machine.faults, ::testing::IsEmpty()) << id;
      EXPECT_EQ(replica->node->machine.Bodies(), acknowledged_) << id;
    }
  }

  ::testing::ScopedTrace trace_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  std::vector<std::string> acknowledged_;
  int next_ = 0;
};

TEST_F(LogGroupTest, AllReplicasApplyTheSameRecordsAtTheSamePositions) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  // Not earlier: a replica that misses the founding counts as one without its disk, and needs the ReplicaJoiner, which is not here.
  network.weather.lost_per_mille = 50;
  for (int i = 0; i < 200; ++i) {
    const auto outcome = leader->Append(BodyOf(i, 100), i % 2 == 0 ? Durability::kSync : Durability::kAsync);
    if (i % 5 == 0) scheduler.RunFor(absl::Milliseconds(3));
  }
  network.weather.lost_per_mille = 0;
  scheduler.RunFor(absl::Seconds(10));

  ASSERT_GE(leader->machine.records.size(), 1u);
  for (const auto& [id, replica] : replicas) {
    const RecordingMachine& machine = replica->node->machine;
    EXPECT_THAT(machine.faults, ::testing::IsEmpty());
    ASSERT_EQ(machine.records.size(), leader->machine.records.size());
    EXPECT_EQ(machine.applied.index, leader->machine.applied.index);
    EXPECT_EQ(machine.applied.position, leader->machine.applied.position);
    for (size_t i = 0; i < machine.records.size(); ++i) {
      EXPECT_EQ(machine.records[i].body, leader->machine.records[i].body);
      EXPECT_EQ(machine.records[i].position, leader->machine.records[i].position);
      EXPECT_EQ(machine.records[i].time, leader->machine.records[i].time);
    }
  }
}

TEST_F(LogGroupTest, WhatWasAcknowledgedSurvivesTheLeader) {
  StartAll();
  LogNode* leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 30);
  const uint64_t dead = IdOf(leader);
  Crash(dead);

  leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 30);
  Start(dead);
  scheduler.RunFor(absl::Seconds(20));

  ExpectAllHaveAll();
}

// Goal: a follower gets what memory does not hold any more. Method: a small cache, small segments, a long absence.
TEST_F(LogGroupTest, AFollowerThatWasAwayIsFilledFromTheFiles) {
  options.cache_bytes = 1 << 10;
  options.max_message_bytes = 4 << 10;
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  const uint64_t away = IdOf(leader) % 3 + 1;
  AppendMany(*leader, 1);
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(away).machine.records.size() == 1; }, absl::Seconds(1)));
  Crash(away);
  AppendMany(*leader, 3000, 200);  // 600 KiB in segments of 16
  ASSERT_GT(leader->Segments().size(), 20u);

  Start(away);
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(away).machine.records.size() == acknowledged_.size(); }, absl::Seconds(30)));

  EXPECT_EQ(Node(away).machine.forgotten, 0) << "its log was still part of the leader's";
  ExpectAllHaveAll();
}

// A leader has the only copy of some entries, and reads them from its files, because it was restarted and elected again while `other` was down.
// The leader appends 1 MB a second, which is four times the pace of catching up.
TEST_F(LogGroupTest, AFollowerCatchesUpAtItsPaceUnderAnyLoad) {
  options.segment_bytes = 1 << 20;
  options.cache_bytes = 64 << 10;
  options.max_message_bytes = 32 << 10;
  options.catch_up_bytes_per_second = 250'000;
  network.weather.max_delay = network.weather.min_delay;  // A connection keeps the order of entries.
  StartAll();
  LogNode& leader = *AwaitLeader();
  const uint64_t late = IdOf(&leader) % 3 + 1;
  const auto append_for = [&](absl::Duration time) {
    for (const absl::Time end = clock.Now() + time; clock.Now() < end;) {
      const absl::Time began = clock.Now();
      AppendMany(leader, 1, 20'000);
      ASSERT_LT(clock.Now() - began, absl::Milliseconds(20)) << "the follower delays an append";
      scheduler.RunFor(began + absl::Milliseconds(20) - clock.Now());
    }
  };
  const auto gap = [&] {
    const auto end_of = [](LogNode& node) { return node.OnShard([&] { return node.log().Stats().end.value; }); };
    return end_of(leader) - end_of(Node(late));
  };
  append_for(absl::Seconds(1));
  Kill(late);
  append_for(absl::Seconds(2));
  Start(late);

  append_for(absl::Seconds(4));
  EXPECT_GT(gap(), 500'000);
  append_for(absl::Seconds(5));
  EXPECT_LT(gap(), 50'000);
}

class LogGroupDamageTest : public LogGroupTest {
 protected:
  void SetUp() override {
    options.cache_bytes = 1 << 10;
    options.max_message_bytes = 4 << 10;
    StartAll();
    ASSERT_NE(AwaitLeader(), nullptr);
    leading = IdOf(Leader());
    behind = leading % 3 + 1;
    other = 6 - leading - behind;
    AppendMany(Node(leading), 10);
    scheduler.RunFor(absl::Seconds(1));
  }
  // Returns the segments that it has then.
  std::vector<SegmentInfo> AppendAloneAndRestart() {
    CutOff(leading);
    for (int i = 0; i < 100; ++i) {
      (void)Node(leading).Append(BodyOf(i, 1000));
      scheduler.RunFor(absl::Milliseconds(2));
    }
    Kill(other);
    const AppliedPoint applied = Node(leading).machine.applied;
    std::vector<RecordingMachine::Record> records = Node(leading).machine.records;
    Kill(leading);
    EXPECT_TRUE(TryStart(leading, applied, std::move(records)).ok());
    return Node(leading).Segments();
  }
  void DamageAndElect(const SegmentInfo& segment) {
    replicas[leading]->files.FlipBit(SegmentPath(options.dir, segment.base), 6000);
    network.Heal();
    const auto is_elected = [&] { return Node(leading).OnShard([&] { return Node(leading).log().Replicas(); }).leader == leading; };
    ASSERT_TRUE(scheduler.RunUntil(is_elected, absl::Seconds(30)));
    scheduler.RunFor(absl::Seconds(5));
    Start(other);
    scheduler.RunFor(absl::Seconds(60));
  }
  void ExpectToGoOn() {
    ASSERT_NE(Leader(), nullptr);
    const std::shared_ptr<Outcome> outcome = Leader()->Append(BodyOf(0, 100));
    ASSERT_TRUE(scheduler.RunUntil([&] { return outcome->result.has_value(); }, absl::Seconds(10)));
    EXPECT_TRUE(outcome->result->ok()) << outcome->result->status();
    std::vector<std::string> bodies = Leader()->machine.Bodies();
    bodies.resize(acknowledged_.size());
    EXPECT_EQ(bodies, acknowledged_);
  }

  uint64_t leading = 0, behind = 0, other = 0;
};

TEST_F(LogGroupDamageTest, ALeaderWhoseUncommittedEntryIsDamagedMakesWay) {
  DamageAndElect(AppendAloneAndRestart().at(2));

  ExpectToGoOn();
  EXPECT_TRUE(absl::IsDataLoss(Node(leading).Stats().fault));
}

TEST_F(LogGroupDamageTest, AFollowerThatNeedsADamagedEntryDoesNotKeepTheOtherWaiting) {
  CutOff(behind);
  AppendMany(Node(leading), 100, 1000);
  scheduler.RunFor(absl::Seconds(2));
  DamageAndElect(AppendAloneAndRestart().at(2));

  ExpectToGoOn();
  EXPECT_TRUE(Node(leading).Stats().fault.ok()) << Node(leading).Stats().fault;
}

// Goal: a shard whose followers had no space goes on by itself. Method: both disks are full for longer than the open segments last, so that writes
// have to make their files larger; nothing is restarted.
TEST_F(LogGroupTest, FollowersWhoseDisksWereFullGoOnByThemselves) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);
  for (const auto& [id, replica] : replicas)
    if (id != IdOf(leader)) replica->files.SetCapacity(replica->files.UsedBytes());
  std::vector<std::shared_ptr<Outcome>> outcomes;
  for (int i = 0; i < 100; ++i) {
    outcomes.push_back(leader->Append(BodyOf(i, 1000), Durability::kSync, AppendClass::kInternal));  // which are not refused
    scheduler.RunFor(absl::Milliseconds(10));
  }
  scheduler.RunFor(absl::Seconds(30));
  EXPECT_FALSE(outcomes.back()->result.has_value()) << "there is no majority";

  for (const auto& [id, replica] : replicas) replica->files.SetCapacity(std::nullopt);
  const auto all_lead_or_follow = [&] {
    const LogNode* const now = Leader();
    return now != nullptr && std::all_of(replicas.begin(), replicas.end(), [&](const auto& replica) {
             return replica.second->node->machine.applied.index == now->machine.applied.index;
           });
  };
  ASSERT_TRUE(scheduler.RunUntil(all_lead_or_follow, absl::Seconds(10)));
  ASSERT_TRUE(scheduler.RunUntil([&] { return outcomes.back()->result.has_value() && Leader()->CanAppend(1000).ok(); }, absl::Seconds(5)));
  AppendMany(*Leader(), 10);
  scheduler.RunFor(absl::Seconds(1));

  for (const auto& [id, replica] : replicas) {
    EXPECT_THAT(replica->node->machine.faults, ::testing::IsEmpty());
    EXPECT_FALSE(replica->node->Stats().space_exhausted);
    EXPECT_EQ(replica->node->machine.Bodies(), Leader()->machine.Bodies());
  }
  const std::vector<std::string> bodies = Leader()->machine.Bodies();
  EXPECT_THAT(bodies, ::testing::IsSupersetOf(acknowledged_));
}

// Goal: without its leader, a shard goes on delivering although no other disk has space. Method: the leader sends more than the others can store; then
// it is gone. Those who waited for space to store an entry could not write a vote.
TEST_F(LogGroupTest, ReplicasWithoutSpaceElectALeader) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);
  scheduler.RunFor(absl::Seconds(1));
  const uint64_t gone = IdOf(leader);
  for (const auto& [id, replica] : replicas)
    if (id != gone) replica->files.SetCapacity(replica->files.UsedBytes());
  std::shared_ptr<Outcome> last;
  for (int i = 0; i < 100; ++i) {
    last = leader->Append(BodyOf(i, 1000), Durability::kSync, AppendClass::kInternal);
    scheduler.RunFor(absl::Milliseconds(20));
  }
  ASSERT_FALSE(last->result.has_value()) << "the others can store it";

  Crash(gone);
  LogNode* const next = AwaitLeader();

  ASSERT_NE(next, nullptr);
  EXPECT_TRUE(scheduler.RunUntil([&] { return next->HoldsLease(); }, absl::Seconds(2)));
  EXPECT_THAT(next->machine.Bodies(), ::testing::IsSupersetOf(acknowledged_));
}

// Goal: when too few replicas have space, what they have kept is there for internal records, and the leader says who is full.
TEST_F(LogGroupTest, ALeaderTakesNoUserRecordsWhenTheDisksOfTheOthersAreFull) {
  options.segment_bytes = 1 << 20;  // more than is sent until the leader hears of it
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);
  std::vector<uint64_t> full;
  for (const auto& [id, replica] : replicas) {
    if (id == IdOf(leader)) continue;
    full.push_back(id);
    replica->files.SetCapacity(replica->files.UsedBytes());
  }
  absl::Status refused;
  for (int i = 0; i < 10'000 && refused.ok(); ++i) refused = leader->AppendAndWait(BodyOf(i, 1000)).status();

  EXPECT_EQ(refused.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_THAT(std::string(refused.message()), ::testing::HasSubstr(absl::StrCat("replicas ", full[0], ", ", full[1])));
  EXPECT_EQ(leader->Stats().space, refused);
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(leader->AppendAndWait(BodyOf(i), Durability::kSync, AppendClass::kInternal).ok());
    EXPECT_TRUE(leader->HoldsLease());
  }
  for (const ReplicaState& replica : leader->OnShard([&] { return leader->log().Replicas(); }).replicas) {
    EXPECT_EQ(replica.disk.replica, replica.id);
    EXPECT_EQ(replica.disk.full, replica.id != IdOf(leader));
  }

  for (const auto& [id, replica] : replicas) replica->files.SetCapacity(std::nullopt);
  EXPECT_TRUE(scheduler.RunUntil([&] { return leader->CanAppend(1000).ok(); }, absl::Seconds(5)));
}

TEST_F(LogGroupTest, ALeaderKeepsItsLeaseWhileTheDisksOfTheOthersStandStill) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);
  for (const auto& [id, replica] : replicas)
    if (id != IdOf(leader)) replica->node->StallDisk();
  const std::shared_ptr<Outcome> waits = leader->Append(BodyOf(1));

  for (int i = 0; i < 100; ++i) {
    scheduler.RunFor(absl::Milliseconds(100));
    ASSERT_TRUE(leader->HoldsLease()) << i;
  }
  EXPECT_FALSE(waits->result.has_value());
  for (const auto& [id, replica] : replicas) replica->node->Resume();
  EXPECT_TRUE(scheduler.RunUntil([&] { return waits->result.has_value(); }, absl::Seconds(5)));
  EXPECT_TRUE(waits->result->ok());
}

// Goal: entries that turn out void are cut also when they were written in an earlier life, and never come back.
TEST_F(LogGroupTest, AConflictingTailIsCutAfterARestart) {
  StartAll();
  LogNode* leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);
  const uint64_t old = IdOf(leader);
  CutOff(old);
  // Several entries, so that the later ones knew the earlier to be durable; over several segments.
  for (int i = 0; i < 40; ++i) {
    (void)leader->Append(BodyOf(100000 + i, 1000));
    scheduler.RunFor(absl::Milliseconds(5));
  }
  ASSERT_GT(leader->Segments().size(), 2u);
  Kill(old);  // all of it stays on the disk
  leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 10);

  Start(old);
  ASSERT_GE(Node(old).Stats().last_index.value, 40);
  network.Heal();
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(old).machine.records.size() == acknowledged_.size(); }, absl::Seconds(30)));
  ExpectAllHaveAll();

  // And again from the disk.
  Crash(old);
  Start(old);
  AppendMany(*AwaitLeader(), 10);
  scheduler.RunFor(absl::Seconds(5));
  ExpectAllHaveAll();
}

// One that was away for so long that the leader has removed what it lacks.
class LogGroupBehindTest : public LogGroupTest {
 protected:
  void FallBehind() {
    StartAll();
    leader = AwaitLeader();
    ASSERT_NE(leader, nullptr);
    AppendMany(*leader, 10);
    // Raft lets no replica campaign that has not applied a change of members, so the roster must lie before the gap.
    scheduler.RunFor(absl::Seconds(1));
    away = IdOf(leader) % 3 + 1;
    Crash(away);
    AppendMany(*leader, 500, 200);
    segments = leader->Segments();
    ASSERT_GT(segments.size(), 4u);
    leader->RemoveSegmentsBelow(segments[3].base);
    scheduler.RunFor(absl::Seconds(1));
  }
  bool HasAll() { return Node(away).machine.applied.index == leader->machine.applied.index; }

  LogNode* leader = nullptr;
  uint64_t away = 0;
  std::vector<SegmentInfo> segments;
};

TEST_F(LogGroupBehindTest, AFollowerGetsTheLeadersStoreWithTheLog) {
  FallBehind();
  Start(away);
  const RecordingMachine& machine = Node(away).machine;
  AppendMany(*leader, 50);
  ASSERT_TRUE(scheduler.RunUntil([&] { return HasAll(); }, absl::Seconds(30)));

  EXPECT_EQ(machine.forgotten, 1);
  EXPECT_EQ(machine.stores_taken, 1);
  EXPECT_EQ(Node(away).Segments().front().base, segments[3].base);
  AppendMany(*leader, 5);
  scheduler.RunFor(absl::Seconds(1));
  ExpectAllHaveAll();
}

TEST_F(LogGroupBehindTest, ALogThatFindsNoSpaceToBeginAnewWaitsForIt) {
  FallBehind();
  sim::SimFiles& disk = replicas.at(away)->files;
  Start(away);
  disk.SetOverwritesNeedSpace(true);
  disk.SetCapacity(0);
  scheduler.RunFor(absl::Seconds(10));
  EXPECT_EQ(Node(away).Stats().last_index, Node(away).Stats().applied) << "nothing new came in";
  EXPECT_TRUE(Node(away).Stats().space_exhausted);

  disk.SetCapacity(std::nullopt);
  ASSERT_TRUE(scheduler.RunUntil([&] { return HasAll(); }, absl::Seconds(30)));
  EXPECT_EQ(Node(away).machine.forgotten, 1);
  AppendMany(*leader, 5);
  scheduler.RunFor(absl::Seconds(1));
  ExpectAllHaveAll();
}

// Goal: it may lead at once, without having the store from anybody. Method: everybody else is gone when the first chunk should come.
TEST_F(LogGroupBehindTest, AFollowerThatMustLeadInsteadAppliesTheLog) {
  FallBehind();
  const uint64_t third = 6 - IdOf(leader) - away;
  Start(away);
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(away).machine.forgotten == 1; }, absl::Seconds(30)));
  // The log arrives, chunks of the store do not.
  drop_store_chunks = true;
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(away).Stats().last_index == leader->Stats().last_index; }, absl::Seconds(4)));
  EXPECT_EQ(Node(away).machine.applied.index, LogIndex());
  EXPECT_FALSE(Node(away).OnShard([&] { return Node(away).log().Replicas(); }).following) << "it could not take over yet";
  ASSERT_TRUE(leader->OnShard([&] { return leader->log().TransferLeader(away); }).ok());

  ASSERT_TRUE(scheduler.RunUntil([&] { return !Node(away).machine.terms_led.empty(); }, absl::Seconds(30)));
  EXPECT_EQ(Node(away).machine.stores_taken, 0);
  EXPECT_EQ(Node(away).machine.records.back().body, acknowledged_.back());
  AppendMany(Node(away), 5);
  scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(Node(third).machine.Bodies(), acknowledged_);
}

TEST_F(LogGroupBehindTest, AFollowerThatGetsNoAnswerAppliesTheLog) {
  copy_stores = false;
  FallBehind();
  copy_stores = true;
  Start(away);
  const RecordingMachine& machine = Node(away).machine;
  ASSERT_TRUE(scheduler.RunUntil([&] { return HasAll(); }, absl::Seconds(10)));

  EXPECT_EQ(machine.stores_taken, 0);
  EXPECT_EQ(machine.records.back().body, acknowledged_.back());
}

TEST_F(LogGroupBehindTest, AFollowerThatTakesNoStoreAppliesTheLog) {
  FallBehind();
  copy_stores = false;
  Start(away);
  const RecordingMachine& machine = Node(away).machine;
  ASSERT_TRUE(scheduler.RunUntil([&] { return HasAll(); }, absl::Seconds(30)));

  EXPECT_EQ(machine.forgotten, 1);
  EXPECT_EQ(Node(away).Segments().front().base, segments[3].base);
  ASSERT_FALSE(machine.records.empty());
  ASSERT_LT(machine.records.size(), leader->machine.records.size());
  for (size_t i = 1; i <= machine.records.size(); ++i)
    EXPECT_EQ(machine.records[machine.records.size() - i].body, acknowledged_[acknowledged_.size() - i]);
  // It lives on its new log.
  Crash(away);
  Start(away);
  AppendMany(*leader, 5);
  ASSERT_TRUE(scheduler.RunUntil([&] { return HasAll(); }, absl::Seconds(30)));
}

TEST_F(LogGroupTest, ALeaderThatWasCutOffHoldsNoLeaseBeforeAnotherOneLeads) {
  StartAll();
  LogNode* const old = AwaitLeader();
  ASSERT_NE(old, nullptr);
  ASSERT_TRUE(scheduler.RunUntil([&] { return old->HoldsLease(); }, absl::Seconds(1)));
  CutOff(IdOf(old));

  bool both = false;
  const bool other_leads = scheduler.RunUntil(
      [&] {
        int holders = 0;
        for (const auto& [id, replica] : replicas) holders += replica->node->HoldsLease() ? 1 : 0;
        both = both || holders > 1;
        return holders == 1 && !old->HoldsLease();
      },
      absl::Seconds(10));

  EXPECT_TRUE(other_leads);
  EXPECT_FALSE(both);
}

// A virtual machine that its hypervisor stops together with its clocks. Its wall clock is set right some time later.
class StoppedClock final : public common::Clock {
 public:
  explicit StoppedClock(const common::Clock& world) : world_(world) {}
  absl::Time Now() const override { return world_.Now() - (is_set_right ? absl::ZeroDuration() : behind); }
  absl::Duration Steady() const override { return world_.Steady() - behind; }

  absl::Duration behind;
  bool is_set_right = false;

 private:
  const common::Clock& world_;
};

TEST_F(LogGroupTest, AStoppedMachineHoldsNoLeaseOnceItsWallClockIsSetRightOrAnotherLeaderAnswers) {
  for (const bool clock_first : {true, false}) {
    LogGroup group(sim::TestSeed());
    StoppedClock stopped(group.clock);
    group.clock_of_processes = &stopped;
    group.Start(1);
    group.clock_of_processes = &group.clock;
    group.Start(2);
    group.Start(3);
    LogNode* const first = group.AwaitLeader();
    ASSERT_NE(first, nullptr);
    if (IdOf(first) != 1) {
      ASSERT_TRUE(first->OnShard([&] { return first->log().TransferLeader(1); }).ok());
    }
    LogNode& machine = group.Node(1);
    ASSERT_TRUE(group.scheduler.RunUntil([&] { return machine.HoldsLease(); }, absl::Seconds(5)));

    machine.Freeze();
    group.scheduler.RunFor(absl::Seconds(10));
    stopped.behind = absl::Seconds(10);
    machine.Resume();

    EXPECT_TRUE(machine.HoldsLease()) << "nothing inside the machine tells that it stood still";
    if (clock_first) {
      stopped.is_set_right = true;
    } else {
      group.scheduler.RunFor(absl::Milliseconds(10));
    }
    EXPECT_FALSE(machine.HoldsLease());
  }
}

TEST_F(LogGroupTest, LeadershipIsHandedOverWithoutAnElectionTimeout) {
  StartAll();
  LogNode* const old = AwaitLeader();
  ASSERT_NE(old, nullptr);
  AppendMany(*old, 10);
  const uint64_t next = IdOf(old) % 3 + 1;

  EXPECT_EQ(old->OnShard([&] { return old->log().TransferLeader(9); }).code(), absl::StatusCode::kNotFound);
  ASSERT_TRUE(old->OnShard([&] { return old->log().TransferLeader(next); }).ok());
  EXPECT_FALSE(old->HoldsLease());
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(next).HoldsLease(); }, absl::Milliseconds(500)));

  AppendMany(Node(next), 10);
  scheduler.RunFor(absl::Seconds(1));
  ExpectAllHaveAll();
}

TEST_F(LogGroupTest, ASuccessorThatMissesTheHandOverIsToldAgain) {
  StartAll();
  LogNode* const old = AwaitLeader();
  ASSERT_NE(old, nullptr);
  scheduler.RunFor(absl::Seconds(1));
  const uint64_t next = IdOf(old) % 3 + 1;

  CutOff(next);
  ASSERT_TRUE(old->OnShard([&] { return old->log().TransferLeader(next); }).ok());
  scheduler.RunFor(absl::Milliseconds(50));
  network.Heal();

  EXPECT_TRUE(scheduler.RunUntil([&] { return Node(next).HoldsLease(); }, absl::Milliseconds(500)));
}

TEST_F(LogGroupTest, ALeaderThatStopsHandsOverFirst) {
  StartAll();
  LogNode* const old = AwaitLeader();
  ASSERT_NE(old, nullptr);
  AppendMany(*old, 10);
  const uint64_t id = IdOf(old);

  old->StopAndClose();
  Kill(id);
  ASSERT_TRUE(scheduler.RunUntil([&] { return Leader() != nullptr; }, absl::Milliseconds(100)));
  Start(id);
  AppendMany(*AwaitLeader(), 10);
  scheduler.RunFor(absl::Seconds(5));
  ExpectAllHaveAll();
}

// Whatever it had acknowledged is gone with its disk: with its vote the other one, which lacks records, could lead.
TEST_F(LogGroupTest, AReplicaThatLostItsDiskVotesForNobodyWhoHasALog) {
  StartAll();
  LogNode* leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  const uint64_t leading = IdOf(leader), lagging = leading % 3 + 1, losing = 6 - leading - lagging;
  AppendMany(*leader, 10);
  Crash(lagging);
  AppendMany(*leader, 10);
  Crash(leading);
  Crash(losing);
  replicas.erase(losing);
  Start(losing);
  Start(lagging);
  scheduler.RunFor(absl::Seconds(30));
  EXPECT_EQ(Leader(), nullptr);

  Start(leading);
  leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  EXPECT_EQ(IdOf(leader), leading);
  // Half filled, it would vote for whoever has as little.
  scheduler.RunFor(absl::Seconds(10));
  EXPECT_EQ(Node(losing).Stats().last_index, LogIndex()) << "it takes no log as a voter";
}

TEST_F(LogGroupTest, ANewLogIsFoundedByAllItsReplicasTogether) {
  Start(1);
  Start(2);
  scheduler.RunFor(absl::Seconds(30));
  EXPECT_EQ(Leader(), nullptr);
  Start(3);
  EXPECT_NE(AwaitLeader(), nullptr);
}

// Its first entry may have reached one of the others, or none: then only the first leader itself can lead.
TEST_F(LogGroupTest, AFirstLeaderThatDiesAtOnceLeavesAGroupThatCanElect) {
  StartAll();
  while (Leader() == nullptr) scheduler.RunFor(absl::Microseconds(100));
  const uint64_t first = IdOf(Leader());
  CutOff(first);
  scheduler.RunFor(absl::Seconds(1));
  Kill(first);
  network.Heal();
  bool reached = false;
  for (const uint64_t id : {first % 3 + 1, (first + 1) % 3 + 1}) reached = reached || Node(id).log().Stats().last_index > LogIndex();
  if (!reached) Start(first);
  EXPECT_NE(AwaitLeader(), nullptr);
}

TEST_F(LogGroupTest, AReplicaThatLostItsDiskIsFilledWhenItIsTakenInAnew) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 50);
  const uint64_t losing = IdOf(leader) % 3 + 1;
  Crash(losing);
  replicas.erase(losing);
  Start(losing);
  scheduler.RunFor(absl::Seconds(5));
  EXPECT_TRUE(Node(losing).Stats().fault.ok()) << Node(losing).Stats().fault;
  EXPECT_FALSE(Node(losing).OnShard([&] { return Node(losing).log().Replicas(); }).following) << "it lacks all, however little that is";

  ASSERT_TRUE(Change(*leader, {{Kind::kRemove, losing}}).ok());
  ASSERT_TRUE(Change(*leader, {{Kind::kAddLearner, losing}}).ok());
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(losing).machine.records.size() == acknowledged_.size(); }, absl::Seconds(10)));
  const absl::Status voter = Change(*leader, {{Kind::kAddVoter, losing}});
  EXPECT_TRUE(voter.ok()) << voter;
  scheduler.RunFor(absl::Seconds(1));
  ExpectAllHaveAll();
}

TEST_F(LogGroupTest, ALearnerThatLacksFewButLargeEntriesGetsNoVote) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  Start(4);
  ASSERT_TRUE(Change(*leader, {{Kind::kAddLearner, 4}}).ok());
  AppendMany(*leader, 1);
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(4).machine.records.size() == acknowledged_.size(); }, absl::Seconds(10)));
  scheduler.RunFor(absl::Seconds(1));
  CutOff(4);
  for (int entry = 0; entry < 200; ++entry) AppendMany(*leader, 1, 8 << 10);
  scheduler.RunFor(absl::Seconds(3));

  const absl::Status refused = Change(*leader, {{Kind::kAddVoter, 4}});

  EXPECT_NE(refused.message().find("still copying"), std::string::npos) << refused;
}

TEST_F(LogGroupTest, MembersChangeWhileRecordsComeIn) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 300);
  EXPECT_EQ(Change(*leader, {{Kind::kAddVoter, 4}}).code(), absl::StatusCode::kFailedPrecondition) << "it has nothing yet";
  Start(4);
  ASSERT_TRUE(Change(*leader, {{Kind::kAddLearner, 4}}).ok());
  ASSERT_TRUE(scheduler.RunUntil([&] { return Node(4).machine.records.size() == acknowledged_.size(); }, absl::Seconds(10)));
  const uint64_t gone = IdOf(leader) % 3 + 1, stays = 6 - IdOf(leader) - gone;
  CutOff(gone);
  scheduler.RunFor(absl::Seconds(3));
  EXPECT_EQ(Change(*leader, {{Kind::kRemove, stays}}).code(), absl::StatusCode::kFailedPrecondition) << "two would stay, and one of them is away";
  const absl::Status replaced = Change(*leader, {{Kind::kAddVoter, 4}, {Kind::kRemove, gone}});
  ASSERT_TRUE(replaced.ok()) << replaced;
  Crash(gone);
  replicas.erase(gone);
  AppendMany(*leader, 50);

  // The new member counts: with the leader it is a majority.
  const uint64_t third = 6 - IdOf(leader) - gone;
  Crash(third);
  AppendMany(*leader, 50);
  Start(third);
  scheduler.RunFor(absl::Seconds(5));
  ExpectAllHaveAll();
  std::vector<uint64_t> voters;
  for (const ReplicaState& replica : leader->OnShard([&] { return leader->log().Replicas(); }).replicas)
    if (replica.voter) voters.push_back(replica.id);
  EXPECT_THAT(voters, ::testing::UnorderedElementsAre(4, IdOf(leader), third));
}

// Goal: a learner says that it follows only while somebody leads. It never campaigns, so Raft does not tell it that its leader is gone.
TEST_F(LogGroupTest, ALearnerNoticesThatNobodyLeads) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 1);
  Start(4);
  ASSERT_TRUE(Change(*leader, {{Kind::kAddLearner, 4}}).ok());
  const auto seen = [&] { return Node(4).OnShard([&] { return Node(4).log().Replicas(); }); };
  ASSERT_TRUE(scheduler.RunUntil([&] { return seen().following; }, absl::Seconds(10)));

  for (const uint64_t id : {1, 2, 3}) Crash(id);
  scheduler.RunFor(absl::Seconds(5));

  EXPECT_FALSE(seen().following);
  EXPECT_EQ(seen().leader, 0u);
}

TEST_F(LogGroupTest, WeakerModesAnswerBeforeAMajorityHasTheRecord) {
  StartAll();
  LogNode* const leader = AwaitLeader();
  ASSERT_NE(leader, nullptr);
  AppendMany(*leader, 1);
  CutOff(IdOf(leader));

  const auto quorum = leader->Append("q", Durability::kSync), written_by_quorum = leader->Append("a", Durability::kAsync);
  const auto local = leader->Append("l", Durability::kLeaderSync), written = leader->Append("w", Durability::kLeaderAsync);
  scheduler.RunFor(absl::Milliseconds(50));

  EXPECT_FALSE(quorum->result.has_value());
  EXPECT_FALSE(written_by_quorum->result.has_value());
  ASSERT_TRUE(local->result.has_value());
  EXPECT_TRUE(local->result->ok());
  ASSERT_TRUE(written->result.has_value());
  EXPECT_TRUE(written->result->ok());
  EXPECT_EQ(leader->machine.records.size(), 1u) << "nothing is seen before it is committed";
  scheduler.RunFor(absl::Seconds(5));  // it stops leading
  ASSERT_TRUE(quorum->result.has_value());
  EXPECT_EQ(quorum->result->status().code(), absl::StatusCode::kAborted);
}

}  // namespace
}  // namespace fulmar::log
