#ifndef FULMAR_REGISTRY_ROUTE_TABLE_H_
#define FULMAR_REGISTRY_ROUTE_TABLE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/system/clock.h"
#include "services/index/definitions.h"
#include "services/registry/route_source.h"

namespace fulmar::registry {

struct DeletedTopic {
  std::string name;
  uint64_t version = 0;  // of the deletion
};

// What one broker replica says of itself.
struct Announcement {
  std::string shard;
  uint64_t replica = 1;
  uint64_t term = 0;
  bool leader = false;
  bool serving = false;
  bool claiming = false;  // it takes sends; other calls wait there until it has claimed its progress
  Endpoint endpoint;      // where clients reach it
  std::string version;    // of the program
  absl::Duration lease = absl::Seconds(15);
  uint64_t log = 0;       // tells the shard's log from others of the same name; 0: it has none yet
  bool full = false;      // `topics` is the whole set, not a change
  std::vector<index::TopicDefinition> topics;
  std::vector<DeletedTopic> deleted_topics;
};

// A replica as the table knows it.
struct BrokerView {
  std::string shard;
  uint64_t replica = 1;
  uint64_t term = 0;
  bool leader = false;
  bool serving = false;
  Endpoint endpoint;
  std::string version;
  uint64_t log = 0;
  absl::Duration lease_left;
  size_t topics = 0;
};

// The registry's soft state: who serves which shard and which topics exist, from announcements alone. Nothing is stored;
// started empty, the table is complete again when every broker has announced itself once.
// Of two replicas that claim the same shard the higher term wins (Raft: at most one leader a term). Of two logs that bear one name, which is an operator's mistake, the one
// that was there first counts, as long as it is there, and both hear of it.
// Threads: any.
class RouteTable {
 public:
  explicit RouteTable(const common::Clock& clock) : clock_(clock) {}
  RouteTable(const RouteTable&) = delete;
  RouteTable& operator=(const RouteTable&) = delete;

  struct Answer {
    bool accepted = true;
    std::string problem;  // why not, or what else is wrong; names the addresses
  };
  Answer Announce(const Announcement& announcement);
  // `hear` is told of each new leader: of another replica, or of the same in a new term or at a new address. With no lock held, on the thread that
  // announces. Before the first announcement.
  void OnNewLeader(std::function<void(const BrokerView& leader)> hear) { on_new_leader_.push_back(std::move(hear)); }
  // The replica said good-bye: gone at once. A stream that merely ends lets the lease run out instead.
  // `log`: as it announced it; another log's replica is not meant.
  void Withdraw(const std::string& shard, uint64_t replica, uint64_t log = 0);

  // The definition as brokers announced it or the authority answered; the newest version wins.
  void Learn(const index::TopicDefinition& topic);
  void Forget(const std::string& topic, uint64_t version);
  // A broker that announces an older version than the table's is slow, or the cluster was restored. Only the authority can tell. A restored shard
  // puts all topics in doubt, since nobody announces those that were made after the backup. `check` is called after
  // an announcement while such doubts wait, as `hear` is by OnNewLeader().
  void OnDoubts(std::function<void()> check) { on_doubts_ = std::move(check); }
  // The table's definition of one such topic, which is no longer in doubt then.
  std::optional<index::TopicDefinition> TakeDoubted();
  // What the authority has answered about it. Nothing changes if the table has heard news meanwhile. After an error, the doubt waits again.
  void Correct(const index::TopicDefinition& doubted, const absl::StatusOr<index::TopicDefinition>& answer);
  std::optional<index::TopicDefinition> FindTopic(const std::string& topic) const;
  // For some seconds after the topic has moved away from all its shards, those of them that still take its messages: consumers have not heard of the
  // new ones yet, and would get nothing. Otherwise none.
  std::vector<std::string> FamiliarShards(const std::string& topic) const;

  // The leader of a shard that takes calls, while its lease holds.
  std::optional<BrokerView> LeaderOf(const std::string& shard) const;
  // Leaders of those of `shards` that are there, in the order given; empty `shards`: all, by name.
  std::vector<BrokerView> Leaders(const std::vector<std::string>& shards) const;
  // As ShardDirectory says.
  std::vector<ShardPlace> Places(const std::vector<std::string>& shards) const;
  size_t CountShards() const;
  std::vector<BrokerView> Brokers() const;
  // Those that should be there: also who fell silent, and (replica 0, no endpoint) shards that topics name and nobody has announced. Without those shards
  // that no topic names any more.
  std::vector<BrokerView> Expected() const;
  std::vector<BrokerView> ReplicasOf(const std::string& shard) const;
  // Those that a replica of this log may talk to.
  std::vector<BrokerView> PeersOf(const Announcement& announcement) const;

 private:
  struct Replica {
    BrokerView view;
    absl::Duration lease_until;  // steady
    bool takes_calls = false;
  };
  struct Stranger {
    Endpoint endpoint;
    absl::Duration heard;  // steady
  };
  struct Before {
    std::vector<std::string> shards;
    absl::Duration until;  // steady
  };
  // Who keeps this announcement from being taken; null: nobody.
  const BrokerView* HolderOfNameLocked(const Announcement& announcement) const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  using Replicas = absl::btree_map<std::pair<std::string, uint64_t>, Replica>;
  // Those whose lease holds.
  std::vector<BrokerView> Living(Replicas::const_iterator from, Replicas::const_iterator end) const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  std::optional<BrokerView> LeaderOfLocked(const std::string& shard) const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  std::vector<std::string> NamesLocked() const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  void LearnLocked(const index::TopicDefinition& topic) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void CountLocked(const index::TopicDefinition& topic, int64_t change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TakeLocked(const Announcement& announcement) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const common::Clock& clock_;
  std::vector<std::function<void(const BrokerView&)>> on_new_leader_;
  std::function<void()> on_doubts_ = [] {};
  mutable absl::Mutex mutex_;
  absl::btree_set<std::string> doubted_ ABSL_GUARDED_BY(mutex_);  // names of topics
  Replicas replicas_ ABSL_GUARDED_BY(mutex_);
  absl::btree_map<std::string, index::TopicDefinition> topics_ ABSL_GUARDED_BY(mutex_);
  absl::btree_map<std::string, int64_t> topics_of_ ABSL_GUARDED_BY(mutex_);   // by shard: how many it holds, if any
  absl::btree_map<std::string, Before> before_ ABSL_GUARDED_BY(mutex_);       // by topic, of those that have moved lately
  absl::btree_map<std::string, uint64_t> served_ ABSL_GUARDED_BY(mutex_);     // by shard: the log whose leader was the last to serve
  absl::btree_map<std::string, uint64_t> terms_ ABSL_GUARDED_BY(mutex_);      // by shard: of its last leader
  absl::btree_map<std::string, Stranger> strangers_ ABSL_GUARDED_BY(mutex_);  // by shard: the last one that was refused
};

}  // namespace fulmar::registry

#endif  // FULMAR_REGISTRY_ROUTE_TABLE_H_
