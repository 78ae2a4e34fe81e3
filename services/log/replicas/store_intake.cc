#include "services/log/replicas/store_intake.h"

#include <algorithm>
#include <utility>

#include "services/common/monitoring/log.h"

namespace fulmar::log {

StoreIntake::StoreIntake(const LogOptions& options, const LogEnv& env, StateMachine& machine, Events events)
    : options_(options), env_(env), machine_(machine), events_(std::move(events)) {}

void StoreIntake::Take(LogIndex begin, uint64_t leader) {
  begin_ = begin;
  if (leader == 0 || leader == options_.node_id || stopped_) return;
  std::unique_ptr<StoreWriter> writer = machine_.WriteStore();
  if (writer == nullptr) return;
  taker_ = std::make_unique<StoreTaker>(env_, options_.node_id, leader, StoreTaker::Wanted::kStore, std::move(writer),
                                        [this] { events_.on_change(); });
}

void StoreIntake::Drop() {
  taker_.reset();
  known_upto_ = {};
  events_.on_drop();
}

void StoreIntake::Tend(const Situation& now) {
  if (taker_ == nullptr || writing_) return;
  if (!now.leads && now.leader != 0 && now.leader != taker_->leader()) {
    Drop();  // the copy of the new one may know less
    return Take(begin_, now.leader);
  }
  known_upto_ = taker_->applied().value_or(LogIndex{});
  const bool is_older = taker_->applied().has_value() && known_upto_ < begin_;
  if (now.leads || is_older || !taker_->failure().ok()) {
    FULMAR_LOG(kWarn, "store_not_taken",
               {{"shard", options_.shard_name},
                {"why", now.leads  ? "this replica leads now"
                        : is_older ? "it is too old"
                                   : taker_->failure().message()}});
    return Drop();
  }
  if (!taker_->complete() || now.committed < known_upto_ || now.applied.value + 1 < known_upto_.value) return;
  writing_ = true;
  taker_->Finish([this](const absl::Status& status) { OnFinished(status); });
}

void StoreIntake::OnFinished(const absl::Status& status) {
  writing_ = false;
  if (status.ok()) {
    FULMAR_LOG(kInfo, "store_taken",
               {{"shard", options_.shard_name},
                {"from", taker_->leader()},
                {"bytes", taker_->bytes()},
                {"upto", known_upto_.value}});
    taker_.reset();
    machine_.OnStoreWritten(known_upto_);
  } else {
    FULMAR_LOG(kWarn, "store_not_taken", {{"shard", options_.shard_name}, {"why", status}});
    Drop();
  }
  events_.on_change();
}

void StoreIntake::OnChunk(StoreChunk chunk) {
  if (taker_ != nullptr) taker_->OnChunk(std::move(chunk));
}

void StoreIntake::Tick() {
  if (taker_ != nullptr) taker_->Tick();
}

LogIndex StoreIntake::ApplicableUpto(LogIndex committed) const {
  return taker_ == nullptr ? committed : std::min(committed, LogIndex{known_upto_.value - 1});
}

}  // namespace fulmar::log
