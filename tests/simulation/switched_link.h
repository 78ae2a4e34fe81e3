#ifndef FULMAR_TESTS_SIMULATION_SWITCHED_LINK_H_
#define FULMAR_TESTS_SIMULATION_SWITCHED_LINK_H_

#include <cstdint>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "services/common/threads/executor.h"
#include "services/index/ports.h"
#include "services/offset/offset_core.h"

namespace fulmar::simulation {

// The way from one shard to the offset service, which a test can cut, or lead to the service's next life. As over a
// network, a call without an answer fails after a second, and watches begin again when the way is back.
// Borrows: the executor, and the service until the next Connect(). It outlives its watches.
class SwitchedLink final : public index::ProgressStore, public index::DefinitionStore {
 public:
  using Topic = index::TopicDefinition;
  using Group = index::GroupDefinition;
  using Subscription = index::SubscriptionDefinition;
  using Progress = std::vector<index::QueueProgress>;
  using Core = offset::OffsetCore;

  SwitchedLink(common::Executor& timers, std::string address) : timers_(timers), address_(std::move(address)) {}

  // Null cuts the link.
  void Connect(Core* core) {
    core_ = core;
    for (LinkWatch* const watch : watches_) watch->Open();
  }

  void MoveTo(std::string address) { address_ = std::move(address); }

  // So many of the next watches get no answer, not even an error.
  void IgnoreWatches(int count) { watches_to_ignore_ = count; }

  // A planted fault: only the calls about progress name their shard.
  void IgnoreIntroductions() { ignores_introductions_ = true; }

  // A planted fault: calls say neither how long the shard's log is, nor what it has seen of the service.
  void HideSightings() { hides_sightings_ = true; }

  void Introduce(index::ShardLog shard, Term term) override {
    if (!ignores_introductions_) caller_ = {std::move(shard), term};
  }
  void Claim(index::ShardLog shard, Term term, index::Done<Progress> done) override {
    Pass(&Core::Claim, std::move(done), FromHere(shard), term);
  }
  void ReadAll(index::ShardLog shard, Term term, index::Done<Progress> done) override {
    Pass(&Core::ReadAll, std::move(done), FromHere(shard), term);
  }
  void Write(index::ShardLog shard, Term term, Progress entries, index::DoneStatus done) override {
    Pass(&Core::Write, std::move(done), FromHere(shard), term, entries);
  }
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override {
    Pass(&Core::Renew, std::move(done), FromHere(shard), term, seen);
  }
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance,
                   index::Done<bool> done) override {
    Pass(&Core::HasCaughtUp, std::move(done), shard, topic_id, group, instance);
  }

  void EnsureTopic(Topic topic, index::Done<Topic> done) override { Pass(&Core::EnsureTopic, std::move(done), topic); }
  void UpdateTopic(Topic topic, index::Done<Topic> done) override { Pass(&Core::UpdateTopic, std::move(done), topic); }
  void ReportHolder(index::HolderReport report, index::Done<Topic> done) override {
    Pass(&Core::ReportHolder, std::move(done), report);
  }
  void DrainShard(std::string shard, bool drain, index::DoneStatus done) override {
    Pass(&Core::DrainShard, std::move(done), shard, drain);
  }
  void DeleteTopic(std::string name, index::DoneStatus done) override {
    Pass(&Core::DeleteTopic, std::move(done), name);
  }
  void GetTopic(std::string name, index::Done<Topic> done) override { Pass(&Core::GetTopic, std::move(done), name); }
  void ListTopics(index::Done<std::vector<Topic>> done) override { Pass(&Core::ListTopics, std::move(done)); }
  void EnsureGroup(Group group, index::Done<Group> done) override { Pass(&Core::EnsureGroup, std::move(done), group); }
  void UpdateGroup(Group group, index::Done<Group> done) override { Pass(&Core::UpdateGroup, std::move(done), group); }
  void DeleteGroup(std::string name, index::DoneStatus done) override {
    Pass(&Core::DeleteGroup, std::move(done), name);
  }
  void GetGroup(std::string name, index::Done<Group> done) override { Pass(&Core::GetGroup, std::move(done), name); }
  void ListGroups(index::Done<std::vector<Group>> done) override { Pass(&Core::ListGroups, std::move(done)); }
  void Remind(index::Definitions known, index::DoneStatus done) override {
    Pass(&Core::Remind, std::move(done), known);
  }
  void PutSubscription(Subscription wanted, index::Done<Subscription> done) override {
    Pass(&Core::PutSubscription, std::move(done), wanted);
  }
  void ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<Subscription>> done) override {
    Pass(&Core::ListSubscriptions, std::move(done), page);
  }
  void RaiseFormat(uint32_t version, index::DoneStatus done) override {
    Pass(&Core::RaiseFormat, std::move(done), version);
  }
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since,
                                          absl::AnyInvocable<void(index::DefinitionEvent)> hear) override {
    return std::make_unique<LinkWatch>(*this, since, std::move(hear));
  }

 private:
  class LinkWatch final : public Watch {
   public:
    LinkWatch(SwitchedLink& link, uint64_t since, absl::AnyInvocable<void(index::DefinitionEvent)> hear)
        : link_(link), since_(since), is_ignored_(link.watches_to_ignore_ > 0), hear_(std::move(hear)) {
      link_.watches_.push_back(this);
      if (is_ignored_) --link_.watches_to_ignore_;
      Open();
    }
    LinkWatch(const LinkWatch&) = delete;
    LinkWatch& operator=(const LinkWatch&) = delete;
    ~LinkWatch() override { std::erase(link_.watches_, this); }

    void Open() {
      real_.reset();
      attempt_ = std::make_shared<bool>();
      if (link_.core_ == nullptr || is_ignored_) return;
      link_.Check([this, attempt = std::weak_ptr(attempt_)](const absl::Status& status) {
        if (attempt.expired()) return;
        if (status.ok()) {
          real_ = link_.core_->WatchDefinitions(since_, [this](auto event) { hear_(std::move(event)); });
          return;
        }
        link_.timers_.After(absl::Seconds(1), [this, attempt] {
          if (!attempt.expired()) Open();
        });
      });
    }

   private:
    SwitchedLink& link_;
    const uint64_t since_;
    const bool is_ignored_;
    absl::AnyInvocable<void(index::DefinitionEvent)> hear_;
    std::shared_ptr<bool> attempt_;  // It lives as long as the answer to the last Open() counts.
    std::unique_ptr<Watch> real_;
  };

  index::ShardLog FromHere(index::ShardLog shard) const {
    shard.address = address_;
    if (hides_sightings_) {
      shard.position = {};
      shard.of_store = {};
    }
    return shard;
  }

  void Check(index::DoneStatus done) { core_->CheckCaller(caller_.first, caller_.second, std::move(done)); }

  template <class Method, class Result, class... Arguments>
  void Pass(Method method, absl::AnyInvocable<void(Result) &&> done, const Arguments&... arguments) {
    const auto waiting = std::make_shared<absl::AnyInvocable<void(Result) &&>>(std::move(done));
    const auto answer = [waiting](Result result) {
      if (*waiting != nullptr) std::exchange(*waiting, nullptr)(std::move(result));
    };
    timers_.After(absl::Seconds(1), [answer] { answer(absl::UnavailableError("the offset service does not answer")); });
    if (core_ == nullptr) return;
    if constexpr ((std::is_same_v<Arguments, index::ShardLog> || ...)) {
      (core_->*method)(arguments..., answer);
    } else {
      Check([core = core_, method, arguments..., answer](const absl::Status& status) {
        status.ok() ? (core->*method)(arguments..., answer) : answer(status);
      });
    }
  }

  common::Executor& timers_;
  std::string address_;
  Core* core_ = nullptr;
  std::pair<index::ShardLog, Term> caller_{"", Term()};
  bool ignores_introductions_ = false, hides_sightings_ = false;
  int watches_to_ignore_ = 0;
  std::vector<LinkWatch*> watches_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_SWITCHED_LINK_H_
