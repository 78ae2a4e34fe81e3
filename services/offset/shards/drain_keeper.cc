#include "services/offset/shards/drain_keeper.h"

#include <algorithm>
#include <utility>

#include "services/common/base/status.h"

namespace fulmar::offset {

// The counters of an old log are at least as new as its drains.
void DrainKeeper::BeginLeadership() {
  const OffsetState& state = context_.state;
  marks_ = state.drains();
  for (const std::string& shard : state.Shards()) {
    if (state.IsDraining(shard))
      marks_.try_emplace(shard, index::DrainMark{true, std::max<uint64_t>(1, state.counters().version)});
  }
  if (marks_ != state.drains()) appender_.Append(log::RecordType::kDrains, index::Encode(marks_));
}

void DrainKeeper::Take(const index::Drains& given) {
  index::TakeNewer(given, marks_);
  if (marks_ != context_.state.drains()) Store([](const absl::Status&) {});
}

void DrainKeeper::Mark(const std::string& shard, bool is_drained, index::DoneStatus done) {
  DefinitionCounters counters{.version = std::max(context_.state.counters().version, marks_[shard].version)};
  marks_[shard] = {is_drained, context_.NewVersion(counters)};
  Store(std::move(done));
}

bool DrainKeeper::IsDrained(const std::string& shard) const {
  const auto mark = marks_.find(shard);
  return mark != marks_.end() && mark->second.drained;
}

std::vector<std::string> DrainKeeper::ShardsInUse() const {
  std::vector<std::string> shards = context_.state.Shards();
  std::erase_if(shards, [this](const std::string& shard) { return IsDrained(shard); });
  return shards;
}

void DrainKeeper::Store(index::DoneStatus done) {
  appender_.WhenOpen([this, done = std::move(done)](absl::Status open) mutable {
    if (!open.ok()) return std::move(done)(std::move(open));
    FULMAR_CHECK(marks_.size() >= context_.state.drains().size(), "no mark is ever forgotten");
    appender_.Append(log::RecordType::kDrains, index::Encode(marks_), std::move(done));
  });
}

}  // namespace fulmar::offset
