#ifndef FULMAR_BROKER_BASE_RETRY_TOPICS_H_
#define FULMAR_BROKER_BASE_RETRY_TOPICS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/index/notes/log_notes.h"

// A group's topic %RETRY%<group> holds copies of messages that the group is to get again.
namespace fulmar::broker {

// Null: this shard has none.
Topic* FindRetryTopic(ShardContext& context, std::string_view group);

// The topics whose retries this one may hold, also deleted ones. It is empty if this is no retry topic.
std::vector<const Topic*> SourcesOfRetries(ShardContext& context, const Topic& retries);

// The body of the record that notes the retry at this offset as skipped. It is empty if the log has noted that one or
// an earlier one.
std::string EncodeSkip(const ShardContext& context, const index::RetriesNote& note, int64_t offset);
// The body of the record that removes such a note.
std::string EncodeRemoval(const ShardContext& context, const index::RetriesNote& note);
// The offset in such a note, if the log has one.
std::optional<int64_t> OffsetInNote(const ShardContext& context, const index::RetriesNote& note);

// Copies that wait for their time, and are in no queue yet; 0 for all other topics. With thousands of delayed messages,
// the first answers after a restart can be too low: the rest is counted between other tasks.
int64_t RetriesNotDue(ShardContext& context, const Topic& topic);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_RETRY_TOPICS_H_
