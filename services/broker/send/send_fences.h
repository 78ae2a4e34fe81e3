#ifndef FULMAR_BROKER_SEND_SEND_FENCES_H_
#define FULMAR_BROKER_SEND_SEND_FENCES_H_

#include <cstddef>
#include <cstdint>
#include <tuple>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"

namespace fulmar::broker {

// Refuses a send that its producer has given up and that arrives after its successors, as over a line that had stalled.
// Successors that the same producer has stored here have left a higher generation. If they were stored by another
// leader or shard, or by a later producer with the same client id, the epoch has changed since.
// One look is enough, because sends that wait at the shard keep their order.
class SendFences {
 public:
  // It remembers at least so many producers, and at most twice as many, with about 100 bytes each.
  explicit SendFences(size_t remembered = 50'000) : generations_(remembered), newest_(remembered) {}

  // `place` differs for each shard, term and definition of the topic. Errors: PreconditionFailed.
  absl::Status Pass(const SendCommand& send, const SendFence& fence, uint64_t place) {
    const uint64_t client = ClientHash(send.client.client_id), topic = ClientHash(send.topic);
    uint64_t& highest = generations_.Touch({client, topic, fence.producer});
    if (fence.generation < highest) {
      return errors::PreconditionFailed(absl::StrCat("this send to topic '", send.topic, "' is of generation ",
                                                     fence.generation, ", and its producer has gone on to ", highest));
    }
    highest = fence.generation;
    if (!fence.epoch) return absl::OkStatus();

    Newest& newest = newest_.Touch({client, topic, 0});
    const bool is_new = *fence.epoch == 0 && fence.producer != newest.producer;
    if (is_new || newest.number == 0) newest = {fence.producer, ++producers_};
    const uint64_t epoch = place + newest.number * kOddWithManyBits;
    if (*fence.epoch == epoch) return absl::OkStatus();
    const std::string advice = absl::StrCat("repeat this send to topic '", send.topic, "' with epoch ", epoch);
    return WithReason(errors::PreconditionFailed(advice), Reason::kOtherEpoch, epoch);
  }

 private:
  static constexpr uint64_t kOddWithManyBits = 0x9E3779B97F4A7C15;

  // A map that forgets the keys which were not touched for longest.
  template <class Value>
  class Recent {
   public:
    using Key = std::tuple<uint64_t, uint64_t, uint64_t>;
    explicit Recent(size_t remembered) : remembered_(remembered) {}

    Value& Touch(const Key& key) {
      if (const auto found = recent_.find(key); found != recent_.end()) return found->second;
      const auto old = older_.find(key);
      const Value value = old == older_.end() ? Value() : old->second;
      if (recent_.size() >= remembered_) older_ = std::exchange(recent_, {});
      return recent_[key] = value;
    }

   private:
    const size_t remembered_;
    absl::btree_map<Key, Value> recent_, older_;
  };

  // The producer that has begun last among those with one client id and topic.
  struct Newest {
    uint64_t producer = 0, number = 0;
  };

  Recent<uint64_t> generations_;
  Recent<Newest> newest_;
  uint64_t producers_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEND_SEND_FENCES_H_
