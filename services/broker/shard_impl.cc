#include "services/broker/shard_impl.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/base/oldest_message.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/groups/first_lags.h"
#include "services/broker/state/records.h"
#include "services/common/errors.h"
#include "services/common/log.h"
#include "services/common/status.h"
#include "services/index/clear_store.h"
#include "services/index/store_copy.h"
#include "services/log/frame.h"
#include "services/log/segment_names.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kFirstClaimBackoff = absl::Milliseconds(50);
constexpr absl::Duration kMaxClaimBackoff = absl::Seconds(1);
constexpr absl::Duration kClientSweep = absl::Seconds(1);

// The clients of a broadcast group have a line each: they become one, with the lag of the one that is furthest behind.
std::vector<GroupLag> FurthestBehind(std::vector<GroupLag> lags) {
  std::vector<GroupLag> groups;
  for (GroupLag& lag : lags) {
    if (groups.empty() || groups.back().group != lag.group || groups.back().topic != lag.topic) {
      groups.push_back(std::move(lag));
      continue;
    }
    groups.back().lag = std::max(groups.back().lag, lag.lag);
    groups.back().in_flight += lag.in_flight;
    groups.back().waiting_retry += lag.waiting_retry;
  }
  return groups;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Shard>> Shard::Open(const ShardOptions& options, Env env) {
  if (options.name.empty() || options.name.size() > kMaxShardNameBytes) {
    return absl::InvalidArgumentError(absl::StrCat("shard name '", options.name, "' must have 1 to ", kMaxShardNameBytes, " bytes"));
  }
  auto shard = std::make_unique<ShardImpl>(options, env);
  FULMAR_RETURN_IF_ERROR(shard->OpenLog());
  return shard;
}

ShardImpl::ShardImpl(const ShardOptions& options, Env env)
    : context_(options, env),
      queue_changes_(progress_, retry_, delivery_),
      clients_({.silence = options.client_silence, .slow_silence = options.slow_client_silence, .max_bytes = options.max_client_bytes}),
      producers_(clients_),
      consumers_(context_, clients_, [this](SubscribedQueue& queue) { retry_.Watch(queue); }),
      definitions_(context_),
      progress_(context_, consumers_, [this](const absl::Status& why) { OnRefused(why); }),
      progress_copies_(context_, consumers_, progress_),
      history_(context_, {.wait = [this] { return SendsWait(); }, .resume = [this] { RunWaiting(); }}),
      claim_keeper_(context_, {.refused = [this](const absl::Status& why) { OnRefused(why); },
                               .new_leader = [this] { progress_.WriteAll(); },
                               .lost = [this] { progress_.WriteAll(); }}),  // into the own log, since the service does not take it
      retry_(context_, consumers_, clients_, queue_changes_,
             {.ready = [this](Subscription& subscription) { delivery_.Wake(subscription); },
              .exhausted = [this](SubscribedQueue& queue, int64_t offset) { dead_letters_.Move(queue, offset, [](const absl::Status&) {}); }}),
      dead_letters_(context_, consumers_, definitions_, queue_changes_),
      moves_(context_, consumers_, definitions_, queue_changes_, [this](Subscription& subscription) { delivery_.Wake(subscription); }),
      delivery_(context_, consumers_, definitions_, clients_, queue_changes_, moves_),
      acknowledgements_(context_, consumers_, progress_, queue_changes_, dead_letters_, clients_),
      members_(context_, consumers_, clients_),
      member_queues_(context_, consumers_, queue_changes_, delivery_, clients_, members_, locks_),
      pulls_(context_, consumers_, definitions_, progress_, queue_changes_, delivery_, clients_, moves_, member_queues_),
      failed_messages_(context_, definitions_, consumers_),
      dead_letter_retries_(context_, consumers_, definitions_, progress_, queue_changes_),
      dedup_(context_),
      removals_(context_, consumers_, queue_changes_),
      capacity_(context_, consumers_, removals_),
      sender_(context_, definitions_, clients_, producers_, dedup_, capacity_),
      held_ends_(context_),
      timers_(context_, held_ends_),
      recalls_(context_, held_ends_, definitions_),
      transactions_(context_, held_ends_, definitions_, producers_),
      transaction_checks_(context_, held_ends_, producers_),
      transaction_lists_(context_),
      topic_retention_(context_, consumers_, removals_),
      retention_(context_, consumers_, removals_, topic_retention_, held_ends_),
      compaction_(context_, consumers_, removals_, topic_retention_),
      lookups_(context_),
      claim_backoff_(kFirstClaimBackoff) {}

ShardImpl::~ShardImpl() = default;

absl::Status ShardImpl::OpenLog() {
  // A damaged index keeps the process from serving, not from starting: it says in its health what to do, instead of ending again and again.
  context_.state.ReportDamage(context_.state.Load());
  log::LogOptions options = context_.options.log;
  if (options.shard_name.empty()) options.shard_name = context_.options.name;
  FULMAR_ASSIGN_OR_RETURN(log_, log::ReplicatedLog::Open(std::move(options), context_.env, *this,
                                                         context_.state.damage().ok() ? context_.state.applied() : log::AppliedPoint()));
  context_.log = log_.get();
  TrimToLog();  // the process may have ended between the removal of segments and the flush of what forgot them
  if (const absl::Status trace = context_.trace.Open(); !trace.ok()) FULMAR_LOG(kWarn, "trace_not_opened", {{"shard", context_.options.name}, {"error", trace}});
  return absl::OkStatus();
}

// An index may know messages that lie before the log's begin.
void ShardImpl::TrimToLog() {
  ShardState::TrimPlace at;
  while (context_.state.damage().ok()) {
    const absl::StatusOr<bool> done = context_.state.Trim(log_->Stats().begin, at, 1000, [](Queue&) {});
    if (!done.ok() || *done) break;
  }
}

void ShardImpl::Start() {
  context_.Post([this] {
    SweepClients();
    log_->Start();
  });
}

// ---- the log's state machine

void ShardImpl::Apply(const log::AppliedEntry& entry) {
  const LogPosition before = context_.state.applied().position;
  context_.state.Apply(entry, changes_);
  applied_ms_ = absl::ToUnixMillis(entry.time);
  if (!context_.state.damage().ok()) return CheckDamage();
  ScheduleIndexFlush(static_cast<uint64_t>(std::max<int64_t>(0, entry.end.value - before.value)));
  OnChanges();
}

void ShardImpl::CheckDamage() {
  if (context_.state.damage().ok() || phase_ == Phase::kDamaged || phase_ == Phase::kStopping || phase_ == Phase::kStopped) return;
  StepDown(Phase::kDamaged, absl::DataLossError(DamageText()));
}

// What an operator reads in health, log and metrics page.
std::string ShardImpl::DamageText() const {
  const std::string_view why = context_.state.damage().message();
  const std::optional<ShardState::UnreadableRecord>& record = context_.state.unreadable();
  if (!record) {
    return absl::StrCat("the index of shard '", context_.options.name, "' is damaged (", why,
                        "): stop the process and run `fulmar index rebuild`, which makes it again from the log");
  }
  std::string file;
  for (const log::SegmentInfo& segment : log_->Segments()) {
    if (segment.base <= record->position && record->position < segment.end) {
      file = absl::StrCat(" in ", log::SegmentPath(context_.options.log.dir, segment.base), " near byte ",
                          static_cast<int64_t>(log::kSegmentHeaderBytes) + record->position.value - segment.base.value);
    }
  }
  return absl::StrCat("the log of shard '", context_.options.name, "' has a record of type ", static_cast<int>(record->type), " at position ",
                      record->position.value, file, " that this version cannot read (", why,
                      "). Its checksum is right, so nothing is lost: start the newer version that wrote it; if there was none, keep the folder and report this");
}

void ShardImpl::OnChanges() {
  for (const auto& [name, topic_id] : changes_.deleted_topics) {
    Consumers::Ended ended = consumers_.RemoveTopic(topic_id);
    member_queues_.TopicDeleted(name, ended.subscriptions);
    delivery_.EndOf(ended.subscriptions, errors::TopicNotFound(absl::StrCat("topic '", name, "' was deleted")));
    if (phase_ == Phase::kServing) progress_.Forget(std::move(ended.forget));
    for (const auto& [group, flights] : ended.freed) delivery_.WakeGroup(group);
    context_.observer().OnTopicDeleted(name);
  }
  for (const std::string& name : changes_.deleted_groups) {
    Consumers::Ended ended = consumers_.RemoveGroup(name);
    delivery_.EndOf(ended.subscriptions, errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' was deleted")));
    if (phase_ == Phase::kServing) progress_.Forget(std::move(ended.forget));
    context_.observer().OnGroupDeleted(name);
  }
  if (phase_ == Phase::kServing) {
    for (const auto& [queue, from] : changes_.moved) removals_.OnMoved(*queue, from);
    for (const auto& [line, due] : changes_.held) {
      if (line == HeldLine::kTimers) timers_.Add(due);
      if (line == HeldLine::kHalves) transaction_checks_.Add(due);
    }
    if (!changes_.topics.empty() || !changes_.groups.empty()) {
      consumers_.Reorder(
          [this](Subscription& subscription) {
            delivery_.EndOf({subscription.id}, errors::MessageNotFound("the order or the mode of the group was changed"));
          },
          [this](SubscribedQueue& queue) { queue_changes_.Changed(queue); });
      consumers_.AdoptWaiting();
      for (const std::string& name : changes_.topics) {
        const Topic* const topic = context_.state.FindTopic(name);
        if (topic != nullptr) consumers_.AddNewQueues(*topic, [this](SubscribedQueue& queue) { queue_changes_.Changed(queue); });
      }
      moves_.OnTopics(changes_.topics);
      capacity_.OnTopics(changes_.topics);
    }
    for (const std::string& name : changes_.groups) {  // it may have been resumed
      delivery_.WakeGroup(name);
      pulls_.WakeGroup(name);
    }
    uint32_t woken = 0;
    for (const Queue* queue : changes_.grown) {
      if (queue->id.topic_id == woken) continue;  // waking twice costs little; runs of one topic are the rule
      woken = queue->id.topic_id;
      delivery_.WakeTopic(woken);
    }
    pulls_.Wake(changes_.grown);
  }
  changes_.Clear();
}

void ShardImpl::ScheduleIndexFlush(uint64_t bytes) {
  unflushed_bytes_ += bytes;
  if (unflushed_bytes_ >= context_.options.index_flush_bytes) {
    unflushed_bytes_ = 0;
    context_.env.kv.FlushAsync();
  }
  if (index_flush_armed_) return;
  index_flush_armed_ = true;
  context_.After(context_.options.index_flush_interval, [this] {
    index_flush_armed_ = false;
    unflushed_bytes_ = 0;
    context_.env.kv.FlushAsync();
  });
}

void ShardImpl::OnLeader(Term term) {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped || phase_ == Phase::kDamaged) return;
  FULMAR_LOG(kInfo, "shard_leads", {{"shard", context_.options.name}, {"term", term.value}});
  context_.term = term;
  context_.last_serial = 0;
  // Entries carry times that never go back, and none is older than the messages in it.
  for (const log::SegmentInfo& segment : log_->Segments()) {
    context_.last_store_ms = std::max(context_.last_store_ms, absl::ToUnixMillis(segment.last_entry_time));
  }
  context_.state.ResetProjections();
  history_.Start();
  phase_ = Phase::kClaiming;
  claim_backoff_ = kFirstClaimBackoff;
  claims_again_ = false;
  RunWaiting();
  if (context_.state.newest_key() == nullptr) {
    MakeHandleKey();
  } else {
    Claim();
  }
}

void ShardImpl::MakeHandleKey() {
  HandleKey key;
  key.id = 1;
  context_.env.random.Fill(key.secret.data(), key.secret.size());
  log_->Append(log::RecordType::kHandleKey, EncodeHandleKey(key), log::Durability::kSync, log::AppendClass::kInternal,
               [this, term = context_.term](const absl::StatusOr<log::RecordPlace>& place) {
                 if (phase_ != Phase::kClaiming || context_.term != term) return;
                 if (place.ok()) return Claim();
                 FULMAR_LOG(kError, "handle_key_not_logged", {{"shard", context_.options.name}, {"error", place.status()}});
                 context_.After(kMaxClaimBackoff, [this, term] {
                   if (phase_ == Phase::kClaiming && context_.term == term) MakeHandleKey();
                 });
               });
}

void ShardImpl::Claim() {
  context_.env.progress.Claim(context_.Self(), context_.term,
                              context_.OnShard<absl::StatusOr<std::vector<index::QueueProgress>>>(
                                  [this, term = context_.term](absl::StatusOr<std::vector<index::QueueProgress>> progress) {
                                    if (!Claims(term) || !progress.ok()) return OnClaimed(term, std::move(progress));
                                    history_.Check(*std::move(progress), [this, term](auto checked) { OnClaimed(term, std::move(checked)); });
                                  }));
}

void ShardImpl::OnClaimed(Term term, absl::StatusOr<std::vector<index::QueueProgress>> progress) {
  if (!Claims(term)) return;
  if (absl::IsFailedPrecondition(progress.status())) {
    if (phase_ != Phase::kFenced || health_ != progress.status()) StepDown(Phase::kFenced, progress.status());
    return ClaimLater(term);
  }
  if (!progress.ok()) {
    health_ = errors::HaNotAvailable(absl::StrCat("progress cannot be claimed: ", progress.status().message()));
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "progress_not_claimed",
                     {{"shard", context_.options.name}, {"error", progress.status()}});
    return ClaimLater(term);
  }
  std::vector<index::QueueProgress> kept = index::MergeChanges(*std::move(progress));
  absl::btree_map<ShardState::ProgressId, uint64_t> at_service;
  for (const index::QueueProgress& entry : kept) at_service[{entry.group, {entry.topic_id, entry.queue}, entry.instance, 0}] = entry.sequence;
  std::vector<index::QueueProgress> logged;
  for (const auto& [id, copy] : context_.state.logged_progress()) {
    absl::StatusOr<index::QueueProgress> entry = context_.state.ReadLoggedProgress(id);
    if (entry.ok()) logged.push_back(*std::move(entry));
  }
  for (index::QueueProgress& entry : index::MergeChanges(std::move(logged))) {
    const auto old = at_service.find({entry.group, {entry.topic_id, entry.queue}, entry.instance, 0});
    if (claims_again_ && old != at_service.end()) entry.sequence = std::max(entry.sequence, old->second + 1);
    kept.push_back(std::move(entry));
  }
  claims_again_ = false;
  context_.restored_serial = context_.last_serial;
  consumers_.Adopt(std::move(kept));
  consumers_.ForEach([&](Subscription& subscription) {
    for (auto& queue : subscription.queues) {
      const auto known = at_service.find({subscription.group_name(), queue->queue.id, subscription.instance == nullptr ? "" : subscription.instance->client_id, 0});
      queue->confirmed = known == at_service.end() ? 0 : known->second;
      if (queue->sequence > queue->confirmed) progress_.MarkLacking(*queue);
    }
  });
  health_ = absl::OkStatus();
  phase_ = Phase::kServing;
  FULMAR_LOG(kInfo, "shard_serves", {{"shard", context_.options.name}, {"term", term.value}, {"groups", context_.state.groups().size()}});
  definitions_.Start();
  members_.Start();
  for (const auto& [name, group] : context_.state.groups()) member_queues_.AwaitMembers(name);
  // Members that read by offset are ahead of what they saved, so they may be in the lost part of any queue.
  if (history_.TakeShortened()) {
    consumers_.ForEach([this](Subscription& subscription) {
      for (auto& queue : subscription.queues) member_queues_.Moved(*queue);
    });
  }
  claim_keeper_.Start();
  progress_copies_.Start();
  moves_.Start();
  topic_retention_.Start();
  retention_.Start();
  compaction_.Start();
  capacity_.Start();
  timers_.Start();
  transaction_checks_.Start();
  RunWaiting();
}

// Whoever is refused asks again: the mistake may be corrected, or the other one gone for good.
void ShardImpl::ClaimLater(Term term) {
  context_.After(claim_backoff_, [this, term] {
    if (Claims(term)) Claim();
  });
  claim_backoff_ = std::min(claim_backoff_ * 2, kMaxClaimBackoff);
}

void ShardImpl::OnRefused(const absl::Status& why) {
  if (phase_ != Phase::kServing) return;
  if (!absl::IsAborted(why)) {
    StepDown(Phase::kFenced, why);
    return ClaimLater(context_.term);
  }
  if (std::exchange(claims_again_, true)) return;
  FULMAR_LOG(kWarn, "offset_service_has_older_data", {{"shard", context_.options.name}, {"effect", "the shard claims its progress again, and gives back what the service lacks"}});
  progress_.LogAll(why, [this, why, term = context_.term](const absl::Status& logged) {
    if (phase_ != Phase::kServing || context_.term != term) return;
    if (!logged.ok()) {
      claims_again_ = false;  // the next refusal tries it again
      return;
    }
    // Not inside the flusher, which begins anew.
    context_.Post([this, why, term] {
      if (phase_ != Phase::kServing || context_.term != term) return;
      StepDown(Phase::kClaiming, why);
      Claim();
    });
  });
}

void ShardImpl::OnFollower(Term) {
  if (phase_ == Phase::kClaiming || phase_ == Phase::kServing || phase_ == Phase::kFenced) {
    StepDown(Phase::kFollowing, errors::HaNotAvailable("this replica does not lead the shard any more"));
  }
}

void ShardImpl::OnFault(const absl::Status& why) {
  FULMAR_LOG(kError, "shard_log_failed", {{"shard", context_.options.name}, {"error", why}});
  health_ = why;
}

void ShardImpl::OnSpace(bool exhausted) {
  if (exhausted) {
    const bool leads = phase_ == Phase::kClaiming || phase_ == Phase::kServing;
    FULMAR_LOG(kError, "disk_full", {{"shard", context_.options.name},
                                     {"effect", leads ? "sends are refused; receives and acknowledgements go on" : "this replica keeps what is left for acknowledgements"}});
  } else {
    FULMAR_LOG(kInfo, "disk_space_back", {{"shard", context_.options.name}});
  }
}

void ShardImpl::OnLease() {
  if (phase_ == Phase::kClaiming) RunWaiting();
  if (phase_ != Phase::kServing || handover_.has_value()) return;
  RunWaiting();
  delivery_.WakeAll();
}

// What the leader removed goes here, too, as soon as a crash could not bring it back into need.
void ShardImpl::OnLeaderBegin(LogPosition begin) {
  if (following_begin_ || phase_ == Phase::kStopping || phase_ == Phase::kStopped || phase_ == Phase::kDamaged) return;
  following_begin_ = true;
  if (index::ReadDurableApplied(context_.env.kv).position >= begin) {
    trim_place_ = {};
    return TrimBehindLeader(begin);
  }
  context_.env.kv.FlushAsync();
  context_.After(absl::Seconds(1), [this] { following_begin_ = false; });
}

void ShardImpl::TrimBehindLeader(LogPosition begin) {
  constexpr size_t kAtOnce = 64;
  if (forgetting_) {
    following_begin_ = false;
    return;
  }
  const absl::StatusOr<bool> done = context_.state.Trim(begin, trim_place_, kAtOnce, [](Queue&) {});
  if (done.ok() && !*done) return context_.Post([this, begin] { TrimBehindLeader(begin); });
  following_begin_ = false;
  if (done.ok() && !context_.env.kv.GetStats().damaged) log_->RemoveSegmentsBelow(begin);
}

void ShardImpl::Forget(absl::AnyInvocable<void() &&> done) {
  forgetting_ = true;
  index::ClearStore(context_.env.kv, context_.env.shard, [this, done = std::move(done)]() mutable {
    forgetting_ = false;
    LoadAnew();
    if (phase_ == Phase::kDamaged) phase_ = Phase::kFollowing;  // the new index is whole
    std::move(done)();
  });
}

void ShardImpl::LoadAnew() {
  context_.ForgetState();
  changes_.Clear();
  context_.state.ReportDamage(context_.state.Load());
}

// A damaged index stays behind the log, which goes on: nobody may have a copy of it.
std::unique_ptr<log::StoreReader> ShardImpl::ReadStore() { return context_.state.damage().ok() ? index::ReadWholeStore(context_.env.kv) : nullptr; }
std::unique_ptr<log::StoreWriter> ShardImpl::WriteStore() { return index::WriteWholeStore(context_.env.kv); }

void ShardImpl::OnStoreWritten(LogIndex applied) {
  LoadAnew();
  if (context_.state.applied().index != applied) context_.state.ReportDamage(absl::DataLossError("the copy of the leader's index is not what it says"));
  CheckDamage();
  TrimToLog();  // that of another leader than the one whose log this began with
}

absl::Status ShardImpl::TakesUserRecords() const {
  if (!context_.env.kv.crowded()) return absl::OkStatus();
  return errors::TooManyRequests(absl::StrCat("no disk space for the index of shard '", context_.options.name, "'"));
}

void ShardImpl::StepDown(Phase phase, const absl::Status& why) {
  FULMAR_LOG(kWarn, "shard_stopped_serving", {{"shard", context_.options.name}, {"error", why}});
  phase_ = phase;
  health_ = why;
  EndHandover(absl::OkStatus());
  const absl::Status answer = errors::HaNotAvailable(why.message());
  EndWork(answer, answer);
  progress_.Clear(answer);
  consumers_.Clear();
}

void ShardImpl::EndWork(const absl::Status& why, const absl::Status& to_polls) {
  history_.Stop();
  claim_keeper_.Stop();
  compaction_.Stop();
  progress_copies_.Stop();
  retention_.Stop();
  topic_retention_.Stop();
  capacity_.Stop(why);
  moves_.Stop();
  timers_.Stop();
  transaction_checks_.Stop();
  held_ends_.Clear(why);
  dead_letters_.Clear(why);
  dead_letter_retries_.Stop();
  delivery_.EndAll(to_polls);
  pulls_.EndAll(to_polls);
  locks_.Clear();
  lookups_.EndAll(why);
  transaction_lists_.EndAll(why);
  definitions_.Stop(why);
  retry_.Clear();  // after what gives messages back
  FailWaiting(why);
}

// ---- who may when

bool ShardImpl::SendsWait() const {
  return std::any_of(waiting_.begin(), waiting_.end(), [](const WaitingTask& task) { return task.need == Need::kStore || task.need == Need::kKnow; });
}

bool ShardImpl::Ready(Need need) const {
  if (need != Need::kLead && !history_.MayStore()) return false;
  if (need != Need::kServe) return (phase_ == Phase::kServing || phase_ == Phase::kClaiming) && (need != Need::kKnow || context_.MayServe());
  return phase_ == Phase::kServing && !handover_.has_value() && context_.MayServe();
}

absl::Status ShardImpl::WhyNot() const {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) return errors::HaNotAvailable("the shard is stopping");
  if (const uint64_t leader = LeaderElsewhere(); leader != 0) {
    return errors::HaNotAvailable(absl::StrCat("replica ", context_.options.log.node_id, " does not lead shard '", context_.options.name,
                                               "', replica ", leader, " does"));
  }
  if (!health_.ok()) return errors::HaNotAvailable(health_.message());
  return errors::HaNotAvailable(absl::StrCat("shard '", context_.options.name, "' has no leader here yet"));
}

uint64_t ShardImpl::LeaderElsewhere() const {
  if (phase_ != Phase::kStarting && phase_ != Phase::kFollowing) return 0;
  const uint64_t leader = log_->Replicas().leader;
  return leader == context_.options.log.node_id ? 0 : leader;
}

void ShardImpl::When(Need need, Gated task, uint64_t bytes) {
  context_.Post([this, need, task = std::move(task), bytes]() mutable {
    if (Ready(need)) return std::move(task)(absl::OkStatus());
    const bool may_come = phase_ == Phase::kStarting || phase_ == Phase::kFollowing || phase_ == Phase::kClaiming || phase_ == Phase::kServing;
    if (!may_come || LeaderElsewhere() != 0) {
      return std::move(task)(WhyNot());
    }
    if (static_cast<int64_t>(waiting_.size()) >= context_.options.max_parked_receives ||
        waiting_bytes_ + bytes > static_cast<uint64_t>(context_.options.log.max_pending_bytes)) {
      return std::move(task)(errors::TooManyRequests(absl::StrCat(waiting_.size(), " calls wait for shard '", context_.options.name, "' to lead")));
    }
    const uint64_t id = ++last_waiting_;
    waiting_.push_back({id, need, std::move(task), bytes});
    waiting_bytes_ += bytes;
    context_.After(context_.options.start_grace, [this, id] {
      const auto it = std::find_if(waiting_.begin(), waiting_.end(), [id](const WaitingTask& waiting) { return waiting.id == id; });
      if (it == waiting_.end()) return;
      Gated late = std::move(it->task);
      waiting_bytes_ -= it->bytes;
      waiting_.erase(it);
      std::move(late)(WhyNot());
    });
  });
}

void ShardImpl::WhenKnown(const std::string& topic, Gated task) {
  When(Need::kServe, [this, topic, task = std::move(task)](const absl::Status& ready) mutable {
    if (!ready.ok() || context_.state.FindTopic(topic) != nullptr) return std::move(task)(ready);
    AutoCreate::UseTopic use = [task = std::move(task)](const absl::StatusOr<Topic*>&) mutable { std::move(task)(absl::OkStatus()); };
    if (topic.starts_with(kRetryPrefix) && context_.state.FindGroup(topic.substr(kRetryPrefix.size())) != nullptr) {
      return definitions_.WithRetryTopic(topic.substr(kRetryPrefix.size()), std::move(use));
    }
    definitions_.WithCurrentTopic(topic, std::move(use));
  });
}

void ShardImpl::RunWaiting() {
  std::deque<WaitingTask> still;
  std::deque<WaitingTask> now = std::exchange(waiting_, {});
  for (WaitingTask& waiting : now) {
    if (Ready(waiting.need)) {
      waiting_bytes_ -= waiting.bytes;
      std::move(waiting.task)(absl::OkStatus());
    } else {
      still.push_back(std::move(waiting));
    }
  }
  waiting_.insert(waiting_.begin(), std::make_move_iterator(still.begin()), std::make_move_iterator(still.end()));
}

void ShardImpl::FailWaiting(const absl::Status& why) {
  waiting_bytes_ = 0;
  for (WaitingTask& waiting : std::exchange(waiting_, {})) std::move(waiting.task)(why);
}

// ---- commands

void ShardImpl::Send(SendCommand command, Done<std::vector<SendOutcome>> done) {
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  command.arrived = context_.env.clock.Steady();
  auto send = [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    sender_.Send(std::move(command), std::move(done));
  };
  When(Need::kStore, std::move(send), bytes);
}

void ShardImpl::Recall(std::string topic, std::string recall_handle, Done<std::string> done) {
  When(Need::kServe, [this, topic = std::move(topic), handle = std::move(recall_handle), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    recalls_.Recall(topic, handle, std::move(done));
  });
}

void ShardImpl::EndTransaction(EndTransactionCommand command, DoneStatus done) {
  When(Need::kKnow, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    clients_.Touch(command.client, context_.NowMs());
    transactions_.End(command, std::move(done));
  });
}

void ShardImpl::AskProducersBy(AskProducer ask) {
  context_.Post([this, ask = std::move(ask)] { transaction_checks_.AskBy(ask); });
}

void ShardImpl::ClientProduces(const ClientRef& client, std::vector<std::string> topics) {
  context_.Post([this, client, topics = std::move(topics)] {
    const uint64_t number = clients_.Touch(client, context_.NowMs());
    for (const std::string& topic : topics) producers_.Add(number, topic, Producers::Because::kNamedIt);
  });
}

void ShardImpl::ListTransactions(ListTransactionsCommand command, Done<TransactionList> done) {
  When(Need::kKnow, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    transaction_lists_.List(std::move(command), std::move(done));
  });
}

void ShardImpl::ResolveTransaction(std::string id, Resolution resolution, DoneStatus done) {
  When(Need::kKnow, [this, id = std::move(id), resolution, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    transactions_.Resolve(id, resolution, std::move(done));
  });
}

ReceiveId ShardImpl::Receive(ReceiveCommand command, Done<std::vector<Delivered>> done) {
  const ReceiveId id = ++last_receive_;
  When(Need::kServe, [this, id, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return delivery_.Refuse(std::move(done), ready);
    if (absl::Status own = CheckReader(command.topic, command.group); !own.ok()) return delivery_.Refuse(std::move(done), std::move(own));
    delivery_.Receive(id, std::move(command), std::move(done));
  });
  return id;
}

void ShardImpl::CancelReceive(ReceiveId id) {
  context_.Post([this, id] { delivery_.Cancel(id); });
}

void ShardImpl::ReturnUndelivered(std::string group, std::vector<std::string> receipt_handles) {
  context_.Post([this, group = std::move(group), handles = std::move(receipt_handles)] {
    if (phase_ == Phase::kServing) acknowledgements_.ReturnUndelivered(group, handles);
  });
}

void ShardImpl::Ack(AckCommand command, Done<std::vector<absl::Status>> done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.Ack(command, std::move(done));
  });
}

void ShardImpl::ChangeInvisible(ChangeInvisibleCommand command, Done<std::string> done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.ChangeInvisible(command, std::move(done));
  });
}

void ShardImpl::ForwardToDeadLetter(DeadLetterCommand command, DoneStatus done) {
  When(Need::kServe, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.ForwardToDeadLetter(command, std::move(done));
  });
}

ReceiveId ShardImpl::Pull(PullCommand command, Done<PullOutcome> done) {
  const ReceiveId id = ++last_receive_;
  const std::string topic = command.topic;
  WhenKnown(topic, [this, id, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    if (absl::Status own = CheckReader(command.topic, command.group); !own.ok() && !command.only_looks) return std::move(done)(std::move(own));
    pulls_.Pull(id, std::move(command), std::move(done));
  });
  return id;
}

void ShardImpl::CancelPull(ReceiveId id) {
  context_.Post([this, id] { pulls_.Cancel(id); });
}

void ShardImpl::UpdateOffset(ClientRef client, std::string topic, std::string group, int32_t queue, int64_t offset, DoneStatus done) {
  WhenKnown(topic, [this, client = std::move(client), topic, group = std::move(group), queue, offset, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.UpdateOffset(client, topic, group, queue, offset, std::move(done));
  });
}

void ShardImpl::GetOffset(ClientRef client, std::string topic, std::string group, int32_t queue, Done<int64_t> done) {
  WhenKnown(topic, [this, client = std::move(client), topic, group = std::move(group), queue, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.GetOffset(client, topic, group, queue, std::move(done));
  });
}

void ShardImpl::QueryOffset(std::string topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) {
  WhenKnown(topic, [this, topic, queue, policy, time, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.QueryOffset(topic, queue, policy, time, std::move(done));
  });
}

void ShardImpl::ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus done) {
  When(Need::kServe, [this, group = std::move(group), topic = std::move(topic), reset,
                      done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithCurrentGroup(group, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      if (topic.empty()) return pulls_.ResetGroupOffset(group, topic, reset, std::move(done));
      definitions_.WithCurrentTopic(topic, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Topic*> its_topic) mutable {
        if (!its_topic.ok()) return std::move(done)(its_topic.status());
        pulls_.ResetGroupOffset(group, topic, reset, std::move(done));
      });
    });
  });
}

// ---- clients

void ShardImpl::TouchClient(const ClientRef& client, const std::string& group) {
  context_.Post([this, client, group] {
    const uint64_t number = clients_.Touch(client, context_.NowMs());
    if (!group.empty()) clients_.JoinGroup(number, group);
  });
}

void ShardImpl::ClientStream(const ClientRef& client, int delta) {
  context_.Post([this, client, delta] { clients_.Stream(client, delta, context_.NowMs()); });
}

void ShardImpl::ClientTerminated(const std::string& client_id, const std::string& group) {
  context_.Post([this, client_id, group] {
    const uint64_t number = clients_.Remove(client_id);
    if (number == 0) return;
    FULMAR_LOG(kDebug, "client_terminated", {{"group", group}});
    ClientsGone({number}, RetryTimes::Gone::kSaidSo);
  });
}

void ShardImpl::SweepClients() {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) return;
  CheckDamage();
  ClientsGone(clients_.TakeGone(context_.NowMs()), RetryTimes::Gone::kVanished);
  retry_.ConnectionsEnded(clients_.TakeCut());
  ExpireDedup();
  if (phase_ == Phase::kServing) {
    transaction_checks_.Look();
    SweepMembers();
    Consumers::Ended ended = consumers_.SweepInstances([this](SubscribedQueue& queue) { queue_changes_.Changed(queue); });
    delivery_.EndOf(ended.subscriptions, errors::MessageNotFound("the client was gone for too long"));
    progress_.Forget(std::move(ended.forget));
  }
  context_.quotas.Sweep(context_.NowMs());
  context_.After(kClientSweep, [this] { SweepClients(); });
}

// A replica that does not lead goes by the log's time: no later leader is behind it. While the log is replayed nothing expires: a topic whose window counts may
// come behind its messages, where retention wrote it again.
void ShardImpl::ExpireDedup() {
  const bool serving = phase_ == Phase::kServing;
  if (forgetting_ || phase_ == Phase::kDamaged || (!serving && !log_->Replicas().following)) return;
  dedup_.Expire(serving ? absl::ToUnixMillis(context_.env.clock.Now()) : applied_ms_);
}

void ShardImpl::NoteReceived() {
  retry_.ConnectionsEnded(clients_.TakeCut());
  retry_.NoteReceived();
}

void ShardImpl::ClientsGone(const std::vector<uint64_t>& numbers, RetryTimes::Gone how) {
  producers_.Remove(numbers);
  retry_.ClientsGone(numbers, how);
}

void ShardImpl::Subscribe(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  When(Need::kServe, [this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                      done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithGroup(group, [this, client = std::move(client), group, topics = std::move(topics), done = std::move(done)](const absl::StatusOr<Group*>& found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
    });
  });
}

void ShardImpl::SubscribeNext(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) {
  if (phase_ != Phase::kServing) return std::move(done)(WhyNot());
  // Kept before the client hears of it: from then on no message may pass it by.
  if (topics.empty()) return progress_.WhenKept(std::move(done));
  const std::string topic = std::move(topics.back());
  topics.pop_back();
  definitions_.WithTopic(topic, [this, client = std::move(client), group = std::move(group), topics = std::move(topics),
                                 done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
    Group* const its_group = context_.state.FindGroup(group);
    if (found.ok() && its_group != nullptr && !its_group->deleting) {
      if (const auto entered = delivery_.Enter(*its_group, **found, client); !entered.ok()) return std::move(done)(entered.status());
    }
    // Not one inside the other: a client may name many.
    context_.Post([this, client = std::move(client), group = std::move(group), topics = std::move(topics), done = std::move(done)]() mutable {
      SubscribeNext(std::move(client), std::move(group), std::move(topics), std::move(done));
    });
  });
}

void ShardImpl::ClientLooksFor(const ClientRef& client, const std::string& topic) {
  context_.Post([this, client, topic] {
    Topic* const found = phase_ == Phase::kServing ? context_.state.FindTopic(topic) : nullptr;
    if (found == nullptr || found->deleting) return;
    for (const std::string& name : clients_.GroupsOf(client.client_id)) {
      Group* const group = context_.state.FindGroup(name);
      if (group == nullptr || group->deleting || group->definition.mode != index::ConsumeMode::kBroadcast) continue;
      delivery_.Enter(*group, *found, client).IgnoreError();  // a receive will say it
    }
  });
}

// ---- looking

void ShardImpl::ResolveTopic(std::string topic, Done<index::TopicDefinition> done) {
  When(Need::kLead, [this, topic = std::move(topic), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithTopic(topic, [done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::ResolveGroup(std::string group, Done<index::GroupDefinition> done) {
  When(Need::kLead, [this, group = std::move(group), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithGroup(group, [done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::DescribeTopic(std::string name, Done<TopicState> done) {
  When(Need::kLead, [this, name = std::move(name), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithCurrentTopic(name, [this, done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      const Topic& topic = **found;
      TopicState state;
      if (phase_ == Phase::kServing) state.waits_for = moves_.WaitsFor(topic);
      topic_retention_.Describe(topic, state);
      state.definition = topic.definition;
      for (const Queue* queue : topic.queues) state.has_message_groups |= queue->has_groups;
      state.messages_in = topic.messages_in;
      state.bytes_in = topic.bytes_in;
      for (const Queue* queue : topic.queues) state.queues.push_back({queue->id.queue, queue->counters.min, queue->counters.next});
      std::move(done)(std::move(state));
    });
  });
}

void ShardImpl::DescribeGroup(std::string name, Done<GroupState> done) {
  When(Need::kServe, [this, name = std::move(name), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithCurrentGroup(name, [this, name, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      if (phase_ == Phase::kServing) RetriesOfGroup(context_, consumers_, **found);  // they count before anybody reads them
      std::move(done)(StateOf(**found));
    });
  });
}

GroupState ShardImpl::StateOf(const Group& group) {
  const std::string& name = group.definition.name;
  GroupState state;
  state.definition = group.definition;
  state.clients = members_.ClientsOf(name);
  if (group.definition.mode == index::ConsumeMode::kBroadcast) {
    consumers_.instances().ForEachOf(name, [&](const BroadcastInstances::Instance& instance) {
      state.instances.push_back({instance.client_id, instance.here, absl::UnixEpoch() + context_.WallMinusSteady() + absl::Milliseconds(instance.seen_ms)});
    });
  }
  consumers_.ForEachOfGroup(name, [&](Subscription& subscription) {
    if (!subscription.in_use() || subscription.topic->left) return;
    for (auto& queue : subscription.queues) {
      GroupQueueState& out = state.queues.emplace_back();
      out.topic = subscription.topic_name();
      out.queue = queue->queue.id.queue;
      if (subscription.instance != nullptr) out.client_id = subscription.instance->client_id;
      out.min_offset = queue->queue.counters.min;
      out.next_offset = queue->queue.counters.next;
      out.cursor = queue->progress.cursor();
      out.lag = queue->progress.Lag(out.next_offset);
      out.in_flight = queue->progress.out();
      out.waiting_retry = queue->progress.flights() - queue->progress.out();
      const int64_t not_due = out.queue == 0 ? RetriesNotDue(context_, *subscription.topic) : 0;
      out.lag += not_due;
      out.waiting_retry += not_due;
      if (out.lag == 0) continue;
      if (const auto entry = consumers_.Entry(*queue, queue->progress.first_open()); entry.ok()) {
        out.oldest_unconsumed = absl::FromUnixMillis((*entry)->store_time_ms);
      }
    }
  });
  FirstLags(context_, consumers_, clients_).ForEachOf(group, [&](const Topic& topic, const Queue& queue, int64_t from) {
    state.queues.push_back({.topic = topic.definition.name,
                            .queue = queue.id.queue,
                            .min_offset = queue.counters.min,
                            .next_offset = queue.counters.next,
                            .cursor = from,
                            .lag = queue.counters.next - from,
                            .oldest_unconsumed = std::nullopt,
                            .client_id = ""});
  });
  std::sort(state.queues.begin(), state.queues.end(), [](const GroupQueueState& a, const GroupQueueState& b) {
    return std::tie(a.client_id, a.topic, a.queue) < std::tie(b.client_id, b.topic, b.queue);
  });
  return state;
}

void ShardImpl::CollectLag(Done<std::vector<GroupLag>> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    std::vector<GroupLag> lags;
    for (const auto& entry : context_.state.groups()) {
      if (phase_ == Phase::kServing) RetriesOfGroup(context_, consumers_, *entry.second);  // they count before anybody reads them
    }
    consumers_.ForEach([&](Subscription& subscription) {
      // Nobody is behind where nobody consumes.
      if (!subscription.in_use() || subscription.topic->left || (subscription.instance != nullptr && !subscription.instance->here)) return;
      GroupLag& lag = lags.emplace_back();
      lag.group = subscription.group_name();
      lag.topic = subscription.topic_name();
      lag.lag = lag.waiting_retry = RetriesNotDue(context_, *subscription.topic);
      for (auto& queue : subscription.queues) {
        lag.lag += queue->progress.Lag(queue->queue.counters.next);
        lag.in_flight += queue->progress.out();
        lag.waiting_retry += queue->progress.flights() - queue->progress.out();
      }
    });
    FirstLags first_lags(context_, consumers_, clients_);
    for (const auto& entry : context_.state.groups()) {
      if (phase_ != Phase::kServing) break;  // places are known then
      const Group& group = *entry.second;
      first_lags.ForEachOf(group, [&lags, &group](const Topic& topic, const Queue& queue, int64_t from) {
        if (lags.empty() || lags.back().group != group.definition.name || lags.back().topic != topic.definition.name) {
          GroupLag& lag = lags.emplace_back();
          lag.group = group.definition.name;
          lag.topic = topic.definition.name;
        }
        lags.back().lag += queue.counters.next - from;
      });
    }
    std::sort(lags.begin(), lags.end(),
              [](const GroupLag& a, const GroupLag& b) { return std::tie(a.group, a.topic) < std::tie(b.group, b.topic); });
    std::move(done)(FurthestBehind(std::move(lags)));
  });
}

void ShardImpl::OldestStoreTime(Done<absl::Time> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    FindOldestStoreTime(context_, std::move(done));
  });
}

void ShardImpl::Status(Done<ShardStatus> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    ShardStatus status;
    status.name = context_.options.name;
    status.log = log_->Stats();
    status.index = context_.env.kv.GetStats();
    status.serving = phase_ == Phase::kServing && status.log.fault.ok();
    status.health = !status.log.fault.ok() ? status.log.fault : phase_ == Phase::kServing || phase_ == Phase::kDamaged ? health_ : WhyNot();
    if (status.health.ok() && !status.index.healthy) status.health = absl::UnavailableError(status.index.problem);
    if (status.health.ok()) status.health = status.log.space;
    if (status.health.ok() && !context_.conflicts.empty()) status.health = absl::FailedPreconditionError(context_.conflicts.begin()->second);
    status.replicas = log_->Replicas();
    status.following = phase_ != Phase::kDamaged && status.replicas.following;
    status.term = context_.term;
    status.log_identity = context_.state.log_identity();
    status.topics = static_cast<int64_t>(context_.state.topics().size());
    status.groups = static_cast<int64_t>(context_.state.groups().size());
    status.queues = context_.state.queues();
    status.parked_receives = delivery_.parked() + pulls_.parked();
    consumers_.ForEach([&](Subscription& subscription) {
      for (auto& queue : subscription.queues) status.in_flight += queue->progress.out();
    });
    status.clients = clients_.size();
    status.undecided_transactions = context_.state.held().counts().halves;
    status.parked_transactions = context_.state.held().counts().parked;
    std::move(done)(std::move(status));
  });
}

void ShardImpl::FindMessages(FindCommand command, Done<FindOutcome> done) {
  const std::string topic = command.topic;
  Gated find = [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    lookups_.Find(std::move(command), std::move(done));
  };
  if (topic.empty()) return When(Need::kServe, std::move(find));
  WhenKnown(topic, std::move(find));
}

void ShardImpl::TraceMessage(FoundMessage message, Done<std::vector<TraceEvent>> done) {
  context_.Post([this, message = std::move(message), done = std::move(done)]() mutable {
    if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) return std::move(done)(WhyNot());
    lookups_.TraceOf(message, std::move(done));
  });
}

// ---- the other replicas

void ShardImpl::Step(log::ReplicaMessage message) {
  context_.Post([this, message = std::move(message)]() mutable {
    log_->Step(std::move(message));
    // Who leads is learned from the leader's messages. What waits here may then go there.
    if (!waiting_.empty() && LeaderElsewhere() != 0) FailWaiting(WhyNot());
  });
}

void ShardImpl::Replicas(Done<log::ReplicaGroup> done) {
  context_.Post([this, done = std::move(done)]() mutable { std::move(done)(log_->Replicas()); });
}

void ShardImpl::ChangeMembers(std::vector<log::MemberChange> changes, DoneStatus done) {
  context_.Post([this, changes = std::move(changes), done = std::move(done)]() mutable { log_->ChangeMembers(std::move(changes), std::move(done)); });
}

void ShardImpl::TransferLeader(uint64_t id, DoneStatus done) {
  context_.Post([this, to = id, done = std::move(done)]() mutable {
    if (phase_ != Phase::kServing) return std::move(done)(WhyNot());
    if (to == context_.options.log.node_id) return std::move(done)(absl::OkStatus());
    if (handover_.has_value()) return std::move(done)(absl::UnavailableError("leadership is being handed over already"));
    const uint64_t handover = ++last_handover_;
    handover_ = Handover{handover, to, std::move(done)};
    // The next leader learns from the offset service what is out at clients.
    NoteReceived();
    progress_.WhenKept([this, handover](const absl::Status& kept) {
      if (!handover_.has_value() || handover_->id != handover) return;
      const absl::Status asked = kept.ok() ? log_->TransferLeader(handover_->to) : kept;
      if (!asked.ok()) EndHandover(asked);
    });
    context_.After(2 * context_.options.progress_write_timeout, [this, handover] {
      if (handover_.has_value() && handover_->id == handover) EndHandover(absl::DeadlineExceededError("the other replica did not take over"));
    });
  });
}

void ShardImpl::EndHandover(const absl::Status& result) {
  if (!handover_.has_value()) return;
  DoneStatus done = std::move(handover_->done);
  handover_.reset();
  std::move(done)(result);
  if (phase_ == Phase::kServing && context_.MayServe()) OnLease();
}

// ---- the end

void ShardImpl::Stop(absl::AnyInvocable<void() &&> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    if (phase_ == Phase::kStopped) return std::move(done)();
    on_stopped_.push_back(std::move(done));
    if (phase_ == Phase::kStopping) return;
    const bool was_serving = phase_ == Phase::kServing;
    phase_ = Phase::kStopping;
    EndHandover(WhyNot());
    if (was_serving) NoteReceived();
    // Clients poll again at once, and learn from the closed connection that they must go elsewhere.
    EndWork(WhyNot(), errors::MessageNotFound("the shard is stopping"));
    if (!was_serving || !progress_.dirty()) return FinishStop();
    // The offset service, or the own log while it is away; twice the time that a write may take covers both.
    progress_.WhenKept([this](const absl::Status&) { FinishStop(); });
    context_.After(2 * context_.options.progress_write_timeout, [this] { FinishStop(); });
  });
}

void ShardImpl::FinishStop() {
  if (phase_ != Phase::kStopping) return;
  phase_ = Phase::kStopped;
  log_->Stop([this] {
    context_.env.kv.FlushAsync();
    context_.trace.WhenWritten([this] {
      for (auto& done : std::exchange(on_stopped_, {})) std::move(done)();
    });
  });
}

}  // namespace fulmar::broker
