#include "services/common/security/tokens.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/security/jwt.h"

namespace fulmar::security {
namespace {

constexpr size_t kMaxClaimBytes = 256;  // in names and refusals
constexpr size_t kBytesAroundToken = 1024;

template <class... Words>
Tokens::Verdict TokenRefused(const char* reason, const Words&... words) {
  return {.reason = reason, .refusal = errors::Unauthorized(absl::StrCat("the token ", words...))};
}

// It may reach a terminal.
std::string ClaimText(std::string_view claim) {
  std::string text = common::CutText(claim, kMaxClaimBytes);
  std::ranges::replace_if(
      text, [](unsigned char c) { return absl::ascii_iscntrl(c); }, '?');
  return text;
}

std::string UtcText(absl::Time time) { return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", time, absl::UTCTimeZone()); }

bool IsFor(const Jwt& jwt, const Issuer& issuer) {
  return std::ranges::any_of(jwt.Values("aud"), [&issuer](const std::string& audience) {
    return std::ranges::find(issuer.audiences, audience) != issuer.audiences.end() ||
           (!audience.empty() && audience == issuer.console_client);
  });
}

bool Applies(const Issuer::Rule& rule, const Jwt& jwt) {
  return std::ranges::all_of(rule.when, [&jwt](const auto& condition) {
    return std::ranges::any_of(jwt.Values(condition.first), [&condition](const std::string& value) {
      return std::ranges::any_of(condition.second, [&value](const auto& pattern) { return Matches(pattern, value); });
    });
  });
}

// Nullopt: no rule applies.
std::optional<User> UserByRules(const Jwt& jwt, const Issuer& issuer, const std::string& name) {
  std::optional<User> user;
  for (const Issuer::Rule& rule : issuer.rules) {
    if (!Applies(rule, jwt)) continue;
    if (!user) user.emplace();
    user->rights.Add(rule.rights);
    for (const std::string& role : rule.roles) {
      if (std::ranges::find(user->roles, role) == user->roles.end()) user->roles.push_back(role);
    }
    if (user->quota != nullptr || rule.quota == nullptr) continue;
    user->quota = std::make_shared<common::UserQuota>(common::UserQuota{name, rule.quota->messages, rule.quota->bytes});
  }
  if (!user) return std::nullopt;
  user->access_key = name;
  user->from = issuer.from;
  return user;
}

// Of a token whose signature is right.
Tokens::Verdict JudgeClaims(const Jwt& jwt, const Issuer& issuer, absl::Time now, User::Token token) {
  if (!IsFor(jwt, issuer)) {
    return TokenRefused("token_audience", "is for the audience '", ClaimText(absl::StrJoin(jwt.Values("aud"), "', '")),
                        "', which is not listed for the issuer '", issuer.name, "'");
  }
  const std::optional<absl::Time> expiry = jwt.Time("exp"), begin = jwt.Time("nbf");
  if (!expiry || (jwt.Has("nbf") && !begin))
    return TokenRefused("token_malformed", "needs the claim exp, and that and nbf must be numbers");
  token.valid_until = *expiry + Tokens::kClockSkew;
  if (now >= token.valid_until)
    return TokenRefused("token_expired", "expired at ", UtcText(*expiry), "; here it is ", UtcText(now));
  if (begin && now < *begin - Tokens::kClockSkew)
    return TokenRefused("token_early", "is not valid before ", UtcText(*begin), "; here it is ", UtcText(now));

  std::string subject = jwt.Text(issuer.name_claim);
  if (subject.empty()) subject = jwt.Text("sub");
  if (subject.empty()) return TokenRefused("token_malformed", "names nobody: it lacks the claim sub");
  const std::string name = absl::StrCat(issuer.name, "/", ClaimText(subject));  // no access key has a slash
  std::optional<User> user = UserByRules(jwt, issuer, name);
  if (!user) return TokenRefused("token_without_rule", "of '", name, "' is valid, but no rule applies to its claims");
  user->token = std::move(token);
  return {.user = std::make_shared<const User>(*std::move(user))};
}

size_t BytesOfKept(const User& user) {
  size_t bytes = kBytesAroundToken + user.token->text.size();
  for (const auto* const texts : {&user.rights.pub, &user.rights.sub, &user.rights.groups, &user.roles}) {
    for (const std::string& text : *texts) bytes += sizeof(std::string) + text.size();
  }
  return bytes;
}

}  // namespace

void Tokens::Use(std::shared_ptr<const Acl> acl) {
  absl::MutexLock lock(&mutex_);
  keys_.Use(acl->issuers());
  acl_ = std::move(acl);
  uses_.fetch_add(1, std::memory_order_release);
}

Tokens::Verdict Tokens::Verify(std::string_view token, std::optional<absl::Duration> shown) {
  absl::ReleasableMutexLock lock(&mutex_);
  for (const Kept* const kept : {&kept_, &kept_before_}) {
    const auto found = kept->find(token);
    if (found != kept->end() && StillHolds(*found->second)) return {.user = found->second};
  }
  const std::shared_ptr<const Acl> acl = acl_;
  const uint64_t version_of_acl = version();  // before the keys are read: a later change makes the verdict outdated
  lock.Release();

  Verdict verdict = Check(token, *acl, version_of_acl, shown);
  if (verdict.user != nullptr) Keep(verdict.user);
  return verdict;
}

Tokens::Verdict Tokens::Check(std::string_view token, const Acl& acl, uint64_t version,
                              std::optional<absl::Duration> shown) {
  if (acl.issuers().empty()) return TokenRefused("token_issuer", "is of no use: the file of users lists no issuers");
  const absl::StatusOr<Jwt> jwt = Jwt::Parse(token);
  if (!jwt.ok()) return TokenRefused("token_malformed", jwt.status().message());
  const std::string url = jwt->Text("iss");
  const auto issuer = std::ranges::find(acl.issuers(), url, &Issuer::url);
  if (issuer == acl.issuers().end())
    return TokenRefused("token_issuer", "is from '", ClaimText(url), "', which the file of users does not list");
  const IssuerKeys::Known known = keys_.Of(issuer->name);
  const KeySet::Key* const key = known.keys == nullptr ? nullptr : known.keys->Find(jwt->key_id());
  if (key == nullptr) return WithoutKey(*issuer, known, shown);
  if (!jwt->IsSignedBy(*key)) {
    if (shown) keys_.AskAgain(issuer->name);  // some issuers give a new key the name of the old one, or none
    return TokenRefused("token_signature", "has a signature that is not that of the issuer '", issuer->name, "'");
  }
  return JudgeClaims(*jwt, *issuer, clock_.Now(), {.text = std::string(token), .valid_until = {}, .version = version});
}

// Issuers may sign with a new key from the moment in which they publish it. So only an answer to a question that was
// asked after the call came shows that the key does not exist.
Tokens::Verdict Tokens::WithoutKey(const Issuer& issuer, const IssuerKeys::Known& known,
                                   std::optional<absl::Duration> shown) {
  const bool was_asked = !shown || known.fetched >= *shown;
  if (was_asked && known.problem.ok())
    return TokenRefused("token_key", "is signed with a key that the issuer '", issuer.name, "' does not publish");
  if (!was_asked) keys_.AskAgain(issuer.name);
  return {.reason = "issuer_away",
          .refusal = errors::HaNotAvailable(absl::StrCat("the token cannot be checked now: its key is not known here, "
                                                         "and the keys of the issuer '",
                                                         issuer.name, "' cannot be fetched")),
          .awaits_keys = !was_asked && clock_.Steady() - *shown < kLongestWaitForKeys};
}

void Tokens::Keep(const std::shared_ptr<const User>& user) {
  absl::MutexLock lock(&mutex_);
  if (kept_bytes_ > kMaxKeptBytes / 2) {
    kept_before_ = std::exchange(kept_, {});
    kept_bytes_ = 0;
  }
  kept_.erase(user->token->text);  // that key is the text of an outdated user
  kept_.emplace(user->token->text, user);
  kept_bytes_ += BytesOfKept(*user);
}

}  // namespace fulmar::security
