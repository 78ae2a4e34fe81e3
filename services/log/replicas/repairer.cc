#include "services/log/replicas/repairer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::log {
namespace {

constexpr absl::Duration kPauseOfRounds = absl::Microseconds(62'500);  // They read 16 MiB a second.
constexpr absl::Duration kBeforeRounds = absl::Minutes(1);
constexpr absl::Duration kAttemptTime = absl::Seconds(1);
// A segment of 256 MiB is checked in about a second, and the rest of a repair takes milliseconds.
constexpr absl::Duration kRepairTime = absl::Seconds(3);
// Readers meet damage without a good copy again and again, and each check reads a whole segment.
constexpr absl::Duration kBetweenChecks = absl::Minutes(1);
// Votes and heartbeats wait for it on the network.
constexpr int64_t kCopiedFrameBytes = 256 << 10;

}  // namespace

Repairer::Repairer(const LogOptions& options, const LogEnv& env, Parts parts, Hooks hooks)
    : OwnedTasks(env.shard),
      options_(options),
      env_(env),
      parts_(std::move(parts)),
      hooks_(std::move(hooks)),
      suspects_(options, env, parts_.segments, absl::ZeroDuration(), HooksOfScrubbers()),
      rounds_(options, env, parts_.segments, kPauseOfRounds, HooksOfScrubbers()) {}

// ---------------------------------------------------------------- finding

Scrubber::Hooks Repairer::HooksOfScrubbers() {
  return {.settled = hooks_.settled, .on_checked = std::bind_front(&Repairer::OnChecked, this), .on_step = [this] {
            OnScrubStep();
          }};
}

void Repairer::Start() {
  is_round_due_ = true;
  if (options_.scrub_interval == absl::ZeroDuration()) return;
  env_.shard.After(std::min(kBeforeRounds, options_.scrub_interval), Guarded([this] { BeginRound(); }));
}

void Repairer::BeginRound() {
  if (stopped_) return;
  is_round_due_ = false;
  for (const SegmentInfo& segment : parts_.segments.Infos()) rounds_.Add(segment.base);
}

void Repairer::OnScrubStep() {
  if (rounds_.idle() && !std::exchange(is_round_due_, true))
    env_.shard.After(options_.scrub_interval, Guarded([this] { BeginRound(); }));
  if (suspects_.idle() && cases_.empty()) ReadAgain();
  if (stopped_) hooks_.on_change();
}

void Repairer::Suspect(LogPosition position) {
  const RecoveredSegment* const segment = parts_.segments.Find(position);
  if (stopped_ || segment == nullptr || suspects_.Has(segment->header.base)) return;
  const auto is_fresh = [&](const Case& known) {
    return parts_.segments.Find(known.damage.at.position) == segment &&
           env_.clock.Steady() - known.found < kBetweenChecks;
  };
  if (std::ranges::none_of(cases_, is_fresh)) suspects_.Add(segment->header.base);
}

void Repairer::OnChecked(LogPosition base, std::vector<Damage> found) {
  const RecoveredSegment* const segment = parts_.segments.Find(base);
  const auto is_outdated = [&](const Case& known) {
    return IsRemoved(known.damage.at.position) || parts_.segments.Find(known.damage.at.position) == segment;
  };
  const absl::Duration now = env_.clock.Steady();
  if (cases_.empty()) damaged_since_ = now;
  // The writer's case stays until it is written. If the check has found it too, that costs one needless attempt.
  if (!is_writing_ && !cases_.empty() && is_outdated(cases_.front())) {
    attempt_ = 0;
    copy_.reset();
  }
  cases_.erase(std::remove_if(cases_.begin() + (is_writing_ ? 1 : 0), cases_.end(), is_outdated), cases_.end());
  if (!found.empty()) {
    FULMAR_LOG(kError, "log_damaged",
               {{"shard", options_.shard_name}, {"damage", found.front().why}, {"places", found.size()}});
  }
  for (Damage& damage : found) cases_.push_back({std::move(damage), now});
  TakeNextCase();
}

// ---------------------------------------------------------------- repairing

std::vector<uint64_t> Repairer::Others() const {
  if (env_.transport == nullptr) return {};
  std::vector<uint64_t> others = parts_.state.voters;
  others.insert(others.end(), parts_.state.learners.begin(), parts_.state.learners.end());
  std::erase(others, options_.node_id);
  return others;
}

void Repairer::TakeNextCase() {
  if (attempt_ != 0 || stopped_) return;
  std::erase_if(cases_, [this](const Case& known) { return IsRemoved(known.damage.at.position); });
  if (suspects_.idle() && cases_.empty()) ReadAgain();
  const std::vector<uint64_t> others = Others();
  const auto next = std::ranges::find_if(
      cases_, [&](const Case& known) { return !known.is_hopeless && (known.damage.is_header || !others.empty()); });
  if (next == cases_.end()) return;
  std::rotate(cases_.begin(), next, cases_.end());
  attempt_ = env_.random.Next() | 1;
  const Damage& damage = cases_.front().damage;
  if (damage.is_header) {
    copy_.emplace();
    return hooks_.on_change();
  }
  const StoreChunk ask{.copy = attempt_,
                       .asked_by = options_.node_id,
                       .frames_from = damage.at.next_index,
                       .frames_at = damage.at.position};
  for (const uint64_t other : others)
    env_.transport->Send({.to = other, .store_chunk = ask, .standing = {.history = parts_.state.roster.history}});
  Postpone();
}

// The other cases get their turn, unless an answer comes first.
void Repairer::Postpone() {
  env_.shard.After(kAttemptTime, Guarded([this, attempt = attempt_] {
                     if (attempt != attempt_ || copy_.has_value() || is_writing_) return;
                     attempt_ = 0;
                     std::rotate(cases_.begin(), cases_.begin() + 1, cases_.end());
                     TakeNextCase();
                   }));
}

void Repairer::OnMessage(const ReplicaMessage& message) {
  // Another history may have other entries at the same place.
  if (stopped_ || message.standing.history.id != parts_.state.roster.history.id) return;
  const StoreChunk& chunk = message.store_chunk;
  if (chunk.asked_by != 0) return Give(chunk);
  if (attempt_ == 0 || chunk.copy != attempt_ || copy_.has_value() || is_writing_) return;
  copy_ = chunk.rows;
  hooks_.on_change();
}

void Repairer::Give(const StoreChunk& ask) {
  const RecoveredSegment* const segment = parts_.segments.Find(ask.frames_at);
  const LogIndex last = hooks_.settled();
  if (segment == nullptr || ask.frames_from > last || !std::ranges::contains(Others(), ask.asked_by)) return;
  ++reads_;
  RunOn(
      env_.ReaderOf(segment->header.base),
      [&files = env_.files, segment = *segment, ask, last] {
        return CopyFrames(files, segment, {.position = ask.frames_at, .next_index = ask.frames_from}, last,
                          kCopiedFrameBytes);
      },
      [this, ask](absl::StatusOr<std::string> frames) {
        --reads_;
        if (stopped_) return hooks_.on_change();
        if (absl::IsDataLoss(frames.status())) Suspect(ask.frames_at);
        if (!frames.ok()) return;
        const StoreChunk answer{
            .copy = ask.copy, .frames_from = ask.frames_from, .rows = common::SharedBytes(*std::move(frames))};
        env_.transport->Send(
            {.to = ask.asked_by, .store_chunk = answer, .standing = {.history = parts_.state.roster.history}});
      });
}

void Repairer::Write(std::function<void()> done) {
  is_writing_ = true;
  const Damage& damage = cases_.front().damage;
  const RecoveredSegment* const segment = parts_.segments.Find(damage.at.position);
  const bool is_closed = segment != nullptr && segment != &parts_.segments.open();
  RunOn(
      env_.writer,
      [&files = env_.files, writer = parts_.writer, damage, copy = *std::exchange(copy_, std::nullopt),
       segment = segment == nullptr ? std::nullopt : std::optional(*segment), last = hooks_.settled(),
       next = is_closed ? parts_.segments.Find(segment->end)->path : std::string()]() -> absl::StatusOr<LogCursor> {
        if (!segment.has_value()) return absl::NotFoundError("retention has removed the segment");
        writer->ForgetTail();
        if (!damage.is_header) return RepairFrames(files, *segment, damage, copy.view(), last, {next, writer->chain()});
        FULMAR_RETURN_IF_ERROR(RepairHeader(files, *segment));
        return damage.at;
      },
      [this, done = std::move(done)](const absl::StatusOr<LogCursor>& written) {
        is_writing_ = false;
        OnWritten(written);
        done();  // This may destroy the log.
      });
}

void Repairer::OnWritten(const absl::StatusOr<LogCursor>& written) {
  if (attempt_ == 0) return;  // Forget() has come.
  Case& current = cases_.front();
  if (written.ok() && written->position < current.damage.end && written->next_index <= hooks_.settled()) {
    current.damage.at = *written;
  } else if (written.ok()) {
    FULMAR_LOG(kWarn, "log_repaired", {{"shard", options_.shard_name}, {"damage", current.damage.why}});
    ++repairs_;
    cases_.pop_front();
  } else if (!IsRemoved(current.damage.at.position)) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kError, "log_not_repaired",
                     {{"shard", options_.shard_name}, {"damage", current.damage.why}, {"error", written.status()}});
    current.is_hopeless = absl::IsDataLoss(written.status()) || absl::IsNotFound(written.status());
    if (!current.is_hopeless) {
      Suspect(current.damage.at.position);
      return Postpone();
    }
    if (!Others().empty()) GiveUp(current.damage.why);
  }
  attempt_ = 0;
  TakeNextCase();
}

// ---------------------------------------------------------------- reads that have met damage

absl::Status Repairer::ErrorOfRead(LogPosition base, LogPosition position, absl::Status why) const {
  const RecoveredSegment* const now = parts_.segments.Find(position);
  // Retention was faster, and the file may hold other things by now.
  if (now == nullptr || now->header.base != base)
    return absl::NotFoundError(absl::StrCat("position ", position.value, " is not in the log any more"));
  // A consumer would skip the messages of a file that is missing, as if retention had removed them.
  return absl::IsNotFound(why) ? absl::DataLossError(why.message()) : why;
}

void Repairer::OnFailedRead(const ColdReader::Segment& segment, ColdReader::Neighbours::Place place, absl::Status why,
                            ReplicatedLog::ReadDone done) {
  why = ErrorOfRead(segment.base, place.position, std::move(why));
  if (absl::IsDataLoss(why)) Suspect(place.position);
  if (!absl::IsDataLoss(why) || stopped_ || IsStuck() || Others().empty()) return std::move(done)(std::move(why));
  waiting_reads_.push_back({{segment, {place}}, std::move(done)});
  if (read_timer_ == 0) read_timer_ = env_.shard.After(kRepairTime, Guarded([this] { ReadAgain(); }));
}

void Repairer::ReadAgain() {
  if (read_timer_ != 0) env_.shard.Cancel(std::exchange(read_timer_, 0));
  for (WaitingRead& read : std::exchange(waiting_reads_, {})) {
    ++reads_;
    RunOn(
        env_.ReaderOf(read.what.segment.base),
        [cold = parts_.cold, what = read.what] { return cold->ReadRecords(what).front(); },
        [this, what = read.what, done = std::move(read.done)](absl::StatusOr<common::SharedBytes> body) mutable {
          --reads_;
          if (!body.ok()) body = ErrorOfRead(what.segment.base, what.places.front().position, body.status());
          std::move(done)(std::move(body));
          if (stopped_) hooks_.on_change();
        });
  }
}

// ---------------------------------------------------------------- life

void Repairer::Forget() {
  suspects_.Clear();
  rounds_.Clear();
  cases_.clear();
  attempt_ = 0;
  copy_.reset();
  ReadAgain();
}

void Repairer::Stop() {
  stopped_ = true;
  Forget();
}

bool Repairer::IsStuck() const {
  if (!given_up_.ok()) return true;
  return std::ranges::any_of(cases_, [this](const Case& known) { return !IsRemoved(known.damage.at.position); }) &&
         env_.clock.Steady() - damaged_since_ > kRepairTime;
}

void Repairer::Show(LogStats& stats) const {
  stats.repairs = repairs_;
  stats.damage = given_up_;
  stats.beyond_repair = !given_up_.ok();
  for (const Case& known : cases_) {
    if (!IsRemoved(known.damage.at.position)) stats.damage.Update(known.damage.why);
  }
}

}  // namespace fulmar::log
