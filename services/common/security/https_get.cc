#include "services/common/security/https_get.h"

#include <curl/curl.h>

#include <array>
#include <fstream>
#include <memory>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/net/curl_setup.h"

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

// Without a form, it is a GET.
absl::StatusOr<HttpsAnswer> CallHttps(const HttpsRequest& request, const std::string* form,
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
  if (form != nullptr) curl_easy_setopt(curl, CURLOPT_POSTFIELDS, form->c_str());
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
  FULMAR_ASSIGN_OR_RETURN(HttpsAnswer answer, CallHttps(request, nullptr, stop));
  if (answer.status == 200) return std::move(answer.body);
  return absl::UnavailableError(absl::StrCat(request.url, ": the answer has status ", answer.status));
}

absl::StatusOr<HttpsAnswer> HttpsPost(const HttpsRequest& request, const std::string& form,
                                      const std::atomic<bool>& stop) {
  return CallHttps(request, &form, stop);
}

}  // namespace fulmar::security
