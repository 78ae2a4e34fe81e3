#ifndef FULMAR_COMMON_SECURITY_SIGNING_H_
#define FULMAR_COMMON_SECURITY_SIGNING_H_

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

// Makes signatures. The client library contains this file, so it may use nothing but OpenSSL.
namespace fulmar::security {

// HMAC-SHA1, which is what every client of the v2 protocol signs with. The signed text is the value of the header
// x-mq-date-time as it stands, and nothing else.
using Mac = std::array<uint8_t, 20>;

Mac Sign(std::string_view secret, std::string_view date_time);

// The value of the header `authorization`.
std::string AuthorizationHeader(std::string_view access_key, std::string_view secret, std::string_view date_time);

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_SIGNING_H_
