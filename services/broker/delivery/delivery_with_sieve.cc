// Only its record tells whether an SQL filter takes a message. A receive holds no more messages than its answer has
// room for, so a receive of one would go to a reader thread and back for each message that it passes.
//
// After a read in vain, the receive therefore also reads the messages that follow, without holding them. These are its
// *sieve*. It gets one pass in which they count as if they were in memory, so the usual rules of order, priority and
// other members' filters decide on each. What that pass does not use is dropped, and leaves no state behind.
#include <algorithm>
#include <utility>
#include <vector>

#include "services/broker/api/denied_origins.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/state/message_parts.h"

namespace fulmar::broker {
namespace {

// A sieve is twice as long as the used part of the one before, so about as much is read in vain as is passed.
constexpr size_t kShortestSieve = 32, kLongestSieve = 512;

// It shares its step with the messages that the receive has held.
int32_t BudgetOfSieve(const ShardOptions& options) { return std::max(1, options.scan_budget / 2); }

// Returns the first message that is new to the group, in the queue in which the receive took its last one. Few open
// messages follow one that comes again.
const TakenMessage* StartOfSieve(const WaitingReceive& receive) {
  const auto is_start = [&](const TakenMessage& taken) {
    return taken.queue == receive.taken.back().queue && taken.was_open;
  };
  const auto start = std::ranges::find_if(receive.taken, is_start);
  return start == receive.taken.end() ? nullptr : &*start;
}

// Adds the messages after `start` to what the receive reads. They have no number among its taken ones.
void AddSieve(const ShardContext& context, const TakenMessage& start, WaitingReceive& receive) {
  const Queue& queue = start.queue->queue;
  std::vector<int64_t> held;
  for (const TakenMessage& taken : receive.taken) {
    if (taken.queue == start.queue) held.push_back(taken.offset);
  }
  std::ranges::sort(held);
  const auto entries =
      context.state.index().Read(queue.id, start.offset + 1, queue.counters.next, receive.sieves + held.size() - 1);
  if (!entries.ok()) return;  // The receive reports that when it gets there.
  receive.unread.reserve(receive.unread.size() + entries->size());
  uint64_t bytes = 0;
  int32_t budget = BudgetOfSieve(context.options);
  for (const index::QueueEntry& entry : *entries) {
    if (std::ranges::binary_search(held, entry.offset) || !receive.command.filter.MayMatch(entry.tag_hash)) continue;
    const uint64_t size = SizeOfMessage(context, entry);
    bytes += size;
    budget -= 1 + start.queue->subscription.takers.CostOf(size);
    if (entry.held != 0) budget -= static_cast<int32_t>(common::kVisitsPerLookUp);
    if (bytes > context.options.max_batch_bytes || budget < 0) break;
    receive.unread.push_back({.queue = queue.id, .entry = entry});
  }
  common::CountVisits(common::kVisitsPerLookUp + entries->size() / 2);
}

}  // namespace

std::optional<common::SharedBytes> Delivery::Sieve::BodyOf(index::QueueId queue, const index::QueueEntry& entry) {
  const auto offset_of = [](const MessageToRead& message) { return message.entry.offset; };
  const auto found = std::ranges::lower_bound(messages, entry.offset, {}, offset_of);
  if (found == messages.end() || found->entry.position != entry.position || !found->body.ok()) return std::nullopt;
  if (!IsRecordOf(found->body->view(), queue.topic_id, queue.queue, entry.offset)) return std::nullopt;
  ++used;
  return *found->body;
}

// Take() leaves the test to Finish() if the origins must be checked first.
bool Delivery::NeedsSieve(const WaitingReceive& receive) {
  const ReceiveCommand& command = receive.command;
  return command.filter.kind() == FilterKind::kSql && receive.taken_from == receive.subscription &&
         !MustCheckOrigins(command.client, command.topic);
}

void Delivery::ReadWithSieve(WaitingReceive& receive) {
  const size_t held = receive.unread.size();
  const TakenMessage* const start = receive.sieves > 0 ? StartOfSieve(receive) : nullptr;
  receive.sieves = std::max(receive.sieves, kShortestSieve);  // It reads again only if this read is in vain.
  std::optional<SievedQueue> sieved;
  // Two sieves in one queue would have the same messages.
  if (start != nullptr && sieved_.emplace(receive.subscription, start->queue->queue.id.queue).second) {
    sieved.emplace(receive.subscription, start->queue->queue.id.queue);
    AddSieve(context_, *start, receive);
  }
  auto on_read = [this, id = receive.id, held, sieved](std::vector<MessageToRead> messages) {
    if (sieved) sieved_.erase(*sieved);
    Sieve sieve;
    sieve.messages.assign(std::move_iterator(messages.begin() + static_cast<ptrdiff_t>(held)),
                          std::move_iterator(messages.end()));
    messages.resize(held);
    OnRead(id, std::move(messages));
    if (!sieve.messages.empty()) PassSieve(id, std::move(sieve));
  };
  ReadMessages(context_, std::exchange(receive.unread, {}), std::move(on_read));
}

// If the receive is still there, Finish() has put it back into its line and has asked for an ordinary pass. That one
// goes on where this one ends, and it alone may find that there is nothing.
void Delivery::PassSieve(ReceiveId id, Sieve sieve) {
  WaitingReceive* const receive = parked_.Find(id);
  if (receive == nullptr || !context_.MayDeliver()) return;
  Subscription& subscription = *consumers_.Find(receive->subscription);
  const HoldBacks::Verdict verdict = VerdictOn(subscription, *receive);
  if (!Obey(subscription, verdict) || !FitToMember(subscription, *receive)) return;
  int32_t budget = BudgetOfSieve(context_.options);
  sieve_ = &sieve;
  const Pass pass = Fill(subscription, *receive, verdict.room, budget);
  sieve_ = nullptr;
  common::CountVisits(subscription.queues().size() + static_cast<size_t>(BudgetOfSieve(context_.options) - budget) / 2);
  receive->sieves = std::clamp(2 * sieve.used, kShortestSieve, kLongestSieve);
  if (pass != Pass::kTook) return;
  subscription.waiting.Remove(id);
  StartReads(*receive);
}

}  // namespace fulmar::broker
