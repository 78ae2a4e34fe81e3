#include "services/offset/core/leadership.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/thread_role.h"

namespace fulmar::offset {

void Leadership::WhenLeading(index::DoneStatus run) {
  context_.env.shard.Post([this, run = std::move(run)]() mutable {
    common::kShardThread.AssertHeld(context_.env.shard);
    if (const absl::Status damage = context_.env.kv.damage(); !damage.ok())
      return std::move(run)(absl::UnavailableError(damage.message()));
    if (leads() && context_.log->HoldsLease()) return std::move(run)(absl::OkStatus());
    if ((phase_ != Phase::kStarting && !leads()) || LeaderElsewhere() != 0) return std::move(run)(Refusal());
    if (waiting_.size() >= context_.options.max_waiting)
      return std::move(run)(absl::ResourceExhaustedError("too many requests wait for the offset service to start"));
    waiting_.push_back(std::move(run));
  });
}

void Leadership::StartGrace() {
  context_.env.shard.After(context_.options.start_grace, [this] {
    if (phase_ == Phase::kStarting) Refuse(absl::UnavailableError("the offset service has no leader yet"));
  });
}

void Leadership::Begin() {
  FULMAR_LOG(kInfo, "offset_service_leads", {{"term", context_.log->Replicas().term.value}});
  id_ = std::max<uint64_t>(1, context_.env.random.Next());
  since_ = context_.env.clock.Steady();
  shown_ = applied_;
  Enter(Phase::kLeading, absl::OkStatus());
}

void Leadership::Refuse(absl::Status why) {
  if (!is_over()) Enter(Phase::kRefusing, std::move(why));
}

void Leadership::Stop() {
  if (!is_broken()) Enter(Phase::kStopping, absl::UnavailableError("the offset service is stopping"));
}

void Leadership::Break(const absl::Status& why) {
  Enter(Phase::kBroken, Annotate(why, "the offset service is broken"));
}

void Leadership::OnLease() {
  if (leads()) AnswerWaiting();
}

void Leadership::OnMessage() {
  if (!waiting_.empty() && LeaderElsewhere() != 0) AnswerWaiting();
}

void Leadership::OnApplied(const log::AppliedEntry& entry) {
  applied_ = entry.end;
  if (log::SaysMoreThanSightings(entry)) shown_ = entry.end;
}

absl::Status Leadership::Refusal() const {
  if (const uint64_t leader = LeaderElsewhere(); leader != 0) {
    return absl::UnavailableError(absl::StrCat("replica ", context_.options.log.node_id,
                                               " does not lead the offset service, replica ", leader, " does"));
  }
  // A shard would take any other code for a judgement of its claim.
  return phase_ == Phase::kRefusing ? absl::UnavailableError(health_.message()) : health_;
}

void Leadership::Enter(Phase phase, absl::Status health) {
  FULMAR_CHECK(health.ok() == (phase == Phase::kLeading), "only a leader is healthy");
  FULMAR_CHECK(!is_over() || phase >= phase_, "a service that has stopped or is broken never serves again");
  phase_ = phase;
  health_ = std::move(health);
  if (leads() && !context_.log->HoldsLease()) return;  // OnLease() follows.
  AnswerWaiting();
  if (!leads()) on_refusing_();
}

void Leadership::AnswerWaiting() {
  for (index::DoneStatus& run : std::exchange(waiting_, {})) std::move(run)(Refusal());
}

uint64_t Leadership::LeaderElsewhere() const {
  if (leads() || is_over()) return 0;
  const uint64_t leader = context_.log->Replicas().leader;
  return leader == context_.options.log.node_id ? 0 : leader;
}

}  // namespace fulmar::offset
