#include "services/fulmar/secure/users.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "services/common/security/acl.h"

namespace fulmar::secure {
namespace {

TEST(UsersTest, EachNewUserHasASecretAndRightsOfTheirOwn) {
  Users users;

  ASSERT_TRUE(CompleteUsers(users).ok());

  const auto acl = *security::Acl::Parse(users.file, "");
  EXPECT_EQ((std::set{acl->service()->secret, users.secrets[kAdmin], users.secrets[kApplication]}).size(), 3U);
  EXPECT_EQ(acl->Find(kAdmin)->secret, users.secrets[kAdmin]);
  EXPECT_TRUE(acl->Find(kAdmin)->rights.admin && !acl->Find(kAdmin)->rights.service);
  const security::Rights& rights = acl->Find(kApplication)->rights;
  EXPECT_TRUE(rights.create && rights.MayPub("t") && rights.MaySub("t") && rights.MayUse("g"));
  EXPECT_FALSE(rights.admin || rights.view || rights.service);
  EXPECT_EQ(acl->Find(""), nullptr);
}

TEST(UsersTest, ANewFileGetsTheSecretsThatExist) {
  Users users;
  users.secrets[kAdmin] = "it's {ours}, $1";

  ASSERT_TRUE(CompleteUsers(users).ok());

  EXPECT_EQ((*security::Acl::Parse(users.file, ""))->Find(kAdmin)->secret, "it's {ours}, $1");
}

TEST(UsersTest, AnEditedFileAndAnOlderSecretBothStay) {
  const std::string edited = "users: {admin: {secret: the-newer, service: true}}";
  Users users{.file = edited};
  users.secrets[kAdmin] = "older";

  EXPECT_THAT(*CompleteUsers(users), ::testing::ElementsAre(::testing::HasSubstr("the secret of admin differs")));

  EXPECT_EQ(users.file, edited);
  EXPECT_EQ(users.secrets[kAdmin], "older");
  EXPECT_EQ(users.secrets[kApplication], "");
}

}  // namespace
}  // namespace fulmar::secure
