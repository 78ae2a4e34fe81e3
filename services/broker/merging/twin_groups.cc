// The part of AutoCreate that unites groups with one name, and keeps those that are in use after their deletion.
#include <algorithm>
#include <utility>

#include "services/broker/base/auto_create.h"
#include "services/broker/base/outdated_deletion.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {
namespace {

// If the shard hears of a deletion within this time, what consumers have finished since only raced with it.
constexpr absl::Duration kRacesWithDeletion = absl::Milliseconds(100);

}  // namespace

// If the shard hears of it late, the name may belong to a new group by now, whose consumers are at work here. That one
// takes the places over.
void AutoCreate::OnGroupDeleted(const index::GroupDefinition& gone) {
  const Group* const group = context_.state.FindGroup(gone.name);
  const absl::Time deleted = index::TimeOfVersion(gone.version);
  const bool is_late = context_.env.clock.Now() > deleted + kRacesWithDeletion;
  const bool is_in_use = group != nullptr && !group->deleting && group->definition.version <= gone.version &&
                         (IsDeletionOfGroupOutdated(context_, *group, gone.version, names_.follows_since()) ||
                          (is_late && on_outdated_.has_consumed_since(gone.name, deleted)));
  if (!is_in_use) return DeleteGroup(gone);
  deleted_in_use_.insert(gone.name);
  auto decide = [this, gone, term = context_.term](absl::StatusOr<index::GroupDefinition> now) {
    if (watch_ == nullptr || context_.term != term) return;
    if (now.ok()) OnEvent({.kind = index::DefinitionEvent::kGroup, .group = *std::move(now)});
    deleted_in_use_.erase(gone.name);
    DeleteGroup(gone);
  };
  context_.env.definitions.GetGroup(gone.name,
                                    context_.OnShard<absl::StatusOr<index::GroupDefinition>>(std::move(decide)));
}

void AutoCreate::DeleteGroup(const index::GroupDefinition& gone) {
  Group* group = context_.state.FindGroup(gone.name);
  // A group that was made again has a higher version than the deletion.
  const bool known = group != nullptr && group->definition.version <= gone.version;
  const auto coming = coming_groups_.find(gone.name);
  if (coming != coming_groups_.end() && coming->second.last.version > gone.version) return;
  if (known && !group->deleting && IsDeletionOfGroupOutdated(context_, *group, gone.version, names_.follows_since()))
    return KeepGroup(group->definition, gone.version);
  if (coming != coming_groups_.end()) {
    coming->second.deleted = true;
  } else if (!known || group->deleting) {
    return;
  }
  if (known) {
    FULMAR_LOG(kInfo, "group_deleted_here", {{"shard", context_.options.name}, {"group", gone.name}});
    context_.state.MarkDeleting(*group);
  }
  AppendDeletion(log::RecordType::kGroupDeleted, EncodeGroupDeleted({gone.version, gone.name}));
}

// Its version follows right after the deletion's, so one that was created again since then wins.
void AutoCreate::KeepGroup(index::GroupDefinition group, uint64_t deletion) {
  FULMAR_LOG(kWarn, "group_kept",
             {{"shard", context_.options.name},
              {"group", group.name},
              {"why",
               "it was in use, or this shard took messages for it, before the shard heard of its deletion; delete it "
               "again if nobody needs it"}});
  group.version = deletion + 1;
  Copy(group, [this, group](const absl::Status& logged) {
    if (logged.ok())
      GiveBack({.topics = {}, .groups = {group}});  // otherwise the next leader hears of the deletion again
  });
}

void AutoCreate::Unite(const index::GroupDefinition& known, index::GroupDefinition& heard) {
  if (known.created < heard.created) {
    united_[known.name] = std::exchange(heard.created, known.created);
    ++heard.version;
    return;
  }
  const index::SubscriptionTable& table = context_.state.subscriptions();
  for (const index::SubscriptionId& id : table.OfGroup(known.name)) {
    if (table.FindLive(known, id.topic_id) == nullptr) continue;
    index::SubscriptionDefinition subscription = *table.Find(id);
    index::MoveToGroup(heard.created, subscription);
    ++subscription.version;
    Copy(subscription, [](const absl::Status&) {});
  }
}

void AutoCreate::GiveBack(index::Definitions lost) {
  context_.env.definitions.Remind(std::move(lost), context_.OnShard<absl::StatusOr<std::vector<index::Conflict>>>(
                                                       [this](const auto&) { on_outdated_.give_back(); }));
}

}  // namespace fulmar::broker
