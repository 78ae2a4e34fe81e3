#ifndef FULMAR_BROKER_QUEUE_BROADCAST_INSTANCES_H_
#define FULMAR_BROKER_QUEUE_BROADCAST_INSTANCES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"

namespace fulmar::broker {

// Who takes part in the broadcast groups. Every client id is an *instance*, with progress of its own in each topic (Consumers).
// An instance stays while its client is here or it has a place, unless its group needs the room.
//
// Pure data. Times are milliseconds of the steady clock.
class BroadcastInstances {
 public:
  struct Instance {
    uint64_t id = 0;            // IdOf(client_id)
    std::string client_id;
    int64_t came_ms = INT64_MIN;  // when its client was first here; of one that an earlier leader knew: long ago
    int64_t owed_since_ms = INT64_MAX;  // it was connected when its group became a broadcast group, so its places begin then
    int64_t seen_ms = 0;        // when its client was last here
    int64_t saved_ms = 0;       // what of that the progress says that was written
    bool here = false;          // at the last look
    bool has_no_session = false;  // as of its last call to this leader
    bool has_left = false;        // its classic client has left the group in order, though it may still call
    bool is_member = false;       // it has called this leader, and not as a guest
    absl::btree_set<std::string> deleted_topics = {};  // that it was reading, and has not read again since
  };
  struct Limits {
    int64_t max_per_group = 1000;  // those gone make room, the longest gone first
  };
  explicit BroadcastInstances(Limits limits) : limits_(limits) {}

  // Names an instance inside its group, in receipt handles too: never changes. 0 for "" alone, which is nobody's.
  static uint64_t IdOf(std::string_view client_id);
  static constexpr size_t kMaxClientId = 512;

  // The client is here.
  // Errors: TooManyRequests (the group has as many instances as it may), BadRequest (the id is too long).
  absl::StatusOr<Instance*> Enter(const std::string& group, std::string_view client_id, int64_t now_ms);
  // One that an earlier leader knew; of what several records say the latest counts.
  Instance* Restore(const std::string& group, std::string_view client_id, int64_t seen_ms, int64_t now_ms);
  Instance* Find(std::string_view group, uint64_t id);

  // Looks who is here, and takes out the others that have no place or must make room: group and instance.
  using Gone = std::vector<std::pair<std::string, Instance>>;
  using Question = absl::FunctionRef<bool(const std::string& group, const Instance&)>;
  Gone TakeGone(int64_t now_ms, Question is_here, Question has_place);
  // The instances live on in the result.
  using OfGroup = absl::btree_map<uint64_t, std::unique_ptr<Instance>>;
  OfGroup RemoveGroup(std::string_view group);
  void Clear() { groups_.clear(); }

  void ForEachOf(std::string_view group, absl::FunctionRef<void(Instance&)> visit);
  void ForEach(absl::FunctionRef<void(const std::string& group, Instance&)> visit);

 private:
  const Limits limits_;
  absl::btree_map<std::string, OfGroup> groups_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_BROADCAST_INSTANCES_H_
