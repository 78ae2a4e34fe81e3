#ifndef FULMAR_OFFSET_SHARD_REPORTS_H_
#define FULMAR_OFFSET_SHARD_REPORTS_H_

#include <cstdint>
#include <string>

#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/cluster_format.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/definitions/deletions.h"
#include "services/offset/definitions/names.h"
#include "services/offset/shards/claimants.h"
#include "services/offset/shards/drain_keeper.h"
#include "services/offset/shards/recovery.h"
#include "services/offset/stored_progress.h"

namespace fulmar::offset {

// A shard's claims and renewals say much more than who leads it. This class hands each piece to the part that it
// concerns, in the order that the log needs, and makes the answer. ProgressStore describes the calls.
//
// Owns:    only its counts.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
class ShardReports {
 public:
  struct Parts {
    const Leadership& leadership;
    Appender& appender;
    ClusterFormat& format;
    Recovery& recovery;
    Claimants& claimants;
    DrainKeeper& drains;
    Names& names;
    Deletions& deletions;
    const StoredProgress& progress;
  };
  ShardReports(const Context& context, Parts parts) : context_(context), parts_(parts) {}

  // As OffsetCore::CheckCaller().
  void CheckCaller(const index::ShardLog& shard, Term term, index::DoneStatus done);
  void Claim(index::ShardLog shard, Term term, index::Done<StoredProgress::Entries> done);
  void Renew(const index::ShardLog& shard, Term term, const index::StoreMark& seen, index::Done<index::StoreMark> done);
  // The operator speaks for a log that cannot report. See DefinitionStore::AcceptLoss().
  void AcceptLoss(const std::string& log, index::DoneStatus done);

  uint64_t claims() const { return claims_; }
  uint64_t refused_claims() const { return refused_claims_; }

 private:
  void AppendClaim(const index::ShardLog& shard, Term term, index::Done<StoredProgress::Entries> done);
  index::StoreMark Mark() const;

  const Context& context_;
  const Parts parts_;
  uint64_t claims_ = 0, refused_claims_ = 0;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_SHARD_REPORTS_H_
