#ifndef FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_
#define FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"

namespace fulmar::security {

inline std::string JoinParts(const std::string& header, const std::string& claims, const std::string& signature) {
  return absl::StrCat(absl::WebSafeBase64Escape(header), ".", absl::WebSafeBase64Escape(claims), ".",
                      absl::WebSafeBase64Escape(signature));
}

// A key of an issuer, made anew.
class SigningKey {
 public:
  static SigningKey Elliptic(std::string id) { return {std::move(id), "ES256", EVP_EC_gen("P-256")}; }
  static SigningKey Rsa(std::string id, size_t bits = 2048) { return {std::move(id), "RS256", EVP_RSA_gen(bits)}; }
  static SigningKey Shared(std::string id, const std::string& secret) {
    const auto* const bytes = reinterpret_cast<const uint8_t*>(secret.data());
    return {std::move(id), "HS256", EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, nullptr, bytes, secret.size())};
  }

  // As an entry of a key set. Not for a shared secret.
  nlohmann::json Public() const {
    if (algorithm_ == "RS256")
      return {{"kid", id_}, {"kty", "RSA"}, {"n", Part(OSSL_PKEY_PARAM_RSA_N)}, {"e", Part(OSSL_PKEY_PARAM_RSA_E)}};
    return {{"kid", id_},
            {"kty", "EC"},
            {"crv", "P-256"},
            {"x", Part(OSSL_PKEY_PARAM_EC_PUB_X, kEllipticBytes)},
            {"y", Part(OSSL_PKEY_PARAM_EC_PUB_Y, kEllipticBytes)}};
  }

  // `more` is added to the header.
  std::string Sign(const nlohmann::json& claims, const nlohmann::json& more = nlohmann::json::object()) const {
    nlohmann::json header = {{"alg", algorithm_}, {"kid", id_}};
    header.update(more);
    const std::string begin = JoinParts(header.dump(), claims.dump(), "");
    const std::shared_ptr<EVP_MD_CTX> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
    uint8_t bytes[1024];
    size_t size = sizeof(bytes);
    FULMAR_CHECK(EVP_DigestSignInit(context.get(), nullptr, EVP_sha256(), nullptr, key_.get()) == 1);
    FULMAR_CHECK(EVP_DigestSign(context.get(), bytes, &size, reinterpret_cast<const uint8_t*>(begin.data()),
                                begin.size() - 1) == 1);
    if (algorithm_ != "ES256") return begin + absl::WebSafeBase64Escape(std::string(bytes, bytes + size));
    const uint8_t* der = bytes;
    const std::shared_ptr<ECDSA_SIG> halves(d2i_ECDSA_SIG(nullptr, &der, static_cast<int>(size)), ECDSA_SIG_free);
    return begin + absl::WebSafeBase64Escape(Bytes(ECDSA_SIG_get0_r(halves.get()), kEllipticBytes) +
                                             Bytes(ECDSA_SIG_get0_s(halves.get()), kEllipticBytes));
  }

 private:
  static constexpr int kEllipticBytes = 32;

  SigningKey(std::string id, std::string algorithm, EVP_PKEY* key)
      : id_(std::move(id)), algorithm_(std::move(algorithm)), key_(key, EVP_PKEY_free) {}

  static std::string Bytes(const BIGNUM* number, int at_least) {
    const int size = std::max(at_least, BN_num_bytes(number));
    std::string bytes(static_cast<size_t>(size), '\0');
    BN_bn2binpad(number, reinterpret_cast<uint8_t*>(bytes.data()), size);
    return bytes;
  }

  std::string Part(const char* name, int at_least = 0) const {
    BIGNUM* found = nullptr;
    FULMAR_CHECK(EVP_PKEY_get_bn_param(key_.get(), name, &found) == 1);
    const std::shared_ptr<BIGNUM> number(found, BN_free);
    return absl::WebSafeBase64Escape(Bytes(number.get(), at_least));
  }

  std::string id_, algorithm_;
  std::shared_ptr<EVP_PKEY> key_;
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_TOKEN_TESTING_H_
