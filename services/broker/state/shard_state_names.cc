// The part of ShardState in which topics and groups get their names, and lose them.
#include <memory>
#include <utility>

#include "services/broker/state/records.h"
#include "services/broker/state/shard_state.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

// Everything else of a topic is kept under its id.
void ShardState::RenameTopic(const index::TopicDefinition& to, LogPosition record, Changes& changes) {
  if (const auto other = topics_.find(to.name); other != topics_.end()) RemoveTopic(other, record, changes);
  const std::string from = std::exchange(topics_by_id_.at(to.topic_id)->definition.name, to.name);
  std::unique_ptr<Topic> topic = std::move(topics_.extract(from).mapped());
  topics_[to.name] = std::move(topic);
  deleted_topics_.erase(to.topic_id);
  batch_.Delete(index::TopicKey(from));
  changes.deleted_topics.emplace_back(from, to.topic_id);
  changes.renamed_topics.push_back(to.topic_id);
}

Group* ShardState::FindStoredGroup(uint64_t id) {
  const auto group = groups_by_id_.find(id);
  return group == groups_by_id_.end() ? nullptr : group->second;
}

Group* ShardState::FindStoredGroup(std::string_view name) {
  const auto group = TableOfGroup(name).find(name);
  return group == TableOfGroup(name).end() ? nullptr : group->second.get();
}

void ShardState::StoreGroup(index::GroupDefinition definition, LogPosition record, Changes& changes) {
  std::unique_ptr<Group>& group = TableOfGroup(definition.name)[definition.name];
  if (group) groups_by_id_.erase(index::IdOf(group->definition));
  if (!group) group = std::make_unique<Group>(Group{.number = ++groups_added_});
  groups_by_id_[index::IdOf(definition)] = group.get();
  batch_.Put(index::GroupKey(definition.name), index::EncodeStored(record, index::Encode(definition)));
  definitions_version_ = std::max(definitions_version_, definition.version);
  if (!definition.deleted) changes.groups.push_back(definition.name);
  group->definition = std::move(definition);
  group->copy = record;
}

std::unique_ptr<Group> ShardState::TakeGroup(const std::string& name, Changes& changes) {
  const ProgressId first{name, {}, "", 0};
  for (auto row = logged_progress_.lower_bound(first); row != logged_progress_.end() && row->first.group == name;
       row = logged_progress_.lower_bound(first)) {
    EraseLoggedOf(name, row->first.queue.topic_id);
  }
  auto taken = TableOfGroup(name).extract(name);
  if (taken.empty()) return nullptr;
  UnmarkDeleting(*taken.mapped());
  groups_by_id_.erase(index::IdOf(taken.mapped()->definition));
  batch_.Delete(index::GroupKey(name));
  changes.deleted_groups.push_back(name);
  return std::move(taken.mapped());
}

absl::Status ShardState::ApplyGroup(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(index::GroupDefinition definition, DecodeGroupCopy(record.body.view()));
  StoreGroup(std::move(definition), record.position, changes);
  return absl::OkStatus();
}

absl::Status ShardState::ApplyGroupDeleted(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(const GroupDeleted deleted, DecodeGroupDeleted(record.body.view()));
  definitions_version_ = std::max(definitions_version_, deleted.version);
  subscriptions_.RemoveGroup(deleted.name, batch_);
  TakeGroup(deleted.name, changes);
  return absl::OkStatus();
}

// The leader logs the progress again under the new name. Until then, the offset service has it.
absl::Status ShardState::ApplyGroupRenamed(const log::AppliedRecord& record, Changes& changes) {
  FULMAR_ASSIGN_OR_RETURN(GroupRenamed renamed, DecodeGroupRenamed(record.body.view()));
  subscriptions_.RenameGroup(renamed.from, renamed.to.name, batch_);
  if (FindStoredGroup(renamed.from) != nullptr && FindStoredGroup(renamed.to.name) != nullptr)
    TakeGroup(renamed.to.name, changes);
  if (std::unique_ptr<Group> group = TakeGroup(renamed.from, changes)) {
    group->number = ++groups_added_;
    TableOfGroup(renamed.to.name)[renamed.to.name] = std::move(group);  // Its places still point to it.
    changes.renamed_groups.emplace_back(renamed.from, renamed.to.name);
  }
  StoreGroup(std::move(renamed.to), record.position, changes);
  return absl::OkStatus();
}

}  // namespace fulmar::broker
