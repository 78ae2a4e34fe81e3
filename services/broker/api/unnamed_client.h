#ifndef FULMAR_BROKER_API_UNNAMED_CLIENT_H_
#define FULMAR_BROKER_API_UNNAMED_CLIENT_H_

#include <string_view>

namespace fulmar::broker {

// Until its first heartbeat, a classic connection has a client id of its own that begins so. Go's clients send none
// when they connect again, so that can last 30 s.
inline constexpr std::string_view kUnnamedClient = "unnamed@";

inline bool IsUnnamed(std::string_view client_id) { return client_id.starts_with(kUnnamedClient); }

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_UNNAMED_CLIENT_H_
