#ifndef FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
#define FULMAR_BROKER_API_OVERDUE_BACKLOG_H_

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/index/definitions.h"

namespace fulmar::broker {

// The messages of a topic that are beyond the server's limit of time or size, and stay because a group waits for them.
struct OverdueBacklog {
  std::string group, topic;
  uint64_t messages = 0, bytes = 0;
};

// Returns the command that lets these messages go.
inline std::string CommandToRelease(const OverdueBacklog& backlog) {
  if (backlog.topic == index::DeadLetterTopicOf(backlog.group))
    return absl::StrCat("fulmarctl dlq dismiss ", backlog.group);
  if (backlog.topic.starts_with(index::kRetryPrefix))
    return absl::StrCat("fulmarctl group reset-offset ", backlog.group, " --topic ", backlog.topic, " --to latest");
  return absl::StrCat("fulmarctl subscription delete ", backlog.group, " ", backlog.topic);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
