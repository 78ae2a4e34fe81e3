#include "services/broker/groups/reset_mark.h"

namespace fulmar::broker {
namespace {

// Half a round of serials counts as given out after the last save, and the other half before it.
constexpr uint64_t kSerialsAfterSave = uint64_t{1} << 31;

}  // namespace

ResetMark ResetMark::Restore(const index::QueueProgress& saved, Term term, const Serials& serials) {
  ResetMark mark;
  mark.note_ = index::ResetNoteOf(saved);
  // A snapshot of a volume sets the terms back. The mark must not void handles that are yet to be made.
  const bool is_ahead = mark.note_.term > term || (mark.note_.term == term && mark.note_.at > serials.mark());
  return is_ahead ? ResetMark(term, serials) : mark;
}

void ResetMark::SaveTo(index::QueueProgress& progress, Term term, const Serials& serials) {
  if (note_.term.value == 0) return;
  if (term == note_.term) note_.saved_at = serials.mark();
  index::AddNote(note_, progress);
}

bool ResetMark::Voids(const ReceiptHandle& handle) const {
  if (handle.term != note_.term) return handle.term < note_.term;
  return Serials(note_.saved_at + kSerialsAfterSave).IsBefore(handle.serial, note_.at);
}

}  // namespace fulmar::broker
