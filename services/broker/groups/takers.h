#ifndef FULMAR_BROKER_TAKERS_H_
#define FULMAR_BROKER_TAKERS_H_

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/filter/filter.h"

namespace fulmar::broker {

// What the members of a consumer group ask for in one topic. Usually all ask for the same; while a service is rolled
// out with another filter, or when some clients cannot receive large messages, they do not. A message that one member
// does not take is then left for the others.
//
// A *taker* stands for all members that ask for the same. It counts for some time after the last of them asked, so that
// a member may start again meanwhile. Progress says which takers there are if there are several, so a new leader knows
// them. What is not in it yet, or was written by an earlier version, it does not know: for a short time one taker
// stands for all members that it has not heard of. Pure data. Times are milliseconds of the steady clock.
class Takers {
 public:
  // How a message looks to those who may take it.
  struct Message {
    uint32_t tag_hash = 0;
    uint64_t bytes = 0;
    const MessageView* view = nullptr;  // null: not read yet, only its tag's hash is known
  };
  using Place = std::pair<int32_t, int64_t>;  // queue, offset
  struct Taker {
    uint64_t id = 0;
    Filter filter;
    uint64_t max_bytes = 0;                 // 0: any size
    bool unheard = false;                   // stands for members of which the leader has not heard
    int64_t until_ms = 0;                   // it counts until then
    absl::btree_map<Place, uint32_t> left;  // what others left for it, with the hold by which they did

    bool TakesSize(uint64_t bytes) const { return max_bytes == 0 || bytes <= max_bytes; }
    bool MayTake(const Message& message) const {
      if (unheard || filter.takes_all()) return TakesSize(message.bytes);
      return TakesSize(message.bytes) &&
             (message.view == nullptr ? filter.MayMatch(message.tag_hash) : filter.Matches(*message.view));
    }
  };
  // Each costs a look at every message that another one does not take; of more, the one that asked longest ago is
  // forgotten.
  static constexpr size_t kMaxTakers = 16;

  // A member asks. The taker is good until the next call. `news`: another one came or went since the last call, so that
  // all that was left for others must be looked at again.
  Taker& Ask(const Filter& filter, uint64_t max_bytes, int64_t now_ms, int64_t until_ms, bool& news);
  // An earlier leader served members here.
  void ExpectOthers(int64_t until_ms);
  // It knew of a member that asked for this.
  void Remember(const Filter& filter, uint64_t max_bytes, int64_t until_ms);
  Taker* Find(uint64_t id);
  // The others that may take the message.
  std::vector<Taker*> Others(uint64_t id, const Message& message, int64_t now_ms);
  // Those that are known to be there.
  size_t heard() const;
  // Everybody asks for the same.
  bool alike() const { return takers_.size() <= 1; }
  std::vector<Taker>& all() { return takers_; }

 private:
  std::vector<Taker> takers_;  // in the order of their coming
  uint64_t last_id_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TAKERS_H_
