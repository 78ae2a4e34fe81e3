#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/options/option_values.h"
#include "services/common/options/options.h"
#include "services/common/options/yaml_text.h"
#include "services/common/security/acl.h"
#include "services/common/security/name_pattern.h"

namespace fulmar::security {
namespace {

constexpr size_t kMaxAccessKeyBytes = 128;
constexpr size_t kMinSecretBytes = 7;  // as in RocketMQ's plain_acl.yml, so that its users keep their secrets
constexpr char kNameRule[] = "names have only ASCII letters, digits, '%', '|', '_' and '-', and '*' stands for any text";
// Topic and group of `fulmarctl cluster check`, and of the chart's test: operators send a message through each shard.
const std::vector<std::string> kCheckNames = {"fulmar-check", "*%fulmar-check"};

const std::vector<std::string> kSections = {"users", "roles", "anonymous", "issuers"};
const std::vector<std::string> kRightsKeys = {"pub", "sub", "groups", "admin", "service", "view", "deny", "create", "manage"};
const std::vector<std::string> kManageKeys = {"topics", "groups"};
const std::vector<std::string> kDenyKeys = {"pub", "sub", "groups"};
const std::vector<std::string> kUserKeys = {"secret", "roles", "from", "enabled", "pub", "sub", "groups", "admin", "service", "view", "quota", "deny", "create", "manage"};
const std::vector<std::string> kAnonymousKeys = {"roles", "from", "pub", "sub", "groups", "admin", "service", "view", "quota", "deny", "create", "manage"};
const std::vector<std::string> kIssuerKeys = {"url",        "audience",       "audience_claim", "name_claim",    "discovery_url", "keys_url", "authority",
                                              "token_file", "console_client", "console_secret", "console_scope", "from",          "rules"};
const std::vector<std::string> kRuleKeys = {"when", "roles", "pub", "sub", "groups", "admin", "view", "quota", "deny", "create", "manage"};
const std::vector<std::string> kQuotaKeys = {"messages", "bytes"};

// Reads the file and collects what is wrong with it. Messages give the line and quote nothing but the keys above: one typo
// makes a secret part of a name, a key or a list, and the messages appear on /healthz, which needs no login.
class Reader {
 public:
  explicit Reader(std::string_view name) : name_(name) {}

  void Read(const YAML::Node& root) {
    // An export that failed leaves such a file, and everybody would be locked out.
    if (root.IsNull() || !root.IsDefined()) return Problem(root, "the file is empty; to let nobody in, write users: {}");
    EachKey(root, "the file", kSections, [&](const std::string& key, const YAML::Node& value) {
      (key == "roles" ? roles_node_ : key == "users" ? users_node_ : key == "issuers" ? issuers_node_ : anonymous_node_).reset(value);
    });
    EachName(roles_node_, "role", [&](const YAML::Node& role, const YAML::Node& value) {
      const std::string what = "this role";
      Rights rights;
      EachKey(value, what, kRightsKeys, [&](const std::string& key, const YAML::Node& item) { ReadRight(what, key, item, rights); });
      roles_[role.Scalar()] = std::move(rights);
    });
    EachName(users_node_, "user", [&](const YAML::Node& access_key, const YAML::Node& value) { ReadUser(access_key.Scalar(), value); });
    if (anonymous_node_.IsDefined()) ReadUser("", anonymous_node_);
    EachName(issuers_node_, "issuer", [&](const YAML::Node& name, const YAML::Node& value) { ReadIssuer(name.Scalar(), value); });
  }

  const std::vector<std::string>& problems() const { return problems_; }
  const std::vector<std::string>& warnings() const { return warnings_; }
  std::map<std::string, std::shared_ptr<const User>, std::less<>> TakeUsers() { return std::move(users_); }
  const std::shared_ptr<const User>& service() const { return service_; }
  std::vector<Issuer> TakeIssuers() { return std::move(issuers_); }

 private:
  static int LineOf(const YAML::Node& node) { return std::max(node.Mark().line, 0) + 1; }
  void Problem(const YAML::Node& node, std::string_view text) { problems_.push_back(absl::StrCat(name_, ":", LineOf(node), ": ", text)); }
  void Warning(const YAML::Node& node, std::string_view text) { warnings_.push_back(absl::StrCat(name_, ":", LineOf(node), ": ", text)); }

  // Each entry of a map once; a key that is there twice would silently lose one of its values.
  template <class Take>
  void EachName(const YAML::Node& map, std::string_view what, Take take) {
    if (!map.IsDefined() || map.IsNull()) return;
    if (!map.IsMap()) return Problem(map, absl::StrCat(what, "s must be a map of names"));
    std::set<std::string> seen;
    for (const auto& entry : map) {
      if (!entry.first.IsScalar()) {
        Problem(entry.first, absl::StrCat("a ", what, " has no name"));
      } else if (!seen.insert(entry.first.Scalar()).second) {
        Problem(entry.first, absl::StrCat("this ", what, " is there twice"));
      } else {
        take(entry.first, entry.second);
      }
    }
  }

  static std::string HintFor(const YAML::Node& map, const std::string& key, const std::vector<std::string>& known) {
    if (key.find_first_of(":= ") != std::string::npos) return "a key needs a colon and a blank after it";
    if (const std::string nearest = common::NearestName(key, known); !nearest.empty()) return absl::StrCat("did you mean '", nearest, "'?");
    // `{secret: p4ss,REST}` makes a key of the secret's end.
    return absl::StrCat("expected ", absl::StrJoin(known, ", "), map["secret"].IsDefined() ? "; a secret with a comma needs quotes" : "");
  }

  template <class Take>
  void EachKey(const YAML::Node& map, const std::string& what, const std::vector<std::string>& known, Take take) {
    if (!map.IsMap()) return Problem(map, absl::StrCat(what, " must be a map with the keys ", absl::StrJoin(known, ", ")));
    EachName(map, "key", [&](const YAML::Node& key, const YAML::Node& value) {
      if (std::find(known.begin(), known.end(), key.Scalar()) != known.end()) return take(key.Scalar(), value);
      Problem(key, absl::StrCat(what, " has an unknown key; ", HintFor(map, key.Scalar(), known)));
    });
  }

  void ReadRight(const std::string& what, const std::string& key, const YAML::Node& value, Rights& rights) {
    if (key == "pub") ReadGrants(what, key, value, rights.pub, rights.deny.pub);
    else if (key == "sub") ReadGrants(what, key, value, rights.sub, rights.deny.sub);
    else if (key == "groups") ReadGrants(what, key, value, rights.groups, rights.deny.groups);
    else if (key == "deny") ReadDenials(value, rights.deny);
    else if (key == "manage") ReadManaged(value, rights.manage);
    else if (key == "create") rights.create = Bool(what, key, value);
    else if (key == "view") rights.view = Bool(what, key, value);
    else if (key == "admin") rights.admin = Bool(what, key, value);
    else rights.service = Bool(what, key, value);
  }

  // A doubtful entry is only a warning, because servers must go on starting with the files that they have always taken.
  void ReadGrants(const std::string& what, const std::string& key, const YAML::Node& value, std::vector<std::string>& granted, std::vector<std::string>& denied) {
    const std::vector<std::string> entries = Texts(what, key, value);
    for (size_t i = 0; i < entries.size(); ++i) {
      const std::optional<std::string> denial = MeantAsDenial(key, entries[i]);
      const std::string entry = absl::StrCat("entry ", i + 1, " of ", key);
      if (!denial) {
        granted.push_back(entries[i]);
        if (!CanMatch(entries[i])) Warning(EntryOf(value, i), absl::StrCat(entry, " can never match, so it grants nothing; ", kNameRule));
      } else if (CanMatch(*denial)) {
        denied.push_back(*denial);
        Warning(EntryOf(value, i), absl::StrCat(entry, " counts as a denial; write deny: {", key, ": [NAME]}"));
      } else {
        denied.push_back("*");
        Warning(EntryOf(value, i), absl::StrCat(entry, " looks like a denial but can never match, so it denies everything; write deny: {", key, ": [NAME]}"));
      }
    }
  }

  void ReadPatterns(const std::string& what, const std::string& key, const YAML::Node& value, std::vector<std::string>& patterns) {
    const std::vector<std::string> entries = Texts(what, key, value);
    for (size_t i = 0; i < entries.size(); ++i) {
      if (!CanMatch(entries[i])) Problem(EntryOf(value, i), absl::StrCat(what, ": entry ", i + 1, " of ", key, " can never match; ", kNameRule));
      patterns.push_back(entries[i]);
    }
  }

  // A denial that never matches would leave open what it was to close.
  void ReadDenials(const YAML::Node& map, Rights::Denials& deny) {
    EachKey(map, "deny", kDenyKeys, [&](const std::string& key, const YAML::Node& value) {
      ReadPatterns("deny", key, value, key == "pub" ? deny.pub : key == "sub" ? deny.sub : deny.groups);
    });
  }

  void ReadManaged(const YAML::Node& map, Rights::Managed& manage) {
    EachKey(map, "manage", kManageKeys, [&](const std::string& key, const YAML::Node& value) {
      ReadPatterns("manage", key, value, key == "topics" ? manage.topics : manage.groups);
    });
  }

  static YAML::Node EntryOf(const YAML::Node& value, size_t i) { return value.IsSequence() ? YAML::Node(value[i]) : value; }

  void ReadUser(const std::string& access_key, const YAML::Node& value) {
    const bool anonymous = access_key.empty();
    if (!anonymous && !value.IsMap()) return Problem(value, absl::StrCat("a user must be a map with the keys ", absl::StrJoin(kUserKeys, ", ")));
    const std::string what = anonymous ? "anonymous" : "this user";
    auto user = std::make_shared<User>();
    user->access_key = access_key;
    // It stands in a header, where it ends at the first of these.
    const bool is_text = std::all_of(access_key.begin(), access_key.end(), [](unsigned char c) { return absl::ascii_isgraph(c); });
    if (access_key.size() > kMaxAccessKeyBytes || !is_text || access_key.find_first_of("/,=") != std::string::npos)
      Problem(value, absl::StrCat(what, ": an access key has at most ", kMaxAccessKeyBytes, " ASCII characters and none of '/', ',', '=' and blank"));
    EachKey(value, what, anonymous ? kAnonymousKeys : kUserKeys, [&](const std::string& key, const YAML::Node& item) {
      if (key == "secret") user->secret = item.IsScalar() ? item.Scalar() : "";
      else if (key == "enabled") user->enabled = Bool(what, key, item);
      else if (key == "roles") user->roles = Texts(what, key, item);
      else if (key == "from") user->from = Networks(what, item);
      else if (key == "quota") user->quota = Quota(anonymous ? "(anonymous)" : access_key, item);
      else ReadRight(what, key, item, user->rights);
    });
    if (!anonymous && user->secret.size() < kMinSecretBytes)
      Problem(value, absl::StrCat(what, " needs a secret of at least ", kMinSecretBytes, " characters"));
    AddRoles(what, value, user->roles, user->rights);
    if (user->rights.service && !user->rights.deny.empty()) Problem(value, absl::StrCat(what, " has the right service, which no denial can limit"));
    if (user->rights.service) user->rights.Add({.pub = {"*"}, .sub = {"*"}, .groups = {"*"}, .admin = true, .create = true});
    if (service_ == nullptr && user->rights.service && user->enabled && !anonymous) service_ = user;
    users_[access_key] = std::move(user);
  }

  void AddRoles(const std::string& what, const YAML::Node& value, const std::vector<std::string>& roles, Rights& rights) {
    for (const std::string& role : roles) {
      const auto found = roles_.find(role);
      if (found == roles_.end()) Problem(value, absl::StrCat(what, " has a role that is not listed below roles"));
      else rights.Add(found->second);
    }
    if (rights.admin && !rights.deny.empty()) Warning(value, absl::StrCat(what, " has denials, but they do not limit what the right admin can read and change"));
    if (rights.admin) rights.Add({.pub = kCheckNames, .sub = kCheckNames, .groups = kCheckNames, .create = true});
  }

  void ReadIssuer(const std::string& name, const YAML::Node& value) {
    const std::string what = "this issuer";
    Issuer issuer;
    issuer.name = name;
    const std::map<std::string, std::string*> texts = {
        {"url", &issuer.url},               {"name_claim", &issuer.name_claim},         {"keys_url", &issuer.keys_url},          {"authority", &issuer.authority},
        {"token_file", &issuer.token_file}, {"console_client", &issuer.console_client}, {"console_scope", &issuer.console_scope},
        {"audience_claim", &issuer.audience_claim}, {"discovery_url", &issuer.discovery_url}, {"console_secret", &issuer.console_secret}};
    EachKey(value, what, kIssuerKeys, [&](const std::string& key, const YAML::Node& item) {
      if (key == "audience") issuer.audiences = Texts(what, key, item);
      else if (key == "from") issuer.from = Networks(what, item);
      else if (key == "rules") issuer.rules = Rules(item);
      else if (item.IsScalar()) *texts.at(key) = item.Scalar();
      else Problem(item, absl::StrCat(what, ": ", key, " must be one text"));
    });
    if (!value.IsMap()) return;
    const auto is_of_name = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.'; };
    if (name.empty() || name.size() > kMaxAccessKeyBytes || !std::all_of(name.begin(), name.end(), is_of_name))
      Problem(value, absl::StrCat("the name of an issuer has at most ", kMaxAccessKeyBytes, " letters, digits, '-', '_' and '.'"));
    // Kubernetes may be told to name itself by any text.
    const bool is_asked = issuer.discovery_url.empty() && (issuer.keys_url.empty() || !issuer.console_client.empty());
    if (issuer.url.empty() || (is_asked && OriginOf(issuer.url).empty())) Problem(value, absl::StrCat(what, " needs a url that begins with https://"));
    if (!issuer.keys_url.empty() && OriginOf(issuer.keys_url).empty()) Problem(value, absl::StrCat(what, ": keys_url must begin with https://"));
    if (!issuer.discovery_url.empty() && OriginOf(issuer.discovery_url).empty()) Problem(value, absl::StrCat(what, ": discovery_url must begin with https://"));
    if (!issuer.console_secret.empty() && issuer.console_client.empty()) Problem(value, absl::StrCat(what, ": console_secret needs console_client"));
    if (issuer.audiences.empty() && issuer.console_client.empty())
      Problem(value, absl::StrCat(what, " needs an audience, or its tokens for every other service would count here too"));
    if (std::ranges::find(issuers_, issuer.url, &Issuer::url) != issuers_.end()) Problem(value, absl::StrCat(what, " has the url of another one"));
    issuers_.push_back(std::move(issuer));
  }

  std::vector<Issuer::Rule> Rules(const YAML::Node& list) {
    std::vector<Issuer::Rule> rules;
    if (!list.IsSequence()) Problem(list, "rules must be a list");
    if (!list.IsSequence()) return rules;
    for (const YAML::Node& value : list) {
      const std::string what = "this rule";
      Issuer::Rule& rule = rules.emplace_back();
      rule.line = LineOf(value);
      const auto add_claim = [&](const YAML::Node& claim, const YAML::Node& patterns) { rule.when[claim.Scalar()] = Texts(what, "each claim of when", patterns); };
      EachKey(value, what, kRuleKeys, [&](const std::string& key, const YAML::Node& item) {
        if (key == "when") EachName(item, "claim", add_claim);
        else if (key == "roles") rule.roles = Texts(what, key, item);
        else if (key == "quota") rule.quota = Quota("", item);
        else ReadRight(what, key, item, rule.rights);
      });
      if (rule.when.empty()) Problem(value, absl::StrCat(what, " needs claims below when; for everybody, write when: {sub: \"*\"}"));
      AddRoles(what, value, rule.roles, rule.rights);
      if (rule.rights.service) Problem(value, absl::StrCat(what, " has a role with the right service, which no token can have"));
    }
    return rules;
  }

  std::shared_ptr<const common::UserQuota> Quota(const std::string& user, const YAML::Node& value) {
    auto quota = std::make_shared<common::UserQuota>(common::UserQuota{user});
    EachKey(value, "this quota", kQuotaKeys, [&](const std::string& key, const YAML::Node& item) {
      const absl::StatusOr<int64_t> bytes = common::OptionValue<int64_t>::Parse(item.IsScalar() ? item.Scalar() : "", common::OptionFormat::kBytes);
      if (key == "bytes" && bytes.ok() && *bytes >= 0) quota->bytes = static_cast<uint64_t>(*bytes);
      else if (key == "bytes") Problem(item, "this quota: bytes must be a size such as 10MiB");
      else if (!item.IsScalar() || !absl::SimpleAtoi(item.Scalar(), &quota->messages)) Problem(item, "this quota: messages must be a whole number");
    });
    return quota;
  }

  // A list, or a single text.
  std::vector<std::string> Texts(const std::string& what, const std::string& key, const YAML::Node& value) {
    std::vector<std::string> texts;
    if (value.IsScalar()) texts.push_back(value.Scalar());
    if (value.IsSequence()) {
      for (const YAML::Node& item : value) texts.push_back(item.IsScalar() ? item.Scalar() : "");
    }
    if (texts.empty() && !value.IsSequence()) Problem(value, absl::StrCat(what, ": ", key, " must be a list"));
    if (std::find(texts.begin(), texts.end(), "") != texts.end()) Problem(value, absl::StrCat(what, ": ", key, " has an entry without text"));
    return texts;
  }

  std::vector<Network> Networks(const std::string& what, const YAML::Node& value) {
    std::vector<Network> networks;
    for (const std::string& text : Texts(what, "from", value)) {
      const absl::StatusOr<Network> network = Network::Parse(text);
      if (network.ok()) networks.push_back(*network);
      else Problem(value, absl::StrCat(what, ": from takes addresses, and networks such as 10.0.0.0/8 with no bits set after the prefix"));
    }
    return networks;
  }

  bool Bool(const std::string& what, const std::string& key, const YAML::Node& value) {
    bool out = false;
    if (!value.IsScalar() || !YAML::convert<bool>::decode(value, out)) Problem(value, absl::StrCat(what, ": ", key, " must be true or false"));
    return out;
  }

  const std::string name_;
  YAML::Node roles_node_{YAML::NodeType::Undefined}, users_node_{YAML::NodeType::Undefined}, anonymous_node_{YAML::NodeType::Undefined};
  YAML::Node issuers_node_{YAML::NodeType::Undefined};
  std::vector<Issuer> issuers_;
  std::map<std::string, Rights> roles_;
  std::map<std::string, std::shared_ptr<const User>, std::less<>> users_;
  std::shared_ptr<const User> service_;  // the first one of the file
  std::vector<std::string> problems_, warnings_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<const Acl>> Acl::Parse(const std::string& yaml, std::string_view name) {
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node root, common::ParseYaml(yaml, name));
  Reader reader(name);
  reader.Read(root);
  if (!reader.problems().empty()) return absl::InvalidArgumentError(absl::StrJoin(reader.problems(), "\n"));
  auto acl = std::make_shared<Acl>();
  acl->users_ = reader.TakeUsers();
  acl->service_ = reader.service();
  acl->issuers_ = reader.TakeIssuers();
  acl->warnings_ = reader.warnings();
  return acl;
}

}  // namespace fulmar::security
