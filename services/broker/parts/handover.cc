#include "services/broker/parts/handover.h"

#include <utility>

#include "services/common/base/status.h"

namespace fulmar::broker {

void Handover::Begin(uint64_t to, DoneStatus done) {
  if (phase_ != Phase::kServing) return std::move(done)(phase_.WhyNot());
  if (to == context_.options.log.node_id) return std::move(done)(absl::OkStatus());
  if (under_way_.has_value()) return std::move(done)(absl::UnavailableError("leadership is being handed over already"));
  FULMAR_CHECK(!context_.pauses_for_handover, "deliveries pause without a handover");
  const uint64_t id = ++last_id_;
  under_way_ = UnderWay{id, to, std::move(done)};
  with_.removals.SetHandingOver(true);
  // The shard serves on while it writes. What is left after this time is done again by the next leader.
  if (with_.removals.AnyUnderWay() || with_.progress.has_background())
    context_.After(context_.options.progress_write_timeout, [this, id] { PauseAndTransfer(id); });
  WriteAll(id);
}

void Handover::WriteAll(uint64_t id) {
  if (!IsUnderWay(id) || context_.pauses_for_handover) return;
  if (with_.removals.AnyUnderWay()) {
    context_.After(absl::Milliseconds(5), [this, id] { WriteAll(id); });
    return;
  }
  if (!with_.progress.has_background()) return PauseAndTransfer(id);
  with_.progress.WhenAllKept([this, id](const absl::Status& /*kept*/) { PauseAndTransfer(id); });
}

void Handover::PauseAndTransfer(uint64_t id) {
  if (!IsUnderWay(id) || std::exchange(context_.pauses_for_handover, true)) return;
  context_.copies.WhenNone([this, id] { Transfer(id); });
  context_.After(2 * context_.options.progress_write_timeout, [this, id] {
    if (IsUnderWay(id)) End(absl::DeadlineExceededError("the other replica did not take over"));
  });
}

void Handover::Transfer(uint64_t id) {
  if (!IsUnderWay(id)) return;
  // The next leader learns from the offset service what is out at clients.
  with_.departures.NoteReceived();
  with_.progress.WhenKept([this, id](const absl::Status& kept) {
    if (!IsUnderWay(id)) return;
    const absl::Status asked = kept.ok() ? context_.log->TransferLeader(under_way_->to) : kept;
    if (!asked.ok()) End(asked);
  });
}

void Handover::End(const absl::Status& result) {
  if (!under_way_.has_value()) return;
  DoneStatus done = std::move(under_way_->done);
  under_way_.reset();
  context_.pauses_for_handover = false;
  with_.removals.SetHandingOver(false);
  std::move(done)(result);
  if (phase_ == Phase::kServing && context_.MayServe()) resume_();
}

}  // namespace fulmar::broker
