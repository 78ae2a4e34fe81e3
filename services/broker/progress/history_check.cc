#include "services/broker/progress/history_check.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <span>
#include <string>

#include "services/broker/base/slices.h"
#include "services/broker/groups/dismissals.h"
#include "services/broker/groups/fallbacks.h"
#include "services/broker/groups/progress_match.h"
#include "services/broker/state/records.h"
#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/notes/lineage.h"
#include "services/index/notes/log_notes.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kMarkAfter = absl::Milliseconds(100);  // a claim usually takes less
constexpr absl::Duration kRepeatLineageAfter = absl::Milliseconds(500);
constexpr size_t kCorrectedBytesAtOnce = 512 << 10;
// More copies than the lost log can have written, of which a backup of the offset service may bring back any.
constexpr uint64_t kSequencesAhead = uint64_t{1} << 32;

ShardState::ProgressId MarkId() { return {index::kUncheckedGroup, {0, 0}, "", 0}; }

// `copy` has passed MatchProgress().
bool LogHasNewerCopy(const ShardState& state, const index::QueueProgress& copy) {
  const auto logged = state.logged_progress().find({copy.group, {copy.topic_id, copy.queue}, copy.instance, 0});
  return !copy.deleted && logged != state.logged_progress().end() && logged->second.sequence > copy.sequence;
}

// The offsets from `end` on will be those of other messages.
void ForgetFrom(int64_t end, index::QueueProgress& progress) {
  index::CutAt(end, progress);
  Dismissals dismissals(progress);
  if (dismissals.end() <= end) return;
  dismissals.CutAt(end);
  dismissals.SaveTo(progress);
}

// Whether ForgetFrom() and FallBack() would leave it as it is.
bool NeedsNoCut(int64_t end, LogPosition reach, const index::QueueProgress& progress) {
  return progress.cursor <= end && (progress.acked.empty() || progress.acked.back().end <= end) &&
         (progress.in_flight.empty() || progress.in_flight.back().offset < end) &&
         (progress.open.empty() || progress.open.back() < end) && Dismissals(progress).end() <= end &&
         !index::HasStepsBeyond(reach, progress);
}

LogPosition ReachBelow(std::optional<LogPosition> limit, const ShardContext& context) {
  return limit.has_value() ? std::min(*limit, ReachOfLog(context)) : ReachOfLog(context);
}

// Returns whether the progress relied on records from `reach` on.
bool FallBack(ShardState& state, LogPosition reach, index::QueueProgress& progress) {
  const std::optional<int64_t> offset = index::TakeStepsBeyond(reach, progress);
  const Queue* const queue = state.FindQueue({progress.topic_id, progress.queue});
  if (!offset.has_value() || queue == nullptr) return false;
  index::CutAt(std::max(*offset, queue->counters.min), progress);
  return true;
}

// Until the service has the lineage, the next leader would take this one's progress for that of a lost log.
void RepeatLineageSoon(ShardContext& context, std::vector<index::QueueProgress> entries) {
  context.After(kRepeatLineageAfter, [&context, term = context.term, entries = std::move(entries)] {
    if (context.term != term) return;
    const auto answered = [&context, term, entries](const absl::Status& written) {
      const bool may_pass =
          absl::IsResourceExhausted(written) || absl::IsUnavailable(written) || absl::IsDeadlineExceeded(written);
      if (may_pass && context.term == term) RepeatLineageSoon(context, entries);
    };
    context.env.progress.Write(context.Self(), term, entries, context.OnShard<absl::Status>(answered));
  });
}

}  // namespace

bool HistoryCheck::IsMark(const ShardState::ProgressId& id) { return id == MarkId(); }

void HistoryCheck::Start() {
  Stop();
  context_.leads_from = context_.state.applied().position;
  const absl::StatusOr<std::optional<LogPosition>> mark = ReadMark();
  context_.state.ReportDamage(mark.status());
  may_store_ = marked_ = mark.ok() && mark->has_value();
  context_.unchecked_from = unchecked_from_ = marked_ ? **mark : context_.leads_from;
  in_lineage_ = false;
  if (mark.ok() && !marked_) MarkSoon();
}

void HistoryCheck::Stop() {
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
}

absl::StatusOr<std::optional<LogPosition>> HistoryCheck::ReadMark() const {
  if (!context_.state.logged_progress().contains(MarkId())) return std::nullopt;
  FULMAR_ASSIGN_OR_RETURN(const index::QueueProgress mark, context_.state.ReadLoggedProgress(MarkId()));
  return index::UncheckedFrom(mark);
}

void HistoryCheck::MarkSoon() {
  timer_ = context_.After(kMarkAfter, [this] {
    timer_ = 0;
    if (may_store_) return;
    MarkSoon();
    if (!marked_ && calls_.wait()) Mark();
  });
}

// As a user's record: a full disk takes no sends anyway, and might have no room to remove the mark.
void HistoryCheck::Mark() {
  marked_ = true;
  Append({index::UncheckedNote(context_.leads_from)}, log::AppendClass::kUser, [this](const absl::Status& logged) {
    marked_ = logged.ok();
    if (!logged.ok()) return;
    may_store_ = true;
    calls_.resume();
  });
}

void HistoryCheck::Check(Progress claimed, Done<Progress> done) {
  auto pass = std::make_unique<Pass>();
  pass->progress = std::move(claimed);
  pass->done = std::move(done);
  Slices::Run(context_, common::Work::kGroups, [this, term = context_.term, pass = std::move(pass)]() mutable {
    if (context_.term != term) return true;
    const absl::StatusOr<bool> prepared = Prepare(*pass);
    context_.state.ReportDamage(prepared.status());
    if (!prepared.ok()) {
      std::move(pass->done)(prepared.status());
      return true;
    }
    if (*prepared) LogLineage(std::move(pass));
    return *prepared;
  });
}

absl::StatusOr<index::QueueProgress> HistoryCheck::ReadLineage() const {
  const ShardState::ProgressId id{index::kLineageGroup, {0, 0}, "", 0};
  if (!context_.state.logged_progress().contains(id)) return index::EmptyLineage();
  return context_.state.ReadLoggedProgress(id);
}

absl::StatusOr<std::optional<LogPosition>> HistoryCheck::LimitOf(const Pass& pass) const {
  FULMAR_ASSIGN_OR_RETURN(const std::optional<LogPosition> mark, ReadMark());
  if (!pass.fork.has_value()) return mark;
  return std::min(*pass.fork, mark.value_or(*pass.fork));
}

// Any doubt, also an error of the index, is left to Check().
bool HistoryCheck::Holds(const Progress& claimed) {
  const absl::StatusOr<index::QueueProgress> own = ReadLineage();
  if (!own.ok() || !context_.state.logged_progress().contains(MarkId())) return false;
  Pass pass;
  const auto lineage = std::ranges::find_if(claimed, index::IsLineage);
  if (lineage != claimed.end()) pass.fork = index::ForkOf(*own, *lineage);
  const absl::StatusOr<std::optional<LogPosition>> limit = LimitOf(pass);
  if (!limit.ok()) return false;
  const LogPosition reach = ReachBelow(*limit, context_);
  return std::ranges::all_of(claimed, [&](const index::QueueProgress& copy) {
    if (index::IsLineage(copy)) return true;
    const absl::StatusOr<int64_t> end = EndOf(pass, {copy.topic_id, copy.queue}, *limit);
    return end.ok() && NeedsNoCut(*end, reach, copy);
  });
}

absl::StatusOr<bool> HistoryCheck::Prepare(Pass& pass) {
  Progress& claimed = pass.progress;
  if (pass.searched == 0) {
    FULMAR_ASSIGN_OR_RETURN(pass.lineage, ReadLineage());
  }
  const common::SliceBudget budget;
  for (; pass.searched < claimed.size(); ++pass.searched) {
    if (budget.spent()) return false;
    common::CountVisits(1);
    if (!index::IsLineage(claimed[pass.searched])) continue;
    pass.fork = index::ForkOf(pass.lineage, claimed[pass.searched]);
    pass.lineage_at_service = claimed[pass.searched].sequence;
  }
  // In each slice, because the mark may have come since the last one, and new messages after it.
  FULMAR_ASSIGN_OR_RETURN(const std::optional<LogPosition> limit, LimitOf(pass));
  // The copies of one progress follow each other, and stay together.
  const auto continues = [](const index::QueueProgress& last, const index::QueueProgress& next) {
    return last.topic_id == next.topic_id && last.queue == next.queue && last.group == next.group &&
           last.instance == next.instance;
  };
  const LogPosition reach = ReachBelow(limit, context_);
  Progress some;
  for (; pass.checked < claimed.size(); ++pass.checked) {
    const index::QueueProgress& copy = claimed[pass.checked];
    if (budget.spent()) break;
    common::CountVisits(1);
    if (index::IsLineage(copy)) continue;
    FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(pass, {copy.topic_id, copy.queue}, limit));
    if (NeedsNoCut(end, reach, copy)) continue;  // as nearly all
    size_t first = pass.checked;
    while (first > 0 && continues(claimed[first - 1], copy)) --first;
    while (pass.checked + 1 < claimed.size() && continues(copy, claimed[pass.checked + 1])) ++pass.checked;
    common::CountVisits(3 * (pass.checked + 1 - first));
    std::ranges::copy(std::span(claimed).subspan(first, pass.checked + 1 - first), std::back_inserter(some));
  }
  FULMAR_ASSIGN_OR_RETURN(const Progress corrections, Corrections(pass, std::move(some), limit, reach));
  pass.corrections.insert(pass.corrections.end(), corrections.begin(), corrections.end());
  if (pass.checked < claimed.size()) return false;
  shortened_ |= !pass.corrections.empty();
  pass.written = claimed.size();
  claimed.insert(claimed.end(), pass.corrections.begin(), pass.corrections.end());
  return true;
}

absl::StatusOr<HistoryCheck::Progress> HistoryCheck::Corrections(Pass& pass, Progress claimed,
                                                                 std::optional<LogPosition> limit, LogPosition reach) {
  Progress corrections;
  for (const index::QueueProgress& copy : index::MergeChanges(std::move(claimed))) {
    index::QueueProgress matched = copy;  // The correction goes to the row that the service has.
    MatchProgress(context_.state, matched);
    if (LogHasNewerCopy(context_.state, matched)) continue;
    FULMAR_ASSIGN_OR_RETURN(const int64_t end, EndOf(pass, {copy.topic_id, copy.queue}, limit));
    index::QueueProgress cut = copy;
    ForgetFrom(end, cut);
    const bool fell_back = FallBack(context_.state, reach, cut);
    if (cut == copy) continue;
    const Topic* const topic = context_.state.FindTopic(copy.topic_id);
    FULMAR_LOG(kWarn, "progress_taken_back",
               {{"shard", context_.options.name},
                {"group", copy.group},
                {"topic", topic == nullptr ? "id " + std::to_string(copy.topic_id) : topic->definition.name},
                {"queue", copy.queue},
                {"cursor", copy.cursor},
                {"queue_end", end},
                {"new_cursor", cut.cursor},
                {"why", fell_back ? "the log may have lost dead letters or retries of the group"
                                  : "the log has lost messages that the group had received"}});
    cut.sequence += kSequencesAhead;
    cut.replaces_changes = true;
    corrections.push_back(std::move(cut));
  }
  return corrections;
}

absl::StatusOr<int64_t> HistoryCheck::EndOf(Pass& pass, index::QueueId id, std::optional<LogPosition> limit) {
  const Queue* const queue = context_.state.FindQueue(id);
  if (queue == nullptr) return 0;  // it was created in the lost part of the log
  if (!limit.has_value() || queue->newest_record < *limit) return queue->counters.next;
  if (const auto known = pass.ends.find(id); known != pass.ends.end()) return known->second;
  common::CountVisits(4 * common::kVisitsPerLookUp);
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, context_.state.index().FindByPosition(id, queue->counters, *limit));
  return pass.ends[id] = end;
}

void HistoryCheck::LogLineage(std::unique_ptr<Pass> pass) {
  if (in_lineage_) return WriteBack(std::move(pass));
  index::QueueProgress longer = pass->lineage;
  index::AddLeader(context_.env.random.Next(), unchecked_from_, longer);
  Append({longer}, log::AppendClass::kInternal,
         [this, longer, pass = std::move(pass)](const absl::Status& logged) mutable {
           // A leader whose disk is full must still deliver. It does so under the name of the one before it.
           in_lineage_ = logged.ok();
           if (logged.ok()) pass->lineage = longer;
           WriteBack(std::move(pass));
         });
}

void HistoryCheck::WriteBack(std::unique_ptr<Pass> pass) {
  Progress piece;
  for (size_t bytes = 0; pass->written < pass->progress.size() && bytes < kCorrectedBytesAtOnce; ++pass->written)
    bytes += index::MaxEncodedBytes(piece.emplace_back(pass->progress[pass->written]));
  if (piece.empty()) return WriteLineage(std::move(pass));
  auto next = [this, term = context_.term, piece, pass = std::move(pass)](const absl::Status& written) mutable {
    if (context_.term != term) return;
    if (!written.ok()) return std::move(pass->done)(written);
    // In case that the offset service is restored next. Nothing waits for this copy.
    for (index::QueueProgress& copy : piece) MatchProgress(context_.state, copy);
    std::erase_if(piece, std::mem_fn(&index::QueueProgress::deleted));
    if (!piece.empty()) Append(piece, log::AppendClass::kUser, [](const absl::Status&) {});
    WriteBack(std::move(pass));
  };
  context_.env.progress.Write(context_.Self(), context_.term, std::move(piece),
                              context_.OnShard<absl::Status>(std::move(next)));
}

// After the corrections, because it says that they were made.
void HistoryCheck::WriteLineage(std::unique_ptr<Pass> pass) {
  pass->lineage.sequence = pass->lineage_at_service + 1;
  Progress entries{pass->lineage};
  auto next = [this, term = context_.term, entries, pass = std::move(pass)](const absl::Status& written) mutable {
    if (context_.term != term) return;
    // Groups must go on while the service's disk is full.
    if (!written.ok() && !absl::IsResourceExhausted(written)) return std::move(pass->done)(written);
    if (!written.ok()) RepeatLineageSoon(context_, std::move(entries));
    RemoveMark(std::move(pass));
  };
  context_.env.progress.Write(context_.Self(), context_.term, std::move(entries),
                              context_.OnShard<absl::Status>(std::move(next)));
}

void HistoryCheck::RemoveMark(std::unique_ptr<Pass> pass) {
  auto finish = [this, pass = std::move(pass)](const absl::Status& removed) {
    if (!removed.ok()) return std::move(pass->done)(removed);
    marked_ = false;
    may_store_ = true;
    context_.unchecked_from.reset();
    std::move(pass->done)(std::move(pass->progress));
  };
  Stop();  // a mark must not follow its removal
  if (!marked_) return finish(absl::OkStatus());
  Append({index::UncheckedNote(std::nullopt)}, log::AppendClass::kInternal, std::move(finish));
}

void HistoryCheck::Append(const Progress& copies, log::AppendClass append_class, DoneStatus done) {
  std::vector<std::string> encoded;
  for (const index::QueueProgress& copy : copies) encoded.push_back(index::Encode(copy));
  context_.log->Append(
      log::RecordType::kProgressBatch, EncodeProgressBatch(encoded), log::Durability::kSync, append_class,
      [this, term = context_.term, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
        if (context_.term == term) std::move(done)(place.status());
      });
}

bool IsOfLostHistory(const ShardContext& context, const ReceiptHandle& handle) {
  // Such a handle must have the serial of its delivery, and each process begins to count at random.
  if (context.IsOwn(handle)) return false;
  if (handle.term > context.term || IsBeforeRestore(handle.term, context.epoch())) return true;
  // A snapshot of a volume leaves the terms as they were.
  const auto entry = context.state.index().Read({handle.topic_id, handle.queue}, handle.offset, handle.offset + 1, 1);
  if (!entry.ok() || entry->empty()) return false;
  if (handle.stored) return !handle.stored->Contains(entry->front().store_time_ms);
  // Without that time, it is only known that no earlier leader has delivered what this one has stored.
  return handle.term < context.term && entry->front().position >= context.leads_from;
}

}  // namespace fulmar::broker
