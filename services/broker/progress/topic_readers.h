#ifndef FULMAR_BROKER_GROUPS_TOPIC_READERS_H_
#define FULMAR_BROKER_GROUPS_TOPIC_READERS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/progress/progress_flusher.h"

namespace fulmar::broker {

// In topics that are on several shards or keep unconsumed messages, gives a place to the groups and broadcast clients
// that have read them only on other shards, or on a lost log of this one. The answer to a claim names these groups, so
// the leader reads it again when such a topic arrives or changes.
// Borrows: everything given. Threads: the shard's. Leader only.
class TopicReaders {
 public:
  using Claimed = std::vector<index::QueueProgress>;
  TopicReaders(ShardContext& context, AutoCreate& definitions, Consumers& consumers, ProgressFlusher& flusher)
      : context_(context), definitions_(definitions), consumers_(consumers), flusher_(flusher) {}

  // Whether this entry of a claim says something new. The others may be left out of `claimed`.
  static bool IsNews(ShardState& state, const index::QueueProgress& entry);
  // The shard's own progress has been adopted.
  void Start(const Claimed& claimed);
  void OnTopics(const std::vector<std::string>& names);
  // While this is false, any message of the topic may be unconsumed.
  bool KnowsAllOf(const Topic& topic) const;

 private:
  using Versions = absl::btree_map<uint32_t, uint64_t>;  // of definitions, by topic id
  Versions Current() const;
  bool HasAskedFor(const Topic& topic) const;  // in its current definition
  void AskAfter(absl::Duration pause);
  void Ask();
  void Take(const Claimed& claimed, Versions asked_for);
  void GivePlace(Group& group, Topic& topic, const index::QueueProgress& elsewhere);

  ShardContext& context_;
  AutoCreate& definitions_;
  Consumers& consumers_;
  ProgressFlusher& flusher_;
  Versions known_;
  bool asking_ = false;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_TOPIC_READERS_H_
