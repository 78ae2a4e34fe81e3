#include "services/tier/credentials.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/base/status.h"

namespace fulmar::tier {
namespace {

// The lines "name = value" below "[profile]".
std::map<std::string, std::string> ReadProfile(std::string_view text, std::string_view profile) {
  std::map<std::string, std::string> values;
  bool ours = false;
  for (std::string_view line : absl::StrSplit(text, absl::ByAnyChar("\r\n"))) {
    line = absl::StripAsciiWhitespace(line);
    if (absl::StartsWith(line, "[")) ours = line == absl::StrCat("[", profile, "]");
    const std::pair<std::string_view, std::string_view> parts = absl::StrSplit(line, absl::MaxSplits('=', 1));
    if (ours && !absl::StartsWith(line, "#")) {
      values[std::string(absl::StripAsciiWhitespace(parts.first))] = absl::StripAsciiWhitespace(parts.second);
    }
  }
  return values;
}

// Read each time, because Kubernetes replaces it.
absl::StatusOr<std::string> ReadToken(common::Files& files, const std::string& path) {
  const absl::StatusOr<std::string> token = common::ReadWholeFile(files, path);
  if (!token.ok()) return absl::FailedPreconditionError(token.status().message());  // NotFound would mean an object
  return std::string(absl::StripAsciiWhitespace(*token));
}

absl::StatusOr<Credentials> OfWebIdentity(const Variables& variable, common::Files& files) {
  FULMAR_ASSIGN_OR_RETURN(const S3Options options, S3OptionsOf(variable));
  if (variable("AWS_ROLE_ARN").empty())
    return absl::FailedPreconditionError("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
  if (options.token_service.empty())
    return absl::FailedPreconditionError(
        "with AWS_ENDPOINT_URL_S3, AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ENDPOINT_URL_STS");
  FULMAR_ASSIGN_OR_RETURN(const std::string token, ReadToken(files, variable("AWS_WEB_IDENTITY_TOKEN_FILE")));
  return AssumeRole({options.token_service, options.authority},
                    {variable("AWS_ROLE_ARN"), FirstOf(variable, {"AWS_ROLE_SESSION_NAME"}, "fulmar"), token});
}

absl::StatusOr<Credentials> OfContainer(const std::string& url, const Variables& variable, common::Files& files) {
  std::string token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (const std::string path = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); !path.empty()) {
    FULMAR_ASSIGN_OR_RETURN(token, ReadToken(files, path));
  }
  return AskContainerAgent({url, variable("AWS_CA_BUNDLE")}, token);
}

bool HasKeys(const Credentials& found) { return !found.access_key.empty() && !found.secret_key.empty(); }

}  // namespace

absl::StatusOr<std::string> ContainerAgentUrl(const Variables& variable) {
  const std::string path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  if (path.empty()) return variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
  // Anything else would change the host.
  if (!path.starts_with('/'))
    return absl::InvalidArgumentError("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must begin with /");
  return "http://169.254.170.2" + path;
}

absl::StatusOr<Credentials> FindCredentials(const Variables& variable, common::Files& files) {
  Credentials found{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN")};
  if (HasKeys(found)) return found;
  const std::string path = FirstOf(variable, {"AWS_SHARED_CREDENTIALS_FILE"}, variable("HOME") + "/.aws/credentials");
  const std::string profile = FirstOf(variable, {"AWS_PROFILE"}, "default");
  FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(path));
  if (exists) {
    FULMAR_ASSIGN_OR_RETURN(const std::string text, common::ReadWholeFile(files, path));
    std::map<std::string, std::string> values = ReadProfile(text, profile);
    found = {values["aws_access_key_id"], values["aws_secret_access_key"], values["aws_session_token"]};
    if (HasKeys(found)) return found;
  }
  // An operator has set this one on purpose, and EKS and ECS set the others by themselves.
  const std::string metadata = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
  if (!metadata.empty() && !IsTrue(variable, "AWS_EC2_METADATA_DISABLED"))
    return AskInstanceMetadata({metadata, variable("AWS_CA_BUNDLE")});
  if (!variable("AWS_WEB_IDENTITY_TOKEN_FILE").empty()) return OfWebIdentity(variable, files);
  FULMAR_ASSIGN_OR_RETURN(const std::string agent, ContainerAgentUrl(variable));
  if (!agent.empty()) return OfContainer(agent, variable, files);
  return absl::FailedPreconditionError(
      absl::StrCat("no credentials for s3://: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile '",
                   profile, "' in ", path,
                   ", or one of AWS_EC2_METADATA_SERVICE_ENDPOINT, AWS_WEB_IDENTITY_TOKEN_FILE, "
                   "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI and AWS_CONTAINER_CREDENTIALS_FULL_URI"));
}

absl::StatusOr<Credentials> CredentialCache::Get(absl::Time now) {
  const absl::MutexLock lock(&mutex_);
  if (now < next_look_) return known_;
  absl::StatusOr<Credentials> found = find_();
  const bool renewed = found.ok() && found->expiry != absl::InfiniteFuture();
  if (found.ok() || !known_.ok() || known_->expiry <= now) known_ = std::move(found);
  const absl::Duration half_life = known_.ok() ? (known_->expiry - now) / 2 : absl::Seconds(1);
  next_look_ = now + (renewed ? half_life : std::min(half_life, absl::Minutes(1)));
  return known_;
}

void CredentialCache::Doubt() {
  const absl::MutexLock lock(&mutex_);
  next_look_ = absl::InfinitePast();
}

}  // namespace fulmar::tier
