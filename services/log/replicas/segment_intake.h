#ifndef FULMAR_LOG_SEGMENT_INTAKE_H_
#define FULMAR_LOG_SEGMENT_INTAKE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "services/log/api/replicated_log.h"
#include "services/log/replicas/log_replacer.h"
#include "services/log/replicas/store_taker.h"

namespace fulmar::log {

// Lets a log that begins anew begin with the leader's far segments (api/far_segments.h).
//
// A leader makes the same offer to every replica, and repeats it until it is taken. Raft does not see the offer until
// the references are on this disk. Then it sees one that begins after them. So the log is whole at every moment, and a
// failure before that leaves the replica as it was, to try again.
// Borrows: options and what Env names; they outlive this. Threads: the shard.
class SegmentIntake {
 public:
  SegmentIntake(const LogOptions& options, const LogEnv& env) : options_(options), env_(env) {}

  // For each offer of a leader that gives references, unless the log is being replaced. `committed`: by this replica.
  // Returns whether Raft may see the message, which may have been changed.
  bool Admit(ReplicaMessage& message, LogIndex committed);
  // What a snapshot of Raft means, be it an offer that was changed here or not. None: it is no offer.
  std::optional<BeginOffer> Accept(const RaftSnapshot& snapshot);

  void OnChunk(const StoreChunk& chunk);
  void Tick(LogIndex committed);

  // A leader has just repeated its offer, and only the references are missing.
  bool waiting() const;

 private:
  struct Attempt {
    uint64_t leader = 0;
    Term term;
    LogIndex offered;
    std::shared_ptr<std::vector<SegmentHeader>> headers;
    std::unique_ptr<StoreTaker> taker;
    bool finishing = false;
    std::optional<absl::Status> result;
  };
  void Begin(uint64_t leader, Term term, LogIndex offered);
  void GoOn();
  void End(const absl::Status& result);
  // Its files are being written, so no other attempt may begin.
  bool IsBusy() const { return attempt_ && (attempt_->finishing || attempt_->taker->adding()); }

  const LogOptions& options_;
  const LogEnv env_;
  std::optional<Attempt> attempt_;
  std::optional<BeginOffer> changed_;  // the last offer that Raft has seen in another form
  absl::Duration held_at_ = -absl::InfiniteDuration(), next_attempt_ = -absl::InfiniteDuration();
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_SEGMENT_INTAKE_H_
