#include "services/tier/s3_options.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "services/common/sim/sim_files.h"
#include "services/tier/credentials.h"

namespace fulmar::tier {
namespace {

using testing::HasSubstr;

class S3OptionsTest : public testing::Test {
 protected:
  absl::StatusOr<Credentials> Read() { return FindCredentials(variable_, files_); }
  // Only makes the text; these tests call nobody.
  std::string Url(std::string_view bucket) { return UrlOfBucket(S3OptionsOf(variable_).value(), bucket); }

  const Variables variable_ = [this](const char* name) { return variables_[name]; };
  std::map<std::string, std::string> variables_ = {{"HOME", "/home/somebody"}};
  sim::SimFiles files_{1};
};

TEST_F(S3OptionsTest, TheEnvironmentIsEnough) {
  variables_["AWS_ACCESS_KEY_ID"] = "key";
  variables_["AWS_SECRET_ACCESS_KEY"] = "secret";
  variables_["AWS_REGION"] = "eu-north-1";
  variables_["AWS_ENDPOINT_URL"] = "http://127.0.0.1:9000/";
  const absl::StatusOr<S3Options> options = S3OptionsOf(variable_);
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_EQ(Read()->access_key, "key");
  EXPECT_EQ(Read()->secret_key, "secret");
  EXPECT_EQ(options->region, "eu-north-1");
  EXPECT_EQ(options->endpoint, "http://127.0.0.1:9000");
}

TEST_F(S3OptionsTest, AProfileOfTheFileWithAnyLineEnds) {
  ASSERT_TRUE(files_.MakeDirs("/home/somebody/.aws").ok());
  ASSERT_TRUE(common::ReplaceFile(files_, "/home/somebody/.aws/credentials",
                                  "[default]\r\naws_access_key_id=a\r\naws_secret_access_key=b\r\n\r\n"
                                  "[backup]\r\n# ours\r\naws_access_key_id = c \r\naws_secret_access_key = d=e\r\n")
                  .ok());
  EXPECT_EQ(Read()->access_key, "a");
  variables_["AWS_PROFILE"] = "backup";
  EXPECT_EQ(Read()->access_key, "c");
  EXPECT_EQ(Read()->secret_key, "d=e");
}

TEST_F(S3OptionsTest, WithoutCredentialsItSaysWhereTheyBelong) {
  const absl::Status status = Read().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()), HasSubstr("AWS_ACCESS_KEY_ID"));
  EXPECT_THAT(std::string(status.message()), HasSubstr("/home/somebody/.aws/credentials"));
}

TEST_F(S3OptionsTest, TheBucketIsWhereTheStorageWantsIt) {
  EXPECT_EQ(Url("b"), "https://b.s3.us-east-1.amazonaws.com/");
  EXPECT_EQ(Url("a.b"), "https://s3.us-east-1.amazonaws.com/a.b/");
  variables_["AWS_REGION"] = "cn-north-1";
  EXPECT_EQ(Url("b"), "https://b.s3.cn-north-1.amazonaws.com.cn/");
  variables_["AWS_ENDPOINT_URL_S3"] = "https://s3.oss-cn-hangzhou.aliyuncs.com";
  EXPECT_EQ(Url("b"), "https://b.s3.oss-cn-hangzhou.aliyuncs.com/");
  variables_["AWS_ENDPOINT_URL_S3"] = "http://localhost:9000";
  EXPECT_EQ(Url("b"), "http://localhost:9000/b/");
  EXPECT_EQ(S3OptionsOf(variable_)->token_service, "");
  variables_["AWS_S3_ADDRESSING_STYLE"] = "virtual";
  EXPECT_EQ(Url("b"), "http://b.localhost:9000/");
}

// The names are those that botocore 1.45 resolves.
TEST_F(S3OptionsTest, AmazonsEndpointsFollowThePartitionFipsAndDualStack) {
  struct Row {
    const char *region, *fips, *dual_stack;
    std::string s3, sts;
  };
  for (const Row& row : std::initializer_list<Row>{
           {"eusc-de-east-1", "", "", "s3.eusc-de-east-1.amazonaws.eu", "sts.eusc-de-east-1.amazonaws.eu"},
           {"us-iso-east-1", "false", "", "s3.us-iso-east-1.c2s.ic.gov", "sts.us-iso-east-1.c2s.ic.gov"},
           {"us-east-1", "True", "", "s3-fips.us-east-1.amazonaws.com", "sts-fips.us-east-1.amazonaws.com"},
           {"us-east-1", "", "true", "s3.dualstack.us-east-1.amazonaws.com", "sts.us-east-1.api.aws"},
           {"us-gov-west-1", "true", "", "s3-fips.us-gov-west-1.amazonaws.com", "sts.us-gov-west-1.amazonaws.com"},
           {"us-gov-west-1", "true", "true", "s3-fips.dualstack.us-gov-west-1.amazonaws.com",
            "sts-fips.us-gov-west-1.api.aws"},
           {"cn-north-1", "", "true", "s3.dualstack.cn-north-1.amazonaws.com.cn",
            "sts.cn-north-1.api.amazonwebservices.com.cn"},
       }) {
    variables_ = {{"AWS_REGION", row.region},
                  {"AWS_USE_FIPS_ENDPOINT", row.fips},
                  {"AWS_USE_DUALSTACK_ENDPOINT", row.dual_stack}};

    EXPECT_EQ(Url("b"), "https://b." + row.s3 + "/");
    EXPECT_EQ(S3OptionsOf(variable_)->token_service, "https://" + row.sts);
  }
}

TEST_F(S3OptionsTest, AWishThatCannotBeFollowedIsRefusedByName) {
  for (const char* const name :
       {"AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"}) {
    variables_ = {{"AWS_ENDPOINT_URL", "http://127.0.0.1:9000"}, {name, "true"}};
    EXPECT_THAT(S3OptionsOf(variable_).status().ToString(), HasSubstr(name));
  }
  variables_ = {{"AWS_REGION", "cn-north-1"}, {"AWS_USE_FIPS_ENDPOINT", "true"}};
  EXPECT_THAT(S3OptionsOf(variable_).status().ToString(), HasSubstr("cn-north-1 has none"));
}

// This only makes the text of the address, and calls nobody.
TEST_F(S3OptionsTest, TheAgentOfEcsIsAtItsFixedAddressAndComesBeforeAFullOne) {
  EXPECT_EQ(*ContainerAgentUrl(variable_), "");
  variables_["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = "http://127.0.0.1:9000/v1";
  EXPECT_EQ(*ContainerAgentUrl(variable_), "http://127.0.0.1:9000/v1");
  variables_["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] = "/v2/credentials/7";
  EXPECT_EQ(*ContainerAgentUrl(variable_), "http://169.254.170.2/v2/credentials/7");
  variables_["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] = "v2/credentials/7";
  EXPECT_TRUE(absl::IsInvalidArgument(ContainerAgentUrl(variable_).status()));
}

TEST(CredentialCacheTest, TheyAreRenewedEarlyAndOutlastAFailingServiceUntilTheyExpire) {
  const auto minute = [](int number) { return absl::UnixEpoch() + absl::Minutes(number); };
  absl::StatusOr<Credentials> offered = Credentials{"first", "", "", minute(60)};
  CredentialCache cache([&] { return offered; });
  EXPECT_EQ(cache.Get(minute(0))->access_key, "first");

  offered = Credentials{"second", "", "", minute(90)};
  EXPECT_EQ(cache.Get(minute(29))->access_key, "first");
  EXPECT_EQ(cache.Get(minute(31))->access_key, "second");

  offered = absl::UnavailableError("away");
  EXPECT_EQ(cache.Get(minute(89))->access_key, "second");
  EXPECT_EQ(cache.Get(minute(90)).status(), offered.status());
}

TEST(ObjectNameTest, BucketAndKey) {
  EXPECT_EQ(ParseObjectName("s3://bucket/a/b").bucket, "bucket");
  EXPECT_EQ(ParseObjectName("s3://bucket/a/b").key, "a/b");
  EXPECT_EQ(ParseObjectName("s3://bucket").key, "");
  EXPECT_FALSE(IsObjectName("/data/s3://x"));
}

}  // namespace
}  // namespace fulmar::tier
