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

}  // namespace

// Clients often vanish for other reasons: the first time everything is simply delivered again, unless the attempts that
// are left are needed to tell the messages apart.
bool Delivery::GoesAlone(const Subscription& subscription, const Flight& flight) {
  const int32_t left = subscription.group->definition.retry.max_attempts - flight.attempt;
  return flight.suspect && (flight.attempt > 1 || left <= std::max<int32_t>(1, flight.lone_tries));
}

// Any message of this topic, or a suspect of another one.
bool Delivery::HasMessages(const Subscription& subscription, uint64_t client) const {
  bool has = std::any_of(subscription.queues.begin(), subscription.queues.end(),
                         [client](const auto& queue) { return queue->progress.IsOutAt(client); });
  consumers_.ForEachOfGroup(subscription.group_name(), [&](const Subscription& other) {
    has = has || (other.alone.contains(client) && AloneForMs(other, client) > 0);
  });
  return has;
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
    WakeAfter(subscription, std::min(left_ms, kLookAgainMs));  // a later time would put off all other looks
    return true;
  }
  subscription.alone.erase(client);
  return false;
}

}  // namespace fulmar::broker
