#include <atomic>
#include <fstream>
#include <iostream>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "services/common/security/acl.h"
#include "services/common/security/secret.h"
#include "services/common/security/rights_text.h"
#include "services/common/security/tokens.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/output.h"

// All of these work on files: what is in force at a server is the file that it was given, a few seconds after it has changed.
namespace fulmar::ctl {
namespace {

using nlohmann::ordered_json;
using security::Acl;
using security::User;

absl::StatusOr<std::shared_ptr<const Acl>> ReadAcl(const std::string& path) {
  std::ifstream file(path);
  if (!file) return absl::NotFoundError(absl::StrCat("cannot read ", path));
  absl::StatusOr<std::shared_ptr<const Acl>> acl = Acl::Parse(std::string(std::istreambuf_iterator<char>(file), {}), path);
  if (!acl.ok()) return acl;
  for (const std::string& warning : (*acl)->warnings()) std::cerr << "warning: " << warning << "\n";
  return acl;
}

std::string NameOf(const User& user) { return user.access_key.empty() ? "(anonymous)" : user.access_key; }

std::string PatternsText(const std::vector<std::string>& patterns) { return patterns.empty() ? "-" : absl::StrJoin(patterns, " "); }

std::string OthersText(const User& user) {
  std::vector<std::string> others = security::OtherRights(user.rights);
  if (user.quota != nullptr) others.push_back("quota");
  if (!user.enabled) others.push_back("SWITCHED OFF");
  return PatternsText(others);
}

std::vector<std::string> RightsRow(std::vector<std::string> row, const User& user) {
  const security::Rights& rights = user.rights;
  row.insert(row.end(), {PatternsText(security::WithDenials(rights.pub, rights.deny.pub)), PatternsText(security::WithDenials(rights.sub, rights.deny.sub)),
                         PatternsText(security::WithDenials(rights.groups, rights.deny.groups)), OthersText(user)});
  return row;
}

std::string UsersText(const std::vector<std::vector<std::string>>& rows) { return Table({"USER", "SENDS TO", "RECEIVES FROM", "AS GROUP", "ELSE"}, rows); }

ordered_json UserJson(const User& user) {
  const security::Rights& rights = user.rights;
  return {{"accessKey", user.access_key}, {"enabled", user.enabled}, {"roles", user.roles}, {"pub", rights.pub}, {"sub", rights.sub}, {"groups", rights.groups},
          {"view", rights.view}, {"admin", rights.admin}, {"service", rights.service}, {"create", rights.create},
          {"manage", {{"topics", rights.manage.topics}, {"groups", rights.manage.groups}}},
          {"deny", {{"pub", rights.deny.pub}, {"sub", rights.deny.sub}, {"groups", rights.deny.groups}}}};
}

std::string RulesTable(const std::vector<security::Issuer>& issuers) {
  std::vector<std::vector<std::string>> rows;
  for (const security::Issuer& issuer : issuers) {
    for (const security::Issuer::Rule& rule : issuer.rules) {
      std::vector<std::string> when;
      for (const auto& [claim, patterns] : rule.when) when.push_back(absl::StrCat(claim, " is ", absl::StrJoin(patterns, " or ")));
      User user;
      user.rights = rule.rights;
      user.quota = rule.quota;
      rows.push_back(RightsRow({issuer.name, absl::StrJoin(when, ", and ")}, user));
    }
  }
  return Table({"ISSUER", "WHEN", "SENDS TO", "RECEIVES FROM", "AS GROUP", "ELSE"}, rows);
}

absl::Status Show(const std::string& path, bool json) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = ReadAcl(path);
  if (!acl.ok()) return acl.status();
  if (json) {
    ordered_json out = ordered_json::array();
    for (const auto& [access_key, user] : (*acl)->users()) out.push_back(UserJson(*user));
    std::cout << out.dump() << "\n";
    return absl::OkStatus();
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& [access_key, user] : (*acl)->users()) rows.push_back(RightsRow({NameOf(*user)}, *user));
  std::cout << UsersText(rows);
  if (!(*acl)->issuers().empty()) std::cout << "\n" << RulesTable((*acl)->issuers());
  return absl::OkStatus();
}

struct AskArguments {
  std::string file, user, pub, sub, group, from, manage_topic, manage_group;
  bool admin = false, create = false;
};

// Asks the file as a server would, but for the signature.
absl::Status Ask(const AskArguments& arguments, bool json) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = ReadAcl(arguments.file);
  if (!acl.ok()) return acl.status();
  const std::shared_ptr<const User> user = (*acl)->Find(arguments.user);
  if (user == nullptr) return absl::NotFoundError(absl::StrCat("the file has no user '", arguments.user, "'"));
  std::vector<std::string> missing;
  if (!user->enabled) missing.push_back("the user is switched off");
  if (!arguments.from.empty()) {
    const std::optional<security::Address> from = security::ParseAddress(arguments.from);
    if (!from.has_value()) return absl::InvalidArgumentError(absl::StrCat("--from '", arguments.from, "' is no address"));
    if (!user->MayComeFrom(*from)) missing.push_back(absl::StrCat("it may not call from ", arguments.from));
  }
  if (!arguments.pub.empty() && !user->rights.MayPub(arguments.pub)) missing.push_back(absl::StrCat("pub on topic ", arguments.pub));
  if (!arguments.sub.empty() && !user->rights.MaySub(arguments.sub)) missing.push_back(absl::StrCat("sub on topic ", arguments.sub));
  if (!arguments.group.empty() && !user->rights.MayUse(arguments.group)) missing.push_back(absl::StrCat("group ", arguments.group));
  if (!arguments.manage_topic.empty() && !user->rights.MayManageTopic(arguments.manage_topic)) missing.push_back(absl::StrCat("manage on topic ", arguments.manage_topic));
  if (!arguments.manage_group.empty() && !user->rights.MayManageGroup(arguments.manage_group)) missing.push_back(absl::StrCat("manage on group ", arguments.manage_group));
  if (arguments.create && !user->rights.create) missing.push_back("create");
  if (arguments.admin && !user->rights.admin) missing.push_back("admin");
  if (json) std::cout << ordered_json({{"user", arguments.user}, {"allowed", missing.empty()}, {"missing", missing}}).dump() << "\n";
  else if (missing.empty()) std::cout << "allowed\n";
  if (!missing.empty()) return absl::PermissionDeniedError(absl::StrCat("not allowed: ", absl::StrJoin(missing, "; ")));
  return absl::OkStatus();
}

// Errors do not name the file, because somebody may have given the token itself in its place.
absl::StatusOr<std::string> ReadToken(const std::string& path) {
  std::ifstream file(path);
  if (path != "-" && !file) return absl::NotFoundError("cannot read TOKEN_FILE; give a file that holds the token, or - for standard input");
  const std::string text(std::istreambuf_iterator<char>(path == "-" ? std::cin : file), {});
  return std::string(absl::StripPrefix(absl::StripAsciiWhitespace(text), "Bearer "));
}

ordered_json ExplanationJson(const security::TokenExplanation& found) {
  ordered_json rules = ordered_json::array();
  for (const auto& rule : found.rules) rules.push_back({{"line", rule.line}, {"applies", rule.obstacle.empty()}, {"obstacle", rule.obstacle}});
  const std::shared_ptr<const User>& user = found.verdict.user;
  return {{"accepted", user != nullptr}, {"reason", found.verdict.reason}, {"refusal", std::string(found.verdict.refusal.message())},
          {"issuer", found.issuer_name}, {"url", found.issuer_url}, {"key", found.key_id}, {"algorithm", found.algorithm},
          {"claims", ordered_json::parse(found.claims.empty() ? "{}" : found.claims)}, {"rules", rules}, {"user", user == nullptr ? ordered_json() : UserJson(*user)}};
}

void PrintExplanation(const security::TokenExplanation& found) {
  if (found.claims.empty()) return;  // it is no token
  std::cout << "Issuer:  " << found.issuer_url << " (" << (found.issuer_name.empty() ? "not in the file" : found.issuer_name) << ")\n"
            << "Key:     " << (found.key_id.empty() ? "not named" : found.key_id) << ", " << found.algorithm << "\nClaims:\n";
  const ordered_json claims = ordered_json::parse(found.claims);
  for (const auto& [name, value] : claims.items()) std::cout << "  " << ordered_json(name).dump() << ": " << value.dump() << "\n";
  if (!found.rules.empty()) std::cout << "Rules:\n";
  for (const auto& rule : found.rules) std::cout << "  line " << rule.line << (rule.obstacle.empty() ? " applies" : " does not apply: ") << rule.obstacle << "\n";
  const std::shared_ptr<const User>& user = found.verdict.user;
  if (user == nullptr) return;
  std::cout << "\nThe token is accepted" << (user->from.empty() ? "" : " from the networks in the issuer's `from`") << ", until "
            << absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", user->token->valid_until, absl::UTCTimeZone()) << ".\n\n" << UsersText({RightsRow({user->access_key}, *user)});
}

struct ExplainArguments {
  std::string file, token_file;
};

absl::Status Explain(const ExplainArguments& arguments, bool json) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = ReadAcl(arguments.file);
  if (!acl.ok()) return acl.status();
  const absl::StatusOr<std::string> token = ReadToken(arguments.token_file);
  if (!token.ok()) return token.status();
  const std::atomic<bool> stop = false;
  const auto get = [&stop](const security::HttpsRequest& request) { return security::HttpsGet(request, stop); };
  const security::TokenExplanation found = security::ExplainToken(*token, **acl, absl::Now(), get);
  if (json) std::cout << ExplanationJson(found).dump(-1, ' ', false, ordered_json::error_handler_t::replace) << "\n";
  else PrintExplanation(found);
  return found.verdict.refusal;
}

struct NewUserArguments {
  std::string name;
  std::vector<std::string> pub, sub, groups, from, managed_topics, managed_groups;
  bool create = false, view = false, admin = false, service = false;
};

// JSON is YAML, and quotes whatever needs it.
absl::Status NewUser(const NewUserArguments& arguments, bool json) {
  ordered_json user = {{"secret", security::MakeSecret()}};
  const auto add = [&](const char* key, const std::vector<std::string>& values) {
    if (!values.empty()) user[key] = values;
  };
  add("pub", arguments.pub);
  add("sub", arguments.sub);
  add("groups", arguments.groups);
  add("from", arguments.from);
  if (!arguments.managed_topics.empty()) user["manage"]["topics"] = arguments.managed_topics;
  if (!arguments.managed_groups.empty()) user["manage"]["groups"] = arguments.managed_groups;
  if (arguments.create) user["create"] = true;
  if (arguments.view) user["view"] = true;
  if (arguments.admin) user["admin"] = true;
  if (arguments.service) user["service"] = true;
  const ordered_json whole = {{"users", {{arguments.name, user}}}};
  const absl::StatusOr<std::shared_ptr<const Acl>> good = Acl::Parse(whole.dump(), "user");
  if (!good.ok()) return good.status();
  if (json) std::cout << whole.dump() << "\n";
  else std::cout << "  " << ordered_json(arguments.name).dump() << ": " << user.dump() << "\n";
  return absl::OkStatus();
}

}  // namespace

void AddAclCommands(CLI::App& app, Invocation& invocation) {
  CLI::App* acl = app.add_subcommand("acl", "Work on a file of users and their rights (docs/security.md)")->require_subcommand(1);

  auto path = std::make_shared<std::string>();
  CLI::App* show = acl->add_subcommand("show", "Check a file as the server does, and list the rights of each user, without secrets");
  show->add_option("FILE", *path, "The ACL file")->required();
  show->callback([&invocation, path] {
    invocation.run = [&invocation, path](Session&) { return Show(*path, invocation.json); };
  });

  auto ask_arguments = std::make_shared<AskArguments>();
  CLI::App* ask = acl->add_subcommand("ask", "Say whether a user may do something. The exit code is 6 if not");
  ask->add_option("FILE", ask_arguments->file, "The ACL file")->required();
  ask->add_option("USER", ask_arguments->user, "The access key; \"\" for a caller without credentials")->required();
  ask->add_option("--pub", ask_arguments->pub, "Send to this topic");
  ask->add_option("--sub", ask_arguments->sub, "Receive from this topic");
  ask->add_option("--group", ask_arguments->group, "Receive as this consumer group");
  ask->add_option("--from", ask_arguments->from, "Connect from this address");
  ask->add_option("--manage-topic", ask_arguments->manage_topic, "Look after this topic");
  ask->add_option("--manage-group", ask_arguments->manage_group, "Look after this consumer group");
  ask->add_flag("--create", ask_arguments->create, "Create topics and groups by using their names");
  ask->add_flag("--admin", ask_arguments->admin, "Administer");
  ask->callback([&invocation, ask_arguments] {
    invocation.run = [&invocation, ask_arguments](Session&) { return Ask(*ask_arguments, invocation.json); };
  });

  auto explain_arguments = std::make_shared<ExplainArguments>();
  CLI::App* explain = acl->add_subcommand("explain", "Judge a token as a server would: show its issuer, key and claims, the rules that apply, and its rights. The exit code is 6 if it is refused");
  explain->add_option("FILE", explain_arguments->file, "The ACL file")->required();
  explain->add_option("TOKEN_FILE", explain_arguments->token_file, "A file with the token, or - for standard input")->required();
  explain->callback([&invocation, explain_arguments] {
    invocation.run = [&invocation, explain_arguments](Session&) { return Explain(*explain_arguments, invocation.json); };
  });

  auto user_arguments = std::make_shared<NewUserArguments>();
  CLI::App* user = acl->add_subcommand("new-user", "Print a new user with a random secret, as a line for the section `users:` of the file");
  user->add_option("NAME", user_arguments->name, "The access key")->required();
  user->add_option("--pub", user_arguments->pub, "A topic that the user may send to; * stands for any text (may be repeated)")->expected(1)->take_all();
  user->add_option("--sub", user_arguments->sub, "A topic that the user may receive from (may be repeated)")->expected(1)->take_all();
  user->add_option("--group", user_arguments->groups, "A consumer group that the user may join (may be repeated)")->expected(1)->take_all();
  user->add_option("--from", user_arguments->from, "A network that the user may connect from, such as 10.0.0.0/8 (may be repeated)")->expected(1)->take_all();
  user->add_option("--manage-topic", user_arguments->managed_topics, "A topic that the user looks after (may be repeated)")->expected(1)->take_all();
  user->add_option("--manage-group", user_arguments->managed_groups, "A consumer group that the user looks after, with its dead letters (may be repeated)")->expected(1)->take_all();
  user->add_flag("--create", user_arguments->create, "The user creates the topics and groups that they may use, by using their names");
  user->add_flag("--view", user_arguments->view, "The user may look at topics, groups and the cluster, and change nothing");
  user->add_flag("--admin", user_arguments->admin, "The user is an administrator");
  user->add_flag("--service", user_arguments->service, "The user is for the servers of a cluster, which call each other with it");
  user->callback([&invocation, user_arguments] {
    invocation.run = [&invocation, user_arguments](Session&) { return NewUser(*user_arguments, invocation.json); };
  });
}

}  // namespace fulmar::ctl
