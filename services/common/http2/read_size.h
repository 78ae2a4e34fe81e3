#ifndef FULMAR_COMMON_HTTP2_READ_SIZE_H_
#define FULMAR_COMMON_HTTP2_READ_SIZE_H_

#include <algorithm>
#include <cstddef>
#include <utility>

namespace fulmar::common {

// How much a server reads of one connection at once. Work grows with requests, not with bytes: kMost bytes can be
// 20,000 requests, for which all other clients would wait. So a client with tiny requests is read in smaller pieces.
class ReadSize {
 public:
  static constexpr size_t kMost = 256 * 1024;
  static constexpr size_t kLeast = 16 * 1024;  // a whole record of TLS

  size_t next() const { return next_; }
  void CountRequest() { ++requests_; }
  // A read has brought `bytes`, and in them the requests that were counted since the last one.
  void Adapt(size_t bytes) {
    const size_t requests = std::exchange(requests_, 0);
    next_ = requests == 0 ? kMost : std::clamp(bytes * kRequestsInOne / requests, kLeast, kMost);
  }

 private:
  static constexpr size_t kRequestsInOne = 1024;

  size_t next_ = kLeast;
  size_t requests_ = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_READ_SIZE_H_
