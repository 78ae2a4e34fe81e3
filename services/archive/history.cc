#include "services/archive/history.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace fulmar::archive {
namespace {

bool AreOtherTopics(const std::string& key, const std::string& other) {
  return !key.empty() && !other.empty() && key != other;
}

// Store times never go back within a queue, so a message below the place that is newer than it is of another history.
void CheckByTime(ArchiveCalls& calls, const pb::MessageQueue& queue, const Place& place, Done<Fit> done) {
  const auto on_newer = [next = place.next](const Pulled& newer, Done<Fit> end) {
    const int64_t offset = newer.messages.empty() ? newer.next : MarkOf(newer.messages.front()).offset;
    std::move(end)(offset < next ? Fit::kNo : Fit::kPossible);
  };
  const auto on_offset = [&calls, queue, on_newer](int64_t offset, Done<Fit> end) {
    calls.Look(queue, {}, offset, Then<Pulled>(std::move(end), on_newer));  // the offset may lie in a gap
  };
  calls.OffsetAfter(queue, place.last.stored_ms, Then<int64_t>(std::move(done), on_offset));
}

class PlaceFinder : public std::enable_shared_from_this<PlaceFinder> {
 public:
  PlaceFinder(ArchiveCalls& calls, PlaceSearch search, Done<FoundPlace> done)
      : calls_(calls), search_(std::move(search)), done_(std::move(done)) {}

  void Start() { calls_.Offset(search_.queue, pb::END, Next(&PlaceFinder::OnEnd)); }

 private:
  template <class T>
  Done<T> Next(void (PlaceFinder::*step)(T)) {
    return [self = shared_from_this(), step](absl::StatusOr<T> answer) {
      if (!answer.ok()) return std::move(self->done_)(answer.status());
      (*self.*step)(*std::move(answer));
    };
  }

  void OnEnd(int64_t end) {
    end_ = end;
    calls_.Look(search_.queue, {}, end, Next(&PlaceFinder::OnKey));
  }

  void OnKey(Pulled pulled) {
    new_.topic_key = std::move(pulled.topic_key);
    shards_ = std::move(pulled.shards);
    for (const SourceRow& source : search_.sources) {
      if (AreOtherTopics(source.place.topic_key, new_.topic_key)) continue;
      known_.push_back(source.place);
      high_ = std::max(high_, std::min(source.place.next, end_));
    }
    TryKnown();
  }

  void TryKnown() {
    if (tried_ == known_.size()) return Probe();
    CheckPlace(calls_, search_.queue, known_[tried_], Next(&PlaceFinder::OnFit));
  }

  void OnFit(Fit fit) {
    if (fit == Fit::kProven || (fit == Fit::kPossible && tried_ == 0)) return Finish(known_[tried_]);
    ++tried_;
    TryKnown();
  }

  // Goes back in growing steps until it meets a stored message, and then by halves. It does not begin in the middle,
  // because users delete old rows. A missing row only makes the archive look at more messages again.
  void Probe() {
    const bool has_met = new_.next > 0;
    if (new_.next >= high_)
      return has_met ? Finish(new_) : calls_.Offset(search_.queue, pb::BEGINNING, Next(&PlaceFinder::OnBegin));
    probe_ = has_met ? (new_.next + high_) / 2 : std::max<int64_t>(0, high_ - std::exchange(step_, 2 * step_));
    calls_.Look(search_.queue, search_.filter, probe_, Next(&PlaceFinder::OnProbed));
  }

  void OnProbed(Pulled pulled) {
    if (pulled.messages.empty()) return OnMarks({});
    probed_ = MarkOf(pulled.messages.front());
    search_.marks({RowsBeside(new_).sources, probed_.offset, probed_.offset}, Next(&PlaceFinder::OnMarks));
  }

  void OnMarks(std::set<Mark> stored) {
    if (stored.contains(probed_)) {
      new_.last = probed_;
      new_.next = probed_.offset + 1;
    } else {
      high_ = probe_;
    }
    Probe();
  }

  // What the same topic has deleted below its earlier place does not count as missed.
  void OnBegin(int64_t begin) {
    if (!known_.empty() && known_.front().topic_key == new_.topic_key) new_.next = std::min(begin, known_.front().next);
    Finish(new_);
  }

  RowRange RowsBeside(const Place& place) const {
    RowRange rows{.sources = {}, .first = place.next, .last = -1};
    for (const Place& other : known_) {
      if (other.source == place.source) continue;
      rows.sources.push_back(other.source);
      rows.last = std::max(rows.last, other.next - 1);
    }
    return rows;
  }

  void Finish(const Place& place) { std::move(done_)(FoundPlace{place, end_, RowsBeside(place), shards_}); }

  ArchiveCalls& calls_;
  const PlaceSearch search_;
  Done<FoundPlace> done_;
  int64_t end_ = 0;
  std::vector<std::string> shards_;
  std::vector<Place> known_;
  size_t tried_ = 0;
  Place new_;  // the histories part between here and `high_`
  int64_t high_ = 0, step_ = 1, probe_ = 0;
  Mark probed_;
};

}  // namespace

void CheckPlace(ArchiveCalls& calls, const pb::MessageQueue& queue, const Place& place, Done<Fit> done) {
  const auto on_last = [&calls, queue, place](const Pulled& pulled, Done<Fit> end) {
    if (AreOtherTopics(place.topic_key, pulled.topic_key)) return std::move(end)(Fit::kNo);
    if (place.next == 0) return std::move(end)(Fit::kPossible);
    if (const Mark now = pulled.messages.empty() ? Mark() : MarkOf(pulled.messages.front());
        now.offset >= 0 && now.offset == place.last.offset) {
      if (now.id != place.last.id || now.stored_ms > place.last.stored_ms) return std::move(end)(Fit::kNo);
      if (now.offset + 1 == place.next) return std::move(end)(Fit::kProven);
    }
    CheckByTime(calls, queue, place, std::move(end));
  };
  calls.Look(queue, {}, std::max<int64_t>(place.last.offset, 0), Then<Pulled>(std::move(done), on_last));
}

void FindPlace(ArchiveCalls& calls, PlaceSearch search, Done<FoundPlace> done) {
  std::make_shared<PlaceFinder>(calls, std::move(search), std::move(done))->Start();
}

}  // namespace fulmar::archive
