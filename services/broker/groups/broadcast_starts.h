#ifndef FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_
#define FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Lets a new client of a broadcast group go on, in each topic, where the clients of its host stood that are gone.
//
// Several that have ended together are a cohort. Nothing says which new client continues which, so as many as have
// ended begin at the oldest of their places. And on a host with several clients, any new one may have taken the place
// of another, so there a place counts for times::kRestartMs after its end, however many have taken it.
//
// The client of a machine that has died looks like a second process on its host. If it has unfinished messages, the new
// client takes its place for now, and gets nothing until the old one speaks or has been silent for too long. So it
// misses nothing if the leader changes meanwhile, and gets no later message first. An idle one keeps its place:
// it may be a neighbour that has died just then, whose own successor is still to come.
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
  // Whether a gone client of the same host has unread messages below `arrival`, which has an offset for each queue.
  bool MayInheritBacklog(const Group& group, const Topic& topic, std::string_view client_id,
                         const std::vector<int64_t>& arrival);
  // Ends the doubts about where new clients begin, as far as their predecessors have shown by now whether they live.
  // `moved`: its progress must be written anew. `decided`: it can get messages.
  void Decide(absl::FunctionRef<void(SubscribedQueue&)> moved, absl::FunctionRef<void(Subscription&)> decided);
  // Notes which places belong to the last readers of a topic that nobody reads now.
  void NoteLastReaders();
  // Returns the places that others have taken over for good.
  std::vector<const Subscription*> FindSucceeded();

 private:
  // Whether another client of its host was reading an earlier topic of this name. One that is gone counts only once.
  bool HasHostReadDeletedTopic(const Subscription& own);
  // The places in a topic of the clients that have the same host as this one, which may be among them.
  std::vector<Subscription*> PlacesOfHost(const std::string& group, uint32_t topic_id, std::string_view client_id);
  void ChoosePredecessors(Subscription& own);
  // Puts each queue where the predecessors stand, or at its own start.
  void BeginAgain(Subscription& own);

  ShardContext& context_;
  Consumers& consumers_;
  BroadcastInstances& instances_;
  const ClientTable& clients_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_BROADCAST_STARTS_H_
