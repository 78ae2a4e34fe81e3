#include "services/common/security/x509.h"

#include <arpa/inet.h>
#include <openssl/bn.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "services/common/base/status.h"

namespace fulmar::security::x509 {
namespace {

// A certificate is valid from this long before it was made, because the clocks of others may be late.
constexpr absl::Duration kLateClocks = absl::Hours(24);

// OpenSSL would ask for it on the terminal.
int NoPassword(char* /*buffer*/, int /*size*/, int /*is_writing*/, void* /*context*/) { return -1; }

std::string WrittenText(const Bio& bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

// Returns 4 or 16 bytes, or none if the name is no address.
std::string BytesOfAddress(const std::string& name) {
  std::array<char, sizeof(in6_addr)> bytes = {};
  if (inet_pton(AF_INET, name.c_str(), bytes.data()) == 1) return {bytes.data(), sizeof(in_addr)};
  if (inet_pton(AF_INET6, name.c_str(), bytes.data()) == 1) return {bytes.data(), sizeof(in6_addr)};
  return "";
}

std::string TextOfAddress(std::string_view bytes) {
  std::array<char, INET6_ADDRSTRLEN> text = {};
  if (bytes.size() == sizeof(in_addr)) inet_ntop(AF_INET, bytes.data(), text.data(), text.size());
  if (bytes.size() == sizeof(in6_addr)) inet_ntop(AF_INET6, bytes.data(), text.data(), text.size());
  return text.data();
}

std::string_view BytesOf(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(ASN1_STRING_length(text))};
}

bool IsLabel(std::string_view label) {
  const auto is_allowed = [](char one) { return absl::ascii_isalnum(one) || one == '-' || one == '_'; };
  return !label.empty() && label.size() < 64 && !label.starts_with('-') && !label.ends_with('-') &&
         std::ranges::all_of(label, is_allowed);
}

absl::Time TimeOf(const ASN1_TIME* time) {
  tm parts = {};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? absl::FromTM(parts, absl::UTCTimeZone()) : absl::UnixEpoch();
}

// It is random, so that clients which remember one certificate do not mistake another for it.
bool SetSerialNumber(X509* certificate) {
  const std::unique_ptr<BIGNUM, Deleter<BN_free>> number(BN_new());
  return number != nullptr && BN_rand(number.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
         BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) != nullptr;
}

bool AddExtensions(const Order& order, X509* certificate, X509* issuer) {
  X509V3_CTX context = {};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const auto add = [&](int nid, const std::string& value) {
    const std::unique_ptr<X509_EXTENSION, Deleter<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()));
    return extension != nullptr && X509_add_ext(certificate, extension.get(), -1) == 1;
  };
  const std::string names = absl::StrJoin(order.names, ",", [](std::string* out, const std::string& name) {
    absl::StrAppend(out, IsAddress(name) ? "IP:" : "DNS:", name);
  });
  return add(NID_basic_constraints, order.is_authority ? "critical,CA:TRUE" : "critical,CA:FALSE") &&
         add(NID_key_usage, absl::StrCat("critical,digitalSignature", order.is_authority ? ",keyCertSign" : "")) &&
         add(NID_subject_key_identifier, "hash") &&
         (issuer == certificate || add(NID_authority_key_identifier, "keyid,issuer")) &&
         (names.empty() || (add(NID_subject_alt_name, names) && add(NID_ext_key_usage, "serverAuth,clientAuth")));
}

}  // namespace

std::string TakeError() {
  std::array<char, 256> text = {"no reason given"};
  if (const unsigned long code = ERR_get_error(); code != 0) ERR_error_string_n(code, text.data(), text.size());
  ERR_clear_error();
  return text.data();
}

Bio Reader(const std::string& text) { return Bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size()))); }

absl::StatusOr<Certificate> ParseCertificate(const std::string& pem, std::string_view place) {
  Certificate certificate(PEM_read_bio_X509(Reader(pem).get(), nullptr, nullptr, nullptr));
  if (certificate != nullptr) return certificate;
  return absl::InvalidArgumentError(absl::StrCat("'", place, "' holds no PEM certificate: ", TakeError()));
}

std::vector<std::string> CertificatesIn(const std::string& pem) {
  std::vector<std::string> all;
  const Bio in = Reader(pem);
  while (const Certificate next{PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)}) {
    const Bio out(BIO_new(BIO_s_mem()));
    FULMAR_CHECK(PEM_write_bio_X509(out.get(), next.get()) == 1, "no memory for a certificate");
    all.push_back(WrittenText(out));
  }
  ERR_clear_error();
  return all;
}

absl::StatusOr<Key> ParseKey(const std::string& pem, std::string_view place) {
  Key key(PEM_read_bio_PrivateKey(Reader(pem).get(), nullptr, NoPassword, nullptr));
  if (key != nullptr) return key;
  return absl::InvalidArgumentError(
      absl::StrCat("'", place, "' holds no PEM private key without a password: ", TakeError()));
}

bool IsAddress(const std::string& name) { return !BytesOfAddress(name).empty(); }

absl::StatusOr<std::string> CanonicalName(const std::string& name) {
  if (IsAddress(name)) return TextOfAddress(BytesOfAddress(name));
  const std::vector<std::string_view> labels = absl::StrSplit(absl::StripPrefix(name, "*."), '.');
  // A name that ends in a number is a mistyped address, such as 10.0.0.256.
  if (name.size() < 254 && std::ranges::all_of(labels, IsLabel) &&
      !std::ranges::all_of(labels.back(), absl::ascii_isdigit))
    return absl::AsciiStrToLower(name);
  return absl::InvalidArgumentError(absl::StrCat("'", name, "' is neither a host name nor an IP address"));
}

std::vector<std::string> NamesOf(const Certificate& certificate) {
  const std::unique_ptr<GENERAL_NAMES, Deleter<GENERAL_NAMES_free>> all(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate.get(), NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> names;
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(all.get(), i);
    if (name->type == GEN_DNS) names.push_back(absl::AsciiStrToLower(BytesOf(name->d.dNSName)));
    if (name->type == GEN_IPADD) names.push_back(TextOfAddress(BytesOf(name->d.iPAddress)));
  }
  return names;
}

bool HasName(const Certificate& certificate, const std::string& host) {
  if (IsAddress(host)) return X509_check_ip_asc(certificate.get(), host.c_str(), 0) == 1;
  return X509_check_host(certificate.get(), host.c_str(), host.size(), 0, nullptr) == 1;
}

absl::Time BeginOf(const Certificate& certificate) { return TimeOf(X509_get0_notBefore(certificate.get())); }

absl::Time EndOf(const Certificate& certificate) { return TimeOf(X509_get0_notAfter(certificate.get())); }

bool HasKey(const Certificate& certificate, const Key& key) {
  const bool has_it = X509_check_private_key(certificate.get(), key.get()) == 1;
  ERR_clear_error();
  return has_it;
}

bool IsSignedBy(const Certificate& certificate, const Certificate& authority) {
  const bool is_signed = X509_verify(certificate.get(), X509_get0_pubkey(authority.get())) == 1;
  ERR_clear_error();
  return is_signed;
}

absl::StatusOr<std::string> MakeKey() {
  const Key key(EVP_EC_gen("P-256"));
  const Bio out(BIO_new(BIO_s_mem()));
  if (key != nullptr && PEM_write_bio_PKCS8PrivateKey(out.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1)
    return WrittenText(out);
  return absl::InternalError(absl::StrCat("cannot make a key: ", TakeError()));
}

absl::StatusOr<std::string> Issue(const Order& order, const Key& key, const Certificate& issuer,
                                  const Key& issuer_key) {
  const Certificate owner(X509_new());
  X509* const made = owner.get();
  FULMAR_CHECK(made != nullptr, "no memory for a certificate");
  X509* const signer = issuer == nullptr ? made : issuer.get();
  const auto* const subject = reinterpret_cast<const unsigned char*>(order.subject.c_str());
  const Bio out(BIO_new(BIO_s_mem()));
  const bool is_made =
      X509_set_version(made, X509_VERSION_3) == 1 && SetSerialNumber(made) &&
      ASN1_TIME_set(X509_getm_notBefore(made), absl::ToTimeT(order.now - kLateClocks)) != nullptr &&
      ASN1_TIME_set(X509_getm_notAfter(made), absl::ToTimeT(order.end)) != nullptr &&
      X509_NAME_add_entry_by_txt(X509_get_subject_name(made), "CN", MBSTRING_ASC, subject, -1, -1, 0) == 1 &&
      X509_set_issuer_name(made, X509_get_subject_name(signer)) == 1 && X509_set_pubkey(made, key.get()) == 1 &&
      AddExtensions(order, made, signer) && X509_sign(made, issuer_key.get(), EVP_sha256()) != 0 &&
      PEM_write_bio_X509(out.get(), made) == 1;
  if (is_made) return WrittenText(out);
  return absl::InternalError(absl::StrCat("cannot make a certificate: ", TakeError()));
}

}  // namespace fulmar::security::x509
