#include "services/broker/base/attempts.h"

#include <algorithm>
#include <utility>

#include "services/broker/base/retry_topics.h"
#include "services/broker/state/message_ttl.h"

namespace fulmar::broker {
namespace {

std::optional<MessageSource> SourceIfCopy(ShardContext& context, const MessageView& message, int64_t entered_ms) {
  const Topic* const holder = message.origin_topic.empty() ? nullptr : context.state.FindTopic(message.topic_id);
  if (holder == nullptr) return std::nullopt;
  return WithPresentName(context, SourceOf(message, holder->definition.name, entered_ms));
}

}  // namespace

bool AttemptsAreUsedUp(const index::RetryPolicy& policy, int32_t failures, int32_t client_retries) {
  constexpr int32_t kDefaultRetries = 16;  // of clients and of groups
  const bool by_group = failures >= policy.max_attempts;
  if (client_retries < 0 || client_retries == kDefaultRetries) return by_group;
  return failures > client_retries || (by_group && policy.max_attempts != kDefaultRetries + 1);
}

std::string EncodeRetry(ShardContext& context, const MessageView& message, MessageSource source) {
  if (const Topic* const topic = context.state.FindTopic(source.topic)) source.topic_id = topic->definition.topic_id;
  if (const Group* const group = context.state.FindGroup(source.group); group != nullptr && source.topic_id != 0) {
    const uint64_t generation = context.state.subscriptions().GenerationOf(group->definition, source.topic_id);
    source.generation = std::max<uint64_t>(generation, 1);
  }
  return EncodeCopy(message, source);
}

MessageSource WithPresentName(ShardContext& context, MessageSource source) {
  if (const Topic* const topic = context.state.FindTopic(source.topic_id)) source.topic = topic->definition.name;
  return source;
}

bool HasLostSubscription(ShardContext& context, const MessageSource& retry) {
  if (retry.generation == 0) return false;  // it is no retry
  const Topic* const topic = context.state.FindTopic(retry.topic);
  if (retry.topic_id != 0 && (topic == nullptr || topic->definition.topic_id != retry.topic_id)) return true;
  const Group* const group = context.state.FindGroup(retry.group);
  if (topic == nullptr || group == nullptr) return false;
  const uint64_t generation = context.state.subscriptions().GenerationOf(group->definition, topic->definition.topic_id);
  // What a client such as the mirror has sent names no id, and may have come before its group was created.
  if (retry.topic_id == 0 && index::TimeOfVersion(generation) <= group->definition.created) return false;
  const index::SubscriptionDefinition* const live =
      context.state.subscriptions().FindLive(group->definition, topic->definition.topic_id);
  if (live != nullptr && live->remains && retry.generation >= live->remains->first_generation)
    return false;  // It was brought back.
  // A shard that hears of a deletion late has offered the messages since then to the next subscription already. It
  // does not offer them again, so their retries stay.
  return retry.generation < generation && absl::FromUnixMillis(retry.since_ms) < index::TimeOfVersion(generation);
}

bool RetriesMayReturn(const ShardContext& context, std::string_view group, uint32_t topic_id) {
  if (context.state.deleted_topics().contains(topic_id)) return true;
  const index::SubscriptionDefinition* const stored =
      context.state.subscriptions().Find({std::string(group), topic_id});
  return stored != nullptr && stored->CanComeBack(context.env.clock.Now());
}

std::optional<EarlyEnd> EarlyEndOf(ShardContext& context, const MessageView& message, const MessageSource& source) {
  if (HasLostSubscription(context, source)) {
    EarlyEnd end{.outcome = index::Outcome::kSkipped, .note = ""};
    if (RetriesMayReturn(context, source.group, source.topic_id))
      end.note = EncodeSkip(context, {source.topic_id, {message.topic_id, message.queue}}, message.offset);
    return end;
  }
  const int64_t now_ms = absl::ToUnixMillis(context.env.clock.Now());
  const Topic* const topic = context.state.FindTopic(source.topic);
  if (topic != nullptr && ExpiredByTopic(topic->definition, source.since_ms, now_ms)) return EarlyEnd();
  MessageView as_read = message;
  if (!source.topic.starts_with(index::kDeadLetterPrefix)) as_read.origin_topic = {};
  if (ExpiredByItself(as_read, source.since_ms, now_ms)) return EarlyEnd();
  return std::nullopt;
}

std::optional<EarlyEnd> EarlyEndOf(ShardContext& context, const MessageView& message, int64_t entered_ms) {
  if (const auto source = SourceIfCopy(context, message, entered_ms)) return EarlyEndOf(context, message, *source);
  if (!FindUserProperty(message.user, kTtlProperty)) return std::nullopt;  // most messages need no look at the clock
  if (ExpiredByItself(message, entered_ms, absl::ToUnixMillis(context.env.clock.Now()))) return EarlyEnd();
  return std::nullopt;
}

void WriteNoteOf(ShardContext& context, const EarlyEnd& end, index::DoneStatus done) {
  if (end.note.empty()) return std::move(done)(absl::OkStatus());
  context.log->Append(log::RecordType::kProgressBatch, end.note, log::Durability::kSync, log::AppendClass::kInternal,
                      [done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                        std::move(done)(place.status());
                      });
}

}  // namespace fulmar::broker
