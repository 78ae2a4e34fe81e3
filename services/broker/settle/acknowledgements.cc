#include "services/broker/settle/acknowledgements.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

absl::Status Refuse(std::string_view why) { return errors::InvalidReceiptHandle(absl::StrCat("INVALID_RECEIPT_HANDLE: ", why)); }

// How long a message stays invisible for whose consumer `asked` it. `flight` is what is known of its delivery; after a change of the leader that may be
// nothing.
absl::StatusOr<absl::Duration> InvisibleFor(absl::Duration asked, const Flight* flight, const index::RetryPolicy& policy, const ShardOptions& options) {
  // A push consumer hands a message back because it failed. When it comes again is for the policy of its group to say: some clients misread the policy,
  // and all learn late of a change.
  if (flight != nullptr && flight->auto_renew) {
    if (AttemptsAreUsedUp(policy, flight->attempt)) return absl::Milliseconds(1);  // it need not wait for its dead letter
    return std::max(RetryDelay(policy, flight->attempt), absl::Milliseconds(1));
  }
  if (asked < absl::ZeroDuration()) return errors::IllegalInvisibleTime("the invisibleTime is too small: it is negative");
  const bool of_earlier_leader = flight == nullptr || flight->serial == 0;
  if (asked > options.max_invisible && !of_earlier_leader) {
    return errors::IllegalInvisibleTime(absl::StrCat("the invisibleTime is too large: ", absl::FormatDuration(asked), ", at most ",
                                                     absl::FormatDuration(options.max_invisible)));
  }
  // What an earlier leader delivered may have gone to a push consumer, whose policy has longer delays than others may ask for. It would repeat a call that
  // is refused forever.
  return std::clamp(asked, options.min_retry_delay, std::max(options.max_invisible, index::kMaxRetryDelay));
}

absl::Status RefuseState(GroupQueue::Handle state) {
  return state == GroupQueue::Handle::kDone ? Refuse("the message is already acknowledged, or has ended otherwise: it has expired, was skipped, or retention has removed it")
                                            : Refuse("the message was delivered again since, or has a newer handle, or its group was reset");
}

absl::Status RefuseLostChannel() { return Refuse("its channel has another subscriber now"); }

// The shorter one of the topic and of the message; infinite if neither has one.
absl::Duration TimeToLive(const index::TopicDefinition& topic, std::string_view record) {
  const absl::Duration of_topic = topic.message_ttl > absl::ZeroDuration() ? topic.message_ttl : absl::InfiniteDuration();
  const absl::StatusOr<MessageView> message = ParseMessageRecord(record);
  if (!message.ok() || !message->origin_topic.empty()) return of_topic;
  int64_t own_ms = 0;
  const bool has_own = absl::SimpleAtoi(FindUserProperty(message->user, kTtlProperty).value_or(""), &own_ms) && own_ms > 0;
  return has_own ? std::min(of_topic, absl::Milliseconds(own_ms)) : of_topic;
}

// The next leader would renew this delivery for hours if a crash undid its outcome, because its client would never say it again. So the
// outcome is answered only when it is durable; until then, the client repeats it.
bool OutlastsCrashes(const GroupQueue& progress, int64_t offset) {
  const Flight* const flight = progress.Find(offset);
  return flight != nullptr && DeliveredBatches::IsReceived(flight->batch);
}

// `Answer` is a Status or a StatusOr.
template <typename Answer>
absl::AnyInvocable<void(Answer) &&> OnceKept(ProgressFlusher& progress, absl::AnyInvocable<void(Answer) &&> done) {
  return [&progress, done = std::move(done)](Answer answer) mutable {
    if (!answer.ok()) return std::move(done)(std::move(answer));
    progress.WhenKept([answer = std::move(answer), done = std::move(done)](const absl::Status& kept) mutable {
      std::move(done)(kept.ok() ? std::move(answer) : Answer(kept));
    });
  };
}

}  // namespace

absl::StatusOr<Acknowledgements::Target> Acknowledgements::Resolve(std::string_view text, std::string_view group, std::string_view topic,
                                                                   HandleBytes& scratch, LastResolved* last) {
  FULMAR_ASSIGN_OR_RETURN(ReceiptHandle handle, ParseHandle(text, scratch));
  const auto verify = [&](const HandleKey& key, std::string_view its_topic) { return VerifyHandle(scratch, key, group, its_topic); };
  if (Subscription* const same = last == nullptr ? nullptr : last->subscription;
      same != nullptr && handle.topic_id == same->topic->definition.topic_id && handle.instance == same->instance_id() &&
      handle.shard == context_.options.name && verify(*last->key, same->topic_name())) {
    return TargetIn(*same, handle);
  }
  FULMAR_ASSIGN_OR_RETURN(Subscription* const subscription, SubscriptionOf(handle, KeyIdOfHandle(scratch), group, topic, verify));
  if (last != nullptr) *last = {subscription, context_.state.FindKey(KeyIdOfHandle(scratch))};
  return TargetIn(*subscription, handle);
}

absl::StatusOr<Subscription*> Acknowledgements::SubscriptionOf(const ReceiptHandle& handle, uint8_t key_id, std::string_view group, std::string_view topic,
                                                               absl::FunctionRef<bool(const HandleKey&, std::string_view)> verify) {
  if (handle.shard != context_.options.name) return Refuse(absl::StrCat("it belongs to shard '", absl::CHexEscape(handle.shard), "'"));
  const HandleKey* key = context_.state.FindKey(key_id);
  Topic* found = context_.state.FindTopic(handle.topic_id);
  // A retry is delivered under its own topic, but its handle is one of the group's retry topic.
  if (found != nullptr && (topic.empty() || found->definition.name.starts_with(kRetryPrefix))) topic = found->definition.name;
  if (key == nullptr || !verify(*key, topic)) return Refuse("it was not made for this group and topic");
  if (found == nullptr || found->definition.name != topic) return Refuse("its topic was deleted");
  Group* its_group = context_.state.FindGroup(group);
  if (its_group == nullptr) return Refuse("its group was deleted");
  // After a restart the group may not have been seen yet. An instance that nobody knows has no progress that could end.
  Subscription* const subscription =
      handle.instance == 0 ? &consumers_.Ensure(*its_group, *found) : consumers_.Find(group, handle.topic_id, handle.instance);
  if (subscription == nullptr) return Refuse("the progress of its client is not kept any more");
  return subscription;
}

absl::StatusOr<Acknowledgements::Target> Acknowledgements::TargetIn(Subscription& subscription, const ReceiptHandle& handle) {
  if (handle.queue < 0 || handle.queue >= std::ssize(subscription.topic->queues)) return Refuse("its queue does not exist");
  Target target;
  target.queue = subscription.queues().Find(handle.queue);
  if (target.queue == nullptr || handle.offset < 0 || handle.offset >= target.queue->queue.counters.next) return Refuse("its message does not exist");
  if (IsOfLostHistory(context_, handle)) return Refuse("the shard was restored since");
  const bool is_own = context_.IsOwn(handle);
  const int64_t flights = target.queue->progress.flights();
  target.state = target.queue->progress.Check(handle.offset, handle.attempt, handle.serial, is_own);
  if (target.queue->progress.flights() != flights) changes_.Changed(*target.queue);  // it has opened a channel
  if (!is_own && target.state == GroupQueue::Handle::kCurrent) {
    const OrderedQueue* const order = target.queue->progress.ordered();
    // A leader in between may have delivered an earlier message of its message group.
    const bool is_in_doubt = !IsOfLastLeader(handle) && order != nullptr && !order->KnowsDeliveryOf(handle.offset);
    if (is_in_doubt || target.queue->reset_mark.Voids(handle)) target.state = GroupQueue::Handle::kStale;
  }
  target.handle = handle;
  return target;
}

absl::StatusOr<absl::Duration> Acknowledgements::InvisibleForStream(std::optional<absl::Duration> asked, const Target& target) const {
  // The handle and the request say it all, also when this leader does not know the delivery.
  const Flight flight{.auto_renew = !asked.has_value(), .attempt = target.handle.attempt, .serial = target.handle.serial};
  return InvisibleFor(asked.value_or(absl::ZeroDuration()), &flight, target.queue->subscription.group->definition.retry, context_.options);
}

void Acknowledgements::EndWaitAtExpiry(SubscribedQueue& queue, int64_t offset) {
  const Flight* const failed = queue.progress.Find(offset);
  if (failed == nullptr || failed->group == 0) return;
  const uint32_t serial = failed->serial;
  const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(queue, offset);
  if (!entry.ok()) return;
  auto shorten = [this, id = queue.subscription.id, number = queue.number, offset, serial,
                  entered = absl::FromUnixMillis((*entry)->store_time_ms)](const absl::StatusOr<common::SharedBytes>& record) {
    Subscription* const subscription = consumers_.Find(id);
    if (subscription == nullptr || !record.ok()) return;
    SubscribedQueue& its_queue = subscription->queues().At(number);
    const Flight* const flight = its_queue.progress.Find(offset);
    if (flight == nullptr || flight->serial != serial || flight->state != Flight::State::kOut || flight->ready) return;
    const int64_t now_ms = context_.NowMs();
    const absl::Duration left = entered + TimeToLive(subscription->topic->definition, record->view()) - context_.env.clock.Now();
    // Both clocks cut off their fractions, and the message must have expired when it is looked at.
    const absl::Duration wait = std::max(left, absl::ZeroDuration()) + absl::Milliseconds(2);
    if (wait >= absl::Milliseconds(flight->until_ms - now_ms)) return;
    its_queue.progress.Reschedule(offset, flight->attempt, now_ms, now_ms + absl::ToInt64Milliseconds(wait), serial);
    its_queue.progress.NoteFailure(offset);
    changes_.Changed(its_queue);
  };
  if (const std::optional<common::SharedBytes> record = TryReadMessage(context_, queue.queue.id, **entry)) return shorten(*record);
  ReadMessage(context_, queue.queue.id, **entry, std::move(shorten));
}

absl::Duration Acknowledgements::PauseFor(absl::Duration asked) const { return std::clamp(asked, absl::Milliseconds(1), context_.options.max_invisible); }

uint64_t Acknowledgements::ChannelAt(const Target& target) {
  if (target.queue->subscription.channels() == nullptr) return 0;
  const absl::StatusOr<const index::QueueEntry*> entry = consumers_.Entry(*target.queue, target.handle.offset);
  return entry.ok() ? (*entry)->group : 0;
}

bool Acknowledgements::HasLostChannel(const Target& target, uint64_t client) { return target.queue->subscription.IsOthersChannel(ChannelAt(target), client, clients_); }

bool Acknowledgements::RepeatIfLate(const Target& target, const ClientRef& client, Listener listener) {
  SubscribedQueue& queue = *target.queue;
  const ReceiptHandle& handle = target.handle;
  OrderedQueue* const order = queue.progress.ordered();
  // A current handle has not been overtaken, unless a leader in between has forgotten its deliveries.
  if (order == nullptr || (target.state == GroupQueue::Handle::kCurrent && IsOfLastLeader(handle))) return false;
  // The delivery of a client that has lost the channel is not renewed, although its listener may be at work.
  const ChannelReaders* const readers = queue.subscription.channels();
  const bool has_left_channel = readers != nullptr && target.state != GroupQueue::Handle::kCurrent &&
                                !readers->members.Has(ClientHash(client.client_id, client.nonce), ChannelAt(target));
  if (has_left_channel && listener == Listener::kGaveUp) return false;
  // A listener whose time is over may also ask for more. It is still at work then, so only its acknowledgement counts.
  const bool was_overtaken = listener == Listener::kFinished && context_.IsOwn(handle) && order->NoteLateAcknowledgement(handle.offset, handle.serial);
  // What the group never had stays so: the messages before its start, and those that a reset has skipped.
  std::optional<int64_t> from;
  if (queue.reset_mark.Voids(handle)) {
    from = queue.reset_mark.offset();
  } else if (has_left_channel || was_overtaken || (!context_.IsOwn(handle) && (!IsOfLastLeader(handle) || order->MayBeOutAtLastLeader(handle.offset)))) {
    from = std::min(order->counts().began, queue.reset_mark.offset().value_or(INT64_MAX));
  }
  if (!from || !order->RepeatAfter(handle.offset, std::max({*from, queue.queue.counters.min, queue.queue.doomed_below}), context_.NowMs())) return false;
  queue.queue.NoteRewind(queue.progress.cursor());
  changes_.Changed(queue);
  return true;
}

void Acknowledgements::NoteFinished(const Target& target, int64_t now_ms) {
  if (const Flight* const flight = target.queue->progress.Find(target.handle.offset)) target.queue->subscription.paces.NoteFinished(*flight, 1, now_ms);
}

absl::Status Acknowledgements::AckOne(const Target& target, int64_t now_ms) {
  GroupQueue& progress = target.queue->progress;
  const bool is_of_last_leader = !context_.IsOwn(target.handle) && progress.ordered() != nullptr && IsOfLastLeader(target.handle);
  if (target.state != GroupQueue::Handle::kCurrent) return RefuseState(target.state);
  // On its way to the dead letters, where it may already be: who says OK now would say it of a dead letter.
  if (dead_letters_.Moving(*target.queue, target.handle.offset)) return Refuse("the message is being moved to the dead letters");
  // So that a repeat of this acknowledgement is not taken for a late one.
  if (is_of_last_leader) progress.ordered()->NoteSettledAtLastLeader(target.handle.offset);
  NoteFinished(target, now_ms);
  if (progress.Acknowledge(target.handle.offset, now_ms)) return absl::OkStatus();
  changes_.Changed(*target.queue);
  return Refuse("an earlier message of its message group was processed again meanwhile, so this one comes again too");
}

// Without a flight, an earlier leader has delivered it and has not noted that, so nothing has counted.
void Acknowledgements::ReturnUnseen(const Target& target) {
  const Flight* const flight = target.queue->progress.Find(target.handle.offset);
  if (flight != nullptr) target.queue->progress.Return(target.handle.offset, flight->serial, context_.NowMs());
}

void Acknowledgements::HandBack(const Target& target, const ClientRef& client) {
  SubscribedQueue& queue = *target.queue;
  ReturnUnseen(target);
  changes_.Changed(queue);
  context_.trace.Add(TraceKind::kReturned, queue.queue.id, target.handle.offset, target.handle.attempt, queue.subscription.group_name(), client.client_id);
}

Acknowledgements::Acked Acknowledgements::AckAll(const AckCommand& command, int64_t now_ms) {
  Acked acked{.statuses = std::vector<absl::Status>(command.entries.size())};
  std::vector<absl::Status>& statuses = acked.statuses;
  QueueChanges::Batch changed(changes_);
  Trace::Batch traced(context_.trace, TraceKind::kAcknowledged, command.group, command.client.client_id);
  LastResolved last;
  HandleBytes scratch;
  for (size_t i = 0; i < statuses.size(); ++i) {
    const absl::StatusOr<Target> target = Resolve(command.entries.at(i).receipt_handle, command.group, command.topic, scratch, &last);
    if (target.ok() && RepeatIfLate(*target, command.client, Listener::kFinished)) acked.repeats = true;
    if (target.ok() && OutlastsCrashes(target->queue->progress, target->handle.offset)) acked.must_be_kept = true;
    statuses[i] = target.ok() ? AckOne(*target, now_ms) : target.status();
    if (!statuses[i].ok()) continue;
    changed.Add(*target->queue);
    traced.Add(target->queue->queue.id, target->handle.offset, target->handle.attempt);
    acked.subscription = &target->queue->subscription;
    acked.subscription->failures.NoteFinished(command.client.client_id, target->handle.attempt);
  }
  return acked;
}

void Acknowledgements::Ack(const AckCommand& command, Done<std::vector<absl::Status>> done) {
  const int64_t now_ms = context_.NowMs();
  clients_.Touch(command.client, now_ms);
  Acked acked = AckAll(command, now_ms);
  const auto acknowledged = static_cast<uint64_t>(std::ranges::count_if(acked.statuses, [](const absl::Status& status) { return status.ok(); }));
  if (acknowledged > 0) {
    acked.subscription->activity.NoteSettlement(now_ms);
    consumers_.NoteUse(*acked.subscription);
    context_.observer().OnAcknowledged(acked.subscription->topic_name(), acked.subscription->group_name(), acknowledged);
  }
  // A client that has got no refusal yet tells the next leader of its late listener, too.
  if (!acked.repeats && (acknowledged == 0 || !(acked.must_be_kept || AnswersWhenKept()))) return std::move(done)(std::move(acked.statuses));
  progress_.WhenKept([acked = std::move(acked), done = std::move(done)](const absl::Status& kept) mutable {
    for (absl::Status& status : acked.statuses) {
      if (!kept.ok() && (status.ok() || acked.repeats)) status = kept;
    }
    std::move(done)(std::move(acked.statuses));
  });
}

void Acknowledgements::ChangeInvisible(const ChangeInvisibleCommand& command, Done<std::string> done) {
  const int64_t now_ms = context_.NowMs();
  const uint64_t client = clients_.Touch(command.client, now_ms);
  HandleBytes scratch;
  const absl::StatusOr<Target> target = Resolve(command.receipt_handle, command.group, command.topic, scratch);
  if (!target.ok()) return std::move(done)(target.status());
  if (target->state != GroupQueue::Handle::kCurrent) {
    if (!command.is_unseen) RepeatIfLate(*target, command.client, Listener::kGaveUp);
    return std::move(done)(RefuseState(target->state));
  }

  SubscribedQueue& queue = *target->queue;
  ReceiptHandle handle = target->handle;
  // On its way to the dead letters: given back now, it would be there and here.
  if (dead_letters_.Moving(queue, handle.offset)) return std::move(done)(RefuseState(GroupQueue::Handle::kStale));
  if (OutlastsCrashes(queue.progress, handle.offset)) done = OnceKept(progress_, std::move(done));
  const Flight* const known = queue.progress.Find(handle.offset);
  const bool has_lost_channel = HasLostChannel(*target, client), gives_up = command.has_failed || (known != nullptr && known->auto_renew);
  if (command.is_unseen || (has_lost_channel && gives_up)) {
    HandBack(*target, command.client);
    return std::move(done)(command.receipt_handle);
  }
  if (has_lost_channel) return std::move(done)(RefuseLostChannel());
  const absl::StatusOr<absl::Duration> invisible = command.pauses ? PauseFor(command.invisible_duration)
                                                                  : InvisibleFor(command.invisible_duration, known, queue.subscription.group->definition.retry, context_.options);
  if (!invisible.ok()) return std::move(done)(invisible.status());
  NoteFinished(*target, now_ms);
  handle.term = context_.term;
  handle.serial = context_.NextSerial();
  queue.progress.Reschedule(handle.offset, handle.attempt, now_ms, now_ms + absl::ToInt64Milliseconds(*invisible), handle.serial);
  if (command.pauses) queue.progress.NotePause(handle.offset);
  if (command.has_failed) queue.progress.NoteFailure(handle.offset);
  if (const Flight* const flight = queue.progress.Find(handle.offset); flight != nullptr && flight->nacked) {
    if (!command.pauses) queue.subscription.failures.NoteFailed(command.client.client_id, handle.attempt, now_ms);
    EndWaitAtExpiry(queue, handle.offset);
  }
  queue.subscription.activity.NoteSettlement(now_ms);
  changes_.Changed(queue);
  context_.trace.Add(TraceKind::kRescheduled, queue.queue.id, handle.offset, handle.attempt, command.group, command.client.client_id);
  std::move(done)(EncodeHandle(handle, *context_.state.newest_key(), command.group, queue.subscription.topic_name()));
}

void Acknowledgements::ForwardToDeadLetter(const DeadLetterCommand& command, DoneStatus done) {
  const uint64_t client = clients_.Touch(command.client, context_.NowMs());
  HandleBytes scratch;
  const absl::StatusOr<Target> target = Resolve(command.receipt_handle, command.group, command.topic, scratch);
  if (!target.ok()) return std::move(done)(target.status());
  RepeatIfLate(*target, command.client, Listener::kGaveUp);
  // Clients repeat a forward until it succeeds, whatever the error: one that was done before must say so.
  if (target->state == GroupQueue::Handle::kDone) return std::move(done)(absl::OkStatus());
  if (!dead_letters_.Moving(*target->queue, target->handle.offset)) {
    if (target->state == GroupQueue::Handle::kStale) return std::move(done)(RefuseState(target->state));
    if (HasLostChannel(*target, client)) {
      HandBack(*target, command.client);
      return std::move(done)(RefuseLostChannel());
    }
  }
  if (OutlastsCrashes(target->queue->progress, target->handle.offset)) done = OnceKept(progress_, std::move(done));
  target->queue->subscription.failures.NoteFailed(command.client.client_id, target->handle.attempt, context_.NowMs());
  NoteFinished(*target, context_.NowMs());
  dead_letters_.Move(*target->queue, target->handle.offset, std::move(done));
}

void Acknowledgements::ReturnUndelivered(const std::string& group, const std::vector<std::string>& handles) {
  for (const std::string& text : handles) {
    HandleBytes scratch;
    const absl::StatusOr<Target> target = Resolve(text, group, "", scratch);
    if (!target.ok() || target->state != GroupQueue::Handle::kCurrent || target->handle.term != context_.term) continue;
    if (!target->queue->progress.Return(target->handle.offset, target->handle.serial, context_.NowMs())) continue;
    changes_.Changed(*target->queue);
    context_.trace.Add(TraceKind::kReturned, target->queue->queue.id, target->handle.offset, target->handle.attempt, group, "");
  }
}

}  // namespace fulmar::broker
