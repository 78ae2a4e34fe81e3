#ifndef FULMAR_BROKER_QUEUE_CHANNEL_QUEUE_H_
#define FULMAR_BROKER_QUEUE_CHANNEL_QUEUE_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/broker/queue/unread_ages.h"
#include "services/broker/state/channels/channel_records.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {

// What is stored of the channels of one queue, and of one group's positions in them.
class ChannelStore : public MessageGroups {
 public:
  // The offsets that can be delivered.
  virtual index::OffsetRange Kept() const = 0;
  // Visits the messages of all channels in [from, end). False: the index cannot be read.
  virtual bool ForEachEntry(int64_t from, int64_t end,
                            absl::FunctionRef<void(int64_t offset, uint64_t hash)> visit) = 0;
  virtual std::optional<std::string> NameOf(uint64_t hash, int64_t offset) const = 0;

  struct Loaded {
    ChannelPosition position;
    bool is_of_earlier_leader = false;
  };
  // Nothing: the group has not read the channel since its start or its last reset.
  virtual std::optional<Loaded> Load(std::string_view name) const = 0;
  // This flight of a loaded position is in use again.
  virtual void OnRestored(const index::InFlight& flight) = 0;
  virtual GroupQueue::RestoreTimes Times() const = 0;
  virtual ChannelRow RowOf(std::string_view name, ChannelPosition position) = 0;
};

// An OrderedQueue that has lines only for the channels that somebody wants. Flights, handles, retries and order are
// therefore those of message groups. Its front follows the end of the queue, and passes other messages as *unread*.
//
//   closed ──Want()──► open: its messages below the front are counted in slices ──► follows the front
//     ▲                                                                                   │
//     └──────────── nobody wants it, nothing of it is out, and its row is taken ◄─────────┘
//
// A closed channel takes no memory. Each channel's position is a row of its own, and one without a row stands at the
// *floor*: the group's start, or its last reset. Save() writes only the floor, which is also true as ordinary progress.
//
// Channels are named by the hashes of their names, and only one name of each hash can be open.
// Borrows: the store. Otherwise as GroupQueue.
class ChannelQueue final : public OrderedQueue {
 public:
  ChannelQueue(int64_t floor, ChannelStore& store) : OrderedQueue(floor, store), store_(store), floor_(floor) {
    follows_flights_ = true;
  }
  ChannelQueue* channels() override { return this; }

  // ---- choosing
  // Work() opens it, and offers its head. NameOf() must be empty or `name`.
  void Want(uint64_t hash, std::string_view name);
  // It also ends a pause during which nobody works on the channel, and returns whether it has.
  bool Unwant(uint64_t hash);
  // A wanted channel offers nothing until it has moved. That waits until nothing of it is out, so that no listener ends
  // on an older message. For the same reason it waits for AllowMove(), which says that the returned row is durable.
  ChannelRow PlanMove(uint64_t hash, int64_t offset);
  void AllowMove(uint64_t hash);

  // ---- working
  bool has_work() const { return !due_.empty() || front() < store_.Kept().end; }
  // Moves the front, and looks at the channels that have changed. It names those whose head can be taken.
  // Returns whether it has changed a flight or a position.
  bool Work(const common::SliceBudget& budget, absl::FunctionRef<void(uint64_t hash)> offer);
  // The channel's head, if it can be taken now.
  std::optional<int64_t> OfferOf(uint64_t hash) const;
  // The rows of the channels that have changed. The store must find them from now on.
  void TakeRows(absl::FunctionRef<void(ChannelRow)> take);

  // ---- looking
  // Empty if no channel with this hash is in memory.
  std::string_view NameOf(uint64_t hash) const;
  // Whether a channel that is wanted has nothing left to finish.
  bool IsIdle(uint64_t hash) const { return FindChannel(hash)->counted_to == kNone && !lines_.contains(hash); }
  // The next higher hash that is wanted.
  std::optional<uint64_t> WantedAfter(uint64_t hash) const;
  // These two also know closed channels, whose messages Done() takes for done.
  int64_t PositionOf(uint64_t hash, std::string_view name) const;
  bool IsFinished(int64_t offset) const;
  int64_t floor() const;
  // The lowest offset that a wanted channel may still get.
  int64_t FirstWanted() const;
  // Since when the lowest open message has been waiting for a subscriber, at most. It may have been unread for days.
  absl::Time FirstOpenSince() const;
  size_t size() const { return channels_.size(); }
  // The stored messages that count as unread, on both sides of an offset.
  struct Unread {
    int64_t below = 0, from_there = 0;
    int64_t first = 0;     // None lies below this offset.
    bool is_exact = true;  // Otherwise there were too many to look at, and `below` may be too high.
  };
  Unread UnreadAround(int64_t offset) const;

  // ---- OrderedQueue
  // Opens the message's channel, so that a late handle is judged like one of a message group.
  Handle Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) override;
  bool MarkDone(int64_t offset, index::Outcome how = index::Outcome::kAcknowledged) override;
  bool RepeatAfter(int64_t offset, int64_t from, int64_t now_ms) override;
  // Unread messages that the retention has removed count as removed too, but not as lost: nobody waited for them.
  int64_t MoveUp(int64_t to, index::Outcome how = index::Outcome::kRemoved) override;
  // The store must forget all positions at the same time.
  void ResetTo(int64_t cursor) override;
  void Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const override;
  common::SlicedWork RestoreInSlices(const index::QueueProgress& progress, RestoreTimes times) override;
  void Audit(int64_t end) const override;

 private:
  struct Channel {
    std::string name;
    int64_t counted_to = 0;  // Its line has all open messages below. kNone: it follows the front.
    int64_t move_to = kNone;
    int64_t since_ms = 0;                  // When it was opened or moved.
    int64_t moved_from = 0, moved_to = 0;  // The messages between these count as skipped, or as offered again.
    uint32_t unkept_moves = 0;
    bool is_wanted = false, is_open = false;
    bool is_due = false, has_changed = false;  // It is in `due_`, or in `changed_channels_`.
  };

  Channel* FindChannel(uint64_t hash) const;
  Channel& EnsureChannel(uint64_t hash, std::string_view name);
  void LookAt(uint64_t hash, Channel& channel);
  void NoteChange(uint64_t hash);
  void OnNewHead(uint64_t line) override { LookAt(line, *FindChannel(line)); }
  void OnFlightChanged(int64_t offset) override { NoteChange(Find(offset)->group); }
  void OnReady(int64_t offset, bool ready) override;
  int64_t SavedSize() const override { return 0; }  // Its rows are its changes.

  void MoveFront();
  void PassUnread(int64_t end);
  void Open(uint64_t hash, Channel& channel);
  // Adds some more of the messages below the front to its line.
  void Count(uint64_t hash, Channel& channel);
  void Move(uint64_t hash, Channel& channel);
  // Its messages count as unread again.
  void DropLine(uint64_t hash, Channel& channel);
  bool IsBusy(uint64_t hash) const;
  // Nothing if the range has too many messages or channels for one step. It lowers `first` to the first one.
  std::optional<int64_t> CountUnread(int64_t from, int64_t end, int64_t& first) const;
  int64_t PositionOf(uint64_t hash, const Channel& open) const;
  ChannelRow RowOf(uint64_t hash, const Channel& open);

  ChannelStore& store_;
  int64_t floor_;
  UnreadAges unread_ages_;
  absl::btree_map<uint64_t, std::unique_ptr<Channel>> channels_;
  absl::flat_hash_map<uint64_t, Channel*> by_hash_;  // The same, for the look-ups of each message.
  std::deque<uint64_t> due_;
  std::vector<uint64_t> changed_channels_;
  int64_t following_ = 0;  // So many channels follow the front.
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_CHANNEL_QUEUE_H_
