#ifndef FULMAR_OFFSET_OFFSET_CLIENT_H_
#define FULMAR_OFFSET_OFFSET_CLIENT_H_

#include <cstdint>
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/common/grpc/replica_channels.h"
#include "services/common/threads/executor.h"
#include "services/index/ports.h"

namespace fulmar::common {
class RpcClients;
}

namespace fulmar::offset {

struct OffsetClientOptions {
  std::string address = "";  // of this process, if it has a shard
  absl::Duration call_timeout = absl::Seconds(5);  // then DeadlineExceeded; the next claim gets twice as long, up to eight times
  absl::Duration min_backoff = absl::Milliseconds(100);  // before a watch that ended is opened again; doubles, without luck,
  absl::Duration max_backoff = absl::Seconds(3);         // up to this
  // Hears the result of each successful UpdateTopic() before its caller does.
  std::function<void(const index::TopicDefinition&)> on_topic_updated = nullptr;
};

// The offset service, whichever of its replicas leads. Errors are those of OffsetCore, with their v2 codes; Unavailable or
// DeadlineExceeded when it cannot be reached, or nobody leads. A call may have been carried out although its answer was lost: all of them may
// be repeated.
// Owns:    its calls; the destructor cancels them and waits until their callbacks have run. Watches must be gone by then.
// Borrows: `timers`, where watches and calls wait before they try again.
// Threads: any, except the destructor: not the data plane's. Callbacks and events run on the data-plane thread behind `clients` and must not
//          block.
class OffsetClient final : public index::ProgressStore, public index::DefinitionStore {
 public:
  using Channels = common::ReplicaChannels;
  OffsetClient(common::RpcClients& clients, const Channels& replicas, common::Executor& timers, OffsetClientOptions options = {});
  ~OffsetClient() override;

  void Introduce(index::ShardLog shard, Term term) override;
  void Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<index::QueueProgress>> done) override;
  void Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done) override;
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override;
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) override;

  void EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void AutoCreateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) override;
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override;
  void DeleteTopic(std::string name, index::DoneStatus done) override;
  void GetTopic(std::string name, index::Done<index::TopicDefinition> done) override;
  void ListTopics(index::Done<std::vector<index::TopicDefinition>> done) override;
  void EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void AutoCreateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void DeleteGroup(std::string name, index::DoneStatus done) override;
  void GetGroup(std::string name, index::Done<index::GroupDefinition> done) override;
  void ListGroups(index::Done<std::vector<index::GroupDefinition>> done) override;
  void ListDeleted(index::Done<std::vector<index::DeletedRow>> done) override;
  void Undelete(index::Undeletion undeletion, index::DoneStatus done) override;
  void Purge(index::DeletedRef what, index::DoneStatus done) override;
  void Remind(index::Definitions known, index::DoneStatus done) override;
  void AcceptLoss(std::string log, index::DoneStatus done) override;
  void PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) override;
  void ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) override;
  void RaiseFormat(uint32_t version, index::DoneStatus done) override;
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version,
                                          absl::AnyInvocable<void(index::DefinitionEvent)> on_event) override;

 private:
  class Calls;
  class Reminder;
  class RemoteWatch;
  void AskForProgress(index::ShardLog shard, Term term, bool only_reads, index::Done<std::vector<index::QueueProgress>> done);

  const OffsetClientOptions options_;
  common::Executor& timers_;
  std::atomic<int64_t> claim_timeouts_{1};  // the next claim may take so many times `call_timeout`
  const std::shared_ptr<Calls> calls_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_CLIENT_H_
