#include "services/broker/groups/dismissals.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace fulmar::broker {

void Dismissals::Add(int64_t offset) {
  constexpr size_t kMostRuns = 5'000;  // about 70 kB in the stored progress
  auto run = std::ranges::lower_bound(ranges_, offset, {}, &index::OffsetRange::end);
  if (run == ranges_.end() || run->begin > offset + 1) run = ranges_.insert(run, {offset, offset});
  *run = {std::min(run->begin, offset), std::max(run->end, offset + 1)};
  if (const auto next = std::next(run); next != ranges_.end() && next->begin == run->end) {
    run->end = next->end;
    ranges_.erase(next);
  }
  if (ranges_.size() > kMostRuns) ranges_.erase(ranges_.begin());
}

void Dismissals::CutAt(int64_t end) {
  std::erase_if(ranges_, [end](const index::OffsetRange& run) { return run.begin >= end; });
  if (!ranges_.empty()) ranges_.back().end = std::min(ranges_.back().end, end);
}

void Dismissals::ApplyTo(GroupQueue& progress) const {
  if (progress.ordered() != nullptr) return;  // such a progress says nothing about dead letters
  for (const index::OffsetRange& run : ranges_) progress.MarkAllDone(run);
}

}  // namespace fulmar::broker
