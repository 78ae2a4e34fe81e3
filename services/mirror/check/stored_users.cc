#include "services/mirror/check/stored_users.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/common/security/name_pattern.h"
#include "services/mirror/loose_json.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {
namespace {

struct PolicyEntry {
  bool is_default = false;  // It counts only if no custom entry matches.
  std::string type;         // topic, group, cluster, or "*" for all
  std::string pattern;
  std::set<std::string> actions, addresses;
  bool allows = false;

  // RocketMQ takes the most exact entry, and of equal ones a denial.
  auto rank() const {
    return std::tuple(is_default, type == "*", pattern.ends_with('*'), -std::ssize(pattern), allows);
  }
  bool IsAbout(std::string_view resource, const std::string& action) const {
    return (type == "*" || type == resource) && (actions.contains(action) || actions.contains("all"));
  }
};

std::set<std::string> LowerTextsIn(const nlohmann::json& object, const char* name) {
  std::set<std::string> texts;
  for (const nlohmann::json& text : ListIn(object, name)) {
    if (text.is_string()) texts.insert(absl::AsciiStrToLower(text.get<std::string>()));
  }
  return texts;
}

// In the order in which RocketMQ tries them. Entries that no name can match are left out.
std::vector<PolicyEntry> EntriesOf(const nlohmann::json& acl) {
  std::vector<PolicyEntry> entries;
  for (const nlohmann::json& policy : ListIn(acl, "policies")) {
    for (const nlohmann::json& entry : ListIn(policy, "entries")) {
      std::pair<std::string, std::string> resource = absl::StrSplit(TextIn(entry, "resource"), absl::MaxSplits(':', 1));
      auto& [type, name] = resource;
      if (type == "*") name = "*";
      if (!security::CanMatch(name) || name.find('*') < name.size() - 1) continue;
      entries.push_back({absl::EqualsIgnoreCase(TextIn(policy, "policyType"), "default"), absl::AsciiStrToLower(type),
                         name, LowerTextsIn(entry, "actions"), LowerTextsIn(entry, "sourceIps"),
                         absl::EqualsIgnoreCase(TextIn(entry, "decision"), "allow")});
    }
  }
  std::ranges::stable_sort(entries, {}, &PolicyEntry::rank);
  return entries;
}

// In Fulmar, addresses belong to the user and not to an entry. Where that cannot say the same, the user gets less.
void LimitAddresses(std::vector<PolicyEntry>& entries, Account& account) {
  std::set<std::set<std::string>> of_grants;
  for (const PolicyEntry& entry : entries) {
    if (entry.allows) of_grants.insert(entry.addresses);
  }
  const std::set<std::string> common = of_grants.size() == 1 ? *of_grants.begin() : std::set<std::string>();
  account.from.assign(common.begin(), common.end());
  const auto has_own = [&common](const PolicyEntry& entry) {
    return !entry.addresses.empty() && entry.addresses != common;
  };
  if (std::ranges::any_of(entries, has_own))
    account.Decide("sourceIps",
                   "has entries for different addresses, so such grants are left out and such denials hold everywhere; "
                   "make a user for each set of addresses");
  std::erase_if(entries, [&](const PolicyEntry& entry) { return entry.allows && has_own(entry); });
}

// In 5.3.0 to 5.3.3, the shorter of two prefixes wins, and of equal entries a grant. Other ranks are the same.
void DecideOnEarlyRanks(const std::vector<PolicyEntry>& entries, Account& account) {
  const auto kind = [](const PolicyEntry& entry) {
    return std::tuple(entry.is_default, entry.type, entry.pattern == "*", entry.pattern.ends_with('*'));
  };
  const auto both_have = [](const PolicyEntry& grant, const PolicyEntry& denial, const char* action) {
    return grant.IsAbout(grant.type, action) && denial.IsAbout(grant.type, action);
  };
  for (const PolicyEntry& grant : entries) {
    for (const PolicyEntry& denial : entries) {
      if (!grant.allows || denial.allows || kind(grant) != kind(denial)) continue;
      if (!both_have(grant, denial, "pub") && !both_have(grant, denial, "sub")) continue;
      if (!security::Matches(grant.pattern, denial.pattern)) continue;
      account.Decide("order", absl::StrCat("is allowed '", grant.pattern, "' and denied '", denial.pattern,
                                           "'. This version of RocketMQ lets the grant win, and Fulmar the denial; "
                                           "remove the denial if programs need those names"));
    }
  }
}

void AddPolicies(const nlohmann::json& acl, int32_t version, Account& account) {
  constexpr int32_t k530 = 473, k533 = 479;
  std::vector<PolicyEntry> entries = EntriesOf(acl);
  if (version >= k530 && version <= k533) DecideOnEarlyRanks(entries, account);
  LimitAddresses(entries, account);
  for (const PolicyEntry& entry : entries) {
    // For a retry topic, RocketMQ asks about its group.
    const bool has_topics = !entry.pattern.starts_with(kRetryPrefix);
    if (has_topics && entry.IsAbout("topic", "pub")) account.pub.push_back({entry.pattern, entry.allows});
    if (has_topics && entry.IsAbout("topic", "sub")) account.sub.push_back({entry.pattern, entry.allows});
    if (entry.IsAbout("group", "sub")) account.groups.push_back({entry.pattern, entry.allows});
    if (entry.allows && entry.actions.size() > entry.actions.count("pub") + entry.actions.count("sub"))
      account.Decide("actions",
                     "has actions other than Pub and Sub, which are not taken over, because Fulmar's rights admin and "
                     "view hold for all topics and groups; add one of them if the user needs it");
  }
}

absl::StatusOr<nlohmann::json> ListOfAnswer(const std::string& broker, std::string_view answer) {
  nlohmann::json list = nlohmann::json::parse(answer.empty() ? "[]" : answer, nullptr, /*allow_exceptions=*/false);
  if (list.is_array()) return list;
  return absl::InvalidArgumentError(absl::StrCat("what broker '", broker, "' says of its users is no JSON list"));
}

}  // namespace

absl::StatusOr<std::vector<Account>> AccountsOf(const std::string& broker, const StoredUsers& answers) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json users, ListOfAnswer(broker, answers.users));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json acls, ListOfAnswer(broker, answers.policies.value_or("")));
  std::map<std::string, const nlohmann::json*> of_subject;
  for (const nlohmann::json& acl : acls) of_subject[TextIn(acl, "subject")] = &acl;
  std::vector<Account> accounts;
  for (const nlohmann::json& user : users) {
    Account account{.name = TextIn(user, "username"),
                    .secret = TextIn(user, "password"),
                    .place = absl::StrCat("broker '", broker, "'"),
                    .enabled = !absl::EqualsIgnoreCase(TextIn(user, "userStatus"), "disable")};
    if (!answers.policies || absl::EqualsIgnoreCase(TextIn(user, "userType"), "super")) {
      account.AllowEverything();
    } else if (const auto acl = of_subject.find("User:" + account.name); acl != of_subject.end()) {
      AddPolicies(*acl->second, answers.version, account);
    }
    accounts.push_back(std::move(account));
  }
  return accounts;
}

}  // namespace fulmar::mirror
