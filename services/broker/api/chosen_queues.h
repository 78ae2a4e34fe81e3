#ifndef FULMAR_BROKER_API_CHOSEN_QUEUES_H_
#define FULMAR_BROKER_API_CHOSEN_QUEUES_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"

// Classic producers keep an order by choosing each key's queue from the list of all queues. When that list changes, a
// key's next message goes to another queue, and overtakes those that still wait in the old one.
namespace fulmar::broker {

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
