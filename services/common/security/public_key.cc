#include "services/common/security/public_key.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"

namespace fulmar::security {
namespace {

constexpr int kShortestRsaBits = 2048;

struct SignatureAlgorithm {
  std::string_view name;
  const char* digest = nullptr;
  int rsa_padding = 0;
  std::string_view curve;   // empty for RSA
  size_t number_bytes = 0;  // of a coordinate, and of either half of a signature
};

constexpr SignatureAlgorithm kSignatureAlgorithms[] = {
    {.name = "RS256", .digest = "SHA256", .rsa_padding = RSA_PKCS1_PADDING},
    {.name = "RS384", .digest = "SHA384", .rsa_padding = RSA_PKCS1_PADDING},
    {.name = "RS512", .digest = "SHA512", .rsa_padding = RSA_PKCS1_PADDING},
    {.name = "PS256", .digest = "SHA256", .rsa_padding = RSA_PKCS1_PSS_PADDING},
    {.name = "PS384", .digest = "SHA384", .rsa_padding = RSA_PKCS1_PSS_PADDING},
    {.name = "PS512", .digest = "SHA512", .rsa_padding = RSA_PKCS1_PSS_PADDING},
    {.name = "ES256", .digest = "SHA256", .curve = "P-256", .number_bytes = 32},
    {.name = "ES384", .digest = "SHA384", .curve = "P-384", .number_bytes = 48},
    {.name = "ES512", .digest = "SHA512", .curve = "P-521", .number_bytes = 66},
};

const SignatureAlgorithm* FindAlgorithm(std::string_view SignatureAlgorithm::*field, std::string_view value) {
  const auto* const found = std::ranges::find(kSignatureAlgorithms, value, field);
  return value.empty() || found == std::end(kSignatureAlgorithms) ? nullptr : found;
}

template <class Object>
using OpenSslPointer = std::unique_ptr<Object, void (*)(Object*)>;

// What a failed check leaves in OpenSSL's list of errors would pass for an error of this thread's next TLS call.
auto ClearErrorsAtEnd() {
  return absl::Cleanup([] { ERR_clear_error(); });
}

const uint8_t* BytesOf(std::string_view text) { return reinterpret_cast<const uint8_t*>(text.data()); }

OpenSslPointer<BIGNUM> BigNumber(std::string_view bytes) {
  return {BN_bin2bn(BytesOf(bytes), static_cast<int>(bytes.size()), nullptr), BN_free};
}

// Null: OpenSSL refuses the parameters.
std::shared_ptr<EVP_PKEY> ImportKey(const char* type, OSSL_PARAM_BLD* builder) {
  const OpenSslPointer<OSSL_PARAM> parameters(OSSL_PARAM_BLD_to_param(builder), OSSL_PARAM_free);
  const OpenSslPointer<EVP_PKEY_CTX> context(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr), EVP_PKEY_CTX_free);
  EVP_PKEY* key = nullptr;
  if (!parameters || !context || EVP_PKEY_fromdata_init(context.get()) != 1 ||
      EVP_PKEY_fromdata(context.get(), &key, EVP_PKEY_PUBLIC_KEY, parameters.get()) != 1)
    return nullptr;
  return {key, EVP_PKEY_free};
}

// A token has the two numbers of an elliptic signature side by side, and OpenSSL wants them in DER. Empty: it failed.
std::string InDer(std::string_view first, std::string_view second) {
  const OpenSslPointer<ECDSA_SIG> signature(ECDSA_SIG_new(), ECDSA_SIG_free);
  OpenSslPointer<BIGNUM> r = BigNumber(first), s = BigNumber(second);
  if (!signature || !r || !s) return "";
  ECDSA_SIG_set0(signature.get(), r.release(), s.release());
  std::string der(static_cast<size_t>(std::max(0, i2d_ECDSA_SIG(signature.get(), nullptr))), '\0');
  auto* end = reinterpret_cast<uint8_t*>(der.data());
  return !der.empty() && i2d_ECDSA_SIG(signature.get(), &end) > 0 ? der : "";
}

bool Verifies(EVP_PKEY* key, const SignatureAlgorithm& how, std::string_view text, std::string_view signature) {
  const OpenSslPointer<EVP_MD_CTX> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  EVP_PKEY_CTX* options = nullptr;
  if (!context || EVP_DigestVerifyInit_ex(context.get(), &options, how.digest, nullptr, nullptr, key, nullptr) != 1)
    return false;
  if (how.rsa_padding != 0 && EVP_PKEY_CTX_set_rsa_padding(options, how.rsa_padding) <= 0) return false;
  if (how.rsa_padding == RSA_PKCS1_PSS_PADDING &&
      EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) <= 0)
    return false;
  return EVP_DigestVerify(context.get(), BytesOf(signature), signature.size(), BytesOf(text), text.size()) == 1;
}

}  // namespace

bool IsPublicKeyAlgorithm(std::string_view name) { return FindAlgorithm(&SignatureAlgorithm::name, name) != nullptr; }

std::optional<PublicKey> PublicKey::Rsa(std::string_view modulus, std::string_view exponent) {
  const auto clear = ClearErrorsAtEnd();
  const OpenSslPointer<BIGNUM> n = BigNumber(modulus), e = BigNumber(exponent);
  const OpenSslPointer<OSSL_PARAM_BLD> builder(OSSL_PARAM_BLD_new(), OSSL_PARAM_BLD_free);
  if (!n || !e || !builder || BN_num_bits(n.get()) < kShortestRsaBits ||
      OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_N, n.get()) != 1 ||
      OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_E, e.get()) != 1)
    return std::nullopt;
  std::shared_ptr<EVP_PKEY> key = ImportKey("RSA", builder.get());
  if (key == nullptr) return std::nullopt;
  return PublicKey(std::move(key), "");
}

std::optional<PublicKey> PublicKey::Elliptic(std::string_view curve, std::string_view x, std::string_view y) {
  const SignatureAlgorithm* const how = FindAlgorithm(&SignatureAlgorithm::curve, curve);
  if (how == nullptr || x.size() != how->number_bytes || y.size() != how->number_bytes) return std::nullopt;
  const auto clear = ClearErrorsAtEnd();
  const std::string name(curve), point = absl::StrCat("\4", x, y);  // 4: not compressed
  const OpenSslPointer<OSSL_PARAM_BLD> builder(OSSL_PARAM_BLD_new(), OSSL_PARAM_BLD_free);
  if (!builder || OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, name.c_str(), 0) != 1 ||
      OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size()) != 1)
    return std::nullopt;
  std::shared_ptr<EVP_PKEY> key = ImportKey("EC", builder.get());
  if (key == nullptr) return std::nullopt;
  return PublicKey(std::move(key), how->curve);
}

bool PublicKey::HasSigned(std::string_view text, std::string_view algorithm, std::string_view signature) const {
  const SignatureAlgorithm* const how = FindAlgorithm(&SignatureAlgorithm::name, algorithm);
  if (how == nullptr || how->curve != curve_) return false;
  const auto clear = ClearErrorsAtEnd();
  if (curve_.empty()) return Verifies(key_.get(), *how, text, signature);
  const size_t half = how->number_bytes;
  return signature.size() == 2 * half &&
         Verifies(key_.get(), *how, text, InDer(signature.substr(0, half), signature.substr(half)));
}

}  // namespace fulmar::security
