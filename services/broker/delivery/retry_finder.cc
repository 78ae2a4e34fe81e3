#include "services/broker/delivery/retry_finder.h"

#include <algorithm>
#include <optional>

#include "absl/algorithm/container.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/queue/fair_queue.h"
#include "services/broker/state/fair_key.h"
#include "services/broker/state/message_retries.h"
#include "services/common/base/shortage.h"

namespace fulmar::broker {
namespace {

std::vector<uint64_t> TakersOf(const MessageView& message, Takers& takers) {
  std::vector<uint64_t> ids;
  if (takers.heard() < 2) return ids;
  for (const Takers::Taker& taker : takers.all()) {
    if (taker.IsOfGroup() && taker.filter.Matches(message)) ids.push_back(taker.id);
  }
  return ids;
}

// For a fair reader, the key in its topic stands in for the message group. A change of order ends the search.
uint64_t GroupOrKeyOf(const MessageView& message, const Subscription& reader) {
  if (reader.turns() == nullptr) return message.group_hash;
  const index::TopicDefinition& topic = reader.topic->definition;
  if (!topic.fair_key.empty()) return FairKeyHashIn(topic, message.user);
  return message.group_hash != 0 ? message.group_hash : MessageKeys::kWithoutKey;
}

}  // namespace

Subscription* RetriesOfGroup(ShardContext& context, Consumers& consumers, Group& group) {
  if (group.deleting || group.definition.mode != index::ConsumeMode::kClustering) return nullptr;
  Topic* const topic = FindRetryTopic(context, group.definition.name);
  if (topic == nullptr) return nullptr;
  const bool is_used = absl::c_any_of(topic->queues, [](const Queue* queue) { return queue->counters.next > 0; });
  return is_used || RetriesNotDue(context, *topic) > 0 ? &consumers.Ensure(group, *topic) : nullptr;
}

bool HasOpenRetries(ShardContext& context, Consumers& consumers, Group& group) {
  const Subscription* const retries = RetriesOfGroup(context, consumers, group);
  const auto lags = [](const auto& queue) { return queue->progress.Lag(queue->queue.counters.next) > 0; };
  return retries != nullptr && (absl::c_any_of(retries->queues(), lags) || RetriesNotDue(context, *retries->topic) > 0);
}

RetryFinder::Search& RetryFinder::SearchOf(const Subscription& reader, const Subscription& retries) {
  uint64_t resets = 0;
  for (const auto& queue : retries.queues()) resets += queue->progress.resets();
  std::shared_ptr<Search>& search = searches_[{retries.id, reader.id}];
  if (search == nullptr || search->resets != resets || search->takers != reader.takers.version() ||
      search->anew_ms <= context_.NowMs()) {
    search = std::make_shared<Search>();
    search->reader = reader.id;
    search->retries = retries.id;
    search->resets = resets;
    search->takers = reader.takers.version();
  }
  search->next.resize(retries.topic->queues.size());
  return *search;
}

bool RetryFinder::ReadOn(Search& search, int32_t& budget) {
  constexpr int32_t kAtOnce = 64;
  int32_t looked = 0;
  uint64_t bytes = 0;
  for (const auto& queue : consumers_.Find(search.retries)->queues()) {
    if (queue->loan.IsLent(context_)) continue;
    int64_t& next = search.next[static_cast<size_t>(queue->queue.id.queue)];
    for (next = std::max(next, queue->progress.cursor()); next < queue->queue.counters.next; ++next, ++looked) {
      if (looked == kAtOnce || bytes >= context_.options.max_batch_bytes || search.open.size() >= kMaxOpen) break;
      if (!queue->progress.Done(next)) bytes += Read(search, *queue, next);
    }
  }
  budget -= looked;
  return looked > 0;
}

uint64_t RetryFinder::Read(Search& search, SubscribedQueue& queue, int64_t offset) {
  const Place place(queue.queue.id.queue, offset);
  const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(queue, offset);
  if (!entry.ok()) {
    Note(search, place, entry.status());
    return 0;
  }
  if (const std::optional<common::SharedBytes> record = TryReadMessage(context_, queue.queue.id, **entry)) {
    Note(search, place, *record);
    return 0;
  }
  ++search.pending_reads;
  const std::weak_ptr<Search> weak = searches_.at({search.retries, search.reader});
  ReadMessage(context_, queue.queue.id, **entry,
              [this, weak, place](const absl::StatusOr<common::SharedBytes>& record) {
                const std::shared_ptr<Search> still = weak.lock();
                if (still == nullptr) return;
                Note(*still, place, record);
                if (--still->pending_reads == 0) wake_(*consumers_.Find(still->reader));
              });
  return SizeOfMessage(context_, **entry);
}

void RetryFinder::Note(Search& search, Place place, const absl::StatusOr<common::SharedBytes>& record) {
  const absl::StatusOr<MessageView> message = record.ok() ? ParseMessageRecord(record->view()) : record.status();
  Found found;
  if (message.ok()) {
    const MessageSource source =
        WithPresentName(context_, SourceOf(*message, consumers_.Find(search.retries)->topic_name(), 0));
    Subscription& reader = *consumers_.Find(search.reader);
    if (source.topic != reader.topic_name()) return;
    found = {.group_or_key = GroupOrKeyOf(*message, reader), .takers = TakersOf(*message, reader.takers)};
  } else if (!absl::IsNotFound(message.status())) {  // what is gone ends when it is taken, by any reader
    if (!IsShortage(message.status())) context_.observer().OnUnreadable();
    const int64_t later_ms = context_.NowMs() + absl::ToInt64Milliseconds(context_.options.unreadable_retry);
    search.anew_ms = std::min(search.anew_ms, later_ms);
    return;
  }
  search.open[place] = std::move(found);
  search.has_news = true;
}

void RetryFinder::OnChange(uint64_t subscription) {
  for (auto it = searches_.lower_bound({subscription, 0}); it != searches_.end() && it->first.first == subscription;
       ++it) {
    it->second->has_news = true;
    if (Subscription* const reader = consumers_.Find(it->second->reader); reader != nullptr) wake_(*reader);
  }
}

void RetryFinder::AddSubscriptions(std::vector<uint64_t>& ids) const {
  for (const auto& [of, search] : searches_) ids.insert(ids.end(), {of.first, of.second});
}

void RetryFinder::Forget(uint64_t subscription) {
  absl::erase_if(searches_, [subscription](const auto& search) {
    return search.first.first == subscription || search.first.second == subscription;
  });
}

}  // namespace fulmar::broker
