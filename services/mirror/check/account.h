#ifndef FULMAR_MIRROR_CHECK_ACCOUNT_H_
#define FULMAR_MIRROR_CHECK_ACCOUNT_H_

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "services/mirror/finding.h"

namespace fulmar::mirror {

struct AccessRule {
  std::string pattern;  // a name, or the beginning of names and a '*'
  bool allows = false;
  bool operator==(const AccessRule&) const = default;
};

// The first rule that matches a name decides. Without one, the name is refused.
using AccessRules = std::vector<AccessRule>;

// A user of RocketMQ, from either of its two kinds of ACL.
struct Account {
  std::string name, secret;
  std::string place = {};  // where it was found, such as plain_acl.yml:12
  bool enabled = true, admin = false;
  AccessRules pub = {}, sub = {}, groups = {};
  std::vector<std::string> from = {};  // networks; empty: all
  Findings findings = {};              // what this structure cannot say

  void AllowEverything() {
    admin = true;
    pub = sub = groups = {{"*", true}};
  }

  // Notes a decision. A typo can make a secret part of a name, so only a plain name is shown.
  void Decide(std::string_view what, std::string_view text) {
    const bool is_plain =
        std::ranges::all_of(name, [](unsigned char c) { return absl::ascii_isgraph(c) && c != ':' && c != '='; });
    const std::string_view shown = is_plain ? std::string_view(name) : "?";
    findings.insert(
        Decision(absl::StrCat("user:", shown, ":", what), absl::StrCat(place, ": user '", shown, "' ", text)));
  }
};

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_ACCOUNT_H_
