// How a GroupQueue accounts for its messages. Each place that ends a message counts it, and the lag is kept apart from
// that. So Unexplained() finds a place that does not count.
#include <memory>

#include "services/broker/queue/group_queue.h"

namespace fulmar::broker {

index::QueueCounts GroupQueue::counts() const {
  return tally_ != nullptr ? tally_->counts : index::QueueCounts{.began = DoneInAll()};
}

GroupQueue::Tally& GroupQueue::BeginTally() {
  tally_ = std::make_unique<Tally>(Tally{.counts = counts()});
  return *tally_;
}

index::Balance GroupQueue::BalanceBelow(int64_t end) const {
  const index::QueueCounts now = counts();
  return {.offered = now.OfferedBelow(end), .waiting = Lag(end), .ended = now.ended};
}

int64_t GroupQueue::Unexplained() const {
  const index::QueueCounts now = counts();
  return DoneInAll() - (now.began - now.also_offered + now.ended.Sum());
}

int64_t GroupQueue::BookUnexplained() {
  // The parts of a balance that has forgotten messages still add up, until these count as offered again.
  if (const int64_t offer = counts().OfferedBelow(0); offer < stored_offer_)
    tally().counts.also_offered += stored_offer_ - offer;
  stored_offer_ = counts().OfferedBelow(0);
  const int64_t unexplained = Unexplained();
  if (unexplained != 0) tally().counts.ended.unexplained += unexplained;
  return unexplained;
}

void GroupQueue::ContinueCounts(const std::optional<index::QueueCounts>& earlier, Gaps gaps) {
  tally_.reset();
  stored_offer_ = earlier.value_or(counts()).OfferedBelow(0);
  if (!earlier.has_value() || *earlier == counts()) return;
  index::QueueCounts& now = tally().counts = *earlier;
  const int64_t more_done = Unexplained();
  if (more_done < 0) now.also_offered -= more_done;
  if (more_done > 0 && channels() != nullptr) now.ended[index::Outcome::kUnread] += more_done;
  if (more_done > 0 && gaps == Gaps::kPossible) now.ended[index::Outcome::kCompacted] += more_done;
}

void GroupQueue::StartAt(int64_t offset) {
  const int64_t before = tally().counts.ended[index::Outcome::kSkipped];
  MoveUp(offset, index::Outcome::kSkipped);
  if (stored_offer_ != kNeverStored) return;
  index::QueueCounts& now = tally().counts;
  now.began += std::exchange(now.ended[index::Outcome::kSkipped], before) - before;
}

void GroupQueue::MoveTo(int64_t cursor, index::Outcome of_passed) {
  Tally& own = tally();
  // Only below this point can one move both pass open messages and open done ones. Beyond it, that would be slow.
  if (cursor < cursor_.done_end()) MoveUp(cursor, of_passed);
  const int64_t before = DoneInAll();
  ResetTo(cursor);
  const int64_t more_done = DoneInAll() - before;
  if (more_done > 0) own.counts.ended[of_passed] += more_done;
  if (more_done < 0) own.counts.also_offered -= more_done;
  own.passed_over = {};
}

void GroupQueue::Commit(int64_t offset) {
  tally().passed_over.TakeBelow(offset, [this](int64_t to, index::Outcome how) { MoveUp(to, how); });
}

void GroupQueue::CountNeverStored(int64_t messages) {
  tally().counts.also_offered += messages;
  tally().counts.ended[index::Outcome::kDropped] += messages;
}

}  // namespace fulmar::broker
