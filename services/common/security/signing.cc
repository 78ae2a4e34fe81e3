#include "services/common/security/signing.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <cstdio>
#include <cstdlib>

namespace fulmar::security {

Mac Sign(std::string_view secret, std::string_view date_time) {
  Mac mac;
  unsigned int size = 0;
  const unsigned char* const done =
      HMAC(EVP_sha1(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(date_time.data()), date_time.size(), mac.data(), &size);
  if (done != nullptr && size == mac.size()) return mac;
  // A server that went on would compare signatures with a value that does not depend on the secret.
  std::fputs("fulmar: OpenSSL refuses HMAC-SHA1\n", stderr);
  std::abort();
}

std::string AuthorizationHeader(std::string_view access_key, std::string_view secret, std::string_view date_time) {
  constexpr char kDigits[] = "0123456789abcdef";
  std::string header = "MQv2-HMAC-SHA1 Credential=";
  header.append(access_key).append(", SignedHeaders=x-mq-date-time, Signature=");
  for (const uint8_t byte : Sign(secret, date_time)) header += {kDigits[byte >> 4], kDigits[byte & 15]};
  return header;
}

}  // namespace fulmar::security
