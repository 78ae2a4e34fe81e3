// A receive also gets those messages of its topic that wait in the retry topic of its group. Their progress is that of
// the retry topic, which classic members pull from, so each goes to one member of either kind. An answer holds either
// retries or other messages, never both.
#include <algorithm>
#include <utility>

#include "absl/container/btree_set.h"
#include "services/broker/delivery/delivery.h"
#include "services/broker/queue/key_turns.h"

namespace fulmar::broker {
namespace {

// A member has an allowance of its own in the retry topic, where none of its receives waits to be woken.
constexpr int64_t kLookForRoomMs = 200;

// Classic members pull the retry topic as it comes, or not at all, so nothing waits for them.
bool MayReceive(const Takers::Taker& taker) {
  const auto is_classic = [](const Takers::Member& member) { return member.kind == Takers::Member::Kind::kClassic; };
  return taker.members.empty() || !std::ranges::all_of(taker.members, is_classic);
}

// A retry was once taken by the group, so it is never skipped: if no filter takes it now, any member gets it.
bool IsForOthers(const RetryFinder::Found& retry, uint64_t own, Takers& takers) {
  if (std::ranges::find(retry.takers, own) != retry.takers.end()) return false;
  return std::ranges::any_of(retry.takers, [&takers](uint64_t id) {
    const Takers::Taker* const other = takers.Find(id);
    return other != nullptr && MayReceive(*other);
  });
}

}  // namespace

Subscription* Delivery::RetriesFor(Subscription& reader) {
  if (reader.channels() != nullptr) return nullptr;  // A retry would go to any member.
  Subscription* const retries = RetriesOfGroup(context_, consumers_, *reader.group);
  return retries == &reader ? nullptr : retries;
}

Delivery::Pass Delivery::FillWithRetries(Subscription& reader, WaitingReceive& receive, int32_t& budget) {
  Subscription* const retries = RetriesFor(reader);
  if (retries == nullptr) return Pass::kNothing;
  RetryFinder::Search& search = retry_finder_.SearchOf(reader, *retries);
  while (search.pending_reads == 0 && !IsBusyWithSuspect(*retries, receive.client)) {
    if (std::exchange(search.has_news, false) && !TakeRetries(search, reader, receive, budget)) search.has_news = true;
    if (!receive.taken.empty()) return Pass::kTook;
    if (budget <= 0) return Pass::kOutOfBudget;
    if (WasKeptBySuspects(*retries, receive.client) || !retry_finder_.ReadOn(search, budget)) break;
  }
  return Pass::kNothing;
}

bool Delivery::TakeRetries(RetryFinder::Search& search, Subscription& reader, WaitingReceive& receive,
                           int32_t& budget) {
  Subscription& retries = *consumers_.Find(search.retries);
  const HoldBacks::Verdict verdict = hold_backs_.OfRoom(retries);
  Obey(retries, verdict);
  int64_t room = verdict.room;
  FollowPaces(retries);
  const int64_t most = RoomOfMember(retries, receive);
  uint64_t bytes = 0;
  KeyTurns* const turns = reader.turns().get();
  bool has_left_one = false, has_met_limit = false;
  absl::btree_set<uint64_t> begun;  // message groups with an earlier retry that is open
  for (auto it = search.open.begin(); it != search.open.end();) {
    const RetryFinder::Place place = it->first;
    const uint64_t group_or_key = it->second.group_or_key;
    SubscribedQueue& queue = retries.queues().At(place.first);
    const Flight* const flight = queue.progress.Find(place.second);
    const bool is_free = flight == nullptr ? room > 0 && !queue.progress.Done(place.second) : flight->ready;
    const bool is_next = is_free && !begun.contains(group_or_key);
    if (is_next && turns != nullptr && turns->IsAtLimit(group_or_key)) {
      has_met_limit = true;
    } else if (is_next && IsForOthers(it->second, receive.taker, reader.takers)) {
      has_left_one = true;
    } else if (is_next && std::ssize(receive.taken) >= most) {
      WakeAfter(reader, kLookForRoomMs);
      return false;
    } else if (is_next) {
      const Taken taken = Take(queue, place.second, receive, bytes, budget);
      if (taken == Taken::kHeld && turns != nullptr) turns->AddLetterAtWork(group_or_key);
      if (taken == Taken::kQueueWaits || IsFull(receive, bytes)) return false;
      if (taken == Taken::kHeld) --room;
    }
    if (queue.progress.Done(place.second)) {
      it = search.open.erase(it);
      continue;
    }
    if (reader.ordered() && group_or_key != 0) begun.insert(group_or_key);
    ++it;
  }
  if (has_met_limit) {
    turns->NoteLettersAtLimit();
    without_room_.insert(reader.id);  // The end of one of the topic's own messages can also make room.
  }
  return !has_left_one && !has_met_limit;
}

}  // namespace fulmar::broker
