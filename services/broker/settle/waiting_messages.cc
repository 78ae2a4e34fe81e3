// The part of DeadLetterRetries that finds what still waits in an ordinary topic, for a redrive into another one.
#include <algorithm>
#include <utility>

#include "services/broker/settle/dead_letter_retries.h"
#include "services/broker/settle/redriven_message.h"
#include "services/broker/state/held_records.h"

namespace fulmar::broker {
namespace {

bool IsTimerOf(const HeldState& state, const Topic& topic) {
  return state.stage == HeldStage::kWaiting && state.kind == HeldKind::kTimed &&
         state.topic_id == topic.definition.topic_id;
}

absl::StatusOr<std::string> MessageOfTimer(const absl::StatusOr<common::SharedBytes>& body, int64_t due_ms) {
  FULMAR_RETURN_IF_ERROR(body.status());
  FULMAR_ASSIGN_OR_RETURN(const HeldMessageRecord held, DecodeHeldMessage(body->view()));
  FULMAR_ASSIGN_OR_RETURN(MessageView message, ParseMessageRecord(held.message));
  message.queue = std::max(message.queue - 1, 0);  // as Sender::Hold() has noted its choice
  return WithDeliveryTime(message, due_ms);
}

}  // namespace

bool DeadLetterRetries::IsConsumed(const LettersOf& letters, const Topic& topic, LetterPlace place) {
  if (!letters.source || letters.source->groups.empty()) return false;
  return std::ranges::all_of(letters.source->groups, [&](const std::string& group) {
    Subscription* const reader = consumers_.Find(group, topic.definition.topic_id);
    const SubscribedQueue* const queue = reader == nullptr ? nullptr : reader->queues().Find(place.queue);
    return queue != nullptr && queue->progress.Done(place.offset);
  });
}

void DeadLetterRetries::SelectTimers(const Running& batch, const Topic& topic) {
  const HeldMessages& held = context_.state.held();
  const LogPosition end = context_.state.applied().position;
  int64_t& next = batch->command.page.from.offset;
  for (LogPosition from = std::max(LogPosition{next}, context_.log->Stats().begin); from < end;) {
    if (batch->is_full()) {
      batch->answer.next = batch->command.page;
      break;
    }
    ++batch->looked_at;
    const std::vector<HeldMessages::BodyAt> bodies = held.NextBodies(from, end, 1);
    next = from.value;
    const std::optional<HeldState> state = bodies.empty() ? std::nullopt : held.Find(bodies.front().id);
    if (state && IsTimerOf(*state, topic)) return ReadTimer(batch, bodies.front().id, *state);
  }
  EndSelection(batch);
}

void DeadLetterRetries::ReadTimer(const Running& batch, int64_t id, const HeldState& timer) {
  batch->bytes_read += timer.body_bytes;
  const auto add = [this, batch, id, due_ms = timer.due_ms](const absl::StatusOr<common::SharedBytes>& body) {
    absl::StatusOr<std::string> message = MessageOfTimer(body, due_ms);
    if (!message.ok()) return batch->End(message.status());
    FoundMessage& found = batch->answer.results.emplace_back().letter;
    found.topic = batch->command.letters.topic();
    found.record = common::SharedBytes(*std::move(message));
    found.offset = id;
    found.due_ms = due_ms;
    context_.Post([this, batch] { Select(batch); });
  };
  context_.log->Read(timer.body, timer.body_bytes, add);
}

// One that has become due meanwhile is in a queue now, and is sent a second time from there.
void DeadLetterRetries::RecallTimer(const LettersOf& letters, int64_t id, DoneStatus done) {
  auto recall = [this, id, name = letters.topic(),
                 done = std::move(done)](absl::StatusOr<HeldEnds::Turn> turn) mutable {
    if (!turn.ok()) return std::move(done)(turn.status());
    const Topic* const topic = context_.state.FindTopic(name);
    const std::optional<HeldState> state = context_.state.held().Find(id);
    if (topic == nullptr || !state || !IsTimerOf(*state, *topic)) return std::move(done)(absl::OkStatus());
    held_.Drop(*std::move(turn), *state, DropReason::kRecalled, std::move(done));
  };
  held_.With(id, std::move(recall));
}

}  // namespace fulmar::broker
