#include "services/log/storage/segment_repair.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/files/block_buffer.h"

namespace fulmar::log {
namespace {

uint64_t OffsetIn(const RecoveredSegment& segment, LogPosition position) {
  return kSegmentHeaderBytes + static_cast<uint64_t>(position.value - segment.header.base.value);
}

bool IsFaultOfFile(const absl::Status& status) { return absl::IsDataLoss(status) || absl::IsNotFound(status); }

// Nothing: no sound header of this position lies there.
std::optional<FrameHeader> FrameHeaderAt(const common::File& file, const RecoveredSegment& segment,
                                         LogPosition position) {
  char bytes[kFrameHeaderBytes];
  const size_t got = file.PRead(OffsetIn(segment, position), sizeof(bytes), bytes).value_or(0);
  const std::optional<FrameHeader> header = ParseFrameHeader({bytes, got});
  return header.has_value() && header->position == position ? header : std::nullopt;
}

// The chain by which whatever lies at `position` refers to the frame before. If that is damaged too, any will do.
uint32_t ChainAt(common::Files& files, const common::File& file, const RecoveredSegment& segment, LogPosition position,
                 const Sequel& sequel) {
  if (position == segment.end && !sequel.next_segment.empty()) {
    const auto next = files.Open(sequel.next_segment, common::OpenMode::kRead);
    const absl::StatusOr<SegmentHeader> header = next.ok() ? ReadSegmentHeader(**next) : next.status();
    return header.ok() ? header->chain : sequel.writer_chain;
  }
  const std::optional<FrameHeader> header = FrameHeaderAt(file, segment, position);
  return header.has_value() ? header->chain : sequel.writer_chain;
}

// The durable lag is the one field of a frame in which replicas differ, and the chain of all later frames depends on
// it. A CRC is linear, so exactly one of its 2^32 values gives the header a certain checksum, and elimination finds it.
// That is the lost value, unless the header before was lost too. Any value is true of a frame that is durable.
void ChooseDurableLag(FrameHeader& header, uint32_t wanted_crc) {
  struct Change {
    uint32_t of_crc = 0, of_lag = 0;
  };
  const auto crc_with = [&header](uint32_t lag) {
    char bytes[kFrameHeaderBytes];
    header.durable_lag = lag;
    EncodeFrameHeader(header, bytes);
    return header.crc;
  };
  std::array<Change, 33> by_width{};  // Each at the width of its change of the checksum.
  const auto slot_of = [&by_width](Change change) -> Change& {
    return by_width[static_cast<size_t>(std::bit_width(change.of_crc))];
  };
  const auto reduce = [&slot_of](Change change) {
    while (slot_of(change).of_crc != 0) {
      const Change known = slot_of(change);
      change = {change.of_crc ^ known.of_crc, change.of_lag ^ known.of_lag};
    }
    return change;
  };
  const uint32_t without_lag = crc_with(0);
  for (uint32_t bit = 1; bit != 0; bit <<= 1) {
    const Change change = reduce({crc_with(bit) ^ without_lag, bit});
    slot_of(change) = change;
  }
  crc_with(reduce({wanted_crc ^ without_lag, 0}).of_lag);
}

// Takes the first frame off `copy`. Nothing: it is not whole, or does not belong at the cursor.
std::optional<ScannedFrame> TakeFrame(std::string_view& copy, const LogCursor& cursor) {
  const std::optional<FrameHeader> header = ParseFrameHeader(copy);
  if (!header.has_value() || header->position != cursor.position || header->index != cursor.next_index ||
      header->term < cursor.term)
    return std::nullopt;
  const std::string_view payload = copy.substr(kFrameHeaderBytes, header->payload_bytes);
  if (payload.size() != header->payload_bytes || common::Crc32c(payload) != header->payload_crc) return std::nullopt;
  copy.remove_prefix(kFrameHeaderBytes + payload.size());
  return ScannedFrame{*header, payload};
}

// Writes only the blocks that differ. It writes them whole and past the page cache, as the log's writer does: a cached
// page that went to the disk later could overwrite the end of the open segment.
absl::Status WriteOver(common::File& file, uint64_t offset, std::string_view bytes) {
  const common::BlockBuffer block(common::kBlockBytes);
  while (!bytes.empty()) {
    const size_t skip = offset % common::kBlockBytes;
    const std::string_view part = bytes.substr(0, common::kBlockBytes - skip);
    std::memset(block.data(), 0, block.size());
    const absl::Status read = file.PRead(offset - skip, block.size(), block.data()).status();
    if (part.size() < block.size()) FULMAR_RETURN_IF_ERROR(read);
    if (!read.ok() || std::string_view(block.data() + skip, part.size()) != part) {
      part.copy(block.data() + skip, part.size());
      FULMAR_RETURN_IF_ERROR(file.PWriteBlocks(offset - skip, {block.data(), block.size()}));
    }
    offset += part.size();
    bytes.remove_prefix(part.size());
  }
  return file.Sync();
}

}  // namespace

absl::StatusOr<CheckedPart> CheckPart(common::Files& files, const RecoveredSegment& segment,
                                      std::optional<LogCursor> from, LogIndex last, int64_t bytes) {
  CheckedPart part;
  const auto file = files.Open(segment.path, common::OpenMode::kRead);
  if (!from.has_value() || !file.ok()) {
    const absl::StatusOr<SegmentHeader> header = file.ok() ? ReadSegmentHeader(**file) : file.status();
    if (!header.ok() && !IsFaultOfFile(header.status())) return header.status();
    from = LogCursor::AtBeginOf(segment.header);
    from->chain = header.ok() ? std::optional(header->chain) : std::nullopt;  // Memory does not always have it.
    if (!header.ok())
      part.found.push_back({true, *from, from->position, absl::DataLossError(header.status().message())});
    if (!file.ok()) return part;
  }
  const LogPosition enough{from->position.value + bytes};
  FrameScanner scanner(**file, segment.header.base, *from);
  scanner.ReadAheadUpTo(std::min(segment.end, enough));
  while (scanner.cursor().position < segment.end && scanner.cursor().next_index <= last) {
    if (scanner.cursor().position >= enough) {
      part.next = scanner.cursor();
      break;
    }
    const LogCursor at = scanner.cursor();
    const absl::Status read = NextFrame(**file, scanner).status();
    if (read.ok()) continue;
    if (!absl::IsDataLoss(read)) return read;
    const bool goes_on = scanner.SkipDamage().value_or(false);
    part.found.push_back({false, at, goes_on ? std::min(scanner.cursor().position, segment.end) : segment.end, read});
    if (!goes_on) break;
  }
  return part;
}

absl::StatusOr<std::string> CopyFrames(common::Files& files, const RecoveredSegment& segment, LogCursor from,
                                       LogIndex last, int64_t bytes) {
  FULMAR_ASSIGN_OR_RETURN(const auto file, files.Open(segment.path, common::OpenMode::kRead));
  const LogPosition end = std::min(segment.end, {from.position.value + bytes});
  FrameScanner scanner(*file, segment.header.base, from);
  scanner.ReadAheadUpTo(end);
  std::string copy;
  while (scanner.cursor().position < end && scanner.cursor().next_index <= last) {
    absl::StatusOr<ScannedFrame> frame = NextFrame(*file, scanner);
    if (!frame.ok() && copy.empty()) return frame.status();
    if (!frame.ok()) break;
    AppendFrame(*frame, copy);
  }
  return copy;
}

absl::StatusOr<LogCursor> RepairFrames(common::Files& files, const RecoveredSegment& segment, const Damage& damage,
                                       std::string_view copy, LogIndex last, const Sequel& sequel) {
  FULMAR_ASSIGN_OR_RETURN(const auto file, files.Open(segment.path, common::OpenMode::kReadWrite));
  // The file may have become a stub, or its header may wait for its own repair.
  const absl::StatusOr<SegmentHeader> head = ReadSegmentHeader(*file);
  if (!head.ok()) return absl::FailedPreconditionError(head.status().message());
  LogCursor from = damage.at;
  if (from.position == head->base) from.chain = head->chain;

  LogCursor cursor = from;
  std::string frames;
  while (cursor.position < damage.end && cursor.next_index <= last) {
    std::optional<ScannedFrame> frame = TakeFrame(copy, cursor);
    if (!frame.has_value() || frame->header.end() > damage.end) break;
    FrameHeader& header = frame->header;
    const std::optional<FrameHeader> own = FrameHeaderAt(*file, segment, cursor.position);
    if (own.has_value() && (own->term != header.term || own->payload_crc != header.payload_crc)) break;
    header.chain = cursor.chain.value_or(0);
    if (own.has_value() && own->chain == header.chain) {
      header = *own;
    } else {
      ChooseDurableLag(header, ChainAt(files, *file, segment, header.end(), sequel));
    }
    AppendFrame(*frame, frames);
    cursor.Pass(header);
  }
  if (frames.empty())
    return absl::InvalidArgumentError(absl::StrCat("the copy does not fit entry ", from.next_index.value));
  FULMAR_RETURN_IF_ERROR(WriteOver(*file, OffsetIn(segment, from.position), frames));

  FrameScanner scanner(*file, segment.header.base, from);
  scanner.ReadAheadUpTo(cursor.position);
  while (scanner.cursor().position < cursor.position) FULMAR_RETURN_IF_ERROR(NextFrame(*file, scanner).status());
  return cursor;
}

absl::Status RepairHeader(common::Files& files, const RecoveredSegment& segment) {
  FULMAR_ASSIGN_OR_RETURN(const auto file, files.Open(segment.path, common::OpenMode::kReadWrite));
  // This also proves that the file is no stub.
  const std::optional<FrameHeader> first = FrameHeaderAt(*file, segment, segment.header.base);
  if (!first.has_value()) return absl::DataLossError(absl::StrCat(segment.path, " has no sound first entry either"));
  SegmentHeader header = segment.header;
  header.chain = first->chain;
  FULMAR_RETURN_IF_ERROR(WriteOver(*file, 0, EncodeSegmentHeader(header)));
  return ReadSegmentHeader(*file).status();
}

}  // namespace fulmar::log
