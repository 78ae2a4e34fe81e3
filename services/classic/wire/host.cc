#include "services/classic/wire/host.h"

#include <arpa/inet.h>

#include <array>
#include <charconv>

namespace fulmar::classic {

std::string Host::ToText() const {
  std::array<char, INET6_ADDRSTRLEN> text = {};
  if (is_v4()) {  // for each message, and inet_ntop() is slow
    char* end = text.data();
    for (size_t i = kPrefixBytes; i < address.size(); ++i) {
      end = std::to_chars(end, end + 3, address[i]).ptr;
      *end++ = '.';
    }
    return {text.data(), end - 1};
  }
  inet_ntop(AF_INET6, bytes().data(), text.data(), text.size());
  return text.data();
}

}  // namespace fulmar::classic
