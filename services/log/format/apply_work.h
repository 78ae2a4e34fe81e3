#ifndef FULMAR_LOG_FORMAT_APPLY_WORK_H_
#define FULMAR_LOG_FORMAT_APPLY_WORK_H_

#include <cstdint>

#include "services/log/format/record.h"

// An entry is applied in one step of the shard, so its size is limited by the work that it makes, besides its bytes.
// The unit is the work for one message.
namespace fulmar::log {

// About a millisecond. A single append with more makes an entry of its own.
inline constexpr uint64_t kMaxWorkOfEntry = 512;

inline uint64_t WorkToApply(RecordType type, uint64_t records, uint64_t body_bytes) {
  constexpr uint64_t kWorkOfRows = 8;    // a look-up in the index, and a few rows
  constexpr uint64_t kBytesOfWork = 12;  // of a list, whose elements take a look-up and a row for some 50 bytes
  switch (type) {
    case RecordType::kMessage:
      return records;
    case RecordType::kProgress:
    case RecordType::kProgressBatch:
    case RecordType::kChannelRows:
    case RecordType::kDedupEntries:
    case RecordType::kMessagesRemoved:
    case RecordType::kLedgerRemoved:
      return records + body_bytes / kBytesOfWork;
    default:
      return records * kWorkOfRows;
  }
}

}  // namespace fulmar::log

#endif  // FULMAR_LOG_FORMAT_APPLY_WORK_H_
