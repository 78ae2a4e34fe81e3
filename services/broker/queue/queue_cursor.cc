#include "services/broker/queue/queue_cursor.h"

#include <algorithm>

namespace fulmar::broker {

bool QueueCursor::Done(int64_t offset) const {
  if (offset < cursor_) return true;
  if (ranges_.empty()) return false;
  auto it = ranges_.upper_bound(offset);
  return it != ranges_.begin() && offset < std::prev(it)->second;
}

bool QueueCursor::MarkDone(int64_t offset) {
  if (offset == cursor_) {  // the way of a consumer that acknowledges in order: no allocation
    ++cursor_;
    Absorb();
    return true;
  }
  if (Done(offset)) return false;
  MarkRunDone(offset, offset + 1);
  return true;
}

void QueueCursor::MarkRunDone(int64_t begin, int64_t end) {
  auto next = ranges_.upper_bound(begin);
  if (next != ranges_.end()) end = std::min(end, next->first);
  done_above_ += end - begin;
  if (next != ranges_.end() && next->first == end) {
    end = next->second;
    next = ranges_.erase(next);
  }
  if (next != ranges_.begin() && std::prev(next)->second == begin) {
    std::prev(next)->second = end;
  } else {
    ranges_.emplace_hint(next, begin, end);
  }
  Absorb();
}

void QueueCursor::Reopen(int64_t offset) {
  int64_t end = cursor_;  // of the done offsets that follow it
  if (offset < cursor_) {
    done_above_ += end - offset - 1;
    cursor_ = offset;
  } else {
    const auto range = std::prev(ranges_.upper_bound(offset));
    end = range->second;
    range->second = offset;
    if (range->first == offset) ranges_.erase(range);
    --done_above_;
  }
  if (offset + 1 < end) ranges_.emplace(offset + 1, end);
}

int64_t QueueCursor::NextOpen(int64_t offset) const {
  if (offset < cursor_) offset = cursor_;
  auto it = ranges_.upper_bound(offset);
  if (it != ranges_.begin() && offset < std::prev(it)->second) return std::prev(it)->second;
  return offset;
}

int64_t QueueCursor::MoveUp(int64_t to) {
  if (to <= cursor_) return 0;
  int64_t open = to - cursor_;
  cursor_ = to;
  while (!ranges_.empty() && ranges_.begin()->first < to) {
    const auto [begin, end] = *ranges_.begin();
    open -= std::min(end, to) - begin;
    done_above_ -= end - begin;
    ranges_.erase(ranges_.begin());
    if (end > to) {
      ranges_.emplace(to, end);
      done_above_ += end - to;
    }
  }
  Absorb();
  return open;
}

void QueueCursor::Reset(int64_t to, absl::Span<const index::OffsetRange> done_above) {
  cursor_ = to;
  ranges_.clear();
  done_above_ = 0;
  for (const index::OffsetRange& range : done_above) {
    const int64_t begin = std::max(range.begin, done_end());
    if (range.end <= begin) continue;
    done_above_ += range.end - begin;
    if (!ranges_.empty() && ranges_.rbegin()->second == begin) {
      ranges_.rbegin()->second = range.end;
    } else {
      ranges_.emplace(begin, range.end);
    }
  }
  Absorb();
}

std::vector<index::OffsetRange> QueueCursor::RangesAbove() const {
  std::vector<index::OffsetRange> out;
  out.reserve(ranges_.size());
  for (const auto& [begin, end] : ranges_) out.push_back({begin, end});
  return out;
}

std::optional<index::OffsetRange> QueueCursor::RangeFrom(int64_t offset) const {
  auto range = ranges_.upper_bound(offset);
  if (range != ranges_.begin() && offset < std::prev(range)->second) --range;
  if (range == ranges_.end()) return std::nullopt;
  return index::OffsetRange{range->first, range->second};
}

// Ranges that the cursor has reached become part of what lies below it.
void QueueCursor::Absorb() {
  while (!ranges_.empty() && ranges_.begin()->first <= cursor_) {
    const auto [begin, end] = *ranges_.begin();
    done_above_ -= end - begin;
    cursor_ = std::max(cursor_, end);
    ranges_.erase(ranges_.begin());
  }
}

}  // namespace fulmar::broker
