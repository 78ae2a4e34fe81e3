// What becomes of a message that the receive which came to it does not take: another member of the group may want it
// (takers.h).
#include <algorithm>
#include <utility>
#include <vector>

#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/queue/key_turns.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// Those for whom a message waits that `receive` does not take. Guests keep no member from skipping it, but they skip
// nothing that another guest asks for, and they are offered whatever stays.
std::vector<Takers::Taker*> WhoElseWants(Takers& takers, const WaitingReceive& receive,
                                         const Takers::Message& message) {
  if (takers.alike()) return {};
  std::vector<Takers::Taker*> others = takers.Others(receive.taker, message);
  const bool is_from_guest = receive.command.client.guest != ClientRef::Guest::kNo;
  if (!is_from_guest && std::ranges::all_of(others, &Takers::Taker::is_guest)) return {};
  // Nothing would take the message off the list of the unheard taker. It is offered again when the guest leaves.
  if (std::ranges::any_of(others, &Takers::Taker::is_guest))
    std::erase_if(others, [](const Takers::Taker* other) { return other->unheard; });
  return others;
}

}  // namespace

void Delivery::TakeLeft(Subscription& subscription, WaitingReceive& receive, int64_t& room, uint64_t& bytes,
                        int32_t& budget) {
  Takers::Taker* const taker = subscription.takers.Find(receive.taker);
  if (taker == nullptr) return;
  for (auto it = taker->left.begin(); it != taker->left.end() && !IsFull(receive, bytes) && budget > 0;) {
    const auto [place, hold] = *it;
    SubscribedQueue& queue = subscription.queues().At(place.first);
    if (queue.loan.IsLent(context_)) {
      it = taker->left.lower_bound({place.first + 1, 0});
      continue;
    }
    Taken taken = Taken::kDone;
    const bool waits = queue.progress.IsWaiting(place.second, hold);
    const KeyTurns* const turns = subscription.turns().get();
    const bool is_at_limit = waits && turns != nullptr && turns->IsAtLimit(queue.progress.Find(place.second)->key);
    // An earlier message of its message group may have become open again since it was left.
    if (is_at_limit || (waits && !queue.progress.IsNext(place.second))) {
      --budget;
      queue.progress.EndWait(place.second, context_.NowMs());  // It comes again when it has its turn.
      changes_.Changed(queue);
    } else if (waits) {
      taken = Take(queue, place.second, receive, bytes, budget);
    }
    if (taken == Taken::kHeld) --room;
    if (taken == Taken::kQueueWaits || taken == Taken::kNoRoom)
      ++it;
    else
      it = taker->left.erase(it);
  }
}

Delivery::Taken Delivery::Decline(SubscribedQueue& queue, int64_t offset, const WaitingReceive& receive,
                                  const Takers::Message& message) {
  Subscription& subscription = queue.subscription;
  const int64_t now_ms = context_.NowMs();
  // Only its size keeps a retry or a message of a channel from a member.
  if (subscription.id != receive.subscription || subscription.channels() != nullptr) {
    if (queue.progress.IsNext(offset)) FailForSize(queue, offset, receive, message.bytes);
    return Taken::kLeft;
  }
  const std::vector<Takers::Taker*> others = WhoElseWants(subscription.takers, receive, message);
  const Takers::Taker* const own = subscription.takers.Find(receive.taker);
  if (own == nullptr && receive.command.client.guest != ClientRef::Guest::kNo) return Taken::kQueueWaits;  // it is late
  const bool too_large = own != nullptr && !own->TakesSize(message.bytes);
  if (others.empty() && !too_large) {
    context_.observer().OnFiltered(subscription.topic_name(), subscription.group_name(), 1);
    context_.trace.Add(TraceKind::kFiltered, queue.queue.id, offset, 0, subscription.group_name(),
                       subscription.client_id());
    if (RemembersSkips(subscription)) queue.NoteSkipped(offset, message, /*reader=*/nullptr, context_.env.clock.Now());
    Skip(queue, offset, index::Outcome::kFiltered);
    return Taken::kDone;
  }
  if (!queue.progress.IsNext(offset)) return Taken::kLeft;  // its turn comes later
  if (others.empty()) {
    FailForSize(queue, offset, receive, message.bytes);
    return Taken::kLeft;
  }
  // After a change of leader most groups have one filter, and nobody else will come: that should cost no memory.
  const bool expected_only =
      std::all_of(others.begin(), others.end(), [](const Takers::Taker* other) { return other->unheard; });
  if (expected_only) hold_backs_.Note(subscription, HoldBack::kMembersExpected, others.front()->until_ms - now_ms);
  if (expected_only && queue.progress.in_lines() == nullptr && queue.progress.Find(offset) == nullptr) {
    queue.progress.PassOver(offset);
    return Taken::kLeft;
  }
  // Otherwise each costs some hundred bytes. Should they become too many, the queue waits until all members must have
  // asked, or until the guest has caught up or left.
  const auto has_too_many = [this](const Takers::Taker* other) {
    return std::ssize(other->left) >= context_.options.max_in_flight_per_group;
  };
  if (std::ranges::none_of(others, &Takers::Taker::IsOfGroup) && queue.progress.Find(offset) == nullptr &&
      std::ranges::any_of(others, has_too_many)) {
    return Taken::kQueueWaits;
  }
  const uint32_t hold = queue.progress.Hold(offset);
  for (Takers::Taker* const other : others) {
    other->left[{queue.queue.id.queue, offset}] = hold;
  }
  // When a taker ends before that, GroupFilters offers the message to everybody at once.
  const absl::Duration wait = std::max(context_.options.filter_memory, absl::Seconds(1));
  queue.progress.Leave(offset, now_ms, now_ms + absl::ToInt64Milliseconds(wait));
  changes_.Changed(queue);
  Wake(subscription);
  return Taken::kLeft;
}

// As if a consumer had failed with it: it comes again by the policy, when a member that can take it may be there, and
// ends as a dead letter.
void Delivery::FailForSize(SubscribedQueue& queue, int64_t offset, const WaitingReceive& receive, uint64_t bytes) {
  const Subscription& subscription = queue.subscription;
  const index::RetryPolicy& policy = subscription.group->definition.retry;
  const int64_t now_ms = context_.NowMs();
  queue.progress.Hold(offset);
  const int32_t attempt = queue.progress.Find(offset)->attempt + 1;
  queue.progress.Fail(offset, now_ms, now_ms + absl::ToInt64Milliseconds(RetryDelay(policy, attempt)));
  changes_.Changed(queue);
  FULMAR_LOG_EVERY(
      absl::Seconds(1), kWarn, "message_too_large_for_consumers",
      {{"topic", subscription.topic_name()},
       {"group", subscription.group_name()},
       {"queue", queue.queue.id.queue},
       {"offset", offset},
       {"bytes", bytes},
       {"client", receive.command.client.client_id},
       {"client_takes_bytes", receive.command.max_bytes},
       {"attempt", attempt},
       {"of", policy.max_attempts},
       {"effect", "it is too large for every client of the group, and becomes a dead letter after the last attempt"}});
}

}  // namespace fulmar::broker
