#ifndef FULMAR_BROKER_STATE_HELD_RECORDS_H_
#define FULMAR_BROKER_STATE_HELD_RECORDS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/common/base/ids.h"

// Bodies of the records of held messages. Numbers are little-endian; decoding gives DataLoss on damage.
//
//   kHeldMessage   u8 version=1 | u8 kind | u8 flags (1 released, 2 parked, 4 dated, 8 by topic) | u8 0 | u32 checks | i64 id | i64 due ms | message record
//   kHeldReleased  u8 version=1, or 2 if packed | u8 kind | u32 topic_id | u32 queue | u32 tag hash | u32 message bytes | i64 id | i64 offset | i64 store time ms
//                  | u64 key hash, unless that is 0
//   kHeldDropped   u8 version=1 | u8 kind | u8 reason | u32 topic_id | i64 id
//   kHeldUpdated   u8 version=1 | u8 flags (2 parked) | u32 checks | i64 id | i64 due ms
//
// The id of a held message comes from the position of its first record, which says 0 there: it does not know it yet. Retention appends a copy with
// the id before it removes the segment of a body that is still needed; the copy says all that became of the message until then.
namespace fulmar::broker {

// Numbers are on disk.
enum class HeldKind : uint8_t { kTimed = 1, kHalf = 2 };
enum class DropReason : uint8_t { kRecalled = 1, kRolledBack = 2, kTopicDeleted = 3 };

inline constexpr size_t kHeldHeaderBytes = 24, kHeldReleasedBytes = 42;

// What a classic producer has decided about a held message. Its message record has no place yet, and keeps `queue` + 1 as its queue and
// `producer_group` as its offset.
struct HeldChoice {
  int32_t queue = -1;           // that it enters; -1: any
  uint64_t producer_group = 0;  // ClientHash() of the group whose members are asked about a half message; 0: the producers of its topic are
};

struct HeldMessageRecord {
  HeldKind kind = HeldKind::kTimed;
  bool released = false;  // copies only: its place is given, only the body is still needed
  bool parked = false;    // half messages: no more checks
  uint32_t checks = 0;    // half messages: really asked so far
  int64_t id = 0;
  int64_t due_ms = 0;     // timers: delivery time; half messages: next check (parked: when it was parked)
  std::string_view message;  // EncodeMessageRecord(); placed with its topic and the time of its send, and its HeldChoice
  bool dated = false;     // its id also has the time of its send; from format version 3 on
  bool by_topic = false;  // it waits in the lane of its topic (held_messages.h); from format version 5 on
};
std::string EncodeHeldMessage(const HeldMessageRecord& record);
absl::StatusOr<HeldMessageRecord> DecodeHeldMessage(std::string_view body);

// Returns the id of the held message whose record lies at `position`. ParseMessageRecord() must accept `record.message`.
//
// A log that has lost its end gives positions a second time. So a dated id is the position plus 2^20 for each millisecond of the store time. Both
// parts grow along a log, and the second grows faster than a log can (1 GB/s), so no later history comes back to an id.
int64_t IdOfHeld(const HeldMessageRecord& record, LogPosition position);

struct HeldReleased {
  HeldKind kind = HeldKind::kTimed;
  uint32_t topic_id = 0;
  int32_t queue = 0;
  uint32_t tag_hash = 0;
  uint32_t message_bytes = 0;  // of the message record
  int64_t id = 0;
  int64_t offset = 0;
  int64_t store_time_ms = 0;
  // It shares rows of the index with the other releases of its entry; from format version 5 on. The record must say so itself, because an
  // index that is built again may learn the format version only later.
  bool packed = false;
  uint64_t key_hash = 0;  // This repeats MessageView::key_hash, because the record of the message may be gone when an index is built.

  size_t bytes() const { return kHeldReleasedBytes + (key_hash != 0 ? sizeof key_hash : 0); }
};
std::string EncodeHeldReleased(const HeldReleased& released);
void AppendHeldReleased(const HeldReleased& released, std::string& body);
absl::StatusOr<HeldReleased> DecodeHeldReleased(std::string_view body);

struct HeldDropped {
  HeldKind kind = HeldKind::kTimed;
  DropReason reason = DropReason::kRecalled;
  uint32_t topic_id = 0;
  int64_t id = 0;
};
std::string EncodeHeldDropped(const HeldDropped& dropped);
absl::StatusOr<HeldDropped> DecodeHeldDropped(std::string_view body);

struct HeldUpdated {
  bool parked = false;
  uint32_t checks = 0;
  int64_t id = 0;
  int64_t due_ms = 0;
};
std::string EncodeHeldUpdated(const HeldUpdated& updated);
absl::StatusOr<HeldUpdated> DecodeHeldUpdated(std::string_view body);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_HELD_RECORDS_H_
