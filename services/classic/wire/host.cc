#include "services/classic/wire/host.h"

#include <arpa/inet.h>

#include <array>

#include "absl/strings/str_cat.h"

namespace fulmar::classic {

std::string Host::ToText() const {
  if (is_v4()) {  // for each message, and inet_ntop() is slow
    const auto part = [this](size_t number) { return int{address[kPrefixBytes + number]}; };
    return absl::StrCat(part(0), ".", part(1), ".", part(2), ".", part(3));
  }
  std::array<char, INET6_ADDRSTRLEN> text = {};
  inet_ntop(AF_INET6, bytes().data(), text.data(), text.size());
  return text.data();
}

}  // namespace fulmar::classic
