#ifndef FULMAR_LOG_STORE_COPY_H_
#define FULMAR_LOG_STORE_COPY_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

// The two ends of a state machine's store on its way from the leader to a replica whose log begins anew, and which then need not apply what the
// leader has applied. Their calls block: they are made on the reader executor, one at a time. What the rows are is the state machine's affair.
namespace fulmar::log {

// The leader's store as it was when this was made.
class StoreReader {
 public:
  virtual ~StoreReader() = default;
  struct Rows {
    std::string bytes;
    bool last = false;
  };
  // About `bytes` more, and at least one row if there is one. Errors: DataLoss (the store is damaged: nobody may have a copy of it).
  virtual absl::StatusOr<Rows> Next(size_t bytes) = 0;
};

// Takes what a StoreReader gave, in the same order, and keeps it aside: the store holds all of it after Finish(), and nothing before. Destroyed
// without that, it leaves nothing behind.
class StoreWriter {
 public:
  virtual ~StoreWriter() = default;
  // Errors: any; the copy is given up.
  virtual absl::Status Add(std::string_view rows) = 0;
  // OK: the rows are durable.
  virtual absl::Status Finish() = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_STORE_COPY_H_
