#include "services/broker/parts/inspection.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/duplicate_id.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/base/store_times.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/busiest_keys.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/members/member_differences.h"
#include "services/broker/parts/lag_facts.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {
namespace {

// What was lost or put aside is no progress.
int64_t DoneBy(const Subscription& subscription) {
  using index::Outcome;
  int64_t done = 0;
  for (const auto& queue : subscription.queues()) {
    const index::Outcomes ended = queue->progress.counts().ended;
    done += ended[Outcome::kAcknowledged] + ended[Outcome::kFiltered] + ended[Outcome::kCompacted] +
            ended[Outcome::kRetried];
  }
  return done;
}

class ShardInspector final : public Inspector {
 public:
  ShardInspector(ShardContext& context, ShardRules& rules)
      : context_(context),
        consumers_(rules.consumers),
        clients_(rules.clients),
        members_(rules.members),
        member_queues_(rules.member_queues),
        capacity_(rules.capacity),
        hold_backs_(rules.hold_backs),
        retry_owners_(rules.duties()->retry_owners) {}

  std::vector<TopicRow> Topics(const std::string& from, size_t max) override {
    std::vector<TopicRow> rows;
    const auto& topics = context_.state.topics();
    const common::SliceBudget budget;
    for (auto it = topics.lower_bound(from); it != topics.end() && rows.size() < max; ++it) {
      if (budget.spent() && !rows.empty()) break;
      common::CountVisits(1 + it->second->queues.size() / 4);
      if (!it->second->deleting && !it->second->left) rows.push_back(RowOf(*it->second));
    }
    return rows;
  }

  std::vector<GroupRow> Groups(const std::string& from, size_t max, Detail detail) override {
    if (detail == Detail::kAll) IndexClients();
    std::vector<GroupRow> rows;
    const auto& groups = context_.state.groups();
    const common::SliceBudget budget;
    for (auto it = groups.lower_bound(from); it != groups.end() && rows.size() < max; ++it) {
      if (budget.spent() && !rows.empty()) break;
      common::CountVisits(2);
      if (!it->second->deleting) rows.push_back(RowOf(*it->second, detail));
    }
    return rows;
  }

  std::vector<GroupRow> ReadersOf(const std::string& name, std::string& from) override {
    const std::string first = std::exchange(from, "");
    const Topic* topic = context_.state.FindTopic(name);
    if (topic == nullptr) return {};
    std::vector<GroupRow> rows;
    const common::SliceBudget budget;
    if (const auto few = FewPossibleReadersOf(*topic)) {
      auto group = few->lower_bound(first);
      for (; group != few->end() && (rows.empty() || !budget.spent()); ++group) AddIfReader(*group, *topic, rows);
      if (group != few->end()) from = *group;
      return rows;
    }
    const auto& groups = context_.state.groups();
    auto it = groups.lower_bound(first);
    for (; it != groups.end() && !budget.spent(); ++it) AddIfReader(it->first, *topic, rows);
    if (it != groups.end()) from = it->first;
    return rows;
  }

  int64_t Delayed() override { return context_.state.held().counts().timers; }

  void BusiestKeys(const std::string& group, Done<std::vector<KeyBacklog>> done) override {
    FindBusiestKeys(context_, consumers_, group, std::move(done));
  }

  absl::StatusOr<std::vector<QueueMove>> PreviewReset(const std::string& group_name, const std::string& topic_name,
                                                      const ResetOffset& reset) override {
    const Group* group = context_.state.FindGroup(group_name);
    const Topic* topic = context_.state.FindTopic(topic_name);
    if (group == nullptr) return errors::ConsumerGroupNotFound(absl::StrCat("group '", group_name, "' does not exist"));
    if (topic == nullptr && !topic_name.empty())
      return errors::TopicNotFound(absl::StrCat("topic '", topic_name, "' does not exist"));

    std::vector<QueueMove> moves;
    Targets targets;
    absl::Status status;
    consumers_.ForEachOfGroup(group_name, [&](const Subscription& subscription) {
      if (subscription.in_use() && (topic == nullptr || subscription.topic == topic))
        status.Update(AddMoves(*group, *subscription.topic, &subscription, reset, targets, moves));
    });
    FULMAR_RETURN_IF_ERROR(status);
    if (moves.empty() && group->definition.mode == index::ConsumeMode::kBroadcast) {
      return errors::BadRequest(absl::StrCat("the broadcast group '", group_name,
                                             "' has no client there; new ones start at the latest message"));
    }
    if (moves.empty() && topic != nullptr)
      FULMAR_RETURN_IF_ERROR(AddMoves(*group, *topic, nullptr, reset, targets, moves));
    std::erase_if(moves,
                  [&](const QueueMove& move) { return ResetLeavesAlone(topic_name, move.topic, move.from, move.to); });
    return moves;
  }

 private:
  using Readings = absl::btree_map<std::string, Reading>;
  using Targets = absl::btree_map<index::QueueId, int64_t>;  // of a reset: the same for all broadcast clients

  // The groups with a place in the topic, and those with classic members, who may read it without one. Nothing: there
  // are too many to list them in each slice.
  std::optional<std::set<std::string>> FewPossibleReadersOf(const Topic& topic) {
    constexpr size_t kFew = 128;
    const uint32_t topic_id = topic.definition.topic_id;
    const std::vector<std::string> classic = members_.SomeGroups(kFew);
    if (classic.size() == kFew || consumers_.CountOfTopic(topic_id) >= kFew) return std::nullopt;
    std::set<std::string> names(classic.begin(), classic.end());
    consumers_.ForEachOfTopic(topic_id, [&names](const Subscription& place) { names.insert(place.group_name()); });
    std::erase_if(names, [this](const std::string& name) { return context_.state.FindGroup(name) == nullptr; });
    return names;
  }

  void AddIfReader(const std::string& group, const Topic& topic, std::vector<GroupRow>& rows) {
    common::CountVisits(1);
    const std::string& name = topic.definition.name;
    Readings readings;
    consumers_.ForEachOfGroup(group, [&](Subscription& subscription) {
      if (subscription.topic == &topic) KeepFurthestBehind(subscription, Detail::kAll, name, readings);
    });
    if (!readings.empty()) {
      rows.push_back({.name = group, .readings = {std::move(readings[name])}});
    } else if (std::ranges::binary_search(UntrackedTopicsOf(group), name)) {
      rows.push_back({.name = group, .untracked_topics = {name}});
    }
  }

  TopicRow RowOf(const Topic& topic) {
    TopicRow row{.name = topic.definition.name,
                 .topic_id = topic.definition.topic_id,
                 .type = topic.definition.type,
                 .queues = static_cast<int32_t>(topic.queues.size())};
    for (const Queue* queue : topic.queues) {
      row.messages += queue->counters.next - queue->counters.min;
      row.end += queue->counters.next;
    }
    const Capacity::Fill fill = capacity_.FillOf(topic);
    if (fill == Capacity::Fill::kOfMessages) row.full_at_messages = topic.definition.capacity.messages;
    if (fill == Capacity::Fill::kOfBytes) row.full_at_bytes = topic.definition.capacity.bytes;
    return row;
  }

  GroupRow RowOf(const Group& group, Detail detail) {
    const index::GroupDefinition& definition = group.definition;
    GroupRow row{
        .name = definition.name, .suspended = definition.suspended, .quota_messages = definition.quota.messages};
    Readings by_topic;
    consumers_.ForEachOfGroup(row.name, [&](Subscription& subscription) {
      KeepFurthestBehind(subscription, detail, subscription.topic_name(), by_topic);
    });
    if (detail == Detail::kAll) {
      AddConsumers(row, by_topic);
      AddWorkers(group, by_topic);
      Differences differences = DifferencesOf(group, consumers_, members_, clients_, client_ids_);
      row.differences = std::move(differences.sentences);
      for (auto& [topic, reading] : by_topic)
        reading.filters_differ = std::ranges::count(differences.topics, topic) > 0;
      row.untracked_topics = UntrackedTopicsOf(row.name);
      if (members_.Has(row.name)) row.duplicate_ids = DuplicateIdsAmong(members_.ClientsOf(row.name));
      CountDeadLetters(row);
    }
    for (auto& [topic, reading] : by_topic) row.readings.push_back(std::move(reading));
    return row;
  }

  // Sorted.
  std::vector<std::string> UntrackedTopicsOf(const std::string& group) const {
    std::set<std::string> names;
    members_.ForEachOf(group, [&](const GroupMember& member) {
      if (!member.is_broadcast) return;
      for (const GroupMember::Topic& topic : member.topics) names.insert(topic.name);
    });
    return {names.begin(), names.end()};
  }

  // A classic member of a broadcast group counts as here for a while after it has left. The others are not behind.
  bool HasLeftOthers(const Subscription& subscription) const {
    const std::string& group = subscription.group_name();
    return subscription.instance != nullptr && members_.Has(group) &&
           !IsConnected(group, subscription.instance->client_id);
  }

  // Only a broadcast group has several subscriptions for one key. The waits of all of them are reported.
  void KeepFurthestBehind(Subscription& subscription, Detail detail, const std::string& key, Readings& readings) {
    if (!CountsInBacklog(subscription) || subscription.topic->left || HasLeftOthers(subscription)) return;
    const auto [kept, is_first] = readings.try_emplace(key);
    Reading& reading = kept->second;
    if (is_first || UnconsumedOf(subscription) > reading.lag)
      reading.of_all = std::exchange(reading, ReadingOf(subscription, detail)).of_all;
    OfAllClients& all = reading.of_all;
    if (subscription.instance != nullptr) all.done.emplace_back(subscription.id, DoneBy(subscription));
    if (detail == Detail::kCounters) return;
    AddFailing(subscription, all.failing);
    for (const HoldBack reason : hold_backs_.Report(subscription)) {
      if (std::ranges::count(all.held_back, reason) == 0) all.held_back.push_back(reason);
    }
  }

  absl::Time WallTimeOf(int64_t steady_ms) const {
    return absl::UnixEpoch() + context_.WallMinusSteady() + absl::Milliseconds(steady_ms);
  }

  bool IsConnected(uint64_t client) const { return clients_.PresenceOf(client) == Presence::kHere; }

  bool IsConnected(const std::string& group, const std::string& client_id) const {
    const auto is_it = [&](uint64_t client) { return IsConnected(client) && clients_.IdOf(client) == client_id; };
    return members_.Find(group, client_id) != nullptr || std::ranges::any_of(clients_.NumbersOf(group), is_it);
  }

  uint64_t FirstReceiverOf(const std::string& group) const {
    for (const uint64_t client : clients_.NumbersOf(group)) {
      if (IsConnected(client)) return client;
    }
    return 0;
  }

  // A retry topic has no new messages, and a member that has left needs no attention. Nor does one that has come back
  // under the same id and failed nothing since.
  void AddFailing(const Subscription& subscription, std::vector<FailingMember>& failing) const {
    if (subscription.topic_name().starts_with(index::kRetryPrefix)) return;
    const std::string& group = subscription.group_name();
    for (const FailureRuns::Run& run : subscription.failures.all()) {
      if (!IsConnected(group, run.client_id) || run.IsOverAt(context_.NowMs())) continue;
      if (WallTimeOf(run.last_ms) < members_.MemberSince(group, run.client_id)) continue;
      failing.push_back({.client_id = run.client_id, .messages = run.messages, .since = WallTimeOf(run.first_ms)});
    }
  }

  Reading ReadingOf(Subscription& subscription, Detail detail) {
    Reading reading{.topic = subscription.topic_name(), .done = DoneBy(subscription), .client = subscription.id};
    reading.selects_channels = subscription.channels() != nullptr;
    reading.is_broadcast = subscription.instance != nullptr;
    reading.queues = static_cast<int32_t>(subscription.topic->queues.size());
    reading.lag = reading.waiting_retry = RetriesNotDue(context_, *subscription.topic);
    for (const auto& queue : subscription.queues()) {
      GroupQueue& progress = queue->progress;
      const int64_t lag = progress.Lag(queue->queue.counters.next);
      reading.lag += lag;
      reading.in_flight += progress.out();
      reading.waiting_retry += queue->WaitingForRetry();
      if (lag > 0) ++reading.busy_queues;
      if (const OrderedQueue* ordered = progress.ordered())
        reading.waiting_in_order += ordered->waiting() + ordered->flights() - ordered->lines() +
                                    ordered->WaitingFromFront(queue->queue.counters.next);
      if (lag > 0 && detail == Detail::kAll) LookAtOldest(*queue, reading);
    }
    if (reading.lag > 0 && !subscription.group->definition.suspended) AddFronts(subscription, detail, reading);
    AddRetries(subscription, reading);
    if (detail == Detail::kCounters) return reading;
    reading.has_no_member = HasNoMember(subscription);
    const Suspects::Outlook suspects = subscription.suspects.OutlookAt(context_.NowMs());
    reading.suspects = suspects.messages;
    if (suspects.time_left && !HasSuspectsWithAbsentClient(subscription)) reading.suspects_need = suspects.time_left;
    AddMissed(subscription, reading);
    reading.has_expired =
        reading.oldest && ExpiredByTopic(subscription.topic->definition, absl::ToUnixMillis(*reading.oldest),
                                         absl::ToUnixMillis(context_.env.clock.Now()));
    for (const Takers::Taker& taker : subscription.takers.all()) {
      if (taker.IsOfGroup()) reading.filters.push_back(taker.filter.ToString());
    }
    return reading;
  }

  void AddMissed(const Subscription& subscription, Reading& reading) const {
    const absl::Time now = context_.env.clock.Now();
    for (const auto& queue : subscription.queues()) {
      reading.missed_and_removed += queue->skipped.removed(now);
      const std::optional<SkippedMessages::Missed> missed = queue->skipped.missed(now);
      if (!missed) continue;
      reading.missed += missed->messages;
      reading.missed_since = std::min(reading.missed_since, missed->first_stored);
    }
  }

  void AddRetries(const Subscription& subscription, Reading& reading) const {
    if (subscription.instance != nullptr) return;
    for (const RetryShare& share : retry_owners_.SharesOf(subscription.group_name())) {
      if (share.owner.topic_id != subscription.topic_id) continue;
      reading.retries.lag += share.lag;
      reading.retries.in_flight += share.in_flight;
      reading.retries.waiting_retry += share.waiting_retry;
      if (share.oldest)
        reading.retries.oldest = std::min(reading.retries.oldest.value_or(*share.oldest), *share.oldest);
    }
  }

  // Whether no living member has named the topic, or asked for its messages.
  bool HasNoMember(Subscription& subscription) const {
    if (subscription.instance != nullptr) return !subscription.instance->here;
    bool is_named = false;
    members_.ForEachOf(subscription.group_name(), [&](const GroupMember& member) {
      if (member.is_broadcast) return;  // It keeps a position of its own.
      is_named =
          is_named || std::ranges::count(member.topics, subscription.topic_name(), &GroupMember::Topic::name) > 0;
    });
    if (is_named) return false;
    // Receivers ask for retries under other topics.
    if (subscription.topic_name().starts_with(index::kRetryPrefix))
      return clients_.NumbersOf(subscription.group_name()).empty();
    const auto has_members = [](const Takers::Taker& taker) { return taker.unheard || !taker.members.empty(); };
    return subscription.waiting.empty() && std::ranges::none_of(subscription.takers.all(), has_members);
  }

  void AddFronts(const Subscription& subscription, Detail detail, Reading& reading) {
    const std::string &group = subscription.group_name(), &topic = subscription.topic_name();
    const bool has_receivers = !subscription.waiting.empty() ||
                               subscription.activity.HasReceivedAfter(context_.NowMs() - times::kReturnsMs) ||
                               reading.in_flight > 0;
    // Classic members read each queue by itself. Receivers read all or none, so one queue stands for all of them.
    const bool has_members = members_.Has(group);
    // The group may have consumers that this shard has not heard of. Receivers ask for retries under other topics.
    const bool is_of_retries = topic.starts_with(index::kRetryPrefix);
    bool looks_for_unread = !has_receivers && (has_members || !is_of_retries);
    for (const auto& queue : subscription.queues()) {
      const int64_t lag = queue->progress.Lag(queue->queue.counters.next), cursor = queue->progress.cursor();
      if (lag == 0 || FirstWaitingIn(*queue) >= queue->queue.counters.next) continue;
      const auto borrower = member_queues_.BorrowerOf(*queue);
      const bool has_begun = queue->progress.flights() > 0 && !queue->progress.has_ready();
      if (!borrower && (has_begun || !looks_for_unread)) continue;
      if (!borrower) looks_for_unread = has_members;
      Front& front = reading.fronts.emplace_back(Front{.kind = Front::Kind::kUnread,
                                                       .message = {.queue = queue->queue.id.queue, .offset = cursor},
                                                       .messages = lag});
      if (borrower && WorksOn(*borrower, *queue)) {
        front.kind = Front::Kind::kFetched;
        front.message.client_id = borrower->client_id;
        front.joined = members_.MemberSince(group, borrower->client_id);
      } else if (borrower || has_members) {
        if (borrower && members_.Find(group, borrower->client_id) != nullptr) front.last_reader = borrower->client_id;
        if (members_.Subscribes(group, topic)) front.joined = members_.SubscribesSince(group, topic);
      } else {
        front.stands_for_shard = true;
        front.messages = reading.lag;
        front.first_receiver = FirstReceiverOf(group);
      }
    }
    AddHeldFronts(subscription, reading);
    if (detail == Detail::kCounters) return;
    for (Front& front : reading.fronts) {
      const SubscribedQueue& queue = subscription.queues().At(front.message.queue);
      const int64_t offset = front.kind == Front::Kind::kHeld ? front.message.offset : FirstWaitingIn(queue);
      front.message.stored = store_times_.At(queue.queue, offset).value_or(context_.env.clock.Now());
      front.has_new_leader = members_.IsNewTo(*subscription.group);
    }
  }

  // A member that gives up a queue does not say so, and drops the answer to its last pull. So one that has fallen
  // silent counts only if it has fetched more than that.
  static bool WorksOn(const MemberQueues::Borrower& member, const SubscribedQueue& queue) {
    constexpr int64_t kUsualAnswer = 32;
    return member.fetched_to - queue.progress.cursor() > (member.is_silent ? kUsualAnswer : 0);
  }

  // Such suspects wait until their client returns or counts as vanished, and nobody knows which it will be.
  bool HasSuspectsWithAbsentClient(const Subscription& subscription) const {
    bool has = false;
    for (const auto& queue : subscription.queues()) {
      queue->progress.ForEachOut([&](const Flight& flight) {
        has = has || (flight.suspicion.is_suspect() && clients_.PresenceOf(flight.client) != Presence::kHere);
      });
    }
    return has;
  }

  // All clients that are gone count as one, which has no id.
  void AddHeldFronts(const Subscription& subscription, Reading& reading) {
    struct Longest {
      const Flight* flight = nullptr;
      int32_t queue = 0;
      int64_t offset = 0, messages = 0;
    };
    absl::btree_map<uint64_t, Longest> by_client;
    for (const auto& queue : subscription.queues()) {
      if (queue->progress.out() == 0) continue;
      common::CountVisits(1 + static_cast<size_t>(queue->progress.flights()) / 64);
      queue->progress.ForEachFlight([&](int64_t offset, const Flight& flight) {
        if (!GroupQueue::CountsAsOut(flight) || flight.acked) return;
        Longest& longest = by_client[IsConnected(flight.client) ? flight.client : 0];
        if (longest.messages++ == 0 || flight.since_ms < longest.flight->since_ms)
          longest = {&flight, queue->queue.id.queue, offset, longest.messages};
      });
    }
    for (const auto& [client, longest] : by_client) {
      const Flight& flight = *longest.flight;
      reading.fronts.push_back({.message = {.queue = longest.queue,
                                            .offset = longest.offset,
                                            .attempt = flight.attempt,
                                            .out_since = WallTimeOf(flight.since_ms),
                                            .client_id = clients_.IdOf(client)},
                                .messages = longest.messages});
      if (!flight.auto_renew) reading.fronts.back().expires = WallTimeOf(flight.until_ms);
    }
  }

  int64_t FirstWaitingIn(const SubscribedQueue& queue) const {
    return broker::FirstWaitingIn(context_.state, member_queues_, queue);
  }

  void LookAtOldest(const SubscribedQueue& subscribed, Reading& reading) {
    const Queue& queue = subscribed.queue;
    const GroupQueue& progress = subscribed.progress;
    const int64_t offset = FirstWaitingIn(subscribed);
    const std::optional<absl::Time> stored = store_times_.At(queue, offset);
    if (!stored) return;
    const absl::Time since = WaitingSince(subscribed, *stored);
    reading.oldest = std::min(reading.oldest.value_or(since), since);
    const Flight* flight = progress.Find(offset);
    if (flight == nullptr || flight->attempt == 0 || (reading.obstacle && reading.obstacle->stored <= *stored)) return;
    reading.obstacle = Obstacle{.queue = queue.id.queue,
                                .offset = offset,
                                .stored = *stored,
                                .attempt = flight->attempt,
                                .client_id = client_ids_[flight->client]};
    if (subscribed.subscription.instance != nullptr) reading.obstacle->client_id = subscribed.subscription.client_id();
    if (flight->state == Flight::State::kOut && !flight->nacked && !flight->ready)
      reading.obstacle->out_since = WallTimeOf(flight->since_ms);
  }

  // One walk over all clients serves all groups.
  void IndexClients() {
    consumers_of_.clear();
    clients_.ForEachMember([this](uint64_t number, const std::string& client_id, const std::string& group) {
      if (IsConnected(number)) consumers_of_[group].insert(client_id);
      client_ids_[number] = client_id;
    });
  }

  void AddConsumers(GroupRow& row, Readings& by_topic) {
    const absl::btree_set<std::string>& receivers = consumers_of_[row.name];
    row.consumers = static_cast<int32_t>(receivers.size());
    for (const GroupMember& member : members_.Describe(row.name)) {
      if (!receivers.contains(member.client.client_id)) ++row.consumers;  // one that pops is both
      for (const GroupMember::Topic& topic : member.topics) {
        const auto reading = by_topic.find(topic.name);
        if (reading == by_topic.end()) continue;
        std::vector<std::string>& filters = reading->second.filters;
        if (std::find(filters.begin(), filters.end(), topic.filter) == filters.end()) filters.push_back(topic.filter);
      }
    }
  }

  // Returns pairs of a topic and a client id, sorted. The shard does not note which guest, such as `fulmarctl receive
  // --exec`, asks for which topic, so each counts in all topics that have had one.
  std::set<std::pair<std::string, std::string>> ReadersAndGuestsOf(const Group& group) {
    const auto members = broker::ReadersOf(group, consumers_, members_, clients_);
    std::set<std::pair<std::string, std::string>> readers(members.begin(), members.end());
    if (group.definition.mode == index::ConsumeMode::kBroadcast) return readers;
    const std::vector<uint64_t> clients = clients_.NumbersOf(group.definition.name);
    consumers_.ForEachOfGroup(group.definition.name, [&](const Subscription& place) {
      if (!place.activity.has_had_guest()) return;
      for (const uint64_t client : clients) {
        if (clients_.IsGuest(client)) readers.emplace(place.topic_name(), clients_.IdOf(client));
      }
    });
    return readers;
  }

  void AddWorkers(const Group& group, Readings& by_topic) {
    if (std::ranges::none_of(by_topic, [](const auto& each) { return each.second.lag > 0; })) return;
    const std::string& name = group.definition.name;
    const absl::btree_set<std::string>& receivers = consumers_of_[name];
    for (const auto& [topic, client_id] : ReadersAndGuestsOf(group)) {
      const auto found = by_topic.find(topic);
      if (found == by_topic.end() || found->second.lag == 0) continue;
      common::CountVisits(1);
      const bool receives = receivers.contains(client_id);  // A member that pops is a receiver too.
      if (receives || members_.Find(name, client_id) != nullptr)
        found->second.workers.push_back({.client_id = client_id, .owns_queues = !receives});
    }
    for (auto& [topic, reading] : by_topic) AddWorkOfWorkers(reading);
  }

  static void AddWorkOfWorkers(Reading& reading) {
    for (const Front& front : reading.fronts) {
      const std::string& id = front.kind == Front::Kind::kUnread ? front.last_reader : front.message.client_id;
      const auto worker = std::ranges::lower_bound(reading.workers, id, {}, &Worker::client_id);
      if (worker == reading.workers.end() || worker->client_id != id) continue;
      if (front.kind == Front::Kind::kHeld) {
        worker->holds += front.messages;
      } else {
        ++worker->busy_queues;
      }
    }
  }

  void CountDeadLetters(GroupRow& row) {
    const Topic* topic = context_.state.FindTopic(index::DeadLetterTopicOf(row.name));
    if (topic == nullptr) return;
    const DeadLetterCounts counts = CountDeadLettersIn(*topic, consumers_);
    row.dead_letters = counts.stored;
    row.waiting_dead_letters = counts.waiting;
  }

  // `subscription` is null if the group has no progress in the topic yet.
  absl::Status AddMoves(const Group& group, const Topic& topic, const Subscription* subscription,
                        const ResetOffset& reset, Targets& targets, std::vector<QueueMove>& moves) {
    for (size_t i = 0; i < topic.queues.size(); ++i) {
      const Queue& queue = *topic.queues[i];
      if (!targets.contains(queue.id)) {
        FULMAR_ASSIGN_OR_RETURN(targets[queue.id], ResetTarget(context_, queue, reset));
      }
      const int64_t to = targets[queue.id];
      const SubscribedQueue* const own = QueueIn(subscription, queue.id.queue);
      QueueMove move = own != nullptr ? MoveOf(queue, own->progress, to)
                                      : MoveOf(queue, GroupQueue(consumers_.BeginOf(group, queue)), to);
      move.topic = topic.definition.name;
      if (own != nullptr && own->progress.channels() != nullptr) AddUnread(queue, *own->progress.channels(), move);
      if (topic.definition.retention.latest_of_key) move.approximate = true;
      if (subscription != nullptr && subscription->instance != nullptr)
        move.client_id = subscription->instance->client_id;
      moves.push_back(std::move(move));
    }
    return absl::OkStatus();
  }

  // A reset also moves the channels that nobody subscribes to.
  void AddUnread(const Queue& queue, const ChannelQueue& progress, QueueMove& move) {
    const ChannelQueue::Unread unread = progress.UnreadAround(move.to);
    move.skipped += move.skipped_unread = unread.below;
    move.again = std::max<int64_t>(0, move.again - unread.from_there);
    move.approximate |= !unread.is_exact;
    move.from = std::min(move.from, unread.first);
    move.way_back = store_times_.At(queue, move.from).value_or(context_.env.clock.Now());
  }

  //   done done │ open done open │ open done open      skipped: 2, again: 1
  //           from               to
  QueueMove MoveOf(const Queue& queue, const GroupQueue& progress, int64_t to) {
    const int64_t end = queue.counters.next, from = progress.cursor(), lag = progress.Lag(end);
    QueueMove move{.queue = queue.id.queue,
                   .from = from,
                   .to = to,
                   .way_back = store_times_.At(queue, from).value_or(context_.env.clock.Now())};
    const int64_t done_above = end - from - lag;
    int64_t done_between = to == end ? done_above : 0;
    for (int64_t offset = from; offset < to && done_between < done_above; ++offset) {
      if (--steps_left_ < 0) {
        move.approximate = true;
        done_between += std::min(done_above - done_between, to - offset);  // groups work from the front
        break;
      }
      if (progress.Done(offset)) ++done_between;
    }
    move.skipped = std::max<int64_t>(0, to - from - done_between);
    move.again = end - to - (lag - move.skipped);
    return move;
  }

  ShardContext& context_;
  Consumers& consumers_;
  const ClientTable& clients_;
  const GroupMembers& members_;
  const MemberQueues& member_queues_;
  Capacity& capacity_;
  const HoldBacks& hold_backs_;
  const RetryOwners& retry_owners_;
  absl::btree_map<std::string, absl::btree_set<std::string>> consumers_of_;  // ids of receivers, by group
  absl::btree_map<uint64_t, std::string> client_ids_;                        // by their number
  int64_t steps_left_ = 10'000;  // of a preview; in an ordered queue, each may read the index
  StoreTimes store_times_{context_.state};
};

}  // namespace

void LookInto(ShardContext& context, ShardRules& rules, Done<Inspector*> look) {
  common::NameStep(common::Work::kReports);
  ShardInspector inspector(context, rules);
  std::move(look)(&inspector);
}

absl::Status CheckReset(ShardContext& context, ShardRules& rules, const std::string& group, const std::string& topic,
                        const ResetOffset& reset) {
  FULMAR_ASSIGN_OR_RETURN(const auto moves, ShardInspector(context, rules).PreviewReset(group, topic, reset));
  int64_t again = 0, skipped = 0;
  for (const Inspector::QueueMove& move : moves) {
    again += move.again;
    skipped += move.skipped;
  }
  return reset.check(again, skipped);
}

}  // namespace fulmar::broker
