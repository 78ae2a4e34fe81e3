#ifndef FULMAR_BROKER_DEDUP_H_
#define FULMAR_BROKER_DEDUP_H_

#include <array>
#include <bit>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/dedup/dedup_index.h"

namespace fulmar::broker {

// In a topic with a dedup window a producer's repeat of a message is stored once and answered like the first: the same message id, queue
// and offset. A repeat has the same message id and body, and the same client if a library made the id. The key travels in the message's record, so the window survives
// restarts, new leaders and rebuilds of the index; it counts from the store time of the first. Sends to such a topic are answered when
// they are durable and applied, whatever the topic's durability: earlier, a repeat could meet neither of the two books below.
//
//   Begin ──► in the index, inside the window ──► answered
//         ──► being appended ──► waits ──────────► answered with the first one
//         ──► neither: a key ──► the caller appends ──► End
//
// Leader only, but for Expire(); what is kept in memory is bounded by what waits for the log, and kMaxWaiting repeats of each.
class Dedup {
 public:
  struct Place {
    int32_t queue = 0;
    int64_t offset = 0;
    LogPosition position;  // of its record; not known of a repeat
    int64_t number = kNoNumber;  // in its channel; the same
  };
  using Answer = absl::AnyInvocable<void(const absl::StatusOr<Place>&) &&>;
  static constexpr size_t kMaxWaiting = 16;

  explicit Dedup(ShardContext& context) : context_(context) {}

  // Whose repeats count as such. If the client has chosen the id, those of all clients do.
  struct Repeater {
    std::string_view client_id;
    bool chooses_ids = false;
  };
  DedupKey KeyOf(const Topic& topic, Repeater client, std::string_view message_id, std::string_view body_digest) const;
  // True: the message is new, and the caller appends it with AddDedupKey() and calls End(). Else `answer` has been called, or
  // will be when the first one is answered.
  // Errors in `answer`: TooManyRequests (too many repeats wait already), those of the first one.
  bool Begin(const Topic& topic, const DedupKey& key, std::string_view message_id, Answer answer);
  // Begins all of them if all are new and differ from each other, and otherwise none.
  bool BeginAll(const Topic& topic, std::span<const DedupKey> keys);
  // Whether Begin() would take the message for a repeat.
  bool Knows(const Topic& topic, const DedupKey& key) const;
  void End(uint32_t topic_id, const DedupKey& key, const absl::StatusOr<Place>& place);

  // Removes some of what is over at `now_ms` (wall clock) from the index, in slices, for as long as `may_write` holds; to be called now and then,
  // on every replica. The more keys came since the last call, the more it looks at.
  void Expire(int64_t now_ms, const std::function<bool()>& may_write);

 private:
  std::optional<DedupEntry> FindInWindow(const Topic& topic, const DedupKey& key) const;

  ShardContext& context_;
  struct Pending {
    uint32_t topic_id = 0;
    DedupKey key;
    friend bool operator==(const Pending&, const Pending&) = default;
    template <class Hash>
    friend Hash AbslHashValue(Hash hash, const Pending& pending) {
      return Hash::combine(std::move(hash), pending.topic_id, std::bit_cast<std::array<uint64_t, 2>>(pending.key)[0]);
    }
  };
  absl::flat_hash_map<Pending, std::vector<Answer>> pending_;  // nothing may depend on its order
  int64_t rows_applied_ = 0;  // at the last Expire()
};

DedupKey MakeDedupKey(std::string_view client_id, std::string_view message_id, std::string_view body_digest);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DEDUP_H_
