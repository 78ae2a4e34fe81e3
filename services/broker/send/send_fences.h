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

namespace fulmar::broker {

// Refuses a send that its producer has given up and that arrives after its successors, as over a line that had stalled.
// Successors that the same producer has stored here have left a higher generation. If they were stored by another
// leader or shard, or by a later producer with the same client id, the epoch has changed since.
// One look is enough, because sends that wait at the shard keep their order.
class SendFences {
 public:
  // It remembers at least so many producers, and at most twice as many, with about 130 bytes each.
  explicit SendFences(size_t remembered = 50'000) : producers_(remembered), newest_(remembered) {}

  // `place` differs for each shard, term and definition of the topic. Errors: PreconditionFailed.
  absl::Status Pass(const SendCommand& send, const SendFence& fence, uint64_t place) {
    const uint64_t client = ClientHash(send.client.client_id), topic = ClientHash(send.topic);
    Producer& own = producers_.Touch({client, topic, fence.producer});
    if (fence.generation < own.generation) {
      return errors::PreconditionFailed(absl::StrCat("this send to topic '", send.topic, "' is of generation ",
                                                     fence.generation, ", and its producer has gone on to ",
                                                     own.generation));
    }
    own.generation = fence.generation;
    if (!fence.epoch) return absl::OkStatus();

    Newest& newest = newest_.Touch({client, topic, 0});
    const bool is_new = *fence.epoch == 0 && fence.producer != newest.producer;
    if (is_new || newest.number == 0) newest = {fence.producer, ++begun_};
    const auto epoch_of = [place](uint64_t number) { return place + number * kOddWithManyBits; };
    const bool is_as_told = own.told != 0 && *fence.epoch == epoch_of(own.told);
    if (*fence.epoch == epoch_of(newest.number) || (is_as_told && own.overtaken == kMostOvertaken)) {
      own.overtaken = 0;
      return absl::OkStatus();
    }
    if (is_as_told) ++own.overtaken;
    own.told = newest.number;
    // Clients read the number from this text.
    return errors::PreconditionFailed(
        absl::StrCat("repeat this send to topic '", send.topic, "' with epoch ", epoch_of(own.told)));
  }

 private:
  static constexpr uint64_t kOddWithManyBits = 0x9E3779B97F4A7C15;
  // A producer that has repeated its send so often in a row is alive, and new namesakes must not starve it.
  static constexpr int kMostOvertaken = 3;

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

  struct Producer {
    uint64_t generation = 0;
    uint64_t told = 0;  // the Newest::number in the last epoch that it was told
    int overtaken = 0;  // how often in a row that epoch was over when it came back
  };

  Recent<Producer> producers_;
  Recent<Newest> newest_;
  uint64_t begun_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEND_SEND_FENCES_H_
