#include "services/index/rows/queue_rows.h"

#include <algorithm>
#include <cstddef>
#include <limits>

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::index {
namespace {

constexpr uint64_t kRunMark = uint64_t{1} << 63;  // no position has this bit
constexpr size_t kRunCountAt = 8;
constexpr uint8_t kNewGap = 1, kNewLength = 2, kNewTag = 4, kNewTime = 8, kNewGroup = 16, kNewHeld = 32, kNewKey = 64;
constexpr uint8_t kAllRunFlags = 127;

// Sums and differences are unsigned, so that any numbers wrap around instead of overflowing.
uint64_t BitsOf(int64_t number) { return static_cast<uint64_t>(number); }
uint64_t EndOfBody(const QueueEntry& entry) { return BitsOf(entry.position.value) + entry.length; }

// Turns `entry` and `gap` into those of the next offset.
[[gnu::flatten]] void ReadNextOfRun(ByteReader& in, QueueEntry& entry, uint64_t& gap) {
  const uint8_t flags = in.U8();
  ++entry.offset;
  if ((flags & kNewGap) != 0) gap = in.Varint();
  entry.position.value = static_cast<int64_t>(EndOfBody(entry) + gap);
  const uint64_t length = (flags & kNewLength) != 0 ? in.Varint() : entry.length;
  entry.length = static_cast<uint32_t>(length);
  if ((flags & kNewTag) != 0) entry.tag_hash = in.U32();
  if ((flags & kNewTime) != 0) {
    entry.store_time_ms = static_cast<int64_t>(BitsOf(entry.store_time_ms) + BitsOf(in.SignedVarint()));
  }
  if ((flags & kNewGroup) != 0) entry.group = in.U64();
  if ((flags & kNewHeld) != 0) entry.held = static_cast<int64_t>(BitsOf(entry.held) + BitsOf(in.SignedVarint()));
  if ((flags & kNewKey) != 0) entry.key = in.U64();
  if (flags > kAllRunFlags || (entry.position.value | entry.held) < 0 || length != entry.length) in.Fail();
}

}  // namespace

bool IsRun(std::string_view value) { return (ByteReader(value).U64() & kRunMark) != 0; }

std::string EndOfRowsBelow(QueueId queue, int64_t to) {
  constexpr int64_t kReach = kMaxRunEntries - 1;
  return QueueEntryKey(queue, std::min(to, std::numeric_limits<int64_t>::max() - kReach) + kReach);
}

absl::Status ForEachEntryOfRow(std::string_view key, std::string_view value,
                               absl::FunctionRef<bool(const QueueEntry&)> visit) {
  if (!IsRun(value)) {
    FULMAR_ASSIGN_OR_RETURN(const QueueEntry single, DecodeQueueEntry(key, value));
    visit(single);
    return absl::OkStatus();
  }
  if (key.size() != kQueueEntryKeyBytes || key[0] != kQueueEntryKind) {
    return absl::DataLossError("run of queue entries: impossible key");
  }
  const auto last = static_cast<int64_t>(ReadBigEndian64(key.substr(kQueueEntryPrefixBytes)));
  ByteReader in(value);
  QueueEntry entry;
  entry.position.value = static_cast<int64_t>(in.U64() & ~kRunMark);
  const int64_t count = in.U8() + 1;
  if (last < count - 1) return absl::DataLossError("run of queue entries: it begins before its queue");
  entry.offset = last - count;
  for (uint64_t gap = 0; in.ok() && entry.offset < last;) {
    ReadNextOfRun(in, entry, gap);
    if (in.ok() && !visit(entry)) return absl::OkStatus();
  }
  return in.Finish("run of queue entries");
}

void RowPacker::Add(QueueId queue, const QueueEntry& entry) {
  const bool follows = queue == queue_ && entry.offset - 1 == last_.offset;
  if (!follows || count_ == kMaxRunEntries || !FitsRun(entry) || !FitsRun(last_)) EndRow();
  if (count_ == 1) BeginRun();
  if (count_ >= 1) Encode(last_, entry);
  queue_ = queue;
  last_ = entry;
  ++count_;
}

[[gnu::noinline]] void RowPacker::EndRow() {
  if (count_ == 1) {
    batch_.Put(QueueEntryKey(queue_, last_.offset), EncodeQueueEntry(last_));
  } else if (count_ > 1) {
    run_[kRunCountAt] = static_cast<char>(count_ - 1);
    batch_.Put(QueueEntryKey(queue_, last_.offset), run_);
  }
  count_ = 0;
}

[[gnu::noinline]] void RowPacker::BeginRun() {
  run_.clear();
  run_.reserve(4 * kMaxRunEntries);  // usually enough
  ByteWriter out(run_);
  out.U64(BitsOf(last_.position.value) | kRunMark);
  out.U8(0);
  gap_ = 0;
  Encode({.position = last_.position}, last_);
}

void RowPacker::Encode(const QueueEntry& before, const QueueEntry& entry) {
  const uint64_t gap = BitsOf(entry.position.value) - EndOfBody(before);
  const auto later_ms = static_cast<int64_t>(BitsOf(entry.store_time_ms) - BitsOf(before.store_time_ms));
  const int flags = (gap != gap_ ? kNewGap : 0) | (entry.length != before.length ? kNewLength : 0) |
                    (entry.tag_hash != before.tag_hash ? kNewTag : 0) | (later_ms != 0 ? kNewTime : 0) |
                    (entry.group != before.group ? kNewGroup : 0) | (entry.held != before.held ? kNewHeld : 0) |
                    (entry.key != before.key ? kNewKey : 0);
  gap_ = gap;
  ByteWriter out(run_);
  out.U8(static_cast<uint8_t>(flags));
  if ((flags & kNewGap) != 0) out.Varint(gap);
  if ((flags & kNewLength) != 0) out.Varint(entry.length);
  if ((flags & kNewTag) != 0) out.U32(entry.tag_hash);
  if ((flags & kNewTime) != 0) out.SignedVarint(later_ms);
  if ((flags & kNewGroup) != 0) out.U64(entry.group);
  if ((flags & kNewHeld) != 0) out.SignedVarint(entry.held - before.held);
  if ((flags & kNewKey) != 0) out.U64(entry.key);
}

}  // namespace fulmar::index
