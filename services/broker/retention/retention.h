#ifndef FULMAR_BROKER_RETENTION_H_
#define FULMAR_BROKER_RETENTION_H_

#include <cstdint>
#include <utility>

#include "services/broker/retention/carrier.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/retention/removals.h"
#include "services/broker/retention/segment_survey.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/retention/topic_retention.h"

namespace fulmar::broker {

// Removes whole segments that are older than the retention time or beyond the size, or in which topics with limits of their own have left less than half.
// Whatever lives only there (messages that stay, definitions, the key of
// receipt handles, the counters of queues without newer messages, progress that the offset service lacks) is appended again first, and
// nothing goes before the index has durably applied it: so the segments that remain always rebuild the same index.
//
//   doomed segments? ─► index durable beyond them? ─► append again what lives only there ─► trim the index, remove the segments
//                        no: flush, look again soon      refused: at the next check
class Retention {
 public:
  Retention(ShardContext& context, Consumers& consumers, Removals& removals, TopicRetention& topics, HeldEnds& held)
      : context_(context), consumers_(consumers), removals_(removals), topics_(topics), held_(held), survey_(context, topics), carrier_(context, removals, topics) {}

  void Start();
  void Stop();
 private:
  void Arm(absl::Duration delay);
  void Check();
  // The end of the segments that are beyond the broker's limit of time, and beyond its limit of size.
  LogPosition TooOldEnd() const;
  LogPosition TooMuchEnd() const;
  // False: the index is not durable up to there yet, and the next check comes soon.
  bool MayRemoveBelow(LogPosition end);
  void RemoveBelow(LogPosition end);

  // Where topics have limits of their own, the segments below `end` go some at a time, so that the copies need little more space.
  struct Plan {
    LogPosition end;
    LogPosition doomed;  // as in Carrier::Task
    bool by_size = false;  // so a longer time of a topic keeps only what the survey spares
  };
  Plan MakePlan();
  uint64_t BytesToCarry(const log::SegmentInfo& segment, const Plan& plan) const;
  // The plan that ends where removing the oldest segments gains most, at `most.end` or before, if a carried byte counts as two lost ones.
  Plan Best(Plan most) const;
  void FollowPlan();
  // Starts to copy bodies of held messages that are still needed and lie below `end` to the head of the log, some at a time; AppendSnapshots()
  // follows them. False: none is left.
  bool CarryHeld(LogPosition end);
  void CarryOne(int64_t id, LogPosition end);
  void AppendSnapshots(LogPosition end);
  void OnAppended(const absl::Status& status, LogPosition end);
  // Some queues; the rest in tasks of their own, then the segments go.
  void TrimSome(LogPosition end, uint64_t round);

  ShardContext& context_;
  Consumers& consumers_;
  Removals& removals_;
  TopicRetention& topics_;
  HeldEnds& held_;
  SegmentSurvey survey_;
  Carrier carrier_;
  Plan plan_;
  bool cleaning_ = false;      // the survey or the carrier is at work
  bool carry_failed_ = false;  // so the broker's limits come first in the next plan
  common::Executor::TimerId timer_ = 0;
  bool running_ = false;
  int64_t appending_ = 0;
  LogPosition carried_to_;  // of this round: nothing needed lies below
  bool append_failed_ = false;
  bool trimming_ = false;
  uint64_t trim_round_ = 0;  // steps of earlier ones do nothing
  ShardState::TrimPlace trim_place_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_H_
