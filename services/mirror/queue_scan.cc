#include "services/mirror/queue_scan.h"

#include <algorithm>

#include "services/classic/wire/batch.h"
#include "services/common/base/status.h"

namespace fulmar::mirror {
namespace {

constexpr size_t kMostRanges = 10'000;  // Fulmar takes no more.

bool IsConsumed(const std::optional<Origin>& origin, const Positions& positions) {
  if (!origin) return false;
  const auto position = positions.find(origin->queue);
  return position != positions.end() && origin->offset < position->second;
}

}  // namespace

absl::StatusOr<bool> IsAhead(Target& target, const TargetQueue& queue, int64_t cursor, const Positions& consumed) {
  for (int64_t at = std::max<int64_t>(cursor - QueueScan::kMostInARow, 0); at < cursor;) {
    FULMAR_ASSIGN_OR_RETURN(const Target::Page page, target.Origins(queue, at));
    for (const auto& [offset, origin] : page.messages) {
      if (offset < cursor && !IsConsumed(origin, consumed)) return true;
    }
    at = page.next > at ? page.next : cursor;
  }
  return false;
}

absl::Status QueueScan::RunAll(Target& target, const TargetQueue& queue, int64_t end,
                               std::span<QueueScan* const> scans) {
  std::vector<QueueScan*> running(scans.begin(), scans.end());
  while (true) {
    std::erase_if(running, [end](const QueueScan* scan) { return scan->at_ >= end; });
    if (running.empty()) return absl::OkStatus();
    const int64_t from = (*std::ranges::min_element(running, {}, &QueueScan::at_))->at_;
    FULMAR_ASSIGN_OR_RETURN(const Target::Page page, target.Origins(queue, from));
    if (page.next <= from) return absl::OkStatus();
    std::erase_if(running, [&page](QueueScan* scan) { return !scan->Take(page); });
  }
}

// A page lacks the offsets whose messages have expired. Nobody needs them.
bool QueueScan::Take(const Target::Page& page) {
  for (const auto& [offset, origin] : page.messages) {
    if (offset < at_) continue;
    if (IsConsumed(origin, *consumed_)) {
      needed_in_a_row_ = 0;
      PassTo(offset + 1);
      continue;
    }
    PassTo(offset);
    ++at_;
    ++needed_;
    is_blocked_ = is_blocked_ || origin.has_value();
    if (!is_blocked_) {
      resume_ = {.offset = at_, .direct = needed_};
    } else if (++needed_in_a_row_ == kMostInARow) {
      return false;
    }
  }
  PassTo(page.next);
  return true;
}

void QueueScan::PassTo(int64_t offset) {
  if (offset <= at_) return;
  if (needed_ == 0) {
    cursor_ = offset;
  } else if (!ranges_.empty() && ranges_.back().second == at_) {
    ranges_.back().second = offset;
  } else if (ranges_.size() < kMostRanges) {
    ranges_.emplace_back(at_, offset);
  }
  at_ = offset;
  if (!is_blocked_) resume_.offset = at_;
}

std::vector<Target::Consumed> QueueScan::Requests(std::optional<int64_t> cursor_before) const {
  std::vector<Target::Consumed> requests;
  if (cursor_ > cursor_before) requests.push_back({.cursor = cursor_});
  int64_t room = 0;
  for (auto [begin, end] : ranges_) {
    while (begin < end) {
      if (room == 0) {
        requests.emplace_back();
        room = classic::kMaxBatchEntries;
      }
      const int64_t size = std::min(end - begin, room);
      requests.back().ranges.emplace_back(begin, begin + size);
      begin += size;
      room -= size;
    }
  }
  return requests;
}

int64_t QueueScan::Repeats(int64_t done) const { return std::max<int64_t>(at_ - done - needed_, 0); }

}  // namespace fulmar::mirror
