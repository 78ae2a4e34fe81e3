#include "services/index/notes/lineage.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::broker {
namespace {

constexpr size_t kLeadersInLineage = 256;  // 6 kB

}  // namespace

index::QueueProgress EmptyLineage() {
  index::QueueProgress lineage;
  lineage.group = index::kLineageGroup;
  return lineage;
}

void AddLeader(uint64_t id, LogPosition from, index::QueueProgress& lineage) {
  if (lineage.members.size() >= kLeadersInLineage) lineage.members.erase(lineage.members.begin());
  lineage.members.push_back(
      {.expression = absl::StrCat(absl::Hex(id)), .max_bytes = static_cast<uint64_t>(from.value)});
  ++lineage.sequence;
}

std::optional<LogPosition> ForkOf(const index::QueueProgress& own, const index::QueueProgress& other) {
  const auto& ours = own.members;
  const auto& theirs = other.members;
  const auto shared = std::find_first_of(theirs.rbegin(), theirs.rend(), ours.begin(), ours.end());
  if (theirs.empty()) return std::nullopt;
  // The logs are equal up to where the earlier of the two next leaders began. That also holds if the other has no next
  // one: its last leader may have gone on in a copy that was lost.
  const auto our_next = shared == theirs.rend() ? ours.begin() : std::find(ours.begin(), ours.end(), *shared) + 1;
  std::optional<uint64_t> fork;
  if (shared != theirs.rbegin()) fork = shared.base()->max_bytes;
  if (our_next != ours.end()) fork = std::min(fork.value_or(our_next->max_bytes), our_next->max_bytes);
  if (!fork.has_value()) return std::nullopt;
  return LogPosition{static_cast<int64_t>(*fork)};
}

}  // namespace fulmar::broker
