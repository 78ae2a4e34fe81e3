#ifndef FULMAR_INDEX_PORTS_H_
#define FULMAR_INDEX_PORTS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/base/format_version.h"
#include "services/common/base/ids.h"
#include "services/index/definitions.h"
#include "services/index/drains.h"
#include "services/index/progress.h"
#include "services/index/sighting.h"
#include "services/index/subscription.h"

// What a shard needs of the offset service. In process: adapters over offset::OffsetCore; else clients of fulmar.offset.v1.
// Threads: any may call; callbacks run exactly once, on any thread, never inside the call (but for those of a default below).
namespace fulmar::index {

template <class T>
using Done = absl::AnyInvocable<void(absl::StatusOr<T>) &&>;
using DoneStatus = absl::AnyInvocable<void(absl::Status) &&>;

// A shard, and which log goes by its name: two brokers that were given one name by mistake have two logs.
struct ShardLog {
  ShardLog(std::string shard, uint64_t its_log = 0, std::string its_address = "")  // NOLINT: most callers have one log for each name
      : name(std::move(shard)), log(its_log), address(std::move(its_address)) {}
  ShardLog(const char* shard) : ShardLog(std::string(shard)) {}  // NOLINT
  std::string name;
  uint64_t log;         // identity of the log; 0: it is still being created, and passes for any
  std::string address;  // where the process is that leads it, for whoever has to find it; "": not known
  uint32_t format_version = kOldestRunningFormat;         // of the log; a new one may not have one yet, and says 1
  uint32_t newest_format_version = kNewestFormatVersion;  // that its program knows
  bool is_empty = false;                                  // it has no topic and no group
  uint64_t leadership = 0;  // as in a Sighting
  // The same, once the leader has compared its log with the store's progress. Until then, it is where the part begins that nobody has compared.
  LogPosition position;
  History history;
  Sighting of_store;        // as the log has it
  Drains drains;            // all that the shard has heard of
};

// What a shard remembers of the store's last answer, and shows with its next call. By that, the store notices that it has lost data.
struct StoreMark {
  uint64_t leadership = 0;  // 0: it has said nothing yet
  int64_t position = 0;     // how far it had come
  std::vector<std::string> shards;  // those in use
  bool is_reminded = false;         // set by the shard: DefinitionStore::Remind() has told this leadership all that it knows
  std::vector<uint64_t> deletions = {};  // set by the shard: the versions of the unconfirmed deletions that its log has
  Term term = {};                        // of the store
  History history = {};                  // of the store
  Drains drains = {};                    // set by the store
};

class ProgressStore {
 public:
  virtual ~ProgressStore() = default;
  // Says who makes the calls of both stores from now on, on a follower too. A store in another process may have been started on a wrong folder. It
  // refuses them all with Unavailable, and begins no watch, if it would refuse this log's claim for its history.
  virtual void Introduce(ShardLog /*shard*/, Term /*term*/) {}
  // Claims `shard` for `term` and returns the whole progress of its log. Errors: FailedPrecondition (a higher term has claimed it, or another log that
  // is alive has the name: ask again later), Unavailable (retry).
  virtual void Claim(ShardLog shard, Term term, Done<std::vector<QueueProgress>> done) = 0;
  // The same answer for a claimant, without another claim. Errors as Write.
  virtual void ReadAll(ShardLog shard, Term term, Done<std::vector<QueueProgress>> done) { Claim(std::move(shard), term, std::move(done)); }
  // While the answer to Claim() is on its way: the part of it that belongs to one group, and the lineage. Errors: Aborted (the claim is not stored yet),
  // OutOfRange (the group has too much progress to be read by itself), Unavailable.
  virtual void ReadGroup(ShardLog /*shard*/, Term /*term*/, std::string /*group*/, Done<std::vector<QueueProgress>> done) {
    std::move(done)(absl::UnimplementedError("progress comes only with the claim"));
  }
  // Replaces the given entries; OK when durable. Errors as Claim; Aborted: the store does not know of the claim (it was started with older data): claim again.
  virtual void Write(ShardLog shard, Term term, std::vector<QueueProgress> entries, DoneStatus done) = 0;
  // Says that the claimant lives. `seen`: what the last answer was. Errors as Write; Aborted also: the store has lost something since that answer.
  virtual void Renew(ShardLog /*shard*/, Term /*term*/, StoreMark seen, Done<StoreMark> done) { std::move(done)(seen); }
  // Whether `group` (of a broadcast group: the client `instance`) is done with everything that the shards which were closed before `shard` had taken
  // of the topic when they closed (TopicDefinition::closed): only then may `shard` deliver what came later in the same message groups.
  virtual void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, Done<bool> done) = 0;
};

struct DefinitionEvent {
  // kTopicDeleted and kGroupDeleted are final. One that can come back is a kTopic or kGroup with a hidden name (deleted.h).
  // kAllNamed: a new watch has told all topics, groups and deletions.
  enum Kind { kTopic, kTopicDeleted, kGroup, kGroupDeleted, kSubscription, kFormat, kAllNamed } kind = kTopic;
  TopicDefinition topic;  // kTopic; for kTopicDeleted: name, id and version only
  GroupDefinition group;  // kGroup; for kGroupDeleted: name and version only
  SubscriptionDefinition subscription;
  uint32_t format_version = 0;
};

// What a shard says of its part in a topic.
struct HolderReport {
  enum class What : uint8_t {
    kHolds = 1,   // it is to have messages of the topic, whoever was to hold it: dead letters lie where they became such
    kClosed = 2,  // it takes no messages of the topic any more: `ends` as in ClosedShard
    kLeaves = 3,  // nor has it any
    kConsumed = 4,  // nor has it any that a group which consumes the topic there wants; it leaves when the shard is drained
    kHasBroadcasters = 5,  // a classic BROADCASTING consumer reads the topic there
    kReadersKnow = 6,      // all readers have had the time to find the queues that the topic has in `version`
    kHasOrderedListeners = 7,  // a classic consumer locks its queues there
  };
  std::string shard;
  uint32_t topic_id = 0;
  What what = What::kHolds;
  std::vector<int64_t> ends;
  uint64_t version = 0;
};

struct Definitions {
  std::vector<TopicDefinition> topics;
  std::vector<GroupDefinition> groups;
};

// Names a deleted topic or group.
struct DeletedRef {
  enum Kind : uint8_t { kTopic = 1, kGroup = 2 } kind = kTopic;
  std::string name;  // that it had
  uint64_t id = 0;   // needed only if several had that name
  friend auto operator<=>(const DeletedRef&, const DeletedRef&) = default;
};
struct Undeletion {
  DeletedRef what;
  std::string as = {};    // its new name; empty: the one that it had
  bool replaces = false;  // what has that name now is deleted
};
struct DeletedRow {
  DeletedRef what;
  absl::Time time, until;            // as in Deleted
  std::vector<std::string> awaited;  // shards that have not confirmed the deletion
  bool has_channels = false;
};

class DefinitionStore {
 public:
  virtual ~DefinitionStore() = default;
  // Makes it, or returns the one that exists. `topic.topic_id`, `version`, `created` are set by the store; empty `shards` means:
  // all shards the store knows. AlreadyExists never; compare the answer.
  virtual void EnsureTopic(TopicDefinition topic, Done<TopicDefinition> done) = 0;
  // The same for one that nobody asked for: a client named it. ResourceExhausted: there are as many topics as may be made so.
  virtual void AutoCreateTopic(TopicDefinition topic, Done<TopicDefinition> done) { EnsureTopic(std::move(topic), std::move(done)); }
  // Replaces the settings of an existing topic (queues may only grow). Shards that it does not name any more are closed; `closed` itself is the
  // store's. NotFound, InvalidArgument.
  virtual void UpdateTopic(TopicDefinition topic, Done<TopicDefinition> done) = 0;
  // The definition, which says so then. NotFound.
  virtual void ReportHolder(HolderReport report, Done<TopicDefinition> done) = 0;
  // Closes every topic of the shard, and lets no new one begin there; or (`drain` false) takes it into use for new topics again. OK when all definitions
  // say so: may be repeated. NotFound; FailedPrecondition: there is no other shard.
  virtual void DrainShard(std::string shard, bool drain, DoneStatus done) = 0;
  virtual void DeleteTopic(std::string name, DoneStatus done) = 0;
  virtual void GetTopic(std::string name, Done<TopicDefinition> done) = 0;
  virtual void ListTopics(Done<std::vector<TopicDefinition>> done) = 0;
  virtual void EnsureGroup(GroupDefinition group, Done<GroupDefinition> done) = 0;
  virtual void AutoCreateGroup(GroupDefinition group, Done<GroupDefinition> done) { EnsureGroup(std::move(group), std::move(done)); }
  virtual void UpdateGroup(GroupDefinition group, Done<GroupDefinition> done) = 0;
  virtual void DeleteGroup(std::string name, DoneStatus done) = 0;
  virtual void GetGroup(std::string name, Done<GroupDefinition> done) = 0;
  virtual void ListGroups(Done<std::vector<GroupDefinition>> done) = 0;
  // Errors of these three: NotFound; FailedPrecondition: several had that name; AlreadyExists: the new name is in use.
  virtual void ListDeleted(Done<std::vector<DeletedRow>> done) { std::move(done)(std::vector<DeletedRow>()); }
  virtual void Undelete(Undeletion /*undeletion*/, DoneStatus done) { std::move(done)(absl::UnimplementedError("this store keeps nothing that was deleted")); }
  virtual void Purge(DeletedRef /*what*/, DoneStatus done) { std::move(done)(absl::UnimplementedError("this store keeps nothing that was deleted")); }
  // All that a shard knows. What the store lacks, or has older, because it was started with older data or none, it takes as it is; not what was deleted.
  virtual void Remind(Definitions /*known*/, DoneStatus done) { std::move(done)(absl::OkStatus()); }

  // The operator gives up what this log has lost, or what only this shard knows while the store waits for it. `log` is a shard's name or "offset".
  // May be repeated. NotFound.
  virtual void AcceptLoss(std::string /*log*/, DoneStatus done) { std::move(done)(absl::UnimplementedError("this store keeps no losses")); }

  // Stores `wanted` under a new version, unless a newer version than `wanted.version` is stored already. Answers what is stored then. So a caller that
  // gets something else than it wanted decides again. The store sets `created` where it is unset. NotFound.
  virtual void PutSubscription(SubscriptionDefinition wanted, Done<SubscriptionDefinition> done) = 0;
  // Removed ones too.
  virtual void ListSubscriptions(SubscriptionPage page, Done<std::vector<SubscriptionDefinition>> done) = 0;
  // The caller has made sure that every process knows this format version. May be repeated.
  virtual void RaiseFormat(uint32_t version, DoneStatus done) = 0;

  // First every definition that exists (and deletions since `since_version`), then each change, until the watch is destroyed;
  // `on_event` runs on any thread, one call at a time. A remote store reconnects by itself and repeats what may be missed.
  class Watch { public: virtual ~Watch() = default; };
  virtual std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version, absl::AnyInvocable<void(DefinitionEvent)> on_event) = 0;
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_PORTS_H_
