#include "services/broker/retention/segment_survey.h"

#include <memory>
#include <optional>
#include <utility>

#include "services/broker/base/slices.h"
#include "services/broker/state/cleaning_records.h"
#include "services/common/base/status.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {
namespace {

constexpr uint64_t kAroundCarried = 12 + kCarriedHeaderBytes;  // with the header of every record

}  // namespace

SegmentSurvey::Alive SegmentSurvey::Of(const log::SegmentInfo& segment) const {
  const auto it = found_.find(segment.end);
  return it != found_.end() ? it->second : Alive{.all = static_cast<uint64_t>(segment.end.value - segment.base.value)};
}

void SegmentSurvey::Forget() {
  found_.clear();
  rest_ms_ = 0;
}

bool SegmentSurvey::HasRested() const {
  if (context_.NowMs() - ended_ms_ >= (IsTight(context_.log->Stats()) ? rest_ms_ / 10 : rest_ms_)) return true;
  // spared_from() must keep up with a log that grows fast, or it would spare everything.
  const auto limit = static_cast<int64_t>(context_.options.retention_bytes);
  return limit > 0 && context_.log->Stats().end.value - log_end_.value > limit / 4 && topics_.SomeKeepLonger();
}

void SegmentSurvey::Refresh(absl::AnyInvocable<void() &&> done) {
  if (!HasRested()) return std::move(done)();
  log_end_ = context_.log->Stats().end;
  longer_.clear();
  found_.clear();
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    if (segment.sealed) found_[segment.end] = {};
  }
  if (found_.empty()) return std::move(done)();
  held_from_ = context_.log->Stats().begin;
  counted_ = 0;
  kept_from_.reset();
  done_ = std::move(done);
  const auto spans = std::make_shared<std::vector<QueueSpan>>();
  const auto list = [spans](const std::string&, const std::unique_ptr<Topic>& topic) {
    for (const Queue* const queue : topic->queues) {
      if (queue->counters.min < queue->counters.next) spans->push_back({queue->id, 0, queue->counters.next});
    }
  };
  Slices::Walk(context_, life_.watch(), common::Work::kRetention, context_.state.topics(), list, [this, spans] {
    walk_ = QueueWalk(std::move(*spans));
    Step();
  });
}

void SegmentSurvey::Step() {
  common::NameStep(common::Work::kRetention);
  if (walk_.done()) return CountHeld() ? GoOn(absl::OkStatus()) : End();
  absl::StatusOr<QueueWalk::Step> step = walk_.Next(context_.state);
  if (!step.ok() || step->entries.empty()) return GoOn(step.status());
  const index::QueueId queue = step->queue;
  if (kept_from_ && kept_from_->first == queue) return GoOn(CountQueued(*step));
  topics_.FindKept(queue, life_.Bind([this, step = *std::move(step)](const absl::StatusOr<int64_t>& kept) {
    if (!kept.ok() || context_.state.FindQueue(step.queue) == nullptr) return GoOn(kept.status());
    kept_from_ = {step.queue, *kept};
    GoOn(CountQueued(step));
  }));
}

void SegmentSurvey::GoOn(const absl::Status& last) {
  context_.state.ReportDamage(last);
  if (!context_.state.damage().ok()) return End();
  life_.Post([this] { Step(); });
}

void SegmentSurvey::End() {
  constexpr int64_t kCountedForEachMsOfRest = 33;
  ChooseSpared();
  ended_ms_ = context_.NowMs();
  rest_ms_ = counted_ / kCountedForEachMsOfRest;
  std::exchange(done_, nullptr)();
}

absl::Status SegmentSurvey::CountQueued(const QueueWalk::Step& step) {
  const int64_t kept_from = kept_from_->second;
  FULMAR_ASSIGN_OR_RETURN(const int64_t longer_from, topics_.KeptLongerFrom(step.queue));
  for (const index::QueueEntry& entry : step.entries) {
    Count(entry.record(), entry.length, entry.offset >= kept_from);
    if (entry.offset >= longer_from && entry.offset < kept_from) CountLonger(entry);
  }
  return absl::OkStatus();
}

bool SegmentSurvey::CountHeld() {
  constexpr int64_t kCostOfOne = 10;  // a look-up, against the next entry of a queue
  const HeldMessages& held = context_.state.held();
  if (held.counts().bytes == 0) return false;
  const LogPosition end = found_.rbegin()->first;
  for (const HeldMessages::BodyAt& body : held.NextBodies(held_from_, end, kLookUpsPerSlice)) {
    counted_ += kCostOfOne;
    // The broker's limits have no say about them either, but they carry them whatever it costs.
    const std::optional<HeldState> state = held.Find(body.id);
    if (state && state->stage == HeldStage::kWaiting) Count(body.position, state->body_bytes, /*kept=*/false);
  }
  return held_from_ < end;
}

void SegmentSurvey::Count(LogPosition position, uint64_t bytes, bool kept) {
  ++counted_;
  const auto segment = found_.upper_bound(position);
  if (segment == found_.end()) return;
  segment->second.all += bytes + kAroundCarried;
  if (kept) segment->second.kept += bytes + kAroundCarried;
}

void SegmentSurvey::CountLonger(const index::QueueEntry& entry) {
  const auto segment = found_.upper_bound(entry.record());
  if (segment == found_.end()) return;
  const LogPosition stored{entry.position.value - entry.position.value % context_.options.log.segment_bytes};
  segment->second.longer += entry.length + kAroundCarried;
  longer_[{stored, segment->first}] += entry.length + kAroundCarried;
}

void SegmentSurvey::ChooseSpared() {
  spared_from_ = {};
  uint64_t newer = 0;
  for (auto it = longer_.rbegin(); it != longer_.rend() && spared_from_.value == 0; ++it) {
    newer += it->second;
    if (newer > context_.options.retention_bytes / 2)
      spared_from_ = {it->first.first.value + context_.options.log.segment_bytes};
  }
  for (const auto& [places, bytes] : std::exchange(longer_, {})) {
    if (places.first >= spared_from_) found_[places.second].spared += bytes;
  }
}

}  // namespace fulmar::broker
