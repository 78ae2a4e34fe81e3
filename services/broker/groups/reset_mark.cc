#include "services/broker/groups/reset_mark.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace fulmar::broker {
namespace {

constexpr char kResetMarkPrefix[] = "#reset ";  // no SQL filter can begin so
// Half a round of serials counts as given out after the last save, and the other half before it.
constexpr uint64_t kSerialsAfterSave = uint64_t{1} << 31;

}  // namespace

ResetMark ResetMark::Restore(const index::QueueProgress& saved, Term term, const Serials& serials) {
  for (const index::MemberWish& member : saved.members) {
    absl::string_view text = member.expression;
    if (!member.sql || !absl::ConsumePrefix(&text, kResetMarkPrefix)) continue;
    const std::pair<absl::string_view, absl::string_view> words = absl::StrSplit(text, ' ');
    ResetMark mark;
    mark.saved_at_ = member.max_bytes;
    if (!absl::SimpleAtoi(words.first, &mark.term_.value) || !absl::SimpleAtoi(words.second, &mark.at_)) continue;
    // A snapshot of a volume sets the terms back. The mark must not void handles that are yet to be made.
    const bool is_ahead = mark.term_ > term || (mark.term_ == term && mark.at_ > serials.mark());
    return is_ahead ? ResetMark(term, serials) : mark;
  }
  return {};
}

void ResetMark::SaveTo(index::QueueProgress& progress, Term term, const Serials& serials) {
  if (term_.value == 0) return;
  if (term == term_) saved_at_ = serials.mark();
  progress.members.push_back(
      {.sql = true, .expression = absl::StrCat(kResetMarkPrefix, term_.value, " ", at_), .max_bytes = saved_at_});
}

bool ResetMark::Voids(const ReceiptHandle& handle) const {
  if (handle.term != term_) return handle.term < term_;
  return Serials(saved_at_ + kSerialsAfterSave).IsBefore(handle.serial, at_);
}

}  // namespace fulmar::broker
