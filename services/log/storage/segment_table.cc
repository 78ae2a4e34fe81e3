#include "services/log/storage/segment_table.h"

#include <algorithm>
#include <utility>

#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"

namespace fulmar::log {
namespace {

uint64_t FileEndOf(const RecoveredSegment& segment) {
  return kSegmentHeaderBytes + static_cast<uint64_t>(segment.end.value - segment.header.base.value);
}

}  // namespace

SegmentTable::SegmentTable(std::string dir, const std::vector<RecoveredSegment>& recovered)
    : dir_(std::move(dir)), segments_(recovered.begin(), recovered.end()) {
  FULMAR_CHECK(!segments_.empty());
  // A header does not know that its file has grown since it was prepared.
  for (RecoveredSegment& segment : segments_)
    segment.header.file_bytes = std::max(segment.header.file_bytes, FileEndOf(segment));
}

const RecoveredSegment* SegmentTable::Find(LogPosition position) const {
  const auto behind =
      std::upper_bound(segments_.begin(), segments_.end(), position,
                       [](LogPosition at, const RecoveredSegment& segment) { return at < segment.header.base; });
  return behind == segments_.begin() ? nullptr : &*std::prev(behind);
}

const RecoveredSegment* SegmentTable::FindEntry(LogIndex index) const {
  const auto behind =
      std::upper_bound(segments_.begin(), segments_.end(), index,
                       [](LogIndex at, const RecoveredSegment& segment) { return at < segment.header.first_index; });
  return behind == segments_.begin() ? nullptr : &*std::prev(behind);
}

void SegmentTable::Extend(LogPosition end, int64_t time_ms) {
  RecoveredSegment& open = segments_.back();
  open.end = end;
  open.last_time_ms = time_ms;
  open.empty = false;
  // A frame that had to be written without a spare makes the file longer than it was prepared.
  open.header.file_bytes = std::max(open.header.file_bytes, FileEndWith(0));
}

uint64_t SegmentTable::FileEndWith(uint64_t frame_bytes) const { return FileEndOf(open()) + frame_bytes; }

void SegmentTable::Add(SegmentHeader header) {
  RecoveredSegment segment{.header = std::move(header)};
  segment.path = SegmentPath(dir_, segment.header.base);
  segment.end = segment.header.base;
  segment.last_time_ms = segment.header.previous_time_ms;
  segments_.push_back(std::move(segment));
}

std::vector<RecoveredSegment> SegmentTable::RemoveBelow(LogPosition position) {
  std::vector<RecoveredSegment> removed;
  while (segments_.size() > 1 && segments_.front().end <= position) {
    removed.push_back(std::move(segments_.front()));
    segments_.pop_front();
  }
  return removed;
}

std::vector<RecoveredSegment> SegmentTable::TruncateTo(LogPosition position, int64_t time_ms) {
  std::vector<RecoveredSegment> removed;
  // One that begins right there stays, empty: it knows what it is chained to.
  while (segments_.back().header.base > position) {
    removed.push_back(std::move(segments_.back()));
    segments_.pop_back();
  }
  segments_.back().end = position;
  segments_.back().last_time_ms = time_ms;
  segments_.back().empty = position == segments_.back().header.base;
  segments_.back().header.file_bytes = FileEndWith(0);
  return removed;
}

void SegmentTable::Replace(const std::vector<SegmentHeader>& headers) {
  segments_.clear();
  for (const SegmentHeader& header : headers) {
    if (!segments_.empty()) Extend(header.base, header.previous_time_ms);
    Add(header);
  }
}

std::vector<SegmentInfo> SegmentTable::Infos() const {
  std::vector<SegmentInfo> infos;
  infos.reserve(segments_.size());
  for (const RecoveredSegment& segment : segments_)
    infos.push_back({.base = segment.header.base,
                     .end = segment.end,
                     .first_index = segment.header.first_index,
                     .file_bytes = segment.header.file_bytes,
                     .last_entry_time = segment.empty ? absl::InfinitePast() : absl::FromUnixMillis(segment.last_time_ms),
                     .sealed = &segment != &segments_.back()});
  return infos;
}

uint64_t SegmentTable::file_bytes() const {
  uint64_t bytes = 0;
  for (const RecoveredSegment& segment : segments_) bytes += segment.header.file_bytes;
  return bytes;
}

}  // namespace fulmar::log
