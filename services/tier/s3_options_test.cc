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
