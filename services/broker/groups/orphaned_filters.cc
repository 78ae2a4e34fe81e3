#include "services/broker/groups/orphaned_filters.h"

namespace fulmar::broker {

void OrphanedFilters::Keep(const std::string& group, const std::string& topic, Takers& takers) {
  Kept kept{.since_ms = context_.NowMs(), .filters = {}};
  for (const Takers::Taker& taker : takers.all()) {
    const bool may_have_member = !taker.members.empty() || taker.elsewhere ||
                                 taker.inherited_until_ms > kept.since_ms || taker.until_ms == Takers::kUntilRevoked;
    if (may_have_member && taker.IsOfGroup()) kept.filters.emplace_back(taker.filter, taker.max_bytes);
  }
  if (kept.filters.empty()) return;
  ForgetOld();
  by_age_.emplace_back(kept.since_ms, Names(group, topic));
  kept_[by_age_.back().second] = std::move(kept);
}

void OrphanedFilters::GiveTo(const std::string& group, const std::string& topic, Takers& takers) {
  if (kept_.empty()) return;
  ForgetOld();
  const auto found = kept_.extract({group, topic});
  if (found.empty() || found.mapped().since_ms < OldestMs()) return;
  const Kept& kept = found.mapped();
  const int64_t at_most_until_ms = kept.since_ms + absl::ToInt64Milliseconds(context_.options.auto_renew_limit);
  for (const auto& [filter, max_bytes] : kept.filters)
    takers.Remember(filter, max_bytes, /*until_ms=*/0, at_most_until_ms).is_revoked = true;
}

int64_t OrphanedFilters::OldestMs() const {
  return context_.NowMs() - absl::ToInt64Milliseconds(context_.options.auto_renew_limit);
}

// A few at a time, which is more than were added.
void OrphanedFilters::ForgetOld() {
  const int64_t oldest_ms = OldestMs();
  for (int left = 16; left > 0 && !by_age_.empty() && by_age_.front().first < oldest_ms; --left, by_age_.pop_front()) {
    const auto kept = kept_.find(by_age_.front().second);
    if (kept != kept_.end() && kept->second.since_ms < oldest_ms) kept_.erase(kept);
  }
}

}  // namespace fulmar::broker
