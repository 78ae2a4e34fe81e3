#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "services/insight/findings.h"
#include "services/insight/summary.h"

namespace fulmar::insight {
namespace {

using testing::HasSubstr;
using testing::Not;

// Returns a reading with this lag, of a group that has finished one message a second for 50 s while no new ones came.
std::string Shrinking(int lag, const std::string& rest_of_backlog = "") {
  std::string text = absl::StrFormat("backlog {lag: %d oldest {seconds: 1} in_rate: 0 done_rate: 1 %s} course {", lag,
                                     rest_of_backlog);
  for (int seconds = 0; seconds <= 50; seconds += 5)
    absl::StrAppendFormat(&text, "seconds_ago: %d lag: %d finished: %d ", seconds, lag + seconds, seconds);
  return text + "} ";
}

std::string Holder(const std::string& id, int holds) {
  return absl::StrFormat("workers {client_id: '%s' holds: %d} ", id, holds);
}

std::string Owner(const std::string& id, int busy_queues) {
  return absl::StrFormat("workers {client_id: '%s' owns_queues: true busy_queues: %d} ", id, busy_queues);
}

// Returns what the registry makes at second 100 of one reading from each shard.
v1::GroupFigures FiguresOver(const std::vector<std::string>& readings) {
  Reports reports;
  for (const std::string& reading : readings) {
    const std::string text = absl::StrCat("groups {name: 'g' consumers: 1 readings {topic: 't' ", reading, "}}");
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &reports.answers.emplace_back()));
  }
  return Summarize(reports, absl::FromUnixSeconds(100), nullptr).groups.Get(0);
}

v1::Finding VerdictOver(const std::vector<std::string>& readings) {
  const v1::GroupFigures group = FiguresOver(readings);
  v1::Finding verdict = group.causes().empty() ? v1::Finding() : group.causes(0);
  EXPECT_THAT(verdict.text() + verdict.remedy(), Not(HasSubstr("{"))) << "an argument is missing";
  return verdict;
}

std::string LimitOver(const std::vector<std::string>& readings) {
  return std::string(ArgumentOf(VerdictOver(readings), "limit"));
}

TEST(PaceLimitsTest, TheMemberThatHoldsEverythingIsNamedAndNoMoreAreAdvised) {
  const v1::Finding verdict =
      VerdictOver({Shrinking(401, "in_flight: 401") + Holder("a", 0) + Holder("b", 401) + Holder("c", 0)});

  EXPECT_EQ(verdict.code(), "catching_up");
  EXPECT_THAT(verdict.text(), HasSubstr("The client b holds 401 of these messages. Members that have none: 2."));
  EXPECT_THAT(verdict.remedy(), HasSubstr("More consumers cannot help"));
}

TEST(PaceLimitsTest, AMemberThatWorksOnAnotherShardIsNotIdle) {
  const std::string shard = Shrinking(50, "in_flight: 50");

  EXPECT_EQ(LimitOver({shard + Holder("a", 50) + Holder("b", 0), shard + Holder("a", 50)}), "one_member");
  EXPECT_EQ(LimitOver({shard + Holder("a", 50) + Holder("b", 0), shard + Holder("b", 50)}), "all_delivered");
}

TEST(PaceLimitsTest, MoreConsumersHelpMembersThatAreFull) {
  const std::string full = Shrinking(500, "in_flight: 40") + Holder("a", 20) + Holder("b", 20);

  const v1::GroupFigures group = FiguresOver({full + "held_back: MEMBER_FULL"});

  ASSERT_EQ(group.causes_size(), 1);
  EXPECT_EQ(ArgumentOf(group.causes(0), "limit"), "members_busy");
  EXPECT_THAT(group.causes(0).remedy(), HasSubstr("More consumers help."));
  EXPECT_EQ(LimitOver({full}), "unknown");
}

TEST(PaceLimitsTest, MembersThatAreFullForAMomentNeedNoCause) {
  EXPECT_TRUE(FiguresOver({"backlog {lag: 500 oldest {seconds: 99}} held_back: MEMBER_FULL"}).causes().empty());
}

TEST(PaceLimitsTest, MoreClassicMembersHelpOnlyWhileOneHasSeveralQueuesWithALag) {
  const std::string two_busy = Shrinking(500) + "busy_queues: 2 ";

  EXPECT_EQ(LimitOver({two_busy + "queues: 2 " + Owner("a", 1) + Owner("b", 1) + Owner("c", 0)}), "queues");
  EXPECT_EQ(LimitOver({two_busy + "queues: 8 " + Owner("a", 1) + Owner("b", 1)}), "queues");
  EXPECT_EQ(LimitOver({two_busy + "queues: 8 " + Owner("a", 2) + Owner("b", 0)}), "members_with_queues");
  EXPECT_EQ(LimitOver({two_busy + "queues: 2 " + Owner("a", 2) + Holder("b", 1)}), "unknown");
}

TEST(PaceLimitsTest, TheQueuesOfAllShardsCount) {
  const std::string shard = Shrinking(500) + "queues: 2 busy_queues: 2 ";

  EXPECT_EQ(LimitOver({shard + Owner("a", 2) + Owner("b", 0), shard + Owner("a", 0) + Owner("b", 2)}),
            "members_with_queues");
}

TEST(PaceLimitsTest, MoreConsumersAreNotRuledOutForKeysWhoseMessagesMayLackThreads) {
  const v1::GroupFigures group = FiguresOver(
      {Shrinking(500, "in_flight: 4") + Holder("a", 4) + "held_back: MEMBER_FULL held_back: KEYS_AT_LIMIT"});

  ASSERT_EQ(group.causes_size(), 2);
  EXPECT_EQ(ArgumentOf(group.causes(0), "limit"), "keys");
  EXPECT_EQ(group.causes(1).code(), "keys_at_limit");
  for (const v1::Finding& cause : group.causes()) {
    EXPECT_THAT(cause.remedy(), HasSubstr("a consumer holds more messages than it has threads"));
    EXPECT_THAT(cause.remedy(), Not(HasSubstr("cannot help")));
  }
}

TEST(PaceLimitsTest, TheTimeAgreesWithTheRatesThatAreShownAfterThePaceHasChanged) {
  const auto seconds_with = [](const std::string& rates, const std::string& rest = "") {
    const v1::Finding verdict = VerdictOver({absl::StrCat(
        "backlog {lag: 440 oldest {seconds: 1} ", rates, "} course {seconds_ago: [0, 5, 10, 15, 20, 25, 30] ",
        "lag: [440, 475, 510, 545, 580, 2000, 3740] finished: [0, 35, 70, 105, 140, 1560, 3300]} ", rest)});
    return verdict.code() == "catching_up" ? std::string(ArgumentOf(verdict, "seconds")) : verdict.code();
  };

  EXPECT_EQ(seconds_with("in_rate: 0 done_rate: 7"), "63");
  EXPECT_EQ(seconds_with("in_rate: 5 done_rate: 7"), "220");
  EXPECT_EQ(seconds_with("in_rate: 7 done_rate: 7"), "measuring");
  EXPECT_EQ(seconds_with("in_rate: 900 done_rate: 7", "selects_channels: true"), "63");
}

TEST(PaceLimitsTest, AnOrderLimitsThePaceOnlyIfNoMessageGroupWaitsForAConsumer) {
  EXPECT_EQ(LimitOver({Shrinking(500, "in_flight: 1 waiting_in_order: 499") + Holder("a", 1)}), "order");
  EXPECT_EQ(LimitOver({Shrinking(500, "in_flight: 5 waiting_in_order: 495") + Holder("a", 5) + Holder("b", 0)}),
            "order");
  EXPECT_EQ(LimitOver({Shrinking(9000, "in_flight: 20 waiting_in_order: 8900") + Holder("a", 20)}), "unknown");
}

TEST(PaceLimitsTest, NoConsumersAreAdvisedThatWouldGetNothing) {
  EXPECT_EQ(LimitOver({Shrinking(500) + "is_broadcast: true"}), "broadcast");
  EXPECT_EQ(LimitOver({Shrinking(500) + "selects_channels: true"}), "channels");
  EXPECT_EQ(LimitOver({Shrinking(500) + "held_back: TOO_MANY_OUT"}), "held_back");
}

TEST(PaceLimitsTest, SuspectsAreCountedOnAllShardsAndTheSlowestShardGivesTheirTime) {
  const std::string many = Shrinking(380) + "suspects: 380 suspect_seconds: 40";

  const v1::GroupFigures group = FiguresOver({Shrinking(1), many, Shrinking(9) + "suspects: 9 suspect_seconds: 7"});

  ASSERT_EQ(group.causes_size(), 1) << "a second time would contradict it";
  EXPECT_THAT(group.causes(0).text(), HasSubstr("left: 389. Without another crash, they need about 40 s."));
  EXPECT_THAT(VerdictOver({many, Shrinking(9) + "suspects: 9"}).text(), testing::EndsWith("left: 389."));
  EXPECT_THAT(VerdictOver({Shrinking(9) + "suspects: 9", many}).text(), testing::EndsWith("left: 389."));
}

TEST(PaceLimitsTest, NoConsumersAreAdvisedForALagOfSuspects) {
  const std::string waits = "backlog {lag: 40 oldest {seconds: 1} done_rate: 1} ";

  EXPECT_EQ(LimitOver({waits + "suspects: 39"}), "");
  EXPECT_EQ(LimitOver({waits + "suspects: 2"}), "unknown");
}

TEST(PaceLimitsTest, TheBusiestKeysAreSummedOverTheShards) {
  const v1::GroupFigures group =
      FiguresOver({"keys {key: 'a' waiting: 9} keys {key: 'b' waiting: 5 at_work: 1}", "keys {key: 'b' waiting: 5}"});

  ASSERT_EQ(group.readings(0).keys_size(), 2);
  EXPECT_EQ(group.readings(0).keys(0).key(), "b");
  EXPECT_EQ(group.readings(0).keys(0).waiting(), 10);
  EXPECT_EQ(group.readings(0).keys(0).at_work(), 1);
}

}  // namespace
}  // namespace fulmar::insight
