#include "services/broker/groups/starts/broadcast_starts.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "services/broker/groups/backlog.h"
#include "services/broker/groups/removed_messages.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/groups/suspects.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// Returns the progress that begins no later than `limit`, and keeps the attempts of the predecessor's open messages.
// Without those, a message that kills its consumer would kill one successor after the other for ever.
index::QueueProgress InheritedFrom(const GroupQueue& predecessor, int64_t limit, absl::Duration wall_minus_steady) {
  index::QueueProgress progress;
  predecessor.Save(wall_minus_steady, progress);
  for (index::InFlight& message : progress.in_flight) {
    if (message.acknowledged) continue;
    message.invisible_until = absl::InfinitePast();
    message.auto_renew = false;
    message.waiting_retry = true;
    message.batch = 0;
  }
  const std::vector<index::InFlight> flights = progress.in_flight;
  index::CutAt(limit, progress);
  for (const index::InFlight& message : flights) {
    if (message.offset < limit || message.acknowledged) continue;
    // Ordered progress has flights only below its cursor, where every other message would count as done.
    if (progress.ordered && message.offset != progress.cursor) break;
    if (progress.ordered) ++progress.cursor;
    progress.in_flight.push_back(message);
  }
  return progress;
}

// The predecessor may not count as vanished yet, so its messages do not know that nobody may have seen them.
void InheritBlame(const GroupQueue& predecessor, const index::QueueProgress& inherited,
                  const index::RetryPolicy& policy, GroupQueue& own) {
  for (const index::InFlight& message : inherited.in_flight) {
    const Flight* const before = predecessor.Find(message.offset);
    Flight* const flight = own.FindForBlame(message.offset);
    if (before == nullptr || flight == nullptr || !before->auto_renew || !GroupQueue::CountsAsOut(*before)) continue;
    Blame(*flight, std::max<int64_t>(2, predecessor.out()), policy);  // It may have had messages of other queues.
    if (std::exchange(flight->excused, false) && flight->attempt > 0) --flight->attempt;
  }
}

// A place that no newcomer needs ends when its messages go, by the retention or because the topic leaves the shard.
// One that nobody has succeeded outlasts the retention, because its client may come for the messages that are left.
bool HasEnded(const Subscription& place, const std::string& shard) {
  if (place.instance->here || place.succession->counts()) return false;
  if (index::FindClosed(place.topic->definition, shard) != nullptr) return true;
  const auto is_at_oldest = [](const auto& own) { return own->progress.cursor() <= own->queue.counters.min; };
  const auto was_cut = [](const auto& own) { return own->queue.counters.min > 0; };
  return place.succession->standing() == index::Standing::kSucceeded &&
         std::ranges::all_of(place.queues(), is_at_oldest) && std::ranges::any_of(place.queues(), was_cut);
}

// Unless somebody has chosen a start, that is the group's creation.
absl::Time StartOfFirstClient(const ShardContext& context, const index::GroupDefinition& group, const Topic& topic) {
  const auto* const stored = context.state.subscriptions().FindLive(group, topic.definition.topic_id);
  if (stored != nullptr && stored->origin == index::SubscriptionOrigin::kOperator) return stored->start;
  return group.earliest_was_chosen ? absl::InfinitePast() : group.created;
}

// The old messages of a compacted topic are its state, which each client needs.
bool NeedsState(const Group& group, const Topic& topic) {
  return topic.definition.retention.latest_of_key && group.definition.from != index::StartFrom::kLatest;
}

// So a newcomer with a wider filter gets what its predecessor has skipped. Without a vacant place, that is most
// likely the client that has run longest.
void InheritSkipped(const std::vector<Subscription*>& others, const Subscription* taken, Subscription& own) {
  const auto rank = [taken](const Subscription* place) {
    return std::tuple(place != taken, !place->instance->here, place->id);
  };
  const Subscription* const predecessor = std::ranges::min(others, {}, rank);
  for (const auto& queue : own.queues()) {
    if (const SubscribedQueue* const theirs = QueueIn(predecessor, queue->number))
      queue->skipped = SkippedMessages::Decode(theirs->skipped.Encode());
  }
}

}  // namespace

void BroadcastStarts::EnterConnectedClients(const std::string& group) {
  const Group* const found = context_.state.FindGroup(group);
  if (found == nullptr || found->definition.mode != index::ConsumeMode::kBroadcast) return;
  for (const std::string& client_id : clients_.MembersOf(group)) {
    if (instances_.Find(group, BroadcastInstances::IdOf(client_id)) != nullptr) continue;
    const auto instance = instances_.Enter(group, client_id, context_.NowMs());
    if (instance.ok()) (*instance)->owed_since_ms = context_.NowMs();  // else its receives are refused, too
  }
}

absl::StatusOr<Subscription*> BroadcastStarts::Enter(Group& group, Topic& topic, const ClientRef& client,
                                                     Consumers::Subscribes when) {
  const std::string& name = group.definition.name;
  const uint32_t topic_id = topic.definition.topic_id;
  FULMAR_ASSIGN_OR_RETURN(BroadcastInstances::Instance* const instance,
                          instances_.Enter(name, client.client_id, context_.NowMs()));
  instance->has_no_session = client.has_no_session;
  instance->is_member = client.guest == ClientRef::Guest::kNo;
  const bool is_known = consumers_.Find(name, topic_id, instance->id) != nullptr;
  Subscription& own = consumers_.Ensure(group, topic, instance, when);
  own.succession->NoteReturn();
  ReportRemovedMeanwhile(own);
  if (is_known) return &own;

  own.succession->came_ms_ = context_.NowMs();
  const Places others = PlacesBeside(own);
  // A client that has read the deleted topic is no newcomer, and leaves the vacant places to those who are.
  const Subscription* const taken =
      instance->deleted_topics.contains(own.topic_name()) ? nullptr : TakeVacantPlace(others, *instance);
  if (taken != nullptr) ReportRemovedMeanwhile(*taken);
  const bool gets_all = FollowsReaderOfDeletedTopic(own, taken) || NeedsState(group, topic);
  const absl::Time since = gets_all ? absl::InfinitePast() : absl::InfiniteFuture();
  if (!others.empty()) {
    GoBack(own, PossiblePredecessors(others, taken), taken, since);
    if (instance->is_member) InheritSkipped(others, taken, own);
    ReleaseTakenPlaces(others);
  } else if (Subscription* const shared = consumers_.Find(name, topic_id)) {  // from before its change of mode
    GoBack(own, {shared}, nullptr, since);
  } else {
    GoBack(own, {}, nullptr, std::min(since, StartOfFirstClient(context_, group.definition, topic)));
  }
  return &own;
}

void BroadcastStarts::ReportRemovedMeanwhile(const Subscription& place) {
  if (const uint64_t lost = std::exchange(place.succession->removed_meanwhile_, 0); lost > 0)
    context_.observer().OnLost(place.topic_name(), place.group_name(), lost);
}

void BroadcastStarts::BeginReaderElsewhere(Subscription& own) {
  const auto has_passed_some = [](const auto& queue) { return queue->progress.cursor() > queue->queue.counters.min; };
  if (std::ranges::any_of(own.queues(), has_passed_some))
    GoBack(own, PossiblePredecessors(PlacesBeside(own), nullptr), nullptr, absl::InfiniteFuture());
}

BroadcastStarts::Places BroadcastStarts::PlacesBeside(const Subscription& own) {
  Places places;
  instances_.ForEachOf(own.group_key, [&](const BroadcastInstances::Instance& other) {
    Subscription* const place = consumers_.Find(own.group_key, own.topic_id, other.id);
    if (place != nullptr && place != &own) places.push_back(place);
  });
  return places;
}

// The client that has stopped last is the most likely predecessor, and older places are left to expire.
// A guest succeeds no member, whose true successor would then miss what the guest has acknowledged.
Subscription* BroadcastStarts::TakeVacantPlace(const Places& places, const BroadcastInstances::Instance& newcomer) {
  const auto recency = [](const Subscription* place) { return std::pair(place->instance->seen_ms, place->id); };
  Subscription* last = nullptr;
  for (Subscription* const place : places) {
    if (!place->succession->counts() || place->succession->taken_ms_ || clients_.SpokeMs(place->client_id())) continue;
    if (place->instance->is_member && !newcomer.is_member) continue;
    if (last == nullptr || recency(last) < recency(place)) last = place;
  }
  if (last != nullptr) last->succession->taken_ms_ = context_.NowMs();
  return last;
}

bool BroadcastStarts::FollowsReaderOfDeletedTopic(const Subscription& own, const Subscription* taken) {
  const std::string& topic = own.topic_name();
  if (own.instance->deleted_topics.erase(topic) > 0) return true;
  // Such a reader has a vacant place at the topic's beginning, which is left behind like any other.
  if (context_.env.clock.Now() - own.topic->definition.created > context_.options.broadcast_retention) return false;
  bool has_taken = taken != nullptr, is_missing = false;
  instances_.ForEachOf(own.group_key, [&](BroadcastInstances::Instance& other) {
    if (!other.deleted_topics.contains(topic) || consumers_.Find(own.group_key, own.topic_id, other.id) != nullptr)
      return;
    is_missing = true;
    if (!has_taken && !clients_.SpokeMs(other.client_id)) has_taken = other.deleted_topics.erase(topic) > 0;
  });
  return is_missing;
}

BroadcastStarts::Places BroadcastStarts::PossiblePredecessors(Places places, const Subscription* taken) const {
  const auto is_possible = [&](const Subscription* place) {
    if (place->succession->counts() || clients_.SpokeMs(place->client_id())) return true;
    // A newcomer that finds no vacant place may be the true successor, whose place an additional client has taken.
    return taken == nullptr && place->succession->standing() == index::Standing::kSucceeded &&
           absl::Milliseconds(context_.NowMs() - place->instance->seen_ms) < context_.options.broadcast_retention;
  };
  std::erase_if(places, [&](const Subscription* place) { return place == taken || !is_possible(place); });
  return places;
}

void BroadcastStarts::GoBack(Subscription& own, const Places& others, const Subscription* taken, absl::Time since) {
  consumers_.BeginAgain(own, [&](SubscribedQueue& queue) {
    const int64_t own_start = queue.progress.cursor();
    if (own_start <= queue.queue.counters.min) return false;
    int64_t limit = own_start;
    if (since != absl::InfiniteFuture()) limit = std::min(limit, StartOf(context_, since, queue.queue));
    for (const Subscription* const place : others)
      limit = std::min(limit, CursorIn(*place, static_cast<size_t>(queue.number)));
    const SubscribedQueue* const theirs = QueueIn(taken, queue.number);
    index::QueueProgress progress;
    progress.cursor = limit;
    if (theirs != nullptr) progress = InheritedFrom(theirs->progress, limit, context_.WallMinusSteady());
    if (index::LowestOpen(progress) >= own_start && progress.in_flight.empty()) return false;

    queue.queue.NoteRewind(queue.queue.counters.min);
    consumers_.Restore(queue, progress);
    if (theirs != nullptr) InheritBlame(theirs->progress, progress, own.group->definition.retry, queue.progress);
    PassRemovedMessages(queue);
    return true;
  });
}

void BroadcastStarts::NoteAbsences(const Places& places) {
  const int64_t now_ms = context_.NowMs();
  int64_t last_seen_ms = INT64_MIN;
  for (const Subscription* const place : places)
    last_seen_ms = std::max(last_seen_ms, place->instance->here ? INT64_MAX : place->instance->seen_ms);
  for (const Subscription* const place : places) {
    Succession& succession = *place->succession;
    succession.was_among_last_ = place->instance->seen_ms + times::kSeenIsStoredMs >= last_seen_ms;
    if (place->instance->here) {
      ReportRemovedMeanwhile(*place);  // A classic client that has a place returns without Enter().
      const std::optional<int64_t> spoke_ms = clients_.SpokeMs(place->client_id());
      if (spoke_ms && spoke_ms > succession.taken_ms_) succession.NoteReturn();
    } else if (last_seen_ms == INT64_MAX && succession.counts()) {
      if (!succession.missed_since_ms_) succession.missed_since_ms_ = now_ms;
      if (absl::Milliseconds(now_ms - *succession.missed_since_ms_) >= context_.options.broadcast_retention)
        succession.Set(index::Standing::kLeftBehind);
    }
  }
}

void BroadcastStarts::ReleaseTakenPlaces(const Places& places) {
  std::optional<int64_t> last_taken_ms;
  for (const Subscription* const place : places) {
    if (place->succession->counts()) last_taken_ms = std::max(last_taken_ms, place->succession->taken_ms_);
  }
  if (!last_taken_ms) return;
  // The newcomer may continue a client that has said nothing since, and then the taken place is still vacant.
  const auto may_be_missing = [&](const Subscription* place) {
    const Succession& succession = *place->succession;
    if (!succession.counts() || succession.taken_ms_) return false;
    const std::optional<int64_t> spoke_ms = clients_.SpokeMs(place->client_id());
    return !spoke_ms || (*spoke_ms <= *last_taken_ms && succession.came_ms_ < *last_taken_ms);
  };
  if (std::ranges::any_of(places, may_be_missing)) return;
  for (const Subscription* const place : places) {
    if (place->succession->counts() && place->succession->taken_ms_)
      place->succession->Set(index::Standing::kSucceeded);
  }
}

std::vector<const Subscription*> BroadcastStarts::Sweep(absl::FunctionRef<void(SubscribedQueue&)> save) {
  absl::btree_map<std::pair<std::string_view, uint32_t>, Places> by_group_and_topic;
  instances_.ForEach([&](const std::string& group, const BroadcastInstances::Instance& instance) {
    consumers_.ForEachOfInstance(group, instance.id, [&](Subscription& place) {
      by_group_and_topic[{place.group_key, place.topic_id}].push_back(&place);
    });
  });
  std::vector<const Subscription*> ended;
  for (const auto& [key, places] : by_group_and_topic) {
    NoteAbsences(places);
    ReleaseTakenPlaces(places);
    for (const Subscription* const place : places) {
      if (HasEnded(*place, context_.options.name)) {
        ended.push_back(place);
      } else if (std::exchange(place->succession->is_unsaved_, false) && !place->queues().empty()) {
        save(place->queues().first());
      }
    }
  }
  return ended;
}

}  // namespace fulmar::broker
