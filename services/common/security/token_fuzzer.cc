// Feeds bytes to everything that reads a token or a key set. The input is a token, a key set, and, split at its line
// breaks, the header, claims and signature of a token.
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/common/security/jwt.h"
#include "services/common/security/token_testing.h"

namespace fulmar::security {
namespace {

void ReadToken(const std::string& token) {
  static const auto keys = *KeySet::Parse(
      nlohmann::json{{"keys", {SigningKey::Elliptic("ec").Public(), SigningKey::Rsa("rsa").Public()}}}.dump());
  const absl::StatusOr<Jwt> jwt = Jwt::Parse(token);
  if (!jwt.ok()) return;
  for (const char* const claim : {"aud", "scope", "kubernetes.io.serviceaccount.name", ".", "a..b"}) {
    jwt->Values(claim);
    jwt->Text(claim);
  }
  jwt->Time("exp");
  if (const KeySet::Key* const key = keys->Find(jwt->key_id()))
    FULMAR_CHECK(!jwt->IsSignedBy(*key), "a token passes that the key has never signed");
}

}  // namespace
}  // namespace fulmar::security

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace security = fulmar::security;
  const std::string input(reinterpret_cast<const char*>(data), size);
  security::ReadToken(input);
  security::KeySet::Parse(input).status().IgnoreError();
  const std::vector<std::string> parts = absl::StrSplit(input, absl::MaxSplits('\n', 2));
  if (parts.size() == 3) security::ReadToken(security::JoinParts(parts[0], parts[1], parts[2]));
  return 0;
}
