#ifndef FULMAR_OFFSET_DEFINITIONS_ROUNDS_H_
#define FULMAR_OFFSET_DEFINITIONS_ROUNDS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/definitions/planned.h"
#include "services/offset/shards/recovery.h"

namespace fulmar::offset {

// What the changes of one round have taken, and the state does not show yet.
struct Round {
  DefinitionCounters counters;
  absl::btree_set<uint32_t> topic_ids = {};   // of new topics
  size_t groups = 0;                          // that are new
  absl::btree_set<uint64_t> taken_back = {};  // ids of topics and groups
};

// It may be asked several times for one change.
using Plan = absl::AnyInvocable<PlanResult(Round&)>;

// One request to change a definition.
struct Change {
  std::string object;  // A round has only one change of each.
  Plan plan;
  index::DoneStatus finish;
  bool runs_while_recovering = false;
  absl::Duration waits_until = absl::InfiniteDuration();  // for shards, by the steady clock; Rounds sets it
};
inline std::string ObjectOf(index::DeletedRef::Kind kind, const std::string& name) {
  return (kind == index::DeletedRef::kTopic ? "t" : "g") + name;
}

// Changes definitions in rounds. The records of a round share one sync, and the next round begins when they are
// applied. So each plan sees a state that has all earlier changes of its object, and no record is in vain.
//
// Owns:    the changes that wait for their round or for shards, and what the records under way are deleting.
// Borrows: everything given. Threads: the shard executor.
// Invariant: a round begins only when the last one is applied.
class Rounds {
 public:
  // `on_name_left` runs when a topic or group has lost its name.
  Rounds(const Context& context, Leadership& leadership, Appender& appender, const Recovery& recovery,
         std::function<void()> on_name_left)
      : context_(context),
        leadership_(leadership),
        appender_(appender),
        recovery_(recovery),
        on_name_left_(std::move(on_name_left)) {}

  // This one is for a request that Leadership has just admitted. The change may finish inside the call.
  void Add(Change change);
  // This one is for all other callers.
  void Post(Change change);
  // Begins a round if one may begin.
  void Run();
  // Puts the changes that wait for shards back in line.
  void ResumeWaiting();
  // Finishes all changes that have no record yet, with the leadership's refusal.
  void RefuseAll();

  // Nothing may be stored for these, because its record would follow their deletion and stay for ever.
  bool IsEndingGroup(const std::string& name) const { return ending_groups_.contains(name); }
  bool IsEndingTopic(uint32_t topic_id) const { return ending_topics_.contains(topic_id); }
  uint64_t changes() const { return changes_; }

 private:
  // Returns false if the round is over.
  bool RunChange(Change change, Round& round);
  void Append(Change change, Planned planned);
  void WaitForShards(Change change, absl::Status refusal);

  const Context& context_;
  Leadership& leadership_;
  Appender& appender_;
  const Recovery& recovery_;
  const std::function<void()> on_name_left_;
  std::deque<Change> line_;
  std::vector<Change> waiting_for_shards_;
  bool is_planning_ = false;
  size_t records_ = 0;  // of this round, under way
  absl::btree_set<std::string> ending_groups_;
  absl::btree_set<uint32_t> ending_topics_;
  uint64_t changes_ = 0;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_ROUNDS_H_
