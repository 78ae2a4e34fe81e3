#include "services/broker/progress/progress_flusher.h"

#include <algorithm>
#include <utility>

#include "services/broker/api/audits.h"
#include "services/broker/groups/fallbacks.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/base/format_version.h"
#include "services/common/monitoring/log.h"
#include "absl/strings/str_cat.h"
#include "services/index/deleted.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kFirstBackoff = absl::Milliseconds(50);
// Of one write to the service, and of one record: far below what a request or a record may have, and about a millisecond of work.
constexpr size_t kMaxPieceEntries = 256;
constexpr size_t kMaxPieceBytes = 1 << 20;
// Of the queues that only the log has. The others follow in later rounds, so that beginning one is a short step.
constexpr size_t kMaxRoundOfLacking = 2048;
constexpr int64_t kSeenAheadOfWritesMs = 30'000;

void CheckBalance(ShardContext& context, SubscribedQueue& queue) {
  const int64_t messages = queue.progress.BookUnexplained();
  if (messages == 0) return;
  const Subscription& of = queue.subscription;
  const absl::Status why = absl::InternalError(absl::StrCat("the balance of group '", of.group_name(), "' in queue ", queue.queue.id.queue, " of topic '", of.topic_name(),
                                                            "' is off by ", messages, " messages; this is a fault of Fulmar, please report it"));
  FULMAR_LOG_EVERY(absl::Seconds(1), kError, "balance_does_not_add_up", {{"shard", context.options.name}, {"error", why}});
  context.imbalance.Update(why);
  context.observer().OnUnexplained(of.topic_name(), of.group_name(), messages);
}

void AnswerAll(std::vector<DoneStatus> waiting, const absl::Status& status) {
  for (DoneStatus& done : waiting) std::move(done)(status);
}

// Positions in channels go into the shard's log whenever their queue's progress is saved, so they are on their way once that is kept.
DoneStatus AfterChannels(ChannelWrites& writes, DoneStatus done) {
  return [&writes, done = std::move(done)](const absl::Status& kept) mutable { kept.ok() ? writes.WhenKept(std::move(done)) : std::move(done)(kept); };
}

}  // namespace

ProgressFlusher::ProgressFlusher(ShardContext& context, Consumers& consumers, absl::AnyInvocable<void(absl::Status)> on_fenced,
                                 absl::AnyInvocable<void(const SubscribedQueue&)> on_first_write)
    : context_(context), consumers_(consumers), on_fenced_(std::move(on_fenced)), on_first_write_(std::move(on_first_write)), backoff_(kFirstBackoff) {}

void ProgressFlusher::MarkChanged(SubscribedQueue& queue) {
  Outdate(queue.subscription);
  if (!queue.writes.MarkChanged()) return;
  if (changed_since_ == absl::InfiniteDuration()) changed_since_ = context_.env.clock.Steady();
  changed_.emplace(queue.subscription.id, queue.queue.id.queue);
  Arm();
}

void ProgressFlusher::MarkInBackground(SubscribedQueue& queue) {
  Outdate(queue.subscription);
  if (!queue.writes.MarkInBackground()) return;
  background_.Add({queue.subscription.id, queue.queue.id.queue}, context_.NowMs());
  Arm();
}

void ProgressFlusher::MarkClaimed(SubscribedQueue& queue, uint64_t at_service) {
  const CopyChain* const chain = queue.progress.FindChain(Chain::kFlushed);
  queue.writes.FindAtService(at_service, chain != nullptr && chain->last == at_service);
  if (!queue.writes.ServiceLacksLastCopy()) return;
  lacking_.emplace(queue.subscription.id, queue.queue.id.queue);
  Arm();
}

void ProgressFlusher::UseService() {
  if (std::exchange(away_, false)) Arm();
}

void ProgressFlusher::Forget(std::vector<EndedPlace> deleted) {
  if (copying_) {
    for (const EndedPlace& place : deleted) copying_->outdated.insert(place.id);
  }
  background_.AddDeletions(std::move(deleted));
  if (background_.has_deletions()) Arm();
}

void ProgressFlusher::WhenKept(DoneStatus done) {
  if (waiting_.empty() && timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
  waiting_.push_back(AfterChannels(consumers_.channel_writes(), std::move(done)));
  Arm();
}

void ProgressFlusher::WhenAllKept(DoneStatus done) {
  background_.AddWaiting(AfterChannels(consumers_.channel_writes(), std::move(done)));
  Arm();
}

bool ProgressFlusher::Behind() const {
  if (all_waits_ || consumers_.channel_writes().IsBehind(context_.options.progress_flush_interval / 2)) return true;
  const absl::Duration oldest = std::min({changed_since_, round_since_, log_since_});
  return oldest != absl::InfiniteDuration() && context_.env.clock.Steady() - oldest > context_.options.progress_flush_interval;
}

void ProgressFlusher::Clear(const absl::Status& why) {
  all_waits_ = false;
  changed_since_ = round_since_ = log_since_ = absl::InfiniteDuration();
  copying_.reset();
  common::Discard(changed_, context_.env.reader);
  common::Discard(lacking_, context_.env.reader);
  in_write_ = {};
  writing_ = away_ = logging_ = logs_parts_ = false;
  unanswered_by_log_ = 0;
  ++epoch_;
  ++log_epoch_;
  for (common::Executor::TimerId* timer : {&timer_, &slow_timer_, &retry_timer_}) {
    if (*timer != 0) context_.env.shard.Cancel(std::exchange(*timer, 0));
  }
  AnswerAll(std::exchange(waiting_, {}), why);
  AnswerAll(std::exchange(round_, {}).waiting, why);
  AnswerAll(std::exchange(log_round_, {}).waiting, why);
  AnswerAll(background_.Clear(context_.env.reader), why);
}

void ProgressFlusher::Arm() {
  if (timer_ != 0) return;
  // Half the time for waiting, half for the write: so the oldest change is durable within the interval, and nobody has to wait for it.
  timer_ = context_.After(waiting_.empty() ? context_.options.progress_flush_interval / 2 : absl::ZeroDuration(), [this] { OnTimer(); });
}

void ProgressFlusher::ArmForBackground() {
  const bool has_changes = background_.has_changes() && !logging_ && unanswered_by_log_ == 0;
  if (!has_changes && (away_ || !background_.has_deletions())) return;
  if (timer_ != 0) context_.env.shard.Cancel(timer_);
  timer_ = context_.After(absl::ZeroDuration(), [this] { OnTimer(); });
}

void ProgressFlusher::TakeFromBackground() {
  if (logging_ || unanswered_by_log_ > 0) return;
  for (const QueueKey& key : background_.TakeChanges()) {
    common::CountVisits(1);
    Subscription* const subscription = consumers_.Find(key.first);
    if (subscription == nullptr) continue;
    subscription->queues().At(key.second).writes.LeaveBackground();
    changed_.insert(key);
  }
  if (away_ || !background_.has_deletions()) background_.TakeWaiting(waiting_);
}

void ProgressFlusher::OnTimer() {
  timer_ = 0;
  if (away_) {
    if (logging_) return;  // the end of the round arms the next
    TakeFromBackground();
    if (changed_.empty() && waiting_.empty()) return ArmForBackground();
    log_since_ = std::min(log_since_, std::exchange(changed_since_, absl::InfiniteDuration()));
    log_round_ = {.changed = std::exchange(changed_, {}), .waiting = std::exchange(waiting_, {})};
    logged_ = std::make_shared<absl::Status>();
    logging_ = true;
    WriteNextToLog();
    return;
  }
  if (writing_) return;  // its answer arms the next
  WriteToService();
}

SaveRules ProgressFlusher::RulesOfSaving() const {
  return {.wall_minus_steady = context_.WallMinusSteady(),
          .part_size = context_.options.progress_part_size,
          .may_split = context_.state.format_version() >= kFormatWithSafeDefaults};
}

void ProgressFlusher::SaveMembers(SubscribedQueue& queue, index::QueueProgress& entry) const {
  if (ChannelQueue* const channels = queue.progress.channels()) {
    std::vector<ChannelRow> rows;
    channels->TakeRows([&rows](ChannelRow row) { rows.push_back(std::move(row)); });
    consumers_.channel_writes().Write(std::move(rows));
  }
  if (audits_are_on) queue.Audit();
  CheckBalance(context_, queue);
  entry.counts = queue.progress.counts();
  const std::optional<Basis>& basis = queue.basis.get();
  entry.generation = basis ? basis->generation : context_.state.subscriptions().GenerationOf(queue.subscription.group->definition, queue.queue.id.topic_id);
  if (basis) entry.start = basis->start;
  entry.had_consumer = queue.number == 0 && queue.subscription.activity.had_consumer();
  queue.skipped.ForgetBelow(queue.queue.counters.min);
  entry.skipped = queue.skipped.Encode();
  entry.group_id = index::IdOf(queue.subscription.group->definition);
  queue.fallbacks.SaveTo(entry);
  queue.dismissals.SaveTo(entry);
  queue.reset_mark.SaveTo(entry, context_.term, context_.serials);
  Takers& takers = queue.subscription.takers;
  if (queue.queue.id.queue != 0) return;
  if (queue.subscription.succession != nullptr) entry.standing = queue.subscription.succession->standing();
  entry.without_session = takers.WishesHere(Takers::kUntilRevoked);
  if (takers.heard() <= 1) return;
  for (index::MemberWish& wish : takers.WishesHere()) entry.members.push_back(std::move(wish));
}

void ProgressFlusher::Name(const SubscribedQueue& queue, index::QueueProgress& entry) const {
  entry.group = queue.subscription.group_name();
  entry.topic_id = queue.queue.id.topic_id;
  entry.queue = queue.queue.id.queue;
  if (const BroadcastInstances::Instance* const instance = queue.subscription.instance; instance != nullptr) {
    entry.instance = instance->client_id;
    // In queues whose progress was not written yet, the next leader begins a minute before this time (Consumers::Begin).
    const int64_t seen_ms = std::min(instance->seen_ms - kSeenAheadOfWritesMs, background_.since_ms()) + kSeenAheadOfWritesMs;
    entry.seen = absl::UnixEpoch() + context_.WallMinusSteady() + absl::Milliseconds(seen_ms);
  }
}

index::QueueProgress ProgressFlusher::WholeCopyOf(SubscribedQueue& queue) const {
  index::QueueProgress entry;
  Name(queue, entry);
  queue.writes.NameRepeatedCopy(entry);
  SaveMembers(queue, entry);
  queue.progress.Save(context_.WallMinusSteady(), entry);
  return entry;
}

SaveRest ProgressFlusher::NextPeriodicCopyOf(SubscribedQueue& queue, index::QueueProgress& entry) const {
  const SaveRules rules = RulesOfSaving();
  if (!queue.progress.NeedsParts(rules)) {
    queue.progress.EndChain(Chain::kPeriodic);
    entry = WholeCopyOf(queue);
    return SaveRest::kNothing;
  }
  Name(queue, entry);
  SaveMembers(queue, entry);
  queue.writes.HasChangesIn(Sink::kLog) = true;
  return queue.progress.SaveNext(Chain::kPeriodic, rules, queue.writes.sequence(), entry);
}

void ProgressFlusher::CopyAll(absl::AnyInvocable<void() &&> done) {
  if (copying_) return;
  copying_.emplace();
  consumers_.ForEachInSlices([this](Subscription& subscription) { AddCopies(subscription); }, std::move(done));
}

void ProgressFlusher::AddCopies(Subscription& subscription) {
  if (!copying_ || subscription.group->deleting) return;
  const PlaceId place = subscription.place();
  for (const auto& queue : subscription.queues()) {
    if (!queue->writes.is_worth_keeping()) continue;
    common::CountVisits(1);
    queue->fallbacks.Update(context_, *queue);
    copying_->copies[place].push_back(WholeCopyOf(*queue));
  }
}

void ProgressFlusher::Outdate(const Subscription& subscription) {
  if (copying_) copying_->outdated.insert(subscription.place());
}

ProgressFlusher::Copies ProgressFlusher::TakeCopies() {
  for (const PlaceId& place : std::exchange(copying_->outdated, {})) {
    copying_->copies.erase(place);
    if (Subscription* const subscription = consumers_.Find(place); subscription != nullptr) AddCopies(*subscription);
  }
  return std::move(std::exchange(copying_, std::nullopt)->copies);
}

SaveRest ProgressFlusher::Save(SubscribedQueue& queue, Sink sink, index::QueueProgress& entry) {
  Name(queue, entry);
  if (BroadcastInstances::Instance* const instance = queue.subscription.instance; instance != nullptr) instance->saved_ms = instance->seen_ms;
  queue.writes.BeginCopy(sink);
  Outdate(queue.subscription);
  queue.fallbacks.Update(context_, queue);
  if (!queue.writes.was_copied()) on_first_write_(queue);
  SaveMembers(queue, entry);
  if (away_ && sink == Sink::kService) {
    SaveAttempt(queue, entry);
    return SaveRest::kNothing;
  }
  const SaveRules rules = RulesOfSaving();
  if (!queue.writes.MayGoOnIn(sink, rules.may_split)) queue.progress.EndChain(Chain::kFlushed);
  if (sink == Sink::kLog) queue.progress.EndChain(Chain::kPeriodic);
  const SaveRest rest = queue.progress.SaveNext(Chain::kFlushed, rules, queue.writes.sequence(), entry);
  queue.writes.EndCopy(sink, entry);
  if (rest == SaveRest::kLater) MarkInBackground(queue);
  return rest;
}

void ProgressFlusher::SaveAttempt(SubscribedQueue& queue, index::QueueProgress& entry) {
  entry.sequence = ++queue.writes.sequence();
  const CopyChain* const chain = queue.progress.FindChain(Chain::kFlushed);
  if (!queue.progress.NeedsParts(RulesOfSaving()) && (chain == nullptr || !chain->is_under_way())) {
    entry.replaces_changes = true;
    return queue.progress.Save(context_.WallMinusSteady(), entry);
  }
  // This part follows nothing and says nothing. If the service takes it, the next round brings the progress.
  entry.changes_since = entry.sequence;
  entry.part = index::Part::kNotLast;
  queue.writes.HasChangesIn(Sink::kService) = true;
}

void ProgressFlusher::CopiesLost(const std::vector<Written>& written) {
  for (const Written& one : written) {
    if (SubscribedQueue* const queue = Find(one.key); queue != nullptr) queue->writes.DoubtLastCopy();
  }
}

ProgressFlusher::Piece ProgressFlusher::TakePiece(Round& round, Sink sink) {
  Piece piece;
  size_t bytes = 0;
  while (!round.empty() && !piece.ends_in_part && piece.entries.size() < kMaxPieceEntries && bytes < kMaxPieceBytes) {
    if (!round.deleted.empty()) {
      bytes += index::MaxEncodedBytes(piece.entries.emplace_back(TakeDeletion(round.deleted)));
      continue;
    }
    absl::btree_set<QueueKey>& keys = round.changed.empty() ? round.lacking : round.changed;
    const QueueKey key = *keys.begin();
    SubscribedQueue* const queue = Find(key);
    // What was deleted goes first: a group that was made again at once has new progress under the same name.
    const bool may_follow_deletion = queue != nullptr && sink == Sink::kService && background_.has_deletions();
    if (may_follow_deletion && background_.TakeDeletionsOf(queue->subscription.place(), round.deleted)) continue;
    if (queue == nullptr) {  // its topic or group was deleted
      keys.erase(keys.begin());
      continue;
    }
    index::QueueProgress& entry = piece.entries.emplace_back();
    piece.ends_in_part = Save(*queue, sink, entry) == SaveRest::kNow;
    if (!piece.ends_in_part) keys.erase(key);
    consumers_.NoteSequence(entry.sequence);
    bytes += index::MaxEncodedBytes(entry);
    piece.written.push_back({key, std::max(entry.sequence, entry.whole_at), !piece.ends_in_part && entry.part != index::Part::kNotLast});
    if (&keys == &round.changed) piece.fresh.insert(key);
  }
  return piece;
}

void ProgressFlusher::WriteToService() {
  if (context_.IsIndexDamaged()) return;
  if (logs_parts_ && !away_) return;  // The end of the round into the log arms the next.
  if (round_.empty()) {
    round_.deleted = background_.TakeDeletions();
    if (!away_) {  // else what changes goes to the log, whatever becomes of this attempt
      TakeFromBackground();
      round_since_ = std::min(round_since_, std::exchange(changed_since_, absl::InfiniteDuration()));
      round_.changed = std::exchange(changed_, {});
      round_.waiting.insert(round_.waiting.end(), std::make_move_iterator(waiting_.begin()), std::make_move_iterator(waiting_.end()));
      waiting_.clear();
    }
    size_t taken = 0;
    for (auto key = lacking_.begin(); key != lacking_.end() && taken < kMaxRoundOfLacking;) {
      if (consumers_.Find(key->first) == nullptr) {
        key = lacking_.erase(key);
        continue;
      }
      common::CountVisits(1);
      if (Find(*key) != nullptr) ++taken;
      if (!round_.changed.contains(*key)) round_.lacking.insert(round_.lacking.end(), *key);
      ++key;
    }
  }
  in_write_ = TakePiece(round_, Sink::kService);
  if (in_write_.entries.empty()) {
    away_ = false;  // there is nothing to try it with: the next change does
    round_since_ = absl::InfiniteDuration();
    ArmForBackground();
    AnswerAll(std::exchange(round_.waiting, {}), absl::OkStatus());
    return;
  }
  writing_ = true;
  started_ = context_.env.clock.Now();
  const uint64_t epoch = ++epoch_;
  slow_timer_ = context_.After(context_.options.progress_write_timeout, [this, epoch] { OnServiceSlow(epoch); });
  NoteReachAndSend();
}

void ProgressFlusher::NoteReachAndSend() {
  const auto needs_note = [this](const index::QueueProgress& entry) {
    return !entry.members.empty() && index::HasStepsBeyond(ReachOfLog(context_), entry);
  };
  if (std::none_of(in_write_.entries.begin(), in_write_.entries.end(), needs_note)) return Send();
  const std::vector<std::string> note{index::Encode(index::ReachNote(context_.state.applied().position))};
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(note), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, epoch = epoch_](const absl::StatusOr<log::RecordPlace>& place) {
                         if (epoch != epoch_) return;
                         // Groups must go on while the disk is full. The new steps follow with a later write.
                         if (!place.ok()) {
                           for (index::QueueProgress& entry : in_write_.entries) index::TakeStepsBeyond(ReachOfLog(context_), entry);
                         }
                         Send();
                       });
}

void ProgressFlusher::Send() {
  const uint64_t epoch = epoch_;
  context_.env.progress.Write(context_.Self(), context_.term, in_write_.entries,
                              context_.OnShard<absl::Status>([this, epoch](const absl::Status& status) { OnServiceAnswer(epoch, status); }));
}

void ProgressFlusher::OnServiceAnswer(uint64_t epoch, const absl::Status& status) {
  if (epoch != epoch_ || !writing_) return;
  writing_ = false;
  if (slow_timer_ != 0) context_.env.shard.Cancel(std::exchange(slow_timer_, 0));
  const absl::Duration took = context_.env.clock.Now() - started_;
  if (status.ok()) {
    context_.observer().OnProgressWritten(ShardObserver::ProgressResult::kStored, took, in_write_.entries.size());
    for (const Written& written : in_write_.written) {
      if (!written.is_complete) continue;
      lacking_.erase(written.key);
      if (SubscribedQueue* queue = Find(written.key); queue != nullptr) {
        queue->writes.Confirm(written.sequence);
        if (queue->writes.ServiceLacksLastCopy()) lacking_.insert(written.key);  // logged since
      }
    }
    in_write_ = {};
    if (away_) FULMAR_LOG(kInfo, "offset_service_back", {{"shard", context_.options.name}});
    away_ = false;
    backoff_ = kFirstBackoff;
    if (!round_.empty()) return WriteToService();
    round_since_ = absl::InfiniteDuration();
    AnswerAll(std::exchange(round_.waiting, {}), absl::OkStatus());
    if (!changed_.empty() || !lacking_.empty() || !waiting_.empty()) Arm();
    ArmForBackground();
    return;
  }
  context_.observer().OnProgressWritten(ShardObserver::ProgressResult::kFailed, took, in_write_.entries.size());
  if (absl::IsFailedPrecondition(status)) {
    AnswerAll(std::exchange(round_.waiting, {}), errors::HaNotAvailable(status.message()));
    on_fenced_(status);
    return;
  }
  if (absl::IsAborted(status)) return on_fenced_(status);
  std::vector<EndedPlace> deleted;
  for (const index::QueueProgress& entry : in_write_.entries) {
    if (entry.deleted) deleted.push_back(EndedPlaceOf(entry));
  }
  std::erase_if(in_write_.entries, [](const index::QueueProgress& entry) { return entry.deleted; });
  GoAway(status);
  background_.AddDeletions(std::move(deleted));
  in_write_ = {};
  TryServiceLater();
}

void ProgressFlusher::TryServiceLater() {
  backoff_ = std::min(backoff_ * 2, context_.options.progress_max_backoff);
  retry_timer_ = context_.After(backoff_, [this] {
    retry_timer_ = 0;
    if (!writing_) WriteToService();
  });
}

// The write may still succeed; until it answers no other is started, but acknowledgements do not wait for it.
void ProgressFlusher::OnServiceSlow(uint64_t epoch) {
  slow_timer_ = 0;
  if (epoch == epoch_ && writing_) GoAway(absl::DeadlineExceededError("no answer in time"));
}

void ProgressFlusher::EndRound() {
  Round round = std::exchange(round_, {});
  background_.AddDeletions(std::move(round.deleted));
  if (round.changed.size() > changed_.size()) std::swap(changed_, round.changed);  // one of them may have all queues
  common::CountVisits(round.changed.size());
  changed_.insert(round.changed.begin(), round.changed.end());
  const absl::Duration since = std::exchange(round_since_, absl::InfiniteDuration());
  if (!changed_.empty()) changed_since_ = std::min(changed_since_, since);
  waiting_.insert(waiting_.begin(), std::make_move_iterator(round.waiting.begin()), std::make_move_iterator(round.waiting.end()));
}

void ProgressFlusher::GoAway(const absl::Status& why) {
  for (const Written& written : in_write_.written) lacking_.insert(written.key);
  if (!away_) CopiesLost(in_write_.written);
  // Changes mean nothing without the copy before them, which the log does not have.
  const bool whole = std::none_of(in_write_.entries.begin(), in_write_.entries.end(), [](const auto& entry) { return entry.changes_since != 0 || entry.whole_at != 0; });
  if (!away_) FULMAR_LOG(kWarn, "offset_service_away", {{"shard", context_.options.name}, {"error", why}});
  if (!away_ && whole && !in_write_.fresh.empty()) {
    // As it was when it was sent: it may still arrive there, and the log then has the same.
    std::vector<index::QueueProgress> entries;
    auto written = in_write_.written.begin();  // one for each entry that is no deletion
    for (const index::QueueProgress& entry : in_write_.entries) {
      if (!entry.deleted && Find((written++)->key) != nullptr) entries.push_back(entry);
    }
    log_since_ = std::min(log_since_, round_since_);
    const bool last = round_.empty();
    std::vector<DoneStatus> waiting;
    if (last) waiting = std::exchange(round_.waiting, {});
    AppendToLog(entries, in_write_.fresh, [waiting = std::move(waiting)](const absl::Status& status) mutable { AnswerAll(std::move(waiting), status); });
  } else {
    // What the log has not seen goes there with the next tick.
    changed_.insert(in_write_.fresh.begin(), in_write_.fresh.end());
  }
  in_write_.fresh.clear();
  EndRound();
  away_ = true;
  if (!changed_.empty() || !waiting_.empty() || background_.has_changes()) Arm();
}

void ProgressFlusher::LogAll(const absl::Status& why, DoneStatus done) {
  // What is acknowledged from now on may miss the copy after which the shard claims again: it waits until it is kept.
  all_waits_ = true;
  ++epoch_;  // the answer to a write under way says nothing any more
  writing_ = false;
  // No attempt either: if it succeeded, the newest copies would go to the service, and the older ones in the log count more at the new claim.
  for (common::Executor::TimerId* timer : {&slow_timer_, &retry_timer_}) {
    if (*timer != 0) context_.env.shard.Cancel(std::exchange(*timer, 0));
  }
  GoAway(why);
  in_write_ = {};
  WriteAll([this, done = std::move(done)]() mutable {
    WhenAllKept([this, done = std::move(done)](const absl::Status& logged) mutable {
      if (!logged.ok() && std::exchange(all_waits_, false)) TryServiceLater();
      std::move(done)(logged);
    });
  });
}

void ProgressFlusher::MarkWhole(SubscribedQueue& queue) {
  // The service has nearly always lost nothing. Then changes stay durable, and nobody has to wait for all parts.
  const bool goes_on = !away_ && queue.writes.LastCopyIsAtService() && queue.progress.NeedsParts(RulesOfSaving());
  if (!goes_on || !queue.progress.RenewChain(Chain::kFlushed)) queue.writes.DoubtLastCopy();
  MarkInBackground(queue);
}

void ProgressFlusher::WriteAll(absl::AnyInvocable<void() &&> marked) {
  const auto mark = [this](Subscription& subscription) {
    for (const auto& queue : subscription.queues()) {
      if (queue->writes.is_worth_keeping()) MarkWhole(*queue);
    }
  };
  consumers_.ForEachInSlices(mark, std::move(marked));
}

void ProgressFlusher::WriteAgain() {
  consumers_.ForEachInSlices([this](Subscription& subscription) {
    for (const auto& queue : subscription.queues()) {
      if (queue->writes.was_sent_to_service()) MarkWhole(*queue);
    }
  });
}

// A piece at a time, so that the shard is not held for long.
void ProgressFlusher::WriteNextToLog() {
  if (context_.IsIndexDamaged()) return;
  Piece piece = TakePiece(log_round_, Sink::kLog);
  for (const Written& written : piece.written) lacking_.insert(written.key);
  logging_ = !log_round_.empty();
  logs_parts_ = piece.ends_in_part;
  std::vector<DoneStatus> waiting;
  if (!logging_) waiting = std::exchange(log_round_.waiting, {});
  AppendToLog(piece.entries, std::move(piece.fresh), [this, written = std::move(piece.written), epoch = log_epoch_, logged = logged_,
                              ends_in_part = piece.ends_in_part, waiting = std::move(waiting)](const absl::Status& status) mutable {
    if (!status.ok() && epoch == log_epoch_) CopiesLost(written);
    logged->Update(status);
    AnswerAll(std::move(waiting), *logged);
    if (!ends_in_part || epoch != log_epoch_) return;
    if (!status.ok()) log_round_.changed.erase(written.back().key);  // It begins again with the next round.
    PostNextToLog();
  });
  if (!logging_) {
    if (!changed_.empty() || !waiting_.empty() || !away_) Arm();  // the service may be back by now
    return;
  }
  if (!piece.ends_in_part) PostNextToLog();
}

void ProgressFlusher::PostNextToLog() {
  context_.Post([this, epoch = log_epoch_] {
    if (epoch == log_epoch_) WriteNextToLog();
  });
}

void ProgressFlusher::AppendToLog(const std::vector<index::QueueProgress>& entries, absl::btree_set<QueueKey> fresh, DoneStatus done) {
  std::vector<std::string> encoded;
  encoded.reserve(entries.size());
  for (const index::QueueProgress& entry : entries) encoded.push_back(index::Encode(entry));
  context_.observer().OnProgressWritten(ShardObserver::ProgressResult::kLogged, absl::ZeroDuration(), entries.size());
  ++unanswered_by_log_;
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(encoded), log::Durability::kSync,
                       log::AppendClass::kInternal,
                       [this, write = ++log_writes_, epoch = log_epoch_, fresh = std::move(fresh), done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         if (epoch == log_epoch_) --unanswered_by_log_;
                         if (place.ok() && epoch == log_epoch_) ArmForBackground();
                         if (!place.ok() && epoch == log_epoch_) {
                           changed_since_ = std::min(changed_since_, log_since_);
                           changed_.merge(fresh);
                           Arm();
                         }
                         if (place.ok() && write == log_writes_ && !logs_parts_) log_since_ = absl::InfiniteDuration();
                         std::move(done)(place.ok() ? absl::OkStatus() : errors::HaNotAvailable(place.status().message()));
                       });
}

SubscribedQueue* ProgressFlusher::Find(const QueueKey& key) {
  Subscription* subscription = consumers_.Find(key.first);
  return subscription == nullptr || subscription->group->deleting ? nullptr : &subscription->queues().At(key.second);
}

}  // namespace fulmar::broker
