#ifndef FULMAR_BROKER_TOPIC_MOVES_H_
#define FULMAR_BROKER_TOPIC_MOVES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/members/group_members.h"
#include "services/broker/groups/group_survey.h"
#include "services/broker/delivery/new_queues.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// OK when `shard` takes messages of the topic; HaNotAvailable: another one does. `has_group`: with a message group, which may have its home elsewhere still.
absl::Status CheckTakes(const Topic& topic, std::string_view shard, bool has_group);

// Topics that move between shards (index::TopicDefinition::closed). Leader only.
//
//   away from here   takes messages until clients have new routes ─► takes none ─► the log, then the authority say where its queues end
//                    ─► gone with the retention, or consumed to the end while the shard is drained ─► the authority says that it has left
//   here             a group that gets message groups in order, or locks its queues, gets nothing before it is done with what lies on the shards before this one
//
// An authority that has lost data can be wrong about what lies here, so a topic never leaves on its word alone. If its definition does not name
// this shard, which has not finished leaving, the shard closes the topic and joins it again as a closed one.
class TopicMoves {
 public:
  // `wake`: something can be delivered there now.
  TopicMoves(ShardContext& context, Consumers& consumers, AutoCreate& definitions, QueueChanges& changes, GroupMembers& members,
             absl::AnyInvocable<void(Subscription&)> wake)
      : context_(context), consumers_(consumers), definitions_(definitions), changes_(changes), members_(members), wake_(std::move(wake)) {
    definitions_.CompareBy([this](Topic& own, const index::TopicDefinition& of_authority) { return Compare(own, of_authority); });
  }

  void Start();
  void Stop();
  void OnTopics(const std::vector<std::string>& names);
  // Classic broadcast consumers keep their place to themselves. Only their pulls show that they have all of a queue.
  void OnPull(const PullCommand& pull, const Queue& queue);
  void OnLock(const Topic& topic) { new_queues_.OnLock(topic); }
  // False while a reader that needs an order may have older messages on the shards before this one.
  enum class Reader { kReceiver, kListenerInOrder };
  bool MayDeliver(const Subscription& subscription, Reader reader) const {
    return !WaitsForEarlierShards(subscription, reader) || subscription.move_wait.HasCaughtUp(subscription.topic->definition.version);
  }
  // Asks the offset service whether the group has finished those. `wake` follows.
  void AskAboutEarlierShards(Subscription& subscription);
  // The group is reset on the shards before this one, too, so it has to catch up there again.
  void OnReset(Subscription& subscription);
  // Why this shard, which takes none of its new messages, still holds the topic; empty: it takes them, or leaves.
  std::string WaitsFor(const Topic& topic);
  // Its delayed messages and open transactions. Where the shard has too many to tell at once, all of them count.
  int64_t CountHeld(const Topic& topic);
  // Topics that have left. The state keeps their queues' counters, in case that they come back.
  int64_t CountLeft() const;

 private:
  static constexpr absl::Duration kInAMoment = absl::Milliseconds(20), kLookPeriod = absl::Seconds(1);
  struct Leaving {
    absl::Duration next;        // steady: not before then does it close, nor leave
    bool asking = false;        // the log or the authority is told something
    bool reported = false;      // the authority knows where the queues end
    bool offered = false;       // it was told that the topic can leave
    absl::Duration next_join = -absl::InfiniteDuration();  // steady
    absl::btree_set<uint64_t> told;  // subscriptions with nothing left whose last progress was written anyhow
  };
  // What waits for one topic, in those lines of held messages that are short enough to be read at once.
  struct HeldOfTopic {
    int64_t halves = 0, parked = 0;
    int64_t last_timer_ms = 0;
  };
  // The first shard waits for nobody.
  bool WaitsForEarlierShards(const Subscription& subscription, Reader reader) const {
    const index::TopicDefinition& topic = subscription.topic->definition;
    if (topic.closed.empty() || topic.closed.front().shard == context_.options.name) return false;
    return subscription.ordered() || (reader == Reader::kListenerInOrder && topic.has_ordered_listeners);
  }
  // As AutoCreate::Compare.
  bool Compare(Topic& topic, const index::TopicDefinition& of_authority);
  // The authority's definition, if it is newer and does not name this shard. Null otherwise.
  const index::TopicDefinition* Differing(const Topic& topic) const;
  // Returns how soon to look again.
  absl::Duration Reconcile(Topic& topic, const index::TopicDefinition& of_authority, Leaving& leaving);
  absl::Duration Join(const Topic& topic, Leaving& leaving);
  void Leave(Topic& topic);
  // Whether the log says that the topic has left, and nothing has come since.
  bool HasLeft(const Topic& topic);
  void Watch(const Topic& topic);
  void LookAfter(absl::Duration pause);
  void Look();
  // How soon to look again.
  absl::Duration Step(Topic& topic, const index::ClosedShard& own, Leaving& leaving);
  absl::Duration Close(Topic& topic, Leaving& leaving);
  void Report(const Topic& topic, index::HolderReport::What what, Leaving& leaving);
  void KeepProgress(const Topic& topic, Leaving& leaving);
  // What some consumer still needs, or may come to need: at most so many reasons. Each method below gives one, or "".
  std::vector<std::string> Wanted(const Topic& topic, size_t most);
  std::string Retries(const Topic& topic);
  std::string Newcomers(const Topic& topic);
  std::string LaterDeadLetters(const Topic& topic);
  std::string Unconsumed(const Topic& topic);
  std::string Broadcasters(const Topic& topic);
  std::string Kept(const Topic& topic);
  std::string DeadLetters(const Topic& topic);
  std::string Held(const Topic& topic);
  HeldOfTopic ReadHeld(uint32_t topic_id);
  std::string KeptUntil(const Topic& topic);
  // Some of the groups that have read only other topics; empty: there is none.
  std::string AbsentGroups(const Topic& topic);

  ShardContext& context_;
  Consumers& consumers_;
  AutoCreate& definitions_;
  QueueChanges& changes_;
  GroupMembers& members_;
  absl::AnyInvocable<void(Subscription&)> wake_;
  absl::btree_map<uint32_t, Leaving> leaving_;  // by topic id
  absl::btree_map<uint32_t, index::TopicDefinition> differing_;  // by topic id
  common::Executor::TimerId timer_ = 0;
  bool timers_counted_ = false;                  // HeldMessages::TimersOf() is exact
  absl::btree_map<uint32_t, HeldOfTopic> held_;  // by topic id, when the log was applied up to:
  LogPosition held_at_ = {-1};
  uint32_t look_from_ = 0;     // the topic with which Look() goes on; 0: it begins anew
  absl::Duration next_look_;   // after the last topic
  NewQueues new_queues_{context_};
  GroupSurvey groups_{context_, consumers_, [this] { LookAfter(absl::ZeroDuration()); }};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TOPIC_MOVES_H_
