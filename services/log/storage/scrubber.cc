#include "services/log/storage/scrubber.h"

#include <cstdint>
#include <utility>

#include "services/common/monitoring/log.h"

namespace fulmar::log {
namespace {

constexpr int64_t kScrubStepBytes = 1 << 20;

}  // namespace

void Scrubber::Add(LogPosition base) {
  waiting_.push_back(base);
  if (!std::exchange(is_due_, true)) env_.shard.Post(Guarded([this] { Step(); }));
}

void Scrubber::Clear() {
  waiting_.clear();
  cursor_.reset();
  found_.clear();
  is_read_void_ = is_reading_;
}

const RecoveredSegment* Scrubber::FirstWaiting() const {
  const RecoveredSegment* const segment = segments_.Find(waiting_.front());
  const bool is_there = segment != nullptr && segment->header.base == waiting_.front();
  return is_there && segment->header.first_index <= hooks_.settled() ? segment : nullptr;
}

void Scrubber::Step() {
  while (!waiting_.empty() && FirstWaiting() == nullptr) EndSegment();
  is_due_ = is_reading_ = !waiting_.empty();
  if (waiting_.empty()) return hooks_.on_step();
  RunOn(
      env_.reader,
      [&files = env_.files, has_moved = options_.has_moved, segment = *FirstWaiting(), from = cursor_,
       last = hooks_.settled()] {
        const bool is_local = has_moved == nullptr || !has_moved(segment.path);
        return CheckPart(files, segment, from, is_local ? last : LogIndex(), kScrubStepBytes);
      },
      [this](absl::StatusOr<CheckedPart> part) {
        is_reading_ = false;
        // A file that retention has removed may be another segment by now.
        if (!std::exchange(is_read_void_, false) && FirstWaiting() != nullptr) OnRead(std::move(part));
        env_.shard.After(pause_, Guarded([this] { Step(); }));
        hooks_.on_step();
      });
}

void Scrubber::OnRead(absl::StatusOr<CheckedPart> part) {
  if (!part.ok()) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "log_unreadable",
                     {{"shard", options_.shard_name}, {"error", part.status()}});
    return EndSegment();
  }
  found_.insert(found_.end(), part->found.begin(), part->found.end());
  cursor_ = part->next;
  if (cursor_.has_value()) return;
  const LogPosition base = waiting_.front();
  std::vector<Damage> found = std::move(found_);
  EndSegment();
  hooks_.on_checked(base, std::move(found));
}

void Scrubber::EndSegment() {
  waiting_.pop_front();
  cursor_.reset();
  found_.clear();
}

}  // namespace fulmar::log
