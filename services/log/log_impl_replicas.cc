// The part of LogImpl that deals with the other replicas of the shard: messages, the lease, followers that lag, who takes part.
//
// A follower that needs entries which memory does not hold any more gets them from the files, a message at a time. One that needs what
// retention has removed forgets its log and its state, and begins with the oldest entry that there is: what a log still holds is enough to know
// all that it says. So there is one way for data, and "snapshots" carry none. To make its state from such a log is most of the work, though: while
// the entries come it gets a copy of the leader's store, and applies what is behind that. Whenever this fails, it applies them all.
// Entries in far segments need not come at all: it takes the leader's references to them first (replicas/segment_intake.h).

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/coding.h"
#include "services/log/log_impl.h"
#include "services/log/replicas/contradictions.h"
#include "services/log/replicas/raft_fields.h"

namespace fulmar::log {
namespace {

// Ends of reads that are remembered, so that the next one of the same follower need not search.
constexpr size_t kLaggardCursors = 16;
// After a read that failed: the file will hardly be better at once.
constexpr absl::Duration kAfterDamage = absl::Seconds(1);
// A replica that lacks more entries does not say that it follows. Whether it may vote is for the leader to say (IsFarBehind).
constexpr int64_t kMaxLagOfFollowers = 1000;
// In election timeouts: a follower that takes no entry for so long counts as away.
constexpr uint64_t kLongestStall = 5;
// In election timeouts: a follower campaigns within two.
constexpr uint32_t kSilenceForElection = 3;

// Whether a replica lacks more than a little, and has lacked it for longer than its link should need. Without `first_lacking`, that entry has left the
// cache, and may lie anywhere between `begin` and `end`.
bool IsFarBehind(const Entry* first_lacking, LogPosition begin, LogPosition end, absl::Time now) {
  constexpr int64_t kSmallLog = 1 << 20, kFewBytes = 256 << 10;
  if (first_lacking == nullptr) return end.value - begin.value > kSmallLog;
  return end.value - first_lacking->begin.value > kFewBytes && now - absl::FromUnixMillis(first_lacking->time_ms) > absl::Seconds(2);
}


}  // namespace

void LogImpl::OnPeers() {
  const std::vector<uint64_t> alone = {options_.node_id};
  const bool had_peers = std::exchange(
      has_peers_, env_.transport != nullptr && (state_.voters != alone || !state_.learners.empty() || !state_.voters_outgoing.empty()));
  space_.OnPeers(has_peers_);
  offered_start_.reset();  // the offer names the members
  if (has_peers_ && !had_peers) lease_.Drop();
}

// ---------------------------------------------------------------- messages

const Entry* LogImpl::FindToSend(LogIndex index) const {
  const Entry* const cached = cache_.Find(index);
  if (cached != nullptr || read_for_laggards_.empty()) return cached;
  const int64_t at = index.value - read_for_laggards_.front().index.value;
  return at >= 0 && at < std::ssize(read_for_laggards_) ? &read_for_laggards_[static_cast<size_t>(at)] : nullptr;
}

void LogImpl::LinkToPrevious(ReplicaMessage& message) const {
  const LogIndex first = message.payloads.front().index;
  if (const Entry* const previous = FindToSend({first.value - 1})) return LinkFirstEntry(previous->time_ms, message);
  if (!read_for_laggards_.empty() && read_for_laggards_.front().index == first) LinkFirstEntry(before_laggards_ms_, message);
}

PastBegins::Begin LogImpl::BeginFor(uint64_t follower) const {
  const PastBegins::Begin present{segments_.oldest().header.base, LastApplied()};
  if (!disks_.Of(follower).full) return present;
  for (const RaftPeer& peer : core_->Peers()) {
    if (peer.id == follower && peer.matched < present.since) return begins_.ReachedWith(peer.matched).value_or(present);
  }
  return present;
}

void LogImpl::Send(const RaftMessage& message) {
  if (env_.transport == nullptr) return;
  ReplicaMessage out{.to = message.to, .in_order = message.in_order, .raft = message.bytes, .standing = roster_.StandingFor(message.to)};
  for (const RaftMessage::EntryRef& ref : message.entries) {
    if (ref.kind != RaftEntryKind::kPayload) continue;
    const Entry* const entry = FindToSend(ref.index);
    // Asked for again, if it is still needed. An entry of the time without followers may be with the writer, which seals it.
    if (entry == nullptr || entry->term != ref.term || (!entry->checksum.has_value() && entry->index > durable_index_))
      return core_->ReportUnreachable(message.to);
    out.payloads.push_back({ref.index, ref.term, entry->payload_begin(), entry->Share(entry->payload_view())});
    if (entry->checksum.has_value()) out.payloads.back().checksum = ChecksumAt(*entry->checksum, entry->payload_begin());
  }
  if (!out.payloads.empty()) LinkToPrevious(out);
  if (Announced()) {
    const PastBegins::Begin begin = BeginFor(message.to);
    out.log_begin = begin.position;
    out.log_begin_since = begin.since;
  }
  if (message.snapshot_index.value != 0 && SharesFarSegments()) out.offered_with_far = LastApplied();
  if (role_ != RaftRole::kLeader) out.disk = disks_.own();
  if (out.payloads.empty()) out.vitals = own_vitals_.vitals();
  if (silent_ticks_ == 0) env_.transport->Send(std::move(out));
  // It only says where to begin. Whether it arrived shows when the follower is offered what comes next.
  if (message.snapshot_index.value != 0) core_->ReportSnapshot(message.to, true);
}

// What a leader may have on its way to a follower at once.
int64_t LogImpl::MostUnwritten() const { return options_.max_inflight_messages * std::max(options_.max_message_bytes, options_.max_batch_bytes); }

// Of all entries that came and are not laid out, with those of `message`.
uint64_t LogImpl::FrameBytesWith(const ReplicaMessage& message) const {
  uint64_t bytes = 0;
  for (const auto& [place, incoming] : incoming_) bytes += kFrameHeaderBytes + incoming.bytes.size();
  for (const ReplicaPayload& payload : message.payloads) bytes += kFrameHeaderBytes + payload.bytes.size();
  return bytes;
}

// Such an answer is late, or comes from an older copy of the follower's folder. Raft would quietly send it those entries again. Without them, the next
// heartbeat stops it. An empty follower has itself taken in anew.
bool LogImpl::DeniesAcknowledged(const ReplicaMessage& message) const {
  const std::optional<Rejection> rejection = role_ == RaftRole::kLeader ? ReadRejection(message.raft) : std::nullopt;
  if (!rejection.has_value() || rejection->last.value == 0) return false;
  const std::vector<RaftPeer> peers = core_->Peers();
  return std::any_of(peers.begin(), peers.end(), [&](const RaftPeer& peer) { return peer.id == rejection->from && rejection->last < peer.matched; });
}

bool LogImpl::AdmitSender(const ReplicaMessage& message) {
  using Verdict = RosterKeeper::Verdict;
  // It waits until the leader has taken it in anew.
  if (last_index_.value == 0) return !roster_.IsMeantForOtherFolder(message.standing);
  const auto sender = static_cast<uint64_t>(eraftpb::NumberField(message.raft, eraftpb::Message::kFrom));
  const Term term = {eraftpb::NumberField(message.raft, eraftpb::Message::kTerm)};
  const Verdict verdict = roster_.Judge(sender, term, message.standing);
  if (verdict == Verdict::kEarlierHistory) return true;
  if (verdict == Verdict::kMember) {
    if (role_ == RaftRole::kLeader) roster_.Hear(sender, message.standing);
  } else if (verdict == Verdict::kLaterHistory) {
    // Raft would take over the sender's term, and the next election could then undo what either history has committed.
    Fault(absl::DataLossError(absl::StrCat("replica ", sender, " goes on from a restore or recovery (term ", term.value, "), and this one has another history (term ", state_.term.value,
                                           "). Each may have messages that the other lacks. Stop the replicas of the history that you give up, move their data folders away, ",
                                           "and start all stopped or failed replicas again")));
    SchedulePump();
  } else if (verdict == Verdict::kReplaced) {
    Fault(absl::DataLossError(absl::StrCat("replica ", options_.node_id, " of '", options_.shard_name, "' was started empty and filled again, while this folder was away. ",
                                           "Start it with its newer folder. If another machine has that, switch this server off, or give it an empty folder and an id that none has had")));
    SchedulePump();
  } else if (verdict == Verdict::kOtherLog) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kError, "message_of_another_log", {{"shard", options_.shard_name}, {"replica", sender}, {"effect", "it is refused"}});
  } else {
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "replica_has_another_folder",
                     {{"shard", options_.shard_name}, {"replica", sender}, {"effect", "it does not count; an empty one has itself taken in anew"}});
  }
  return verdict == Verdict::kMember;
}

void LogImpl::Step(ReplicaMessage message) {
  // A leader that stops still has to hear who has what.
  if (!started_ || stopped_ || !fault_.ok() || (stopping_ && role_ != RaftRole::kLeader)) return;
  if (message.store_chunk.frames_from.value != 0) return repairer_.OnMessage(message);
  if (message.store_chunk.copy != 0) return OnStoreChunk(std::move(message.store_chunk));
  if (!AdmitSender(message)) return;
  if (const absl::Status agrees = CheckAgreesWithCommitted(message, state_.term, tail_, next_apply_); !agrees.ok()) {
    Fault(agrees);
    return SchedulePump();
  }
  if (DeniesAcknowledged(message)) return;
  // As if it had been lost: this disk stands still, and the leader goes on sending as long as its heartbeats are answered.
  if (!message.payloads.empty() && end_.value - durable_end_.value > MostUnwritten()) return;
  // The same when there is no space for them: an entry that waits for space would hold up every vote behind it.
  if (!message.payloads.empty() && !space_.may_grow() && !FitsReserve(FrameBytesWith(message))) return;
  if (!message.payloads.empty() && !machine_.TakesEntries()) return;
  // While the copy of a store waits for the log, nothing can leave the disk.
  if (!message.payloads.empty() && env_.far != nullptr && end_.value >= env_.far->room && !store_intake_.active()) return;
  if (message.offered_with_far.value != 0 && SharesFarSegments() && !AdmitOffer(message)) return SchedulePump();
  std::vector<RaftMessage::EntryRef> refs;
  std::vector<CheckedPayload> checked;
  for (const ReplicaPayload& payload : message.payloads) {
    const std::optional<CheckedPayload> sound = CheckPayload(payload.bytes.view(), payload.position, payload.checksum);
    if (!sound.has_value()) {
      FULMAR_LOG_EVERY(absl::Seconds(1), kWarn, "replica_message_damaged",
                       {{"shard", options_.shard_name}, {"index", payload.index.value}});
      return;  // as if it had been lost
    }
    refs.push_back({payload.index, payload.term, RaftEntryKind::kPayload, static_cast<uint32_t>(payload.bytes.size())});
    checked.push_back(*sound);
  }
  const absl::Status stepped = core_->Step(message.raft, refs);
  if (absl::IsDataLoss(stepped)) {
    const std::string text = std::string(stepped.message()) +
                             ". Its folder is probably an older copy, such as a volume snapshot. See \"A replica that has forgotten entries\" in docs/lost-majority.md";
    Fault(WithReason(absl::DataLossError(text), Reason::kLogSetBack));
  }
  if (stepped.ok()) {
    if (message.disk.replica != 0 && role_ == RaftRole::kLeader) disks_.Hear(message.disk);
    // A follower of version 0.4.0 names itself only in its disk report.
    if (const uint64_t sender = std::max(message.vitals.replica, message.disk.replica); sender != 0) others_vitals_[sender] = message.vitals;
    all_due_ = all_due_ || message.payloads.empty();
    heard_ = env_.clock.Steady();
    leader_applied_ = std::max(leader_applied_, message.log_begin_since);
    for (size_t i = 0; i < refs.size(); ++i)
      incoming_[{refs[i].index.value, refs[i].term.value}] = {std::move(message.payloads[i].bytes), message.payloads[i].position, checked[i]};
    // An earlier step replaces one that this replica has no room to reach.
    if (message.log_begin > leader_begin_ || (message.log_begin > followed_begin_ && message.log_begin_since < leader_begin_since_)) {
      leader_begin_ = message.log_begin;
      leader_begin_since_ = message.log_begin_since;
    }
  }
  SchedulePump();
}

// ---------------------------------------------------------------- what this replica defends

// Stop() waits for it as for the other tasks of the reader executor.
void LogImpl::NoteCommit() {
  if (has_peers_ && !stopping_ && fault_.ok() && commit_note_.Note(due_)) ++reads_under_way_;
}

void LogImpl::OnCommitNoted() {
  --reads_under_way_;
  if (stopping_) SchedulePump();
}

// ---------------------------------------------------------------- the lease

bool LogImpl::HoldsLease() const {
  return Announced() && (!has_peers_ || lease_.Holds());
}

void LogImpl::RenewLease() {
  if (role_ != RaftRole::kLeader) return;
  if (core_->Status().hands_over) return lease_.Drop();
  char round[8];
  Put<uint64_t>(round, lease_.Begin());
  (void)core_->ReadIndex({round, sizeof(round)});  // refused until something of this term is committed
}

void LogImpl::OnLeaseRound(std::string_view context) {
  if (context.size() != 8 || role_ != RaftRole::kLeader || core_->Status().hands_over) return;
  const bool held = HoldsLease();
  lease_.Confirm(Get<uint64_t>(context.data()));
  if (!held && HoldsLease()) machine_.OnLease();
}

// ---------------------------------------------------------------- full disks of others

void LogImpl::WeighDisks() {
  absl::Status full;
  if (role_ == RaftRole::kLeader && has_peers_) {
    const auto is_active = [this](uint64_t id) {
      const std::vector<RaftPeer> peers = core_->Peers();
      return std::any_of(peers.begin(), peers.end(), [id](const RaftPeer& peer) { return peer.id == id && peer.recently_active; });
    };
    for (const std::vector<uint64_t>* voters : {&state_.voters, &state_.voters_outgoing}) full.Update(disks_.Weigh(*voters, is_active));
  }
  const absl::Status before = std::exchange(others_full_, full);
  if (before.ok() && !full.ok()) {
    FULMAR_LOG(kError, "replicas_without_disk_space", {{"shard", options_.shard_name}, {"error", full}, {"effect", "sends are refused; receives and acknowledgements go on"}});
  } else if (!before.ok() && full.ok()) {
    FULMAR_LOG(kInfo, "replicas_have_disk_space", {{"shard", options_.shard_name}});
  }
}

// ---------------------------------------------------------------- followers that lag

void LogImpl::ServeLaggards() {
  if (reading_for_laggards_ || laggards_.empty() || stopping_) return;
  // Whoever needs what cannot be read asks again and again, and must not keep the others waiting.
  auto next = laggards_.upper_bound(std::exchange(unreadable_, LogIndex()));
  if (next == laggards_.end()) next = laggards_.begin();
  const LogIndex first = *next;
  laggards_.erase(next);
  const auto known = laggard_cursors_.find(first);
  const RecoveredSegment* const segment =
      known != laggard_cursors_.end() ? segments_.Find(known->second.position) : segments_.FindEntry(first);
  if (segment == nullptr || first > durable_index_) return core_->ProvideEntries(first, {}, {});  // wanted again when it can be had
  LogCursor from = known != laggard_cursors_.end() ? known->second : LogCursor::AtBeginOf(segment->header);
  from.chain.reset();  // the writer alone knows that of a segment which it began
  reading_for_laggards_ = true;
  RunOn(
      env_.ReaderOf(segment->header.base),
      [cold = cold_, from, first, last = durable_index_, bytes = options_.max_message_bytes,
       at = ColdReader::Segment{segment->header.base, segment->path}] { return cold->ReadEntries(at, from, first, last, bytes); },
      [this, first](absl::StatusOr<ColdReader::Run> run) { OnReadForLaggards(first, std::move(run)); });
}

void LogImpl::OnReadForLaggards(LogIndex first, absl::StatusOr<ColdReader::Run> run) {
  absl::Duration pause;
  std::vector<RaftEntry> entries;
  const bool still_there = segments_.oldest().header.first_index <= first && first <= durable_index_;
  if (run.ok() && still_there && role_ == RaftRole::kLeader) {
    int64_t bytes = 0;
    for (const Entry& entry : run->entries) {
      RaftEntry& out = entries.emplace_back(RaftEntry{.index = entry.index, .term = entry.term});
      bytes += entry.payload_bytes + static_cast<int64_t>(kFrameHeaderBytes);
      if (entry.kind == EntryKind::kTermStart) out.kind = RaftEntryKind::kTermStart;
      if (entry.kind == EntryKind::kRecords) out.handle = {entry.payload_bytes, 0, static_cast<uint64_t>(entry.time_ms)};
      if (entry.kind == EntryKind::kConfChange) {
        out.kind = RaftEntryKind::kConfChange;
        out.conf_change = std::string(entry.payload_view());
      }
    }
    pause = catch_up_pace_.PauseAfter(bytes, appended_bytes_, env_.clock.Steady());
    if (laggard_cursors_.size() >= kLaggardCursors) laggard_cursors_.erase(laggard_cursors_.begin());
    laggard_cursors_.erase(first);
    laggard_cursors_[run->next.next_index] = run->next;
    read_for_laggards_ = std::move(run->entries);
    before_laggards_ms_ = run->previous_time_ms;
  } else if (!run.ok() && still_there) {
    // Never spread; another replica may have it whole.
    pause = kAfterDamage;
    unreadable_ = first;
    FULMAR_LOG_EVERY(absl::Seconds(10), kError, "log_unreadable", {{"shard", options_.shard_name}, {"error", run.status()}});
    if (!absl::IsUnavailable(run.status())) repairer_.Suspect(segments_.FindEntry(first)->header.base);
    // Nothing can be committed behind an entry that this leader cannot pass on, and the others elect nobody while they hear from it.
    if (absl::IsDataLoss(run.status()) && role_ == RaftRole::kLeader && first > committed_) {
      repairer_.GiveUp(run.status());
      Fault(run.status());
    }
  }
  core_->ProvideEntries(first, entries.empty() ? Term{} : run->previous_term, entries);
  SchedulePump();
  env_.shard.After(pause, Guarded([this] {
                     reading_for_laggards_ = false;
                     SchedulePump();
                   }));
}

// The oldest entry moves with retention, the members with their changes; both are part of what a replica begins with.
void LogImpl::OfferStart() {
  if (!start_.has_value() || role_ != RaftRole::kLeader || LastApplied() < start_->index) return;
  const SegmentHeader& oldest = segments_.oldest().header;
  if (oldest.first_index.value - 1 > start_->index.value)
    start_ = LogStart{{oldest.first_index.value - 1}, oldest.previous_term, oldest.base, oldest.previous_time_ms};
  if (offered_start_ == start_) return;
  offered_start_ = start_;
  core_->Forget(start_->index);
  core_->BeginBehind(start_->index, start_->term);
  core_->ProvideSnapshot(start_->index, core_->ConfState(), BeginOffer{*start_, state_.members_index, state_.roster}.Encode());
}

void LogImpl::FollowBegin() {
  if (role_ == RaftRole::kLeader || replacement_.has_value() || store_intake_.active() || !fault_.ok()) return;
  if (leader_begin_ > followed_begin_ && LastApplied() >= leader_begin_since_) machine_.OnLeaderBegin(leader_begin_);
}

// ---------------------------------------------------------------- beginning anew

bool LogImpl::AdmitOffer(ReplicaMessage& message) {
  TakeReadies();  // an earlier offer may be among them
  return !replacement_.has_value() && segment_intake_.Admit(message, committed_);
}

void LogImpl::ReplaceLog() {
  if (replacer_.busy() || job_under_way_ || !jobs_.empty() || reading_for_apply_ || reading_for_laggards_ || space_.recycles() || store_intake_.writing())
    return;
  store_intake_.Abandon();
  const RaftSnapshot& snapshot = *replacement_->snapshot;
  const std::optional<BeginOffer> offer = segment_intake_.Accept(snapshot);
  if (!offer.has_value()) return Fault(absl::DataLossError(absl::StrCat("the leader offers a begin of ", snapshot.data.size(), " bytes")));
  if (replacement_->hard_state.has_value()) {
    state_.term = replacement_->hard_state->term;
    state_.vote = replacement_->hard_state->vote;
  }
  state_.members_index = offer->members_index;
  state_.roster = offer->roster;
  state_.voters = snapshot.conf_state.voters;
  state_.learners = snapshot.conf_state.learners;
  state_.voters_outgoing = snapshot.conf_state.voters_outgoing;
  state_.learners_next = snapshot.conf_state.learners_next;
  state_.auto_leave = snapshot.conf_state.auto_leave;
  const int64_t far_bytes = offer->far.empty() ? 0 : offer->far.back().base.value - offer->far.front().base.value;
  FULMAR_LOG(kInfo, "log_begins_anew", {{"shard", options_.shard_name}, {"behind", snapshot.index.value}, {"had", last_index_.value}, {"referenced_bytes", far_bytes}});
  space_.ForgetRecycled();
  repairer_.Forget();
  replacer_.Replace(state_, *offer, [this, offer = *offer](absl::Status status) { OnReplaced(offer, std::move(status)); });
}

void LogImpl::OnReplaced(const BeginOffer& offer, absl::Status status) {
  if (!status.ok()) {
    Fault(Annotate(status, absl::StrCat("shard '", options_.shard_name, "'")));
    return Pump();
  }
  segments_.Replace(offer.Segments(options_));
  replaced_at_ = LogCursor::AtBeginOf(segments_.open().header);
  const LogIndex before = {replaced_at_.next_index.value - 1};
  if (!offer.far.empty()) env_.far->below = replaced_at_.position.value;
  cache_.TruncateFrom({0});
  read_ahead_.clear();
  tail_ = {EntryMeta{.index = before, .term = replaced_at_.term, .time_ms = replaced_at_.time_ms}};
  end_ = durable_end_ = state_.committed_end = replaced_at_.position;
  last_index_ = durable_index_ = committed_ = forgotten_ = state_.committed = before;
  last_term_ = replaced_at_.term;
  last_time_ms_ = replaced_at_.time_ms;
  store_intake_.Drop();  // ApplyFromBegin()
  due_ = tail_.front();
  start_ = offer.start;
  unsynced_ = sync_due_ = false;
  unsynced_job_ = {};
  early_upto_ = early_answered_ = std::min(early_upto_, last_index_);
  ++truncations_;
  OnPeers();

  RaftReady rest = *std::exchange(replacement_, std::nullopt);
  rest.snapshot.reset();
  rest.must_persist = true;  // so that its number is reported, with the entries that came in the same
  replaced_ready_ = rest.number;
  HandleReady(rest);
  store_intake_.Take(before, leader_);
  space_.Maintain();
  Pump();
}

void LogImpl::ApplyFromBegin() { next_apply_ = LogCursor::AtBeginOf(segments_.oldest().header); }

void LogImpl::OnStoreChunk(StoreChunk chunk) {
  // A new leader may need the replica that asks for segments before it can commit anything.
  const bool gives = chunk.far_segments ? role_ == RaftRole::kLeader && SharesFarSegments() : Announced();
  if (chunk.asked_by == 0) {
    segment_intake_.OnChunk(chunk);
    store_intake_.OnChunk(std::move(chunk));
  } else if (gives && !stopping_ && (std::ranges::contains(state_.voters, chunk.asked_by) || std::ranges::contains(state_.learners, chunk.asked_by))) {
    store_giver_.OnAsk(chunk, LastApplied());
  }
}

// ---------------------------------------------------------------- who takes part

// A full disk also stalls a follower, but is reported as such.
bool LogImpl::TakesPart(const RaftPeer& peer) const {
  if (peer.id == options_.node_id) return true;
  return peer.recently_active && (disks_.Of(peer.id).full || stalled_.TicksOf(peer) < kLongestStall * options_.election_ticks);
}

ReplicaGroup LogImpl::Replicas() const {
  // A learner never campaigns, so Raft does not tell it that its leader is gone.
  const bool silent = env_.clock.Steady() - heard_ > 2 * options_.election_ticks * options_.tick_interval;
  const uint64_t leader = silent && leader_ != options_.node_id ? 0 : leader_;
  ReplicaGroup group{.own = options_.node_id,
                     .leader = leader,
                     .term = state_.term,
                     .history = state_.roster.history,
                     .has_log = last_index_.value > 0,
                     .offered_log = segment_intake_.waiting(),
                     .following = leader != 0 && leader != options_.node_id && fault_.ok() && !store_intake_.active() &&
                                  last_index_.value > 0 && leader_applied_.value - LastApplied().value <= kMaxLagOfFollowers,
                     .changing = (change_.has_value() && !change_->is_of_roster) || !state_.voters_outgoing.empty()};
  for (const RaftPeer& peer : core_->Peers()) {
    const bool is_own = peer.id == options_.node_id;
    ReplicaState replica{.id = peer.id,
                         .voter = peer.voter,
                         // A follower hears only of its leader.
                         .active = role_ == RaftRole::kLeader ? TakesPart(peer) : is_own || peer.id == leader,
                         .matched = is_own ? durable_index_ : peer.matched,
                         .disk = disks_.Of(peer.id)};
    if (is_own) replica.vitals = own_vitals_.vitals();
    else if ((replica.active || peer.recently_active) && others_vitals_.contains(peer.id)) replica.vitals = others_vitals_.at(peer.id);
    group.replicas.push_back(replica);
  }
  JudgeFitness(group, options_.room_to_lead);
  return group;
}

// Whoever goes is needed as long as those who stay could not commit without it.
absl::Status LogImpl::LeavesMajority(const std::vector<MemberChange>& changes) const {
  std::vector<uint64_t> voters = state_.voters;
  for (const MemberChange& change : changes) {
    voters.erase(std::remove(voters.begin(), voters.end(), change.id), voters.end());
    if (change.kind == MemberChange::Kind::kAddVoter) voters.push_back(change.id);
  }
  if (voters.size() >= state_.voters.size()) return absl::OkStatus();
  const std::vector<RaftPeer> peers = core_->Peers();
  const auto active = std::count_if(peers.begin(), peers.end(), [&](const RaftPeer& peer) {
    return std::ranges::contains(voters, peer.id) && TakesPart(peer);
  });
  if (2 * static_cast<size_t>(active) > voters.size()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("of the ", voters.size(), " replicas that would stay with a vote only ", active,
                                                    " can be reached, which is no majority: bring back the others first"));
}

void LogImpl::ChangeMembers(std::vector<MemberChange> changes, absl::AnyInvocable<void(absl::Status) &&> done) {
  const auto fail = [&](absl::Status why) {
    env_.shard.Post([done = std::move(done), why = std::move(why)]() mutable { std::move(done)(std::move(why)); });
  };
  if (!Announced() || stopping_) return fail(errors::HaNotAvailable(absl::StrCat("shard '", options_.shard_name, "' has no leader here")));
  if (change_.has_value() && std::exchange(change_->is_of_roster, false)) {
    change_->done = [this, changes = std::move(changes), done = std::move(done)](const absl::Status& logged) mutable {
      logged.ok() ? ChangeMembers(std::move(changes), std::move(done)) : std::move(done)(logged);
    };
    return;
  }
  if (change_.has_value()) return fail(absl::UnavailableError("another change of members is under way"));
  if (AwaitsMigration()) return fail(absl::UnavailableError(absl::StrCat("the log of '", options_.shard_name, "' is not migrated yet")));
  if (env_.transport == nullptr) return fail(absl::InvalidArgumentError("this replica cannot reach others"));
  RaftConfChange change;
  for (const MemberChange& item : changes) {
    const auto type = item.kind == MemberChange::Kind::kAddVoter  ? RaftConfChange::Type::kAddVoter
                      : item.kind == MemberChange::Kind::kRemove ? RaftConfChange::Type::kRemove
                                                                 : RaftConfChange::Type::kAddLearner;
    if (type == RaftConfChange::Type::kAddVoter && !std::ranges::contains(state_.voters, item.id)) {
      const std::vector<RaftPeer> peers = core_->Peers();
      const auto peer = std::find_if(peers.begin(), peers.end(), [&](const RaftPeer& other) { return other.id == item.id; });
      if (peer == peers.end()) return fail(absl::FailedPreconditionError(absl::StrCat("replica ", item.id, " has no log yet: add it as a learner and wait")));
      const Entry* const first_lacking = cache_.Find({peer->matched.value + 1});
      if (peer->matched.value == 0 ||
          (peer->matched < LastApplied() && IsFarBehind(first_lacking, segments_.oldest().header.base, next_apply_.position, env_.clock.Now())))
        return fail(absl::FailedPreconditionError(absl::StrCat("replica ", item.id, " is still copying the log, and would hold up its writes: wait")));
    }
    change.items.push_back({type, item.id});
  }
  if (const absl::Status able = LeavesMajority(changes); !able.ok()) return fail(able);
  const absl::StatusOr<Roster> roster = roster_.After(changes, env_.random.Next());
  if (!roster.ok()) return fail(roster.status());
  change.context = EncodeRoster(*roster);
  const absl::StatusOr<RaftCore::Place> place = core_->ProposeConfChange(change);
  if (!place.ok()) return fail(place.status());
  change_ = Change{*place, std::move(done)};
  SchedulePump();
}

void LogImpl::JoinCluster(uint64_t cluster) {
  if (!Announced() || cluster == 0 || cluster == history().cluster) return;
  roster_.JoinCluster(cluster);
  SchedulePump();
}

// With a change of members that leaves them as they are. If it is refused, the next tick tries again.
void LogImpl::LogRoster() {
  if (!Announced() || !roster_.HasNews() || AwaitsMigration() || stopping_ || change_.has_value() || space_.exhausted()) return;
  if (!has_peers_) {  // The change that adds another replica will tell it.
    const absl::StatusOr<Roster> roster = roster_.After({}, env_.random.Next());
    if (!roster.ok()) return;
    state_.roster = *roster;
    WriteState();
    return SchedulePump();
  }
  ChangeMembers({{.kind = MemberChange::Kind::kAddVoter, .id = options_.node_id}}, [](const absl::Status&) {});
  if (change_.has_value()) change_->is_of_roster = true;
}

// A change through a joint configuration is done when that is left, which the Raft core sees to.
void LogImpl::SettleChange(LogIndex applied) {
  if (!change_.has_value() || applied < change_->place.index || !state_.voters_outgoing.empty()) return;
  env_.shard.Post([done = std::move(std::exchange(change_, std::nullopt)->done)]() mutable { std::move(done)(absl::OkStatus()); });
}

void LogImpl::FailChange(const absl::Status& why) {
  if (!change_.has_value()) return;
  env_.shard.Post([done = std::move(std::exchange(change_, std::nullopt)->done), why]() mutable { std::move(done)(why); });
}

absl::Status LogImpl::TransferLeader(uint64_t id) {
  FULMAR_RETURN_IF_ERROR(core_->TransferLeader(id));
  if (id != options_.node_id) lease_.Drop();
  SchedulePump();
  return absl::OkStatus();
}

// Raft does not notice a leader that is only sick, because its heartbeats go on.
void LogImpl::HandOverIfAiling() {
  if (silent_ticks_ > 0) --silent_ticks_;
  if (role_ != RaftRole::kLeader || !fault_.ok()) return;
  const ReplicaGroup group = Replicas();
  const Ailment ailment = AilmentToFlee(group);
  if (ailment == Ailment::kNone) return;
  const auto make_way = [&] {
    insist_at_.reset();
    // Raft lets only a replica that has every entry take over, and a bad network may never bring it the last ones.
    const bool is_behind = std::ranges::find(group.replicas, group.successor, &ReplicaState::id)->matched < last_index_;
    if (ailment == Ailment::kNetwork && is_behind) silent_ticks_ = kSilenceForElection * options_.election_ticks;
    else if (!core_->Status().hands_over) TransferLeader(group.successor).IgnoreError();
  };
  const absl::Duration now = env_.clock.Steady();
  if (handover_pace_.Allows(now)) {
    handover_pace_.OnAttempt(now);
    FULMAR_LOG(kWarn, "leader_hands_over", {{"shard", options_.shard_name}, {"ailment", NameOf(ailment)}, {"to", group.successor}});
    if (!machine_.PrepareHandover(group.successor)) return make_way();
    insist_at_ = now + options_.election_ticks * options_.tick_interval;
  }
  // With these, the state machine may be unable to save anything, and clients are waiting.
  const bool is_urgent = ailment == Ailment::kNetwork || ailment == Ailment::kSlowDisk || ailment == Ailment::kShortage;
  if (is_urgent && now >= insist_at_.value_or(absl::InfiniteDuration())) make_way();
}

// A leader that stops lets another one take over first, so that nobody waits for an election. True: not done yet.
bool LogImpl::HandOver() {
  if (role_ != RaftRole::kLeader || !has_peers_) return false;
  const absl::Duration now = env_.clock.Steady();
  if (hand_over_until_.has_value()) return now < *hand_over_until_;
  hand_over_until_ = now + options_.tick_interval * options_.election_ticks;
  const uint64_t next = Replicas().successor;
  return next != 0 && TransferLeader(next).ok();
}

}  // namespace fulmar::log
