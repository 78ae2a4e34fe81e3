#ifndef FULMAR_HTTP1_GUARDS_H_
#define FULMAR_HTTP1_GUARDS_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/security/address.h"
#include "services/http1/http_message.h"

namespace fulmar::http1 {

// Where a request really comes from.
struct Sender {
  std::string address;
  bool is_private = false;  // it came over TLS, or from this machine
};

// Keeps other web sites from using the console through an operator's browser.
class Guards {
 public:
  // From console.url, and the key `proxies` of a section of the configuration. Errors: InvalidArgument, which names the
  // option.
  static absl::StatusOr<Guards> Create(std::string_view url, const std::vector<std::string>& proxies,
                                       std::string_view section = "console");

  // PermissionDenied if `Host` is a name that another site could point at this address (DNS rebinding).
  absl::Status CheckHost(const RequestHead& head) const;
  // The same, and also if the request comes from another site.
  absl::Status Check(const RequestHead& head) const;
  Sender SenderOf(const RequestHead& head) const;

 private:
  bool IsProxy(std::string_view address) const;

  std::string origin_, host_;  // of console.url
  std::vector<security::Network> proxies_;
};

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_GUARDS_H_
