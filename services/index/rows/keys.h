#ifndef FULMAR_INDEX_KEYS_H_
#define FULMAR_INDEX_KEYS_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "services/common/base/format_version.h"
#include "services/common/base/ids.h"
#include "services/index/store/kv_store.h"
#include "services/log/api/replicated_log.h"

// Every key of an index. The first byte says what it is; numbers in keys are big-endian, so that byte order is number order;
// numbers in values are little-endian. A name in a key ends with a zero byte, which no name holds.
//   bytes of the key                                          value
//   'a'                                                       applied point: index u64 | term u64 | position u64
//   'f'                                                       format of the index u32 | from version 2 on: the log's format version u32
//   'v'                                                       stored: the record of that format version (index/format_record.h)
//   'W' shard                                                 stored: Sighting; in a shard's index, that of the offset service, without a name
//   'D'                                                       stored: Drains
//   's' group 0 topic_id u32                                  stored: SubscriptionDefinition
//   'q' topic_id u32 | queue u32 | offset u64                 queue entry: position u64 | length u32 | tag hash u32 | store time i64 ms
//                                                             | id i64, only of a message that was held: its body lies where 'w' 'i' says
//                                                             | group u64, only with a message group; then the id (or 0) is there, too
//                                                             | position of its copy u64, only of a carried message; then id and group (or 0) are there
//                                                             | hash of its fair key u64, only if it has one; then the three before it (or 0) are there
//                                                             Or, from format 2 on, a run of entries that ends with this offset; see index/rows/queue_rows.h
//   'r' topic_id u32 | queue u32                              stored: nothing; the queue has carried messages, the newest copy lies there
//   'o', 'b' ...                                              the messages of each message group and fair key; see index/rows/group_index.h
//   'e' topic_id u32 | queue u32                              stored: nothing; in format 3, the queue's newest message with a message group lies there
//   'c' topic_id u32 | queue u32                              stored: next offset i64 | minimum offset i64
//   't' name                                                  stored: TopicDefinition
//   'g' name                                                  stored: GroupDefinition
//   'h' key id u32                                            stored: key of receipt handles
//   'p' group 0 topic_id u32 | queue u32 | instance | changes stored: QueueProgress (a broker shard's copy while the offset service is away)
//   'u' topic_id u32                                          stored: nothing; the topic's older 's' and 'p' rows are void; see broker/deleted_topic_rows.h
//   'm' ...                                                   message ids and keys, to look messages up; see index/rows/key_index.h
//   held messages (timers, half messages), a broker shard only; see broker/held_messages.h:
//   'w' 'i' id u64                                            state of one held message
//   'w' 's' id / 4096 u64                                     states of timers that were sent or released in format version 5; see broker/state/timer_buckets.h
//   'w' 't' | 'h' | 'p'  due i64 ms | id u64                  nothing; timers, half messages, parked half messages, in the order of their time
//   'w' 't' | 'h' | 'p'  255 | topic_id u32 | due | id        nothing; the same in the lane of their topic, if they were sent in format version 5.
//                                                             The timers of one 's' row share a row for each time: id % 4096 varint for each
//   'w' 'b' position u64                                      id i64: whose body lies there | queue + 1 u32 | producer group u64, unless both are 0
//   'w' 'd' position u64                                      id i64: who ended (was released or dropped) by the record there. If that is a packed release,
//                                                             up to 63 ids of the releases before it in its entry come first
//   'w' 'n' | topic_id u32, or nothing                        counts and bytes of what waits in the lanes of that topic, or in the shared ones
//   'd' ...                                                   messages inside dedup windows, a broker shard only; see broker/dedup_index.h
//   'z' ...                                                   channels and their readers, a broker shard only; see broker/state/channels/channel_rows.h
//   offset service only:
//   'k' shard                                                 stored: term i64 (the claim)
//   'n'                                                       stored: next topic id u32 | last definition version u64
//   'x' version u64                                           stored: a deletion (offset/state/records.h)
//   'P' shard 0 group 0 topic_id u32 | queue u32 | instance | changes   stored: QueueProgress. instance: the client of a broadcast group, else
//                                                             nothing. changes: 0 | its sequence u64, of a copy that says only what changed
//   'M'                                                       stored: old name 0 new name, of a group whose older 'P' rows are being moved
//   'L' group 0 key                                           stored: an entry of the ledger (offset/ledger_records.h)
//   'E' expires i64 ms | group 0 key                          stored: nothing; the ledger's entries in the order of their end
//   'l'                                                       how many entries the ledger has u64; not there: none
//
// A *stored* value begins with the position (u64) of the newest log record that says it: before the segment that holds that
// position is removed, the value is appended again at the head of the log.
namespace fulmar::index {

// A shard writes the newest format. An older index is also a valid one of that format, so it only needs a new stamp.
// The offset service's index always has the first format.
inline constexpr uint32_t kFirstIndexFormat = 1, kNewestIndexFormat = 3;

// One queue of one topic; topic ids are never reused, so a queue's number space belongs to one life of its topic.
struct QueueId {
  uint32_t topic_id = 0;
  int32_t queue = 0;
  friend auto operator<=>(const QueueId&, const QueueId&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const QueueId& id) { return H::combine(std::move(h), id.topic_id, id.queue); }
};

inline constexpr std::string_view kAppliedKey = "a";
inline constexpr std::string_view kFormatKey = "f";
inline constexpr std::string_view kFormatVersionKey = "v";
inline constexpr char kSubscriptionKind = 's';
inline constexpr std::string_view kDefinitionCountersKey = "n";
inline constexpr char kQueueEntryKind = 'q', kMessageGroupKind = 'o', kNewestInGroupKind = 'e';
inline constexpr size_t kQueueEntryPrefixBytes = 9;  // up to the offset
inline constexpr size_t kQueueEntryKeyBytes = 17;
inline constexpr size_t kQueueEntryBytes = 24;  // 32 with the id of a held message, 40 with a message group, 48 with a copy, 56 with a fair key

std::string QueueEntryKey(QueueId queue, int64_t offset);
std::string MessageGroupKey(QueueId queue, uint64_t group, int64_t offset);
std::string QueueCountersKey(QueueId queue);
std::string QueueCarriedKey(QueueId queue);
std::string NewestInGroupKey(QueueId queue);
std::string TopicKey(std::string_view name);
std::string GroupKey(std::string_view name);
std::string SubscriptionKey(std::string_view group, uint32_t topic_id);
std::string HandleKeyKey(uint32_t key_id);
// `changes`: the sequence of a copy of changes, 0 for a whole one.
std::string ProgressKey(std::string_view group, QueueId queue, std::string_view instance = "", uint64_t changes = 0);
std::string ClaimKey(std::string_view shard);
std::string DeletionKey(uint64_t version);
std::string ShardProgressKey(std::string_view shard, std::string_view group, QueueId queue, std::string_view instance = "", uint64_t changes = 0);
std::string ShardProgressPrefix(std::string_view shard);
std::string ShardGroupProgressPrefix(std::string_view shard, std::string_view group);
std::string ShardTopicProgressPrefix(std::string_view shard, std::string_view group, uint32_t topic_id);

// First key behind every key that begins with `prefix` ("" when there is none): Scan(prefix, PrefixEnd(prefix)).
std::string PrefixEnd(std::string_view prefix);

// Of a key that begins with its kind and a queue, and is long enough for that.
QueueId QueueOfKey(std::string_view key);
std::optional<QueueId> ParseQueueCountersKey(std::string_view key);
// The name behind the kind byte of topic, group and claim keys.
inline std::string_view NameOfKey(std::string_view key) { return key.substr(1); }

std::string EncodeApplied(const log::AppliedPoint& point);
absl::StatusOr<log::AppliedPoint> DecodeApplied(std::string_view bytes);
// The applied point that Get (GetDurable) knows; zero when there is none or it is damaged: everything is applied again.
log::AppliedPoint ReadApplied(const KvStore& kv);
log::AppliedPoint ReadDurableApplied(const KvStore& kv);
// Every batch that applies an entry ends with this.
void PutApplied(KvBatch& batch, const log::AppliedPoint& point);

// The stamp of an index, which also has the format version of the entries that were applied.
std::string EncodeIndexFormat(uint32_t format, uint32_t format_version = kFirstFormatVersion);
uint32_t FormatVersionInStamp(std::string_view stamp);
// Both return 0 for anything but a format that this version knows.
uint32_t DecodeIndexFormat(std::string_view bytes);
uint32_t ReadIndexFormat(const KvStore& kv);
// Writes nothing if the index has this format already.
void StampIndexFormat(KvStore& kv, uint32_t format);
// OK for an empty store (which is stamped with format 1) and one of a known format. FailedPrecondition: of another format; the caller
// removes it and lets the log fill a new one. Unimplemented: the log has a newer format version than this program knows.
absl::Status CheckIndexFormat(KvStore& kv);

std::string EncodeStored(LogPosition position, std::string_view body);
struct Stored {
  LogPosition position;
  std::string_view body;  // of the bytes given
};
absl::StatusOr<Stored> DecodeStored(std::string_view bytes);

// Next offset to be given and first one that still exists.
struct QueueCounters {
  int64_t next = 0, min = 0;
  friend bool operator==(const QueueCounters&, const QueueCounters&) = default;
};
std::string EncodeCounters(const QueueCounters& counters);
absl::StatusOr<QueueCounters> DecodeCounters(std::string_view bytes);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_KEYS_H_
