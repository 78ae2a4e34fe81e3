#include "services/client/producer/intake.h"

namespace fulmar::client::internal {

Status GroupStopped(const PendingSend& send) {
  return {Code::kGroupStopped, "an earlier message of group '" + std::string(send.message_group) + "' in topic '" +
                                   *send.topic + "' has failed; call Resume() to go on"};
}

bool Intake::HasBatchLocked() const {
  return !fresh_.empty() && (fresh_.size() >= options_.batch.max_messages || fresh_bytes_ >= options_.batch.max_bytes);
}

bool Intake::HasRoomLocked(size_t bytes) const {
  return messages_ == 0 || (messages_ < options_.buffer.max_messages && bytes_ + bytes <= options_.buffer.max_bytes);
}

Result<Intake::Wake> Intake::Add(SendPtr& send, WhenFull when_full) {
  std::unique_lock lock(mutex_);
  const auto fits = [&] { return !send->is_async || HasRoomLocked(send->bytes); };
  if (when_full == WhenFull::kBlock) room_.wait_until(lock, send->deadline, [&] { return closed_ || fits(); });
  if (closed_) return Closed();
  if (!stopped_.empty() && stopped_.contains(GroupOf(*send))) return GroupStopped(*send);
  if (!fits())
    return Status(Code::kBufferFull, "the producer's buffer is full with " + std::to_string(messages_) +
                                         " messages of " + std::to_string(bytes_) + " bytes");
  if (send->is_async) {
    ++messages_;
    bytes_ += send->bytes;
  }
  const BatchOptions& batch = options_.batch;
  if (fresh_.empty()) {
    linger_end_ = After(batch.linger);
    fresh_.reserve(batch.max_messages);
  }
  fresh_bytes_ += send->bytes;
  const bool is_full = !fits();
  // Lingering may take at most half of a send's time.
  const bool is_urgent = !send->is_async || std::chrono::floor<Duration>(send->deadline - linger_end_) < batch.linger;
  fresh_.push_back(std::move(send));
  const Wake needed = is_full || is_urgent || HasBatchLocked() ? Wake::kNow : Wake::kAfterLinger;
  if (needed <= asked_) return Wake::kNoNeed;
  return asked_ = needed;
}

Intake::Taken Intake::Take() {
  const std::lock_guard lock(mutex_);
  asked_ = HasBatchLocked() ? Wake::kAfterLinger : Wake::kNoNeed;
  fresh_bytes_ = 0;
  return {std::exchange(fresh_, {}), asked_ == Wake::kAfterLinger};
}

void Intake::Release(size_t messages, size_t bytes) {
  std::unique_lock lock(mutex_);
  messages_ -= messages;
  bytes_ -= bytes;
  lock.unlock();
  room_.notify_all();
}

void Intake::Stop(const GroupName& group) {
  const std::lock_guard lock(mutex_);
  stopped_.insert(group);
}

Sends Intake::StopAndTake(const GroupName& group) {
  const std::lock_guard lock(mutex_);
  stopped_.insert(group);
  Sends taken;
  for (SendPtr& send : std::exchange(fresh_, {})) {
    Sends& place = GroupOf(*send) == group ? taken : fresh_;
    place.push_back(std::move(send));
  }
  return taken;
}

void Intake::Resume(const GroupName& group) {
  const std::lock_guard lock(mutex_);
  stopped_.erase(group);
}

void Intake::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  room_.notify_all();
}

}  // namespace fulmar::client::internal
