#include "services/fulmar/secure/users.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/substitute.h"
#include "services/common/base/status.h"
#include "services/common/security/acl.h"
#include "services/common/security/secret.h"

namespace fulmar::secure {
namespace {

// The users come last, so that the output of `fulmarctl acl new-user` can be appended.
constexpr char kUsersFile[] = R"(# Users and their rights (docs/security.md). The servers call each other as fulmar.
users:
  fulmar: {secret: '$0', service: true}
  $1: {secret: '$2', admin: true, pub: ["*"], sub: ["*"], groups: ["*"], create: true}
  $3: {secret: '$4', pub: ["*"], sub: ["*"], groups: ["*"], create: true}
)";

std::string SecretForFile(const std::string& existing) {
  return existing.empty() ? security::MakeSecret() : absl::StrReplaceAll(existing, {{"'", "''"}});
}

}  // namespace

absl::StatusOr<std::vector<std::string>> CompleteUsers(Users& users) {
  std::vector<std::string> said;
  if (users.file.empty()) {
    users.file = absl::Substitute(kUsersFile, security::MakeSecret(), kAdmin, SecretForFile(users.secrets[kAdmin]),
                                  kApplication, SecretForFile(users.secrets[kApplication]));
    said.push_back(absl::StrCat("Made ", users.place, " with the users ", kAdmin, " and ", kApplication,
                                ", and one for the servers."));
  }
  FULMAR_ASSIGN_OR_RETURN(const auto acl, security::Acl::Parse(users.file, users.place));
  if (acl->service() == nullptr)
    said.push_back(absl::StrCat("Warning: a cluster needs a user with `service: true` in ", users.place, "."));
  for (auto& [name, secret] : users.secrets) {
    const auto user = acl->Find(name);
    if (user == nullptr) continue;
    if (secret.empty()) secret = user->secret;
    if (secret == user->secret) continue;
    said.push_back(absl::StrCat("Warning: the copy of the secret of ", name, " differs from that in ", users.place,
                                ". Delete the copy, and run this again."));
  }
  return said;
}

}  // namespace fulmar::secure
