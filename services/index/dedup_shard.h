#ifndef FULMAR_INDEX_DEDUP_SHARD_H_
#define FULMAR_INDEX_DEDUP_SHARD_H_

#include <string_view>

#include "absl/time/time.h"
#include "services/index/definitions.h"

namespace fulmar::index {

// Returns the shard to which registries bring all sends of a topic with a dedup window; empty for other topics.
//
// Each shard has a window of its own, so a repeat must go where its original went, even while that shard is away. It
// is the topic's first shard, which stays the same when others are added. A message group goes to its home instead.
inline std::string_view DedupShardOf(const TopicDefinition& topic) {
  if (topic.dedup_window <= absl::ZeroDuration() || ShardsForSends(topic).empty()) return {};
  return ShardsForSends(topic).front();
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_DEDUP_SHARD_H_
