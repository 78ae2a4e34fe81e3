#ifndef FULMAR_COMMON_SECURITY_ADDRESS_H_
#define FULMAR_COMMON_SECURITY_ADDRESS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/status/statusor.h"

namespace fulmar::security {

// Where a call comes from; IPv4 addresses in their IPv6 form (::ffff:a.b.c.d), so that there is one kind.
using Address = std::array<uint8_t, 16>;

// "10.1.2.3", "::1", "fe80::1%eth0". Nothing: no address (a Unix socket).
std::optional<Address> ParseAddress(std::string_view text);

// "10.0.0.0/8", "fd00::/8", or one address.
class Network {
 public:
  // InvalidArgument if `text` is neither, or has bits set behind the prefix, which is a slip as a rule.
  static absl::StatusOr<Network> Parse(std::string_view text);
  bool Contains(const Address& address) const;

 private:
  Address address_ = {};
  int bits_ = 0;
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_ADDRESS_H_
