#ifndef FULMAR_BROKER_PARTS_HANDOVER_H_
#define FULMAR_BROKER_PARTS_HANDOVER_H_

#include <cstdint>
#include <optional>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/departures.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/retention/removals.h"

namespace fulmar::broker {

// Hands the lead to another replica: waits for removals, writes all progress, pauses deliveries, waits for the copies
// that are under way, writes the rest, and then asks the log.
// Owns: the handover that is under way, and ShardContext::pauses_for_handover. Borrows: everything given.
// Threads: the shard's.
// Invariants: there is one handover at a time, and deliveries pause only during one.
class Handover {
 public:
  struct Borrowed {
    Removals& removals;
    ProgressFlusher& progress;
    Departures& departures;
  };
  // `resume` runs when a handover has ended and the shard serves on.
  Handover(ShardContext& context, const ShardPhase& phase, Borrowed borrowed, absl::AnyInvocable<void()> resume)
      : context_(context), phase_(phase), with_(borrowed), resume_(std::move(resume)) {}

  // `done` gets the result of End(). Errors: Unavailable, DeadlineExceeded, and those of the log and of the progress.
  void Begin(uint64_t to, DoneStatus done);
  // Does nothing unless a handover is under way.
  void End(const absl::Status& result);

 private:
  struct UnderWay {
    uint64_t id;
    uint64_t to;
    DoneStatus done;
  };
  bool IsUnderWay(uint64_t id) const { return under_way_.has_value() && under_way_->id == id; }
  void WriteAll(uint64_t id);
  void PauseAndTransfer(uint64_t id);
  void Transfer(uint64_t id);

  ShardContext& context_;
  const ShardPhase& phase_;
  const Borrowed with_;
  absl::AnyInvocable<void()> resume_;
  std::optional<UnderWay> under_way_;
  uint64_t last_id_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_HANDOVER_H_
