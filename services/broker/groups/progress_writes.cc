#include "services/broker/groups/progress_writes.h"

#include "services/common/base/status.h"

namespace fulmar::broker {

ProgressWrites ProgressWrites::ForNewProgress() const {
  ProgressWrites next = *this;
  next.was_copied_ = false;
  next.last_sink_ = Sink::kNone;
  next.marked_ = false;
  return next;
}

void ProgressWrites::ContinueFrom(const index::QueueProgress& adopted) {
  sequence_ = adopted.sequence;
  changes_at_service_ = changes_in_log_ = adopted.replaces_changes;
  Keep();
}

void ProgressWrites::BeginCopy(Sink sink) {
  marked_ = false;
  sent_ |= sink == Sink::kService;
}

void ProgressWrites::EndCopy(Sink sink, index::QueueProgress& copy) {
  const bool has_changes = copy.changes_since != 0 || copy.whole_at != 0;
  const bool had_changes = std::exchange(HasChangesIn(sink), has_changes);
  if (!has_changes) copy.replaces_changes = had_changes;
  last_sink_ = sink;
  was_copied_ = true;
}

void ProgressWrites::NameRepeatedCopy(index::QueueProgress& copy) const {
  copy.sequence = sequence_;
  copy.replaces_changes = changes_in_log_;
}

void ProgressWrites::DoubtLastCopy() {
  last_sink_ = Sink::kNone;
  changes_at_service_ = changes_in_log_ = true;
}

void ProgressWrites::FindAtService(uint64_t sequence, bool is_followed) {
  if (!was_copied_) last_sink_ = is_followed && sequence == sequence_ ? Sink::kService : Sink::kNone;
  confirmed_ = sequence;
  if (sequence <= sequence_) return;
  // The service got other data after the group was read by itself. It would take the next copies for late ones.
  sequence_ = sequence + 1;
  DoubtLastCopy();
}

void ProgressWrites::Confirm(uint64_t sequence) {
  FULMAR_CHECK(sequence <= sequence_, "the offset service has confirmed progress that was never written");
  confirmed_ = sequence;
}

}  // namespace fulmar::broker
