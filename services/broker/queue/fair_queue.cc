#include "services/broker/queue/fair_queue.h"

#include <algorithm>
#include <functional>
#include <iterator>

#include "absl/container/flat_hash_map.h"
#include "services/broker/queue/key_turns.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

constexpr size_t kKeysReadAtOnce = 256, kKeysKeptAtTheEnd = 32;
// One unit of a budget is about what it costs to take a message. For that, the front passes so many.
constexpr int32_t kPassedForOneUnit = 8;
// The index has a row for each 4,096 offsets of a key. For messages without a key, a search reads every entry.
constexpr int64_t kSearchOfKey = 1 << 16, kSearchWithoutKey = 1 << 11;
constexpr int32_t kUnitsOfSearch = 8;
// With so few lines, each may keep eight times as many upcoming offsets: 2 KiB.
constexpr size_t kBusyLines = 16, kUpcomingOfBusyLine = 8;
// An earlier leader can have delivered about so many messages since it last wrote its progress.
constexpr int64_t kMostForgotten = 1 << 16;
// Each message that is open again has a flight, so these take 25 MiB of the budget for waiting work.
constexpr size_t kMostReopened = 100'000;

}  // namespace

FairQueue::FairQueue(int64_t cursor, MessageKeys& keys, size_t max_upcoming)
    : OrderedQueue(cursor, keys, max_upcoming), keys_(keys) {
  follows_flights_ = true;
}

FairQueue::~FairQueue() {
  if (turns_ == nullptr) return;
  EndAllWork();
  turns_->Leave(number_, *this);
}

void FairQueue::Join(std::shared_ptr<KeyTurns> turns, int32_t number) {
  turns_ = std::move(turns);
  number_ = number;
  turns_->Join(number, *this);
  if (out() > 0) ForEachOut([this](const Flight& flight) { turns_->AddAtWork(flight.key, 1); });
  for (const auto& [key, offset] : due_) Offer(key);
  heads_.ForEach([this](int64_t head) { Offer(line_of_head_.at(head)); });
  common::CountVisits((lines_.size() + due_.size() + static_cast<size_t>(out())) / 8);
}

// ---- looking ahead

absl::StatusOr<std::span<const FairQueue::Keyed>> FairQueue::MessagesFrom(int64_t from, int64_t end) const {
  if (window_.empty() || from < window_begin_ || from > window_.back().offset) {
    window_.clear();
    window_begin_ = from;
    if (absl::Status read = keys_.Read(from, end, kKeysReadAtOnce, window_); !read.ok()) {
      window_.clear();
      return read;
    }
  }
  const auto first = std::ranges::lower_bound(window_, from, {}, &Keyed::offset);
  return std::span<const Keyed>(first, std::ranges::lower_bound(first, window_.end(), end, {}, &Keyed::offset));
}

bool FairQueue::PassMessage(const Keyed& message) {
  if (message.offset > front()) SkipGap(front(), message.offset);
  const bool is_head = Pass(message.key);
  if (is_head) Offer(message.key);
  return is_head;
}

absl::Status FairQueue::LookAhead(int64_t end, int64_t most_keys, int32_t& budget) {
  while (front() < end && budget > 0) {
    FULMAR_ASSIGN_OR_RETURN(const std::span<const Keyed> messages, MessagesFrom(front(), end));
    if (messages.empty()) SkipGap(front(), end);
    int32_t work = 0;
    bool is_full = false;
    for (const Keyed& message : messages) {
      is_full = turns_->size() >= most_keys && !lines_.contains(message.key);
      if (is_full) break;
      work += PassMessage(message) ? kPassedForOneUnit / 2 : 1;
    }
    budget -= work / kPassedForOneUnit;
    if (is_full) return absl::OkStatus();
  }
  if (front() >= end && window_.capacity() > kKeysKeptAtTheEnd) window_ = std::vector<Keyed>();
  return absl::OkStatus();
}

bool FairQueue::LookUpTo(int64_t end) {
  if (end > front() + kMostForgotten) return false;
  while (front() < end) {
    const absl::StatusOr<std::span<const Keyed>> messages = MessagesFrom(front(), end);
    // What retention has removed is no gap, and MoveUp() is to count it.
    if (!messages.ok() || front() < keys_.first_kept()) return false;
    if (messages->empty()) SkipGap(front(), end);
    for (const Keyed& message : *messages) PassMessage(message);
  }
  return true;
}

// ---- taking

std::optional<int64_t> FairQueue::FirstDueOf(uint64_t key) const {
  if (due_.empty()) return std::nullopt;
  const auto due = due_.lower_bound({key, 0});
  return due != due_.end() && due->first == key ? std::optional(due->second) : std::nullopt;
}

std::optional<int64_t> FairQueue::NextOf(uint64_t key, int32_t& budget) {
  if (const std::optional<int64_t> due = FirstDueOf(key)) return due;
  Line& line = lines_.find(key)->second;
  return line.behind == 1 || FindSecond(key, line, budget) ? std::optional(line.waiting) : std::nullopt;
}

bool FairQueue::FindSecond(uint64_t key, Line& line, int32_t& budget) {
  if (line.upcoming_edits != keys_.edits()) line.upcoming.clear();
  if (!line.upcoming.empty()) return true;
  const bool has_rows = key != MessageKeys::kWithoutKey;
  const int64_t from = std::max(line.waiting + 1, line.searched_to);
  const int64_t end = std::min(front(), from + (has_rows ? kSearchOfKey : kSearchWithoutKey));
  const size_t most = max_upcoming_ * (lines_.size() <= kBusyLines ? kUpcomingOfBusyLine : 1);
  keys_.ForEachOf(key, from, end, [&](int64_t offset) {
    AddUpcoming(line, offset);
    return line.upcoming.size() < most && std::ssize(line.upcoming) + 1 < line.behind;
  });
  budget -= has_rows ? kUnitsOfSearch : static_cast<int32_t>(kSearchWithoutKey / kPassedForOneUnit);
  if (!line.upcoming.empty()) return true;
  line.searched_to = end;
  if (end < front()) return false;
  // Compaction has removed the others since the front passed them.
  tally().counts.ended[index::Outcome::kCompacted] += line.behind - 1;
  waiting_ -= std::exchange(line.behind, 1) - 1;
  NoteUnsaved(line.head);
  return true;
}

std::optional<int64_t> FairQueue::NextDue() const {
  for (auto due = due_.begin(); due != due_.end(); due = due_.upper_bound({due->first, kNone})) {
    if (turns_ == nullptr || !turns_->IsAtLimit(due->first)) return due->second;
  }
  return std::nullopt;
}

Flight& FairQueue::NewFlight(const Keyed& message) {
  Flight& flight = flights_[message.offset];
  flight.key = message.key;
  ++lineless_;
  NoteUnsaved(message.offset);
  return flight;
}

void FairQueue::MakeDue(int64_t offset, Flight& flight) {
  flight.state = Flight::State::kWaiting;
  SetReady(offset, flight);
}

Flight* FairQueue::FlightOf(int64_t offset) {
  if (Flight* const known = flights_.Find(offset)) return known;
  const std::optional<uint64_t> key = FindLine(offset);
  if (!key) return nullptr;
  Line& line = lines_.find(*key)->second;
  while (line.waiting <= offset) {
    const int64_t first = line.waiting;
    Flight& flight = NewFlight({first, *key});
    StopWaiting(*key, line, first);
    if (first != offset) MakeDue(first, flight);
  }
  Settle(*key);
  return flights_.Find(offset);
}

uint32_t FairQueue::Hold(int64_t offset) {
  Flight* const flight = FlightOf(offset);
  if (flight == nullptr) return ++last_hold_;  // It is done, so nothing is held.
  SetAtWork(*flight, true);
  return GroupQueue::Hold(offset);  // NOLINT(bugprone-parent-virtual-call): it stands in no line any more.
}

// ---- ending

bool FairQueue::MarkDone(int64_t offset, index::Outcome how) {
  Flight* const flight = FlightOf(offset);
  if (flight == nullptr) return false;
  SetAtWork(*flight, false);
  return OrderedQueue::MarkDone(offset, how);
}

void FairQueue::MarkAllDone(index::OffsetRange range) {
  for (int64_t offset = std::max(range.begin, cursor()); offset < range.end && LookUpTo(offset + 1); ++offset) {
    if (!Done(offset)) MarkDone(offset);
  }
}

GroupQueue::Handle FairQueue::Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) {
  if (!own_term && Find(offset) == nullptr) {
    if (!LookUpTo(offset + 1)) return Handle::kStale;
    // Its end would give a flight to each message before it in its line.
    if (const std::optional<uint64_t> key = FindLine(offset)) {
      const Line& line = lines_.at(*key);
      if (std::min(line.behind, offset - line.waiting) > kMostForgotten) return Handle::kStale;
    }
  }
  return GroupQueue::Check(offset, attempt, serial, own_term);  // NOLINT(bugprone-parent-virtual-call): as in Hold()
}

void FairQueue::Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial) {
  if (FlightOf(offset) != nullptr) OrderedQueue::Reschedule(offset, attempt, now_ms, until_ms, serial);
}

GroupQueue::Reopened FairQueue::Reopen(int64_t offset, int64_t /*now_ms*/) {
  if (!Done(offset)) return Reopened::kWasOpen;
  const absl::StatusOr<uint64_t> key = keys_.GroupOf(offset);
  if (!key.ok() || due_.size() >= kMostReopened) return Reopened::kNeedsReset;
  ++tally().counts.also_offered;
  ++resets_;
  MakeDue(offset, NewFlight({offset, *key}));
  return Reopened::kYes;
}

void FairQueue::ResetTo(int64_t cursor) {
  EndAllWork();
  due_.clear();
  window_.clear();
  OrderedQueue::ResetTo(cursor);
}

// ---- what the turns must know

void FairQueue::Offer(uint64_t key) {
  if (turns_ != nullptr) turns_->Offer(key, number_);
}

void FairQueue::SetAtWork(Flight& flight, bool is_at_work) {
  if (std::exchange(flight.at_work, is_at_work) == is_at_work || turns_ == nullptr) return;
  turns_->AddAtWork(flight.key, is_at_work ? 1 : -1);
}

void FairQueue::EndAllWork() {
  if (busy() > 0) flights_.ForEach([this](int64_t, Flight& flight) { SetAtWork(flight, false); });
}

void FairQueue::OnFlightChanged(int64_t offset) {
  NoteUnsaved(offset);
  Flight& flight = *flights_.Find(offset);
  SetAtWork(flight, KeyTurns::IsAtWork(flight));
}

void FairQueue::OnReady(int64_t offset, bool ready) {
  Flight& flight = *flights_.Find(offset);
  if (!ready) {
    due_.erase({flight.key, offset});
    return;
  }
  SetAtWork(flight, false);
  due_.emplace(flight.key, offset);
  Offer(flight.key);
}

// ---- looking

bool FairQueue::has_ready() const { return turns_ != nullptr && turns_->size() > 0; }

// Callers often ask about one offset after the other, so this reads the keys ahead.
bool FairQueue::Done(int64_t offset) const {
  if (offset >= front() || Find(offset) != nullptr || heads_.Has(offset)) return false;
  if (offset < heads_.First().value_or(kNone)) return true;
  const absl::StatusOr<std::span<const Keyed>> messages = MessagesFrom(offset, front());
  if (!messages.ok()) return false;
  if (messages->empty() || messages->front().offset != offset) return true;
  const auto* const line = lines_.find(messages->front().key);
  return line == nullptr || offset < line->second.waiting;
}

std::vector<KeyLoad> FairQueue::LargestKeys(size_t max) const {
  constexpr size_t kMostLooked = 1024;
  std::vector<KeyLoad> loads;
  for (auto head = heads_.First(); head && loads.size() < kMostLooked; head = heads_.FirstFrom(*head + 1)) {
    const uint64_t key = line_of_head_.at(*head);
    loads.push_back({.key = key, .waiting = lines_.at(key).behind, .offset = *head});
  }
  absl::flat_hash_map<uint64_t, size_t> places;
  for (size_t i = 0; i < loads.size(); ++i) places[loads[i].key] = i;
  size_t looked = 0;
  for (auto at = flights_.FirstFrom(0); at && ++looked <= 8 * kMostLooked; at = flights_.FirstFrom(*at + 1)) {
    const Flight& flight = *Find(*at);
    const auto [place, is_new] = places.try_emplace(flight.key, loads.size());
    if (is_new) loads.push_back({.key = flight.key, .offset = *at});
    ++(flight.at_work ? loads[place->second].at_work : loads[place->second].waiting);
  }
  common::CountVisits((loads.size() + looked) / 8);
  const auto messages_of = [](const KeyLoad& load) { return std::pair(load.waiting, load.at_work); };
  std::ranges::stable_sort(loads, std::greater(), messages_of);
  loads.resize(std::min(loads.size(), max));
  for (KeyLoad& load : loads) load.key = load.key == MessageKeys::kWithoutKey ? 0 : load.key;
  return loads;
}

void FairQueue::Audit(int64_t end) const {
  OrderedQueue::Audit(end);
  FULMAR_CHECK(lineless_ == flights() && due_.size() == ready_.size(), "a flight of a fair group would get no turn");
  flights_.ForEach([this](int64_t offset, const Flight& flight) {
    FULMAR_CHECK(flight.key != 0 && flight.at_work == KeyTurns::IsAtWork(flight),
                 "a flight does not count for its key");
    FULMAR_CHECK(flight.ready == due_.contains({flight.key, offset}), "a retry is not due in the turn of its key");
    const auto* const line = lines_.find(flight.key);
    FULMAR_CHECK(line == nullptr || offset < line->second.waiting, "a message is in flight and waits in a line");
  });
}

}  // namespace fulmar::broker
