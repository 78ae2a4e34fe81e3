#ifndef FULMAR_LOG_API_LOG_HEALTH_H_
#define FULMAR_LOG_API_LOG_HEALTH_H_

#include <cstdint>

#include "absl/status/status.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::log {

enum class Serves : uint8_t { kNo, kYes };

// Returns the health of a state machine, which has the health `own` apart from its log. Damage comes first while the
// state machine does not serve, because its replay may be waiting for the repair.
inline absl::Status HealthWithLog(absl::Status own, const LogStats& log, Serves serves) {
  if (serves == Serves::kNo && log.fault.ok() && !log.damage.ok()) return log.damage;
  own.Update(log.shortage);
  own.Update(log.no_new_segment);
  return own;
}

}  // namespace fulmar::log

#endif  // FULMAR_LOG_API_LOG_HEALTH_H_
