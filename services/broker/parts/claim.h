#ifndef FULMAR_BROKER_PARTS_CLAIM_H_
#define FULMAR_BROKER_PARTS_CLAIM_H_

#include <cstdint>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/base/name_changes.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/adoption.h"
#include "services/broker/parts/departures.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/parts/waiting_calls.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/progress/progress_flusher.h"

namespace fulmar::broker {

// Claims the progress of a leader's groups from the offset service, and claims it again when the service refuses it.
//
//   key, if the log has none ─► claim ─► names, if it lacks them ─► HistoryCheck ─► Adoption
//
// Owns: the step of the claim, the pause before its next attempt, and what the service was told of this log.
// Borrows: everything given. Threads: the shard's.
// Invariant: a log claims only in a format version that this program runs.
class Claim {
 public:
  struct Borrowed {
    WaitingCalls& calls;
    Adoption& adoption;
    Departures& departures;
    NameChanges& names;
    HistoryCheck& history;
    ProgressFlusher& progress;
  };
  Claim(ShardContext& context, ShardPhase& phase, Borrowed borrowed, StepDown step_down)
      : context_(context), phase_(phase), with_(borrowed), step_down_(std::move(step_down)) {}

  // Begins the first claim of a term.
  void Start();
  // All progress is adopted.
  void OnAdopted() { claims_again_ = false; }
  // The offset service has refused a write or a renewal.
  void OnRefused(const absl::Status& why);
  // Tells the offset service's client which log makes its calls, also on a follower. Cheap unless that has changed.
  void IntroduceIfChanged();

 private:
  using Secret = decltype(HandleKey::secret);
  // Each step that takes too long says what it waits for.
  enum class Step : uint8_t { kKey, kProgress, kNames, kCheck, kAdoption };
  void BeginStep(Step step);
  void OnLateStep(Step step);
  void MakeHandleKey();
  void Ask();
  void AskLater(Term term);
  void CatchUpAndAsk();
  void OnClaimed(Term term, absl::StatusOr<std::vector<index::QueueProgress>> progress);
  // Stops serving, but remembers the progress for the next claim of this term.
  void PauseUntilClaimed(Phase phase, const absl::Status& why);

  ShardContext& context_;
  ShardPhase& phase_;
  const Borrowed with_;
  StepDown step_down_;
  absl::Duration backoff_;
  uint64_t steps_ = 0;                                     // that have begun
  bool claims_again_ = false;                              // since the offset service has lost something
  std::tuple<Secret, History, History, Term> introduced_;  // what the offset service judges this log by
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_CLAIM_H_
