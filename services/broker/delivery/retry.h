#ifndef FULMAR_BROKER_RETRY_H_
#define FULMAR_BROKER_RETRY_H_

#include <cstdint>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/delivery/auto_renew.h"
#include "services/broker/base/client_table.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// How long a message waits after its delivery number `attempt` failed.
absl::Duration RetryDelay(const index::RetryPolicy& policy, int32_t attempt);

// What happens when the invisible time of a message is over: renewed for a living client, else dead-lettered after the group's last
// attempt, else delivered again. One timer for all queues; a queue is in the schedule at most a few times, not once per message.
class RetryTimes {
 public:
  struct Hooks {
    absl::AnyInvocable<void(Subscription&)> ready;                      // something can be delivered again
    absl::AnyInvocable<void(SubscribedQueue&, int64_t offset)> exhausted;  // no attempt is left; ready in its queue
  };
  RetryTimes(ShardContext& context, Consumers& consumers, const ClientTable& clients, QueueChanges& changes, Hooks hooks);

  // Looks after `queue` from now on, and at what its last change made possible (QueueChanges::Changed).
  void Watch(SubscribedQueue& queue);
  // These clients (ascending) hold nothing any more, in `group` or, if that is empty, anywhere. kVanished: without a word, so perhaps because of a message.
  void ClientsGone(const std::vector<uint64_t>& clients, Presence how, std::string_view group = "");
  // A classic client pulls now, and has dropped what it had popped.
  void StoppedPopping(Subscription& subscription, uint64_t client);
  // The same for what one stream holds. Unless its client has closed it, they have a few seconds to go on with a new one.
  void StreamEnded(const StreamRef& stream, StreamEnd how);
  // The connections of these ended. What was just being sent to them may be lost though they live on: it comes again when its invisible time is
  // over, once, instead of being renewed for hours.
  void ConnectionsEnded(const std::vector<ClientTable::Cut>& clients);
  // This leader ends in good order: the next one learns which messages their clients surely have.
  void NoteReceived();
  void Clear();

 private:
  // The client of this message has crashed with `held` messages. Returns how long the message waits.
  absl::Duration NoteCrash(const Subscription& subscription, Flight& flight, int64_t held) const;
  // The time of a message that is out has ended, perhaps because of a crash. The subscription has `begun` flights.
  void NoteTimeout(const Subscription& subscription, int64_t begun, Flight& flight) const;
  // The client has asked for more since.
  bool HasReceived(const Subscription& subscription, const Flight& flight) const;
  // `out`: how many messages its group has.
  void Look(const Subscription& subscription, int64_t out, Flight& flight) const;
  // Of an ordered queue: messages whose last attempt was over while they waited for others, and that are next now.
  void EndSpentHeads(SubscribedQueue& queue);
  void Arm(SubscribedQueue& queue);
  void Schedule();
  void OnTimer();

  ShardContext& context_;
  Consumers& consumers_;
  const ClientTable& clients_;
  QueueChanges& changes_;
  AutoRenew auto_renew_;
  Hooks hooks_;
  absl::btree_set<std::tuple<int64_t, uint64_t, int32_t>> schedule_;  // time, subscription, queue
  common::Executor::TimerId timer_ = 0;
  int64_t timer_ms_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETRY_H_
