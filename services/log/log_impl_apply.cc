// The part of LogImpl that reads: applying committed entries, and records for consumers.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/apply_work.h"
#include "services/log/log_impl.h"

namespace fulmar::log {
namespace {

// The shard gets to do something else after so much work (format/apply_work.h). Each entry adds to that of its records.
constexpr uint64_t kWorkPerTurn = kMaxWorkOfEntry / 4, kWorkOfEntry = 2;
// A follower applies committed entries at once when they add up to more than this, which is about one turn's work.
constexpr int64_t kMostGatheredBytes = 64 << 10;
// Read from the files at once when the cache does not hold what is to be applied.
constexpr int64_t kReadAheadBytes = 4 << 20;
// Entries whose terms the Raft core keeps at least, for followers that lag a little.
constexpr int64_t kKeptTerms = 1024;
// Until a far or damaged segment that could not be read is tried again.
constexpr absl::Duration kAfterUnavailable = absl::Seconds(1);

}  // namespace

// ---------------------------------------------------------------- applying

// No client waits for a follower, and entries cost less together than one by one. So it lets them gather until the next heartbeat or tick.
void LogImpl::AdvanceDue() {
  const EntryMeta& last = tail_.front();
  const bool are_many = last.begin.value + last.payload_bytes - due_.begin.value - due_.payload_bytes > kMostGatheredBytes;
  if (std::exchange(all_due_, false) || role_ != RaftRole::kFollower || stopping_ || are_many) due_ = last;
}

void LogImpl::ApplyCommitted() {
  if (replaced_ready_ != 0) return;
  // Far segments are not read only to count their entries.
  if (next_apply_.next_index < replaced_at_.next_index && store_intake_.known_upto() >= replaced_at_.next_index) next_apply_ = replaced_at_;
  const LogIndex upto = store_intake_.ApplicableUpto(due_.index);
  for (uint64_t work = 0; LastApplied() < upto; work += kWorkOfEntry) {
    if (work >= kWorkPerTurn) {
      SchedulePump();
      break;
    }
    const LogIndex next = next_apply_.next_index;
    if (!read_ahead_.empty() && read_ahead_.front().index == next) {
      const Entry entry = std::move(read_ahead_.front());
      read_ahead_.pop_front();
      ApplyEntry(entry);
    } else if (const Entry* const cached = cache_.Find(next)) {
      const Entry entry = *cached;
      ApplyEntry(entry);
    } else {
      ReadForApply();
      break;
    }
    for (const AppliedRecord& record : records_) work += WorkToApply(record.type, 1, record.body.size());
  }
  // To Raft, a log that began anew has nothing before its first own entry.
  const LogIndex applied = std::max(LastApplied(), LogIndex{replaced_at_.next_index.value - 1});
  if (applied > core_applied_) core_->AdvanceApplied(core_applied_ = applied);
}

void LogImpl::ApplyEntry(const Entry& entry) {
  records_.clear();
  const bool is_known = entry.index <= store_intake_.known_upto();
  if (entry.kind == EntryKind::kRecords && !is_known) {
    // It was verified when it was read from a file, or never left memory.
    FULMAR_CHECK(SplitRecords(entry.payload_view(), entry.record_count, views_));
    for (const RecordView& view : views_)
      records_.push_back({view.type, {entry.payload_begin().value + view.offset}, {nullptr, view.body}});
  } else if (entry.kind == EntryKind::kConfChange) {
    ApplyMembers(entry.index, entry.term, entry.payload_view());
  }
  next_apply_ = {.position = entry.end(),
                 .next_index = {entry.index.value + 1},
                 .term = entry.term,
                 .time_ms = entry.time_ms};
  if (!is_known) {
    machine_.Apply({.index = entry.index,
                    .term = entry.term,
                    .end = entry.end(),
                    .time = absl::FromUnixMillis(entry.time_ms),
                    .records = records_});
  }

  if (entry.kind == EntryKind::kTermStart && role_ == RaftRole::kLeader && entry.term == state_.term) {
    announced_term_ = entry.term;
    machine_.OnLeader(entry.term);
  }
  // A copy of this folder without its last segment must not pass for a whole log. Replicas have their commit note.
  if (!has_peers_ && start_.has_value() && entry.begin == segments_.open().header.base && entry.index > state_.committed) {
    WriteState();
    SchedulePump();
  }
  if (!start_.has_value() && entry.index.value == 1) start_ = LogStart{entry.index, entry.term, entry.end(), entry.time_ms};
  if (!proposed_.empty() && proposed_.front().index == entry.index) {
    FULMAR_CHECK(proposed_.front().term == entry.term, "proposals of a lost term were failed when it was lost");
    Batch batch = std::move(proposed_.front());
    proposed_.pop_front();
    FinishBatch(std::move(batch));
  }
}

void LogImpl::ApplyMembers(LogIndex index, Term term, std::string_view change) {
  if (index <= state_.members_index) return;  // raft.state knows already
  if (IsBeforeRestore(term, state_.epoch())) {  // a recovery has chosen the members since
    state_.members_index = index;
    return WriteState();
  }
  const absl::StatusOr<RaftConfState> members = core_->ApplyConfChange(change);
  if (!members.ok()) return FailChange(members.status());
  state_.members_index = index;
  state_.voters = members->voters;
  state_.learners = members->learners;
  state_.voters_outgoing = members->voters_outgoing;
  state_.learners_next = members->learners_next;
  state_.auto_leave = members->auto_leave;
  // The change that ends a joint configuration has no roster.
  if (const std::string roster = core_->DecodeConfChange(change).value_or(RaftConfChange()).context; !roster.empty())
    state_.roster = ParseRoster(roster).value_or(state_.roster);
  roster_.ForgetHeard();
  WriteState();
  OnPeers();
  SettleChange(index);
  SchedulePump();
}

void LogImpl::WriteState() {
  Job job{.end = end_, .last_index = last_index_};
  job.write.state = CurrentState();
  job.truncations = truncations_;
  jobs_.push_back(std::move(job));
}

void LogImpl::FinishBatch(Batch batch) {
  pending_bytes_ -= batch.payload_bytes;
  batch.AnswerAll();
  queue_.Reuse(std::move(batch.waiters));
}

void LogImpl::ReadForApply() {
  if (std::exchange(reading_for_apply_, true)) return;
  const RecoveredSegment* const segment = segments_.Find(next_apply_.position);
  FULMAR_CHECK(segment != nullptr, absl::StrCat("position ", next_apply_.position.value));
  RunOn(
      env_.ReaderOf(segment->header.base),
      [cold = cold_, from = next_apply_, last = committed_,
       segment = ColdReader::Segment{segment->header.base, segment->path}] {
        return cold->ReadEntries(segment, from, from.next_index, last, kReadAheadBytes);
      },
      [this](absl::StatusOr<ColdReader::Run> run) { OnReadForApply(std::move(run)); });
}

void LogImpl::OnReadForApply(absl::StatusOr<ColdReader::Run> run) {
  const bool awaits_repair = absl::IsDataLoss(run.status()) && has_peers_;
  if (awaits_repair) repairer_.Suspect(next_apply_.position);
  // No copy will come of entries that the leader has removed, and the replay cannot pass them.
  if (awaits_repair && next_apply_.position < leader_begin_ && repairer_.IsStuck()) repairer_.GiveUp(run.status());
  const bool may_pass = awaits_repair || absl::IsUnavailable(run.status());
  if (may_pass && !stopping_) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "replay_waits", {{"shard", options_.shard_name}, {"error", run.status()}});
    env_.shard.After(kAfterUnavailable, Guarded([this] {
                       reading_for_apply_ = false;
                       Pump();
                     }));
    return;
  }
  reading_for_apply_ = false;
  if (may_pass) {
    GiveUp(run.status());  // the log ends as a kill would end it
  } else if (run.ok()) {
    read_ahead_.assign(std::make_move_iterator(run->entries.begin()), std::make_move_iterator(run->entries.end()));
  } else {
    Fault(run.status());
  }
  Pump();
}

void LogImpl::ForgetOldEntries() {
  const LogIndex applied = LastApplied();
  // The newest committed one stays: when what follows it turns out void, the next frame is chained to it.
  cache_.Shrink(options_.cache_bytes, std::max(committed_, applied));
  if (applied.value - forgotten_.value >= 2 * kKeptTerms) {
    forgotten_ = {applied.value - kKeptTerms};
    core_->Forget(forgotten_);
  }
  if (!has_peers_) return;
  OfferStart();
  const LogIndex at_hand = cache_.oldest().value_or(LogIndex{last_index_.value + 1});
  if (at_hand != at_hand_from_) core_->SetAtHandFrom(at_hand_from_ = at_hand);
}

// ---------------------------------------------------------------- reading

std::optional<common::SharedBytes> LogImpl::TryRead(LogPosition position) {
  const Entry* const entry = cache_.FindAt(position);
  if (entry == nullptr || entry->index > LastApplied() || entry->kind != EntryKind::kRecords) return std::nullopt;
  const std::string_view rest =
      entry->payload_view().substr(static_cast<size_t>(position.value - entry->payload_begin().value));
  // Checked although it never left memory: a position that is not a record's begin must not become a body.
  const std::optional<RecordView> record = ParseRecord(rest, position);
  if (!record.has_value()) return std::nullopt;
  return entry->Share(record->body);
}

[[gnu::flatten]] std::optional<common::SharedBytes> LogImpl::TryRead(LogPosition position, uint32_t length) {
  const Entry* const entry = cache_.FindAt(position);
  if (entry == nullptr || entry->index > LastApplied() || entry->kind != EntryKind::kRecords) return std::nullopt;
  const std::string_view rest = entry->payload_view().substr(static_cast<size_t>(position.value - entry->payload_begin().value));
  // Readers go on with the next records, which are often as long as this one and have left the processor's cache.
  constexpr size_t kRecordsAhead = 4, kCacheLine = 64;
  if (const size_t ahead = kRecordsAhead * (kRecordHeaderBytes + length); ahead + kCacheLine < rest.size()) {
    __builtin_prefetch(rest.data() + ahead);
    __builtin_prefetch(rest.data() + ahead + kCacheLine);
  }
  if (!BeginsWithRecordOf(rest, length)) return std::nullopt;
  return entry->Share(rest.substr(kRecordHeaderBytes, length));
}

void LogImpl::Read(LogPosition position, uint32_t length, ReadDone done) {
  const auto answer = [this](ReadDone done, absl::StatusOr<common::SharedBytes> result) {
    env_.shard.Post([done = std::move(done), result = std::move(result)]() mutable { std::move(done)(std::move(result)); });
  };
  if (std::optional<common::SharedBytes> cached = TryRead(position); cached.has_value() && cached->size() == length)
    return answer(std::move(done), *std::move(cached));
  const RecoveredSegment* const segment = segments_.Find(position);
  if (segment == nullptr || position >= next_apply_.position)
    return answer(std::move(done),
                  absl::NotFoundError(absl::StrCat("position ", position.value, " is not in the log any more, or not yet")));
  ++reads_under_way_;
  if (gathered_.empty()) env_.shard.Post(Guarded([this] { StartReads(); }));
  if (gathered_.empty() || !gathered_.back().what.Takes(segment->header.base, position))
    gathered_.push_back({.what = {.segment = {segment->header.base, segment->path}, .places = {}}, .done = {}});
  gathered_.back().what.places.push_back({position, length});
  gathered_.back().done.push_back(std::move(done));
}

void LogImpl::StartReads() {
  for (GatheredReads& reads : std::exchange(gathered_, {})) {
    // Object storage is slow enough by itself, and must not hold up the reads of the disk.
    if (&env_.ReaderOf(reads.what.segment.base) != &env_.reader) StartRead(std::move(reads), 0);
    else waiting_reads_.push_back(std::move(reads));
  }
  StartWaitingReads();
}

void LogImpl::StartWaitingReads() {
  constexpr uint64_t kMostReadBytes = 8 << 20;
  for (; !waiting_reads_.empty() && read_bytes_ < kMostReadBytes; waiting_reads_.pop_front()) {
    uint64_t bytes = 0;
    for (const ColdReader::Neighbours::Place& place : waiting_reads_.front().what.places) bytes += place.length;
    StartRead(std::move(waiting_reads_.front()), bytes);
  }
}

void LogImpl::StartRead(GatheredReads reads, uint64_t counted_bytes) {
  read_bytes_ += counted_bytes;
  RunOn(
      env_.ReaderOf(reads.what.segment.base), [cold = cold_, what = reads.what] { return cold->ReadRecords(what); },
      [this, counted_bytes, reads = GatheredReads{reads.what, std::move(reads.done)}](std::vector<absl::StatusOr<common::SharedBytes>> results) mutable {
        for (size_t i = 0; i < results.size(); ++i) {
          if (results[i].ok()) std::move(reads.done[i])(std::move(results[i]));
          else repairer_.OnFailedRead(reads.what.segment, reads.what.places[i], results[i].status(), std::move(reads.done[i]));
        }
        reads_under_way_ -= std::ssize(results);
        read_bytes_ -= counted_bytes;
        StartWaitingReads();
        MaybeFinishStop();
      });
}

}  // namespace fulmar::log
