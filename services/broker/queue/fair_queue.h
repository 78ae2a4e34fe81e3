#ifndef FULMAR_BROKER_QUEUE_FAIR_QUEUE_H_
#define FULMAR_BROKER_QUEUE_FAIR_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/queue/ordered_queue.h"

namespace fulmar::broker {

class KeyTurns;

// Says which messages of one queue have which key, as the index knows it. A key is a hash, and never 0.
class MessageKeys : public MessageGroups {
 public:
  // All messages without a key have this one.
  static constexpr uint64_t kWithoutKey = 1;

  struct Keyed {
    int64_t offset = 0;
    uint64_t key = 0;
  };
  // Appends up to `most` messages of [from, end) without leaving one out, and at least one if there is any.
  // Errors: the index cannot be read.
  virtual absl::Status Read(int64_t from, int64_t end, size_t most, std::vector<Keyed>& messages) = 0;
  // Retention has removed the messages below this offset.
  virtual int64_t first_kept() const = 0;
};

struct KeyLoad {
  uint64_t key = 0;  // This is 0 for the messages without a key.
  int64_t waiting = 0, at_work = 0;
  int64_t offset = 0;  // This is one of its open messages.
};

// What one fair consumer group knows about one queue. It is an OrderedQueue with a line for each key, in which a
// message leaves its line when it is taken. So nothing waits for an earlier message, and every flight stands alone.
//
//   key k:   done  flight  done  done  flight │ waiting · · · waiting │ front
//                                             └ its line
//
// Below its line, every message of a key is done unless it has a flight. So memory grows with the keys that wait and
// with the flights, and not with the backlog or with what is finished. KeyTurns says which key is next.
//
// It promises no order, so ordered() is null, and the rules treat it like the queue of a concurrent group.
// Borrows: the keys. Otherwise it is as GroupQueue.
class FairQueue final : public OrderedQueue {
 public:
  FairQueue(int64_t cursor, MessageKeys& keys, size_t max_upcoming = 32);
  ~FairQueue() override;
  FairQueue(const FairQueue&) = delete;
  FairQueue& operator=(const FairQueue&) = delete;
  FairQueue(FairQueue&&) = delete;
  FairQueue& operator=(FairQueue&&) = delete;

  // From now on, the queue's keys take turns there. Call it once, at the latest before anything is taken.
  void Join(std::shared_ptr<KeyTurns> turns, int32_t number);

  // ---- taking
  // Moves the front towards `end`, so that the keys there get turns. It stops when the budget is spent, and before a
  // new line while `most_keys` wait for a turn. Errors: the index cannot be read.
  absl::Status LookAhead(int64_t end, int64_t most_keys, int32_t& budget);
  // Returns whether the key has a message here that is new or due again.
  bool Has(uint64_t key) const { return lines_.contains(key) || FirstDueOf(key).has_value(); }
  // Returns that message, where those that are due come first. Without a result, it has spent some budget on finding
  // the message after it, and must be asked again. So taking a message never needs a long search.
  std::optional<int64_t> NextOf(uint64_t key, int32_t& budget);
  // Returns a message that is due again, and whose key is not at its limit.
  std::optional<int64_t> NextDue() const;

  // Returns the keys with the longest lines. Of thousands of lines, it looks only at those that are furthest behind.
  std::vector<KeyLoad> LargestKeys(size_t max) const;

  // ---- GroupQueue
  OrderedQueue* ordered() override { return nullptr; }
  FairQueue* fair() override { return this; }
  std::optional<int64_t> NextReady() const override { return NextDue(); }
  uint32_t Hold(int64_t offset) override;
  bool MarkDone(int64_t offset, index::Outcome how = index::Outcome::kAcknowledged) override;
  void MarkAllDone(index::OffsetRange range) override;
  bool IsNext(int64_t /*offset*/) const override { return true; }
  // A delivery that the last leader had no time to note counts, unless it lies far beyond all that this one knows.
  Handle Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) override;
  void Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial) override;
  void ResetTo(int64_t cursor) override;
  Reopened Reopen(int64_t offset, int64_t now_ms) override;
  void TakeOver(const GroupQueue& other) override;
  void Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const override;
  common::SlicedWork RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) override;
  void Audit(int64_t end) const override;
  bool Done(int64_t offset) const override;
  bool has_ready() const override;

 private:
  using Keyed = MessageKeys::Keyed;

  void OnReady(int64_t offset, bool ready) override;
  void OnFlightChanged(int64_t offset) override;
  void SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady,
                   index::QueueProgress& out) const override;

  // Returns the next messages of [from, end), and none only if there are none. The next call voids the result.
  absl::StatusOr<std::span<const Keyed>> MessagesFrom(int64_t from, int64_t end) const;
  // The front moves over this message, and over the gap before it. Returns whether it begins a line.
  bool PassMessage(const Keyed& message);
  // Moves the front to `end`, whatever keys it meets. False: that is too far, or the index cannot be read.
  bool LookUpTo(int64_t end);
  // Does one short search. Returns whether the line now knows its second message, or that it has none.
  bool FindSecond(uint64_t key, Line& line, int32_t& budget);
  std::optional<int64_t> FirstDueOf(uint64_t key) const;
  // Returns the flight of an open message below the front, or null. If the message stands in a line, it leaves that,
  // and those before it become due.
  Flight* FlightOf(int64_t offset);
  // The new flight is held, and belongs to nobody yet.
  Flight& NewFlight(const Keyed& message);
  // A new flight may be taken at once.
  void MakeDue(int64_t offset, Flight& flight);
  void SetAtWork(Flight& flight, bool is_at_work);
  void EndAllWork();
  void Offer(uint64_t key);

  // These are in fair_queue_keeping.cc.
  void SaveFlight(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady,
                  index::QueueProgress& out) const;
  void SaveLine(int64_t head, index::QueueProgress& out) const;
  void RestoreFlight(uint64_t key, const index::InFlight& saved, const RestoreTimes& times);
  common::SlicedWork RestoreLine(index::SavedLine saved);
  void AddLine(const Keyed& head, int64_t messages);

  MessageKeys& keys_;
  std::shared_ptr<KeyTurns> turns_;  // A queue that is replaced can outlive its subscription's turns.
  int32_t number_ = 0;
  absl::btree_set<std::pair<uint64_t, int64_t>> due_;  // the key and the offset of each flight that is ready
  mutable std::vector<Keyed> window_;                  // the messages that were read last, from `window_begin_` on
  mutable int64_t window_begin_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_FAIR_QUEUE_H_
