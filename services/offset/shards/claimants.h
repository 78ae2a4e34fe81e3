#ifndef FULMAR_OFFSET_SHARDS_CLAIMANTS_H_
#define FULMAR_OFFSET_SHARDS_CLAIMANTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/cluster_format.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/shards/recovery.h"

namespace fulmar::offset {

// Decides who may write a shard's progress: which log goes by its name, and in which term.
//
// Progress means something only together with the log that it is about. So each log has rows of its own: the first one
// that bears a shard's name those under the name, any other one those under "name@identity". These are its claims:
//
//   "shard-0"                    term 7    the newest term of the log that was there first
//   "shard-0@4be1f03c22a90d17"   term 0    says that this log is that first one
//   "shard-0@c81d0a5533fe6b02"   term 3    another log that had the name for a time, and may have it again
//
// Only the leader knows which of them has the name now, from the calls that brokers make every two seconds.
//
// Owns:    the present claimant of each shard, and the claims that are on their way into the log.
// Borrows: everything given. Threads: the shard executor.
// Invariant: claims fence in the order of the log.
class Claimants {
 public:
  // A shard's leader that has not called for so long has missed several calls.
  static constexpr absl::Duration kMissedCalls = absl::Seconds(5);

  Claimants(const Context& context, const Leadership& leadership, Appender& appender, const ClusterFormat& format,
            Recovery& recovery)
      : context_(context), leadership_(leadership), appender_(appender), format_(format), recovery_(recovery) {}

  void BeginLeadership() { present_.clear(); }

  // Errors: as ProgressStore::Claim().
  absl::Status CheckClaim(const index::ShardLog& claimant, Term term);
  // Fences lower terms at once, and appends a claim that has passed CheckClaim(). `done` gets the stored term, which is
  // higher than `term` if the log was set back.
  void Accept(const index::ShardLog& claimant, Term term, bool is_drained, index::Done<Term> done);
  // Notes that the caller lives, and returns the term under which its progress is stored. Errors: as
  // ProgressStore::Write().
  absl::StatusOr<Term> AdmitWriter(const index::ShardLog& shard, Term term);
  // Errors: FailedPrecondition, if a higher term has been stored.
  absl::Status CheckNotFenced(const index::ShardLog& shard, Term term) const;
  // Says whether this very claim is stored, and with it all that earlier leaders of the shard could write.
  bool HasClaimed(const index::ShardLog& shard, Term term) const;

  // Both return the name under which progress is stored.
  std::string RowsOf(const index::ShardLog& shard) const;
  std::string RowsOfPresent(const std::string& shard) const;
  // Returns the newest term that has claimed these rows, also if its claim is still on its way.
  std::optional<Term> NewestClaim(const std::string& rows) const;
  bool IsSilent(const std::string& shard) const;
  // Returns the shards that have called this leader.
  std::vector<std::string> Heard() const;
  bool has_no_claim() const { return context_.state.is_new() && pending_.empty(); }

 private:
  struct Present {
    uint64_t log = 0;
    std::string address;
    absl::Duration heard;  // by the steady clock
    Term set_back;         // its term, if the log has had a higher one before
  };
  struct Pending {
    Term term;
    int records = 0;
  };

  const Present* Find(const std::string& shard) const;
  void Hear(const index::ShardLog& shard, Term set_back);
  // Says whether nobody but the claimant can have the shard now.
  bool IsAlone(const index::ShardLog& claimant) const;
  absl::Status CheckTerm(const index::ShardLog& claimant, Term term) const;
  absl::Status Fenced(const index::ShardLog& shard, Term claim, Term term) const;
  void Append(const ClaimRecord& record, index::DoneStatus done);

  const Context& context_;
  const Leadership& leadership_;
  Appender& appender_;
  const ClusterFormat& format_;
  Recovery& recovery_;
  absl::btree_map<std::string, Present> present_;  // by shard
  absl::btree_map<std::string, Pending> pending_;  // by rows
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_SHARDS_CLAIMANTS_H_
