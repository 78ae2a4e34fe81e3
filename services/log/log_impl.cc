#include "services/log/log_impl.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/segment_names.h"

namespace fulmar::log {
namespace {

// Written and not synced, at most: a sync of more than this would delay the next kSync record for too long.
constexpr int64_t kMaxUnsyncedBytes = 8 << 20;

// Of the open segment, when there is no space for another one: nobody can lead without writing an entry. Each election takes
// kFrameHeaderBytes, so this is enough for a thousand (for sixteen in the small segments of tests).
constexpr uint64_t kKeptForElections = 64 << 10;
constexpr int64_t kMostKept = 16;  // a sixteenth of a segment

// A large payload stays in the leader's message. A small one is copied: it might keep far more memory than the cache counts for it.
std::shared_ptr<char[]> SealedPayloadOf(const common::SharedBytes& bytes) {
  constexpr size_t kLeastSharedBytes = 64 << 10;
  // Nobody writes into a sealed entry.
  if (bytes.size() >= kLeastSharedBytes) return {std::make_shared<common::SharedBytes>(bytes), const_cast<char*>(bytes.view().data())};
  std::shared_ptr<char[]> copy = std::make_shared_for_overwrite<char[]>(bytes.size());
  bytes.view().copy(copy.get(), bytes.size());
  return copy;
}

// An index that waits for the end of a shortage says nothing about the disk.
bool IsIndexFull(const StateMachine& machine) {
  const absl::Status takes = machine.TakesUserRecords();
  return !takes.ok() && ReasonOf(takes) != Reason::kShortage;
}

}  // namespace

LogImpl::LogImpl(LogOptions options, Env env, StateMachine& machine, AppliedPoint applied, Parts parts)
    : OwnedTasks(env.shard),
      options_(std::move(options)),
      env_(env),
      machine_(machine),
      lock_(std::move(parts.lock)),
      core_(std::move(parts.core)),
      writer_(std::move(parts.writer)),
      cold_(std::make_shared<ColdReader>(env.files)),
      segments_(options_.dir, parts.recovered.segments),
      space_(options_, env_, machine_, segments_, cold_, parts.recovered,
             {.on_fault = [this](const absl::Status& why) { Fault(why); }, .on_change = [this] { Pump(); }}),
      end_(parts.recovered.end.position),
      last_index_{parts.recovered.end.next_index.value - 1},
      last_term_(parts.recovered.end.term),
      last_time_ms_(parts.recovered.end.time_ms),
      durable_end_(end_),
      durable_index_(last_index_),
      state_(std::move(parts.state)),
      lease_(env.clock, options_.tick_interval * (options_.election_ticks - 2), options_.tick_interval),
      replacer_(options_, env_, machine_, writer_, cold_, [this] { space_.OnNoSpace(); }),
      store_giver_(env, machine, options_.catch_up_bytes_per_second, [this] { SchedulePump(); }),
      store_intake_(options_, env_, machine_, {.on_drop = [this] { ApplyFromBegin(); }, .on_change = [this] { SchedulePump(); }}),
      disks_(options_, env_),
      queue_(options_.max_batch_bytes) {
  if (applied.index.value == 0) {  // from the oldest entry
    const SegmentHeader& oldest = segments_.oldest().header;
    next_apply_ = LogCursor::AtBeginOf(oldest);
  } else {
    next_apply_ = {.position = applied.position, .next_index = {applied.index.value + 1}, .term = applied.term};
  }
  committed_ = core_applied_ = std::max(LastApplied(), parts.recovered.before.index);
  forgotten_ = parts.recovered.before.index;
  tail_.push_back(parts.recovered.before);
  tail_.insert(tail_.end(), parts.recovered.entries.begin(), parts.recovered.entries.end());
  for (const EntryMeta& entry : parts.recovered.entries) {
    if (entry.kind == EntryKind::kConfChange && entry.index <= LastApplied())  // the process ended before raft.state said so
      ApplyMembers(entry.index, entry.term, parts.recovered.conf_changes.at(entry.index.value));
  }
  if (parts.recovered.start.has_value() && parts.recovered.start->index <= committed_) start_ = parts.recovered.start;
  if (committed_ == last_index_) {
    state_.committed = last_index_;
    state_.committed_end = end_;
  }
  damaged_at_start_ = std::move(parts.recovered.damaged);
  OnPeers();
}

// ---------------------------------------------------------------- appending

void LogImpl::Start() {
  FULMAR_CHECK(!started_);
  started_ = true;
  if (state_.voters == std::vector<uint64_t>{options_.node_id}) {
    // Nobody else could answer. A refusal (a change of members is under way) is repeated by the ticks.
    (void)core_->Campaign();
  }
  tick_timer_ = env_.shard.After(options_.tick_interval, Guarded([this] { Tick(); }));
  repairer_.Start();
  for (const LogPosition position : std::exchange(damaged_at_start_, {})) repairer_.Suspect(position);
  space_.Maintain();
  SchedulePump();
}

absl::Status LogImpl::CanAppend(uint64_t bytes, AppendClass append_class) const {
  if (!fault_.ok()) return fault_;
  if (stopping_) return errors::HaNotAvailable(absl::StrCat("shard '", options_.shard_name, "' is stopping"));
  if (!Announced()) return errors::HaNotAvailable(absl::StrCat("shard '", options_.shard_name, "' has no leader here"));
  if (bytes > kMaxPayloadBytes - kRecordHeaderBytes)
    return errors::PayloadTooLarge(absl::StrCat("a record of ", bytes, " bytes; the log takes ", kMaxPayloadBytes));
  // Internal records are bounded by what users cause; twice the room keeps an acknowledgement from failing behind sends.
  const uint64_t limit = static_cast<uint64_t>(options_.max_pending_bytes) * (append_class == AppendClass::kUser ? 1 : 2);
  if (pending_bytes_ + bytes > limit)
    return errors::TooManyRequests(
        absl::StrCat("shard '", options_.shard_name, "' has ", pending_bytes_, " bytes waiting, the limit is ", limit));
  if (append_class == AppendClass::kUser) {
    FULMAR_RETURN_IF_ERROR(machine_.TakesUserRecords());
    FULMAR_RETURN_IF_ERROR(disks_.watermark());
    FULMAR_RETURN_IF_ERROR(others_full_);
    FULMAR_RETURN_IF_ERROR(space_.shortage());
  }
  if (!machine_.TakesEntries()) return errors::TooManyRequests(absl::StrCat("the index of shard '", options_.shard_name, "' cannot be written"));
  if (!space_.exhausted()) return absl::OkStatus();
  if (append_class == AppendClass::kUser || !FitsReserve(kFrameHeaderBytes + queue_.bytes() + kRecordHeaderBytes + bytes))
    return errors::TooManyRequests(absl::StrCat("no disk space for shard '", options_.shard_name, "'"));
  return absl::OkStatus();
}

void LogImpl::Append(RecordType type, std::string body, Durability durability, AppendClass append_class,
                     AppendDone done) {
  const auto size_of = [&](size_t) { return body.size(); };
  const auto write = [&](size_t, char* out) { body.copy(out, body.size()); };
  AppendRun({.type = type, .count = 1, .body_bytes = body.size(), .size_of = size_of, .write = write}, durability, append_class, std::move(done));
}

void LogImpl::AppendRun(const RecordRun& run, Durability durability, AppendClass append_class, AppendDone done) {
  if (absl::Status refused = CanAppend(run.body_bytes, append_class); !refused.ok())
    return FailLater(std::move(done), std::move(refused));
  // Without other replicas the leader is a majority; with them, written here alone is not enough for kAsync.
  if (durability == Durability::kLeaderAsync || (durability == Durability::kAsync && !has_peers_)) {
    durability = Durability::kAsync;
  } else if (durability != Durability::kLeaderSync || !has_peers_) {
    durability = Durability::kSync;
  }
  if (queue_.empty()) queued_of_users_ = 0;
  if (append_class == AppendClass::kUser) queued_of_users_ += run.body_bytes;
  queue_.Add(run, durability, std::move(done));
  pending_bytes_ += PayloadBytesOf(run);
  // Posted, so that everything that already waits in the shard's queue gets into the same entry.
  if (!job_under_way_) SchedulePump();
}

void LogImpl::FailLater(AppendDone done, absl::Status why) {
  env_.shard.Post([done = std::move(done), why = std::move(why)]() mutable { std::move(done)(std::move(why)); });
}

// ---------------------------------------------------------------- the pump

void LogImpl::SchedulePump() {
  if (pump_scheduled_) return;
  pump_scheduled_ = true;
  env_.shard.Post(Guarded([this] {
    pump_scheduled_ = false;
    Pump();
  }));
}

void LogImpl::Pump() {
  FULMAR_CHECK(!pumping_);
  pumping_ = true;
  // The disk first: it works while the entries of the job before are applied.
  if (started_ && !stopped_ && fault_.ok()) {
    ProposeNext();
    TakeReadies();
  }
  if (started_ && !stopped_ && fault_.ok()) {
    StartNextJob();
    AnswerEarly(early_upto_);
    if (replacement_.has_value()) {
      ReplaceLog();
    } else {
      store_intake_.Tend({.leads = role_ == RaftRole::kLeader, .leader = leader_, .committed = committed_, .applied = LastApplied()});
      AdvanceDue();
      ApplyCommitted();
      LogRoster();
      NoteCommit();
      ForgetOldEntries();
      ServeLaggards();
    }
  }
  pumping_ = false;
  MaybeFinishStop();  // may destroy this
}

void LogImpl::ProposeNext() {
  if (queue_.empty() || job_under_way_ || !jobs_.empty() || !Announced()) return;
  const uint32_t payload_bytes = queue_.front().payload_bytes;
  // Sends that were taken before the disk was full must not use up the room for cleaning.
  const bool is_flood = options_.keeps_room_to_clean && std::cmp_greater(queued_of_users_, options_.segment_bytes / 4);
  // Growing a file while stopping is slow but possible.
  if (space_.exhausted() && (is_flood || !FitsReserve(kFrameHeaderBytes + payload_bytes)) && !stopping_)
    return FailQueue(errors::TooManyRequests(absl::StrCat("no disk space for shard '", options_.shard_name, "'")));
  if (!segments_.FitsOpen(kFrameHeaderBytes + payload_bytes) && !segments_.open().empty && !space_.has_spare() && !space_.spare_waits() && !stopping_)
    return;  // the spare is on its way
  // This is the term's first record, so times still never fall within a term (replicas/contradictions.h).
  if (options_.wrong_time != 0 && last_time_ms_ / 1000 == options_.wrong_time && timed_term_ != announced_term_) last_time_ms_ = 0;
  timed_term_ = announced_term_;
  last_time_ms_ = std::max(last_time_ms_, absl::ToUnixMillis(env_.clock.Now()));
  // Entries that were cut for their work (format/apply_work.h) share one write and one sync.
  for (uint64_t frame_bytes = kFrameHeaderBytes + payload_bytes;;) {
    const absl::StatusOr<RaftCore::Place> place =
        core_->Propose({.payload_bytes = queue_.front().payload_bytes, .extra = static_cast<uint64_t>(last_time_ms_)});
    if (!place.ok()) return FailQueue(errors::HaNotAvailable(place.status().message()));
    Batch batch = queue_.TakeFront();
    batch.index = place->index;
    batch.term = place->term;
    proposed_.push_back(std::move(batch));
    if (queue_.empty() || space_.exhausted()) return;
    frame_bytes += kFrameHeaderBytes + queue_.front().payload_bytes;
    if (std::cmp_greater(frame_bytes, options_.max_batch_bytes) || !segments_.FitsOpen(frame_bytes)) return;
  }
}

bool LogImpl::FitsReserve(uint64_t frame_bytes) const {
  const uint64_t kept = std::min(kKeptForElections, static_cast<uint64_t>(options_.segment_bytes / kMostKept));
  return segments_.FitsOpen(frame_bytes + kept) || space_.FitsSpare(frame_bytes + kept);
}

void LogImpl::TakeReadies() {
  while (fault_.ok() && !replacement_.has_value() && core_->HasReady()) {
    RaftReady ready = core_->TakeReady();
    if (ready.snapshot.has_value()) {
      replacement_ = std::move(ready);
      return;
    }
    HandleReady(ready);
  }
  if (replacement_.has_value()) return;
  incoming_.clear();  // what was accepted is laid out
  read_for_laggards_.clear();
}

void LogImpl::HandleReady(const RaftReady& ready) {
  if (ready.must_persist) {
    Job job;
    job.ready_number = ready.number;
    // A commit that moved on is found again by any later start; writing it each time would double the syncs.
    if (ready.hard_state.has_value() &&
        (ready.hard_state->term != state_.term || ready.hard_state->vote != state_.vote)) {
      if (ready.hard_state->term != state_.term) {
        // It may have lost the lead and won it again since the last time.
        OnRole(RaftRole::kFollower);
        role_ = core_->Status().role;
      }
      state_.term = ready.hard_state->term;
      state_.vote = ready.hard_state->vote;
      job.write.state = CurrentState();
    }
    LayOut(ready, job);
    job.end = end_;
    job.last_index = last_index_;
    job.truncations = truncations_;
    jobs_.push_back(std::move(job));
  }
  if (ready.soft_state.has_value()) {
    leader_ = ready.soft_state->leader;
    OnRole(ready.soft_state->role);
  }
  for (const RaftMessage& message : ready.messages) Send(message);
  for (const RaftReadState& round : ready.read_states) OnLeaseRound(round.context);
  laggards_.insert(ready.entries_wanted.begin(), ready.entries_wanted.end());
  if (!ready.committed.empty()) committed_ = ready.committed.back().index;
  while (tail_.size() > 1 && tail_[1].index <= committed_) tail_.pop_front();
}

void LogImpl::OnRole(RaftRole role) {
  const RaftRole before = std::exchange(role_, role);
  if (before != RaftRole::kLeader || role == RaftRole::kLeader) return;
  FailQueue(errors::HaNotAvailable(absl::StrCat("shard '", options_.shard_name, "' lost its leader")));
  const absl::Status lost = absl::AbortedError(
      absl::StrCat("shard '", options_.shard_name, "' lost its leader before the record was committed"));
  FailProposed(lost);
  FailChange(lost);
  lease_.Drop();
  disks_.ForgetOthers();
  insist_at_.reset();
  roster_.ForgetHeard();
  laggards_.clear();
  store_giver_.ForgetAll();
  if (std::exchange(announced_term_, std::nullopt).has_value()) machine_.OnFollower(core_->Status().term);
}

RaftState LogImpl::CurrentState() const {
  RaftState state = state_;
  // Applied is committed and durable: what a later start must at least find. During a replay more than that was known.
  if (LastApplied() > state.committed) {
    state.committed = LastApplied();
    state.committed_end = next_apply_.position;
  }
  return state;
}

void LogImpl::LayOut(const RaftReady& ready, Job& job) {
  if (ready.entries.empty()) return;
  if (ready.entries.front().index <= last_index_) TruncateTo(ready.entries.front().index, job);

  uint64_t frame_bytes = 0;
  for (const RaftEntry& entry : ready.entries)
    frame_bytes += kFrameHeaderBytes +
                   (entry.kind == RaftEntryKind::kConfChange ? entry.conf_change.size() : entry.handle.payload_bytes);
  space_.OnWrite(frame_bytes);
  // Without a spare the file grows beyond what was prepared: slower, and it happens only to Raft's own entries, to
  // single records larger than a segment, and while SpaceKeeper::spare_waits().
  if (!segments_.FitsOpen(frame_bytes) && !segments_.open().empty && space_.has_spare()) {
    const SpareFile spare = space_.Take();
    SegmentHeader header{.shard_name = options_.shard_name,
                         .base = end_,
                         .first_index = ready.entries.front().index,
                         .previous_term = last_term_,
                         .previous_time_ms = segments_.open().last_time_ms,
                         .file_bytes = spare.file_bytes};
    job.write.roll = WriteJob::Roll{SparePath(options_.dir, spare.number), header};
    segments_.Add(std::move(header));
    space_.Maintain();
  }
  for (const RaftEntry& raft_entry : ready.entries) {
    Entry entry = ToEntry(raft_entry);
    end_ = entry.end();
    last_index_ = entry.index;
    last_term_ = entry.term;
    last_time_ms_ = entry.time_ms;
    segments_.Extend(end_, entry.time_ms);
    appended_records_ += entry.record_count;
    appended_bytes_ += kFrameHeaderBytes + entry.payload_bytes;
    job.write.records += entry.record_count;
    tail_.push_back({entry.index, entry.term, entry.kind, entry.payload_bytes, entry.time_ms, entry.begin});
    cache_.Add(entry);
    job.write.entries.push_back(std::move(entry));
  }
}

Entry LogImpl::ToEntry(const RaftEntry& raft_entry) {
  Entry entry{.index = raft_entry.index, .term = raft_entry.term, .time_ms = segments_.open().last_time_ms, .begin = end_};
  if (raft_entry.kind == RaftEntryKind::kTermStart) {
    entry.kind = EntryKind::kTermStart;
    return entry;
  }
  if (raft_entry.kind == RaftEntryKind::kConfChange) {
    entry.kind = EntryKind::kConfChange;
    entry.payload_bytes = entry.memory_bytes = static_cast<uint32_t>(raft_entry.conf_change.size());
    entry.payload = std::make_shared_for_overwrite<char[]>(entry.payload_bytes);
    std::copy(raft_entry.conf_change.begin(), raft_entry.conf_change.end(), entry.payload.get());
    return entry;
  }
  const int64_t time_ms = static_cast<int64_t>(raft_entry.handle.extra);
  const auto own = std::find_if(proposed_.rbegin(), proposed_.rend(), [&](const Batch& batch) {
    return batch.index == raft_entry.index && batch.term == raft_entry.term;
  });
  if (own != proposed_.rend()) {
    own->begin = end_;
    entry = own->ToEntry(time_ms);
    // It may be on its way to a follower before the writer gets to it: the bytes are complete from here on.
    if (has_peers_) entry.checksum = SealRecords(entry.payload.get(), entry.payload_bytes, entry.payload_begin());
    return entry;
  }
  // Another replica's: its payload came with the message.
  const auto incoming = incoming_.extract({raft_entry.index.value, raft_entry.term.value});
  FULMAR_CHECK(!incoming.empty(), absl::StrCat("no payload for entry ", raft_entry.index.value));
  const Incoming& came = incoming.mapped();
  FULMAR_CHECK(came.position == entry.payload_begin(),
               absl::StrCat("entry ", entry.index.value, " begins at ", entry.begin.value, ", but not so at the leader"));
  const std::string_view payload = came.bytes.view();
  entry.time_ms = time_ms;
  entry.record_count = came.checked.records;
  entry.payload_bytes = entry.memory_bytes = static_cast<uint32_t>(payload.size());
  entry.payload = SealedPayloadOf(came.bytes);
  entry.checksum = came.checked.crc;
  return entry;
}

void LogImpl::TruncateTo(LogIndex first_void, Job& job) {
  const size_t at = static_cast<size_t>(first_void.value - tail_.front().index.value);
  FULMAR_CHECK(at > 0 && at < tail_.size(), absl::StrCat("entry ", first_void.value, " is committed"));
  const EntryMeta& previous = tail_[at - 1];
  WriteJob::Truncate truncate{.to = tail_[at].begin};
  for (const RecoveredSegment& segment : segments_.TruncateTo(truncate.to, previous.time_ms)) truncate.drop.push_back(segment.path);
  const RecoveredSegment& open = segments_.open();
  truncate.open_path = open.path;
  truncate.open_base = open.header.base;
  if (truncate.to > open.header.base) truncate.previous = previous.begin;
  end_ = truncate.to;
  last_index_ = previous.index;
  last_term_ = previous.term;
  tail_.resize(at);
  cache_.TruncateFrom(first_void);
  // What is with the writer now, and will be reported as written, is void from here on.
  ++truncations_;
  durable_end_ = std::min(durable_end_, end_);
  durable_index_ = std::min(durable_index_, last_index_);
  early_upto_ = std::min(early_upto_, last_index_);
  early_answered_ = std::min(early_answered_, last_index_);
  laggard_cursors_.clear();
  job.write.truncate = std::move(truncate);
}

// ---------------------------------------------------------------- the writer

void LogImpl::StartNextJob() {
  if (job_under_way_) return;
  if (repairer_.wants_writer() && !replacement_.has_value()) {
    job_under_way_ = true;
    return repairer_.Write([this] {
      job_under_way_ = false;
      Pump();
    });
  }
  if (jobs_.empty()) {
    if (!unsynced_ || !(sync_due_ || stopping_)) return;
    jobs_.push_back(std::exchange(unsynced_job_, {}));
    jobs_.back().write.sync = true;
  } else {
    // A follower gets the entries of one write in several messages, and must not need a sync for each.
    const auto only_appends = [](const Job& job) { return !job.write.state && !job.write.roll && !job.write.truncate && !job.write.entries.empty(); };
    while (jobs_.size() > 1 && only_appends(jobs_[0]) && only_appends(jobs_[1]) && jobs_[0].write.entries.back().end() == jobs_[1].write.entries.front().begin &&
           jobs_[1].end.value - jobs_[0].write.entries.front().begin.value <= options_.max_batch_bytes) {
      WriteJob &first = jobs_[0].write, &second = jobs_[1].write;
      std::move(second.entries.begin(), second.entries.end(), std::back_inserter(first.entries));
      second.entries = std::move(first.entries);
      second.records += first.records;
      jobs_.pop_front();
    }
    Job& job = jobs_.front();
    bool only_async = only_appends(job);
    for (const Entry& entry : job.write.entries) {
      const auto batch = std::find_if(proposed_.begin(), proposed_.end(),
                                      [&](const Batch& candidate) { return candidate.index == entry.index; });
      const bool own = batch != proposed_.end() && batch->term == entry.term;
      only_async = only_async && own && !batch->wants_sync;
      job.early = job.early || (own && batch->wants_early);
    }
    job.write.sync = !only_async || sync_due_ || stopping_ || job.end.value - durable_end_.value > kMaxUnsyncedBytes;
  }
  Job job = std::move(jobs_.front());
  jobs_.pop_front();
  job.write.durable_end = durable_end_;
  GiveToWriter(std::move(job));
}

void LogImpl::GiveToWriter(Job job) {
  job_under_way_ = true;
  own_vitals_.timer()->Start();
  // An asynchronous write also looks slow if the loop that hears of its end is busy. Only the writer times the disk alone.
  if (!own_vitals_.HadSlowWrite() && writer_->CanWriteAsync(job.write)) return WriteAsync(std::make_unique<Job>(std::move(job)));
  env_.writer.Post([writer = writer_, &shard = env_.shard, timer = own_vitals_.timer(), job = std::move(job),
                    written = Guarded([this, truncations = job.truncations](LogIndex last) {
                      if (truncations == truncations_) OnWritten(last);
                    }),
                    done = Guarded([this](Job job, absl::Status status) {
                      OnJobDone(std::move(job), std::move(status));
                    })]() mutable {
    absl::Status status = writer->Write(job.write);
    if (status.ok() && job.write.sync) {
      if (job.early) shard.Post([written = std::move(written), last = job.last_index]() mutable { written(last); });
      status = writer->Sync();
    }
    timer->Stop();
    shard.Post([done = std::move(done), job = std::move(job), status = std::move(status)]() mutable {
      done(std::move(job), std::move(status));
    });
  });
}

void LogImpl::WriteAsync(std::unique_ptr<Job> job) {
  const WriteJob& write = job->write;
  writer_->WriteAsync(write, [writer = writer_, &shard = env_.shard, timer = own_vitals_.timer(), job = std::move(job), done = Guarded([this](Job job, absl::Status status) {
                                OnJobDone(std::move(job), std::move(status));
                              })](absl::Status status) mutable {
    timer->Stop();
    shard.Post([done = std::move(done), job = std::move(job), status = std::move(status)]() mutable { done(std::move(*job), std::move(status)); });
  });
}

// The bytes are with the file system; the sync is under way.
void LogImpl::OnWritten(LogIndex last) {
  if (fault_.ok()) AnswerEarly(last);
}

void LogImpl::AnswerEarly(LogIndex last) {
  early_upto_ = std::max(early_upto_, last);
  const auto first = std::upper_bound(proposed_.begin(), proposed_.end(), early_answered_,
                                      [](LogIndex index, const Batch& batch) { return index < batch.index; });
  for (auto batch = first; batch != proposed_.end() && batch->index <= early_upto_; ++batch) batch->AnswerEarly();
  early_answered_ = early_upto_;
}

void LogImpl::OnJobDone(Job job, absl::Status status) {
  own_vitals_.OnWriteEnd();
  if (!stopping_) space_.OnWriteEnded(status);
  if (IsFullOrShort(status) && !stopping_) {
    // Nothing was promised yet; the same job again when its cause may have ended.
    env_.shard.After(options_.space_retry_interval,
                     Guarded([this, job = std::move(job)]() mutable { GiveToWriter(std::move(job)); }));
    return;
  }
  job_under_way_ = false;
  if (!status.ok()) {
    Fault(Annotate(status, absl::StrCat("shard '", options_.shard_name, "'")));
  } else {
    if (space_.exhausted()) space_.Maintain();
    if (job.early && job.truncations == truncations_) early_upto_ = std::max(early_upto_, job.last_index);
    if (job.write.sync) {
      OnDurable(job);
    } else {
      OnUnsynced(job);
    }
  }
  Pump();
}

void LogImpl::OnDurable(const Job& job) {
  ++syncs_;
  if (job.truncations == truncations_) {
    durable_end_ = std::max(durable_end_, job.end);
    durable_index_ = std::max(durable_index_, job.last_index);
    for (size_t i = 0; has_peers_ && i < proposed_.size() && proposed_[i].index <= durable_index_; ++i) proposed_[i].AnswerLocal();
  }
  unsynced_ = sync_due_ = false;
  if (sync_timer_ != 0) env_.shard.Cancel(std::exchange(sync_timer_, 0));
  const uint64_t ready_number = std::max(job.ready_number, std::exchange(unsynced_job_, {}).ready_number);
  if (ready_number != 0) core_->OnPersistReady(ready_number);
  if (ready_number >= replaced_ready_) replaced_ready_ = 0;
}

void LogImpl::OnUnsynced(const Job& job) {
  unsynced_ = true;
  unsynced_job_ = Job{.ready_number = job.ready_number, .end = job.end, .last_index = job.last_index, .truncations = job.truncations};
  if (sync_timer_ == 0) sync_timer_ = env_.shard.After(options_.async_flush_interval, Guarded([this] { RequestSync(); }));
}

void LogImpl::RequestSync() {
  sync_timer_ = 0;
  sync_due_ = true;
  SchedulePump();
}

void LogImpl::RemoveSegmentsBelow(LogPosition position) {
  followed_begin_ = std::max(followed_begin_, position);
  // Whatever the caller believes: what is not applied is still needed, and a segment stays until its successor is durable.
  // That one is known here as soon as it was laid out, while its roll may yet fail.
  space_.Recycle(segments_.RemoveBelow(std::min({position, next_apply_.position, LogPosition{durable_end_.value - 1}})));
  if (Announced() && has_peers_) begins_.Add({segments_.oldest().header.base, LastApplied()});
}

// ---------------------------------------------------------------- life

void LogImpl::Tick() {
  tick_timer_ = env_.shard.After(options_.tick_interval, Guarded([this] { Tick(); }));
  core_->Tick();
  LogWarnings();
  disks_.Tick(space_.exhausted() || IsIndexFull(machine_), space_.KeptToClean());
  if (has_peers_ && role_ == RaftRole::kLeader) stalled_.Tick(core_->Peers(), committed_);
  else stalled_.Clear();
  WeighDisks();
  LogRoster();
  if (env_.damage_reports != nullptr) {
    if (const std::optional<LogPosition> reported = env_.damage_reports->Take()) repairer_.Suspect(*reported);
  }
  if (has_peers_ && !stopped_) {
    own_vitals_.SetDamaged(repairer_.IsStuck());
    own_vitals_.SetShort(!space_.shortage().ok());
    own_vitals_.Tick(ClearlySlowWrite(Replicas()));
    HandOverIfAiling();
    RenewLease();
    FollowBegin();
    store_giver_.ForgetIdle();
    store_intake_.Tick();
  }
  if (!stopping_) segment_intake_.Tick(committed_);
  all_due_ = all_due_ || due_.index < tail_.front().index;
  if (all_due_ || core_->HasReady()) SchedulePump();
}

// What raft-rs finds worth a warning; why a leader stepped down, for example.
void LogImpl::LogWarnings() {
  for (const RaftLogLine& line : core_->TakeLogLines())
    FULMAR_LOG_EVERY(absl::Seconds(1), kWarn, "raft_warning", {{"shard", options_.shard_name}, {"text", line.text}});
}

void LogImpl::FailQueue(const absl::Status& why) {
  for (Batch& batch : queue_.TakeAll()) {
    pending_bytes_ -= batch.payload_bytes;
    env_.shard.Post([batch = std::move(batch), why]() mutable { batch.FailAll(why); });
  }
}

void LogImpl::FailProposed(const absl::Status& why) {
  for (Batch& batch : proposed_) {
    pending_bytes_ -= batch.payload_bytes;
    env_.shard.Post([batch = std::move(batch), why]() mutable { batch.FailAll(why); });
  }
  proposed_.clear();
}

void LogImpl::Fault(const absl::Status& why) {
  if (!fault_.ok()) return;
  const bool is_full = stopping_ && IsFullOrShort(why);
  GiveUp(is_full || absl::IsDataLoss(why) ? why : absl::DataLossError(why.message()));
  if (!is_full) machine_.OnFault(fault_);
}

void LogImpl::GiveUp(const absl::Status& why) {
  fault_ = why;
  FailQueue(fault_);
  FailProposed(fault_);
  FailChange(fault_);
  lease_.Drop();
  jobs_.clear();
  space_.Stop();
}

void LogImpl::Stop(absl::AnyInvocable<void() &&> done) {
  stop_done_.push_back(std::move(done));
  stopping_ = true;
  space_.Stop();
  replacer_.Stop();
  repairer_.Stop();
  store_intake_.Stop();
  SchedulePump();
}

void LogImpl::MaybeFinishStop() {
  if (!stopping_ || job_under_way_ || reads_under_way_ > 0 || reading_for_apply_ || reading_for_laggards_ || replacer_.busy() ||
      space_.busy() || store_intake_.writing() || store_giver_.busy() || repairer_.busy())
    return;
  if (started_ && fault_.ok() && !stopped_) {
    // Without a majority nothing more gets committed: those who wait learn it from the client's own timeout, not from us.
    if (!Announced()) FailQueue(errors::HaNotAvailable(absl::StrCat("shard '", options_.shard_name, "' is stopping")));
    if (replacement_.has_value() || !queue_.empty() || !proposed_.empty() || !jobs_.empty() || unsynced_ ||
        (committed_ > LastApplied() && !store_intake_.active()))
      return;  // each of these ends in another turn of the pump
    if (HandOver()) return;
    if (!std::exchange(closing_written_, true)) {
      // So that the next start knows how far the log went: a missing tail is then damage and not a torn write.
      Job job{.end = end_, .last_index = last_index_};
      job.write.state = CurrentState();
      job.write.durable_end = durable_end_;
      return GiveToWriter(std::move(job));
    }
  }
  stopped_ = true;
  store_giver_.ForgetAll();
  store_intake_.Abandon();
  for (common::Executor::TimerId* timer : {&tick_timer_, &sync_timer_})
    if (*timer != 0) env_.shard.Cancel(std::exchange(*timer, 0));
  for (auto& done : std::exchange(stop_done_, {})) env_.shard.Post(std::move(done));
}

LogStats LogImpl::Stats() const {
  const RaftStatus status = core_->Status();
  LogStats stats;
  stats.first_index = segments_.oldest().header.first_index;
  stats.last_index = last_index_;
  stats.committed = status.committed;
  stats.applied = LastApplied();
  stats.term = status.term;
  stats.leader = Announced();
  stats.begin = segments_.oldest().header.base;
  stats.end = end_;
  stats.applied_end = next_apply_.position;
  stats.pending_bytes = pending_bytes_;
  stats.cached_bytes = static_cast<uint64_t>(cache_.bytes());
  stats.segment_files = segments_.size();
  stats.disk_bytes = segments_.file_bytes() + space_.spare_bytes();
  stats.appended_records = appended_records_;
  stats.appended_bytes = appended_bytes_;
  stats.syncs = syncs_;
  stats.last_time = absl::FromUnixMillis(last_time_ms_);
  stats.room_bytes = space_.Room();
  stats.local_begin = space_.LocalBegin();
  if (disks_.own().replica != 0) stats.free_for_users = space_.FreeForUsers(disks_.own().free_bytes);
  stats.space_exhausted = space_.exhausted();
  stats.space = space_.exhausted() ? errors::TooManyRequests(absl::StrCat("no disk space in ", options_.dir, " for shard '", options_.shard_name, "'")) : disks_.watermark();
  stats.space.Update(others_full_);
  stats.space_low = disks_.low();
  stats.shortage = space_.shortage();
  stats.no_new_segment = space_.no_new_segment();
  stats.fault = fault_;
  repairer_.Show(stats);
  return stats;
}

}  // namespace fulmar::log
