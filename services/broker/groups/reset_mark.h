#ifndef FULMAR_BROKER_GROUPS_RESET_MARK_H_
#define FULMAR_BROKER_GROUPS_RESET_MARK_H_

#include <cstdint>
#include <optional>

#include "services/broker/base/serials.h"
#include "services/broker/state/receipt_handle.h"
#include "services/common/base/ids.h"
#include "services/index/notes/member_notes.h"

namespace fulmar::broker {

// When a group was last reset in one queue, as a moment in the order of deliveries.
//
// A leader honours handles of earlier leaders even if it knows nothing of their delivery, because the progress may lag.
// A delivery that a reset has wiped out looks the same, and only this mark tells them apart.
//
// Pure data. `term` and `serials` are always those of the present leader.
class ResetMark {
 public:
  ResetMark() = default;
  // The reset happens now.
  ResetMark(Term term, const Serials& serials, std::optional<int64_t> offset = std::nullopt)
      : note_{.term = term, .at = serials.mark(), .saved_at = serials.mark(), .offset = offset} {}

  static ResetMark Restore(const index::QueueProgress& saved, Term term, const Serials& serials);
  void SaveTo(index::QueueProgress& progress, Term term, const Serials& serials);

  // Whether this handle was made before the reset.
  bool Voids(const ReceiptHandle& handle) const;
  // Whether the reset came at or after this moment. `mark` is Serials::mark() in that term.
  bool Follows(Term term, uint64_t mark) const { return term < note_.term || (term == note_.term && mark <= note_.at); }
  // From here on, no reset has skipped a message. Earlier versions did not store that.
  std::optional<int64_t> offset() const { return note_.offset; }

 private:
  index::ResetNote note_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_RESET_MARK_H_
