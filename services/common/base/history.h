#ifndef FULMAR_COMMON_HISTORY_H_
#define FULMAR_COMMON_HISTORY_H_

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "services/common/base/ids.h"

namespace fulmar {

// Who a log is. A restore or a recovery begins a new history, whose parent is that of the data from which it goes on.
// Logs store this from format version 4 on. In each field, 0 means that it is not known.
struct History {
  uint64_t cluster = 0;
  uint64_t id = 0;  // Random.
  uint64_t parent = 0;
  Term first_term = {};  // Only if a restore or recovery has begun it.
  friend bool operator==(const History&, const History&) = default;
};

// A log in one of its terms.
//
// The term of a new history jumps, so that it fences the leaders of the old one. Older formats store nothing else, so
// their histories are derived from these jumps. No other file computes with terms.
struct Epoch {
  History history = {};
  Term term = {};
};

// Whether the history has begun with a restore or recovery.
bool IsRestored(const Epoch& epoch);
// Whether what a log has from the term `then` is older than its last restore or recovery.
bool IsBeforeRestore(Term then, const Epoch& now);
// Whether a log that was seen `then` has been restored or recovered since. A return to the parent is no restore.
bool WasRestoredSince(const Epoch& then, const Epoch& now);

inline bool IsParentOf(const History& parent, const History& child) {
  return parent.id != 0 && parent.id == child.parent;
}
inline bool AreOfTwoClusters(const History& one, const History& other) {
  return one.cluster != 0 && other.cluster != 0 && one.cluster != other.cluster;
}

// Of two histories of one cluster, the earlier one is the parent, or else the one with the lower terms.
enum class Kinship : uint8_t { kSame, kEarlier, kLater, kUnrelated };
// What `one` is to `other`.
Kinship KinshipOf(const Epoch& one, const Epoch& other);

// The term with which a history goes on from `last`. Histories with different choices get different terms.
Term FirstTermByChoice(Term last, uint64_t choice);
// The same with the time as the choice. Without one, it is the jump of version 0.1.0.
Term FirstTermByTime(Term last, std::optional<absl::Time> now);
// What tells the folders of a log's histories apart in a bucket. 0: the first one, or one that 0.1.0 has begun.
int64_t NumberInBuckets(Term term);
// Whether a log can have come from one term to the other, by elections and restores.
bool CanReach(Term from, Term to);

}  // namespace fulmar

#endif  // FULMAR_COMMON_HISTORY_H_
