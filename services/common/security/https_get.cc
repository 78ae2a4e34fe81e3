#include "services/common/security/https_get.h"

#include <curl/curl.h>

#include <array>
#include <cstdlib>
#include <fstream>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/net/curl_setup.h"
#include "services/common/security/kubernetes_api.h"

namespace fulmar::security {
namespace {

constexpr size_t kMaxDocumentBytes = 1 << 20;
constexpr long kTimeoutSeconds = 5;

size_t AppendToDocument(char* bytes, size_t /*one*/, size_t size, void* document) {
  std::string& text = *static_cast<std::string*>(document);
  if (text.size() + size > kMaxDocumentBytes) return 0;
  text.append(bytes, size);
  return size;
}

int ShouldStop(void* stop, curl_off_t /*unused*/, curl_off_t /*unused*/, curl_off_t /*unused*/, curl_off_t /*unused*/) {
  return static_cast<const std::atomic<bool>*>(stop)->load() ? 1 : 0;
}

struct Content {
  const char* method;
  const char* type = "";
  std::string body = {};
};

absl::StatusOr<HttpsAnswer> CallHttps(const HttpsRequest& request, const Content& content,
                                      const std::atomic<bool>& stop) {
  const auto failure = [&request](const auto&... why) {
    return absl::UnavailableError(absl::StrCat(request.url, ": ", why...));
  };
  static const CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  std::array<char, CURL_ERROR_SIZE> detail = {};  // it names the proxy, if that is what does not answer
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> owner(curl_easy_init(), curl_easy_cleanup);
  CURL* const curl = owner.get();
  if (started != CURLE_OK || curl == nullptr) return failure("libcurl does not start");

  if (!request.token_file.empty()) {  // read each time, because Kubernetes replaces it
    std::string token;
    if (!(std::ifstream(request.token_file) >> token)) return failure("cannot read a token from ", request.token_file);
    curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, token.c_str());
  }
  if (!request.authority.empty()) {
    curl_easy_setopt(curl, CURLOPT_CAINFO, request.authority.c_str());
    curl_easy_setopt(curl, CURLOPT_CAPATH, nullptr);
  }
  if (!request.may_use_proxy) curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, content.method);
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(
      curl_slist_append(nullptr, absl::StrCat("Content-Type: ", content.type).c_str()), curl_slist_free_all);
  if (!content.body.empty()) {
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, content.body.c_str());
  }
  HttpsAnswer answer;
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail.data());
  common::SetUpCurl(curl);
  curl_easy_setopt(curl, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "https");
  curl_easy_setopt(curl, CURLOPT_TIMEOUT, kTimeoutSeconds);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &AppendToDocument);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &answer.body);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &ShouldStop);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &stop);

  const CURLcode done = curl_easy_perform(curl);
  if (done == CURLE_WRITE_ERROR) return failure("the answer has more than ", kMaxDocumentBytes, " bytes");
  if (done != CURLE_OK) return failure(detail[0] != 0 ? detail.data() : curl_easy_strerror(done));
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &answer.status);
  return answer;
}

}  // namespace

absl::StatusOr<std::string> HttpsGet(const HttpsRequest& request, const std::atomic<bool>& stop) {
  FULMAR_ASSIGN_OR_RETURN(HttpsAnswer answer, CallHttps(request, {.method = "GET"}, stop));
  if (answer.status == 200) return std::move(answer.body);
  return absl::UnavailableError(absl::StrCat(request.url, ": the answer has status ", answer.status));
}

absl::StatusOr<HttpsAnswer> HttpsPost(const HttpsRequest& request, const std::string& form,
                                      const std::atomic<bool>& stop) {
  return CallHttps(request, {.method = "POST", .type = "application/x-www-form-urlencoded", .body = form}, stop);
}

absl::StatusOr<HttpsAnswer> HttpsWithJson(const HttpsRequest& request, const char* method, const std::string& json,
                                          const std::atomic<bool>& stop) {
  return CallHttps(request, {.method = method, .type = "application/json", .body = json}, stop);
}

absl::StatusOr<HttpsRequest> KubernetesRequest(const std::string& account, const std::string& path) {
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr)
    return absl::UnavailableError(
        "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set, as they are in pods");
  const std::string api = absl::StrContains(host, ':') ? absl::StrCat("[", host, "]") : host;
  return HttpsRequest{.url = absl::StrCat("https://", api, ":", port, path),
                      .authority = account + "/ca.crt",
                      .token_file = account + "/token",
                      .may_use_proxy = false};
}

}  // namespace fulmar::security
