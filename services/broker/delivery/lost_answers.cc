// Receives whose answer did not reach their client, which asks again with the same attempt id.
#include <optional>
#include <utility>

#include "absl/container/btree_map.h"
#include "services/broker/delivery/delivery.h"

namespace fulmar::broker {

bool Delivery::TakeAgain(Subscription& subscription, WaitingReceive& receive) {
  if (receive.batch == 0 || subscription.group->definition.suspended) return false;
  const DeliveredBatches::Batch batch = subscription.batches.Take(receive.batch);
  // In order: the last of each message group that comes again. For a simple consumer others follow right behind it, or stay where they are.
  // A push consumer has several of a group out only if the group was not ordered then: they come when it is their turn.
  absl::btree_map<std::pair<int32_t, uint64_t>, int64_t> last;
  for (const DeliveredBatches::Message& message : batch) {
    if (!IsOut(subscription, receive.batch, message)) continue;
    SubscribedQueue& queue = subscription.queues().At(message.queue);
    const Flight& flight = *queue.progress.Find(message.offset);
    if (flight.acked && !flight.ready) continue;  // a note whose time is over is void
    const std::pair<int32_t, uint64_t> group(message.queue, flight.group);
    if (const OrderedQueue* const order = queue.progress.ordered(); order != nullptr) {
      const auto before = last.find(group);
      const bool follows = before != last.end() && order->Follows(before->second, message.offset);
      if (!order->IsNext(message.offset) && (receive.command.auto_renew || !follows)) {
        // One whose time is over comes again by itself.
        if (receive.command.auto_renew && !flight.ready && queue.progress.Return(message.offset, flight.serial, context_.NowMs())) changes_.Changed(queue);
        continue;
      }
    }
    const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(queue, message.offset);
    if (!entry.ok()) continue;
    last[group] = message.offset;
    HoldFor(receive, queue, **entry, TryReadMessage(context_, queue.queue.id, **entry)).again = true;
  }
  return !receive.taken.empty();
}

bool Delivery::IsOut(const Subscription& subscription, uint64_t batch, const DeliveredBatches::Message& message) {
  const Flight* flight = subscription.queues().At(message.queue).progress.Find(message.offset);
  return flight != nullptr && flight->batch == batch && flight->state == Flight::State::kOut;
}

void Delivery::Remember(Subscription& subscription, const WaitingReceive& receive, const std::vector<Delivered>& out) {
  if (receive.batch == 0 || receive.command.stream != 0) return;
  DeliveredBatches::Batch batch;
  batch.reserve(out.size());
  for (const Delivered& message : out) batch.push_back({message.queue, message.offset});
  subscription.batches.Put(receive.batch, std::move(batch), [&subscription](uint64_t name, const DeliveredBatches::Message& message) {
    return IsOut(subscription, name, message);
  });
}

}  // namespace fulmar::broker
