#include "services/mirror/check/plain_acl.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"
#include "services/common/options/options.h"
#include "services/common/options/yaml_text.h"
#include "services/common/security/name_pattern.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {
namespace {

struct Permission {
  bool pub = false, sub = false;
};

// Without quotes, RocketMQ 4 reads 0123456 as an octal number, 1_000_000 as 1000000, and 2020-01-31 as a date.
bool MayBeReadAsOtherText(const YAML::Node& node) {
  const std::string_view text = node.Scalar();
  const auto has_only = [&text](std::string_view characters) {
    return text.find_first_not_of(characters) == text.npos;
  };
  if (node.Tag() != "?" || text.empty() || (text[0] != '0' && has_only("0123456789"))) return false;
  return has_only("0123456789_:+-") || (has_only("0123456789_:.eE+-") && std::ranges::count(text, 'e') <= 1) ||
         (text.starts_with("0x") && has_only("x0123456789abcdefABCDEF_")) ||
         (text.starts_with("0b") && has_only("b01_"));
}

// Reads the file as RocketMQ does, and collects what is unclear. Versions of RocketMQ differ in what they make of a key
// that they do not know, so that is a problem too.
class PlainAclReader {
 public:
  explicit PlainAclReader(std::string name) : name_(std::move(name)) {}

  absl::StatusOr<PlainAcl> Read(const YAML::Node& root) {
    PlainAcl acl;
    if (!root.IsNull() &&
        HasOnly(root, {"accounts", "globalWhiteRemoteAddresses", "dataVersion"}, "{accounts: [...]}")) {
      for (const YAML::Node& account : ListOf(root, "accounts")) acl.accounts.push_back(AccountOf(account));
      if (const auto white = ListOf(root, "globalWhiteRemoteAddresses"); !white.empty())
        acl.findings.insert(Decision(
            "globalWhiteRemoteAddresses",
            absl::StrCat(PlaceOf(white[0]),
                         ": RocketMQ lets these addresses do everything, even without a user, and that is not taken "
                         "over; give their programs users, or add anonymous with from to the file of users")));
    }
    if (!problems_.empty()) return absl::InvalidArgumentError(absl::StrJoin(problems_, "\n"));
    if (acl.accounts.empty() && acl.findings.empty())
      return absl::InvalidArgumentError(absl::StrCat(name_, ":1: the file is empty; expected a list below accounts"));
    return acl;
  }

 private:
  static int LineOf(const YAML::Node& node) { return std::max(node.Mark().line, 0) + 1; }
  std::string PlaceOf(const YAML::Node& node) const { return absl::StrCat(name_, ":", LineOf(node)); }
  void Problem(const YAML::Node& node, std::string_view text) {
    problems_.push_back(absl::StrCat(PlaceOf(node), ": ", text));
  }
  static bool IsGiven(const YAML::Node& node) { return node.IsDefined() && !node.IsNull(); }

  // Returns whether it is a map whose keys are all known.
  bool HasOnly(const YAML::Node& map, const std::vector<std::string>& known, std::string_view example) {
    const size_t before = problems_.size();
    if (const absl::Status is_map = common::CheckYamlMap(name_, map, example); !is_map.ok()) {
      problems_.emplace_back(is_map.message());
      return false;
    }
    for (const auto& entry : map) {
      if (absl::c_linear_search(known, entry.first.Scalar())) continue;
      const std::string nearest = common::NearestName(entry.first.Scalar(), known);
      Problem(entry.first, nearest.empty() ? "this key is unknown; expected " + absl::StrJoin(known, ", ")
                                           : "this key is unknown; did you mean '" + nearest + "'?");
    }
    return problems_.size() == before;
  }

  // A dash without anything after it is left out.
  std::vector<YAML::Node> ListOf(const YAML::Node& map, const char* key) {
    std::vector<YAML::Node> items;
    if (IsGiven(map[key]) && !map[key].IsSequence())
      Problem(map[key], absl::StrCat(key, " must be a list, with a dash and a blank before each entry"));
    if (!IsGiven(map[key]) || !map[key].IsSequence()) return items;
    for (const YAML::Node& item : map[key]) {
      if (!item.IsNull()) items.push_back(item);
    }
    return items;
  }

  std::string TextOf(const YAML::Node& map, const char* key) {
    if (IsGiven(map[key]) && !map[key].IsScalar()) Problem(map[key], absl::StrCat(key, " must be one text"));
    return IsGiven(map[key]) ? map[key].Scalar() : "";
  }

  Permission PermissionOf(std::string_view word, const YAML::Node& node, Account& account) {
    word = absl::StripAsciiWhitespace(word);
    if (word == "PUB|SUB" || word == "SUB|PUB") return {.pub = true, .sub = true};
    if (word != "PUB" && word != "SUB" && word != "DENY")
      account.Decide("permission", absl::StrCat("has a permission in line ", LineOf(node),
                                                " that counts as DENY; expected PUB, SUB, PUB|SUB or DENY"));
    return {.pub = word == "PUB", .sub = word == "SUB"};
  }

  // RocketMQ keeps the permission of a group as that of its retry topic, and the last entry for a name counts.
  void AddEntry(const YAML::Node& entry, std::string_view prefix, Account& account) {
    const std::vector<std::string> parts = absl::StrSplit(entry.Scalar(), '=', absl::SkipEmpty());
    if (parts.size() != 2) return Problem(entry, "expected NAME=PERMISSION, such as orders=PUB|SUB");
    const std::string name = absl::StrCat(prefix, absl::StripAsciiWhitespace(parts[0]));
    const Permission permission = PermissionOf(parts[1], entry, account);
    if (!security::CanMatch(name) || absl::StrContains(name, '*') || name == kRetryPrefix) {
      account.Decide("name", absl::StrCat("has an entry in line ", LineOf(entry),
                                          " that is left out, because no topic or group can have its name; this file "
                                          "knows no wildcards"));
    } else if (name.starts_with(kRetryPrefix)) {
      account.groups.insert(account.groups.begin(), {name.substr(kRetryPrefix.size()), permission.sub});
    } else {
      account.pub.insert(account.pub.begin(), {name, permission.pub});
      account.sub.insert(account.sub.begin(), {name, permission.sub});
    }
  }

  void AddRules(const YAML::Node& map, Account& account) {
    const std::vector<YAML::Node> groups = ListOf(map, "groupPerms"), topics = ListOf(map, "topicPerms");
    if (account.admin && groups.empty() && topics.empty()) return account.AllowEverything();
    if (account.admin)
      account.Decide("admin",
                     "is an administrator with topicPerms or groupPerms, which RocketMQ ignores since 5.1.1; in Fulmar "
                     "they limit sending and consuming, but not what an administrator can look up");
    for (const YAML::Node& entry : groups) AddEntry(entry, kRetryPrefix, account);
    for (const YAML::Node& entry : topics) AddEntry(entry, "", account);
    const auto default_of = [&](const char* key) {
      return IsGiven(map[key]) ? PermissionOf(TextOf(map, key), map[key], account) : Permission();
    };
    const Permission of_topics = default_of("defaultTopicPerm");
    account.pub.push_back({"*", of_topics.pub});
    account.sub.push_back({"*", of_topics.sub});
    account.groups.push_back({"*", default_of("defaultGroupPerm").sub});
    account.pub.insert(account.pub.begin(), {"RMQ_SYS_TRACE_TOPIC", true});  // as since RocketMQ 4.9.4
  }

  Account AccountOf(const YAML::Node& map) {
    if (!HasOnly(map,
                 {"accessKey", "secretKey", "whiteRemoteAddress", "admin", "defaultTopicPerm", "defaultGroupPerm",
                  "topicPerms", "groupPerms"},
                 "{accessKey: NAME, secretKey: SECRET}"))
      return {};
    Account account{.name = TextOf(map, "accessKey"), .secret = TextOf(map, "secretKey"), .place = PlaceOf(map)};
    if (account.name.empty() || account.secret.empty()) {
      Problem(map, "an account needs accessKey and secretKey");
      return {};
    }
    for (const char* const key : {"accessKey", "secretKey"}) {
      if (MayBeReadAsOtherText(map[key]))
        account.Decide(key, absl::StrCat("keeps the ", key, " as line ", LineOf(map[key]),
                                         " has it, but RocketMQ may read that as a number or date; write in quotes "
                                         "what the programs use"));
    }
    if (IsGiven(map["admin"]) && !YAML::convert<bool>::decode(map["admin"], account.admin))
      Problem(map["admin"], "admin must be true or false");
    if (!absl::StripAsciiWhitespace(TextOf(map, "whiteRemoteAddress")).empty())
      account.Decide("whiteRemoteAddress",
                     "may do everything from their whiteRemoteAddress, even with a wrong secret, and that is not taken "
                     "over; make sure that the programs there have the secret and stay within the user's permissions");
    AddRules(map, account);
    return account;
  }

  const std::string name_;
  std::vector<std::string> problems_;
};

}  // namespace

absl::StatusOr<PlainAcl> PlainAcl::Parse(std::string_view text, const std::string& name) {
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, common::ParseYaml(text, name));
  return PlainAclReader(name).Read(root);
}

}  // namespace fulmar::mirror
