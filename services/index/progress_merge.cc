// How the stored copies of one queue's progress become one. broker/queue/copy_chain.h says how they are written.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/index/progress.h"

namespace fulmar::index {
namespace {

using common::SlicedWork;
using CopiesInChain = std::vector<const QueueProgress*>;
using FlightsByOffset = absl::btree_map<int64_t, const InFlight*>;

auto QueueOfCopy(const QueueProgress& copy) { return std::tie(copy.group, copy.topic_id, copy.queue, copy.instance); }

void SortCopies(std::vector<QueueProgress>& copies) {
  const auto order = [](const QueueProgress& copy) {
    return std::tuple_cat(QueueOfCopy(copy), std::tie(copy.sequence, copy.changes_since));
  };
  if (!std::ranges::is_sorted(copies, {}, order)) std::ranges::sort(copies, {}, order);
}

// Returns `whole`, and those of the `changes` that count.
CopiesInChain ChainFrom(const QueueProgress& whole, std::span<const QueueProgress> changes) {
  CopiesInChain chain{&whole};
  if (whole.ordered && whole.lines.empty() && LowestOpen(whole) < whole.cursor) return chain;  // Changes need lines.
  size_t complete = 1;
  for (const QueueProgress& copy : changes) {
    if (copy.changes_since != chain.back()->sequence || copy.ordered != whole.ordered) continue;
    chain.push_back(&copy);
    if (copy.part != Part::kNotLast && copy.sequence >= whole.whole_at) complete = chain.size();
  }
  chain.resize(complete);
  return chain;
}

// Returns how many elements it has removed. To free a million at once would be a long step.
template <class Map>
size_t FreeSome(Map& map) {
  const size_t some = std::min<size_t>(map.size(), common::kVisitsPerSlice);
  map.erase(map.begin(), std::next(map.begin(), static_cast<ptrdiff_t>(some)));
  return some;
}

// Ranges of offsets that neither overlap nor touch.
class DoneRanges {
 public:
  void Add(OffsetRange range) {
    auto next = ends_.upper_bound(range.begin);
    if (next != ends_.begin() && std::prev(next)->second >= range.begin) range.begin = (--next)->first;
    for (; next != ends_.end() && next->first <= range.end; next = ends_.erase(next))
      range.end = std::max(range.end, next->second);
    ends_.emplace_hint(next, range.begin, range.end);
  }
  void Remove(int64_t offset) {
    auto range = ends_.upper_bound(offset);
    if (range == ends_.begin() || (--range)->second <= offset) return;
    const int64_t end = std::exchange(range->second, offset);
    if (range->first == offset) ends_.erase(range);
    if (offset + 1 < end) ends_.emplace(offset + 1, end);
  }
  const absl::btree_map<int64_t, int64_t>& ends() const { return ends_; }

 private:
  absl::btree_map<int64_t, int64_t> ends_;  // by their begin
};

// The last copy that names an offset says what has become of it.
SlicedWork MergeOffsets(const CopiesInChain& chain, FlightsByOffset& flights, QueueProgress& merged) {
  DoneRanges done;
  for (const QueueProgress* const copy : chain) {
    for (const OffsetRange& range : copy->acked) {
      flights.erase(flights.lower_bound(range.begin), flights.lower_bound(range.end));
      done.Add(range);
      co_yield 1;
    }
    for (const int64_t open : copy->open) {
      flights.erase(open);
      done.Remove(open);
      co_yield 1;
    }
    for (const InFlight& message : copy->in_flight) {
      flights.insert_or_assign(flights.end(), message.offset, &message);
      done.Remove(message.offset);
      co_yield 1;
    }
    co_yield 1;
  }
  flights.erase(flights.begin(), flights.lower_bound(merged.cursor));
  merged.acked.reserve(done.ends().size());
  for (const auto& [begin, end] : done.ends()) {
    if (end > merged.cursor) merged.acked.push_back({std::max(begin, merged.cursor), end});
    co_yield 1;
  }
}

// The last copy that names a head says all about its line.
SlicedWork MergeLines(const CopiesInChain& chain, FlightsByOffset& flights, QueueProgress& merged) {
  absl::btree_map<int64_t, std::pair<const QueueProgress*, const SavedLine*>> lines;
  for (const QueueProgress* const copy : chain) {
    for (const OffsetRange& range : copy->acked) {
      lines.erase(lines.lower_bound(range.begin), lines.lower_bound(range.end));
      co_yield 1;
    }
    for (const SavedLine& line : copy->lines) {
      lines.insert_or_assign(lines.end(), line.offsets.front(), std::pair(copy, &line));
      co_yield 1;
    }
    co_yield 1;
  }
  merged.lines.reserve(lines.size());
  for (const auto& [head, last] : lines) {
    const auto& [copy, line] = last;
    if (std::ranges::binary_search(copy->open, head)) merged.open.push_back(head);
    for (const int64_t offset : line->offsets) {
      if (const InFlight* const message = FindInFlight(*copy, offset))
        flights.insert_or_assign(flights.end(), offset, message);
    }
    merged.lines.push_back(*line);
    co_yield line->offsets.size();
  }
  while (!lines.empty()) co_yield FreeSome(lines) / 16;
}

// Returns a whole copy without offsets. Every change repeats all the other fields, so the last one has their values.
QueueProgress NotesOf(const CopiesInChain& chain) {
  QueueProgress merged = *chain.back();
  merged.acked.clear();
  merged.in_flight.clear();
  merged.open.clear();
  merged.lines.clear();
  merged.changes_since = 0;
  merged.part = Part::kNone;
  // Earlier versions wrote the members only in whole copies.
  const auto names_members = std::find_if(chain.rbegin(), chain.rend() - 1, [](const QueueProgress* copy) {
    return copy->part != Part::kNone || !copy->members.empty();
  });
  merged.members = (*names_members)->members;
  return merged;
}

// The first of the copies is a whole one, and becomes the result.
SlicedWork PutInChanges(std::span<QueueProgress> copies) {
  const CopiesInChain chain = ChainFrom(copies.front(), copies.subspan(1));
  if (chain.size() == 1) co_return;
  QueueProgress merged = NotesOf(chain);
  FlightsByOffset flights;
  SlicedWork merge = merged.ordered ? MergeLines(chain, flights, merged) : MergeOffsets(chain, flights, merged);
  while (!merge.Resume()) co_yield 0;
  merged.in_flight.reserve(flights.size());
  for (const auto& [offset, message] : flights) {
    merged.in_flight.push_back(*message);
    co_yield 1;
  }
  while (!flights.empty()) co_yield FreeSome(flights) / 16;
  copies.front() = std::move(merged);
}

}  // namespace

SlicedWork MergeChangesInSlices(std::vector<QueueProgress>& copies) {
  SortCopies(copies);
  size_t merged = 0;
  for (size_t first = 0, end = 1; first < copies.size(); first = end++) {
    QueueProgress& whole = copies[first];
    while (end < copies.size() && copies[end].changes_since != 0 && QueueOfCopy(copies[end]) == QueueOfCopy(whole))
      ++end;
    if (whole.changes_since != 0) continue;
    if (end > first + 1) {
      for (SlicedWork merge = PutInChanges(std::span(copies).subspan(first, end - first)); !merge.Resume();) co_yield 0;
    }
    for (size_t change = first + 1; change < end; ++change) {
      co_yield 1 + (EntriesOf(copies[change]) / 64);
      copies[change] = {};
    }
    whole.replaces_changes = end > first + 1;
    whole.whole_at = 0;
    if (merged++ != first) copies[merged - 1] = std::move(whole);
  }
  copies.resize(merged);
}

std::vector<QueueProgress> MergeChanges(std::vector<QueueProgress> copies) {
  MergeChangesInSlices(copies).Finish();
  return copies;
}

}  // namespace fulmar::index
