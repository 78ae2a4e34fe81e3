#include "services/broker/retention/retention.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/disk_claims.h"
#include "services/broker/base/slices.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/members/loan_notes.h"
#include "services/broker/progress/progress_copies.h"
#include "services/broker/retention/inherited_times.h"
#include "services/common/monitoring/log.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kSoon = absl::Seconds(1);
// Segments within the broker's limits stay for so many checks (5 minutes), so that a replica that was restarted finds what it lacks.
constexpr int kChecksBeforeCleaning = 10;
constexpr int64_t kCarriedAtOnce = 256;
constexpr int64_t kCarriedBytesAtOnce = 8 << 20;

// With their headers, which are a fifth of the smallest messages. Less would let a full log copy these round and round.
uint64_t SizeOfCopies(uint64_t message_bytes) { return message_bytes + message_bytes / 4; }

// The disk is still short with this much, so a topic that has given way does not get the room that others make.
// Messages in object storage take none of it.
uint64_t MostWithBacklogs(const log::LogStats& log) { return log.local_begin > log.begin ? UINT64_MAX : SpaceOfLog(log) / 16 * 15; }

}  // namespace

void Retention::Start() { Arm(pause_.FirstCheck()); }

void Retention::OnRulesChanged(const std::vector<uint32_t>& topic_ids) {
  for (const uint32_t id : topic_ids) {
    const Topic* const topic = context_.state.FindTopic(id);
    if (topic == nullptr) continue;
    // New topics must not hold up retention. But even an empty one passes its time on to the dead letters of its readers.
    const bool was_used = std::ranges::any_of(topic->queues, [](const Queue* queue) { return queue->counters.next > 0; });
    outdated_ = outdated_ || was_used || consumers_.IsRead(id, [](const Subscription&) { return true; });
  }
}

void Retention::OnSubscribed(const Subscription& added) { outdated_ = outdated_ || LengthensInheritedTime(context_, consumers_, added); }

void Retention::Arm(absl::Duration delay) {
  if (timer_ != 0) return;
  timer_ = life_.After(delay, [this] {
    timer_ = 0;
    Check();
  });
}

LogPosition Retention::TooOldEnd() const {
  const absl::Time oldest = context_.env.clock.Now() - context_.options.retention_time;
  LogPosition end;
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    if (segment.sealed && segment.last_entry_time < oldest) end = segment.end;  // Earlier ones are older, whatever their times say.
  }
  return end;
}

LogPosition Retention::TooMuchEnd() const {
  if (context_.options.retention_bytes == 0) return {};
  const std::vector<log::SegmentInfo> segments = context_.log->Segments();
  uint64_t bytes = 0;
  for (const log::SegmentInfo& segment : segments) bytes += segment.file_bytes;
  // What waits is carried forward, not removed: it does not count, else a full log would copy it round and round.
  bytes -= std::min(bytes, static_cast<uint64_t>(context_.state.held().counts().bytes));
  // Awaited messages stay on top of the limit. Before they fill the disk, the others make room for their copies.
  const uint64_t with_kept = std::max<uint64_t>(context_.options.retention_bytes, MostWithBacklogs(context_.log->Stats()));
  uint64_t kept = 0;
  LogPosition end;
  for (const log::SegmentInfo& segment : segments) {
    if (!segment.sealed || (bytes <= context_.options.retention_bytes && bytes + SizeOfCopies(kept) <= with_kept)) break;
    kept += survey_.Of(segment).kept;
    bytes -= std::min(bytes, segment.file_bytes);
    bytes += survey_.Of(segment).spared;
    end = segment.end;
  }
  return end;
}

void Retention::Check() {
  common::NameStep(common::Work::kRetention);
  Arm(context_.options.retention_check_interval);
  if (std::exchange(checking_, true)) return;
  const auto have_limits = std::make_shared<bool>(false);
  const auto look = [this, have_limits](const std::string&, const std::unique_ptr<Topic>& topic) {
    common::CountVisits(topic->queues.size());
    for (Queue* const queue : topic->queues) queue->DropIdleRing();
    *have_limits = *have_limits || topics_.HasOwnRules(*topic);
  };
  // What the carrier does while the walk goes on, the walk may miss.
  const bool was_busy = appending_ > 0 || trimming_ || cleaning_;
  if (!was_busy && std::exchange(outdated_, false)) plan_ = {};
  const auto decide = [this, have_limits, was_busy] {
    const OverdueBacklogs::Limits limits{.too_old = TooOldEnd(), .too_much = TooMuchEnd()};
    overdue_.Look(limits, [this, have_limits, was_busy, limits] {
      checking_ = false;
      if (!was_busy) Decide(*have_limits, std::max(limits.too_old, limits.too_much));
    });
  };
  Slices::Walk(context_, life_.watch(), common::Work::kRetention, context_.state.topics(), look, decide);
}

void Retention::Decide(bool topics_have_limits, LogPosition doomed) {
  const bool needs_room = NeedsRoom();
  if (pause_.IsPaused()) {
    pause_.MoveIntoLog();
    if (needs_room || doomed > context_.log->Stats().begin) pause_.NoteOverdue();
    return;
  }
  if (plan_.end > context_.log->Stats().begin) return FollowPlan();
  // Purged topics share their segments with others, so only cleaning frees their space.
  if (topics_have_limits || overdue_.awaits_doomed() || needs_room) {
    cleaning_ = true;
    return survey_.Refresh([this] {
      cleaning_ = false;
      plan_ = MakePlan();
      FollowPlan();
    });
  }
  survey_.Forget();  // its figures are of topics that had limits
  if (doomed > context_.log->Stats().begin && MayRemoveBelow(doomed)) RemoveBelow(doomed);
}

bool Retention::MayRemoveBelow(LogPosition end) {
  if (index::ReadDurableApplied(context_.env.kv).position >= end) return true;
  context_.env.kv.FlushAsync();
  CheckSoon();
  return false;
}

void Retention::CheckSoon() {
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
  Arm(std::min(kSoon, context_.options.retention_check_interval));
}

bool Retention::NeedsRoom() const {
  const log::LogStats stats = context_.log->Stats();
  return stats.space_low || !stats.space.ok();
}

void Retention::RemoveBelow(LogPosition end) {
  held_from_ = context_.log->Stats().begin;
  dedup_from_ = {held_from_, end};
  channels_.emplace(context_, consumers_.channel_writes(), end);
  snapshots_from_ = {};
  owed_ = context_.state.look_ups_owed();
  append_failed_ = false;
  AppendMore(end);
}

bool Retention::IsSettled(const log::SegmentInfo& segment) const {
  return segment.last_entry_time < context_.env.clock.Now() - kChecksBeforeCleaning * context_.options.retention_check_interval;
}

// Cleaning comes before the limit of size, because it makes room without any loss.
Retention::Plan Retention::MakePlan() {
  const LogPosition too_old = TooOldEnd(), too_much = TooMuchEnd();
  const Plan by_time = Best({too_old, too_old}), by_size = Best({too_much, too_much, true});
  const bool is_short = too_much > by_time.end || NeedsRoom();
  LogPosition limit = std::max(too_old, too_much);
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    if (segment.sealed && (is_short || IsSettled(segment))) limit = std::max(limit, segment.end);
  }
  const Plan cleaning = Best({limit, too_old}), by_limits = by_size.end > by_time.end ? by_size : by_time;
  return by_limits.end > cleaning.end || (carry_failed_ && by_limits.end.value > 0) ? by_limits : cleaning;
}

uint64_t Retention::BytesToCarry(const log::SegmentInfo& segment, const Plan& plan) const {
  const SegmentSurvey::Alive alive = survey_.Of(segment);
  if (segment.end > plan.doomed) return alive.all;
  return alive.kept + (plan.by_size ? alive.spared : alive.longer);
}

// A copy costs twice its size, so that cleaning writes no more than it frees. An overdue backlog would be copied round
// and round, so it costs four times its size, which adds at most a third to what is written. A disk that is running out
// of space pays only for the room that the copies take.
uint64_t Retention::PriceOf(const log::SegmentInfo& segment, const Plan& plan, const log::LogStats& log) const {
  // What is spared is carried whatever it costs, or it would hold the log above its limit.
  const uint64_t kept = survey_.Of(segment).kept, bytes = plan.by_size ? kept : BytesToCarry(segment, plan);
  if (!log.space.ok() && IsSettled(segment)) return SizeOfCopies(bytes);
  if (overdue_.bytes() == 0) return 2 * bytes;
  return 2 * (bytes - kept) + (IsTight(log) ? SizeOfCopies(kept) : 4 * kept);
}

Retention::Plan Retention::Best(Plan most) const {
  LogPosition end;
  int64_t gain = 0, best = 0;
  const log::LogStats log = context_.log->Stats();
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    const int64_t size = segment.end.value - segment.base.value;
    const bool may_be_dear = !survey_.Knows(segment) && std::cmp_greater(4 * overdue_.bytes(), size);
    if (segment.end > most.end || may_be_dear) break;
    gain += size - static_cast<int64_t>(PriceOf(segment, most, log));
    if (gain <= best) continue;
    best = gain;
    end = segment.end;
  }
  most.end = end;
  return most;
}

void Retention::FollowPlan() {
  const LogPosition begin = context_.log->Stats().begin;
  if (plan_.end <= begin || !MayRemoveBelow(plan_.end)) return;
  const auto little = static_cast<uint64_t>(context_.options.log.segment_bytes / 8);
  Carrier::Task task{.doomed = plan_.doomed > begin ? plan_.doomed : LogPosition{}};
  if (plan_.by_size) task.spared = survey_.spared_from();
  uint64_t bytes = 0;
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    const uint64_t more = BytesToCarry(segment, plan_);
    if (segment.end > plan_.end || (task.end.value > 0 && more > 0 && bytes + more > little)) break;
    bytes += more;
    task.end = segment.end;
  }
  // The copies may use the reserve of a full disk if they fit, because their segments then give it back.
  const bool fits = SizeOfCopies(bytes) <= context_.log->Stats().room_bytes;
  if (fits) task.append_class = log::AppendClass::kInternal;
  cleaning_ = true;
  carrier_.Carry(task, [this, fits, end = task.end](const absl::Status& carried) {
    cleaning_ = false;
    carry_failed_ = !carried.ok();
    if (carried.ok()) return RemoveBelow(end);
    if (fits && absl::IsResourceExhausted(carried)) CheckSoon();  // The next segment's file is still being made.
    plan_ = {};
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "segments_not_cleaned", {{"shard", context_.options.name}, {"below", end.value}, {"error", carried}});
  });
}

void Retention::AppendMore(LogPosition end) {
  common::NameStep(common::Work::kRetention);
  return SearchedAll(end) ? AppendSnapshots(end) : Search(end);
}

bool Retention::SearchedAll(LogPosition end) const { return held_from_ >= end && dedup_from_.is_done() && channels_->is_done(); }

void Retention::Search(LogPosition end) {
  // More when messages come fast, or carrying would fall behind them.
  const int64_t before = std::exchange(owed_, context_.state.look_ups_owed());
  Room room{.records = kCarriedAtOnce + (owed_ - before), .bytes = kCarriedBytesAtOnce};
  Slices::Run(context_, life_.watch(), common::Work::kRetention, [this, end, room, searched = Expect(end)]() mutable {
    CarryHeld(end, room);
    CarryDedup(end, room);
    CarryChannels(end, room);
    if (!append_failed_ && !room.used_up() && !SearchedAll(end)) return false;
    std::move(searched)(context_.state.damage());
    return true;
  });
}

void Retention::CarryHeld(LogPosition end, Room& room) {
  for (const HeldMessages::BodyAt& body : context_.state.held().NextBodies(held_from_, end, kLookUpsPerSlice)) {
    if (room.used_up()) {
      held_from_ = body.position;
      return;
    }
    const std::optional<HeldState> state = context_.state.held().Find(body.id);
    // Nobody can ask for the body of one that was released below `end`, too.
    if (!state || (state->stage != HeldStage::kWaiting && state->end < end)) continue;
    --room.records;
    room.bytes -= state->body_bytes;
    CarryOne(body.id, end);
  }
}

void Retention::CarryDedup(LogPosition end, Room& room) {
  const std::vector<DedupEntry> entries = context_.state.NextInDedupWindow(dedup_from_);
  room.records -= std::ssize(entries);
  if (!entries.empty()) Append(log::RecordType::kDedupEntries, EncodeDedupEntries(entries), end);
}

void Retention::CarryChannels(LogPosition end, Room& room) {
  const size_t rows = channels_->CarrySome();
  room.records -= static_cast<int64_t>(rows);
  if (rows > 0) consumers_.channel_writes().WhenKept(Expect(end));
}

void Retention::CarryOne(int64_t id, LogPosition end) {
  held_.With(id, life_.Bind([this, id, end, done = Expect(end)](absl::StatusOr<HeldEnds::Turn> turn) mutable {
    if (!turn.ok()) return std::move(done)(turn.status());
    const std::optional<HeldState> state = context_.state.held().Find(id);
    if (!state || state->stage == HeldStage::kDropped || state->body >= end) return std::move(done)(absl::OkStatus());
    if (state->stage == HeldStage::kWaiting && context_.state.FindStoredTopic(state->topic_id) == nullptr) {  // nobody else looks at a parked one
      return held_.Drop(*std::move(turn), *state, DropReason::kTopicDeleted, std::move(done));
    }
    held_.Carry(*std::move(turn), *state, std::move(done));
  }));
}

void Retention::Append(log::RecordType type, std::string body, LogPosition end) {
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal,
                       [done = Expect(end)](const absl::StatusOr<log::RecordPlace>& place) mutable { std::move(done)(place.status()); });
}

DoneStatus Retention::Expect(LogPosition end) {
  ++appending_;
  return life_.Bind([this, end](const absl::Status& status) {
    append_failed_ |= !status.ok();
    // After a failure, the next check begins again.
    if (appending_ > 1 || append_failed_) {
      --appending_;
      return;
    }
    // Counts until then, so that no check begins meanwhile.
    life_.Post([this, end] {
      --appending_;
      AppendMore(end);
    });
  });
}

void Retention::AppendSnapshots(LogPosition end) {
  const auto newest_topic = [this](const std::string& name) { return definitions_.NewestTopic(name); };
  const auto newest_group = [this](const std::string& name) { return definitions_.NewestGroup(name); };
  const auto is_stored = [this](const ShardState::ProgressId& id, uint64_t sequence) {
    if (HistoryCheck::IsMark(id)) return true;  // it was removed before this leader served
    if (IsObsoleteTimeNote(context_.state, id)) return true;
    if (const std::optional<index::RetriesNote> note = index::RetriesNoteOfGroup(id.group)) return context_.state.FindStoredTopic(note->deleted_topic) == nullptr;
    Subscription* subscription = consumers_.Find(id.group, id.queue.topic_id, BroadcastInstances::IdOf(id.instance));
    if (QueueIn(subscription, id.queue.queue) == nullptr) {
      return context_.state.IsEnding({id.group, id.queue.topic_id}) || LoanNotes::IsRemoved(context_.state, id) || ProgressCopies::IsOfForgottenClient(context_.state, id);
    }
    // A copy behind the record of a deletion would belong to the next group of that name.
    const bool is_ending = subscription->group->deleting || subscription->topic->deleting;
    if (ProgressCopies::StaysInLog(*subscription) && !is_ending) return false;
    return subscription->queues().At(id.queue.queue).writes.ServiceHas(sequence);
  };
  auto records = context_.state.SnapshotsBelow(end, snapshots_from_, {newest_topic, newest_group, is_stored});
  if (records.empty() && snapshots_from_.done()) {
    FULMAR_LOG(kInfo, "retention_removes_segments", {{"shard", context_.options.name}, {"below", end.value}});
    return Trim(end);
  }
  for (auto& [type, body] : records) Append(type, std::move(body), end);
  Expect(end)(absl::OkStatus());  // also if the slice has found nothing
}

bool Retention::MayTrim(const Queue& queue, LogPosition end) const {
  const int64_t first = std::max(queue.counters.min, queue.unawaited_below);
  if (first >= queue.counters.next || context_.state.FindQueue(queue.id) == nullptr) return true;
  common::CountVisits(common::kVisitsPerLookUp);
  // The carrier has copied either all awaited messages of a queue, or none.
  const auto entries = context_.state.index().Read(queue.id, first, queue.counters.next, 1);
  return entries.ok() && (entries->empty() || entries->front().record() >= end);
}

void Retention::Trim(LogPosition end) {
  trimming_ = true;
  Slices::Run(context_, life_.watch(), common::Work::kRetention, [this, end, at = ShardState::TrimPlace()]() mutable {
    if (outdated_) {  // the next check decides again, and does what is left
      trimming_ = false;
      return true;
    }
    const auto waiting = [&held = context_.state.held().counts()] { return held.timers + held.halves + held.parked; };
    const auto may_trim = [this, end](const Queue& queue) {
      outdated_ = outdated_ || !MayTrim(queue, end);
      return !outdated_;
    };
    const int64_t before = waiting();
    const absl::StatusOr<bool> done = context_.state.Trim(end, at, kLookUpsPerSlice, [this](Queue& queue) { removals_.OnTrimmed(queue); }, may_trim);
    if (waiting() < before) {  // All of them were carried, unless the index has hidden some.
      context_.state.ReportDamage(absl::DataLossError(absl::StrCat("retention has overlooked ", before - waiting(), " held messages below position ", end.value)));
    }
    if (done.ok() && !*done) return false;
    trimming_ = false;
    // What the index cannot tell (it is damaged) may be needed for a new one.
    if (!done.ok() || !context_.state.damage().ok()) return true;
    context_.log->RemoveSegmentsBelow(end);
    if (context_.log->Stats().begin >= end) FollowPlan();
    return true;
  });
}

}  // namespace fulmar::broker
