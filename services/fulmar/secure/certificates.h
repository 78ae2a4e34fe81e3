#ifndef FULMAR_FULMAR_SECURE_CERTIFICATES_H_
#define FULMAR_FULMAR_SECURE_CERTIFICATES_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

// Decides which keys and certificates to make, and makes them. The callers store them, in files or in Secrets.
namespace fulmar::secure {

// A key or a certificate. Its text is empty if it is missing, and `place` names it in messages.
struct Pem {
  std::string text;
  std::string place;
};

struct KeyPair {
  Pem certificate;
  Pem key;
};

// Makes the authority's certificate if that is missing, and then also its key if that is missing too.
absl::Status CompleteAuthority(KeyPair& authority, absl::Time now);

// Errors: as Certify().
absl::Status CheckCanSign(const KeyPair& authority, absl::Time now);

inline constexpr int kDefaultDays = 3650;

struct CertificateWish {
  std::vector<std::string> names = {};  // as x509::CanonicalName() spells them
  int days = kDefaultDays;
  bool renew = false;  // also if nothing calls for it
};

// Makes what `server` lacks. It renews a certificate that lacks a name, is not that of the key, or is in the last third
// of its life; the key and the earlier names stay. Every new certificate also names localhost and its addresses.
// Returns a sentence for the operator, or nothing if there is nothing to do. The authority's key is needed only to
// sign. Errors: InvalidArgument (a text is damaged), FailedPrecondition (this authority cannot make the needed
// certificate).
absl::StatusOr<std::string> Certify(KeyPair& server, const KeyPair& authority, const CertificateWish& wish,
                                    absl::Time now);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_CERTIFICATES_H_
