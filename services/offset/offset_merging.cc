// The part of OffsetCore that merges what shards give back in a cluster that is not finalised to format version 3.
// The shards' side is in broker/merging, whose README says when both can go.
#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::GroupDefinition;
using index::TopicDefinition;

namespace {

absl::Status Conflict(const TopicDefinition& reminded, const TopicDefinition& known) {
  return absl::FailedPreconditionError(
      absl::StrCat("a shard keeps messages of topic '", reminded.name, "' under the id ", reminded.topic_id,
                   ", and the offset service knows topic '", known.name, "' with the id ", known.topic_id,
                   ": one of them was made while the service had lost the other. See \"A topic with two ids\" in "
                   "docs/repair.md"));
}

absl::Status NotClaimedYet() {
  return absl::UnavailableError("the offset service gets the shard's format version with its next claim");
}

using Subscriptions = std::vector<index::SubscriptionDefinition>;

// Those that were stored under the name of a topic or group since it was `created` were meant for it, although the
// service knew a namesake.
Subscriptions StoredSince(absl::Time created, const OffsetState& state, const std::vector<index::SubscriptionId>& ids) {
  Subscriptions since;
  for (const index::SubscriptionId& id : ids) {
    const index::SubscriptionDefinition& stored = *state.subscriptions().Find(id);
    if (!stored.removed && index::TimeOfVersion(stored.version) >= created) since.push_back(stored);
  }
  return since;
}

Subscriptions InheritedBy(const TopicDefinition& topic, const OffsetState& state) {
  const TopicDefinition* const known = state.FindTopic(topic.name);
  if (known == nullptr || !Succeeds(topic, *known)) return {};
  Subscriptions inherited = StoredSince(topic.created, state, state.subscriptions().OfTopic(known->topic_id));
  for (index::SubscriptionDefinition& one : inherited) one.topic_id = topic.topic_id;
  return inherited;
}

Subscriptions InheritedBy(const GroupDefinition& group, const OffsetState& state) {
  const GroupDefinition* const known = state.FindGroup(group.name);
  if (known == nullptr || known->created == group.created) return {};
  Subscriptions inherited = StoredSince(group.created, state, state.subscriptions().OfGroup(group.name));
  for (index::SubscriptionDefinition& one : inherited) index::MoveToGroup(group.created, one);
  return inherited;
}

}  // namespace

template <class Definition>
void OffsetCore::Merge(Definition given, WithStatus done) {
  const std::string object = absl::StrCat(kKindOf<Definition> == index::DeletedRef::kTopic ? "t" : "g", given.name);
  const auto inherited = std::make_shared<Subscriptions>();
  const auto plan = [this, given = std::move(given), inherited](DefinitionCounters& counters) {
    kShardThread.AssertHeld(env_.shard);
    auto planned = PlanTakeBack(given, counters);
    if (planned.ok() && planned->has_value()) *inherited = InheritedBy(given, state_);
    return planned;
  };
  auto finish = [this, inherited, done = std::move(done)](const absl::Status& taken) mutable {
    for (index::SubscriptionDefinition& one : *inherited) PutSubscription(std::move(one), [](const auto&) {});
    std::move(done)(taken);
  };
  Change(object, plan, std::move(finish), WhileRecovering::kAllowed);
}

template void OffsetCore::Merge(TopicDefinition, WithStatus);
template void OffsetCore::Merge(GroupDefinition, WithStatus);

bool OffsetCore::LacksTopic(const TopicDefinition& topic) const {
  const TopicDefinition* const now = state_.FindTopic(topic.name);
  if (now != nullptr && now->topic_id == topic.topic_id) return now->version < topic.version;
  return !state_.WasTopicDeleted(topic);
}

bool OffsetCore::LacksGroup(const GroupDefinition& group) const {
  const GroupDefinition* const now = state_.FindGroup(group.name);
  if (now == nullptr) return !state_.WasGroupDeleted(group);
  if (now->version < group.version) return true;
  // A client has made it anew while this service did not know it, so nobody has chosen its settings.
  const auto made = made_automatically_.find(group.name);
  return made != made_automatically_.end() && made->second == now->version && group.created < now->created &&
         !state_.WasGroupDeleted(group);
}

// It keeps its version. A shard that was away, or that the topic has left, has an outdated definition; with a new
// version, that would win over those that the other shards are about to give back.
PlanResult OffsetCore::PlanTakeBack(TopicDefinition topic, DefinitionCounters& counters) {
  if (topic.deleted) return NotClaimedYet();
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  if (!LacksTopic(topic)) return std::nullopt;
  const TopicDefinition* const by_id = state_.FindTopic(topic.topic_id);
  if (by_id != nullptr && by_id->name != topic.name) return Conflict(topic, *by_id);
  const TopicDefinition* const by_name = state_.FindTopic(topic.name);
  if (by_name != nullptr && by_name->topic_id != topic.topic_id) {
    if (!Succeeds(topic, *by_name)) return Conflict(topic, *by_name);
    // The shard hears of the change, takes over what it can, and asks again.
    if (topic.version <= by_name->version) return std::nullopt;
  }
  if (by_id == nullptr && !made_in_round_.topic_ids.insert(topic.topic_id).second)
    return absl::UnavailableError(absl::StrCat("the id ", topic.topic_id, " is being given"));
  if (by_id == nullptr) NoteLost(topic);
  counters.version = std::max(counters.version, topic.version);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, std::move(topic)})};
}

PlanResult OffsetCore::PlanTakeBack(GroupDefinition group, DefinitionCounters& counters) {
  if (group.id != 0) return NotClaimedYet();
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  if (!LacksGroup(group)) return std::nullopt;
  const GroupDefinition* const now = state_.FindGroup(group.name);
  if (now == nullptr && !state_.RemembersDeletionOfGroup(group.name)) NoteLost(group);
  if (now != nullptr && now->version >= group.version) group.version = NewVersion(counters);
  counters.version = std::max(counters.version, group.version);
  return Planned{log::RecordType::kGroupDefinition, Encode(GroupRecord{counters, std::move(group)})};
}

}  // namespace fulmar::offset
