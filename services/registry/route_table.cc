#include "services/registry/route_table.h"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/history.h"
#include "services/common/monitoring/log.h"

namespace fulmar::registry {
namespace {

// Push consumers ask for their queues every 5 s.
constexpr absl::Duration kUntilConsumersKnow = absl::Seconds(7);

bool IsSame(const std::optional<BrokerView>& a, const BrokerView& b) {
  return a && a->replica == b.replica && a->term == b.term && a->endpoint == b.endpoint;
}

}  // namespace

// A log that has served here keeps its name while any of its replicas is there, so that the other one does not come in during an election. Whoever does not say which log he has, since it
// is young, takes nobody's place.
const BrokerView* RouteTable::HolderOfNameLocked(const Announcement& announcement) const {
  const absl::Duration now = clock_.Steady();
  const auto served = served_.find(announcement.shard);
  for (auto it = replicas_.lower_bound({announcement.shard, 0}); it != replicas_.end() && it->first.first == announcement.shard; ++it) {
    const BrokerView& view = it->second.view;
    if (it->second.lease_until <= now || view.endpoint == announcement.endpoint || view.log == 0) continue;
    const bool holds = announcement.log == 0 ? view.replica == announcement.replica : served != served_.end() && served->second == view.log && view.log != announcement.log;
    if (holds) return &view;
  }
  return nullptr;
}

RouteTable::Answer RouteTable::Announce(const Announcement& announcement) {
  std::optional<BrokerView> before, now;
  Answer answer;
  bool has_doubts = false;
  {
    absl::MutexLock lock(&mutex_);
    if (const BrokerView* const holder = HolderOfNameLocked(announcement)) {
      strangers_[announcement.shard] = {announcement.endpoint, clock_.Steady()};
      return {.accepted = false,
              .problem = absl::StrCat("shard '", announcement.shard, "' is the name of another log, whose replica ", holder->replica, " is at ", ToString(holder->endpoint), "; the one at ",
                                      ToString(announcement.endpoint), " gets no calls: check its server.data. If that is the right folder, give it another name (--broker.shard), or another registry if it belongs to another cluster")};
    }
    // A leader that has really moved comes back with a later term.
    if (const auto own = replicas_.find({announcement.shard, announcement.replica}); own != replicas_.end()) {
      const BrokerView& known = own->second.view;
      if (known.leader && clock_.Steady() < own->second.lease_until && known.log != 0 && known.log == announcement.log &&
          known.endpoint != announcement.endpoint && known.term >= announcement.term && !announcement.leader) {
        return {.accepted = false,
                .problem = absl::StrCat("replica ", known.replica, " leads shard '", known.shard, "' at ", ToString(known.endpoint), "; the one at ",
                                        ToString(announcement.endpoint), " gets no calls: stop it if it runs on a copy of that data folder")};
      }
    }
    if (const auto stranger = strangers_.find(announcement.shard); stranger != strangers_.end()) {
      if (clock_.Steady() - stranger->second.heard > announcement.lease || stranger->second.endpoint == announcement.endpoint) {
        strangers_.erase(stranger);
      } else {
        answer.problem = absl::StrCat("the broker at ", ToString(stranger->second.endpoint), " has another log, and also calls itself shard '", announcement.shard,
                                      "', as this one at ", ToString(announcement.endpoint), " does; it gets no calls");
      }
    }
    before = LeaderOfLocked(announcement.shard);
    TakeLocked(announcement);
    now = LeaderOfLocked(announcement.shard);
    has_doubts = !doubted_.empty();
  }
  if (has_doubts) on_doubts_();
  if (!now || IsSame(before, *now)) return answer;
  for (const auto& hear : on_new_leader_) hear(*now);
  return answer;
}

void RouteTable::TakeLocked(const Announcement& announcement) {
  if (announcement.leader && announcement.serving && announcement.log != 0 && std::exchange(served_[announcement.shard], announcement.log) != announcement.log) {
    absl::erase_if(replicas_, [&](const auto& replica) {
      return replica.first.first == announcement.shard && replica.second.view.log != 0 && replica.second.view.log != announcement.log;
    });
  }
  if (announcement.leader) {
    uint64_t& last = terms_.try_emplace(announcement.shard, announcement.term).first->second;
    const Term before = {static_cast<int64_t>(std::exchange(last, announcement.term))};
    if (WasRestoredSince({.term = before}, {.term = {static_cast<int64_t>(announcement.term)}})) {
      for (const auto& [name, topic] : topics_) doubted_.insert(doubted_.end(), name);
    }
  }
  Replica& replica = replicas_[{announcement.shard, announcement.replica}];
  replica.lease_until = clock_.Steady() + announcement.lease;
  // Only the offset service can say whether a log that has not served here may have the shard's name.
  const auto served = served_.find(announcement.shard);
  const bool has_served = served != served_.end() && served->second == announcement.log;
  replica.takes_calls = announcement.leader && (announcement.serving || (announcement.claiming && has_served));
  BrokerView& view = replica.view;
  if (announcement.full) view.topics = 0;
  view.shard = announcement.shard;
  view.replica = announcement.replica;
  view.term = announcement.term;
  view.leader = announcement.leader;
  view.serving = announcement.serving;
  view.endpoint = announcement.endpoint;
  view.version = announcement.version;
  view.log = announcement.log;
  view.topics += announcement.topics.size();
  view.topics -= std::min(view.topics, announcement.deleted_topics.size());
  for (const index::TopicDefinition& topic : announcement.topics) LearnLocked(topic);
  for (const DeletedTopic& deleted : announcement.deleted_topics) {
    const auto known = topics_.find(deleted.name);
    if (known == topics_.end()) continue;
    // It may have been made again, perhaps elsewhere.
    if (known->second.version > deleted.version) {
      doubted_.insert(deleted.name);
      continue;
    }
    CountLocked(known->second, -1);
    topics_.erase(known);
  }
}

void RouteTable::Withdraw(const std::string& shard, uint64_t replica, uint64_t log) {
  absl::MutexLock lock(&mutex_);
  const auto known = replicas_.find({shard, replica});
  if (known != replicas_.end() && (log == 0 || known->second.view.log == log)) replicas_.erase(known);
}

void RouteTable::Learn(const index::TopicDefinition& topic) {
  absl::MutexLock lock(&mutex_);
  LearnLocked(topic);
}

void RouteTable::LearnLocked(const index::TopicDefinition& topic) {
  auto [it, inserted] = topics_.try_emplace(topic.name, topic);
  if (inserted) return CountLocked(topic, +1);
  if (it->second.version > topic.version) doubted_.insert(topic.name);
  if (it->second.version >= topic.version) return;
  const std::vector<std::string>& had = it->second.shards;
  const bool keeps_one = std::find_first_of(had.begin(), had.end(), topic.shards.begin(), topic.shards.end()) != had.end();
  if (it->second.topic_id == topic.topic_id && !had.empty() && !keeps_one) {
    const absl::Duration now = clock_.Steady();
    absl::erase_if(before_, [now](const auto& one) { return one.second.until <= now; });
    before_.try_emplace(topic.name, Before{had, now + kUntilConsumersKnow});
  }
  CountLocked(it->second, -1);
  CountLocked(topic, +1);
  it->second = topic;
}

void RouteTable::CountLocked(const index::TopicDefinition& topic, int64_t change) {
  for (const std::string& shard : index::HoldersOf(topic)) {
    if ((topics_of_[shard] += change) == 0) topics_of_.erase(shard);
  }
}

std::vector<std::string> RouteTable::FamiliarShards(const std::string& name) const {
  absl::ReaderMutexLock lock(&mutex_);
  const auto before = before_.find(name);
  if (before == before_.end() || before->second.until <= clock_.Steady()) return {};
  const auto topic = topics_.find(name);
  if (topic == topics_.end()) return {};
  std::vector<std::string> shards = before->second.shards;
  std::erase_if(shards, [&topic](const std::string& shard) {
    const index::ClosedShard* const closed = index::FindClosed(topic->second, shard);
    return closed == nullptr || !closed->ends.empty();
  });
  return shards;
}

void RouteTable::Forget(const std::string& topic, uint64_t version) {
  absl::MutexLock lock(&mutex_);
  const auto it = topics_.find(topic);
  if (it == topics_.end() || it->second.version > version) return;
  CountLocked(it->second, -1);
  topics_.erase(it);
}

std::optional<index::TopicDefinition> RouteTable::TakeDoubted() {
  absl::MutexLock lock(&mutex_);
  while (!doubted_.empty()) {
    const auto known = topics_.find(doubted_.extract(doubted_.begin()).value());
    if (known != topics_.end()) return known->second;
  }
  return std::nullopt;
}

void RouteTable::Correct(const index::TopicDefinition& doubted, const absl::StatusOr<index::TopicDefinition>& answer) {
  absl::MutexLock lock(&mutex_);
  const auto known = topics_.find(doubted.name);
  if (known == topics_.end() || known->second.version != doubted.version) return;
  if (!answer.ok() && !absl::IsNotFound(answer.status())) {
    doubted_.insert(doubted.name);
    return;
  }
  if (!answer.ok() || answer->version < doubted.version) {
    FULMAR_LOG_EVERY(absl::Seconds(1), kInfo, "route_taken_back", {{"topic", doubted.name}, {"why", "the offset service has an older definition, as after a restore"}});
    CountLocked(known->second, -1);
    topics_.erase(known);
    before_.erase(doubted.name);
  }
  if (answer.ok()) LearnLocked(*answer);
}

std::optional<index::TopicDefinition> RouteTable::FindTopic(const std::string& topic) const {
  absl::ReaderMutexLock lock(&mutex_);
  const auto it = topics_.find(topic);
  if (it == topics_.end()) return std::nullopt;
  return it->second;
}

std::optional<BrokerView> RouteTable::LeaderOfLocked(const std::string& shard) const {
  const absl::Duration now = clock_.Steady();
  const Replica* best = nullptr;
  for (auto it = replicas_.lower_bound({shard, 0}); it != replicas_.end() && it->first.first == shard; ++it) {
    const Replica& replica = it->second;
    if (!replica.takes_calls || replica.lease_until <= now) continue;
    if (best == nullptr || best->view.term < replica.view.term) best = &replica;
  }
  if (best == nullptr) return std::nullopt;
  BrokerView view = best->view;
  view.lease_left = best->lease_until - now;
  return view;
}

std::optional<BrokerView> RouteTable::LeaderOf(const std::string& shard) const {
  absl::ReaderMutexLock lock(&mutex_);
  return LeaderOfLocked(shard);
}

std::vector<std::string> RouteTable::NamesLocked() const {
  std::vector<std::string> names;
  for (const auto& [key, replica] : replicas_) {
    if (names.empty() || names.back() != key.first) names.push_back(key.first);
  }
  return names;
}

size_t RouteTable::CountShards() const {
  absl::ReaderMutexLock lock(&mutex_);
  size_t count = topics_of_.size();
  for (const std::string& name : NamesLocked()) count += topics_of_.contains(name) ? 0 : 1;
  return count;
}

std::vector<ShardPlace> RouteTable::Places(const std::vector<std::string>& shards) const {
  absl::ReaderMutexLock lock(&mutex_);
  const absl::Duration now = clock_.Steady();
  std::vector<ShardPlace> places;
  for (const std::string& name : shards.empty() ? NamesLocked() : shards) {
    ShardPlace place{.name = name, .leader = {}, .replicas = {}};
    std::tuple<bool, bool, uint64_t> best;  // it lives, it leads, its term
    for (auto it = replicas_.lower_bound({name, 0}); it != replicas_.end() && it->first.first == name; ++it) {
      const BrokerView& view = it->second.view;
      const bool lives = it->second.lease_until > now;
      if (lives) place.replicas.emplace_back(view.replica, view.endpoint);
      const std::tuple<bool, bool, uint64_t> rank{lives, it->second.takes_calls, view.term};
      if (!place.leader.host.empty() && rank <= best) continue;
      best = rank;
      place.leader = view.endpoint;
    }
    if (!place.leader.host.empty()) places.push_back(std::move(place));
  }
  return places;
}

std::vector<BrokerView> RouteTable::Leaders(const std::vector<std::string>& shards) const {
  absl::ReaderMutexLock lock(&mutex_);
  std::vector<BrokerView> leaders;
  for (const std::string& name : shards.empty() ? NamesLocked() : shards) {
    if (std::optional<BrokerView> leader = LeaderOfLocked(name)) leaders.push_back(*std::move(leader));
  }
  return leaders;
}

std::vector<BrokerView> RouteTable::Brokers() const {
  absl::ReaderMutexLock lock(&mutex_);
  return Living(replicas_.begin(), replicas_.end());
}

std::vector<BrokerView> RouteTable::Expected() const {
  absl::ReaderMutexLock lock(&mutex_);
  const absl::Duration now = clock_.Steady();
  std::vector<BrokerView> expected;
  for (const auto& [key, replica] : replicas_)
    if (replica.lease_until > now || topics_of_.contains(key.first)) expected.push_back(replica.view);
  for (const auto& [shard, topics] : topics_of_) {
    const auto known = replicas_.lower_bound({shard, 0});
    if (known == replicas_.end() || known->first.first != shard) expected.push_back({.shard = shard, .replica = 0});
  }
  return expected;
}

std::vector<BrokerView> RouteTable::ReplicasOf(const std::string& shard) const {
  absl::ReaderMutexLock lock(&mutex_);
  return Living(replicas_.lower_bound({shard, 0}), replicas_.upper_bound({shard, std::numeric_limits<uint64_t>::max()}));
}

std::vector<BrokerView> RouteTable::PeersOf(const Announcement& announcement) const {
  std::vector<BrokerView> peers = ReplicasOf(announcement.shard);
  std::erase_if(peers, [&](const BrokerView& peer) { return peer.log != 0 && announcement.log != 0 && peer.log != announcement.log; });
  return peers;
}

std::vector<BrokerView> RouteTable::Living(Replicas::const_iterator from, Replicas::const_iterator end) const {
  const absl::Duration now = clock_.Steady();
  std::vector<BrokerView> brokers;
  for (auto it = from; it != end; ++it) {
    const Replica& replica = it->second;
    if (replica.lease_until <= now) continue;
    brokers.push_back(replica.view);
    brokers.back().lease_left = replica.lease_until - now;
  }
  return brokers;
}

}  // namespace fulmar::registry
