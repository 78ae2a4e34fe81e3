#ifndef FULMAR_BROKER_SHARD_IMPL_H_
#define FULMAR_BROKER_SHARD_IMPL_H_

#include <atomic>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "services/broker/settle/acknowledgements.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/retention/capacity.h"
#include "services/broker/base/client_table.h"
#include "services/broker/progress/claimed_places.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/settle/dead_letter_retries.h"
#include "services/broker/settle/dead_letters.h"
#include "services/broker/send/dedup.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/settle/failed_messages.h"
#include "services/broker/settle/remedies.h"
#include "services/broker/members/group_members.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/leader_duties.h"
#include "services/broker/lookups.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/held/producers.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/delivery/pulls.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/members/queue_locks.h"
#include "services/broker/held/recalls.h"
#include "services/broker/retention/removals.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/send/sender.h"
#include "services/broker/api/shard.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/stored_subscriptions.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/held/transaction_lists.h"
#include "services/broker/held/transactions.h"

namespace fulmar::broker {

// Wires the rule classes to the log and decides which commands are taken when.
//
//   kStarting ─► (log leads) ─► kClaiming: sends ─► (progress adopted) ─► kServing: everything
//       ▲                            │                                        │
//       └──── kFollowing ◄───────────┴────────────────────────────────────────┤ (lost the lead)
//             kFenced    ◄──────────────────────────────────────────────────── (a higher term, or another log of this name, has claimed the progress)
//                        ───────────────────────────────────────────────────►  (it is gone: this one has asked again and again)
//             kDamaged   ◄── (the index cannot be: nothing is served until it was rebuilt)
//
// While it claims, it takes first the groups whose consumers wait, and serves these at once (shard_claim.cc).
class ShardImpl final : public Shard, private log::StateMachine {
 public:
  ShardImpl(const ShardOptions& options, Env env);
  ~ShardImpl() override;
  absl::Status OpenLog();

  absl::Status IndexDamage() const override { return context_.state.damage(); }
  bool HoldsLease() const override { return log_->HoldsLease(); }
  void Start() override;
  void Send(SendCommand command, Done<std::vector<SendOutcome>> done) override;
  void Recall(std::string topic, std::string recall_handle, Done<std::string> done) override;
  void EndTransaction(EndTransactionCommand command, DoneStatus done) override;
  void AskProducersBy(AskProducer ask) override;
  void ClientProduces(const ClientRef& client, std::vector<std::string> topics) override;
  void ListTransactions(ListTransactionsCommand command, Done<TransactionList> done) override;
  void ResolveTransaction(std::string id, Resolution resolution, DoneStatus done) override;
  ReceiveId Receive(ReceiveCommand command, Done<std::vector<Delivered>> done) override;
  void CancelReceive(ReceiveId id) override;
  void ReturnUndelivered(std::string group, std::vector<std::string> receipt_handles) override;
  void Ack(AckCommand command, Done<std::vector<absl::Status>> done) override;
  void ChangeInvisible(ChangeInvisibleCommand command, Done<std::string> done) override;
  void ForwardToDeadLetter(DeadLetterCommand command, DoneStatus done) override;
  ReceiveId Pull(PullCommand command, Done<PullOutcome> done) override;
  void CancelPull(ReceiveId id) override;
  void UpdateOffset(ClientRef client, std::string topic, std::string group, int32_t queue, int64_t offset, DoneStatus done) override;
  void GetOffset(ClientRef client, std::string topic, std::string group, int32_t queue, Done<int64_t> done) override;
  void QueryOffset(std::string topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) override;
  void Subscribe(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) override;
  void ClientWillAsk(const ClientRef& client, std::string group, std::string topic, Filter filter) override;
  void ClientLooksFor(const ClientRef& client, const std::string& topic) override;
  void TouchClient(const ClientRef& client, const std::string& group) override;
  void ClientStream(const ClientRef& client, int delta) override;
  void ClientTerminated(const ClientRef& client, const std::string& group) override;
  void ResolveTopic(std::string topic, index::MayCreate may_create, Done<index::TopicDefinition> done) override;
  void ResolveGroup(std::string group, index::MayCreate may_create, Done<index::GroupDefinition> done) override;
  void DescribeTopic(std::string topic, Done<TopicState> done) override;
  void DescribeGroup(std::string group, Done<GroupState> done) override;
  void ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus done) override;
  void Status(Done<ShardStatus> done) override;
  void OldestStoreTime(Done<absl::Time> done) override;
  void CollectLag(Done<std::vector<GroupLag>> done) override;
  void Inspect(Done<Inspector*> look) override;  // in shard_inspector.cc
  void FindMessages(FindCommand command, Done<FindOutcome> done) override;
  void TraceMessage(FoundMessage message, Done<std::vector<TraceEvent>> done) override;
  void StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done) override;
  void Step(log::ReplicaMessage message) override;
  void Replicas(Done<log::ReplicaGroup> done) override;
  void ChangeMembers(std::vector<log::MemberChange> changes, DoneStatus done) override;
  void TransferLeader(uint64_t id, DoneStatus done) override;
  void SetSymptom(log::Symptom symptom, bool is_present) override;
  void Stop(absl::AnyInvocable<void() &&> done) override;

  // GroupCalls, in shard_group_calls.cc
  void TellMembersBy(TellMember tell) override;
  void TellPlacesBy(TellPlaces tell) override;
  void Join(GroupMember member) override;
  void Leave(uint64_t connection, std::string group, bool said_so) override;
  void ListMembers(ClientRef client, std::string group, Done<std::vector<std::string>> done) override;
  void DescribeMembers(std::string group, Done<std::vector<GroupMember>> done) override;
  void TakeQueue(TakeQueueCommand command, Done<int64_t> done) override;
  void SaveOffset(ClientRef client, std::string group, QueueName queue, int64_t offset, DoneStatus done) override;
  void EndConsumedElsewhere(ConsumedElsewhere command, Done<GroupPlace> done) override;
  void LockQueues(ClientRef client, std::string group, std::vector<QueueName> queues, Done<std::vector<QueueName>> done) override;
  void UnlockQueues(ClientRef client, std::string group, std::vector<QueueName> queues) override;
  void SendBack(FailedMessage message, DoneStatus done) override;
  void SendBack(FailedCopy copy, DoneStatus done) override;

  // StreamCalls, in shard_stream_calls.cc
  void Settle(SettleCommand command, Done<std::vector<BatchRange>> done) override;
  void EndStream(StreamRef stream, StreamEnd how) override;

  // DeadLetterCalls, in shard_dead_letter_calls.cc
  void RetryDeadLetters(RetryLettersCommand command, Done<RetriedLetters> done) override;
  void StoreRetry(std::string group, std::string copy, DoneStatus done) override;
  void StoreRedrive(std::string topic, std::string copy, DoneStatus done) override;
  void MarkRetried(LettersOf letters, LetterPlace place, DoneStatus done) override;
  void DismissLetters(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) override;

  // ChannelCalls, in shard_channel_calls.cc
  void SubscribeChannels(SubscribeChannelsCommand command, DoneStatus done) override;
  void TellLostChannelsBy(TellLostChannels tell) override;
  void ListChannels(ListChannelsCommand command, Done<ChannelList> done) override;

  // RemedyCalls, in shard_remedy_calls.cc
  void ListDeliveries(ListDeliveriesCommand command, Done<DeliveryList> done) override;
  void SettleDeliveries(SettleDeliveriesCommand command, Done<int32_t> done) override;
  void ListHoldings(std::string group, Done<std::vector<Holding>> done) override;
  void ForgetClient(std::string client_id, Done<bool> done) override;
  void ResumeRetention(DoneStatus done) override;

 private:
  enum class Phase { kStarting, kFollowing, kClaiming, kServing, kFenced, kDamaged, kStopping, kStopped };
  // kLead: the log takes appends. kKnow: nobody else can lead, so that "there is no such thing" is true. kServe: progress is claimed, too.
  // kStore and kKnow: messages may enter queues, too (HistoryCheck).
  enum class Need { kLead, kStore, kKnow, kServe };
  using Gated = absl::AnyInvocable<void(const absl::Status&) &&>;

  // Whose progress a call needs.
  struct Reader {
    std::string group, topic;
    bool by_offset = false;
  };
  struct WaitingTask {
    uint64_t id = 0;
    Need need;
    Gated task;
    uint64_t bytes = 0;
    Reader reader = {};  // empty: the call needs the progress of all
  };

  void AnswerWithState(const Group& group, Done<GroupState> done);
  // Resets in this step, unless ResetOffset::check refuses. In shard_inspector.cc.
  void CheckAndReset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done);
  void SubscribeNext(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done);

  // log::StateMachine
  void Apply(const log::AppliedEntry& entry) override;
  void OnLeader(Term term) override;
  void OnFollower(Term term) override;
  void OnFault(const absl::Status& why) override;
  void OnSpace(bool exhausted) override;
  void OnLease() override;
  bool PrepareHandover(uint64_t to) override;
  void OnLeaderBegin(LogPosition begin) override;
  void Forget(absl::AnyInvocable<void() &&> done) override;
  std::unique_ptr<log::StoreReader> ReadStore() override;
  uint32_t NewestStoreFormat() const override;
  std::unique_ptr<log::StoreWriter> WriteStore() override;
  void OnStoreWritten(LogIndex applied) override;
  absl::Status TakesUserRecords() const override;
  uint32_t FormatVersion() const override { return context_.state.format_version(); }
  bool TakesEntries() const override { return !context_.env.kv.overfull() && context_.env.kv.damage().ok(); }

  // The steps of a claim. Each that takes too long says what it waits for.
  enum class ClaimStep : uint8_t { kKey, kProgress, kNames, kCheck, kAdoption };
  void BeginStep(ClaimStep step);
  void OnLateStep(ClaimStep step);
  void StartClaiming();
  void MakeHandleKey();
  void Claim();
  bool Claims(Term term) const { return (phase_ == Phase::kClaiming || phase_ == Phase::kFenced) && context_.term == term; }
  void ClaimLater(Term term);
  void CatchUpAndClaim();
  void OnRefused(const absl::Status& why);
  // Stops serving, but remembers the progress for the next claim of this term.
  void PauseUntilClaimed(Phase phase, const absl::Status& why);
  void OnClaimed(Term term, absl::StatusOr<std::vector<index::QueueProgress>> progress);
  // One slice of ClaimedPlaces. True: the shard serves, or has stopped claiming.
  bool AdoptSome(ClaimedPlaces& places);
  // Answers the calls that wait, in their order, for as long as `adopt` says that it has their group. False: it is not through.
  bool ServeWaitingReaders(absl::FunctionRef<bool(const std::string& group)> adopt, const common::SliceBudget& budget);
  // The same before the claim is answered and checked: each group's progress is read by itself.
  void ServeBehindMark();
  void ReadGroup(const std::string& group);
  void CompareDefinition(const std::string& group);
  void AdoptGroup(const std::string& group, std::vector<index::QueueProgress> claimed);
  void BeginAdoption();
  // Takes the progress of each of the place's queues into use: own_progress_, or else the newer of the claimed and the logged one.
  void Adopt(const PlaceId& place, std::vector<index::QueueProgress> claimed);
  void Serve(const TopicReaders::Claimed& claimed);
  std::unique_ptr<LeaderDuties> MakeDuties();
  void StepDown(Phase phase, const absl::Status& why);
  void OnChanges();
  void EndSubscription(const index::SubscriptionId& id);
  // shard_deletions.cc
  void EndDeletedTopics();
  void EndDeletedGroup(const std::string& name);
  void StoreEnd(Consumers::Ended& ended);
  void ResumeUndeleted();
  // Ends serving when the index turns out to be damaged.
  void CheckDamage();
  std::string DamageText() const;
  void ScheduleIndexFlush(uint64_t bytes);
  void TrimBehindLeader(LogPosition begin);
  void TrimToLog();
  void LoadAnew(ShardState* loaded = nullptr);
  void WriteAllAndHandOver(uint64_t handover);
  void PauseAndHandOver(uint64_t handover);
  void EndHandover(const absl::Status& result);
  void SweepClients();
  void IntroduceIfChanged();
  void ClientsLeft(const std::vector<uint64_t>& numbers);
  // Tells the rules. `group`: they have left only that one.
  void ClientsGone(const std::vector<uint64_t>& numbers, Presence how, std::string_view group = "");
  // Before another leader takes over.
  void NoteReceived();
  bool Ready(Need need) const;
  bool CallsWaitForMark() const;
  // Runs `task` on the shard executor as soon as the need is met, or with an error when options.start_grace is over.
  // `bytes`: what the task keeps in memory while it waits; what waits is bounded by count and bytes.
  void When(Need need, Gated task, uint64_t bytes = 0);
  // The same for a call of a consumer, which need not wait for the progress of other groups. It calls `task(ready, command)`.
  template <class Command, class Task>
  void WhenServed(Command command, Task task) {
    context_.Post([this, command = std::move(command), task = std::move(task)]() mutable {
      if (Ready(Need::kServe)) return task(absl::OkStatus(), command);
      Reader reader = ReaderOf(command);
      Gated later = [command = std::move(command), task = std::move(task)](const absl::Status& ready) mutable { task(ready, command); };
      Wait({.need = Need::kServe, .task = std::move(later), .reader = std::move(reader)});
      ServeBehindMark();
    });
  }
  template <class Command>
  static Reader ReaderOf(const Command& command) { return {command.group, command.topic}; }
  static Reader ReaderOf(const Reader& reader) { return reader; }
  static Reader ReaderOf(const SettleCommand& command) { return ReaderOf(command.stream); }
  // The same for a call by offset, with the news of a topic that was just made fetched first. `group` may be empty.
  void WhenKnown(const std::string& topic, const std::string& group, Gated task);
  void Wait(WaitingTask call);
  void EndWait(const std::deque<WaitingTask>::iterator& call, const absl::Status& result);
  // Whether any consumer may have been answered in this phase.
  bool ServesGroups() const { return phase_ == Phase::kServing || serves_adopted_; }
  void WhenGroupKnown(const std::string& group, const std::string& topic, index::MayCreate may_create, AutoCreate::UseGroup task);
  // Whether the group may read the topic: not the retries of another group.
  static absl::Status CheckReader(std::string_view topic, std::string_view group);
  void SweepMembers();
  void NoteFirstMember(const std::string& group);
  void RunWaiting();
  void FailWaiting(const absl::Status& why);
  absl::Status WhyNot() const;
  // The other replica that is known to lead, while this one does not; 0: none.
  uint64_t LeaderElsewhere() const;
  bool MayTidyIndex() const;
  void ExpireDedup();
  void RemoveRowsOfDeletedTopics();
  void LoadIndex(ShardState* loaded = nullptr);
  // Gives the index the format of the options once all replicas take it. `refused_for`: the replica that the last warning named.
  void TendIndexFormat(uint64_t refused_for);
  void FinishStop();
  // Everything that runs or waits while it serves. Receives and pulls are told `to_polls`.
  void EndWork(const absl::Status& why, const absl::Status& to_polls);

  ShardContext context_;
  QueueChanges queue_changes_;
  ClientTable clients_;
  Producers producers_;
  Consumers consumers_;
  AutoCreate definitions_;
  bool lacks_names_ = false;  // NameChanges::MustCatchUp(), until it has
  ProgressFlusher progress_;
  HistoryCheck history_;
  RetryTimes retry_;
  DeadLetters dead_letters_;
  GroupMembers members_;
  TopicMoves moves_;
  HoldBacks hold_backs_;
  GroupFilters filters_;
  StoredSubscriptions subscriptions_;
  ChannelSubscriptions channels_;
  Delivery delivery_;
  Acknowledgements acknowledgements_;
  QueueLocks locks_;
  MemberQueues member_queues_;
  Pulls pulls_;
  FailedMessages failed_messages_;
  Remedies remedies_;
  DeadLetterRetries dead_letter_retries_;
  Dedup dedup_;
  Removals removals_;
  RetentionPause retention_pause_{context_};
  Capacity capacity_;
  Sender sender_;
  HeldEnds held_ends_;
  Recalls recalls_;
  Transactions transactions_;
  TransactionLists transaction_lists_;
  Lookups lookups_;
  AskProducer ask_producer_;
  std::unique_ptr<LeaderDuties> duties_;  // only while it serves

  Phase phase_ = Phase::kStarting;
  absl::Status health_;
  Changes changes_;
  std::deque<WaitingTask> waiting_;
  uint64_t waiting_bytes_ = 0;
  uint64_t last_waiting_ = 0;
  absl::Duration claim_backoff_;
  uint64_t claim_steps_ = 0;     // that have begun
  bool serves_adopted_ = false;  // it is still claiming, but serves the groups whose progress it has adopted
  uint64_t next_reader_ = 0;     // the waiting calls with lower ids need all progress
  absl::btree_set<std::string> groups_read_;  // by themselves, during this claim
  bool reads_group_ = false;                  // no further one is read meanwhile
  absl::btree_map<std::string, bool> is_current_;  // of groups, during this claim: whether the shard has their newest definition
  bool compares_definition_ = false;               // no further one is compared meanwhile
  bool claims_again_ = false;  // since the offset service has lost something
  ProgressFlusher::Copies own_progress_;  // as it was when this leader had to stop serving
  struct Handover {
    uint64_t id;
    uint64_t to;
    DoneStatus done;
  };
  std::optional<Handover> handover_;  // to another replica
  uint64_t last_handover_ = 0;
  bool following_begin_ = false;
  bool removes_rows_ = false;  // of deleted topics
  bool forgetting_ = false;  // the index is being emptied: nobody may write to it
  std::tuple<uint64_t, History, History, Term> introduced_;  // what the offset service judges this log by
  int64_t applied_ms_ = 0;   // the leader's wall clock in the newest entry that this process applied
  ShardState::TrimPlace trim_place_;
  std::shared_ptr<std::optional<ShardState>> loaded_copy_;  // of the leader's index: the thread that writes it loads it, too
  uint64_t unflushed_bytes_ = 0;
  bool index_flush_armed_ = false;
  std::vector<absl::AnyInvocable<void() &&>> on_stopped_;
  std::atomic<ReceiveId> last_receive_{0};
  std::unique_ptr<log::ReplicatedLog> log_;  // last: goes first, while what its callbacks touch is still there
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_IMPL_H_
