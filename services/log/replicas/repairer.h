#ifndef FULMAR_LOG_REPLICAS_REPAIRER_H_
#define FULMAR_LOG_REPLICAS_REPAIRER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/log/api/replicated_log.h"
#include "services/log/format/raft_state.h"
#include "services/log/storage/cold_reader.h"
#include "services/log/storage/owned_tasks.h"
#include "services/log/storage/scrubber.h"
#include "services/log/storage/segment_repair.h"
#include "services/log/storage/segment_table.h"
#include "services/log/storage/segment_writer.h"

namespace fulmar::log {

// Repairs the committed part of a running log in place, with the frames of any other replica, and gives them its own.
// So a replica keeps everything that is sound, and all replicas may be damaged at once, at different places.
//
//   a read fails ──► its segment is checked ──┐
//   each segment is checked once a day ───────┴─► damage ──► ask all others, each second ──► write between two jobs
//
// Borrows: everything given. Threads: the shard's.
class Repairer : private OwnedTasks {
 public:
  struct Parts {
    const SegmentTable& segments;
    const RaftState& state;
    std::shared_ptr<SegmentWriter> writer;
    std::shared_ptr<ColdReader> cold;
  };
  struct Hooks {
    std::function<LogIndex()> settled;  // The last entry that is committed and durable; 0 while the log is replaced.
    std::function<void()> on_change;    // wants_writer() or busy() may have changed.
  };
  Repairer(const LogOptions& options, const LogEnv& env, Parts parts, Hooks hooks);

  void Start();
  // A read has met damage in the segment of this position.
  void Suspect(LogPosition position);
  // Answers a read of a record that has failed with `why`: after the repair, if there may be one.
  void OnFailedRead(const ColdReader::Segment& segment, ColdReader::Neighbours::Place place, absl::Status why,
                    ReplicatedLog::ReadDone done);
  // Takes a message whose chunk has `frames_from`.
  void OnMessage(const ReplicaMessage& message);
  // Only a new log helps, for example because the damaged entry is not committed.
  void GiveUp(const absl::Status& why) { given_up_ = why; }
  // The log begins anew.
  void Forget();
  void Stop();

  // Then the log calls Write() instead of starting its next job, and starts none until `done`.
  bool wants_writer() const { return copy_.has_value(); }
  void Write(std::function<void()> done);

  // Another thread works for it.
  bool busy() const { return reads_ > 0 || suspects_.reading() || rounds_.reading(); }
  // Some damage has lasted longer than a repair takes.
  bool IsStuck() const;
  void Show(LogStats& stats) const;

 private:
  struct Case {
    Damage damage;
    absl::Duration found;  // On the steady clock.
    bool is_hopeless = false;
  };
  struct WaitingRead {
    ColdReader::Neighbours what;
    ReplicatedLog::ReadDone done;
  };

  Scrubber::Hooks HooksOfScrubbers();
  void BeginRound();
  void OnScrubStep();
  void OnChecked(LogPosition base, std::vector<Damage> found);
  std::vector<uint64_t> Others() const;
  void TakeNextCase();
  void Postpone();
  void OnWritten(const absl::StatusOr<LogCursor>& written);
  void Give(const StoreChunk& ask);
  void ReadAgain();
  bool IsRemoved(LogPosition position) const { return parts_.segments.Find(position) == nullptr; }
  // What a caller is told of a failed read.
  absl::Status ErrorOfRead(LogPosition base, LogPosition position, absl::Status why) const;

  const LogOptions& options_;
  const LogEnv env_;
  const Parts parts_;
  const Hooks hooks_;
  Scrubber suspects_, rounds_;
  bool is_round_due_ = false;  // The next one has its timer.

  std::deque<Case> cases_;                   // The first one is being repaired while there is an attempt.
  uint64_t attempt_ = 0;                     // Its random number, which answers repeat; 0: there is none.
  std::optional<common::SharedBytes> copy_;  // It has all that it needs, and waits for the writer.
  bool is_writing_ = false;
  absl::Duration damaged_since_;  // When `cases_` was last empty.
  absl::Status given_up_;
  uint64_t repairs_ = 0;

  std::vector<WaitingRead> waiting_reads_;
  common::Executor::TimerId read_timer_ = 0;
  int reads_ = 0;
  bool stopped_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_REPAIRER_H_
