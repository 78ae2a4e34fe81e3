#include "services/common/security/acl.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

namespace fulmar::security {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kExample[] = R"(
roles:
  billing: {sub: [orders, "orders-*"], groups: ["billing*"]}
  reporter: {pub: "reports"}
users:
  billing-service: {secret: 5d1f0a77, roles: [billing, reporter], from: [10.0.0.0/8], pub: [invoices]}
  operator:
    secret: 91ac3b52
    admin: true
  gone: {secret: 91ac3b52, enabled: false}
anonymous: {pub: ["public-*"]}
)";

std::string ProblemOf(const std::string& yaml) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = Acl::Parse(yaml, "acl.yaml");
  EXPECT_FALSE(acl.ok()) << yaml;
  return std::string(acl.status().message());
}

TEST(AclTest, AUserHasItsOwnRightsAndThoseOfItsRoles) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = Acl::Parse(kExample, "acl.yaml");
  ASSERT_TRUE(acl.ok()) << acl.status();
  const std::shared_ptr<const User> billing = (*acl)->Find("billing-service");
  ASSERT_NE(billing, nullptr);

  EXPECT_TRUE(billing->rights.MaySub("orders") && billing->rights.MaySub("orders-eu") && billing->rights.MayUse("billing-2"));
  EXPECT_TRUE(billing->rights.MayPub("invoices") && billing->rights.MayPub("reports"));
  EXPECT_FALSE(billing->rights.MayPub("orders") || billing->rights.MaySub("ordersx") || billing->rights.MayUse("audit"));
  EXPECT_FALSE(billing->rights.admin);
  EXPECT_TRUE((*acl)->Find("operator")->rights.admin);
  EXPECT_FALSE((*acl)->Find("gone")->enabled);
  EXPECT_TRUE((*acl)->Find("")->rights.MayPub("public-news"));
  EXPECT_EQ((*acl)->Find("nobody"), nullptr);
}

TEST(AclTest, AStarStandsForAnyText) {
  EXPECT_TRUE(Matches("*", "") && Matches("*", "orders") && Matches("a*b*c", "axxbyyc") && Matches("a*b*c", "abbc") && Matches("orders", "orders"));
  EXPECT_FALSE(Matches("", "a") || Matches("a*", "ba") || Matches("*a", "ab") || Matches("a*b*c", "acb") || Matches("orders", "order"));
  EXPECT_FALSE(Matches("*a*a*a*a*a*a*a*a*b", std::string(10'000, 'a')));  // in no time
}

TEST(AclTest, EverythingThatIsWrongIsNamedWithItsLineAndNoSecret) {
  const std::string problem = ProblemOf(R"(roles:
  a: {pubs: [x]}
users:
  u1: {secret: 2short, roles: [b]}
  u2: {secret: hush-hush-hush, from: [10.0.0.1/8], admin: perhaps}
  "a/b": {secret: hush-hush-hush}
  u1: {secret: hush-hush-hush}
anonymous: {secret: hush-hush-hush}
)");

  EXPECT_THAT(problem, AllOf(HasSubstr("acl.yaml:2: this role has an unknown key; did you mean 'pub'?"),
                             HasSubstr("acl.yaml:4: this user needs a secret of at least 7"), HasSubstr("has a role that is not listed"),
                             HasSubstr("acl.yaml:5: this user: from takes addresses"), HasSubstr("admin must be true or false"),
                             HasSubstr("acl.yaml:6: this user: an access key has"), HasSubstr("acl.yaml:7: this user is there twice"),
                             HasSubstr("acl.yaml:8: anonymous has an unknown key")));
  EXPECT_THAT(problem, AllOf(Not(HasSubstr("hush")), Not(HasSubstr("2short"))));
}

// YAML ends a text without quotes at a comma, and makes a key, or a user, of the rest.
TEST(AclTest, ASecretWithoutQuotesIsNotShown) {
  for (const char* const file : {"users: {app: {secret: p4ss-word,REST}}", "users: {app: {secret: p4ss-word,REST,REST}}", "anonymous: {secret: p4ss-word,REST}",
                                 "roles: {app: {secret: p4ss-word,REST}}", "users: {app: p4ss-word,REST}", "users: {app: {secret: *REST}}"})
    EXPECT_THAT(ProblemOf(file), AllOf(HasSubstr("acl.yaml:1: "), Not(HasSubstr("REST")), Not(HasSubstr("p4ss")))) << file;
  EXPECT_THAT(ProblemOf("users: {app: {secret: p4ss-word,REST}}"), HasSubstr("a secret with a comma needs quotes"));
}

TEST(AclTest, NoSlipOfOneCharacterShowsASecret) {
  for (const std::string good : {"users:\n  app: {roles: [], from: [], secret: QQQQQQQQQ, pub: [a]}\n", "users:\n  app:\n    roles: []\n    secret: QQQQQQQQQ\n    pub: [a]\n"}) {
    for (size_t at = 0; at < good.size(); ++at) {
      for (const char* const slip : {"", " ", ":", ",", "\n", "\"", "[", "{", "*", "\\"}) {
        const std::string file = std::string(good).replace(at, 1, slip);
        EXPECT_THAT(Acl::Parse(file, "acl.yaml").status().ToString(), Not(HasSubstr("Q"))) << file;
      }
    }
  }
}

// A failed export leaves an empty file. In force it would lock everybody out.
TEST(AclTest, AnEmptyFileIsRefusedAndOneThatNamesNobodyIsNot) {
  for (const char* const file : {"", "\n", "# users of the shop\n", "---\n", "~"}) EXPECT_THAT(ProblemOf(file), HasSubstr("the file is empty")) << file;
  const absl::StatusOr<std::shared_ptr<const Acl>> nobody = Acl::Parse("users: {}", "acl.yaml");
  ASSERT_TRUE(nobody.ok()) << nobody.status();
  EXPECT_TRUE((*nobody)->users().empty());
}

// So an operator decides which one is in use while a secret is replaced.
TEST(AclTest, TheProcessesOfAClusterUseTheFirstServiceUserOfTheFile) {
  const auto acl = Acl::Parse("users: {off: {secret: a-good-secret, service: true, enabled: false}, new: {secret: a-good-secret, service: true}, "
                              "app: {secret: a-good-secret}, a-former: {secret: a-good-secret, service: true}}", "acl.yaml");
  ASSERT_TRUE(acl.ok()) << acl.status();
  EXPECT_EQ((*acl)->service()->access_key, "new");
  EXPECT_FALSE((*acl)->is_open());
}

TEST(AclTest, AFileMayLeaveEverythingOpen) {
  for (const auto& [file, open] : std::map<std::string, bool>{{"anonymous: {service: true}", true}, {"anonymous: {admin: true}", false}, {"anonymous: {service: true, from: [10.0.0.0/8]}", false}})
    EXPECT_EQ((*Acl::Parse(file, "acl.yaml"))->is_open(), open) << file;
}

TEST(AclTest, LinesMayEndAsOnAnySystem) {
  const absl::StatusOr<std::shared_ptr<const Acl>> acl = Acl::Parse("# users\rusers:\r  app: {secret: a-good-secret}\r", "acl.yaml");
  ASSERT_TRUE(acl.ok()) << acl.status();
  EXPECT_NE((*acl)->Find("app"), nullptr);
}

TEST(AclTest, OtherFilesAreRefused) {
  EXPECT_THAT(ProblemOf("users: ["), HasSubstr("acl.yaml:"));
  EXPECT_THAT(ProblemOf("- a"), HasSubstr("must be a map"));
  EXPECT_THAT(ProblemOf("user: {}"), HasSubstr("did you mean 'users'?"));
  EXPECT_THAT(ProblemOf("users: [a, b]"), HasSubstr("users must be a map"));
  EXPECT_THAT(ProblemOf("users: {m\u00fcller: {secret: hush-hush-hush}}"), HasSubstr("ASCII"));
}

}  // namespace
}  // namespace fulmar::security
