// Messages that may kill their consumers. When a client vanishes, whatever it had comes again, and nobody knows which
// message was to blame. If they went out together each time, one such message would take all the others with it to the
// dead letters. So a message whose client vanished repeatedly goes out alone, and a push consumer that works on one
// gets nothing else in this topic meanwhile.
#include <algorithm>
#include <utility>

#include "services/broker/delivery/delivery.h"

namespace fulmar::broker {
namespace {

// A message that kills does it soon; one that takes long must not keep its consumer from everything else.
constexpr int64_t kAloneMs = 60'000;
constexpr int64_t kLookAgainMs = 200;

bool HasMessages(const Subscription& subscription, uint64_t client) {
  return std::any_of(subscription.queues.begin(), subscription.queues.end(),
                     [client](const auto& queue) { return queue->progress.IsOutAt(client); });
}

}  // namespace

// Clients often vanish for other reasons: the first time everything is simply delivered again, unless only one attempt
// is left.
bool Delivery::GoesAlone(const Subscription& subscription, const Flight& flight) {
  return flight.suspect &&
         (flight.attempt > 1 || flight.attempt + 1 >= subscription.group->definition.retry.max_attempts);
}

// A client that has other messages must finish them first: if one of these killed it, the suspect would be blamed
// again.
bool Delivery::MayWorkAlone(Subscription& subscription, uint64_t client) const {
  if (!HasMessages(subscription, client)) return true;
  const auto [since, is_new] = subscription.finishing.try_emplace(client, context_.NowMs());
  return !is_new && context_.NowMs() - since->second >= kAloneMs;
}

bool Delivery::MustFinish(Subscription& subscription, uint64_t client) {
  const auto finishing = subscription.finishing.find(client);
  if (finishing == subscription.finishing.end()) return false;
  if (!HasMessages(subscription, client)) {
    subscription.finishing.erase(finishing);
    return false;
  }
  const int64_t left_ms = finishing->second + kAloneMs - context_.NowMs();
  if (left_ms <= 0) return false;
  WakeAfter(subscription, std::min(left_ms, kLookAgainMs));
  return true;
}

void Delivery::LeaveAlone(SubscribedQueue& queue, int64_t offset, uint64_t client) {
  Subscription& subscription = queue.subscription;
  // Those that are over, also of clients that never came back.
  for (auto it = subscription.alone.begin(); it != subscription.alone.end();) {
    it = AloneForMs(subscription, it->first) > 0 ? std::next(it) : subscription.alone.erase(it);
  }
  subscription.alone[client] = {queue.queue.id.queue, offset};
  subscription.finishing.erase(client);
}

int64_t Delivery::AloneForMs(const Subscription& subscription, uint64_t client) const {
  const auto [queue, offset] = subscription.alone.at(client);
  const Flight* const flight = subscription.queues[static_cast<size_t>(queue)]->progress.Find(offset);
  if (flight == nullptr || flight->client != client || flight->state != Flight::State::kOut || flight->nacked ||
      flight->ready)
    return 0;
  return flight->since_ms + kAloneMs - context_.NowMs();
}

bool Delivery::WorksAlone(Subscription& subscription, uint64_t client) {
  if (!subscription.alone.contains(client)) return false;
  const int64_t left_ms = AloneForMs(subscription, client);
  if (left_ms > 0) {
    WakeAfter(subscription, left_ms);
    return true;
  }
  subscription.alone.erase(client);
  return false;
}

}  // namespace fulmar::broker
