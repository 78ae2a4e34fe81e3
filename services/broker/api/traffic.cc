#include "services/broker/api/traffic.h"

#include <algorithm>

#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

struct WindowShape {
  absl::Duration step;
  int64_t steps;
};
constexpr std::array<WindowShape, Traffic::kWindows> kWindowShapes = {{{absl::Seconds(10), 1},
                                                                       {absl::Seconds(10), 6},
                                                                       {absl::Minutes(1), 10},
                                                                       {absl::Minutes(10), 6},
                                                                       {absl::Hours(1), 24}}};

// Counters are read between two samples, on average half a second after the last.
constexpr absl::Duration kSinceSample = absl::Milliseconds(500);

}  // namespace

Traffic::Tally& Traffic::TallyOf(std::string_view topic, std::string_view group) {
  absl::MutexLock turn(&shards_turn_);
  absl::MutexLock lock(&mutex_);
  return tallies_[Key(topic, group)];
}

void Traffic::Forget(std::string_view topic, std::string_view group) {
  absl::MutexLock turn(&shards_turn_);
  absl::MutexLock lock(&mutex_);
  tallies_.erase(Key(topic, group));
}

// Of the notes up to the window's beginning, only the last one stays.
void Traffic::TakeNote(Tally& tally, size_t window, int64_t step) {
  std::vector<Tally::Note>& notes = tally.notes_[window];
  while (notes.size() > 1 && notes[1].step <= step - kWindowShapes[window].steps) notes.erase(notes.begin());
  const Counts counts = tally.Read();
  if (counts != (notes.empty() ? Counts() : notes.back().counts)) notes.push_back({step, counts});
}

// The shard needs the mutex for each tally that comes or goes, so this lets go of it after each slice.
void Traffic::Sample(absl::Duration uptime, absl::Time now) {
  absl::MutexLock lock(&mutex_);
  const absl::Duration before = std::exchange(uptime_, uptime);
  for (size_t window = 0; window < kWindows; ++window) {
    const int64_t step = uptime / kWindowShapes[window].step;
    if (step == before / kWindowShapes[window].step) continue;
    TakeNote(stored_, window, step);
    TakeNote(delivered_, window, step);
    common::MapWalk<Key> walk;
    while (!walk.Next(tallies_, [&](const Key&, Tally& tally) { TakeNote(tally, window, step); })) {
      mutex_.Unlock();
      absl::MutexLock turn(&shards_turn_);
      mutex_.Lock();
    }
  }
  const absl::CivilDay day = absl::ToCivilDay(now, absl::UTCTimeZone());
  if (std::exchange(day_, day) >= day) return;
  stored_by_ = {.yesterday = stored_by_.today, .today = stored_.Read().messages};
  delivered_by_ = {.yesterday = delivered_by_.today, .today = delivered_.Read().messages};
}

Traffic::Figures Traffic::FiguresOf(const Tally& tally) const {
  Figures figures;
  const Counts now = figures.total = tally.Read();
  for (size_t window = 0; window < kWindows; ++window) {
    const WindowShape& shape = kWindowShapes[window];
    const int64_t first = std::max<int64_t>(uptime_ / shape.step - shape.steps, 0);
    Counts before;
    for (const Tally::Note& note : tally.notes_[window]) {
      if (note.step <= first) before = note.counts;
    }
    figures.in[window] = {{now.messages - before.messages, now.bytes - before.bytes, now.calls - before.calls,
                           now.handed_back - before.handed_back},
                          absl::ToDoubleSeconds(uptime_ + kSinceSample - first * shape.step)};
  }
  return figures;
}

Traffic::Figures Traffic::Of(std::string_view topic, std::string_view group) const {
  absl::MutexLock lock(&mutex_);
  const auto found = tallies_.find(Key(topic, group));
  return found == tallies_.end() ? Figures() : FiguresOf(found->second);
}

Traffic::OfShard Traffic::Whole() const {
  absl::MutexLock lock(&mutex_);
  return {FiguresOf(stored_), FiguresOf(delivered_), stored_by_, delivered_by_};
}

}  // namespace fulmar::broker
