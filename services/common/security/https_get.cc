#include "services/common/security/https_get.h"

#include <curl/curl.h>

#include <fstream>
#include <memory>

#include "absl/strings/str_cat.h"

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

}  // namespace

absl::StatusOr<std::string> HttpsGet(const HttpsRequest& request, const std::atomic<bool>& stop) {
  const auto failure = [&request](const auto&... why) {
    return absl::UnavailableError(absl::StrCat(request.url, ": ", why...));
  };
  static const CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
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
  std::string document;
  curl_easy_setopt(curl, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "https");
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT, kTimeoutSeconds);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &AppendToDocument);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &document);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &ShouldStop);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &stop);

  const CURLcode done = curl_easy_perform(curl);
  if (done == CURLE_WRITE_ERROR) return failure("the answer has more than ", kMaxDocumentBytes, " bytes");
  if (done != CURLE_OK) return failure(curl_easy_strerror(done));
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  if (status != 200) return failure("the answer has status ", status);
  return document;
}

}  // namespace fulmar::security
