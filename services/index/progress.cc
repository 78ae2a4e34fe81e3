#include "services/index/progress.h"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/index/store/codec.h"

// version 3 | flags (1 = deleted, 2 = ordered, 4 = of an instance, 8 = changes, 16 = replaces changes) | group string
//   | with flag 4: instance string, seen i64 µs | topic_id u32 | queue u32 | sequence varint | with flag 8: changes_since varint | cursor varint
//   | count varint, per range:     begin - previous end (the first: - cursor) varint, end - begin varint
//   | count varint, per in flight: offset - previous offset (the first: - cursor; ordered: - 0) varint, attempt varint,
//                                  flags (1 = auto_renew, 2 = waiting_retry, 4 = acknowledged, 8 = batch follows, 16 = batch as before),
//                                  time in µs - previous time signed varint, given ms varint, with flag 8: batch u64
//   | ordered or changes: count varint, per open: offset - previous offset varint
// Version 4, only where members ask for different messages: the same with 4 in front, and behind it
//   | count varint, per member: kind u8 (0 tags, 1 SQL), expression string, largest message varint
// Version 5, with counts: as version 4, also without members; the upper three flags of a message are its outcome; tagged fields follow to the end
// Older versions are read, too: 2 has no instances and batches, 1 no given times and nothing ordered. Differences keep a range at 2 and a message in
// flight at about 9 bytes: the state of every dirty queue is written often.
namespace fulmar::index {
namespace {

constexpr uint8_t kFormat = 3, kWithMembers = 4, kWithCounts = 5;
constexpr uint8_t kDeleted = 1, kOrdered = 2, kOfInstance = 4, kChanges = 8, kReplaces = 16;
constexpr uint8_t kAutoRenew = 1, kWaitingRetry = 2, kAcknowledged = 4, kBatch = 8, kSameBatch = 16;
// What the flags of each version may say.
constexpr std::array<uint8_t, kWithCounts + 1> kKnown = {0, kDeleted, kDeleted | kOrdered, 31, 31, 31};
constexpr std::array<uint8_t, kWithCounts + 1> kKnownOfMessage = {0, 7, 7, 31, 31, 255};
constexpr uint32_t kHadConsumerField = 115;
constexpr int kOutcomeShift = 5;  // no message waits to count as Outcome::kRetried, so three bits are enough
constexpr uint32_t kFirstOutcomeField = 4, kLinesField = 100, kGenerationField = 101, kStartField = 102, kFailedField = 103, kGroupIdField = 104, kWithoutSessionField = 105;
constexpr uint32_t kStandingField = 120, kPartField = 121, kWholeAtField = 122, kFairField = 123;
constexpr uint32_t kSkippedField = 110;
constexpr uint32_t kSuspicionsField = 130;

void WriteCounts(const QueueCounts& counts, std::string& bytes) {
  wire::Writer out(bytes);
  out.NumberIfSet(1, counts.began);
  out.NumberIfSet(2, counts.also_offered);
  out.NumberIfSet(3, counts.ended.unexplained);
  for (uint32_t i = 0; i < kOutcomes; ++i) out.NumberIfSet(kFirstOutcomeField + i, counts.ended.of[i]);
}

std::optional<QueueCounts> ReadCounts(std::string_view bytes) {
  constexpr int64_t kMost = int64_t{1} << 58;  // so that their sum cannot overflow
  QueueCounts counts;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (!in.Is(wire::WireType::kVarint) || in.field() >= kFirstOutcomeField + kOutcomes) continue;
    const auto number = static_cast<int64_t>(in.varint());
    if (number > kMost || number < -kMost) return std::nullopt;
    if (in.field() == 1) counts.began = number;
    if (in.field() == 2) counts.also_offered = number;
    if (in.field() == 3) counts.ended.unexplained = number;
    if (in.field() >= kFirstOutcomeField) counts.ended.of[in.field() - kFirstOutcomeField] = number;
  }
  return in.ok() ? std::optional(counts) : std::nullopt;
}

uint64_t Difference(int64_t value, int64_t from) { return static_cast<uint64_t>(value) - static_cast<uint64_t>(from); }
int64_t Sum(int64_t from, uint64_t difference) {
  return static_cast<int64_t>(static_cast<uint64_t>(from) + difference);
}

void WriteLines(const std::vector<SavedLine>& lines, std::string& bytes) {
  std::string packed;
  ByteWriter writer(packed);
  for (const SavedLine& line : lines) {
    writer.U64(line.group);
    writer.Varint(static_cast<uint64_t>(line.messages));
    writer.Varint(line.offsets.size());
    int64_t before = 0;
    for (const int64_t offset : line.offsets) writer.Varint(Difference(offset, std::exchange(before, offset)));
  }
  wire::Writer(bytes).BytesIfSet(kLinesField, packed);
}

void WriteWishes(const std::vector<MemberWish>& wishes, ByteWriter& writer) {
  writer.Varint(wishes.size());
  for (const MemberWish& wish : wishes) {
    writer.U8(wish.sql ? 1 : 0);
    writer.String(wish.expression);
    writer.Varint(wish.max_bytes);
  }
}

std::vector<MemberWish> ReadWishes(ByteReader& reader) {
  std::vector<MemberWish> wishes;
  for (size_t left = reader.Count(3); left > 0 && reader.ok(); --left) {
    MemberWish& wish = wishes.emplace_back();
    const uint8_t kind = reader.U8();
    if (kind > 1) reader.Fail();
    wish.sql = kind == 1;
    wish.expression = reader.String();
    wish.max_bytes = reader.Varint();
  }
  return wishes;
}

void WriteWithoutSession(const std::vector<MemberWish>& wishes, std::string& bytes) {
  if (wishes.empty()) return;
  std::string packed;
  ByteWriter writer(packed);
  WriteWishes(wishes, writer);
  wire::Writer(bytes).BytesIfSet(kWithoutSessionField, packed);
}

void WriteBasis(const QueueProgress& progress, std::string& bytes) {
  wire::Writer out(bytes);
  out.NumberIfSet(kHadConsumerField, progress.had_consumer ? 1 : 0);
  out.NumberIfSet(kGenerationField, static_cast<int64_t>(progress.generation));
  out.NumberIfSet(kGroupIdField, static_cast<int64_t>(progress.group_id));
  out.NumberIfSet(kStandingField, static_cast<int64_t>(progress.standing));
  out.NumberIfSet(kPartField, static_cast<int64_t>(progress.part));
  out.NumberIfSet(kWholeAtField, static_cast<int64_t>(progress.whole_at));
  out.NumberIfSet(kFairField, progress.fair ? 1 : 0);
  if (progress.start) out.Number(kStartField, *progress.start == absl::InfinitePast() ? 0 : Sum(absl::ToUnixMicros(*progress.start), 1));
}

// One bit for each message in flight, the lowest first, up to the last one that is set.
void WriteFailed(const std::vector<InFlight>& in_flight, std::string& bytes) {
  std::string bits;
  for (size_t i = 0; i < in_flight.size(); ++i) {
    if (!in_flight[i].failed) continue;
    bits.resize(i / 8 + 1);
    bits.back() = static_cast<char>(bits.back() | 1 << i % 8);
  }
  wire::Writer(bytes).BytesIfSet(kFailedField, bits);
}

void ReadFailed(std::string_view bits, std::vector<InFlight>& in_flight) {
  for (size_t i = 0; i < std::min(in_flight.size(), 8 * bits.size()); ++i) in_flight[i].failed = (bits[i / 8] >> i % 8 & 1) != 0;
}

// One byte for each message in flight, up to the last suspect.
void WriteSuspicions(const std::vector<InFlight>& in_flight, std::string& bytes) {
  std::string levels;
  for (size_t i = 0; i < in_flight.size(); ++i) {
    if (in_flight[i].suspicion == 0) continue;
    levels.resize(i + 1);
    levels.back() = static_cast<char>(in_flight[i].suspicion);
  }
  wire::Writer(bytes).BytesIfSet(kSuspicionsField, levels);
}

void ReadSuspicions(std::string_view levels, std::vector<InFlight>& in_flight) {
  for (size_t i = 0; i < std::min(in_flight.size(), levels.size()); ++i) in_flight[i].suspicion = static_cast<uint8_t>(levels[i]);
}

// Those besides the counts. False: they are damaged.
bool ReadTaggedFields(std::string_view bytes, QueueProgress& progress) {
  for (wire::Reader in(bytes); in.Next();) {
    if (in.Is(wire::WireType::kVarint) && in.field() == kHadConsumerField) progress.had_consumer = in.varint() != 0;
    if (in.Is(wire::WireType::kVarint) && in.field() == kGenerationField) progress.generation = in.varint();
    if (in.Is(wire::WireType::kVarint) && in.field() == kGroupIdField) progress.group_id = in.varint();
    if (in.Is(wire::WireType::kVarint) && in.field() == kStandingField && in.varint() <= static_cast<uint64_t>(Standing::kLeftBehind))
      progress.standing = static_cast<Standing>(in.varint());
    if (in.Is(wire::WireType::kVarint) && in.field() == kPartField) {
      if (in.varint() > static_cast<uint64_t>(Part::kLast)) return false;
      progress.part = static_cast<Part>(in.varint());
    }
    if (in.Is(wire::WireType::kVarint) && in.field() == kWholeAtField) progress.whole_at = in.varint();
    if (in.Is(wire::WireType::kVarint) && in.field() == kFairField) progress.fair = in.varint() != 0;
    if (in.Is(wire::WireType::kVarint) && in.field() == kStartField)
      progress.start = in.varint() == 0 ? absl::InfinitePast() : TimeFromMicros(static_cast<int64_t>(in.varint() - 1));
    if (in.Is(wire::WireType::kBytes) && in.field() == kSkippedField) progress.skipped = in.bytes();
    if (in.Is(wire::WireType::kBytes) && in.field() == kFailedField) ReadFailed(in.bytes(), progress.in_flight);
    if (in.Is(wire::WireType::kBytes) && in.field() == kSuspicionsField) ReadSuspicions(in.bytes(), progress.in_flight);
    if (!in.Is(wire::WireType::kBytes)) continue;
    ByteReader reader(in.bytes());
    if (in.field() == kWithoutSessionField) progress.without_session = ReadWishes(reader);
    while (in.field() == kLinesField && reader.ok() && !reader.rest().empty()) {
      SavedLine& line = progress.lines.emplace_back();
      line.group = reader.U64();
      line.messages = static_cast<int64_t>(reader.Varint());
      for (uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
        line.offsets.push_back(Sum(line.offsets.empty() ? 0 : line.offsets.back(), reader.Varint()));
      }
    }
    if (!reader.ok()) return false;
  }
  return true;
}

bool FitsBelow(int64_t cursor, const SavedLine& line) {
  if (line.offsets.empty() || line.offsets.front() < 0 || line.offsets.back() >= cursor) return false;
  return std::ranges::adjacent_find(line.offsets, std::greater_equal()) == line.offsets.end() &&
         line.messages >= std::ssize(line.offsets) && line.messages <= cursor - line.offsets.front();
}

// How many of the messages after `first` are as the one before them, with the next offset. So are most messages of one answer.
size_t CountFollowers(const std::vector<InFlight>& in_flight, size_t first) {
  InFlight next = in_flight[first];
  size_t end = first + 1;
  for (; end < in_flight.size(); ++end) {
    next.offset = Sum(next.offset, 1);
    if (in_flight[end] != next) break;
  }
  return end - first - 1;
}

// Appends the bytes from `begin` on so many more times.
void RepeatEnd(size_t begin, size_t times, std::string& bytes) {
  const size_t end = bytes.size() + times * (bytes.size() - begin);
  while (bytes.size() < end) bytes.append(bytes, begin, end - bytes.size());
}

}  // namespace

const InFlight* FindInFlight(const QueueProgress& progress, int64_t offset) {
  const auto found = std::ranges::lower_bound(progress.in_flight, offset, {}, &InFlight::offset);
  return found != progress.in_flight.end() && found->offset == offset ? &*found : nullptr;
}

int64_t LowestOpen(const QueueProgress& progress) {
  int64_t lowest = progress.cursor;
  if (!progress.in_flight.empty()) lowest = std::min(lowest, progress.in_flight.front().offset);
  return progress.open.empty() ? lowest : std::min(lowest, progress.open.front());
}

bool IsDoneBelow(int64_t end, const QueueProgress& progress) { return LowestOpen(progress) >= end; }

void CutAt(int64_t end, QueueProgress& progress) {
  if (end < progress.cursor) progress.lines.clear();
  progress.cursor = std::min(progress.cursor, end);
  while (!progress.acked.empty() && progress.acked.back().begin >= end) progress.acked.pop_back();
  if (!progress.acked.empty()) progress.acked.back().end = std::min(progress.acked.back().end, end);
  while (!progress.in_flight.empty() && progress.in_flight.back().offset >= end) progress.in_flight.pop_back();
  while (!progress.open.empty() && progress.open.back() >= end) progress.open.pop_back();
}

std::string Encode(const QueueProgress& progress) {
  std::string bytes;
  ByteWriter writer(bytes);
  const uint8_t format = progress.counts ? kWithCounts : progress.members.empty() ? kFormat : kWithMembers;
  writer.U8(format);
  writer.U8((progress.deleted ? kDeleted : 0) | (progress.ordered ? kOrdered : 0) | (progress.instance.empty() ? 0 : kOfInstance) |
            (progress.changes_since != 0 ? kChanges : 0) | (progress.replaces_changes ? kReplaces : 0));
  writer.String(progress.group);
  if (!progress.instance.empty()) {
    writer.String(progress.instance);
    writer.Time(progress.seen);
  }
  writer.U32(progress.topic_id);
  writer.U32(static_cast<uint32_t>(progress.queue));
  writer.Varint(progress.sequence);
  if (progress.changes_since != 0) writer.Varint(progress.changes_since);
  writer.Varint(static_cast<uint64_t>(progress.cursor));

  writer.Varint(progress.acked.size());
  int64_t offset = progress.cursor;
  for (const OffsetRange& range : progress.acked) {
    writer.Varint(Difference(range.begin, offset));
    writer.Varint(Difference(range.end, range.begin));
    offset = range.end;
  }

  writer.Varint(progress.in_flight.size());
  offset = progress.ordered ? 0 : progress.cursor;
  int64_t time = 0;
  uint64_t batch = 0;
  for (size_t i = 0; i < progress.in_flight.size(); ++i) {
    const InFlight& message = progress.in_flight[i];
    const size_t begin = bytes.size();
    const bool same_batch = message.batch != 0 && message.batch == batch, new_batch = message.batch != 0 && !same_batch;
    writer.Varint(Difference(message.offset, offset));
    writer.Varint(static_cast<uint32_t>(message.attempt));
    writer.U8((message.auto_renew ? kAutoRenew : 0) | (message.waiting_retry ? kWaitingRetry : 0) |
              (message.acknowledged ? kAcknowledged : 0) | (new_batch ? kBatch : 0) | (same_batch ? kSameBatch : 0) |
              (format == kWithCounts ? static_cast<uint8_t>(message.outcome) << kOutcomeShift : 0));
    const int64_t micros = absl::ToUnixMicros(message.invisible_until);
    writer.SignedVarint(static_cast<int64_t>(Difference(micros, time)));
    writer.Varint(static_cast<uint64_t>(std::max<int64_t>(0, absl::ToInt64Milliseconds(message.given))));
    if (new_batch) writer.U64(batch = message.batch);
    if (Difference(message.offset, offset) == 1 && micros == time && !new_batch) {  // The same differences give the same bytes.
      const size_t followers = CountFollowers(progress.in_flight, i);
      RepeatEnd(begin, followers, bytes);
      i += followers;
    }
    offset = progress.in_flight[i].offset;
    time = micros;
  }
  if (progress.ordered || progress.changes_since != 0) {
    writer.Varint(progress.open.size());
    offset = 0;
    for (const int64_t open : progress.open) {
      writer.Varint(Difference(open, offset));
      offset = open;
    }
  }
  if (format == kFormat) return bytes;
  WriteWishes(progress.members, writer);
  if (progress.counts) WriteCounts(*progress.counts, bytes);
  if (progress.counts) WriteLines(progress.lines, bytes);
  if (progress.counts) WriteBasis(progress, bytes);
  if (progress.counts) wire::Writer(bytes).BytesIfSet(kSkippedField, progress.skipped);
  if (progress.counts) WriteFailed(progress.in_flight, bytes);
  if (progress.counts) WriteSuspicions(progress.in_flight, bytes);
  if (progress.counts) WriteWithoutSession(progress.without_session, bytes);
  return bytes;
}

size_t MaxEncodedBytes(const QueueProgress& progress) {
  constexpr size_t kVarint = 10;
  size_t members = progress.counts ? (kFirstOutcomeField + kOutcomes) * (1 + kVarint) + 4 * (2 + kVarint) + progress.in_flight.size() / 8 + 1 : 0;
  if (progress.counts && !progress.in_flight.empty()) members += 2 + kVarint + progress.in_flight.size();  // for suspicions
  if (progress.had_consumer) members += 3;
  if (progress.fair) members += 3;
  if (!progress.skipped.empty()) members += 2 + kVarint + progress.skipped.size();
  for (const MemberWish& member : progress.members) members += 1 + 2 * kVarint + member.expression.size();
  for (const MemberWish& wish : progress.without_session) members += 3 + 4 * kVarint + wish.expression.size();
  if (progress.standing != Standing::kCounts) members += 3;
  if (progress.part != Part::kNone) members += 3;
  if (progress.whole_at != 0) members += 2 + kVarint;
  size_t lines = 2 * kVarint;
  for (const SavedLine& line : progress.lines) lines += (3 + line.offsets.size()) * kVarint;
  return members + 2 + 2 * sizeof(uint32_t) + progress.group.size() + progress.instance.size() + sizeof(int64_t) + 8 * kVarint +
         progress.acked.size() * 2 * kVarint + progress.in_flight.size() * (3 * kVarint + 5 + 1 + sizeof(uint64_t)) +
         progress.open.size() * kVarint + lines;
}

uint64_t SequenceOf(std::string_view encoded) {
  ByteReader reader(encoded);
  reader.U8();
  const uint8_t flags = reader.U8();
  reader.String();  // group
  if ((flags & kOfInstance) != 0) {
    reader.String();
    reader.Time();
  }
  reader.U32();  // topic and queue
  reader.U32();
  return reader.Varint();
}

absl::StatusOr<QueueProgress> DecodeProgress(std::string_view bytes) {
  ByteReader reader(bytes);
  const uint8_t format = reader.U8();
  if (format < 1 || format > kWithCounts) return absl::DataLossError("progress: unknown format");
  QueueProgress progress;
  const uint8_t flags = reader.U8();
  if ((flags & ~kKnown[format]) != 0) reader.Fail();
  progress.deleted = (flags & kDeleted) != 0;
  progress.ordered = (flags & kOrdered) != 0;
  progress.group = reader.String();
  if ((flags & kOfInstance) != 0) {
    progress.instance = reader.String();
    progress.seen = reader.Time();
    if (progress.instance.empty()) reader.Fail();
  }
  progress.topic_id = reader.U32();
  progress.queue = static_cast<int32_t>(reader.U32());
  progress.replaces_changes = (flags & kReplaces) != 0;
  progress.sequence = reader.Varint();
  if ((flags & kChanges) != 0) {
    progress.changes_since = reader.Varint();
    if (progress.changes_since == 0) reader.Fail();
  }
  progress.cursor = static_cast<int64_t>(reader.Varint());

  const size_t ranges = reader.Count(2);
  progress.acked.reserve(ranges);
  int64_t offset = progress.cursor;
  for (size_t i = 0; i < ranges && reader.ok(); ++i) {
    const int64_t begin = Sum(offset, reader.Varint());
    offset = Sum(begin, reader.Varint());
    progress.acked.push_back({begin, offset});
  }

  const size_t in_flight = reader.Count(4);
  progress.in_flight.reserve(in_flight);
  offset = progress.ordered ? 0 : progress.cursor;
  int64_t time = 0;
  uint64_t batch = 0;
  while (progress.in_flight.size() < in_flight && reader.ok()) {
    std::string_view encoded = reader.rest();
    const uint64_t step = reader.Varint();
    offset = Sum(offset, step);
    const uint64_t attempt = reader.Varint();
    const uint8_t message_flags = reader.U8();
    if (attempt > INT32_MAX || (message_flags & ~kKnownOfMessage[format]) != 0) reader.Fail();
    const int64_t later = reader.SignedVarint();
    time = Sum(time, static_cast<uint64_t>(later));
    const uint64_t given_ms = format >= 2 ? reader.Varint() : 0;
    if (given_ms > static_cast<uint64_t>(INT64_MAX)) reader.Fail();
    if ((message_flags & kBatch) != 0) batch = reader.U64();
    progress.in_flight.push_back({.offset = offset,
                                  .attempt = static_cast<int32_t>(attempt),
                                  .invisible_until = TimeFromMicros(time),
                                  .given = absl::Milliseconds(given_ms),
                                  .auto_renew = (message_flags & kAutoRenew) != 0,
                                  .waiting_retry = (message_flags & kWaitingRetry) != 0,
                                  .acknowledged = (message_flags & kAcknowledged) != 0,
                                  .batch = (message_flags & (kBatch | kSameBatch)) != 0 ? batch : 0,
                                  .outcome = static_cast<Outcome>(message_flags >> kOutcomeShift)});
    encoded.remove_suffix(reader.rest().size());
    while (later == 0 && progress.in_flight.size() < in_flight && reader.ok() && reader.SkipIf(encoded)) {  // The rest of its answer.
      progress.in_flight.push_back(progress.in_flight.back());
      progress.in_flight.back().offset = offset = Sum(offset, step);
    }
  }
  if (progress.ordered || progress.changes_since != 0) {
    const size_t open = reader.Count(1);
    progress.open.reserve(open);
    offset = 0;
    for (size_t i = 0; i < open && reader.ok(); ++i) {
      offset = Sum(offset, reader.Varint());
      progress.open.push_back(offset);
    }
  }
  if (format >= kWithMembers) {
    progress.members = ReadWishes(reader);
    if (progress.members.empty() && format == kWithMembers) reader.Fail();
  }
  if (format == kWithCounts && reader.ok()) {
    progress.counts = ReadCounts(reader.rest());
    if (!progress.counts || !ReadTaggedFields(reader.rest(), progress)) return absl::DataLossError("progress: its counts are damaged");
  } else if (absl::Status status = reader.Finish("progress"); !status.ok()) {
    return status;
  }
  if (absl::Status status = CheckProgress(progress); !status.ok()) return absl::DataLossError(status.message());
  return progress;
}

absl::Status CheckProgress(const QueueProgress& progress) {
  const auto bad = [&progress](std::string_view what, int64_t number) {
    return absl::InvalidArgumentError(absl::StrCat("progress of group '", progress.group, "' in topic ",
                                                   progress.topic_id, " queue ", progress.queue, ": ", what, " ",
                                                   number));
  };
  if (progress.queue < 0) return bad("queue is", progress.queue);
  if (progress.cursor < 0) return bad("cursor is", progress.cursor);
  const bool has_ordered_changes = progress.ordered && progress.changes_since != 0;
  if (has_ordered_changes && progress.part == Part::kNone) return bad("ordered changes are no part, since", static_cast<int64_t>(progress.changes_since));
  int64_t offset = has_ordered_changes ? 0 : progress.cursor;
  for (const OffsetRange& range : progress.acked) {
    if (range.begin < offset) return bad("acknowledged range begins too low, at", range.begin);
    if (range.end <= range.begin) return bad("acknowledged range is empty, at", range.begin);
    offset = range.end;
  }
  if (progress.ordered && !has_ordered_changes && !progress.acked.empty()) return bad("ordered, but has acknowledged ranges above", progress.cursor);
  if (!progress.ordered && progress.changes_since == 0 && !progress.open.empty()) return bad("not ordered, but has an open offset", progress.open.front());
  offset = progress.ordered ? -1 : progress.cursor - 1;
  for (const InFlight& message : progress.in_flight) {
    if (message.offset <= offset) return bad("offset in flight is out of order:", message.offset);
    if (progress.ordered && message.offset >= progress.cursor) return bad("ordered, but in flight above the cursor:", message.offset);
    if (message.attempt < 0) return bad("attempt is negative at offset", message.offset);
    offset = message.offset;
  }
  offset = -1;
  for (const int64_t open : progress.open) {
    if (open <= offset || (progress.ordered ? open >= progress.cursor : open < progress.cursor)) return bad("open offset is out of order:", open);
    offset = open;
  }
  for (const SavedLine& line : progress.lines) {
    if (!FitsBelow(progress.cursor, line)) return bad("a message group does not fit below the cursor", progress.cursor);
  }
  return absl::OkStatus();
}

}  // namespace fulmar::index
