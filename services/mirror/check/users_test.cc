#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_replace.h"
#include "nlohmann/json.hpp"
#include "services/common/security/acl.h"
#include "services/mirror/check/plain_acl.h"
#include "services/mirror/check/stored_users.h"
#include "services/mirror/check/users_file.h"

namespace fulmar::mirror {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr char kAccount[] = "accounts:\n  - accessKey: someone\n    secretKey: hush-hush\n";

// The user "someone" as a server reads them from the converted file.
struct Converted {
  explicit Converted(const std::vector<Account>& accounts) {
    const UsersFile file = UsersFileOf(accounts, "DefaultCluster_REPLY_TOPIC");
    user = security::Acl::Parse(file.text, "users.yaml").value()->Find("someone");
    for (const Finding& finding : file.findings) {
      decisions.insert(finding.id);
      EXPECT_THAT(finding.text + finding.id, Not(HasSubstr("hush")));
    }
  }

  std::shared_ptr<const security::User> user;
  std::set<std::string> decisions;
};

Converted FromPlain(const std::string& text) { return Converted(PlainAcl::Parse(text, "f").value().accounts); }

struct StoredEntry {
  std::string resource, decision;
  std::vector<std::string> actions = {"Sub"}, addresses = {};
  std::string policy = "Custom";
};

Converted FromStored(const std::vector<StoredEntry>& entries, int32_t version = 0) {
  nlohmann::json acl = {{"subject", "User:someone"}};
  for (const StoredEntry& one : entries) {
    const nlohmann::json entry = {
        {"resource", one.resource}, {"decision", one.decision}, {"actions", one.actions}, {"sourceIps", one.addresses}};
    acl["policies"].push_back({{"policyType", one.policy}, {"entries", nlohmann::json::array({entry})}});
  }
  const std::string policies = "[" + acl.dump() + "]";
  return Converted(
      AccountsOf("a", {R"([{"username":"someone","password":"hush-hush","userType":"Normal"}])", policies, version})
          .value());
}

TEST(PlainAclTest, AUserGoesOnCreatingTopicsAndGroupsByUse) { EXPECT_TRUE(FromPlain(kAccount).user->rights.create); }

TEST(PlainAclTest, EachPermissionWithEachDefaultGivesTheSameRefusals) {
  const std::vector<std::string> words = {"", "DENY", "PUB", "SUB", "PUB|SUB", "SUB|PUB"};
  const auto has = [](const std::string& word, const char* part) { return word.find(part) != word.npos; };
  for (const std::string& usual : words) {
    for (const std::string& own : words) {
      std::string text =
          absl::StrCat(kAccount, "    defaultTopicPerm: ", usual, "\n    defaultGroupPerm: ", usual, "\n");
      if (!own.empty()) absl::StrAppend(&text, "    topicPerms: [t=", own, "]\n    groupPerms: [g=", own, "]\n");
      SCOPED_TRACE(text);

      const security::Rights rights = FromPlain(text).user->rights;

      const std::string& counts = own.empty() ? usual : own;
      EXPECT_EQ(rights.MayPub("t"), has(counts, "PUB"));
      EXPECT_EQ(rights.MaySub("t"), has(counts, "SUB"));
      EXPECT_EQ(rights.MayUse("g"), has(counts, "SUB"));
      EXPECT_EQ(rights.MayPub("other"), has(usual, "PUB"));
      EXPECT_EQ(rights.MaySub("other"), has(usual, "SUB"));
      EXPECT_EQ(rights.MayUse("other"), has(usual, "SUB"));
      EXPECT_TRUE(rights.MayPub("RMQ_SYS_TRACE_TOPIC"));
      EXPECT_FALSE(rights.admin);
    }
  }
}

TEST(PlainAclTest, AllTopicsDoNotIncludeTheRetriesOfOtherGroups) {
  const Converted one = FromPlain(absl::StrCat(kAccount, "    defaultTopicPerm: PUB|SUB\n    groupPerms: [own=SUB]\n"));

  EXPECT_FALSE(one.user->rights.MaySub("%RETRY%other") || one.user->rights.MayPub("%RETRY%other"));
  EXPECT_TRUE(one.user->rights.MaySub("%DLQ%other") && one.user->rights.MayUse("own"));
  EXPECT_THAT(one.decisions, IsEmpty());
}

TEST(PlainAclTest, TheLastEntryCountsAndARetryTopicStandsForItsGroup) {
  const Converted one = FromPlain(absl::StrCat(
      kAccount, "    topicPerms: [a=PUB, a=DENY, b=DENY, b=PUB, '%RETRY%g=DENY']\n    groupPerms: [g=SUB]\n"));

  EXPECT_TRUE(!one.user->rights.MayPub("a") && one.user->rights.MayPub("b") && !one.user->rights.MayUse("g"));
}

TEST(PlainAclTest, AnAdministratorWithoutListsMayDoEverything) {
  const Converted one = FromPlain(absl::StrCat(kAccount, "    admin: true\n    defaultTopicPerm: DENY\n"));

  const security::Rights& rights = one.user->rights;
  EXPECT_TRUE(rights.admin && rights.MayPub("*") && rights.MaySub("*") && rights.MayUse("*") && !rights.service);
}

TEST(PlainAclTest, WhatCannotBeSaidIsADecisionAndGrantsNothing) {
  for (const auto& [lines, id] : std::map<std::string, std::string>{
           {"whiteRemoteAddress: '*'", "whiteRemoteAddress"},
           {"topicPerms: ['order*=PUB|SUB']", "name"},
           {"topicPerms: [订单=PUB]", "name"},
           {"topicPerms: [orders=pub]", "permission"},
           {"topicPerms: [orders=PUB | SUB]", "permission"},
           {"defaultTopicPerm: ALL", "permission"},
           {"admin: true\n    topicPerms: [other=PUB]", "admin"},
           {"defaultGroupPerm: SUB\n    groupPerms: [g=DENY]\n    topicPerms: ['%DLQ%g=SUB']", "dead-letters"},
           {"admin: false\n  - {accessKey: someone, secretKey: hush-hush, admin: true}", "twice"}}) {
    const Converted one = FromPlain(absl::StrCat(kAccount, "    ", lines, "\n"));

    EXPECT_THAT(one.decisions, ElementsAre("user:someone:" + id));
    EXPECT_FALSE(one.user->rights.MayPub("orders") || one.user->rights.MaySub("orders")) << lines;
  }
}

TEST(PlainAclTest, SecretsStayAsTheyAre) {
  for (const auto& [written, secret] : std::map<std::string, std::string>{{"1234567", "1234567"},
                                                                          {"'01234567'", "01234567"},
                                                                          {"a,b#c\\d\"e  # 密码", "a,b#c\\d\"e"},
                                                                          {"' *x: {y} '", " *x: {y} "},
                                                                          {"很长的密码一二三", "很长的密码一二三"}}) {
    const Converted one = FromPlain(absl::StrReplaceAll(kAccount, {{"hush-hush", written}}));

    EXPECT_EQ(one.user->secret, secret);
    EXPECT_THAT(one.decisions, IsEmpty());
  }
}

TEST(PlainAclTest, ASecretThatMayChangeOrThatFulmarRefusesIsADecision) {
  for (const auto& [written, id] : std::map<std::string, std::string>{{"01234567", "secretKey"},
                                                                      {"1_000_000", "secretKey"},
                                                                      {"123456.70", "secretKey"},
                                                                      {"2020-01-31", "secretKey"},
                                                                      {"hush", "refused"},
                                                                      {"hush\xc3\xdc\xc2\xeb", "refused"}})
    EXPECT_THAT(FromPlain(absl::StrReplaceAll(kAccount, {{"hush-hush", written}})).decisions,
                ElementsAre("user:someone:" + id));
}

TEST(PlainAclTest, ReadsTheSameUserHoweverTheFileWasSaved) {
  const std::string plain = absl::StrCat(kAccount, "    topicPerms:\n      - t=PUB\n");
  for (const std::string& text : std::vector<std::string>{
           "\xef\xbb\xbf" + plain, absl::StrReplaceAll(plain, {{"\n", "  \r\n"}}),
           absl::StrReplaceAll(plain, {{"\n", "\r"}}),
           absl::StrReplaceAll(plain, {{"\n", "  # 注释\n\n"}, {"=", " = "}}),
           "# \xd3\xc3\xbb\xa7\n---\n" + plain + "      -\n",
           "globalWhiteRemoteAddresses:\n" + plain + "dataVersion:\n- {counter: 1, timestamp: 2}\n"}) {
    const Converted one = FromPlain(text);

    EXPECT_TRUE(one.user->secret == "hush-hush" && one.user->rights.MayPub("t") && one.decisions.empty()) << text;
  }
}

TEST(PlainAclTest, WhatIsUnclearIsRefusedWithItsLineAndWithoutASecret) {
  for (const char* const line :
       {"    TopicPerms: [t=DENY]", "    topicPerms: t=PUB", "    topicPerms: [hush]", "    topicPerms: [{t: PUB}]",
        "    admin: hush", "    secretKey: hush", "    hush-hush: x", "\tadmin: true", "  - accessKey: other",
        "  - hush", "account: []"}) {
    const std::string said = PlainAcl::Parse(absl::StrCat(kAccount, line, "\n"), "f").status().ToString();

    EXPECT_THAT(said, AllOf(HasSubstr("f:4: "), Not(HasSubstr("hush")))) << line;
  }
  for (const char* const text : {"", "\xef\xbb\xbf# 用户\r\n", "accounts:\n", "{}"})
    EXPECT_THAT(PlainAcl::Parse(text, "f").status().ToString(), HasSubstr("f:1: the file is empty"));
}

TEST(StoredUsersTest, TheMostExactEntryCounts) {
  const Converted one = FromStored({{"Topic:*", "Allow"},
                                    {"Topic:hr-*", "Deny", {"All"}},
                                    {"Topic:a*", "Deny", {"Pub"}},
                                    {"Topic:ab", "Allow", {"Pub"}},
                                    {"Topic:news", "Deny", {"Sub"}, {}, "Default"},
                                    {"Group:g*", "Allow"}});

  const security::Rights& rights = one.user->rights;
  EXPECT_TRUE(rights.MaySub("news") && rights.MayPub("ab") && rights.MayUse("g1"));
  EXPECT_FALSE(rights.MaySub("hr-pay") || rights.MayPub("ac") || rights.MayUse("other"));
  EXPECT_THAT(one.decisions, IsEmpty());
}

TEST(StoredUsersTest, WhatCannotBeSaidIsADecisionAndGrantsNothing) {
  for (const auto& [id, entries] : std::map<std::string, std::vector<StoredEntry>>{
           {"sub", {{"Topic:*", "Allow"}, {"Topic:hr-*", "Deny"}, {"Topic:hr-news", "Allow"}}},
           {"sourceIps", {{"Topic:a", "Allow"}, {"Topic:hr-news", "Allow", {"Sub"}, {"10.0.0.0/8"}}}},
           {"actions", {{"Topic:hr-news", "Allow", {"Create"}}}}}) {
    const Converted one = FromStored(entries);

    EXPECT_THAT(one.decisions, ElementsAre("user:someone:" + id));
    EXPECT_FALSE(one.user->rights.MaySub("hr-news") || one.user->rights.admin);
  }
}

TEST(StoredUsersTest, ADenialThatEarlyVersionsLetAGrantOverruleIsADecision) {
  constexpr int32_t k533 = 479, k550 = 513;
  const std::vector<StoredEntry> prefixes = {{"Topic:hr-*", "Allow"}, {"Topic:hr-pay*", "Deny"}};
  const std::vector<StoredEntry> tie = {{"Group:g", "Allow"}, {"Group:g", "Deny"}};
  const std::vector<StoredEntry> others = {
      {"Topic:*", "Allow"}, {"Topic:hr-*", "Deny"}, {"Topic:a*", "Allow"}, {"Topic:ab", "Deny"}};

  EXPECT_THAT(FromStored(prefixes, k533).decisions, ElementsAre("user:someone:order"));
  EXPECT_THAT(FromStored(tie, k533).decisions, ElementsAre("user:someone:order"));
  EXPECT_THAT(FromStored(others, k533).decisions, IsEmpty());
  EXPECT_THAT(FromStored(prefixes, k550).decisions, IsEmpty());
}

TEST(StoredUsersTest, AddressesThatAllGrantsShareLimitTheUser) {
  const Converted one = FromStored({{"Topic:a", "Allow", {"Sub"}, {"10.0.0.0/8"}}, {"Topic:b", "Deny"}});

  EXPECT_TRUE(one.user->MayComeFrom(*security::ParseAddress("10.1.2.3")));
  EXPECT_FALSE(one.user->MayComeFrom(*security::ParseAddress("192.0.2.7")));
  EXPECT_THAT(one.decisions, IsEmpty());
}

TEST(StoredUsersTest, ADisabledUserStaysDisabled) {
  const char* const users =
      R"([{"username":"someone","password":"hush-hush","userType":"Super","userStatus":"disable"}])";

  EXPECT_FALSE(Converted(AccountsOf("a", {users, ""}).value()).user->enabled);
}

}  // namespace
}  // namespace fulmar::mirror
