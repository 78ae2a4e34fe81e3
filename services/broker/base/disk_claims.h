#ifndef FULMAR_BROKER_BASE_DISK_CLAIMS_H_
#define FULMAR_BROKER_BASE_DISK_CLAIMS_H_

#include <cstdint>
#include <string>

#include "absl/container/btree_map.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::broker {

// The space that the log has or can still get.
inline uint64_t SpaceOfLog(const log::LogStats& log) {
  return static_cast<uint64_t>(log.end.value - log.local_begin.value) + log.free_for_users;
}
// The log cleans as much as it can once a third of its space is left, and large backlogs stop growing at a quarter.
// With less, other topics would fill the disk before copying the backlog frees more than it takes (Retention::PriceOf).
inline bool IsTight(const log::LogStats& log) { return !log.space.ok() || log.free_for_users < SpaceOfLog(log) / 3; }
inline bool IsShort(const log::LogStats& log) { return !log.space.ok() || log.free_for_users < SpaceOfLog(log) / 4; }

// What takes up the disk although the retention would free it. OverdueBacklogs writes this, and sends read it.
struct DiskClaims {
  // The topics whose overdue backlog takes much of the disk, by id, each with a sentence that names the group.
  absl::btree_map<uint32_t, std::string> large;
  // Sentences about the largest overdue backlog and the largest deleted topic, or nothing.
  std::string ways_to_room;

  // A topic with a large overdue backlog refuses sends before the disk is full, so that the others can go on.
  absl::Status Admit(uint32_t topic_id, const log::ReplicatedLog& log) const {
    const auto claim = large.find(topic_id);
    if (claim == large.end() || !IsShort(log.Stats())) return absl::OkStatus();
    return errors::TooManyRequests(absl::StrCat("the disk is running short. ", claim->second));
  }
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_DISK_CLAIMS_H_
