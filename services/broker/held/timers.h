#ifndef FULMAR_BROKER_TIMERS_H_
#define FULMAR_BROKER_TIMERS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/state/held_messages.h"

namespace fulmar::broker {

// Hands out the messages of one line (timers, or half messages to be checked) when their time has come by the wall
// clock. It is never early, whatever steps that clock takes, and notices a step forward within a second. Leader only.
//
// Each topic has a lane in the line (held_messages.h), whose messages go in the order of their times. The lanes in
// which something is due take turns in rounds, so a flood in one of them delays the others by a single round. The
// shared lane may have messages of any topic, so it overtakes no other lane, and none overtakes it.
//
// Only the next messages of a lane are in memory. The index is read on after the last one that was seen, so that the
// deleted rows of what has been handed out are not passed again:
//
//   ended, gone │ under way │ ahead │ known_to ... in the index only
class HeldTimers {
 public:
  struct Due {
    int64_t due_ms = 0;
    HeldEnds::Turn turn;
  };
  // `fire` takes messages whose time has come, which may have ended or moved meanwhile. It tells, once, whether they
  // are settled. If not (the log refuses), they come again after a second, and nothing is handed out before that.
  using Fired = absl::AnyInvocable<void(bool settled) &&>;
  using Fire = absl::AnyInvocable<void(std::vector<Due> due, Fired done)>;
  struct Bounds {
    size_t at_once = 1;    // in one call of `fire`
    size_t under_way = 1;  // no further call begins while so many are not settled
  };
  HeldTimers(ShardContext& context, HeldEnds& ends, HeldLine line, Bounds bounds, Fire fire)
      : context_(context), ends_(ends), line_(line), bounds_(bounds), fire_(std::move(fire)) {}

  // Begins at the front of every lane. A second call hands out once more what was settled without being changed.
  void Start();
  // Takes a message that has come to wait, or waits for another time from now on.
  void Add(HeldDue due);
  // Everything whose time has come has been handed out.
  bool caught_up() const;

 private:
  struct Lane {
    uint32_t id = 0;
    absl::btree_set<HeldDue> ahead;  // everything up to `known_to` that is not under way
    HeldDue known_to;
    bool all_known = true;  // nothing waits after `known_to`
    bool reading = false;
    std::vector<HeldDue> unread;  // added during the read, which may miss them
    bool waits_for_turn = false;  // of its first message, which somebody else is changing
    size_t under_way = 0;
    HeldDue front;  // its key in `fronts_`
  };

  Lane& LaneOf(uint32_t id);
  void Put(Lane& lane, HeldDue due);
  // Follows each change of a lane: sorts it into `fronts_`, or destroys it if nothing is left of it.
  void Place(Lane& lane);
  void PostRun();
  void Run();
  // Does one slice. True: no more can be handed out now.
  bool FireSome();
  bool BeginRound(int64_t now_ms);
  // Returns the last place in the line up to which the lane may go now.
  HeldDue LimitOf(const Lane& lane, int64_t now_ms) const;
  // Returns how many messages it has handed out.
  size_t TakeTurn(Lane& lane, int64_t now_ms);
  void OnFired(Lane& lane, const std::vector<HeldDue>& fired, bool settled);
  void ReadAhead(Lane& lane);
  void OnRead(Lane& lane, HeldDue after, size_t asked, const std::vector<HeldDue>& next);
  void Arm(int64_t now_ms);
  void CheckCount(const Lane& lane);

  ShardContext& context_;
  HeldEnds& ends_;
  const HeldLine line_;
  const Bounds bounds_;
  Fire fire_;
  Lifetime life_{context_.env.shard};
  std::map<uint32_t, Lane> lanes_;
  // The lanes that may have more to hand out, by the earliest place that this can have.
  absl::btree_set<std::pair<HeldDue, uint32_t>> fronts_;
  std::deque<uint32_t> round_;  // the lanes that have not had their turn yet
  size_t lanes_in_round_ = 1;
  size_t under_way_ = 0;
  size_t reads_ = 0;  // under way
  bool turn_posted_ = false;
  bool firing_ = false;  // another slice will come
  bool refused_ = false;
  common::Executor::TimerId timer_ = 0;
  int64_t armed_ms_ = INT64_MAX;  // wall clock
};

// Delayed messages: releases each when its time has come.
class Timers {
 public:
  Timers(ShardContext& context, HeldEnds& ends);
  void Start() { line_.Start(); }
  void Add(HeldDue due) { line_.Add(due); }

  // To apply the releases of one turn takes about a millisecond, and another topic waits for those under way.
  static constexpr HeldTimers::Bounds kBounds{.at_once = 256, .under_way = 2048};

 private:
  void Fire(std::vector<HeldTimers::Due> due, HeldTimers::Fired done);

  ShardContext& context_;
  HeldEnds& ends_;
  HeldTimers line_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TIMERS_H_
