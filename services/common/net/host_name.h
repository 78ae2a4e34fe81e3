#ifndef FULMAR_COMMON_NET_HOST_NAME_H_
#define FULMAR_COMMON_NET_HOST_NAME_H_

#include <unistd.h>

#include <array>
#include <string>

namespace fulmar::common {

// The name of this machine, or an empty text.
inline std::string HostName() {
  std::array<char, 256> host = {};
  gethostname(host.data(), host.size() - 1);
  return host.data();
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_NET_HOST_NAME_H_
