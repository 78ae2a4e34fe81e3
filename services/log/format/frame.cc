#include "services/log/format/frame.h"

#include <algorithm>
#include <cstring>
#include <limits>

#include "absl/strings/str_cat.h"
#include "services/common/base/prefetch.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/log/format/coding.h"

namespace fulmar::log {
namespace {

using common::Crc32c;
using common::Crc32cExtend;

constexpr uint64_t kSegmentMagic = 0x31474F4C4D4C5546;  // "FULMLOG1"
constexpr uint32_t kFrameMagic = 0x4D52464C;            // "LFRM"

// Offsets in the segment header block.
constexpr size_t kSegVersion = 8, kSegCrc = 12, kSegBase = 16, kSegFirstIndex = 24, kSegPreviousTerm = 32,
                 kSegPreviousTime = 40, kSegFileBytes = 48, kSegChain = 56, kSegNameBytes = 60, kSegName = 64;

// Offsets in a frame header. The checksum covers everything behind itself.
constexpr size_t kFrCrc = 4, kFrPosition = 8, kFrIndex = 16, kFrTerm = 24, kFrTime = 32, kFrPayloadBytes = 40,
                 kFrPayloadCrc = 44, kFrChain = 48, kFrDurableLag = 52, kFrRecordCount = 56, kFrKind = 60;

// Offsets in a record header. The checksum covers everything behind itself and the body.
constexpr size_t kRecLength = 4, kRecType = 8;

uint32_t SegmentCrc(std::string_view block) {
  constexpr std::string_view kNoCrc("\0\0\0\0", 4);
  return Crc32cExtend(Crc32cExtend(Crc32c(block.substr(0, kSegCrc)), kNoCrc), block.substr(kSegCrc + 4));
}

// A large payload has left the processor's cache, and waiting for memory takes longer than its checksums. So it is read in short steps, each of
// which asks for the bytes one page ahead. The second checksum, that of the frame, is then almost free.
constexpr size_t kStepBytes = 1536;
constexpr size_t kAheadBytes = 4096;

[[gnu::always_inline]] inline void PrefetchAheadOf(std::string_view bytes, size_t offset, size_t size = kStepBytes) {
  if (offset + kAheadBytes < bytes.size()) common::Prefetch(bytes.substr(offset + kAheadBytes, size));
}

// Of the record that has the first `size` of `bytes`.
// The position is part of a record's checksum: bytes that were right somewhere else are not right here.
uint32_t RecordCrc(std::string_view bytes, size_t size, LogPosition position) {
  uint32_t crc = ChecksumAt(0, position);
  for (size_t at = kRecLength; at < size; at += kStepBytes) {
    const size_t step = std::min(size - at, kStepBytes);
    PrefetchAheadOf(bytes, at, step);
    crc = Crc32cExtend(crc, bytes.substr(at, step));
  }
  return crc;
}

// Seals the record at `offset` of a payload that begins at `position`. Returns where the record ends.
[[gnu::flatten]] size_t SealRecordAt(char* payload, size_t size, LogPosition position, size_t offset) {
  const size_t record_bytes = kRecordHeaderBytes + Get<uint32_t>(payload + offset + kRecLength);
  FULMAR_CHECK(offset + record_bytes <= size, absl::StrCat("record at ", offset, " of ", size));
  const LogPosition at{position.value + static_cast<int64_t>(offset)};
  Put<uint32_t>(payload + offset, RecordCrc({payload + offset, size - offset}, record_bytes, at));
  return offset + record_bytes;
}

// False: lengths do not add up.
template <class Visit>
bool ForEachRecord(std::string_view payload, Visit visit) {
  size_t offset = 0;
  while (offset < payload.size()) {
    if (payload.size() - offset < kRecordHeaderBytes) return false;
    const char* in = payload.data() + offset;
    const uint32_t length = Get<uint32_t>(in + kRecLength);
    const uint32_t type = Get<uint32_t>(in + kRecType);
    if (length > payload.size() - offset - kRecordHeaderBytes || type > 0xFF) return false;
    // Each length would be a cache miss of its own. Neighbours often have the same size, so guess where a later one is.
    __builtin_prefetch(payload.data() + std::min(offset + 12 * (kRecordHeaderBytes + length) + kRecLength, payload.size()));
    visit(RecordView{static_cast<RecordType>(type), static_cast<uint32_t>(offset),
                     payload.substr(offset + kRecordHeaderBytes, length)});
    offset += kRecordHeaderBytes + length;
  }
  return true;
}

bool FitsLog(int64_t value) { return value >= 0 && value <= std::numeric_limits<int64_t>::max() / 2; }

}  // namespace

std::string EncodeSegmentHeader(const SegmentHeader& header) {
  FULMAR_CHECK(header.shard_name.size() <= kMaxShardNameBytes, header.shard_name);
  std::string block(kSegmentHeaderBytes, '\0');
  char* out = block.data();
  Put<uint64_t>(out, kSegmentMagic);
  Put<uint32_t>(out + kSegVersion, kFormatVersion);
  Put<int64_t>(out + kSegBase, header.base.value);
  Put<int64_t>(out + kSegFirstIndex, header.first_index.value);
  Put<int64_t>(out + kSegPreviousTerm, header.previous_term.value);
  Put<int64_t>(out + kSegPreviousTime, header.previous_time_ms);
  Put<uint64_t>(out + kSegFileBytes, header.file_bytes);
  Put<uint32_t>(out + kSegChain, header.chain);
  Put<uint32_t>(out + kSegNameBytes, static_cast<uint32_t>(header.shard_name.size()));
  std::copy(header.shard_name.begin(), header.shard_name.end(), out + kSegName);
  Put<uint32_t>(out + kSegCrc, SegmentCrc(block));
  return block;
}

absl::StatusOr<SegmentHeader> ParseSegmentHeader(std::string_view block) {
  if (block.size() < kSegmentHeaderBytes) return absl::DataLossError("segment header is cut off");
  block = block.substr(0, kSegmentHeaderBytes);
  const char* in = block.data();
  if (Get<uint64_t>(in) != kSegmentMagic) return absl::DataLossError("segment header has no magic number");
  if (const uint32_t stored = Get<uint32_t>(in + kSegCrc), computed = SegmentCrc(block); stored != computed)
    return absl::DataLossError(
        absl::StrCat("segment header has checksum ", absl::Hex(stored), ", its bytes give ", absl::Hex(computed)));
  if (const uint32_t version = Get<uint32_t>(in + kSegVersion); version != kFormatVersion)
    return absl::FailedPreconditionError(
        absl::StrCat("segment has format version ", version, ", this build knows ", kFormatVersion));

  SegmentHeader header;
  header.base.value = Get<int64_t>(in + kSegBase);
  header.first_index.value = Get<int64_t>(in + kSegFirstIndex);
  header.previous_term.value = Get<int64_t>(in + kSegPreviousTerm);
  header.previous_time_ms = Get<int64_t>(in + kSegPreviousTime);
  header.file_bytes = Get<uint64_t>(in + kSegFileBytes);
  header.chain = Get<uint32_t>(in + kSegChain);
  const uint32_t name_bytes = Get<uint32_t>(in + kSegNameBytes);
  if (!FitsLog(header.base.value) || !FitsLog(header.first_index.value) || header.first_index.value == 0 ||
      !FitsLog(header.previous_term.value) || name_bytes > kMaxShardNameBytes)
    return absl::DataLossError("segment header has impossible values");
  header.shard_name = std::string(block.substr(kSegName, name_bytes));
  return header;
}

void EncodeFrameHeader(FrameHeader& header, char* out) {
  Put<uint32_t>(out, kFrameMagic);
  Put<int64_t>(out + kFrPosition, header.position.value);
  Put<int64_t>(out + kFrIndex, header.index.value);
  Put<int64_t>(out + kFrTerm, header.term.value);
  Put<int64_t>(out + kFrTime, header.time_ms);
  Put<uint32_t>(out + kFrPayloadBytes, header.payload_bytes);
  Put<uint32_t>(out + kFrPayloadCrc, header.payload_crc);
  Put<uint32_t>(out + kFrChain, header.chain);
  Put<uint32_t>(out + kFrDurableLag, header.durable_lag);
  Put<uint32_t>(out + kFrRecordCount, header.record_count);
  Put<uint32_t>(out + kFrKind, static_cast<uint32_t>(header.kind));  // three zero bytes behind it
  header.crc = Crc32c({out + kFrPosition, kFrameHeaderBytes - kFrPosition});
  Put<uint32_t>(out + kFrCrc, header.crc);
}

std::optional<FrameHeader> ParseFrameHeader(std::string_view bytes) {
  if (bytes.size() < kFrameHeaderBytes) return std::nullopt;
  const char* in = bytes.data();
  if (Get<uint32_t>(in) != kFrameMagic) return std::nullopt;
  FrameHeader header;
  header.crc = Get<uint32_t>(in + kFrCrc);
  if (header.crc != Crc32c({in + kFrPosition, kFrameHeaderBytes - kFrPosition})) return std::nullopt;
  header.position.value = Get<int64_t>(in + kFrPosition);
  header.index.value = Get<int64_t>(in + kFrIndex);
  header.term.value = Get<int64_t>(in + kFrTerm);
  header.time_ms = Get<int64_t>(in + kFrTime);
  header.payload_bytes = Get<uint32_t>(in + kFrPayloadBytes);
  header.payload_crc = Get<uint32_t>(in + kFrPayloadCrc);
  header.chain = Get<uint32_t>(in + kFrChain);
  header.durable_lag = Get<uint32_t>(in + kFrDurableLag);
  header.record_count = Get<uint32_t>(in + kFrRecordCount);
  const uint32_t kind = Get<uint32_t>(in + kFrKind);
  if (kind > static_cast<uint32_t>(EntryKind::kTermStart)) return std::nullopt;
  header.kind = static_cast<EntryKind>(kind);
  if (!FitsLog(header.position.value) || !FitsLog(header.index.value) || header.index.value == 0 ||
      !FitsLog(header.term.value) || header.payload_bytes > kMaxPayloadBytes)
    return std::nullopt;
  return header;
}

void PutRecordHeader(char* out, RecordType type, uint32_t body_bytes) {
  Put<uint32_t>(out, 0);
  Put<uint32_t>(out + kRecLength, body_bytes);
  Put<uint32_t>(out + kRecType, static_cast<uint32_t>(type));  // three zero bytes behind it
}

uint32_t SealRecords(char* payload, size_t size, LogPosition position, char* out) {
  uint32_t crc = 0;
  for (size_t at = 0, sealed = 0; at < size; at += kStepBytes) {
    const std::string_view step = std::string_view(payload, size).substr(at, kStepBytes);
    while (sealed < at + step.size()) sealed = SealRecordAt(payload, size, position, sealed);
    if (out != nullptr) PrefetchAheadOf({out, size}, at);
    crc = Crc32cExtend(crc, step);
    // Not memcpy, which g++ turns into a slow `rep movsq` when it knows a limit of the size.
    if (out != nullptr) std::memmove(out + at, step.data(), step.size());
  }
  return crc;
}

uint32_t ChecksumAt(uint32_t payload_crc, LogPosition position) {
  char bytes[8];
  Put<int64_t>(bytes, position.value);
  return Crc32cExtend(payload_crc, {bytes, sizeof(bytes)});
}

std::optional<RecordView> ParseRecord(std::string_view bytes, LogPosition position) {
  if (bytes.size() < kRecordHeaderBytes) return std::nullopt;
  const uint32_t length = Get<uint32_t>(bytes.data() + kRecLength);
  const uint32_t type = Get<uint32_t>(bytes.data() + kRecType);
  if (length > bytes.size() - kRecordHeaderBytes || type > 0xFF) return std::nullopt;
  const std::string_view record = bytes.substr(0, kRecordHeaderBytes + length);
  if (Get<uint32_t>(record.data()) != RecordCrc(record, record.size(), position)) return std::nullopt;
  return RecordView{static_cast<RecordType>(type), 0, record.substr(kRecordHeaderBytes)};
}

bool BeginsWithRecordOf(std::string_view bytes, uint32_t body_bytes) {
  return bytes.size() >= kRecordHeaderBytes + body_bytes && Get<uint32_t>(bytes.data() + kRecLength) == body_bytes;
}

bool SplitRecords(std::string_view payload, uint32_t record_count, std::vector<RecordView>& out) {
  out.clear();
  return ForEachRecord(payload, [&](const RecordView& record) { out.push_back(record); }) && out.size() == record_count;
}

std::optional<CheckedPayload> CheckPayload(std::string_view payload, LogPosition position, std::optional<uint32_t> sent) {
  CheckedPayload checked{.crc = Crc32c(payload)};
  bool right = !sent.has_value() || *sent == ChecksumAt(checked.crc, position);
  const bool split = ForEachRecord(payload, [&](const RecordView& record) {
    ++checked.records;
    if (!sent.has_value()) right = right && ParseRecord(payload.substr(record.offset), {position.value + record.offset}).has_value();
  });
  return split && right ? std::optional(checked) : std::nullopt;
}

}  // namespace fulmar::log
