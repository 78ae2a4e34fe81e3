#include "services/mirror/check/users_file.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_join.h"
#include "services/common/security/acl.h"
#include "services/mirror/definitions.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {
namespace {

using Patterns = std::vector<std::string>;

// A pattern has a '*' at most at its end, so two of them share names only if one has all names of the other.
bool Overlap(std::string_view a, std::string_view b) { return security::Matches(a, b) || security::Matches(b, a); }

bool OneCovers(const Patterns& patterns, std::string_view pattern) {
  return std::ranges::any_of(patterns, [&](const std::string& one) { return security::Matches(one, pattern); });
}

bool OneOverlaps(const Patterns& patterns, std::string_view pattern) {
  return std::ranges::any_of(patterns, [&](const std::string& one) { return Overlap(one, pattern); });
}

// One right as Fulmar has it, where a denial always wins.
struct Right {
  Patterns granted, denied;

  void Grant(const std::string& pattern) {
    if (OneCovers(granted, pattern)) return;
    std::erase_if(granted, [&](const std::string& one) { return security::Matches(pattern, one); });
    granted.push_back(pattern);
  }
  bool AllowsSome(std::string_view pattern) const {
    return OneOverlaps(granted, pattern) && !OneCovers(denied, pattern);
  }
};

// Goes from the last rule to the first, each of which overrules those after it. `key` names the right.
Right RightOf(const AccessRules& rules, std::string_view key, Account& account) {
  Patterns earlier;
  AccessRules reached;
  for (const AccessRule& rule : rules) {
    if (!OneCovers(earlier, rule.pattern)) reached.push_back(rule);
    earlier.push_back(rule.pattern);
  }
  Right right;
  for (auto rule = reached.rbegin(); rule != reached.rend(); ++rule) {
    if (!rule->allows) {
      if (right.AllowsSome(rule->pattern)) right.denied.push_back(rule->pattern);
    } else if (OneCovers(right.denied, rule->pattern)) {
      account.Decide(key, absl::StrCat("loses ", key, " on '", rule->pattern,
                                       "', because it is an exception from a denial, and in Fulmar a denial always "
                                       "wins; list the denied names one by one"));
    } else {
      right.Grant(rule->pattern);
    }
  }
  return right;
}

// In RocketMQ, a retry topic goes with its group, and a topic of dead letters is a topic like any other.
void FollowGroups(const Right& groups, Right& pub, Right& sub, Account& account) {
  const std::string retries = absl::StrCat(kRetryPrefix, "*");
  for (Right* const right : {&pub, &sub}) {
    // A group's own members need no right on its retries, so they are not affected.
    if (!OneCovers(groups.granted, "*") && OneCovers(right->granted, retries)) right->denied.push_back(retries);
  }
  for (const std::string& group : groups.granted) {
    if (!OneCovers(sub.denied, retries)) sub.Grant(absl::StrCat(kRetryPrefix, group));
  }
  for (const std::string& group : groups.denied) {
    const std::string letters = absl::StrCat(kDeadLetterPrefix, group);
    if (pub.AllowsSome(letters) || sub.AllowsSome(letters))
      account.Decide("dead-letters", absl::StrCat("loses the topic '", letters,
                                                  "', because in Fulmar a denied group's dead letters are denied too"));
  }
}

// Returns nothing for an empty list.
std::string ListLine(std::string_view indent, std::string_view key, Patterns texts) {
  if (texts.empty()) return "";
  std::ranges::sort(texts);
  for (std::string& text : texts) text = InQuotes(text);
  return absl::StrCat(indent, key, ": [", absl::StrJoin(texts, ", "), "]\n");
}

std::string LinesOf(Account& account, const std::string& reply_topic) {
  Right pub = RightOf(account.pub, "pub", account), sub = RightOf(account.sub, "sub", account);
  const Right groups = RightOf(account.groups, "groups", account);
  // RocketMQ asks for no permission to reply to a request.
  if (!sub.granted.empty() && !groups.granted.empty()) pub.Grant(reply_topic);
  FollowGroups(groups, pub, sub, account);
  const std::string denials = ListLine("      ", "pub", pub.denied) + ListLine("      ", "sub", sub.denied) +
                              ListLine("      ", "groups", groups.denied);
  // In RocketMQ, only the brokers' settings decide whether using a name creates it.
  return absl::StrCat("  ", InQuotes(account.name), ":\n    secret: ", InQuotes(account.secret), "\n    create: true\n",
                      account.enabled ? "" : "    enabled: false\n", account.admin ? "    admin: true\n" : "",
                      ListLine("    ", "from", account.from), ListLine("    ", "pub", pub.granted),
                      ListLine("    ", "sub", sub.granted), ListLine("    ", "groups", groups.granted),
                      denials.empty() ? "" : "    deny:\n", denials);
}

// Asks the servers' own reader, which has the rules for names, secrets and networks.
std::optional<std::string> WhyRefused(const Account& account, const std::string& lines) {
  const auto acl = security::Acl::Parse("users:\n" + lines, "");
  if (!acl.ok()) {
    const std::string_view problems = acl.status().message(), first = problems.substr(0, problems.find('\n'));
    return std::string(first.substr(first.find(' ') + 1));
  }
  const auto user = account.name.empty() ? nullptr : (*acl)->Find(account.name);
  if (user == nullptr || user->secret != account.secret) return "name and secret must be text in UTF-8";
  return std::nullopt;
}

}  // namespace

UsersFile UsersFileOf(std::vector<Account> accounts, const std::string& reply_topic) {
  UsersFile file;
  std::map<std::string, std::pair<std::string, std::string>> firsts;  // by name: the lines, and the place
  for (Account& account : accounts) {
    const std::string lines = LinesOf(account, reply_topic);
    if (const auto [first, is_first] = firsts.try_emplace(account.name, lines, account.place); !is_first) {
      if (first->second.first == lines) continue;
      account.Decide("twice", absl::StrCat("has another secret or other rights at ", first->second.second,
                                           ", and only those are taken over"));
    } else if (const std::optional<std::string> why = WhyRefused(account, lines)) {
      account.Decide("refused", absl::StrCat("is left out: ", *why));
    } else {
      file.text += lines;
      ++file.users;
    }
    file.findings.merge(account.findings);
  }
  file.text.insert(0, file.text.empty() ? "users: {}\n" : "users:\n");
  return file;
}

}  // namespace fulmar::mirror
