#ifndef FULMAR_COMMON_SECURITY_SIGNATURE_H_
#define FULMAR_COMMON_SECURITY_SIGNATURE_H_

#include <string_view>

#include "absl/status/statusor.h"
#include "services/common/security/signing.h"

namespace fulmar::security {

// What the header `authorization` says:
//   MQv2-HMAC-SHA1 Credential=ACCESS-KEY[/region/service], SignedHeaders=x-mq-date-time, Signature=HEX
struct Authorization {
  std::string_view access_key;  // empty: the client has no credentials and says so (Python does)
  Mac mac = {};
};

// Errors: InvalidArgument with what is missing. The view is one into `header`.
absl::StatusOr<Authorization> ParseAuthorization(std::string_view header);

// In a time that does not depend on where the two differ.
bool SameMac(const Mac& a, const Mac& b);

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_SIGNATURE_H_
