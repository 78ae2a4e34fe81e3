#ifndef FULMAR_INDEX_GROUP_TOPICS_H_
#define FULMAR_INDEX_GROUP_TOPICS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "services/index/definitions.h"

namespace fulmar::index {

// Returns the group whose dead letters or retries the topic holds, and nothing for any other topic.
inline std::string_view GroupOfTopic(std::string_view topic) {
  if (topic.starts_with(kDeadLetterPrefix)) return topic.substr(kDeadLetterPrefix.size());
  return topic.starts_with(kRetryPrefix) ? topic.substr(kRetryPrefix.size()) : std::string_view();
}

// The definition of a topic that nobody has described. `queues` is for those that belong to no group.
inline TopicDefinition DefaultTopic(std::string name, int32_t queues) {
  TopicDefinition topic;
  // Retries wait for their time. The first message of an ordinary topic may be of any type.
  if (!name.starts_with(kDeadLetterPrefix))
    topic.type = name.starts_with(kRetryPrefix) ? TopicType::kDelay : TopicType::kMixed;
  topic.queues = GroupOfTopic(name).empty() ? queues : 1;
  topic.name = std::move(name);
  return topic;
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_GROUP_TOPICS_H_
