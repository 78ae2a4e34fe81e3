#ifndef FULMAR_BROKER_BASE_ATTEMPTS_H_
#define FULMAR_BROKER_BASE_ATTEMPTS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "services/broker/base/shard_context.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_retries.h"

// How often and for how long a group tries a message, whatever kind of consumer it has.
namespace fulmar::broker {

// Whether a message that has failed `failures` times gets no further attempt.
// `client_retries` is the limit that a classic client names. Clients that were told nothing name 16, which therefore
// counts as no limit of their own. If both the group and the client have set one, the lower one counts.
bool AttemptsAreUsedUp(const index::RetryPolicy& policy, int32_t failures, int32_t client_retries = -1);

// The record of a retry for `source.group`. It names the subscription that the group has in `source.topic` now.
std::string EncodeRetry(ShardContext& context, const MessageView& message, MessageSource source);
// A retry's topic may have come back from a deletion under another name.
MessageSource WithPresentName(ShardContext& context, MessageSource source);
// Whether the subscription of a retry was deleted, alone or with its topic or group. A later one does not inherit it.
bool HasLostSubscription(ShardContext& context, const MessageSource& retry);
// Whether the topic, or the group's subscription to it, is deleted and can still be brought back.
bool RetriesMayReturn(const ShardContext& context, std::string_view group, uint32_t topic_id);

// Why a message gets no further attempt.
struct EarlyEnd {
  // kSkipped: it is a retry that has lost its subscription.
  // kExpired: its own time to live, or that of its topic, is over. Both run on through all retries.
  index::Outcome outcome = index::Outcome::kExpired;
  // A record that the log must have before the message is skipped, or empty. ReturningRetries needs it if the retry's
  // topic comes back. So it does not matter when, or in which order, a shard hears of deletions.
  std::string note;
};
// Nullopt: the message goes on. This changes nothing.
std::optional<EarlyEnd> EarlyEndOf(ShardContext& context, const MessageView& message, const MessageSource& source);
// The same for a stored message, which came into its queue at `entered_ms`. The time to live of that queue's topic
// needs no body, so callers ask ExpiredByTopic() before they read one.
std::optional<EarlyEnd> EarlyEndOf(ShardContext& context, const MessageView& message, int64_t entered_ms);
// `done` runs when the note is durable, or at once if there is none. After an error, the message must stay open.
void WriteNoteOf(ShardContext& context, const EarlyEnd& end, index::DoneStatus done);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_ATTEMPTS_H_
