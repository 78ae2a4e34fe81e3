#include "services/broker/queue/channel_members.h"

#include <iterator>

#include "services/broker/api/client_times.h"

namespace fulmar::broker {

const ChannelMembers::Member& ChannelMembers::Of(uint64_t client) const {
  static const Member& nobody = *new Member;
  const auto member = members_.find(client);
  return member == members_.end() ? nobody : member->second;
}

void ChannelMembers::Add(uint64_t client, uint64_t channel, SubscribedAt at) {
  Member& member = members_[client];
  member.channels.insert(channel);
  if (at == kUnconfirmed) ++member.unconfirmed;
  if (std::exchange(subscribers_[{channel, client}], at) == kUnconfirmed) --member.unconfirmed;
}

void ChannelMembers::Remove(uint64_t client, uint64_t channel) {
  const auto removed = subscribers_.extract({channel, client});
  if (removed.empty()) return;
  Member& member = members_.at(client);
  if (removed.mapped() == kUnconfirmed) --member.unconfirmed;
  member.channels.erase(channel);
  member.offers.erase(channel);
}

void ChannelMembers::NoteChange(uint64_t client, uint64_t channel, int64_t now_ms) {
  members_[client].changes.emplace_back(now_ms, channel);
}

absl::btree_set<uint64_t> ChannelMembers::ChangedLately(uint64_t client) const {
  absl::btree_set<uint64_t> channels;
  for (const auto& [time_ms, channel] : Of(client).changes) channels.insert(channel);
  return channels;
}

void ChannelMembers::Reserve(uint64_t client, uint64_t channel, std::string_view name) {
  if (reservations_.try_emplace(channel, Reservation{client, std::string(name)}).second)
    members_[client].reserved.insert(channel);
}

ChannelMembers::Reservation ChannelMembers::EndReservation(uint64_t channel) {
  Reservation ended = std::move(reservations_.extract(channel).mapped());
  members_.at(ended.client).reserved.erase(channel);
  return ended;
}

const ChannelMembers::Reservation* ChannelMembers::ReservationOf(uint64_t channel) const {
  const auto found = reservations_.find(channel);
  return found == reservations_.end() ? nullptr : &found->second;
}

std::vector<uint64_t> ChannelMembers::ReservedFor(uint64_t client) const {
  const Member& member = Of(client);
  return {member.reserved.begin(), member.reserved.end()};
}

std::vector<ChannelMembers::Absent> ChannelMembers::Sweep(int64_t now_ms,
                                                          absl::FunctionRef<bool(uint64_t client)> is_absent) {
  std::vector<Absent> absent;
  for (auto it = members_.begin(); it != members_.end();) {
    auto& [client, member] = *it;
    std::erase_if(member.changes,
                  [now_ms](const auto& change) { return now_ms - change.first > times::kLongestCallMs; });
    member.changes.shrink_to_fit();
    const bool has_rows = !member.channels.empty() || !member.reserved.empty();
    if (has_rows && is_absent(client)) {
      member.changes.clear();  // The list with which it returns has crossed nothing.
      absent.push_back({client, member.absent_since_ms});
    } else {
      member.absent_since_ms.reset();
    }
    it = !has_rows && member.changes.empty() ? members_.erase(it) : std::next(it);
  }
  return absent;
}

bool ChannelMembers::HasConfirmed(uint64_t client, uint64_t channel) const {
  const auto found = subscribers_.find({channel, client});
  return found != subscribers_.end() && found->second != kUnconfirmed;
}

std::vector<uint64_t> ChannelMembers::WithUnconfirmed() const {
  std::vector<uint64_t> clients;
  for (const auto& [client, member] : members_) {
    if (member.unconfirmed > 0) clients.push_back(client);
  }
  return clients;
}

template <class Visit>
void ChannelMembers::ForEachSubscriberOf(uint64_t channel, Visit visit) const {
  for (auto it = subscribers_.lower_bound({channel, 0}); it != subscribers_.end() && it->first.first == channel; ++it)
    visit(it->first.second, it->second);
}

std::optional<uint64_t> ChannelMembers::LastSubscriberOf(uint64_t channel) const {
  std::optional<uint64_t> last;
  SubscribedAt latest;
  ForEachSubscriberOf(channel, [&](uint64_t client, SubscribedAt at) {
    if (last && at <= latest) return;
    last = client;
    latest = at;
  });
  return last;
}

std::vector<uint64_t> ChannelMembers::SubscribersOf(uint64_t channel) const {
  std::vector<uint64_t> clients;
  ForEachSubscriberOf(channel, [&clients](uint64_t client, SubscribedAt /*at*/) { clients.push_back(client); });
  return clients;
}

std::vector<uint64_t> ChannelMembers::ChannelsOf(uint64_t client) const {
  const Member& member = Of(client);
  return {member.channels.begin(), member.channels.end()};
}

size_t ChannelMembers::CountOf(uint64_t client) const { return Of(client).channels.size(); }

void ChannelMembers::Offer(uint64_t channel) {
  ForEachSubscriberOf(channel, [&](uint64_t client, SubscribedAt /*at*/) {
    members_.at(client).offers.insert(channel);
    woken_.insert(client);
  });
}

size_t ChannelMembers::OffersOf(uint64_t client) const { return Of(client).offers.size(); }

uint64_t ChannelMembers::NextOffer(uint64_t client) {
  Member& member = members_.at(client);
  const auto next = member.offers.upper_bound(member.last_offer);
  return member.last_offer = next == member.offers.end() ? *member.offers.begin() : *next;
}

void ChannelMembers::Wake(uint64_t client) {
  if (OffersOf(client) > 0) woken_.insert(client);
}

void ChannelMembers::ForEachWoken(absl::FunctionRef<bool(uint64_t client)> waits) {
  absl::erase_if(woken_, [&](uint64_t client) { return OffersOf(client) == 0 || !waits(client); });
}

}  // namespace fulmar::broker
