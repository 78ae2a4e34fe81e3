#include "services/insight/lag_causes.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "services/broker/api/hold_back.h"

namespace fulmar::insight {
namespace {

// At second 100, for a group with one consumer and this reading.
std::string CauseOf(const std::string& reading) {
  v1::GroupFigures group;
  group.set_consumers(1);
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(reading, group.add_readings()));
  *group.mutable_backlog() = group.readings(0).backlog();
  const std::vector<v1::Finding> causes = CausesOfLag(group, absl::FromUnixSeconds(100));
  if (causes.empty()) return "none";
  EXPECT_EQ((causes[0].text() + causes[0].remedy()).find('{'), std::string::npos) << "an argument is missing";
  return causes[0].code();
}

TEST(LagCausesTest, MessagesOnTheirWayNeedNoCause) {
  EXPECT_EQ(CauseOf("backlog {lag: 9 in_flight: 9 oldest {seconds: 99}} obstacle {attempt: 1 out_since {seconds: 99}}"),
            "none");
}

TEST(LagCausesTest, ConsumersAreNotSaidToHangWhereTheirFiltersDiffer) {
  v1::GroupFigures group;
  group.set_consumers(1);
  group.add_differences("filters in t: 'a' (one); 'b' (two)");
  for (const char* const topic : {"t", "u"}) {
    v1::Reading& reading = *group.add_readings();
    ASSERT_TRUE(
        google::protobuf::TextFormat::ParseFromString("backlog {lag: 9 oldest {seconds: 1} done_rate: 0}", &reading));
    reading.set_topic(topic);
  }
  group.mutable_readings(0)->set_filters_differ(true);

  const std::vector<v1::Finding> causes = CausesOfLag(group, absl::FromUnixSeconds(100));

  ASSERT_EQ(causes.size(), 3U);
  EXPECT_EQ(causes[0].code(), "waits_for_member");
  EXPECT_EQ(causes[1].code(), "stalled");
}

TEST(LagCausesTest, AnotherNoteDoesNotHideThatAGroupIsNotJudgedYet) {
  google::protobuf::RepeatedPtrField<v1::GroupFigures> groups;
  v1::GroupFigures& group = *groups.Add();
  group.add_causes()->set_code("retries");
  EXPECT_FALSE(FirstUnjudged(groups).has_value());

  group.add_causes()->set_code("measuring");

  EXPECT_EQ(FirstUnjudged(groups).value_or(v1::Finding()).code(), "measuring");
}

TEST(LagCausesTest, MembersThatDifferAreNotCalledSlow) {
  v1::GroupFigures group;
  group.set_consumers(1);
  group.add_differences("filters in t: 'a' (one); 'b' (two)");
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
      "topic: 't' filters_differ: true backlog {lag: 9 oldest {seconds: 1} in_rate: 2 done_rate: 1}",
      group.add_readings()));

  EXPECT_EQ(CausesOfLag(group, absl::FromUnixSeconds(100)).at(0).code(), "waits_for_member");
}

// Over 50 seconds, the group has finished one message a second, and its lag was `before`.
std::string CourseText(int lag, int before) {
  std::string text = "course {";
  for (int point = 0; point <= 10; ++point)
    absl::StrAppendFormat(&text, "seconds_ago: %d lag: %d finished: %d ", 5 * point, lag + (before - lag) * point / 10,
                          5 * point);
  return text + "} ";
}

TEST(LagCausesTest, TheCourseExplainsOldMessages) {
  const std::string moves = "backlog {lag: 90 oldest {seconds: 1} in_rate: 5 done_rate: 4} ";

  EXPECT_EQ(CauseOf("backlog {lag: 9 oldest {seconds: 1}}"), "measuring");
  EXPECT_EQ(CauseOf("backlog {lag: 9 oldest {seconds: 1} in_rate: 5 done_rate: 0}"), "stalled");
  EXPECT_EQ(CauseOf(moves), "measuring");
  EXPECT_EQ(CauseOf(moves + CourseText(90, 50)), "too_slow");
  EXPECT_EQ(CauseOf("backlog {lag: 90 oldest {seconds: 1} in_rate: 0.1 done_rate: 1} " + CourseText(90, 135)),
            "catching_up");
  EXPECT_EQ(CauseOf(moves + CourseText(90, 135)), "measuring") << "the rates contradict the course";
  EXPECT_EQ(CauseOf("backlog {lag: 90 oldest {seconds: 1} in_rate: 5} " + CourseText(90, 50)), "too_slow");
  EXPECT_EQ(CauseOf(moves + "throttled: true"), "quota");
}

TEST(LagCausesTest, ConsumersAreNotSaidToHangWhileTheShardHoldsTheirMessagesBack) {
  EXPECT_EQ(CauseOf("backlog {lag: 9 oldest {seconds: 1} done_rate: 0} held_back: EARLIER_SHARD"), "waits_for_shard");
  EXPECT_EQ(
      CauseOf("backlog {lag: 9 oldest {seconds: 1} in_rate: 5 done_rate: 4} held_back: SUSPECT " + CourseText(9, 9)),
      "behind");
  EXPECT_EQ(CauseOf("backlog {lag: 0} held_back: EARLIER_SHARD"), "none");
  EXPECT_EQ(CauseOf("backlog {lag: 9 oldest {seconds: 1} done_rate: 0} held_back: 99"), "stalled");
}

TEST(LagCausesTest, AWaitIsOnlyANoteUntilTheGroupStalls) {
  const auto severity_of = [](const std::string& backlog) {
    v1::GroupFigures group;
    group.set_consumers(1);
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(backlog + " held_back: START", group.add_readings()));
    return CausesOfLag(group, absl::FromUnixSeconds(100)).at(0).severity();
  };
  EXPECT_EQ(severity_of("backlog {lag: 9 oldest {seconds: 99} done_rate: 0}"), v1::Finding::NOTE);
  EXPECT_EQ(severity_of("backlog {lag: 9 oldest {seconds: 1} done_rate: 0}"), v1::Finding::DEGRADED);
}

TEST(LagCausesTest, EveryReasonOfTheShardHasWords) {
  using broker::HoldBack;
  EXPECT_EQ(static_cast<int>(HoldBack::kLast), v1::Reading::HoldBack_MAX);
  for (int reason = 1; reason <= v1::Reading::HoldBack_MAX; ++reason) {
    if (reason == v1::Reading::MEMBER_FULL) continue;  // PaceLimitsTest has its words.
    const bool has_own_field = reason == v1::Reading::SUSPENDED || reason == v1::Reading::GROUP_QUOTA;
    EXPECT_EQ(CauseOf("backlog {lag: 1} held_back: " + std::to_string(reason)) == "none", has_own_field) << reason;
  }
}

TEST(LagCausesTest, TheOldestDeliveryExplainsWhatWaitsForIt) {
  EXPECT_EQ(CauseOf("backlog {lag: 9 waiting_retry: 1 waiting_in_order: 8} obstacle {attempt: 3}"), "blocked");
  EXPECT_EQ(CauseOf("backlog {lag: 9 waiting_retry: 9} obstacle {attempt: 1}"), "retries");
}

std::string FallsBehind() {
  return "backlog {lag: 120 oldest {seconds: 40} in_rate: 2 done_rate: 1.5} " + CourseText(120, 100);
}

TEST(LagCausesTest, AGroupWithoutChannelsIsToldSoWithoutALag) {
  EXPECT_EQ(CauseOf("held_back: NO_CHANNELS"), "no_channels");
  EXPECT_EQ(CauseOf("backlog { lag: 5 } held_back: SUBSCRIBER_VANISHED"), "subscriber_vanished");
  EXPECT_EQ(CauseOf("held_back: TOO_MANY_OUT"), "none");
}

TEST(LagCausesTest, AGroupIsNotMeasuredAgainstChannelsThatItDoesNotRead) {
  EXPECT_EQ(CauseOf(FallsBehind()), "too_slow");
  EXPECT_EQ(CauseOf(FallsBehind() + " selects_channels: true"), "behind");
}

std::string FrontText(const char* kind, const char* client, int stored, int since) {
  return absl::StrFormat(
      "fronts {kind: %s message {client_id: '%s' stored {seconds: %d}} messages: 30 since {seconds: %d} has_queued: "
      "%s} ",
      kind, client, stored, since, since - stored > 7 ? "true" : "false");
}

TEST(LagCausesTest, AFrontThatStandsIsNamedHoweverWellTheOthersMove) {
  const std::string others = FallsBehind() + FrontText("HELD", "busy", 60, 99);

  EXPECT_EQ(CauseOf(others), "too_slow");
  EXPECT_EQ(CauseOf(others + FrontText("HELD", "a", 40, 40)), "unacknowledged");
  EXPECT_EQ(CauseOf(others + FrontText("HELD", "", 40, 40)), "left_behind");
  EXPECT_EQ(CauseOf(others + FrontText("FETCHED", "a", 40, 40)), "queue_stuck");
  EXPECT_EQ(CauseOf(others + FrontText("UNREAD", "", 40, 40)), "queue_unread");
}

TEST(LagCausesTest, MembersAreNotBlamedForAQueueWhoseLeaderIsNew) {
  const std::string unread = "fronts {kind: UNREAD message {stored {seconds: 70}} since {seconds: 70} ";
  const std::string stands = "backlog {lag: 60 oldest {seconds: 70} in_rate: 2 done_rate: 0} ";

  EXPECT_EQ(CauseOf(stands + unread + "has_new_leader: true}"), "new_leader");
  EXPECT_EQ(CauseOf(stands + unread + "}"), "stalled");
  EXPECT_EQ(CauseOf(FallsBehind() + unread + "has_new_leader: true}" + unread + "}"), "queue_unread");
}

TEST(LagCausesTest, ReceiversMayLeaveAShardUnreadOnlyWhileTheyAreBehindElsewhere) {
  const auto unread = [](int messages) {
    return absl::StrFormat("fronts {kind: UNREAD stands_for_shard: true messages: %d since {seconds: 60}}", messages);
  };

  EXPECT_EQ(CauseOf(FallsBehind() + unread(60)), "too_slow");
  EXPECT_EQ(CauseOf(FallsBehind() + unread(118)), "queue_unread");
  const std::string end_of_batch = "fronts {kind: HELD message {out_since {seconds: 65}} since {seconds: 99}} ";
  EXPECT_EQ(CauseOf(FallsBehind() + end_of_batch + unread(118)), "too_slow");
  EXPECT_EQ(CauseOf("backlog {lag: 120 in_flight: 8 oldest {seconds: 40} done_rate: 0} " +
                    FrontText("HELD", "a", 40, 99) + unread(60)),
            "measuring");
}

TEST(LagCausesTest, NobodyIsBlamedWhileAShardDoesNotAnswer) {
  v1::GroupFigures group;
  group.set_consumers(1);
  const std::string unread = "fronts {kind: UNREAD stands_for_shard: true messages: 118 since {seconds: 60}}";
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(FallsBehind() + unread, group.add_readings()));
  group.set_incomplete(true);

  EXPECT_EQ(CausesOfLag(group, absl::FromUnixSeconds(100)).at(0).code(), "measuring");
}

TEST(LagCausesTest, OneRetryDoesNotHideThatAGroupIsTooSlow) {
  const std::string buffered = "backlog {lag: 120 in_flight: 110 oldest {seconds: 40} in_rate: 2 done_rate: 1.5} ";

  EXPECT_EQ(CauseOf(buffered + CourseText(120, 100) + "obstacle {attempt: 2 out_since {seconds: 99}}"), "too_slow");
}

TEST(LagCausesTest, AMemberThatTakesItsQueuesInTurnIsSlowUntilItLeavesOneOut) {
  const std::string moving = FallsBehind() + FrontText("FETCHED", "a", 45, 99);

  EXPECT_EQ(CauseOf(moving + FrontText("FETCHED", "a", 40, 60)), "too_slow");
  EXPECT_EQ(CauseOf(moving + FrontText("FETCHED", "a", 40, 40)), "queue_stuck");
}

TEST(LagCausesTest, TheFrontsOfAMemberThatFinishesNothingDoNotExcuseEachOther) {
  EXPECT_EQ(CauseOf(FallsBehind() + FrontText("FETCHED", "a", 40, 65) + FrontText("FETCHED", "a", 41, 66)),
            "queue_stuck");
}

TEST(LagCausesTest, ARefusalTakesThePlaceOfTheCausesThatBlameConsumersOfItsTopic) {
  v1::GroupFigures group;
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(R"(
    name: "g" consumers: 1
    causes {code: "queue_stuck" arguments {key: "topic" value: "t"}}
    causes {code: "queue_stuck" arguments {key: "topic" value: "u"}})",
                                                            &group));
  std::vector<v1::Finding> refusals(2);
  refusals[0].mutable_arguments()->insert({{"group", "another"}, {"topic", "u"}});
  refusals[1].mutable_arguments()->insert({{"group", "g"}, {"topic", "t"}});
  refusals[1].set_code("receives_refused");

  ASSERT_TRUE(MayBeRefused(group));
  ExplainByRefusals(refusals, group);

  ASSERT_EQ(group.causes_size(), 2);
  EXPECT_EQ(group.causes(0).code(), "receives_refused");
  EXPECT_EQ(group.causes(1).arguments().at("topic"), "u");
}

TEST(LagCausesTest, ConsumersThatKeepUpBesideAFailingMessageAreNotSlow) {
  EXPECT_EQ(
      CauseOf("backlog {lag: 20 waiting_retry: 1 oldest {seconds: 1} in_rate: 5 done_rate: 5} obstacle {attempt: 3}"),
      "retries");
}

TEST(LagCausesTest, OneFailingMessageDoesNotHideThatConsumersAreTooSlow) {
  EXPECT_EQ(
      CauseOf("backlog {lag: 900 waiting_retry: 1 oldest {seconds: 1} in_rate: 5 done_rate: 4} obstacle {attempt: 3}" +
              CourseText(900, 860)),
      "too_slow");
}

// At second 100, for a group with one consumer and these readings.
std::vector<v1::Finding> CausesIn(const std::string& readings) {
  v1::GroupFigures group;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString("consumers: 1 " + readings, &group));
  return CausesOfLag(group, absl::FromUnixSeconds(100));
}

bool NeedsAttention(const std::string& readings) {
  const std::vector<v1::Finding> causes = CausesIn(readings);
  return !causes.empty() && causes[0].severity() != v1::Finding::NOTE;
}

TEST(LagCausesTest, WhatAConsumerHoldsIsCountedOnAllShardsAndInAllTopics) {
  const std::string held = FrontText("HELD", "a", 40, 40);

  const std::vector<v1::Finding> causes =
      CausesIn("readings {" + held + held + FrontText("HELD", "b", 99, 99) + "} readings {" + held + "}");

  EXPECT_EQ(causes.at(0).arguments().at("messages"), "90");
}

TEST(LagCausesTest, ConsumersThatAskNoMoreAreNamed) {
  const auto text_at = [](int done_rate) {
    return CausesIn(absl::StrFormat("readings {backlog {lag: 9 oldest {seconds: 1} done_rate: %d} readers: 'frozen' "
                                    "fronts {kind: UNREAD last_reader: 'frozen' since {seconds: 1}}}",
                                    done_rate))
        .at(0)
        .text();
  };

  EXPECT_NE(text_at(0).find("The consumers of this topic: frozen."), std::string::npos) << text_at(0);
  EXPECT_NE(text_at(1).find("The client frozen has read it last"), std::string::npos) << text_at(1);
}

TEST(LagCausesTest, ConsumersAreNotSaidToHangOnRetriesThatNoneOfThemReads) {
  EXPECT_EQ(CauseOf("topic: '%RETRY%g' has_no_member: true backlog {lag: 2 oldest {seconds: 1} done_rate: 0}"),
            "retries_unread");
}

TEST(LagCausesTest, AfterASkipThatDidNotHelpNoMessageIsBlamed) {
  const v1::Finding cause = CausesIn(
                                "readings {backlog {lag: 50} fronts {kind: FETCHED message {client_id: 'a' offset: -1} "
                                "since {seconds: 70}}}")
                                .at(0);

  EXPECT_EQ(cause.code(), "stuck_after_skip");
  EXPECT_FALSE(cause.has_obstacle());
  EXPECT_EQ(cause.remedy().find("group skip"), std::string::npos);
}

TEST(LagCausesTest, ANewLeaderDoesNotSayThatNobodySubscribes) {
  const std::string waits = "has_no_member: true backlog {lag: 9 oldest {seconds: 1} done_rate: 0} ";

  EXPECT_EQ(CauseOf(waits + "fronts {kind: UNREAD has_new_leader: true}"), "new_leader");
  EXPECT_EQ(CauseOf(waits + "fronts {kind: UNREAD}"), "not_subscribed");
}

TEST(LagCausesTest, AGroupThatKeepsUpNearItsQuotaHasNoCause) {
  const std::string near = "backlog {lag: 2 oldest {seconds: 99} in_rate: 8 done_rate: 8} throttled: true ";

  EXPECT_EQ(CauseOf(near), "none");
  EXPECT_EQ(CauseOf(near + "held_back: GROUP_QUOTA"), "quota");
}

TEST(LagCausesTest, AGroupThatFinishesMoreThanComesIsNotCalledSlow) {
  EXPECT_EQ(CauseOf("backlog {lag: 90 oldest {seconds: 1} in_rate: 0 done_rate: 1} " + CourseText(90, 50)), "behind");
}

TEST(LagCausesTest, NamesInCommandsAreQuotedForTheShell) {
  const v1::Finding cause = CausesIn("readings {group: 'a|b' " + FrontText("HELD", "it\\'s", 40, 40) + "}").at(0);

  EXPECT_NE(cause.text().find("client it's has"), std::string::npos) << cause.text();
  EXPECT_NE(cause.remedy().find(R"(deliver-now 'a|b' --client='it'\''s'`)"), std::string::npos) << cause.remedy();
}

TEST(LagCausesTest, AFewRetriesNeedNoAttentionUntilOneFails) {
  const std::string waits = "readings {backlog {lag: 2 waiting_retry: 1 oldest {seconds: 70} done_rate: 4} ";

  EXPECT_FALSE(NeedsAttention(waits + "obstacle {attempt: 1}}"));
  EXPECT_FALSE(NeedsAttention(waits + "obstacle {attempt: 2 out_since {seconds: 99}}}"));
  EXPECT_TRUE(NeedsAttention(waits + "obstacle {attempt: 2}}"));
}

TEST(LagCausesTest, AFewMessagesThatClassicConsumersHandBackNeedNoAttention) {
  const std::string moves = "readings {backlog {done_rate: 4}} ";
  const std::string one = "readings {topic: '%RETRY%g' backlog {lag: 1 waiting_retry: 1}}";

  EXPECT_FALSE(NeedsAttention(moves + one));
  EXPECT_TRUE(NeedsAttention(one));
  EXPECT_TRUE(NeedsAttention(moves + "readings {topic: '%RETRY%g' backlog {lag: 40 waiting_retry: 40}}"));
}

TEST(LagCausesTest, WhatClassicConsumersHandBackIsNamedByItsOwnTopic) {
  const std::vector<v1::Finding> causes = CausesIn(
      "readings {topic: '%RETRY%g' backlog {lag: 40 waiting_retry: 40}} readings {topic: 't' retries {lag: 40}}");

  EXPECT_EQ(causes.at(0).arguments().at("topic"), "t");
}

TEST(LagCausesTest, AMemberThatFailsEverythingIsNamedOnceAndInPlaceOfItsRetries) {
  const std::vector<v1::Finding> causes = CausesIn(
      "readings {topic: '%RETRY%g' backlog {lag: 40 waiting_retry: 40}} readings {topic: 't' retries {lag: 40} "
      "failing {shard: 'a' client_id: 'broken' messages: 20} failing {shard: 'b' client_id: 'broken' messages: 20}}");

  ASSERT_EQ(causes.size(), 1U);
  EXPECT_EQ(causes[0].code(), "member_fails");
  EXPECT_EQ(causes[0].arguments().at("client"), "broken");
  EXPECT_EQ(causes[0].text().find('{'), std::string::npos);
}

TEST(LagCausesTest, AFewMessagesMayTimeOutWhileTheRestMoves) {
  const auto held = [](int lag, int received, int since) {
    return absl::StrFormat(
        "readings {backlog {lag: %d oldest {seconds: %d} done_rate: 4} fronts {kind: HELD message {client_id: 'a' "
        "attempt: 1 out_since {seconds: %d}} since {seconds: %d}}}",
        lag, received, received, since);
  };

  EXPECT_FALSE(NeedsAttention(held(4, 72, 72)));
  EXPECT_TRUE(NeedsAttention(held(40, 72, 72)));
  EXPECT_TRUE(NeedsAttention(held(4, 30, 30)));
  EXPECT_TRUE(NeedsAttention(held(4, 97, 72))) << "it was stuck before it got this message";
}

TEST(LagCausesTest, AGroupThatHasJustGotItsFirstMessagesHasNotStalled) {
  EXPECT_EQ(CauseOf("backlog {lag: 900 oldest {seconds: 1} done_rate: 0} " + FrontText("FETCHED", "a", 1, 97)),
            "measuring");
}

TEST(LagCausesTest, AGroupWhoseLagGrowsDoesNotKeepUp) {
  EXPECT_EQ(CauseOf("backlog {lag: 14 oldest {seconds: 88} in_rate: 1.3 done_rate: 1} " + CourseText(14, 0)),
            "falling_behind");
  EXPECT_EQ(CauseOf("backlog {lag: 20 oldest {seconds: 95} in_rate: 3.9 done_rate: 2.9}"), "none");
}

}  // namespace
}  // namespace fulmar::insight
