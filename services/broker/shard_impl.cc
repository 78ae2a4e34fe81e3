#include "services/broker/shard_impl.h"

#include "absl/strings/str_cat.h"
#include "services/broker/base/oldest_message.h"
#include "services/broker/base/patience.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/parts/inspection.h"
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
      rules_(context_, phase_,
             {.refused = [this](const absl::Status& why) { claim_.OnRefused(why); },
              .calls = {.wait = [this] { return calls_.AnyWaitsForMark(); }, .resume = [this] { calls_.RunReady(); }}}),
      calls_(context_, phase_, rules_.history, [this] { adoption_.ServeBehindMark(); }),
      migration_(context_, phase_, rules_.definitions.names(), {.done = [this] { OnMigrated(); }, .step_down = SteppingDown()}),
      adoption_(context_, phase_, calls_, {rules_.consumers, rules_.clients, rules_.members, rules_.member_queues, rules_.progress, rules_.history, rules_.hold_backs},
                [this](const TopicReaders::Claimed& claimed) { Serve(claimed); }),
      claim_(context_, phase_, {calls_, adoption_, departures_, rules_.definitions.names(), rules_.history, rules_.progress}, SteppingDown()),
      handover_(context_, phase_, {rules_.removals, rules_.progress, departures_}, [this] { OnLease(); }),
      index_(context_, phase_, rules_.removals, rules_.dedup, SteppingDown()) {}

ShardImpl::~ShardImpl() = default;

absl::Status ShardImpl::OpenLog() {
  // A damaged index keeps the process from serving, not from starting: it says in its health what to do, instead of ending again and again.
  index_.Load();
  log::LogOptions options = context_.options.log;
  if (options.shard_name.empty()) options.shard_name = context_.options.name;
  options.keeps_room_to_clean = true;
  FULMAR_ASSIGN_OR_RETURN(log_, log::ReplicatedLog::Open(std::move(options), context_.env, *this,
                                                         context_.state.damage().ok() ? context_.state.applied() : log::AppliedPoint()));
  context_.log = log_.get();
  claim_.IntroduceIfChanged();
  FULMAR_RETURN_IF_ERROR(rules_.retention_pause.Open());
  index_.TrimToLog();  // the process may have ended between the removal of segments and the flush of what forgot them
  if (const absl::Status trace = context_.trace.Open(); !trace.ok()) FULMAR_LOG(kWarn, "trace_not_opened", {{"shard", context_.options.name}, {"error", trace}});
  return absl::OkStatus();
}

void ShardImpl::Start() {
  context_.Post([this] {
    Sweep();
    log_->Start();
  });
}

void ShardImpl::Sweep() {
  if (phase_.is_ending()) return;
  index_.CheckDamage();
  departures_.SweepClients();
  index_.Tidy();
  if (phase_ == Phase::kServing) {
    rules_.duties()->transaction_checks.Look();
    departures_.SweepGroups();
  }
  context_.quotas.Sweep(context_.NowMs());
  context_.After(absl::Seconds(1), [this] { Sweep(); });
}

// ---- the log's state machine

void ShardImpl::Apply(const log::AppliedEntry& entry) {
  changes_.Follow([&](Changes& changes) {
    if (!index_.Apply(entry, changes)) return false;
    claim_.IntroduceIfChanged();
    return true;
  });
}

void ShardImpl::Forget(absl::AnyInvocable<void() &&> done) {
  index_.Forget([this, done = std::move(done)]() mutable {
    if (phase_ == Phase::kDamaged) phase_.Enter(Phase::kFollowing);  // the new index is whole
    std::move(done)();
  });
}

void ShardImpl::OnLeader(Term term) {
  if (phase_.is_ending() || phase_ == Phase::kDamaged) return;
  FULMAR_LOG(kInfo, "shard_leads", {{"shard", context_.options.name}, {"term", term.value}});
  FULMAR_CHECK(term >= context_.term, "the term of the shard goes back");
  FULMAR_CHECK(rules_.duties() == nullptr, "a term begins while the duties of the last one go on");
  context_.term = term;
  context_.leads_since = context_.env.clock.Now();
  context_.imbalance = absl::OkStatus();
  phase_.SetHealth(absl::OkStatus());  // The reason for the end of the last term no longer holds.
  context_.serials = Serials(context_.options.serials_from);
  migration_.Start();
}

void ShardImpl::OnMigrated() {
  // No entry is older than the messages in it.
  const absl::Time last_time = log_->Stats().last_time;
  context_.last_store_ms = absl::ToUnixSeconds(last_time) == context_.options.log.wrong_time ? 0 : absl::ToUnixMillis(last_time);
  if (context_.last_store_ms == 0 && context_.options.log.wrong_time != 0) {  // Any record takes the log's time back.
    log_->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync, log::AppendClass::kInternal, [](const auto&) {});
  }
  context_.state.ResetProjections();
  rules_.consumers.channel_writes().Clear();
  phase_.SetLacksNames(rules_.definitions.names().MustCatchUp());
  rules_.history.Start();
  rules_.retention_pause.OnLeader();
  claim_.Start();
}

void ShardImpl::Serve(const TopicReaders::Claimed& claimed) {
  claim_.OnAdopted();
  rules_.MakeDuties(claimed);
  phase_.SetHealth(absl::OkStatus());
  phase_.Enter(Phase::kServing);
  FULMAR_LOG(kInfo, "shard_serves", {{"shard", context_.options.name}, {"term", context_.term.value}, {"groups", context_.state.groups().size()},
                                     {"leads_for_ms", absl::ToInt64Milliseconds(context_.env.clock.Now() - context_.leads_since)}});
  rules_.Start();
  calls_.RunReady();
}

void ShardImpl::OnFollower(Term) {
  adoption_.ForgetOwnProgress();
  if (phase_.leads()) StopServing(Phase::kFollowing, errors::HaNotAvailable("this replica does not lead the shard any more"));
}

void ShardImpl::OnFault(const absl::Status& why) {
  FULMAR_LOG(kError, "shard_log_failed", {{"shard", context_.options.name}, {"error", why}});
  phase_.SetHealth(why);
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
  calls_.RunReady();
  if (phase_.ServesGroups()) rules_.delivery.WakeAll();
}

void ShardImpl::StopServing(Phase phase, const absl::Status& why) {
  FULMAR_LOG(kWarn, "shard_stopped_serving", {{"shard", context_.options.name}, {"error", why}});
  phase_.Enter(phase);
  phase_.SetHealth(why);
  handover_.End(absl::OkStatus());
  const absl::Status answer = errors::HaNotAvailable(why.message());
  EndWork(answer, answer);
  rules_.progress.Clear(answer);
  rules_.consumers.Clear();
}

void ShardImpl::EndWork(const absl::Status& why, const absl::Status& to_polls) {
  migration_.Stop();
  adoption_.Stop();
  rules_.Stop(why, to_polls);
  calls_.FailAll(why);
}

// ---- commands

void ShardImpl::WhenKnown(const std::string& topic, const std::string& group, Gated task) {
  calls_.WhenServed(
      ProgressOf{.group = group, .topic = topic, .by_offset = true},
      [this, task = std::move(task)](const absl::Status& ready, const ProgressOf& reader) mutable {
        const std::string& topic = reader.topic;
        if (!ready.ok() || context_.state.FindTopic(topic) != nullptr) return std::move(task)(ready);
        AutoCreate::UseTopic use = [task = std::move(task)](const absl::StatusOr<Topic*>&) mutable {
          std::move(task)(absl::OkStatus());
        };
        if (topic.starts_with(kRetryPrefix) && context_.state.FindGroup(topic.substr(kRetryPrefix.size())) != nullptr) {
          return rules_.definitions.WithRetryTopic(topic.substr(kRetryPrefix.size()), std::move(use));
        }
        rules_.definitions.WithCurrentTopic(topic, std::move(use));
      });
}

void ShardImpl::Send(SendCommand command, Done<std::vector<SendOutcome>> done) {
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  command.arrived = context_.env.clock.Steady();
  auto send = [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.sender.Send(std::move(command), std::move(done));
  };
  calls_.When(Need::kStore, std::move(send), bytes);
}

void ShardImpl::Recall(std::string topic, std::string recall_handle, Done<std::string> done) {
  calls_.When(Need::kServe, [this, topic = std::move(topic), handle = std::move(recall_handle), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.recalls.Recall(topic, handle, std::move(done));
  });
}

void ShardImpl::EndTransaction(EndTransactionCommand command, DoneStatus done) {
  calls_.When(Need::kKnow, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.clients.Touch(command.client, context_.NowMs());
    rules_.transactions.End(command, std::move(done));
  });
}

void ShardImpl::AskProducersBy(AskProducer ask) {
  context_.Post([this, ask = std::move(ask)] { rules_.ask_producer = ask; });
}

void ShardImpl::ListTransactions(ListTransactionsCommand command, Done<TransactionList> done) {
  calls_.When(Need::kKnow, [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.transaction_lists.List(std::move(command), std::move(done));
  });
}

void ShardImpl::ResolveTransaction(std::string id, Resolution resolution, DoneStatus done) {
  calls_.When(Need::kKnow, [this, id = std::move(id), resolution, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.transactions.Resolve(id, resolution, std::move(done));
  });
}

ReceiveId ShardImpl::Receive(ReceiveCommand command, Done<std::vector<Delivered>> done) {
  const ReceiveId id = ++last_receive_;
  calls_.WhenServed(std::move(command), [this, id, done = std::move(done)](const absl::Status& ready, ReceiveCommand& command) mutable {
    if (!ready.ok()) return rules_.delivery.Refuse(std::move(done), ready);
    if (absl::Status own = CheckReader(command.topic, command.group); !own.ok()) return rules_.delivery.Refuse(std::move(done), std::move(own));
    rules_.delivery.Receive(id, std::move(command), std::move(done));
  });
  return id;
}

void ShardImpl::CancelReceive(ReceiveId id) {
  context_.Post([this, id] { rules_.delivery.Cancel(id); });
}

void ShardImpl::ReturnUndelivered(std::string group, std::vector<std::string> receipt_handles) {
  Gated give_back = [this, group = std::move(group), handles = std::move(receipt_handles)](const absl::Status& ready) {
    if (ready.ok()) rules_.acknowledgements.ReturnUndelivered(group, handles);
  };
  context_.Post([this, give_back = std::move(give_back)]() mutable {
    if (phase_ == Phase::kServing) return std::move(give_back)(absl::OkStatus());
    // The handles may be of a group that is not adopted yet, which would get a new place in front of its progress.
    if (phase_.serves_adopted()) calls_.Wait({.need = Need::kServe, .task = std::move(give_back)});
  });
}

void ShardImpl::Ack(AckCommand command, Done<std::vector<absl::Status>> done) {
  calls_.WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const AckCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.acknowledgements.Ack(command, std::move(done));
  });
}

void ShardImpl::ChangeInvisible(ChangeInvisibleCommand command, Done<std::string> done) {
  calls_.WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const ChangeInvisibleCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.acknowledgements.ChangeInvisible(command, std::move(done));
  });
}

void ShardImpl::ForwardToDeadLetter(DeadLetterCommand command, DoneStatus done) {
  calls_.WhenServed(std::move(command), [this, done = std::move(done)](const absl::Status& ready, const DeadLetterCommand& command) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.acknowledgements.ForwardToDeadLetter(command, std::move(done));
  });
}

ReceiveId ShardImpl::Pull(PullCommand command, Done<PullOutcome> done) {
  const ReceiveId id = ++last_receive_;
  const std::string topic = command.topic, group = command.group;
  // A classic consumer whose group will not be created would read on, and save no progress.
  const bool needs_group = command.refuse_outside && group != kToolsGroup && !rules_.definitions.HasRight(command.client.may_create);
  Gated pull = [this, id, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    if (absl::Status own = CheckReader(command.topic, command.group); !own.ok() && !command.only_looks) return std::move(done)(std::move(own));
    rules_.pulls.Pull(id, std::move(command), std::move(done));
  };
  if (needs_group) {
    WhenGroupKnown(group, topic, index::MayCreate::kNo, [pull = std::move(pull)](const absl::StatusOr<Group*>& found) mutable { std::move(pull)(found.status()); });
  } else {
    WhenKnown(topic, group, std::move(pull));
  }
  return id;
}

void ShardImpl::CancelPull(ReceiveId id) {
  context_.Post([this, id] { rules_.pulls.Cancel(id); });
}

void ShardImpl::UpdateOffset(ClientRef client, std::string topic, std::string group, int32_t queue, int64_t offset, DoneStatus done) {
  WhenKnown(topic, group, [this, client = std::move(client), topic, group, queue, offset, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.pulls.UpdateOffset(client, topic, group, queue, offset, std::move(done));
  });
}

void ShardImpl::GetOffset(ClientRef client, std::string topic, std::string group, int32_t queue, Done<int64_t> done) {
  WhenKnown(topic, group, [this, client = std::move(client), topic, group, queue, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.pulls.GetOffset(client, topic, group, queue, std::move(done));
  });
}

void ShardImpl::QueryOffset(std::string topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) {
  WhenKnown(topic, /*group=*/"", [this, topic, queue, policy, time, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.pulls.QueryOffset(topic, queue, policy, time, std::move(done));
  });
}

void ShardImpl::ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus answer) {
  DoneStatus done = [this, group, answer = std::move(answer)](const absl::Status& status) mutable {
    if (status.ok() && rules_.duties() != nullptr) rules_.duties()->progress_copies.OnReset(group);
    std::move(answer)(status);
  };
  calls_.When(Need::kServe, [this, group = std::move(group), topic = std::move(topic), reset,
                      done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithCurrentGroup(group, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      if (topic.empty()) return CheckAndReset(group, topic, reset, std::move(done));
      rules_.definitions.WithCurrentTopic(topic, [this, group, topic, reset, done = std::move(done)](absl::StatusOr<Topic*> its_topic) mutable {
        if (!its_topic.ok()) return std::move(done)(its_topic.status());
        CheckAndReset(group, topic, reset, std::move(done));
      });
    });
  });
}

void ShardImpl::CheckAndReset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done) {
  if (reset.check != nullptr) {
    const absl::Status allowed = rules_.duties() == nullptr ? phase_.WhyNot() : CheckReset(context_, rules_, group, topic, reset);
    if (!allowed.ok()) return std::move(done)(allowed);
  }
  rules_.pulls.ResetGroupOffset(group, topic, reset, std::move(done));
}

// ---- looking

void ShardImpl::Status(Done<ShardStatus> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    index_.CheckDamage();
    std::move(done)(reports_.Status());
  });
}

void ShardImpl::Inspect(Done<Inspector*> look) {
  calls_.When(Need::kServe, [this, look = std::move(look)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(look)(ready);
    LookInto(context_, rules_, std::move(look));
  });
}

void ShardImpl::OldestStoreTime(Done<absl::Time> done) {
  context_.Post([this, done = std::move(done)]() mutable { FindOldestStoreTime(context_, std::move(done)); });
}

void ShardImpl::ResolveTopic(std::string topic, index::MayCreate may_create, Done<index::TopicDefinition> done) {
  calls_.When(Need::kLead, [this, topic = std::move(topic), may_create, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithTopic(topic, may_create, [done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::ResolveGroup(std::string group, index::MayCreate may_create, Done<index::GroupDefinition> done) {
  calls_.When(Need::kLead, [this, group = std::move(group), may_create, done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithGroup(group, may_create, [done = std::move(done)](absl::StatusOr<Group*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      std::move(done)((*found)->definition);
    });
  });
}

void ShardImpl::FindMessages(FindCommand command, Done<FindOutcome> done) {
  const std::string topic = command.topic;
  Gated find = [this, command = std::move(command), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.lookups.Find(std::move(command), std::move(done));
  };
  if (topic.empty()) return calls_.When(Need::kServe, std::move(find));
  WhenKnown(topic, /*group=*/"", std::move(find));
}

void ShardImpl::TraceMessage(FoundMessage message, Done<std::vector<TraceEvent>> done) {
  context_.Post([this, message = std::move(message), done = std::move(done)]() mutable {
    if (phase_.is_ending()) return std::move(done)(phase_.WhyNot());
    rules_.lookups.TraceOf(message, std::move(done));
  });
}

// ---- the other replicas

void ShardImpl::Step(log::ReplicaMessage message) {
  context_.Post([this, message = std::move(message)]() mutable {
    log_->Step(std::move(message));
    // Who leads is learned from the leader's messages. What waits here may then go there.
    if (!calls_.empty() && phase_.LeaderElsewhere() != 0) calls_.FailAll(phase_.WhyNot());
  });
}

void ShardImpl::Replicas(Done<log::ReplicaGroup> done) {
  context_.Post([this, done = std::move(done)]() mutable { std::move(done)(log_->Replicas()); });
}

void ShardImpl::ChangeMembers(std::vector<log::MemberChange> changes, DoneStatus done) {
  context_.Post([this, changes = std::move(changes), done = std::move(done)]() mutable { log_->ChangeMembers(std::move(changes), std::move(done)); });
}

void ShardImpl::TransferLeader(uint64_t id, DoneStatus done) {
  context_.Post([this, id, done = std::move(done)]() mutable { handover_.Begin(id, std::move(done)); });
}

bool ShardImpl::PrepareHandover(uint64_t to) {
  if (phase_ != Phase::kServing) return false;  // Nothing is out at clients yet.
  TransferLeader(to, [](const absl::Status& /*result*/) {});
  return true;
}

void ShardImpl::SetSymptom(log::Symptom symptom, bool is_present) {
  context_.Post([this, symptom, is_present] { log_->SetSymptom(symptom, is_present); });
}

// ---- the end

void ShardImpl::Stop(absl::AnyInvocable<void() &&> done) {
  auto stop = [this, done = std::move(done)]() mutable {
    if (phase_ == Phase::kStopped) return std::move(done)();
    on_stopped_.push_back(std::move(done));
    if (phase_ == Phase::kStopping) return;
    index_.CheckDamage();  // Otherwise the stop would wait for progress that is not written any more.
    const bool was_serving = phase_.ServesGroups();
    phase_.Enter(Phase::kStopping);
    handover_.End(phase_.WhyNot());
    if (was_serving) departures_.NoteReceived();
    // Clients poll again at once, and learn from the closed connection that they must go elsewhere.
    EndWork(phase_.WhyNot(), errors::MessageNotFound("the shard is stopping"));
    if (!was_serving || !rules_.progress.dirty()) return FinishStop();
    // The offset service, or the own log while it is away; twice the time that a write may take covers both.
    rules_.progress.WhenAllKept([this](const absl::Status&) { FinishStop(); });
    context_.After(2 * context_.options.progress_write_timeout, [this] { FinishStop(); });
  };
  context_.Post([this, stop = std::move(stop)]() mutable {
    context_.is_about_to_stop = true;
    if (!context_.copies.any()) return stop();
    context_.copies.WhenNone(AtTheLatestAfter(context_, context_.options.progress_write_timeout, std::move(stop)));
  });
}

void ShardImpl::FinishStop() {
  if (phase_ != Phase::kStopping) return;
  phase_.Enter(Phase::kStopped);
  log_->Stop([this] {
    context_.env.kv.FlushAsync();
    context_.trace.WhenWritten([this] {
      for (auto& done : std::exchange(on_stopped_, {})) std::move(done)();
    });
  });
}

}  // namespace fulmar::broker
