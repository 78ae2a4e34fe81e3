#ifndef FULMAR_HTTP1_REQUEST_READER_H_
#define FULMAR_HTTP1_REQUEST_READER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "services/http1/http_message.h"

namespace fulmar::http1 {

// Parses one HTTP/1.1 request with Boost.Beast, which no other file includes.
class RequestReader {
 public:
  static constexpr size_t kMaxHeadBytes = 32 << 10;  // room for the largest token
  enum class Result : uint8_t { kNeedsMore, kDone, kTooLarge, kMalformed };

  RequestReader();
  ~RequestReader();

  // Both remove what they have used from the front of `input`.
  Result ReadHead(std::string& input);
  Result ReadBody(std::string& input, size_t max_bytes);

  // Each after its Read has returned kDone.
  RequestHead Head() const;
  std::string TakeBody();
  // How much of the body has arrived.
  size_t body_bytes() const;
  // The whole request was read, so the next one can follow.
  bool is_done() const;

 private:
  struct Parser;
  Result Step(std::string_view& input);

  const std::unique_ptr<Parser> parser_;
};

// "Not Found" for 404.
std::string ReasonPhrase(int status);

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_REQUEST_READER_H_
