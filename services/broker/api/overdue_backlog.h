#ifndef FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
#define FULMAR_BROKER_API_OVERDUE_BACKLOG_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/index/definitions.h"

namespace fulmar::broker {

// The messages of a topic that are beyond the server's limit of time or size, and stay because a group waits for them.
struct OverdueBacklog {
  std::string group, topic;
  uint64_t messages = 0, bytes = 0;
};

// The command that lets these messages go.
inline std::string CommandToRelease(std::string_view group, std::string_view topic) {
  if (topic == index::DeadLetterTopicOf(group)) return absl::StrCat("fulmarctl dlq dismiss ", group);
  if (topic.starts_with(index::kRetryPrefix))
    return absl::StrCat("fulmarctl group reset-offset ", group, " --topic ", topic, " --to latest");
  return absl::StrCat("fulmarctl subscription delete ", group, " ", topic);
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_OVERDUE_BACKLOG_H_
