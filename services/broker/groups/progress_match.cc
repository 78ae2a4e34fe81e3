#include "services/broker/groups/progress_match.h"

#include <cstdint>

namespace fulmar::broker {
namespace {

// No group has this id, because theirs have at most 53 bits.
constexpr uint64_t kIdOfNamesake = uint64_t{1} << 62;

// Returns the id for a copy from the time when every group still had its first name, or 0 if nothing here tells.
uint64_t IdOfFirstOwner(const ShardState& state, const Group* named, const index::QueueProgress& copy) {
  if (named == nullptr || index::IsHiddenName(copy.group)) return index::IdInHiddenName(copy.group);
  const bool has_first_name = named->definition.id == 0;
  const bool is_later = copy.generation > state.subscriptions().GenerationOf(named->definition, copy.topic_id);
  return has_first_name || !is_later ? index::IdOf(named->definition) : kIdOfNamesake;
}

}  // namespace

void MatchProgress(ShardState& state, index::QueueProgress& copy) {
  if (copy.topic_id == 0) return;  // Such a row is a note.
  const Group* group = state.FindStoredGroup(copy.group);
  if (copy.group_id == 0) copy.group_id = IdOfFirstOwner(state, group, copy);
  if (group == nullptr) group = state.FindStoredGroup(copy.group_id);
  if (group == nullptr) return;
  copy.group = group->definition.name;
  const uint64_t generation = state.subscriptions().GenerationOf(group->definition, copy.topic_id);
  copy.deleted |= !IsProgressOf(*group, copy) || (copy.generation != 0 && copy.generation < generation);
}

}  // namespace fulmar::broker
