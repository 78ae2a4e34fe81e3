#include "services/v2/rpc_metrics.h"

#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/v2/doctor_id.h"

namespace fulmar::v2edge {
namespace {

// `code` 0: the call ended without one.
common::Counter& CounterOfCode(common::Metrics& metrics, const std::string& rpc, int code) {
  const std::string name = code == 0 ? "none" : std::string(V2CodeName(code));
  return metrics.AddCounter("fulmar_rpc_requests_total", "Answered calls, by RPC and status code of the protocol", {{"rpc", rpc}, {"code", name}});
}

}  // namespace

RpcMetrics::Rpc::Rpc(common::Metrics& metrics, std::string_view name)
    : metrics_(metrics),
      name_(name),
      duration_(metrics.AddHistogram("fulmar_rpc_duration_seconds", "Time from a call's arrival to its answer", common::LatencyBuckets(), {{"rpc", name_}})),
      ok_(CounterOfCode(metrics, name_, kV2Ok)) {}

void RpcMetrics::Rpc::Record(int v2_code, absl::Duration took) {
  duration_.Observe(took);
  (v2_code == kV2Ok ? ok_ : CounterOf(v2_code)).Add();
}

common::Counter& RpcMetrics::Rpc::CounterOf(int v2_code) {
  absl::MutexLock lock(&mutex_);
  common::Counter*& counter = by_code_[v2_code];
  if (counter == nullptr) counter = &CounterOfCode(metrics_, name_, v2_code);
  return *counter;
}

void RpcMetrics::NoteAnswer(const CallInfo& caller, const Wish& wish, int v2_code, std::string_view text, Reason reason) {
  constexpr int kNoMessageCame = 40401;
  if (v2_code == kV2Ok || v2_code == kNoMessageCame || v2_code == 0 || caller.is_passed_on || refusals_ == nullptr) return;
  if (caller.client_id.starts_with(kDoctorIdPrefix)) return;  // It only wants to know what the answer is.
  if (reason == Reason::kOtherEpoch) return;  // Every ordered producer learns the shard's epoch in this way.
  refusals_->Count({.wish = wish,
                    .reason = reason == Reason::kOverQuota ? kOverQuota : V2CodeName(v2_code),
                    .error = text,
                    .client_id = caller.client_id,
                    .user = caller.caller.name(),
                    .address = caller.address,
                    .is_outage = v2_code / 10'000 == 5});
}

void RpcMetrics::NoteAnswer(const CallInfo& caller, const Wish& wish, const absl::Status& answer) {
  if (!answer.ok() && !absl::IsCancelled(answer)) NoteAnswer(caller, wish, V2CodeOf(answer), answer.message(), ReasonOf(answer));
}

RpcMetrics::Rpc& RpcMetrics::Of(std::string_view name) {
  absl::MutexLock lock(&mutex_);
  std::unique_ptr<Rpc>& rpc = rpcs_[name];
  if (rpc == nullptr) rpc.reset(new Rpc(metrics_, name));
  return *rpc;
}

}  // namespace fulmar::v2edge
