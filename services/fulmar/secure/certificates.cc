#include "services/fulmar/secure/certificates.h"

#include <openssl/x509v3.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/security/secret.h"
#include "services/common/security/x509.h"

namespace fulmar::secure {
namespace {

namespace x509 = security::x509;

constexpr absl::Duration kDay = absl::Hours(24);
// All clients must be changed when it ends, so it outlasts several certificates.
constexpr absl::Duration kLifeOfAuthority = absl::Hours(3 * kDefaultDays * 24);

std::string DayOf(absl::Time time) { return absl::FormatTime("%Y-%m-%d", time, absl::UTCTimeZone()); }

absl::StatusOr<x509::Key> KeyOrNewOne(Pem& key) {
  if (key.text.empty()) {
    FULMAR_ASSIGN_OR_RETURN(key.text, x509::MakeKey());
  }
  return x509::ParseKey(key.text, key.place);
}

struct Signer {
  x509::Certificate certificate;
  x509::Key key;
};

// `old` is the certificate that is to be renewed, or null.
absl::StatusOr<Signer> SignerOf(const KeyPair& authority, const x509::Certificate& old, absl::Time now) {
  const auto refusal = [](const auto&... words) { return absl::FailedPreconditionError(absl::StrCat(words...)); };
  const auto& [certificate, key] = authority;
  for (const Pem* const part : {&certificate, &key})
    if (part->text.empty()) return refusal(part->place, " is missing; put it back");
  Signer signer;
  FULMAR_ASSIGN_OR_RETURN(signer.certificate, x509::ParseCertificate(certificate.text, certificate.place));
  FULMAR_ASSIGN_OR_RETURN(signer.key, x509::ParseKey(key.text, key.place));
  if (!x509::HasKey(signer.certificate, signer.key))
    return refusal(key.place, " is not the key of ", certificate.place);
  if (X509_check_ca(signer.certificate.get()) == 0) return refusal(certificate.place, " is no authority");
  if (const absl::Time end = x509::EndOf(signer.certificate); end <= now)
    return refusal(certificate.place, " expired on ", DayOf(end));
  if (old != nullptr && !x509::IsSignedBy(old, signer.certificate))
    return refusal("it does not come from ", certificate.place, "; renew it where you got it, or delete it");
  return signer;
}

// Why the certificate must be replaced now, or nothing.
std::string NeedOf(const x509::Certificate& old, const x509::Key& key, const CertificateWish& wish, absl::Time now) {
  if (!x509::HasKey(old, key)) return "it is not that of its key";
  for (const std::string& name : wish.names)
    if (!x509::HasName(old, name)) return "it lacks the name " + name;
  if (x509::EndOf(old) <= now) return "it expired on " + DayOf(x509::EndOf(old));
  return wish.renew ? "you asked for that" : "";
}

bool IsNearItsEnd(const x509::Certificate& certificate, absl::Time now) {
  return x509::EndOf(certificate) - now < (x509::EndOf(certificate) - x509::BeginOf(certificate)) / 3;
}

std::vector<std::string> AllNames(const CertificateWish& wish, const x509::Certificate& old) {
  std::vector<std::string> all;
  const auto add = [&all](const std::vector<std::string>& names) {
    for (const std::string& name : names)
      if (!std::ranges::contains(all, name)) all.push_back(name);
  };
  add(wish.names);
  if (old != nullptr) add(x509::NamesOf(old));
  add({"localhost", "127.0.0.1", "::1"});
  return all;
}

}  // namespace

absl::Status CompleteAuthority(KeyPair& authority, absl::Time now) {
  if (!authority.certificate.text.empty()) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const x509::Key key, KeyOrNewOne(authority.key));
  // A client may trust the authorities of several clusters, and looks them up by this name.
  const x509::Order order{.subject = "Fulmar authority " + security::MakeSecret().substr(0, 8),
                          .is_authority = true,
                          .now = now,
                          .end = now + kLifeOfAuthority};
  FULMAR_ASSIGN_OR_RETURN(authority.certificate.text, x509::Issue(order, key, nullptr, key));
  return absl::OkStatus();
}

absl::Status CheckCanSign(const KeyPair& authority, absl::Time now) {
  return SignerOf(authority, nullptr, now).status();
}

absl::StatusOr<std::string> Certify(KeyPair& server, const KeyPair& authority, const CertificateWish& wish,
                                    absl::Time now) {
  const std::string& place = server.certificate.place;
  FULMAR_ASSIGN_OR_RETURN(const x509::Key key, KeyOrNewOne(server.key));
  x509::Certificate old;
  std::string need = "it is missing";
  if (!server.certificate.text.empty()) {
    FULMAR_ASSIGN_OR_RETURN(old, x509::ParseCertificate(server.certificate.text, place));
    need = NeedOf(old, key, wish, now);
    if (need.empty() && !IsNearItsEnd(old, now)) return "";
  }
  const std::string why = need.empty() ? "it ends on " + DayOf(x509::EndOf(old)) : need;

  const absl::StatusOr<Signer> signer = SignerOf(authority, old, now);
  if (!signer.ok()) {
    const std::string problem =
        absl::StrCat(place, " must be made, because ", why, ", but ", signer.status().message());
    if (need.empty()) return absl::StrCat("Warning: ", problem, ".");  // It still works.
    return absl::Status(signer.status().code(), problem);
  }
  const x509::Order order{.subject = "Fulmar server",
                          .names = AllNames(wish, old),
                          .now = now,
                          .end = std::min(now + wish.days * kDay, x509::EndOf(signer->certificate))};
  FULMAR_ASSIGN_OR_RETURN(server.certificate.text, x509::Issue(order, key, signer->certificate, signer->key));
  return absl::StrCat(old == nullptr ? "Made " + place : absl::StrCat("Renewed ", place, ", because ", why),
                      ". It is valid until ", DayOf(order.end), " for ", absl::StrJoin(order.names, ", "), ".");
}

}  // namespace fulmar::secure
