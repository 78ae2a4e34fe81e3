#ifndef FULMAR_INDEX_ROCKS_RESERVE_H_
#define FULMAR_INDEX_ROCKS_RESERVE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "rocksdb/env.h"

namespace fulmar::index {

// Disk space that is kept for opening a database. RocksDB writes some small files whenever it opens one, so without it,
// a process that starts on a full disk could not even deliver what it has. Owns: the file `<database>.reserve`.
// Borrows: the environment. Threads: one at a time.
class RocksReserve {
 public:
  RocksReserve(rocksdb::Env& env, const std::string& database) : env_(env), path_(database + ".reserve") {}

  // Is asked before the database is opened. ResourceExhausted: the disk has too little space even with the reserve.
  absl::Status CheckIsEnough();
  // Is called for a write that has found no space, right before it is repeated. Others wait for space too, such as a
  // compaction or another process, so they must never find more than a piece. False: nothing is left.
  bool GiveUpPiece();
  // Fills the reserve up again, as far as the disk has space.
  void Keep();

 private:
  uint64_t Size();

  rocksdb::Env& env_;
  const std::string path_;
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_ROCKS_RESERVE_H_
