#include "services/index/deleted.h"

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::index {
namespace {

// It has at most 53 bits, so that JSON keeps it whole, and is never 0.
uint64_t FirstIdOf(const GroupDefinition& group) {
  return (StoredHashOf(absl::StrCat(absl::ToUnixMicros(group.created), " ", group.name)) % (uint64_t{1} << 52)) + 1;
}

}  // namespace

uint64_t IdOf(const GroupDefinition& group) { return group.id != 0 ? group.id : FirstIdOf(group); }

std::string HiddenName(uint64_t id) { return absl::StrCat(kHiddenPrefix, id); }

uint64_t IdInHiddenName(std::string_view name) {
  uint64_t id = 0;
  return IsHiddenName(name) && absl::SimpleAtoi(name.substr(kHiddenPrefix.size()), &id) ? id : 0;
}

TopicDefinition Named(TopicDefinition topic, std::string name) {
  topic.name = std::move(name);
  topic.deleted.reset();
  return topic;
}

GroupDefinition Named(GroupDefinition group, std::string name) {
  const uint64_t id = IdOf(group);
  group.name = std::move(name);
  group.id = id == FirstIdOf(group) ? 0 : id;
  group.deleted.reset();
  return group;
}

Deleted SetAside(std::string name, uint64_t version, absl::Time now) {
  const absl::Time until = name.starts_with(kPopMarkPrefix) ? now : absl::InfiniteFuture();  // A mark has no data.
  return {.name = std::move(name), .version = version, .time = now, .until = until, .is_confirmed = true};
}

}  // namespace fulmar::index
