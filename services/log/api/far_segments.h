#ifndef FULMAR_LOG_FAR_SEGMENTS_H_
#define FULMAR_LOG_FAR_SEGMENTS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "services/log/api/store_copy.h"
#include "services/log/format/frame.h"

namespace fulmar::log {

// The oldest segments of a log may lie where every replica can read them. Their files then hold only references, and a
// replica whose log begins anew takes these instead of the entries. They travel as the copy of a store does.
// Threads: both calls are made on the shard and do not block. What they return works on FarReader::executor.
class FarSegments {
 public:
  virtual ~FarSegments() = default;

  // The leader's references for `replica`. What they refer to is kept for it from then on.
  virtual std::unique_ptr<StoreReader> Give(uint64_t replica) = 0;

  // Stores each reference at TakenSegmentPath(). Finish() succeeds only if this replica can read through them. Then
  // `headers` has the header of each, oldest first, and last that of the leader's next segment. It stays empty if the
  // leader has no references.
  virtual std::unique_ptr<StoreWriter> Take(std::shared_ptr<std::vector<SegmentHeader>> headers) = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_FAR_SEGMENTS_H_
