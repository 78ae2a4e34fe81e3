#include "services/common/security/acl.h"

#include <algorithm>

#include "absl/strings/ascii.h"

namespace fulmar::security {
namespace {

bool MatchesAny(const std::vector<std::string>& patterns, std::string_view name) {
  return std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) { return Matches(pattern, name); });
}

void Append(const std::vector<std::string>& more, std::vector<std::string>& all) { all.insert(all.end(), more.begin(), more.end()); }

}  // namespace

// Linear in practice, and never worse than pattern times name: after a mismatch only the last '*' takes one byte more.
bool Matches(std::string_view pattern, std::string_view name) {
  size_t p = 0, n = 0, star = std::string_view::npos, taken = 0;
  while (n < name.size()) {
    if (p < pattern.size() && pattern[p] == '*') {
      star = p++;
      taken = n;
    } else if (p < pattern.size() && pattern[p] == name[n]) {
      ++p, ++n;
    } else if (star != std::string_view::npos) {
      p = star + 1;
      n = ++taken;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', p) == std::string_view::npos;
}

bool Rights::MayPub(std::string_view topic) const { return MatchesAny(pub, topic); }
bool Rights::MaySub(std::string_view topic) const { return MatchesAny(sub, topic); }
bool Rights::MayUse(std::string_view group) const { return MatchesAny(groups, group); }

void Rights::Add(const Rights& more) {
  Append(more.pub, pub);
  Append(more.sub, sub);
  Append(more.groups, groups);
  admin = admin || more.admin;
  service = service || more.service;
  view = view || more.view;
}

// What matches a pattern as if that were a name also matches whatever the pattern stands for.
bool Rights::Covers(const Rights& less) const {
  const auto covers = [](const std::vector<std::string>& patterns, const std::vector<std::string>& others) {
    return std::all_of(others.begin(), others.end(), [&](const std::string& other) { return MatchesAny(patterns, other); });
  };
  return covers(pub, less.pub) && covers(sub, less.sub) && covers(groups, less.groups) && admin >= less.admin && service >= less.service &&
         (view || admin) >= less.view;
}

bool User::MayComeFrom(const Address& address) const {
  return from.empty() || std::any_of(from.begin(), from.end(), [&](const Network& network) { return network.Contains(address); });
}

std::string OriginOf(std::string_view url) {
  constexpr std::string_view kScheme = "https://";
  if (!url.starts_with(kScheme) || !std::ranges::all_of(url, [](unsigned char c) { return absl::ascii_isgraph(c); })) return "";
  const std::string_view origin = url.substr(0, url.find('/', kScheme.size())), host = origin.substr(kScheme.size());
  const auto is_of_host = [](unsigned char c) { return absl::ascii_isalnum(c) || std::string_view(".-_:[]").find(static_cast<char>(c)) != std::string_view::npos; };
  return !host.empty() && std::ranges::all_of(host, is_of_host) ? absl::AsciiStrToLower(origin) : "";
}

std::shared_ptr<const User> Acl::Find(std::string_view access_key) const {
  const auto found = users_.find(access_key);
  return found == users_.end() ? nullptr : found->second;
}

}  // namespace fulmar::security
