#include "services/broker/delivery/delivery.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/api/delivered_handle.h"
#include "services/broker/api/denied_origins.h"
#include "services/broker/delivery/auto_renew.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/delivery/order_kept.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/state/message_parts.h"
#include "services/broker/state/message_ttl.h"
#include "services/broker/groups/priority_order.h"
#include "services/broker/groups/removed_messages.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// After this time, a stream that is over a quota asks again.
constexpr absl::Duration kStreamQuotaPause = absl::Milliseconds(100);
// So long even a receive that does not want to wait gives the offset service to say where its group starts.
constexpr absl::Duration kUsualWaitForStart = absl::Milliseconds(200);

// Gives an answer its handles, or what the caller needs to make them.
void AddHandles(const ShardContext& context, Subscription& subscription, const ReceiveCommand& command, std::vector<Delivered>& answer) {
  const std::shared_ptr<const HandleSource>& source = subscription.HandleSourceIn(context);
  if (command.stream != 0 || command.makes_handles) {
    answer.front().source = source;
    return;
  }
  HandleText room;
  for (Delivered& message : answer) message.receipt_handle = ReceiptHandleOf(message, source.get(), room);
}

}  // namespace

Delivery::Delivery(ShardContext& context, Consumers& consumers, AutoCreate& definitions, ClientTable& clients,
                   QueueChanges& changes, HoldBacks& hold_backs, GroupFilters& filters, ChannelSubscriptions& channels)
    : context_(context),
      consumers_(consumers),
      definitions_(definitions),
      clients_(clients),
      changes_(changes),
      hold_backs_(hold_backs),
      filters_(filters),
      channels_(channels),
      parked_(context, [this](WaitingReceive& receive) { OnDeadline(receive); }),
      retry_finder_(context, consumers, [this](Subscription& reader) { Wake(reader); }) {}

// ---- arrival and end

void Delivery::Receive(ReceiveId id, ReceiveCommand command, Done<std::vector<Delivered>> done) {
  const ShardOptions& options = context_.options;
  if (parked_.size() >= options.max_parked_receives) {
    return Refuse(std::move(done), errors::TooManyRequests(absl::StrCat(parked_.size(), " receives already wait here, which is the limit")));
  }
  if (command.renews_channels && FindLiteTopic(context_.state, command.topic).ok()) command.auto_renew = true;
  if (command.auto_renew) command.invisible_duration = options.auto_renew_invisible;
  if (command.invisible_duration < options.min_invisible && !command.auto_renew) {
    return Refuse(std::move(done), errors::IllegalInvisibleTime(absl::StrCat(
                                       "the invisibleTime is too small: ", absl::FormatDuration(command.invisible_duration),
                                       ", at least ", absl::FormatDuration(options.min_invisible))));
  }
  if (command.invisible_duration > options.max_invisible && !command.auto_renew) {
    return Refuse(std::move(done), errors::IllegalInvisibleTime(absl::StrCat(
                                       "the invisibleTime is too large: ", absl::FormatDuration(command.invisible_duration),
                                       ", at most ", absl::FormatDuration(options.max_invisible))));
  }
  command.max_messages = std::clamp(command.max_messages, 1, command.stream != 0 ? int32_t{kMaxBatchMessages} : options.max_batch);
  command.wait = std::clamp(command.wait, absl::ZeroDuration(), options.max_wait);

  auto receive = std::make_unique<WaitingReceive>();
  const int64_t now_ms = context_.NowMs();
  receive->id = id;
  receive->client = clients_.Touch(command.client, now_ms);
  // The clock's millisecond is cut off: one more, so that no poll ends before its time.
  const int64_t wait_ms = absl::ToInt64Milliseconds(command.wait);
  receive->deadline_ms = now_ms + wait_ms + (wait_ms > 0 ? 1 : 0);
  if (!command.auto_renew && command.wait > options.client_silence) clients_.Waits(receive->client, receive->deadline_ms);
  receive->command = std::move(command);
  receive->done = std::move(done);

  const std::string& topic = receive->command.topic;
  if (Topic* known = context_.state.FindTopic(topic); known != nullptr && !known->deleting) {
    Group* group = context_.state.FindGroup(receive->command.group);
    if (group != nullptr && !group->deleting) return Start(std::move(receive), group->definition.name, *known);
  }
  const std::string topic_name = topic, group_name = receive->command.group;
  const index::MayCreate may_create = receive->command.client.may_create;
  // The topic first: when neither exists, that is the error that helps.
  definitions_.WithTopic(topic_name, may_create, [this, topic_name, group_name, may_create, receive = std::move(receive)](absl::StatusOr<Topic*> found) mutable {
    if (!found.ok()) return Refuse(std::move(receive->done), found.status());
    definitions_.WithGroup(group_name, may_create, [this, topic_name, receive = std::move(receive)](absl::StatusOr<Group*> group) mutable {
      if (!group.ok()) return Refuse(std::move(receive->done), group.status());
      Topic* still = context_.state.FindTopic(topic_name);
      if (still == nullptr || still->deleting) {
        return Refuse(std::move(receive->done), errors::TopicNotFound(absl::StrCat("topic '", topic_name, "' was deleted")));
      }
      Start(std::move(receive), (*group)->definition.name, *still);
    });
  });
}

void Delivery::Start(std::unique_ptr<WaitingReceive> receive, const std::string& group_name, Topic& topic) {
  Group* group = context_.state.FindGroup(group_name);
  if (group == nullptr || group->deleting) {
    return Refuse(std::move(receive->done), errors::ConsumerGroupNotFound(absl::StrCat("group '", group_name, "' was deleted")));
  }
  if (absl::Status possible = CheckReceiveOfChannels(*group, topic, receive->command); !possible.ok()) return Refuse(std::move(receive->done), std::move(possible));
  if (absl::Status possible = CheckFairness(*group, topic); !possible.ok()) return Refuse(std::move(receive->done), std::move(possible));
  if (receive->command.starts_at) StartAt(*receive->command.starts_at, *group, topic, receive->command.client);
  const absl::StatusOr<Subscription*> entered = Enter(*group, topic, receive->command.client, Consumers::Subscribes::kBefore);
  if (!entered.ok()) return Refuse(std::move(receive->done), entered.status());
  Subscription& subscription = **entered;
  if (!clients_.Alive(receive->client)) receive->client = clients_.Touch(receive->command.client, context_.NowMs());  // it has waited for definitions
  const absl::StatusOr<uint64_t> taker = filters_.Ask(subscription, *receive);
  if (!taker.ok()) return Refuse(std::move(receive->done), taker.status());
  receive->taker = *taker;
  clients_.JoinGroup(receive->client, group_name);
  // One that would only wait for the quota is told so; those that are parked already wait. Its filter counts all the same.
  if (absl::Status over = context_.quotas.AdmitReceive(group->definition, receive->command.client, context_.NowMs()); !over.ok()) {
    context_.observer().OnThrottled(ShardObserver::Throttled::kReceive);
    hold_backs_.NoteOverQuota(subscription);
    if (receive->command.stream == 0) return Refuse(std::move(receive->done), std::move(over));
    context_.After(kStreamQuotaPause, [done = std::move(receive->done), over]() mutable { std::move(done)(errors::MessageNotFound(over.message())); });
    return;
  }
  receive->subscription = subscription.id;
  if ((subscription.start_wait.is_waiting() || subscription.takers.is_catching_up()) && receive->command.wait < kUsualWaitForStart) {
    receive->command.wait = kUsualWaitForStart;
    receive->deadline_ms = context_.NowMs() + absl::ToInt64Milliseconds(kUsualWaitForStart);
  }
  // What a lost answer held would keep its message groups back, or be renewed for hours since its client lives. The rest comes again by itself.
  if (subscription.ordered() || receive->command.auto_renew) {
    const ClientRef& client = receive->command.client;
    receive->batch = DeliveredBatches::NameOf(client.client_id, client.nonce, receive->command.attempt_id);
    if (receive->command.auto_renew && receive->batch != 0) subscription.activity.NoteAskedForMore(receive->client, context_.serials);
  }
  if (receive->command.stream != 0) receive->batch = DeliveredBatches::OfStream(receive->command.stream);
  if (subscription.channels() != nullptr) {
    receive->subscriber = ClientHash(receive->command.client.client_id, receive->command.client.nonce);
    if (subscription.channels()->loads_from) channels_.Work(subscription);  // it may ask again for what the last leader has delivered
    subscription.channels()->members.Wake(receive->subscriber);
  }
  WaitingReceive& parked = parked_.Add(std::move(receive));
  if (TakeAgain(subscription, parked)) return StartReads(parked);
  if (Subscription* const retries = RetriesFor(subscription); retries != nullptr && TakeAgain(*retries, parked)) return StartReads(parked);
  subscription.waiting.AddLast(parked.id);
  // Those who wait longer were served when there was something.
  if (subscription.waiting.size() == 1 || subscription.channels() != nullptr) {
    Serve(subscription);
  } else {
    Wake(subscription);
  }
}

// A member that pops has the same choice as one that reads by offset (MemberQueues).
void Delivery::StartAt(absl::Time start, Group& group, Topic& topic, const ClientRef& client) {
  if (group.definition.mode == index::ConsumeMode::kBroadcast) return;
  const bool is_new = consumers_.Find(group.definition.name, topic.definition.topic_id) == nullptr;
  Subscription* const place = Enter(group, topic, client).value_or(nullptr);
  if (place == nullptr) return;
  const AskedStart asked = start == absl::InfiniteFuture() ? AskedStart::kMayBeDefault : AskedStart::kTime;
  if (is_new) consumers_.OfferStart(*place, asked);
  consumers_.ChooseStart(*place, BoundedStart(*place->group, asked, std::min(start, context_.env.clock.Now())));
}

absl::StatusOr<Subscription*> Delivery::Enter(Group& group, Topic& topic, const ClientRef& client, Consumers::Subscribes when) {
  const absl::StatusOr<Subscription*> subscription = consumers_.Enter(group, topic, client, when);
  if (!subscription.ok()) return subscription;
  for (auto& queue : (*subscription)->queues()) {
    if (!queue->writes.LacksFirstCopy()) continue;
    // "Latest" must stay where it was on this day. The first queue tells the next leader of the place. In the others it
    // finds a group's start again, and for a broadcast client an earlier one, unless that has messages to catch up on.
    const bool is_found_again = (*subscription)->instance == nullptr || queue->progress.cursor() == queue->queue.counters.next;
    queue->queue.id.queue > 0 && is_found_again ? changes_.ChangedInBackground(*queue) : changes_.Changed(*queue);
  }
  return subscription;
}

void Delivery::Refuse(Done<std::vector<Delivered>> done, absl::Status why) {
  // Bounded like what is parked: those who come on top have nothing to gain from polling fast.
  if (delayed_errors_ >= context_.options.max_parked_receives) return std::move(done)(std::move(why));
  ++delayed_errors_;
  context_.After(context_.options.error_delay, [this, done = std::move(done), why = std::move(why)]() mutable {
    --delayed_errors_;
    std::move(done)(std::move(why));
  });
}

void Delivery::OnDeadline(WaitingReceive& receive) {
  if (receive.reading) return;  // its messages are taken: they come with the last body
  // One that does not want to wait still gets to see the whole queue: the pass that ends its looking answers it.
  if (receive.scanning && receive.command.wait <= absl::ZeroDuration()) return;
  Subscription* const subscription = consumers_.Find(receive.subscription);
  if (subscription != nullptr) subscription->waiting.Remove(receive.id);
  const std::unique_ptr<WaitingReceive> over = parked_.Remove(receive.id);
  Release(*over);
  std::move(over->done)(WhyNothingCame(subscription, over->command));
}

void Delivery::Cancel(ReceiveId id) { EndAll({id}, absl::CancelledError("the call has ended")); }

void Delivery::EndAll(const std::vector<ReceiveId>& ids, const absl::Status& why) {
  for (const ReceiveId id : ids) {
    const std::unique_ptr<WaitingReceive> receive = parked_.Remove(id);
    if (receive == nullptr) continue;
    if (Subscription* subscription = consumers_.Find(receive->subscription); subscription != nullptr) {
      subscription->waiting.Remove(id);
    }
    Release(*receive);
    if (absl::IsCancelled(why) || absl::IsNotFound(why)) {
      std::move(receive->done)(why);
    } else {
      Refuse(std::move(receive->done), why);
    }
  }
}

// What was taken for a receive that will not be answered with it: open again at once.
void Delivery::Release(WaitingReceive& receive) {
  if (receive.taken.empty()) return;
  if (consumers_.Find(receive.taken_from) == nullptr) return;
  // Several deletions in one entry of the log: the subscription of the retries is about to go, too.
  const std::string& group = receive.command.group;
  if (receive.taken_from != receive.subscription && (FindRetryTopic(context_, group) == nullptr || context_.state.FindGroup(group) == nullptr)) return;
  const int64_t now_ms = context_.NowMs();
  for (const TakenMessage& taken : receive.taken) {
    if (!taken.queue->progress.IsHeld(taken.offset, taken.hold)) continue;
    taken.queue->progress.Release(taken.offset, now_ms, now_ms);
    changes_.Changed(*taken.queue);
  }
  receive.taken.clear();
}

// ---- waking

void Delivery::Wake(Subscription& subscription) {
  retry_finder_.OnChange(subscription.id);
  if ((subscription.waiting.empty() && subscription.channels() == nullptr) || !subscription.waiting.AskForPass()) return;
  woken_.push_back(subscription.id);
  if (run_posted_) return;
  run_posted_ = true;
  context_.Post([this] { RunWoken(); });
}

void Delivery::WakeAfter(Subscription& subscription, int64_t wait_ms) {
  if (!subscription.waiting.AskForTimer()) return;
  context_.After(absl::Milliseconds(wait_ms), [this, id = subscription.id] {
    Subscription* waited = consumers_.Find(id);
    if (waited == nullptr) return;
    waited->waiting.EndTimer();
    Wake(*waited);
  });
}

void Delivery::WakeTopic(uint32_t topic_id) {
  if (const Topic* const topic = context_.state.FindTopic(topic_id); topic != nullptr && topic->definition.name.starts_with(kRetryPrefix)) {
    return WakeGroup(topic->definition.name.substr(kRetryPrefix.size()));
  }
  channels_.WakeTopic(topic_id);
  consumers_.ForEachWithWaiting(topic_id, [this](Subscription& subscription) { Wake(subscription); });
}

void Delivery::WakeGroup(std::string_view group) {
  for (const uint64_t id : consumers_.IdsOfGroup(group)) {
    if (!consumers_.Peek(id)->queues().empty()) Wake(*consumers_.Find(id));  // Nobody waits at a place that still lacks its queues.
  }
}

void Delivery::WakeAll() {
  consumers_.ForEachInSlices([this](Subscription& subscription) { Wake(subscription); });
}

void Delivery::WakeForRoom(Subscription& subscription) {
  retry_finder_.OnChange(subscription.id);
  if (!subscription.suspects.empty() || subscription.channels() != nullptr) Wake(subscription);
  if (subscription.waiting.has_aside()) Wake(subscription);
  if (without_room_.empty()) return;
  consumers_.ForEachOfGroup(subscription.group_name(), [this](Subscription& other) {
    if (without_room_.erase(other.id) > 0) Wake(other);
  });
}

HoldBacks::Verdict Delivery::VerdictOn(Subscription& subscription, const WaitingReceive& receive) {
  if (!subscription.suspects.empty()) subscription.suspects.Update(receive.client, context_.NowMs());
  return hold_backs_.OfReceive(subscription, receive);
}

bool Delivery::Obey(Subscription& subscription, const HoldBacks::Verdict& verdict) {
  if (verdict.reason == HoldBack::kNone) return true;
  if (verdict.look_again_ms > 0) WakeAfter(subscription, verdict.look_again_ms);
  if (verdict.lets_pass()) without_room_.insert(subscription.id);
  return verdict.lets_pass();
}

bool Delivery::IsBusyWithSuspect(Subscription& subscription, uint64_t client) {
  if (subscription.suspects.empty()) return false;
  subscription.suspects.Update(client, context_.NowMs());
  return !Obey(subscription, hold_backs_.OfSuspects(subscription, client));
}

bool Delivery::WasKeptBySuspects(Subscription& subscription, uint64_t client) {
  if (subscription.suspects.empty() || !subscription.suspects.NoteNothingTaken(consumers_, client, context_.NowMs())) return false;
  if (!IsBusyWithSuspect(subscription, client)) Wake(subscription);
  return true;
}

void Delivery::RunWoken() {
  const common::SliceBudget budget;
  for (size_t left = woken_.size(); left > 0 && !budget.spent(); --left) {
    Subscription* subscription = consumers_.Find(woken_.front());
    woken_.pop_front();
    if (subscription == nullptr) continue;
    subscription->waiting.BeginPass();
    Serve(*subscription);
  }
  run_posted_ = !woken_.empty();
  if (run_posted_) context_.Post([this] { RunWoken(); });
}

// ---- one pass

// Who waits longest comes first. Where members ask for different things, one that finds nothing does not keep the others waiting.
void Delivery::Serve(Subscription& subscription) {
  if (!context_.MayDeliver()) return;  // woken when it may again
  FollowPaces(subscription);
  if (subscription.channels() != nullptr) return ServeChannels(subscription);
  int32_t budget = context_.options.scan_budget;
  absl::InlinedVector<uint64_t, 4> satisfied;  // takers for which there is nothing more
  size_t at = 0;
  while (at < subscription.waiting.size()) {
    WaitingReceive* receive = parked_.Find(subscription.waiting[at]);
    FULMAR_CHECK(receive != nullptr);
    if (std::find(satisfied.begin(), satisfied.end(), receive->taker) != satisfied.end()) {
      ++at;
      continue;
    }
    const HoldBacks::Verdict verdict = VerdictOn(subscription, *receive);
    if (!Obey(subscription, verdict)) {
      if (IsOfWholeGroup(verdict.reason)) break;
      ++at;
      continue;
    }
    if (!FitToMember(subscription, *receive)) continue;
    const int32_t before = budget;
    const Pass pass = Fill(subscription, *receive, verdict.room, budget);
    // A message that is in memory takes less than a visit.
    common::CountVisits(subscription.queues().size() + static_cast<size_t>(before - budget) / 2);
    if (pass == Pass::kOutOfBudget) {
      receive->scanning = true;
      return Wake(subscription);
    }
    if (pass == Pass::kNothing && WasKeptBySuspects(subscription, receive->client)) continue;
    if (pass == Pass::kNothing) {
      satisfied.push_back(receive->taker);
      if (satisfied.size() >= subscription.takers.all().size()) break;
      continue;
    }
    subscription.waiting.RemoveAt(at);
    StartReads(*receive);
  }
  // A receive that does not want to wait is answered by its first pass.
  if (subscription.waiting.empty()) return;
  const int64_t now_ms = context_.NowMs();
  for (at = 0; at < subscription.waiting.size();) {
    WaitingReceive* receive = parked_.Find(subscription.waiting[at]);
    if (receive->deadline_ms <= now_ms && receive->command.wait <= absl::ZeroDuration()) {
      receive->scanning = false;
      OnDeadline(*receive);  // takes it out of the line
    } else if (subscription.takers.alike()) {
      break;
    } else {
      ++at;
    }
  }
}

bool Delivery::IsFull(const WaitingReceive& receive, uint64_t bytes) const {
  return std::ssize(receive.taken) >= receive.most || bytes >= context_.options.max_batch_bytes;
}

Delivery::Pass Delivery::Fill(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget) {
  receive.pass_wall_ms = absl::ToUnixMillis(context_.env.clock.Now());
  if (!subscription.suspects.GetsNewMessages(receive.client)) room = 0;
  if (subscription.turns() != nullptr) return FillFairly(subscription, receive, room, budget);
  if (const Pass retries = FillWithRetries(subscription, receive, budget); retries != Pass::kNothing) return retries;
  if (subscription.topic->definition.type == index::TopicType::kPriority) return FillByPriority(subscription, receive, room, budget);
  if (subscription.ordered()) return FillInOrder(subscription, receive, room, budget);
  const size_t queues = subscription.queues().size();
  if (queues == 0) return Pass::kNothing;
  uint64_t bytes = 0;
  const size_t first = subscription.waiting.NextFirstQueue(queues);
  const auto full = [&] { return IsFull(receive, bytes); };
  TakeLeft(subscription, receive, room, bytes, budget);
  for (size_t i = 0; i < queues && !full(); ++i) {
    SubscribedQueue& queue = subscription.queues().InTurn(first + i);
    bool readable = true;  // else the next poll tries again; the other queues go on
    for (std::optional<int64_t> due; readable && !full() && budget > 0 && (due = queue.progress.NextReady());) {
      const Taken taken = Take(queue, *due, receive, bytes, budget);
      if (taken == Taken::kHeld) --room;
      readable = taken != Taken::kQueueWaits;
    }
    for (std::optional<int64_t> open; readable && !full() && budget > 0 && room > 0 && (open = queue.progress.NextNew(queue.queue.counters.next));) {
      const Taken taken = Take(queue, *open, receive, bytes, budget);
      if (taken == Taken::kHeld) --room;
      readable = taken != Taken::kQueueWaits;
    }
    if (budget <= 0) break;
  }
  if (!receive.taken.empty()) return Pass::kTook;
  return budget <= 0 ? Pass::kOutOfBudget : Pass::kNothing;
}

Delivery::Pass Delivery::FillByPriority(Subscription& subscription, WaitingReceive& receive, int64_t room, int32_t& budget) {
  uint64_t bytes = 0;
  TakeLeft(subscription, receive, room, bytes, budget);
  PriorityOrder order(context_, consumers_, subscription);
  while (!IsFull(receive, bytes) && budget > 0) {
    const std::optional<PriorityOrder::Next> next = order.First(/*only_retries=*/room <= 0);
    if (!next) break;
    const Taken taken = Take(*next->queue, next->offset, receive, bytes, budget);
    if (taken == Taken::kHeld) --room;
    order.Took(*next->queue, /*usable=*/taken != Taken::kQueueWaits);
  }
  if (!receive.taken.empty()) return Pass::kTook;
  return budget <= 0 ? Pass::kOutOfBudget : Pass::kNothing;
}

Delivery::Taken Delivery::Take(SubscribedQueue& queue, int64_t offset, WaitingReceive& receive, uint64_t& bytes, int32_t& budget) {
  --budget;
  if (queue.loan.IsLent(context_)) return Taken::kQueueWaits;
  const Flight* const flight = queue.progress.Find(offset);
  const bool was_open = flight == nullptr;
  Suspects& suspects = queue.subscription.suspects;
  const bool concerns_suspects = suspects.Concern(flight);
  const Suspects::Asker asker{.client = receive.client, .command = receive.command, .has_taken = !receive.taken.empty()};
  if (concerns_suspects) [[unlikely]] {
    const Suspects::Ruling ruling = suspects.Ask(consumers_, asker, {queue.number, offset}, context_.NowMs());
    if (ruling == Suspects::Ruling::kPassQueue) return Taken::kQueueWaits;
    if (ruling == Suspects::Ruling::kEndAnswer) {
      bytes = context_.options.max_batch_bytes;
      return Taken::kNoRoom;
    }
  }
  const absl::StatusOr<const index::QueueEntry*> found = consumers_.Entry(queue, offset);
  if (!found.ok() && absl::IsNotFound(found.status())) {
    SkipGap(queue, offset);
    return Taken::kDone;
  }
  if (!found.ok()) {
    NoteUnreadable(queue.subscription);
    return Taken::kQueueWaits;
  }
  const index::QueueEntry* const entry = *found;
  if (ExpiredByTopic(queue.subscription.topic->definition, entry->store_time_ms, receive.pass_wall_ms)) {
    Expire(queue, offset);
    return Taken::kDone;
  }
  const Filter& filter = receive.command.filter;
  Takers::Message looks{.tag_hash = entry->tag_hash, .bytes = SizeOfMessage(context_, *entry)};
  const bool too_large = receive.command.max_bytes > 0 && looks.bytes > receive.command.max_bytes;
  if (too_large || (IsFiltered(queue, receive) && !filter.MayMatch(entry->tag_hash))) return Decline(queue, offset, receive, looks);
  if (!receive.taken.empty() && bytes + looks.bytes > context_.options.max_batch_bytes) {
    bytes = context_.options.max_batch_bytes;
    return Taken::kNoRoom;
  }
  std::optional<common::SharedBytes> body = TryReadMessage(context_, queue.queue.id, *entry);
  if (!body.has_value() && sieve_ != nullptr && IsFiltered(queue, receive)) {
    body = sieve_->BodyOf(queue.queue.id, *entry);
    if (!body.has_value() && queue.subscription.topic->definition.type != index::TopicType::kPriority) return Taken::kQueueWaits;
    if (!body.has_value()) {  // No lower priority may pass it.
      bytes = context_.options.max_batch_bytes;
      return Taken::kNoRoom;
    }
  }
  bool matches = false;
  if (IsFiltered(queue, receive) && !body.has_value()) budget -= queue.subscription.takers.CostOf(looks.bytes);  // the exact test follows its reading
  if (IsFiltered(queue, receive) && body.has_value() && !MustCheckOrigins(receive.command.client, receive.command.topic)) {
    const absl::StatusOr<MessageView> message = ParseMessageRecord(body->view());
    if (message.ok()) budget -= queue.subscription.takers.CostOf(message->user.size());
    matches = message.ok() && filter.Matches(*message);
    if (message.ok() && !matches) {
      looks.view = &*message;
      return Decline(queue, offset, receive, looks);
    }
  }
  bytes += looks.bytes;
  TakenMessage& taken = HoldFor(receive, queue, *entry, std::move(body));
  taken.matches = matches;
  taken.was_open = was_open;
  if (concerns_suspects && suspects.NoteTaken(asker, {queue.number, offset}, context_.NowMs())) bytes = context_.options.max_batch_bytes;
  return Taken::kHeld;
}

TakenMessage& Delivery::HoldFor(WaitingReceive& receive, SubscribedQueue& queue, const index::QueueEntry& entry, std::optional<common::SharedBytes>&& body) {
  if (receive.taken.empty() && body.has_value()) {
    receive.taken.swap(spare_taken_);
  } else if (receive.taken.empty()) {  // a backlog: many receives read at once, and each will probably be full
    const size_t fitting = std::min<size_t>(context_.options.max_batch_bytes / (SizeOfMessage(context_, entry) + 1) + 1, receive.command.max_messages);
    receive.taken.reserve(fitting);
    receive.unread.reserve(fitting);
  }
  TakenMessage& taken = receive.taken.emplace_back();
  taken.queue = &queue;
  taken.offset = entry.offset;
  taken.visible_since_ms = entry.store_time_ms;
  if (body.has_value()) {
    taken.body = *std::move(body);
  } else {
    receive.unread.push_back({.queue = queue.queue.id, .entry = entry, .number = receive.taken.size() - 1});
  }
  taken.hold = queue.progress.Hold(taken.offset);  // last: it may look up other entries, and so move this one
  return taken;
}

void Delivery::Expire(SubscribedQueue& queue, int64_t offset) {
  context_.observer().OnExpired(queue.subscription.topic_name(), queue.subscription.group_name(), 1);
  context_.trace.Add(TraceKind::kExpired, queue.queue.id, offset, 0, queue.subscription.group_name(), queue.subscription.client_id());
  Skip(queue, offset, index::Outcome::kExpired);
}

void Delivery::Skip(SubscribedQueue& queue, int64_t offset, index::Outcome how) {
  // Behind others of its message group it is done for good only while it is held.
  if (queue.subscription.ordered()) queue.progress.Hold(offset);
  queue.progress.MarkDone(offset, how);
  changes_.Changed(queue);
}

// Right after Consumers::Entry() has found none. Compaction leaves such gaps, and nothing is lost by them.
void Delivery::SkipGap(SubscribedQueue& queue, int64_t offset) {
  const index::QueueCounters& counters = queue.queue.counters;
  if (offset < counters.min) {  // retention was faster
    context_.observer().OnLost(queue.subscription.topic_name(), queue.subscription.group_name(), PassRemovedMessages(queue));
  } else {
    queue.progress.SkipGap(offset, queue.read_ahead.EndOfGap(queue.queue));
  }
  changes_.Changed(queue);
}

// ---- bodies

void Delivery::StartReads(WaitingReceive& receive) {
  receive.taken_from = receive.taken.front().queue->subscription.id;
  if (receive.unread.empty()) return Finish(receive);
  receive.reading = true;
  NoteReading(receive);
  if (NeedsSieve(receive)) return ReadWithSieve(receive);
  ReadMessages(context_, std::exchange(receive.unread, {}), [this, id = receive.id](std::vector<MessageToRead> messages) { OnRead(id, std::move(messages)); });
}

void Delivery::OnRead(ReceiveId id, std::vector<MessageToRead> messages) {
  WaitingReceive* receive = parked_.Find(id);
  if (receive == nullptr) return;  // cancelled: everything was released
  for (MessageToRead& message : messages) {
    TakenMessage& taken = receive->taken[message.number];
    taken.read = message.body.status();
    if (message.body.ok()) taken.body = *std::move(message.body);
  }
  receive->reading = false;
  Finish(*receive);
}

// ---- the answer

namespace {

void PrefetchBehind(const WaitingReceive& receive, size_t at) {
  constexpr size_t kAhead = 6;
  if (at + kAhead < receive.taken.size()) PrefetchUpToBody(receive.taken[at + kAhead].body.view());
}

void HandOut(TakenMessage& taken, const WaitingReceive& receive, uint32_t serial, int32_t attempt, Delivered& out) {
  out.serial = serial;
  out.attempt = attempt;
  out.record = std::move(taken.body);
  out.queue = taken.queue->queue.id.queue;
  out.offset = taken.offset;
  out.is_for_subscriber = taken.queue->subscription.channels() != nullptr;
  out.invisible_duration = receive.command.invisible_duration;
}

}  // namespace

void Delivery::Finish(WaitingReceive& receive) {
  Subscription* subscription = consumers_.Find(receive.subscription);
  FULMAR_CHECK(subscription != nullptr);  // else EndAll() would have removed the receive
  const int64_t now_ms = context_.NowMs();
  // It was parked, perhaps for longer than a client may be silent, and is there all the same: under the number that it has now.
  receive.client = clients_.Touch(receive.command.client, now_ms);
  clients_.JoinGroup(receive.client, subscription->group_name());
  absl::Status denied = ReleaseDenied(receive, now_ms);
  std::vector<Delivered> out = DeliverTaken(receive, *subscription, now_ms);
  if (!denied.ok()) Wake(*subscription);  // another member may read them
  if (out.empty() && !denied.ok()) return Refuse(std::move(parked_.Remove(receive.id)->done), std::move(denied));
  if (out.empty()) {
    if (receive.deadline_ms <= now_ms && (receive.command.wait > absl::ZeroDuration() || receive.subscriber != 0)) return OnDeadline(receive);
    receive.scanning = true;  // It has not seen the whole queue, and its timer may come before the next pass.
    subscription->waiting.AddFirst(receive.id);
    return Wake(*subscription);
  }
  uint64_t bytes = 0, redelivered = 0;
  for (const Delivered& message : out) {
    bytes += message.record.size();
    if (message.attempt > 1) ++redelivered;
  }
  Subscription& taken_from = *consumers_.Find(receive.taken_from);
  AddHandles(context_, taken_from, receive.command, out);
  Remember(taken_from, receive, out);
  NoteAnswer(taken_from, receive, out, now_ms);
  clients_.Sent(receive.client, now_ms, receive.command.auto_renew);
  const std::unique_ptr<WaitingReceive> answered = parked_.Remove(receive.id);
  context_.observer().OnDelivered(taken_from.topic_name(), subscription->group_name(), out.size(), bytes, redelivered);
  context_.quotas.Delivered(subscription->group->definition, answered->command.client, out.size(), bytes, now_ms);
  std::move(answered->done)(std::move(out));
}

absl::Status Delivery::ReleaseDenied(WaitingReceive& receive, int64_t now_ms) {
  const ReceiveCommand& command = receive.command;
  absl::Status first;
  if (!MustCheckOrigins(command.client, command.topic)) return first;
  for (TakenMessage& taken : receive.taken) {
    if (!taken.read.ok() || !taken.queue->progress.IsHeld(taken.offset, taken.hold)) continue;
    const absl::StatusOr<MessageView> message = ParseMessageRecord(taken.body.view());
    const absl::Status allowed = message.ok() ? CheckOrigins(command.client, *message, command.topic) : absl::OkStatus();
    if (allowed.ok()) continue;
    first.Update(allowed);
    taken.was_open = false;  // so that no run includes it
    taken.queue->progress.Release(taken.offset, now_ms, now_ms);
    changes_.Changed(*taken.queue);
  }
  return first;
}

// A flight is worked out once for each run of new messages. Clock, trace and QueueChanges are used once for each queue.
std::vector<Delivered> Delivery::DeliverTaken(WaitingReceive& receive, const Subscription& subscription, int64_t now_ms) {
  const ReceiveCommand& command = receive.command;
  const int64_t until_ms = command.auto_renew ? AutoRenew(context_.options).FirstLook(receive.batch, now_ms)
                                              : now_ms + absl::ToInt64Milliseconds(command.invisible_duration);
  GroupQueue::Delivery delivery{
      .now_ms = now_ms, .until_ms = until_ms, .client = receive.client, .serial = 0, .auto_renew = command.auto_renew, .batch = receive.batch};
  delivery.excused = command.reports_failures;
  // Either may have begun since the bodies were asked for.
  const bool stopped = subscription.group->definition.suspended || !context_.MayDeliver();
  OrderKept order(consumers_.Find(receive.taken_from)->ordered(), command.auto_renew);
  QueueChanges::Batch changed(changes_);
  Trace::Batch traced(context_.trace, TraceKind::kDelivered, command.group, command.client.client_id);
  std::vector<Delivered> out;
  out.reserve(receive.taken.size());
  for (size_t i = 0; i < receive.taken.size(); ++i) {
    PrefetchBehind(receive, i);
    TakenMessage& taken = receive.taken[i];
    SubscribedQueue& queue = *taken.queue;
    if (!queue.progress.IsHeld(taken.offset, taken.hold)) {  // acknowledged or reset while its body was read
      order.Missed(taken);
    } else if (stopped || !order.MayFollow(taken) || (receive.subscriber != 0 && HasLostChannel(taken, receive))) {
      queue.progress.Release(taken.offset, now_ms, now_ms);
      changed.Add(queue);
    } else if (receive.subscriber != 0 && IsOfOtherChannel(taken)) {
      Skip(queue, taken.offset, index::Outcome::kFiltered);
    } else if (IsPlain(taken, receive) || Admit(taken, receive, now_ms)) {
      Deliver(taken, receive, delivery, out.emplace_back());
      changed.Add(queue);
      traced.Add(queue.queue.id, taken.offset, out.back().attempt);
      for (const size_t last = i + ContinueRun(receive, i); i < last;) {
        HandOut(receive.taken[++i], receive, context_.NextSerial(), /*attempt=*/1, out.emplace_back());
        traced.Add(queue.queue.id, out.back().offset, out.back().attempt);
      }
    } else {
      order.Missed(taken);
    }
  }
  receive.taken.clear();
  spare_taken_ = std::exchange(receive.taken, {});
  return out;
}

bool Delivery::IsPlain(const TakenMessage& taken, const WaitingReceive& receive) {
  if (receive.taken_from != receive.subscription || (IsFiltered(*taken.queue, receive) && !taken.matches)) return false;
  const index::QueueId queue = taken.queue->queue.id;
  if (!IsRecordOf(taken.body.view(), queue.topic_id, queue.queue, taken.offset)) return false;
  const MessageParts parts = PartsOfRecord(taken.body.view());
  // Otherwise EarlyEndOf() has something to look at.
  return parts.origin_topic.empty() && (parts.user.empty() || !FindUserProperty(parts.user, kTtlProperty).has_value());
}

bool Delivery::Admit(const TakenMessage& taken, const WaitingReceive& receive, int64_t now_ms) {
  const absl::StatusOr<MessageView> message = taken.read.ok() ? ParseMessageRecord(taken.body.view()) : taken.read;
  SubscribedQueue& queue = *taken.queue;
  if (!taken.read.ok() && absl::IsNotFound(taken.read)) {
    context_.observer().OnLost(queue.subscription.topic_name(), queue.subscription.group_name(), 1);
    Skip(queue, taken.offset, index::Outcome::kRemoved);
  } else if (!message.ok()) {
    Quarantine(taken, now_ms, message.status());
  } else if (message->topic_id != queue.queue.id.topic_id || message->queue != queue.queue.id.queue || message->offset != taken.offset) {
    Quarantine(taken, now_ms, absl::DataLossError(absl::StrCat("found offset ", message->offset, " of queue ", message->queue)));
  } else if (IsFiltered(queue, receive) && !taken.matches && !receive.command.filter.Matches(*message)) {
    Decline(queue, taken.offset, receive, {.tag_hash = message->tag_hash, .bytes = taken.body.size(), .view = &*message});
    if (!queue.progress.IsHeld(taken.offset, taken.hold)) return false;
    queue.progress.Release(taken.offset, now_ms, now_ms);  // its turn comes later
    changes_.Changed(queue);
  } else if (const std::optional<EarlyEnd> end = EarlyEndOf(context_, *message, taken.visible_since_ms); !end) {
    return true;
  } else if (end->outcome == index::Outcome::kExpired) {
    Expire(queue, taken.offset);
  } else {
    WriteNoteOf(context_, *end, [this, place = queue.subscription.id, number = queue.queue.id.queue, offset = taken.offset, hold = taken.hold](const absl::Status& noted) {
      SubscribedQueue* const held_in = QueueIn(consumers_.Find(place), number);
      if (held_in == nullptr || !held_in->progress.IsHeld(offset, hold)) return;
      if (noted.ok()) return Skip(*held_in, offset, index::Outcome::kSkipped);
      held_in->progress.Release(offset, context_.NowMs(), context_.NowMs() + absl::ToInt64Milliseconds(context_.options.unreadable_retry));
      changes_.Changed(*held_in);
    });
  }
  return false;
}

void Delivery::Deliver(TakenMessage& taken, const WaitingReceive& receive, GroupQueue::Delivery& delivery, Delivered& out) {
  SubscribedQueue& queue = *taken.queue;
  if (receive.taken_from != receive.subscription) {  // a retry, which has passed Admit()
    const MessageView message = *ParseMessageRecord(taken.body.view());
    queue.progress.CountEarlier(taken.offset, std::min(RetriesOf(message), queue.subscription.group->definition.retry.max_attempts - 1));
    taken.body = common::SharedBytes(EncodeAsOriginal(message, receive.command.topic));
  }
  delivery.again = taken.again;
  delivery.serial = context_.NextSerial();
  HandOut(taken, receive, delivery.serial, queue.progress.Deliver(taken.offset, delivery).attempt, out);
}

uint32_t Delivery::ContinueRun(const WaitingReceive& receive, size_t at) {
  const TakenMessage& first = receive.taken[at];
  if (at + 1 == receive.taken.size() || !first.was_open || first.queue->subscription.ordered()) return 0;
  return first.queue->progress.ContinueRun(first.offset, [&](uint32_t distance) {
    if (at + distance == receive.taken.size()) return false;
    PrefetchBehind(receive, at + distance);
    const TakenMessage& next = receive.taken[at + distance];
    const bool follows = next.queue == first.queue && next.offset == first.offset + distance && next.hold == first.hold + distance;
    return follows && next.was_open && IsPlain(next, receive);
  });
}

void Delivery::NoteUnreadable(Subscription& subscription) {
  context_.observer().OnUnreadable();
  hold_backs_.Note(subscription, HoldBack::kUnreadable, absl::ToInt64Milliseconds(context_.options.unreadable_retry));
}

// Never delivered as garbage and never forgotten: it stays in the lag, and is tried again now and then (a replica may have mended it).
void Delivery::Quarantine(const TakenMessage& taken, int64_t now_ms, const absl::Status& why) {
  SubscribedQueue& queue = *taken.queue;
  const absl::Duration pause = IsShortage(why) ? absl::Seconds(1) : context_.options.unreadable_retry;
  queue.progress.Release(taken.offset, now_ms, now_ms + absl::ToInt64Milliseconds(pause), GroupQueue::OldHandle::kKeep);
  changes_.Changed(queue);
  if (IsShortage(why)) return;  // the process reports it, and the disk is not to blame
  NoteUnreadable(queue.subscription);
  FULMAR_LOG_EVERY(absl::Seconds(1), kError, "message_unreadable",
                   {{"shard", context_.options.name},
                    {"topic", queue.subscription.topic_name()},
                    {"queue", queue.queue.id.queue},
                    {"offset", taken.offset},
                    {"error", why}});
}

}  // namespace fulmar::broker
