#include "services/broker/merging/twin_settings.h"

#include <algorithm>

namespace fulmar::broker {
namespace {

// Zero means no limit.
template <class Limit>
Limit Looser(Limit one, Limit other) {
  return one == Limit() || other == Limit() ? Limit() : std::max(one, other);
}

absl::Duration KeptFor(const index::Retention& retention, absl::Duration usual) {
  if (retention.time > absl::ZeroDuration()) return retention.time;
  return retention.latest_of_key ? index::kMaxRetention : usual;
}

enum class Drops { kAnything, kWhatIsArchived, kNothing };

Drops WhatDrops(const index::Capacity& capacity) {
  if (capacity.overflow == index::Overflow::kReject || capacity.overflow == index::Overflow::kSlowDown)
    return Drops::kNothing;
  return capacity.overflow == index::Overflow::kArchive ? Drops::kWhatIsArchived : Drops::kAnything;
}

}  // namespace

index::TopicDefinition KeepingWhatEitherKeeps(index::TopicDefinition topic, const index::TopicDefinition& other,
                                              absl::Duration usual_retention) {
  index::Retention& retention = topic.retention;
  const absl::Duration other_time = KeptFor(other.retention, usual_retention);
  if (other_time > KeptFor(retention, usual_retention))
    retention.time = retention.latest_of_key == other.retention.latest_of_key ? other.retention.time : other_time;
  retention.messages = Looser(retention.messages, other.retention.messages);
  retention.bytes = Looser(retention.bytes, other.retention.bytes);
  retention.unconsumed = std::max(retention.unconsumed, other.retention.unconsumed);
  topic.message_ttl = Looser(topic.message_ttl, other.message_ttl);
  if (other.durability == log::Durability::kSync) topic.durability = other.durability;

  index::Capacity& capacity = topic.capacity;
  if (WhatDrops(capacity) == Drops::kNothing) return topic;
  capacity.messages = Looser(capacity.messages, other.capacity.messages);
  capacity.bytes = Looser(capacity.bytes, other.capacity.bytes);
  if (WhatDrops(other.capacity) > WhatDrops(capacity)) capacity.overflow = other.capacity.overflow;
  return topic;
}

}  // namespace fulmar::broker
