#include "services/common/security/signature.h"

#include <openssl/crypto.h>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace fulmar::security {
namespace {

absl::Status Bad(std::string_view what) { return absl::InvalidArgumentError(absl::StrCat("the header authorization ", what)); }

int HexDigit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  c = absl::ascii_tolower(static_cast<unsigned char>(c));
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

// Half of the clients write upper case, half lower.
bool FromHex(std::string_view hex, Mac& mac) {
  if (hex.size() != 2 * mac.size()) return false;
  for (size_t i = 0; i < mac.size(); ++i) {
    const int high = HexDigit(hex[2 * i]), low = HexDigit(hex[2 * i + 1]);
    if (high < 0 || low < 0) return false;
    mac[i] = static_cast<uint8_t>(high << 4 | low);
  }
  return true;
}

}  // namespace

absl::StatusOr<Authorization> ParseAuthorization(std::string_view header) {
  const size_t space = header.find(' ');
  if (space == std::string_view::npos) return Bad("has no parts behind its first word");
  Authorization out;
  bool has_credential = false, has_signature = false;
  for (const absl::string_view part : absl::StrSplit(header.substr(space), ',')) {
    const std::string_view text = absl::StripAsciiWhitespace(part);
    const size_t equals = text.find('=');
    if (equals == std::string_view::npos) return Bad("has a part without '='");
    const std::string_view key = text.substr(0, equals), value = text.substr(equals + 1);
    if (key == "Credential") {
      out.access_key = value.substr(0, value.find('/'));
      has_credential = true;
    } else if (key == "Signature") {
      has_signature = FromHex(value, out.mac);
    }
  }
  if (!has_credential) return Bad("names no Credential");
  if (!has_signature && !out.access_key.empty()) return Bad("has no Signature of 40 hexadecimal digits");
  return out;
}

bool SameMac(const Mac& a, const Mac& b) { return CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0; }

}  // namespace fulmar::security
