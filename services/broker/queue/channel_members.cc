#include "services/broker/queue/channel_members.h"

#include <iterator>

#include "services/broker/api/client_times.h"

namespace fulmar::broker {

const ChannelMembers::Member& ChannelMembers::Of(uint64_t client) const {
  static const Member& nobody = *new Member;
  const auto member = members_.find(client);
  return member == members_.end() ? nobody : member->second;
}

bool ChannelMembers::Add(uint64_t client, uint64_t channel) {
  members_[client].channels.insert(channel);
  return subscribers_.insert({channel, client}).second;
}

bool ChannelMembers::Remove(uint64_t client, uint64_t channel) {
  if (subscribers_.erase({channel, client}) == 0) return false;
  Member& member = members_.at(client);
  member.channels.erase(channel);
  member.offers.erase(channel);
  return true;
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

std::optional<uint64_t> ChannelMembers::FirstSubscriberOf(uint64_t channel) const {
  const auto first = subscribers_.lower_bound({channel, 0});
  return first == subscribers_.end() || first->first != channel ? std::nullopt : std::optional(first->second);
}

std::vector<uint64_t> ChannelMembers::SubscribersOf(uint64_t channel) const {
  std::vector<uint64_t> clients;
  for (auto it = subscribers_.lower_bound({channel, 0}); it != subscribers_.end() && it->first == channel; ++it)
    clients.push_back(it->second);
  return clients;
}

std::vector<uint64_t> ChannelMembers::ChannelsOf(uint64_t client) const {
  const Member& member = Of(client);
  return {member.channels.begin(), member.channels.end()};
}

size_t ChannelMembers::CountOf(uint64_t client) const { return Of(client).channels.size(); }

void ChannelMembers::Offer(uint64_t channel) {
  for (auto it = subscribers_.lower_bound({channel, 0}); it != subscribers_.end() && it->first == channel; ++it) {
    members_.at(it->second).offers.insert(channel);
    woken_.insert(it->second);
  }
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
