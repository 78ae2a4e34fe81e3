#include "services/fulmar/secure/kubernetes.h"

#include <map>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/security/x509.h"
#include "services/fulmar/secure/certificates.h"
#include "services/fulmar/secure/secrets.h"
#include "services/fulmar/secure/users.h"

namespace fulmar::secure {
namespace {

KeyPair PairIn(Secret& secret, const std::string& stem) {
  const auto part = [&secret](const std::string& key) {
    return Pem{.text = secret.data[key], .place = absl::StrCat(secret.name, "/", key)};
  };
  return {.certificate = part(stem + ".crt"), .key = part(stem + ".key")};
}

void PutPair(const KeyPair& pair, const std::string& stem, Secret& secret) {
  secret.data[stem + ".crt"] = pair.certificate.text;
  secret.data[stem + ".key"] = pair.key.text;
}

// One pass over the Secrets. Each is stored before anything is made from it, and a write fails if another run was
// faster. So all Secrets come from the same authority and the same file of users, whoever writes them.
class KubernetesRun {
 public:
  KubernetesRun(const Secrets& secrets, const PodRequest& request, absl::Time now, std::ostream& out)
      : secrets_(secrets), request_(request), now_(now), out_(out) {}

  absl::Status Run(const CertificateWish& wish) {
    if (request_.makes_tls) FULMAR_RETURN_IF_ERROR(KeepCertificate(wish));
    return request_.makes_users ? KeepUsers() : absl::OkStatus();
  }

 private:
  absl::StatusOr<Secret> Read(const std::string& part) const {
    return secrets_.Read(absl::StrCat(request_.name, "-", part));
  }

  absl::Status Write(const Secret& secret) {
    FULMAR_ASSIGN_OR_RETURN(const bool is_written, secrets_.Write(secret));
    const char* const verb = !is_written ? "Kept" : secret.stored.is_null() ? "Created" : "Updated";
    out_ << verb << " the Secret " << secret.name << ".\n";
    return absl::OkStatus();
  }

  absl::Status KeepCertificate(const CertificateWish& wish) {
    // This is read first: if another run has made it, that run has stored the authority before.
    FULMAR_ASSIGN_OR_RETURN(Secret tls, Read("tls"));
    FULMAR_ASSIGN_OR_RETURN(Secret of_authority, Read("authority"));
    KeyPair server = PairIn(tls, "tls"), authority = PairIn(of_authority, "ca");
    const bool is_first = server.certificate.text.empty();
    if (is_first) {  // A new authority would be of no use to a certificate that exists.
      FULMAR_RETURN_IF_ERROR(CompleteAuthority(authority, now_));
      PutPair(authority, "ca", of_authority);
      FULMAR_RETURN_IF_ERROR(Write(of_authority));
    }
    FULMAR_ASSIGN_OR_RETURN(const std::string said, Certify(server, authority, wish, now_));
    tls.type = "kubernetes.io/tls";
    PutPair(server, "tls", tls);
    if (is_first) tls.data["ca.crt"] = authority.certificate.text;
    FULMAR_RETURN_IF_ERROR(Write(tls));
    if (!said.empty()) out_ << said << "\n";
    trusted_ = tls.data["ca.crt"];
    return absl::OkStatus();
  }

  absl::Status KeepUsers() {
    FULMAR_ASSIGN_OR_RETURN(Secret of_users, Read("users"));
    Users users{.file = of_users.data["acl.yaml"], .place = of_users.name + "/acl.yaml"};
    std::map<std::string, Secret> logins;
    for (auto& [name, secret] : users.secrets) {
      FULMAR_ASSIGN_OR_RETURN(logins[name], Read(name));
      secret = logins[name].data["secret"];
    }
    FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> said, CompleteUsers(users));
    of_users.data["acl.yaml"] = users.file;
    FULMAR_RETURN_IF_ERROR(Write(of_users));
    for (const std::string& sentence : said) out_ << sentence << "\n";
    for (auto& [name, login] : logins) {
      if (users.secrets[name].empty()) continue;
      login.data.try_emplace("access-key", name);
      login.data["secret"] = users.secrets[name];
      if (!trusted_.empty()) login.data["ca.crt"] = trusted_;
      FULMAR_RETURN_IF_ERROR(Write(login));
    }
    return absl::OkStatus();
  }

  const Secrets& secrets_;
  const PodRequest& request_;
  const absl::Time now_;
  std::ostream& out_;
  std::string trusted_;  // the authority that clients need
};

}  // namespace

absl::Status SecureKubernetes(const PodRequest& request, absl::Time now, std::ostream& out) {
  // Each conflict means that another run has finished one of the five Secrets.
  constexpr int kPasses = 10;
  const std::string& name = request.name;
  if (name.empty() || name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-.") != std::string::npos)
    return absl::InvalidArgumentError(absl::StrCat("'", name, "' cannot begin a Secret's name: use a-z, 0-9, - and ."));
  if (request.makes_tls && request.names.empty())
    return absl::InvalidArgumentError("the certificate needs at least one --name");
  CertificateWish wish;
  for (const std::string& host : request.names) {
    FULMAR_ASSIGN_OR_RETURN(wish.names.emplace_back(), security::x509::CanonicalName(host));
  }
  FULMAR_ASSIGN_OR_RETURN(const Secrets secrets, Secrets::OfPod(request.account));
  for (int pass = 1;; ++pass) {
    const absl::Status done = KubernetesRun(secrets, request, now, out).Run(wish);
    if (!absl::IsAborted(done) || pass == kPasses) return done;
  }
}

}  // namespace fulmar::secure
