#include "services/tier/credential_services.h"

#include <curl/curl.h>

#include <memory>
#include <pugixml.hpp>

#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "nlohmann/json.hpp"
#include "services/common/base/status.h"
#include "services/common/net/curl_setup.h"

namespace fulmar::tier {
namespace {

size_t TakeShortText(char* data, size_t one, size_t count, void* text) {
  constexpr size_t kLongest = 64 << 10;
  return static_cast<std::string*>(text)->append(data, one * count).size() > kLongest ? 0 : one * count;
}

std::string FormValue(const std::string& text) {
  const std::unique_ptr<char, decltype(&curl_free)> escaped(
      curl_easy_escape(nullptr, text.data(), static_cast<int>(text.size())), curl_free);
  return escaped == nullptr ? "" : escaped.get();
}

struct Question {
  const char* method = "GET";
  std::string path = {}, header = {}, form = {};
  bool nearby = true;  // on this machine or its link, where no proxy leads
};

absl::StatusOr<std::string> AskService(const CredentialService& service, const Question& question) {
  const std::string url =
      question.path.empty() ? service.url : absl::StrCat(absl::StripSuffix(service.url, "/"), question.path);
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(
      question.header.empty() ? nullptr : curl_slist_append(nullptr, question.header.c_str()), curl_slist_free_all);
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl(curl_easy_init(), curl_easy_cleanup);
  std::string text;
  curl_easy_setopt(curl.get(), CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl.get(), CURLOPT_PROTOCOLS_STR, "http,https");
  if (question.nearby) curl_easy_setopt(curl.get(), CURLOPT_PROXY, "");
  if (!service.authority.empty()) curl_easy_setopt(curl.get(), CURLOPT_CAINFO, service.authority.c_str());
  if (!question.form.empty()) curl_easy_setopt(curl.get(), CURLOPT_POSTFIELDS, question.form.c_str());
  curl_easy_setopt(curl.get(), CURLOPT_CUSTOMREQUEST, question.method);
  curl_easy_setopt(curl.get(), CURLOPT_HTTPHEADER, headers.get());
  common::SetUpCurl(curl.get());
  curl_easy_setopt(curl.get(), CURLOPT_TIMEOUT, 5L);
  curl_easy_setopt(curl.get(), CURLOPT_WRITEFUNCTION, &TakeShortText);
  curl_easy_setopt(curl.get(), CURLOPT_WRITEDATA, &text);
  if (const CURLcode done = curl_easy_perform(curl.get()); done != CURLE_OK)
    return absl::UnavailableError(absl::StrCat("no credentials from ", url, ": ", curl_easy_strerror(done)));
  long status = 0;
  curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status);
  if (status == 200) return std::string(absl::StripAsciiWhitespace(text));
  pugi::xml_document error;  // only its code: the message may repeat the token
  error.load_buffer(text.data(), text.size());
  return absl::UnavailableError(absl::StrCat("no credentials from ", url, ": status ", status, " ",
                                             error.first_element_by_path("ErrorResponse/Error/Code").child_value()));
}

absl::StatusOr<Credentials> CredentialsIn(const CredentialService& service, const char* token_field,
                                          absl::FunctionRef<std::string(const char*)> field) {
  Credentials found{field("AccessKeyId"), field("SecretAccessKey"), field(token_field)};
  if (found.access_key.empty() || found.secret_key.empty())
    return absl::UnavailableError(absl::StrCat("the answer of ", service.url, " lacks AccessKeyId or SecretAccessKey"));
  if (absl::Time expiry; absl::ParseTime(absl::RFC3339_full, field("Expiration"), &expiry, nullptr))
    found.expiry = expiry;
  return found;
}

absl::StatusOr<Credentials> AskForJson(const CredentialService& service, const Question& question) {
  FULMAR_ASSIGN_OR_RETURN(const std::string text, AskService(service, question));
  const nlohmann::json json = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  return CredentialsIn(service, "Token", [&](const char* name) {
    const auto found = json.find(name);
    return found != json.end() && found->is_string() ? found->get<std::string>() : std::string();
  });
}

}  // namespace

absl::StatusOr<Credentials> AssumeRole(const CredentialService& service, const WebIdentity& identity) {
  const std::string form =
      absl::StrCat("Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=", FormValue(identity.role),
                   "&RoleSessionName=", FormValue(identity.session), "&WebIdentityToken=", FormValue(identity.token));
  FULMAR_ASSIGN_OR_RETURN(const std::string text,
                          AskService(service, {.method = "POST", .form = form, .nearby = false}));
  pugi::xml_document answer;
  answer.load_buffer(text.data(), text.size());
  const pugi::xml_node found = answer.document_element().child("AssumeRoleWithWebIdentityResult").child("Credentials");
  return CredentialsIn(service, "SessionToken", [&](const char* name) { return std::string(found.child_value(name)); });
}

absl::StatusOr<Credentials> AskContainerAgent(const CredentialService& service, const std::string& token) {
  return AskForJson(service, {.header = token.empty() ? "" : "Authorization: " + token});
}

absl::StatusOr<Credentials> AskInstanceMetadata(const CredentialService& service) {
  FULMAR_ASSIGN_OR_RETURN(const std::string token, AskService(service, {"PUT", "/latest/api/token",
                                                                        "X-aws-ec2-metadata-token-ttl-seconds: 60"}));
  const std::string roles = "/latest/meta-data/iam/security-credentials/",
                    header = "X-aws-ec2-metadata-token: " + token;
  FULMAR_ASSIGN_OR_RETURN(const std::string role, AskService(service, {.path = roles, .header = header}));
  return AskForJson(service, {.path = roles + role, .header = header});
}

}  // namespace fulmar::tier
