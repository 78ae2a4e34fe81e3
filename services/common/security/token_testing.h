#ifndef FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_
#define FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_

#include <cjose/cjose.h>

#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::security {

// A key of an issuer, made anew.
class SigningKey {
 public:
  static SigningKey Elliptic(std::string id) {
    return {std::move(id), "ES256", cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, nullptr)};
  }
  static SigningKey Rsa(std::string id, size_t bits = 2048) {
    return {std::move(id), "RS256", cjose_jwk_create_RSA_random(bits, nullptr, 0, nullptr)};
  }
  static SigningKey Shared(std::string id, const std::string& secret) {
    const auto* const bytes = reinterpret_cast<const uint8_t*>(secret.data());
    return {std::move(id), "HS256", cjose_jwk_create_oct_spec(bytes, secret.size(), nullptr)};
  }

  // As an entry of a key set.
  nlohmann::json Public() const {
    char* const text = cjose_jwk_to_json(key_.get(), /*priv=*/false, nullptr);
    nlohmann::json key = nlohmann::json::parse(text);
    cjose_get_dealloc()(text);
    key["kid"] = id_;
    return key;
  }

  // `more` is added to the header.
  std::string Sign(const nlohmann::json& claims, const nlohmann::json& more = nlohmann::json::object()) const {
    const std::shared_ptr<cjose_header_t> header(cjose_header_new(nullptr), cjose_header_release);
    nlohmann::json fields = {{"alg", algorithm_}, {"kid", id_}};
    fields.update(more);
    for (const auto& [name, value] : fields.items()) {
      FULMAR_CHECK(value.is_string()
                       ? cjose_header_set(header.get(), name.c_str(), value.get<std::string>().c_str(), nullptr)
                       : cjose_header_set_raw(header.get(), name.c_str(), value.dump().c_str(), nullptr));
    }
    const std::string text = claims.dump();
    const auto* const bytes = reinterpret_cast<const uint8_t*>(text.data());
    const std::shared_ptr<cjose_jws_t> token(cjose_jws_sign(key_.get(), header.get(), bytes, text.size(), nullptr),
                                             cjose_jws_release);
    const char* compact = nullptr;
    FULMAR_CHECK(token != nullptr && cjose_jws_export(token.get(), &compact, nullptr));
    return compact;
  }

 private:
  SigningKey(std::string id, std::string algorithm, cjose_jwk_t* key)
      : id_(std::move(id)), algorithm_(std::move(algorithm)), key_(key, cjose_jwk_release) {}

  std::string id_, algorithm_;
  std::shared_ptr<cjose_jwk_t> key_;
};

inline std::string JoinParts(const std::string& header, const std::string& claims, const std::string& signature) {
  return absl::StrCat(absl::WebSafeBase64Escape(header), ".", absl::WebSafeBase64Escape(claims), ".",
                      absl::WebSafeBase64Escape(signature));
}

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_
