// What a receive takes if its client gets only the channels that it has subscribed to.
#include <algorithm>
#include <vector>

#include "services/broker/delivery/delivery.h"
#include "services/broker/state/channels/message_channel.h"
#include "services/broker/state/message_parts.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

absl::Status Delivery::CheckReceiveOfChannels(const Group& group, const Topic& topic, const ReceiveCommand& command) {
  if (command.reports_failures) return NeedsAllChannels(group.definition, topic.definition, "a classic consumer");
  if (!command.filter.takes_all()) return NeedsAllChannels(group.definition, topic.definition, "a filter");
  return absl::OkStatus();
}

// It looks only at the receives of members that have offers, so thousands of idle ones cost nothing.
void Delivery::ServeChannels(Subscription& subscription) {
  if (channels_.Work(subscription)) Wake(subscription);
  std::vector<ReceiveId> receives;
  subscription.channels()->members.ForEachWoken([&](uint64_t client) {
    const auto before = std::ssize(receives);
    parked_.AddOfSubscriber(subscription.id, client, receives);
    const auto is_aside = [&](ReceiveId id) { return subscription.waiting.IsAside(id); };  // FollowPaces() wakes it.
    receives.erase(std::remove_if(receives.begin() + before, receives.end(), is_aside), receives.end());
    return std::ssize(receives) > before;
  });
  std::ranges::sort(receives);  // Who waits longest comes first.
  int32_t budget = context_.options.scan_budget;
  for (const ReceiveId id : receives) {
    WaitingReceive& receive = *parked_.Find(id);
    if (receive.reading) continue;
    const HoldBacks::Verdict verdict = VerdictOn(subscription, receive);
    if (!Obey(subscription, verdict)) {
      if (IsOfWholeGroup(verdict.reason)) return;
      continue;
    }
    if (!FitToMember(subscription, receive)) continue;
    FillFromChannels(subscription, receive, verdict.room, budget);
    if (receive.taken.empty()) {
      WasKeptBySuspects(subscription, receive.client);
    } else {
      subscription.waiting.Remove(id);
      StartReads(receive);
    }
    if (budget <= 0) return Wake(subscription);
  }
}

// As FillInOrder(): one message of each channel, and for a simple consumer more of the same ones.
void Delivery::FillFromChannels(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget) {
  ChannelReaders& readers = *subscription.channels();
  const uint64_t client = receive.subscriber;
  receive.pass_wall_ms = absl::ToUnixMillis(context_.env.clock.Now());
  uint64_t bytes = 0;
  for (size_t left = readers.members.OffersOf(client); left > 0 && budget > 0 && !IsFull(receive, bytes); --left) {
    common::CountVisits(1);
    const uint64_t channel = readers.members.NextOffer(client);
    SubscribedQueue& queue = subscription.queues().At(subscription.HomeOf(channel));
    const ChannelQueue& progress = *queue.progress.channels();
    if (progress.is_paused() || !readers.MayGet(subscription.group->definition, client, channel)) continue;
    std::optional<int64_t> head = progress.OfferOf(channel);
    // One that has expired sets the next one free.
    for (Taken taken = Taken::kDone; head && taken == Taken::kDone && budget > 0; head = progress.OfferOf(channel)) {
      if (room <= 0 && progress.Find(*head) == nullptr) break;
      taken = Take(queue, *head, receive, bytes, budget);
      if (taken == Taken::kHeld) --room;
    }
    if (!head) readers.members.EndOffer(client, channel);
  }
  if (!receive.command.auto_renew) TakeBehind(receive, room, bytes, budget);
}

bool Delivery::HasLostChannel(const TakenMessage& taken, const WaitingReceive& receive) {
  const Subscription& subscription = taken.queue->subscription;
  const uint64_t channel = taken.queue->progress.Find(taken.offset)->group;
  return !subscription.channels()->MayGet(subscription.group->definition, receive.subscriber, channel);
}

bool Delivery::IsOfOtherChannel(const TakenMessage& taken) {
  const index::QueueId queue = taken.queue->queue.id;
  if (!IsRecordOf(taken.body.view(), queue.topic_id, queue.queue, taken.offset)) return false;  // Admit() refuses it.
  const ChannelQueue& progress = *taken.queue->progress.channels();
  return ChannelIn(PartsOfRecord(taken.body.view()).system) != progress.NameOf(progress.Find(taken.offset)->group);
}

}  // namespace fulmar::broker
