// What streams do with the handle of a batch. The handle is checked once; each of its messages then obeys the same
// rules as one with a receipt handle.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/broker/settle/acknowledgements.h"
#include "services/broker/state/batch_handle.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

absl::StatusOr<std::vector<BatchRange>> RangesWithin(const std::vector<BatchRange>& ranges, uint32_t messages) {
  if (ranges.empty()) return std::vector<BatchRange>{{.first = 0, .count = messages}};
  uint32_t end = 0;
  for (const BatchRange& range : ranges) {
    if (range.first < end || range.count == 0 || uint64_t{range.first} + range.count > messages) {
      return errors::BadRequest(
          absl::StrCat("the range of ", range.count, " messages from index ", range.first,
                       " is wrong: ranges must ascend, must not be empty or overlap, and must lie "
                       "within the ",
                       messages, " messages of the batch"));
    }
    end = range.first + range.count;
  }
  return ranges;
}

// Calls `visit(index, handle, count)` for the messages in `ranges`, which RangesWithin() has checked. `count` messages
// from this one on are in the same run and range; `visit` returns how many it has dealt with, at least one.
template <class Visit>
void ForEachInRanges(const BatchHandle& batch, const std::vector<BatchRange>& ranges, Visit visit) {
  auto run = batch.runs.begin();
  uint32_t run_first = 0;
  for (const BatchRange& range : ranges) {
    for (uint32_t index = range.first, end = range.first + range.count; index < end;) {
      while (index >= run_first + run->count) run_first += run++->count;
      index += visit(index, batch.HandleOf(*run, index - run_first), std::min(end, run_first + run->count) - index);
    }
  }
}

// A member that reads by offset gets the queue when no receiver works on it, and reads what waits without a new
// delivery. So the old handle stays current.
bool MayBeWithMember(const SubscribedQueue& queue, int64_t offset, const ClientTable& clients) {
  if (!queue.loan.WasEverLent()) return false;
  const Flight* const flight = queue.progress.Find(offset);
  return flight == nullptr || flight->ready || !clients.IsIn(flight->client, queue.subscription.group_name());
}

// Whether a listener has had the message.
bool IsOutcome(SettleCommand::Action action) {
  using Action = SettleCommand::Action;
  return action == Action::kDone || action == Action::kRetry || action == Action::kDeadLetter;
}

bool GivesUp(const SettleCommand& command) {
  using Action = SettleCommand::Action;
  const bool pauses = command.action == Action::kUnseen && command.duration.has_value();
  return command.action == Action::kRetry || command.action == Action::kDeadLetter || pauses;
}

// Without renewals, a retry looks like any other invisible time, and counts as a failure when that ends.
void NoteOutcome(const SettleCommand& command, int32_t attempt, int64_t now_ms, FailureRuns& failures) {
  using Action = SettleCommand::Action;
  const std::string& client_id = command.stream.client.client_id;
  if (command.action == Action::kDone) failures.NoteFinished(client_id, attempt);
  if (command.action == Action::kDeadLetter || (command.action == Action::kRetry && command.stream.auto_renew))
    failures.NoteFailed(client_id, attempt, now_ms);
}

TraceKind TraceKindOf(SettleCommand::Action action) {
  if (action == SettleCommand::Action::kDone) return TraceKind::kAcknowledged;
  const bool returns = action == SettleCommand::Action::kReturn || action == SettleCommand::Action::kUnseen;
  return returns ? TraceKind::kReturned : TraceKind::kRescheduled;
}

}  // namespace

// The answer to one command. It is given when the last of its parts has ended.
struct Acknowledgements::Settlement : std::enable_shared_from_this<Settlement> {
  Done<std::vector<BatchRange>> done;
  std::vector<BatchRange> refused;
  absl::Status status;
  int64_t now_ms = 0;
  uint64_t client = 0, acknowledged = 0;
  int open_parts = 0;
  bool repeats = false;  // RepeatIfLate() has said so

  DoneStatus BeginPart() {
    ++open_parts;
    return [self = shared_from_this()](const absl::Status& ended) {
      self->status.Update(ended);
      if (--self->open_parts > 0) return;
      if (!self->status.ok()) return std::move(self->done)(self->status);
      std::move(self->done)(std::move(self->refused));
    };
  }
  void AddRefused(uint32_t index) {
    if (refused.empty() || refused.back().first + refused.back().count != index) refused.push_back({.first = index});
    ++refused.back().count;
  }
};

void Acknowledgements::Settle(const SettleCommand& command, Done<std::vector<BatchRange>> done) {
  const auto settlement = std::make_shared<Settlement>();
  settlement->done = std::move(done);
  settlement->now_ms = context_.NowMs();
  settlement->client = clients_.Touch(command.stream.client, settlement->now_ms);
  DoneStatus end = settlement->BeginPart();
  std::move(end)(SettleAll(command, *settlement));
}

absl::Status Acknowledgements::SettleAll(const SettleCommand& command, Settlement& settlement) {
  const std::string& group = command.stream.group;
  FULMAR_ASSIGN_OR_RETURN(const BatchHandle batch, ParseBatchHandle(command.handle));
  const auto verify = [&](const HandleKey& key, std::string_view topic) {
    return VerifyBatchHandle(command.handle, key, group, topic);
  };
  FULMAR_ASSIGN_OR_RETURN(Subscription* const subscription,
                          SubscriptionOf(batch.common, batch.key_id, group, command.stream.topic, verify));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<BatchRange> ranges, RangesWithin(command.ranges, batch.messages));

  {  // The changes are reported before anybody waits for them to be kept.
    QueueChanges::Batch changed(changes_);
    Trace::Batch traced(context_.trace, TraceKindOf(command.action), group, command.stream.client.client_id);
    uint32_t tried_end = 0;  // each run gets one try as a whole
    ForEachInRanges(batch, ranges, [&](uint32_t index, const ReceiptHandle& handle, uint32_t count) {
      const absl::StatusOr<Target> target = TargetIn(*subscription, handle);
      const bool begins_run = std::exchange(tried_end, index + count) <= index && count > 1;
      const bool at_once = begins_run && target.ok() && command.action == SettleCommand::Action::kDone;
      const uint32_t ended = at_once ? AcknowledgeRun(*target, count, settlement.now_ms, traced) : 0;
      settlement.acknowledged += ended;
      if (ended > 0 || (target.ok() && SettleOne(command, *target, settlement, traced))) {
        changed.Add(*target->queue);
        NoteOutcome(command, handle.attempt, settlement.now_ms, subscription->failures);
      } else {
        settlement.AddRefused(index);
      }
      return std::max(ended, uint32_t{1});
    });
  }

  if (settlement.acknowledged > 0) {
    subscription->activity.NoteSettlement(settlement.now_ms);
    context_.observer().OnAcknowledged(subscription->topic_name(), group, settlement.acknowledged);
  }
  if (settlement.repeats || (settlement.acknowledged > 0 && AnswersWhenKept()))
    progress_.WhenKept(settlement.BeginPart());
  return absl::OkStatus();
}

uint32_t Acknowledgements::AcknowledgeRun(const Target& first, uint32_t count, int64_t now_ms, Trace::Batch& traced) {
  SubscribedQueue& queue = *first.queue;
  const ReceiptHandle& handle = first.handle;
  for (ReceiptHandle each = handle; each.offset < handle.offset + count; ++each.offset, ++each.serial) {
    if (!context_.IsOwn(each) || dead_letters_.Moving(queue, each.offset)) return 0;
  }
  const Flight* const known = queue.progress.Find(handle.offset);
  if (known == nullptr) return 0;
  const Flight flight = *known;
  const uint32_t ended = queue.progress.AcknowledgeRun(handle.offset, handle.serial, count);
  if (ended == 0) return 0;
  queue.subscription.paces.NoteFinished(flight, ended, now_ms);
  traced.AddAll(queue.queue.id, handle.offset, handle.offset + ended, handle.attempt);
  return ended;
}

bool Acknowledgements::SettleOne(const SettleCommand& command, const Target& target, Settlement& settlement,
                                 Trace::Batch& traced) {
  using Action = SettleCommand::Action;
  SubscribedQueue& queue = *target.queue;
  const ReceiptHandle& handle = target.handle;
  const Listener listener = command.action == Action::kDone ? Listener::kFinished : Listener::kGaveUp;
  if (IsOutcome(command.action) && RepeatIfLate(target, command.stream.client, listener)) settlement.repeats = true;
  const bool moving = dead_letters_.Moving(queue, handle.offset);
  if (GivesUp(command) && target.state == GroupQueue::Handle::kCurrent && !moving &&
      HasLostChannel(target, settlement.client)) {
    HandBack(target, command.stream.client);
    return false;
  }
  if (command.action == Action::kDeadLetter) {
    if (target.state == GroupQueue::Handle::kStale && !moving) return false;
    NoteFinished(target, settlement.now_ms);
    if (target.state != GroupQueue::Handle::kDone) dead_letters_.Move(queue, handle.offset, settlement.BeginPart());
    return true;
  }
  if (target.state != GroupQueue::Handle::kCurrent || moving) return false;

  if (command.action == Action::kKeep &&
      (MayBeWithMember(queue, handle.offset, clients_) || HasLostChannel(target, settlement.client)))
    return false;

  if (command.action == Action::kDone) {
    if (!AckOne(target, settlement.now_ms).ok()) return false;
    ++settlement.acknowledged;
  } else if (command.action == Action::kReturn) {
    const Flight* const flight = queue.progress.Find(handle.offset);
    if (flight == nullptr || flight->batch != DeliveredBatches::OfStream(command.stream.id)) return false;
    if (!queue.progress.Return(handle.offset, handle.serial, settlement.now_ms)) return false;
  } else if (command.action == Action::kUnseen && !command.duration.has_value()) {
    ReturnUnseen(target);
  } else {
    const absl::Status postponed = Postpone(command, target, settlement);
    settlement.status.Update(postponed);
    if (!postponed.ok() || command.action == Action::kKeep) return true;
  }
  traced.Add(queue.queue.id, handle.offset, handle.attempt);
  return true;
}

absl::Status Acknowledgements::Postpone(const SettleCommand& command, const Target& target,
                                        const Settlement& settlement) {
  const bool keeps = command.action == SettleCommand::Action::kKeep;
  const ReceiptHandle& handle = target.handle;
  absl::Duration time = context_.options.auto_renew_invisible;
  const bool pauses = command.action == SettleCommand::Action::kUnseen;
  if (pauses) {
    time = PauseFor(*command.duration);
  } else if (!keeps || command.duration.has_value()) {
    FULMAR_ASSIGN_OR_RETURN(time, InvisibleForStream(command.duration, target));
  }
  const int64_t now_ms = settlement.now_ms, until_ms = now_ms + absl::ToInt64Milliseconds(time);
  if (!keeps) {
    NoteFinished(target, now_ms);
    target.queue->progress.Reschedule(handle.offset, handle.attempt, now_ms, until_ms, context_.NextSerial());
    if (pauses) target.queue->progress.NotePause(handle.offset);
    EndWaitAtExpiry(*target.queue, handle.offset);
    return absl::OkStatus();
  }
  target.queue->progress.Keep(handle.offset, handle.attempt,
                              {.now_ms = now_ms,
                               .until_ms = until_ms,
                               .client = settlement.client,
                               .serial = 0,
                               .auto_renew = command.stream.auto_renew,
                               .batch = DeliveredBatches::OfStream(command.stream.id)});
  return absl::OkStatus();
}

}  // namespace fulmar::broker
