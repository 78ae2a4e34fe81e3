#include "services/archive/queue_reader.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::archive {
namespace {

constexpr absl::Duration kPoll = absl::Seconds(20), kPause = absl::Seconds(1);
// Neither a restore nor an election is this fast, so answers that follow each other so closely are of one history.
constexpr absl::Duration kSameHistory = absl::Milliseconds(50);

}  // namespace

template <class T>
Done<T> QueueReader::Next(void (QueueReader::*step)(T)) {
  busy_ = true;
  return [weak = weak_from_this(), step](absl::StatusOr<T> answer) {
    const std::shared_ptr<QueueReader> self = weak.lock();
    if (self == nullptr) return;
    self->busy_ = false;
    if (answer.ok()) return (*self.*step)(*std::move(answer));
    self->Note(self->reading_, answer.status());
    self->Rest(kPause);
  };
}

void QueueReader::Note(Trouble& trouble, const absl::Status& status) {
  trouble.Set(Annotate(status, absl::StrCat("queue ", name_.queue, " of topic '", name_.topic, "' on ", name_.shard)),
              env_.clock.Steady());
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "archive_cannot_read",
                   {{"topic", name_.topic}, {"queue", name_.queue}, {"shard", name_.shard}, {"why", status}});
}

void QueueReader::Rest(absl::Duration time) {
  busy_ = true;
  env_.executor.After(time, [weak = weak_from_this()] {
    if (const std::shared_ptr<QueueReader> self = weak.lock()) {
      self->busy_ = false;
      self->GoOn();
    }
  });
}

void QueueReader::GoOn() {
  if (busy_ || (options_.once && has_caught_up_)) return;
  if (located_ && env_.writer.has_room()) return Pull(options_.at_once);
  if (!located_ && is_written())
    env_.writer.InDatabase([name = name_](ArchiveStore& store) { return store.Sources(name); },
                           Next(&QueueReader::OnSources));
}

void QueueReader::OnSources(std::vector<SourceRow> sources) {
  is_known_ = !sources.empty();
  const auto marks = [weak = weak_from_this()](RowRange rows, Done<std::set<Mark>> done) {
    if (const std::shared_ptr<QueueReader> self = weak.lock())
      self->env_.writer.InDatabase([rows](ArchiveStore& store) { return store.Marks(rows); }, std::move(done));
  };
  FindPlace(env_.calls, {queue_, options_.filter, std::move(sources), marks}, Next(&QueueReader::OnFound));
}

void QueueReader::OnFound(FoundPlace found) {
  end_ = found.end;
  shared_ = std::move(found.shared);
  if (found.place.source != 0) return OnPlace(std::move(found.place));
  if (is_known_)
    FULMAR_LOG(kWarn, "archive_found_new_queue",
               {{"topic", name_.topic},
                {"queue", name_.queue},
                {"shard", name_.shard},
                {"goes_on_at", found.place.next},
                {"why", "the queue has lost messages, was created again, or is of another cluster"}});
  env_.writer.InDatabase(
      [name = name_, place = found.place](ArchiveStore& store) { return store.AddSource(name, place); },
      Next(&QueueReader::OnPlace));
}

void QueueReader::OnPlace(Place place) {
  place_ = std::move(place);
  located_ = true;
  saved_ = -1;
  OnWritten(place_);
}

void QueueReader::Pull(int32_t max) {
  asked_ = max;
  const bool may_wait = has_caught_up_ && place_.next >= end_ && reading_.why.ok();
  env_.calls.Pull(queue_, options_.filter, place_.next, max, may_wait ? kPoll : absl::ZeroDuration(),
                  Next(&QueueReader::OnPulled));
}

void QueueReader::OnPulled(Pulled pulled) {
  env_.held_by(pulled.shards);
  std::vector<pb::Message>& messages = pulled.messages;
  const auto too_young = [newest = env_.clock.Now() - options_.older_than](const pb::Message& message) {
    return absl::FromUnixMillis(MarkOf(message).stored_ms) - newest;
  };
  const auto young = options_.older_than == absl::ZeroDuration()
                         ? messages.end()
                         : std::find_if(messages.begin(), messages.end(),
                                        [&](const pb::Message& one) { return too_young(one) > absl::ZeroDuration(); });
  too_young_ = absl::ZeroDuration();
  if (young != messages.end()) {
    const int64_t offset = MarkOf(*young).offset;
    // Some of the deleted ones may lie after it, and would be counted twice.
    if (pulled.gone > 0 && pulled.next > offset + 1 && asked_ > 1)
      return Pull(std::max(1, static_cast<int32_t>(young - messages.begin())));
    too_young_ = too_young(*young);
    pulled.next = offset;
    messages.erase(young, messages.end());
  }
  const int64_t passed = pulled.next - place_.next - std::ssize(messages);
  piece_ = {.queue = name_,
            .from = place_,
            .to = place_,
            .messages = std::move(messages),
            .missed = std::min(pulled.gone, passed)};
  piece_.to.next = pulled.next;
  piece_.to.topic_key = pulled.topic_key;
  if (!piece_.messages.empty()) piece_.to.last = MarkOf(piece_.messages.back());
  if (passed == 0 || TakesAll(options_.filter)) return Check();
  FindLast();
}

// A place names the message right before it, also one that the filter has left out.
void QueueReader::FindLast() {
  if (piece_.to.last.offset + 1 == piece_.to.next) return Check();
  env_.calls.Look(queue_, {}, piece_.to.next - 1, Next(&QueueReader::OnLast));
}

void QueueReader::OnLast(Pulled last) {
  Mark& mark = piece_.to.last;
  if (!last.messages.empty() && MarkOf(last.messages.front()).offset + 1 == piece_.to.next)
    mark = MarkOf(last.messages.front());
  else
    mark.stored_ms = std::max(mark.stored_ms, absl::ToUnixMillis(env_.clock.Now()));
  Check();
}

// After the pull and not before it: the history can change while a pull waits at a registry.
void QueueReader::Check() {
  const bool same_topic = piece_.to.topic_key == place_.topic_key;
  if (same_topic && env_.clock.Steady() < fitted_at_ + kSameHistory) return OnChecked(Fit::kProven);
  CheckPlace(env_.calls, queue_, place_, Next(&QueueReader::OnChecked));
}

void QueueReader::OnChecked(Fit fit) {
  if (fit == Fit::kNo) {
    piece_ = {};
    located_ = has_caught_up_ = false;
    return Rest(kPause);
  }
  fitted_at_ = env_.clock.Steady();
  if (piece_.to.next == place_.next) {
    saved_ = -1;  // a server that was killed may have forgotten it, and a full topic would wait for ever
    SaveOffset();
    if (too_young_ == absl::ZeroDuration()) return env_.calls.Offset(queue_, pb::END, Next(&QueueReader::OnEnd));
  }
  if (piece_.messages.empty() || place_.next > shared_.last) return OnStored({});
  const RowRange rows{shared_.sources, place_.next, piece_.to.next - 1};
  env_.writer.InDatabase([rows](ArchiveStore& store) { return store.Marks(rows); }, Next(&QueueReader::OnStored));
}

// Nothing came, which is right only at the end of the queue.
void QueueReader::OnEnd(int64_t end) {
  if (std::min(std::exchange(end_, end), end) <= place_.next) return OnStored({});
  Note(reading_, absl::UnavailableError("it has messages, but the archive's group gets none; is the group suspended?"));
  Rest(kPause);
}

void QueueReader::OnStored(std::set<Mark> stored) {
  if (!stored.empty())
    std::erase_if(piece_.messages, [&](const pb::Message& one) { return stored.contains(MarkOf(one)); });
  reading_ = {};
  if (piece_.to.next != place_.next || piece_.to.topic_key != place_.topic_key) {
    place_ = piece_.to;
    env_.writer.Add(std::exchange(piece_, {}));
  }
  if (place_.next >= end_ || too_young_ > absl::ZeroDuration()) has_caught_up_ = true;
  if (too_young_ > absl::ZeroDuration()) return Rest(std::min(too_young_, kPoll));
  GoOn();
}

void QueueReader::OnWritten(const Place& place) {
  if (place.source != place_.source) return;
  written_ = place.next;
  SaveOffset();
  GoOn();
}

// One at a time, or an earlier offset could overtake a later one.
void QueueReader::SaveOffset() {
  if (!located_ || saved_ == written_ || std::exchange(is_saving_, true)) return;
  env_.calls.SaveOffset(queue_, written_, [weak = weak_from_this(), offset = written_](const auto& answer) {
    const std::shared_ptr<QueueReader> self = weak.lock();
    if (self == nullptr) return;
    self->saved_ = answer.ok() ? offset : -1;
    if (answer.ok())
      self->saving_ = {};
    else
      self->Note(self->saving_, answer.status());
    self->env_.executor.After(answer.ok() ? absl::ZeroDuration() : kPause, [weak] {
      const std::shared_ptr<QueueReader> later = weak.lock();
      if (later == nullptr) return;
      later->is_saving_ = false;
      if (later->reading_.why.ok()) later->SaveOffset();  // else the place may not fit any more
    });
  });
}

}  // namespace fulmar::archive
