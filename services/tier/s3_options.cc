#include "services/tier/s3_options.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/common/base/status.h"

namespace fulmar::tier {
namespace {

constexpr std::string_view kScheme = "s3://";

// Amazon's regions are in partitions, which have domains of their own. The last row has all other regions.
struct Partition {
  std::string_view regions, domain, dual_stack_domain;
};
constexpr Partition kPartitions[] = {
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"", "amazonaws.com", "api.aws"},
};

const Partition& PartitionOf(std::string_view region) {
  return *std::ranges::find_if(kPartitions, [region](const Partition& one) { return region.starts_with(one.regions); });
}

std::string AmazonS3Url(const S3Options& options) {
  return absl::StrCat("https://s3", options.fips ? "-fips" : "", options.dual_stack ? ".dualstack." : ".",
                      options.region, ".", PartitionOf(options.region).domain);
}

std::string AmazonStsUrl(const S3Options& options) {
  const Partition& partition = PartitionOf(options.region);
  // In GovCloud, the ordinary endpoint is the one for FIPS.
  const bool says_fips = options.fips && (options.dual_stack || !options.region.starts_with("us-gov-"));
  return absl::StrCat("https://sts", says_fips ? "-fips." : ".", options.region, ".",
                      options.dual_stack ? partition.dual_stack_domain : partition.domain);
}

// Amazon's libraries refuse the first two beside an endpoint too. With the last one, they would call Amazon instead.
absl::Status CheckFitsOwnEndpoint(const Variables& variable) {
  for (const char* const name :
       {"AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"}) {
    if (!IsTrue(variable, name)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(name, " is true, but AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL names an endpoint: remove one"));
  }
  return absl::OkStatus();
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

bool IsTrue(const Variables& variable, const char* name) { return absl::EqualsIgnoreCase(variable(name), "true"); }

absl::StatusOr<S3Options> S3OptionsOf(const Variables& variable) {
  S3Options options;
  options.endpoint =
      std::string(absl::StripSuffix(FirstOf(variable, {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}), "/"));
  options.region = FirstOf(variable, {"AWS_REGION", "AWS_DEFAULT_REGION"}, options.region);
  options.fips = IsTrue(variable, "AWS_USE_FIPS_ENDPOINT");
  options.dual_stack = IsTrue(variable, "AWS_USE_DUALSTACK_ENDPOINT");
  if (!options.endpoint.empty()) FULMAR_RETURN_IF_ERROR(CheckFitsOwnEndpoint(variable));
  if (options.fips && options.region.starts_with("cn-"))
    return absl::InvalidArgumentError(absl::StrCat("AWS_USE_FIPS_ENDPOINT is true, but ", options.region, " has none"));
  options.authority = variable("AWS_CA_BUNDLE");
  // The token of somebody who has named another storage never goes to Amazon by default.
  options.token_service = FirstOf(variable, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"},
                                  options.endpoint.empty() ? AmazonStsUrl(options) : "");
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
  std::string url = options.endpoint.empty() ? AmazonS3Url(options) : options.endpoint;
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
