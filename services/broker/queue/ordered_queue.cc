#include "services/broker/queue/ordered_queue.h"

#include <algorithm>
#include <utility>

namespace fulmar::broker {
namespace {

// A handle of an earlier leader may name a message that this one has not looked at. How far ahead that can be: what can be delivered
// between two writes of progress.
constexpr int64_t kMaxAhead = 200'000;
// Messages above the cursor of a concurrent group that are looked up, each in the index, when it becomes an ordered one: some 0.1 s.
constexpr int64_t kMostTakenOver = 10'000;
// With more lines, only those that move keep many upcoming offsets. So lines that are blocked from the start add at most 1,024 * 256 bytes, and 16 each.
constexpr size_t kFewLines = 1024, kFewUpcoming = 2;
// A search in the index reads a row for each 4,096 offsets that it passes.
constexpr int64_t kShortSearch = 1 << 16;

}  // namespace

// A message without a group is a group of its own: it waits for nobody. (splitmix64: spreads the offsets.)
uint64_t OrderedQueue::LineOf(uint64_t group, int64_t offset) {
  if (group != 0) return group;
  uint64_t x = static_cast<uint64_t>(offset) + 0x9e3779b97f4a7c15;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

// The line that the message belongs to, if it is not done.
std::optional<uint64_t> OrderedQueue::FindLine(int64_t offset) const {
  if (const Flight* flight = Find(offset); flight != nullptr) return flight->group;
  if (offset >= front()) return std::nullopt;
  if (const auto head = line_of_head_.find(offset); head != line_of_head_.end()) return head->second;
  const absl::StatusOr<uint64_t> group = groups_.GroupOf(offset);
  if (!group.ok()) return std::nullopt;
  const auto line = lines_.find(LineOf(*group, offset));
  if (line == lines_.end() || offset < line->second.head) return std::nullopt;
  return line->first;
}

// ---- taking

bool OrderedQueue::Pass(uint64_t group) {
  const int64_t offset = front();
  cursor_.MoveUp(offset + 1);
  next_new_ = front();
  return AddToLine(LineOf(group, offset), offset);
}

bool OrderedQueue::AddToLine(uint64_t id, int64_t offset) {
  const auto [it, free] = lines_.try_emplace(id);
  Line& line = it->second;
  const bool knows_all = std::ssize(line.upcoming) + 1 == line.behind;
  const bool has_room = line.upcoming.size() < max_upcoming_ && (lines_.size() <= kFewLines || line.upcoming.size() < kFewUpcoming);
  if (knows_all && has_room) AddUpcoming(line, offset);
  ++line.behind;
  ++waiting_;
  if (line.waiting == kNone) line.waiting = offset;
  free ? Settle(id) : NoteUnsaved(line.head);
  return free;
}

bool OrderedQueue::PassUpTo(int64_t end) {
  if (end > front() + kMaxAhead) return false;
  while (front() < end) {
    const absl::StatusOr<uint64_t> group = groups_.GroupOf(front());
    if (!group.ok() && !absl::IsNotFound(group.status())) return false;
    if (group.ok()) Pass(*group);
    else SkipGap(front(), front() + 1);
  }
  return true;
}

std::optional<int64_t> OrderedQueue::NextBehind(int64_t taken) {
  const Flight* flight = Find(taken);
  if (flight == nullptr || flight->group == 0) return std::nullopt;
  followed_ = flight->group;
  const Line& line = lines_.find(flight->group)->second;
  for (auto it = std::upper_bound(line.flights.begin(), line.flights.end(), taken); it != line.flights.end() && *it < line.waiting; ++it) {
    const Flight& next = *flights_.Find(*it);
    // It is over already. If a listener has ended it, it comes again after this delivery.
    if (next.state == Flight::State::kHeld && next.acked && next.outcome != index::Outcome::kAcknowledged) continue;
    if (!next.ready) return std::nullopt;
    return *it;
  }
  return line.waiting > taken && line.waiting != kNone ? std::optional<int64_t>(line.waiting) : std::nullopt;
}

bool OrderedQueue::Follows(int64_t earlier, int64_t offset) const {
  if (IsLineless(offset)) return false;
  const Line& line = lines_.find(Find(offset)->group)->second;
  if (line.waiting < offset) return false;
  const auto begin = std::upper_bound(line.flights.begin(), line.flights.end(), earlier);
  const auto end = std::lower_bound(begin, line.flights.end(), offset);
  return std::all_of(begin, end, [this](int64_t between) {
    const Flight* flight = Find(between);
    return flight->acked && !flight->ready;  // a note whose time is over is void
  });
}

bool OrderedQueue::MustWaitInQueue(int64_t head) const {
  const bool is_lineless = IsLineless(head);
  if (!is_lineless && !lone_heads_.Has(head)) return false;
  if (lone_heads_.First().value_or(kNone) < head) return true;
  if (lineless_ == (is_lineless ? 1 : 0)) return false;
  for (auto flight = flights_.FirstFrom(0); flight && *flight < head; flight = flights_.FirstFrom(*flight + 1)) {
    if (IsLineless(*flight)) return true;
  }
  return false;
}

uint32_t OrderedQueue::Hold(int64_t offset) {
  if (IsOffered(offset)) {
    cursor_.MoveUp(offset + 1);
    next_new_ = front();
    ++lineless_;
    NoteUnsaved(offset);
    return GroupQueue::Hold(offset);
  }
  if (IsLineless(offset)) return GroupQueue::Hold(offset);
  std::optional<uint64_t> id = std::exchange(followed_, std::nullopt);
  if (const auto line = id ? lines_.find(*id) : lines_.end(); line == lines_.end() || line->second.waiting != offset) id = FindLine(offset);
  if (!id) return ++last_hold_;  // done: nothing is held
  if (const Flight* const known = Find(offset)) {
    if (!CountsAsOut(*known)) NoteOvertaken(offset, *known);  // A client that asks for a lost answer has no listener for it.
  } else {
    AddFlight(*id, lines_.find(*id)->second, offset);
  }
  const uint32_t hold = GroupQueue::Hold(offset);
  flights_.Find(offset)->acked = false;
  Settle(*id);
  return hold;
}

// ---- ending

bool OrderedQueue::MarkDone(int64_t offset, index::Outcome how) {
  index::Outcomes& ended = tally().counts.ended;
  if (IsLineless(offset)) {
    ++ended[how];
    ClearTime(offset, *flights_.Find(offset));
    flights_.Erase(offset);
    --lineless_;
    NoteUnsaved(offset);
    return true;
  }
  const std::optional<uint64_t> id = FindLine(offset);
  if (!id) return false;
  Line& line = lines_.find(*id)->second;
  const Flight* const its = Find(offset);
  if (its != nullptr && how == index::Outcome::kAcknowledged) late_.NoteAcknowledgement(offset, its->serial);  // so that its repeat is not late
  if (its != nullptr && how != index::Outcome::kAcknowledged) NoteOvertaken(offset, *its);
  if (offset != line.head) {
    const bool known = its != nullptr;
    // Delivered by an earlier leader that had no time to say so: done for good.
    Flight& flight = known ? *flights_.Find(offset) : AddFlight(*id, line, offset);
    if (flight.state == Flight::State::kHeld) flight.hold = 0;  // nobody delivers it any more
    if (!flight.acked) flight.outcome = how;
    flight.repeats = false;
    NoteUnsaved(line.head);
    return !std::exchange(flight.acked, true);
  }
  ++ended[how];
  int64_t counts_from = kNone;  // notes whose time ended before this one are void
  if (its != nullptr) {
    if (its->state == Flight::State::kHeld) {
      counts_from = its->until_ms;
      for (const int64_t behind : line.flights) {
        Flight& flight = *flights_.Find(behind);
        if (CountsAsOut(flight)) flight.passed_over = true;
      }
    }
    RemoveFlight(line, offset);
  } else {
    StopWaiting(*id, line, offset);
  }
  while (!line.flights.empty() && line.flights.front() < line.waiting) {
    const int64_t next = line.flights.front();
    const Flight& flight = *flights_.Find(next);
    if (!flight.acked || (flight.ready && flight.until_ms < counts_from)) break;
    ++ended[flight.outcome];
    RemoveFlight(line, next);
  }
  Settle(*id);
  return true;
}

void OrderedQueue::MarkHeadsDone(index::OffsetRange range) {
  for (int64_t offset = range.begin; offset < range.end && PassUpTo(offset + 1); ++offset) {
    if (IsNext(offset)) MarkDone(offset);
  }
}

void OrderedQueue::SkipGap(int64_t begin, int64_t end) {
  if (begin == front()) {
    index::Outcomes& ended = tally().counts.ended;
    ended[index::Outcome::kCompacted] += cursor_.MoveUp(end);
    next_new_ = front();
    return;
  }
  followed_.reset();  // without an entry, a message must not become a flight behind others: Restore() could not find its line
  Hold(begin);  // so that it is done for good, also behind others
  MarkDone(begin, index::Outcome::kCompacted);
}

bool OrderedQueue::IsNext(int64_t offset) const { return IsLineless(offset) || IsOffered(offset) || heads_.Has(offset); }

int64_t OrderedQueue::cursor() const {
  const int64_t of_lines = heads_.First().value_or(front());
  return lineless_ == 0 ? of_lines : std::min(of_lines, *flights_.FirstFrom(0));
}

bool OrderedQueue::Done(int64_t offset) const { return offset < front() && !FindLine(offset).has_value(); }

GroupQueue::Handle OrderedQueue::Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) {
  if (offset >= front() && (own_term || !PassUpTo(offset + 1))) return Handle::kStale;
  if (const Flight* flight = Find(offset); flight != nullptr) {
    if (flight->acked && !flight->ready) return Handle::kDone;
    // Its time is over and it cannot come before its predecessors: it will be handed out again with them or behind them.
    if (flight->ready && !IsNext(offset)) return Handle::kStale;
  }
  if (!KnowsDeliveryOf(offset) && offset > lowest_delivered_) {
    // To tell whether that one was of the same message group would take memory for every group.
    return Done(offset) ? Handle::kDone : Handle::kStale;
  }
  return GroupQueue::Check(offset, attempt, serial, own_term);
}

void OrderedQueue::Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial) {
  if (IsLineless(offset)) return GroupQueue::Reschedule(offset, attempt, now_ms, until_ms, serial);
  const std::optional<uint64_t> id = FindLine(offset);
  if (!id) return;
  Line& line = lines_.find(*id)->second;
  if (Find(offset) == nullptr) AddFlight(*id, line, offset);
  flights_.Find(offset)->acked = false;
  GroupQueue::Reschedule(offset, attempt, now_ms, until_ms, serial);
  Settle(*id);
}

// ---- repeating

void OrderedQueue::OnAttempt(int64_t offset, uint64_t line, int64_t now_ms) {
  lowest_delivered_ = std::min(lowest_delivered_, offset);
  const Line& its = lines_.find(line)->second;
  if (its.head == offset) RepeatFlightsAfter(offset, its, now_ms);  // an answer has no other message without the head
}

bool OrderedQueue::RepeatFlightsAfter(int64_t offset, const Line& line, int64_t now_ms) {
  bool any = false;
  for (auto later = line.flights.rbegin(); later != line.flights.rend() && *later > offset; ++later) {
    Flight& flight = *flights_.Find(*later);
    if (flight.acked && flight.outcome != index::Outcome::kAcknowledged) continue;  // no listener is to get it
    if (flight.acked) TakeBack(*later, flight, now_ms);
    any = flight.repeats = true;
  }
  if (any) NoteUnsaved(line.head);
  return any;
}

bool OrderedQueue::RepeatAfter(int64_t offset, int64_t from, int64_t now_ms) {
  lowest_delivered_ = std::min(lowest_delivered_, offset);  // so that no forgotten delivery of a later one counts
  if (offset + 1 >= front()) return false;
  const uint64_t id = groups_.GroupOf(offset).value_or(0);
  if (id == 0) return false;
  const auto found = lines_.find(id);
  const bool has_flights = found != lines_.end() && RepeatFlightsAfter(offset, found->second, now_ms);
  const int64_t begin = std::max(from, offset + 1), end = found == lines_.end() ? front() : found->second.head;
  if (begin >= end) return has_flights;
  int64_t first = kNone, done = 0;
  groups_.ForEachOf(id, begin, end, [&](int64_t later) {
    first = std::min(first, later);
    ++done;
    return true;
  });
  if (done == 0) return has_flights;
  tally().counts.also_offered += done;
  ++resets_;
  Line& line = lines_[id];
  line.waiting = first;
  line.behind += done;
  line.upcoming.clear();
  waiting_ += done;
  Settle(id);
  return true;
}

bool OrderedQueue::MayBeOutAtLastLeader(int64_t offset) const {
  const auto line = unsettled_in_line_.find(groups_.GroupOf(offset).value_or(0));
  return offset >= (line == unsettled_in_line_.end() ? unsettled_from_ : line->second);
}

void OrderedQueue::NoteSettledAtLastLeader(int64_t offset) {
  const uint64_t id = groups_.GroupOf(offset).value_or(0);
  if (id == 0) return;
  int64_t& from = unsettled_in_line_[id];
  from = std::max(from, offset + 1);
}

// ---- lines

void OrderedQueue::OnReady(int64_t offset, bool ready) {
  if (!IsNext(offset)) return;
  if (ready) {
    ready_heads_.Add(offset);
  } else {
    ready_heads_.Erase(offset);
  }
}

void OrderedQueue::StopWaiting(uint64_t id, Line& line, int64_t offset) {
  --line.behind;
  --waiting_;
  if (line.waiting != offset || line.behind == 0) line.upcoming.clear();
  if (line.waiting != offset) return;
  line.waiting = line.behind == 0 ? kNone : PopUpcoming(id, line);
  if (line.waiting != kNone) return;
  if (line.behind > 0) tally().counts.ended[index::Outcome::kCompacted] += line.behind;
  waiting_ -= line.behind;  // retention was faster
  line.behind = 0;
}

void OrderedQueue::AddUpcoming(Line& line, int64_t offset) {
  if (line.upcoming.empty()) line.upcoming_edits = groups_.edits();
  line.upcoming.push_back(offset);
}

int64_t OrderedQueue::PopUpcoming(uint64_t id, Line& line) {
  if (line.upcoming_edits != groups_.edits()) line.upcoming.clear();
  if (line.upcoming.empty()) {
    groups_.ForEachOf(id, line.waiting + 1, front(), [&](int64_t offset) {
      if (std::binary_search(line.flights.begin(), line.flights.end(), offset)) return true;
      AddUpcoming(line, offset);
      return line.upcoming.size() < max_upcoming_ && std::ssize(line.upcoming) < line.behind;
    });
  }
  if (line.upcoming.empty()) return kNone;
  const int64_t next = line.upcoming.front();
  line.upcoming.erase(line.upcoming.begin());
  return next;
}

// A new flight is held and belongs to nobody yet.
Flight& OrderedQueue::AddFlight(uint64_t id, Line& line, int64_t offset) {
  Flight& flight = flights_[offset];
  flight.group = id;
  line.flights.insert(std::upper_bound(line.flights.begin(), line.flights.end(), offset), offset);
  StopWaiting(id, line, offset);
  return flight;
}

void OrderedQueue::RemoveFlight(Line& line, int64_t offset) {
  ClearTime(offset, *flights_.Find(offset));
  flights_.Erase(offset);
  line.flights.erase(std::lower_bound(line.flights.begin(), line.flights.end(), offset));
}

void OrderedQueue::Settle(uint64_t id) {
  const auto it = lines_.find(id);
  Line& line = it->second;
  const int64_t head = std::min(line.waiting, line.flights.empty() ? kNone : line.flights.front());
  if (line.head != head) OnNewHead(id);
  if (line.head != kNone) NoteUnsaved(line.head);
  if (line.head != kNone && line.head != head) {
    line_of_head_.erase(line.head);
    heads_.Erase(line.head);
    ready_heads_.Erase(line.head);
    waiting_heads_.Erase(line.head);
    lone_heads_.Erase(line.head);
  }
  if (head == kNone) return lines_.erase(id);
  const bool changed = line.head != head;
  line.head = head;
  if (changed) {
    NoteUnsaved(head);
    line_of_head_[head] = id;
    heads_.Add(head);
    if (id == LineOf(0, head)) lone_heads_.Add(head);
  }
  const Flight* flight = Find(head);
  if (flight == nullptr) {
    waiting_heads_.Add(head);
    return;
  }
  waiting_heads_.Erase(head);
  if (!flight->ready) return;
  ready_heads_.Add(head);
  if (changed) new_heads_.push_back(head);
}

// ---- moving

void OrderedQueue::ResetTo(int64_t cursor) {
  GroupQueue::ResetTo(cursor);
  lines_.clear();
  line_of_head_.clear();
  heads_.Clear();
  ready_heads_.Clear();
  waiting_heads_.Clear();
  lone_heads_.Clear();
  front_is_stopped_ = false;
  new_heads_.clear();
  waiting_ = lineless_ = 0;
  offered_ = lowest_delivered_ = kNone;
  unsettled_in_line_.clear();
  unsettled_from_ = cursor;
  late_ = {};
}

int64_t OrderedQueue::MoveUp(int64_t to, index::Outcome how) {
  if (to <= cursor()) return 0;
  index::Outcomes& ended = tally().counts.ended;
  int64_t lost = 0;
  while (heads_.First().value_or(kNone) < to) {
    const uint64_t id = line_of_head_.at(*heads_.First());
    Line& line = lines_.find(id)->second;
    if (line.waiting < to) {
      int64_t gone = 1, next = kNone;
      const auto count = [&](int64_t offset) {
        if (std::binary_search(line.flights.begin(), line.flights.end(), offset)) return true;
        if (offset >= to) next = offset;
        else ++gone;
        return offset < to && gone < line.behind;
      };
      if (line.behind > 1) groups_.ForEachOf(id, line.waiting + 1, front(), count);
      gone = next == kNone ? line.behind : std::min(gone, line.behind);
      lost += gone;
      ended[how] += gone;
      line.behind -= gone;
      waiting_ -= gone;
      line.waiting = next;
      line.upcoming.clear();
    }
    while (!line.flights.empty() && line.flights.front() < to) {
      const Flight& flight = *flights_.Find(line.flights.front());
      if (!flight.acked) ++lost;
      ++ended[flight.acked ? flight.outcome : how];
      RemoveFlight(line, line.flights.front());
    }
    Settle(id);
    // What was acknowledged behind them counts now.
    const auto left = lines_.find(id);
    if (left == lines_.end()) continue;
    const int64_t head = left->second.head;
    if (const Flight* flight = Find(head); flight != nullptr && flight->acked && !flight->ready) MarkDone(head, flight->outcome);
  }
  // Only flights without a line can be left below `to`.
  for (auto first = flights_.FirstFrom(0); first && *first < to; first = flights_.FirstFrom(*first + 1)) lost += MarkDone(*first, how);
  const int64_t untouched = std::max<int64_t>(0, to - front());
  ended[how] += untouched;
  cursor_.MoveUp(to);
  next_new_ = std::max(next_new_, front());
  return lost + untouched;
}

// ---- keeping

std::optional<index::InFlight> OrderedQueue::SavedInOrder(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady) {
  if (!flight.acked) return WasDelivered(flight) ? std::optional(Saved(offset, flight, wall_minus_steady)) : std::nullopt;
  // No time would end such a note, and a crash can undo the delivery that voids it. So the next leader delivers the message again.
  if (flight.state == Flight::State::kHeld && flight.outcome == index::Outcome::kAcknowledged) return std::nullopt;
  index::InFlight saved = Saved(offset, flight, wall_minus_steady);
  saved.acknowledged = !flight.ready;  // a note whose time is over is void
  saved.outcome = flight.outcome;
  if (flight.state == Flight::State::kHeld) saved.waiting_retry = true;
  return saved;
}

void OrderedQueue::RestoreInOrder(const index::InFlight& saved, const RestoreTimes& times, Flight& flight) {
  flight.acked = saved.acknowledged;
  flight.outcome = saved.outcome;
  if (saved.acknowledged && saved.waiting_retry) {
    flight.attempt = saved.attempt;  // stays held: for good
  } else {
    AddRestored(saved, times, flight);
  }
}

void OrderedQueue::Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const {
  out.cursor = front();
  out.ordered = true;
  out.acked.clear();
  out.in_flight.clear();
  out.in_flight.reserve(flights_.size());
  flights_.ForEach([&](int64_t offset, const Flight& flight) {
    if (const std::optional<index::InFlight> saved = SavedInOrder(offset, flight, wall_minus_steady)) out.in_flight.push_back(*saved);
  });
  SaveLines(out.lines);
  heads_.ForEach([&](int64_t head) {
    const Flight* flight = Find(head);
    if (flight == nullptr || !WasDelivered(*flight)) out.open.push_back(head);
  });
  if (lineless_ == 0) return;
  flights_.ForEach([&](int64_t offset, const Flight& flight) {
    if (flight.group == 0 && !WasDelivered(flight)) out.open.push_back(offset);
  });
  std::sort(out.open.begin(), out.open.end());
}

void OrderedQueue::SaveLines(std::vector<index::SavedLine>& saved) const {
  saved.clear();
  const bool are_few = std::cmp_less_equal(flights() + waiting_, max_upcoming_ * max_upcoming_);
  if (are_few && front() - cursor() <= kShortSearch && chains_ == nullptr) return;  // They are soon found in the index, and no changes follow.
  saved.reserve(static_cast<size_t>(lines()));
  heads_.ForEach([&](int64_t head) {
    const uint64_t id = line_of_head_.at(head);
    saved.push_back(SavedLineOf(id, lines_.at(id)));
  });
  if (lineless_ == 0) return;
  flights_.ForEach([&](int64_t offset, const Flight& flight) {
    if (flight.group == 0) saved.push_back({LineOf(0, offset), 1, {offset}});
  });
}

void OrderedQueue::BeginAsConcurrent(const index::QueueProgress& progress, absl::FunctionRef<void(const index::InFlight&, Flight&)> add) {
  ResetTo(progress.cursor);
  const int64_t flights_end = progress.in_flight.empty() ? 0 : progress.in_flight.back().offset + 1;
  const int64_t end = std::max(flights_end, progress.acked.empty() ? progress.cursor : progress.acked.back().end);
  if (end - progress.cursor > kMostTakenOver || !PassUpTo(end)) return ResetTo(progress.cursor);
  for (const index::InFlight& saved : progress.in_flight) {
    const std::optional<uint64_t> id = FindLine(saved.offset);
    if (!id) continue;  // retention was faster
    add(saved, AddFlight(*id, lines_.find(*id)->second, saved.offset));
    Settle(*id);
  }
  for (const index::OffsetRange& acked : progress.acked) {
    for (int64_t offset = acked.begin; offset < acked.end; ++offset) {
      Hold(offset);  // so that it is done for good, also behind others
      MarkDone(offset);
    }
  }
}

}  // namespace fulmar::broker
