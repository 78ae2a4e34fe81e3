#include "services/log/replicas/roster_keeper.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace fulmar::log {

uint64_t RosterKeeper::FolderOf(uint64_t id) const {
  for (const auto* const folders : {&state_.roster.folders, &heard_}) {
    if (const auto found = folders->find(id); found != folders->end()) return found->second;
  }
  return 0;
}

Standing RosterKeeper::StandingFor(uint64_t receiver) const {
  const auto bound = state_.roster.folders.find(receiver);
  return {.history = state_.roster.history,
          .folder = state_.folder,
          .members_index = state_.members_index,
          .folder_of_receiver = bound == state_.roster.folders.end() ? 0 : bound->second};
}

// Of two replicas with one history, the one that has applied the later change of members is right.
RosterKeeper::Verdict RosterKeeper::Judge(uint64_t sender, Term term, const Standing& standing) const {
  const Kinship kinship = KinshipOf({standing.history, term}, state_.epoch());
  if (kinship == Kinship::kLater) return Verdict::kLaterHistory;
  if (kinship == Kinship::kEarlier && term < state_.term) return Verdict::kEarlierHistory;
  if (kinship != Kinship::kSame) return Verdict::kOtherLog;
  if (state_.roster.history.id == 0) return Verdict::kMember;
  const bool is_of_history = IsOfHistory(standing);
  if (is_of_history && standing.members_index >= state_.members_index && IsMeantForOtherFolder(standing))
    return Verdict::kReplaced;
  if (is_of_history && standing.members_index > state_.members_index) return Verdict::kMember;
  const uint64_t folder = FolderOf(sender);
  return folder == 0 || folder == standing.folder ? Verdict::kMember : Verdict::kOtherFolder;
}

void RosterKeeper::Hear(uint64_t sender, const Standing& standing) {
  const bool is_current = IsOfHistory(standing) && standing.members_index == state_.members_index;
  if (!is_current || standing.history.id == 0 || standing.folder == 0 || FolderOf(sender) != 0) return;
  if (std::ranges::count(state_.voters, sender) + std::ranges::count(state_.learners, sender) > 0)
    heard_[sender] = standing.folder;
}

bool RosterKeeper::HasNews() const {
  const History& history = state_.roster.history;
  return history.id == 0 || !heard_.empty() || (cluster_ != 0 && cluster_ != history.cluster);
}

absl::StatusOr<Roster> RosterKeeper::After(const std::vector<MemberChange>& changes, uint64_t random) const {
  Roster roster = state_.roster;
  if (roster.history.id == 0) roster.history.id = random | 1;
  if (cluster_ != 0) roster.history.cluster = cluster_;
  roster.folders[state_.node_id] = state_.folder;
  roster.folders.insert(heard_.begin(), heard_.end());
  for (const MemberChange& change : changes) {
    if (change.kind == MemberChange::Kind::kRemove) {
      roster.folders.erase(change.id);
      if (change.retires) roster.retired.insert(change.id);
    } else if (roster.retired.contains(change.id)) {
      return absl::AlreadyExistsError(absl::StrCat("replica ", change.id, " of '", state_.shard_name,
                                                   "' was replaced by `fulmarctl node replace`, so its id is retired. "
                                                   "Switch that machine off, or give it an id that none has had"));
    } else if (change.kind == MemberChange::Kind::kAddVoter && !roster.folders.contains(change.id) &&
               std::ranges::count(state_.voters, change.id) == 0) {
      return absl::UnavailableError(absl::StrCat("replica ", change.id, " has not caught up with the members: wait"));
    }
  }
  // The other half is kept for the folders.
  if (EncodeRoster({.retired = roster.retired}).size() > kMaxRosterBytes / 2 ||
      EncodeRoster(roster).size() > kMaxRosterBytes)
    return absl::ResourceExhaustedError(
        absl::StrCat("'", state_.shard_name, "' cannot remember more members; it has ", state_.roster.retired.size(),
                     " retired ids. Use `fulmarctl shard replace`, which retires none"));
  return roster;
}

}  // namespace fulmar::log
