#ifndef FULMAR_INDEX_DELETED_H_
#define FULMAR_INDEX_DELETED_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/time/time.h"
#include "services/index/definitions.h"

// A deletion is a change like any other. The topic or group keeps its id and its data, and gets a hidden name that no
// client can use. Shards copy that definition, and give it back to a service that has lost it. Two rules decide between
// any two definitions, in the offset service and in the shards:
//
// 1. Of two definitions with one id, the later one counts.
// 2. Of two ids with one name, the later one keeps the name. The other one is set aside, and nothing is merged.
namespace fulmar::index {

inline uint64_t IdOf(const TopicDefinition& topic) { return topic.topic_id; }
// It follows from the group's first name and its time of creation, so groups of earlier versions have one too.
uint64_t IdOf(const GroupDefinition& group);

inline constexpr std::string_view kHiddenPrefix = "(deleted) ";
inline bool IsHiddenName(std::string_view name) { return name.starts_with(kHiddenPrefix); }
std::string HiddenName(uint64_t id);
// Returns 0 for any other name.
uint64_t IdInHiddenName(std::string_view name);

// The same topic or group with this name, and not deleted.
TopicDefinition Named(TopicDefinition topic, std::string name);
GroupDefinition Named(GroupDefinition group, std::string name);

// The name by which users know it.
template <class Definition>
const std::string& LastNameOf(const Definition& definition) {
  return definition.deleted ? definition.deleted->name : definition.name;
}

template <class Definition>
Definition Hidden(const Definition& definition, Deleted deleted) {
  Definition hidden = Named(definition, HiddenName(IdOf(definition)));
  hidden.deleted = std::move(deleted);
  return hidden;
}

// Nobody has asked for this deletion, so it waits for an operator. It keeps its version, and any real change wins.
Deleted SetAside(std::string name, uint64_t version, absl::Time now);
template <class Definition>
Definition SetAside(const Definition& definition, absl::Time now) {
  return Hidden(definition, SetAside(LastNameOf(definition), definition.version, now));
}
inline bool WaitsForOperator(const Deleted& deleted) { return deleted.until == absl::InfiniteFuture(); }

// Whether two definitions with the same id are of different topics. The first release counted its ids, and so gave them
// again after a loss of data.
template <class Definition>
bool OnlyShareTheirId(const Definition& one, const Definition& other) {
  return one.created != other.created && LastNameOf(one) != LastNameOf(other);
}

// Whether `one` is a later state of `other`, which has the same id.
template <class Definition>
bool Outranks(const Definition& one, const Definition& other) {
  if (OnlyShareTheirId(one, other)) return false;
  const auto rank = [](const Definition& of) {
    return std::tuple(of.version, of.deleted.has_value(), of.deleted && WaitsForOperator(*of.deleted));
  };
  return rank(one) > rank(other);
}

// Whether `one` keeps the name that `other`, with another id, has too.
template <class Definition>
bool KeepsName(const Definition& one, const Definition& other) {
  return std::pair(one.version, IdOf(one)) > std::pair(other.version, IdOf(other));
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_DELETED_H_
