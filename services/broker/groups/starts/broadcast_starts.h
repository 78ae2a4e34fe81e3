#ifndef FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_
#define FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Where a client of a broadcast group begins in a topic in which it has no place.
//
// Official clients get a new id at each start, so a newcomer may continue any client that is gone, or one that has
// died and still seems connected. It therefore begins at the earliest of all places that count: those of the connected
// clients, and those for which no successor has come. Without any place, it begins where the group was created.
//
// Each newcomer takes one vacant place. Nothing says that it was the right one, so taken places go on counting until
// none is vacant and every connected client has shown that it lives. They also count for a newcomer that finds no
// vacant place. After a scale-down no successor ever comes, so all these doubts end after
// ShardOptions::broadcast_retention. For a vacant place, that time begins when others read the topic without it.
//
// Borrows everything. Its state is in Subscription::succession.
class BroadcastStarts {
 public:
  BroadcastStarts(ShardContext& context, Consumers& consumers, const ClientTable& clients)
      : context_(context), consumers_(consumers), instances_(consumers.instances()), clients_(clients) {}

  // As Consumers::Enter().
  absl::StatusOr<Subscription*> Enter(Group& group, Topic& topic, const ClientRef& client, Consumers::Subscribes when);
  // They have subscribed before the group was made again or became a broadcast group, and a busy one will not say so
  // again.
  void EnterConnectedClients(const std::string& group);
  // For the new place of a client that reads the topic on another shard. It may be gone, so it takes no place.
  void BeginReaderElsewhere(Subscription& own);
  // Brings each Succession up to date, and calls `save` for progress that must be written anew. Returns the places
  // that have ended with their messages.
  std::vector<const Subscription*> Sweep(absl::FunctionRef<void(SubscribedQueue&)> save);

 private:
  using Places = std::vector<Subscription*>;  // of one group in one topic

  Places PlacesBeside(const Subscription& own);
  Subscription* TakeVacantPlace(const Places& places, const BroadcastInstances::Instance& newcomer);
  // Whether the newcomer, or a client that it may continue, was reading an earlier topic of this name.
  bool FollowsReaderOfDeletedTopic(const Subscription& own, const Subscription* taken);
  // Those whose client the newcomer may continue, besides `taken`.
  Places PossiblePredecessors(Places places, const Subscription* taken) const;
  // Moves a new place back to the earliest of `since`, `others` and `taken`. It inherits the attempts of `taken`.
  void GoBack(Subscription& own, const Places& others, const Subscription* taken, absl::Time since);
  void ReportRemovedMeanwhile(const Subscription& place);
  void NoteAbsences(const Places& places);
  void ReleaseTakenPlaces(const Places& places);

  ShardContext& context_;
  Consumers& consumers_;
  BroadcastInstances& instances_;
  const ClientTable& clients_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_
