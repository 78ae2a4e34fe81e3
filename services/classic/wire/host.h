#ifndef FULMAR_CLASSIC_HOST_H_
#define FULMAR_CLASSIC_HOST_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "services/common/security/address.h"

namespace fulmar::classic {

// The protocol writes hosts as 4 or 16 bytes of an address and a port, never as names.
struct Host {
  security::Address address = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0};  // IPv4 in its IPv6 form
  int32_t port = 0;

  // 0.0.0.0 for a text that is no address.
  static Host Of(std::string_view address, int32_t port) {
    return {security::ParseAddress(address).value_or(Host().address), port};
  }
  bool is_v4() const { return std::equal(address.begin(), address.begin() + kPrefixBytes, Host().address.begin()); }
  std::string ToText() const;  // without the port
  // As written: 4 or 16.
  std::string_view bytes() const {
    const std::string_view all(reinterpret_cast<const char*>(address.data()), address.size());
    return is_v4() ? all.substr(kPrefixBytes) : all;
  }
  friend bool operator==(const Host&, const Host&) = default;

  static constexpr size_t kPrefixBytes = 12;
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_HOST_H_
