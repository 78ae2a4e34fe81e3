#ifndef FULMAR_BROKER_SHARD_IMPL_H_
#define FULMAR_BROKER_SHARD_IMPL_H_

#include <atomic>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "services/broker/api/shard.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/adoption.h"
#include "services/broker/parts/claim.h"
#include "services/broker/parts/departures.h"
#include "services/broker/parts/handover.h"
#include "services/broker/parts/index_upkeep.h"
#include "services/broker/parts/log_changes.h"
#include "services/broker/parts/migration.h"
#include "services/broker/parts/reports.h"
#include "services/broker/parts/rules.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/parts/waiting_calls.h"

namespace fulmar::broker {

// Passes the calls of clients and of the log to the rules and to the parts in parts/, which it connects. It decides what
// each call needs (parts/waiting_calls.h), and in which order the parts begin and end a term (parts/shard_phase.h).
// Owns: the context, the parts and the log. Borrows: Env. Threads: as Shard says.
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
  void DescribeTopic(std::string topic, Done<TopicState> done) override { reports_.DescribeTopic(std::move(topic), std::move(done)); }
  void DescribeGroup(std::string group, Done<GroupState> done) override { reports_.DescribeGroup(std::move(group), std::move(done)); }
  void ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus done) override;
  void Status(Done<ShardStatus> done) override;
  void OldestStoreTime(Done<absl::Time> done) override;
  void CollectLag(Done<std::vector<GroupLag>> done) override { reports_.CollectLag(std::move(done)); }
  void CollectBacklogs(Done<Backlogs> done) override { reports_.CollectBacklogs(std::move(done)); }
  void Inspect(Done<Inspector*> look) override;
  void FindMessages(FindCommand command, Done<FindOutcome> done) override;
  void TraceMessage(FoundMessage message, Done<std::vector<TraceEvent>> done) override;
  void StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done) override { reports_.StatesOf(std::move(message), std::move(done)); }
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

  // The next four interfaces, and the calls that announce clients, are in shard_calls.cc.
  // StreamCalls
  void Settle(SettleCommand command, Done<std::vector<BatchRange>> done) override;
  void EndStream(StreamRef stream, StreamEnd how) override;

  // DeadLetterCalls
  void RetryDeadLetters(RetryLettersCommand command, Done<RetriedLetters> done) override;
  void StoreRetries(std::string group, std::vector<std::string> copies, Done<size_t> done) override;
  void StoreRedrives(std::string topic, std::vector<std::string> copies, Done<size_t> done) override;
  void MarkRetried(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) override;
  void DismissLetters(LettersOf letters, std::vector<LetterPlace> places, DoneStatus done) override;

  // ChannelCalls
  void SubscribeChannels(SubscribeChannelsCommand command, DoneStatus done) override;
  void TellLostChannelsBy(TellLostChannels tell) override;
  void ListChannels(ListChannelsCommand command, Done<ChannelList> done) override;

  // RemedyCalls
  void ListDeliveries(ListDeliveriesCommand command, Done<DeliveryList> done) override;
  void SettleDeliveries(SettleDeliveriesCommand command, Done<int32_t> done) override;
  void ListHoldings(std::string group, Done<std::vector<Holding>> done) override;
  void ForgetClient(std::string client_id, Done<bool> done) override;
  void ResumeRetention(DoneStatus done) override;

 private:
  // log::StateMachine
  void Apply(const log::AppliedEntry& entry) override;
  void OnLeader(Term term) override;
  void OnFollower(Term term) override;
  void OnFault(const absl::Status& why) override;
  void OnSpace(bool exhausted) override;
  void OnLease() override;
  bool PrepareHandover(uint64_t to) override;
  void OnLeaderBegin(LogPosition begin) override { index_.OnLeaderBegin(begin); }
  void Forget(absl::AnyInvocable<void() &&> done) override;
  std::unique_ptr<log::StoreReader> ReadStore() override { return index_.ReadStore(); }
  std::unique_ptr<log::StoreWriter> WriteStore() override { return index_.WriteStore(); }
  void OnStoreWritten(LogIndex applied) override { index_.OnStoreWritten(applied); }
  absl::Status TakesUserRecords() const override { return index_.TakesUserRecords(); }
  uint32_t FormatVersion() const override { return context_.state.format_version(); }
  bool TakesEntries() const override { return !context_.env.kv.overfull() && context_.env.kv.damage().ok(); }

  // The course of a term.
  void OnMigrated();
  void Serve(const TopicReaders::Claimed& claimed);
  void StopServing(Phase phase, const absl::Status& why);
  StepDown SteppingDown() {
    return [this](Phase phase, const absl::Status& why) { StopServing(phase, why); };
  }
  // Ends everything that runs or waits in a leader. Receives and pulls are told `to_polls`.
  void EndWork(const absl::Status& why, const absl::Status& to_polls);
  void FinishStop();
  void Sweep();

  // As WaitingCalls::WhenServed() for a call by offset, but it first fetches a topic that was just made. `group` may be empty.
  void WhenKnown(const std::string& topic, const std::string& group, Gated task);
  void WhenGroupKnown(const std::string& group, const std::string& topic, index::MayCreate may_create, AutoCreate::UseGroup task);
  // Whether the group may read the topic: not the retries of another group.
  static absl::Status CheckReader(std::string_view topic, std::string_view group);
  // Resets in this step, unless ResetOffset::check refuses.
  void CheckAndReset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done);
  void SubscribeNext(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done);
  void NoteFirstMember(const std::string& group);

  ShardContext context_;
  ShardPhase phase_{context_};
  ShardRules rules_;
  WaitingCalls calls_;
  Departures departures_{context_, phase_, rules_};
  Reports reports_{context_, phase_, rules_, calls_};
  Migration migration_;
  Adoption adoption_;
  Claim claim_;
  Handover handover_;
  IndexUpkeep index_;
  LogChanges changes_{context_, phase_, rules_, adoption_};
  std::vector<absl::AnyInvocable<void() &&>> on_stopped_;
  std::atomic<ReceiveId> last_receive_{0};
  std::unique_ptr<log::ReplicatedLog> log_;  // last: goes first, while what its callbacks touch is still there
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_IMPL_H_
