#ifndef FULMAR_BROKER_DELIVERY_CHANNEL_SUBSCRIPTIONS_H_
#define FULMAR_BROKER_DELIVERY_CHANNEL_SUBSCRIPTIONS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/broker/api/channel_calls.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Which client gets which channels of a lite topic.
//
// A subscription to a channel is a row in the log. It outlasts a client that vanishes (ClientTable has the rule), so
// the channel's messages stay in the lag, and a client that returns has its channels from its first call on.
//
// An exclusive channel belongs to the client that added it last. Some clients never hear of a loss and go on listing
// the channel, so a list gives back only what the log has reserved for that client.
//
// The rows may be outdated after a restore, and after a time in which the group took no subscriptions: it or its topic
// was deleted, or it got all channels. Then only the clients know what they want. So a stored subscription delivers
// nothing until its client has listed it, and until all living clients have called, a list also takes exclusive
// channels that nobody has got since.
//
// Borrows everything. Leader only, and also while it claims. Crash: what was answered is kept.
class ChannelSubscriptions {
 public:
  struct Rules {
    Consumers& consumers;
    AutoCreate& definitions;
    ClientTable& clients;
    QueueChanges& changes;
  };
  // `wake` makes Delivery call Work() soon.
  ChannelSubscriptions(ShardContext& context, Rules rules, absl::AnyInvocable<void(Subscription&)> wake);

  void Subscribe(SubscribeChannelsCommand command, DoneStatus done);
  void TellLossesBy(TellLostChannels tell) { tell_ = std::move(tell); }
  // The client with this ClientHash() has left the group. `may_return`: its exclusive channels stay reserved.
  void Leave(uint64_t client, std::string_view group, bool may_return);
  // To be called every second.
  void Sweep();
  // Answers the calls that wait for their group's subscribers to be loaded.
  void Stop(const absl::Status& why);

  // The topic has new messages. Its groups sort them into channels also while no receive waits, or their lag would
  // count them all.
  void WakeTopic(uint32_t topic_id);
  // Does one slice of what is due: loads subscribers, opens and closes channels, and makes offers. True: more is due.
  bool Work(Subscription& place);

 private:
  struct Change;
  struct Call {
    SubscribeChannelsCommand command;
    DoneStatus done;
  };

  // Topic and group were fetched, if they exist.
  void Answer(Call call);
  // Null: the group gets all channels, so a complete list changes nothing.
  absl::StatusOr<Subscription*> PlaceOf(const SubscribeChannelsCommand& command);
  // Changes nothing.
  absl::StatusOr<Change> Plan(Subscription& place, const SubscribeChannelsCommand& command);
  // The part of Plan() for one channel that the client adds or lists in an exclusive group. False: it does not get it.
  static bool PlanTakeover(const ChannelReaders& readers, uint64_t channel, std::string_view name, Change& change);
  absl::Status CheckRoom(const Subscription& place, const SubscribeChannelsCommand& command, const Change& change);
  void Apply(Subscription& place, const Change& change, DoneStatus done);
  ChannelRow Remove(Subscription& place, uint64_t client, uint64_t channel);
  // As Remove(), but the client has not asked for it. So an exclusive channel stays reserved.
  ChannelRow Lapse(Subscription& place, uint64_t client, uint64_t channel);
  static ChannelRow EndReservation(Subscription& place, uint64_t channel);
  void Store(Subscription& place, std::vector<ChannelRow> rows);
  // False: the slice is over before it has looked at all absent subscribers.
  bool SweepPlace(Subscription& place, const common::SliceBudget& budget);
  bool HasMessageFor(Subscription& place, uint64_t client);
  bool IsAbsent(uint64_t client) const { return rules_.clients.IsAbsent(client, context_.NowMs()); }
  void Recount(const Subscription& place);
  void BeginDoubt(ChannelReaders& readers) const;
  void AnswerWaiting();
  // False: it has to wait for the log.
  bool LoadSome(Subscription& place);
  ChannelQueue& QueueOf(Subscription& place, uint64_t channel);
  // Null if it is gone, or selects no channels any more.
  Subscription* Find(uint64_t id);

  ShardContext& context_;
  const Rules rules_;
  absl::AnyInvocable<void(Subscription&)> wake_;
  TellLostChannels tell_ = [](const LostChannels&) {};
  // By the ids of topic and subscription: how many subscriptions to channels it had at the last look.
  absl::btree_map<std::pair<uint32_t, uint64_t>, size_t> places_;
  size_t subscriptions_ = 0;  // their sum
  std::vector<Call> waiting_;
};

// Errors: TopicNotFound, IllegalTopic.
absl::StatusOr<Topic*> FindLiteTopic(ShardState& state, const std::string& name);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_CHANNEL_SUBSCRIPTIONS_H_
