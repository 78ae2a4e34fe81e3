#include "services/common/grpc/tls_certificate.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <memory>
#include <sstream>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/host_name.h"
#include "services/common/security/x509.h"

namespace fulmar::common {
namespace {

namespace x509 = security::x509;
using x509::Bio, x509::Certificate, x509::Deleter, x509::ParseCertificate;

constexpr absl::Duration kLifetime = absl::Hours(10 * 365 * 24);

absl::StatusOr<std::string> ReadPem(const std::string& path) {
  std::ifstream in(path);
  std::stringstream text;
  text << in.rdbuf();
  if (!in) return absl::InvalidArgumentError(absl::StrCat("cannot read '", path, "': ", std::strerror(errno)));
  return text.str();
}

void FreeCertificates(STACK_OF(X509)* certificates) { sk_X509_pop_free(certificates, X509_free); }
using Certificates = std::unique_ptr<STACK_OF(X509), Deleter<FreeCertificates>>;

// A file that is still being written may end within its second certificate.
absl::StatusOr<Certificates> ParseCertificates(const std::string& pem, const std::string& path) {
  FULMAR_RETURN_IF_ERROR(ParseCertificate(pem, path).status());
  ERR_clear_error();
  Certificates all(sk_X509_new_null());
  const Bio in = x509::Reader(pem);
  while (X509* const next = PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)) {
    FULMAR_CHECK(sk_X509_push(all.get(), next) > 0, "no memory for a certificate");
  }
  const bool ended = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string problem = x509::TakeError();
  if (!ended) return absl::InvalidArgumentError(absl::StrCat("'", path, "' is damaged after its certificate ", sk_X509_num(all.get()), ": ", problem));
  return all;
}

absl::Status CheckPair(const TlsIdentity& identity, const std::string& certificate_path, const std::string& key_path) {
  FULMAR_ASSIGN_OR_RETURN(const Certificate certificate, ParseCertificate(identity.certificate_chain, certificate_path));
  FULMAR_ASSIGN_OR_RETURN(const x509::Key key, x509::ParseKey(identity.private_key, key_path));
  if (!x509::HasKey(certificate, key))
    return absl::InvalidArgumentError(absl::StrCat("the key in '", key_path, "' is not that of the certificate in '", certificate_path, "'"));
  return absl::OkStatus();
}

// What the identity's own authority says of it, as that of a server and of a client. X509_V_OK: it is accepted.
int VerdictOfAuthority(const TlsIdentity& identity) {
  const absl::StatusOr<Certificates> chain = ParseCertificates(identity.certificate_chain, ""), trusted = ParseCertificates(identity.authority, "");
  FULMAR_CHECK(chain.ok() && trusted.ok(), "the certificates have not been checked");
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT}) {
    const std::unique_ptr<X509_STORE_CTX, Deleter<X509_STORE_CTX_free>> check(X509_STORE_CTX_new());
    FULMAR_CHECK(check != nullptr && X509_STORE_CTX_init(check.get(), nullptr, sk_X509_value(chain->get(), 0), chain->get()) == 1, "no memory for a certificate");
    X509_STORE_CTX_set0_trusted_stack(check.get(), trusted->get());
    X509_STORE_CTX_set_purpose(check.get(), purpose);
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME);
    const bool is_accepted = X509_verify_cert(check.get()) == 1;
    ERR_clear_error();
    if (!is_accepted) return X509_STORE_CTX_get_error(check.get());
  }
  return X509_V_OK;
}

bool StillGood(const TlsIdentity& identity, const std::vector<std::string>& names, absl::Duration renew_before) {
  const absl::StatusOr<Certificate> certificate = ParseCertificate(identity.certificate_chain, "");
  if (!certificate.ok() || !CheckPair(identity, "", "").ok()) return false;
  if (x509::EndOf(*certificate) - absl::Now() < renew_before) return false;
  for (const std::string& name : names)
    if (!x509::HasName(*certificate, name)) return false;
  return true;
}

// Whole or not at all, and never readable by others, not even for a moment.
absl::Status WritePrivate(const std::string& path, const std::string& text, mode_t mode) {
  const std::string temporary = path + ".new";
  (void)unlink(temporary.c_str());
  const int fd = open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  bool ok = fd >= 0 && write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && fsync(fd) == 0;
  const int problem = errno;
  if (fd >= 0) close(fd);
  if (!ok) return absl::UnavailableError(absl::StrCat("cannot write '", temporary, "': ", std::strerror(problem)));
  if (rename(temporary.c_str(), path.c_str()) != 0) return absl::UnavailableError(absl::StrCat("cannot rename to '", path, "': ", std::strerror(errno)));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<TlsIdentity> LoadTlsIdentity(const std::string& certificate_file, const std::string& key_file, const std::string& authority_file) {
  TlsIdentity identity;
  if (!authority_file.empty()) {
    FULMAR_ASSIGN_OR_RETURN(identity.authority, ReadPem(authority_file));
  }
  FULMAR_ASSIGN_OR_RETURN(identity.certificate_chain, ReadPem(certificate_file));
  FULMAR_ASSIGN_OR_RETURN(identity.private_key, ReadPem(key_file));
  FULMAR_RETURN_IF_ERROR(CheckTlsIdentity(identity, certificate_file, key_file, authority_file));
  return identity;
}

absl::Status CheckTlsIdentity(const TlsIdentity& identity, const std::string& certificate_file, const std::string& key_file, const std::string& authority_file) {
  if (!authority_file.empty()) FULMAR_RETURN_IF_ERROR(ParseCertificates(identity.authority, authority_file).status());
  FULMAR_RETURN_IF_ERROR(ParseCertificates(identity.certificate_chain, certificate_file).status());
  return CheckPair(identity, certificate_file, key_file);
}

absl::Time CertificateExpiry(const TlsIdentity& identity) {
  const absl::StatusOr<Certificate> certificate = ParseCertificate(identity.certificate_chain, "");
  FULMAR_CHECK(certificate.ok(), "the certificate has not been checked");
  return x509::EndOf(*certificate);
}

bool HasName(const TlsIdentity& identity, const std::string& host) {
  const absl::StatusOr<Certificate> certificate = ParseCertificate(identity.certificate_chain, "");
  FULMAR_CHECK(certificate.ok(), "the certificate has not been checked");
  return x509::HasName(*certificate, host);
}

absl::Status CheckSuccessor(const TlsIdentity& in_force, const TlsIdentity& next, const std::vector<std::string>& hosts, absl::Time now,
                            const std::string& certificate_file) {
  if (const absl::Time end = CertificateExpiry(in_force), next_end = CertificateExpiry(next); next_end <= now && end > now) {
    return absl::InvalidArgumentError(absl::StrCat("the certificate in '", certificate_file, "' expired at ", absl::FormatTime(next_end, absl::UTCTimeZone()),
                                                   ", the one in force is good until ", absl::FormatTime(end, absl::UTCTimeZone())));
  }
  if (in_force.authority.empty()) return absl::OkStatus();
  const std::string refusal = absl::StrCat("the other servers would refuse the certificate in '", certificate_file, "': ");
  if (const int verdict = VerdictOfAuthority(next); verdict != X509_V_OK && VerdictOfAuthority(in_force) == X509_V_OK) {
    return absl::InvalidArgumentError(
        absl::StrCat(refusal, "it must come from server.tls.authority, and be valid for servers and clients (", X509_verify_cert_error_string(verdict), ")"));
  }
  for (const std::string& host : hosts) {
    if (HasName(in_force, host) && !HasName(next, host)) return absl::InvalidArgumentError(absl::StrCat(refusal, "it lacks this server's address ", host));
  }
  return absl::OkStatus();
}

absl::StatusOr<TlsIdentity> MakeIdentity(const std::vector<std::string>& names) {
  TlsIdentity identity;
  FULMAR_ASSIGN_OR_RETURN(identity.private_key, x509::MakeKey());
  FULMAR_ASSIGN_OR_RETURN(const x509::Key key, x509::ParseKey(identity.private_key, "the new key"));
  const absl::Time now = absl::Now();
  // It is an authority, so that it can be trusted as its own root.
  const x509::Order order{.subject = "fulmar standalone", .names = names, .is_authority = true, .now = now, .end = now + kLifetime};
  FULMAR_ASSIGN_OR_RETURN(identity.certificate_chain, x509::Issue(order, key, nullptr, key));
  return identity;
}

absl::StatusOr<TlsIdentity> SelfSignedIdentity(const std::string& dir, const std::vector<std::string>& names, absl::Duration renew_before) {
  const std::string certificate_file = absl::StrCat(dir, "/tls.crt"), key_file = absl::StrCat(dir, "/tls.key");
  absl::StatusOr<TlsIdentity> identity = LoadTlsIdentity(certificate_file, key_file);
  if (identity.ok() && StillGood(*identity, names, renew_before)) return identity;

  identity = MakeIdentity(names);
  FULMAR_RETURN_IF_ERROR(identity.status());
  FULMAR_RETURN_IF_ERROR(WritePrivate(key_file, identity->private_key, 0600));
  FULMAR_RETURN_IF_ERROR(WritePrivate(certificate_file, identity->certificate_chain, 0644));
  FULMAR_LOG(kInfo, "certificate_made", {{"file", certificate_file}, {"names", absl::StrJoin(names, ",")}});
  return identity;
}

std::vector<std::string> LocalNames() {
  std::vector<std::string> names = {"localhost", "127.0.0.1", "::1"};
  if (const std::string host = HostName(); !host.empty() && host != "localhost") names.push_back(host);
  return names;
}

}  // namespace fulmar::common
