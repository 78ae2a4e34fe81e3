#include "services/log/replicas/fitness.h"

#include <initializer_list>

#include "gtest/gtest.h"

namespace fulmar::log {
namespace {

constexpr uint64_t kRoomToLead = 100;

// Voters with so many free bytes. The first one leads, and later ones have more of its log.
ReplicaGroup WithFreeBytes(std::initializer_list<uint64_t> disks) {
  ReplicaGroup group{.own = 1, .leader = 1};
  for (const uint64_t free : disks) {
    const uint64_t id = group.replicas.size() + 1;
    group.replicas.push_back({.id = id,
                              .voter = true,
                              .active = true,
                              .matched = {static_cast<int64_t>(id)},
                              .disk = {.replica = id, .free_bytes = free}});
  }
  return group;
}

// Returns the replica to which the leader hands over, or 0.
uint64_t NextLeader(ReplicaGroup group) {
  JudgeFitness(group, kRoomToLead);
  return AilmentToFlee(group) == Ailment::kNone ? 0 : group.successor;
}

TEST(FitnessTest, ALeaderWithoutRoomChoosesTheRoomyReplicaThatHasMost) {
  EXPECT_EQ(NextLeader(WithFreeBytes({99, 200, 200})), 3U);
  EXPECT_EQ(NextLeader(WithFreeBytes({0, 200, 200, 200, 0})), 4U);
}

TEST(FitnessTest, ALeaderStaysWhileItHasRoomOrNoMajorityHasMuchMore) {
  EXPECT_EQ(NextLeader(WithFreeBytes({100, 900, 900})), 0U);
  EXPECT_EQ(NextLeader(WithFreeBytes({99, 199, 900})), 0U);
  EXPECT_EQ(NextLeader(WithFreeBytes({0})), 0U);
}

TEST(FitnessTest, ADiskThatCountsAsFullHasNoRoomWhateverIsFree) {
  ReplicaGroup group = WithFreeBytes({900, 900, 900});
  group.replicas[0].disk.full = true;
  EXPECT_EQ(NextLeader(group), 3U);

  group.replicas[1].disk.full = true;
  EXPECT_EQ(NextLeader(group), 0U);
}

TEST(FitnessTest, NothingIsHandedOverOnGuessesOrByOthersThanTheLeader) {
  using Doubt = void (*)(ReplicaGroup&);
  for (const Doubt doubt : std::initializer_list<Doubt>{
           [](ReplicaGroup& group) { group.replicas[0].disk = {}; },
           [](ReplicaGroup& group) { group.replicas[1].disk = {}; },
           [](ReplicaGroup& group) { group.replicas[1].active = false; },
           [](ReplicaGroup& group) { group.replicas[1].voter = false; },
           [](ReplicaGroup& group) { group.changing = true; },
           [](ReplicaGroup& group) { group.leader = 2; },
       }) {
    ReplicaGroup group = WithFreeBytes({0, 900, 900});
    doubt(group);
    EXPECT_EQ(NextLeader(group), 0U);
  }
}

TEST(FitnessTest, NoAilmentIsHandedToAReplicaThatHasOneItself) {
  using Sickness = void (*)(Vitals&);
  const std::initializer_list<Sickness> sicknesses = {
      [](Vitals& vitals) { vitals = {.write_time = absl::Seconds(1), .writes_slowly = true}; },
      [](Vitals& vitals) { vitals.unreached = absl::Seconds(5); },
      [](Vitals& vitals) { vitals.damaged = true; },
      [](Vitals& vitals) { vitals.wrong_clock = true; },
      [](Vitals& vitals) { vitals.is_short = true; },
  };
  for (const Sickness of_leader : sicknesses) {
    for (const Sickness of_follower : sicknesses) {
      ReplicaGroup group = WithFreeBytes({900, 900, 900, 900, 900});
      of_leader(group.replicas[0].vitals);
      of_follower(group.replicas[4].vitals);

      EXPECT_EQ(NextLeader(group), 4U);
    }
  }
}

TEST(FitnessTest, ADamagedLeaderNeedsOnlyOneOtherReplicaThatIsWell) {
  ReplicaGroup group = WithFreeBytes({900, 900, 900});
  group.replicas[0].vitals.damaged = true;
  group.replicas[2].active = false;
  EXPECT_EQ(NextLeader(group), 2U);

  group.replicas[1].vitals.damaged = true;
  EXPECT_EQ(NextLeader(group), 0U);
}

TEST(HandoverPaceTest, PausesDoubleUntilThereIsCalm) {
  HandoverPace pace;
  absl::Duration now;
  const auto pause_after_attempt = [&] {
    pace.OnAttempt(now);
    const absl::Duration begin = now;
    while (!pace.Allows(now)) now += absl::Seconds(1);
    return absl::ToInt64Seconds(now - begin);
  };

  for (const int64_t seconds : {5, 10, 20, 40, 80, 160, 320, 600, 600}) EXPECT_EQ(pause_after_attempt(), seconds);
  now += absl::Minutes(11);
  EXPECT_EQ(pause_after_attempt(), 5);
}

}  // namespace
}  // namespace fulmar::log
