#include "services/broker/groups/pace/member_paces.h"

#include <algorithm>
#include <utility>

#include "services/broker/groups/subscription.h"

namespace fulmar::broker {
namespace {

// Early recounts take at most about a hundredth of the shard's time.
constexpr int64_t kFlightsPerMs = 256;

bool CountsForPace(const Flight& flight) { return GroupQueue::CountsAsOut(flight) && !flight.in_doubt; }

}  // namespace

MemberPaces::Member& MemberPaces::FindOrAdd(uint64_t client) {
  const auto found = members_.find(client);
  return found != members_.end() ? found->second : members_.emplace(client, Newcomer()).first->second;
}

void MemberPaces::NoteDelivered(uint64_t client, Pace::Message first, uint32_t count) {
  FindOrAdd(client).pace.NoteDelivered(first, count);
  held_ += count;
}

void MemberPaces::NoteFinished(const Flight& flight, uint32_t count, int64_t now_ms) {
  const auto found = members_.find(flight.client);
  if (found == members_.end() || !CountsForPace(flight)) return;
  Member& member = found->second;
  const int64_t before = member.pace.held();
  member.pace.NoteFinished({flight.since_ms, flight.serial}, count, now_ms, now_ms + wall_minus_steady_ms_);
  held_ -= before - member.pace.held();
  if (const int64_t shown = member.pace.ShownListeners(); shown > 0) shown_listeners_ = shown;
  if (!std::exchange(member.has_finished, true)) finishers_.push_back(flight.client);
}

std::vector<uint64_t> MemberPaces::TakeFinishers() {
  for (const uint64_t client : finishers_) {
    if (const auto found = members_.find(client); found != members_.end()) found->second.has_finished = false;
  }
  return std::exchange(finishers_, {});
}

bool MemberPaces::Recount(const Subscription& of, const ClientTable& clients, const ShardContext& context) {
  if (members_.empty() && !of.waiting.has_aside()) return false;
  const int64_t now_ms = context.NowMs();
  int64_t out = 0;
  for (const auto& queue : of.queues()) out += queue->progress.out();
  const int64_t due_ms = held_ > out ? (out + std::ssize(members_)) / kFlightsPerMs : kBetweenRecountsMs;
  if (now_ms - recounted_ms_ < std::min(due_ms, kBetweenRecountsMs)) return false;
  recounted_ms_ = now_ms;
  wall_minus_steady_ms_ = absl::ToInt64Milliseconds(context.WallMinusSteady());

  absl::erase_if(members_, [&clients](const auto& member) { return !clients.Alive(member.first); });
  std::erase_if(finishers_, [this](uint64_t client) { return !members_.contains(client); });
  for (auto& [client, member] : members_) member.pace.BeginRecount();
  for (const auto& queue : of.queues()) {
    if (queue->progress.out() == 0) continue;
    queue->progress.ForEachOut([this](const Flight& flight) {
      const auto found = members_.find(flight.client);
      if (found != members_.end() && CountsForPace(flight)) found->second.pace.Count({flight.since_ms, flight.serial});
    });
  }
  held_ = 0;
  for (auto& [client, member] : members_) {
    member.pace.EndRecount();
    held_ += member.pace.held();
  }
  return true;
}

}  // namespace fulmar::broker
