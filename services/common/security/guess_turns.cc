#include "services/common/security/guess_turns.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

namespace fulmar::security {
namespace {

constexpr uint64_t kShared = 0;  // the line of those for whom there is no room

}  // namespace

bool GuessTurns::MayKnow(const Caller& caller, bool& is_doubtful) {
  if (caller.credentials() == Caller::Credentials::kNone) return true;
  const bool is_right = caller.credentials() == Caller::Credentials::kGood;
  if (!is_doubtful) {
    absl::MutexLock lock(&mutex_);
    if (is_right && IsKnown(caller.source())) return true;
    if (TakeFree(LineOf(caller.source()))) {
      if (is_right) Know(caller.source());
      is_doubtful = !is_right;
      return true;
    }
  }
  is_doubtful = true;
  return false;
}

void GuessTurns::Wait(const Caller& caller, Tell tell) {
  absl::ReleasableMutexLock lock(&mutex_);
  Line& line = LineOf(caller.source());
  line.waiting.push_back({.source = caller.source(),
                          .is_right = caller.credentials() == Caller::Credentials::kGood,
                          .until = clock_.Steady() + kLongestWait,
                          .tell = std::move(tell)});
  GiveTurnsLater();
  if (++waiting_ <= kMaxWaiting) return;
  Waiting displaced = MakeRoom(line);
  lock.Release();
  displaced.tell(/*in_time=*/false);
}

// Of the newest one's own line, so that a guesser displaces his own. There are fewer lines than calls that wait, so if
// he is alone in it, another line has more.
GuessTurns::Waiting GuessTurns::MakeRoom(Line& newest) {
  Line* line = &newest;
  for (auto other = lines_.begin(); line->waiting.size() < 2 && other != lines_.end(); ++other) line = &other->second;
  return Take(*line, /*oldest=*/true);
}

GuessTurns::Waiting GuessTurns::Take(Line& line, bool oldest) {
  const auto taken = oldest ? line.waiting.begin() : std::prev(line.waiting.end());
  Waiting out = std::move(*taken);
  line.waiting.erase(taken);
  --waiting_;
  return out;
}

bool GuessTurns::IsKnown(uint64_t source) {
  if (known_.contains(source)) return true;
  if (!known_before_.contains(source)) return false;
  Know(source);
  return true;
}

void GuessTurns::Know(uint64_t source) {
  if (known_.size() >= kMaxKnown / 2) known_before_ = std::exchange(known_, {});
  known_.insert(source);
}

GuessTurns::Line& GuessTurns::LineOf(uint64_t source) {
  const absl::Duration now = clock_.Steady();
  if (const auto found = lines_.find(source); found != lines_.end()) return found->second;
  if (lines_.size() >= kMaxSources && now - swept_ >= absl::Seconds(1)) {
    swept_ = now;
    absl::erase_if(lines_, [now](const auto& entry) {
      return entry.second.waiting.empty() && now - entry.second.filled >= absl::Seconds(1);
    });
  }
  const uint64_t line = lines_.size() >= kMaxSources ? kShared : source;
  return lines_.try_emplace(line, Line{.free = static_cast<double>(per_second_), .filled = now, .waiting = {}})
      .first->second;
}

bool GuessTurns::TakeFree(Line& line) {
  if (!line.waiting.empty()) return false;
  const absl::Duration now = clock_.Steady();
  line.free = std::min<double>(per_second_, line.free + absl::ToDoubleSeconds(now - line.filled) * per_second_);
  line.filled = now;
  if (line.free < 1) return false;
  line.free -= 1;
  return true;
}

void GuessTurns::GiveTurnsLater() {
  if (!std::exchange(gives_turns_, true)) loop_.After(turn(), [this] { GiveTurns(); });
}

void GuessTurns::GiveTurns() {
  absl::MutexLock lock(&mutex_);
  std::vector<uint64_t> lines;
  for (const auto& [line, entry] : lines_) {
    if (!entry.waiting.empty()) lines.push_back(line);
  }
  for (const uint64_t line : lines) GiveTurn(line);
  gives_turns_ = false;
  if (!lines.empty()) GiveTurnsLater();
}

// Whoever is told may come back with the next call at once, so no iterator is kept meanwhile.
void GuessTurns::GiveTurn(uint64_t line) {
  const absl::Duration now = clock_.Steady();
  for (auto found = lines_.find(line); found != lines_.end() && !found->second.waiting.empty();
       found = lines_.find(line)) {
    found->second.filled = now;  // no turn is given twice
    const bool in_time = found->second.waiting.front().until > now;
    Waiting next = Take(found->second, /*oldest=*/!in_time);
    mutex_.Unlock();
    const bool is_told = next.tell(in_time);
    mutex_.Lock();
    if (!in_time || !is_told) continue;
    if (next.is_right) Know(next.source);
    return;
  }
}

}  // namespace fulmar::security
