#ifndef FULMAR_CLIENT_PRODUCER_LANE_H_
#define FULMAR_CLIENT_PRODUCER_LANE_H_

#include <chrono>
#include <cstddef>
#include <deque>
#include <string>
#include <utility>

#include "services/client/producer/message_groups.h"
#include "services/client/producer/outlets.h"
#include "services/client/producer/pending_send.h"

namespace fulmar::client::internal {

// The way of one topic to one shard: the sends that wait for it, and how it has behaved. Threads: the loop.
class Lane {
 public:
  // Sends that can share a batch wait apart from those that cannot, because they need far fewer calls.
  // Those with message groups share one only on a stream. Suspects are the parts of batches with a bad message.
  enum Track { kShared, kGrouped, kAlone, kSuspect, kTracks };

  explicit Lane(std::string shard_name) : name(std::move(shard_name)) {}

  const std::string name;  // any thread may read it
  Shard shard;
  uint64_t epoch = 0;  // for fences, as the shard has last named it
  int new_epochs = 0;  // since a call has last succeeded

  void Add(Track track, SendPtr send);
  // The next batch, which is under way until End(). Empty: nothing waits, or enough is under way.
  Sends Begin(Track track, const BatchOptions& limits, Way way);
  // The same for kGrouped, where only the offers of `groups` wait. `stream`: that will carry the batch, or 0.
  Sends BeginGrouped(MessageGroups& groups, const BatchOptions& limits, CallId stream);
  void End(Track track, const Sends& batch);
  Sends TakeWaiting();
  bool HasWaiting(Track track) const { return !waiting_[track].empty(); }

  void Succeeded(Instant begun);
  // `tried`: the address() of that call.
  void Failed(const std::string& tried, const Status& why, Duration avoid_for);
  // Nothing begins before `until`, and for a while after that only one call of each track.
  void Throttle(Instant until, const Status& why);
  // OK unless it is throttled.
  Status throttling() const { return Now() < careful_until_ ? throttling_ : Status(); }

  bool HasWorkedSince(Instant time) const { return !is_failing_ && measured_ > time; }
  bool IsAvoided(Instant now) const { return is_failing_ && (now < avoid_until_ || active_ > 0); }
  ShardLoad Load(Instant now) const;
  const std::string& address() const { return Now() < detour_until_ ? shard.steady_address() : shard.address; }

 private:
  bool MayBegin(Track track, bool shares, bool is_full_on_stream) const;

  std::deque<SendPtr> waiting_[kTracks];
  size_t calls_[kTracks] = {};
  size_t active_ = 0;
  std::chrono::microseconds response_time_{};
  bool is_failing_ = false;
  Instant measured_, avoid_until_, detour_until_, paused_until_, careful_until_;
  Status throttling_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_LANE_H_
