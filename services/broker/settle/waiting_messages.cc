// The part of DeadLetterRetries that finds what still waits in an ordinary topic, for a redrive into another one.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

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
  batch->unfinished = 1;
  for (LogPosition from = std::max(LogPosition{next}, context_.log->Stats().begin); from < end && !batch->is_full();) {
    const size_t room = batch->command.max_messages - batch->answer.results.size();
    ++batch->looked_at;
    for (const HeldMessages::BodyAt& body : held.NextBodies(from, end, room)) {
      if (batch->bytes_read >= LetterBatch::kMaxBytesRead) {
        from = body.position;
        break;
      }
      ++batch->looked_at;
      const std::optional<HeldState> state = held.Find(body.id);
      if (state && IsTimerOf(*state, topic)) ReadTimer(batch, body.id, *state);
    }
    next = from.value;
  }
  if (batch->is_full() && LogPosition{next} < end) batch->answer.next = batch->command.page;
  EndTimerRead(batch);
}

void DeadLetterRetries::ReadTimer(const Running& batch, int64_t id, const HeldState& timer) {
  batch->bytes_read += timer.body_bytes;
  ++batch->unfinished;
  const size_t at = batch->answer.results.size();
  FoundMessage& found = batch->answer.results.emplace_back().letter;
  found.topic = batch->command.letters.topic();
  found.offset = id;
  found.due_ms = timer.due_ms;
  const auto fill = [this, batch, at, due_ms = timer.due_ms](const absl::StatusOr<common::SharedBytes>& body) {
    absl::StatusOr<std::string> message = MessageOfTimer(body, due_ms);
    batch->failure.Update(message.status());
    if (message.ok()) batch->answer.results[at].letter.record = common::SharedBytes(*std::move(message));
    EndTimerRead(batch);
  };
  context_.log->Read(timer.body, timer.body_bytes, fill);
}

void DeadLetterRetries::EndTimerRead(const Running& batch) {
  if (--batch->unfinished > 0) return;
  if (batch->life.is_over()) return batch->Interrupt();
  batch->failure.ok() ? EndSelection(batch) : batch->End(batch->failure);
}

void DeadLetterRetries::RecallTimers(const LettersOf& letters, const std::vector<LetterPlace>& places,
                                     DoneStatus done) {
  struct Recalls {
    size_t open;
    DoneStatus done;
    absl::Status failure;
  };
  const auto all = std::make_shared<Recalls>(Recalls{.open = places.size(), .done = std::move(done), .failure = {}});
  for (const LetterPlace& place : places) {
    RecallTimer(letters, place.offset, [all](const absl::Status& recalled) {
      all->failure.Update(recalled);
      if (--all->open == 0) std::move(all->done)(all->failure);
    });
  }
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
