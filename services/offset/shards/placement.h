#ifndef FULMAR_OFFSET_SHARDS_PLACEMENT_H_
#define FULMAR_OFFSET_SHARDS_PLACEMENT_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/shards/claimants.h"
#include "services/offset/shards/drain_keeper.h"

namespace fulmar::offset {

// Decides where topics are: on which shards they begin, how they leave one, and when message groups go on elsewhere.
// It changes only the definitions that it is given, and its callers store them.
//
// Owns:    which shards have said that readers know a topic's new queues. Shards repeat that to a new leader.
// Borrows: everything given. Threads: the shard executor.
// Invariant: reports are counted only for a topic whose readers may still lack its new queues.
class Placement {
 public:
  Placement(const Context& context, const Claimants& claimants, const DrainKeeper& drains)
      : context_(context), claimants_(claimants), drains_(drains) {}

  // Errors: Unavailable, if no shard is in use yet.
  absl::StatusOr<std::vector<std::string>> PlacesFor(const index::TopicDefinition& topic) const;
  // Errors: BadRequest, if the topic cannot be on the shards that it names and that are not in `now`.
  absl::Status CheckShards(const index::TopicDefinition& topic, const std::vector<std::string>& now) const;
  // Closes the shards that `topic` does not name any more, or that are drained. Errors: BadRequest, if its message
  // groups cannot move.
  absl::Status Move(const index::TopicDefinition& now, index::TopicDefinition& topic) const;
  // Puts what a shard says of its part into `topic`.
  void TakeReport(const index::HolderReport& report, index::TopicDefinition& topic);
  // Errors: as DefinitionStore::DrainShard().
  absl::Status CheckDrain(const std::string& shard, bool drain) const;
  // As ProgressStore::HasCaughtUp().
  void HasCaughtUp(const std::string& shard, uint32_t topic_id, const std::string& group, const std::string& instance,
                   index::Done<bool> done) const;

 private:
  // Returns true once all shards of the topic have said that readers know its queues.
  bool CountReadersKnow(const index::TopicDefinition& topic, const std::string& shard);
  // Says whether every group that consumed the topic there is done with it.
  absl::StatusOr<bool> IsConsumed(const index::ClosedShard& closed, uint32_t topic_id) const;
  absl::StatusOr<bool> IsDoneBefore(std::string_view shard, const index::TopicDefinition& topic, std::string_view group,
                                    std::string_view instance) const;

  const Context& context_;
  const Claimants& claimants_;
  const DrainKeeper& drains_;
  // The version of the topic for which each shard has said so, by topic id and shard.
  absl::btree_map<uint32_t, absl::btree_map<std::string, uint64_t>> known_to_readers_;
};

// Returns TopicNotFound.
absl::Status NoSuchTopic(uint32_t topic_id);

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_SHARDS_PLACEMENT_H_
