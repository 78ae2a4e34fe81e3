#ifndef FULMAR_MIRROR_POSITIONS_H_
#define FULMAR_MIRROR_POSITIONS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/common/files/files.h"
#include "services/mirror/checkpoint.h"
#include "services/mirror/plan.h"
#include "services/mirror/queue_scan.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// How a group's place in one topic of Fulmar differs from that in RocketMQ, in messages.
struct GroupProgress {
  bool has_moved = false;
  int64_t repeats = 0;   // It has consumed them in RocketMQ, and would get them again.
  int64_t replayed = 0;  // The same, but because of a reset in Fulmar.
  int64_t ahead = 0;     // They are done in Fulmar, but a reset in RocketMQ has opened them again.
  int64_t direct = 0;    // They were sent to Fulmar, and wait there for its move. There may be more.
  bool skips = false;    // Somebody has ended messages in Fulmar that it has not consumed in RocketMQ.
};

// Keeps the groups of one topic where they are in RocketMQ, until they move to Fulmar.
//
// A group has moved once it has had a member in Fulmar, or has acknowledged a message there. A file says so to the
// copies of all topics, and only the operator deletes it. A group that has not moved is only moved forward. After a
// reset in Fulmar, it stays until it consumes more in RocketMQ.
//
// Borrows: the target, the files, and the notes of the topic's checkpoint. Threads: one at a time.
class PositionCopy {
 public:
  using ByGroup = std::map<std::string, Positions>;

  // `moved_dir` exists.
  PositionCopy(Target& target, common::Files& files, std::string moved_dir, std::map<std::string, GroupNote>& notes)
      : target_(target), files_(files), moved_dir_(std::move(moved_dir)), notes_(notes) {}

  // `save_notes` makes the notes durable. Returns false if a group was
  // changed in Fulmar meanwhile, so that another turn is needed.
  absl::StatusOr<bool> Turn(const std::vector<TargetQueue>& queues, const ByGroup& consumed,
                            absl::FunctionRef<absl::Status()> save_notes);

  const std::map<std::string, GroupProgress>& progress() const { return progress_; }
  std::string MovedFileOf(const std::string& group) const;

 private:
  // What the last scan of a queue has found. It holds while the group has `done` so many offsets there.
  struct Scanned {
    int64_t done = -1, end = 0;
    QueueScan::Start resume;
    bool has_seen_enough = false;
    bool was_reset = false;  // So the group has stayed where it was.
    int64_t repeats = 0;
  };
  // A group in one queue, during one turn.
  struct Part {
    const TargetQueue& queue;
    Target::GroupPlace place;
    Scanned& scanned;
    bool was_changed = place.done != scanned.done;  // by somebody else, as far as this process knows
    std::optional<QueueScan> scan = {};
    std::vector<Target::Consumed> requests = {};
  };
  // A group during one turn.
  struct Group {
    const std::string& name;
    const Positions& consumed;
    GroupNote& note;
    std::vector<Part> parts = {};
    GroupProgress progress = {};
  };

  absl::Status Look(const std::vector<TargetQueue>& queues, Group& group);
  absl::StatusOr<bool> IsUsedInFulmar(const Group& group);
  void PlanScans(Group& group);
  absl::Status NotePositions(Group& group);
  absl::Status NoteSkips(Group& group);
  absl::Status Scan(const std::vector<TargetQueue>& queues, std::vector<Group>& groups);
  absl::StatusOr<bool> Move(Group& group, Part& part);
  static void Count(Group& group);

  Target& target_;
  common::Files& files_;
  const std::string moved_dir_;
  std::map<std::string, GroupNote>& notes_;
  ByGroup scanned_for_;
  std::map<std::pair<std::string, std::string>, Scanned> scanned_;  // by group and queue
  std::set<std::pair<std::string, std::string>> skipping_;
  std::map<std::string, GroupProgress> progress_;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_POSITIONS_H_
