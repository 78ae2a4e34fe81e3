#ifndef FULMAR_BROKER_GROUP_MEMBERS_H_
#define FULMAR_BROKER_GROUP_MEMBERS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "services/broker/api/group_calls.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Who is in the groups whose members share the queues among themselves. Each member calculates its share from the list,
// so all must get the same one: every member is known to every shard of its topics, since clients announce themselves
// to all of them.
//
// gRPC clients that receive for such a group are in the list, too: the others leave them a part of the queues
// (MemberQueues). One list serves all topics, so they are in it only while every topic of the members has receivers.
// They stand behind all others, because the first ones get the queue of a topic that has only one.
//
// A member leaves when it says so, when its connection ends, or when ClientTable has lost its client. The others are
// told at once. A new leader knows nobody at first. For times::kReturnsMs it gives no list of a group that is older
// than its term, so that nobody takes the queues of those who are about to announce themselves again.
class GroupMembers {
 public:
  GroupMembers(ShardContext& context, Consumers& consumers, const ClientTable& clients)
      : context_(context), consumers_(consumers), clients_(clients) {}

  void TellBy(TellMember tell) { tell_ = std::move(tell); }
  void TellPlacesBy(TellPlaces tell) { tell_places_ = std::move(tell); }
  // This replica serves from now on.
  void Start();
  void Join(GroupMember member);
  // As GroupCalls::Leave(). Returns who left which group.
  std::vector<GroupMember> Leave(uint64_t connection, std::string_view group);
  // Each second: who has vanished, and which gRPC clients came or went. Returns the members that have vanished.
  std::vector<GroupMember> Sweep();
  // Everyone looks again who gets which queue: something is free that was not.
  void Tell(std::string_view group);
  void Tell(std::string_view client_id, const NewPlaces& places);

  absl::StatusOr<std::vector<std::string>> List(const std::string& group, const std::string& asker) const;
  std::vector<GroupMember> Describe(std::string_view group) const;
  void ForEachOf(std::string_view group, absl::FunctionRef<void(const GroupMember&)> visit) const;
  bool Has(std::string_view group) const { return groups_.contains(group); }
  template <class F>
  void ForEachGroup(F f) const {
    for (const auto& [name, group] : groups_) f(name);
  }
  // The same, or this leader is so new that members may not have announced themselves yet.
  bool MayHave(const Group& group) const;
  bool IsNewTo(const Group& group) const;
  // Members of an earlier leader may still announce themselves.
  bool IsNew() const { return context_.NowMs() < GatheredMs() + times::kNextCallMs; }
  bool Subscribes(std::string_view group, std::string_view topic) const;
  // Since when the first of the present members has named the topic. Infinite future: none does.
  absl::Time SubscribesSince(std::string_view group, std::string_view topic) const;
  // Since when this member has been there with its present topics. Infinite past: it is no member.
  absl::Time MemberSince(std::string_view group, std::string_view client_id) const;
  // This leader is too new to give a list of the group.
  bool Gathers(std::string_view group) const;
  bool IsInAnyGroup(std::string_view client_id) const { return memberships_.contains(client_id); }
  // Null: it is no member.
  const GroupMember* Find(std::string_view group, std::string_view client_id) const;
  // A member in the mode BROADCASTING keeps its offsets to itself, so only its pulls show how far it is. Returns
  // whether the client is such a member.
  bool NoteBroadcasterPull(const std::string& group, std::string_view client_id, index::QueueId queue, int64_t offset);
  // Returns the offset of its last pull at this leader. Before that, it is 0 if the member may be from an earlier one.
  std::optional<int64_t> PulledFrom(const GroupMember& member, index::QueueId queue) const;
  // Visits those that read the topic.
  void ForEachBroadcaster(const Topic& topic, absl::FunctionRef<void(const GroupMember&)> visit) const;
  // The groups that have members here, sorted; at most `max` of them.
  std::vector<std::string> SomeGroups(size_t max) const;
  // The clients of both kinds, for people. A second process with one id has kDuplicateIdMark.
  std::vector<std::string> ClientsOf(std::string_view group) const;

 private:
  bool IsEarlier(std::string_view group) const;
  // The lists are complete from then on.
  int64_t GatheredMs() const { return clients_.expects_since_ms() + times::kReturnsMs; }
  struct Entry {
    GroupMember member;
    absl::Time has_topics_since;
    std::optional<GroupMember> twin;  // an older connection with the same id that has sent a later heartbeat
    absl::btree_map<index::QueueId, int64_t> pulled_from;
    bool may_have_pulled_elsewhere = false;
  };
  struct OfGroup {
    absl::btree_map<std::string, Entry> members;  // by client id
    std::vector<std::string> others;              // gRPC clients, as the list names them; sorted
  };
  using Groups = absl::btree_map<std::string, OfGroup>;
  bool AllTopicsHaveReceivers(const std::string& name, const OfGroup& group) const;
  // gRPC clients in the groups that have members here; in all, or in `only`.
  absl::btree_map<std::string, std::vector<std::string>> FindOthers(std::string_view only = "") const;

  ShardContext& context_;
  Consumers& consumers_;
  const ClientTable& clients_;
  TellMember tell_ = [](uint64_t, const std::string&) {};
  TellPlaces tell_places_ = [](uint64_t, const NewPlaces&) {};
  absl::Time started_;
  Groups groups_;
  absl::btree_multiset<std::string> memberships_;  // each client's id, once for each of its groups
  absl::btree_set<std::pair<uint64_t, std::string>>
      joined_;  // each connection with the groups that it has joined, until it leaves them
  absl::btree_set<std::pair<uint32_t, std::string>> broadcasting_;  // topic id and group
  std::optional<uint64_t> earlier_groups_;  // while it gathers: the highest Group::number that an earlier leader knew
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUP_MEMBERS_H_
