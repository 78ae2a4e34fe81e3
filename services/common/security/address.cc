#include "services/common/security/address.h"

#include <arpa/inet.h>

#include <algorithm>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace fulmar::security {
namespace {

constexpr Address kMappedIpv4 = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
constexpr int kMappedBits = 96;

}  // namespace

std::optional<Address> ParseAddress(std::string_view text) {
  const std::string host(text.substr(0, text.find('%')));  // without the interface
  Address address = kMappedIpv4;
  if (inet_pton(AF_INET, host.c_str(), address.data() + kMappedBits / 8) == 1) return address;
  if (inet_pton(AF_INET6, host.c_str(), address.data()) == 1) return address;
  return std::nullopt;
}

absl::StatusOr<Network> Network::Parse(std::string_view text) {
  const size_t slash = text.find('/');
  const std::string_view host = text.substr(0, slash);
  const std::optional<Address> address = ParseAddress(host);
  const bool is_ipv4 = host.find(':') == std::string_view::npos;
  const int most = is_ipv4 ? 32 : 128;
  int bits = most;
  if (!address.has_value() || (slash != std::string_view::npos && (!absl::SimpleAtoi(text.substr(slash + 1), &bits) || bits < 0 || bits > most)))
    return absl::InvalidArgumentError(absl::StrCat("'", text, "' is neither a network such as 10.0.0.0/8 nor an address"));
  Network network;
  network.address_ = *address;
  network.bits_ = bits + 128 - most;
  for (int bit = network.bits_; bit < 128; ++bit) {
    if ((*address)[static_cast<size_t>(bit / 8)] >> (7 - bit % 8) & 1)
      return absl::InvalidArgumentError(absl::StrCat("'", text, "' has bits set behind its first ", bits));
  }
  return network;
}

bool Network::Contains(const Address& address) const {
  const auto whole = static_cast<size_t>(bits_ / 8);
  if (!std::equal(address_.begin(), address_.begin() + whole, address.begin())) return false;
  const int rest = bits_ % 8;
  return rest == 0 || (address_[whole] ^ address[whole]) >> (8 - rest) == 0;
}

}  // namespace fulmar::security
