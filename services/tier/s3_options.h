#ifndef FULMAR_TIER_S3_OPTIONS_H_
#define FULMAR_TIER_S3_OPTIONS_H_

#include <atomic>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace fulmar::tier {

class CredentialCache;

// The environment; answers "" for what is not set.
using Variables = std::function<std::string(const char*)>;
std::string FirstOf(const Variables& variable, std::initializer_list<const char*> names, std::string otherwise = "");
// Whether it is "true" in any case, as Amazon's libraries read it.
bool IsTrue(const Variables& variable, const char* name);

struct S3Options {
  enum class Addressing { kAuto, kPath, kVirtual };  // where a URL has the bucket: in its path, or in its host

  std::string endpoint;  // "http://127.0.0.1:9000"; empty: Amazon's, for the region
  std::string region = "us-east-1";
  Addressing addressing = Addressing::kAuto;
  bool fips = false, dual_stack = false;  // which of Amazon's endpoints
  std::string authority;                  // file of certificates to trust; empty: the system's
  std::string token_service;              // URL of STS; empty: not known
  std::shared_ptr<CredentialCache> credentials;
  absl::Duration patience = absl::Minutes(1);  // for how long a request is tried again
  const std::atomic<bool>* stopped = nullptr;  // true: give up now
};

// From the variables that docs/storage.md lists; without `credentials`. Errors: InvalidArgument.
absl::StatusOr<S3Options> S3OptionsOf(const Variables& variable);

// Ends in "/".
std::string UrlOfBucket(const S3Options& options, std::string_view bucket);

// "s3://bucket/some/key". Both parts view into the text; a bucket alone has the key "".
struct ObjectName {
  std::string_view bucket, key;
};
bool IsObjectName(std::string_view path);
ObjectName ParseObjectName(std::string_view path);

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_S3_OPTIONS_H_
