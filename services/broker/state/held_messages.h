#ifndef FULMAR_BROKER_STATE_HELD_MESSAGES_H_
#define FULMAR_BROKER_STATE_HELD_MESSAGES_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/recent_held.h"
#include "services/common/base/ids.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// One held message as the log has it.
//
//   waiting ──► released (in a queue; its body is still needed while that entry is visible)
//      └──────► dropped (recalled, rolled back, its topic deleted; the bytes stay until their segment goes)
//
// An ended one is remembered until retention removes the record that ended it; everything known of it then comes from that record and,
// when it was released, from its body: so an index that is built from the segments that remain says the same.
enum class HeldStage : uint8_t { kWaiting = 1, kReleased = 2, kDropped = 3 };

// Each line (HeldLine) has a *lane* for each topic, which is named by the topic's id. So the next message of one topic is found at once, however
// many others wait. Messages that were sent before format version 5 are in the shared lane, whatever their topic.
inline constexpr uint32_t kSharedLane = 0;

struct HeldState {
  HeldStage stage = HeldStage::kWaiting;
  HeldKind kind = HeldKind::kTimed;
  bool parked = false;
  bool by_topic = false;    // while it waits: HeldMessageRecord::by_topic
  bool lacks_choice = false;  // with `by_topic`: its HeldChoice is empty, which saves reading the row of its body
  bool in_bucket = false;     // It shares its rows with other timers (timer_buckets.h).
  uint32_t checks = 0;
  int64_t due_ms = 0;
  LogPosition body;         // of the newest copy; 0: gone
  uint32_t body_bytes = 0;  // of the record's body, its header included
  uint32_t topic_id = 0;
  uint32_t tag_hash = 0;
  uint64_t sender = 0;      // ClientHash() of who sent a half message that waits; 0: not known
  uint64_t user = 0;        // MessageView::sending_user of a half message that waits
  uint64_t key_hash = 0;    // MessageView::key_hash of one that waits
  LogPosition end;          // the record that ended it
  DropReason reason = DropReason::kRecalled;  // of a dropped one
  uint32_t lane() const { return by_topic ? topic_id : kSharedLane; }
  friend bool operator==(const HeldState&, const HeldState&) = default;
};

struct BucketedTimer {
  int64_t id = 0;
  HeldState state;
  HeldChoice choice;  // while it waits
};
using TimerBucket = std::vector<BucketedTimer>;  // by id

// A place in the order in which held messages come due.
struct HeldDue {
  int64_t due_ms = 0;
  int64_t id = 0;
  friend auto operator<=>(const HeldDue&, const HeldDue&) = default;
};

// The three orders: timers, half messages by their next check, half messages that are not checked any more.
enum class HeldLine : char { kTimers = 't', kHalves = 'h', kParked = 'p' };

struct HeldCounts {
  int64_t timers = 0, halves = 0, parked = 0;  // waiting; of the half messages each is in one of the last two
  int64_t bytes = 0;                           // of the bodies of all
  auto& Of(this auto& self, HeldLine line) { return line == HeldLine::kTimers ? self.timers : line == HeldLine::kHalves ? self.halves : self.parked; }
  friend bool operator==(const HeldCounts&, const HeldCounts&) = default;
};

// What the log says of held messages: everything in the index, and a bounded copy of the newest rows in memory. Part of ShardState: changed only by
// applying records, so that equal logs give equal bytes.
// Borrows: the store. Threads: the shard. Every record of a batch is of another message: their writers take turns (HeldEnds).
class HeldMessages {
 public:
  explicit HeldMessages(index::KvStore& kv) : kv_(kv) {}
  absl::Status Load();

  // Each fills the batch that applies the record at `position`; Finish() closes the batch, and may find damage().
  // Releases take effect only there, so that they share their look-ups and rows.
  void ApplyMessage(LogPosition position, uint32_t body_bytes, const HeldMessageRecord& record, const MessageView& message, index::KvBatch& batch);
  void ApplyReleased(LogPosition position, const HeldReleased& released) { releases_.emplace_back(position, released); }
  void ApplyDropped(LogPosition position, const HeldDropped& dropped, index::KvBatch& batch);
  void ApplyUpdated(const HeldUpdated& updated, index::KvBatch& batch);
  void Finish(index::KvBatch& batch);
  // Forgets what ended below `begin`, and then the bodies that lie there, with at most `max` look-ups. The caller writes `batch` before the next call, which
  // goes on where this one stopped. True: all is done.
  bool Trim(LogPosition begin, size_t max, index::KvBatch& batch);

  std::optional<HeldState> Find(int64_t id) const;
  HeldChoice ChoiceOf(int64_t id, const HeldState& waiting) const;
  // Makes Find() cheap for those of these messages that were sent close together, by reading their rows in one pass.
  void Prefetch(std::span<const int64_t> ids) const;
  // The same, also for ChoiceOf().
  void PrefetchWithChoices(std::span<const int64_t> ids) const;
  // Returns at most `max` of a lane after `after`, in order. These two need no Load().
  std::vector<HeldDue> ReadLane(HeldLine line, uint32_t lane, HeldDue after, size_t max) const;
  // The same for all lanes together, at the cost of a seek for each. With `topic_id`, only for that topic's and the shared lane.
  std::vector<HeldDue> Read(HeldLine line, HeldDue after, size_t max, uint32_t topic_id = 0) const;
  // Ids of at most `max` messages whose bodies lie in [from, to), with the place of the body, in the order of the log.
  struct BodyAt {
    LogPosition position;
    int64_t id = 0;
  };
  std::vector<BodyAt> Bodies(LogPosition from, LogPosition to, size_t max) const;
  // The same for one slice (slice_bounds.h), which may find none. Moves `from` past what it has covered.
  std::vector<BodyAt> NextBodies(LogPosition& from, LogPosition to, size_t max) const;
  const HeldCounts& counts() const { return counts_; }
  // Of the lanes in which something waits.
  using Lanes = absl::btree_map<uint32_t, HeldCounts>;
  const Lanes& lanes() const { return lanes_; }
  HeldCounts CountsOf(uint32_t lane) const { return lanes_.contains(lane) ? lanes_.at(lane) : HeldCounts(); }
  // The index does not say how many timers of the shared lane each topic has. They are counted when somebody wants to know, `max` in one call, and
  // kept up to date from then on. True: all are counted.
  bool CountMoreTimers(size_t max) const;
  bool counts_timers() const { return counted_to_ != HeldDue(); }
  int64_t TimersOf(uint32_t topic_id) const { return CountsOf(topic_id).timers + (timers_of_.contains(topic_id) ? timers_of_.at(topic_id) : 0); }
  // Not OK: the index says what cannot be, and an answer since may have been too short. The owner applies and removes nothing any more.
  const absl::Status& damage() const { return damage_; }

  static HeldLine LineOf(const HeldState& state);

 private:
  // Find() without keeping the answer, for those who fill a batch: the store still has the rows that the batch deletes.
  std::optional<HeldState> Peek(int64_t id) const;
  std::optional<HeldState> StateInRow(int64_t id, std::string_view row) const;
  // The next three see the batch that is being filled. What they return is good until one of them is called again.
  const TimerBucket* KnownBucket(int64_t number) const;
  const TimerBucket& BucketAt(int64_t number) const;
  const BucketedTimer* FindInBucket(int64_t id) const;
  const TimerBucket& KeepBucket(int64_t number, std::string_view row) const;
  struct ChangedBucket {
    TimerBucket timers;
    std::vector<std::pair<uint32_t, int64_t>> dues;  // lane and time of each row in a lane that has changed
  };
  ChangedBucket& ChangeBucketOf(int64_t id);
  void WriteBuckets(index::KvBatch& batch);
  absl::StatusOr<Lanes> ReadLanes() const;
  // Adds at most `max` of a lane to `due`, from after `after` up to `last`.
  void ScanLane(HeldLine line, uint32_t lane, HeldDue after, HeldDue last, size_t max, std::vector<HeldDue>& due) const;
  void FinishReleases(index::KvBatch& batch);
  void Disprove(int64_t id, std::string_view how);
  void Put(int64_t id, const HeldState& state, index::KvBatch& batch, std::optional<HeldChoice> choice = std::nullopt);
  void Erase(int64_t id, const HeldState& state, index::KvBatch& batch);
  // Takes a waiting message out of its line and of the counters.
  void Unlist(int64_t id, const HeldState& state, index::KvBatch& batch);
  void List(int64_t id, const HeldState& state, index::KvBatch& batch);
  void Count(int64_t id, const HeldState& state, int64_t change);
  // Returns how many look-ups it made.
  size_t TrimEnds(LogPosition begin, size_t max, index::KvBatch& batch);
  void TrimBodies(LogPosition begin, size_t max, index::KvBatch& batch);

  index::KvStore& kv_;
  struct Recent {
    HeldState state;
    std::optional<HeldChoice> choice;
  };
  mutable RecentHeld<Recent> recent_;  // of those that are in no bucket
  mutable RecentHeld<TimerBucket> recent_buckets_;
  HeldCounts counts_;  // of all lanes
  Lanes lanes_;
  // Of the batch that is being filled:
  absl::btree_set<uint32_t> changed_lanes_;
  absl::btree_map<int64_t, ChangedBucket> changed_buckets_;
  std::vector<std::pair<LogPosition, HeldReleased>> releases_;
  // Trim() has deleted all rows below these, and does not step over them again.
  LogPosition ends_from_;
  std::optional<LogPosition> bodies_from_;  // unknown until the first Trim()
  mutable HeldDue counted_to_;
  mutable absl::btree_map<uint32_t, int64_t> timers_of_;  // by topic, in the shared lane up to `counted_to_`
  mutable absl::Status damage_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_HELD_MESSAGES_H_
