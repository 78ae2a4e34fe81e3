#ifndef FULMAR_MIRROR_SIDES_H_
#define FULMAR_MIRROR_SIDES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/origin.h"
#include "services/mirror/plan.h"

// What the copy of a topic needs of the two clusters. All calls wait for their answer.
namespace fulmar::mirror {

class Source {
 public:
  virtual ~Source() = default;

  struct Pulled {
    std::string messages;  // classic::StoredMessage, one after the other; none if the offset is not in [min, end)
    int64_t next = 0, min = 0, end = 0;
    uint64_t connection = 0;  // while it is the same, the broker was not started again
  };
  virtual absl::StatusOr<Pulled> Pull(const SourceQueue& queue, int64_t offset) = 0;
  // At or shortly before the first message that was stored after this time.
  virtual absl::StatusOr<int64_t> OffsetNear(const SourceQueue& queue, int64_t time_ms) = 0;

  struct Range {
    int64_t first = 0, end = 0;
    int64_t size() const { return end - first; }
  };
  // The messages that the queue has from `offset` on, also where nobody may pull them.
  virtual absl::StatusOr<Range> RangeFrom(const SourceQueue& queue, int64_t offset) = 0;
};

struct TargetQueue {
  std::string topic, shard;
  int32_t id = 0;
  bool writable = true;
  bool is_level = false;  // of a priority topic
  bool is_lite = false;   // Its topic has channels.

  std::string name() const { return shard + "/" + std::to_string(id); }
};

// Tells a message of Fulmar from any other that gets its offset later.
struct TargetMark {
  std::string topic_key;  // differs between clusters, and when the topic is created again
  int64_t offset = -1;    // -1: there is no such message
  std::string origin;
  int64_t store_ms = 0;  // 0: a stored checkpoint does not say it
  bool operator==(const TargetMark&) const = default;
};

class Target {
 public:
  virtual ~Target() = default;

  // The queues of the topic, of which at least one is writable. If there is no such topic, it is made as the plan says.
  virtual absl::StatusOr<std::vector<TargetQueue>> Open(const std::string& topic, const TopicPlan& plan) = 0;
  // The same, but makes nothing.
  virtual absl::StatusOr<std::vector<TargetQueue>> Find(const std::string& topic) = 0;
  // On the shard of `queue`, in this order. Each message names its own queue; for those with a sharding key, the shard
  // chooses. After an error, some of them may be stored.
  virtual absl::Status Store(const TargetQueue& queue, std::string messages) = 0;
  virtual absl::StatusOr<int64_t> End(const TargetQueue& queue) = 0;
  virtual absl::StatusOr<TargetMark> MarkAt(const TargetQueue& queue, int64_t offset) = 0;

  struct Page {
    std::vector<std::pair<int64_t, std::optional<Origin>>> messages;  // by offset; no origin: it is no copy
    int64_t next = 0;                                                 // not above the offset asked for: the end
  };
  virtual absl::StatusOr<Page> Origins(const TargetQueue& queue, int64_t offset) = 0;

  // Where a group is in a queue.
  struct GroupPlace {
    std::optional<int64_t> cursor = {};  // nothing: it has no place there yet
    int64_t end = 0;                     // of the queue
    int64_t done = 0;                    // offsets, also those below the cursor
    int64_t acknowledged = 0;            // by consumers or by the mirror; no reset lowers it
    bool has_members = false;
    bool had_consumer = false;  // since a call last had `forgets_consumer`
    bool was_moved = false;     // by the call that this answers
  };
  struct Consumed {
    int64_t done = 0;                    // Nothing changes if the group is elsewhere by now, or has members.
    std::optional<int64_t> cursor = {};  // everything below it
    // Beyond messages that the group still needs, with at most classic::kMaxBatchEntries offsets. Fulmar may leave some
    // of them open.
    std::vector<std::pair<int64_t, int64_t>> ranges = {};
    bool forgets_consumer = false;
  };
  // Ends these messages for the group. Without any, it only asks.
  virtual absl::StatusOr<GroupPlace> EndConsumed(const std::string& group, const TargetQueue& queue,
                                                 const Consumed& consumed) = 0;
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_SIDES_H_
