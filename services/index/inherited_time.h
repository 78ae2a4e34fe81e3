#ifndef FULMAR_INDEX_INHERITED_TIME_H_
#define FULMAR_INDEX_INHERITED_TIME_H_

#include <algorithm>

#include "absl/time/time.h"
#include "services/index/definitions.h"

namespace fulmar::index {

// How long the retries and dead letters that came from a topic with these limits stay. Zero: by the server's limits.
inline absl::Duration InheritedTime(const Retention& limits, absl::Duration server_time) {
  return std::max(limits.unconsumed, limits.time > server_time ? limits.time : absl::ZeroDuration());
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_INHERITED_TIME_H_
