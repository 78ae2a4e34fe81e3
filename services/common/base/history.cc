#include "services/common/base/history.h"

namespace fulmar {
namespace {

// The smallest jump: more elections than the lost log can have seen since the copy was made.
constexpr int64_t kTermsAhead = 1'000'000;
// The terms of two histories are at least this far apart.
constexpr int64_t kTermsOfHistory = 10'000;
// A prime number of steps, so that a daily job does not meet the same one again. The largest jump is 2e8.
constexpr int64_t kHistorySteps = 10'007;

// No term of an earlier history reaches this one. It is 0 in the first history.
Term FirstTermOf(const Epoch& epoch) {
  if (epoch.history.first_term != Term() || epoch.term.value < kTermsAhead) return epoch.history.first_term;
  return {epoch.term.value - kTermsOfHistory + 1};
}

}  // namespace

bool IsRestored(const Epoch& epoch) { return FirstTermOf(epoch) != Term(); }

bool IsBeforeRestore(Term then, const Epoch& now) { return then < FirstTermOf(now); }

bool WasRestoredSince(const Epoch& then, const Epoch& now) {
  if (!IsRestored(now) || IsParentOf(now.history, then.history)) return false;
  if (now.history.first_term != Term() && now.history.id != 0 && then.history.id != 0)
    return now.history.id != then.history.id;
  // A second restore of one backup can have a lower term than the first.
  return IsBeforeRestore(then.term, now) || IsBeforeRestore(now.term, then);
}

Kinship KinshipOf(const Epoch& one, const Epoch& other) {
  const bool have_ids = one.history.id != 0 && other.history.id != 0;
  if (have_ids && one.history.id == other.history.id) return Kinship::kSame;
  if (IsParentOf(one.history, other.history)) return Kinship::kEarlier;
  if (IsParentOf(other.history, one.history)) return Kinship::kLater;
  // A shard changes its cluster when the offset service starts empty, and a replica may have missed that.
  const bool share_parent = one.history.parent != 0 && one.history.parent == other.history.parent;
  if (!share_parent && AreOfTwoClusters(one.history, other.history)) return Kinship::kUnrelated;
  if (IsBeforeRestore(one.term, other)) return Kinship::kEarlier;
  if (IsBeforeRestore(other.term, one)) return Kinship::kLater;
  return have_ids ? Kinship::kUnrelated : Kinship::kSame;
}

Term FirstTermByChoice(Term last, uint64_t choice) {
  const auto steps = static_cast<int64_t>(choice % kHistorySteps);
  const int64_t number = (last.value + kTermsAhead) / kTermsOfHistory + 1 + 2 * steps;
  return {(number | 1) * kTermsOfHistory};  // It is odd, so the term is never a multiple of kTermsAhead.
}

// The time says where the jump ends, and not how long it is, because two jumps could add up to a third. So histories
// that begin in different seconds, less than kHistorySteps apart, never share their terms.
Term FirstTermByTime(Term last, std::optional<absl::Time> now) {
  if (!now) return {last.value + kTermsAhead};
  const int64_t steps_so_far = FirstTermByChoice(last, 0).value / (2 * kTermsOfHistory) % kHistorySteps;
  return FirstTermByChoice(last, static_cast<uint64_t>(absl::ToUnixSeconds(*now) + kHistorySteps - steps_so_far));
}

int64_t NumberInBuckets(Term term) {
  return term.value < kTermsAhead || term.value % kTermsAhead < kTermsOfHistory ? 0 : term.value / kTermsOfHistory;
}

bool CanReach(Term from, Term to) {
  constexpr int64_t kLargestStep = 1'000'000'000;  // Five of the largest jumps.
  return to.value - from.value <= kLargestStep;
}

}  // namespace fulmar
