#include "services/broker/settle/returning_retries.h"

#include <algorithm>
#include <utility>

#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/send/sender.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {

void ReturningRetries::Start() {
  if (std::exchange(looked_to_, index::kRetriesNotePrefix).empty()) FindJob();
}

// A subscription that only follows a deleted one gets no retries, but the notes must go before it has retries of its
// own.
void ReturningRetries::OnSubscriptions(const std::vector<index::SubscriptionId>& ids) {
  bool follows_deletion = false;
  bool has_come_back = false;
  for (const index::SubscriptionId& id : ids) {
    const index::SubscriptionDefinition* const stored = context_.state.subscriptions().Find(id);
    follows_deletion = follows_deletion || (stored != nullptr && stored->earlier_removed != 0);
    has_come_back = has_come_back || (stored != nullptr && stored->remains.has_value());
  }
  if (has_come_back) {
    // This empty record comes after all notes that are still on their way.
    life_.Post([this] {
      context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync,
                           log::AppendClass::kInternal, life_.Bind([this](const auto&) { Start(); }));
    });
  } else if (follows_deletion) {
    life_.Post([this] { Start(); });
  }
}

// Each step looks at one note or one retry.
void ReturningRetries::GoOn(const absl::Status& last_step) {
  const auto step = [this] { job_ ? ReadNext() : FindJob(); };
  if (last_step.ok()) return life_.Post(step);
  life_.After(context_.options.unreadable_retry, step);
}

void ReturningRetries::FindJob() {
  const auto& rows = context_.state.logged_progress();
  const auto row = rows.upper_bound({looked_to_, {0, 0}, "", 0});
  const std::optional<index::RetriesNote> note =
      row == rows.end() ? std::nullopt : index::RetriesNoteOfGroup(row->first.group);
  if (!note) return looked_to_.clear();
  looked_to_ = row->first.group;
  const std::optional<int64_t> noted = OffsetInNote(context_, *note);
  if (const SubscribedQueue* const queue = noted ? QueueOf(*note) : nullptr)
    job_ = Job{.note = *note, .next = *noted, .end = queue->queue.counters.next};
  GoOn(absl::OkStatus());
}

SubscribedQueue* ReturningRetries::QueueOf(const index::RetriesNote& note) {
  Topic* const retries = context_.state.FindTopic(note.retries.topic_id);
  if (retries == nullptr || retries->deleting || !retries->definition.name.starts_with(index::kRetryPrefix))
    return nullptr;
  Group* const group = context_.state.FindGroup(retries->definition.name.substr(index::kRetryPrefix.size()));
  // Behind another deletion of the topic, new skips would rely on a note whose removal is on its way.
  const Topic* const topic = context_.state.FindTopic(note.deleted_topic);
  if (group == nullptr || group->deleting || topic == nullptr || topic->deleting) return nullptr;
  if (RetriesMayReturn(context_, group->definition.name, note.deleted_topic)) return nullptr;
  return &consumers_.QueueOf(consumers_.Ensure(*group, *retries), note.retries.queue);
}

void ReturningRetries::ReadNext() {
  const SubscribedQueue* const queue = QueueOf(job_->note);
  if (queue == nullptr) {
    job_.reset();
    return GoOn(absl::OkStatus());
  }
  const auto entries = context_.state.index().Read(
      queue->queue.id, std::min(std::max(job_->next, queue->queue.counters.min), job_->end), job_->end, 1);
  if (!entries.ok()) return GoOn(entries.status());
  if (entries->empty()) {
    return context_.log->Append(log::RecordType::kProgressBatch, EncodeRemoval(context_, job_->note),
                                log::Durability::kSync, log::AppendClass::kInternal,
                                life_.Bind([this](const absl::StatusOr<log::RecordPlace>& place) {
                                  if (place.ok()) job_.reset();
                                  GoOn(place.status());
                                }));
  }
  const auto read = [this, entry = entries->front()](const absl::StatusOr<common::SharedBytes>& record) {
    if (!record.ok() && !absl::IsNotFound(record.status())) return GoOn(record.status());
    Store(entry, record.ok() ? record->view() : std::string_view());
  };
  ReadMessage(context_, queue->queue.id, entries->front(), life_.Bind(read));
}

void ReturningRetries::Store(const index::QueueEntry& entry, std::string_view record) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(record);
  SubscribedQueue* const queue = QueueOf(job_->note);
  MessageSource source;
  if (message.ok() && queue != nullptr)
    source = SourceOf(*message, queue->subscription.topic_name(), entry.store_time_ms);
  if (source.topic_id != job_->note.deleted_topic || HasLostSubscription(context_, WithPresentName(context_, source))) {
    job_->next = entry.offset + 1;
    return GoOn(absl::OkStatus());
  }
  const auto stored = [this, offset = entry.offset](const absl::StatusOr<Sender::Placed>& placed) {
    if (placed.ok()) job_->next = offset + 1;
    GoOn(placed.status());
  };
  // One that still looks open gets a copy too, because a classic consumer may have been led past it.
  if (queue->progress.MarkDone(entry.offset, index::Outcome::kSkipped)) changes_.Changed(*queue);
  Sender::Append(context_, *queue->subscription.topic, queue->queue,
                 EncodeCopy(*message, WithPresentName(context_, source)), log::Durability::kSync, life_.Bind(stored));
}

}  // namespace fulmar::broker
