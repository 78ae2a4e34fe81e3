#ifndef FULMAR_INDEX_ROCKS_ROCKS_SCRUB_H_
#define FULMAR_INDEX_ROCKS_ROCKS_SCRUB_H_

#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "rocksdb/db.h"

namespace fulmar::index {

// Reads the tables of a database from the disk, one in each step, and verifies all their blocks. So damage is found
// before somebody needs the rows. Threads: one at a time.
class RocksScrub {
 public:
  explicit RocksScrub(absl::Duration interval) : interval_(interval) {}

  // Blocking. Returns the time until the next step. Errors: the damage of a table.
  absl::StatusOr<absl::Duration> Step(rocksdb::DB& db);

 private:
  const absl::Duration interval_;                // From the end of a round to the next.
  std::vector<rocksdb::LiveFileMetaData> left_;  // Of this round.
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_ROCKS_ROCKS_SCRUB_H_
