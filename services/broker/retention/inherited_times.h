#ifndef FULMAR_BROKER_RETENTION_INHERITED_TIMES_H_
#define FULMAR_BROKER_RETENTION_INHERITED_TIMES_H_

#include <string_view>

#include "absl/time/time.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"

// A retry or dead letter stands for a message of one of its group's topics, so it stays for as long as any of these
// would keep that.
//
// Dead letters outlive topics and groups, which may be deleted while this shard is away. So as soon as a group has dead
// letters, the leader *notes* the time of each of its topics in the log. A note only grows, and counts only when the
// group no longer reads that topic here. It is a row of logged progress in topic 0.
//
// Threads: the shard's. Leader only.
namespace fulmar::broker {

// The group whose topics say how long this one keeps messages: it holds that group's retries, or its dead letters and
// has no retention of its own. Empty for other topics.
std::string_view InheritsFrom(const Topic& topic);

// How long the topic's unconsumed messages wait, by its own limits or by inherited ones.
absl::Duration UnconsumedTime(ShardContext& context, Consumers& consumers, const Topic& topic);

// Whether the group has retries or dead letters, and this subscription keeps them longer than its others do.
bool LengthensInheritedTime(ShardContext& context, Consumers& consumers, const Subscription& added);

// Appends the notes that are missing, if `topic` holds dead letters. The next call repeats what the log refuses.
void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Topic& topic);
// The same for all dead letters that these changes concern.
void NoteInheritedTimes(ShardContext& context, Consumers& consumers, const Changes& changes);

// Whether this row is a note of a dead-letter topic that was deleted.
bool IsObsoleteTimeNote(ShardState& state, const ShardState::ProgressId& id);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_INHERITED_TIMES_H_
