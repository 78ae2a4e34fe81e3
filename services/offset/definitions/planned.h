#ifndef FULMAR_OFFSET_PLANNED_H_
#define FULMAR_OFFSET_PLANNED_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/log/format/record.h"

namespace fulmar::offset {

// The record to which a request for a definition comes.
struct Planned {
  log::RecordType type{};
  std::string body = {};
  // The name that a topic or group loses. Such a record concerns several names, so it has a round of its own.
  std::string leaves = {};
  // The request needs further records, and is planned again when this one is applied.
  bool repeats = false;
  // If this is set, there is no record yet. The request waits for shards, and gets this answer if they take too long.
  absl::Status wait = {};
};
// Nothing: the request changes nothing.
using PlanResult = absl::StatusOr<std::optional<Planned>>;
inline bool IsNothing(const PlanResult& planned) { return planned.ok() && !planned->has_value(); }

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_PLANNED_H_
