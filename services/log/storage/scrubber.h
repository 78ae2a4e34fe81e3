#ifndef FULMAR_LOG_SCRUBBER_H_
#define FULMAR_LOG_SCRUBBER_H_

#include <algorithm>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/log/api/replicated_log.h"
#include "services/log/storage/owned_tasks.h"
#include "services/log/storage/segment_repair.h"
#include "services/log/storage/segment_table.h"

namespace fulmar::log {

// Verifies every committed byte of the segments that it is given, one after the other.
// Borrows: everything given. Threads: the shard's; it reads on the reader executor, a MiB at a time.
class Scrubber : private OwnedTasks {
 public:
  struct Hooks {
    std::function<LogIndex()> settled;  // The last entry that is committed and durable.
    // All damage of the segment with this base, which is still part of the log.
    std::function<void(LogPosition base, std::vector<Damage>)> on_checked;
    std::function<void()> on_step;  // idle() or reading() may have changed.
  };
  // It waits for `pause` after each MiB.
  Scrubber(const LogOptions& options, const LogEnv& env, const SegmentTable& segments, absl::Duration pause,
           Hooks hooks)
      : OwnedTasks(env.shard),
        options_(options),
        env_(env),
        segments_(segments),
        pause_(pause),
        hooks_(std::move(hooks)) {}

  void Add(LogPosition base);
  bool Has(LogPosition base) const { return std::ranges::contains(waiting_, base); }
  // Gives up all segments, also the one that it has begun.
  void Clear();

  bool idle() const { return waiting_.empty(); }
  bool reading() const { return is_reading_; }

 private:
  void Step();
  void OnRead(absl::StatusOr<CheckedPart> part);
  void EndSegment();
  // Null: the log has removed it, or it has no committed entry.
  const RecoveredSegment* FirstWaiting() const;

  const LogOptions& options_;
  const LogEnv env_;
  const SegmentTable& segments_;
  const absl::Duration pause_;
  const Hooks hooks_;
  std::deque<LogPosition> waiting_;
  std::optional<LogCursor> cursor_;  // In the first of these.
  std::vector<Damage> found_;        // Likewise.
  bool is_due_ = false;              // A step is posted or under way.
  bool is_reading_ = false;
  bool is_read_void_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_SCRUBBER_H_
