#include "services/broker/groups/subscription.h"

#include <algorithm>
#include <utility>

#include "services/broker/queue/fair_queue.h"
#include "services/broker/queue/key_turns.h"
#include "services/broker/state/batch_handle.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

std::unique_ptr<GroupQueue> MakeProgress(const Subscription& of, int64_t cursor, MessageGroups* groups) {
  if (of.channels() != nullptr) return std::make_unique<ChannelQueue>(cursor, static_cast<ChannelStore&>(*groups));
  if (of.turns() != nullptr) return std::make_unique<FairQueue>(cursor, static_cast<MessageKeys&>(*groups));
  if (groups != nullptr) return std::make_unique<OrderedQueue>(cursor, *groups);
  return std::make_unique<GroupQueue>(cursor);
}

int64_t NumberOf(const std::unique_ptr<SubscribedQueue>& queue) { return queue->number; }

}  // namespace

SubscribedQueue::SubscribedQueue(Subscription& of, Queue& its_queue, int64_t cursor,
                                 std::unique_ptr<MessageGroups> in_order, std::unique_ptr<GroupQueue> restored)
    : message_groups_(std::move(in_order)),
      progress_(restored != nullptr ? std::move(restored) : MakeProgress(of, cursor, message_groups_.get())),
      subscription(of),
      queue(its_queue),
      number(its_queue.id.queue),
      progress(*progress_) {
  if (FairQueue* const fair = progress.fair()) fair->Join(of.turns(), number);
}

void SubscribedQueue::NoteSkipped(int64_t offset, const Takers::Message& message, const Filter* reader,
                                  absl::Time now) {
  skipped.Note({.offset = offset, .message = message, .was_overdue = offset < queue.overdue_below}, subscription.takers,
               reader, now);
}

void SubscribedQueue::ResetTo(const ShardContext& context, int64_t offset, index::Outcome of_passed) {
  if (offset < progress.cursor()) queue.NoteRewind(offset);
  const int64_t skipped_below =
      offset > progress.cursor() ? offset : std::min(offset, reset_mark.offset().value_or(progress.counts().began));
  // Whoever tells the group to go on from a later message wants no earlier one, whatever filter comes.
  skipped.CutAt(offset >= progress.cursor() && of_passed == index::Outcome::kSkipped ? 0 : offset);
  progress.MoveTo(offset, of_passed);
  dismissals.CutAt(offset);
  reset_mark = ResetMark(context.term, context.serials, skipped_below);
}

int64_t SubscribedQueue::WaitingForRetry() const {
  const int64_t waiting = progress.flights() - progress.out();
  if (waiting == 0 || subscription.takers.alike()) return waiting;
  common::CountVisits(static_cast<size_t>(waiting) / 64);  // a page of flights
  return waiting - progress.CountLeftUntried();
}

void SubscribedQueue::Audit() const {
  FULMAR_CHECK((progress.ordered() != nullptr) == subscription.ordered(), "a queue has another order than its group");
  progress.Audit(queue.counters.next);
}

SubscribedQueue& SubscribedQueues::At(int64_t number) const {
  SubscribedQueue* const queue = Find(number);
  FULMAR_CHECK(queue != nullptr, "a subscription has lost its progress in a queue");
  return *queue;
}

SubscribedQueue* SubscribedQueues::Search(int64_t number) const {
  const auto found = std::ranges::lower_bound(all_, number, {}, NumberOf);
  return found != all_.end() && NumberOf(*found) == number ? found->get() : nullptr;
}

SubscribedQueue& SubscribedQueues::Add(std::unique_ptr<SubscribedQueue> queue) {
  const auto after = std::ranges::lower_bound(all_, NumberOf(queue), {}, NumberOf);
  FULMAR_CHECK(after == all_.end() || NumberOf(*after) != NumberOf(queue), "a queue gets a second progress");
  return **all_.insert(after, std::move(queue));
}

void Subscription::Audit() const {
  for (const Queue* const queue : topic->queues) {
    FULMAR_CHECK(queue->counters.next == 0 || queues_.Find(queue->id.queue) != nullptr,
                 "a subscription has no progress in a queue with messages");
  }
}

Subscription::Subscription(uint64_t its_id, Group& its_group, Topic& its_topic,
                           BroadcastInstances::Instance* its_instance, const TopicChanges& changes,
                           WaitingLine::Index& lines)
    : id(its_id),
      topic(&its_topic),
      group(&its_group),
      instance(its_instance),
      group_key(its_group.definition.name),
      topic_id(its_topic.definition.topic_id),
      waiting(*this, lines),
      succession(instance == nullptr ? nullptr : std::make_unique<Succession>()),
      change_mark(changes),
      ordered_(GetsInOrder(its_group, its_topic)),
      turns_(index::IsFair(its_group.definition, its_topic.definition) ? std::make_shared<KeyTurns>() : nullptr),
      channels_(ShouldSelectChannels() ? std::make_unique<ChannelReaders>() : nullptr) {}

bool Subscription::IsOthersChannel(uint64_t channel, uint64_t client, const ClientTable& clients) const {
  if (channels_ == nullptr || channels_->loads_from) return false;
  const std::vector<uint64_t> subscribers = channels_->members.SubscribersOf(channel);
  const auto is_client = [&](uint64_t subscriber) { return clients.NumberOf(subscriber) == client; };
  return !subscribers.empty() && std::ranges::none_of(subscribers, is_client);
}

const std::shared_ptr<const HandleSource>& Subscription::HandleSourceIn(const ShardContext& context) {
  const HandleKey& key = *context.state.newest_key();
  if (handle_source_ == nullptr || handle_source_->term != context.term || handle_source_->key.id != key.id) {
    handle_source_ = std::make_shared<const HandleSource>(HandleSource{.shard = context.options.name,
                                                                       .group = group_name(),
                                                                       .topic = topic_name(),
                                                                       .topic_id = topic_id,
                                                                       .term = context.term,
                                                                       .instance = instance_id(),
                                                                       .key = key});
  }
  return handle_source_;
}

}  // namespace fulmar::broker
