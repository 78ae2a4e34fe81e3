// How a queue writes the next copy of a chain (copy_chain.h).
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "services/broker/queue/group_queue.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

// Below, a whole copy is some 10 KiB at most, and noting would cost more than it saves.
constexpr int64_t kNotedFrom = 1000;
// A new leader reads so many rows, and an anchor deletes them in one step. That is 14 minutes of flushes.
constexpr int64_t kMostChangesInChain = 16'384;
// A chain that nobody continues must not grow for ever.
constexpr int64_t kMostUnsaved = 1 << 20, kMostUnsavedForEach = 4;

bool IsLong(const CopyChain& chain) {
  return chain.changes_bytes >= chain.whole_bytes || chain.changes >= kMostChangesInChain;
}

std::vector<index::OffsetRange> JoinedFrom(int64_t cursor, std::vector<index::OffsetRange> ranges) {
  std::ranges::sort(ranges, {}, &index::OffsetRange::begin);
  std::vector<index::OffsetRange> joined;
  for (const index::OffsetRange& range : ranges) {
    if (range.end <= std::max(range.begin, cursor)) continue;
    if (joined.empty() || joined.back().end < range.begin) joined.push_back({std::max(range.begin, cursor), range.end});
    joined.back().end = std::max(joined.back().end, range.end);
  }
  return joined;
}

}  // namespace

// ---- noting

const CopyChain* GroupQueue::FindChain(Chain which) const {
  return chains_ == nullptr ? nullptr : (*chains_)[std::to_underlying(which)].get();
}

CopyChain& GroupQueue::BeginChain(Chain which, uint64_t base) {
  if (chains_ == nullptr) chains_ = std::make_unique<Chains>();
  CopyChain& chain = *((*chains_)[std::to_underlying(which)] = std::make_unique<CopyChain>());
  chain.base = chain.last = base;
  return chain;
}

// Nothing says how long the stored chain is, so the new one counts as long, and begins with a sweep.
void GroupQueue::FollowRestored(const index::QueueProgress& progress) {
  constexpr int64_t kFollowedFrom = 4;
  if (progress.sequence != 0 && SavedSize() >= kFollowedFrom) BeginChain(Chain::kFlushed, progress.sequence);
}

bool GroupQueue::RenewChain(Chain which) {
  CopyChain* const chain = chains_ == nullptr ? nullptr : (*chains_)[std::to_underlying(which)].get();
  if (chain == nullptr || chain->sweep == CopyChain::Sweep::kFirst) return false;
  chain->sweep = CopyChain::Sweep::kNone;
  chain->whole_bytes = 0;
  return true;
}

void GroupQueue::EndChain(Chain which) {
  if (chains_ == nullptr) return;
  (*chains_)[std::to_underlying(which)] = nullptr;
  if (std::ranges::none_of(*chains_, [](const auto& chain) { return chain != nullptr; })) chains_ = nullptr;
}

[[gnu::noinline]] void GroupQueue::NoteInChains(int64_t offset) {
  for (std::unique_ptr<CopyChain>& chain : *chains_) {
    if (chain == nullptr) continue;
    chain->unsaved.Add(offset);
    const int64_t unsaved = chain->unsaved.size() + std::ssize(chain->done);
    if (unsaved > kMostUnsaved && unsaved > kMostUnsavedForEach * SavedSize()) chain = nullptr;
  }
}

void GroupQueue::NoteDone(index::OffsetRange range) {
  if (chains_ == nullptr) return;
  for (const std::unique_ptr<CopyChain>& chain : *chains_) {
    if (chain != nullptr) chain->done.push_back(range);
  }
}

void GroupQueue::NoteReopened(int64_t offset) {
  if (chains_ == nullptr) return;
  for (std::unique_ptr<CopyChain>& chain : *chains_) {
    if (chain != nullptr && !chain->may_split) chain = nullptr;  // To version 0.4.0, what is done stays so.
  }
  if (offset < cursor_.cursor()) NoteDone({offset + 1, cursor_.cursor()});
  NoteUnsaved(offset);
}

int64_t OrderedQueue::SavedAt(int64_t offset) const {
  const Flight* const flight = Find(offset);
  const auto* const line = flight == nullptr || flight->group == 0 ? nullptr : lines_.find(flight->group);
  return line == nullptr || line->second.head == kNone ? offset : line->second.head;
}

// ---- writing

void GroupQueue::AddToRanges(int64_t offset, std::vector<index::OffsetRange>& ranges) {
  if (ranges.empty() || ranges.back().end != offset) ranges.push_back({offset, offset});
  ++ranges.back().end;
}

SaveRest GroupQueue::SaveNext(Chain which, const SaveRules& rules, uint64_t& sequence, index::QueueProgress& out) {
  CopyChain* chain = chains_ == nullptr ? nullptr : (*chains_)[std::to_underlying(which)].get();
  const int64_t size = SavedSize();
  const bool is_noted =
      size >= std::min(kNotedFrom, rules.part_size / 2) && size > 0 && (rules.may_split || in_lines() == nullptr);
  const bool whole_is_better = chain == nullptr || !is_noted || chain->is_under_way() || IsLong(*chain) ||
                               chain->unsaved.size() > (size + 1) / 2;
  if (whole_is_better && !NeedsParts(rules)) {
    out.sequence = ++sequence;
    EndChain(which);
    chain = is_noted ? &BeginChain(which, sequence) : nullptr;
    Save(rules.wall_minus_steady, out);
    if (chain == nullptr) return SaveRest::kNothing;
    chain->whole_bytes = index::MaxEncodedBytes(out);
    chain->may_split = rules.may_split;
    return SaveRest::kNothing;
  }
  if (chain == nullptr) {
    chain = &BeginChain(which, ++sequence);
    BeginSweep(*chain, CopyChain::Sweep::kFirst);
  } else if (chain->sweep == CopyChain::Sweep::kNone) {
    if (IsLong(*chain)) BeginSweep(*chain, CopyChain::Sweep::kRenewing);
  } else if (chain->unswept.begin >= chain->unswept.end && chain->left_over == 0) {
    SaveAnchor(*chain, out);
    return SaveRest::kNothing;
  }
  out.sequence = ++sequence;
  return SaveChanges(*chain, rules, out);
}

// What comes to lie outside of these offsets meanwhile is a change.
void GroupQueue::BeginSweep(CopyChain& chain, CopyChain::Sweep sweep) const {
  chain.sweep = sweep;
  chain.unswept = {cursor(), std::max({cursor() + 1, cursor_.done_end(), flights_.End()})};
  chain.base = chain.last;
  chain.changes = 0;
  chain.whole_bytes = chain.changes_bytes = 0;
}

void GroupQueue::SaveAnchor(CopyChain& chain, index::QueueProgress& out) {
  chain.sweep = CopyChain::Sweep::kNone;
  out.sequence = chain.base;
  out.whole_at = chain.last;
  out.replaces_changes = true;
  out.ordered = in_lines() != nullptr;
  out.fair = fair() != nullptr;
  out.cursor = cursor();
}

SaveRest GroupQueue::SaveChanges(CopyChain& chain, const SaveRules& rules, index::QueueProgress& out) {
  // Each further part also has room for what has changed since the last one, so the parts end at any rate of changes.
  const int64_t room = rules.part_size + (chain.left_over > 0 ? chain.unsaved.size() - chain.left_over : 0);
  std::vector<int64_t> offsets = chain.unsaved.Take(rules.may_split ? room : INT64_MAX);
  chain.left_over = chain.unsaved.size();
  chain.may_split = rules.may_split;
  out.acked = std::exchange(chain.done, {});
  const bool sweeps = chain.sweep != CopyChain::Sweep::kNone;
  if (sweeps) {
    const auto changed = std::ssize(offsets);
    chain.unswept.begin = Sweep(chain.unswept, rules.part_size, offsets, out.acked);
    std::ranges::inplace_merge(offsets, offsets.begin() + changed);
    offsets.erase(std::ranges::unique(offsets).begin(), offsets.end());
  }
  out.cursor = cursor_.cursor();
  SaveOffsets(offsets, rules.wall_minus_steady, out);

  const bool is_swept = chain.unswept.begin >= chain.unswept.end;
  const bool is_last = chain.left_over == 0 && (is_swept || chain.sweep != CopyChain::Sweep::kFirst);
  if (rules.may_split) out.part = is_last ? index::Part::kLast : index::Part::kNotLast;
  out.changes_since = std::exchange(chain.last, out.sequence);
  ++chain.changes;
  (sweeps ? chain.whole_bytes : chain.changes_bytes) += index::MaxEncodedBytes(out);
  if (!is_last || (sweeps && is_swept)) return SaveRest::kNow;
  return sweeps ? SaveRest::kLater : SaveRest::kNothing;
}

int64_t GroupQueue::Sweep(index::OffsetRange left, int64_t most, std::vector<int64_t>& offsets,
                          std::vector<index::OffsetRange>& done) const {
  for (; most > 0 && left.begin < left.end; --most) {
    const int64_t flight = flights_.FirstFrom(left.begin).value_or(left.end);
    const std::optional<index::OffsetRange> range = cursor_.RangeFrom(left.begin);
    if (range && range->begin < flight) {
      done.push_back(*range);
      left.begin = range->end;
    } else {
      if (flight < left.end) offsets.push_back(flight);
      left.begin = flight + 1;
    }
  }
  return left.begin;
}

int64_t OrderedQueue::Sweep(index::OffsetRange left, int64_t most, std::vector<int64_t>& offsets,
                            std::vector<index::OffsetRange>& /*done*/) const {
  for (; most > 0 && left.begin < left.end; --most) {
    int64_t next = heads_.FirstFrom(left.begin).value_or(left.end);
    if (lineless_ > 0) next = std::min(next, flights_.FirstFrom(left.begin).value_or(left.end));
    if (next < left.end && IsNext(next)) offsets.push_back(next);
    left.begin = next + 1;
  }
  return left.begin;
}

void GroupQueue::SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady,
                             index::QueueProgress& out) const {
  for (const int64_t offset : offsets) {
    if (offset < out.cursor) continue;
    if (const Flight* const flight = Find(offset); flight != nullptr && (WasDelivered(*flight) || flight->acked)) {
      out.in_flight.push_back(Saved(offset, *flight, wall_minus_steady));
    } else if (cursor_.Done(offset)) {
      AddToRanges(offset, out.acked);
    } else {
      out.open.push_back(offset);
    }
  }
  out.acked = JoinedFrom(out.cursor, std::move(out.acked));
}

void OrderedQueue::SaveOffsets(const std::vector<int64_t>& offsets, absl::Duration wall_minus_steady,
                               index::QueueProgress& out) const {
  out.ordered = true;
  const auto add_flight = [&](int64_t offset) {
    if (const auto saved = SavedInOrder(offset, *Find(offset), wall_minus_steady)) out.in_flight.push_back(*saved);
  };
  for (const int64_t offset : offsets) {
    const Flight* const flight = Find(offset);
    if (flight != nullptr && flight->group == 0) {
      out.lines.push_back({LineOf(0, offset), 1, {offset}});
      add_flight(offset);
    } else if (heads_.Has(offset)) {
      const uint64_t id = flight != nullptr ? flight->group : line_of_head_.at(offset);
      const Line& line = lines_.at(id);
      out.lines.push_back(SavedLineOf(id, line));
      std::ranges::for_each(line.flights, add_flight);
    } else {
      AddToRanges(offset, out.acked);
      continue;
    }
    if (flight == nullptr || !WasDelivered(*flight)) out.open.push_back(offset);
  }
  if (!std::ranges::is_sorted(out.in_flight, {}, &index::InFlight::offset))
    std::ranges::sort(out.in_flight, {}, &index::InFlight::offset);
}

index::SavedLine OrderedQueue::SavedLineOf(uint64_t id, const Line& line) {
  index::SavedLine saved{id, line.behind + std::ssize(line.flights), {line.flights.begin(), line.flights.end()}};
  if (line.waiting != kNone) saved.offsets.insert(std::ranges::upper_bound(saved.offsets, line.waiting), line.waiting);
  return saved;
}

}  // namespace fulmar::broker
