#ifndef FULMAR_LOG_REPLICAS_ROSTER_KEEPER_H_
#define FULMAR_LOG_REPLICAS_ROSTER_KEEPER_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/status/statusor.h"
#include "services/log/api/replicated_log.h"
#include "services/log/format/raft_state.h"

namespace fulmar::log {

// A member is an id and a data folder. Raft knows only ids, so this decides whose messages it gets to see.
//
//   unknown ──it has applied the newest roster──► heard ──the leader's next change──► bound ──removed──► unknown
//
// A learner gets its vote only when it is bound. So whoever counts that vote also knows the folder, and a folder that
// was replaced never votes again. Borrows: the state. Threads: the shard's.
class RosterKeeper {
 public:
  explicit RosterKeeper(const RaftState& state) : state_(state) {}

  Standing StandingFor(uint64_t receiver) const;
  enum class Verdict : uint8_t {
    kMember,
    kEarlierHistory,  // The sender must hear of this replica's term, which stops it.
    kLaterHistory,    // This replica must stop, unless it is empty.
    kOtherLog,
    kOtherFolder,  // The sender has the id of a member, but not its folder.
    kReplaced,     // The sender knows that this replica's id belongs to another folder.
  };
  Verdict Judge(uint64_t sender, Term term, const Standing& standing) const;
  bool IsMeantForOtherFolder(const Standing& standing) const {
    return standing.folder_of_receiver != 0 && standing.folder_of_receiver != state_.folder;
  }

  // ---- the leader
  void Hear(uint64_t sender, const Standing& standing);
  void JoinCluster(uint64_t cluster) { cluster_ = cluster; }
  // Both of these count only until the next change of members or of the leader.
  void ForgetHeard() {
    heard_.clear();
    cluster_ = 0;
  }
  bool HasNews() const;
  // The roster that goes with these changes. `random` names a history that has no id yet.
  // Errors: AlreadyExists (a retired id), Unavailable (a learner was not heard yet), ResourceExhausted.
  absl::StatusOr<Roster> After(const std::vector<MemberChange>& changes, uint64_t random) const;

 private:
  uint64_t FolderOf(uint64_t id) const;
  bool IsOfHistory(const Standing& standing) const { return standing.history.id == state_.roster.history.id; }

  const RaftState& state_;
  std::map<uint64_t, uint64_t> heard_;  // Folders that the roster lacks.
  uint64_t cluster_ = 0;                // The one that the log is to join.
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_ROSTER_KEEPER_H_
