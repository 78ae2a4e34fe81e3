#ifndef FULMAR_INDEX_QUEUE_INDEX_H_
#define FULMAR_INDEX_QUEUE_INDEX_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/ids.h"
#include "services/index/rows/keys.h"
#include "services/index/store/kv_store.h"

namespace fulmar::index {

// The index finds the messages of a queue by each of these two hashes (group_index.h).
enum class Grouping : uint8_t { kMessageGroup, kKey };
inline constexpr Grouping kGroupings[] = {Grouping::kMessageGroup, Grouping::kKey};

// The rows of keys have the same form as those of message groups. They stand under the queue's number plus this.
inline constexpr int32_t kQueuesOfKeys = 1 << 30;
inline QueueId RowsOf(QueueId queue, Grouping by) { return {queue.topic_id, by == Grouping::kKey ? queue.queue + kQueuesOfKeys : queue.queue}; }

// Where one message of a queue lies in the log.
struct QueueEntry {
  int64_t offset = 0;  // in its queue; part of the key
  LogPosition position;
  uint32_t length = 0;    // of the record's body
  uint32_t tag_hash = 0;
  int64_t store_time_ms = 0;
  int64_t held = 0;       // id of the held message that was released to this place (broker/held_messages.h); 0: `position` is the message
  uint64_t group = 0;     // hash of its message group; 0: it has none
  LogPosition copy;       // of a carried message, whose bytes lie there now; `position` stays its name. 0: it was never carried
  uint64_t key = 0;       // This is the hash of its property if the topic had a fair key at the send, and 0 otherwise.
  uint64_t hash(Grouping by) const { return by == Grouping::kKey ? key : group; }
  // Fair groups take turns by this hash. It is 0 for a message that has neither.
  uint64_t fair_key() const { return key != 0 ? key : group; }
  // The entry lasts as long as the segment with this position.
  LogPosition record() const { return copy.value != 0 ? copy : position; }
  friend bool operator==(const QueueEntry&, const QueueEntry&) = default;
};

std::string EncodeQueueEntry(const QueueEntry& entry);
// `key` and `value` as found. DataLoss on damage.
absl::StatusOr<QueueEntry> DecodeQueueEntry(std::string_view key, std::string_view value);

// The queues of one shard as they lie in its index: one entry per message, positions and store times growing with the offset.
// Borrows: the store. Threads: reads from any; the static functions only fill a batch.
// Cost:    Read takes 5 µs + 0.3 µs per row (queue_rows.h) with RocksKv: the newest entries are better kept by the caller.
class QueueIndex {
 public:
  explicit QueueIndex(const KvStore& kv) : kv_(kv) {}

  // Gives a new entry a row of its own. A shard writes through QueueWriter, which makes runs.
  static void Append(KvBatch& batch, QueueId queue, const QueueEntry& entry);
  static void PutCounters(KvBatch& batch, QueueId queue, const QueueCounters& counters, LogPosition newest_record);
  // Forgets the entries of [from, to). Of entries with a message group the caller forgets the other rows, too.
  // `from` is the first of the queue. A run that reaches `to` stays whole, until a call covers its last offset.
  static void Trim(KvBatch& batch, QueueId queue, int64_t from, int64_t to);
  // Forgets entries and counters: the topic is gone.
  static void Remove(KvBatch& batch, QueueId queue);
  // Remove() leaves the rows of keys. This forgets them for all queues of the topic at once.
  static void RemoveKeys(KvBatch& batch, uint32_t topic_id);

  // These three are about the single rows of message groups and keys (group_index.h). The first returns RowsOf() the queues that have any.
  std::vector<QueueId> QueuesWithGroups() const;
  static void PutGroup(KvBatch& batch, QueueId queue, const QueueEntry& entry);
  static void ForgetGroup(KvBatch& batch, QueueId queue, const QueueEntry& entry);

  // At most `max` entries with offsets in [from, to), ascending. Empty: there are none.
  absl::StatusOr<std::vector<QueueEntry>> Read(QueueId queue, int64_t from, int64_t to, size_t max) const;
  // First offset of `counters`' range [min, next) whose message was stored at or after `time`; counters.next when none was.
  absl::StatusOr<int64_t> FindByTime(QueueId queue, const QueueCounters& counters, absl::Time time) const;
  // First offset whose record lies at or behind `position`; counters.next when none does. What retention may trim ends there.
  absl::StatusOr<int64_t> FindByPosition(QueueId queue, const QueueCounters& counters, LogPosition position) const;

  struct StoredCounters {
    QueueCounters counters;
    LogPosition newest_record;
  };
  absl::StatusOr<std::optional<StoredCounters>> ReadCounters(QueueId queue) const;
  // Of every queue, in the order of their ids; start-up and retention.
  absl::StatusOr<std::vector<std::pair<QueueId, StoredCounters>>> ReadAllCounters() const;

 private:
  template <class IsBelow>
  absl::StatusOr<int64_t> FirstNotBelow(QueueId queue, const QueueCounters& counters, IsBelow is_below) const;
  const KvStore& kv_;
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_QUEUE_INDEX_H_
