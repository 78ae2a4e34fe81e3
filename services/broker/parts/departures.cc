#include "services/broker/parts/departures.h"

#include <algorithm>
#include <utility>

#include "absl/container/btree_set.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// The groups in which open streams of this client hold messages.
absl::btree_set<std::string> GroupsWithStreams(Consumers& consumers, uint64_t client) {
  absl::btree_set<std::string> groups;
  consumers.ForEachWithOut([&](Subscription& subscription) {
    bool holds = false;
    for (const auto& queue : subscription.queues()) {
      queue->progress.ForEachOut([&](const Flight& flight) {
        holds |= flight.client == client && flight.auto_renew && DeliveredBatches::IsOfStream(flight.batch);
      });
    }
    if (holds) groups.insert(subscription.group_name());
  });
  return groups;
}

// As RetryTimes::ClientsGone() after a goodbye, but only for what the client has got without a stream.
void GiveBackOutsideStreams(ShardContext& context, Subscription& subscription, uint64_t client, QueueChanges& changes) {
  const int64_t now_ms = context.NowMs();
  const auto ends = [client](const Flight& flight) {
    return flight.client == client && !DeliveredBatches::IsOfStream(flight.batch);
  };
  const auto end_ms = [&](Flight& flight) {
    flight.excused = true;
    return now_ms + absl::ToInt64Milliseconds(context.options.give_back_delay);
  };
  for (auto& queue : subscription.queues()) {
    if (queue->progress.GiveBackIf(ends, now_ms, end_ms) > 0) changes.Changed(*queue);
  }
}

}  // namespace

void Departures::Terminated(const ClientRef& client, const std::string& group) {
  if (phase_.ServesGroups())
    rules_.channels.Leave(ClientHash(client.client_id, client.nonce), group, /*may_return=*/false);
  const uint64_t number = rules_.clients.Find(client);
  if (number == 0) return;
  FULMAR_LOG(kDebug, "client_terminated", {{"group", group}});
  const std::vector<std::string> groups = rules_.clients.GroupsOf(number);
  // Without a nonce, an open stream may be that of another process with this id, which is sure of its messages. Only
  // its own end frees them.
  const absl::btree_set<std::string> streaming = GroupsWithStreams(rules_.consumers, number);
  if (streaming.contains(group)) {
    rules_.consumers.ForEachOfGroup(
        group, [&](Subscription& one) { GiveBackOutsideStreams(context_, one, number, rules_.queue_changes); });
    rules_.filters.ClientsGone({number}, group, absl::ZeroDuration());
  } else if (streaming.empty() &&
             std::all_of(groups.begin(), groups.end(), [&group](const std::string& each) { return each == group; })) {
    Left({number});
  } else if (group.empty()) {
    rules_.producers.Remove({number});
  } else {
    rules_.clients.LeaveGroup(number, group);
    Gone({number}, Presence::kLeft, group);
  }
}

void Departures::SweepClients() {
  Gone(rules_.clients.TakeGone(context_.NowMs()), Presence::kVanished);
  rules_.retry.ConnectionsEnded(rules_.clients.TakeCut());
}

void Departures::SweepGroups() {
  FULMAR_CHECK(phase_ == Phase::kServing, "groups are swept in a shard that does not serve");
  for (const GroupMember& silent : rules_.members.Sweep()) rules_.filters.Left(silent);
  if (rules_.duties()->claim_keeper.MayLackNews()) rules_.filters.AwaitSilentClients();
  rules_.filters.Sweep();
  rules_.member_queues.Sweep();
  rules_.channels.Sweep();
  const auto changed = [this](SubscribedQueue& queue) { rules_.queue_changes.Changed(queue); };
  Consumers::Ended ended = rules_.consumers.SweepInstances(changed);
  rules_.delivery.EndOf(ended.subscriptions, errors::MessageNotFound("the client was gone for too long"));
  rules_.duties()->progress_copies.OnClientsForgotten(ended.forget);
  rules_.progress.Forget(std::move(ended.forget));
}

void Departures::NoteReceived() {
  rules_.retry.ConnectionsEnded(rules_.clients.TakeCut());
  rules_.retry.NoteReceived();
}

void Departures::Left(const std::vector<uint64_t>& numbers) {
  for (const uint64_t number : numbers) {
    for (const std::string& group :
         phase_.ServesGroups() ? rules_.clients.GroupsOf(number) : std::vector<std::string>())
      rules_.channels.Leave(rules_.clients.HashOf(number), group, /*may_return=*/true);
    rules_.clients.Remove(number);
  }
  Gone(numbers, Presence::kLeft);
}

void Departures::Gone(const std::vector<uint64_t>& numbers, Presence how, std::string_view group) {
  if (group.empty()) rules_.producers.Remove(numbers);
  rules_.retry.ClientsGone(numbers, how, group);
  const bool was_silent = how == Presence::kVanished;
  rules_.filters.ClientsGone(numbers, group, was_silent ? context_.options.client_silence : absl::ZeroDuration());
}

}  // namespace fulmar::broker
