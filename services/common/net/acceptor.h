#ifndef FULMAR_COMMON_NET_ACCEPTOR_H_
#define FULMAR_COMMON_NET_ACCEPTOR_H_

#include <memory>

#include "absl/status/status.h"
#include "services/common/system/fd.h"

namespace fulmar::common {

// Accepts connections, a few of them even when the process has no file descriptors left, so that it can still say what
// it lacks.
// Owns: the descriptors that it keeps in reserve for that. Threads: one at a time.
class Acceptor {
 public:
  static constexpr int kReserve = 3;

  struct Accepted {
    // Not null if the connection has a descriptor of the reserve. Destroy it after the connection, on any thread.
    std::shared_ptr<void> loan = nullptr;
    absl::Status shortage = {};  // why it has one
    Fd fd = {};                  // never waits
    int error = 0;               // errno, if `fd` is not valid
  };

  Acceptor();
  // Takes the next connection of a listening socket, and does not wait for one.
  Accepted Accept(const Fd& socket);

 private:
  class Reserve;
  const std::shared_ptr<Reserve> reserve_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_NET_ACCEPTOR_H_
