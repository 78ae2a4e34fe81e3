#include "services/http1/guards.h"

#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "services/common/base/status.h"
#include "services/common/net/loopback.h"

namespace fulmar::http1 {
namespace {

// "example.com" of "example.com:9480", "::1" of "[::1]:9480".
std::string_view HostOf(std::string_view authority) {
  if (authority.starts_with('[')) return authority.substr(1, authority.find(']') - 1);
  return authority.substr(0, authority.find(':'));
}

}  // namespace

absl::StatusOr<Guards> Guards::Create(std::string_view url, const std::vector<std::string>& proxies,
                                      std::string_view section) {
  Guards guards;
  for (const std::string& text : proxies) {
    const absl::StatusOr<security::Network> network = security::Network::Parse(text);
    if (!network.ok()) return Annotate(network.status(), absl::StrCat(section, ".proxies"));
    guards.proxies_.push_back(*network);
  }
  if (url.empty()) return guards;
  const std::vector<std::string> parts = absl::StrSplit(absl::AsciiStrToLower(url), '/');
  if (parts.size() < 3 || (parts[0] != "http:" && parts[0] != "https:") || !parts[1].empty() || parts[2].empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("console.url is '", url, "', expected an address such as https://ops.example.com/fulmar/"));
  }
  guards.origin_ = absl::StrCat(parts[0], "//", absl::StripSuffix(parts[2], parts[0] == "http:" ? ":80" : ":443"));
  guards.host_ = HostOf(parts[2]);
  return guards;
}

absl::Status Guards::CheckHost(const RequestHead& head) const {
  const std::string authority = absl::AsciiStrToLower(head.Header("host"));
  const std::string_view host = HostOf(authority);
  if (host.empty() || (host != "localhost" && host != host_ && !security::ParseAddress(host))) {
    return absl::PermissionDeniedError(
        absl::StrCat("the console does not answer for the host '", host, "'; if that is its name, set console.url"));
  }
  return absl::OkStatus();
}

absl::Status Guards::Check(const RequestHead& head) const {
  FULMAR_RETURN_IF_ERROR(CheckHost(head));
  const std::string authority = absl::AsciiStrToLower(head.Header("host"));
  const std::string origin = absl::AsciiStrToLower(head.Header("origin"));
  // Browsers name no origin when a page embeds something with GET.
  if (origin.empty() && head.Header("sec-fetch-site").ends_with("-site"))
    return absl::PermissionDeniedError("pages of other sites may not use the console");
  if (origin.empty() || origin == origin_ || origin == absl::StrCat(head.is_tls ? "https://" : "http://", authority))
    return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat(
      "pages of '", origin, "' may not use the console; if that is its address behind a proxy, set console.url"));
}

bool Guards::IsProxy(std::string_view address) const {
  const std::optional<security::Address> parsed = security::ParseAddress(address);
  return parsed &&
         absl::c_any_of(proxies_, [&parsed](const security::Network& network) { return network.Contains(*parsed); });
}

// Each proxy appends the address that it has seen. Whatever stands before the last stranger, that stranger may have
// made up.
Sender Guards::SenderOf(const RequestHead& head) const {
  std::vector<std::string> hops =
      absl::StrSplit(head.Header("x-forwarded-for"), absl::ByAnyChar(", \t"), absl::SkipEmpty());
  if (hops.empty() || !IsProxy(head.peer)) return {head.peer, head.is_tls || common::IsLoopbackHost(head.peer)};
  while (hops.size() > 1 && IsProxy(hops.back())) hops.pop_back();
  const std::string address = hops.back().substr(0, hops.back().find('%'));
  return {security::ParseAddress(address) ? address : "unknown",
          head.Header("x-forwarded-proto") == "https" || common::IsLoopbackHost(address)};
}

}  // namespace fulmar::http1
