#include "services/broker/queue/channel_queue.h"

#include <algorithm>
#include <utility>

#include "services/broker/state/slice_bounds.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

using index::Outcome;

constexpr int64_t kCountedAtOnce = 512, kPassedAtOnce = 4096;

}  // namespace

// ---- choosing

ChannelQueue::Channel* ChannelQueue::FindChannel(uint64_t hash) const {
  const auto found = by_hash_.find(hash);
  return found == by_hash_.end() ? nullptr : found->second;
}

ChannelQueue::Channel& ChannelQueue::EnsureChannel(uint64_t hash, std::string_view name) {
  std::unique_ptr<Channel>& channel = channels_[hash];
  if (channel == nullptr) channel = std::make_unique<Channel>(Channel{.name = std::string(name)});
  by_hash_[hash] = channel.get();
  LookAt(hash, *channel);
  return *channel;
}

void ChannelQueue::Want(uint64_t hash, std::string_view name) { EnsureChannel(hash, name).is_wanted = true; }

bool ChannelQueue::Unwant(uint64_t hash) {
  Channel& channel = *FindChannel(hash);
  channel.is_wanted = false;
  LookAt(hash, channel);
  const auto line = lines_.find(hash);
  const Flight* const head = line == lines_.end() ? nullptr : Find(line->second.head);
  return head != nullptr && head->paused && head->nacked &&
         Return(line->second.head, head->serial, store_.Times().now_ms);
}

ChannelRow ChannelQueue::PlanMove(uint64_t hash, int64_t offset) {
  Channel& channel = *FindChannel(hash);
  Open(hash, channel);
  channel.move_to = offset;
  ++channel.unkept_moves;
  return RowOf(hash, channel);
}

void ChannelQueue::AllowMove(uint64_t hash) {
  Channel* const channel = FindChannel(hash);
  if (channel == nullptr || channel->unkept_moves == 0) return;
  --channel->unkept_moves;
  LookAt(hash, *channel);
}

int64_t ChannelQueue::FirstWanted() const {
  int64_t first = cursor();
  common::CountVisits(due_.size() / 16);
  for (const uint64_t hash : due_) {  // The lines of these may lack older messages.
    const Channel& channel = *FindChannel(hash);
    if (!channel.is_wanted) continue;
    if (channel.counted_to != kNone) first = std::min(first, channel.counted_to);
    if (channel.move_to != kNone) first = std::min(first, channel.move_to);
  }
  return first;
}

// ---- working

void ChannelQueue::LookAt(uint64_t hash, Channel& channel) {
  if (!std::exchange(channel.is_due, true)) due_.push_back(hash);
}

void ChannelQueue::NoteChange(uint64_t hash) {
  Channel& channel = *FindChannel(hash);
  if (!std::exchange(channel.has_changed, true)) changed_channels_.push_back(hash);
  LookAt(hash, channel);
}

void ChannelQueue::OnReady(int64_t offset, bool ready) {
  OrderedQueue::OnReady(offset, ready);
  if (ready) OnFlightChanged(offset);
}

bool ChannelQueue::Work(const common::SliceBudget& budget, absl::FunctionRef<void(uint64_t hash)> offer) {
  MoveFront();
  bool has_changed = false;
  for (size_t left = due_.size(); left > 0; --left) {
    const uint64_t hash = due_.front();
    due_.pop_front();
    Channel& channel = *FindChannel(hash);
    const int64_t flights_before = flights();
    if (channel.is_wanted) {
      Open(hash, channel);
      const bool moves = channel.move_to != kNone && channel.unkept_moves == 0 && !IsBusy(hash);
      if (moves) Move(hash, channel);
      has_changed |= moves;
      Count(hash, channel);
      channel.is_due = false;
      if (channel.counted_to != kNone) LookAt(hash, channel);
      if (OfferOf(hash)) offer(hash);
    } else if (channel.has_changed || channel.unkept_moves > 0 || IsBusy(hash)) {
      channel.is_due = false;
    } else {
      DropLine(hash, channel);
      unsettled_in_line_.erase(hash);
      by_hash_.erase(hash);
      channels_.erase(hash);
    }
    has_changed |= flights() != flights_before;
    common::CountVisits(1);
    if (budget.spent()) break;
  }
  return has_changed;
}

void ChannelQueue::MoveFront() {
  if (following_ == 0) return PassUnread(store_.Kept().end);
  const int64_t end = std::min(store_.Kept().end, front() + kPassedAtOnce);
  const bool was_read = store_.ForEachEntry(front(), end, [this](int64_t offset, uint64_t hash) {
    const Channel* const channel = FindChannel(hash);
    if (channel == nullptr || channel->counted_to != kNone) return;
    PassUnread(offset);
    Pass(hash);
  });
  if (was_read) PassUnread(end);
}

void ChannelQueue::PassUnread(int64_t end) {
  if (end <= front()) return;
  index::Outcomes& ended = tally().counts.ended;
  ended[Outcome::kUnread] += cursor_.MoveUp(end);
  unread_ages_.Follow(ended[Outcome::kUnread], end);
}

void ChannelQueue::Open(uint64_t hash, Channel& channel) {
  if (std::exchange(channel.is_open, true)) return;
  MoveFront();
  common::CountVisits(common::kVisitsPerLookUp);
  const std::optional<ChannelStore::Loaded> loaded = store_.Load(channel.name);
  channel.counted_to = loaded ? loaded->position.next : floor_;
  channel.since_ms = store_.Times().now_ms;
  if (!loaded) return;
  channel.move_to = loaded->position.move_to.value_or(kNone);
  if (loaded->is_of_earlier_leader) unsettled_in_line_[hash] = loaded->position.next;
  for (const index::InFlight& saved : loaded->position.flights) {
    if (saved.offset >= front()) break;
    while (channel.counted_to <= saved.offset) Count(hash, channel);
    if (saved.offset < FirstOpenOf(hash)) continue;  // Retention was faster.
    RestoreInOrder(saved, store_.Times(), AddFlight(hash, lines_.at(hash), saved.offset));
    Settle(hash);
    store_.OnRestored(saved);
    if (saved.acknowledged && IsNext(saved.offset)) MarkDone(saved.offset, saved.outcome);
  }
}

void ChannelQueue::Count(uint64_t hash, Channel& channel) {
  if (channel.counted_to == kNone) return;
  // Pass() would add the messages between the front and the position.
  if (std::max(channel.counted_to, channel.moved_to) > front()) return MoveFront();
  index::QueueCounts& counts = tally().counts;
  int64_t found = 0;
  store_.ForEachOf(hash, std::max(channel.counted_to, store_.Kept().begin), front(), [&](int64_t offset) {
    // The counts are stored apart from the positions, so after a crash there may be too few unread ones.
    const bool was_unread = offset >= channel.moved_from && counts.ended[Outcome::kUnread] > 0;
    was_unread ? --counts.ended[Outcome::kUnread] : ++counts.also_offered;
    if (was_unread) unread_ages_.NoteRead(offset);
    if (offset < channel.moved_to) {
      ++counts.ended[Outcome::kSkipped];
    } else {
      AddToLine(hash, offset);
    }
    channel.counted_to = offset + 1;
    return ++found < kCountedAtOnce;
  });
  common::CountVisits(common::kVisitsPerLookUp * (1 + static_cast<size_t>(found) / kEntriesPerLookUp));
  if (found == kCountedAtOnce) return;
  channel.counted_to = kNone;
  ++following_;
}

void ChannelQueue::Move(uint64_t hash, Channel& channel) {
  channel.moved_from = PositionOf(hash, channel);
  channel.moved_to = std::exchange(channel.move_to, kNone);
  channel.since_ms = store_.Times().now_ms;
  DropLine(hash, channel);
  channel.counted_to = std::min(channel.moved_from, channel.moved_to);
  if (channel.moved_to < channel.moved_from) ++resets_;
  NoteChange(hash);
}

void ChannelQueue::DropLine(uint64_t hash, Channel& channel) {
  if (std::exchange(channel.counted_to, 0) == kNone) --following_;
  const auto found = lines_.find(hash);
  if (found == lines_.end()) return;
  Line& line = found->second;
  tally().counts.ended[Outcome::kUnread] += line.behind + std::ssize(line.flights);
  unread_ages_.Follow(tally().counts.ended[Outcome::kUnread], front());
  while (!line.flights.empty()) RemoveFlight(line, line.flights.back());
  waiting_ -= std::exchange(line.behind, 0);
  line.waiting = kNone;
  Settle(hash);
}

bool ChannelQueue::IsBusy(uint64_t hash) const {
  const auto line = lines_.find(hash);
  return line != lines_.end() && std::ranges::any_of(line->second.flights, [this](int64_t offset) {
           const Flight& flight = *Find(offset);
           return !flight.acked && (CountsAsOut(flight) || flight.state == Flight::State::kHeld);
         });
}

std::optional<int64_t> ChannelQueue::OfferOf(uint64_t hash) const {
  const auto line = lines_.find(hash);
  if (line == lines_.end()) return std::nullopt;
  const Flight* const flight = Find(line->second.head);
  if ((flight != nullptr && !flight->ready) || FindChannel(hash)->move_to != kNone) return std::nullopt;
  return line->second.head;
}

// ---- keeping

ChannelRow ChannelQueue::RowOf(uint64_t hash, const Channel& open) {
  ChannelPosition position;
  position.next = PositionOf(hash, open);
  if (open.move_to != kNone) position.move_to = open.move_to;
  if (const auto line = lines_.find(hash); line != lines_.end() && !line->second.flights.empty()) {
    const absl::Duration wall_minus_steady = store_.Times().wall_minus_steady;
    for (const int64_t offset : line->second.flights) {
      if (const auto saved = SavedInOrder(offset, *Find(offset), wall_minus_steady)) position.flights.push_back(*saved);
    }
  }
  return store_.RowOf(open.name, std::move(position));
}

void ChannelQueue::TakeRows(absl::FunctionRef<void(ChannelRow)> take) {
  for (const uint64_t hash : std::exchange(changed_channels_, {})) {
    Channel& channel = *FindChannel(hash);
    channel.has_changed = false;
    take(RowOf(hash, channel));
    if (!channel.is_wanted) LookAt(hash, channel);
  }
}

void ChannelQueue::Save(absl::Duration /*wall_minus_steady*/, index::QueueProgress& out) const {
  out.ordered = true;
  out.cursor = floor();
}

common::SlicedWork ChannelQueue::RestoreInSlices(const index::QueueProgress& progress, RestoreTimes /*times*/) {
  ResetTo(index::LowestOpen(progress));
  MoveFront();
  co_return;
}

// The messages and the positions in them are gone already, so this counts the unread ones that are left.
int64_t ChannelQueue::MoveUp(int64_t to, index::Outcome how) {
  const int64_t lost = OrderedQueue::MoveUp(to, how);
  if (how != Outcome::kRemoved || to <= floor_ || counts().ended[Outcome::kUnread] <= 0) return lost;
  index::Outcomes& ended = tally().counts.ended;
  unread_ages_.Follow(ended[Outcome::kUnread], front());
  const int64_t from = std::min(to, front());
  int64_t first = front();
  const int64_t left = std::min(unread_ages_.From(to), CountUnread(from, front(), first).value_or(front() - from));
  ended[Outcome::kRemoved] += std::exchange(ended[Outcome::kUnread], left) - left;
  unread_ages_.Follow(left, front());
  return lost;
}

void ChannelQueue::ResetTo(int64_t cursor) {
  index::QueueCounts& counts = tally().counts;
  const Unread unread = UnreadAround(cursor);
  counts.ended[Outcome::kUnread] -= unread.below + unread.from_there;
  counts.ended[Outcome::kSkipped] += unread.below;
  counts.also_offered -= unread.from_there;

  OrderedQueue::ResetTo(cursor);
  floor_ = cursor;
  following_ = 0;
  due_.clear();
  changed_channels_.clear();
  for (const auto& [hash, channel] : channels_) {
    *channel = {.name = std::move(channel->name), .is_wanted = channel->is_wanted};
    LookAt(hash, *channel);
  }
}

// ---- handles

GroupQueue::Handle ChannelQueue::Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) {
  if (Find(offset) != nullptr) return OrderedQueue::Check(offset, attempt, serial, own_term);
  const uint64_t hash = store_.GroupOf(offset).value_or(0);
  const std::optional<std::string> name = store_.NameOf(hash, offset);
  if (!name) return offset < store_.Kept().begin ? Handle::kDone : Handle::kStale;
  Channel& channel = EnsureChannel(hash, *name);
  Open(hash, channel);
  if (channel.counted_to <= offset || !lines_.contains(hash)) Count(hash, channel);
  if (offset >= std::min(channel.counted_to, front())) return Handle::kStale;
  return OrderedQueue::Check(offset, attempt, serial, own_term);
}

bool ChannelQueue::MarkDone(int64_t offset, index::Outcome how) {
  if (const std::optional<uint64_t> hash = FindLine(offset)) NoteChange(*hash);
  return OrderedQueue::MarkDone(offset, how);
}

bool ChannelQueue::RepeatAfter(int64_t offset, int64_t from, int64_t now_ms) {
  const uint64_t hash = store_.GroupOf(offset).value_or(0);
  const Channel* const channel = FindChannel(hash);
  // After Check(), only a channel that is still skipping messages has neither a line nor reached the front.
  if (channel == nullptr || (channel->counted_to != kNone && !lines_.contains(hash))) return false;
  if (channel->moved_to > channel->moved_from) from = std::max(from, channel->moved_to);  // What it skipped stays so.
  if (!OrderedQueue::RepeatAfter(offset, from, now_ms)) return false;
  NoteChange(hash);
  return true;
}

// ---- looking

std::string_view ChannelQueue::NameOf(uint64_t hash) const {
  const Channel* const channel = FindChannel(hash);
  return channel == nullptr ? std::string_view() : channel->name;
}

std::optional<uint64_t> ChannelQueue::WantedAfter(uint64_t hash) const {
  for (auto channel = channels_.upper_bound(hash); channel != channels_.end(); ++channel) {
    if (channel->second->is_wanted) return channel->first;
  }
  return std::nullopt;
}

int64_t ChannelQueue::PositionOf(uint64_t hash, const Channel& open) const {
  return open.counted_to == kNone || lines_.contains(hash) ? FirstOpenOf(hash)
                                                           : std::max(open.counted_to, open.moved_to);
}

int64_t ChannelQueue::PositionOf(uint64_t hash, std::string_view name) const {
  const Channel* const channel = FindChannel(hash);
  if (channel != nullptr && channel->is_open && channel->name == name) return PositionOf(hash, *channel);
  const std::optional<ChannelStore::Loaded> loaded = store_.Load(name);
  return loaded ? loaded->position.next : floor_;
}

bool ChannelQueue::IsFinished(int64_t offset) const {
  const uint64_t hash = store_.GroupOf(offset).value_or(0);
  const std::optional<std::string> name = store_.NameOf(hash, offset);
  return !name || offset < PositionOf(hash, *name);
}

int64_t ChannelQueue::floor() const { return std::max(floor_, store_.Kept().begin); }

std::optional<int64_t> ChannelQueue::CountUnread(int64_t from, int64_t end, int64_t& first) const {
  if (end - from > kPassedAtOnce) return std::nullopt;
  absl::flat_hash_map<uint64_t, int64_t> unread_from;
  int64_t unread = 0;
  const bool was_read = store_.ForEachEntry(from, end, [&](int64_t offset, uint64_t hash) {
    if (std::ssize(unread_from) > kCountedAtOnce) return;
    const auto [known, is_new] = unread_from.try_emplace(hash, end);
    if (is_new) {
      common::CountVisits(common::kVisitsPerLookUp);
      const Channel* const channel = FindChannel(hash);
      if (channel != nullptr && channel->is_open) {
        if (channel->counted_to != kNone) known->second = channel->counted_to;
      } else if (const std::optional<std::string> name = store_.NameOf(hash, offset)) {
        known->second = PositionOf(hash, *name);
      }
    }
    if (offset < known->second) return;
    ++unread;
    first = std::min(first, offset);
  });
  if (!was_read || std::ssize(unread_from) > kCountedAtOnce) return std::nullopt;
  return unread;
}

// The balance can still count some unread messages that the retention has removed. A side that cannot be counted gets
// them.
ChannelQueue::Unread ChannelQueue::UnreadAround(int64_t offset) const {
  const int64_t all = counts().ended[Outcome::kUnread], begin = std::min(floor(), front());
  const int64_t middle = std::clamp(offset, begin, front());
  Unread unread{.first = front()};
  if (all <= 0) return unread;
  const std::optional<int64_t> below = CountUnread(begin, middle, unread.first);
  const std::optional<int64_t> from_there = CountUnread(middle, front(), unread.first);
  unread.below = std::clamp<int64_t>(below.value_or(all - from_there.value_or(0)), 0, std::min(all, middle - begin));
  unread.from_there = std::min(from_there.value_or(front() - middle), all - unread.below);
  unread.is_exact = below && from_there;
  if (!below) unread.first = begin;
  return unread;
}

absl::Time ChannelQueue::FirstOpenSince() const {
  if (heads_.empty()) return absl::InfinitePast();
  const Channel& channel = *FindChannel(line_of_head_.at(*heads_.First()));
  return absl::FromUnixMillis(channel.since_ms) + store_.Times().wall_minus_steady;
}

void ChannelQueue::Audit(int64_t end) const {
  OrderedQueue::Audit(end);
  int64_t following = 0, with_line = 0, due = 0;
  for (const auto& [hash, channel] : channels_) {
    following += channel->counted_to == kNone ? 1 : 0;
    with_line += channel->is_open && lines_.contains(hash) ? 1 : 0;
    due += channel->is_due ? 1 : 0;
    FULMAR_CHECK(!channel->is_wanted || channel->is_due || channel->counted_to == kNone,
                 "a channel would never reach the front");
  }
  FULMAR_CHECK(following == following_ && due == std::ssize(due_), "the channels are miscounted");
  FULMAR_CHECK(with_line == lines(), "a line belongs to no open channel");
}

}  // namespace fulmar::broker
