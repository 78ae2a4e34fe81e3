#ifndef FULMAR_BROKER_SEGMENT_SURVEY_H_
#define FULMAR_BROKER_SEGMENT_SURVEY_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/retention/queue_walk.h"
#include "services/broker/retention/topic_retention.h"

namespace fulmar::broker {

// Finds out how many bytes of each closed segment are still needed. Retention decides by this which segments are worth
// cleaning, so old figures do no harm. Leader only.
// Cost: it reads the index entry of each message (0.3 µs), and then rests a hundred times as long, or ten times while
// the disk is tight.
class SegmentSurvey {
 public:
  SegmentSurvey(ShardContext& context, TopicRetention& topics) : context_(context), topics_(topics) {}

  struct Alive {
    uint64_t all = 0;
    uint64_t kept = 0;    // of these, what stays beyond the broker's own limits
    uint64_t longer = 0;  // of the others, what stays beyond the broker's time because its topic has a longer one
    uint64_t spared = 0;  // of those, what the broker's limit of size leaves, too
  };
  // As the last survey found it. Of a segment that was closed since, everything counts as alive.
  Alive Of(const log::SegmentInfo& segment) const;
  // The limit of size spares the newest messages of topics with a longer time, up to half of the limit: those that were
  // first stored here or later. With more, the log would mostly copy them round and round.
  LogPosition spared_from() const { return spared_from_; }

  bool Knows(const log::SegmentInfo& segment) const { return found_.contains(segment.end); }

  // Makes a new survey if it has rested. `done` runs then, or at once.
  void Refresh(absl::AnyInvocable<void() &&> done);
  // Not during a survey.
  void Forget();

 private:
  void Step();
  void GoOn(const absl::Status& last);
  void End();
  absl::Status CountQueued(const QueueWalk::Step& step);
  // False: all are counted.
  bool CountHeld();
  void Count(LogPosition position, uint64_t bytes, bool kept);
  void CountLonger(const index::QueueEntry& entry);
  void ChooseSpared();
  bool HasRested() const;

  ShardContext& context_;
  TopicRetention& topics_;
  absl::btree_map<LogPosition, Alive> found_;  // by the end of the segment
  // Alive::longer, by where the messages were first stored (in steps of one segment) and the end of their segment now.
  absl::btree_map<std::pair<LogPosition, LogPosition>, uint64_t> longer_;
  LogPosition spared_from_;
  LogPosition log_end_;  // at the last survey
  QueueWalk walk_;
  std::optional<std::pair<index::QueueId, int64_t>> kept_from_;  // in the queue where the walk is
  LogPosition held_from_;
  int64_t counted_ = 0, ended_ms_ = 0, rest_ms_ = 0;
  Lifetime life_{context_.env.shard};
  absl::AnyInvocable<void() &&> done_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEGMENT_SURVEY_H_
