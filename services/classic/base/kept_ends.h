#ifndef FULMAR_CLASSIC_KEPT_ENDS_H_
#define FULMAR_CLASSIC_KEPT_ENDS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "services/classic/base/calls.h"

namespace fulmar::classic {

// Repeats END_TRANSACTION requests while their shard has no leader or no room. No client does that itself: most send
// the request one-way, and Flink's sink ignores the answer and cannot tell the outcome when it is asked later.
//
// A request is kept even if its client goes. Later ones for the same shard wait behind it, so that the messages of a
// connection enter their queues in the order of their commits.
// Owned by a shared_ptr. Borrows: the calls. Threads: the loop's. Crash: what was kept is lost.
class KeptEnds : public std::enable_shared_from_this<KeptEnds> {
 public:
  static constexpr absl::Duration kPause = absl::Milliseconds(200), kLongest = absl::Minutes(15);
  // Of all requests without an outcome, on all loops together. Those beyond it get a single attempt.
  static constexpr size_t kMaxBytes = 64 << 20;

  // `attempt` passes a request to its shard, and always answers.
  KeptEnds(const CallTable& calls, CallTable::Handler attempt)
      : loop_(calls.loop()),
        clock_(calls.clock()),
        attempt_(std::move(attempt)),
        bytes_(calls.shared().kept_end_bytes) {}

  struct Target {
    std::string shard;
    // An unknown shard may be about to announce itself, or be invented. Those share a part of the room.
    bool is_known = true;
  };
  // `reply` gets the outcome, or the last refusal after kLongest.
  void End(const Target& target, Call call, Reply reply);

 private:
  struct Kept {
    Call call;
    Reply reply;
    absl::Duration since;
    size_t bytes = 0;
  };
  struct OfShard {
    std::map<uint64_t, Kept> kept;  // in order of arrival
    size_t under_way = 0;
    bool was_refused = false;  // since the last round began
    bool has_timer = false;
    // Connections in place of those that have ended, until the next round.
    std::map<const Session*, std::shared_ptr<Session>> stand_ins;
  };

  void Attempt(const std::string& name, uint64_t number);
  void OnAnswer(const std::string& name, uint64_t number, Answer answer);
  void Round(const std::string& name);

  common::Executor& loop_;
  common::Clock& clock_;
  const CallTable::Handler attempt_;
  std::map<std::string, OfShard> shards_;  // by Target::shard, which may be empty
  uint64_t last_number_ = 0;
  std::atomic<size_t>& bytes_;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_KEPT_ENDS_H_
