#ifndef FULMAR_COMMON_SECURITY_ACL_H_
#define FULMAR_COMMON_SECURITY_ACL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/base/user_quota.h"
#include "services/common/security/address.h"

namespace fulmar::security {

// What users may do. All names are whole ones, as the server keeps them ("namespace%orders"); in patterns '*' stands for any text.
struct Rights {
  std::vector<std::string> pub;     // topics to send to
  std::vector<std::string> sub;     // topics to receive from
  std::vector<std::string> groups;  // consumer groups to receive as
  bool admin = false;               // definitions, offsets, log level, state of the cluster
  bool service = false;             // Fulmar's own processes. Who has it has all the others: they pass on what clients and administrators ask
  bool view = false;                // the calls of administrators that change nothing; messages only of the topics in `sub`
  // Exceptions from `pub`, `sub` and `groups`. They win, whichever role or rule grants a name.
  struct Denials {
    std::vector<std::string> pub, sub;
    std::vector<std::string> groups;  // with the topics of their retries and dead letters
    bool empty() const { return pub.empty() && sub.empty() && groups.empty(); }
  };
  Denials deny = {};
  bool create = false;  // the topics and groups that the rights above allow, by using their names
  // What a team looks after without the right `admin`.
  struct Managed {
    std::vector<std::string> topics, groups;
    bool empty() const { return topics.empty() && groups.empty(); }
  };
  Managed manage = {};

  // The name "*" asks for all names.
  bool MayPub(std::string_view topic) const;
  bool MaySub(std::string_view topic) const;
  bool MayUse(std::string_view group) const;
  // Whether a denial names the topic, whatever is granted.
  bool DeniesSub(std::string_view topic) const;
  // Both are true with `admin`. Otherwise a denial of the name wins, also one of only `pub` or only `sub`.
  bool MayManageTopic(std::string_view topic) const;
  bool MayManageGroup(std::string_view group) const;
  void Add(const Rights& more);
  // Allows everything that `less` does. Compares patterns, so it may say no where only their wording has changed for good.
  bool Covers(const Rights& less) const;
};

// One list for people to read: the granted patterns, and then the denied ones, each with a '!' before it.
std::vector<std::string> WithDenials(std::vector<std::string> granted, const std::vector<std::string>& denied);

struct User {
  std::string access_key;  // empty: whoever shows no credentials. With a token: "ISSUER/NAME"
  std::string secret;
  bool enabled = true;
  std::vector<std::string> roles;
  std::vector<Network> from;  // empty: anywhere
  Rights rights;              // its own and those of its roles
  std::shared_ptr<const common::UserQuota> quota;  // null: none
  struct Token {
    std::string text;
    absl::Time valid_until;
    uint64_t version = 0;  // Tokens::version() when it was checked
  };
  std::optional<Token> token;  // of a user who is not in the file

  bool MayComeFrom(const Address& address) const;
};

// An OpenID Connect provider or a Kubernetes cluster whose tokens count, and which rights they give.
struct Issuer {
  struct Rule {
    std::map<std::string, std::vector<std::string>> when;  // each claim must have a value that matches one of its patterns
    std::vector<std::string> roles;
    Rights rights;                                   // its own and those of its roles; never `service`
    std::shared_ptr<const common::UserQuota> quota;  // for each user; null: none
    int line = 0;                                    // in the file
  };

  std::string name;
  std::string url;  // exactly as tokens have it in `iss`
  std::vector<std::string> audiences;
  std::string audience_claim = "aud";  // the claim that must name one of `audiences`
  std::string name_claim = "sub";
  std::string discovery_url;          // empty: the usual one below `url`
  std::string keys_url;               // empty: the one that the issuer's discovery document names
  std::string authority, token_file;  // as in HttpsRequest
  std::string console_client;         // the console's client id, which is an audience too; empty: it offers no sign-in
  std::string console_secret;         // of that client; empty: it is a public one. It must reach no log and no answer
  std::string console_scope = "openid profile email";
  std::vector<Network> from;  // empty: anywhere
  std::vector<Rule> rules;
};

// "https://host:port" of an address. Empty unless it begins with https:// and a plain host.
std::string OriginOf(std::string_view url);

// Who there is, out of one YAML file:
//
//   roles:
//     billing: {sub: [orders, "orders-*"], groups: ["billing*"]}
//   users:
//     billing-service: {secret: 5d1f…, roles: [billing], from: [10.0.0.0/8]}
//     operator:        {secret: 91ac…, admin: true}
//     reports:         {secret: 77e1…, sub: ["*"], groups: [reports], deny: {sub: [salaries]}}
//   anonymous: {pub: ["public-*"]}        # those without credentials; without this line they may do nothing
//   issuers:
//     company: {url: "https://sso.example.com", audience: fulmar, rules: [{when: {groups: billing}, roles: [billing]}]}
//
// Never changes: a new file makes a new one.
class Acl {
 public:
  // InvalidArgument names everything that is wrong with its line, and never a secret. `name` is the file's, for these messages.
  static absl::StatusOr<std::shared_ptr<const Acl>> Parse(const std::string& yaml, std::string_view name);

  // "" is the anonymous user, if there is one. nullptr: unknown.
  std::shared_ptr<const User> Find(std::string_view access_key) const;
  // As whom Fulmar's own processes call each other: the first user of the file who has that right. nullptr: there is none.
  std::shared_ptr<const User> service() const { return service_; }
  // Callers without credentials may do everything: the file is there, and protects nothing.
  bool is_open() const {
    const auto anonymous = users_.find("");
    return anonymous != users_.end() && anonymous->second->rights.service && anonymous->second->from.empty();
  }
  const std::map<std::string, std::shared_ptr<const User>, std::less<>>& users() const { return users_; }
  const std::vector<Issuer>& issuers() const { return issuers_; }
  // What the file says in vain or in a misleading way, such as a pattern that no name can match. Each has its line, and no secret.
  const std::vector<std::string>& warnings() const { return warnings_; }

 private:
  std::map<std::string, std::shared_ptr<const User>, std::less<>> users_;
  std::shared_ptr<const User> service_;
  std::vector<Issuer> issuers_;
  std::vector<std::string> warnings_;
};

// Whether `name` is `pattern` with any text for each '*'.
bool Matches(std::string_view pattern, std::string_view name);

}  // namespace fulmar::security

#endif  // FULMAR_COMMON_SECURITY_ACL_H_
