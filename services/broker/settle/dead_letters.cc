#include "services/broker/settle/dead_letters.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/slices.h"
#include "services/broker/settle/dead_letter_store.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kRetryMs = 1000;

}  // namespace

DeadLetters::Key DeadLetters::KeyOf(const SubscribedQueue& queue, int64_t offset) {
  return {queue.subscription.id, queue.queue.id.queue, offset};
}

SubscribedQueue* DeadLetters::Find(const Key& key) {
  Subscription* subscription = consumers_.Find(std::get<0>(key));
  if (subscription == nullptr) return nullptr;
  return &subscription->queues().At(std::get<1>(key));
}

void DeadLetters::Move(SubscribedQueue& queue, int64_t offset, DoneStatus done, IfExpired if_expired) {
  const Key key = KeyOf(queue, offset);
  auto [it, inserted] = moving_.try_emplace(key);
  it->second.waiting.push_back(std::move(done));
  if (!inserted) return;
  it->second.hold = queue.progress.Hold(offset);
  it->second.may_expire = if_expired == IfExpired::kEnd;
  const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(queue, offset);
  if (!entry.ok()) return Finish(key, absl::IsNotFound(entry.status()) ? End::kGone : End::kFailed, entry.status());
  it->second.visible_since_ms = (*entry)->store_time_ms;
  const int64_t now_ms = absl::ToUnixMillis(context_.env.clock.Now());
  if (it->second.may_expire && ExpiredByTopic(queue.subscription.topic->definition, it->second.visible_since_ms, now_ms)) {
    return Finish(key, End::kExpired, absl::OkStatus());
  }
  if (std::optional<common::SharedBytes> body = TryReadMessage(context_, queue.queue.id, **entry)) return OnBody(key, *std::move(body));
  ReadMessage(context_, queue.queue.id, **entry,
              [this, key](absl::StatusOr<common::SharedBytes> body) { OnBody(key, std::move(body)); });
}

void DeadLetters::OnBody(const Key& key, absl::StatusOr<common::SharedBytes> body) {
  if (!moving_.contains(key)) return;
  SubscribedQueue* queue = Find(key);
  if (queue == nullptr) return Finish(key, End::kFailed, errors::ConsumerGroupNotFound("the topic or group was deleted"));
  if (!body.ok()) return Finish(key, absl::IsNotFound(body.status()) ? End::kGone : End::kFailed, body.status());
  const absl::StatusOr<MessageView> message = ParseMessageRecord(body->view());
  if (const auto end = message.ok() && moving_.at(key).may_expire ? EarlyEndOf(context_, *message, moving_.at(key).visible_since_ms) : std::nullopt) {
    return WriteNoteOf(context_, *end, [this, key](const absl::Status& noted) { Finish(key, noted.ok() ? End::kExpired : End::kFailed, noted); });
  }
  Store(key, queue->subscription.group_name(), *std::move(body));
}

void DeadLetters::Store(const Key& key, const std::string& group, common::SharedBytes body) {
  Topic* const known = context_.state.FindTopic(index::DeadLetterTopicOf(group));
  if (known != nullptr && !known->deleting && !known->left && waiting_.empty()) return Append(key, body, *known);
  definitions_.WithDeadLetterTopic(group, [this, key, body = std::move(body)](absl::StatusOr<Topic*> topic) mutable {
    if (!topic.ok()) return Finish(key, End::kFailed, topic.status());
    waiting_.push_back({key, std::move(body), (*topic)->definition.topic_id});
    if (waiting_.size() == 1) context_.Post([this] { Slices::Run(context_, common::Work::kCalls, [this] { return StoreSomeWaiting(); }); });
  });
}

bool DeadLetters::StoreSomeWaiting() {
  for (const common::SliceBudget budget; !waiting_.empty() && !budget.spent();) {
    const Letter letter = std::move(waiting_.front());
    waiting_.pop_front();
    Topic* const topic = context_.state.FindTopic(letter.topic_id);
    if (topic != nullptr && !topic->deleting) {
      Append(letter.key, letter.body, *topic);
    } else {
      Finish(letter.key, End::kFailed, errors::TopicNotFound("the topic of the dead letters was deleted"));
    }
  }
  return waiting_.empty();
}

void DeadLetters::Append(const Key& key, const common::SharedBytes& body, Topic& topic) {
  common::CountVisits(2);
  if (!moving_.contains(key)) return;
  SubscribedQueue* queue = Find(key);
  if (queue == nullptr) return Finish(key, End::kFailed, errors::ConsumerGroupNotFound("the topic or group was deleted"));
  if (!context_.MayCopy()) return Finish(key, End::kFailed, CopiesArePaused());
  absl::StatusOr<MessageView> message = ParseMessageRecord(body.view());
  if (!message.ok()) return Finish(key, End::kFailed, message.status());
  const MessageSource source = SourceOf(*message, queue->subscription.topic_name(), 0, queue->queue.id.queue);
  DeadLetter letter{.group = queue->subscription.group_name(),
                    .topic = queue->subscription.topic_name(),
                    .record = EncodeCopy(*message, {.topic = source.topic, .queue = source.queue}),
                    .queue = queue->queue.id,
                    .offset = std::get<2>(key)};
  context_.copies.Begin();
  StoreDeadLetter(context_, topic, std::move(letter), [this, key](const absl::Status& stored) {
    Finish(key, stored.ok() ? End::kMoved : End::kFailed, stored);
    context_.copies.End();
  });
}

void DeadLetters::Finish(const Key& key, End end, const absl::Status& status) {
  auto it = moving_.find(key);
  if (it == moving_.end()) return;
  Moved moved = std::move(it->second);
  moving_.erase(it);
  const int64_t offset = std::get<2>(key);
  SubscribedQueue* queue = Find(key);
  if (queue != nullptr && queue->progress.IsHeld(offset, moved.hold)) {
    if (end == End::kFailed) {
      const int64_t now_ms = context_.NowMs();
      queue->progress.Release(offset, now_ms, now_ms + kRetryMs, GroupQueue::OldHandle::kKeep);
    } else {
      queue->progress.MarkDone(offset, end == End::kGone ? index::Outcome::kRemoved : end == End::kExpired ? index::Outcome::kExpired : index::Outcome::kDead);
    }
    changes_.Changed(*queue);
  }
  if (end == End::kMoved && queue != nullptr && queue->subscription.instance != nullptr) {
    context_.observer().OnGivenUp(queue->subscription.topic_name(), queue->subscription.group_name());
    context_.trace.Add(TraceKind::kGivenUp, queue->queue.id, offset, 0, queue->subscription.group_name(), queue->subscription.instance->client_id);
  } else if (end == End::kExpired && queue != nullptr) {
    context_.observer().OnExpired(queue->subscription.topic_name(), queue->subscription.group_name(), 1);
  } else if (end == End::kFailed && context_.MayCopy()) {
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "dead_letter_not_moved",
                     {{"shard", context_.options.name}, {"offset", offset}, {"error", status}});
  }
  for (DoneStatus& done : moved.waiting) std::move(done)(end == End::kFailed ? status : absl::OkStatus());
}

void DeadLetters::Clear(const absl::Status& why) {
  waiting_.clear();
  for (auto& [key, moved] : std::exchange(moving_, {})) {
    for (DoneStatus& done : moved.waiting) std::move(done)(why);
  }
}

}  // namespace fulmar::broker
