// Replicas that answer, but serve badly. A writer keeps a few appends under way at whichever of them leads.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <vector>

#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

class LogGroupSickTest : public testing::Test, public LogGroup {
 protected:
  LogGroupSickTest() : LogGroup(sim::TestSeed()) { options.segment_bytes = 1 << 20; }

  // Afterwards, `first` leads, and `usual` is the rate without a fault.
  void Begin(const std::vector<uint64_t>& voters = {1, 2, 3}) {
    options.voters = voters;
    StartAll();
    first = IdOf(AwaitLeader());
    second = first % voters.size() + 1;
    Write(absl::Seconds(1));
    usual = Write(absl::Seconds(2));
    term = Leader()->Stats().term;
  }

  // Returns the appends that were acknowledged in a second.
  double Write(absl::Duration time) {
    constexpr size_t kUnderWay = 4;
    constexpr absl::Duration kStep = absl::Milliseconds(20);
    int64_t acknowledged = 0;
    for (absl::Duration spent; spent < time; spent += kStep) {
      LogNode* const leader = Leader();
      if (leader != written_to_) under_way_.clear();
      written_to_ = leader;
      if (leader != nullptr && under_way_.size() < kUnderWay)
        under_way_.push_back(leader->Append(BodyOf(1, body_bytes)));
      scheduler.RunFor(kStep);
      std::erase_if(under_way_, [&](const std::shared_ptr<Outcome>& outcome) {
        acknowledged += outcome->result.has_value() && outcome->result->ok() ? 1 : 0;
        return outcome->result.has_value();
      });
    }
    return static_cast<double>(acknowledged) / absl::ToDoubleSeconds(time);
  }

  WriteTime Between(int64_t least_ms, int64_t most_ms) {
    return [this, least_ms, span = static_cast<uint64_t>(most_ms - least_ms + 1)] {
      return absl::Milliseconds(least_ms + static_cast<int64_t>(common::RandomBelow(random, span)));
    };
  }
  void SlowDownAll(const WriteTime& time) {
    for (const uint64_t id : options.voters) Node(id).write_time = time;
  }
  void Set(uint64_t id, Symptom symptom, bool is_present = true) {
    Node(id).OnShard([&] { Node(id).log().SetSymptom(symptom, is_present); });
  }
  static Ailment AilmentSeenBy(LogNode& node, uint64_t id) {
    const ReplicaGroup group = node.OnShard([&] { return node.log().Replicas(); });
    return std::ranges::find(group.replicas, id, &ReplicaState::id)->ailment;
  }

  // The rate is back in time and stays, and the next leader names the first one's ailment.
  void ExpectHandover(Ailment ailment) {
    Write(absl::Seconds(12));
    ASSERT_NE(Leader(), nullptr);
    ASSERT_NE(IdOf(Leader()), first);
    term = Leader()->Stats().term;
    for (int i = 0; i < 10; ++i) {
      EXPECT_GE(Write(absl::Seconds(3)), 0.8 * usual) << i;
      EXPECT_EQ(AilmentSeenBy(*Leader(), first), ailment) << i;
    }
    ExpectSameLeader();
  }
  void ExpectSameLeader() {
    ASSERT_NE(Leader(), nullptr);
    EXPECT_EQ(Leader()->Stats().term, term);
  }

  uint64_t first = 0, second = 0;
  double usual = 0;
  Term term;
  size_t body_bytes = 40;

 private:
  LogNode* written_to_ = nullptr;
  std::vector<std::shared_ptr<Outcome>> under_way_;
};

struct SlowDisk {
  int64_t least_ms, most_ms;
  std::vector<uint64_t> voters;
};

class SlowLeaderTest : public LogGroupSickTest, public testing::WithParamInterface<SlowDisk> {};

TEST_P(SlowLeaderTest, ItHandsOverAndIsNamedUntilItsDiskIsFastAgain) {
  Begin(GetParam().voters);

  Node(first).write_time = Between(GetParam().least_ms, GetParam().most_ms);
  ExpectHandover(Ailment::kSlowDisk);

  Node(first).write_time = nullptr;
  Write(absl::Seconds(6));
  EXPECT_EQ(AilmentSeenBy(*Leader(), first), Ailment::kNone);
  ExpectSameLeader();
}

TEST_P(SlowLeaderTest, ItStaysIfAllDisksAreAsSlow) {
  Begin(GetParam().voters);
  // A first write that takes seconds longer than those of the others would rightly count as a stalled disk.
  SlowDownAll(Between(GetParam().most_ms, GetParam().most_ms));
  Write(absl::Seconds(10));

  SlowDownAll(Between(GetParam().least_ms, GetParam().most_ms));
  Write(absl::Minutes(5));

  ExpectSameLeader();
  for (const uint64_t id : options.voters) EXPECT_EQ(AilmentSeenBy(*Leader(), id), Ailment::kNone);
}

INSTANTIATE_TEST_SUITE_P(LogGroup, SlowLeaderTest,
                         testing::Values(SlowDisk{300, 300, {1, 2, 3}}, SlowDisk{1500, 1500, {1, 2, 3}},
                                         SlowDisk{0, 3000, {1, 2, 3}}, SlowDisk{0, 3000, {1, 2, 3, 4, 5}}),
                         [](const auto& param) { return testing::PrintToString(param.index); });

TEST_F(LogGroupSickTest, ASlowFollowerIsPassedOver) {
  Begin({1, 2, 3, 4, 5});

  Node(first).write_time = Node(second).write_time = Between(300, 300);

  ExpectHandover(Ailment::kSlowDisk);
  EXPECT_EQ(AilmentSeenBy(*Leader(), second), Ailment::kSlowDisk);
  EXPECT_TRUE(Node(second).machine.terms_led.empty());
}

TEST_F(LogGroupSickTest, ASlowLeaderStaysIfEveryMajorityHasASlowDisk) {
  Begin();

  Node(first).write_time = Node(second).write_time = Between(1500, 1500);
  Write(absl::Minutes(1));

  ExpectSameLeader();
}

TEST_F(LogGroupSickTest, ALeaderThatStaysStalledAfterAStallOfAllDisksHandsOver) {
  Begin();
  for (const uint64_t id : options.voters) Node(id).StallDisk();
  Write(absl::Minutes(1));
  ExpectSameLeader();

  for (const uint64_t id : options.voters) {
    if (id != first) Node(id).Resume();
  }
  Write(absl::Seconds(5));

  EXPECT_GE(Write(absl::Seconds(3)), 0.8 * usual);
}

TEST_F(LogGroupSickTest, ASlowDiskIsForgottenAfterAMinuteWithoutWrites) {
  Begin();
  Node(second).write_time = Between(300, 300);
  Write(absl::Seconds(5));
  ASSERT_EQ(AilmentSeenBy(*Leader(), second), Ailment::kSlowDisk);

  scheduler.RunFor(absl::Seconds(65));

  EXPECT_EQ(AilmentSeenBy(*Leader(), second), Ailment::kNone);
}

// Method: the disks are always busy, and each has a hiccup of up to a second about every twenty seconds.
TEST_F(LogGroupSickTest, AnHourOfFullLoadOnEqualMachinesChangesNoLeader) {
#ifdef NDEBUG
  constexpr absl::Duration kTime = absl::Hours(1);
#else
  constexpr absl::Duration kTime = absl::Minutes(2);
#endif
  Begin();

  SlowDownAll([this, usually = Between(20, 140), hiccup = Between(200, 1000)] {
    return common::RandomBelow(random, 400) == 0 ? hiccup() : usually();
  });
  const double rate = Write(kTime);

  EXPECT_GT(rate, 10);
  ExpectSameLeader();
}

// Method: the leader's disk is fast, but its shard gets a turn only every 300 ms.
TEST_F(LogGroupSickTest, ABusyLeaderDoesNotBlameItsDisk) {
  Begin();
  Node(first).write_time = Between(2, 2);
  auto& shard = static_cast<sim::SimExecutor&>(Node(first).shard());

  for (int turn = 0; turn < 200; ++turn) {
    Node(first).Append(BodyOf(turn));
    scheduler.RunFor(absl::Milliseconds(1));
    shard.Pause();
    scheduler.RunFor(absl::Milliseconds(300));
    shard.Resume();
    ASSERT_EQ(AilmentSeenBy(Node(first), first), Ailment::kNone) << turn;
  }

  ExpectSameLeader();
}

TEST_F(LogGroupSickTest, ASlownessThatComesWithLeadingDoesNotSendTheLeadershipRoundForEver) {
  common::SetLogLevel(common::LogLevel::kError);
  Begin();
  for (const uint64_t id : options.voters) {
    Node(id).write_time = [&node = Node(id)] {
      return absl::Milliseconds(std::ssize(node.machine.terms_led) > node.machine.followed ? 300 : 1);
    };
  }
  Write(absl::Minutes(20));
  term = AwaitLeader()->Stats().term;

  Write(absl::Minutes(10));

  EXPECT_LE(AwaitLeader()->Stats().term.value - term.value, 6);
}

TEST_F(LogGroupSickTest, ALeaderThatCannotReachTheGatewaysHandsOverAndKnowsWhy) {
  Begin();

  Set(first, Symptom::kUnreached);
  ExpectHandover(Ailment::kNetwork);
  EXPECT_EQ(AilmentSeenBy(Node(first), first), Ailment::kNetwork);

  Set(first, Symptom::kUnreached, false);
  Write(absl::Seconds(6));
  EXPECT_EQ(AilmentSeenBy(Node(first), first), Ailment::kNone);
  EXPECT_EQ(AilmentSeenBy(*Leader(), first), Ailment::kNone);
}

// No follower can get its last entries, so none could be asked to take over.
TEST_F(LogGroupSickTest, ALeaderWhoseLargeMessagesGetLostMakesWayForAnElection) {
  body_bytes = 2000;
  Begin({1, 2, 3, 4, 5});

  is_lost = [this](uint64_t from, const ReplicaMessage& message) { return from == first && !message.payloads.empty(); };
  Set(first, Symptom::kUnreached);

  ExpectHandover(Ailment::kNetwork);
}

TEST_F(LogGroupSickTest, NobodyIsBlamedWhenAllLoseTheGatewaysAndFindThemAgain) {
  Begin();

  // The leader is the first to notice the loss, and the last to notice the return.
  for (const int seconds : {1, 2, 3, 30}) {
    for (const uint64_t id : {first, second, second % 3 + 1}) {
      Set(id, Symptom::kUnreached);
      if (id == first) Write(absl::Seconds(1));
    }
    Write(absl::Seconds(seconds));
    for (const uint64_t id : {second, second % 3 + 1}) Set(id, Symptom::kUnreached, false);
    Write(absl::Milliseconds(1500));
    Set(first, Symptom::kUnreached, false);
    Write(absl::Seconds(10));
  }

  ExpectSameLeader();
}

TEST_F(LogGroupSickTest, ALeaderWhoseClockIsWrongHandsOver) {
  Begin();

  Set(first, Symptom::kWrongClock);

  ExpectHandover(Ailment::kClock);
}

TEST_F(LogGroupSickTest, ASlowLeaderHandsOverToReplicasOfAVersionThatSendsNoVitals) {
  Begin();
  is_lost = [this](uint64_t from, ReplicaMessage& message) {
    if (from != first) message.vitals = {};
    return false;
  };

  Node(first).write_time = Between(1500, 1500);

  ExpectHandover(Ailment::kSlowDisk);
}

TEST_F(LogGroupSickTest, OnlyAnUrgentAilmentCutsShortWhatTheStateMachineSaves) {
  Begin();
  Node(first).machine.prepares_for_ever = true;
  Set(first, Symptom::kWrongClock);
  Write(absl::Seconds(4));
  ExpectSameLeader();

  Node(first).write_time = Between(1500, 1500);

  ExpectHandover(Ailment::kSlowDisk);
}

}  // namespace
}  // namespace fulmar::log
