// What a receive of a fair group takes. KeyTurns says which key is next; here is how far the group looks ahead.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/delivery/retry_finder.h"
#include "services/broker/queue/fair_queue.h"
#include "services/broker/queue/key_turns.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

// So many keys take turns at once, which takes about a megabyte. Later ones join when others have run out of messages.
constexpr int64_t kMostKeysInTurn = 4096;
// The same while the shard is short of memory for waiting work (groups/waiting_work.h).
constexpr int64_t kFewKeysInTurn = 16;
// If there are more keys than that, a further one could only wait after the quiet ones. So the group then keeps few of
// these, whose lines are cheaper to serve and to save. After so many turns, it looks whether the crowd has ended.
constexpr int64_t kQuietKeysInCrowd = 256, kTurnsOfCrowd = 32 * kMostKeysInTurn;

struct LettersAtWork {
  std::vector<uint64_t> keys;
  bool has_unread = false;  // The search has yet to say whose some of them are, as after a change of leader.
};

LettersAtWork LettersAtWorkIn(const Subscription& retries, const RetryFinder::Search& search) {
  LettersAtWork letters;
  for (const auto& queue : retries.queues()) {
    if (queue->progress.busy() == 0) continue;
    queue->progress.ForEachFlight([&](int64_t offset, const Flight& flight) {
      if (!KeyTurns::IsAtWork(flight)) return;
      if (const auto found = search.open.find(RetryFinder::Place(queue->number, offset)); found != search.open.end()) {
        letters.keys.push_back(found->second.group_or_key);
      } else if (search.pending_reads > 0 || offset >= search.next[static_cast<size_t>(queue->number)]) {
        letters.has_unread = true;
      }
    });
  }
  return letters;
}

// Letters are what comes through the retry topic, such as dead letters that were sent again. Each pass counts them anew
// from their flights, so no way in which one ends can leave a count behind. False: the count needs more budget, or
// reads whose end wakes the reader.
bool CountLetters(RetryFinder& finder, const Subscription& reader, const Subscription* retries, int32_t& budget) {
  LettersAtWork letters;
  if (retries != nullptr && reader.group->definition.max_per_key > 0) {
    RetryFinder::Search& search = finder.SearchOf(reader, *retries);
    for (letters = LettersAtWorkIn(*retries, search); letters.has_unread; letters = LettersAtWorkIn(*retries, search)) {
      if (search.pending_reads > 0 || budget <= 0) return false;
      if (!finder.ReadOn(search, budget)) break;
    }
  }
  reader.turns()->RecountLetters(std::move(letters.keys));
  return true;
}

}  // namespace

absl::Status Delivery::CheckFairness(const Group& group, const Topic& topic) {
  const index::TopicType type = topic.definition.type;
  const bool has_own_order = type == index::TopicType::kLite || type == index::TopicType::kPriority;
  if (group.definition.order != index::DeliveryOrder::kFair || !has_own_order) return absl::OkStatus();
  return errors::IllegalConsumerGroup(absl::StrCat(
      "group '", group.definition.name, "' takes turns between keys, but topic '", topic.definition.name,
      "' is delivered by ", type == index::TopicType::kLite ? "channel" : "priority",
      "; read it with another group, or run `fulmarctl group update ", group.definition.name, " --order concurrent`"));
}

// Nothing is handed out before the fronts have passed all that they can. Otherwise a group that meets a long backlog
// would work through its beginning, while a quiet key waits at its end.
Delivery::Pass Delivery::FillFairly(Subscription& subscription, WaitingReceive& receive, int64_t room,
                                    int32_t& budget) {
  KeyTurns& turns = *subscription.turns();
  turns.SetLimit(subscription.group->definition.max_per_key);
  const Subscription* const retries = RetriesFor(subscription);
  const bool has_letters = retries != nullptr && HasOpenRetries(context_, consumers_, *subscription.group);
  if (!CountLetters(retry_finder_, subscription, retries, budget))
    return budget <= 0 ? Pass::kOutOfBudget : Pass::kNothing;
  const bool are_letters_first = turns.are_letters_next();
  if (const Pass pass = are_letters_first ? FillWithRetries(subscription, receive, budget) : Pass::kNothing;
      pass != Pass::kNothing) {
    turns.SetLettersNext(false);
    return pass;
  }
  for (const auto& queue : subscription.queues()) {
    queue->loan.IsLent(context_) ? turns.SetAside(queue->number) : turns.Resume(queue->number);
  }
  uint64_t bytes = 0;
  const auto goes_on = [&] { return !IsFull(receive, bytes) && budget > 0; };
  // Returns whether the message has left its place.
  const auto take = [&](SubscribedQueue& queue, int64_t offset) {
    const Taken taken = Take(queue, offset, receive, bytes, budget);
    if (taken == Taken::kHeld) --room;
    if (taken == Taken::kQueueWaits) turns.SetAside(queue.number);
    return taken != Taken::kQueueWaits && taken != Taken::kNoRoom;
  };
  TakeLeft(subscription, receive, room, bytes, budget);
  for (bool has_more_keys = true; has_more_keys && goes_on();) {
    has_more_keys = room > 0 && LookForKeys(subscription, budget);
    while (goes_on()) {
      const bool has_room = room > 0;
      const std::optional<KeyTurns::Turn> turn = has_room ? turns.Next(budget) : turns.NextDue();
      if (!turn) break;
      SubscribedQueue& queue = subscription.queues().At(turn->queue);
      if (take(queue, turn->offset)) {
        if (has_room) turns.EndTurn();
        continue;
      }
      // A member that is in a round of suspects gets no new message, but more of those that are due.
      std::optional<int64_t> due =
          queue.progress.Find(turn->offset) == nullptr ? queue.progress.NextReady() : std::nullopt;
      while (due && goes_on() && take(queue, *due)) due = queue.progress.NextReady();
    }
  }
  if (!receive.taken.empty()) {
    turns.SetLettersNext(has_letters);
    return Pass::kTook;
  }
  if (budget <= 0) return Pass::kOutOfBudget;
  return are_letters_first ? Pass::kNothing : FillWithRetries(subscription, receive, budget);
}

bool Delivery::LookForKeys(Subscription& subscription, int32_t& budget) {
  if (subscription.queues().empty()) return false;
  const bool has_memory = consumers_.waiting_bytes() < context_.options.waiting_work_bytes / 2;
  KeyTurns& turns = *subscription.turns();
  int64_t most_keys = has_memory ? kMostKeysInTurn : kFewKeysInTurn;
  if (turns.is_crowded()) most_keys = std::min(most_keys, turns.in_round() + kQuietKeysInCrowd);
  const size_t queues = subscription.queues().size(), first = subscription.waiting.NextFirstQueue(queues);
  bool has_more_keys = false;
  for (size_t i = 0; i < queues && budget > 0; ++i) {
    SubscribedQueue& queue = subscription.queues().InTurn(first + i);
    const index::QueueCounters& counters = queue.queue.counters;
    FairQueue& progress = *queue.progress.fair();
    if (counters.min > 0 && progress.cursor() < counters.min) SkipGap(queue, progress.cursor());
    if (progress.front() >= counters.next || queue.loan.IsLent(context_)) continue;
    const int64_t lag = progress.Lag(counters.next);
    const bool is_readable = progress.LookAhead(counters.next, most_keys, budget).ok();
    if (!is_readable) NoteUnreadable(subscription);
    has_more_keys = has_more_keys || (is_readable && progress.front() < counters.next);
    // Lines alone need not be saved, since the next leader finds them again. Gaps that have ended must be.
    progress.Lag(counters.next) == lag ? consumers_.CountOut(queue) : changes_.Changed(queue);
  }
  if (!has_more_keys && budget > 0) turns.SetCrowdedFor(0);
  if (has_more_keys && turns.size() >= kMostKeysInTurn && !turns.is_crowded()) turns.SetCrowdedFor(kTurnsOfCrowd);
  return has_more_keys;
}

}  // namespace fulmar::broker
