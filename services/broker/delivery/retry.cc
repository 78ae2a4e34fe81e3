#include "services/broker/delivery/retry.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/attempts.h"

namespace fulmar::broker {
namespace {

// Between the shards of a topic, so that their suspects do not meet in one consumer twice.
constexpr absl::Duration kShardsApart = absl::Seconds(15);
// A client counts as having held at least so many messages if its crash is uncertain, or if the time of its other
// messages may have ended earlier, as with POP. Then only a message that went out alone uses up an attempt.
constexpr int64_t kSeveral = 2;

// For messages that no listener may have seen: the server has ended their stream, or the leader has changed.
void SpareLastAttempt(Flight& flight, const index::RetryPolicy& policy) {
  if (!flight.ready && AttemptsAreUsedUp(policy, flight.attempt)) flight.attempt = policy.max_attempts - 1;
}

// Consumers that have many messages out and keep finishing some are working through a buffer. They are done with it long before a new leader would
// take it back, and a write for each outcome would slow them down.
bool MayWaitInBuffer(const Subscription& subscription, const Flight& flight, int64_t out, int64_t now_ms) {
  constexpr int64_t kBufferedMessages = 32, kBufferedMs = 8000;
  return out >= kBufferedMessages && subscription.activity.HasSettledAfter(flight.since_ms) && now_ms - flight.since_ms < kBufferedMs;
}

}  // namespace

absl::Duration RetryDelay(const index::RetryPolicy& policy, int32_t attempt) {
  const std::vector<absl::Duration>& delays = policy.delays.empty() ? index::DefaultRetryDelays() : policy.delays;
  return delays[std::min(delays.size(), static_cast<size_t>(std::max(1, attempt))) - 1];
}

RetryTimes::RetryTimes(ShardContext& context, Consumers& consumers, const ClientTable& clients, QueueChanges& changes, Hooks hooks)
    : context_(context), consumers_(consumers), clients_(clients), changes_(changes), auto_renew_(context.options), hooks_(std::move(hooks)) {}

void RetryTimes::Watch(SubscribedQueue& queue) {
  EndSpentHeads(queue);
  queue.progress.CheckCounts();
  consumers_.CountOut(queue);
  Arm(queue);
  if (queue.progress.has_ready()) hooks_.ready(queue.subscription);
}

void RetryTimes::Arm(SubscribedQueue& queue) {
  const std::optional<int64_t> next = queue.progress.next_time_ms();
  if (!next || !queue.retry_alarm.BringForwardTo(*next)) return;  // an earlier look at the queue will arm the next one
  schedule_.emplace(*next, queue.subscription.id, queue.queue.id.queue);
  Schedule();
}

void RetryTimes::EndSpentHeads(SubscribedQueue& queue) {
  OrderedQueue* const order = queue.progress.ordered();
  if (order == nullptr) return;
  for (std::vector<int64_t> heads = order->TakeNewHeads(); !heads.empty(); heads = order->TakeNewHeads()) {
    for (const int64_t offset : heads) {
      const Flight* flight = order->Find(offset);
      if (flight == nullptr || !flight->ready || !order->IsNext(offset)) continue;
      if (!AttemptsAreUsedUp(queue.subscription.group->definition.retry, flight->attempt)) continue;
      // What was acknowledged, though too early to count, is no dead letter.
      if (flight->acked) order->MarkDone(offset, flight->outcome);
      else hooks_.exhausted(queue, offset);
    }
  }
}

absl::Duration RetryTimes::NoteCrash(const Subscription& subscription, Flight& flight, int64_t held) const {
  const index::RetryPolicy& policy = subscription.group->definition.retry;
  Blame(flight, held, policy);
  const bool is_over = !flight.excused && AttemptsAreUsedUp(policy, flight.attempt);
  if (is_over || !flight.suspicion.needs_round()) return context_.options.give_back_delay;
  const std::vector<std::string>& shards = subscription.topic->definition.shards;
  const int64_t turn = std::ranges::find(shards, context_.options.name) - shards.begin();
  // One that has failed lets the others go first.
  return (flight.excused ? context_.options.give_back_delay : RetryDelay(policy, flight.attempt)) + turn * kShardsApart;
}

// Here it is unknown what else the client has held. So every message that the group has begun may have been with it.
void RetryTimes::NoteTimeout(const Subscription& subscription, int64_t begun, Flight& flight) const {
  const index::RetryPolicy& policy = subscription.group->definition.retry;
  // Its connection ended right after the delivery, and no new one has come: the client may be dead before it counts as gone.
  const bool may_be_dead = flight.in_doubt && !clients_.Reachable(flight.client);
  const bool has_vanished = !clients_.Alive(flight.client);  // Nor is the client of an earlier leader's delivery known.
  if (flight.auto_renew) {
    if (has_vanished || may_be_dead) Blame(flight, has_vanished ? begun : std::max(begun, kSeveral), policy);
    if (flight.excused) flight.auto_renew = false;  // Otherwise the next leader would see the same crash again.
  } else if (flight.client != 0 && flight.excused) {
    if (clients_.PresenceOf(flight.client) != Presence::kHere) Blame(flight, std::max(begun, kSeveral), policy);
  } else if (flight.client != 0) {
    BlameAtTimeout(flight, has_vanished || may_be_dead, policy);
  }
}

void RetryTimes::ClientsGone(const std::vector<uint64_t>& clients, Presence how, std::string_view group) {
  if (clients.empty()) return;
  const auto gone = [clients](uint64_t client) { return std::binary_search(clients.begin(), clients.end(), client); };
  absl::btree_map<uint64_t, int64_t> messages_of;
  const auto count = [&](Subscription& subscription) {
    for (auto& queue : subscription.queues()) {
      queue->progress.ForEachOut([&](const Flight& flight) {
        if (gone(flight.client)) ++messages_of[flight.client];
      });
    }
  };
  if (how == Presence::kVanished) consumers_.ForEachWithOut(count);
  auto give_back = [this, clients, how, gone, messages_of](Subscription& subscription) mutable {
    const int64_t now_ms = context_.NowMs();
    for (const uint64_t client : clients) {
      subscription.activity.ForgetClient(client);
      subscription.suspects.ForgetClient(client);
    }
    const auto end_ms = [&](Flight& flight) {
      const bool is_popped = flight.excused;
      if (how == Presence::kLeft) {
        flight.excused = true;  // It would have reported a failure before its goodbye.
        return now_ms + absl::ToInt64Milliseconds(context_.options.give_back_delay);
      }
      const absl::Duration wait = NoteCrash(subscription, flight, std::max(messages_of[flight.client], is_popped ? kSeveral : 1));
      return is_popped ? flight.until_ms : now_ms + absl::ToInt64Milliseconds(wait);
    };
    for (auto& queue : subscription.queues()) {
      if (queue->progress.GiveBack(gone, now_ms, end_ms) > 0) changes_.Changed(*queue);
    }
  };
  // A client that comes back meanwhile has a new number.
  if (group.empty()) return consumers_.ForEachInSlices(std::move(give_back));
  consumers_.ForEachOfGroup(group, give_back);
}

void RetryTimes::StoppedPopping(Subscription& subscription, uint64_t client) {
  const auto is_popped = [client](const Flight& flight) { return flight.excused && flight.client == client; };
  for (auto& queue : subscription.queues()) {
    if (queue->progress.out() > 0 && queue->progress.ReturnIf(is_popped, context_.NowMs()) > 0) changes_.Changed(*queue);
  }
}

void RetryTimes::StreamEnded(const StreamRef& stream, StreamEnd how) {
  const int64_t now_ms = context_.NowMs();
  // What has no client is of an earlier leader, whose streams had numbers of their own.
  const auto is_held = [&stream](const Flight& flight) { return flight.batch == DeliveredBatches::OfStream(stream.id) && flight.client != 0; };
  int64_t held = 0;
  consumers_.ForEachOfGroup(stream.group, [&](Subscription& subscription) {
    for (auto& queue : subscription.queues()) queue->progress.ForEachOut([&](const Flight& flight) { held += is_held(flight); });
  });
  if (held == 0) return;
  consumers_.ForEachOfGroup(stream.group, [&](Subscription& subscription) {
    const auto end_ms = [&](Flight& flight) {
      if (how == StreamEnd::kEnded) SpareLastAttempt(flight, subscription.group->definition.retry);
      if (how == StreamEnd::kEndedByRegistry) flight.excused = true;
      const absl::Duration wait = how == StreamEnd::kBroken ? NoteCrash(subscription, flight, held) : context_.options.give_back_delay;
      return now_ms + std::max(times::kReturnsMs, absl::ToInt64Milliseconds(wait));
    };
    for (auto& queue : subscription.queues()) {
      const int64_t given = how == StreamEnd::kClosed ? queue->progress.ReturnIf(is_held, now_ms) : queue->progress.GiveBackIf(is_held, now_ms, end_ms);
      if (given > 0) changes_.Changed(*queue);
    }
  });
}

void RetryTimes::ConnectionsEnded(const std::vector<ClientTable::Cut>& clients) {
  if (clients.empty()) return;
  const auto in_doubt = [&clients](const Flight& flight) {
    const auto cut = std::lower_bound(clients.begin(), clients.end(), flight.client, [](const ClientTable::Cut& one, uint64_t client) { return one.number < client; });
    return !DeliveredBatches::IsOfStream(flight.batch) && cut != clients.end() && cut->number == flight.client && flight.since_ms >= cut->since_ms;
  };
  consumers_.ForEachWithOut([&](Subscription& subscription) {
    for (auto& queue : subscription.queues()) {
      if (queue->progress.Doubt(in_doubt)) changes_.Changed(*queue);
    }
  });
}

bool RetryTimes::HasReceived(const Subscription& subscription, const Flight& flight) const {
  if (DeliveredBatches::IsOfStream(flight.batch)) return false;
  if (clients_.Blind(flight.client) && !clients_.BlindButPauses(flight.client)) return false;
  return flight.serial != 0 && subscription.activity.HasAskedAfter(flight.client, flight.serial, context_.serials);
}

void RetryTimes::NoteReceived() {
  consumers_.ForEachWithOut([&](Subscription& subscription) {
    const auto received = [&](const Flight& flight) { return HasReceived(subscription, flight); };
    for (auto& queue : subscription.queues()) {
      if (queue->progress.NoteReceived(received)) changes_.Changed(*queue);
    }
  });
}

// What is known of a delivery that is still out.
void RetryTimes::Look(const Subscription& subscription, int64_t out, Flight& flight) const {
  if (!flight.auto_renew || flight.state != Flight::State::kOut) return;
  // The channel's new subscriber waits for the end of this delivery.
  if (flight.client != 0 && subscription.IsOthersChannel(flight.group, flight.client, clients_)) flight.in_doubt = true;
  if (DeliveredBatches::IsReceived(flight.batch)) {
    // An earlier leader delivered it.
    if (flight.client == 0) flight.client = clients_.NumberOfHalf(DeliveredBatches::ClientOf(flight.batch));
  } else if (flight.batch != 0 && !flight.in_doubt) {
    if (!HasReceived(subscription, flight)) flight.in_doubt = clients_.BlindButPauses(flight.client);
    else if (!MayWaitInBuffer(subscription, flight, out, context_.NowMs())) flight.batch = DeliveredBatches::Received(flight.batch);
  }
}

void RetryTimes::Clear() {
  schedule_.clear();
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
}

void RetryTimes::Schedule() {
  if (schedule_.empty()) return;
  const int64_t first = std::get<0>(*schedule_.begin());
  if (timer_ != 0) {
    if (timer_ms_ <= first) return;
    context_.env.shard.Cancel(timer_);
  }
  timer_ms_ = first;
  timer_ = context_.After(absl::Milliseconds(std::max<int64_t>(0, first - context_.NowMs())), [this] { OnTimer(); });
}

void RetryTimes::OnTimer() {
  timer_ = 0;
  const int64_t now_ms = context_.NowMs();
  const common::SliceBudget budget;
  while (!schedule_.empty() && std::get<0>(*schedule_.begin()) <= now_ms && !budget.spent()) {
    common::CountVisits(4);
    const auto [at_ms, subscription_id, queue_id] = *schedule_.begin();
    schedule_.erase(schedule_.begin());
    Subscription* subscription = consumers_.Find(subscription_id);
    if (subscription == nullptr) continue;
    SubscribedQueue& queue = subscription->queues().At(queue_id);
    if (!queue.retry_alarm.Ring(at_ms)) continue;  // a nearer time was set meanwhile, and has its own look
    if (const std::optional<int64_t> next = queue.progress.next_time_ms(); !next || *next > now_ms) {  // what was due is done
      Arm(queue);
      continue;
    }
    std::vector<int64_t> exhausted;
    const index::RetryPolicy& policy = subscription->group->definition.retry;
    const int64_t out = consumers_.BusyOf(*subscription);
    int64_t begun = 0;
    for (const auto& each : subscription->queues()) begun += each->progress.flights();
    bool is_first = true;
    queue.progress.OnTime(now_ms, [&](int64_t offset, Flight& flight) {
      common::CountVisits(1);
      // POP consumers that finish nothing are stuck at their first messages, which would come again for ever and keep all others from their turn.
      const bool is_stuck = flight.excused && !DeliveredBatches::IsOfStream(flight.batch) && !subscription->activity.HasSettledAfter(flight.since_ms - 1) &&
                            clients_.IsIn(flight.client, subscription->group_name()) && clients_.PresenceOf(flight.client) == Presence::kHere;
      Look(*subscription, out, flight);
      const bool of_earlier_leader = flight.auto_renew && flight.serial == 0 && flight.client == 0;
      const std::optional<int64_t> renewed = auto_renew_.Renew(flight, clients_.Alive(flight.client), now_ms);
      if (!renewed && GroupQueue::CountsAsOut(flight)) NoteTimeout(*subscription, begun, flight);
      if (is_stuck && std::exchange(is_first, false)) flight.excused = false;
      if (of_earlier_leader && !flight.excused) SpareLastAttempt(flight, policy);
      // One that waits for its predecessors waits with its end, too.
      const bool has_failed = !renewed && !flight.passed_over && !flight.excused && !flight.paused && queue.progress.IsNext(offset);
      if (has_failed && GroupQueue::CountsAsOut(flight)) subscription->failures.NoteFailed(clients_.IdOf(flight.client), flight.attempt, now_ms);
      if (has_failed && AttemptsAreUsedUp(policy, flight.attempt)) exhausted.push_back(offset);
      return renewed;
    });
    for (const int64_t offset : exhausted) hooks_.exhausted(queue, offset);
    changes_.Changed(queue);
  }
  Schedule();
}

}  // namespace fulmar::broker
