#ifndef FULMAR_TESTS_SIMULATION_WITHOUT_FILTERS_H_
#define FULMAR_TESTS_SIMULATION_WITHOUT_FILTERS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/index/ports.h"

namespace fulmar::simulation {

// A planted fault: a shard that gets its definitions through this hears of no filter of another shard.
class WithoutFilters final : public index::DefinitionStore {
 public:
  using Topic = index::TopicDefinition;
  using Group = index::GroupDefinition;
  using Subscription = index::SubscriptionDefinition;
  explicit WithoutFilters(index::DefinitionStore& real) : real_(real) {}

  std::unique_ptr<Watch> WatchDefinitions(uint64_t since,
                                          absl::AnyInvocable<void(index::DefinitionEvent)> hear) override {
    return real_.WatchDefinitions(since, [hear = std::move(hear)](index::DefinitionEvent event) mutable {
      event.subscription.filters.clear();
      hear(std::move(event));
    });
  }
  void PutSubscription(Subscription /*wanted*/, index::Done<Subscription> done) override {
    std::move(done)(absl::UnavailableError("it would remove the filters of the others"));
  }
  void ListSubscriptions(index::SubscriptionPage /*page*/, index::Done<std::vector<Subscription>> done) override {
    std::move(done)(std::vector<Subscription>());
  }

  void EnsureTopic(Topic topic, index::Done<Topic> done) override { real_.EnsureTopic(topic, std::move(done)); }
  void UpdateTopic(Topic topic, index::Done<Topic> done) override { real_.UpdateTopic(topic, std::move(done)); }
  void ReportHolder(index::HolderReport report, index::Done<Topic> done) override {
    real_.ReportHolder(report, std::move(done));
  }
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override {
    real_.DrainShard(shard, drain, std::move(done));
  }
  void DeleteTopic(std::string name, index::DoneStatus done) override { real_.DeleteTopic(name, std::move(done)); }
  void GetTopic(std::string name, index::Done<Topic> done) override { real_.GetTopic(name, std::move(done)); }
  void ListTopics(index::Done<std::vector<Topic>> done) override { real_.ListTopics(std::move(done)); }
  void EnsureGroup(Group group, index::Done<Group> done) override { real_.EnsureGroup(group, std::move(done)); }
  void UpdateGroup(Group group, index::Done<Group> done) override { real_.UpdateGroup(group, std::move(done)); }
  void DeleteGroup(std::string name, index::DoneStatus done) override { real_.DeleteGroup(name, std::move(done)); }
  void GetGroup(std::string name, index::Done<Group> done) override { real_.GetGroup(name, std::move(done)); }
  void ListGroups(index::Done<std::vector<Group>> done) override { real_.ListGroups(std::move(done)); }
  void RaiseFormat(uint32_t version, index::DoneStatus done) override { real_.RaiseFormat(version, std::move(done)); }

 private:
  index::DefinitionStore& real_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_WITHOUT_FILTERS_H_
