#ifndef FULMAR_COMMON_GRPC_TLS_CERTIFICATE_H_
#define FULMAR_COMMON_GRPC_TLS_CERTIFICATE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/grpc/grpc_options.h"

namespace fulmar::common {

// Reads a certificate chain and its private key from PEM files and checks that they belong together. `authority_file` may be empty.
// Errors: InvalidArgument, naming the file and what is wrong with it.
absl::StatusOr<TlsIdentity> LoadTlsIdentity(const std::string& certificate_file, const std::string& key_file, const std::string& authority_file = "");

// The same check for texts that have been read already; the names are those of their files. Nothing that passes it makes OpenSSL or the gRPC library
// fail later: every certificate is whole, and the key is there, needs no password, and is that of the first certificate.
absl::Status CheckTlsIdentity(const TlsIdentity& identity, const std::string& certificate_file, const std::string& key_file, const std::string& authority_file = "");

// Until when others accept the identity: the end of the first certificate's validity. Of one that has passed the check.
absl::Time CertificateExpiry(const TlsIdentity& identity);

// Whether a caller who asks for this host name or address accepts the certificate, of an identity that has passed the check.
bool HasName(const TlsIdentity& identity, const std::string& host);

// Whether those who accept `in_force` will accept `next` too; both have passed the check. It must not have expired. Servers with an authority also want
// it to come from there, and to name each of `hosts`. Errors: InvalidArgument, which names `certificate_file` and what it lacks.
absl::Status CheckSuccessor(const TlsIdentity& in_force, const TlsIdentity& next, const std::vector<std::string>& hosts, absl::Time now,
                            const std::string& certificate_file);

// A new self-signed certificate with these names, and its key.
absl::StatusOr<TlsIdentity> MakeIdentity(const std::vector<std::string>& names);
// For servers that are to be tried out without further ado: the pair DIR/tls.crt and DIR/tls.key (mode 0600). Made when missing, and made
// anew when it does not name one of `names` or ends within `renew_before`. Blocking; start-up only.
absl::StatusOr<TlsIdentity> SelfSignedIdentity(const std::string& dir, const std::vector<std::string>& names,
                                               absl::Duration renew_before = absl::Hours(24) * 30);
// localhost, 127.0.0.1, ::1 and the name of this machine.
std::vector<std::string> LocalNames();

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_TLS_CERTIFICATE_H_
