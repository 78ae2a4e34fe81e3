#include "services/insight/message_problems.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"

namespace fulmar::insight {
namespace {

Summary SummaryAt(int64_t second, const std::vector<std::string>& shards) {
  Reports reports;
  for (const std::string& shard : shards)
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(shard, &reports.answers.emplace_back()));
  return Summarize(reports, absl::FromUnixSeconds(second));
}

Findings ProblemsAt(int64_t second, const std::vector<std::string>& shards) {
  Findings problems;
  AddMessageProblems(SummaryAt(second, shards), absl::FromUnixSeconds(second), problems);
  for (const v1::Finding& problem : problems) EXPECT_EQ(problem.text().find('{'), std::string::npos) << problem.text();
  return problems;
}

constexpr char kDroppingShard[] = R"(
  topics {name: "orders"} groups {name: "billing"} groups {name: "shipping"}
  losses {kind: DROPPED topic: "orders" messages: 5 last {seconds: 100}}
  losses {kind: DROPPED topic: "orders" group: "billing" messages: 5 last {seconds: 100}}
  losses {kind: DROPPED topic: "orders" group: "shipping" messages: 2 last {seconds: 100}})";

TEST(MessageProblemsTest, OneTopicThatDropsIsOneProblemForAllItsShardsAndGroups) {
  const Findings problems = ProblemsAt(110, {kDroppingShard, kDroppingShard});

  ASSERT_EQ(problems.size(), 1);
  EXPECT_EQ(problems[0].text(), "orders drops unconsumed messages when it is full: 10 so far, the last one 10 s ago.");
}

TEST(MessageProblemsTest, ALossThatIsOverIsNoProblemButStaysInTheFiguresOfItsGroup) {
  EXPECT_EQ(SummaryAt(700, {kDroppingShard}).groups[1].causes_size(), 1);

  const v1::GroupFigures later = SummaryAt(701, {kDroppingShard}).groups[1];

  EXPECT_TRUE(ProblemsAt(701, {kDroppingShard}).empty());
  EXPECT_EQ(later.causes_size(), 0);
  ASSERT_EQ(later.losses_size(), 1);
  EXPECT_EQ(later.losses(0).messages(), 2);
}

TEST(MessageProblemsTest, WhatSeveralProcessesRefuseAlikeIsOneProblem) {
  v1::GetClusterStatusResponse status;
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(R"(
    services {refusals {call: SEND topic: "t" reason: "FORBIDDEN" calls: 3 first {seconds: 90} client: "a"}}
    services {refusals {call: SEND topic: "t" reason: "FORBIDDEN" calls: 4 first {seconds: 80} client: "b"}})",
                                                            &status));
  Findings problems;

  AddRefusals(status, absl::FromUnixSeconds(100), problems);

  ASSERT_EQ(problems.size(), 1);
  EXPECT_EQ(problems[0].text(), "Sends to t are refused with FORBIDDEN: 7 in the last 20 s, for example from a.");
}

TEST(MessageProblemsTest, ManyCalmLossesNeitherFloodTheListNorHideASeriousOne) {
  std::string shard;
  for (int topic = 10; topic < 40; ++topic) {
    absl::StrAppend(&shard, "topics {name: '", topic, "'} losses {kind: ", topic == 39 ? "REMOVED" : "EXPIRED",
                    " topic: '", topic, "' group: 'g' messages: 1 last {seconds: 100}} ");
  }

  const Findings problems = ProblemsAt(100, {shard});

  ASSERT_EQ(problems.size(), 11);
  EXPECT_EQ(problems[0].code(), "removing");
  EXPECT_EQ(problems[10].arguments().at("problems"), "20");
}

TEST(FindingsTest, RefusalsArePartOfATopicThatIsFull) {
  Findings problems;
  problems.Add(FindingOf({"topic_full", v1::Finding::DEGRADED, "", ""}, {{"topic", "b"}}));
  problems.Add(FindingOf({"topic_full", v1::Finding::DEGRADED, "", ""}, {{"topic", "a"}}));
  problems.Add(
      FindingOf({"sends_refused", v1::Finding::DEGRADED, "", ""}, {{"topic", "a"}, {"reason", "TOO_MANY_REQUESTS"}}));

  SortAndFold(problems);

  EXPECT_EQ(problems[2].part_of(), 1);
}

TEST(FindingsTest, WhatFollowsFromALostMajorityIsAPartOfIt) {
  Findings problems;
  problems.Add(FindingOf(admin::MakeProblem("process_silent", {{"log", "a"}})));
  problems.Add(FindingOf(admin::MakeProblem("process_silent", {{"log", "b"}})));
  problems.Add(FindingOf(admin::MakeProblem("file_refused", {{"log", "a"}})));
  problems.Add(FindingOf(admin::MakeProblem("shard_without_majority", {{"log", "a"}})));

  SortAndFold(problems);

  std::vector<int> causes;
  for (const v1::Finding& problem : problems) causes.push_back(problem.has_part_of() ? problem.part_of() : -1);
  EXPECT_EQ(problems[0].code(), "shard_without_majority");
  EXPECT_EQ(causes, (std::vector<int>{-1, 0, -1, -1}));
}

}  // namespace
}  // namespace fulmar::insight
