#include "services/tier/s3_options.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace fulmar::tier {
namespace {

constexpr std::string_view kScheme = "s3://";

std::string AmazonUrl(std::string_view service, std::string_view region) {
  return absl::StrCat("https://", service, ".", region, ".amazonaws.com", region.starts_with("cn-") ? ".cn" : "");
}

bool BucketIsInHost(const S3Options& options, std::string_view bucket) {
  if (options.addressing != S3Options::Addressing::kAuto) return options.addressing == S3Options::Addressing::kVirtual;
  // Amazon's certificates cover no name with further dots. Alibaba takes no other form.
  return options.endpoint.empty() ? !absl::StrContains(bucket, '.')
                                  : absl::StrContains(options.endpoint, ".aliyuncs.com");
}

}  // namespace

std::string FirstOf(const Variables& variable, std::initializer_list<const char*> names, std::string otherwise) {
  for (const char* name : names) {
    if (std::string value = variable(name); !value.empty()) return value;
  }
  return otherwise;
}

absl::StatusOr<S3Options> S3OptionsOf(const Variables& variable) {
  S3Options options;
  options.endpoint =
      std::string(absl::StripSuffix(FirstOf(variable, {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}), "/"));
  options.region = FirstOf(variable, {"AWS_REGION", "AWS_DEFAULT_REGION"}, options.region);
  options.authority = variable("AWS_CA_BUNDLE");
  // The token of somebody who has named another storage never goes to Amazon by default.
  options.token_service = FirstOf(variable, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"},
                                  options.endpoint.empty() ? AmazonUrl("sts", options.region) : "");
  const std::string style = FirstOf(variable, {"AWS_S3_ADDRESSING_STYLE"}, "auto");
  if (style == "path") {
    options.addressing = S3Options::Addressing::kPath;
  } else if (style == "virtual") {
    options.addressing = S3Options::Addressing::kVirtual;
  } else if (style != "auto") {
    return absl::InvalidArgumentError(
        absl::StrCat("AWS_S3_ADDRESSING_STYLE is '", style, "', expected auto, path or virtual"));
  }
  return options;
}

std::string UrlOfBucket(const S3Options& options, std::string_view bucket) {
  std::string url = options.endpoint.empty() ? AmazonUrl("s3", options.region) : options.endpoint;
  if (!BucketIsInHost(options, bucket)) return absl::StrCat(url, "/", bucket, "/");
  const size_t scheme = url.find("://");
  return url.insert(scheme == url.npos ? 0 : scheme + 3, absl::StrCat(bucket, ".")) + "/";
}

bool IsObjectName(std::string_view path) { return absl::StartsWith(path, kScheme); }

ObjectName ParseObjectName(std::string_view path) {
  path.remove_prefix(kScheme.size());
  const size_t slash = path.find('/');
  if (slash == path.npos) return {path, ""};
  return {path.substr(0, slash), path.substr(slash + 1)};
}

}  // namespace fulmar::tier
