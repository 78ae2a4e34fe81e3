#ifndef FULMAR_BROKER_GROUPS_CONSUMER_ACTIVITY_H_
#define FULMAR_BROKER_GROUPS_CONSUMER_ACTIVITY_H_

#include <cstdint>
#include <utility>

#include "absl/container/btree_map.h"
#include "services/broker/base/serials.h"

namespace fulmar::broker {

// What the consumers of a group have lately done in one topic, as this leader has seen it. The rule that sees something
// notes it, and only had_consumer() is stored. Times are milliseconds of the steady clock.
class ConsumerActivity {
 public:
  // Whether a consumer has asked for messages since the mirror last took note of one. An operator's look is none.
  bool had_consumer() const { return had_consumer_; }
  void SetHadConsumer(bool had) { had_consumer_ = had; }

  void NoteReceive(int64_t now_ms) { received_ms_ = now_ms; }
  bool HasReceivedAfter(int64_t time_ms) const { return received_ms_ > time_ms; }
  bool HasEverReceived() const { return HasReceivedAfter(INT64_MIN); }

  // A consumer has acknowledged a message, given one back, or saved a higher offset.
  void NoteSettlement(int64_t now_ms) { settled_ms_ = now_ms; }
  bool HasSettledAfter(int64_t time_ms) const { return settled_ms_ > time_ms; }

  // The subscription is *used* once a member has come to it, or anybody has acknowledged one of its messages.
  // NoteUse() returns whether that is news.
  bool NoteUse() { return !std::exchange(is_used_, true); }
  bool is_used() const { return is_used_; }
  void NoteGuest() { has_guest_ = true; }
  bool has_had_guest() const { return has_guest_; }

  // A push consumer that asks for more shows that it has got everything that was delivered to it before.
  void NoteAskedForMore(uint64_t client, const Serials& serials) { asked_at_[client] = serials.mark(); }
  bool HasAskedAfter(uint64_t client, uint32_t serial, const Serials& serials) const {
    const auto asked = asked_at_.find(client);
    return asked != asked_at_.end() && serials.IsBefore(serial, asked->second);
  }
  void ForgetClient(uint64_t client) { asked_at_.erase(client); }

 private:
  bool had_consumer_ = false;
  int64_t received_ms_ = INT64_MIN, settled_ms_ = INT64_MIN;
  bool is_used_ = false, has_guest_ = false;
  absl::btree_map<uint64_t, uint64_t> asked_at_;  // Serials::mark(), by the client's number
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_CONSUMER_ACTIVITY_H_
