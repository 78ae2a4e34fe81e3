#include "services/log/storage/segment_writer.h"

#include <algorithm>
#include <limits>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/prefetch.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"

namespace fulmar::log {
namespace {

// More than this at once is worth a thread of its own, and its checksums are too. It holds about a hundred single sends of 1 KiB.
constexpr uint64_t kMostAsyncBytes = 128 << 10;

// For the largest of these with the begun blocks at both ends. A log that gets larger jobs has a buffer for them since the first.
constexpr size_t kSmallBufferBytes = kMostAsyncBytes + 2 * common::kBlockBytes;
// That one grows in huge pages, until it takes a full entry of 4 MiB with its ends. What does not fit is read from memory twice.
constexpr size_t kBufferStepBytes = common::BlockBuffer::kHugePageBytes;
constexpr size_t kMostBufferBytes = 3 * kBufferStepBytes;

constexpr uint64_t BlockFloor(uint64_t offset) { return offset / common::kBlockBytes * common::kBlockBytes; }
constexpr uint64_t BlockCeil(uint64_t offset) { return BlockFloor(offset + common::kBlockBytes - 1); }

// Small writes into space that is only reserved are slow, and at their pace a segment lasts long. After so many of them, zeros go ahead.
constexpr uint64_t kSmallJobsBeforeZeros = 32, kSmallJobBytes = 16 << 10;
constexpr uint64_t kZerosAheadBytes = 1 << 20;

// Seals the entry's records if the shard has not, copies the payload to `out` unless that is null, and returns its checksum.
uint32_t SealAndCopy(const Entry& entry, char* out) {
  if (entry.kind == EntryKind::kRecords && !entry.checksum.has_value())
    return SealRecords(entry.payload.get(), entry.payload_bytes, entry.payload_begin(), out);
  if (out != nullptr) common::CopyPrefetching(entry.payload_view(), out);
  return entry.checksum.has_value() ? *entry.checksum : common::Crc32c(entry.payload_view());
}

// Only a full disk and a shortage may get better by waiting. Any other call that has failed must not be repeated.
absl::Status FinalUnlessPassing(const absl::Status& status) {
  return status.ok() || IsFullOrShort(status) || absl::IsDataLoss(status) ? status : absl::DataLossError(status.message());
}

}  // namespace

SegmentWriter::SegmentWriter(common::Files& files, common::Clock& clock, LogObserver* observer, std::string dir,
                             std::unique_ptr<common::File> open_file, LogPosition base, uint32_t chain,
                             std::unique_ptr<RaftStateFile> state_file, common::AsyncWrites* async)
    : files_(files),
      clock_(clock),
      observer_(observer),
      dir_(std::move(dir)),
      file_(std::move(open_file)),
      base_(base),
      chain_(chain),
      state_file_(std::move(state_file)),
      blocks_(kSmallBufferBytes),
      async_(async) {
  Opened();
}

absl::Status SegmentWriter::Write(WriteJob& job) {
  if (job.state.has_value()) {
    FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(state_file_->Write(*job.state)));
    job.state.reset();
  }
  if (job.truncate.has_value()) {
    FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(Truncate(*job.truncate)));
    job.truncate.reset();
  }
  if (job.roll.has_value()) {
    FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(Roll(*job.roll)));
    job.roll.reset();
  }
  return job.entries.empty() ? absl::OkStatus() : FinalUnlessPassing(WriteEntries(job));
}

absl::Status SegmentWriter::Sync() {
  if (!dirty_since_.has_value()) return absl::OkStatus();
  if (unsynced_lost_) FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(WriteUnsyncedAgain()));
  if (const absl::Status synced = file_->Sync(); !synced.ok()) {
    // Some file systems, those that copy on write for example, look for space only now.
    unsynced_lost_ = IsFullOrShort(synced);
    return FinalUnlessPassing(synced);
  }
  if (observer_ != nullptr) observer_->OnSync(clock_.Steady() - *dirty_since_, dirty_bytes_, dirty_records_);
  ForgetUnsynced();
  return absl::OkStatus();
}

void SegmentWriter::ForgetUnsynced() {
  dirty_since_.reset();
  dirty_bytes_ = dirty_records_ = 0;
  unsynced_.clear();
  unsynced_lost_ = false;
}

absl::Status SegmentWriter::WriteUnsyncedAgain() {
  if (!unsynced_.empty()) {
    const WriteJob again{.entries = unsynced_, .durable_end = unsynced_.front().begin};
    chain_ = unsynced_chain_;
    tail_end_ = 0;
    LayOut(again);
    FULMAR_RETURN_IF_ERROR(WritePieces(OffsetOf(unsynced_.front().begin)));
  }
  unsynced_lost_ = false;
  return absl::OkStatus();
}

bool SegmentWriter::CanWriteAsync(const WriteJob& job) const {
  if (async_file_ == nullptr || dirty_since_ || !job.sync || job.state || job.truncate || job.roll || job.entries.empty()) return false;
  const uint64_t begin = OffsetOf(job.entries.front().begin), end = OffsetOf(job.entries.back().end());
  return KnowsTail(begin) && end - begin <= kMostAsyncBytes && BlockCeil(end) <= prepared_bytes_;
}

void SegmentWriter::WriteAsync(const WriteJob& job, common::AsyncFile::Done done) {
  const uint32_t chain = chain_;
  const uint64_t begin = OffsetOf(job.entries.front().begin), bytes = LayOut(job);
  const size_t filled = laid_out_;  // all of it, as it is small
  async_file_->Write(BlockFloor(begin), WholeBlocks(filled),
                     [this, started = clock_.Steady(), end = begin + bytes, filled, bytes, records = job.records, chain, done = std::move(done)](absl::Status status) mutable {
                       if (status.ok()) {
                         KeepTail(end, filled);
                         if (observer_ != nullptr) observer_->OnSync(clock_.Steady() - started, bytes, records);
                       } else {
                         chain_ = chain;  // the job may come again
                       }
                       // Whether the write or its sync found no space: nothing else was waiting to be synced, and all of it is written again.
                       std::move(done)(FinalUnlessPassing(status));
                     });
}

void SegmentWriter::Opened() {
  tail_end_ = 0;
  async_file_ = async_ == nullptr ? nullptr : async_->Open(SegmentPath(dir_, base_));
  prepared_bytes_ = BlockFloor(file_->WrittenSize().value_or(0));
  reserved_bytes_ = BlockFloor(file_->Size().value_or(0));
}

absl::Status SegmentWriter::PrepareAhead(const WriteJob& job) {
  const uint64_t end = BlockCeil(OffsetOf(job.entries.back().end()));
  // ZeroFill() syncs, and only Sync() may do that for entries, because it knows what to do after a failure.
  if (small_jobs_ < kSmallJobsBeforeZeros || end <= prepared_bytes_ || end >= reserved_bytes_ || dirty_since_) return absl::OkStatus();
  const uint64_t size = std::min(kZerosAheadBytes, reserved_bytes_ - end);
  absl::Status filled = file_->ZeroFill(end, size);
  if (filled.ok()) prepared_bytes_ = end + size;
  if (!absl::IsResourceExhausted(filled)) return filled;
  reserved_bytes_ = 0;  // the entries may still find space
  return absl::OkStatus();
}

absl::Status SegmentWriter::Truncate(const WriteJob::Truncate& truncate) {
  FULMAR_RETURN_IF_ERROR(Sync());
  if (!truncate.drop.empty()) {
    file_.reset();
    // Newest first, each durably: a crash in between must not leave a hole.
    for (const std::string& path : truncate.drop) {
      // Not found: this was done before a full disk stopped what follows.
      if (const absl::Status removed = files_.Remove(path); !absl::IsNotFound(removed)) FULMAR_RETURN_IF_ERROR(removed);
      FULMAR_RETURN_IF_ERROR(files_.SyncDir(SegmentsDir(dir_)));
    }
    FULMAR_ASSIGN_OR_RETURN(file_, files_.Open(truncate.open_path, common::OpenMode::kReadWrite));
    base_ = truncate.open_base;
  }
  if (!truncate.previous.has_value()) {
    FULMAR_ASSIGN_OR_RETURN(const SegmentHeader header, ReadSegmentHeader(*file_));
    chain_ = header.chain;
  } else {
    char bytes[kFrameHeaderBytes];
    const uint64_t offset = OffsetOf(*truncate.previous);
    FULMAR_ASSIGN_OR_RETURN(const size_t got, file_->PRead(offset, sizeof(bytes), bytes));
    const std::optional<FrameHeader> header = ParseFrameHeader({bytes, got});
    if (!header.has_value() || header->position != *truncate.previous)
      return absl::DataLossError(absl::StrCat(file_->path(), " is damaged at byte ", offset, ": no frame header"));
    chain_ = header->crc;
  }
  // All void frames at once: a restart that found some of them would take them for entries, or for a proof that others are damaged.
  FULMAR_RETURN_IF_ERROR(file_->Truncate(OffsetOf(truncate.to)));
  // Until the next roll the file has no room prepared, and an asynchronous write would wait after all.
  tail_end_ = 0;
  async_file_ = nullptr;
  prepared_bytes_ = reserved_bytes_ = 0;
  return file_->Sync();
}

absl::Status SegmentWriter::Replace(RaftState state, const std::vector<SegmentHeader>& headers) {
  const SegmentHeader& first = headers.back();  // that is written here
  FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(state_file_->Write(state)));
  file_.reset();
  ForgetUnsynced();
  FULMAR_RETURN_IF_ERROR(FinalUnlessPassing(ReplaceSegments(files_, dir_, headers)));
  absl::StatusOr<std::unique_ptr<common::File>> file =
      files_.Open(SegmentPath(dir_, first.base), common::OpenMode::kReadWrite);
  if (!file.ok()) return FinalUnlessPassing(file.status());
  file_ = *std::move(file);
  base_ = first.base;
  chain_ = first.chain;
  Opened();
  state.replaced_by.reset();
  state.committed = {first.first_index.value - 1};
  state.committed_end = first.base;
  return FinalUnlessPassing(state_file_->Write(state));
}

absl::Status SegmentWriter::Roll(WriteJob::Roll& roll) {
  // A segment that is not the last one is durable as a whole: recovery relies on it.
  FULMAR_RETURN_IF_ERROR(Sync());
  roll.header.chain = chain_;
  const auto undo_rename = [&] { return files_.Rename(SegmentPath(dir_, roll.header.base), roll.spare_path); };
  FULMAR_ASSIGN_OR_RETURN(const bool is_spare, files_.Exists(roll.spare_path));
  if (!is_spare) FULMAR_RETURN_IF_ERROR(undo_rename());
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<common::File> file,
                          files_.Open(roll.spare_path, common::OpenMode::kReadWrite));
  const absl::Status turned = TurnIntoSegment(files_, *file, roll.spare_path, dir_, roll.header);
  // If the sync of the folder finds no space or no descriptor, the file takes its old name again, so that the next attempt does all
  // of it anew: what a failed sync left of the rename, nobody knows. If that fails, too, the next attempt begins with it.
  if (IsFullOrShort(turned)) undo_rename().IgnoreError();
  FULMAR_RETURN_IF_ERROR(turned);
  file_ = std::move(file);
  base_ = roll.header.base;
  Opened();
  return absl::OkStatus();
}

uint64_t SegmentWriter::LayOut(const WriteJob& job) {
  headers_.resize(job.entries.size() * kFrameHeaderBytes);
  pieces_.clear();
  const uint64_t begin = OffsetOf(job.entries.front().begin), bytes = OffsetOf(job.entries.back().end()) - begin;
  small_jobs_ = bytes <= kSmallJobBytes ? small_jobs_ + 1 : 0;
  Reserve(bytes);
  laid_out_ = begin % common::kBlockBytes;
  char* scratch = headers_.data();
  for (const Entry& entry : job.entries) {
    const size_t frame_bytes = kFrameHeaderBytes + entry.payload_bytes;
    const bool fits = pieces_.empty() && laid_out_ + frame_bytes <= blocks_.size();
    char* const out = fits ? blocks_.data() + laid_out_ : scratch;
    FrameHeader header{.position = entry.begin,
                       .index = entry.index,
                       .term = entry.term,
                       .time_ms = entry.time_ms,
                       .payload_bytes = entry.payload_bytes,
                       .payload_crc = SealAndCopy(entry, fits ? out + kFrameHeaderBytes : nullptr),
                       .chain = chain_,
                       .durable_lag = static_cast<uint32_t>(
                           std::min<int64_t>(entry.begin.value - job.durable_end.value,
                                             std::numeric_limits<uint32_t>::max())),
                       .record_count = entry.record_count,
                       .kind = entry.kind};
    EncodeFrameHeader(header, out);
    chain_ = header.crc;
    if (fits) {
      laid_out_ += frame_bytes;
      continue;
    }
    pieces_.emplace_back(out, kFrameHeaderBytes);
    if (entry.payload_bytes > 0) pieces_.push_back(entry.payload_view());
    scratch += kFrameHeaderBytes;
  }
  return bytes;
}

absl::Status SegmentWriter::WriteEntries(const WriteJob& job) {
  if (unsynced_lost_) FULMAR_RETURN_IF_ERROR(WriteUnsyncedAgain());
  // It comes again because its sync found no space: its entries were written just now.
  if (!unsynced_.empty() && job.entries.back().index <= unsynced_.back().index) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(PrepareAhead(job));
  const uint32_t chain = chain_;
  const uint64_t bytes = LayOut(job);
  if (!dirty_since_.has_value()) dirty_since_ = clock_.Steady();  // also when the write fails half way
  if (absl::Status written = WritePieces(OffsetOf(job.entries.front().begin)); !written.ok()) {
    chain_ = chain;  // the job may come again
    return written;
  }
  if (unsynced_.empty()) unsynced_chain_ = chain;
  unsynced_.insert(unsynced_.end(), job.entries.begin(), job.entries.end());
  dirty_bytes_ += bytes;
  dirty_records_ += job.records;
  return absl::OkStatus();
}

absl::Status SegmentWriter::WritePieces(uint64_t offset) {
  if (!KnowsTail(offset)) FULMAR_RETURN_IF_ERROR(LearnTail(offset));
  tail_end_ = 0;  // until all is written
  absl::Span<std::string_view> pieces = absl::MakeSpan(pieces_);
  uint64_t first = BlockFloor(offset);
  size_t filled = Fill(laid_out_, pieces);
  FULMAR_RETURN_IF_ERROR(file_->PWriteBlocks(first, WholeBlocks(filled)));
  while (!pieces.empty()) {
    first += filled;
    filled = Fill(0, pieces);
    FULMAR_RETURN_IF_ERROR(file_->PWriteBlocks(first, WholeBlocks(filled)));
  }
  KeepTail(first + filled, filled);
  return absl::OkStatus();
}

absl::Status SegmentWriter::LearnTail(uint64_t offset) {
  const size_t size = offset % common::kBlockBytes;
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file_->PRead(BlockFloor(offset), size, blocks_.data()));
  return got == size ? absl::OkStatus() : absl::DataLossError(absl::StrCat(file_->path(), " ends before byte ", offset, ", where its last entry does"));
}

void SegmentWriter::KeepTail(uint64_t offset, size_t bytes) {
  const char* const block = blocks_.data() + BlockFloor(bytes);
  std::copy(block, block + bytes % common::kBlockBytes, blocks_.data());
  tail_end_ = offset;
}

void SegmentWriter::Reserve(size_t bytes) {
  const size_t wanted = std::min<size_t>(bytes + 2 * common::kBlockBytes, kMostBufferBytes);
  if (wanted <= blocks_.size()) return;
  common::BlockBuffer larger((wanted + kBufferStepBytes - 1) / kBufferStepBytes * kBufferStepBytes);
  std::copy_n(blocks_.data(), common::kBlockBytes, larger.data());
  blocks_ = std::move(larger);
}

size_t SegmentWriter::Fill(size_t filled, absl::Span<std::string_view>& pieces) {
  while (!pieces.empty() && filled < blocks_.size()) {
    std::string_view& piece = pieces.front();
    const size_t taken = std::min(piece.size(), blocks_.size() - filled);
    std::copy_n(piece.data(), taken, blocks_.data() + filled);
    filled += taken;
    piece.remove_prefix(taken);
    if (piece.empty()) pieces.remove_prefix(1);
  }
  return filled;
}

std::string_view SegmentWriter::WholeBlocks(size_t filled) {
  const size_t size = BlockCeil(filled);
  std::fill(blocks_.data() + filled, blocks_.data() + size, '\0');
  return {blocks_.data(), size};
}

}  // namespace fulmar::log
