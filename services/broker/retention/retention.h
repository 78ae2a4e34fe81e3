#ifndef FULMAR_BROKER_RETENTION_H_
#define FULMAR_BROKER_RETENTION_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/base/auto_create.h"
#include "services/broker/retention/carried_channels.h"
#include "services/broker/retention/carrier.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/held/held_ends.h"
#include "services/broker/retention/overdue_backlogs.h"
#include "services/broker/retention/removals.h"
#include "services/broker/retention/segment_survey.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/retention/topic_retention.h"

namespace fulmar::broker {

// Removes whole segments that are older than the retention time or beyond the size, or in which topics with limits of their own have left less than half.
// Whatever lives only there (awaited messages, others that stay, definitions, the key of
// receipt handles, the counters of queues without newer messages, progress that the offset service lacks) is appended again first, and
// nothing goes before the index has durably applied it: so the segments that remain always rebuild the same index.
//
//   doomed segments? ─► index durable beyond them? ─► append again what lives only there ─► trim the index, remove the segments
//                        no: flush, look again soon      refused: at the next check
//
// Both the search for what lives only there and the trimming run in slices (base/slices.h). The segments go after the last one, so whoever leads after
// a crash finds them again, and does what is left.
class Retention {
 public:
  Retention(ShardContext& context, const AutoCreate& definitions, Consumers& consumers, Removals& removals, TopicRetention& topics, HeldEnds& held, RetentionPause& pause)
      : context_(context), definitions_(definitions), consumers_(consumers), removals_(removals), topics_(topics), held_(held), pause_(pause), overdue_(context, consumers, topics), survey_(context, topics), carrier_(context, removals, topics) {}

  void Start();
  // After either of these, messages may have to stay longer than before. Then no segment goes by what was decided until now.
  void OnRulesChanged(const std::vector<uint32_t>& topic_ids);
  void OnSubscribed(const Subscription& added);
  const OverdueBacklogs& overdue() const { return overdue_; }

 private:
  void Arm(absl::Duration delay);
  void Check();
  void CheckSoon();
  // Whether a disk is low or full, here or at so many replicas that sends are refused.
  bool NeedsRoom() const;
  // After Check() has looked at all topics.
  void Decide(bool topics_have_limits, LogPosition doomed);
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
  // A younger segment may have the end of a transaction whose producer is still repeating it.
  bool IsSettled(const log::SegmentInfo& segment) const;
  Plan MakePlan();
  uint64_t BytesToCarry(const log::SegmentInfo& segment, const Plan& plan) const;
  // How many bytes the removal of this segment must free to be worth its copies.
  uint64_t PriceOf(const log::SegmentInfo& segment, const Plan& plan, const log::LogStats& log) const;
  // The plan that ends where removing the oldest segments gains most, at `most.end` or before.
  Plan Best(Plan most) const;
  void FollowPlan();
  // What may still be appended before the search waits for the log.
  struct Room {
    int64_t records = 0, bytes = 0;
    bool used_up() const { return records <= 0 || bytes <= 0; }
  };
  // Appends the next of what lives only below `end`, and runs again when that is applied. When nothing is left, it trims.
  void AppendMore(LogPosition end);
  bool SearchedAll(LogPosition end) const;
  void Search(LogPosition end);
  // One slice each. They copy bodies of held messages, dedup entries and rows of channels that are still needed to the head of the log.
  void CarryHeld(LogPosition end, Room& room);
  void CarryDedup(LogPosition end, Room& room);
  void CarryChannels(LogPosition end, Room& room);
  void CarryOne(int64_t id, LogPosition end);
  void AppendSnapshots(LogPosition end);
  void Append(log::RecordType type, std::string body, LogPosition end);
  // Keeps the next AppendMore() waiting until the result is called.
  DoneStatus Expect(LogPosition end);
  void Trim(LogPosition end);
  // False if a message that lies below `end` may be awaited, because a reader has come or gone back since the decision.
  bool MayTrim(const Queue& queue, LogPosition end) const;

  ShardContext& context_;
  const AutoCreate& definitions_;
  Consumers& consumers_;
  Removals& removals_;
  TopicRetention& topics_;
  HeldEnds& held_;
  RetentionPause& pause_;
  OverdueBacklogs overdue_;
  SegmentSurvey survey_;
  Carrier carrier_;
  Plan plan_;
  bool checking_ = false;      // Check() looks at the topics
  bool cleaning_ = false;      // the survey or the carrier is at work
  bool outdated_ = false;      // see OnRulesChanged()
  bool carry_failed_ = false;  // so the broker's limits come first in the next plan
  common::Executor::TimerId timer_ = 0;
  Lifetime life_{context_.env.shard};
  int64_t appending_ = 0;
  // Where the search goes on: nothing needed lies below.
  LogPosition held_from_;
  DedupIndex::Walk dedup_from_;
  std::optional<CarriedChannels> channels_;
  ShardState::SnapshotPlace snapshots_from_;
  int64_t owed_ = 0;  // ShardState::look_ups_owed() when the search last went on
  bool append_failed_ = false;
  bool trimming_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_RETENTION_H_
