#include "services/broker/delivery/hold_backs.h"

#include <algorithm>

#include "services/broker/groups/waiting_work.h"
#include "services/broker/queue/key_turns.h"

namespace fulmar::broker {
namespace {

// However much memory there is, a whole copy of a queue's progress must fit into one record. So a place may have this
// many messages that wait for a retry for each one that may be out.
constexpr int64_t kWaitingForEachOut = 10;
// For waits whose end wakes nobody. A subscription has one timer, so a longer time would put off all other looks.
constexpr int64_t kLookAgainMs = 200;

}  // namespace

HoldBacks::Verdict HoldBacks::Why(const Call& call) const {
  using Kind = Call::Kind;
  const Subscription* const place = call.subscription;
  const bool is_receive = call.kind == Kind::kReceive;
  if (call.group.suspended) return {HoldBack::kSuspended};
  // A message group may have lost its waiting messages, which later ones would overtake until the shard steps down.
  if (context_.IsIndexDamaged()) return {HoldBack::kUnreadable, kLookAgainMs};
  // A member that reads by offset can go back.
  if ((is_receive || call.kind == Kind::kReport) && place->start_wait.is_waiting()) return {HoldBack::kStart};
  const auto reader = is_receive ? TopicMoves::Reader::kReceiver : TopicMoves::Reader::kListenerInOrder;
  if ((is_receive || call.kind == Kind::kPullInOrder) && !moves_.MayDeliver(*place, reader))
    return {HoldBack::kEarlierShard, is_receive ? 0 : kLookAgainMs};
  if (is_receive && !place->suspects.empty()) {
    if (const Verdict busy = WhyOfSuspects(*place, call.client_number); !busy.lets_pass()) return busy;
  }
  const int64_t now_ms = context_.NowMs();
  if (const int64_t wait_ms = context_.quotas.DeliveryWaitMs(call.group, now_ms); wait_ms > 0)
    return {HoldBack::kGroupQuota, wait_ms};
  if (call.client == nullptr) return {};
  if (const int64_t wait_ms = context_.quotas.PauseOfUserMs(*call.client, now_ms); wait_ms > 0)
    return {HoldBack::kClientQuota, wait_ms};
  return is_receive ? OfRoom(*place) : Verdict();
}

HoldBacks::Verdict HoldBacks::WhyOfSuspects(const Subscription& subscription, uint64_t client) const {
  const int64_t busy_ms = subscription.suspects.BusyForMs(consumers_, client, context_.NowMs());
  return busy_ms > 0 ? Verdict{HoldBack::kSuspect, std::min(busy_ms, kLookAgainMs)} : Verdict();
}

HoldBacks::Verdict HoldBacks::OfRoom(const Subscription& subscription) const {
  const int64_t limit = context_.options.max_in_flight_per_group;
  waiting_work::Use use{.budget_bytes = context_.options.waiting_work_bytes, .shard_bytes = consumers_.waiting_bytes()};
  // The groups that are still to come may have spent the part of the budget that anybody may use.
  if (!knows_all_progress_) use.shard_bytes = std::max(use.shard_bytes, use.budget_bytes - use.budget_bytes / 4);
  int64_t waiting = 0;
  for (const auto& queue : subscription.queues()) {
    waiting += queue->progress.flights() - queue->progress.busy();
    use.own_flights += queue->progress.flights();
    use.own_bytes += waiting_work::BytesOf(queue->progress);
  }
  if (waiting >= kWaitingForEachOut * limit) return {HoldBack::kTooManyRetries};
  const int64_t room = limit - consumers_.BusyOf(subscription);
  if (room <= 0) return {HoldBack::kTooManyOut};
  if (const int64_t in_memory = waiting_work::RoomOf(use); in_memory > 0) return {.room = std::min(room, in_memory)};
  // Other groups wake nobody when they free memory.
  return {2 * waiting >= use.own_flights ? HoldBack::kTooManyRetries : HoldBack::kTooManyOut, kLookAgainMs};
}

HoldBacks::Verdict HoldBacks::OfReceive(Subscription& subscription, const WaitingReceive& receive) {
  const Verdict verdict = Why(
      {Call::Kind::kReceive, subscription.group->definition, &subscription, &receive.command.client, receive.client});
  subscription.hold_backs.EndOthersOfWholeGroup(verdict.reason);
  return Follow(subscription, verdict);
}

HoldBacks::Verdict HoldBacks::OfPull(const index::GroupDefinition& group, Subscription* own, const ClientRef& client,
                                     Order order) {
  const bool in_order = own != nullptr && order == Order::kMayBeNeeded;
  const Verdict verdict = Why({in_order ? Call::Kind::kPullInOrder : Call::Kind::kPull, group, own, &client});
  return own == nullptr ? verdict : Follow(*own, verdict);
}

HoldBacks::Verdict HoldBacks::OfSuspects(Subscription& subscription, uint64_t client) {
  return Follow(subscription, WhyOfSuspects(subscription, client));
}

HoldBacks::Verdict HoldBacks::Follow(Subscription& subscription, Verdict verdict) {
  if (verdict.reason == HoldBack::kNone) return verdict;
  if (verdict.reason == HoldBack::kEarlierShard) moves_.AskAboutEarlierShards(subscription);
  // A report finds these by itself, and so sees their end at once.
  if (Why({Call::Kind::kReport, subscription.group->definition, &subscription}).reason != verdict.reason)
    Note(subscription, verdict.reason, verdict.look_again_ms);
  return verdict;
}

void HoldBacks::NoteOverQuota(Subscription& subscription) {
  const bool is_of_group = context_.quotas.DeliveryWaitMs(subscription.group->definition, context_.NowMs()) > 0;
  if (!is_of_group) Note(subscription, HoldBack::kClientQuota, 0);
}

void HoldBacks::Note(Subscription& subscription, HoldBack reason, int64_t for_ms) {
  subscription.hold_backs.Note(reason, context_.NowMs() + for_ms + times::kMomentMs);  // until the consumer's next call
}

std::vector<HoldBack> HoldBacks::Report(const Subscription& subscription) const {
  std::vector<HoldBack> reasons = subscription.hold_backs.At(context_.NowMs(), !subscription.waiting.empty());
  const Verdict now = Why({Call::Kind::kReport, subscription.group->definition, &subscription});
  if (now.reason != HoldBack::kNone) reasons.push_back(now.reason);
  const auto waits_for_hands = [this](const auto& queue) {
    return queue->loan.ChangesHands(context_) && queue->progress.Lag(queue->queue.counters.next) > 0;
  };
  if (std::ranges::any_of(subscription.queues(), waits_for_hands)) reasons.push_back(HoldBack::kQueueChangesHands);
  if (subscription.turns() != nullptr && subscription.turns()->AreAllAtLimit())
    reasons.push_back(HoldBack::kKeysAtLimit);
  if (subscription.waiting.has_aside()) reasons.push_back(HoldBack::kMemberFull);
  const ChannelReaders* const channels = subscription.channels();
  if (channels != nullptr && !channels->loads_from && channels->members.size() == 0)
    reasons.push_back(HoldBack::kNoChannels);
  if (channels != nullptr && channels->wait_for_vanished) reasons.push_back(HoldBack::kSubscriberVanished);
  std::ranges::sort(reasons);
  return reasons;
}

}  // namespace fulmar::broker
