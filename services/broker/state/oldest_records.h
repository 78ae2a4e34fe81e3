#ifndef FULMAR_BROKER_STATE_OLDEST_RECORDS_H_
#define FULMAR_BROKER_STATE_OLDEST_RECORDS_H_

#include <cstdint>

#include "absl/container/btree_map.h"
#include "services/common/base/ids.h"

namespace fulmar::broker {

// In a queue with copies, the records do not ascend with the offsets. So the search for those of one segment would read
// the whole backlog for each segment that goes. This remembers the oldest record of the ranges that were read before.
// Records only ever move forward in the log, so a note stays true.
// Memory: about 30 bytes for 512 messages.
class OldestRecords {
 public:
  // No message of the offsets [from, to) has its record below `oldest`.
  void Note(int64_t from, int64_t to, LogPosition oldest) {
    ranges_.erase(ranges_.upper_bound(from), ranges_.upper_bound(to));
    ranges_[to] = {.from = from, .oldest = oldest};
  }
  void ForgetBelow(int64_t offset) { ranges_.erase(ranges_.begin(), ranges_.upper_bound(offset)); }

  // Returns the first offset from `offset` on whose record may lie below `end`.
  int64_t NextBelow(int64_t offset, LogPosition end) const {
    for (auto range = ranges_.upper_bound(offset); range != ranges_.end(); ++range) {
      if (range->second.from > offset || range->second.oldest < end) break;
      offset = range->first;
    }
    return offset;
  }

 private:
  struct Range {
    int64_t from = 0;
    LogPosition oldest;
  };
  absl::btree_map<int64_t, Range> ranges_;  // The key is the end of the range.
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_OLDEST_RECORDS_H_
