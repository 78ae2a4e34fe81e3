#include "services/insight/snapshot.h"

#include <iterator>
#include <memory>
#include <string>
#include <utility>

namespace fulmar::insight {
namespace {

// Each slice takes the shard about a millisecond.
constexpr size_t kTopicsAtOnce = 2000, kGroupsAtOnce = 200;

struct Walk {
  broker::Shard& shard;
  Inspector::Detail detail;
  common::Executor& executor;
  index::Done<Snapshot> done;
  Snapshot all;
};

// The first name that can follow these rows.
template <class Row>
std::string NameAfter(const std::vector<Row>& rows) {
  return rows.empty() ? std::string() : rows.back().name + '\0';
}

template <class Row>
void MoveRows(std::vector<Row>& from, std::vector<Row>& to) {
  to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
}

void ReadSlice(const std::shared_ptr<Walk>& walk) {
  walk->shard.Inspect([walk](const absl::StatusOr<Inspector*>& inspector) {
    if (!inspector.ok()) return walk->executor.Post([walk, why = inspector.status()] { std::move(walk->done)(why); });
    Snapshot slice{(*inspector)->Topics(NameAfter(walk->all.topics), kTopicsAtOnce),
                   (*inspector)->Groups(NameAfter(walk->all.groups), kGroupsAtOnce, walk->detail),
                   (*inspector)->Delayed()};
    walk->executor.Post([walk, slice = std::move(slice)]() mutable {
      MoveRows(slice.topics, walk->all.topics);
      MoveRows(slice.groups, walk->all.groups);
      walk->all.delayed = slice.delayed;
      if (slice.topics.size() == kTopicsAtOnce || slice.groups.size() == kGroupsAtOnce) return ReadSlice(walk);
      std::move(walk->done)(std::move(walk->all));
    });
  });
}

}  // namespace

void TakeSnapshot(broker::Shard& shard, Inspector::Detail detail, common::Executor& executor,
                  index::Done<Snapshot> done) {
  ReadSlice(std::make_shared<Walk>(Walk{shard, detail, executor, std::move(done), {}}));
}

}  // namespace fulmar::insight
