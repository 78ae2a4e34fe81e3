#include "services/log/storage/space_keeper.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/begin_note.h"

namespace fulmar::log {
namespace {

// Between two pieces of a spare that is not urgent. A disk that has to write zeros all the time makes the log's syncs
// wait, and the processors have other things to do too: a spare of 256 MiB comes within a minute, without anybody
// noticing. After each pause we look whether it has become urgent.
constexpr absl::Duration kPause = absl::Milliseconds(20);
constexpr int kPausesBetweenPieces = 10;

// Zeros save each later sync a change of metadata, but double what the disk has to write. With writes of this size,
// the zeros for one of them take about as long as that change: 0.2 ms at 300 MB/s.
constexpr uint64_t kLargeWriteBytes = 64 << 10;

void LogShortage(const LogOptions& options, const absl::Status& why) {
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "log_short_of_resources", {{"shard", options.shard_name}, {"error", why}});
}

}  // namespace

SpaceKeeper::SpaceKeeper(const LogOptions& options, const LogEnv& env, StateMachine& machine,
                         const SegmentTable& segments, std::shared_ptr<ColdReader> cold, const RecoveredLog& recovered,
                         Events events)
    : OwnedTasks(env.shard),
      options_(options),
      env_(env),
      machine_(machine),
      segments_(segments),
      cold_(std::move(cold)),
      events_(std::move(events)),
      spares_(recovered.spares.begin(), recovered.spares.end()),
      next_spare_number_(recovered.next_spare_number) {}

size_t SpaceKeeper::WantedSpares() const { return static_cast<size_t>(std::max(1, options_.spare_segments)); }

void SpaceKeeper::Maintain() {
  if (stopped_) return;
  if (!options_.keeps_room_to_clean) {
    if (spares_.size() >= WantedSpares()) SetExhausted(false);
    return MakeSpare();
  }
  // A spare that is being made is neither free space nor a spare.
  if (maker_ != nullptr || std::exchange(looking_, true)) return;
  RunOn(
      env_.reader, [&files = env_.files, dir = options_.dir] { return files.FreeBytes(dir); },
      [this](const absl::StatusOr<uint64_t>& free) {
        looking_ = false;
        free_bytes_ = free.value_or(free_bytes_);
        const bool is_short = FreeToLog() < KeptToClean();
        if (is_short) RetryLater();
        if (is_short || spares_.size() >= WantedSpares()) SetExhausted(is_short);
        if (!stopped_) MakeSpare();
        events_.on_change();
      });
}

uint64_t SpaceKeeper::FreeToLog() const {
  return free_bytes_ - std::min(free_bytes_, options_.watermarks.protect) + spare_bytes();
}

// A follower's oldest segment may end just after the leader's, and then goes only when the leader has copied two.
// Half a segment covers the sends that are under way, and what a spare leaves free. The rest is for many segments in a
// row that are all still needed, because a copy is 18 bytes longer than its message: a 32nd of 576 bytes.
uint64_t SpaceKeeper::KeptToClean() const {
  if (!options_.keeps_room_to_clean) return 0;
  const int64_t on_disk = std::max<int64_t>(0, segments_.open().end.value - LocalBegin().value);
  const int64_t copied = std::min(on_disk, options_.segment_bytes * (has_peers_ ? 2 : 1));
  return static_cast<uint64_t>(copied + std::min(on_disk, options_.segment_bytes) / 2 + on_disk / 32);
}

LogPosition SpaceKeeper::LocalBegin() const {
  return {std::max(segments_.oldest().header.base.value, env_.far == nullptr ? 0 : env_.far->below.load())};
}

uint64_t SpaceKeeper::FreeForUsers(uint64_t free_bytes) const {
  const auto beyond = [](uint64_t bytes, uint64_t kept) { return bytes - std::min(bytes, kept); };
  const uint64_t of_log = beyond(beyond(free_bytes, options_.watermarks.protect) + spare_bytes(), KeptToClean());
  return options_.watermarks.refuse == 0 ? of_log : std::min(of_log, beyond(free_bytes, options_.watermarks.refuse));
}

uint64_t SpaceKeeper::Room() const {
  const uint64_t open_bytes = segments_.open().header.file_bytes;
  uint64_t room = FreeToLog() + open_bytes - std::min(open_bytes, segments_.FileEndWith(0));
  for (const RecoveredSegment& segment : doomed_) room += segment.header.file_bytes;
  return room;
}

void SpaceKeeper::MakeSpare() {
  if (spares_.size() >= WantedSpares()) {
    looked_ = true;
    return;
  }
  if (maker_ != nullptr || (spare_failed_ && retry_timer_ != 0)) return;
  const SpareFile wanted{next_spare_number_++, static_cast<uint64_t>(options_.segment_bytes)};
  maker_ = std::make_shared<SpareMaker>(env_.files, env_.reader, options_.dir, wanted, MinSpareBytes(options_),
                                        options_.watermarks.protect);
  auto on_piece = Guarded([this](SpareMaker::Progress progress) { OnPiece(progress); });
  auto made = Guarded([this](absl::StatusOr<SpareFile> spare) { OnMade(std::move(spare)); });
  maker_->Start(
      [&shard = env_.shard, on_piece](SpareMaker::Progress progress) {
        shard.Post([on_piece, progress]() mutable { on_piece(progress); });
      },
      [&shard = env_.shard, made = std::move(made)](absl::StatusOr<SpareFile> spare) mutable {
        shard.Post([made = std::move(made), spare = std::move(spare)]() mutable { made(std::move(spare)); });
      });
}

SpareFile SpaceKeeper::Take() {
  const SpareFile spare = spares_.front();
  spares_.pop_front();
  return spare;
}

void SpaceKeeper::OnPiece(SpareMaker::Progress progress, int pauses) {
  if (IsUrgent(progress) && !AreZerosWorthIt()) return maker_->Continue(SpareMaker::Step::kReserveRest);
  if (stopped_ || pauses == kPausesBetweenPieces || IsUrgent(progress)) return maker_->Continue();
  piece_timer_ = env_.shard.After(kPause, Guarded([this, progress, pauses] {
                                    piece_timer_ = 0;
                                    OnPiece(progress, pauses + 1);
                                  }));
}

// Whether the open segment may be full before the spare is there: the spare is to be ahead of what the open one has
// used, by a quarter of a segment as soon as that can be. So the zeros are written at the speed at which they are used,
// and not in bursts.
bool SpaceKeeper::IsUrgent(SpareMaker::Progress progress) const {
  if (!spares_.empty()) return false;
  if (exhausted_) return true;
  const RecoveredSegment& open = segments_.open();
  const uint64_t used = static_cast<uint64_t>(open.end.value - open.header.base.value);
  const uint64_t room = open.header.file_bytes > used ? open.header.file_bytes - used : 0;
  return room < progress.file_bytes - progress.written + std::min(used, open.header.file_bytes / 4);
}

// They are not if writes are large, or if the log would soon have to wait for them.
bool SpaceKeeper::AreZerosWorthIt() const {
  return usual_write_bytes_ < kLargeWriteBytes && segments_.FitsOpen(segments_.open().header.file_bytes / 8);
}

void SpaceKeeper::OnMade(absl::StatusOr<SpareFile> spare) {
  maker_.reset();
  looked_ = true;
  spare_failed_ = !spare.ok();
  spare_waits_ = false;
  no_new_segment_ = absl::OkStatus();
  if (spare.ok()) {
    free_bytes_ -= std::min(free_bytes_, spare->file_bytes);
    spares_.push_back(*spare);
  } else if (absl::IsDataLoss(spare.status())) {
    events_.on_fault(spare.status());
  } else if (!absl::IsCancelled(spare.status()) && spares_.size() < WantedSpares()) {
    OnNoSpare(spare.status());
  }
  Maintain();
  events_.on_change();
}

void SpaceKeeper::OnNoSpare(const absl::Status& why) {
  RetryLater();
  // As long as there is no spare, what is left of the open segment is kept for internal records.
  if (absl::IsResourceExhausted(why)) return SetExhausted(true);
  spare_waits_ = true;
  if (IsShortage(why)) return LogShortage(options_, why);
  no_new_segment_ = absl::FailedPreconditionError(absl::StrCat(
      "the log of '", options_.shard_name, "' cannot make a new segment, so its open one grows: ", why.message()));
  FULMAR_LOG_EVERY(absl::Seconds(10), kError, "segment_not_made", {{"shard", options_.shard_name}, {"error", why}});
}

void SpaceKeeper::OnWriteEnded(const absl::Status& status) {
  shortage_ = absl::OkStatus();
  if (absl::IsResourceExhausted(status)) OnNoSpace();
  if (!IsShortage(status)) return;
  LogShortage(options_, status);
  const std::string text =
      absl::StrCat("the log of '", options_.shard_name, "' waits for file descriptors or memory: ", status.message());
  shortage_ = WithReason(errors::TooManyRequests(text), Reason::kShortage);
}

void SpaceKeeper::SetExhausted(bool exhausted) {
  if (std::exchange(exhausted_, exhausted) != exhausted) machine_.OnSpace(exhausted);
}

void SpaceKeeper::RetryLater() {
  if (retry_timer_ != 0 || stopped_) return;
  retry_timer_ = env_.shard.After(options_.space_retry_interval, Guarded([this] {
                                    retry_timer_ = 0;
                                    RecycleNext();
                                    Maintain();
                                  }));
}

void SpaceKeeper::Recycle(std::vector<RecoveredSegment> segments) {
  std::move(segments.begin(), segments.end(), std::back_inserter(doomed_));
  RecycleNext();
}

void SpaceKeeper::ForgetRecycled() {
  doomed_.clear();
  recycled_as_.reset();
}

// Full size, or any when space is short: a small file now is better than none.
bool SpaceKeeper::IsRecyclable(uint64_t file_bytes) const {
  const uint64_t full = static_cast<uint64_t>(options_.segment_bytes);
  return file_bytes == full || (exhausted_ && file_bytes >= MinSpareBytes(options_) && file_bytes < full);
}

// One at a time, oldest first, each durably: whenever the power goes, what remains has no hole.
void SpaceKeeper::RecycleNext() {
  if (doomed_.empty() || stopped_ || std::exchange(recycling_, true)) return;
  const RecoveredSegment& segment = doomed_.front();
  // One more than wanted: the next roll then finds a file without anybody having to fill one. An attempt that failed
  // may have got as far as the new name, so it is repeated with the same.
  if (!recycled_as_.has_value() && IsRecyclable(segment.header.file_bytes) && spares_.size() <= WantedSpares())
    recycled_as_ = SpareFile{next_spare_number_++, segment.header.file_bytes};
  RunOn(
      env_.reader,
      [&files = env_.files, cold = cold_, dir = options_.dir, base = segment.header.base, end = segment.end,
       spare = recycled_as_] {
        cold->Forget(base);
        MoveBeginNote(files, dir, end);
        return spare.has_value() ? RecycleSegment(files, dir, base, spare->number) : RemoveSegment(files, dir, base);
      },
      [this](const absl::Status& status) { OnRecycled(status); });
}

void SpaceKeeper::OnRecycled(const absl::Status& status) {
  recycling_ = false;
  if (status.ok() || absl::IsNotFound(status)) {  // not found: somebody else removed it
    if (!recycled_as_.has_value()) free_bytes_ += doomed_.front().header.file_bytes;
    doomed_.pop_front();
    const std::optional<SpareFile> spare = std::exchange(recycled_as_, std::nullopt);
    if (spare.has_value() && status.ok()) spares_.push_back(*spare);
    RecycleNext();
    Maintain();
  } else {
    RetryLater();
  }
  events_.on_change();
}

void SpaceKeeper::Stop() {
  stopped_ = true;
  if (retry_timer_ != 0) env_.shard.Cancel(std::exchange(retry_timer_, 0));
  if (maker_ != nullptr) maker_->Cancel();
  if (piece_timer_ == 0) return;
  env_.shard.Cancel(std::exchange(piece_timer_, 0));
  maker_->Continue();
}

uint64_t SpaceKeeper::spare_bytes() const {
  return std::accumulate(spares_.begin(), spares_.end(), uint64_t{0},
                         [](uint64_t sum, const SpareFile& spare) { return sum + spare.file_bytes; });
}

}  // namespace fulmar::log
