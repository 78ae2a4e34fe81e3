#include "services/broker/groups/suspects.h"

#include <algorithm>
#include <cmath>
#include <ranges>

#include "services/broker/api/shard.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {
namespace {

// A simple consumer gets what it asks for, when it asks.
bool WorksInRounds(const ReceiveCommand& command) { return command.auto_renew || command.reports_failures; }

// After one crash, a message goes out as usual, unless its last attempt is needed to tell it from the others.
bool IsSuspectedEnough(const Flight& flight, const index::RetryPolicy& policy) {
  return flight.suspicion.is_suspect() || flight.attempt > 1 || flight.attempt + 1 >= policy.max_attempts;
}

}  // namespace

void Blame(Flight& flight, int64_t held, const index::RetryPolicy& policy) {
  if (flight.ready) return;  // Its time was over before the crash.
  Suspicion& suspicion = flight.suspicion;
  flight.excused = held > 1 && !suspicion.goes_alone();
  if (flight.excused) return suspicion.NoteCrashAmong(held);
  if (suspicion.has_crashed_alone() || !IsSuspectedEnough(flight, policy)) return;
  // One crash alone is no proof: the consumer may have been stopped, or killed by a message of another topic or shard.
  suspicion.NoteCrashAlone();
  flight.attempt = std::min(flight.attempt, policy.max_attempts - 1);
}

void BlameAtTimeout(Flight& flight, bool has_vanished, const index::RetryPolicy& policy) {
  flight.suspicion = {};
  if (has_vanished && IsSuspectedEnough(flight, policy)) flight.suspicion.NoteCrashAlone();
}

int64_t Suspects::BusyForMs(Consumers& consumers, uint64_t client, int64_t now_ms) const {
  const auto found = rounds_.find(client);
  if (found == rounds_.end()) return 0;
  const Round& round = found->second;
  if (round.size == 0) return IsStillAwaited(round) && HasMessages(consumers, client, now_ms) ? times::kAloneMs : 0;
  return round.is_closed() ? WorksForMs(client, now_ms) : 0;
}

Suspects::Outlook Suspects::OutlookAt(int64_t now_ms) const {
  const int64_t clients = std::ranges::count_if(
      rounds_, [&](const auto& one) { return IsStillAwaited(one.second) || WorksForMs(one.first, now_ms) > 0; });
  Outlook outlook;
  if (clients == 0) return outlook;
  double rounds = 0;
  for (const auto& queue : of_.queues()) {
    queue->progress.ForEachSuspect([&](Suspicion suspicion) {
      if (!suspicion.needs_round()) return;
      ++outlook.messages;
      rounds += 1 / static_cast<double>(suspicion.round_size());
    });
  }
  // A round that takes much longer than the last one refutes the estimate. Its client may hang or be dead.
  const auto is_overdue = [&](const auto& one) {
    return WorksForMs(one.first, now_ms) > 0 && now_ms - one.second.since_ms > 2 * *last_round_ms_ + times::kMomentMs;
  };
  if (last_round_ms_ && std::ranges::none_of(rounds_, is_overdue))
    outlook.time_left = absl::Milliseconds(*last_round_ms_) * std::ceil(rounds / static_cast<double>(clients));
  return outlook;
}

Suspects::Ruling Suspects::Ask(Consumers& consumers, const Asker& asker, Message message, int64_t now_ms) {
  const Flight* const flight = FlightOf(message);
  const Suspicion suspicion = flight == nullptr ? Suspicion() : flight->suspicion;
  if (!WorksInRounds(asker.command))
    return suspicion.goes_alone() && asker.has_taken ? Ruling::kEndAnswer : Ruling::kTake;

  const auto found = rounds_.find(asker.client);
  Round* const round = found == rounds_.end() ? nullptr : &found->second;
  if (round != nullptr && flight == nullptr) return Ruling::kPassQueue;
  // Other messages that are due may join a round, since they can hide suspects that follow them in their queue.
  if (round != nullptr && round->size > 0) {
    if (round->size < std::min(round->max_size, suspicion.round_size())) return Ruling::kTake;
    if (suspicion.needs_round()) round->awaited = message;  // Otherwise it could cut the next round short, too.
    return Ruling::kEndAnswer;
  }
  if (!suspicion.needs_round())
    return round == nullptr || round->awaited->queue == message.queue ? Ruling::kTake : Ruling::kPassQueue;
  // If one of the client's other messages killed it, the suspects would be blamed again.
  if (!asker.has_taken && !HasMessages(consumers, asker.client, now_ms)) return Ruling::kTake;
  rounds_[asker.client].awaited = message;
  return Ruling::kEndAnswer;
}

bool Suspects::NoteTaken(const Asker& asker, Message message, int64_t now_ms) {
  const Suspicion suspicion = FlightOf(message)->suspicion;
  if (!WorksInRounds(asker.command)) return suspicion.goes_alone();
  const auto found = rounds_.find(asker.client);
  if (!suspicion.needs_round() && (found == rounds_.end() || found->second.size == 0)) return false;
  Round& round = rounds_[asker.client];
  round.open.push_back(message);
  ++round.size;
  round.max_size = std::min(round.max_size, suspicion.round_size());
  round.since_ms = now_ms;
  // The turns of a fair group scatter suspects of different round sizes, and each small one would cut a round short.
  // So the rest of the round comes with the next answer, which takes what is due in a fixed order.
  return round.is_closed() || (round.size == 1 && of_.turns() != nullptr);
}

bool Suspects::NoteNothingTaken(Consumers& consumers, uint64_t client, int64_t now_ms) {
  const auto found = rounds_.find(client);
  if (found == rounds_.end()) return false;
  if (found->second.size > 0) found->second.max_size = found->second.size;
  // A client that waits for nothing, and did not get its suspect all the same, is kept from it by another rule.
  if (BusyForMs(consumers, client, now_ms) == 0) rounds_.erase(found);
  return true;
}

void Suspects::Update(uint64_t client, int64_t now_ms) {
  const auto found = rounds_.find(client);
  if (found == rounds_.end()) return;
  Round& round = found->second;
  while (!round.open.empty() && !IsWith(client, round.open.back())) round.open.pop_back();
  if (WorksForMs(client, now_ms) > 0) return;
  if (round.size > 0) last_round_ms_ = std::min(now_ms - round.since_ms, times::kAloneMs);
  round = {.awaited = round.awaited};
  if (!IsStillAwaited(round)) rounds_.erase(found);
}

const Flight* Suspects::FlightOf(Message message) const {
  return of_.queues().At(message.queue).progress.Find(message.offset);
}

// A message is held while its body is read.
bool Suspects::IsWith(uint64_t client, Message message) const {
  const Flight* const flight = FlightOf(message);
  if (flight == nullptr || flight->acked) return false;
  return flight->state == Flight::State::kHeld || (flight->client == client && GroupQueue::CountsAsOut(*flight));
}

bool Suspects::IsStillAwaited(const Round& round) const {
  const Flight* const flight = round.awaited ? FlightOf(*round.awaited) : nullptr;
  if (flight == nullptr || !flight->suspicion.needs_round()) return false;
  return flight->state != Flight::State::kHeld && !GroupQueue::CountsAsOut(*flight);
}

int64_t Suspects::WorksForMs(uint64_t client, int64_t now_ms) const {
  const auto found = rounds_.find(client);
  if (found == rounds_.end()) return 0;
  const Round& round = found->second;
  const auto is_with_client = [&](Message message) { return IsWith(client, message); };
  if (std::ranges::none_of(round.open | std::views::reverse, is_with_client)) return 0;
  return std::max<int64_t>(0, round.since_ms + times::kAloneMs - now_ms);
}

// Any message of this topic counts, and a round in another one.
bool Suspects::HasMessages(Consumers& consumers, uint64_t client, int64_t now_ms) const {
  bool has = false;
  for (const auto& queue : of_.queues()) {
    if (has || queue->progress.out() == 0) continue;
    queue->progress.ForEachOut([&](const Flight& flight) {
      has = has || (flight.client == client && now_ms - flight.since_ms < times::kAloneMs);
    });
  }
  consumers.ForEachOfGroup(
      of_.group_name(), [&](const Subscription& other) { has = has || other.suspects.WorksForMs(client, now_ms) > 0; });
  return has;
}

}  // namespace fulmar::broker
