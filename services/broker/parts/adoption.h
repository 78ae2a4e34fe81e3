#ifndef FULMAR_BROKER_PARTS_ADOPTION_H_
#define FULMAR_BROKER_PARTS_ADOPTION_H_

#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/hold_backs.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/members/group_members.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/parts/waiting_calls.h"
#include "services/broker/progress/claimed_places.h"
#include "services/broker/progress/history_check.h"
#include "services/broker/progress/progress_flusher.h"

namespace fulmar::broker {

// Takes the claimed progress into use, first that of the groups whose consumers wait, and serves these at once.
//
//   the claim is on its way, or is checked ─► all progress is adopted, in slices ─► the shard serves
//   receivers that wait: ServeBehindMark()    all consumers that wait: AdoptAll()   everybody
//
// Owns: which groups and calls have had their turn in this claim, and the progress that the leader had when it last
// stopped serving. Borrows: everything given. Threads: the shard's.
// Invariants: progress is adopted only during a claim, and at most one group is being read at a time.
class Adoption {
 public:
  struct Rules {
    Consumers& consumers;
    ClientTable& clients;
    GroupMembers& members;
    MemberQueues& member_queues;
    ProgressFlusher& progress;
    HistoryCheck& history;
    HoldBacks& hold_backs;
  };
  // `done` runs when all progress is adopted.
  Adoption(ShardContext& context, ShardPhase& phase, WaitingCalls& calls, Rules rules,
           absl::AnyInvocable<void(const TopicReaders::Claimed&)> done)
      : context_(context), phase_(phase), calls_(calls), rules_(rules), done_(std::move(done)) {}

  // Begins a new term, in which every call that waits gets its turn.
  void Start();
  void Stop();
  // Serves the consumers that wait before the claim is answered and checked. It reads each group's progress by itself.
  void ServeBehindMark();
  // Serves no further call until the next AdoptAll().
  void ServeNoMore() { next_reader_ = UINT64_MAX; }
  // Takes the checked answer to the claim.
  void AdoptAll(std::vector<index::QueueProgress> claimed);

  // This progress counts more than all other copies in the next claim of this term.
  void KeepOwnProgress(ProgressFlusher::Copies copies) { own_progress_ = std::move(copies); }
  void ForgetOwnProgress() { own_progress_.clear(); }
  void ForgetOwnProgressOf(const std::string& group);

 private:
  void Begin();
  // Does one slice. True: the shard serves.
  bool AdoptSome(ClaimedPlaces& places);
  // Gives a slice to the large place whose turn it is.
  void ResumeLargePlace();
  // Answers the calls that wait, in their order, for as long as `adopt` says that it has their group. It passes over
  // the groups of `large_places_`. False: some are left.
  bool ServeWaitingReaders(absl::FunctionRef<bool(const std::string& group)> adopt, const common::SliceBudget& budget);
  void ReadGroup(const std::string& group);
  void CompareDefinition(const std::string& group);
  void AdoptGroup(const std::string& group, std::vector<index::QueueProgress> claimed);
  // Takes the progress of each of the place's queues into use: own_progress_, or else the newer of the claimed and the
  // logged one.
  common::SlicedWork Adopt(PlaceId place, std::vector<index::QueueProgress> claimed);

  ShardContext& context_;
  ShardPhase& phase_;
  WaitingCalls& calls_;
  const Rules rules_;
  absl::AnyInvocable<void(const TopicReaders::Claimed&)> done_;
  uint64_t next_reader_ = 0;                  // the waiting calls with lower ids need all progress
  absl::btree_set<std::string> groups_read_;  // by themselves, during this claim
  bool reads_group_ = false;                  // no further one is read meanwhile
  // Whether the shard has the newest definition of each group that it has compared during this claim.
  absl::btree_map<std::string, bool> is_current_;
  bool compares_definition_ = false;  // no further one is compared meanwhile
  ProgressFlusher::Copies own_progress_;
  // The places that have needed more than one slice so far, with their groups. They take turns.
  std::deque<std::pair<std::string, common::SlicedWork>> large_places_;
  uint64_t first_passed_ = UINT64_MAX;  // the first call that waits for one of these
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_ADOPTION_H_
