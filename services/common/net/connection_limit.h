#ifndef FULMAR_COMMON_NET_CONNECTION_LIMIT_H_
#define FULMAR_COMMON_NET_CONNECTION_LIMIT_H_

#include <atomic>

#include "absl/status/status.h"

namespace fulmar::common {

// Counts the connections of all ports of a process, and admits only as many as leave it the file descriptors that it
// needs for itself. It follows the process's limit of descriptors when that changes.
// Threads: any.
class ConnectionLimit {
 public:
  struct Options {
    int max_connections;   // server.max_connections
    int kept_descriptors;  // are for everything but these connections
  };
  explicit ConnectionLimit(Options options) : options_(options) {}

  // How many connections may be open now.
  [[nodiscard]] int limit() const;
  // Whether there is room for one more. Errors: TooManyRequests with the reason kCrowded, which names the limit.
  [[nodiscard]] absl::Status Check() const { return CheckWith(open_); }
  // Counts one more until Leave(), unless Check() fails.
  [[nodiscard]] absl::Status Enter();
  void Leave() { --open_; }

 private:
  [[nodiscard]] absl::Status CheckWith(int open) const;

  const Options options_;
  std::atomic<int> open_ = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_NET_CONNECTION_LIMIT_H_
