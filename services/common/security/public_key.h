#ifndef FULMAR_COMMON_SECURITY_PUBLIC_KEY_H_
#define FULMAR_COMMON_SECURITY_PUBLIC_KEY_H_

#include <openssl/types.h>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace fulmar::security {

// Whether tokens may be signed in this way: RS, PS or ES, with 256, 384 or 512 (RFC 7518). With a shared secret
// (HS256), whoever can check a token could also make one.
bool IsPublicKeyAlgorithm(std::string_view name);

// A key with which OpenSSL checks the signatures of tokens. Numbers are big-endian bytes. Threads: any.
class PublicKey {
 public:
  // Nullopt: it has fewer than 2048 bits.
  static std::optional<PublicKey> Rsa(std::string_view modulus, std::string_view exponent);
  // Nullopt: the curve is not P-256, P-384 or P-521, or the point is not on it.
  static std::optional<PublicKey> Elliptic(std::string_view curve, std::string_view x, std::string_view y);

  // Also false if the algorithm is not for this kind of key, or for another curve.
  bool HasSigned(std::string_view text, std::string_view algorithm, std::string_view signature) const;

 private:
  PublicKey(std::shared_ptr<EVP_PKEY> key, std::string_view curve) : key_(std::move(key)), curve_(curve) {}

  std::shared_ptr<EVP_PKEY> key_;
  std::string_view curve_;  // a constant; empty for RSA
};

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_PUBLIC_KEY_H_
