#include "services/broker/groups/progress_writes.h"

#include "services/common/base/status.h"

namespace fulmar::broker {

ProgressWrites ProgressWrites::ForNewProgress() const {
  ProgressWrites next = *this;
  next.last_copied_ = next.whole_bytes_ = next.changes_bytes_ = 0;
  next.last_sink_ = Sink::kNone;
  next.marked_ = false;
  return next;
}

void ProgressWrites::ContinueFrom(const index::QueueProgress& adopted) {
  sequence_ = adopted.sequence;
  changes_at_service_ = changes_in_log_ = adopted.replaces_changes;
  Keep();
}

uint64_t ProgressWrites::BeginCopy(Sink sink) {
  marked_ = false;
  sent_ |= sink == Sink::kService;
  return ++sequence_;
}

void ProgressWrites::EndCopyOfChanges(Sink sink, index::QueueProgress& copy) {
  FULMAR_CHECK(last_sink_ == sink && was_copied(), "changes of progress follow no copy");
  copy.changes_since = std::exchange(last_copied_, copy.sequence);
  changes_bytes_ += index::MaxEncodedBytes(copy);
  HasChangesIn(sink) = true;
}

void ProgressWrites::EndWholeCopy(Sink sink, index::QueueProgress& copy) {
  copy.replaces_changes = std::exchange(HasChangesIn(sink), false);
  whole_bytes_ = index::MaxEncodedBytes(copy);
  changes_bytes_ = 0;
  last_sink_ = sink;
  last_copied_ = copy.sequence;
}

void ProgressWrites::NameRepeatedCopy(index::QueueProgress& copy) const {
  copy.sequence = sequence_;
  copy.replaces_changes = changes_in_log_;
}

void ProgressWrites::DoubtLastCopy() {
  MakeNextCopyWhole();
  changes_at_service_ = changes_in_log_ = true;
}

void ProgressWrites::FindAtService(uint64_t sequence) {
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
