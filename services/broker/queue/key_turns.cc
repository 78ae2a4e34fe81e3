#include "services/broker/queue/key_turns.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "services/broker/queue/fair_queue.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

// A key that has messages in several queues takes so many from each. Neighbours are cheaper to read and to acknowledge.
constexpr uint8_t kTakenFromOneQueue = 16;

}  // namespace

bool KeyTurns::IsAtWork(const Flight& flight) {
  return flight.state == Flight::State::kHeld || GroupQueue::CountsAsOut(flight);
}

void KeyTurns::SetLimit(int64_t limit) {
  if (std::exchange(limit_, limit) == limit) return;
  common::CountVisits(at_limit_.size() / 4);
  for (const uint64_t id : std::exchange(at_limit_, {})) Enter(id, keys_.at(id), round_);
}

std::optional<KeyTurns::Turn> KeyTurns::Next(int32_t& budget) {
  while (size() > 0 && budget > 0) {
    is_turn_of_quiet_ = round_.empty() || (!quiet_.empty() && quiet_in_a_row_ < kQuietInARow);
    const uint64_t id = WhoseTurn().front();
    Key& key = keys_.find(id)->second;
    DropEmptyQueues(id, key);
    if (key.queues.empty() || IsAtLimit(key)) {
      WhoseTurn().pop_front();
      Enter(id, key, round_);
      continue;
    }
    const int32_t queue = key.queues.front();
    if (const std::optional<int64_t> offset = MemberOf(queue).queue->NextOf(id, budget)) return Turn{queue, *offset};
  }
  return std::nullopt;
}

void KeyTurns::EndTurn() {
  const uint64_t id = WhoseTurn().front();
  WhoseTurn().pop_front();
  if (is_crowded()) --crowded_turns_;
  quiet_in_a_row_ = is_turn_of_quiet_ && !round_.empty() ? quiet_in_a_row_ + 1 : 0;
  Key& key = keys_.find(id)->second;
  if (++key.taken_from_first % kTakenFromOneQueue == 0) std::ranges::rotate(key.queues, key.queues.begin() + 1);
  DropEmptyQueues(id, key);
  Enter(id, key, round_);
}

std::optional<KeyTurns::Turn> KeyTurns::NextDue() {
  for (size_t number = 0; number < members_.size(); ++number) {
    const Member& member = members_[number];
    if (member.queue == nullptr || member.is_aside) continue;
    if (const std::optional<int64_t> offset = member.queue->NextDue())
      return Turn{static_cast<int32_t>(number), *offset};
  }
  return std::nullopt;
}

void KeyTurns::Resume(int32_t queue) {
  Member& member = MemberOf(queue);
  if (!std::exchange(member.is_aside, false)) return;
  common::CountVisits(member.keys_aside.size() / 4);
  for (const uint64_t id : std::exchange(member.keys_aside, {})) Offer(id, queue);
}

bool KeyTurns::IsAtLimit(uint64_t key) const {
  const auto* const known = limit_ > 0 ? keys_.find(key) : nullptr;
  return known != nullptr && IsAtLimit(known->second);
}

// The new counts come first, so that a key that stays at its limit does not enter the round in between.
void KeyTurns::RecountLetters(std::vector<uint64_t> keys) {
  has_letters_at_limit_ = false;
  for (const uint64_t key : keys) AddAtWork(key, 1);
  for (const uint64_t key : keys_of_letters_) AddAtWork(key, -1);
  keys_of_letters_ = std::move(keys);
}

void KeyTurns::AddLetterAtWork(uint64_t key) {
  keys_of_letters_.push_back(key);
  AddAtWork(key, 1);
}

void KeyTurns::Leave(int32_t number, const FairQueue& queue) {
  if (Member& member = MemberOf(number); member.queue == &queue) member.queue = nullptr;
}

void KeyTurns::Offer(uint64_t key, int32_t queue) {
  Key& its = keys_[key];
  if (!std::ranges::contains(its.queues, queue)) its.queues.push_back(queue);
  if (its.place == Place::kNone) Enter(key, its, its.at_work == 0 ? quiet_ : round_);
}

void KeyTurns::AddAtWork(uint64_t key, int32_t messages) {
  auto* const known = keys_.find(key);
  Key& its = known != nullptr ? known->second : keys_[key];
  its.at_work += messages;
  FULMAR_CHECK(its.at_work >= 0, "the messages of a key that are at work are miscounted");
  if (its.place == Place::kWaitsForTurn || IsAtLimit(its)) return;
  if (its.place == Place::kAtLimit) at_limit_.erase(key);
  Enter(key, its, round_);
}

KeyTurns::Member& KeyTurns::MemberOf(int32_t queue) {
  const auto number = static_cast<size_t>(queue);
  if (number >= members_.size()) members_.resize(number + 1);
  return members_[number];
}

std::deque<uint64_t>& KeyTurns::WhoseTurn() { return is_turn_of_quiet_ ? quiet_ : round_; }

void KeyTurns::DropEmptyQueues(uint64_t id, Key& key) {
  for (; !key.queues.empty(); key.queues.erase(key.queues.begin())) {
    Member& member = MemberOf(key.queues.front());
    if (member.queue == nullptr || !member.queue->Has(id)) continue;
    if (!member.is_aside) return;
    member.keys_aside.push_back(id);
  }
}

void KeyTurns::Enter(uint64_t id, Key& key, std::deque<uint64_t>& line) {
  if (key.queues.empty()) {
    key.place = Place::kNone;
    if (key.at_work == 0) keys_.erase(id);
  } else if (IsAtLimit(key)) {
    key.place = Place::kAtLimit;
    at_limit_.insert(id);
  } else {
    key.place = Place::kWaitsForTurn;
    line.push_back(id);
  }
}

}  // namespace fulmar::broker
