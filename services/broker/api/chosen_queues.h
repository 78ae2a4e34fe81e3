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

// A topic that leaves a shard is safe, because the others wait until an ordered group has finished that one.
inline bool SpreadsKeysAnew(const index::TopicDefinition& now, const index::TopicDefinition& wanted) {
  const auto stays = [&wanted](const std::string& shard) { return std::ranges::count(wanted.shards, shard) > 0; };
  const bool gets_a_shard = wanted.shards.size() > now.shards.size() && std::ranges::all_of(now.shards, stays);
  return wanted.queues > now.queues || gets_a_shard;
}

// `behind_in_order` is that of TopicState.
inline absl::Status CheckKeysKeepTheirOrder(std::string_view topic, std::string_view behind_in_order) {
  if (behind_in_order.empty()) return absl::OkStatus();
  return errors::PreconditionFailed(absl::StrCat(
      "group '", behind_in_order, "' reads the queues of topic '", topic, "' in order, and has a backlog. With more ",
      "queues, producers choose other ones for their keys, so new messages would overtake it. Let the group catch up ",
      "first, or use `fulmarctl topic update --force`"));
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_CHOSEN_QUEUES_H_
