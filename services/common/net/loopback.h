#ifndef FULMAR_COMMON_NET_LOOPBACK_H_
#define FULMAR_COMMON_NET_LOOPBACK_H_

#include <string_view>

namespace fulmar::common {

// Whether only the machine itself reaches this host. An IPv6 address may have its brackets.
// This header needs no Abseil, because applications build the client without the rest.
constexpr bool IsLoopbackHost(std::string_view host) {
  if (host.starts_with("::ffff:127.")) host.remove_prefix(host.rfind(':') + 1);  // as an IPv6 socket shows IPv4
  if (host.starts_with("127.")) return host.find_first_not_of("0123456789.") == std::string_view::npos;
  return host == "localhost" || host == "::1" || host == "[::1]";
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_NET_LOOPBACK_H_
