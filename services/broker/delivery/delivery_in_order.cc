// What a receive of an ordered group takes. The order inside a message group is OrderedQueue's; here is who comes first.
#include <algorithm>
#include <utility>
#include <vector>

#include "services/broker/base/attempts.h"
#include "services/broker/delivery/delivery.h"

namespace fulmar::broker {
namespace {

// Messages that wait behind others and are passed over for the sake of an answer that is not empty any more: an answer that mixes message
// groups keeps a client busier than one of a single group, but not at any price.
constexpr int32_t kLookAhead = 256;

}  // namespace

// One message of each message group. Push consumers get no more: each of them works through an answer in its own way, so the next message of a
// group leaves when the one before it is done. A simple consumer's code sees the order of the answer, and gets more of the same groups behind.
// A group that has asked for order also gets the messages without a message group in the order of their queue, one at a time.
Delivery::Pass Delivery::FillInOrder(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget) {
  const size_t queues = subscription.queues().size();
  if (queues == 0) return Pass::kNothing;
  const bool by_queue = subscription.group->definition.order == index::DeliveryOrder::kFifo;
  uint64_t bytes = 0;
  const auto full = [&] { return IsFull(receive, bytes); };
  TakeLeft(subscription, receive, room, bytes, budget);
  const size_t first = subscription.waiting.NextFirstQueue(queues);
  for (size_t i = 0; i < queues && !full() && budget > 0; ++i) {
    SubscribedQueue& queue = subscription.queues().InTurn(first + i);
    OrderedQueue& order = *queue.progress.ordered();
    bool readable = !queue.loan.IsLent(context_) && !order.is_paused();  // else the next poll tries again; the other queues go on
    const auto take = [&](int64_t offset) {
      const Taken taken = Take(queue, offset, receive, bytes, budget);
      readable = taken != Taken::kQueueWaits;
      if (taken == Taken::kHeld) --room;
    };
    const auto has_its_turn = [&](std::optional<int64_t> head) { return head && !(by_queue && order.MustWaitInQueue(*head)); };
    // One that has expired sets free the next of its group, whether that was delivered before or not.
    while (readable && !full() && budget > 0) {
      if (const std::optional<int64_t> due = order.NextReady(); has_its_turn(due)) {
        take(*due);
      } else if (const std::optional<int64_t> open = room > 0 ? order.NextWaiting() : std::nullopt; has_its_turn(open)) {
        take(*open);
      } else {
        break;
      }
    }
    int32_t passed = 0;
    while (readable && !full() && budget > 0 && room > 0 && order.front() < queue.queue.counters.next &&
           (receive.taken.empty() || passed < kLookAhead)) {
      const int64_t offset = order.front();
      const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(queue, offset);
      if (absl::IsNotFound(entry.status())) {
        --budget;
        SkipGap(queue, offset);
      } else if (!entry.ok()) {
        NoteUnreadable(subscription);
        readable = false;
      } else if (by_queue && order.StopFrontAt((*entry)->group)) {
        break;
      } else if (order.Offer((*entry)->group)) {
        take(offset);
      } else {
        --budget;
        ++passed;
      }
    }
  }
  if (!receive.command.auto_renew) TakeBehind(receive, room, bytes, budget);
  if (!receive.taken.empty()) return Pass::kTook;
  return budget <= 0 ? Pass::kOutOfBudget : Pass::kNothing;
}

void Delivery::TakeBehind(WaitingReceive& receive, int64_t room, uint64_t& bytes, int32_t& budget) {
  if (receive.taken.empty() || IsFull(receive, bytes)) return;
  const index::RetryPolicy& policy = receive.taken.front().queue->subscription.group->definition.retry;
  std::vector<std::pair<SubscribedQueue*, int64_t>> chain;
  for (const TakenMessage& taken : receive.taken) {
    const Flight* const flight = taken.queue->progress.Find(taken.offset);
    if (flight != nullptr && flight->group != 0) chain.emplace_back(taken.queue, taken.offset);
  }
  for (size_t i = 0; i < chain.size() && !IsFull(receive, bytes) && budget > 0; ++i) {
    const auto [queue, offset] = chain[i];
    const std::optional<int64_t> next = queue->progress.ordered()->NextBehind(offset);
    if (!next) continue;
    const Flight* const flight = queue->progress.Find(*next);
    const bool fresh = flight == nullptr;
    if (fresh && room <= 0) continue;
    if (!fresh && AttemptsAreUsedUp(policy, flight->attempt)) continue;  // a dead letter, as soon as those before it are done
    switch (Take(*queue, *next, receive, bytes, budget)) {
      case Taken::kHeld:
        --room;
        chain.emplace_back(queue, *next);
        break;
      case Taken::kDone:  // filtered out: the one behind it. One that was removed while it waited ends only as the head of its line.
        if (queue->progress.Find(*next) != nullptr) chain.emplace_back(queue, offset);
        break;
      case Taken::kQueueWaits:
      case Taken::kLeft:
      case Taken::kNoRoom: break;
    }
  }
}

}  // namespace fulmar::broker
