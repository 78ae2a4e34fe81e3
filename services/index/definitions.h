#ifndef FULMAR_INDEX_DEFINITIONS_H_
#define FULMAR_INDEX_DEFINITIONS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/log/format/record.h"

namespace fulmar::index {

// Numbers are stored. kMixed takes normal, fifo, delay and transaction messages.
enum class TopicType : uint8_t { kNormal = 1, kFifo = 2, kDelay = 3, kTransaction = 4, kLite = 5, kPriority = 6, kMixed = 100 };

// What may pass in a second, on each shard; 0: no bound of its own (the shard's options give the defaults).
struct RateQuota {
  uint64_t messages = 0, bytes = 0;
  friend bool operator==(const RateQuota&, const RateQuota&) = default;
};

// A shard that holds a topic's older messages and takes no new ones: it leaves the topic when it has none of them any more, or is
// drained and all that it has was consumed.
struct ClosedShard {
  std::string shard;
  std::vector<int64_t> ends;  // of each queue, the first offset behind what it took; none: it still takes messages, see HomeOf()
  friend bool operator==(const ClosedShard&, const ClosedShard&) = default;
};

// What a topic keeps on each shard, beside the broker's own limits. 0: no limit of its own.
struct Retention {
  absl::Duration time;                // older messages are removed
  uint64_t messages = 0, bytes = 0;   // the oldest ones beyond these are removed
  absl::Duration unconsumed;          // messages that a group has not consumed are kept until they are so old, whatever the other limits say
  bool latest_of_key = false;         // of messages with the same key, only the latest is kept
  friend bool operator==(const Retention&, const Retention&) = default;
};

// What happens to a send when a topic is full. Numbers are stored.
enum class Overflow : uint8_t {
  kReject = 1,
  kSlowDown = 2,    // the answer waits for room, up to the producer's deadline
  kDropOldest = 3,
  kDropNewest = 4,  // the new message is dropped, and the producer told that it was taken
  kDropIdle = 5,    // the oldest of the queue that was consumed least recently
  kArchive = 6,     // as kDropOldest, but only what was archived
};

// How many messages that some group has not consumed may lie on each shard. 0: any number.
struct Capacity {
  uint64_t messages = 0, bytes = 0;
  Overflow overflow = Overflow::kReject;
  friend bool operator==(const Capacity&, const Capacity&) = default;
};

// The queues and shards that a topic had before it got new ones. Its sends still go there, so that readers find a new queue while it is empty.
struct EarlierPlaces {
  int32_t queues = 0;
  std::vector<std::string> shards;
  friend bool operator==(const EarlierPlaces&, const EarlierPlaces&) = default;
};

// What a topic or group has while it is deleted and can still come back (deleted.h).
struct Deleted {
  std::string name;           // that it had
  uint64_t version = 0;       // with which it lost that name
  absl::Time time, until;     // it is purged after `until`, which is infinite if an operator must decide
  bool is_confirmed = false;  // by all shards that have it, so its name is free
  uint64_t group_id = 0;      // of a retry topic that went with its group
  friend bool operator==(const Deleted&, const Deleted&) = default;
};

// A topic as its authority, the offset service, defines it. Shards keep copies in their logs.
// Names are whole: "namespace%name" when a client uses a namespace, else "name".
struct TopicDefinition {
  std::string name;
  uint32_t topic_id = 0;     // never reused, so a topic made again after its deletion shares nothing with the old one
  uint64_t version = 0;      // grows with every change of any definition
  TopicType type = TopicType::kNormal;
  int32_t queues = 4;        // per shard, ids 0 .. queues-1
  log::Durability durability = log::Durability::kSync;
  std::vector<std::string> shards;  // that take its messages, in order
  absl::Time created;
  // Since format 2.
  absl::Duration message_ttl;   // a message older than this is not delivered any more; 0: it does not expire
  absl::Duration dedup_window;  // in which a repeat of a message is stored once; 0: every send is stored
  RateQuota quota;              // of sends
  // Since format 3, which is written only where there are some.
  std::vector<ClosedShard> closed;  // in the order in which they were closed; none of them is in `shards`
  // Since format 4, which is written only where one of them says something.
  Retention retention;
  Capacity capacity;
  std::optional<Deleted> deleted = {};  // format 5
  // Since format 6, which is written only for a topic that has one of these.
  bool has_broadcasters = false;              // They begin each new queue at its end.
  bool has_ordered_listeners = false;         // They lock its queues, so their producers may choose one for each key.
  absl::Time keys_moved = absl::UnixEpoch();  // The last change across which the order of a key's messages is not kept.
  std::optional<EarlierPlaces> earlier = {};  // Only a topic with broadcasters has them, and only for a while.
  bool numbers_channels = false;              // Its clients' offsets count within each channel. Older lite topics count within the queue.
  // Since format 7, which is written only for a topic that has one.
  std::string fair_key = {};  // The user property by which fair groups take turns. If it is empty, they do so by message group.
  friend bool operator==(const TopicDefinition&, const TopicDefinition&) = default;
};
// Whether its messages may have a message group. These have a home: they stay on one shard, and in one of its queues.
bool HasMessageGroups(TopicType type);
// Whether `shard` has messages of the topic, or is to have some.
bool IsHeldBy(const TopicDefinition& topic, std::string_view shard);
// All of these: those that take new ones first.
std::vector<std::string> HoldersOf(const TopicDefinition& topic);
// As in `closed`; null when the shard is not there.
const ClosedShard* FindClosed(const TopicDefinition& topic, std::string_view shard);
// Where routes and shards put new messages.
inline int32_t QueuesForSends(const TopicDefinition& topic) { return topic.earlier ? topic.earlier->queues : topic.queues; }
inline const std::vector<std::string>& ShardsForSends(const TopicDefinition& topic) { return topic.earlier ? topic.earlier->shards : topic.shards; }
// The same for one of its holders.
bool GetsSends(const TopicDefinition& topic, std::string_view shard);
// Whether producers that choose a queue for each key can then overtake that key's waiting messages. It is safe to leave a topic on one shard: a key that
// was there keeps its queue, and the shard delivers in order only when a group has finished the others.
bool SpreadsKeysAnew(const TopicDefinition& now, const TopicDefinition& wanted);
// Whether it comes back to a shard that still has its oldest messages.
bool MovesBack(const TopicDefinition& now, const TopicDefinition& wanted);
// The shard that takes the messages of a message group. While a topic moves that is the old one until it has closed, so that the order is never in two
// places. `shard_hash` chooses where older definitions name several. Empty: any.
std::string HomeOf(const TopicDefinition& topic, uint64_t shard_hash);

// kByTopic: nobody said; message groups of FIFO and mixed topics come in order. kConcurrent: in no topic. kFifo: wherever there are some.
// kFair: the group takes turns between the keys of a topic (TopicDefinition::fair_key), and keeps no order.
enum class DeliveryOrder : uint8_t { kConcurrent = 1, kFifo = 2, kByTopic = 3, kFair = 4 };
enum class StartFrom : uint8_t { kEarliest = 1, kLatest = 2 };
// kClustering: the members share the messages; kBroadcast: every client id gets all of them, with progress of its own.
enum class ConsumeMode : uint8_t { kClustering = 1, kBroadcast = 2 };
// Which channels of lite topics a member gets: those that it has subscribed to, those that it was the last to subscribe to, or all.
enum class ChannelMode : uint8_t { kShared = 1, kExclusive = 2, kAll = 3 };

// Delay before the next delivery after `attempt` failed: attempt 1 takes delays[0], the last one repeats.
struct RetryPolicy {
  int32_t max_attempts = 17;
  std::vector<absl::Duration> delays;  // empty: the default list (1s 5s 10s 30s 1m .. 10m 20m 30m 1h 2h)
  friend bool operator==(const RetryPolicy&, const RetryPolicy&) = default;
};
const std::vector<absl::Duration>& DefaultRetryDelays();

struct GroupDefinition {
  std::string name;
  uint64_t version = 0;
  DeliveryOrder order = DeliveryOrder::kByTopic;
  StartFrom from = StartFrom::kEarliest;
  RetryPolicy retry;
  absl::Time created;
  // Since format 2.
  bool suspended = false;       // nothing is delivered; what is in flight can be acknowledged
  ConsumeMode mode = ConsumeMode::kClustering;
  RateQuota quota;              // of deliveries
  // Somebody asked for kEarliest, which is also the default. Then it overrules the starting point of classic clients.
  bool earliest_was_chosen = false;
  // Since format 3, which is written only for a group that does not have its first name.
  uint64_t id = 0;  // read it with IdOf()
  std::optional<Deleted> deleted = {};
  ChannelMode channels = ChannelMode::kShared;  // format 4, which is written only for another value
  // Since format 5, which is written only for a fair group, or one that has one of these. Both count on each shard.
  uint32_t max_per_key = 0;     // So many messages of one key may be held at once in a fair group. 0 sets no limit.
  uint32_t max_per_member = 0;  // A member that fetches ahead may hold so many messages. With 0, the shard follows its pace.
  friend bool operator==(const GroupDefinition&, const GroupDefinition&) = default;
};
// Versions follow the clock of the offset service.
inline absl::Time TimeOfVersion(uint64_t version) { return absl::FromUnixMicros(static_cast<int64_t>(version)); }

// Whether the group gets the message groups of the topic in order.
bool InOrder(const GroupDefinition& group, const TopicDefinition& topic);
// Whether the group takes turns between the keys of the topic. Channels and priorities have their own rules.
bool IsFair(const GroupDefinition& group, const TopicDefinition& topic);
// Whether its members get only the channels of the topic that they have subscribed to.
inline bool SelectsChannels(const GroupDefinition& group, const TopicDefinition& topic) { return topic.type == TopicType::kLite && group.channels != ChannelMode::kAll; }

// Bytes as stored in logs and indexes (versioned, little-endian; drawn in docs/formats.md). Decode: DataLoss on damage.
std::string Encode(const TopicDefinition& topic);
std::string Encode(const GroupDefinition& group);
absl::StatusOr<TopicDefinition> DecodeTopic(std::string_view bytes);
absl::StatusOr<GroupDefinition> DecodeGroup(std::string_view bytes);

// Rules of names (1..127 / 1..120 characters of [%|a-zA-Z0-9_-], no system names; %DLQ%<group> and %RETRY%<group> up to 255);
// the error is the v2 one.
absl::Status CheckTopicName(std::string_view name);
absl::Status CheckGroupName(std::string_view name);
inline constexpr size_t kMaxChannelName = 64;
inline constexpr size_t kMaxChannelsOfClient = 10'000;  // in one group and topic
absl::Status CheckChannelName(std::string_view name);   // characters of [a-zA-Z0-9_-]; the error is IllegalLiteTopic
inline constexpr std::string_view kDeadLetterPrefix = "%DLQ%";
// Where classic clients find the messages of their group that failed: made by the shard, and read by this group only.
inline constexpr std::string_view kRetryPrefix = "%RETRY%";
std::string DeadLetterTopicOf(std::string_view group);

// Bounds of what a definition may say, checked by the definition store before anything is written.
inline constexpr int32_t kMaxQueues = 4096;          // per topic and shard
inline constexpr int32_t kPriorityLevels = 10;       // queues of a priority topic, unless its maker wants another number: 0 .. 9
inline constexpr int32_t kMaxAttempts = 10000;
inline constexpr size_t kMaxRetryDelays = 64;
inline constexpr absl::Duration kMaxRetryDelay = absl::Hours(24);
inline constexpr absl::Duration kMinMessageTtl = absl::Milliseconds(1), kMaxMessageTtl = absl::Hours(24 * 3660);
inline constexpr absl::Duration kMinDedupWindow = absl::Seconds(1), kMaxDedupWindow = absl::Hours(24 * 7);
inline constexpr uint64_t kMaxQuota = uint64_t{1} << 53;
inline constexpr absl::Duration kMinRetention = absl::Seconds(1), kMaxRetention = absl::Hours(24 * 3660);
inline constexpr size_t kMaxShardName = 127;
inline constexpr size_t kMaxFairKeyName = 127;
inline constexpr std::string_view kByMessageGroup = "message-group";  // Users write this word for an empty fair_key.
inline constexpr uint32_t kMaxHeldLimit = 1'000'000;  // This bounds max_per_key and max_per_member.
absl::Status CheckTopic(const TopicDefinition& topic);
absl::Status CheckGroup(const GroupDefinition& group);
// These refuse settings that a cluster in `format_version` cannot store yet, and say how to get there.
absl::Status CheckStorable(const TopicDefinition& topic, uint32_t format_version);
absl::Status CheckStorable(const GroupDefinition& group, uint32_t format_version);
absl::Status CheckShardName(std::string_view name);  // 1..127 characters of [a-zA-Z0-9_.-]

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_DEFINITIONS_H_
