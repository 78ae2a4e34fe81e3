#include "services/broker/settle/failed_messages.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/send/sender.h"
#include "services/broker/settle/dead_letter_store.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// Classic clients know the first failure as level 3, 10 s.
constexpr int32_t kFirstRetryLevel = 3;
constexpr int32_t kMostFailures = 1 << 30;  // that a client may claim, so that counting on cannot overflow
constexpr size_t kMaxBroadcastFailures = 100'000;

absl::Duration DelayOf(const ShardOptions& options, const index::GroupDefinition& group, int32_t level,
                       int32_t retries) {
  if (level == 0 && !group.retry.delays.empty()) return RetryDelay(group.retry, retries);
  return RetryDelay({.delays = options.delay_levels}, level > 0 ? level : kFirstRetryLevel + retries - 1);
}

// An ordered listener tries a message in its place, and sends a copy when it gives up. Java 4 leaves the last failure
// out of that copy's count, which shows in its delay level.
int32_t FailuresOf(const FailedCopy& copy) {
  const int32_t said = std::clamp(copy.retries, 0, kMostFailures);
  return said == copy.max_retries && copy.delay_level == kFirstRetryLevel + said ? said + 1 : said;
}

// A client can name any topic, and metrics keep each name until its topic is deleted.
std::string_view CountedTopic(ShardContext& context, const std::string& topic) {
  return context.state.FindTopic(topic) == nullptr ? std::string_view() : topic;
}

// Each message that comes back is stored again, so it counts as sent by its user. No other quota holds it back.
absl::Status AdmitCopy(ShardContext& context, const ClientRef& client, uint64_t bytes) {
  return context.quotas.AdmitSend({}, {.client_id = {}, .quota = client.quota}, 1, bytes, context.NowMs());
}

// Returns the topic as whose message the copy will reach the group, if the client may read that. Ordered Java listeners
// name it without the namespace, which the group has too. But a group may also just have a '%' in its name.
absl::StatusOr<std::string> TopicOfCopy(ShardContext& context, const FailedCopy& copy, const MessageView& message) {
  const auto check = [&copy](const std::string& name) {
    return copy.check_topic == nullptr ? absl::OkStatus() : copy.check_topic(name);
  };
  std::string topic = message.origin_topic.empty() ? copy.topic : std::string(message.origin_topic);
  if (topic.empty()) return topic;
  const std::string name_space = copy.group.substr(0, copy.group.find('%') + 1);
  if (!topic.starts_with(name_space) && (context.state.FindTopic(name_space + topic) != nullptr || !check(topic).ok()))
    topic.insert(0, name_space);
  FULMAR_RETURN_IF_ERROR(check(topic));
  return topic;
}

}  // namespace

absl::StatusOr<FailedMessages::Place> FailedMessages::FindIn(const Topic* topic, LogPosition position) const {
  if (topic == nullptr) return absl::NotFoundError("");
  const QueueEntries& index = context_.state.index();
  for (const Queue* const queue : topic->queues) {
    FULMAR_ASSIGN_OR_RETURN(const int64_t offset, index.FindByPosition(queue->id, queue->counters, position));
    FULMAR_ASSIGN_OR_RETURN(const auto entries, index.Read(queue->id, offset, queue->counters.next, 1));
    if (!entries.empty() && entries.front().position == position)
      return Place{queue->id, entries.front(), topic->definition.name};
  }
  return absl::NotFoundError("");
}

absl::StatusOr<FailedMessages::Place> FailedMessages::Find(const FailedMessage& message) {
  const Topic* const retries = FindRetryTopic(context_, message.group);
  absl::StatusOr<Place> place = absl::NotFoundError("");
  const auto look_in = [&](const Topic* topic) {
    if (absl::IsNotFound(place.status())) place = FindIn(topic, message.position);
  };
  look_in(context_.state.FindTopic(message.topic));
  look_in(retries);
  // A listener that forwards a message changes its topic.
  consumers_.ForEachOfGroup(message.group, [&](const Subscription& other) { look_in(other.topic); });
  const std::string& topic = place.ok() ? place->topic : message.topic;
  const bool is_retry = retries != nullptr && topic == retries->definition.name;
  if (message.check_topic != nullptr && !topic.empty() && !is_retry) FULMAR_RETURN_IF_ERROR(message.check_topic(topic));
  if (!absl::IsNotFound(place.status())) return place;
  return errors::MessageNotFound(
      absl::StrCat("no message of topic '", message.topic, "' lies at position ", message.position.value));
}

int32_t FailedMessages::AttemptsOfReceivers(const std::string& group, const Place& place) {
  const Subscription* const subscription = consumers_.Find(group, place.queue.topic_id);
  const SubscribedQueue* const queue = QueueIn(subscription, place.queue.queue);
  const Flight* const flight = queue == nullptr ? nullptr : queue->progress.Find(place.entry.offset);
  return flight == nullptr ? 0 : flight->attempt;
}

void FailedMessages::SendBack(FailedMessage message, index::DoneStatus done, IfExpired if_expired) {
  const absl::StatusOr<Place> found = Find(message);
  if (!found.ok()) return std::move(done)(found.status());
  if (absl::Status over = AdmitCopy(context_, message.client, found->entry.length); !over.ok())
    return std::move(done)(std::move(over));
  auto on_read = [this, if_expired, message = std::move(message), place = *found,
                  done = std::move(done)](const absl::StatusOr<common::SharedBytes>& record) mutable {
    const absl::StatusOr<MessageView> view = record.ok() ? ParseMessageRecord(record->view()) : record.status();
    if (!view.ok()) return std::move(done)(view.status());
    const MessageSource source =
        WithPresentName(context_, SourceOf(*view, place.topic, place.entry.store_time_ms, place.queue.queue));
    const int32_t before = std::max(source.failures, AttemptsOfReceivers(message.group, place));
    Settle({.group = message.group,
            .record = *record,
            .topic = std::string(source.topic),
            .since_ms = source.since_ms,
            .failures = std::max(std::min(before, kMostFailures) + 1, CountInBroadcast(message)),
            .topic_id = source.topic_id,
            .queue = source.queue,
            .generation = source.generation,
            .delay_level = message.delay_level,
            .client_retries = message.max_retries,
            .place = place,
            .client_id = message.client.client_id,
            .if_expired = if_expired,
            .passed_call = message.passed_call,
            .first_passed_ago = message.first_passed_ago},
           std::move(done));
  };
  ReadMessage(context_, found->queue, found->entry, std::move(on_read));
}

std::optional<FailedMessages::Place> FailedMessages::OriginalAmong(const std::vector<FoundMessage>& namesakes,
                                                                   const std::string& group) {
  std::optional<Place> oldest;
  for (const FoundMessage& message : namesakes) {
    const Topic* const topic =
        message.stage == MessageStage::kInQueue ? context_.state.FindTopic(message.topic) : nullptr;
    const Subscription* const own = topic == nullptr ? nullptr : consumers_.Find(group, topic->definition.topic_id);
    if (QueueIn(own, message.queue) == nullptr) continue;
    const SubscribedQueue& queue = own->queues().At(message.queue);
    if (queue.progress.Done(message.offset) || queue.progress.WasPassedOver(message.offset)) continue;
    if (oldest && oldest->entry.store_time_ms <= message.store_time_ms) continue;
    oldest = Place{.queue = queue.queue.id, .entry = {}, .topic = message.topic};
    oldest->entry.offset = message.offset;
    oldest->entry.store_time_ms = message.store_time_ms;
  }
  return oldest;
}

void FailedMessages::SendBack(FailedCopy copy, const std::vector<FoundMessage>& namesakes, index::DoneStatus done) {
  const absl::StatusOr<MessageView> view = ParseMessageRecord(copy.record);
  if (!view.ok()) return std::move(done)(view.status());
  absl::StatusOr<std::string> topic = TopicOfCopy(context_, copy, *view);
  if (!topic.ok()) return std::move(done)(topic.status());
  if (absl::Status over = AdmitCopy(context_, copy.client, copy.record.size()); !over.ok())
    return std::move(done)(std::move(over));
  const int32_t failures = FailuresOf(copy);
  Settle({.group = copy.group,
          .record = common::SharedBytes(std::move(copy.record)),
          .topic = *std::move(topic),
          .since_ms = absl::ToUnixMillis(context_.env.clock.Now()),
          .failures = failures,
          .delay_level = copy.delay_level,
          .client_retries = copy.max_retries,
          .is_sent_as_copy = true,
          .place = OriginalAmong(namesakes, copy.group),
          .client_id = copy.client.client_id,
          .first_passed_ago = copy.first_passed_ago},
         std::move(done));
}

int32_t FailedMessages::CountInBroadcast(const FailedMessage& message) {
  const Group* const group = context_.state.FindGroup(message.group);
  if (group == nullptr || group->definition.mode != index::ConsumeMode::kBroadcast) return 0;
  if (broadcast_failures_.size() >= kMaxBroadcastFailures) broadcast_failures_.erase(broadcast_failures_.begin());
  const uint64_t member = ClientHash(absl::StrCat(message.group, "/", message.client.client_id));
  return ++broadcast_failures_[{message.position.value, member}];
}

void FailedMessages::Settle(Failure failure, index::DoneStatus done) {
  const std::string group = failure.group;
  definitions_.WithGroup(
      group, [this, failure = std::move(failure), done = std::move(done)](absl::StatusOr<Group*> found) mutable {
        if (!found.ok()) return std::move(done)(found.status());
        Decide((*found)->definition, failure, std::move(done));
      });
}

void FailedMessages::Decide(const index::GroupDefinition& group, const Failure& failure, index::DoneStatus done) {
  if (context_.state.FindTopic(failure.topic) != nullptr) context_.observer().OnHandedBack(failure.topic, group.name);
  MessageView message = *ParseMessageRecord(failure.record.view());
  MessageSource source{.topic = failure.topic,
                       .since_ms = failure.since_ms,
                       .failures = failure.failures,
                       .topic_id = failure.topic_id,
                       .queue = failure.queue,
                       .group = group.name,
                       .generation = failure.generation,
                       .passed_call = failure.passed_call};
  if (const auto end = EarlyEndOf(context_, message, source); end && failure.if_expired == IfExpired::kEnd) {
    context_.observer().OnExpired(CountedTopic(context_, failure.topic), group.name, 1);
    return WriteNoteOf(context_, *end, ThenNote(failure, index::Outcome::kExpired, std::move(done)));
  }
  const bool is_last =
      failure.delay_level < 0 || AttemptsAreUsedUp(group.retry, failure.failures, failure.client_retries);
  done = ThenNote(failure, is_last ? index::Outcome::kDead : index::Outcome::kRetried, std::move(done));
  if (group.mode == index::ConsumeMode::kBroadcast) {
    // A copy would reach every member. After a refusal, the one that failed tries again by itself.
    if (!is_last)
      return std::move(done)(errors::BadRequest(
          absl::StrCat("the members of the broadcast group '", group.name, "' retry by themselves")));
    done = ThenCountGivenUp(failure, std::move(done));
  }
  if (is_last) {
    source.since_ms = 0;
    source.topic_id = 0;
    source.generation = 0;
    return GiveUp(failure, EncodeCopy(message, source), std::move(done));
  }
  if (absl::Status here = CheckShard(failure); !here.ok()) return std::move(done)(std::move(here));
  message.group_hash = 0;  // a retry comes whatever the others of its message group do
  StoreRetry(failure, DelayOf(context_.options, group, failure.delay_level, failure.failures),
             EncodeRetry(context_, message, source), std::move(done));
}

index::DoneStatus FailedMessages::ThenNote(const Failure& failure, index::Outcome how, index::DoneStatus done) {
  if (!failure.place.has_value()) return done;
  return [this, group = failure.group, client_id = failure.client_id, id = failure.place->queue,
          offset = failure.place->entry.offset, how, done = std::move(done)](const absl::Status& status) mutable {
    const Subscription* own = consumers_.Find(group, id.topic_id, BroadcastInstances::IdOf(client_id));
    if (own == nullptr || !own->in_use()) own = consumers_.Find(group, id.topic_id);
    if (SubscribedQueue* const queue = QueueIn(own, id.queue); status.ok() && queue != nullptr) {
      queue->progress.NotePassedOver(offset, how);
      // Later attempts are copies, which lie in the retry topic.
      queue->subscription.failures.NoteFailed(client_id, /*attempt=*/1, context_.NowMs());
      if (how == index::Outcome::kRetried) context_.trace.Add(TraceKind::kHandedBack, id, offset, 0, group, client_id);
    }
    std::move(done)(status);
  };
}

index::DoneStatus FailedMessages::ThenCountGivenUp(const Failure& failure, index::DoneStatus done) {
  return
      [this, topic = failure.topic, group = failure.group, done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok() && context_.state.FindGroup(group) != nullptr)
          context_.observer().OnGivenUp(CountedTopic(context_, topic), group);
        std::move(done)(status);
      };
}

bool FailedMessages::HoldsTopicOf(const Failure& failure) const {
  const Topic* const topic = context_.state.FindTopic(failure.topic);
  return topic != nullptr && !topic->left;
}

// Receivers ask only the shards of their topics. Clients send a refused copy to the next shard.
absl::Status FailedMessages::CheckShard(const Failure& failure) const {
  if (!failure.is_sent_as_copy || failure.topic.empty()) return absl::OkStatus();
  if (HoldsTopicOf(failure)) return absl::OkStatus();
  return errors::TopicNotFound(absl::StrCat("shard '", context_.options.name, "' does not have topic '", failure.topic,
                                            "', and takes none of its retries"));
}

// A shard that is drained stores only what comes from the topics that it still has.
absl::Status FailedMessages::CheckIsOpen(const Failure& failure, const Topic& store) const {
  if (!failure.is_sent_as_copy) return absl::OkStatus();
  const bool is_from_here = HoldsTopicOf(failure) && !failure.topic.starts_with(kRetryPrefix);
  if (is_from_here || index::FindClosed(store.definition, context_.options.name) == nullptr) return absl::OkStatus();
  return errors::TopicNotFound(absl::StrCat("topic '", store.definition.name, "' is leaving shard '",
                                            context_.options.name, "'; send to another shard"));
}

index::Done<Topic*> FailedMessages::StoreOnce(Failure failure, std::string record, Store store,
                                              index::DoneStatus done) {
  return [this, failure = std::move(failure), record = std::move(record), store = std::move(store),
          done = std::move(done)](const absl::StatusOr<Topic*>& topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    const std::optional<absl::Duration> ago = failure.first_passed_ago;
    const std::string sought = ago ? record : "";
    auto unless_stored = [this, id = (*topic)->definition.topic_id, failure = std::move(failure),
                          record = std::move(record), store = std::move(store),
                          done = std::move(done)](const absl::StatusOr<bool>& is_stored) mutable {
      if (!is_stored.ok() || *is_stored) return std::move(done)(is_stored.status());
      Topic& present = *context_.state.FindStoredTopic(id);
      if (absl::Status open = CheckIsOpen(failure, present); !open.ok()) return std::move(done)(std::move(open));
      std::move(store)(failure, present, std::move(record), std::move(done));
    };
    ago ? sender_.repeats().Find(**topic, sought, *ago, std::move(unless_stored)) : unless_stored(false);
  };
}

void FailedMessages::GiveUp(const Failure& failure, std::string record, index::DoneStatus done) {
  auto store = [this](const Failure& failed, Topic& topic, std::string copy, index::DoneStatus stored) {
    DeadLetter letter{.group = failed.group, .topic = failed.topic, .record = std::move(copy)};
    if (failed.place) {
      letter.queue = failed.place->queue;
      letter.offset = failed.place->entry.offset;
    }
    StoreDeadLetter(context_, topic, std::move(letter), std::move(stored));
  };
  definitions_.WithDeadLetterTopic(failure.group, StoreOnce(failure, std::move(record), store, std::move(done)));
}

void FailedMessages::StoreRetry(const Failure& failure, absl::Duration delay, std::string record,
                                index::DoneStatus done) {
  const int64_t due_ms = absl::ToUnixMillis(context_.env.clock.Now() + delay);
  auto store = [this, due_ms](const Failure& failed, Topic& topic, std::string copy, index::DoneStatus stored) {
    if (!failed.is_sent_as_copy) {
      const uint64_t generation = SourceOfCopy(*ParseMessageRecord(copy), failed.group).generation;
      stored = waiting_.Add({failed.place->entry.position.value, topic.definition.topic_id, generation},
                            absl::ToUnixMillis(context_.env.clock.Now()), due_ms, std::move(stored));
      if (stored == nullptr) return;
    }
    Sender::Hold(context_, topic, HeldKind::kTimed, due_ms, std::move(copy),
                 [stored = std::move(stored)](const absl::StatusOr<Sender::Placed>& placed) mutable {
                   std::move(stored)(placed.status());
                 });
  };
  definitions_.WithRetryTopic(failure.group, StoreOnce(failure, std::move(record), store, std::move(done)));
}

}  // namespace fulmar::broker
