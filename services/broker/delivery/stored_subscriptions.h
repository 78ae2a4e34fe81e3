#ifndef FULMAR_BROKER_STORED_SUBSCRIPTIONS_H_
#define FULMAR_BROKER_STORED_SUBSCRIPTIONS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/group_filters.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/index/subscription.h"

namespace fulmar::broker {

// Keeps what this shard knows of its groups in step with the cluster's subscriptions, in both directions:
//
//   follow   a stored subscription gives its group a place in the topic here, which offers all messages since
//            its start, and its filters count here
//   report   a place that has no subscription, and the filters of the members here, go to the offset service
//
// A report is the whole subscription as it should be, based on the copy here. If another shard was faster, the answer
// brings its change, and this one reports again. Groups go on while the service is away; only OnAdded() may make one
// wait. Borrows everything. Leader only.
class StoredSubscriptions {
 public:
  struct Reactions {
    absl::AnyInvocable<void(SubscribedQueue&, int64_t offset)> go_back;
    absl::AnyInvocable<void(Subscription&)> ready;  // it may have messages for receives
  };
  StoredSubscriptions(ShardContext& context, AutoCreate& definitions, Consumers& consumers, GroupFilters& filters,
                      QueueChanges& changes, Reactions reactions)
      : context_(context),
        definitions_(definitions),
        consumers_(consumers),
        filters_(filters),
        changes_(changes),
        reactions_(std::move(reactions)) {}

  // The shard serves, with its progress adopted.
  void Start();
  void Stop();
  void OnChanges(const Changes& changes);
  // An ordered group cannot go back without breaking its order. So a new place that would skip older messages waits for
  // its subscription, which may start earlier than this shard knows, but at most for half a minute.
  void OnAdded(Subscription& place);
  // A subscription that a look has made becomes an ordinary one.
  void OnUsed(const Subscription& place);
  // The filters of its members have changed.
  void Report(const Subscription& place);
  // The offset service may have lost subscriptions, and gets them back.
  void Compare();
  // For those who look at what they have just changed. `done` runs when the group's subscriptions are here as the
  // service has them, or after a second.
  void Fetch(const std::string& group, absl::AnyInvocable<void() &&> done);

 private:
  using Id = index::SubscriptionId;
  using Definition = index::SubscriptionDefinition;
  using Page = absl::StatusOr<std::vector<Definition>>;
  // What a subscription is about. Both are null unless both are in use here.
  struct Pair {
    Group* group = nullptr;
    Topic* topic = nullptr;
  };

  Pair Find(const Id& id);
  void LookAtAll();
  void Schedule();
  void Run();
  void Follow(const Id& id);
  // They are followed in later steps.
  void FollowAll(std::vector<Id> ids);
  Subscription* GivePlace(const Pair& pair, const Definition& stored);
  void KeepToStart(Subscription& place, const Definition& stored);
  void SkipToStart(Subscription& place, absl::Time start);
  void StopWaiting(Subscription& place);
  // Nullopt: there is nothing to report.
  std::optional<Definition> Wanted(const Id& id);
  static index::SubscriptionOrigin OriginOf(const Subscription& place);
  Subscription* AnyPlace(const Pair& pair);
  void Send(Definition wanted);
  void OnAnswer(const Id& id, const absl::Status& status);
  void ComparePage(const Id& after);
  void FetchPage(const Id& after, const std::function<void()>& done);

  ShardContext& context_;
  AutoCreate& definitions_;
  Consumers& consumers_;
  GroupFilters& filters_;
  QueueChanges& changes_;
  Reactions reactions_;

  // Everything of one time of serving. Timers and answers hold it weakly, and do nothing once it is gone.
  struct Work {
    absl::btree_set<Id> to_follow, to_report, under_way;
    absl::btree_set<Id> lacking;  // at the offset service: reported even if nothing has changed
    bool scheduled = false;
    bool paused = false;  // the offset service is away
  };
  template <class F>
  auto WhileServing(F f) {
    return [work = std::weak_ptr<Work>(work_), f = std::move(f)](auto&&... arguments) mutable {
      if (!work.expired()) f(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  std::shared_ptr<Work> work_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STORED_SUBSCRIPTIONS_H_
