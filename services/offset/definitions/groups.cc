#include "services/offset/definitions/groups.h"

#include <optional>
#include <utility>

#include "services/common/base/status.h"

namespace fulmar::offset {

using index::GroupDefinition;

void Groups::Get(const std::string& name, index::Done<GroupDefinition> done) const {
  const GroupDefinition* const group = context_.state.FindGroup(name);
  if (group == nullptr || group->deleted) return std::move(done)(NoSuchGroup(name));
  std::move(done)(*group);
}

void Groups::List(index::Done<std::vector<GroupDefinition>> done) const {
  context_.ReadDefinitions("g", [done = std::move(done)](absl::StatusOr<const OffsetState*> state) mutable {
    if (!state.ok()) return std::move(done)(state.status());
    std::move(done)((*state)->Groups());
  });
}

void Groups::ChangeAndGet(const std::string& name, Plan plan, index::Done<GroupDefinition> done) {
  auto finish = [this, name, done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    Get(name, std::move(done));
  };
  rounds_.Add({ObjectOf(index::DeletedRef::kGroup, name), std::move(plan), std::move(finish)});
}

void Groups::Ensure(GroupDefinition group, Creation creation, index::Done<GroupDefinition> done) {
  const std::string name = group.name;
  ChangeAndGet(
      name, [this, group = std::move(group), creation](Round& round) { return PlanNew(group, creation, round); },
      std::move(done));
}

PlanResult Groups::PlanNew(GroupDefinition group, Creation creation, Round& round) const {
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  FULMAR_RETURN_IF_ERROR(CheckFitsFormat(group, context_.state));
  if (context_.state.FindGroup(group.name) != nullptr) return std::nullopt;
  if (PlanResult wait = names_.AwaitFree(index::DeletedRef::kGroup, group.name); !IsNothing(wait)) return wait;
  const size_t groups = context_.state.GetSizes().groups + round.groups;
  if (creation == Creation::kAutomatic && groups >= context_.options.max_auto_groups)
    return TooMany("group", group.name, groups);
  ++round.groups;
  group.id = 0;
  group.deleted.reset();
  group.created = context_.Now();
  return WithNewVersion(std::move(group), round);
}

void Groups::Update(GroupDefinition group, index::Done<GroupDefinition> done) {
  const std::string name = group.name;
  ChangeAndGet(
      name, [this, group = std::move(group)](Round& round) { return PlanUpdate(group, round); }, std::move(done));
}

PlanResult Groups::PlanUpdate(GroupDefinition group, Round& round) const {
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  FULMAR_RETURN_IF_ERROR(CheckFitsFormat(group, context_.state));
  const GroupDefinition* const now = context_.state.FindGroup(group.name);
  if (now == nullptr) return NoSuchGroup(group.name);
  group.version = now->version;
  group.created = now->created;
  group.id = now->id;
  group.deleted.reset();
  if (group == *now) return std::nullopt;
  return WithNewVersion(std::move(group), round);
}

// Until a shard has called, nobody knows whether the cluster is new or this service has lost its data. A low version
// lets a shard's group keep its name.
Planned Groups::WithNewVersion(GroupDefinition group, Round& round) const {
  group.version = context_.state.is_new() ? ++round.counters.version : context_.NewVersion(round.counters);
  return {log::RecordType::kGroupDefinition, Encode(GroupRecord{round.counters, std::move(group)})};
}

}  // namespace fulmar::offset
