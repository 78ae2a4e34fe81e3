// How ShardImpl tracks clients and their subscriptions.
#include <algorithm>
#include <utility>

#include "absl/container/btree_set.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/broker/shard_impl.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kClientSweep = absl::Seconds(1);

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
  const index::RetryPolicy& policy = subscription.group->definition.retry;
  const auto ends = [client](const Flight& flight) {
    return flight.client == client && !DeliveredBatches::IsOfStream(flight.batch);
  };
  const auto end_ms = [&](Flight& flight) {
    if (!flight.ready && !flight.excused && AttemptsAreUsedUp(policy, flight.attempt))
      flight.attempt = policy.max_attempts - 1;
    return now_ms + absl::ToInt64Milliseconds(context.options.give_back_delay);
  };
  for (auto& queue : subscription.queues()) {
    if (queue->progress.GiveBackIf(ends, now_ms, end_ms) > 0) changes.Changed(*queue);
  }
}

}  // namespace

void ShardImpl::ClientProduces(const ClientRef& client, std::vector<std::string> topics) {
  context_.Post([this, client, topics = std::move(topics)] {
    const uint64_t number = clients_.Touch(client, context_.NowMs());
    for (const std::string& topic : topics) producers_.Add(number, topic, Producers::Because::kNamedIt);
  });
}

void ShardImpl::TouchClient(const ClientRef& client, const std::string& group) {
  context_.Post([this, client, group] {
    const uint64_t number = clients_.Touch(client, context_.NowMs());
    if (!group.empty()) clients_.JoinGroup(number, group);
  });
}

void ShardImpl::ClientStream(const ClientRef& client, int delta) {
  context_.Post([this, client, delta] { clients_.Stream(client, delta, context_.NowMs()); });
}

void ShardImpl::ClientTerminated(const ClientRef& client, const std::string& group) {
  context_.Post([this, client, group] {
    if (ServesGroups()) channels_.Leave(ClientHash(client.client_id, client.nonce), group, /*may_return=*/false);
    const uint64_t number = clients_.Find(client);
    if (number == 0) return;
    FULMAR_LOG(kDebug, "client_terminated", {{"group", group}});
    const std::vector<std::string> groups = clients_.GroupsOf(number);
    // Without a nonce, an open stream may be that of another process with this id, which is sure of its messages. Only
    // its own end frees them.
    const absl::btree_set<std::string> streaming = GroupsWithStreams(consumers_, number);
    if (streaming.contains(group)) {
      consumers_.ForEachOfGroup(
          group, [&](Subscription& one) { GiveBackOutsideStreams(context_, one, number, queue_changes_); });
      filters_.ClientsGone({number}, group, absl::ZeroDuration());
    } else if (streaming.empty() &&
               std::all_of(groups.begin(), groups.end(), [&group](const std::string& each) { return each == group; })) {
      ClientsLeft({number});
    } else if (group.empty()) {
      producers_.Remove({number});
    } else {
      clients_.LeaveGroup(number, group);
      ClientsGone({number}, Presence::kLeft, group);
    }
  });
}

void ShardImpl::SweepClients() {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) return;
  CheckDamage();
  ClientsGone(clients_.TakeGone(context_.NowMs()), Presence::kVanished);
  retry_.ConnectionsEnded(clients_.TakeCut());
  ExpireDedup();
  RemoveRowsOfDeletedTopics();
  if (phase_ == Phase::kServing) {
    duties_->transaction_checks.Look();
    SweepMembers();
    channels_.Sweep();
    const auto changed = [this](SubscribedQueue& queue) { queue_changes_.Changed(queue); };
    Consumers::Ended ended = consumers_.SweepInstances(changed);
    delivery_.EndOf(ended.subscriptions, errors::MessageNotFound("the client was gone for too long"));
    duties_->progress_copies.OnClientsForgotten(ended.forget);
    progress_.Forget(std::move(ended.forget));
  }
  context_.quotas.Sweep(context_.NowMs());
  context_.After(kClientSweep, [this] { SweepClients(); });
}

void ShardImpl::NoteReceived() {
  retry_.ConnectionsEnded(clients_.TakeCut());
  retry_.NoteReceived();
}

void ShardImpl::ClientsLeft(const std::vector<uint64_t>& numbers) {
  for (const uint64_t number : numbers) {
    for (const std::string& group : ServesGroups() ? clients_.GroupsOf(number) : std::vector<std::string>())
      channels_.Leave(clients_.HashOf(number), group, /*may_return=*/true);
    clients_.Remove(number);
  }
  ClientsGone(numbers, Presence::kLeft);
}

void ShardImpl::ClientsGone(const std::vector<uint64_t>& numbers, Presence how, std::string_view group) {
  if (group.empty()) producers_.Remove(numbers);
  retry_.ClientsGone(numbers, how, group);
  const bool was_silent = how == Presence::kVanished;
  filters_.ClientsGone(numbers, group, was_silent ? context_.options.client_silence : absl::ZeroDuration());
}

void ShardImpl::Subscribe(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  Reader reader{group, topics.size() == 1 ? topics.front() : ""};
  WhenServed(std::move(reader), [this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                                 done = std::move(done)](const absl::Status& ready, const Reader&) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    auto subscribe = [this, client, group, topics = std::move(topics),
                      done = std::move(done)](const absl::StatusOr<Group*>& found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
    };
    definitions_.WithGroup(group, client.may_create, std::move(subscribe));
  });
}

void ShardImpl::SubscribeNext(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  if (!ServesGroups()) return std::move(done)(WhyNot());
  // Kept before the client hears of it: from then on no message may pass it by.
  if (topics.empty()) return progress_.WhenKept(std::move(done));
  const std::string topic = std::move(topics.back());
  topics.pop_back();
  auto enter = [this, client, group = std::move(group), topics = std::move(topics),
                done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
    Group* const its_group = context_.state.FindGroup(group);
    if (found.ok() && its_group != nullptr && !its_group->deleting &&
        CheckReader((*found)->definition.name, group).ok()) {
      if (const auto entered = delivery_.Enter(*its_group, **found, client); !entered.ok())
        return std::move(done)(entered.status());
    }
    // Not one inside the other: a client may name many.
    context_.Post([this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                   done = std::move(done)]() mutable {
      SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
    });
  };
  definitions_.WithTopic(topic, client.may_create, std::move(enter));
}

void ShardImpl::ClientWillAsk(const ClientRef& client, std::string group, std::string topic, Filter filter) {
  context_.Post([this, client, group = std::move(group), topic = std::move(topic), filter = std::move(filter)] {
    const Topic* const found = ServesGroups() ? context_.state.FindTopic(topic) : nullptr;
    Subscription* const subscription = found == nullptr ? nullptr : consumers_.Find(group, found->definition.topic_id);
    filters_.Promised({group, topic, clients_.Find(client)}, filter, subscription);
  });
}

void ShardImpl::ClientLooksFor(const ClientRef& client, const std::string& topic) {
  context_.Post([this, client, topic] {
    Topic* const found = phase_ == Phase::kServing ? context_.state.FindTopic(topic) : nullptr;
    if (found == nullptr || found->deleting) return;
    for (const std::string& name : clients_.GroupsOf(clients_.Find(client))) {
      Group* const group = context_.state.FindGroup(name);
      if (group == nullptr || group->deleting || group->definition.mode != index::ConsumeMode::kBroadcast) continue;
      delivery_.Enter(*group, *found, client).IgnoreError();  // a receive will say it
    }
  });
}

}  // namespace fulmar::broker
