#ifndef FULMAR_HTTP1_LOGINS_H_
#define FULMAR_HTTP1_LOGINS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/common/security/access_control.h"
#include "services/common/system/clock.h"

namespace fulmar::http1 {

// What the header `Authorization` says:
//
//   Basic base64(ACCESS-KEY:SECRET)
//   Bearer JWT                          of an issuer in the file of users; AccessControl judges it
//   Bearer ACCESS-KEY/EXPIRY/MAC        MAC: HMAC-SHA256 of the first two parts, keyed with the user's secret
//
// A token needs no state, so every registry accepts it, and a new secret ends it. Unlike a cookie, no browser sends it
// by itself.
struct Credentials {
  std::string access_key;
  std::string proof;              // the secret, or the MAC
  std::optional<int64_t> expiry;  // of a token, in seconds since 1970
};
std::optional<Credentials> ParseCredentials(std::string_view authorization);

// Turns credentials into the same callers as gRPC has. Borrows both. Threads: any.
class Logins {
 public:
  Logins(security::AccessControl& access, common::Clock& clock) : access_(access), clock_(clock) {}

  // A wrong secret or token gives a caller who may do nothing. Errors: Unauthenticated, for a malformed header or an
  // expired token. The request must have come in a way that suits secrets.
  absl::StatusOr<security::Caller> Identify(std::string_view authorization, const std::string& address,
                                            std::optional<absl::Duration> awaits_keys_since);
  // A token for eight hours. Empty unless `authorization` has a secret: a token cannot prolong itself.
  std::string TokenFor(std::string_view authorization) const;

 private:
  std::string SecretOf(const Credentials& credentials) const;

  security::AccessControl& access_;
  common::Clock& clock_;
};

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_LOGINS_H_
