#ifndef FULMAR_BROKER_QUEUE_QUEUE_MODEL_H_
#define FULMAR_BROKER_QUEUE_QUEUE_MODEL_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "services/broker/queue/fair_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/base/status.h"

// For tests.
namespace fulmar::broker {

// The message groups of a queue as a list.
class ListedGroups final : public MessageGroups {
 public:
  absl::StatusOr<uint64_t> GroupOf(int64_t offset) override {
    if (offset < min || compacted.contains(offset)) return absl::NotFoundError("removed");
    return of[static_cast<size_t>(offset)];
  }
  void ForEachOf(uint64_t group, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
    ++seeks;
    for (int64_t i = std::max(from, min); i < end; ++i) {
      if (of[static_cast<size_t>(i)] == group && !compacted.contains(i) && !visit(i)) return;
    }
  }
  uint64_t edits() const override { return compacted.size(); }
  std::vector<uint64_t> of;
  std::set<int64_t> compacted;
  int64_t min = 0;
  int64_t seeks = 0;
};

// The keys of a queue as a list.
class ListedKeys final : public MessageKeys {
 public:
  absl::StatusOr<uint64_t> GroupOf(int64_t offset) override { return list.GroupOf(offset); }
  void ForEachOf(uint64_t key, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
    longest_search = std::max(longest_search, end - from);
    list.ForEachOf(key, from, end, visit);
  }
  uint64_t edits() const override { return list.edits(); }
  int64_t first_kept() const override { return list.min; }
  absl::Status Read(int64_t from, int64_t end, size_t most, std::vector<Keyed>& messages) override {
    for (; from < end && messages.size() < std::min(most, most_read); ++from) {
      if (const absl::StatusOr<uint64_t> key = list.GroupOf(from); key.ok()) messages.push_back({from, *key});
    }
    return absl::OkStatus();
  }
  ListedGroups list;
  size_t most_read = SIZE_MAX;
  int64_t longest_search = 0;
};

// The stored copies of one queue, as the offset service and the shard's log keep them.
class StoredCopies {
 public:
  void Write(index::QueueProgress copy) {
    copy.counts.emplace();  // Only this format has room for lines and parts.
    const absl::StatusOr<index::QueueProgress> read = index::DecodeProgress(index::Encode(copy));
    FULMAR_CHECK(read.ok(), read.status().message());
    if (copy.replaces_changes) rows.erase(rows.lower_bound(1), rows.lower_bound(copy.sequence));
    rows[copy.changes_since == 0 ? 0 : copy.sequence] = *read;
  }
  // What a new leader gets.
  std::optional<index::QueueProgress> Merged() const {
    std::vector<index::QueueProgress> all;
    for (const auto& [key, copy] : rows) all.push_back(copy);
    all = index::MergeChanges(std::move(all));
    return all.empty() ? std::nullopt : std::optional(all.front());
  }

  std::map<uint64_t, index::QueueProgress> rows;
};

// What one consumer group must know of one queue, said as simply as possible: one fate per message, everything by looking at all of them.
// The model of GroupQueue, of OrderedQueue, and (in ShardModel) of what clients see. A message without a message group waits for nobody,
// so a concurrent consumer group is one for which no message has any. So is a fair one: its keys only say which message is next.
struct QueueModel {
  enum class Fate : uint8_t { kOpen, kHeld, kOut, kWaiting, kDone };
  struct Message {
    Fate fate = Fate::kOpen;
    bool noted = false;     // acknowledged behind others
    bool for_good = false;  // the note does not end with the invisible time
    bool unheard = false;   // the note is not a listener's
    bool repeats = false;   // no acknowledgement ends this delivery
    bool untried = false;   // its time ended behind others: the last attempt does not count
    bool passed_over = false;  // the same at its time: one before it was given up meanwhile
    int32_t attempt = 0;
    uint32_t serial = 0, hold = 0;
    uint32_t batch = 0;     // the attempt id of the receive that got it, as a number; 0: none
    int64_t until = 0;
    friend bool operator==(const Message&, const Message&) = default;
  };

  const std::vector<uint64_t>* groups = nullptr;  // of each message, 0: none; null: none has one
  std::vector<Message> messages;
  int64_t now = 0;

  // ---- looking
  size_t size() const { return messages.size(); }
  bool SameGroup(size_t a, size_t b) const { return a == b || (groups != nullptr && (*groups)[a] != 0 && (*groups)[a] == (*groups)[b]); }
  // The first message that is not done.
  size_t cursor() const {
    while (cursor_ < size() && messages[cursor_].fate == Fate::kDone) ++cursor_;
    return cursor_;
  }
  int64_t Lag() const {
    return std::count_if(messages.begin() + static_cast<std::ptrdiff_t>(cursor()), messages.end(), [](const Message& m) { return m.fate != Fate::kDone; });
  }
  // Nothing before it in its message group is open.
  bool IsHead(size_t i) const {
    for (size_t j = cursor(); j < i; ++j) {
      if (SameGroup(i, j) && messages[j].fate != Fate::kDone) return false;
    }
    return true;
  }
  bool Due(size_t i) const {
    const Message& m = messages[i];
    return (m.fate == Fate::kOut || m.fate == Fate::kWaiting) && m.until <= now;
  }
  // May a receive that holds `mine` take it?
  bool MayTake(size_t i, absl::Span<const int64_t> mine) const {
    if (messages[i].fate != Fate::kOpen && !Due(i)) return false;
    for (size_t j = cursor(); j < i; ++j) {
      if (!SameGroup(i, j) || messages[j].fate == Fate::kDone || (messages[j].for_good && messages[j].unheard)) continue;
      if (std::find(mine.begin(), mine.end(), static_cast<int64_t>(j)) == mine.end()) return false;
    }
    return true;
  }
  // What the newest handle of message i is worth.
  GroupQueue::Handle Check(size_t i) const {
    const Message& m = messages[i];
    if (m.fate == Fate::kDone || (m.noted && !Due(i))) return GroupQueue::Handle::kDone;
    if (m.fate == Fate::kOpen || m.fate == Fate::kWaiting || (Due(i) && !IsHead(i))) return GroupQueue::Handle::kStale;
    return GroupQueue::Handle::kCurrent;
  }

  // ---- what may happen to a message
  void Hold(size_t i) {
    messages[i].fate = Fate::kHeld;
    messages[i].noted = messages[i].for_good = false;
  }
  // `again`: its answer was lost.
  void Deliver(size_t i, int64_t until, uint32_t serial, bool again = false, uint32_t batch = 0) {
    Message& m = messages[i];
    m = {.fate = Fate::kOut, .attempt = m.attempt + (again && !m.untried ? 0 : 1), .serial = serial, .batch = batch, .until = until};
    if (!again && IsHead(i)) RepeatAfter(i, size());
  }
  void Reschedule(size_t i, int64_t until, uint32_t serial) {
    Message& m = messages[i];
    m = {.fate = Fate::kOut, .repeats = m.repeats, .attempt = m.attempt, .serial = serial, .until = until};
  }
  // Held or out, and not taken after all.
  void Release(size_t i, int64_t until) {
    messages[i].fate = Fate::kWaiting;
    messages[i].batch = 0;
    messages[i].until = until;
  }
  void Return(size_t i) {
    if (!messages[i].untried && messages[i].attempt > 0) --messages[i].attempt;
    messages[i].noted = messages[i].for_good = false;
    Release(i, now);
  }
  void Reopen(size_t i) {
    messages[i] = {};
    cursor_ = std::min(cursor_, i);
  }
  // A listener has had message i, so the later ones of its message group are to come again; of those that are done, the ones from `from` on.
  void RepeatAfter(size_t i, size_t from) {
    for (size_t j = i + 1; j < size(); ++j) {
      Message& m = messages[j];
      if (!SameGroup(i, j) || m.fate == Fate::kOpen || (m.fate == Fate::kDone ? j < from : m.noted && m.unheard)) continue;
      if (m.fate == Fate::kDone) {
        m = {};
        cursor_ = std::min(cursor_, j);
        continue;
      }
      if (m.noted) Return(j);
      m.repeats = true;
    }
  }
  // With a handle that counts. False: it is refused all the same.
  bool Acknowledge(size_t i) {
    if (messages[i].repeats) {
      if (messages[i].fate == Fate::kOut) Return(i);
      return false;
    }
    End(i, /*unheard=*/false);
    return true;
  }
  // It is `at` now. Who stops at a failing message has not tried those behind it.
  void PassTo(int64_t at) {
    for (size_t i = cursor(); i < size(); ++i) {
      Message& m = messages[i];
      if (m.fate != Fate::kOut || m.noted || m.until <= now || m.until > at || (IsHead(i) && !m.passed_over)) continue;
      m.untried = true;
      --m.attempt;
    }
    now = at;
  }
  // Acknowledged, dead or over in another way.
  void End(size_t i, bool unheard = true) {
    Message& m = messages[i];
    if (!IsHead(i)) {
      m.noted = true;
      m.unheard = unheard;
      m.repeats = false;
      m.for_good = m.fate == Fate::kHeld || m.fate == Fate::kOpen;
      if (m.for_good) m.fate = Fate::kHeld;
      return;
    }
    const bool given_up = m.fate == Fate::kHeld;
    const int64_t counts_from = given_up ? m.until : INT64_MAX;  // notes whose time ended before are void
    m.fate = Fate::kDone;
    for (size_t j = i + 1; given_up && j < size(); ++j) {
      if (SameGroup(i, j) && messages[j].fate == Fate::kOut && messages[j].until > now) messages[j].passed_over = true;
    }
    for (size_t j = i + 1; j < size(); ++j) {
      Message& next = messages[j];
      if (!SameGroup(i, j) || next.fate == Fate::kDone) continue;
      if (!next.noted || (!next.for_good && next.until <= now && next.until < counts_from)) return;
      next.fate = Fate::kDone;
    }
  }
  // A new leader takes over, `at` some later time, what was kept now.
  void Restart(int64_t at) {
    for (size_t i = cursor(); i < size(); ++i) {
      Message& m = messages[i];
      if (m.fate != Fate::kDone && m.for_good && !m.unheard) m = {};
      if (m.fate == Fate::kDone || m.fate == Fate::kOpen || m.for_good) continue;
      if (m.noted && m.until <= now) m.noted = false;
      if (m.fate == Fate::kHeld) m.fate = Fate::kOut;
      if (m.repeats) Release(i, m.until);
      m.untried = m.passed_over = m.repeats = false;
      m.until = std::max(m.until, at);
      if (m.attempt == 0) m = {};  // never delivered
    }
    now = at;
  }

  friend bool operator==(const QueueModel& a, const QueueModel& b) { return a.messages == b.messages; }

 private:
  mutable size_t cursor_ = 0;  // everything below is done; a reset begins with another model
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_QUEUE_MODEL_H_
