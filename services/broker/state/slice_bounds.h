#ifndef FULMAR_BROKER_STATE_SLICE_BOUNDS_H_
#define FULMAR_BROKER_STATE_SLICE_BOUNDS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "services/common/base/ids.h"

// How much one slice of long work may do: about a millisecond's worth, because the shard does nothing else meanwhile.
namespace fulmar::broker {

// A look-up finds a row by its key, and changes a few.
inline constexpr size_t kLookUpsPerSlice = 64;
// To read so many neighbouring entries of a queue, and to delete a row for each, costs as much as one look-up.
inline constexpr size_t kEntriesPerLookUp = 16;
// The single rows of message groups lie all over the index, so deleting so many costs as much as a look-up.
inline constexpr size_t kGroupRowsPerLookUp = kEntriesPerLookUp / 4;
// RocksDB steps over deleted rows one by one, where nobody can count them. So a slice that scans rows by their position
// in the log covers only so much of the log, however few it finds.
inline constexpr int64_t kLogBytesPerSlice = 1 << 20;

inline LogPosition EndOfSlice(LogPosition from, LogPosition to) {
  return std::min(to, LogPosition{from.value + kLogBytesPerSlice});
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_SLICE_BOUNDS_H_
