#include "services/broker/state/queue_bytes.h"

#include <algorithm>
#include <vector>

#include "services/common/base/status.h"

namespace fulmar::broker {

absl::Status QueueBytes::Count(const QueueEntries& index, const Queue& queue, size_t& budget) {
  constexpr size_t kReadAtOnce = 1024;
  if (end_ < queue.counters.min || end_ > queue.counters.next || compactions_ != queue.compactions) *this = {};
  compactions_ = queue.compactions;
  if (end_ == 0) {
    end_ = queue.counters.min;
    first_step_ = StepAt(end_);
  }
  for (; !sums_.empty() && first_step_ < StepAt(queue.counters.min); ++first_step_) sums_.pop_front();
  while (end_ < queue.counters.next && budget > 0) {
    FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries,
                            index.Read(queue.id, end_, queue.counters.next, std::min(kReadAtOnce, budget)));
    for (const index::QueueEntry& entry : entries) {
      CountTo(entry.offset + 1);
      total_ += entry.length;
    }
    if (entries.empty()) CountTo(queue.counters.next);
    budget -= entries.size();
  }
  return absl::OkStatus();
}

// Usually one further; more over the gaps that compaction has left.
void QueueBytes::CountTo(int64_t end) {
  for (int64_t step = StepAt(end_); step < StepAt(end); ++step) {
    if (sums_.empty()) first_step_ = step;
    sums_.push_back(total_);
  }
  end_ = end;
}

absl::StatusOr<uint64_t> QueueBytes::From(const QueueEntries& index, const Queue& queue, int64_t offset) const {
  if (offset >= end_) return 0;
  const int64_t step = StepAt(offset);
  const bool summed = step >= first_step_ && step - first_step_ < std::ssize(sums_);
  uint64_t bytes = summed ? total_ - sums_[static_cast<size_t>(step - first_step_)] : 0;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries,
                          index.Read(queue.id, offset, summed ? step * kStep : end_, static_cast<size_t>(kStep)));
  for (const index::QueueEntry& entry : entries) bytes += entry.length;
  return bytes;
}

absl::StatusOr<uint64_t> QueueBytes::Between(const QueueEntries& index, const Queue& queue, int64_t from,
                                             int64_t to) const {
  FULMAR_ASSIGN_OR_RETURN(const uint64_t all, From(index, queue, from));
  FULMAR_ASSIGN_OR_RETURN(const uint64_t later, From(index, queue, to));
  return all - std::min(all, later);
}

}  // namespace fulmar::broker
