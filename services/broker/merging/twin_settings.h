// The settings of a topic that a shard and the offset service know under different ids (topic_moves.h).
#ifndef FULMAR_BROKER_TWIN_SETTINGS_H_
#define FULMAR_BROKER_TWIN_SETTINGS_H_

#include "absl/time/time.h"
#include "services/index/definitions.h"

namespace fulmar::broker {

// `topic`, but with each limit of `other` that keeps more messages. Somebody has counted on each of the two.
// `usual_retention` applies to a topic without a retention time of its own.
index::TopicDefinition KeepingWhatEitherKeeps(index::TopicDefinition topic, const index::TopicDefinition& other,
                                              absl::Duration usual_retention);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TWIN_SETTINGS_H_
