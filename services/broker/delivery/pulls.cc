#include "services/broker/delivery/pulls.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/errors.h"
#include "services/common/status.h"

namespace fulmar::broker {
namespace {

// Of index entries that one reading looks at: with a filter, and at least, since some may have expired.
constexpr size_t kScan = 256, kLeastScan = 32;

// A reader at the end of its queue costs no seek in the index.
absl::StatusOr<std::vector<index::QueueEntry>> EntriesFor(const PullCommand& command, const index::QueueIndex& index, const Queue& queue, int64_t from) {
  const size_t most = command.filter.takes_all() ? std::clamp(static_cast<size_t>(command.max_messages), kLeastScan, kScan) : kScan;
  std::vector<index::QueueEntry> entries;
  for (int64_t offset = from; offset < queue.counters.next && entries.size() < most; ++offset) {
    const index::QueueEntry* const recent = queue.recent.Find(offset);
    if (recent == nullptr) return index.Read(queue.id, from, queue.counters.next, most);
    entries.push_back(*recent);
  }
  return entries;
}
constexpr int64_t kYoungBytes = 1 << 30;  // of the log, since the first message of a queue
constexpr absl::Duration kLastOffsets = absl::Seconds(2);  // of a client that has left

}  // namespace

absl::StatusOr<Queue*> Pulls::FindQueue(const std::string& name, int32_t queue) {
  Topic* topic = context_.state.FindTopic(name);
  if (topic == nullptr || topic->deleting) return errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist"));
  if (queue < 0 || static_cast<size_t>(queue) >= topic->queues.size()) {
    return errors::BadRequest(absl::StrCat("topic '", name, "' has queues 0 to ", topic->queues.size() - 1, ", not ", queue));
  }
  return topic->queues[static_cast<size_t>(queue)];
}

index::GroupDefinition Pulls::GroupOf(const PullCommand& command) const {
  if (const Group* group = context_.state.FindGroup(command.group)) return group->definition;
  index::GroupDefinition unknown;
  unknown.name = command.group;
  return unknown;
}

void Pulls::Pull(ReceiveId id, PullCommand command, Done<PullOutcome> done) {
  clients_.Touch(command.client, context_.NowMs());
  const absl::StatusOr<Queue*> queue = FindQueue(command.topic, command.queue);
  if (!queue.ok()) return std::move(done)(queue.status());
  if (command.offset < 0) return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", command.offset, " is negative")));
  if (parked() >= context_.options.max_parked_receives) {
    return std::move(done)(errors::TooManyRequests(absl::StrCat(parked(), " pulls already wait here, which is the limit")));
  }
  if (absl::Status over = context_.quotas.AdmitReceive(GroupOf(command), command.client.client_id, context_.NowMs()); !over.ok()) {
    context_.observer().OnThrottled(ShardObserver::Throttled::kReceive);
    return std::move(done)(std::move(over));
  }
  if (SubscribedQueue* const taken = FindTaken(command); taken != nullptr) {
    const absl::Duration time = std::min(command.wait, context_.options.max_wait) + kSilence;  // the answer sets it anew
    if (absl::Status busy = Take(*taken, command.client, time); !busy.ok()) return std::move(done)(std::move(busy));
  }
  auto waiting = std::make_unique<Waiting>();
  waiting->queue = (*queue)->id;
  waiting->next = command.offset;
  command.max_messages = std::clamp(command.max_messages, 1, context_.options.max_batch);
  command.wait = std::clamp(command.wait, absl::ZeroDuration(), context_.options.max_wait);
  // The clock's millisecond is cut off: one more, so that no poll ends before its time.
  const int64_t wait_ms = absl::ToInt64Milliseconds(command.wait);
  waiting->deadline_ms = context_.NowMs() + wait_ms + (wait_ms > 0 ? 1 : 0);
  waiting->command = std::move(command);
  waiting->done = std::move(done);
  of_queue_.emplace(waiting->queue, id);
  pulls_[id] = std::move(waiting);
  Read(id);
}

std::unique_ptr<Pulls::Waiting> Pulls::Remove(Pulling::iterator pull) {
  std::unique_ptr<Waiting> removed = std::move(pull->second);
  of_queue_.erase({removed->queue, pull->first});
  pulls_.erase(pull);  // reads under way find nothing and end
  if (removed->timer != 0) context_.env.shard.Cancel(removed->timer);
  return removed;
}

void Pulls::Fail(Pulling::iterator pull, const absl::Status& why) { std::move(Remove(pull)->done)(why); }

void Pulls::Read(uint64_t id) {
  auto it = pulls_.find(id);
  if (it == pulls_.end() || it->second->reading) return;
  Waiting& pull = *it->second;
  const absl::StatusOr<Queue*> found = FindQueue(pull.command.topic, pull.command.queue);
  if (!found.ok()) return Fail(it, found.status());
  const Queue& queue = **found;
  pull.outcome = {};
  pull.reads.clear();
  if (pull.command.refuse_outside && (pull.next < queue.counters.min || pull.next > queue.counters.next)) {
    pull.outcome.outside = true;
    pull.outcome.next_offset = std::clamp(pull.next, queue.counters.min, queue.counters.next);
    return Answer(id);
  }
  if (const Group* group = context_.state.FindGroup(pull.command.group); group != nullptr && group->definition.suspended) {
    pull.outcome.next_offset = pull.next;
    return Park(id);
  }
  if (const int64_t wait_ms = context_.quotas.DeliveryWaitMs(GroupOf(pull.command), context_.NowMs()); wait_ms > 0) {  // others used it up meanwhile
    pull.outcome.next_offset = pull.next;
    if (!std::exchange(pull.quota_timer, true)) {
      context_.After(absl::Milliseconds(wait_ms), [this, id] {
        const auto waited = pulls_.find(id);
        if (waited == pulls_.end()) return;
        waited->second->quota_timer = false;
        Read(id);
      });
    }
    return Park(id);
  }
  pull.next = std::max(pull.next, queue.counters.min);
  const absl::StatusOr<std::vector<index::QueueEntry>> entries = EntriesFor(pull.command, context_.state.index(), queue, pull.next);
  if (!entries.ok()) return Fail(it, entries.status());
  if (entries->empty()) pull.next = std::max(pull.next, queue.counters.next);  // compaction has removed the last ones
  const Filter& filter = pull.command.filter;
  std::vector<index::QueueEntry> matching;
  const index::TopicDefinition& topic = context_.state.FindTopic(pull.command.topic)->definition;
  const int64_t wall_ms = absl::ToUnixMillis(context_.env.clock.Now());
  uint64_t bytes = 0;
  const uint64_t own_limit = context_.options.max_batch_bytes;
  const uint64_t max_bytes = pull.command.max_bytes == 0 ? own_limit : std::min(pull.command.max_bytes, own_limit);
  const SubscribedQueue* const own = FindTaken(pull.command);
  for (const index::QueueEntry& entry : *entries) {
    if (matching.size() >= static_cast<size_t>(pull.command.max_messages)) break;
    if (!matching.empty() && bytes + SizeOfMessage(context_, entry) > max_bytes) break;
    pull.next = entry.offset + 1;
    if (ExpiredByTopic(topic, entry.store_time_ms, wall_ms)) continue;
    if (!filter.takes_all() && !filter.MayMatch(entry.tag_hash)) continue;
    // Receivers were done with some messages behind the first open one.
    if (own != nullptr && entry.offset >= own->progress.cursor() && own->progress.Done(entry.offset)) continue;
    matching.push_back(entry);
    bytes += SizeOfMessage(context_, entry);
  }
  pull.reading = true;
  pull.pending_reads = static_cast<int32_t>(matching.size()) + 1;
  pull.outcome.messages.resize(matching.size());
  pull.reads.resize(matching.size());
  pull.visible_since_ms.clear();
  for (size_t i = 0; i < matching.size(); ++i) {
    Delivered& delivered = pull.outcome.messages[i];
    delivered.queue = queue.id.queue;
    delivered.offset = matching[i].offset;
    delivered.position = matching[i].position;
    pull.visible_since_ms.push_back(matching[i].store_time_ms);
    if (std::optional<common::SharedBytes> body = TryReadMessage(context_, queue.id, matching[i])) {
      delivered.record = *std::move(body);
      --pull.pending_reads;
      continue;
    }
    ReadMessage(context_, queue.id, matching[i], [this, id, i](absl::StatusOr<common::SharedBytes> body) {
      auto waiting = pulls_.find(id);
      if (waiting == pulls_.end()) return;
      if (body.ok()) {
        waiting->second->outcome.messages[i].record = *std::move(body);
      } else {
        waiting->second->reads[i] = body.status();
      }
      if (--waiting->second->pending_reads == 0) Finish(id);
    });
  }
  if (--pull.pending_reads == 0) Finish(id);
}

void Pulls::Finish(uint64_t id) {
  auto it = pulls_.find(id);
  Waiting& pull = *it->second;
  pull.reading = false;
  std::vector<Delivered> good;
  for (size_t i = 0; i < pull.outcome.messages.size(); ++i) {
    Delivered& delivered = pull.outcome.messages[i];
    if (absl::IsNotFound(pull.reads[i])) continue;  // retention was faster
    absl::StatusOr<MessageView> message = pull.reads[i].ok() ? ParseMessageRecord(delivered.record.view()) : pull.reads[i];
    if (!message.ok()) {
      // Here the client keeps the place, so nothing is lost by saying so; what lies before it is given first.
      if (!good.empty()) {
        pull.next = delivered.offset;
        break;
      }
      context_.observer().OnUnreadable();
      return Fail(it, errors::InternalServerError(absl::StrCat("message ", delivered.offset, " cannot be read: ", message.status().message())));
    }
    if (!pull.command.filter.takes_all() && !pull.command.filter.Matches(*message)) continue;
    if (ExpiredByItself(*message, pull.visible_since_ms[i], absl::ToUnixMillis(context_.env.clock.Now()))) continue;
    good.push_back(std::move(delivered));
  }
  pull.outcome.messages = std::move(good);
  pull.outcome.next_offset = pull.next;
  if (!pull.outcome.messages.empty()) return Answer(id);
  const absl::StatusOr<Queue*> queue = FindQueue(pull.command.topic, pull.command.queue);
  if (queue.ok() && pull.next < (*queue)->counters.next) {  // all of this slice was filtered out
    return context_.Post([this, id] { Read(id); });
  }
  Park(id);
}

void Pulls::Park(uint64_t id) {
  Waiting& pull = *pulls_.find(id)->second;
  const int64_t left_ms = pull.deadline_ms - context_.NowMs();
  if (left_ms <= 0) return Answer(id);
  if (pull.timer == 0) {
    pull.timer = context_.After(absl::Milliseconds(left_ms), [this, id] {
      auto waiting = pulls_.find(id);
      if (waiting == pulls_.end()) return;
      waiting->second->timer = 0;
      if (!waiting->second->reading) Answer(id);
    });
  }
}

void Pulls::Answer(uint64_t id) {
  const std::unique_ptr<Waiting> pull = Remove(pulls_.find(id));
  if (!context_.MayServe()) return std::move(pull->done)(errors::HaNotAvailable("another replica may lead the shard by now"));
  if (const absl::StatusOr<Queue*> queue = FindQueue(pull->command.topic, pull->command.queue); queue.ok()) {
    pull->outcome.min_offset = (*queue)->counters.min;
    pull->outcome.end_offset = (*queue)->counters.next;
  }
  // Whoever still has the queue asks again at once.
  if (SubscribedQueue* const own = FindTaken(pull->command); own != nullptr) Keep(*own, pull->command.client, pull->outcome.messages.empty() ? kSilence / 3 : kSilence);
  if (pull->outcome.messages.empty() || pull->command.only_looks) return std::move(pull->done)(std::move(pull->outcome));  // how far it looked still counts
  uint64_t bytes = 0;
  for (const Delivered& delivered : pull->outcome.messages) {
    bytes += delivered.record.size();
    context_.trace.Add(TraceKind::kPulled, {pull->queue.topic_id, delivered.queue}, delivered.offset, 0, pull->command.group, pull->command.client.client_id);
  }
  context_.observer().OnDelivered(pull->command.topic, pull->command.group, pull->outcome.messages.size(), bytes, 0);
  context_.quotas.Delivered(GroupOf(pull->command), pull->command.client.client_id, pull->outcome.messages.size(), bytes, context_.NowMs());
  std::move(pull->done)(std::move(pull->outcome));
}

void Pulls::Wake(const std::vector<Queue*>& grown) {
  if (pulls_.empty()) return;
  for (const Queue* const queue : grown) {
    for (auto it = of_queue_.lower_bound({queue->id, 0}); it != of_queue_.end() && it->first == queue->id; ++it) {
      context_.Post([this, id = it->second] { Read(id); });  // which does nothing while it reads
    }
  }
}

void Pulls::WakeGroup(const std::string& group) {
  for (const auto& [id, pull] : pulls_) {
    if (pull->command.group == group && !pull->reading) context_.Post([this, id = id] { Read(id); });
  }
}

void Pulls::EndAll(const absl::Status& why) {
  of_queue_.clear();
  for (auto& [id, pull] : std::exchange(pulls_, {})) {
    if (pull->timer != 0) context_.env.shard.Cancel(pull->timer);
    std::move(pull->done)(why);
  }
}

void Pulls::Cancel(ReceiveId id) {
  auto it = pulls_.find(id);
  if (it == pulls_.end()) return;
  Fail(it, absl::CancelledError("the call has ended"));
}

// ---- offsets

void Pulls::UpdateOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, int64_t offset,
                         DoneStatus done) {
  definitions_.WithGroup(group, [this, client, topic, queue, offset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    const absl::StatusOr<Queue*> its_queue = FindQueue(topic, queue);
    if (!its_queue.ok()) return std::move(done)(its_queue.status());
    const index::QueueCounters& counters = (*its_queue)->counters;
    if (offset < 0 || offset > counters.next) {
      return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", offset, " is not in 0 to ", counters.next)));
    }
    const absl::StatusOr<Subscription*> subscription = consumers_.Enter(**found, *context_.state.FindTopic(topic), client.client_id);
    if (!subscription.ok()) return std::move(done)(subscription.status());
    SubscribedQueue& its = *(*subscription)->queues[static_cast<size_t>(queue)];
    its.progress.ResetTo(std::max(offset, counters.min));
    changes_.Changed(its);
    delivery_.Wake(**subscription);
    if (context_.options.progress_flush_interval <= absl::ZeroDuration()) return progress_.WhenKept(std::move(done));
    std::move(done)(absl::OkStatus());
  });
}

void Pulls::GetOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, Done<int64_t> done) {
  const absl::StatusOr<Queue*> its_queue = FindQueue(topic, queue);
  if (!its_queue.ok()) return std::move(done)(its_queue.status());
  const Group* const its_group = context_.state.FindGroup(group);
  const bool broadcast = its_group != nullptr && its_group->definition.mode == index::ConsumeMode::kBroadcast;
  Subscription* subscription = consumers_.Find(group, (*its_queue)->id.topic_id, broadcast ? BroadcastInstances::IdOf(client.client_id) : 0);
  if (subscription == nullptr || static_cast<size_t>(queue) >= subscription->queues.size() ||
      !subscription->queues[static_cast<size_t>(queue)]->kept) {
    return std::move(done)(errors::OffsetNotFound(absl::StrCat("group '", group, "' has no offset in queue ", queue, " of topic '", topic, "'")));
  }
  std::move(done)(subscription->queues[static_cast<size_t>(queue)]->progress.cursor());
}

// ---- members that share the queues among themselves

SubscribedQueue* Pulls::FindTaken(const PullCommand& command) {
  if (!command.has_queue) return nullptr;
  const Topic* const topic = context_.state.FindTopic(command.topic);
  Subscription* const subscription = topic == nullptr ? nullptr : consumers_.Find(command.group, topic->definition.topic_id);
  if (subscription == nullptr || !subscription->in_use() || static_cast<size_t>(command.queue) >= subscription->queues.size()) return nullptr;
  return subscription->queues[static_cast<size_t>(command.queue)].get();
}

void Pulls::Keep(SubscribedQueue& queue, const ClientRef& client, absl::Duration time) {
  queue.taken_until_ms = context_.NowMs() + absl::ToInt64Milliseconds(time);
  taken_[{queue.subscription.id, queue.queue.id.queue}] = {client.client_id, false};
}

absl::Status Pulls::Take(SubscribedQueue& queue, const ClientRef& client, absl::Duration time) {
  const int64_t now_ms = context_.NowMs();
  if (queue.progress.busy() == 0) {
    Keep(queue, client, time);
    return absl::OkStatus();
  }
  if (!queue.IsTaken(now_ms)) queue.taken_until_ms = now_ms + absl::ToInt64Milliseconds(kWaitForReceivers);
  taken_[{queue.subscription.id, queue.queue.id.queue}] = {client.client_id, true};
  return errors::HaNotAvailable(absl::StrCat("other members of group '", queue.subscription.group_name(), "' still work on messages of queue ",
                                             queue.queue.id.queue, " of topic '", queue.subscription.topic_name(), "'"));
}

absl::Status Pulls::MayTake(Group& group, const QueueName& name, const ClientRef& client) {
  const absl::StatusOr<Queue*> queue = FindQueue(name.topic, name.queue);
  if (!queue.ok()) return queue.status();
  if (group.definition.mode == index::ConsumeMode::kBroadcast) return absl::OkStatus();
  return Take(*consumers_.Ensure(group, *context_.state.FindTopic(name.topic)).queues[static_cast<size_t>(name.queue)], client, kSilence);
}

bool Pulls::IsYoung(const Queue& queue) const {
  if (queue.counters.min > 0) return false;
  if (queue.counters.next == 0) return true;
  const absl::StatusOr<std::vector<index::QueueEntry>> first = context_.state.index().Read(queue.id, 0, 1, 1);
  return first.ok() && !first->empty() && context_.state.applied().position.value - first->front().position.value < kYoungBytes;
}

void Pulls::TakeQueue(TakeQueueCommand command, Done<int64_t> done) {
  clients_.Touch(command.client, context_.NowMs());
  const std::string group = command.group;
  definitions_.WithGroup(group, [this, command = std::move(command), done = std::move(done)](absl::StatusOr<Group*> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    if (absl::Status busy = MayTake(**found, command.queue, command.client); !busy.ok()) return std::move(done)(std::move(busy));
    const absl::StatusOr<Subscription*> subscription = delivery_.Enter(**found, *context_.state.FindTopic(command.queue.topic), command.client);
    if (!subscription.ok()) return std::move(done)(subscription.status());
    const SubscribedQueue& queue = *(*subscription)->queues[static_cast<size_t>(command.queue.queue)];
    if (queue.kept) return std::move(done)(queue.progress.cursor());
    if (command.young_from_begin && IsYoung(queue.queue)) return std::move(done)(0);
    std::move(done)(errors::OffsetNotFound(
        absl::StrCat("group '", command.group, "' has no offset in queue ", command.queue.queue, " of topic '", command.queue.topic, "'")));
  });
}

void Pulls::SaveOffset(const ClientRef& client, const std::string& group, const QueueName& name, int64_t offset, DoneStatus done) {
  if (offset < 0) return std::move(done)(absl::OkStatus());  // Go's clients say -1 of a queue that they have never read
  definitions_.WithGroup(group, [this, client, name, offset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    const absl::StatusOr<Queue*> queue = FindQueue(name.topic, name.queue);
    if (!queue.ok()) return std::move(done)(queue.status());
    if (offset > (*queue)->counters.next) {
      return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", offset, " is above the end of the queue, ", (*queue)->counters.next)));
    }
    const absl::StatusOr<Subscription*> subscription = consumers_.Enter(**found, *context_.state.FindTopic(name.topic), client.client_id);
    if (!subscription.ok()) return std::move(done)(subscription.status());
    SubscribedQueue& its = *(*subscription)->queues[static_cast<size_t>(name.queue)];
    const int64_t now_ms = context_.NowMs();
    // Late words of a member whose queue has gone to receivers.
    const bool goes_back = offset < its.progress.cursor();
    if (!its.IsTaken(now_ms) && (its.progress.flights() > 0 || (goes_back && !clients_.MembersOf((*found)->definition.name).empty()))) {
      return std::move(done)(absl::OkStatus());
    }
    const auto taken = taken_.find({(*subscription)->id, name.queue});
    if (taken != taken_.end() && taken->second.client_id == client.client_id && !its.IsTaken(now_ms + absl::ToInt64Milliseconds(kSilence))) {
      Keep(its, client, kSilence);
    }
    if (its.kept && offset == its.progress.cursor()) return std::move(done)(absl::OkStatus());
    if (offset >= its.progress.cursor()) {
      its.progress.MoveUp(offset);  // what receivers were done with above it stays done
    } else {
      its.progress.ResetTo(std::max(offset, (*queue)->counters.min));
    }
    changes_.Changed(its);
    if (context_.options.progress_flush_interval <= absl::ZeroDuration()) return progress_.WhenKept(std::move(done));
    std::move(done)(absl::OkStatus());
  });
}

void Pulls::MemberLeft(const std::string& client_id, const std::string& group) {
  const int64_t soon_ms = context_.NowMs() + absl::ToInt64Milliseconds(kLastOffsets);
  for (auto& [place, taken] : taken_) {
    Subscription* const subscription = consumers_.Find(place.first);
    if (subscription == nullptr || taken.client_id != client_id || subscription->group_name() != group) continue;
    taken.client_id.clear();  // so that the offsets which still come do not keep the queue
    int64_t& until_ms = subscription->queues[static_cast<size_t>(place.second)]->taken_until_ms;
    until_ms = std::min(until_ms, soon_ms);
  }
}

void Pulls::SweepTaken(absl::FunctionRef<void(const std::string& group)> on_free) {
  const int64_t now_ms = context_.NowMs();
  absl::btree_set<std::string> free;
  for (auto it = taken_.begin(); it != taken_.end();) {
    Subscription* const subscription = consumers_.Find(it->first.first);
    if (subscription == nullptr) {
      it = taken_.erase(it);
      continue;
    }
    SubscribedQueue& queue = *subscription->queues[static_cast<size_t>(it->first.second)];
    if (it->second.waits && queue.progress.busy() == 0) {
      it->second.waits = false;
      queue.taken_until_ms = now_ms + absl::ToInt64Milliseconds(kWaitForReceivers);  // for the member, which is told now
      free.insert(subscription->group_name());
    }
    if (queue.IsTaken(now_ms)) {
      ++it;
      continue;
    }
    delivery_.Wake(*subscription);
    it = taken_.erase(it);
  }
  for (const std::string& group : free) on_free(group);
}

absl::StatusOr<int64_t> Pulls::Target(const Queue& queue, const ResetOffset& reset) const {
  if (reset.offset) return std::clamp(*reset.offset, queue.counters.min, queue.counters.next);
  switch (reset.policy) {
    case OffsetPolicy::kBeginning: return queue.counters.min;
    case OffsetPolicy::kEnd: return queue.counters.next;
    case OffsetPolicy::kTime: return context_.state.index().FindByTime(queue.id, queue.counters, reset.time);
  }
  return absl::InvalidArgumentError("unknown offset policy");
}

void Pulls::QueryOffset(const std::string& topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) {
  const absl::StatusOr<Queue*> its_queue = FindQueue(topic, queue);
  if (!its_queue.ok()) return std::move(done)(its_queue.status());
  std::move(done)(Target(**its_queue, {.policy = policy, .time = time, .offset = std::nullopt}));
}

void Pulls::ResetGroupOffset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done) {
  Group* its_group = context_.state.FindGroup(group);
  if (its_group == nullptr) return std::move(done)(errors::ConsumerGroupNotFound(absl::StrCat("group '", group, "' does not exist")));
  Topic* its_topic = nullptr;
  if (!topic.empty()) {
    its_topic = context_.state.FindTopic(topic);
    if (its_topic == nullptr) return std::move(done)(errors::TopicNotFound(absl::StrCat("topic '", topic, "' does not exist")));
    if (its_group->definition.mode != index::ConsumeMode::kBroadcast) consumers_.Ensure(*its_group, *its_topic);
  }
  std::vector<Subscription*> subscriptions;  // of a broadcast group: of every client that has progress there
  consumers_.ForEachOfGroup(group, [&](Subscription& subscription) {
    if (subscription.in_use() && (its_topic == nullptr || subscription.topic == its_topic)) subscriptions.push_back(&subscription);
  });
  if (subscriptions.empty() && its_group->definition.mode == index::ConsumeMode::kBroadcast) {
    return std::move(done)(errors::BadRequest(absl::StrCat("the broadcast group '", group, "' has no client there; new ones start at the latest message")));
  }
  for (Subscription* const subscription : subscriptions) {
    for (auto& queue : subscription->queues) {
      const absl::StatusOr<int64_t> target = Target(queue->queue, reset);
      if (!target.ok()) return std::move(done)(target.status());
      queue->progress.ResetTo(*target);
      changes_.Changed(*queue);
    }
    delivery_.Wake(*subscription);
  }
  // An operator who reads "done" must not find it undone after a crash.
  progress_.WhenKept(std::move(done));
}

}  // namespace fulmar::broker
