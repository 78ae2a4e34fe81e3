#ifndef FULMAR_OFFSET_CORE_JOINED_H_
#define FULMAR_OFFSET_CORE_JOINED_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "services/index/ports.h"

namespace fulmar::offset {

// Joins several answers into one. `done` gets the first error, or OK, once Close() was called and every part has
// answered. Copies share their state. Threads: one.
class Joined {
 public:
  explicit Joined(index::DoneStatus done) : shared_(std::make_shared<Shared>(std::move(done))) {}

  // Returns the callback of one more part.
  index::DoneStatus Part() const {
    ++shared_->open;
    return [all = *this](const absl::Status& status) { all.Close(status); };
  }
  void Close(const absl::Status& status = absl::OkStatus()) const {
    shared_->status.Update(status);
    if (--shared_->open == 0) std::move(shared_->done)(shared_->status);
  }

 private:
  struct Shared {
    index::DoneStatus done;
    absl::Status status = {};
    int open = 1;
  };
  std::shared_ptr<Shared> shared_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_JOINED_H_
