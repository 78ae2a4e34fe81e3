// A subscription's filters outlast its members, and only other members or an operator can end them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/broker/testing/members_world.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class LastingFiltersTest : public testing::Test, public MembersWorld {
 protected:
  static ReceiveCommand Guest(const std::string& tags, ClientRef::Guest how = ClientRef::Guest::kLooks) {
    return {.client = {.client_id = "guest", .guest = how}, .filter = *Filter::Parse(FilterKind::kTag, tags)};
  }
  void Run(const std::string& client, const std::string& tags, absl::Duration time) {
    Pass(time, [&] { Get(By(client, tags)); });
  }
  // As the admin API does it. Without a subscription, this declares one.
  template <class Edit>
  void Change(Edit edit) {
    scheduler.RunFor(absl::Seconds(1));
    const index::SubscriptionDefinition* const stored = definitions.subscriptions.Find({"g", 900});
    index::SubscriptionDefinition wanted{
        .group = "g", .topic = "t", .topic_id = 900, .origin = index::SubscriptionOrigin::kOperator};
    if (stored != nullptr) wanted = *stored;
    edit(wanted);
    using Answer = absl::StatusOr<index::SubscriptionDefinition>;
    ASSERT_TRUE(Ask<Answer>([&](auto done) { definitions.PutSubscription(wanted, done); }).ok());
    scheduler.RunFor(absl::Seconds(1));
  }
  void SetFilters(const Bodies& declared) {
    Change([&](index::SubscriptionDefinition& it) {
      it.filters.clear();
      for (const std::string& tags : declared)
        it.filters.push_back({.wish = {.expression = tags}, .shards = {}, .is_declared = true});
      it.filters_set = clock.Now();
    });
  }
};

class IdleGroupTest : public LastingFiltersTest, public testing::WithParamInterface<index::TopicType> {
 protected:
  void SetUp() override {
    definitions.topics["t"].type = GetParam();
    Start();
  }
};
INSTANTIATE_TEST_SUITE_P(, IdleGroupTest, testing::Values(index::TopicType::kNormal, index::TopicType::kMixed));

TEST_P(IdleGroupTest, SingleCallsWithANarrowerFilterSkipNothingHoweverManyThereAre) {
  Get(By("service", "*"));
  scheduler.RunFor(absl::Hours(1));
  Put({"p1", "r1", "p2"});

  for (int day = 0; day < 8; ++day) {
    Get(By("curious", "r"));
    scheduler.RunFor(absl::Hours(1));
    if (day == 3) Crash();
  }

  EXPECT_THAT(Get(By("service", "*")), ElementsAre("p1", "p2"));
}

TEST_P(IdleGroupTest, ShortRunsOfAJobAddUpAndEndAFilterThatItHasDropped) {
  Get(By("job", "p || r"));
  shard->ClientTerminated({.client_id = "job"}, "g");
  Put({"r1"});

  for (int run = 0; run < 6; ++run) {
    scheduler.RunFor(absl::Hours(1));
    EXPECT_TRUE(run > 3 || Row().lag == 1) << "it has ended in run " << run;
    Run("job", "p", absl::Seconds(40));
    shard->ClientTerminated({.client_id = "job"}, "g");
  }

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(LastingFiltersTest, OnlyAnOperatorEndsTheFilterOfACallerWithoutASession) {
  const auto single_call = [](const std::string& tags) {
    return ReceiveCommand{.client = {.client_id = "one address", .has_no_session = true},
                          .filter = *Filter::Parse(FilterKind::kTag, tags)};
  };
  Start();
  Get(single_call("v"));
  Crash();
  Put({"v1", "m1"});
  Pass(absl::Hours(4), [&] { Get(single_call("m")); });
  Crash();
  Pass(absl::Minutes(10), [&] { Get(single_call("m")); });
  EXPECT_THAT(Get(single_call("v")), ElementsAre("v1"));

  Put({"v2"});
  SetFilters({});
  Beat("one address");
  Get(By("service", "m"));
  EXPECT_EQ(Row().lag, 0) << "other calls from its address have kept it";

  Get(single_call("v"));
  Put({"v3"});
  Get(single_call("m"));
  EXPECT_EQ(Row().lag, 1);
  SetFilters({});
  Get(single_call("m"));
  EXPECT_EQ(Row().lag, 0);
}

TEST_P(IdleGroupTest, AGuestSkipsNothingHoweverLongItStays) {
  Put({"p1", "r1", "p2"});

  EXPECT_THAT(Get(Guest("r")), ElementsAre("r1"));
  Pass(absl::Minutes(10), [&] { Get(Guest("r")); });

  EXPECT_THAT(Get(By("service", "p")), ElementsAre("p1", "p2"));
  EXPECT_EQ(Row().lag, 0);
}

TEST_P(IdleGroupTest, AGuestThatConsumesEndsNoFilter) {
  Get(By("service", "p || r"));
  scheduler.RunFor(absl::Minutes(5));
  Put({"p1", "r1", "p2"});

  Pass(absl::Minutes(10), [&] { Get(Guest("r", ClientRef::Guest::kConsumes)); });

  EXPECT_THAT(Get(By("service", "p || r")), ElementsAre("p1", "p2"));
}

TEST_P(IdleGroupTest, AGuestThatConsumesGivesTheGroupNoFirstFilter) {
  Put({"p1", "r1"});

  EXPECT_THAT(Get(Guest("r", ClientRef::Guest::kConsumes)), ElementsAre("r1"));

  EXPECT_THAT(Get(By("service", "*")), ElementsAre("p1"));
}

TEST_F(LastingFiltersTest, AScriptThatHasTheOnlyFilterSkipsWhatItDoesNotTake) {
  Start();
  SetFilters({"r"});
  Put({"p1", "r1"});

  EXPECT_THAT(Get(Guest("r", ClientRef::Guest::kConsumes)), ElementsAre("r1"));

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(LastingFiltersTest, AScriptIsRefusedUntilTheGroupKeepsItsMessages) {
  const ReceiveCommand script = Guest("r", ClientRef::Guest::kConsumes);
  Start();
  Put({"r1", "p1"});
  ASSERT_THAT(Get(By("service", "p")), ElementsAre("p1"));
  shard->ClientTerminated({.client_id = "service"}, "g");
  scheduler.RunFor(absl::Hours(1));

  EXPECT_THAT(std::string(Receive("t", "g", script).status().message()),
              testing::HasSubstr("subscription update g t --tag 'p || r'"));
  EXPECT_EQ(Row().lag, 0);

  SetFilters({"p || r"});
  EXPECT_THAT(Get(By("service", "p")), ElementsAre());
  EXPECT_THAT(Get(script), ElementsAre("r1"));
}

TEST_F(LastingFiltersTest, AGuestHoldsUpNoClassicMember) {
  Start();
  Classic member{.id = "m", .filter = "p", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Get(Guest("*"));
  Get(Guest("r"));

  Put({"r1", "p1"});

  EXPECT_THAT(Pull(member), ElementsAre("p1"));
}

TEST_F(LastingFiltersTest, AReaderWithoutAHeartbeatDoesNotWaitForEver) {
  Start();
  Get(By("old", "r"));
  scheduler.RunFor(absl::Hours(1));
  Put({"r1", "p1"});
  Classic reader{.id = "assigned", .filter = "p", .connection = 1};
  ASSERT_TRUE(Take(reader).ok());

  EXPECT_THAT(Pull(reader), IsEmpty());
  Pass(absl::Seconds(130), [&] { Pull(reader); });

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(LastingFiltersTest, AReaderThatHasStoppedPullingEndsNoFilterThroughItsOtherCalls) {
  Start();
  Get(By("old", "r"));
  scheduler.RunFor(absl::Hours(1));
  Put({"r1"});
  Classic reader{.id = "assigned", .filter = "p", .connection = 1};
  ASSERT_TRUE(Take(reader).ok());
  Pull(reader);

  Pass(absl::Minutes(10), [&] { Beat("assigned"); });

  EXPECT_THAT(Get(By("old", "r")), ElementsAre("r1"));
}

TEST_F(LastingFiltersTest, SettingThemEndsTheWaitForADepartedOneAtOnce) {
  Start();
  Get(By("old", "p || r"));
  scheduler.RunFor(absl::Hours(1));
  Put({"r1", "p1"});
  Classic member{.id = "m", .filter = "p", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  ASSERT_THAT(Pull(member), IsEmpty());

  SetFilters({});

  EXPECT_THAT(Pull(member), ElementsAre("p1"));
}

TEST_F(LastingFiltersTest, TheFilterOfAConnectedMemberEndsOnlyWithThatMember) {
  Start();
  Get(By("old", "p || r"));
  Get(By("new", "p"));

  SetFilters({"p"});
  Put({"r1"});
  Pass(absl::Minutes(10), [&] { Beat("old"), Get(By("new", "p")); });
  EXPECT_THAT(Get(By("old", "p || r")), ElementsAre("r1"));

  Put({"r2"});
  Run("new", "p", absl::Seconds(40));  // the old one counts as connected for 25 s
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(LastingFiltersTest, ALaterRolloutHasItsTwoMinutesAgain) {
  Start();
  Get(By("old", "p"));
  SetFilters({"p"});
  Get(By("new", "p || r"));
  Put({"r1"});

  Run("old", "p", absl::Seconds(100));
  Crash();
  Run("old", "p", absl::Seconds(100));

  EXPECT_THAT(Get(By("new", "p || r")), ElementsAre("r1"));
}

TEST_F(LastingFiltersTest, ADeclaredOneCountsWithoutAMemberUntilItIsReplaced) {
  Start();
  SetFilters({"p || r"});
  Put({"r1", "x1", "p1"});

  Run("service", "p", absl::Minutes(10));
  Crash();
  Run("service", "p", absl::Minutes(10));
  EXPECT_EQ(Row().lag, 1);

  SetFilters({"p"});
  Get(By("service", "p"));
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(LastingFiltersTest, ADeclaredOneKeepsNoMessageThatIsTooLargeForAllItsMembers) {
  definitions.groups["g"].retry.max_attempts = 1;
  Start();
  SetFilters({"p"});
  Put({"p" + std::string(4096, 'x')});
  ReceiveCommand small = By("service", "p");
  small.max_bytes = 1024;

  Pass(absl::Minutes(1), [&] { Get(small); });

  EXPECT_EQ(Row().balance.ended[index::Outcome::kDead], 1);
}

TEST_F(LastingFiltersTest, DeletingTheGroupEndsTheFilterOfAKilledMember) {
  definitions.groups.at("g").version = 0;  // below that of its deletion
  Start();
  const ReceiveCommand killed = By("killed", "r");
  shard->ClientStream(killed.client, +1);
  Get(killed);
  scheduler.RunFor(absl::Seconds(1));
  shard->ClientStream(killed.client, -1);

  definitions.DeleteGroup("g", [](const auto&) {});
  scheduler.RunFor(absl::Seconds(1));
  Put({"r1"});
  Get(By("next", "p"));

  EXPECT_EQ(Row().lag, 0);
}

}  // namespace
}  // namespace fulmar::broker
