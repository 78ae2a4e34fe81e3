#ifndef FULMAR_BROKER_API_CHOSEN_QUEUES_H_
#define FULMAR_BROKER_API_CHOSEN_QUEUES_H_

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/index/definitions.h"

// Classic producers keep an order by choosing each key's queue from the list of all queues. When that list changes, a
// key's next message goes to another queue, and overtakes those that still wait in the old one.
namespace fulmar::broker {

// It is safe to leave a topic on one shard: a key that was there keeps its queue, and the shard delivers in order only
// when a group has finished the others. But a shard that the topic had left has the oldest messages itself.
inline bool SpreadsKeysAnew(const index::TopicDefinition& now, const index::TopicDefinition& wanted) {
  if (wanted.queues > now.queues) return true;
  if (std::ranges::is_permutation(now.shards, wanted.shards)) return false;
  if (wanted.shards.size() != 1) return true;
  return !index::HasMessageGroups(now.type) && index::FindClosed(now, wanted.shards.front()) != nullptr;
}

// `behind_in_order` is that of TopicState.
inline absl::Status CheckKeysKeepTheirOrder(std::string_view topic, std::string_view behind_in_order) {
  if (behind_in_order.empty()) return absl::OkStatus();
  return errors::PreconditionFailed(absl::StrCat(
      "group '", behind_in_order, "' may read the queues of topic '", topic, "' in order, and has a backlog. When the ",
      "queues change, producers choose other ones for their keys, so new messages would overtake it. Pause the "
      "producers ",
      "and let the group catch up first, or use `fulmarctl topic update --force`"));
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_CHOSEN_QUEUES_H_
