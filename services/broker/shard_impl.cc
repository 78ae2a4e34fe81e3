#include "services/broker/shard_impl.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/retention/inherited_times.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {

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
      progress_(context_, consumers_, [this](const absl::Status& why) { OnRefused(why); },
                [this](const SubscribedQueue& queue) {
                  if (duties_ != nullptr) duties_->progress_copies.OnFirstWrite(queue);
                }),
      history_(context_, {.wait = [this] { return CallsWaitForMark(); }, .resume = [this] { RunWaiting(); }}),
      retry_(context_, consumers_, clients_, queue_changes_,
             {.ready = [this](Subscription& subscription) { delivery_.Wake(subscription); },
              .exhausted = [this](SubscribedQueue& queue, int64_t offset) { dead_letters_.Move(queue, offset, [](const absl::Status&) {}); }}),
      dead_letters_(context_, consumers_, definitions_, queue_changes_),
      members_(context_, consumers_, clients_),
      moves_(context_, consumers_, definitions_, queue_changes_, members_, [this](Subscription& subscription) { delivery_.Wake(subscription); }),
      hold_backs_(context_, consumers_, moves_),
      filters_(context_, consumers_, clients_, members_, queue_changes_, [this](Subscription& subscription) { delivery_.Wake(subscription); },
               [this](Subscription& subscription) { subscriptions_.Report(subscription); },
               {.is_serving = [this] { return phase_ == Phase::kServing; },
                .is_in_order = [this](const SubscribedQueue& queue) {
                  const Subscription& of = queue.subscription;  // a listener that has only just started holds no lock yet
                  if (of.instance != nullptr) return members_.Find(of.group_name(), of.client_id()) != nullptr;
                  return member_queues_.MayNeedOrder(queue) || (of.topic->definition.has_ordered_listeners && members_.Has(of.group_name()));
                },
                .reset = [this](SubscribedQueue& queue, int64_t offset) { pulls_.MoveTo(queue, offset); },
                .went_back = [this](SubscribedQueue& queue) { pulls_.WentBack(queue); }}),
      subscriptions_(context_, definitions_, consumers_, filters_, queue_changes_,
                     {.go_back = [this](SubscribedQueue& queue, int64_t offset) { pulls_.MoveTo(queue, offset); },
                      .ready = [this](Subscription& subscription) { delivery_.Wake(subscription); }}),
      channels_(context_, {consumers_, definitions_, clients_, queue_changes_}, [this](Subscription& subscription) { delivery_.Wake(subscription); }),
      delivery_(context_, consumers_, definitions_, clients_, queue_changes_, hold_backs_, filters_, channels_),
      acknowledgements_(context_, consumers_, progress_, queue_changes_, dead_letters_, clients_),
      member_queues_(context_, consumers_, queue_changes_, delivery_, clients_, members_, locks_),
      pulls_(context_, consumers_, definitions_, progress_, queue_changes_, delivery_, clients_, moves_, hold_backs_, member_queues_, filters_),
      failed_messages_(context_, definitions_, consumers_, sender_),
      remedies_(context_, {consumers_, clients_, queue_changes_, progress_, member_queues_, pulls_, dead_letters_, failed_messages_}),
      dead_letter_retries_(context_, consumers_, definitions_, progress_, queue_changes_, sender_, held_ends_),
      dedup_(context_),
      removals_(context_, consumers_),
      capacity_(context_, consumers_, removals_),
      sender_(context_, definitions_, clients_, producers_, dedup_, capacity_),
      held_ends_(context_),
      recalls_(context_, held_ends_, definitions_),
      transactions_(context_, held_ends_, definitions_, producers_),
      transaction_lists_(context_),
      lookups_(context_) {
  moves_.OnIdOfAuthority([this](const Topic& topic, uint32_t id) { subscriptions_.OnIdOfAuthority(topic, id); });
  moves_.BeforeTwinLeaves([this](const Topic& topic) { return subscriptions_.HandOverTwin(topic); });
  definitions_.ReactBy({.remove_oldest = [this](const Removals::Cuts& cuts) { removals_.Remove(cuts, Removals::Why::kRetention, [](const absl::Status&) {}); },
                        .give_back = [this] {
                          if (phase_ != Phase::kServing) return;
                          progress_.WriteAll();
                          subscriptions_.Compare();
                        },
                        .has_consumed_since = [this](const std::string& group, absl::Time time) {
                          const int64_t ms = absl::ToInt64Milliseconds(time - absl::UnixEpoch() - context_.WallMinusSteady());
                          bool has = false;
                          consumers_.ForEachOfGroup(group, [&](const Subscription& place) { has = has || place.activity.HasSettledAfter(ms); });
                          return has;
                        }});
  consumers_.OnChanged([this](SubscribedQueue& queue, ProgressWrite write) {
    write == ProgressWrite::kSoon ? queue_changes_.Changed(queue) : queue_changes_.ChangedInBackground(queue);
  });
  consumers_.OnEnded([this](Consumers::Ended ended) {
    delivery_.Forget(ended.subscriptions);
    StoreEnd(ended);
    for (const auto& [group, flights] : ended.freed) delivery_.WakeGroup(group);
  });
  consumers_.CopyProgressBy([this](SubscribedQueue& queue) { return progress_.WholeCopyOf(queue); });
  definitions_.names().OnNews([this](NameChanges::News news) {
    if (duties_ == nullptr) return;  // their start says everything
    news == NameChanges::News::kSetAside ? duties_->claim_keeper.RemindAgain() : duties_->claim_keeper.RenewNow();
  });
  consumers_.OnStartChosen([this](Subscription& subscription) { subscriptions_.Report(subscription); });
  consumers_.OnUsed([this](Subscription& subscription) { subscriptions_.OnUsed(subscription); });
  consumers_.OnAdded([this](Subscription& subscription) {
    subscriptions_.OnAdded(subscription);
    if (duties_ != nullptr) duties_->retention.OnSubscribed(subscription);
  });
}

ShardImpl::~ShardImpl() = default;

absl::Status ShardImpl::OpenLog() {
  // A damaged index keeps the process from serving, not from starting: it says in its health what to do, instead of ending again and again.
  LoadIndex();
  log::LogOptions options = context_.options.log;
  if (options.shard_name.empty()) options.shard_name = context_.options.name;
  options.keeps_room_to_clean = true;
  FULMAR_ASSIGN_OR_RETURN(log_, log::ReplicatedLog::Open(std::move(options), context_.env, *this,
                                                         context_.state.damage().ok() ? context_.state.applied() : log::AppliedPoint()));
  context_.log = log_.get();
  IntroduceIfChanged();
  FULMAR_RETURN_IF_ERROR(retention_pause_.Open());
  TrimToLog();  // the process may have ended between the removal of segments and the flush of what forgot them
  if (const absl::Status trace = context_.trace.Open(); !trace.ok()) FULMAR_LOG(kWarn, "trace_not_opened", {{"shard", context_.options.name}, {"error", trace}});
  return absl::OkStatus();
}

void ShardImpl::IntroduceIfChanged() {
  const index::Sighting& seen = context_.state.sighting();
  const std::tuple now(context_.state.log_identity(), log_->history(), seen.history, seen.noted_in);
  if (std::exchange(introduced_, now) != now) context_.env.progress.Introduce(context_.Self(), log_->Replicas().term);
}

void ShardImpl::Start() {
  context_.Post([this] {
    SweepClients();
    if (context_.options.index_format > index::kFirstIndexFormat) TendIndexFormat(/*refused_for=*/0);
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
  IntroduceIfChanged();
  OnChanges();
}

void ShardImpl::OnChanges() {
  if (!changes_.deleted_topics.empty()) EndDeletedTopics();
  for (const std::string& name : changes_.deleted_groups) EndDeletedGroup(name);
  for (const index::SubscriptionId& id : changes_.removed_subscriptions) EndSubscription(id);
  if (changes_.format && context_.options.index_format == 0) context_.state.RaiseIndexFormat(NewestStoreFormat());
  // Also while the progress is being adopted, which takes many steps.
  if (phase_ == Phase::kServing || Claims(context_.term)) {
    const auto with_receives = [this] { return delivery_.Subscriptions(); };
    const auto end = [this](const std::vector<uint64_t>& outdated) { delivery_.EndOf(outdated, errors::MessageNotFound("the order or the mode of the group was changed")); };
    consumers_.Follow(changes_, {.subscriptions = with_receives, .end = end});
  }
  if (phase_ == Phase::kServing) {
    for (const auto& [queue, from] : changes_.moved) removals_.OnMoved(*queue, from);
    duties_->retry_owners.OnChanges(changes_);
    if (!changes_.subscriptions.empty()) duties_->returning_retries.OnSubscriptions(changes_.subscriptions);
    if (!changes_.renamed_topics.empty() || !changes_.renamed_groups.empty()) ResumeUndeleted();
    for (const auto& [line, due] : changes_.held) {
      if (line == HeldLine::kTimers) duties_->timers.Add(due);
      if (line == HeldLine::kHalves) duties_->transaction_checks.Add(due);
    }
    if (!changes_.topics.empty() || !changes_.groups.empty()) {
      duties_->readers.OnTopics(changes_.topics);
      duties_->progress_copies.OnTopics(changes_.topics);
      duties_->claim_keeper.OnTopics(changes_.topics);
      duties_->retention.OnRulesChanged(changes_.retention);
      moves_.OnTopics(changes_.topics);
      capacity_.OnTopics(changes_.topics);
    }
  }
  if (ServesGroups()) {
    for (const std::string& name : changes_.groups) {  // it may have been resumed
      delivery_.WakeGroup(name);
      pulls_.WakeGroup(name);
    }
    if (!changes_.groups.empty()) member_queues_.OnGroupsChanged();
    subscriptions_.OnChanges(changes_);
    NoteInheritedTimes(context_, consumers_, changes_);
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

void ShardImpl::EndSubscription(const index::SubscriptionId& id) {
  Consumers::Ended ended = consumers_.RemoveSubscription(id);
  member_queues_.OnDeleted(ended.subscriptions, MemberQueues::Deleted::kTopicOrSubscription);
  delivery_.EndOf(ended.subscriptions, errors::MessageNotFound("the subscription was deleted"));
  StoreEnd(ended);
  if (!ended.freed.empty()) delivery_.WakeGroup(id.group);
}

void ShardImpl::OnLeader(Term term) {
  if (phase_ == Phase::kStopping || phase_ == Phase::kStopped || phase_ == Phase::kDamaged) return;
  FULMAR_LOG(kInfo, "shard_leads", {{"shard", context_.options.name}, {"term", term.value}});
  FULMAR_CHECK(term >= context_.term, "the term of the shard goes back");
  FULMAR_CHECK(duties_ == nullptr, "a term begins while the duties of the last one go on");
  context_.term = term;
  context_.leads_since = context_.env.clock.Now();
  context_.imbalance = absl::OkStatus();
  context_.serials = Serials(context_.options.serials_from);
  // No entry is older than the messages in it.
  const absl::Time last_time = log_->Stats().last_time;
  context_.last_store_ms = absl::ToUnixSeconds(last_time) == context_.options.log.wrong_time ? 0 : absl::ToUnixMillis(last_time);
  if (context_.last_store_ms == 0 && context_.options.log.wrong_time != 0) {  // Any record takes the log's time back.
    log_->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync, log::AppendClass::kInternal, [](const auto&) {});
  }
  context_.state.ResetProjections();
  consumers_.channel_writes().Clear();
  lacks_names_ = definitions_.names().MustCatchUp();
  history_.Start();
  retention_pause_.OnLeader();
  StartClaiming();
}

std::unique_ptr<LeaderDuties> ShardImpl::MakeDuties() {
  // A refusal ends the duties, so it is handled in a task of its own.
  ClaimKeeper::Reactions reactions{.refused = [this](const absl::Status& why) { context_.Post([this, why] { OnRefused(why); }); },
                                   .reminded = [this] { progress_.WriteAgain(); },
                                   .new_leader = [this] {
                                     definitions_.Watch();
                                     progress_.WriteAll();
                                     subscriptions_.Compare();
                                   },
                                   .lost = [this] { progress_.WriteAll(); }};  // into the own log, since the service does not take it
  const LeaderDuties::Borrowed rules{definitions_, consumers_, members_, progress_, removals_, retention_pause_, held_ends_, producers_, ask_producer_, queue_changes_};
  return std::make_unique<LeaderDuties>(context_, rules, std::move(reactions));
}

void ShardImpl::Serve(const TopicReaders::Claimed& claimed) {
  clients_.ExpectAll(context_.NowMs());  // from now on, they have their time to come
  duties_ = MakeDuties();
  duties_->readers.Start(claimed);
  health_ = absl::OkStatus();
  phase_ = Phase::kServing;
  FULMAR_LOG(kInfo, "shard_serves", {{"shard", context_.options.name}, {"term", context_.term.value}, {"groups", context_.state.groups().size()},
                                     {"leads_for_ms", absl::ToInt64Milliseconds(context_.env.clock.Now() - context_.leads_since)}});
  definitions_.Start();
  members_.Start();  // again, for the groups that have waited until now
  member_queues_.RestoreAll();
  // Members that read by offset are ahead of what they saved, so they may be in the lost part of any queue.
  if (history_.TakeShortened()) {
    consumers_.ForEach([this](Subscription& subscription) {
      for (auto& queue : consumers_.AllQueuesOf(subscription)) member_queues_.Moved(*queue);
    });
  }
  subscriptions_.Start();
  moves_.Start();
  capacity_.Start();
  duties_->Start();
  RunWaiting();
}

void ShardImpl::OnFollower(Term) {
  own_progress_.clear();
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
  if ((phase_ != Phase::kClaiming && phase_ != Phase::kServing) || context_.pauses_for_handover) return;
  RunWaiting();
  if (ServesGroups()) delivery_.WakeAll();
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
  duties_.reset();
  serves_adopted_ = reads_group_ = compares_definition_ = false;
  groups_read_.clear();
  is_current_.clear();
  producers_.answers().Clear();
  history_.Stop();
  subscriptions_.Stop();
  channels_.Stop(why);
  sender_.Stop(why);
  capacity_.Stop(why);
  moves_.Stop();
  held_ends_.Clear(why);
  dead_letters_.Clear(why);
  dead_letter_retries_.Stop();
  delivery_.EndAll(to_polls);
  pulls_.EndAll(to_polls);
  lookups_.EndAll(why);
  transaction_lists_.EndAll(why);
  definitions_.Stop(why);
  retry_.Clear();  // after what gives messages back
  FailWaiting(why);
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
  context_.Post([this, ask = std::move(ask)] { ask_producer_ = ask; });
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
  WhenServed(std::move(command), [this, id, done = std::move(done)](const absl::Status& ready, ReceiveCommand& command) mutable {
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
  Gated give_back = [this, group = std::move(group), handles = std::move(receipt_handles)](const absl::Status& ready) {
    if (ready.ok()) acknowledgements_.ReturnUndelivered(group, handles);
  };
  context_.Post([this, give_back = std::move(give_back)]() mutable {
    if (phase_ == Phase::kServing) return std::move(give_back)(absl::OkStatus());
    // The handles may be of a group that is not adopted yet, which would get a new place in front of its progress.
    if (serves_adopted_) Wait({.need = Need::kServe, .task = std::move(give_back)});
  });
}

void ShardImpl::Ack(AckCommand command, Done<std::vector<absl::Status>> done) {
  WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const AckCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.Ack(command, std::move(done));
  });
}

void ShardImpl::ChangeInvisible(ChangeInvisibleCommand command, Done<std::string> done) {
  WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const ChangeInvisibleCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.ChangeInvisible(command, std::move(done));
  });
}

void ShardImpl::ForwardToDeadLetter(DeadLetterCommand command, DoneStatus done) {
  WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const DeadLetterCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    acknowledgements_.ForwardToDeadLetter(command, std::move(done));
  });
}

ReceiveId ShardImpl::Pull(PullCommand command, Done<PullOutcome> done) {
  const ReceiveId id = ++last_receive_;
  const std::string topic = command.topic, group = command.group;
  // A classic consumer whose group will not be created would read on, and save no progress.
  const bool needs_group = command.refuse_outside && group != kToolsGroup && !definitions_.HasRight(command.client.may_create);
  Gated pull = [this, id, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    if (absl::Status own = CheckReader(command.topic, command.group); !own.ok() && !command.only_looks) return std::move(done)(std::move(own));
    pulls_.Pull(id, std::move(command), std::move(done));
  };
  if (needs_group) {
    WhenGroupKnown(group, topic, index::MayCreate::kNo, [pull = std::move(pull)](const absl::StatusOr<Group*>& found) mutable { std::move(pull)(found.status()); });
  } else {
    WhenKnown(topic, group, std::move(pull));
  }
  return id;
}

void ShardImpl::CancelPull(ReceiveId id) {
  context_.Post([this, id] { pulls_.Cancel(id); });
}

void ShardImpl::UpdateOffset(ClientRef client, std::string topic, std::string group, int32_t queue, int64_t offset, DoneStatus done) {
  WhenKnown(topic, group, [this, client = std::move(client), topic, group, queue, offset, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.UpdateOffset(client, topic, group, queue, offset, std::move(done));
  });
}

void ShardImpl::GetOffset(ClientRef client, std::string topic, std::string group, int32_t queue, Done<int64_t> done) {
  WhenKnown(topic, group, [this, client = std::move(client), topic, group, queue, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.GetOffset(client, topic, group, queue, std::move(done));
  });
}

void ShardImpl::QueryOffset(std::string topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) {
  WhenKnown(topic, /*group=*/"", [this, topic, queue, policy, time, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    pulls_.QueryOffset(topic, queue, policy, time, std::move(done));
  });
}

void ShardImpl::ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus answer) {
  DoneStatus done = [this, group, answer = std::move(answer)](const absl::Status& status) mutable {
    if (status.ok() && duties_ != nullptr) duties_->progress_copies.OnReset(group);
    std::move(answer)(status);
  };
  When(Need::kServe, [this, group = std::move(group), topic = std::move(topic), reset,
                      done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithCurrentGroup(group, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      if (topic.empty()) return CheckAndReset(group, topic, reset, std::move(done));
      definitions_.WithCurrentTopic(topic, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Topic*> its_topic) mutable {
        if (!its_topic.ok()) return std::move(done)(its_topic.status());
        CheckAndReset(group, topic, reset, std::move(done));
      });
    });
  });
}

// ---- looking

void ShardImpl::ResolveTopic(std::string topic, index::MayCreate may_create, Done<index::TopicDefinition> done) {
  When(Need::kLead, [this, topic = std::move(topic), may_create, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithTopic(topic, may_create, [done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::ResolveGroup(std::string group, index::MayCreate may_create, Done<index::GroupDefinition> done) {
  When(Need::kLead, [this, group = std::move(group), may_create, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    definitions_.WithGroup(group, may_create, [done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::FindMessages(FindCommand command, Done<FindOutcome> done) {
  const std::string topic = command.topic;
  Gated find = [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    lookups_.Find(std::move(command), std::move(done));
  };
  if (topic.empty()) return When(Need::kServe, std::move(find));
  WhenKnown(topic, /*group=*/"", std::move(find));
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

// ---- the end

void ShardImpl::Stop(absl::AnyInvocable<void() &&> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    if (phase_ == Phase::kStopped) return std::move(done)();
    on_stopped_.push_back(std::move(done));
    if (phase_ == Phase::kStopping) return;
    const bool was_serving = ServesGroups();
    phase_ = Phase::kStopping;
    EndHandover(WhyNot());
    if (was_serving) NoteReceived();
    // Clients poll again at once, and learn from the closed connection that they must go elsewhere.
    EndWork(WhyNot(), errors::MessageNotFound("the shard is stopping"));
    if (!was_serving || !progress_.dirty()) return FinishStop();
    // The offset service, or the own log while it is away; twice the time that a write may take covers both.
    progress_.WhenAllKept([this](const absl::Status&) { FinishStop(); });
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
