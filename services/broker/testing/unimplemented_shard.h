#ifndef FULMAR_BROKER_TESTING_UNIMPLEMENTED_SHARD_H_
#define FULMAR_BROKER_TESTING_UNIMPLEMENTED_SHARD_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"

namespace fulmar::broker {

// The calls that FakeShard has no use for. Those with an answer fail.
class UnimplementedShard : public Shard {
 public:
  absl::Status IndexDamage() const override { return absl::OkStatus(); }
  bool HoldsLease() const override { return false; }
  void Recall(std::string /*topic*/, std::string /*recall_handle*/, Done<std::string> done) override {
    std::move(done)(Lacks("Recall"));
  }
  void ListTransactions(ListTransactionsCommand /*command*/, Done<TransactionList> done) override {
    std::move(done)(Lacks("ListTransactions"));
  }
  void ResolveTransaction(std::string /*id*/, Resolution /*resolution*/, DoneStatus done) override {
    std::move(done)(Lacks("ResolveTransaction"));
  }
  void CancelPull(ReceiveId /*id*/) override {}
  void ClientWillAsk(const ClientRef& /*client*/, std::string /*group*/, std::string /*topic*/,
                     Filter /*filter*/) override {}
  void ClientLooksFor(const ClientRef& /*client*/, const std::string& /*topic*/) override {}
  void OldestStoreTime(Done<absl::Time> done) override { std::move(done)(Lacks("OldestStoreTime")); }
  void CollectLag(Done<std::vector<GroupLag>> done) override { std::move(done)(Lacks("CollectLag")); }
  void CollectBacklogs(Done<Backlogs> done) override { std::move(done)(Lacks("CollectBacklogs")); }
  void Inspect(Done<Inspector*> look) override { std::move(look)(Lacks("Inspect")); }
  void FindMessages(FindCommand /*command*/, Done<FindOutcome> done) override {
    std::move(done)(Lacks("FindMessages"));
  }
  void TraceMessage(FoundMessage /*message*/, Done<std::vector<TraceEvent>> done) override {
    std::move(done)(Lacks("TraceMessage"));
  }
  void Step(log::ReplicaMessage /*message*/) override {}
  void TellMembersBy(TellMember /*tell*/) override {}
  void TellPlacesBy(TellPlaces /*tell*/) override {}
  void Join(GroupMember /*member*/) override {}
  void Leave(uint64_t /*connection*/, std::string /*group*/, bool /*said_so*/) override {}
  void ListMembers(ClientRef /*client*/, std::string /*group*/, Done<std::vector<std::string>> done) override {
    std::move(done)(Lacks("ListMembers"));
  }
  void DescribeMembers(std::string /*group*/, Done<std::vector<GroupMember>> done) override {
    std::move(done)(Lacks("DescribeMembers"));
  }
  void TakeQueue(TakeQueueCommand /*command*/, Done<int64_t> done) override { std::move(done)(Lacks("TakeQueue")); }
  void SaveOffset(ClientRef /*client*/, std::string /*group*/, QueueName /*queue*/, int64_t /*offset*/,
                  DoneStatus done) override {
    std::move(done)(Lacks("SaveOffset"));
  }
  void EndConsumedElsewhere(ConsumedElsewhere /*command*/, Done<GroupPlace> done) override {
    std::move(done)(Lacks("EndConsumedElsewhere"));
  }
  void LockQueues(ClientRef /*client*/, std::string /*group*/, std::vector<QueueName> /*queues*/,
                  Done<std::vector<QueueName>> done) override {
    std::move(done)(Lacks("LockQueues"));
  }
  void UnlockQueues(ClientRef /*client*/, std::string /*group*/, std::vector<QueueName> /*queues*/) override {}
  void SendBack(FailedMessage /*message*/, DoneStatus done) override { std::move(done)(Lacks("SendBack")); }
  void SendBack(FailedCopy /*message*/, DoneStatus done) override { std::move(done)(Lacks("SendBack")); }
  void RetryDeadLetters(RetryLettersCommand /*command*/, index::Done<RetriedLetters> done) override {
    std::move(done)(Lacks("RetryDeadLetters"));
  }
  void StoreRetries(std::string /*group*/, std::vector<std::string> /*copies*/, index::Done<size_t> done) override {
    std::move(done)(Lacks("StoreRetries"));
  }
  void StoreRedrives(std::string /*topic*/, std::vector<std::string> /*copies*/, index::Done<size_t> done) override {
    std::move(done)(Lacks("StoreRedrives"));
  }
  void MarkRetried(LettersOf /*letters*/, std::vector<LetterPlace> /*places*/, index::DoneStatus done) override {
    std::move(done)(Lacks("MarkRetried"));
  }
  void DismissLetters(LettersOf /*letters*/, std::vector<LetterPlace> /*places*/, index::DoneStatus done) override {
    std::move(done)(Lacks("DismissLetters"));
  }
  void Settle(SettleCommand /*command*/, index::Done<std::vector<BatchRange>> done) override {
    std::move(done)(Lacks("Settle"));
  }
  void EndStream(StreamRef /*stream*/, StreamEnd /*how*/) override {}
  void ListDeliveries(ListDeliveriesCommand /*command*/, index::Done<DeliveryList> done) override {
    std::move(done)(Lacks("ListDeliveries"));
  }
  void SettleDeliveries(SettleDeliveriesCommand /*command*/, index::Done<int32_t> done) override {
    std::move(done)(Lacks("SettleDeliveries"));
  }
  void ListHoldings(std::string /*group*/, index::Done<std::vector<Holding>> done) override {
    std::move(done)(Lacks("ListHoldings"));
  }
  void ForgetClient(std::string /*client_id*/, index::Done<bool> done) override {
    std::move(done)(Lacks("ForgetClient"));
  }
  void ResumeRetention(index::DoneStatus done) override { std::move(done)(Lacks("ResumeRetention")); }
  void SubscribeChannels(SubscribeChannelsCommand /*command*/, index::DoneStatus done) override {
    std::move(done)(Lacks("SubscribeChannels"));
  }
  void TellLostChannelsBy(TellLostChannels /*tell*/) override {}
  void ListChannels(ListChannelsCommand /*command*/, index::Done<ChannelList> done) override {
    std::move(done)(Lacks("ListChannels"));
  }

 private:
  static absl::Status Lacks(const char* call) {
    return absl::UnimplementedError(absl::StrCat("the fake shard lacks ", call));
  }
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_UNIMPLEMENTED_SHARD_H_
