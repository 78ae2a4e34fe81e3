#include "services/fulmar/secure/plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace fulmar::secure {
namespace {

Plan PlanOfThree() { return *Plan().With({.machines = {"A.example", "10.0.0.6:7000", "fd00:0::7"}, .names = {"::2"}}); }

TEST(PlanTest, ItIsReadAsItWasWritten) {
  const Plan read = *Plan::Parse(PlanOfThree().Text(), "plan");

  EXPECT_EQ(read.Peers(), R"(["1@a.example:8081", "2@10.0.0.6:7000", "3@[fd00::7]:8081"])");
  EXPECT_THAT(read.names, ::testing::ElementsAre("::2"));
}

TEST(PlanTest, KnownMachinesKeepTheirIdsInAnyOrderAndSpelling) {
  const Plan plan = *PlanOfThree().With({.machines = {"d", "[fd00::7]:8081", "10.0.0.6", "a.EXAMPLE"}});

  EXPECT_EQ(plan.Peers(), R"(["1@a.example:8081", "2@10.0.0.6:7000", "3@[fd00::7]:8081", "4@d:8081"])");
}

TEST(PlanTest, AListWithACorrectedMachineAddsNoFourthPeer) {
  const auto plan = PlanOfThree().With({.machines = {"a.example", "10.0.0.6", "fd00::8"}});

  EXPECT_THAT(std::string(plan.status().message()), ::testing::HasSubstr("--replace fd00::7"));
  EXPECT_TRUE(PlanOfThree().With({.machines = {"a.example", "10.0.0.6", "fd00::8"}, .replaced = "fd00::7"}).ok());
}

TEST(PlanTest, ALifetimeHoldsForLaterRuns) {
  const Plan read = *Plan::Parse(PlanOfThree().With({.days = 825})->Text(), "plan");

  EXPECT_EQ(read.With({.names = {"b"}})->days, 825);
}

TEST(PlanTest, NoIdIsUsedTwice) {
  const Plan replaced = *PlanOfThree().With({.machines = {"d"}, .replaced = "fd00::7"});

  const Plan plan = *replaced.With({.machines = {"fd00::7"}, .replaced = "d"});

  EXPECT_EQ(plan.Peers(), R"(["1@a.example:8081", "2@10.0.0.6:7000", "5@[fd00::7]:8081"])");
}

TEST(PlanTest, WithoutMachinesItHasThisOne) { EXPECT_EQ(Plan().With({})->machines.at(0).address.host, OwnHost()); }

TEST(PlanTest, WhatCannotBeAPeerIsRefused) {
  for (const char* const machine : {"", "..", "a/b", "a,DNS:b", "a b", "$(a)", "-a", "*.example", "10.0.0.256",
                                    "0.0.0.0", "::", "a:0", "a:65536", "4@a:8081", "10.0.0.6:7001", "localhost"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(PlanOfThree().With({.machines = {machine}}).status())) << machine;
  }
}

TEST(PlanTest, AReplacementNeedsAKnownPeerAndOneNewMachine) {
  EXPECT_FALSE(PlanOfThree().With({.machines = {"d"}, .replaced = "e"}).ok());
  EXPECT_FALSE(PlanOfThree().With({.replaced = "a.example"}).ok());
  EXPECT_FALSE(PlanOfThree().With({.machines = {"d", "e"}, .replaced = "a.example"}).ok());
  EXPECT_FALSE(Plan().With({.machines = {"a"}})->With({.machines = {"b"}, .replaced = "a"}).ok());
}

TEST(PlanTest, ADamagedFileIsNamedWithItsLine) {
  for (const char* const text : {"text", "machines: a", "machines: [a]", "machines: [[]]", "names: [a/b]", "more: []"})
    EXPECT_THAT(std::string(Plan::Parse(text, "plan").status().message()), ::testing::StartsWith("plan:1")) << text;
}

}  // namespace
}  // namespace fulmar::secure
