#include "services/log/replicas/fitness.h"

#include <algorithm>
#include <cstddef>
#include <tuple>

namespace fulmar::log {
namespace {

// A disk is clearly faster than another if it needs less than this part of the time.
constexpr int kClearly = 4;
// Replicas notice the loss of the same gateways up to 2 s apart, and their return too. That must not make one look
// worse.
constexpr absl::Duration kLongUnreached = absl::Milliseconds(4500);
constexpr absl::Duration kFirstPause = absl::Seconds(5), kLongestPause = absl::Minutes(10);

bool HasRoom(const ReplicaState& replica, uint64_t bytes) {
  return replica.disk.replica != 0 && !replica.disk.full && replica.disk.free_bytes >= bytes;
}

Ailment AilmentOf(const ReplicaState& judged, const ReplicaGroup& group, uint64_t room) {
  const auto others_that = [&](const auto& do_better) {
    return std::ranges::count_if(group.replicas, [&](const ReplicaState& other) {
      return other.id != judged.id && other.voter && other.active && do_better(other);
    });
  };
  // Every commit waits for a majority of the disks, so one better disk would not help.
  const std::ptrdiff_t majority = std::ranges::count_if(group.replicas, &ReplicaState::voter) / 2 + 1;
  const Vitals& vitals = judged.vitals;
  const auto reaches = [](const ReplicaState& other) { return other.vitals.unreached == absl::ZeroDuration(); };
  const auto is_fast = [&](const ReplicaState& other) {
    return !other.disk.full && kClearly * other.vitals.write_time < vitals.write_time;
  };
  // With less than twice the room, the leadership would go round while all disks fill.
  const auto is_roomy = [&](const ReplicaState& other) { return HasRoom(other, 2 * room); };

  if (vitals.unreached >= kLongUnreached && others_that(reaches) > 0) return Ailment::kNetwork;
  if (vitals.is_short) return Ailment::kShortage;
  if (vitals.writes_slowly && others_that(is_fast) >= majority) return Ailment::kSlowDisk;
  if (vitals.damaged) return Ailment::kDamage;
  if (room != 0 && judged.disk.replica != 0 && !HasRoom(judged, room) && others_that(is_roomy) >= majority)
    return Ailment::kNoRoom;
  return vitals.wrong_clock ? Ailment::kClock : Ailment::kNone;
}

}  // namespace

void JudgeFitness(ReplicaGroup& group, uint64_t room_to_lead) {
  uint64_t room = room_to_lead;
  for (const ReplicaState& replica : group.replicas) {
    if (room != 0) room += replica.disk.kept_bytes;  // Only this replica's own report has them.
  }
  for (ReplicaState& replica : group.replicas) replica.ailment = AilmentOf(replica, group, room);
  if (group.leader != group.own) return;

  // Among those that are well, one that is about to have an ailment comes last. A follower does not call its disk slow
  // while that of its leader is as slow.
  const auto rank = [room, slow = ClearlySlowWrite(group)](const ReplicaState& one) {
    const bool is_calm = one.vitals.write_time <= slow && one.vitals.unreached == absl::ZeroDuration();
    return std::tuple(one.ailment == Ailment::kNone, !one.disk.full, HasRoom(one, 2 * room), is_calm, one.matched);
  };
  const ReplicaState* best = nullptr;
  for (const ReplicaState& replica : group.replicas) {
    if (replica.id == group.own || !replica.voter || !replica.active) continue;
    if (best == nullptr || rank(*best) < rank(replica)) best = &replica;
  }
  group.successor = best == nullptr ? 0 : best->id;
}

absl::Duration ClearlySlowWrite(const ReplicaGroup& group) {
  absl::Duration fastest = absl::InfiniteDuration();
  for (const ReplicaState& other : group.replicas) {
    if (other.id != group.own && other.voter && other.active) fastest = std::min(fastest, other.vitals.write_time);
  }
  return fastest == absl::InfiniteDuration() ? absl::ZeroDuration() : kClearly * fastest;
}

Ailment AilmentToFlee(const ReplicaGroup& group) {
  const auto own = std::ranges::find(group.replicas, group.own, &ReplicaState::id);
  const auto next = std::ranges::find(group.replicas, group.successor, &ReplicaState::id);
  if (group.changing || own == group.replicas.end() || next == group.replicas.end()) return Ailment::kNone;
  // A full successor would refuse the sends that this leader still takes.
  const bool is_well = next->ailment == Ailment::kNone && (!next->disk.full || own->disk.full);
  return is_well ? own->ailment : Ailment::kNone;
}

void HandoverPace::OnAttempt(absl::Duration now) {
  const bool was_calm = now > next_ + kLongestPause;
  pause_ = was_calm ? kFirstPause : std::min(2 * pause_, kLongestPause);
  next_ = now + pause_;
}

}  // namespace fulmar::log
