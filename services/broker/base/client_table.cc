#include "services/broker/base/client_table.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "services/broker/api/shard.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// Memory for a client with its places in the maps, and for the name of a group. The id is kept in two places.
constexpr size_t kClientBytes = 400, kNameBytes = 64;

}  // namespace

ClientTable::ClientTable(Limits limits)
    : silence_ms_(absl::ToInt64Milliseconds(limits.silence)),
      slow_silence_ms_(absl::ToInt64Milliseconds(limits.slow_silence)),
      max_bytes_(limits.max_bytes) {}

ClientTable::Client& ClientTable::Get(const ClientRef& ref, int64_t now_ms, uint64_t& number) {
  const NameView name(ref.client_id, ref.nonce);
  auto it = numbers_.find(name);
  if (it == numbers_.end()) {
    MakeRoom();
    it = numbers_.emplace(Name(name), ++last_number_).first;
    Client& made = clients_[last_number_];
    made.id = ref.client_id;
    made.nonce = ref.nonce;
    made.spoke_ms = now_ms;
    Charge(last_number_, static_cast<int64_t>(kClientBytes + 2 * ref.client_id.size()));
    by_hash_[ClientHash(ref.client_id, ref.nonce)] = last_number_;
    if (const auto left = left_streams_.find(name); left != left_streams_.end()) {
      made.streams = left->second;
      left_streams_.erase(left);
    }
  }
  number = it->second;
  Client& client = clients_.find(number)->second;
  client.presence = Presence::kHere;
  client.slow = ref.slow_heartbeat;
  client.may_lack_stream = ref.may_lack_stream;
  client.pauses_after_errors = ref.pauses_after_errors;
  client.is_guest = ref.guest != ClientRef::Guest::kNo;
  if (ref.user != nullptr) client.user = ref.user->hash();
  client.last_call_ms = std::max(client.last_call_ms, now_ms);
  return client;
}

uint64_t ClientTable::Touch(const ClientRef& client, int64_t now_ms) {
  uint64_t number = 0;
  Client& touched = Get(client, now_ms, number);
  if (!client.by_stream) touched.spoke_ms = now_ms;
  return number;
}

void ClientTable::Waits(uint64_t number, int64_t until_ms) {
  if (const auto it = clients_.find(number); it != clients_.end() && it->second.streams == 0) it->second.waits_until_ms = until_ms;
}

void ClientTable::Beat(const ClientRef& client, int64_t now_ms) { clients_.at(Touch(client, now_ms)).beats_until_ms = now_ms + times::kMemberSilenceMs; }

void ClientTable::EndBeats(const ClientRef& client) {
  if (const auto it = clients_.find(Find(client)); it != clients_.end()) it->second.beats_until_ms = kNeverMs;
}

void ClientTable::Heard(const ClientRef& client, int64_t now_ms) {
  if (const auto it = clients_.find(Find(client)); it != clients_.end()) it->second.spoke_ms = now_ms;
}

void ClientTable::Stream(const ClientRef& ref, int delta, int64_t now_ms) {
  const NameView name(ref.client_id, ref.nonce);
  const auto known = numbers_.find(name);
  if (delta < 0 && known == numbers_.end()) {  // it said good-bye before its stream ended
    const auto left = left_streams_.find(name);
    if (left != left_streams_.end() && (left->second += delta) <= 0) left_streams_.erase(left);
    return;
  }
  const int64_t heard_ms = known == numbers_.end() ? now_ms : clients_.find(known->second)->second.last_call_ms;
  uint64_t number = 0;
  Client& client = Get(ref, now_ms, number);
  const int before = std::exchange(client.streams, std::max(0, client.streams + delta));
  if (delta > 0) client.spoke_ms = now_ms;
  if (before == 0) {
    client.connected_ms = now_ms;
  } else if (delta > 0) {
    // Of several moves before any end is noticed, what was sent over the first connection may be lost, too.
    if (now_ms - client.moved_ms >= times::kSlowSilenceMs) client.heard_there_ms = heard_ms;
    client.moved_ms = now_ms;
  }
  if (ref.left_ago_ms.has_value()) return cut_.push_back({number, now_ms - *ref.left_ago_ms - times::kMomentMs});
  // Rust's clients end each stream as soon as they have opened it.
  if (delta > 0 || before == 0 || ref.still_connected || (client.slow && now_ms - client.connected_ms < times::kLongestCallMs)) return;
  // The end of the old connection of a client that has come back over another one.
  const bool moved = now_ms - client.moved_ms < times::kSlowSilenceMs;
  if (client.streams == 0) Move(number, Presence::kHungUp);
  if (moved || client.streams == 0) cut_.push_back({number, (moved ? client.heard_there_ms : heard_ms) - times::kMomentMs});
}

bool ClientTable::IsGuest(uint64_t number) const {
  const auto it = clients_.find(number);
  return it != clients_.end() && it->second.is_guest;
}

Presence ClientTable::PresenceOf(uint64_t number) const {
  const auto it = clients_.find(number);
  return it == clients_.end() ? Presence::kVanished : it->second.presence;
}

uint64_t ClientTable::HashOf(uint64_t number) const { return ClientHash(clients_.at(number).id, clients_.at(number).nonce); }

void ClientTable::JoinGroup(uint64_t number, std::string_view group) {
  auto it = clients_.find(number);
  if (it == clients_.end() || is_full() || it->second.groups.contains(group)) return;
  auto& groups = it->second.groups;
  if (groups.size() >= kMaxGroupsOfClient) LeaveGroup(number, std::string(*groups.begin()));
  groups.emplace(group);
  by_group_.emplace(ClientHash(group), number);
  Charge(number, static_cast<int64_t>(kNameBytes + group.size()));
}

void ClientTable::LeaveGroup(uint64_t number, std::string_view group) {
  const auto it = clients_.find(number);
  if (it == clients_.end() || it->second.groups.erase(group) == 0) return;
  by_group_.erase({ClientHash(group), number});
  Charge(number, -static_cast<int64_t>(kNameBytes + group.size()));
}

bool ClientTable::IsIn(uint64_t number, std::string_view group) const {
  const auto it = clients_.find(number);
  return it != clients_.end() && it->second.groups.contains(group);
}

void ClientTable::Charge(uint64_t number, int64_t bytes) {
  const auto it = clients_.find(number);
  if (it == clients_.end()) return;
  it->second.bytes += static_cast<size_t>(bytes);
  bytes_ += static_cast<size_t>(bytes);
}

void ClientTable::MakeRoom() {
  // Looks at all clients, so it frees much at once, and does not try again for each new client when it found little.
  if (bytes_ <= std::max(max_bytes_, least_bytes_ + max_bytes_ / 8)) return;
  std::vector<std::tuple<bool, int64_t, uint64_t>> silent;
  for (const auto& [number, client] : clients_) {
    if (client.streams == 0) silent.emplace_back(client.got_messages || client.beats_until_ms != kNeverMs, client.last_call_ms, number);
  }
  std::sort(silent.begin(), silent.end());
  for (const auto& [got_messages, last_call_ms, number] : silent) {
    if (bytes_ <= max_bytes_ - max_bytes_ / 8) break;
    Move(number, Presence::kVanished);
    forgotten_.push_back(number);
  }
  least_bytes_ = bytes_ > max_bytes_ ? bytes_ : 0;
}

uint64_t ClientTable::Find(const ClientRef& client) const {
  const auto it = numbers_.find(NameView(client.client_id, client.nonce));
  return it == numbers_.end() ? 0 : it->second;
}

std::vector<uint64_t> ClientTable::FindAll(std::string_view client_id) const {
  std::vector<uint64_t> numbers;
  ForEachWithId(client_id, [&](const Client& client) { numbers.push_back(numbers_.find(NameView(client.id, client.nonce))->second); });
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

std::string ClientTable::IdOf(uint64_t number) const {
  const auto found = clients_.find(number);
  return found == clients_.end() ? "" : found->second.id;
}

void ClientTable::Move(uint64_t number, Presence to) {
  const auto it = clients_.find(number);
  FULMAR_CHECK(it != clients_.end() && it->second.presence < to, "a client's presence goes back without a call");
  Client& client = it->second;
  client.presence = to;
  if (to == Presence::kHungUp) return;
  if (client.streams > 0) left_streams_[Name(client.id, client.nonce)] = client.streams;
  if (const auto hash = by_hash_.find(ClientHash(client.id, client.nonce)); hash != by_hash_.end() && hash->second == number) by_hash_.erase(hash);
  for (const std::string& group : client.groups) by_group_.erase({ClientHash(group), number});
  bytes_ -= client.bytes;
  numbers_.erase(NameView(client.id, client.nonce));
  clients_.erase(it);
}

uint64_t ClientTable::NumberOf(uint64_t client_hash) const {
  const auto it = by_hash_.find(client_hash);
  return it == by_hash_.end() ? 0 : it->second;
}

uint64_t ClientTable::NumberOfHalf(uint64_t upper_half) const {
  const auto it = by_hash_.lower_bound(upper_half);
  return it == by_hash_.end() || (it->first >> 32) != (upper_half >> 32) ? 0 : it->second;
}

void ClientTable::ForEachWithId(std::string_view client_id, absl::FunctionRef<void(const Client&)> visit) const {
  for (auto it = numbers_.lower_bound(NameView(client_id, 0)); it != numbers_.end() && it->first.first == client_id; ++it)
    visit(clients_.find(it->second)->second);
}

bool ClientTable::Alive(std::string_view client_id) const {
  const auto it = numbers_.lower_bound(NameView(client_id, 0));
  return it != numbers_.end() && it->first.first == client_id;
}

bool ClientTable::Connected(std::string_view client_id) const {
  bool connected = false;
  ForEachWithId(client_id, [&](const Client& client) { connected = connected || client.streams > 0; });
  return connected;
}

std::optional<int64_t> ClientTable::SpokeMs(std::string_view client_id) const {
  std::optional<int64_t> spoke_ms;
  ForEachWithId(client_id, [&](const Client& client) {
    if (client.presence == Presence::kHere) spoke_ms = std::max(spoke_ms.value_or(kNeverMs), client.spoke_ms);
  });
  return spoke_ms;
}

int64_t ClientTable::GoneAt(const Client& client) const {
  return std::max({client.waits_until_ms, client.beats_until_ms, client.last_call_ms + (client.slow || client.streams > 0 ? slow_silence_ms_ : silence_ms_)});
}

std::vector<uint64_t> ClientTable::TakeGone(int64_t now_ms) {
  std::vector<uint64_t> gone;
  for (const auto& [number, client] : clients_) {
    if (GoneAt(client) <= now_ms) gone.push_back(number);
  }
  for (const uint64_t number : gone) Move(number, Presence::kVanished);
  gone.insert(gone.end(), forgotten_.begin(), forgotten_.end());
  forgotten_.clear();
  std::sort(gone.begin(), gone.end());
  if (!is_full()) least_bytes_ = 0;
  return gone;
}

bool ClientTable::Blind(uint64_t number) const {
  const auto it = clients_.find(number);
  return it != clients_.end() && it->second.may_lack_stream && it->second.streams == 0;
}

bool ClientTable::BlindButPauses(uint64_t number) const { return Blind(number) && clients_.find(number)->second.pauses_after_errors; }

void ClientTable::Sent(uint64_t number, int64_t now_ms, bool renewed) {
  const auto it = clients_.find(number);
  if (it == clients_.end()) return;
  it->second.got_messages = true;
  if (renewed && Blind(number) && !BlindButPauses(number)) sent_blindly_.emplace(number, now_ms);
}

std::vector<ClientTable::Cut> ClientTable::TakeCut() {
  std::vector<Cut> cut = std::exchange(cut_, {});
  for (const auto& [number, since_ms] : std::exchange(sent_blindly_, {})) {
    // With a new leader the stream comes a little after the first calls.
    if (const auto it = clients_.find(number); it != clients_.end() && it->second.streams == 0) cut.push_back({number, since_ms});
  }
  std::sort(cut.begin(), cut.end(), [](const Cut& a, const Cut& b) { return std::pair(a.number, a.since_ms) < std::pair(b.number, b.since_ms); });
  return cut;
}

std::optional<std::string> ClientTable::Reachable(uint64_t number) const {
  const auto it = clients_.find(number);
  if (it == clients_.end() || it->second.streams == 0) return std::nullopt;
  return it->second.id;
}

std::vector<std::string> ClientTable::GroupsOf(uint64_t number) const {
  const auto it = clients_.find(number);
  if (it == clients_.end()) return {};
  return {it->second.groups.begin(), it->second.groups.end()};
}

std::vector<uint64_t> ClientTable::NumbersOf(std::string_view group) const {
  std::vector<uint64_t> numbers;
  const uint64_t hash = ClientHash(group);
  for (auto it = by_group_.lower_bound({hash, 0}); it != by_group_.end() && it->first == hash; ++it) {
    if (IsIn(it->second, group)) numbers.push_back(it->second);
  }
  return numbers;
}

std::vector<std::string> ClientTable::MembersOf(std::string_view group) const {
  std::vector<std::string> ids;
  for (const uint64_t number : NumbersOf(group)) ids.push_back(clients_.at(number).id);
  return ids;
}

void ClientTable::ForEachMember(absl::FunctionRef<void(uint64_t, const std::string&, const std::string&)> visit) const {
  for (const auto& [number, client] : clients_) {
    for (const std::string& group : client.groups) visit(number, client.id, group);
  }
}

}  // namespace fulmar::broker
