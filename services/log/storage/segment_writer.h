#ifndef FULMAR_LOG_SEGMENT_WRITER_H_
#define FULMAR_LOG_SEGMENT_WRITER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "services/common/base/ids.h"
#include "services/common/files/async_writes.h"
#include "services/common/files/block_buffer.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"
#include "services/log/api/replicated_log.h"
#include "services/log/format/entry.h"
#include "services/log/format/frame.h"
#include "services/log/format/raft_state.h"

namespace fulmar::log {

// One step of the writer, in the order of the fields. Every part that is done is taken out of the job, so a job that ended
// with a full disk or a shortage can be given again.
struct WriteJob {
  // Raft's vote and term: durable before any entry or message that depends on it.
  std::optional<RaftState> state;
  // Entries from `to` on are void: another leader wrote others. `drop` are the segments that begin behind `to`.
  struct Truncate {
    LogPosition to;
    std::vector<std::string> drop;
    std::string open_path;      // of the segment that holds `to`
    LogPosition open_base;
    std::optional<LogPosition> previous;  // header of the entry that ends at `to`, when it lies in that segment
  };
  std::optional<Truncate> truncate;
  // `entries` begin a new segment, which is made of this prepared file.
  struct Roll {
    std::string spare_path;
    SegmentHeader header;  // the writer fills in the chain
  };
  std::optional<Roll> roll;
  std::vector<Entry> entries;
  LogPosition durable_end;  // what was durable when the job was made
  bool sync = true;         // false: hand the bytes to the file system only
  uint64_t records = 0;     // for the observer
};

// The write end of a log: the open segment and raft.state.
// Threads: one call at a time. Calls that block belong on the writer executor; WriteAsync() does not.
// Errors: ResourceExhausted (no space) and shortages (base/shortage.h): nothing was promised, so try the same job again.
//         Everything else is final, and comes as DataLoss.
class SegmentWriter {
 public:
  SegmentWriter(common::Files& files, common::Clock& clock, LogObserver* observer, std::string dir,
                std::unique_ptr<common::File> open_file, LogPosition base, uint32_t chain,
                std::unique_ptr<RaftStateFile> state_file, common::AsyncWrites* async);

  // Everything of `job` but the final sync.
  absl::Status Write(WriteJob& job);
  // Makes what was written durable. After an error that is not final, the next Write() or Sync() first writes all of it again: the kernel may have
  // dropped it, and would report success the next time.
  absl::Status Sync();
  // Everything goes, and the log begins anew as ReplaceSegments() says. `state` has replaced_by, so that a crash at any point ends in
  // the old log, in an empty one that begins there, or in the new one. After an error that is not final, it can be done again.
  absl::Status Replace(RaftState state, const std::vector<SegmentHeader>& headers);

  // Whether `job` is a few small entries that can do without the writer executor.
  bool CanWriteAsync(const WriteJob& job) const;
  // Write() and Sync() of such a job. `done` runs on any thread; until then there is no other call. Errors: as Write().
  void WriteAsync(const WriteJob& job, common::AsyncFile::Done done);

  // For somebody who repairs the open segment between two jobs: the header checksum of the last frame, and that the begun block has changed.
  uint32_t chain() const { return chain_; }
  void ForgetTail() { tail_end_ = 0; }

 private:
  absl::Status Truncate(const WriteJob::Truncate& truncate);
  absl::Status Roll(WriteJob::Roll& roll);
  absl::Status WriteEntries(const WriteJob& job);
  absl::Status WriteUnsyncedAgain();
  void ForgetUnsynced();
  // file_ is another one now.
  void Opened();
  // Writes zeros into space that is only reserved, after the end of `job`, if writes have been small for a while.
  absl::Status PrepareAhead(const WriteJob& job);
  // Puts the frames of `job` into blocks_, after the begun block, as long as they fit, and the others into pieces_. Answers how many bytes they are.
  uint64_t LayOut(const WriteJob& job);
  // Writes what LayOut() has made at `offset` of the file.
  absl::Status WritePieces(uint64_t offset);
  // Whether blocks_ begins with what the file has of the begun block before `offset`.
  bool KnowsTail(uint64_t offset) const { return offset % common::kBlockBytes == 0 || offset == tail_end_; }
  absl::Status LearnTail(uint64_t offset);
  // Moves the begun block before `offset`, which lies at `bytes` of blocks_, to its begin.
  void KeepTail(uint64_t offset, size_t bytes);
  // Makes room in blocks_ for a job of many bytes, or for a good part of it.
  void Reserve(size_t bytes);
  // Copies pieces behind the first `filled` bytes of blocks_ until that is full or none is left, and takes them away. Returns what is filled then.
  size_t Fill(size_t filled, absl::Span<std::string_view>& pieces);
  // The first `filled` bytes of blocks_, with zeros up to the end of their last block.
  std::string_view WholeBlocks(size_t filled);
  uint64_t OffsetOf(LogPosition position) const { return kSegmentHeaderBytes + static_cast<uint64_t>(position.value - base_.value); }

  common::Files& files_;
  common::Clock& clock_;
  LogObserver* const observer_;
  const std::string dir_;
  std::unique_ptr<common::File> file_;
  LogPosition base_;
  uint32_t chain_;  // header checksum of the last frame written
  std::unique_ptr<RaftStateFile> state_file_;
  std::optional<absl::Duration> dirty_since_;  // written and not synced
  uint64_t dirty_bytes_ = 0, dirty_records_ = 0;
  std::vector<Entry> unsynced_;  // written since the last sync
  uint32_t unsynced_chain_ = 0;  // before the first of them
  bool unsynced_lost_ = false;   // their sync has failed, and can be repeated

  // What is on its way to the disk, aligned. The disk takes whole blocks, so that between two jobs the first one here is what the file has of the
  // begun block before tail_end_; 0: it is not.
  common::BlockBuffer blocks_;
  uint64_t tail_end_ = 0;
  size_t laid_out_ = 0;  // how far LayOut() has filled blocks_

  common::AsyncWrites* const async_;
  std::unique_ptr<common::AsyncFile> async_file_;  // the same as file_, or null
  uint64_t prepared_bytes_ = 0;                    // of file_: up to here blocks have been written before, and a write changes no metadata
  uint64_t reserved_bytes_ = 0;                    // of file_: up to here it has space
  uint64_t small_jobs_ = 0;                        // in a row

  std::vector<char> headers_;             // scratch
  std::vector<std::string_view> pieces_;  // scratch
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_SEGMENT_WRITER_H_
