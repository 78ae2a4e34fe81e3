#include "services/common/security/tokens.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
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

// ID tokens always name the console's client in `aud`.
bool IsFor(const Jwt& jwt, const Issuer& issuer) {
  const auto is_listed = [&issuer](const std::string& one) { return absl::c_linear_search(issuer.audiences, one); };
  return std::ranges::any_of(jwt.Values(issuer.audience_claim), is_listed) ||
         (!issuer.console_client.empty() && absl::c_linear_search(jwt.Values("aud"), issuer.console_client));
}

Tokens::Verdict WrongAudience(const Jwt& jwt, const Issuer& issuer) {
  const std::vector<std::string> audiences = jwt.Values(issuer.audience_claim);
  if (audiences.empty()) {
    return TokenRefused("token_audience", "has no claim ", issuer.audience_claim, "; if the issuer '", issuer.name,
                        "' names the audience in another claim, set its audience_claim");
  }
  return TokenRefused("token_audience", "is for the audience '", ClaimText(absl::StrJoin(audiences, "', '")),
                      "', which is not listed for the issuer '", issuer.name, "'");
}

bool HasMatch(const Jwt& jwt, const std::string& claim, const std::vector<std::string>& patterns) {
  return std::ranges::any_of(jwt.Values(claim), [&patterns](const std::string& value) {
    return std::ranges::any_of(patterns, [&value](const std::string& pattern) { return Matches(pattern, value); });
  });
}

bool Applies(const Issuer::Rule& rule, const Jwt& jwt) {
  return std::ranges::all_of(rule.when, [&jwt](const auto& when) { return HasMatch(jwt, when.first, when.second); });
}

// Empty: the rule applies.
std::string ObstacleOf(const Issuer::Rule& rule, const Jwt& jwt) {
  for (const auto& [claim, patterns] : rule.when) {
    if (HasMatch(jwt, claim, patterns)) continue;
    if (!jwt.Has(claim)) return absl::StrCat("the token has no claim ", claim);
    return absl::StrCat(claim, " is not ", absl::StrJoin(patterns, " or "));
  }
  return "";
}

// The claim that the token leaves out, if that alone keeps the rule from applying. Otherwise empty.
std::string UndecidedClaim(const Issuer::Rule& rule, const Jwt& jwt) {
  std::string undecided;
  for (const auto& [claim, patterns] : rule.when) {
    if (HasMatch(jwt, claim, patterns)) continue;
    if (!jwt.LeavesOut(claim)) return "";
    undecided = claim;
  }
  return undecided;
}

// Such a rule lets nobody in.
bool OnlyDenies(const Rights& rights) {
  return !rights.deny.empty() && rights.pub.empty() && rights.sub.empty() && rights.groups.empty() && !rights.view;
}

// Nullopt: no rule lets the token in.
std::optional<User> UserByRules(const Jwt& jwt, const Issuer& issuer, const std::string& name) {
  std::optional<User> user(std::in_place);
  bool is_let_in = false;
  for (const Issuer::Rule& rule : issuer.rules) {
    if (!Applies(rule, jwt)) continue;
    is_let_in = is_let_in || !OnlyDenies(rule.rights);
    user->rights.Add(rule.rights);
    for (const std::string& role : rule.roles) {
      if (std::ranges::find(user->roles, role) == user->roles.end()) user->roles.push_back(role);
    }
    if (user->quota != nullptr || rule.quota == nullptr) continue;
    user->quota = std::make_shared<common::UserQuota>(common::UserQuota{name, rule.quota->messages, rule.quota->bytes});
  }
  if (!is_let_in) return std::nullopt;
  user->access_key = name;
  user->from = issuer.from;
  return user;
}

// Of a token whose signature is right.
Tokens::Verdict JudgeClaims(const Jwt& jwt, const Issuer& issuer, absl::Time now, User::Token token) {
  if (!IsFor(jwt, issuer)) return WrongAudience(jwt, issuer);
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
  for (const Issuer::Rule& rule : issuer.rules) {
    // A token must not escape a denial by leaving a claim out.
    const std::string claim = user && rule.rights.deny.empty() ? "" : UndecidedClaim(rule, jwt);
    if (claim.empty()) continue;
    return TokenRefused("token_incomplete", "of '", name, "' leaves out the claim ", claim,
                        ", which a rule needs. Entra ID does that beyond 200 groups: use app roles in the rules, or "
                        "let it send only the groups that are assigned to the application");
  }
  if (!user) {
    return TokenRefused("token_without_rule", "of '", name,
                        "' is valid, but no rule applies to its claims, or only rules that deny");
  }
  user->token = std::move(token);
  return {.user = std::make_shared<const User>(*std::move(user))};
}

size_t BytesOfKept(const User& user) {
  size_t bytes = kBytesAroundToken + user.token->text.size();
  const Rights& rights = user.rights;
  for (const auto* const texts : {&rights.pub, &rights.sub, &rights.groups, &rights.deny.pub, &rights.deny.sub,
                                  &rights.deny.groups, &user.roles}) {
    for (const std::string& text : *texts) bytes += sizeof(std::string) + text.size();
  }
  return bytes;
}

// Null: the file does not list it.
const Issuer* IssuerOf(const Jwt& jwt, const Acl& acl) {
  const auto issuer = std::ranges::find(acl.issuers(), jwt.Text("iss"), &Issuer::url);
  return issuer == acl.issuers().end() ? nullptr : &*issuer;
}

Tokens::Verdict Malformed(const absl::Status& why) { return TokenRefused("token_malformed", why.message()); }

Tokens::Verdict UnknownIssuer(const Jwt& jwt) {
  return TokenRefused("token_issuer", "is from '", ClaimText(jwt.Text("iss")),
                      "', which the file of users does not list");
}

Tokens::Verdict UnknownKey(const Issuer& issuer) {
  return TokenRefused("token_key", "is signed with a key that the issuer '", issuer.name, "' does not publish");
}

Tokens::Verdict WrongSignature(const Issuer& issuer) {
  return TokenRefused("token_signature", "has a signature that is not that of the issuer '", issuer.name, "'");
}

Tokens::Verdict JudgeWithFreshKeys(const Jwt& jwt, const Issuer& issuer, absl::Time now, const HttpsGetter& get) {
  const absl::StatusOr<std::shared_ptr<const KeySet>> keys = FetchKeysOf(issuer, get);
  if (!keys.ok()) {
    return {.reason = "issuer_away",
            .refusal = absl::UnavailableError(absl::StrCat("the keys of the issuer '", issuer.name,
                                                           "' cannot be fetched: ", keys.status().message()))};
  }
  const KeySet::Key* const key = (*keys)->Find(jwt.key_id());
  if (key == nullptr) return UnknownKey(issuer);
  return jwt.IsSignedBy(*key) ? JudgeClaims(jwt, issuer, now, {}) : WrongSignature(issuer);
}

}  // namespace

TokenExplanation ExplainToken(std::string_view token, const Acl& acl, absl::Time now, const HttpsGetter& get) {
  TokenExplanation found;
  const absl::StatusOr<Jwt> jwt = Jwt::Parse(token);
  if (!jwt.ok()) {
    found.verdict = Malformed(jwt.status());
    return found;
  }
  found.issuer_url = ClaimText(jwt->Text("iss"));
  found.key_id = ClaimText(jwt->key_id());
  found.algorithm = jwt->algorithm();
  found.claims = jwt->ClaimsAsJson();
  const Issuer* const issuer = IssuerOf(*jwt, acl);
  found.verdict = issuer == nullptr ? UnknownIssuer(*jwt) : JudgeWithFreshKeys(*jwt, *issuer, now, get);
  if (issuer == nullptr) return found;
  found.issuer_name = issuer->name;
  for (const Issuer::Rule& rule : issuer->rules) found.rules.push_back({rule.line, ObstacleOf(rule, *jwt)});
  return found;
}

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
  if (!jwt.ok()) return Malformed(jwt.status());
  const Issuer* const issuer = IssuerOf(*jwt, acl);
  if (issuer == nullptr) return UnknownIssuer(*jwt);
  const IssuerKeys::Known known = keys_.Of(issuer->name);
  const KeySet::Key* const key = known.keys == nullptr ? nullptr : known.keys->Find(jwt->key_id());
  if (key == nullptr) return WithoutKey(*issuer, known, shown);
  if (!jwt->IsSignedBy(*key)) {
    if (shown) keys_.AskAgain(issuer->name);  // some issuers give a new key the name of the old one, or none
    return WrongSignature(*issuer);
  }
  return JudgeClaims(*jwt, *issuer, clock_.Now(), {.text = std::string(token), .valid_until = {}, .version = version});
}

// Issuers may sign with a new key from the moment in which they publish it. So only an answer to a question that was
// asked after the call came shows that the key does not exist.
Tokens::Verdict Tokens::WithoutKey(const Issuer& issuer, const IssuerKeys::Known& known,
                                   std::optional<absl::Duration> shown) {
  const bool was_asked = !shown || known.fetched >= *shown;
  if (was_asked && known.problem.ok()) return UnknownKey(issuer);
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
