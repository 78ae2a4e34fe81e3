#include "services/broker/groups/broadcast_starts.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "services/broker/base/attempts.h"
#include "services/broker/groups/removed_messages.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// A new leader knows only roughly when a client was last seen.
constexpr int64_t kEndedTogetherMs = times::kRestartMs + times::kSeenIsStoredMs;

bool IsYoung(const ShardContext& context, const index::TopicDefinition& topic) {
  return context.env.clock.Now() - topic.created < absl::Milliseconds(times::kRestartMs);
}

// Any client may have read the earlier topic, on another shard or under another leader. Until the deletions before a
// topic have arrived, it may be one that was created again.
bool WasJustCreatedAgain(const ShardContext& context, const index::TopicDefinition& topic) {
  const auto is_of_its_name = [&](const auto& deletion) {
    return deletion.first == topic.name && topic.created - deletion.second < context.options.broadcast_retention;
  };
  return IsYoung(context, topic) &&
         (context.deletions_heard_to < topic.version || std::ranges::any_of(context.deleted_lately, is_of_its_name));
}

// Only the offset service remembers a deletion from before this leader, and it may have been restored since.
bool MayHaveBeenCreatedAgain(const ShardContext& context, const index::TopicDefinition& topic) {
  return IsYoung(context, topic) && topic.created < context.leads_since;
}

bool HasUnfinished(const Subscription* place) {
  return std::ranges::any_of(place->queues(),
                             [](const auto& queue) { return queue->progress.cursor() < queue->queue.counters.next; });
}

// Keeps those that have ended together with the last one, which comes first.
void KeepLastCohort(std::vector<Subscription*>& gone) {
  const auto seen_ms = [](const Subscription* place) { return place->instance->seen_ms; };
  std::ranges::stable_sort(gone, std::greater(), seen_ms);
  while (!gone.empty() && seen_ms(gone.front()) - seen_ms(gone.back()) > kEndedTogetherMs) gone.pop_back();
}

// What is out at a single predecessor is open for its successor.
index::QueueProgress InheritedFrom(const std::vector<GroupQueue*>& places, absl::Duration wall_minus_steady) {
  index::QueueProgress progress;
  if (places.size() > 1) {
    progress.cursor = std::ranges::min(places, {}, &GroupQueue::cursor)->cursor();
    return progress;
  }
  places.front()->Save(wall_minus_steady, progress);
  for (index::InFlight& message : progress.in_flight) {
    if (message.acknowledged) continue;
    message.invisible_until = absl::InfinitePast();
    message.auto_renew = false;
    message.waiting_retry = true;
    message.batch = 0;
  }
  return progress;
}

// The predecessor may not count as vanished yet, so its messages do not know that nobody may have seen them.
void InheritBlame(const GroupQueue& predecessor, const index::QueueProgress& inherited,
                  const index::RetryPolicy& policy, GroupQueue& own) {
  for (const index::InFlight& message : inherited.in_flight) {
    const Flight* const before = predecessor.Find(message.offset);
    Flight* const flight = own.FindForBlame(message.offset);
    if (before == nullptr || flight == nullptr) continue;
    flight->suspect = before->suspect;
    flight->alone = before->alone;
    flight->lone_tries = before->lone_tries;
    if (before->auto_renew && before->state == Flight::State::kOut && !before->nacked && !before->ready)
      Blame(*flight, /*with_others=*/true, policy);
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
  const int64_t now_ms = context_.NowMs();
  const std::string& name = group.definition.name;
  Subscription* const known =
      consumers_.Find(name, topic.definition.topic_id, BroadcastInstances::IdOf(client.client_id));
  // The stream of a dead client goes on asking.
  if (known != nullptr && client.by_stream &&
      clients_.LifeSince(client.client_id, now_ms, now_ms) == ClientTable::Life::kEnded)
    return &consumers_.Ensure(group, topic, known->instance, when);
  FULMAR_ASSIGN_OR_RETURN(BroadcastInstances::Instance* const instance,
                          instances_.Enter(name, client.client_id, now_ms));
  Subscription& own = consumers_.Ensure(group, topic, instance, when);
  own.succession->LeaveCohort();
  if (known != nullptr) return &own;
  own.succession->Begin(now_ms);
  const bool has_read_it = instance->deleted_topics.erase(own.topic_name()) > 0;
  if (!has_read_it) ChoosePredecessors(own);
  // A silent predecessor may turn out to live, and the client then begins at its own start.
  const bool has_predecessors = !own.succession->predecessors().empty();
  const bool from_oldest =
      has_read_it || WasJustCreatedAgain(context_, topic.definition) ||
      (!has_predecessors && (HasHostReadDeletedTopic(own) || MayHaveBeenCreatedAgain(context_, topic.definition)));
  if (from_oldest) {
    for (const auto& queue : own.queues()) queue->own_start_ = queue->queue.counters.min;
  }
  if (from_oldest || has_predecessors) BeginAgain(own);
  return &own;
}

bool BroadcastStarts::HasHostReadDeletedTopic(const Subscription& own) {
  bool has_taken = false, has_read = false;
  instances_.ForEachOf(own.group_key, [&](BroadcastInstances::Instance& other) {
    if (has_taken || !other.deleted_topics.contains(own.topic_name())) return;
    if (!BroadcastInstances::IsSameHost(other.client_id, own.instance->client_id)) return;
    has_read = true;
    // One that seems connected may still come for the topic itself.
    has_taken = !clients_.Connected(other.client_id) && other.deleted_topics.erase(own.topic_name()) > 0;
  });
  return has_read;
}

std::vector<Subscription*> BroadcastStarts::PlacesOfHost(const std::string& group, uint32_t topic_id,
                                                         std::string_view client_id) {
  std::vector<Subscription*> places;
  instances_.ForEachOf(group, [&](const BroadcastInstances::Instance& other) {
    if (!BroadcastInstances::IsSameHost(other.client_id, client_id)) return;
    if (Subscription* const place = consumers_.Find(group, topic_id, other.id)) places.push_back(place);
  });
  return places;
}

bool BroadcastStarts::MayInheritBacklog(const Group& group, const Topic& topic, std::string_view client_id,
                                        const std::vector<int64_t>& arrival) {
  const auto is_behind = [&arrival](const auto& queue) {
    return queue->number < std::ssize(arrival) &&
           queue->progress.cursor() < arrival[static_cast<size_t>(queue->number)];
  };
  const auto has_backlog = [&](const Subscription* place) {
    return !clients_.Connected(place->client_id()) && !place->succession->is_succeeded() &&
           std::ranges::any_of(place->queues(), is_behind);
  };
  return std::ranges::any_of(PlacesOfHost(group.definition.name, topic.definition.topic_id, client_id), has_backlog);
}

void BroadcastStarts::ChoosePredecessors(Subscription& own) {
  Succession& succession = *own.succession;
  const int64_t now_ms = context_.NowMs();
  std::vector<Subscription*> gone, silent, taken;
  bool has_neighbour = false;
  for (Subscription* const place : PlacesOfHost(own.group_key, own.topic_id, own.client_id())) {
    if (place == &own) continue;
    const auto life = clients_.LifeSince(place->instance->client_id, succession.since_ms(), now_ms);
    if (life == ClientTable::Life::kShown || place->id > own.id) {
      has_neighbour = true;
    } else if (!place->succession->is_succeeded()) {
      (life == ClientTable::Life::kEnded ? gone : silent).push_back(place);
    } else if (succession.since_ms() - place->instance->seen_ms <= kEndedTogetherMs && HasUnfinished(place)) {
      taken.push_back(place);
    }
  }
  // The only client of a host has had no other place than the last one.
  if (!has_neighbour && silent.empty() && gone.size() <= 1) taken.clear();
  KeepLastCohort(gone);
  // Idle ones may belong to the same cohort, so a doubt lasts until they have shown what they are, too.
  const bool has_backlog =
      !taken.empty() || std::ranges::any_of(silent, HasUnfinished) || std::ranges::any_of(gone, HasUnfinished);
  const bool is_in_doubt = !silent.empty() && (succession.is_in_doubt() || has_backlog);
  std::vector<uint64_t> predecessors;
  std::vector<Succession*> cohort;
  for (const Subscription* const place : gone) {
    predecessors.push_back(place->id);
    cohort.push_back(place->succession.get());
  }
  for (const Subscription* const place : taken) predecessors.push_back(place->id);
  if (is_in_doubt) {
    for (const Subscription* const place : silent) predecessors.push_back(place->id);
  } else if (!cohort.empty()) {
    Succession::TakePlace(cohort, own.id);
  }
  succession.Follow(std::move(predecessors), is_in_doubt);
}

void BroadcastStarts::BeginAgain(Subscription& own) {
  consumers_.BeginAgain(own, [&](SubscribedQueue& queue) {
    std::vector<GroupQueue*> places;
    for (const uint64_t predecessor : own.succession->predecessors()) {
      const Subscription* const before = consumers_.Find(predecessor);
      SubscribedQueue* const theirs = before == nullptr ? nullptr : before->queues().Find(queue.number);
      if (theirs != nullptr) places.push_back(&theirs->progress);
    }
    if (!places.empty()) {
      index::QueueProgress inherited = InheritedFrom(places, context_.WallMinusSteady());
      // The stream of a dead predecessor goes on taking messages, or passing over them.
      index::CutAt(queue.own_start_, inherited);
      consumers_.Restore(queue, inherited);
      InheritBlame(*places.front(), inherited, own.group->definition.retry, queue.progress);
    }
    if (const uint64_t lost = PassRemovedMessages(queue); lost > 0 && !own.start_is_in_doubt())
      context_.observer().OnLost(own.topic_name(), own.group_name(), lost);
  });
}

void BroadcastStarts::Decide(absl::FunctionRef<void(SubscribedQueue&)> moved,
                             absl::FunctionRef<void(Subscription&)> decided) {
  const auto decide = [&](Subscription& own) {
    if (!own.start_is_in_doubt()) return;
    const std::vector<uint64_t> before = own.succession->predecessors();
    ChoosePredecessors(own);
    if (own.succession->predecessors() != before) {
      BeginAgain(own);
      for (const auto& queue : own.queues()) moved(*queue);
    }
    if (!own.start_is_in_doubt()) decided(own);
  };
  instances_.ForEach([&](const std::string& group, const BroadcastInstances::Instance& instance) {
    consumers_.ForEachOfInstance(group, instance.id, decide);
  });
}

void BroadcastStarts::NoteLastReaders() {
  absl::btree_map<std::pair<const Group*, uint32_t>, int64_t> last_seen_ms;  // only for looking up
  std::vector<Subscription*> places;
  instances_.ForEach([&](const std::string& group, const BroadcastInstances::Instance& instance) {
    consumers_.ForEachOfInstance(group, instance.id, [&](Subscription& place) {
      int64_t& last_ms = last_seen_ms.try_emplace({place.group, place.topic_id}, INT64_MIN).first->second;
      last_ms = std::max(last_ms, instance.here ? INT64_MAX : instance.seen_ms);
      places.push_back(&place);
    });
  });
  for (Subscription* const place : places) {
    place->succession->was_among_last_ =
        place->instance->seen_ms + times::kSeenIsStoredMs >= last_seen_ms.at({place->group, place->topic_id});
  }
}

std::vector<const Subscription*> BroadcastStarts::FindSucceeded() {
  std::vector<const Subscription*> places;
  instances_.ForEach([&](const std::string& group, BroadcastInstances::Instance& instance) {
    if (instance.here || context_.NowMs() - instance.seen_ms < BroadcastInstances::kSucceededMs) return;
    const size_t before = places.size();
    bool has_other_places = !instance.deleted_topics.empty();
    consumers_.ForEachOfInstance(group, instance.id, [&](const Subscription& place) {
      if (place.succession->is_succeeded()) places.push_back(&place);
      has_other_places = has_other_places || !place.succession->is_succeeded();
    });
    if (places.size() > before && !has_other_places) instance.succeeded = true;
  });
  return places;
}

}  // namespace fulmar::broker
