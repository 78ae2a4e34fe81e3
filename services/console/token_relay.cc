#include "services/console/token_relay.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "services/common/base/status.h"
#include "services/common/security/issuer_keys.h"

namespace fulmar::console {
namespace {

constexpr size_t kMaxFormBytes = 32 << 10, kMaxWaitingSignIns = 32;
constexpr int kSignInThreads = 4;

std::string FormField(std::string_view name, std::string_view value) {
  std::string field = absl::StrCat(name, "=");
  for (const char c : value) {
    const auto byte = static_cast<unsigned char>(c);
    field += absl::ascii_isalnum(byte) ? std::string(1, c) : absl::StrFormat("%%%02X", byte);
  }
  return field;
}

// It is built anew, so that a caller can ask for no other grant, such as the tokens of the client itself.
absl::StatusOr<std::string> FormForIssuer(const std::string& given, const security::Issuer& issuer) {
  http1::RequestHead fields;
  fields.query = given;
  const std::string grant = fields.Parameter("grant_type");
  std::vector<const char*> needed;
  if (grant == "authorization_code") needed = {"code", "code_verifier", "redirect_uri"};
  if (grant == "refresh_token") needed = {"refresh_token"};
  if (needed.empty()) return absl::InvalidArgumentError("grant_type must be authorization_code or refresh_token");

  std::string form = absl::StrCat(FormField("grant_type", grant), "&", FormField("client_id", issuer.console_client));
  if (!issuer.console_secret.empty()) absl::StrAppend(&form, "&", FormField("client_secret", issuer.console_secret));
  for (const char* const name : needed) {
    const std::string value = fields.Parameter(name);
    if (value.empty()) return absl::InvalidArgumentError(absl::StrCat("the form lacks ", name));
    absl::StrAppend(&form, "&", FormField(name, value));
  }
  return form;
}

// The page uses only the ID token and the refresh token, but its library insists on an access token.
http1::Response AnswerForPage(const absl::StatusOr<security::HttpsAnswer>& answer, const std::string& secret) {
  if (!answer.ok()) return http1::ErrorResponse(answer.status());
  const nlohmann::json given = nlohmann::json::parse(answer->body, nullptr, /*allow_exceptions=*/false);
  const bool has_tokens = answer->status == 200 && given.contains("id_token");
  if (!has_tokens && !given.contains("error"))
    return http1::ErrorResponse(absl::UnavailableError(
        absl::StrCat("the issuer has answered with status ", answer->status, ", and without an ID token")));

  nlohmann::json told = nlohmann::json::object();
  if (has_tokens) told = {{"token_type", "Bearer"}, {"access_token", "unused"}};
  for (const char* const name : {"id_token", "refresh_token", "error", "error_description"}) {
    const auto found = given.find(name);
    if (found == given.end() || !found->is_string()) continue;
    const std::string text = found->get<std::string>();
    told[name] = has_tokens ? text : absl::StrReplaceAll(text, {{secret, "(the secret)"}});
  }
  return {.status = has_tokens ? 200 : 400,
          .headers = {{"Content-Type", "application/json"}, {"Cache-Control", "no-store"}},
          .body = told.dump()};
}

}  // namespace

TokenRelay::TokenRelay(common::Executor& loop, const security::AccessControl& access) : loop_(loop), access_(access) {
  // The process may get no threads later.
  if (access_.acl() != nullptr) workers_ = std::make_unique<common::PoolExecutor>("sign-in", kSignInThreads);
}

bool TokenRelay::Serves(const security::Issuer& issuer) {
  return !issuer.console_client.empty() && (!issuer.console_secret.empty() || !issuer.discovery_url.empty());
}

void TokenRelay::Serve(const http1::ExchangePtr& exchange) {
  exchange->ReadBody(kMaxFormBytes, [this, exchange](const std::string& form) { PassOn(exchange, form); });
}

void TokenRelay::PassOn(const http1::ExchangePtr& exchange, const std::string& form) {
  const auto refuse = [&exchange](const absl::Status& why) { exchange->Answer(http1::ErrorResponse(why)); };
  const std::shared_ptr<const security::Acl> acl = access_.acl();
  if (acl == nullptr) return refuse(absl::NotFoundError("this server has no users"));
  const auto issuer = std::ranges::find(acl->issuers(), exchange->head().Parameter("issuer"), &security::Issuer::name);
  if (issuer == acl->issuers().end() || !Serves(*issuer))
    return refuse(absl::NotFoundError("the parameter issuer names no issuer with a console_secret or a discovery_url"));
  const absl::StatusOr<std::string> whole = FormForIssuer(form, *issuer);
  if (!whole.ok()) return refuse(whole.status());
  const std::string url = access_.issuer_keys().Of(issuer->name).sign_in.value_or(security::SignInEndpoints()).token;
  if (url.empty()) return refuse(absl::UnavailableError("this server has not reached the issuer yet"));
  if (waiting_.size() >= kMaxWaitingSignIns)
    return refuse(absl::ResourceExhaustedError("too many sign-ins wait for their issuer; try again later"));

  waiting_[++requests_] = exchange;
  const security::HttpsRequest request{.url = url, .authority = issuer->authority};
  workers_->Post([this, number = requests_, request, sent = *whole, secret = issuer->console_secret] {
    if (stops_) return;
    loop_.Post([this, number, answer = AnswerForPage(security::HttpsPost(request, sent, stops_), secret)] {
      waiting_.extract(number).mapped()->Answer(answer);
    });
  });
}

}  // namespace fulmar::console
