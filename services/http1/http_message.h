#ifndef FULMAR_HTTP1_HTTP_MESSAGE_H_
#define FULMAR_HTTP1_HTTP_MESSAGE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace fulmar::http1 {

using Headers = std::vector<std::pair<std::string, std::string>>;

// A request without its body.
struct RequestHead {
  std::string method;
  std::string path;                  // without the query
  std::string query;                 // what follows the ?, as it was sent
  Headers headers;                   // with names in lower case
  std::optional<size_t> body_bytes;  // not known if the body comes in chunks
  bool keep_alive = false;
  std::string peer;  // the address of the other end, without a port
  bool is_tls = false;

  // Several headers of one name are joined with commas. Empty: there is none.
  std::string Header(std::string_view name) const;
  // The decoded value of a parameter of the query. Empty: there is none.
  std::string Parameter(std::string_view name) const;
};

struct Response {
  int status = 200;
  Headers headers;
  std::string body;
};

// The HTTP status that stands for the error's code.
int HttpStatusOf(const absl::Status& error);

// An error in the form of the Connect protocol: {"code": "not_found", "message": "…"}. The HTTP status follows from the
// code, unless it is given. A 401 has no challenge: a browser would ask for the secret itself, and then add it to the
// requests of other sites.
Response ErrorResponse(const absl::Status& error, std::optional<int> http_status = std::nullopt);

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_HTTP_MESSAGE_H_
