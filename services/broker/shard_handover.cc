// How a leader hands the shard over to another replica.
#include <utility>

#include "services/broker/shard_impl.h"

namespace fulmar::broker {

void ShardImpl::TransferLeader(uint64_t id, DoneStatus done) {
  context_.Post([this, to = id, done = std::move(done)]() mutable {
    if (phase_ != Phase::kServing) return std::move(done)(WhyNot());
    if (to == context_.options.log.node_id) return std::move(done)(absl::OkStatus());
    if (handover_.has_value())
      return std::move(done)(absl::UnavailableError("leadership is being handed over already"));
    const uint64_t handover = ++last_handover_;
    handover_ = Handover{handover, to, std::move(done)};
    removals_.SetHandingOver(true);
    // The shard serves on while it writes. What is left after this time is done again by the next leader.
    if (removals_.AnyUnderWay() || progress_.has_background())
      context_.After(context_.options.progress_write_timeout, [this, handover] { PauseAndHandOver(handover); });
    WriteAllAndHandOver(handover);
  });
}

void ShardImpl::SetSymptom(log::Symptom symptom, bool is_present) {
  context_.Post([this, symptom, is_present] { log_->SetSymptom(symptom, is_present); });
}

bool ShardImpl::PrepareHandover(uint64_t to) {
  if (phase_ != Phase::kServing) return false;  // Nothing is out at clients yet.
  TransferLeader(to, [](const absl::Status& /*result*/) {});
  return true;
}

void ShardImpl::WriteAllAndHandOver(uint64_t handover) {
  if (!handover_.has_value() || handover_->id != handover || context_.pauses_for_handover) return;
  if (removals_.AnyUnderWay()) {
    context_.After(absl::Milliseconds(5), [this, handover] { WriteAllAndHandOver(handover); });
    return;
  }
  if (!progress_.has_background()) return PauseAndHandOver(handover);
  progress_.WhenAllKept([this, handover](const absl::Status& /*kept*/) { PauseAndHandOver(handover); });
}

void ShardImpl::PauseAndHandOver(uint64_t handover) {
  if (!handover_.has_value() || handover_->id != handover || std::exchange(context_.pauses_for_handover, true)) return;
  // The next leader learns from the offset service what is out at clients.
  NoteReceived();
  progress_.WhenKept([this, handover](const absl::Status& kept) {
    if (!handover_.has_value() || handover_->id != handover) return;
    const absl::Status asked = kept.ok() ? log_->TransferLeader(handover_->to) : kept;
    if (!asked.ok()) EndHandover(asked);
  });
  context_.After(2 * context_.options.progress_write_timeout, [this, handover] {
    if (handover_.has_value() && handover_->id == handover)
      EndHandover(absl::DeadlineExceededError("the other replica did not take over"));
  });
}

void ShardImpl::EndHandover(const absl::Status& result) {
  if (!handover_.has_value()) return;
  DoneStatus done = std::move(handover_->done);
  handover_.reset();
  context_.pauses_for_handover = false;
  removals_.SetHandingOver(false);
  std::move(done)(result);
  if (phase_ == Phase::kServing && context_.MayServe()) OnLease();
}

}  // namespace fulmar::broker
