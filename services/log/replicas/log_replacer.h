#ifndef FULMAR_LOG_LOG_REPLACER_H_
#define FULMAR_LOG_LOG_REPLACER_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/log/api/replicated_log.h"
#include "services/log/format/log_start.h"
#include "services/log/format/raft_state.h"
#include "services/log/raft/raft_core.h"
#include "services/log/storage/cold_reader.h"
#include "services/log/storage/owned_tasks.h"
#include "services/log/storage/segment_writer.h"

namespace fulmar::log {

// What a leader offers to a replica that lacks entries which nobody has any more: where its log would begin, and the
// change of members that the offered configuration includes. Travels as the data of a Raft snapshot.
struct BeginOffer {
  LogStart start;
  LogIndex members_index;
  Roster roster = {};
  // Not sent. The far segments that this replica has taken, and the leader's next one (api/far_segments.h).
  std::vector<SegmentHeader> far = {};

  // The segments of the new log; the last one is empty.
  std::vector<SegmentHeader> Segments(const LogOptions& options) const;
  std::string Encode() const;  // without index and term, which the snapshot has
  // None: the data is not an offer.
  static std::optional<BeginOffer> Parse(const RaftSnapshot& snapshot);
};

// Makes the log of such a replica begin anew: the state machine forgets what was applied, then all segments give way to
// an empty one, which may follow far segments of the leader.
// Borrows: everything it is given; all of it outlives this. Threads: the shard. Files are worked on by Env::writer.
// Crash:   leaves the old log, which is applied again, or the new one, possibly without the far segments.
class LogReplacer : private OwnedTasks {
 public:
  // `on_no_space`: the disk is full, and it will be tried again.
  LogReplacer(const LogOptions& options, const LogEnv& env, StateMachine& machine,
              std::shared_ptr<SegmentWriter> writer, std::shared_ptr<ColdReader> cold,
              absl::AnyInvocable<void()> on_no_space);

  // While nobody else uses writer, readers or segments. `state`: to be stored with the new log. `done`: as
  // SegmentWriter::Replace(), and errors that are not final only after Stop().
  void Replace(RaftState state, const BeginOffer& offer, absl::AnyInvocable<void(absl::Status)> done);
  bool busy() const { return done_ != nullptr; }
  // From here on a full disk is not waited for.
  void Stop() { stopped_ = true; }

 private:
  void Write();
  void OnWritten(absl::Status status);

  const LogOptions& options_;
  const LogEnv env_;
  StateMachine& machine_;
  const std::shared_ptr<SegmentWriter> writer_;
  const std::shared_ptr<ColdReader> cold_;
  absl::AnyInvocable<void()> on_no_space_;
  RaftState state_;
  std::vector<SegmentHeader> segments_;
  absl::AnyInvocable<void(absl::Status)> done_;  // of the replacement under way
  bool stopped_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_LOG_REPLACER_H_
