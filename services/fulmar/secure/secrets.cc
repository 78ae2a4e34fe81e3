#include "services/fulmar/secure/secrets.h"

#include <atomic>
#include <fstream>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/security/kubernetes_api.h"

namespace fulmar::secure {
namespace {

using nlohmann::json;

constexpr long kHttpOk = 200, kHttpCreated = 201, kHttpForbidden = 403, kHttpNotFound = 404, kHttpConflict = 409;

absl::StatusOr<security::HttpsAnswer> CallApi(const std::string& account, const char* method, const std::string& path,
                                              const std::string& body) {
  FULMAR_ASSIGN_OR_RETURN(const security::HttpsRequest request, security::KubernetesRequest(account, path));
  const std::atomic<bool> stop = false;
  return security::HttpsWithJson(request, method, body, stop);
}

absl::Status RefusalOf(const security::HttpsAnswer& answer, std::string_view verb, const std::string& name) {
  const json said = json::parse(answer.body, nullptr, /*allow_exceptions=*/false);
  std::string text = absl::StrCat("cannot ", verb, " the Secret ", name, ": Kubernetes answers ", answer.status);
  if (said.contains("message") && said["message"].is_string())
    absl::StrAppend(&text, ", ", said["message"].get<std::string>());
  if (answer.status == kHttpForbidden) text += ". The pod's service account must get, create and update secrets";
  return answer.status == kHttpConflict ? absl::AbortedError(text) : absl::UnavailableError(text);
}

}  // namespace

absl::StatusOr<Secrets> Secrets::OfPod(const std::string& account) {
  std::string name_space;
  if (!(std::ifstream(account + "/namespace") >> name_space)) {
    return absl::FailedPreconditionError(
        absl::StrCat("cannot read ", account, "/namespace; run this in a pod that has a service account's token"));
  }
  Secrets secrets;
  secrets.account_ = account;
  secrets.path_ = absl::StrCat("/api/v1/namespaces/", name_space, "/secrets");
  return secrets;
}

absl::StatusOr<Secret> Secrets::Read(const std::string& name) const {
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallApi(account_, "GET", absl::StrCat(path_, "/", name), ""));
  Secret secret{.name = name};
  if (answer.status == kHttpNotFound) return secret;
  if (answer.status != kHttpOk) return RefusalOf(answer, "get", name);

  const absl::Status no_secret = absl::UnavailableError(absl::StrCat("the answer for ", name, " is no Secret"));
  secret.stored = json::parse(answer.body, nullptr, /*allow_exceptions=*/false);
  if (!secret.stored.contains("metadata")) return no_secret;
  const json& data = secret.stored["data"];
  if (!data.is_null() && !data.is_object()) return no_secret;
  for (const auto& [key, value] : data.items())
    if (!value.is_string() || !absl::Base64Unescape(value.get<std::string>(), &secret.data[key])) return no_secret;
  return secret;
}

absl::StatusOr<bool> Secrets::Write(const Secret& secret) const {
  const bool is_new = secret.stored.is_null();
  const json labels = {{"app.kubernetes.io/managed-by", "fulmar-secure"}};
  const json before = !is_new ? secret.stored
                              : json{{"apiVersion", "v1"},
                                     {"kind", "Secret"},
                                     {"type", secret.type},
                                     {"metadata", {{"name", secret.name}, {"labels", labels}}}};
  json object = before;
  for (const auto& [key, value] : secret.data)
    if (!value.empty()) object["data"][key] = absl::Base64Escape(value);
  if (object == before) return false;

  // Kubernetes refuses to create an object twice, and to update one whose resourceVersion is no longer the given one.
  FULMAR_ASSIGN_OR_RETURN(const auto answer,
                          is_new ? CallApi(account_, "POST", path_, object.dump())
                                 : CallApi(account_, "PUT", absl::StrCat(path_, "/", secret.name), object.dump()));
  if (answer.status == kHttpOk || answer.status == kHttpCreated) return true;
  return RefusalOf(answer, is_new ? "create" : "update", secret.name);
}

}  // namespace fulmar::secure
