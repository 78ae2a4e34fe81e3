#include "services/members/directory.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"

namespace fulmar::members {
namespace {

constexpr size_t kMostRegistries = 256, kMostCopies = 16;
constexpr int kRoundsOfRegistry = 10;  // A registry calls the offset service in each of its own rounds.
constexpr int kRoundsOfPatience = 3;   // A restart or a lost packet takes fewer.

template <class Texts>
std::set<std::string> SetOf(const Texts& texts) {
  return {texts.begin(), texts.end()};
}

std::set<std::string> ListOf(const Addresses& replicas) {
  std::set<std::string> list;
  for (const auto& [id, address] : replicas) list.insert(absl::StrCat(id, "@", address));
  return list;
}

Addresses AddressesIn(const v1::Stored::Log& log) {
  Addresses addresses;
  for (const v1::Member& member : log.replicas()) addresses[member.id()] = member.address();
  return addresses;
}

void AddMember(google::protobuf::RepeatedPtrField<v1::Member>& members, uint64_t id, const std::string& address) {
  v1::Member& member = *members.Add();
  member.set_id(id);
  member.set_address(address);
}

Addresses AddressesOfMembers(const LogAddresses& log) {
  Addresses addresses = log.all();
  std::erase_if(addresses, [&](const auto& replica) { return !log.members().contains(replica.first); });
  return addresses;
}

void StoreLog(const std::set<std::string>& configured, const Addresses& addresses, v1::Stored::Log& log) {
  for (const std::string& entry : configured) log.add_configured(entry);
  for (const auto& [id, address] : addresses) AddMember(*log.mutable_replicas(), id, address);
}

v1::Stored Parsed(const std::string& text) {
  google::protobuf::TextFormat::Parser parser;
  parser.AllowUnknownField(true);
  v1::Stored stored;
  return parser.ParseFromString(text, &stored) ? stored : v1::Stored();
}

std::string Printed(const v1::Stored& stored) {
  std::string text;
  google::protobuf::TextFormat::PrintToString(stored, &text);
  return text;
}

std::string HostOf(const std::string& address) {
  const absl::StatusOr<common::HostPort> parsed = common::ParseHostPort(address);
  return parsed.ok() ? parsed->host : address;
}

}  // namespace

// ---------------------------------------------------------------- what is stored

std::set<std::string> ForgottenIn(const std::string& stored) { return SetOf(Parsed(stored).forgotten_registries()); }

std::string TextOfForgotten(const std::set<std::string>& forgotten) {
  v1::Stored stored;
  stored.mutable_forgotten_registries()->Assign(forgotten.begin(), forgotten.end());
  return Printed(stored);
}

Directory::Directory(Options options, const std::string& stored) : options_(std::move(options)) {
  Load(Parsed(stored));
  log_.history = options_.history;
  TakeClusterOfLog();
}

void Directory::Enter(Stage stage, uint64_t number) {
  FULMAR_CHECK(stage != Stage::kUnknown && number != 0, "a process never forgets its cluster");
  FULMAR_CHECK((stage == Stage::kFollowed) == (role() != v1::ROLE_OFFSET), "only the offset service names it");
  FULMAR_CHECK(stage != Stage::kProposed || cluster() == 0, "nothing is proposed once it is known");
  FULMAR_CHECK(stage_ != Stage::kLogged || log_.history.cluster == 0 || number == log_.history.cluster,
               "no card overrules the log");
  stage_ = stage;
  number_ = number;
}

// A log loses its cluster only if it is set aside as damaged.
void Directory::TakeClusterOfLog() {
  if (role() == v1::ROLE_OFFSET && log_.history.cluster != 0) return Enter(Stage::kLogged, log_.history.cluster);
  if (stage_ == Stage::kLogged) Enter(Stage::kAgreed, number_);
}

uint64_t Directory::ClusterToLog() const {
  return role() == v1::ROLE_OFFSET && stage_ != Stage::kLogged && log_.leader == options_.self.replica() ? number_ : 0;
}

// Whoever changes a list wants to begin there. A copy of the folder must not lead back to its original.
void Directory::Load(const v1::Stored& stored) {
  const bool has_same_replicas = SetOf(stored.own().configured()) == ListOf(options_.replicas);
  own_ = {options_.self.replica(), options_.replicas, has_same_replicas ? AddressesIn(stored.own()) : Addresses()};
  const bool has_same_offset = SetOf(stored.offset().configured()) == SetOf(options_.offset_endpoints);
  if (has_same_offset || !stored.has_own()) forgotten_registries_ = SetOf(stored.forgotten_registries());
  if (!has_same_offset) return;
  const bool is_offset = role() == v1::ROLE_OFFSET;
  if (stored.cluster() != 0) Enter(is_offset ? Stage::kAgreed : Stage::kFollowed, stored.cluster());
  offset_history_ = stored.offset_history();
  offset_ = {0, {}, AddressesIn(stored.offset())};
  std::set<uint64_t> members;
  for (const auto& [id, address] : offset_.all()) members.insert(id);
  offset_.SetMembers(std::move(members));
  learnt_registries_ = SetOf(stored.registries());
}

std::string Directory::Text() const {
  v1::Stored stored;
  stored.set_cluster(cluster());
  stored.set_offset_history(offset_history_);
  StoreLog(ListOf(options_.replicas), own_.all(), *stored.mutable_own());
  if (role() == v1::ROLE_BROKER) {
    StoreLog(SetOf(options_.offset_endpoints), AddressesOfMembers(offset_), *stored.mutable_offset());
    for (const std::string& address : learnt_registries_) stored.add_registries(address);
  }
  for (const std::string& address : forgotten_registries_) stored.add_forgotten_registries(address);
  return Printed(stored);
}

// ---------------------------------------------------------------- who is who

const v1::Card* Directory::CardAt(const std::string& address, v1::Role wanted) const {
  const auto answer = answers_.find(address);
  if (answer == answers_.end() || !answer->second.card) return nullptr;
  for (const v1::Card& card : answer->second.card->beside()) {
    if (card.role() == wanted) return &card;
  }
  return &*answer->second.card;
}

Answers Directory::AnswersOf(v1::Role wanted) const {
  Answers answers = answers_;
  for (auto& [address, answer] : answers) {
    if (answer.card) answer.card = *CardAt(address, wanted);
  }
  return answers;
}

bool Directory::HasAnswered(const std::string& address) const {
  const auto answer = answers_.find(address);
  return answer != answers_.end() && answer->second.silence.empty();
}

bool Directory::HasOtherHistory(const v1::Card& card) const {
  const uint64_t history = role() == v1::ROLE_OFFSET ? log_.history.id : offset_history_;
  return card.role() == v1::ROLE_OFFSET && history != 0 && card.history() != 0 && card.history() != history;
}

bool Directory::IsOffsetReplica(const v1::Card& card) const {
  return card.role() == v1::ROLE_OFFSET && IsOfCluster(card) && !HasOtherHistory(card);
}

// What the two logs say counts before the cluster, which a process may not know yet.
bool Directory::IsOwnReplica(const v1::Card& card) const {
  if (card.replica() == 0 || card.role() != role() || card.log() != options_.self.log()) return false;
  if (log_.identity != 0 && card.log_identity() != 0) return card.log_identity() == log_.identity;
  if (log_.history.id != 0 && card.history() != 0) return card.history() == log_.history.id;
  return cluster() == 0 || card.cluster() == cluster();
}

bool Directory::IsStranger(const v1::Card& card) const {
  if (IsOwnReplica(card)) return false;
  const bool has_other_log = card.log() == options_.self.log() && card.log_identity() != 0 && log_.identity != 0;
  return has_other_log || HasOtherHistory(card) || (cluster() != 0 && card.cluster() != 0 && !IsOfCluster(card));
}

// In the first seconds of a cluster, some of its processes do not know its identity yet.
bool Directory::MayBeOwnReplica(const v1::Card& card) const {
  return card.replica() != 0 && card.role() == role() && card.log() == options_.self.log() && !IsStranger(card);
}

const v1::Card* Directory::CommonestService(const std::set<std::string>& addresses) const {
  std::map<std::pair<uint64_t, uint64_t>, std::vector<const v1::Card*>> cards;
  for (const std::string& address : addresses) {
    const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
    if (card != nullptr && card->role() == v1::ROLE_OFFSET && card->cluster() != 0)
      cards[{card->cluster(), card->history()}].push_back(card);
  }
  const auto most = std::ranges::max_element(cards, {}, [](const auto& one) { return one.second.size(); });
  return most == cards.end() ? nullptr : most->second.front();
}

std::set<std::string> Directory::PlacesOfOwnId() const {
  std::set<std::string> places;
  for (const auto& [address, answer] : AnswersOf(role())) {
    if (!answer.card || !MayBeOwnReplica(*answer.card)) continue;
    for (const v1::Member& member : answer.card->members()) {
      if (member.id() == options_.self.replica() && IsAddress(member.address())) places.insert(member.address());
    }
  }
  return places;
}

std::optional<std::string> Directory::OwnerOfId() const {
  for (const std::string& address : PlacesOfOwnId()) {
    if (!answers_.contains(address)) return std::nullopt;
    const v1::Card* const card = CardAt(address, role());
    if (card == nullptr || !MayBeOwnReplica(*card) || card->process() == options_.self.process()) continue;
    if (card->replica() == options_.self.replica() && !card->members().empty()) return address;
  }
  return "";
}

const v1::Card* Directory::OwnOffsetCard() const {
  for (const std::string& address : options_.offset_endpoints) {
    const v1::Card* const own = CardAt(address, role());
    if (own != nullptr && own->process() == options_.self.process()) return CardAt(address, v1::ROLE_OFFSET);
  }
  return nullptr;
}

// ---------------------------------------------------------------- learning

void Directory::Know(OwnLog log) {
  log_ = std::move(log);
  knows_log_ = true;
  own_.SetMembers(log_.members);
  TakeClusterOfLog();
}

v1::Card Directory::card() const {
  v1::Card card = options_.self;
  card.set_cluster(cluster());
  card.set_log_identity(log_.identity);
  card.set_history(log_.history.id);
  card.set_term(log_.term);
  card.set_leads(log_.leader != 0 && log_.leader == card.replica());
  card.set_knows_no_leader(log_.leader == 0);
  for (const uint64_t id : log_.members) {
    const auto known = own_.all().find(id);
    if (id == card.replica() && IsAddress(card.address())) {
      AddMember(*card.mutable_members(), id, card.address());
    } else {
      AddMember(*card.mutable_members(), id, known == own_.all().end() ? "" : known->second);
    }
  }
  if (role() == v1::ROLE_OFFSET) {
    for (const auto& [address, rounds] : named_registries_) card.add_registries(address);
  }
  for (const std::string& address : forgotten_registries_) card.add_forgotten_registries(address);
  return card;
}

std::set<std::string> Directory::ToAsk() const {
  std::set<std::string> wanted = own_.ToAsk();
  if (log_.members.empty()) wanted.merge(PlacesOfOwnId());
  wanted.merge(offset_.ToAsk());
  wanted.merge(SetOf(options_.offset_endpoints));
  wanted.merge(SetOf(options_.registries));
  wanted.merge(SetOf(learnt_registries_));
  for (const auto& [address, rounds] : named_registries_) wanted.insert(address);
  return wanted;
}

void Directory::Hear(const v1::Card& caller, const std::string& from) {
  if (IsOwnReplica(caller)) own_.Hear(caller);
  if (IsCopy(caller) && (copies_.size() < kMostCopies || copies_.contains(caller.process()))) {
    Copy& copy = copies_[caller.process()];
    copy = {.card = caller, .from = from, .rounds = copy.rounds};
  }
  if (!IsOfCluster(caller)) return;
  TakeForgotten(caller);
  const bool has_room = named_registries_.size() < kMostRegistries || named_registries_.contains(caller.address());
  if (role() == v1::ROLE_OFFSET && caller.role() == v1::ROLE_REGISTRY && IsAddress(caller.address()) && has_room)
    named_registries_[caller.address()] = kRoundsOfRegistry;
}

void Directory::Meet(Addresses announced) {
  // Until there is a log, they may be another cluster's, which announces itself to the same registry.
  if (log_.identity == 0) std::erase_if(announced, [this](const auto& one) { return own_.all().contains(one.first); });
  own_.Meet(announced);
}

void Directory::ForgetRegistry(const std::string& address) {
  if (forgotten_registries_.size() < kMostRegistries) forgotten_registries_.insert(address);
}

void Directory::TakeForgotten(const v1::Card& card) {
  for (const std::string& address : card.forgotten_registries()) ForgetRegistry(address);
}

void Directory::Take(Answers answers, uint64_t random) {
  answers_ = std::move(answers);
  role() == v1::ROLE_OFFSET ? AgreeOnCluster(random) : FollowOffsetService();
  const Answers of_own_role = AnswersOf(role());
  // The list still names a machine that was replaced, and an empty or restored folder has never seen it as a member.
  for (const auto& [id, address] : options_.replicas) {
    if (std::ranges::count(forgotten_registries_, HostOf(address), HostOf) > 0) own_.DoNotExpect(id);
  }
  own_.Take(of_own_role, [this](const v1::Card& card) { return IsOwnReplica(card); });
  for (const auto& [address, answer] : of_own_role) {
    if (answer.card && IsStranger(*answer.card)) own_.DropStranger(address);
  }
  TakeCopies();
  if (role() != v1::ROLE_REGISTRY) TakeRegistries();
  std::map<std::string, int> useless;
  for (const auto& [address, answer] : of_own_role) {
    if (answer.card && IsOfCluster(*answer.card)) TakeForgotten(*answer.card);
    if (!answer.silence.empty() || (answer.card && IsStranger(*answer.card)))
      useless[address] = std::min(useless_[address] + 1, kRoundsOfPatience);
  }
  useless_ = std::move(useless);
}

// An empty process with the id of a member is no copy, and learns from OwnerOfId() that it must wait.
bool Directory::IsCopy(const v1::Card& card) const {
  const auto address = own_.all().find(card.replica());
  if (address == own_.all().end() || !IsOwnReplica(card) || card.members().empty()) return false;
  const v1::Card* const member = CardAt(address->second, role());
  return member != nullptr && IsOwnReplica(*member) && member->replica() == card.replica() &&
         member->process() != card.process();
}

// A replica that has restarted looks like a copy until it has answered, so a copy counts only after some rounds.
void Directory::TakeCopies() {
  for (auto& [process, copy] : copies_) {
    copy.rounds = std::min(copy.rounds + 1, kRoundsOfPatience);
    ++copy.silent_rounds;
  }
  std::erase_if(copies_, [this](const auto& one) {
    return one.second.silent_rounds > kRoundsOfPatience || !IsCopy(one.second.card);
  });
}

std::set<std::string> Directory::CopiesOf(uint64_t id) const {
  std::set<std::string> addresses;
  for (const auto& [process, copy] : copies_) {
    if (copy.card.replica() != id || copy.rounds < kRoundsOfPatience) continue;
    const auto original = own_.all().find(id);
    const bool has_same_address = original != own_.all().end() && original->second == copy.card.address();
    addresses.insert(has_same_address ? copy.from : copy.card.address());
  }
  return addresses;
}

// The leader proposes a number, which counts once its log has it. So a leader that dies at that moment does not come
// back as a stranger.
void Directory::AgreeOnCluster(uint64_t random) {
  if (stage_ == Stage::kLogged) return;
  std::set<std::string> others;
  size_t other_voters = 0;  // that answer
  for (const auto& [id, address] : own_.all()) {
    const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
    if (card == nullptr || card->role() != v1::ROLE_OFFSET || card->replica() != id || HasOtherHistory(*card)) continue;
    // A server that has run alone has a log of its own, whatever its list names.
    if (knows_log_ && (log_.members.empty() || log_.members.contains(id))) others.insert(address);
    if (log_.voters.contains(id)) ++other_voters;
    const bool is_followed = id == log_.leader && card->leads() && card->term() == log_.term;
    if (is_followed && card->cluster() != 0) Enter(Stage::kAgreed, card->cluster());
  }
  // An empty replica is bound to nothing, and the first one to answer may have been a stranger.
  if (cluster() != 0 && !log_.members.empty()) return;
  if (const v1::Card* const known = CommonestService(others)) return Enter(Stage::kAgreed, known->cluster());
  // A log that was just migrated has no cluster yet, but a majority of its replicas has it in their files.
  const bool has_heard_majority = 2 * (other_voters + 1) > log_.voters.size();
  if (stage_ == Stage::kUnknown && log_.leader == options_.self.replica() && has_heard_majority)
    Enter(Stage::kProposed, random | 1);
}

// A service that was restored has another history, and one that was emptied has another cluster. Either is believed
// only where the former one was, only while that one is silent, and only with a leader, which one of several replicas
// cannot get alone. A process that knows no cluster yet does not wait for a leader.
void Directory::FindOtherService(const Answers& answers) {
  std::set<std::string> places;
  for (const auto& [id, address] : AddressesOfMembers(offset_)) places.insert(address);
  if (places.empty()) places = SetOf(options_.offset_endpoints);
  bool may_be_there = false;  // An empty replica knows the cluster before it has a history.
  for (const auto& [address, answer] : answers) {
    if (!answer.card) continue;
    if (cluster() != 0 && answer.card->knows_no_leader()) places.erase(address);
    if (!IsOffsetReplica(*answer.card)) continue;
    if (offset_history_ == 0 || answer.card->history() != 0) return;
    may_be_there = true;
    places.erase(address);
  }
  // The services of one process belong to one cluster.
  const v1::Card* const own = OwnOffsetCard();
  const v1::Card* const found = own != nullptr && !own->members().empty() ? own : CommonestService(places);
  if (found == nullptr || found->cluster() == 0 || IsOffsetReplica(*found)) return;
  if (may_be_there && !IsOfCluster(*found)) return;
  Enter(Stage::kFollowed, found->cluster());
  offset_history_ = found->history();
  offset_ = {};
}

void Directory::FollowOffsetService() {
  const auto is_replica = [this](const v1::Card& card) { return IsOffsetReplica(card); };
  const auto has_replica = [&](const auto& one) { return one.second.card && is_replica(*one.second.card); };
  const Answers answers = AnswersOf(v1::ROLE_OFFSET);
  FindOtherService(answers);
  const v1::Card* best = nullptr;
  for (const auto& one : answers) {
    // A follower may be a replica that has not heard of its own removal.
    if (!has_replica(one) || !(one.second.card->leads() || offset_.members().empty())) continue;
    if (best == nullptr || best->term() < one.second.card->term()) best = &*one.second.card;
  }
  if (best != nullptr) {
    std::set<uint64_t> members;
    for (const v1::Member& member : best->members()) members.insert(member.id());
    offset_.SetMembers(std::move(members));
    if (offset_history_ == 0) offset_history_ = best->history();
  }
  offset_.Take(answers, is_replica);
}

void Directory::TakeRegistries() {
  // A broker keeps the registries that it has while the offset service is away.
  const bool is_told = role() == v1::ROLE_OFFSET || !AnsweringOffset().empty();
  for (auto& [address, rounds] : named_registries_) --rounds;
  std::erase_if(named_registries_, [](const auto& one) { return one.second == 0; });
  for (const auto& [address, answer] : AnswersOf(v1::ROLE_OFFSET)) {
    if (role() != v1::ROLE_BROKER || !answer.card || !IsOffsetReplica(*answer.card)) continue;
    for (const std::string& registry : answer.card->registries()) named_registries_[registry] = 1;
  }
  std::set<uint64_t> processes;  // A registry may advertise another address than the configured one.
  for (const std::string& address : options_.registries) {
    if (const v1::Card* const card = CardAt(address, v1::ROLE_REGISTRY)) processes.insert(card->process());
  }
  for (const auto& [address, answer] : AnswersOf(v1::ROLE_REGISTRY)) {
    const bool is_named = named_registries_.contains(address);
    if (IsConfiguredRegistry(address) || (!is_named && !learnt_registries_.contains(address))) continue;
    if (answer.card && answer.card->role() == v1::ROLE_REGISTRY && IsOfCluster(*answer.card) &&
        processes.insert(answer.card->process()).second) {
      learnt_registries_.insert(address);
    } else if (answer.card || (is_told && !is_named)) {
      learnt_registries_.erase(address);
    }
  }
}

// ---------------------------------------------------------------- whom to call

std::set<std::string> Directory::OtherReplicas() const {
  std::set<std::string> others;
  for (const auto& [id, address] : own_.all()) {
    const v1::Card* const card = CardAt(address, role());
    if (id != options_.self.replica() && (card == nullptr || !IsStranger(*card))) others.insert(address);
  }
  return others;
}

// A broker with peers may have data of its own, which it must not give to a cluster that its list names by mistake.
std::set<std::string> Directory::FirstOffsetEndpoints() const {
  std::set<std::string> endpoints = SetOf(options_.offset_endpoints);
  const auto own = options_.replicas.find(options_.self.replica());
  if (own == options_.replicas.end() || !endpoints.contains(own->second)) return endpoints;
  // The other replicas of the offset log in this process may learn their cluster a round earlier.
  const auto has_own_log = [beside = OwnOffsetCard()](const v1::Card& card) {
    return beside != nullptr && beside->history() != 0 && beside->history() == card.history();
  };
  std::erase_if(endpoints, [&](const std::string& address) {
    const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
    return address != own->second && (card == nullptr || (card->cluster() != 0 && !has_own_log(*card)));
  });
  return endpoints;
}

std::set<std::string> Directory::OffsetEndpoints() const {
  std::set<std::string> endpoints;
  for (const auto& [id, address] : AddressesOfMembers(offset_)) endpoints.insert(address);
  if (endpoints.empty()) return FirstOffsetEndpoints();
  std::set<std::string> useful = endpoints;
  std::erase_if(useful, [this](const std::string& address) {
    const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
    return card != nullptr && (card->role() != v1::ROLE_OFFSET || IsStranger(*card));
  });
  return useful.empty() ? endpoints : useful;
}

bool Directory::IsConfiguredRegistry(const std::string& address) const {
  return std::ranges::count(options_.registries, address) > 0;
}

std::set<std::string> Directory::Registries() const {
  std::set<std::string> registries = SetOf(options_.registries);
  registries.merge(SetOf(learnt_registries_));
  std::erase_if(registries, [this](const std::string& address) {
    if (role() == v1::ROLE_OFFSET) return !HasAnswered(address);
    const v1::Card* const card = CardAt(address, v1::ROLE_REGISTRY);
    const bool is_back = card != nullptr && !IsStranger(*card);
    return forgotten_registries_.contains(address) && !is_back;
  });
  return registries;
}

std::string Directory::AnsweringOffset() const {
  std::string found;
  for (const std::string& address : OffsetEndpoints()) {
    const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
    if (card != nullptr && card->leads()) return address;
    if (HasAnswered(address)) found = address;
  }
  return found;
}

std::string Directory::AnsweringRegistry() const {
  for (const std::string& address : Registries()) {
    const v1::Card* const card = CardAt(address, v1::ROLE_REGISTRY);
    if (card != nullptr && !IsStranger(*card)) return address;
  }
  return "";
}

std::string Directory::ProblemWith(const std::string& address) const {
  const auto useless = useless_.find(address);
  if (useless == useless_.end() || useless->second < kRoundsOfPatience) return "";
  if (!HasAnswered(address)) return answers_.at(address).silence;
  const v1::Card* const card = CardAt(address, v1::ROLE_OFFSET);
  return card != nullptr && IsOfCluster(*card) && HasOtherHistory(*card)
             ? "the process there has another history: it or the others were restored or recovered"
             : "the process there belongs to another cluster";
}

}  // namespace fulmar::members
