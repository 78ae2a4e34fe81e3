#ifndef FULMAR_OFFSET_STORED_PROGRESS_H_
#define FULMAR_OFFSET_STORED_PROGRESS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/definitions/rounds.h"
#include "services/offset/shards/claimants.h"

namespace fulmar::offset {

// Writes and reads the progress of a shard that has claimed it. ProgressStore describes the calls.
//
// Owns:    only its counts, because the progress is in the index.
// Borrows: everything given. Threads: the shard executor, after Leadership has admitted the call.
class StoredProgress {
 public:
  using Entries = std::vector<index::QueueProgress>;
  struct Counts {
    uint64_t writes = 0, written_entries = 0, dropped_entries = 0, fenced = 0;
  };
  StoredProgress(const Context& context, const Leadership& leadership, Appender& appender, Claimants& claimants,
                 const Rounds& rounds)
      : context_(context), leadership_(leadership), appender_(appender), claimants_(claimants), rounds_(rounds) {}

  // Drops the entries of groups and topics that are not defined, because nothing would ever remove them.
  void Write(index::ShardLog shard, Term term, Entries entries, index::DoneStatus done);
  void ReadAll(const index::ShardLog& shard, Term term, index::Done<Entries> done);
  void ReadGroup(const index::ShardLog& shard, Term term, const std::string& group, index::Done<Entries> done) const;
  // As ReadAll(), for the term under which the claim is stored. A large answer comes on a reader thread.
  void ReadClaimed(const index::ShardLog& shard, Term claim, index::Done<Entries> done) const;
  const Counts& counts() const { return counts_; }

 private:
  bool IsWanted(const index::QueueProgress& entry) const;
  void Append(ProgressRecord record, Entries entries, index::DoneStatus done);

  const Context& context_;
  const Leadership& leadership_;
  Appender& appender_;
  Claimants& claimants_;
  const Rounds& rounds_;
  Counts counts_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_STORED_PROGRESS_H_
