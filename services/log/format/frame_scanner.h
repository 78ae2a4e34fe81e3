#ifndef FULMAR_LOG_FRAME_SCANNER_H_
#define FULMAR_LOG_FRAME_SCANNER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/base/ids.h"
#include "services/common/files/files.h"
#include "services/log/format/frame.h"

namespace fulmar::log {

// Where in a log a walk over frames stands: what the next frame must fit to.
struct LogCursor {
  LogPosition position;          // of the next frame
  LogIndex next_index;
  Term term;                     // of the frame before
  int64_t time_ms = 0;           // of the frame before
  std::optional<uint32_t> chain;  // checksum of the frame before; nullopt: unknown, not checked

  static LogCursor AtBeginOf(const SegmentHeader& header);
  // Of a segment that begins here.
  SegmentHeader ToHeader(std::string shard_name, uint64_t file_bytes) const;
  void Pass(const FrameHeader& frame);
};

struct ScannedFrame {
  FrameHeader header;
  std::string_view payload;  // valid until the next call
};

// Its bytes; sets header.crc.
void AppendFrame(ScannedFrame& frame, std::string& out);

// Walks the frames of one segment file in order, each fully verified: header and payload checksum, position, index,
// term and chain, and that the payload splits into its records.
// Borrows: the file, which outlives it. Blocking; one thread at a time.
class FrameScanner {
 public:
  // `base`: position of the file's first frame.
  FrameScanner(const common::File& file, LogPosition base, LogCursor cursor);

  // The next frame; nullopt when what lies at cursor().position is not one. Errors: as PRead.
  absl::StatusOr<std::optional<ScannedFrame>> Next();

  // The payload of the last frame, to keep it. It keeps all that was read with it, and must not be changed.
  std::shared_ptr<char[]> Keep(const ScannedFrame& frame) const { return {buffer_, const_cast<char*>(frame.payload.data())}; }
  // Beyond this position, nothing is read before it is needed.
  void ReadAheadUpTo(LogPosition position) { ahead_up_to_ = OffsetOf(position); }

  const LogCursor& cursor() const { return cursor_; }
  uint64_t OffsetOf(LogPosition position) const {
    return kSegmentHeaderBytes + static_cast<uint64_t>(position.value - base_.value);
  }

  // After Next() gave nullopt: the first frame behind the cursor that was laid out when the bytes at the cursor were
  // already known to be durable. If there is one, the cursor stands on damage; if not, on the end (perhaps torn).
  absl::StatusOr<std::optional<FrameHeader>> FindProofOfDamage();

  // After Next() gave nullopt: the header at the cursor, if it is sound and fits. Then only its payload is damaged.
  absl::StatusOr<std::optional<FrameHeader>> HeaderAtCursor();
  // After Next() gave nullopt: moves the cursor past the damaged frame, or to the next sound header. False: none follows.
  absl::StatusOr<bool> SkipDamage();

  // Whether anything but zeros lies where the next frame header would: a torn frame, or one of the file's earlier life.
  absl::StatusOr<bool> HasBytesAtCursor();

 private:
  // The first sound header from the cursor on that lies at its own position, and is `wanted`.
  absl::StatusOr<std::optional<FrameHeader>> FindHeader(absl::FunctionRef<bool(const FrameHeader&)> wanted);
  // Bytes of the file from `offset`, at most `size` of them, fewer only at its end. Valid until the next call.
  absl::StatusOr<std::string_view> Fetch(uint64_t offset, size_t size);

  const common::File& file_;
  const LogPosition base_;
  LogCursor cursor_;
  std::optional<uint64_t> file_bytes_;
  std::vector<RecordView> records_;  // scratch
  uint64_t ahead_up_to_ = UINT64_MAX;
  std::shared_ptr<char[]> buffer_;
  size_t buffer_capacity_ = 0;
  uint64_t buffer_offset_ = 0;
  size_t buffer_size_ = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_FRAME_SCANNER_H_
