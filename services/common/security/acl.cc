#include "services/common/security/acl.h"

#include <algorithm>

#include "absl/strings/ascii.h"

namespace fulmar::security {
namespace {

bool MatchesAny(const std::vector<std::string>& patterns, std::string_view name) {
  return std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) { return Matches(pattern, name); });
}

bool IsDenied(const std::vector<std::string>& denied, std::string_view name) { return name == "*" ? !denied.empty() : MatchesAny(denied, name); }

// Otherwise a user with all topics could read the messages of a denied group from its retries and dead letters.
bool IsOfDeniedGroup(const Rights::Denials& deny, std::string_view topic) {
  for (const std::string_view prefix : {"%RETRY%", "%DLQ%"}) {
    if (topic.starts_with(prefix)) return IsDenied(deny.groups, topic.substr(prefix.size()));
  }
  return topic == "*" && !deny.groups.empty();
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

bool Rights::MayPub(std::string_view topic) const { return MatchesAny(pub, topic) && !IsDenied(deny.pub, topic) && !IsOfDeniedGroup(deny, topic); }
bool Rights::MaySub(std::string_view topic) const { return MatchesAny(sub, topic) && !DeniesSub(topic); }
bool Rights::DeniesSub(std::string_view topic) const { return IsDenied(deny.sub, topic) || IsOfDeniedGroup(deny, topic); }
bool Rights::MayUse(std::string_view group) const { return MatchesAny(groups, group) && !IsDenied(deny.groups, group); }

bool Rights::MayManageTopic(std::string_view topic) const {
  return admin || (MatchesAny(manage.topics, topic) && !IsDenied(deny.pub, topic) && !DeniesSub(topic));
}

bool Rights::MayManageGroup(std::string_view group) const { return admin || (MatchesAny(manage.groups, group) && !IsDenied(deny.groups, group)); }

void Rights::Add(const Rights& more) {
  Append(more.pub, pub);
  Append(more.sub, sub);
  Append(more.groups, groups);
  Append(more.deny.pub, deny.pub);
  Append(more.deny.sub, deny.sub);
  Append(more.deny.groups, deny.groups);
  Append(more.manage.topics, manage.topics);
  Append(more.manage.groups, manage.groups);
  create = create || more.create;
  admin = admin || more.admin;
  service = service || more.service;
  view = view || more.view;
}

// What matches a pattern as if that were a name also matches whatever the pattern stands for.
bool Rights::Covers(const Rights& less) const {
  const auto covers = [](const std::vector<std::string>& patterns, const std::vector<std::string>& others) {
    return std::all_of(others.begin(), others.end(), [&](const std::string& other) { return MatchesAny(patterns, other); });
  };
  const bool denies_no_more = covers(less.deny.pub, deny.pub) && covers(less.deny.sub, deny.sub) && covers(less.deny.groups, deny.groups);
  const bool manages_no_less = admin || (covers(manage.topics, less.manage.topics) && covers(manage.groups, less.manage.groups));
  return denies_no_more && manages_no_less && covers(pub, less.pub) && covers(sub, less.sub) && covers(groups, less.groups) && create >= less.create &&
         admin >= less.admin && service >= less.service && (view || admin) >= less.view;
}

std::vector<std::string> WithDenials(std::vector<std::string> granted, const std::vector<std::string>& denied) {
  for (const std::string& pattern : denied) granted.push_back("!" + pattern);
  return granted;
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
