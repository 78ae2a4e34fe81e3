#ifndef FULMAR_COMMON_SECURITY_SECRET_H_
#define FULMAR_COMMON_SECURITY_SECRET_H_

#include <random>
#include <string>

#include "absl/strings/str_format.h"

namespace fulmar::security {

// A new secret for a user: 160 random bits, as many as a signature has, in hexadecimal digits.
inline std::string MakeSecret() {
  std::random_device chance;
  std::string secret;
  for (int i = 0; i < 5; ++i) absl::StrAppendFormat(&secret, "%08x", chance());
  return secret;
}

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_SECRET_H_
