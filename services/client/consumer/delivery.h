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

#include "services/client/protocol/streams.h"

namespace fulmar::client::internal {

// The messages of one answer, on their way through the listener. Workers note the outcomes here, and the loop collects
// them now and then, so a message costs no lock, task or wake-up of its own.
class Delivery {
 public:
  struct Finished {
    std::map<Outcome, Ranges> outcomes{};
    size_t messages = 0, bytes = 0;  // also of those without an outcome
  };

  explicit Delivery(std::vector<ReceivedMessage> messages) : messages_(std::move(messages)), marks_(messages_.size()) {}
  explicit Delivery(EncodedBatch batch) : batch_(std::move(batch)), marks_(batch_.messages.size()) {}

  size_t size() const { return marks_.size(); }
  bool is_encoded() const { return messages_.empty(); }
  size_t BytesOf(size_t index) const {
    return is_encoded() ? batch_.messages[index].size() : messages_[index].body.size();
  }
  // Unless is_encoded(). It belongs to its worker until Finish().
  ReceivedMessage& operator[](size_t index) { return messages_[index]; }

  // On the workers.
  // The next message that nobody has claimed; size() or more if none is left.
  size_t Claim() { return claimed_++; }
  // An encoded message is read into `scratch`, whose memory the worker reuses. Null: it is damaged.
  ReceivedMessage* Read(size_t index, ReceivedMessage& scratch);
  // Once for each message. No outcome: the consumer has given it up. Returns whether it was the last one.
  bool Finish(size_t index, std::optional<Outcome> outcome);

  // On the loop.
  // Those that were finished since the last call. Their bodies are freed, unless is_encoded().
  Finished Collect();
  Ranges Uncollected() const;
  bool is_collected() const { return collected_ == size(); }

 private:
  struct Mark {
    std::optional<Outcome> outcome;
    std::atomic<bool> is_finished = false;
    bool is_collected = false;
  };

  std::vector<ReceivedMessage> messages_;  // of an official call
  EncodedBatch batch_;                     // or of a stream
  std::vector<Mark> marks_;
  std::atomic<size_t> claimed_ = 0, finished_ = 0;
  size_t collected_ = 0, finished_at_last_look_ = 0;
};
using DeliveryPtr = std::shared_ptr<Delivery>;

size_t CountOf(const Ranges& ranges);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_DELIVERY_H_
