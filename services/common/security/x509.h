#ifndef FULMAR_COMMON_SECURITY_X509_H_
#define FULMAR_COMMON_SECURITY_X509_H_

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

// Reads and makes keys and certificates. Any thread may call.
namespace fulmar::security::x509 {

template <auto Free>
struct Deleter {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Key = std::unique_ptr<EVP_PKEY, Deleter<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Deleter<X509_free>>;
using Bio = std::unique_ptr<BIO, Deleter<BIO_free_all>>;

// Describes the first error that OpenSSL has noted on this thread, and forgets all of them.
std::string TakeError();
// The result borrows `text`.
Bio Reader(const std::string& text);

// These read the first certificate or key of a PEM text. Errors: InvalidArgument, which names `place`.
absl::StatusOr<Certificate> ParseCertificate(const std::string& pem, std::string_view place);
absl::StatusOr<Key> ParseKey(const std::string& pem, std::string_view place);
// Returns each certificate of a PEM text as a PEM text of its own, up to the first one that is damaged.
std::vector<std::string> CertificatesIn(const std::string& pem);

bool IsAddress(const std::string& name);
// Returns an IP address or a DNS name, which may begin with "*.", as NamesOf() spells it. Errors: InvalidArgument.
absl::StatusOr<std::string> CanonicalName(const std::string& name);
std::vector<std::string> NamesOf(const Certificate& certificate);
// Whether a caller who asks for this host accepts the certificate's names.
bool HasName(const Certificate& certificate, const std::string& host);
absl::Time BeginOf(const Certificate& certificate);
absl::Time EndOf(const Certificate& certificate);
bool HasKey(const Certificate& certificate, const Key& key);
bool IsSignedBy(const Certificate& certificate, const Certificate& authority);

// A new private key, as PEM.
absl::StatusOr<std::string> MakeKey();

struct Order {
  std::string subject;
  std::vector<std::string> names = {};  // With names, it is valid for servers and for clients.
  bool is_authority = false;
  absl::Time now;
  absl::Time end;
};

// Returns a certificate for `key` as PEM, with all that strict verifiers ask for. If `issuer` is null, the certificate
// is its own issuer, and `issuer_key` must be `key`.
absl::StatusOr<std::string> Issue(const Order& order, const Key& key, const Certificate& issuer, const Key& issuer_key);

}  // namespace fulmar::security::x509

#endif  // FULMAR_COMMON_SECURITY_X509_H_
