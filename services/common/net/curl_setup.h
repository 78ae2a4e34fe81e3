#ifndef FULMAR_COMMON_NET_CURL_SETUP_H_
#define FULMAR_COMMON_NET_CURL_SETUP_H_

#include <curl/curl.h>

#include "absl/strings/str_cat.h"
#include "fulmar/version.h"

namespace fulmar::common {

// Sets what every HTTP request of a server needs. Call it for a new handle, and after curl_easy_reset().
inline void SetUpCurl(CURL* curl) {
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  // Firewalls refuse requests without it.
  curl_easy_setopt(curl, CURLOPT_USERAGENT, absl::StrCat("fulmar/", Version()).c_str());
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_NET_CURL_SETUP_H_
