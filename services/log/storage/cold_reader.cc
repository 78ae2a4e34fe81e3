#include "services/log/storage/cold_reader.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/storage/recovery.h"

namespace fulmar::log {
namespace {

constexpr size_t kMostNeighbours = 64, kMostInOneRun = 1024;  // a run costs one system call, however long it is
constexpr int64_t kNearBytes = 1 << 20;  // one block of object storage, or some reads ahead of the system

absl::StatusOr<common::SharedBytes> ReadRecord(const ColdReader::Segment& segment, const common::File& file, uint64_t file_bytes,
                                               LogPosition position, uint32_t length) {
  const uint64_t offset = kSegmentHeaderBytes + static_cast<uint64_t>(position.value - segment.base.value);
  const size_t size = kRecordHeaderBytes + length;
  // The length is what an index says: a wrong one must not make us allocate for it.
  if (offset > file_bytes || size > file_bytes - offset)
    return absl::DataLossError(absl::StrCat(segment.path, " has ", file_bytes, " bytes and cannot hold a record of ", length, " bytes at byte ",
                                            offset, " (position ", position.value, ")"));
  std::shared_ptr<char[]> bytes = std::make_shared_for_overwrite<char[]>(size);
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file.PRead(offset, size, bytes.get()));
  const std::optional<RecordView> record = ParseRecord({bytes.get(), got}, position);
  if (!record.has_value() || record->body.size() != length)
    return absl::DataLossError(absl::StrCat(segment.path, " is damaged at byte ", offset, " (position ", position.value,
                                            "): no valid record of ", length, " bytes"));
  return common::SharedBytes(std::move(bytes), record->body);
}

using Places = std::span<const ColdReader::Neighbours::Place>;

// With at most a frame header between them.
bool ComesRightAfter(const ColdReader::Neighbours::Place& before, LogPosition position) {
  const int64_t gap = position.value - before.position.value - int64_t{kRecordHeaderBytes} - before.length;
  return gap >= 0 && gap <= int64_t{kFrameHeaderBytes};
}

// The places from the first on whose records follow each other.
Places LeadingRun(Places places) {
  size_t count = 1;
  while (count < places.size() && ComesRightAfter(places[count - 1], places[count].position) && places[count].length <= kNearBytes) ++count;
  return places.first(count);
}

// Reads a run with one call, and adds its bodies up to the first that is not sound. Returns how many.
size_t ReadRun(const ColdReader::Segment& segment, const common::File& file, Places run, std::vector<absl::StatusOr<common::SharedBytes>>& bodies) {
  const int64_t begin = run.front().position.value;
  const size_t size = static_cast<size_t>(run.back().position.value - begin) + kRecordHeaderBytes + run.back().length;
  const std::shared_ptr<char[]> bytes = std::make_shared_for_overwrite<char[]>(size);
  if (file.PRead(kSegmentHeaderBytes + static_cast<uint64_t>(begin - segment.base.value), size, bytes.get()).value_or(0) != size) return 0;
  size_t sound = 0;
  for (const auto& [position, length] : run) {
    const std::optional<RecordView> record = ParseRecord({bytes.get() + (position.value - begin), kRecordHeaderBytes + length}, position);
    if (!record.has_value() || record->body.size() != length) break;
    bodies.emplace_back(common::SharedBytes(bytes, record->body));
    ++sound;
  }
  return sound;
}

}  // namespace

absl::StatusOr<std::shared_ptr<const common::File>> ColdReader::FileOf(const Segment& segment) {
  absl::MutexLock lock(&mutex_);
  const auto found = std::find_if(open_.begin(), open_.end(),
                                  [&](const OpenFile& open) { return open.base == segment.base; });
  if (found != open_.end()) {
    open_.splice(open_.begin(), open_, found);
    return open_.front().file;
  }
  FULMAR_ASSIGN_OR_RETURN(std::shared_ptr<const common::File> file,
                          files_.Open(segment.path, common::OpenMode::kRead));
  open_.push_front({segment.base, file});
  if (open_.size() > kMaxOpenFiles) open_.pop_back();
  return file;
}

void ColdReader::Forget(LogPosition base) {
  absl::MutexLock lock(&mutex_);
  open_.remove_if([&](const OpenFile& open) { return open.base == base; });
}

void ColdReader::ForgetAll() {
  absl::MutexLock lock(&mutex_);
  open_.clear();
}

bool ColdReader::Neighbours::Takes(LogPosition segment_base, LogPosition position) const {
  // Many callers may want the same large record, and each gets a copy.
  if (position <= places.back().position && std::ssize(places) * places.back().length > kNearBytes) return false;
  const size_t most = ComesRightAfter(places.back(), position) ? kMostInOneRun : kMostNeighbours;
  return segment_base == segment.base && places.size() < most && std::abs(position.value - places.front().position.value) < kNearBytes;
}

std::vector<absl::StatusOr<common::SharedBytes>> ColdReader::ReadRecords(const Neighbours& records) {
  const absl::StatusOr<std::shared_ptr<const common::File>> file = FileOf(records.segment);
  const absl::StatusOr<uint64_t> file_bytes = file.ok() ? (*file)->Size() : file.status();
  std::vector<absl::StatusOr<common::SharedBytes>> bodies;
  bodies.reserve(records.places.size());
  if (!file_bytes.ok()) bodies.assign(records.places.size(), file_bytes.status());
  while (bodies.size() < records.places.size()) {
    const Places run = LeadingRun(Places(records.places).subspan(bodies.size()));
    const size_t read = run.size() > 1 ? ReadRun(records.segment, **file, run, bodies) : 0;
    // One by one, so that each gets its own error.
    for (const auto& [position, length] : run.subspan(read)) bodies.push_back(ReadRecord(records.segment, **file, *file_bytes, position, length));
  }
  return bodies;
}

absl::StatusOr<ColdReader::Run> ColdReader::ReadEntries(const Segment& segment, LogCursor from, LogIndex first, LogIndex last,
                                                        int64_t max_bytes) {
  FULMAR_ASSIGN_OR_RETURN(const std::shared_ptr<const common::File> file, FileOf(segment));
  FrameScanner scanner(*file, segment.base, from);
  Run run{.previous_term = from.term, .previous_time_ms = from.time_ms};
  int64_t bytes = 0;
  while (scanner.cursor().next_index <= last && bytes < max_bytes) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<ScannedFrame> frame, scanner.Next());
    if (!frame.has_value()) break;  // perhaps the end of the segment: what is here is an answer
    const FrameHeader& header = frame->header;
    if (header.index < first) {
      run.previous_term = header.term;
      run.previous_time_ms = header.time_ms;
      continue;
    }
    Entry entry{.index = header.index,
                .term = header.term,
                .kind = header.kind,
                .record_count = header.record_count,
                .time_ms = header.time_ms,
                .begin = header.position,
                .payload = scanner.Keep(*frame),
                .payload_bytes = header.payload_bytes,
                .checksum = header.payload_crc,
                .memory_bytes = header.payload_bytes};
    if (run.entries.empty()) scanner.ReadAheadUpTo({header.position.value + max_bytes});
    bytes += static_cast<int64_t>(kFrameHeaderBytes) + header.payload_bytes;
    run.entries.push_back(std::move(entry));
  }
  if (run.entries.empty()) return DamageAt(segment.path, scanner, "no valid entry");
  run.next = scanner.cursor();
  return run;
}

}  // namespace fulmar::log
