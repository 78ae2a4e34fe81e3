#include "services/http1/logins.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/common/security/signature.h"

namespace fulmar::http1 {
namespace {

constexpr absl::Duration kTokenLife = absl::Hours(8);

std::string MacOf(const std::string& secret, const std::string& access_key, int64_t expiry) {
  const std::string text = absl::StrCat("fulmar console/", access_key, "/", expiry);
  std::array<unsigned char, 32> mac = {};
  const auto* const bytes = reinterpret_cast<const unsigned char*>(text.data());
  FULMAR_CHECK(HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()), bytes, text.size(), mac.data(),
                    nullptr) != nullptr,
               "HMAC has failed");
  return absl::WebSafeBase64Escape({reinterpret_cast<const char*>(mac.data()), mac.size()});
}

std::optional<Credentials> ParseBasic(std::string_view encoded) {
  std::string text;
  if (!absl::Base64Unescape(encoded, &text)) return std::nullopt;
  const std::pair<std::string, std::string> parts = absl::StrSplit(text, absl::MaxSplits(':', 1));
  return Credentials{parts.first, parts.second, std::nullopt};
}

std::optional<Credentials> ParseToken(std::string_view token) {
  const std::vector<std::string> parts = absl::StrSplit(token, '/');
  int64_t expiry = 0;
  if (parts.size() != 3 || !absl::SimpleAtoi(parts[1], &expiry)) return std::nullopt;
  return Credentials{parts[0], parts[2], expiry};
}

}  // namespace

std::optional<Credentials> ParseCredentials(std::string_view authorization) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(authorization, absl::MaxSplits(' ', 1));
  std::optional<Credentials> credentials;
  if (absl::EqualsIgnoreCase(parts.first, "Basic")) credentials = ParseBasic(parts.second);
  if (absl::EqualsIgnoreCase(parts.first, "Bearer")) credentials = ParseToken(parts.second);
  // No access key has these characters, and they would change the meaning of the header that Identify() builds.
  if (credentials &&
      (credentials->access_key.empty() || credentials->access_key.find_first_of("/,= ") != std::string::npos))
    return std::nullopt;
  return credentials;
}

// It signs as a client would, so that AccessControl judges, counts and logs all callers in one place.
absl::StatusOr<security::Caller> Logins::Identify(std::string_view authorization, const std::string& address,
                                                  std::optional<absl::Duration> awaits_keys_since) {
  if (!access_.is_on() || authorization.empty()) return access_.Admit({.address = address});
  if (absl::StartsWithIgnoreCase(authorization, "Bearer ") && !absl::StrContains(authorization, '/')) {
    return access_.Admit({.authorization = authorization,
                          .address = address,
                          .is_private = true,
                          .awaits_keys_since = awaits_keys_since});
  }
  const std::optional<Credentials> credentials = ParseCredentials(authorization);
  if (!credentials)
    return absl::UnauthenticatedError(
        "expected an access key and its secret (Basic), or the token of a login (Bearer)");
  if (credentials->expiry && *credentials->expiry <= absl::ToUnixSeconds(clock_.Now()))
    return absl::UnauthenticatedError("the login has expired; log in again");
  const std::string now = absl::FormatTime("%Y%m%dT%H%M%SZ", clock_.Now(), absl::UTCTimeZone());
  const std::string signature = security::AuthorizationHeader(credentials->access_key, SecretOf(*credentials), now);
  return access_.Admit(
      {.authorization = signature, .date_time = now, .address = address, .may_be_service = false, .is_private = true});
}

std::string Logins::SecretOf(const Credentials& credentials) const {
  constexpr char kWrongSecret[] = "-";  // too short to be anybody's
  if (!credentials.expiry) return credentials.proof;
  const std::shared_ptr<const security::User> user = access_.acl()->Find(credentials.access_key);
  if (user == nullptr) return kWrongSecret;
  const std::string mac = MacOf(user->secret, user->access_key, *credentials.expiry);
  const bool is_right =
      mac.size() == credentials.proof.size() && CRYPTO_memcmp(mac.data(), credentials.proof.data(), mac.size()) == 0;
  return is_right ? user->secret : kWrongSecret;
}

std::string Logins::TokenFor(std::string_view authorization) const {
  const std::optional<Credentials> credentials = ParseCredentials(authorization);
  if (!access_.is_on() || !credentials || credentials->expiry) return "";
  const int64_t expiry = absl::ToUnixSeconds(clock_.Now() + kTokenLife);
  return absl::StrCat(credentials->access_key, "/", expiry, "/",
                      MacOf(credentials->proof, credentials->access_key, expiry));
}

}  // namespace fulmar::http1
