#include "services/common/security/access_control.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/net/loopback.h"
#include "services/common/security/audit_trail.h"
#include "services/common/security/jwt.h"
#include "services/common/security/tokens.h"

namespace fulmar::security {
namespace {

constexpr size_t kMaxToldName = 300;  // in logs and answers; longer ones are nobody's
constexpr absl::Duration kLogPeriod = absl::Milliseconds(100);  // of refusals; the next line says how many were left out
constexpr std::string_view kBearer = "Bearer ";
constexpr std::string_view kOfToken = "token/";  // instead of the access key in kPassedForHeader

// The audit log is part of the log, but no level switches it off.
void Audit(common::LogLimiter& limiter, std::string_view event, std::initializer_list<common::LogField> fields) {
  uint64_t suppressed = 0;
  if (limiter.Pass(&suppressed)) common::WriteLog(common::LogLevel::kWarn, event, suppressed, fields);
}

std::string UserText(std::string_view access_key) {
  return access_key.empty() ? "a caller without credentials" : absl::StrCat("user '", access_key, "'");
}

// Whoever has seen a signature must not be able to use it for ever. The limit cannot be much shorter, because most clients sign their local time, which
// is up to 14 hours off. The client for Rust uses the second format.
bool IsOfToday(std::string_view date_time, absl::Time now) {
  absl::Time signed_at;
  const bool is_read = absl::ParseTime("%E4Y%m%dT%H%M%SZ", date_time, &signed_at, nullptr) || absl::ParseTime(absl::RFC3339_full, date_time, &signed_at, nullptr);
  return is_read && absl::AbsDuration(now - signed_at) <= absl::Hours(24);
}

// Who has one address of an IPv6 network usually has all of them.
uint64_t SourceOf(std::string_view address, std::string_view access_key) {
  constexpr size_t kNetworkBytes = 8;
  if (absl::StrContains(address, ':') && !absl::StrContains(address, '.')) {
    if (const std::optional<Address> parsed = ParseAddress(address); parsed.has_value())
      return absl::HashOf(std::string_view(reinterpret_cast<const char*>(parsed->data()), kNetworkBytes), access_key);
  }
  return absl::HashOf(address, access_key);
}

}  // namespace

// An access key that nobody has may be a secret, in a client that has confused the two. Enough is left to find that client.
std::string MaskedKey(std::string_view access_key) {
  const size_t shown = std::min<size_t>(4, access_key.size() / 4);
  return absl::StrCat(access_key.substr(0, shown), "... (", access_key.size(), " characters)");
}

struct AccessControl::Counters {
  explicit Counters(common::Metrics& all) : metrics(all) {}
  common::Counter& Failed(const char* reason) {
    return metrics.AddCounter("fulmar_security_failures_total", "Calls refused because their sender could not be authenticated", {{"reason", reason}});
  }
  common::Counter& Denied(std::string_view action) {
    return metrics.AddCounter("fulmar_security_denied_total", "Calls refused because their user lacks the right", {{"action", std::string(action)}});
  }
  common::Counter& Anonymous() {
    return metrics.AddCounter("fulmar_security_anonymous_total", "Calls without credentials, accepted as the anonymous user");
  }
  common::Metrics& metrics;
  common::LogLimiter failures{kLogPeriod}, denied{kLogPeriod};
};

AccessControl::AccessControl(common::Clock& clock, common::Metrics& metrics, AccessOptions options)
    : clock_(clock),
      counters_(std::make_unique<Counters>(metrics)),
      audit_trail_(std::make_unique<AuditTrail>(clock)),
      tokens_(std::make_unique<Tokens>(clock, metrics)),
      options_(options),
      failures_left_(options.guesses_per_second),
      refilled_(clock.Steady()) {}

AccessControl::~AccessControl() = default;

void AccessControl::Use(std::shared_ptr<const Acl> acl) {
  if (acl->Find("") != nullptr) counters_->Anonymous();  // Operators watch it, so it begins at 0.
  absl::MutexLock lock(&mutex_);
  acl_ = acl;
  signed_.clear();
  own_proof_ = {};
  tokens_->Use(std::move(acl));
  is_on_.store(true, std::memory_order_release);
}

IssuerKeys& AccessControl::issuer_keys() const { return tokens_->keys(); }

uint64_t AccessControl::version() const { return tokens_->version(); }

std::shared_ptr<const Acl> AccessControl::acl() const {
  absl::MutexLock lock(&mutex_);
  return acl_;
}

Caller AccessControl::Admit(const Proof& proof) {
  if (!is_on()) return {};
  Caller::Seen seen{.control = *this, .user = nullptr, .refused = {}, .address = std::string(proof.address), .penalty = {}};
  absl::StatusOr<std::shared_ptr<const User>> user = Authenticate(proof, seen);
  if (user.ok()) {
    seen.user = *std::move(user);
  } else {
    seen.refused = user.status();
    if (!seen.awaits_keys_since) seen.penalty = TakePenalty();
  }
  return Caller(std::make_shared<const Caller::Seen>(std::move(seen)));
}

AccessControl::OwnProof AccessControl::SignOwnCall() {
  if (!is_on()) return {};
  std::string now = absl::FormatTime("%Y%m%dT%H%M%SZ", clock_.Now(), absl::UTCTimeZone());
  absl::MutexLock lock(&mutex_);
  const std::shared_ptr<const User> user = acl_->service();
  if (user == nullptr) return {};
  if (own_proof_.date_time != now) {
    own_proof_.authorization = AuthorizationHeader(user->access_key, user->secret, now);
    own_proof_.date_time = std::move(now);
  }
  return own_proof_;
}

absl::StatusOr<std::shared_ptr<const User>> AccessControl::Authenticate(const Proof& proof, Caller::Seen& seen) {
  std::string_view access_key;
  bool user_is_known = false;
  const auto fail = [&](const char* reason, std::string_view sentence) {
    counters_->Failed(reason).Add();
    Audit(counters_->failures, "authentication_failed",
          {{"access_key", user_is_known || access_key.empty() ? std::string(access_key) : MaskedKey(access_key)}, {"from", proof.address}, {"reason", reason}});
    return errors::Unauthorized(sentence);
  };

  if (absl::StartsWithIgnoreCase(proof.authorization, kBearer))
    return AuthenticateToken(absl::StripAsciiWhitespace(proof.authorization.substr(kBearer.size())), proof, seen);
  Authorization shown;
  if (!proof.authorization.empty()) {
    seen.credentials = Caller::Credentials::kWrong;  // until they are found good
    const absl::StatusOr<Authorization> parsed = ParseAuthorization(proof.authorization);
    if (!parsed.ok()) seen.source = SourceOf(proof.address, {});
    if (!parsed.ok()) return fail("malformed", parsed.status().message());
    shown = *parsed;
    access_key = shown.access_key;
    if (access_key.empty()) seen.credentials = Caller::Credentials::kNone;  // Python signs all the same
  }
  const std::shared_ptr<const Acl> acl = this->acl();
  std::shared_ptr<const User> user = acl->Find(access_key);
  user_is_known = user != nullptr;
  // Clients that have no field for a token give it as their access key. A user of the file may send a token of some other system along.
  if (user == nullptr || access_key.empty()) {
    const std::string_view token = LooksLikeJwt(access_key) ? access_key : proof.session_token;
    if (LooksLikeJwt(token) && (user == nullptr || !acl->issuers().empty())) return AuthenticateToken(token, proof, seen);
  }
  seen.source = SourceOf(proof.address, access_key);
  if (user == nullptr && access_key.empty()) return fail("no_credentials", "this server requires authentication: give the client its access key and secret");
  if (!access_key.empty()) {
    // A signature covers too little to stop its replay. The answer says nothing about the secret, so this call is no guess.
    if (!proof.is_private && !options_.allows_plaintext && !common::IsLoopbackHost(proof.address)) {
      seen.credentials = Caller::Credentials::kNone;
      return fail("plaintext", "users on other machines need TLS: switch it on in the client, or set security.allow_plaintext on the servers");
    }
    if (proof.date_time.empty()) return fail("malformed", "the header x-mq-date-time is missing, which the signature must cover");
    if (user == nullptr) return fail("unknown_user", "the access key is not known, or the secret is wrong");
    if (!SameMac(Expected(user, proof.date_time), shown.mac)) return fail("signature", "the access key is not known, or the secret is wrong");
    seen.credentials = Caller::Credentials::kGood;
    if (proof.signs_time && !IsOfToday(proof.date_time, clock_.Now()))
      return fail("date", absl::StrCat("the signed time '", common::CutText(proof.date_time, kMaxToldName), "' (x-mq-date-time) is not within a day of the server's, ",
                                       absl::FormatTime(absl::RFC3339_sec, clock_.Now(), absl::UTCTimeZone()), ": check both clocks, and the client's calendar"));
    if (user->rights.service && !proof.may_be_service) return fail("certificate", "this user is for Fulmar's own servers, which must show a certificate");
  }
  const absl::StatusOr<std::shared_ptr<const User>> current = Current(user, proof.address);
  if (!current.ok()) return fail("not_allowed", current.status().message());
  if (access_key.empty()) counters_->Anonymous().Add();
  seen.is_signed_by_server = user->rights.service;
  if (!user->rights.service || proof.passed_for.empty()) return user;

  const size_t slash = std::min(proof.passed_for.find('/'), proof.passed_for.size() - 1);
  seen.address = std::string(proof.passed_for.substr(0, slash));
  access_key = proof.passed_for.substr(slash + 1);
  if (access_key == kOfToken) return AuthenticateToken(proof.session_token, proof, seen);
  user = acl->Find(access_key);
  user_is_known = user != nullptr;
  if (user == nullptr) return fail("unknown_user", "the access key is not known, or the secret is wrong");
  return user;
}

// Nobody can guess a token, so a wrong one makes no other call wait for its turn.
absl::StatusOr<std::shared_ptr<const User>> AccessControl::AuthenticateToken(std::string_view token, const Proof& proof, Caller::Seen& seen) {
  const auto fail = [&](const char* reason, const absl::Status& why) {
    counters_->Failed(reason).Add();
    Audit(counters_->failures, "authentication_failed", {{"from", seen.address}, {"reason", reason}, {"why", why.message()}});
    return why;
  };
  seen.credentials = Caller::Credentials::kNone;
  if (!proof.is_private) return fail("token_without_tls", errors::Unauthorized("the token came without TLS, so others may have seen it: switch TLS on in the client"));
  const absl::Duration since = proof.awaits_keys_since.value_or(clock_.Steady());
  const Tokens::Verdict verdict = tokens_->Verify(token, since);
  if (verdict.awaits_keys) {
    seen.awaits_keys_since = since;
    return verdict.refusal;
  }
  if (verdict.user == nullptr) return fail(verdict.reason, verdict.refusal);
  absl::StatusOr<std::shared_ptr<const User>> current = Current(verdict.user, seen.address);
  return current.ok() ? current : fail("not_allowed", current.status());
}

absl::StatusOr<std::shared_ptr<const User>> AccessControl::Current(const std::shared_ptr<const User>& user, std::string_view address) const {
  std::shared_ptr<const User> now = user->token ? user : acl()->Find(user->access_key);
  if (user->token && !tokens_->StillHolds(*user)) {
    Tokens::Verdict verdict = tokens_->Verify(user->token->text, /*shown=*/std::nullopt);
    if (verdict.user == nullptr) return verdict.refusal;
    now = std::move(verdict.user);
  }
  if (now == nullptr || now->secret != user->secret) return errors::Unauthorized(absl::StrCat(UserText(user->access_key), " does not exist any more, or has another secret"));
  if (!now->enabled) return errors::Unauthorized(absl::StrCat(UserText(user->access_key), " is switched off"));
  if (!now->from.empty()) {
    const std::optional<Address> from = ParseAddress(address);
    if (!from.has_value() || !now->MayComeFrom(*from)) return errors::Unauthorized(absl::StrCat(UserText(user->access_key), " may not call from here"));
  }
  return now;
}

Mac AccessControl::Expected(const std::shared_ptr<const User>& user, std::string_view date_time) {
  // Classic clients sign each request with its body: that never comes again.
  constexpr size_t kLongestTime = 128;
  if (date_time.size() > kLongestTime) return Sign(user->secret, date_time);
  {
    absl::MutexLock lock(&mutex_);
    const auto found = signed_.find(user->access_key);
    if (found != signed_.end() && found->second.user == user && found->second.date_time == date_time) return found->second.mac;
  }
  const Mac mac = Sign(user->secret, date_time);
  absl::MutexLock lock(&mutex_);
  signed_[user->access_key] = {user, std::string(date_time), mac};
  return mac;
}

absl::Duration AccessControl::TakePenalty() {
  const absl::Duration now = clock_.Steady();
  absl::MutexLock lock(&mutex_);
  failures_left_ = std::min<double>(guesses_per_second(), failures_left_ + absl::ToDoubleSeconds(now - refilled_) * guesses_per_second());
  refilled_ = now;
  if (failures_left_ < 1) return kPenalty;
  failures_left_ -= 1;
  return absl::ZeroDuration();
}

absl::Status AccessControl::Denied(const Caller& caller, std::string_view action, std::string_view kind, std::string_view name) {
  const std::string object = name.empty() ? absl::StrCat("any ", kind) : absl::StrCat(kind, " '", common::CutText(name, kMaxToldName), "'");
  counters_->Denied(action).Add();
  Audit(counters_->denied, "access_denied", {{"user", caller.name()}, {"from", caller.address()}, {"action", action}, {"object", object}});
  const std::string_view right = kind == "group" && action == "sub" ? "groups" : action;  // as the file of users calls it
  return errors::Unauthorized(absl::StrCat(UserText(caller.seen_->user->access_key), " lacks the right '", right, "' on ", object));
}

template <class May>
absl::Status Caller::Check(std::string_view action, std::string_view kind, std::string_view name, May may) const {
  if (seen_ == nullptr) return absl::OkStatus();
  if (seen_->user == nullptr) return seen_->refused;
  const absl::StatusOr<std::shared_ptr<const User>> now = seen_->control.Current(Latest(), seen_->address);
  if (!now.ok()) return now.status();
  return may((*now)->rights) ? absl::OkStatus() : seen_->control.Denied(*this, action, kind, name);
}

absl::Status Caller::CheckPub(std::string_view topic) const {
  return Check("pub", "topic", topic, [&](const Rights& rights) { return rights.MayPub(topic); });
}

absl::Status Caller::CheckSub(std::string_view topic) const {
  return Check("sub", "topic", topic, [&](const Rights& rights) { return rights.MaySub(topic); });
}

absl::Status Caller::CheckGroup(std::string_view group) const {
  return Check("sub", "group", group, [&](const Rights& rights) { return rights.MayUse(group); });
}

absl::Status Caller::CheckRoute(std::string_view topic) const {
  // A classic consumer that starts by time asks where its group's retries end.
  const auto has_group = [&](const Rights& rights) { return topic.starts_with("%RETRY%") && rights.MayUse(topic.substr(topic.find('%', 1) + 1)); };
  return Check("pub or sub", "topic", topic, [&](const Rights& rights) { return rights.MayPub(topic) || rights.MaySub(topic) || has_group(rights); });
}

absl::Status Caller::CheckConsume(std::string_view group, std::string_view topic) const {
  FULMAR_RETURN_IF_ERROR(group.empty() ? CheckNeed(Need::kGroup, "") : CheckGroup(group));
  // A group's retries belong to it, and classic clients read them without being told to.
  if (topic.starts_with("%RETRY%") && topic == absl::StrCat("%RETRY%", group)) return absl::OkStatus();
  return CheckSub(topic);
}

absl::Status Caller::CheckManageTopic(std::string_view topic) const {
  return Check("manage", "topic", topic, [&](const Rights& rights) { return rights.MayManageTopic(topic); });
}

absl::Status Caller::CheckManageGroup(std::string_view group) const {
  return Check("manage", "group", group, [&](const Rights& rights) { return rights.MayManageGroup(group); });
}

absl::Status Caller::CheckAdmin(std::string_view method) const {
  return Check("admin", "method", method, [](const Rights& rights) { return rights.admin; });
}

absl::Status Caller::CheckService(std::string_view method) const {
  return Check("service", "method", method, [](const Rights& rights) { return rights.service; });
}

absl::Status Caller::CheckKnown() const {
  return Check("", "", "", [](const Rights&) { return true; });
}

absl::Status Caller::CheckNeed(Need need, std::string_view method) const {
  constexpr std::string_view kAny;
  switch (need) {
    case Need::kNothing: return absl::OkStatus();
    case Need::kKnown: return CheckKnown();
    case Need::kPub: return Check("pub", "topic", kAny, [](const Rights& rights) { return !rights.pub.empty(); });
    case Need::kRoute: return Check("pub or sub", "topic", kAny, [](const Rights& rights) { return !rights.pub.empty() || !rights.sub.empty(); });
    case Need::kGroup: return Check("sub", "group", kAny, [](const Rights& rights) { return !rights.groups.empty(); });
    case Need::kConsume:
      FULMAR_RETURN_IF_ERROR(CheckNeed(Need::kGroup, method));
      return Check("sub", "topic", kAny, [](const Rights& rights) { return !rights.sub.empty(); });
    case Need::kView: return Check("view", "method", method, [](const Rights& rights) { return rights.view || rights.admin; });
    case Need::kViewOwn: return Check("view", "method", method, [](const Rights& rights) { return rights.view || rights.admin || !rights.manage.empty(); });
    case Need::kManage: return Check("admin", "method", method, [](const Rights& rights) { return rights.admin || !rights.manage.empty(); });
    case Need::kAdmin: return CheckAdmin(method);
    case Need::kService: break;
  }
  return CheckService(method);
}

absl::Status Caller::CheckKept() const {
  if (seen_ == nullptr) return absl::OkStatus();
  if (seen_->user == nullptr) return seen_->refused;
  const absl::StatusOr<std::shared_ptr<const User>> now = seen_->control.Current(Latest(), seen_->address);
  if (!now.ok()) return now.status();
  if ((*now)->rights.Covers(seen_->user->rights)) return absl::OkStatus();
  return errors::Unauthorized(absl::StrCat(UserText(seen_->user->access_key), " has lost rights since this call began; call again"));
}

std::string_view Caller::name() const {
  if (seen_ == nullptr || seen_->user == nullptr) return "-";
  return seen_->user->access_key.empty() ? "anonymous" : std::string_view(seen_->user->access_key);
}

std::shared_ptr<const User> Caller::Latest() const {
  if (!seen_->user->token) return seen_->user;
  absl::MutexLock lock(&seen_->control.mutex_);
  return seen_->renewed != nullptr ? seen_->renewed : seen_->user;
}

std::shared_ptr<const common::UserQuota> Caller::quota() const {
  if (user() == nullptr) return nullptr;
  const absl::StatusOr<std::shared_ptr<const User>> now = seen_->control.Current(Latest(), seen_->address);
  return now.ok() ? (*now)->quota : user()->quota;
}

std::shared_ptr<const std::string> Caller::token() const {
  if (user() == nullptr || !user()->token) return nullptr;
  const std::shared_ptr<const User> latest = Latest();
  return {latest, &latest->token->text};
}

absl::Duration Caller::time_left() const {
  return user() == nullptr || !user()->token ? absl::InfiniteDuration() : Latest()->token->valid_until - seen_->control.clock_.Now();
}

bool Caller::RenewBy(const Caller& later) const {
  if (token() == nullptr || later.token() == nullptr || name() != later.name() || address() != later.address()) return false;
  if (later.user()->token->valid_until <= Latest()->token->valid_until) return false;
  absl::MutexLock lock(&seen_->control.mutex_);
  seen_->renewed = later.seen_->user;
  return true;
}

std::string Caller::ToPassOn() const { return absl::StrCat(seen_->address, "/", seen_->user->token ? kOfToken : seen_->user->access_key); }

}  // namespace fulmar::security
