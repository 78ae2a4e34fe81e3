#ifndef FULMAR_BROKER_API_DENIED_ORIGINS_H_
#define FULMAR_BROKER_API_DENIED_ORIGINS_H_

#include <array>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/client_ref.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/status.h"
#include "services/index/group_topics.h"

// A user who is denied a topic does not get its messages as dead letters or retries either. Only denials count, so a
// right on these topics needs none on the topics that they come from.
namespace fulmar::broker {

// The topics that a message of `topic` has come from: the first one, the one that its group has read it from, and the
// one that the archive names. Those that are not known are empty, and all are unless it is a dead letter or a retry.
inline std::array<std::string_view, 3> OriginsOf(const MessageView& message, std::string_view topic) {
  const std::string_view group = index::GroupOfTopic(topic);
  if (group.empty()) return {};
  return {message.origin_topic, SourceOfCopy(message, group).topic,
          FindUserProperty(message.user, "ARCHIVE_TOPIC").value_or("")};
}

// False if CheckOrigins() passes all messages of the topic.
inline bool MustCheckOrigins(const ClientRef& client, std::string_view topic) {
  return client.user != nullptr && !index::GroupOfTopic(topic).empty();
}

// Ask before a filter sees the message, or the filter's effect would tell what it holds.
inline absl::Status CheckOrigins(const ClientRef& client, const MessageView& message, std::string_view topic) {
  if (!MustCheckOrigins(client, topic)) return absl::OkStatus();
  for (const std::string_view origin : OriginsOf(message, topic)) {
    if (const absl::Status allowed = origin.empty() ? absl::OkStatus() : client.user->CheckNotDenied(origin);
        !allowed.ok())
      return Annotate(allowed, absl::StrCat("a message of '", topic, "' waits for a consumer who may read it"));
  }
  return absl::OkStatus();
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_DENIED_ORIGINS_H_
