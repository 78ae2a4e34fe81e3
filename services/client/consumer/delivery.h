#ifndef FULMAR_CLIENT_CONSUMER_DELIVERY_H_
#define FULMAR_CLIENT_CONSUMER_DELIVERY_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "services/client/consumer/expiry.h"
#include "services/client/protocol/streams.h"

namespace fulmar::client::internal {

// The messages of one answer, on their way through the listener. Workers note the outcomes here, and the loop collects
// them now and then, so a message costs no lock, task or wake-up of its own.
//
// The loop notes until when the consumer surely holds the messages, and the workers compare that with the clock. So the
// certainty also ends while the loop hears nothing, or while the process is frozen.
class Delivery {
 public:
  struct Finished {
    std::map<Outcome, Ranges> outcomes{};
    std::map<Duration, Ranges> handed_back{};  // without an attempt, by their pause
    size_t messages = 0, bytes = 0;            // also of those without an outcome
    size_t failures = 0, dropped = 0;          // of the listener; that it has not got
  };

  explicit Delivery(std::vector<ReceivedMessage> messages) : messages_(std::move(messages)), marks_(messages_.size()) {}
  explicit Delivery(EncodedBatch batch) : batch_(std::move(batch)), marks_(batch_.messages.size()) {}

  size_t size() const { return marks_.size(); }
  bool is_encoded() const { return messages_.empty(); }
  size_t BytesOf(size_t index) const {
    return is_encoded() ? batch_.messages[index].size() : messages_[index].body.size();
  }
  const Arrival& arrival() const { return arrival_; }
  bool has_unclaimed() const { return claimed_ < size(); }
  // Of the messages that are not lost. Ask this first.
  bool IsSure() const { return RoughlyNow() < sure_until_.load(std::memory_order_acquire); }
  bool IsLost(size_t index) const { return marks_[index].is_lost; }
  // Its unclaimed messages have nothing to wait for: they are lost, or go back to the server.
  bool is_withdrawn() const { return is_withdrawn_; }
  // Unless is_encoded(). It belongs to its worker until Finish().
  ReceivedMessage& operator[](size_t index) { return messages_[index]; }

  // On the workers.
  // The next message that nobody has claimed; size() or more if none is left.
  size_t Claim() { return claimed_++; }
  // An encoded message is read into `scratch`, whose memory the worker reuses. Null: it is damaged.
  ReceivedMessage* Read(size_t index, ReceivedMessage& scratch);
  // Once for each message. No outcome: the consumer has given it up. Returns whether it was the last one.
  bool Finish(size_t index, std::optional<Outcome> outcome);
  // Before Finish(): the outcome is not the listener's.
  void NoteUnheard(size_t index) { marks_[index].is_unheard = true; }
  // Before Finish(): a kRetry is a pause of the channel.
  void NotePause(size_t index, Duration time) { marks_[index].pause = time; }
  // The workers leave the unclaimed messages until they get new tasks. Returns whether that is news.
  bool Park() { return !is_parked_.exchange(true); }

  // On the loop.
  // Before the workers get it.
  void SetArrival(const Arrival& arrival) { arrival_ = arrival; }
  // False if a worker has claimed one already.
  bool ClaimAll();
  void SetSureUntil(Instant time) { sure_until_.store(time, std::memory_order_release); }
  void Lose(const Ranges& ranges);
  void LoseAll();
  void Withdraw() { is_withdrawn_ = true; }
  bool is_parked() const { return is_parked_; }
  bool Unpark() { return is_parked_.exchange(false); }
  // Those that were finished since the last call. Their bodies are freed, unless is_encoded().
  Finished Collect();
  Ranges Uncollected() const;
  bool is_collected() const { return collected_ == size(); }

 private:
  struct Mark {
    std::optional<Outcome> outcome;
    Duration pause{};
    std::atomic<bool> is_finished = false, is_lost = false;
    bool is_unheard = false, is_collected = false;
  };

  std::vector<ReceivedMessage> messages_;  // of an official call
  EncodedBatch batch_;                     // or of a stream
  std::vector<Mark> marks_;
  Arrival arrival_;
  std::atomic<Instant> sure_until_{Instant()};
  std::atomic<bool> is_withdrawn_ = false, is_parked_ = false;
  std::atomic<size_t> claimed_ = 0, finished_ = 0;
  size_t collected_ = 0, finished_at_last_look_ = 0;
};
using DeliveryPtr = std::shared_ptr<Delivery>;

size_t CountOf(const Ranges& ranges);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_DELIVERY_H_
