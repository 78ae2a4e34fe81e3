#include "services/broker/groups/suspects.h"

#include <algorithm>

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Clients often vanish for other reasons: the first time everything is simply delivered again, unless the attempts that
// are left are needed to tell the messages apart.
bool Suspects::IsSuspectedEnough(const Flight& flight) const {
  const int32_t left = of_.group->definition.retry.max_attempts - flight.attempt;
  return flight.attempt > 1 || left <= std::max<int32_t>(1, flight.lone_tries);
}

int64_t Suspects::BusyForMs(Consumers& consumers, uint64_t client, int64_t now_ms) const {
  if (const int64_t works_ms = WorksForMs(client, now_ms); works_ms > 0) return works_ms;
  const auto since = finishing_.find(client);
  if (since == finishing_.end() || !HasMessages(consumers, client, now_ms)) return 0;
  return std::max<int64_t>(0, since->second + times::kAloneMs - now_ms);
}

// If one of the client's other messages killed it, the suspect would be blamed again.
bool Suspects::AskToWork(Consumers& consumers, uint64_t client, int64_t now_ms) {
  if (!HasMessages(consumers, client, now_ms)) return true;
  const auto [since, is_new] = finishing_.try_emplace(client, now_ms);
  return !is_new && now_ms - since->second >= times::kAloneMs;
}

void Suspects::BeginWork(uint64_t client, Message suspect, int64_t now_ms) {
  // This also removes the clients that never came back.
  for (auto it = working_.begin(); it != working_.end();)
    it = WorksForMs(it->first, now_ms) > 0 ? std::next(it) : working_.erase(it);
  working_[client] = suspect;
  finishing_.erase(client);
}

void Suspects::Update(Consumers& consumers, uint64_t client, int64_t now_ms) {
  if (WorksForMs(client, now_ms) > 0) return;
  working_.erase(client);
  if (finishing_.contains(client) && !HasMessages(consumers, client, now_ms)) finishing_.erase(client);
}

int64_t Suspects::WorksForMs(uint64_t client, int64_t now_ms) const {
  const auto suspect = working_.find(client);
  if (suspect == working_.end()) return 0;
  const auto [queue, offset] = suspect->second;
  const Flight* const flight = of_.queues().At(queue).progress.Find(offset);
  if (flight == nullptr || flight->client != client || !GroupQueue::CountsAsOut(*flight)) return 0;
  return std::max<int64_t>(0, flight->since_ms + times::kAloneMs - now_ms);
}

// Any message of this topic counts, and a suspect of another one.
bool Suspects::HasMessages(Consumers& consumers, uint64_t client, int64_t now_ms) const {
  bool has = std::ranges::any_of(of_.queues(), [client](const auto& queue) { return queue->progress.IsOutAt(client); });
  consumers.ForEachOfGroup(
      of_.group_name(), [&](const Subscription& other) { has = has || other.suspects.WorksForMs(client, now_ms) > 0; });
  return has;
}

}  // namespace fulmar::broker
