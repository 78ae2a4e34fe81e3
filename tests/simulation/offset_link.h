#ifndef FULMAR_TESTS_SIMULATION_OFFSET_LINK_H_
#define FULMAR_TESTS_SIMULATION_OFFSET_LINK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "services/index/ports.h"
#include "tests/simulation/machine.h"

namespace fulmar::simulation {

// The offset service as a process sees it that talks to its replicas over the network: calls go to the one that answered last, and to the
// next one when it does not lead or does not answer. What a change comes to is then not known; callers repeat it.
class OffsetLink final : public index::ProgressStore, public index::DefinitionStore {
 public:
  // Borrows world and executor, where callbacks run. `replicas` names the machines that it can call now, at least one; 0 is an address without any.
  OffsetLink(World& world, uint64_t self, common::Executor& executor, std::function<std::vector<uint64_t>()> replicas);

  void Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<index::QueueProgress>> done) override;
  void Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done) override;
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override;
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) override;

  void EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) override;
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override;
  void DeleteTopic(std::string name, index::DoneStatus done) override;
  void GetTopic(std::string name, index::Done<index::TopicDefinition> done) override;
  void ListTopics(index::Done<std::vector<index::TopicDefinition>> done) override;
  void EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void DeleteGroup(std::string name, index::DoneStatus done) override;
  void GetGroup(std::string name, index::Done<index::GroupDefinition> done) override;
  void ListGroups(index::Done<std::vector<index::GroupDefinition>> done) override;
  // Asks for all definitions now and then; nothing is deleted here.
  void Remind(index::Definitions known, index::DoneStatus done) override;
  void PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) override;
  void ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) override;
  void RaiseFormat(uint32_t version, index::DoneStatus done) override;
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version, absl::AnyInvocable<void(index::DefinitionEvent)> on_event) override;

 private:
  struct Poll;
  template <class T>
  void Ask(std::function<void(offset::OffsetCore&, index::Done<T>)> run, index::Done<T> done);
  uint64_t Target() const;
  // As the offset service gets it.
  void Complete(index::ShardLog& shard) const;
  void PollSubscriptions(const std::weak_ptr<Poll>& poll);
  void RunPoll(const std::shared_ptr<Poll>& poll);

  World& world_;
  const uint64_t self_;
  const std::string address_;
  common::Executor& executor_;
  const std::function<std::vector<uint64_t>()> replicas_;
  size_t target_ = 0;
  const std::shared_ptr<const bool> alive_ = std::make_shared<const bool>(true);
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_OFFSET_LINK_H_
