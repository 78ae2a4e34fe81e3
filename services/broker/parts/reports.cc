#include "services/broker/parts/reports.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <span>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/base/slices.h"
#include "services/broker/base/store_times.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/first_lags.h"
#include "services/broker/members/member_differences.h"
#include "services/broker/parts/lag_facts.h"
#include "services/common/base/errors.h"
#include "services/log/api/log_health.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kUsualClaim = absl::Milliseconds(100);

// Finds out how long the oldest message of a lag has waited. Without `times`, it reads nothing and finds no age.
class Ages {
 public:
  Ages(ShardContext& context, const MemberQueues& members, StoreTimes* times)
      : state_(context.state), members_(members), times_(times), now_(context.env.clock.Now()) {}

  void Add(const SubscribedQueue& queue, GroupLag& lag) const {
    if (times_ == nullptr) return;
    const std::optional<absl::Time> stored = times_->At(queue.queue, FirstWaitingIn(state_, members_, queue));
    if (stored) Add(WaitingSince(queue, *stored), lag);
  }
  void Add(const Queue& queue, int64_t offset, GroupLag& lag) const {
    if (times_ != nullptr) Add(times_->At(queue, offset), lag);
  }
  void Add(std::optional<absl::Time> since, GroupLag& lag) const {
    if (times_ != nullptr && since) lag.age = std::max(lag.age, now_ - *since);
  }

 private:
  ShardState& state_;
  const MemberQueues& members_;
  StoreTimes* const times_;
  const absl::Time now_;
};

// The lags of one group, found in slices. A broadcast group has the lag of the client that is furthest behind.
class LagsOfGroup {
 public:
  explicit LagsOfGroup(std::vector<uint64_t> subscriptions) : subscriptions_(std::move(subscriptions)) {}

  // True: it has looked at all.
  bool Next(ShardContext& context, Consumers& consumers, const Ages& ages, const common::SliceBudget& budget) {
    do {
      if (at_ == subscriptions_.size()) break;
      Subscription* const subscription = consumers.Find(subscriptions_[at_++]);
      if (subscription == nullptr) continue;
      Add(context, ages, *subscription);
    } while (!budget.spent());
    return at_ == subscriptions_.size();
  }
  // Sorted by topic.
  void MoveTo(ShardState& state, const Ages& ages, std::span<const RetryShare> shares, std::vector<GroupLag>& lags) {
    for (const RetryShare& share : shares) {
      const Topic* const topic = state.FindTopic(share.owner.topic_id);
      const auto to = topic == nullptr ? by_topic_.end() : by_topic_.find(topic->definition.name);
      if (to == by_topic_.end()) continue;
      const auto from = by_topic_.find(absl::StrCat(index::kRetryPrefix, to->second.group));
      if (from == by_topic_.end() || from->second.lag == 0) continue;
      share.Move(from->second, to->second);
      ages.Add(share.oldest, to->second);
      if (from->second.lag == 0) from->second.age = {};
    }
    for (auto& [topic, lag] : by_topic_) lags.push_back(std::move(lag));
  }

 private:
  void Add(ShardContext& context, const Ages& ages, const Subscription& subscription) {
    common::CountVisits(1);
    // Nobody is behind where nobody consumes.
    if (!CountsInBacklog(subscription) || subscription.topic->left) return;
    common::CountVisits(subscription.queues().size());
    GroupLag& lag = by_topic_[subscription.topic_name()];
    lag.group = subscription.group_name();
    lag.topic = subscription.topic_name();
    int64_t behind = RetriesNotDue(context, *subscription.topic);
    lag.waiting_retry += behind;
    lag.balance += {.offered = behind, .waiting = behind};
    for (const auto& queue : subscription.queues()) {
      lag.balance += queue->progress.BalanceBelow(queue->queue.counters.next);
      const int64_t in_queue = queue->progress.Lag(queue->queue.counters.next);
      behind += in_queue;
      if (in_queue > 0) ages.Add(*queue, lag);
      lag.in_flight += queue->progress.out();
      lag.waiting_retry += queue->WaitingForRetry();
    }
    lag.lag = std::max(lag.lag, behind);
  }

  std::vector<uint64_t> subscriptions_;
  size_t at_ = 0;
  absl::btree_map<std::string, GroupLag> by_topic_;
};

void AddFirstLags(FirstLags& first_lags, const Ages& ages, const Group& group, std::vector<GroupLag>& lags) {
  first_lags.ForEachOf(group, [&](const Topic& topic, const Queue& queue, int64_t from) {
    if (lags.empty() || lags.back().group != group.definition.name || lags.back().topic != topic.definition.name) {
      GroupLag& lag = lags.emplace_back();
      lag.group = group.definition.name;
      lag.topic = topic.definition.name;
      lag.guessed = true;
    }
    lags.back().lag += queue.counters.next - from;
    ages.Add(queue, from, lags.back());
  });
}

GroupQueueState StateOf(ShardContext& context, const Subscription& subscription, Queue& queue, StoreTimes& times) {
  common::CountVisits(2);
  GroupQueueState out;
  out.topic = subscription.topic_name();
  out.queue = queue.id.queue;
  if (subscription.instance != nullptr) out.client_id = subscription.instance->client_id;
  out.min_offset = queue.counters.min;
  out.next_offset = queue.counters.next;
  const SubscribedQueue* const own = subscription.queues().Find(out.queue);
  if (own == nullptr) return out;  // The queue has never had a message.
  out.cursor = own->progress.cursor();
  out.lag = own->progress.Lag(out.next_offset);
  out.in_flight = own->progress.out();
  out.waiting_retry = own->WaitingForRetry();
  const int64_t not_due = out.queue == 0 ? RetriesNotDue(context, *subscription.topic) : 0;
  out.lag += not_due;
  out.waiting_retry += not_due;
  out.balance = own->progress.BalanceBelow(out.next_offset);
  out.balance += {.offered = not_due, .waiting = not_due};
  if (out.lag != 0) out.oldest_unconsumed = times.At(queue, own->progress.first_open());
  return out;
}

// Shows each retry in the queue in which its message has failed. The rows are sorted by topic and queue.
void MoveRetriesHome(ShardState& state, std::span<const RetryShare> shares, GroupState& group) {
  if (group.definition.mode != index::ConsumeMode::kClustering) return;
  const auto find = [&group](std::string_view topic, int32_t queue) {
    const auto key_of = [](const GroupQueueState& row) { return std::pair(std::string_view(row.topic), row.queue); };
    const auto row = std::ranges::lower_bound(group.queues, std::pair(topic, queue), {}, key_of);
    return row != group.queues.end() && key_of(*row) == std::pair(topic, queue) ? &*row : nullptr;
  };
  const std::string retry_topic = absl::StrCat(index::kRetryPrefix, group.definition.name);
  for (const RetryShare& share : shares) {
    const Topic* const topic = state.FindTopic(share.owner.topic_id);
    GroupQueueState* const from = find(retry_topic, share.retry_queue);
    GroupQueueState* const to = topic == nullptr ? nullptr : find(topic->definition.name, share.owner.queue);
    if (from == nullptr || to == nullptr || from->lag == 0) continue;
    share.Move(*from, *to);
    if (share.oldest) to->oldest_unconsumed = std::min(to->oldest_unconsumed.value_or(*share.oldest), *share.oldest);
    if (from->lag == 0) from->oldest_unconsumed.reset();
  }
}

bool IsDescribed(const Subscription* place) { return place != nullptr && place->in_use() && !place->topic->left; }

// Sorted by client and topic.
std::vector<const Subscription*> DescribedPlaces(Consumers& consumers, const std::string& group) {
  std::vector<const Subscription*> places;
  for (const uint64_t id : consumers.IdsOfGroup(group)) {
    if (const Subscription* const place = consumers.Peek(id); IsDescribed(place)) places.push_back(place);
  }
  std::ranges::sort(places, {}, [](const Subscription* place) {
    const std::string_view client = place->instance == nullptr ? std::string_view() : place->instance->client_id;
    return std::pair<std::string_view, std::string_view>(client, place->topic_name());
  });
  return places;
}

StateInGroup::Is StateAt(GroupQueue& progress, int64_t offset) {
  const ChannelQueue* const channels = progress.channels();
  if (channels != nullptr ? channels->IsFinished(offset) : progress.Done(offset)) return StateInGroup::Is::kDone;
  const Flight* const flight = progress.Find(offset);
  if (flight == nullptr) return StateInGroup::Is::kWaiting;
  if (flight->state == Flight::State::kOut && !flight->nacked && !flight->ready) return StateInGroup::Is::kInFlight;
  return flight->attempt == 0 ? StateInGroup::Is::kWaiting : StateInGroup::Is::kWaitingForRetry;
}

}  // namespace

void Reports::DescribeTopic(std::string name, Done<TopicState> done) {
  calls_.When(Need::kLead, [this, name = std::move(name), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    rules_.definitions.WithCurrentTopic(name, [this, done = std::move(done)](absl::StatusOr<Topic*> found) mutable {
      if (!found.ok()) return std::move(done)(found.status());
      const Topic& topic = **found;
      TopicState state;
      if (phase_ == Phase::kServing) {
        state.waits_for = rules_.moves.WaitsFor(topic);
        state.held = rules_.moves.CountHeld(topic);
        rules_.member_queues.DescribeBacklogInOrder(topic, state);
        state.retention.removed_early = rules_.duties()->topic_retention.RemovedEarly(topic);
      }
      TopicRetention::Describe(context_, topic, state);
      state.definition = topic.definition;
      for (const Queue* queue : topic.queues) state.has_message_groups |= queue->has_groups();
      state.messages_in = topic.messages_in;
      state.bytes_in = topic.bytes_in;
      for (const Queue* queue : topic.queues)
        state.queues.push_back({queue->id.queue, queue->counters.min, queue->counters.next});
      std::move(done)(std::move(state));
    });
  });
}

void Reports::DescribeGroup(std::string name, Done<GroupState> done) {
  calls_.When(Need::kServe, [this, name = std::move(name), done = std::move(done)](const absl::Status& ready) mutable {
    if (!ready.ok()) return std::move(done)(ready);
    // Two questions to the offset service, side by side.
    struct Answer {
      Done<GroupState> done;
      absl::Status found;
      int open = 2;
    };
    const auto answer = std::make_shared<Answer>(Answer{std::move(done)});
    const auto describe = [this, name, answer] {
      const Group* const group = context_.state.FindGroup(name);
      if (phase_ != Phase::kServing) return std::move(answer->done)(phase_.WhyNot());
      if (group == nullptr)
        return std::move(answer->done)(errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' was deleted")));
      AnswerWithState(*group, std::move(answer->done));
    };
    const auto count = [this, name, answer, describe] {
      if (--answer->open > 0) return;
      if (!answer->found.ok()) return std::move(answer->done)(answer->found);
      Group* const group = context_.state.FindGroup(name);
      if (phase_ != Phase::kServing || group == nullptr) return describe();
      rules_.duties()->retry_owners.WhenCounted(*group, describe);
    };
    rules_.definitions.WithCurrentGroup(name, [answer, count](const absl::StatusOr<Group*>& found) {
      answer->found = found.status();
      count();
    });
    rules_.subscriptions.Fetch(name, count);
  });
}

void Reports::StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done) {
  calls_.When(
      Need::kServe, [this, message = std::move(message), done = std::move(done)](const absl::Status& ready) mutable {
        constexpr size_t kMaxStates = 1000;
        if (!ready.ok()) return std::move(done)(ready);
        std::vector<StateInGroup> states;
        const Topic* const topic = context_.state.FindTopic(message.topic);
        if (topic == nullptr || message.stage != MessageStage::kInQueue) return std::move(done)(std::move(states));
        // Each replica has only the events of its own times as leader. Another one may have ended the message anew.
        const absl::Time complete_since =
            context_.log->Replicas().replicas.size() > 1 ? context_.leads_since : absl::UnixEpoch();
        rules_.consumers.ForEachOfTopic(topic->definition.topic_id, [&](const Subscription& of) {
          if (states.size() == kMaxStates || !of.in_use() || QueueIn(&of, message.queue) == nullptr) return;
          const absl::Time made =
              index::TimeOfVersion(context_.state.subscriptions().GenerationOf(of.group->definition, of.topic_id));
          states.push_back({.group = of.group_name(),
                            .client_id = std::string(of.client_id()),
                            .is = StateAt(of.queues().At(message.queue).progress, message.offset),
                            .since_ms = absl::ToUnixMillis(std::max(made, complete_since))});
        });
        std::move(done)(std::move(states));
      });
}

void Reports::AnswerWithState(const Group& group, Done<GroupState> done) {
  const std::string& name = group.definition.name;
  GroupState state;
  state.definition = group.definition;
  state.clients = rules_.members.ClientsOf(name);
  absl::btree_set<std::string> without_progress;
  rules_.members.ForEachOf(name, [&without_progress](const GroupMember& member) {
    if (!member.is_broadcast) return;
    for (const GroupMember::Topic& topic : member.topics) without_progress.insert(topic.name);
  });
  state.topics_without_progress.assign(without_progress.begin(), without_progress.end());
  for (const uint64_t client : rules_.clients.NumbersOf(name)) {
    if (rules_.clients.IsGuest(client)) state.guests.push_back(rules_.clients.IdOf(client));
  }
  state.readers = ReadersOf(group, rules_.consumers, rules_.members, rules_.clients);
  if (group.definition.mode == index::ConsumeMode::kBroadcast) {
    rules_.consumers.instances().ForEachOf(name, [&](const BroadcastInstances::Instance& instance) {
      state.instances.push_back(
          {instance.client_id, instance.here,
           absl::UnixEpoch() + context_.WallMinusSteady() + absl::Milliseconds(instance.seen_ms)});
    });
  }
  std::vector<uint64_t> ids;
  size_t queues = 0;
  for (const Subscription* const place : DescribedPlaces(rules_.consumers, name)) {
    ids.push_back(place->id);
    queues += place->topic->queues.size();
  }
  state.queues.reserve(queues);  // so that no slice has to move them all
  auto slice = [this, life = rules_.consumers.life(), state = std::move(state), ids = std::move(ids), at = size_t{0},
                times = StoreTimes(context_.state), done = std::move(done)]() mutable {
    if (life.is_over()) {
      std::move(done)(errors::HaNotAvailable("the shard has stopped serving"));
      return true;
    }
    for (const common::SliceBudget budget; at < ids.size(); ++at) {
      if (budget.spent()) return false;
      Subscription* const place = rules_.consumers.Find(ids[at]);
      if (!IsDescribed(place)) continue;
      for (Queue* const queue : place->topic->queues) state.queues.push_back(StateOf(context_, *place, *queue, times));
    }
    if (rules_.duties() != nullptr)
      MoveRetriesHome(context_.state, rules_.duties()->retry_owners.SharesOf(state.definition.name), state);
    std::move(done)(std::move(state));
    return true;
  };
  Slices::Run(context_, common::Work::kReports, std::move(slice));
}

void Reports::CollectLag(Done<std::vector<GroupLag>> done) {
  context_.Post([this, done = std::move(done)]() mutable { FindLags(nullptr, std::move(done)); });
}

void Reports::CollectBacklogs(Done<Backlogs> done) {
  context_.Post([this, done = std::move(done)]() mutable {
    times_of_backlogs_.BeginNextReport();
    // A report that has seen only some of the places would show too little lag, and too many dead letters.
    auto whole = [this, life = rules_.consumers.life(), done = std::move(done)](absl::StatusOr<Backlogs> all) mutable {
      std::move(done)(phase_ == Phase::kServing && !life.is_over() ? std::move(all) : Backlogs());
    };
    if (phase_ != Phase::kServing) return whole(Backlogs());
    FindLags(&times_of_backlogs_, [this, whole = std::move(whole)](absl::StatusOr<std::vector<GroupLag>> lags) mutable {
      if (!lags.ok()) return whole(lags.status());
      context_.Post([this, lags = *std::move(lags), whole = std::move(whole)]() mutable {
        AddWhatWaitsInTopics({.lags = std::move(lags)}, std::move(whole));
      });
    });
  });
}

void Reports::AddWhatWaitsInTopics(Backlogs backlogs, Done<Backlogs> done) {
  common::NameStep(common::Work::kReports);
  auto slice = [this, backlogs = std::move(backlogs), walk = common::MapWalk<std::string>(),
                done = std::move(done)]() mutable {
    const HeldMessages& held = context_.state.held();
    const auto add = [&](const std::string& name, const std::unique_ptr<Topic>& topic) {
      if (topic->deleting || topic->left || name.starts_with(index::kRetryPrefix)) return;  // Retries are in the lag.
      if (name.starts_with(index::kDeadLetterPrefix)) {
        const Group* const group = context_.state.FindGroup(name.substr(index::kDeadLetterPrefix.size()));
        if (group == nullptr || group->deleting) return;
        backlogs.dead_letters.push_back({group->definition.name, CountDeadLettersIn(*topic, rules_.consumers).waiting});
      } else if (const int64_t timers = held.TimersOf(topic->definition.topic_id);
                 timers > 0 || topic->definition.type == index::TopicType::kDelay) {
        backlogs.delayed.push_back({name, timers});
      }
    };
    const bool goes_on = phase_ == Phase::kServing &&
                         (!held.CountMoreTimers(kLookUpsPerSlice) || !walk.Next(context_.state.topics(), add));
    if (!goes_on) std::move(done)(std::move(backlogs));
    return !goes_on;
  };
  Slices::Run(context_, common::Work::kReports, std::move(slice));
}

void Reports::FindLags(StoreTimes* times, Done<std::vector<GroupLag>> done) {
  common::NameStep(common::Work::kReports);
  if (phase_ != Phase::kServing) return std::move(done)(std::vector<GroupLag>());  // it has no places, or not all
  std::vector<GroupLag> room;
  // So that no slice has to move them all.
  room.reserve(rules_.consumers.size() + std::min(context_.state.groups().size(), size_t{FirstLags::kMaxGroups}) *
                                             std::min(context_.state.topics().size(), FirstLags::kMaxTopics));
  auto slice = [this, times, lags = std::move(room), name = std::string(), begun = std::optional<LagsOfGroup>(),
                without_place = 0, done = std::move(done)]() mutable {
    const bool knows_places = phase_ == Phase::kServing;
    FirstLags first_lags(context_, rules_.consumers, rules_.clients);
    const Ages ages(context_, rules_.member_queues, times);
    const auto& groups = context_.state.groups();
    const common::SliceBudget budget;
    for (auto it = groups.lower_bound(name); it != groups.end(); ++it) {
      Group& group = *it->second;
      if (std::exchange(name, it->first) != it->first) begun.reset();
      if (budget.spent()) return false;
      common::CountVisits(1);
      if (!begun) {
        if (knows_places) rules_.duties()->retry_owners.Update(group);
        begun.emplace(rules_.consumers.IdsOfGroup(name));
      }
      if (!begun->Next(context_, rules_.consumers, ages, budget)) return false;
      begun->MoveTo(context_.state, ages,
                    knows_places ? rules_.duties()->retry_owners.SharesOf(name) : std::span<const RetryShare>(), lags);
      if (!knows_places || without_place == FirstLags::kMaxGroups || !first_lags.HasNoPlace(group)) continue;
      AddFirstLags(first_lags, ages, group, lags);
      ++without_place;
    }
    std::move(done)(std::move(lags));
    return true;
  };
  Slices::Run(context_, common::Work::kReports, std::move(slice));
}

ShardStatus Reports::Status() const {
  ShardStatus status;
  status.name = context_.options.name;
  status.log = context_.log->Stats();
  status.index = context_.env.kv.GetStats();
  status.index.damaged = status.index.damaged || (phase_ == Phase::kDamaged && !context_.state.unreadable());
  if (status.index.damaged) status.index.problem = context_.state.damage().message();
  status.serving = phase_ == Phase::kServing && status.log.fault.ok();
  status.claiming = phase_ == Phase::kClaiming && status.log.fault.ok() &&
                    context_.env.clock.Now() - context_.leads_since > kUsualClaim;
  const bool has_own_health = phase_ == Phase::kServing || phase_ == Phase::kDamaged || phase_ == Phase::kOutdated;
  status.health = status.log.fault;
  status.health.Update(has_own_health ? phase_.health() : phase_.WhyNot());
  status.health = log::HealthWithLog(status.health, status.log, status.serving ? log::Serves::kYes : log::Serves::kNo);
  if (status.health.ok() && !status.index.healthy) status.health = absl::UnavailableError(status.index.problem);
  if (status.health.ok()) status.health = status.log.space;
  if (status.health.ok()) status.health = context_.imbalance;
  status.replicas = context_.log->Replicas();
  status.format_version = context_.state.format_version();
  status.drains = context_.state.drains();
  status.following = phase_ != Phase::kDamaged && status.replicas.following;
  status.term = context_.term;
  status.log_identity = context_.state.log_identity();
  // A drain ends when this is 0, so topics that were set aside count.
  const auto may_go = [](const auto& one) { return !index::WaitsForOperator(*one.second->definition.deleted); };
  status.topics = std::ssize(context_.state.topics()) - rules_.moves.CountLeft() -
                  std::ranges::count_if(context_.state.deleted_topics(), may_go);
  status.groups = static_cast<int64_t>(context_.state.groups().size());
  status.queues = context_.state.queues();
  status.parked_receives = rules_.delivery.parked() + rules_.pulls.parked();
  status.in_flight = rules_.consumers.out();
  status.clients = rules_.clients.size();
  status.undecided_transactions = context_.state.held().counts().halves;
  status.parked_transactions = context_.state.held().counts().parked;
  if (rules_.duties() != nullptr) status.overdue_backlogs = rules_.duties()->retention.overdue().largest();
  status.retention_waits = status.serving && rules_.retention_pause.HoldsBack();
  constexpr absl::Duration kUsualStepOfClock = absl::Minutes(1);
  if (status.serving && status.log.last_time > context_.env.clock.Now() + kUsualStepOfClock)
    status.future_time = absl::ToUnixSeconds(status.log.last_time);
  return status;
}

}  // namespace fulmar::broker
