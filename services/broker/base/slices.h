#ifndef FULMAR_BROKER_BASE_SLICES_H_
#define FULMAR_BROKER_BASE_SLICES_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/slice_bounds.h"
#include "services/common/threads/long_work.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {

// Runs long work in slices (state/slice_bounds.h), between which the shard does everything else that waits.
//
// With one slice for each turn, the work would fall behind a shard that stores thousands of messages in each. So it
// gets more slices when more was stored since its last turn, and catches up at any rate of sends.
class Slices : public std::enable_shared_from_this<Slices> {
 public:
  // Does one slice, and returns whether the work is over. It must check itself that the work is still wanted.
  using Slice = absl::AnyInvocable<bool()>;

  // The first slice runs at once.
  static void Run(ShardContext& context, common::Work work, Slice slice) {
    if (!slice()) std::make_shared<Slices>(context, work, std::move(slice))->PostTurn();
  }

  // The same for work that ends with `life`.
  template <class F>
  static void Run(ShardContext& context, const Lifetime::Watch& life, common::Work work, F slice) {
    Run(context, work, [life, slice = std::move(slice)]() mutable { return life.is_over() || slice(); });
  }

  // Calls `visit(key, value)` for the elements of a table of the shard, as common::MapWalk does, and then `done`. It
  // ends without `done` when `life` is over.
  template <class Map, class Visit, class Done>
  static void Walk(ShardContext& context, const Lifetime::Watch& life, common::Work work, const Map& map, Visit visit,
                   Done done) {
    Run(context, life, work,
        [&map, visit = std::move(visit), done = std::move(done),
         walk = common::MapWalk<typename Map::key_type>()]() mutable {
          if (!walk.Next(map, visit)) return false;
          std::move(done)();
          return true;
        });
  }

  Slices(ShardContext& context, common::Work work, Slice slice)
      : context_(context), work_(work), slice_(std::move(slice)), owed_(context.state.look_ups_owed()) {}

 private:
  void PostTurn() {
    const int64_t before = std::exchange(owed_, context_.state.look_ups_owed());
    posted_ = 1 + std::max<int64_t>(owed_ - before, 0) * 3 / 2 / static_cast<int64_t>(kLookUpsPerSlice);
    for (int64_t i = 0; i < posted_; ++i) context_.Post([self = shared_from_this()] { self->RunOne(); });
  }

  void RunOne() {
    if (over_) return;
    common::NameStep(work_);
    over_ = slice_();
    if (!over_ && --posted_ == 0) PostTurn();
  }

  ShardContext& context_;
  const common::Work work_;
  Slice slice_;
  int64_t owed_;  // when the last turn was posted
  int64_t posted_ = 0;
  bool over_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_SLICES_H_
