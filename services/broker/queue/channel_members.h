#ifndef FULMAR_BROKER_QUEUE_CHANNEL_MEMBERS_H_
#define FULMAR_BROKER_QUEUE_CHANNEL_MEMBERS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "services/broker/state/channels/channel_records.h"

namespace fulmar::broker {

// Which member of a group subscribes to which channels of one topic. Both are named by their hashes.
//
// An *offer* says that a member should look at a channel. It may be outdated, but each subscriber of a channel whose
// head can be taken has one. So a receive never searches its idle channels.
//
// A subscription may be *unconfirmed*: it was stored before something that its client may have outlived with other
// wishes. It keeps the channel in the lag, but gets no messages.
//
// Pure data. Times are milliseconds of the steady clock.
class ChannelMembers {
 public:
  static constexpr SubscribedAt kUnconfirmed{.term = {-1}};
  // Also replaces the time of a subscription that exists.
  void Add(uint64_t client, uint64_t channel, SubscribedAt at);
  void Remove(uint64_t client, uint64_t channel);
  // The client has added or lost the channel by a single change. A complete list may have crossed that on its way.
  void NoteChange(uint64_t client, uint64_t channel, int64_t now_ms);
  absl::btree_set<uint64_t> ChangedLately(uint64_t client) const;

  // An exclusive channel without subscribers can be *reserved* for its last owner. Nobody reads it meanwhile.
  struct Reservation {
    uint64_t client = 0;
    std::string name;
  };
  void Reserve(uint64_t client, uint64_t channel, std::string_view name);
  Reservation EndReservation(uint64_t channel);
  // Null if there is none.
  const Reservation* ReservationOf(uint64_t channel) const;
  std::vector<uint64_t> ReservedFor(uint64_t client) const;
  size_t reservations() const { return reservations_.size(); }

  // Forgets old changes, and returns the clients that are absent.
  struct Absent {
    uint64_t client = 0;
    std::optional<int64_t> since_ms;  // of the first NoteAbsent()
  };
  void NoteAbsent(uint64_t client, int64_t since_ms) { members_.at(client).absent_since_ms = since_ms; }
  std::vector<Absent> Sweep(int64_t now_ms, absl::FunctionRef<bool(uint64_t client)> is_absent);

  bool Has(uint64_t client, uint64_t channel) const { return subscribers_.contains({channel, client}); }
  bool HasConfirmed(uint64_t client, uint64_t channel) const;
  std::vector<uint64_t> WithUnconfirmed() const;
  // The one that has subscribed last. Unconfirmed ones count as the earliest.
  std::optional<uint64_t> LastSubscriberOf(uint64_t channel) const;
  std::vector<uint64_t> SubscribersOf(uint64_t channel) const;
  std::vector<uint64_t> ChannelsOf(uint64_t client) const;
  size_t CountOf(uint64_t client) const;
  size_t size() const { return subscribers_.size(); }

  // ---- offers
  // Offers the channel to all its subscribers, and wakes them.
  void Offer(uint64_t channel);
  size_t OffersOf(uint64_t client) const;
  // The client's offers come in turn. It must have one.
  uint64_t NextOffer(uint64_t client);
  void EndOffer(uint64_t client, uint64_t channel) { members_.at(client).offers.erase(channel); }
  // The client's receives are to be served, if it has offers.
  void Wake(uint64_t client);
  // Asks of each woken client that still has offers whether it waits. All others sleep again.
  void ForEachWoken(absl::FunctionRef<bool(uint64_t client)> waits);

 private:
  struct Member {
    absl::btree_set<uint64_t> channels, offers, reserved;
    uint64_t last_offer = 0;
    size_t unconfirmed = 0;
    std::vector<std::pair<int64_t, uint64_t>> changes;  // time and channel
    std::optional<int64_t> absent_since_ms;
  };
  // Returns an empty one for a client without subscriptions.
  const Member& Of(uint64_t client) const;
  template <class Visit>
  void ForEachSubscriberOf(uint64_t channel, Visit visit) const;

  std::map<uint64_t, Member> members_;
  absl::btree_map<std::pair<uint64_t, uint64_t>, SubscribedAt> subscribers_;  // by channel and client
  absl::btree_set<uint64_t> woken_;
  absl::btree_map<uint64_t, Reservation> reservations_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_CHANNEL_MEMBERS_H_
