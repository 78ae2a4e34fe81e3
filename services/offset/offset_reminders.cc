// The part of OffsetCore that gets definitions back from the shards, after the service was started with older data or
// with none.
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

struct OffsetCore::Reminder {
  index::Definitions known;
  size_t topics = 0, groups = 0;  // so many were looked at
  size_t left = 1;                // one more while changes are asked for
  absl::Status status;
  std::vector<index::Conflict> conflicts;
  index::Done<std::vector<index::Conflict>> done;
  void Count(const std::string& name, const absl::Status& taken) {
    if (absl::IsFailedPrecondition(taken))
      conflicts.push_back({name, std::string(taken.message())});
    else
      status.Update(taken);
    if (--left > 0) return;
    if (status.ok())
      std::move(done)(std::move(conflicts));
    else
      std::move(done)(status);
  }
};

void OffsetCore::Remind(index::Definitions known, index::Done<std::vector<index::Conflict>> done) {
  RemindSome(std::make_shared<Reminder>(Reminder{.known = std::move(known), .done = std::move(done)}));
}

void OffsetCore::RemindSome(std::shared_ptr<Reminder> reminder) {
  WhenLeading([this, answer = std::move(reminder)](const absl::Status& status) {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return answer->Count("", status);
    const common::SliceBudget budget;
    index::Definitions& known = answer->known;
    const auto take_back = [&](std::string_view kind, auto definition) {
      kShardThread.AssertHeld(env_.shard);
      ++answer->left;
      const std::string name = definition.name;
      const auto inherited = std::make_shared<Subscriptions>();
      const auto plan = [this, definition = std::move(definition), inherited](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        auto planned = PlanTakeBack(definition, counters);
        if (planned.ok() && planned->has_value()) *inherited = InheritedBy(definition, state_);
        return planned;
      };
      const auto finish = [this, answer, name, inherited](const absl::Status& taken) {
        for (index::SubscriptionDefinition& one : *inherited) PutSubscription(std::move(one), [](const auto&) {});
        answer->Count(name, taken);
      };
      Change(absl::StrCat(kind, name), plan, finish, WhileRecovering::kAllowed);
    };
    while (answer->topics < known.topics.size() && !budget.spent()) {
      common::CountVisits(2);
      TopicDefinition& topic = known.topics[answer->topics++];
      if (LacksTopic(topic)) take_back("t", std::move(topic));
    }
    while (answer->groups < known.groups.size() && !budget.spent()) {
      common::CountVisits(2);
      GroupDefinition& group = known.groups[answer->groups++];
      if (LacksGroup(group)) take_back("g", std::move(group));
    }
    if (budget.spent()) return RemindSome(answer);
    common::Discard(known.topics, env_.reader);
    common::Discard(known.groups, env_.reader);
    answer->Count("", absl::OkStatus());
  });
}

void OffsetCore::AcceptLoss(std::string log, index::DoneStatus done) {
  WhenLeading([this, log = std::move(log), done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (status.ok()) status = recovery_.Accept(log);
    if (!status.ok()) return std::move(done)(std::move(status));
    StoreRecovery(state_.format_version(), std::move(done));
  });
}

void OffsetCore::StoreRecovery(uint32_t format_version, WithStatus done) {
  const bool is_stored = recovery_records_ == 0 && recovery_.record() == state_.recovery();
  if (is_stored || std::max(format_version, state_.format_version()) < kFormatWithLastingFilters)
    return std::move(done)(absl::OkStatus());
  ++recovery_records_;
  auto finish = [this, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    --recovery_records_;
    std::move(done)(std::move(status));
  };
  PassGate([this, finish = std::move(finish)](absl::Status gate) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!gate.ok()) return finish(std::move(gate));
    Append(log::RecordType::kRecovery, Encode(recovery_.record()), std::move(finish));
  });
}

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
absl::StatusOr<std::optional<OffsetCore::Planned>> OffsetCore::PlanTakeBack(TopicDefinition topic,
                                                                            DefinitionCounters& counters) {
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
  if (by_id == nullptr) {
    recovery_.OnOwnLoss();
    recovery_.OnShardsNamed(index::HoldersOf(topic));
    StoreRecovery(state_.format_version(), [](const absl::Status&) {});
  }
  counters.version = std::max(counters.version, topic.version);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, std::move(topic)})};
}

absl::StatusOr<std::optional<OffsetCore::Planned>> OffsetCore::PlanTakeBack(GroupDefinition group,
                                                                            DefinitionCounters& counters) {
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  if (!LacksGroup(group)) return std::nullopt;
  const GroupDefinition* const now = state_.FindGroup(group.name);
  if (now == nullptr && !state_.RemembersDeletionOfGroup(group.name)) {
    recovery_.OnOwnLoss();
    StoreRecovery(state_.format_version(), [](const absl::Status&) {});
  }
  if (now != nullptr && now->version >= group.version) group.version = NewVersion(counters);
  counters.version = std::max(counters.version, group.version);
  return Planned{log::RecordType::kGroupDefinition, Encode(GroupRecord{counters, std::move(group)})};
}

}  // namespace fulmar::offset
