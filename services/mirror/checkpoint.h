#ifndef FULMAR_MIRROR_CHECKPOINT_H_
#define FULMAR_MIRROR_CHECKPOINT_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/mirror/origin.h"
#include "services/mirror/sides.h"

namespace fulmar::mirror {

// The position that a group had in a queue when that lost its end, and the offset from which the queue has other
// messages than the group has consumed.
struct StalePosition {
  int64_t position = 0, cut = 0;
  bool operator==(const StalePosition&) const = default;
};

// How far one queue of the source is copied.
struct Place {
  int64_t number = 0;  // counts the queues of a topic as they became known, and chooses the queue in Fulmar
  int64_t begin = -1;  // where the copy began; -1: it has not
  int64_t next = 0;    // everything from `begin` to here is done
  int64_t last_offset = -1, last_ms = 0;  // of the last message that was copied; -1: there is none to compare
  int64_t missed = 0;                     // messages that the source deleted before they were copied
  // Times of a few copied messages, by offset. They tell a queue that has lost its end from that of another cluster.
  std::map<int64_t, int64_t> samples = {};
  std::map<std::string, StalePosition> stale = {};  // by group
  bool operator==(const Place&) const = default;
};

// Where the mirror has put a group. The maps of numbers are by "shard/queue".
struct GroupNote {
  int64_t consumed = 0;                    // the sum of its positions in RocketMQ then
  std::map<std::string, int64_t> to = {};  // Target::GroupPlace::done
  // Target::GroupPlace::acknowledged, so that what consumers add is noticed. It is missing while the mirror adds to it.
  std::map<std::string, int64_t> acknowledged = {};
  Positions passed = {};  // the highest positions in RocketMQ that were taken over
  bool operator==(const GroupNote&) const = default;
};

// What the mirror notes of a topic. It may be old: what was copied after `places` lies in Fulmar after `ends`.
struct Checkpoint {
  std::map<SourceQueue, Place> places;
  std::map<std::string, int64_t> ends;      // by "shard/queue"
  std::map<std::string, TargetMark> lasts;  // the same; all that was copied up to `places` lies up to these
  std::map<std::string, GroupNote> groups;
  bool has_requests = false;  // Some of its messages ask for a reply.

  std::string ToText() const;
  // Errors: InvalidArgument.
  static absl::StatusOr<Checkpoint> Parse(std::string_view text);
  bool operator==(const Checkpoint&) const = default;
};

// The name of a topic or group may be too long for a file, and comes from another server.
std::string FileNameOf(std::string_view name);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECKPOINT_H_
