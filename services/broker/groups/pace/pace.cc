#include "services/broker/groups/pace/pace.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace fulmar::broker {
namespace {

// Jobs that take less than this are quick. Their rate decides the allowance, and it is counted for this long at most.
constexpr int64_t kSoonMs = 1000;
// A fast member needs its rate times the round trip. The margin covers a trial's drain, and short stalls.
constexpr int64_t kRoundTripsAhead = 4, kStallMs = 32;
// Half of what a window counts is spare, and that should fill an answer.
constexpr int64_t kLeastInShortWindow = 64;
constexpr int64_t kFirstAllowance = 32;
// The acknowledgements of a fast member pass each other on their way, so younger messages do not count as overtaken.
constexpr int64_t kOvertakenAfterMs = kSoonMs / 4;
// Three times this long without a finished message doubles the allowance.
constexpr int64_t kSilenceMs = 15'000;
// A trial idles the listeners for about half a job. The second bound counts if jobs differ, or have become longer.
constexpr int64_t kJobsBetweenTrials = 32, kStaysBetweenTrials = 8;
constexpr int64_t kSamplesOfTrial = 4;

}  // namespace

Pace::Pace(int64_t shown_by_others) : guess_(shown_by_others > 0 ? shown_by_others : kGuessedListeners) {}

int64_t Pace::ShownListeners() const { return guess_ == 0 && stay_ms_ >= kSoonMs ? listeners_ : 0; }

// ---- the allowance

int64_t Pace::Allowance(int64_t now_ms) const {
  const int64_t usual = UsualAllowance(now_ms);
  if (const int64_t overdue_ms = OverdueMs(now_ms); overdue_ms > 0) {
    if (held_ < usual || (finished_ms_ == kLongAgoMs && overdue_ms < kSilenceMs)) return usual;
    const double silences = static_cast<double>(overdue_ms) / static_cast<double>(std::max(kSilenceMs, stay_ms_));
    const double more = std::ceil(static_cast<double>(usual) * (std::sqrt(1 + silences) - 1));
    return std::max(usual, held_when_active_) + static_cast<int64_t>(more);
  }
  if (phase_ == Phase::kDrain && held_ > 0) return 0;
  // More would wait in front of the messages with which the client's other topics and shards measure.
  return phase_ == Phase::kRefill ? Need(now_ms) : usual;
}

int64_t Pace::Room(int64_t asked, int64_t now_ms) const {
  const int64_t allowance = Allowance(now_ms);
  const int64_t room = std::clamp<int64_t>(allowance - held_, 0, asked);
  // Otherwise each acknowledgement of a full member would cost a receive of its own.
  const bool is_fast = AheadMs() < kSoonMs && Need(now_ms) > std::max(listeners_, kFirstAllowance);
  const int64_t least = is_fast ? allowance / 3 : (allowance - kFirstAllowance) / 8;
  const bool is_worth_it = room >= std::min(asked, least) || OverdueMs(now_ms) > 0;
  return is_worth_it ? room : 0;
}

int64_t Pace::AheadMs() const { return std::min(kSoonMs, kRoundTripsAhead * job_ms_ + kStallMs); }

bool Pace::HasRateLapsed(int64_t now_ms) const { return now_ms - finished_ms_ >= 2 * AheadMs(); }

// It is a little shorter than a job, so that no listener finishes two messages in it.
int64_t Pace::WindowMs() const { return std::max(kSoonMs, job_ms_ - job_ms_ / 16); }

int64_t Pace::Need(int64_t now_ms) const {
  const int64_t age_ms = now_ms - window_since_ms_;
  if (age_ms >= 2 * kSoonMs || HasRateLapsed(now_ms)) return listeners_;
  return std::max({listeners_, in_window_, age_ms < kSoonMs ? in_last_window_ : 0});
}

int64_t Pace::UsualAllowance(int64_t now_ms) const {
  const int64_t need = Need(now_ms);
  // A member that has just used all that it had may have many more listeners.
  const bool is_growing = listeners_ >= kFirstAllowance && now_ms - raised_ms_ < WindowMs() * 3 / 2;
  return std::max(need + need / 2 + 1, is_growing ? 2 * listeners_ : 0);
}

int64_t Pace::OverdueMs(int64_t now_ms) const { return held_ == 0 ? 0 : now_ms - active_ms_ - stay_ms_ - kSoonMs; }

// ---- what the member holds

void Pace::NoteDelivered(Message first, uint32_t count) {
  const int64_t now_ms = first.since_ms;
  if (held_ == 0) {
    BeginMeasuring(Phase::kMeasure, now_ms);
  } else if (OverdueMs(now_ms) > 0) {  // A trial must not wait for messages that are stuck.
    if (phase_ == Phase::kDrain) phase_ = Phase::kCruise;
    if (phase_ == Phase::kRefill) phase_ = Phase::kMeasure;
  }
  if (held_ < UsualAllowance(now_ms)) {
    active_ms_ = now_ms;
    held_when_active_ = held_ + count;
  }
  answers_.push_back({.first = first, .count = count, .held = count});
  held_ += count;
  was_loaded_ = was_loaded_ || held_ >= listeners_;
}

void Pace::NoteFinished(Message first, uint32_t count, int64_t now_ms, int64_t wall_ms) {
  const auto answer = Find(first);
  if (answer == answers_.end()) return;
  const int64_t overtaken = OvertakenBy(first, answer, now_ms);
  count = std::min(count, answer->held);
  answer->held -= count;
  if (answer->held == 0) answers_.erase(answer);
  held_ -= count;
  active_ms_ = now_ms;
  held_when_active_ = held_;

  NoteTime(first, count, now_ms);
  NoteListeners(overtaken, now_ms - first.since_ms, now_ms);
  AdvanceTrial(overtaken, now_ms, wall_ms);
}

std::vector<Pace::Answer>::iterator Pace::Find(Message message) {
  const auto since_of = [](const Answer& answer) { return answer.first.since_ms; };
  auto answer = std::ranges::lower_bound(answers_, message.since_ms, {}, since_of);
  for (; answer != answers_.end() && since_of(*answer) == message.since_ms; ++answer) {
    if (message.serial - answer->first.serial < answer->count) return answer;
  }
  return answers_.end();
}

// In the message's own answer, it takes those that are finished to be earlier ones.
int64_t Pace::OvertakenBy(Message message, std::vector<Answer>::const_iterator answer, int64_t now_ms) const {
  const auto is_old = [now_ms](const Answer& one) { return now_ms - one.first.since_ms >= kOvertakenAfterMs; };
  int64_t overtaken = 0;
  for (auto earlier = answers_.begin(); earlier != answer && is_old(*earlier); ++earlier) overtaken += earlier->held;
  const int64_t before = message.serial - answer->first.serial, finished = answer->count - answer->held;
  return overtaken + (is_old(*answer) ? std::max<int64_t>(0, before - finished) : 0);
}

void Pace::BeginRecount() {
  for (Answer& answer : answers_) answer.held = 0;
  held_ = 0;
}

void Pace::Count(Message message) {
  const auto answer = Find(message);
  if (answer == answers_.end()) return;
  ++answer->held;
  ++held_;
}

void Pace::EndRecount() {
  std::erase_if(answers_, [](const Answer& answer) { return answer.held == 0; });
  held_when_active_ = std::min(held_when_active_, held_);
}

// ---- what finished messages show

void Pace::NoteTime(Message message, uint32_t count, int64_t now_ms) {
  const int64_t took_ms = now_ms - message.since_ms;
  stay_ms_ = window_since_ms_ == kLongAgoMs ? took_ms : stay_ms_ + (took_ms - stay_ms_) / 8;
  if ((phase_ == Phase::kRefill || phase_ == Phase::kMeasure) && message.since_ms >= measures_since_ms_) {
    if (samples_ == 0) {
      job_ms_ = took_ms;
      first_sample_ms_ = now_ms;
    }
    samples_ += count;
    phase_ = Phase::kMeasure;
  }
  job_ms_ = std::min(job_ms_, took_ms);
  const bool is_short = AheadMs() < kSoonMs && in_window_ >= kLeastInShortWindow;
  if (const int64_t age_ms = now_ms - window_since_ms_; age_ms >= (is_short ? AheadMs() : WindowMs())) {
    in_last_window_ = age_ms < 2 * kSoonMs ? in_window_ : 0;
    in_window_ = 0;
    window_since_ms_ = now_ms;
  }
  if (HasRateLapsed(now_ms)) in_last_window_ = 0;
  in_window_ += count;
  finished_ms_ = now_ms;
}

void Pace::NoteListeners(int64_t overtaken, int64_t took_ms, int64_t now_ms) {
  // With quick jobs, a window shows a rate, which must be forgotten as soon as they become slow. Need() has it till
  // then. Many overtaken messages show that most jobs are not quick.
  const int64_t most_in_window = job_ms_ >= kSoonMs ? in_window_ : std::max(kGuessedListeners, 2 * overtaken);
  const int64_t seen = overtaken + std::min(in_window_, most_in_window);
  listeners_seen_ = std::max(listeners_seen_, seen);
  // While messages wait in the client, a full window is mere chance, and more messages would only wait longer.
  const bool has_waited = took_ms > std::max(kSoonMs, job_ms_ + job_ms_ / 8);
  if (const int64_t proven = has_waited ? overtaken + 1 : seen; proven > listeners_) {
    // A member that has used all of its first allowance at once is not like the others.
    const bool refutes_guess = guess_ > 0 && proven > guess_ + guess_ / 2;
    listeners_ = refutes_guess ? std::max(proven, kGuessedListeners) : proven;
    raised_ms_ = now_ms;
  }
}

void Pace::AdvanceTrial(int64_t overtaken, int64_t now_ms, int64_t wall_ms) {
  const int64_t job_ms = std::max(job_ms_, kSoonMs);
  if (phase_ == Phase::kMeasure && samples_ >= kSamplesOfTrial && now_ms - first_sample_ms_ >= 2 * job_ms) {
    if (was_loaded_) {
      listeners_ = std::min(listeners_, listeners_seen_);
      guess_ = 0;
    }
    was_loaded_ = false;
    phase_ = Phase::kCruise;
  }
  // Trials begin at the multiples of a power of two, so those with different periods still meet.
  const uint64_t period_ms =
      std::bit_ceil(static_cast<uint64_t>(std::max(kJobsBetweenTrials * job_ms, kStaysBetweenTrials * stay_ms_)));
  const bool is_time = static_cast<uint64_t>(wall_ms ^ last_wall_ms_) >= period_ms;
  last_wall_ms_ = wall_ms;
  if (phase_ == Phase::kCruise && is_time && was_loaded_) {
    // A member that has only just been measured has little to show.
    if (now_ms - measures_since_ms_ >= static_cast<int64_t>(period_ms / 2)) phase_ = Phase::kDrain;
  } else if (phase_ == Phase::kCruise && is_time && job_ms_ < kSoonMs) {
    // A fast member never holds enough for a trial, and must not keep for ever what one stall has seemed to show.
    listeners_ = std::max(listeners_seen_, std::min(listeners_, kGuessedListeners));
    listeners_seen_ = 0;
  }
  // The overtaken messages are at work, and may never end. Only the later ones can be waiting.
  if (phase_ == Phase::kDrain && 4 * (held_ - overtaken) <= std::max<int64_t>(0, Need(now_ms) - overtaken))
    BeginMeasuring(Phase::kRefill, now_ms);
}

void Pace::BeginMeasuring(Phase phase, int64_t now_ms) {
  phase_ = phase;
  measures_since_ms_ = now_ms;
  samples_ = listeners_seen_ = 0;
  was_loaded_ = false;
}

}  // namespace fulmar::broker
