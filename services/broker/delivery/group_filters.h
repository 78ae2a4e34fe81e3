#ifndef FULMAR_BROKER_DELIVERY_GROUP_FILTERS_H_
#define FULMAR_BROKER_DELIVERY_GROUP_FILTERS_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/filter_catch_up.h"
#include "services/broker/delivery/parked_receives.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/filter/filter_cache.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/members/group_members.h"

namespace fulmar::broker {

// A retry has passed its filter before.
inline bool RemembersSkips(const Subscription& subscription) {
  return !subscription.topic_name().starts_with(index::kRetryPrefix);
}
// Each client of a broadcast group has progress of its own.
inline bool SharesMessages(const Subscription& subscription) {
  return subscription.instance == nullptr && RemembersSkips(subscription);
}

// Returns null if the client has not said what its filter is.
inline const Filter* KnownFilterOf(const PullCommand& pull) {
  using enum PullCommand::FilterIs;
  return pull.filter_is == kOfReader || pull.filter_is == kOfMember ? &pull.filter : nullptr;
}

// Makes a client pull again that may have an SQL filter. Clients check tags themselves, but no SQL, and Go's pulls do
// not say that they have such a filter.
absl::Status AwaitFilterOfHeartbeat(std::string_view group);

// Returns the answer to a receive that has found no message. A guest's filter does not become one of the group's, since
// a single run would then hold up the members. So a guest is told if the group has skipped what it may ask for.
absl::Status WhyNothingCame(Subscription* subscription, const ReceiveCommand& command);

// Decides which filters of a group count (Takers). A filter counts while a member has it, however long that member does
// not ask for messages. Afterwards, it counts until other members have run for ShardOptions::filter_memory in all, or
// until an operator sets the filters. Only that ends the filter of a caller without a session. Those that an operator
// has declared always count. A filter that begins to count gets what was skipped without it (FilterCatchUp).
//
//   Member           has its filter from       until
//   a receiver       its settings or receive   it asks with another one, leaves the group, or is gone (ClientTable)
//   a stream         its first receive         it ends
//   a classic one    its heartbeat or pull     it names another one, drops the topic, or leaves (GroupMembers)
//
// A guest (ClientRef::Guest) is no member: it adds no filter, ends none, and skips nothing while the group has no
// member. The filters that the stored subscription names for other shards count as well, until these shards remove
// them. Borrows everything. Leader only. Crash: the stored subscription has the filters of this shard, and the progress
// has those that differ. Neither has their members.
class GroupFilters {
 public:
  struct Promise {
    std::string group, topic;
    uint64_t client = 0;  // ClientTable's number
    friend auto operator<=>(const Promise&, const Promise&) = default;
  };

  // `wake`: receives of the subscription may find something now. `report`: the filters of this shard have changed.
  GroupFilters(ShardContext& context, Consumers& consumers, const ClientTable& clients, const GroupMembers& members,
               QueueChanges& changes, absl::AnyInvocable<void(Subscription&)> wake,
               absl::AnyInvocable<void(Subscription&)> report, FilterCatchUp::Rules for_catching_up)
      : context_(context),
        consumers_(consumers),
        clients_(clients),
        members_(members),
        changes_(changes),
        wake_(std::move(wake)),
        report_(std::move(report)),
        catch_up_(context, consumers, changes, std::move(for_catching_up)) {}

  // A member asks for messages. Returns its taker. Errors: TooManyRequests (the group has too many filters).
  absl::StatusOr<uint64_t> Ask(Subscription& subscription, const WaitingReceive& receive);
  // The same error tells a pull without a known filter to ask again, if the group has an SQL filter.
  absl::Status Ask(Subscription& subscription, const PullCommand& pull);

  // A receiver has named this filter in its settings. These can be outdated, so it only counts until the first receive.
  // `subscription`: null if there is none yet.
  void Promised(Promise promise, const Filter& filter, Subscription* subscription);

  // Takes the filters of the stored subscription.
  void Follow(Subscription& subscription);
  // The same, unless they were taken before.
  void FollowOnce(Subscription& subscription);
  void Announced(const GroupMember& member);
  void Left(const GroupMember& member);
  void StreamEnded(const StreamRef& stream);
  // These receivers (ascending) have left `group`, or all groups if that is empty. They were last heard `silent` ago.
  void ClientsGone(const std::vector<uint64_t>& clients, std::string_view group, absl::Duration silent);
  // Each second: ends the filters whose time is over.
  void Sweep();
  // Each second while the shard may lack the filters that other shards have reported. A connected client that has not
  // asked here may have one of them, so its group skips nothing for the next few seconds.
  void AwaitSilentClients();

 private:
  struct Wish {
    const Filter& filter;
    uint64_t max_bytes = 0;
    Takers::Member member;
    std::string_view client_id;
    int64_t until_ms = 0;  // the filter counts until then, even if the member asks with another one
    std::optional<Takers::Member> replaces = {};  // its filter ends at once
  };
  absl::StatusOr<uint64_t> Add(Subscription& subscription, const Wish& wish);
  bool IsGuest(Subscription& subscription, const ReceiveCommand& command) const;
  absl::StatusOr<uint64_t> AddGuest(Subscription& subscription, const Wish& wish);
  // For a caller without a session, a reader by offset that is no member, and one whose filter is refused. Their other
  // calls must not let the time of filters run, so they count as members only until their next one here is due.
  void CountAsRead(Subscription& subscription);
  // While the group has no member, the time of its filters stands still. Returns whether it has none.
  bool PauseIfIdle(Subscription& subscription);
  // The place of a broadcast client that pulls has only that client's present filter.
  void SetOnlyFilter(Subscription& subscription, const Filter& filter);
  // Those that were there before the subscription.
  void AddEarlierMembers(Subscription& subscription);
  void AddPromised(Subscription& subscription, const Promise& promise, const Filter& filter);
  void AddAnnounced(Subscription& subscription, const GroupMember& member, const GroupMember::Topic& topic);
  void EndUnused(Subscription& subscription);
  // The members of this filter have stayed away, so the retention spares its messages for a day.
  void AwaitReturn(Subscription& subscription, const Filter& filter);
  // A client of the group has not asked this leader for messages of the topic. `taker` may be its filter.
  bool HasSilentClient(Subscription& subscription, const Takers::Taker* taker = nullptr) const;
  // A taker has come, or those in `ended` have gone.
  void LookAgain(Subscription& subscription, std::vector<Takers::Taker> ended);
  void Reopen(Subscription& subscription, Takers::Taker& taker);
  int64_t MemoryMs() const { return absl::ToInt64Milliseconds(context_.options.filter_memory); }

  ShardContext& context_;
  Consumers& consumers_;
  const ClientTable& clients_;
  const GroupMembers& members_;
  QueueChanges& changes_;
  absl::AnyInvocable<void(Subscription&)> wake_, report_;
  FilterCatchUp catch_up_;
  FilterCache compiled_;
  absl::btree_map<Promise, Filter> promised_;  // for subscriptions that do not exist yet
  absl::btree_set<uint64_t> swept_;            // ids of subscriptions with a taker that may end
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DELIVERY_GROUP_FILTERS_H_
