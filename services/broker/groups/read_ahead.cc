#include "services/broker/groups/read_ahead.h"

#include <algorithm>
#include <utility>

#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

constexpr size_t kReadAhead = 64;       // one seek of the index costs as much as some twenty entries
constexpr size_t kMostReadAhead = 512;  // for a group that has used up smaller windows: 28 KiB

}  // namespace

absl::StatusOr<const index::QueueEntry*> ReadAhead::Read(ShardState& state, const Queue& queue, int64_t offset,
                                                         Far far) {
  if (std::exchange(edits_, queue.edits) != queue.edits) window_.clear();
  if (const index::QueueEntry* const entry = Find(offset)) return entry;
  const bool reads_on = !window_.empty() && offset == window_.back().offset + 1;
  // The last window stays in memory while the queue is idle, so large ones end before it.
  const auto left = static_cast<size_t>(std::max<int64_t>(0, queue.counters.next - offset - int64_t{kReadAhead}));
  const size_t ahead = reads_on           ? std::clamp(std::min(2 * window_.size(), left), kReadAhead, kMostReadAhead)
                       : far == Far::kNot ? 1
                                          : kReadAhead;
  FULMAR_ASSIGN_OR_RETURN(window_, state.index().Read(queue.id, offset, queue.counters.next, ahead));
  if (const index::QueueEntry* const entry = Find(offset)) return entry;
  return absl::NotFoundError("removed by retention");
}

const index::QueueEntry* ReadAhead::Find(int64_t offset) const {
  if (window_.empty()) return nullptr;
  const auto without_gaps = static_cast<size_t>(offset - window_.front().offset);
  if (without_gaps < window_.size() && window_[without_gaps].offset == offset) return &window_[without_gaps];
  const auto found = std::ranges::lower_bound(window_, offset, {}, &index::QueueEntry::offset);
  return found != window_.end() && found->offset == offset ? &*found : nullptr;
}

}  // namespace fulmar::broker
