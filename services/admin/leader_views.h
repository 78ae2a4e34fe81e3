#ifndef FULMAR_ADMIN_LEADER_VIEWS_H_
#define FULMAR_ADMIN_LEADER_VIEWS_H_

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "fulmar/admin/v1/admin.pb.h"

// What a list of replicas says about their leader.
namespace fulmar::admin {

// How often a call about replicas has been passed on. A follower that is asked for a list without this header answers
// with its own view.
inline constexpr char kHopsHeader[] = "fulmar-hops";

// Null: the list names none.
inline const v1::Replica* LeaderIn(const v1::ShardReplicas& log) {
  const auto leader = std::ranges::find(log.replicas(), v1::REPLICA_ROLE_LEADER, &v1::Replica::role);
  return leader == log.replicas().end() ? nullptr : &*leader;
}

// Only the leader knows how the replicas are. Any other replica calls all but itself inactive.
inline bool IsLeadersView(const v1::ShardReplicas& log) {
  const v1::Replica* const leader = LeaderIn(log);
  return leader != nullptr && leader->active();
}

// Who leads after a transfer to the replica `to` (0: to any other one), by the lists from before it and from now.
// Returns nothing while the election is not over. Errors: Unavailable (an unwanted replica has won).
inline std::optional<absl::StatusOr<uint64_t>> OutcomeOfTransfer(const v1::ShardReplicas& before,
                                                                 const v1::ShardReplicas& now, uint64_t to) {
  const uint64_t old = LeaderIn(before) == nullptr ? 0 : LeaderIn(before)->id();
  const v1::Replica* const leader = LeaderIn(now);
  const bool needs_election = to == 0 || to != old;
  if (leader == nullptr || (needs_election && now.term() <= before.term())) return std::nullopt;
  if (to == 0 ? leader->id() != old : leader->id() == to) return leader->id();
  return absl::UnavailableError(
      absl::StrCat("replica ", leader->id(), " has won the election in ", now.shard(), " instead; try again"));
}

inline absl::Status NoLeaderAfterTransfer(const std::string& shard) {
  return absl::DeadlineExceededError(absl::StrCat(
      "the leader of ", shard, " has stepped down, but no new one is known; see `fulmarctl cluster status`"));
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_LEADER_VIEWS_H_
