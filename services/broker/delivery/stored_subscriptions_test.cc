// What one shard reports to the offset service, and what it does with the subscriptions that it finds there.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/broker/testing/members_world.h"
#include "services/log/testing/plain_copy.h"

namespace fulmar::broker {
namespace {

using index::SubscriptionDefinition;
using testing::ElementsAre;
using testing::IsEmpty;

class StoredSubscriptionsTest : public testing::Test, public MembersWorld {
 protected:
  StoredSubscriptionsTest() { definitions.topics["t"].shards = {"shard-a", "shard-b"}; }

  // Once all reports have arrived. Nullopt: there is none.
  std::optional<SubscriptionDefinition> Stored() {
    scheduler.RunFor(absl::Seconds(2));
    const SubscriptionDefinition* const stored = definitions.subscriptions.Find({"g", 900});
    return stored == nullptr ? std::nullopt : std::optional(*stored);
  }
  // "FILTER@SHARD".
  Bodies Filters() {
    Bodies texts;
    const SubscriptionDefinition stored = Stored().value();
    for (const index::SubscribedFilter& filter : stored.filters) {
      for (const std::string& name : filter.shards) texts.push_back(filter.wish.expression + "@" + name);
    }
    return texts;
  }
  // As an operator or another shard does it.
  template <class Edit>
  void Store(Edit edit) {
    SubscriptionDefinition wanted =
        Stored().value_or(SubscriptionDefinition{.group = "g", .topic = "t", .topic_id = 900});
    edit(wanted);
    using Answer = absl::StatusOr<SubscriptionDefinition>;
    ASSERT_TRUE(Ask<Answer>([&](auto done) { definitions.PutSubscription(wanted, done); }).ok());
    scheduler.RunFor(absl::Seconds(1));
  }
  void AddMemberElsewhere(const std::string& tags) {
    Store([&](SubscriptionDefinition& it) { it.filters.push_back({{.expression = tags}, {"shard-b"}}); });
  }
  void PassWith(const std::string& client, absl::Duration time) {
    Pass(time, [&] { Get(By(client, client)); });
  }
};

TEST_F(StoredSubscriptionsTest, TheFirstReceiveSubscribesAndItsFilterOutlastsItsMember) {
  Start();
  EXPECT_EQ(Stored(), std::nullopt);
  Get(By("a", "a"));
  EXPECT_THAT(Filters(), ElementsAre("a@shard-a"));
  EXPECT_EQ(Stored().value().origin, index::SubscriptionOrigin::kClient);

  scheduler.RunFor(absl::Minutes(10));
  EXPECT_THAT(Filters(), ElementsAre("a@shard-a"));
  PassWith("b", absl::Seconds(130));
  EXPECT_THAT(Filters(), ElementsAre("b@shard-a"));
}

TEST_F(StoredSubscriptionsTest, ADeclaredOneCountsAsLagFromItsStart) {
  Start();
  Put({"a1"});
  scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Group("g").value().queues, IsEmpty());
  Store([now = clock.Now()](SubscriptionDefinition& it) { it.start = now; });
  Put({"a2", "a3"});
  EXPECT_EQ(Row().lag, 2);
  Crash();
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a2", "a3"));
}

TEST_F(StoredSubscriptionsTest, ADeclaredStartAlsoCountsOnAShardThatHearsOfItLate) {
  Start();
  Put({"a1"});
  scheduler.RunFor(absl::Seconds(1));
  Kill();
  Store([now = clock.Now()](SubscriptionDefinition& it) {
    it.start = now;
    it.origin = index::SubscriptionOrigin::kOperator;
  });
  progress.kept[{"g", 900, 0, "", 0}] = {.group = "g", .topic_id = 900, .sequence = 1};  // a place at the beginning
  Start();
  Put({"a2"});
  EXPECT_EQ(Row().balance.offered, 1);
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a2"));

  ASSERT_TRUE(Ask<absl::Status>([&](auto done) { shard->ResetGroupOffset("g", "t", {}, done); }).ok());
  Crash();
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1", "a2")) << "a reset counts more";
}

TEST_F(StoredSubscriptionsTest, OneThatIsDeclaredAgainAtAServiceThatHasLostItSkipsNothing) {
  const auto declare = [this](SubscriptionDefinition& it) {
    it.start = it.created = clock.Now();
    it.origin = index::SubscriptionOrigin::kOperator;
  };
  Start();
  Store(declare);
  Put({"a1"});
  scheduler.RunFor(absl::Seconds(1));
  Kill();
  progress.kept.clear();

  Store(declare);
  Start();

  Crash();
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
}

TEST_F(StoredSubscriptionsTest, AnEarlierStartCountsAlthoughAConsumerHasComeBeforeTheShardHeardOfIt) {
  Start();
  Put({"a1"});
  scheduler.RunFor(absl::Seconds(1));
  definitions.groups["late"] = {.name = "late", .from = index::StartFrom::kLatest, .created = clock.Now()};
  definitions.news_take = absl::Seconds(10);
  const SubscriptionDefinition declared{.group = "late",
                                        .group_created = clock.Now(),
                                        .topic = "t",
                                        .topic_id = 900,
                                        .origin = index::SubscriptionOrigin::kOperator};
  definitions.PutSubscription(declared, [](const auto&) {});
  Receive("t", "late").IgnoreError();

  scheduler.RunFor(absl::Seconds(20));

  EXPECT_THAT(Drain("t", "late"), ElementsAre("a1"));
}

// The ordered group "late" starts behind the message "a1", and the shard is cut off from the offset service.
class LateOrderedGroupTest : public StoredSubscriptionsTest {
 protected:
  void SetUp() override {
    definitions.topics["t"].type = index::TopicType::kMixed;
    Start();
    Put({"a1"});
    scheduler.RunFor(absl::Seconds(1));
    definitions.groups["late"] = {.name = "late", .from = index::StartFrom::kLatest, .created = clock.Now()};
    ASSERT_TRUE(Group("late").ok());
    Put({"a2"});
  }
};

TEST_F(LateOrderedGroupTest, ItGetsNothingBeforeTheShardKnowsWhereItStarts) {
  definitions.news_take = absl::Hours(1);
  definitions.PutSubscription({.group = "late",
                               .group_created = definitions.groups["late"].created,
                               .topic = "t",
                               .topic_id = 900,
                               .origin = index::SubscriptionOrigin::kOperator},
                              [](const auto&) {});
  definitions.away = true;
  EXPECT_THAT(Drain("t", "late"), IsEmpty());

  definitions.away = false;
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(Drain("t", "late"), ElementsAre("a1", "a2"));
}

TEST_F(LateOrderedGroupTest, ItDoesNotWaitForEver) {
  definitions.away = true;
  Receive("t", "late").IgnoreError();
  scheduler.RunFor(absl::Seconds(31));
  EXPECT_THAT(Drain("t", "late"), ElementsAre("a2"));
}

TEST_F(StoredSubscriptionsTest, AnEarlierStartCountsAlthoughTheProgressIsFromBeforeIt) {
  Start();
  Put({"a1"});
  scheduler.RunFor(absl::Seconds(1));
  Store([now = clock.Now()](SubscriptionDefinition& it) { it.start = now; });
  const auto before = progress.kept;
  Store([](SubscriptionDefinition& it) { it.start = absl::InfinitePast(); });
  Kill();
  progress.kept = before;
  Start();

  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  scheduler.RunFor(absl::Seconds(1));
  Crash();
  EXPECT_THAT(Get(By("a", "a")), IsEmpty()) << "it goes back only once";
}

TEST_F(StoredSubscriptionsTest, AFilterOfAnotherShardCountsUntilThatShardEndsIt) {
  Start();
  AddMemberElsewhere("b");
  Put({"b1", "a1"});
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  PassWith("a", absl::Hours(1));
  Crash();
  PassWith("a", absl::Minutes(10));
  EXPECT_EQ(Row().lag, 1);
  EXPECT_THAT(Filters(), ElementsAre("b@shard-b", "a@shard-a"));

  Store([](SubscriptionDefinition& it) { it.filters.erase(it.filters.begin()); });
  PassWith("a", absl::Minutes(1));
  EXPECT_EQ(Row().lag, 0);
  EXPECT_EQ(Row().balance.ended[index::Outcome::kFiltered], 1);
}

TEST_F(StoredSubscriptionsTest, AMemberOfAnotherShardGetsWhatWaitedForIt) {
  Start();
  AddMemberElsewhere("b");
  Put({"b1", "a1", "c1"});
  PassWith("a", absl::Minutes(30));
  EXPECT_THAT(Get(By("b", "b")), ElementsAre("b1"));
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(StoredSubscriptionsTest, GroupsGoOnWhileTheOffsetServiceIsAway) {
  Start();
  Put({"a1"});
  Group("g").IgnoreError();
  definitions.away = true;
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  EXPECT_EQ(Stored(), std::nullopt);
  definitions.away = false;
  EXPECT_THAT(Filters(), ElementsAre("a@shard-a"));
}

class CutOffShardTest : public StoredSubscriptionsTest {
 protected:
  CutOffShardTest() {
    Start();
    PassWith("a", absl::Minutes(3));  // a shard that has just got the topic skips nothing anyway
  }
  void SetAway(bool away) { definitions.away = progress.away = away; }
};

TEST_F(CutOffShardTest, ItSkipsNothingWhileAClientOfTheGroupHasNotAskedIt) {
  SetAway(true);
  Pass(absl::Seconds(20), [&] { Beat("busy-elsewhere"); });
  Put({"b1", "c1", "a1"});

  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  Pass(absl::Hours(1), [&] {
    Beat("busy-elsewhere");
    Get(By("a", "a"));
  });

  EXPECT_THAT(Get(By("busy-elsewhere", "b")), ElementsAre("b1"));
  PassWith("a", absl::Seconds(20));
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(CutOffShardTest, ItWaitsUntilItHasHeardWhatWasReportedMeanwhile) {
  SetAway(true);
  Pass(absl::Seconds(20), [&] { Beat("busy-elsewhere"); });
  Put({"b1", "c1"});

  SetAway(false);
  scheduler.RunFor(absl::Seconds(5));
  Get(By("a", "a"));
  AddMemberElsewhere("b");
  Pass(absl::Seconds(30), [&] {
    Beat("busy-elsewhere");
    Get(By("a", "a"));
  });

  EXPECT_EQ(Row().lag, 1);
  EXPECT_THAT(Get(By("busy-elsewhere", "b")), ElementsAre("b1"));
}

TEST_F(CutOffShardTest, APullStopsAtWhatTheSilentClientMayTake) {
  Classic classic{"classic", "a", 1};
  Announce(classic);
  ASSERT_TRUE(Take(classic).ok());
  Pull(classic);
  SetAway(true);
  Pass(absl::Seconds(20), [&] {
    Announce(classic);
    Beat("busy-elsewhere");
  });
  Put({"a1", "b1"});

  EXPECT_THAT(Pull(classic), ElementsAre("a1"));
  EXPECT_EQ(Row().lag, 1);
}

TEST_F(CutOffShardTest, ItSkipsAsAlwaysIfEveryClientHasAskedIt) {
  SetAway(true);
  PassWith("a", absl::Seconds(20));
  Put({"b1", "a1"});

  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  EXPECT_EQ(Row().lag, 0);
}

// The shard and the offset service go back to a time before the member with the filter "b" came.
class RestoredShardTest : public StoredSubscriptionsTest {
 protected:
  void SetUp() override {
    definitions.topics["t"].shards = {"shard-a"};
    Start();
    PassWith("a", absl::Minutes(3));
    ASSERT_TRUE(log::CopyLog(files, options.log.dir, "/backup").ok());
    Stop();
    options.log.dir = "/restored";
    kv = std::make_unique<index::MemKv>();
    ASSERT_TRUE(log::RestoreLog(files, "/backup", options.log.dir, 1).ok());
    Start();
  }
};

TEST_F(RestoredShardTest, ItSkipsNothingWhileAClientOfTheGroupHasNotAskedIt) {
  Put({"b1", "c1"});
  PassWith("a", absl::Seconds(150));  // the other one needs so long to connect again
  Pass(absl::Minutes(30), [&] {
    Beat("busy");
    Get(By("a", "a"));
  });
  Put({"b2", "a1"});

  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1"));
  EXPECT_THAT(Get(By("busy", "b")), ElementsAre("b1", "b2"));
  PassWith("a", absl::Seconds(20));
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(RestoredShardTest, APullStopsAtWhatThatClientMayTake) {
  Classic classic{"classic", "a", 1};
  Announce(classic);
  ASSERT_TRUE(Take(classic).ok());
  Put({"a1", "b1"});
  Pass(absl::Minutes(5), [&] {
    Announce(classic);
    Beat("busy");
    Pull(classic);
  });
  EXPECT_EQ(Row().lag, 1);

  Get(By("busy", "b"));
  Pull(classic);  // it gives the queue to receivers only when it knows of one
  EXPECT_THAT(Get(By("busy", "b")), ElementsAre("b1"));
}

TEST_F(RestoredShardTest, ItSkipsAsAlwaysOnceEveryClientHasAskedIt) {
  Put({"b1"});
  PassWith("a", absl::Seconds(200));

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(RestoredShardTest, ALeaderThatComesSoonWaitsTooButALaterOneDoesNot) {
  for (const auto& [later, lag] : {std::pair(absl::Minutes(1), 1), {absl::Hours(3), 0}}) {
    PassWith("a", later);
    Stop();
    Start();
    Put({"b1"});

    PassWith("a", absl::Seconds(40));

    EXPECT_EQ(Row().lag, lag) << later;
  }
}

TEST_F(StoredSubscriptionsTest, WaitingReceivesAreServedAtTheRateOfTheirUser) {
  Start();
  ReceiveCommand command = MakeReceive("t", "g", By("a", "a"));
  command.client.quota = std::make_shared<common::UserQuota>(common::UserQuota{"shop", 2, 0});
  command.wait = absl::Seconds(20);
  command.max_messages = 1;
  const auto served = std::make_shared<int>(0);
  for (int i = 0; i < 20; ++i) shard->Receive(command, [served](const auto& got) { *served += got.ok(); });
  scheduler.RunFor(absl::Seconds(1));

  Put(Bodies(20, "a1"));
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(*served, testing::AllOf(testing::Ge(4), testing::Le(8)));
  scheduler.RunFor(absl::Seconds(10));
  EXPECT_EQ(*served, 20);
}

TEST_F(StoredSubscriptionsTest, ADeletedOneTakesItsProgressAlongAndStaysDeleted) {
  Start();
  Put({"a1", "a2"});
  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1", "a2"));
  Store([](SubscriptionDefinition& it) { it.removed = true, it.filters.clear(); });
  Crash();
  EXPECT_THAT(Group("g").value().queues, IsEmpty());
  EXPECT_TRUE(Stored().value().removed);

  EXPECT_THAT(Get(By("a", "a")), ElementsAre("a1", "a2"));
  EXPECT_FALSE(Stored().value().removed);
}

TEST_F(StoredSubscriptionsTest, OlderDataOfTheOffsetServiceDoesNotBringADeletedOneBack) {
  Start();
  Put({"a1"});
  Get(By("a", "a"));
  Stored();
  const auto older = std::pair(progress.kept, definitions.subscriptions);
  Store([](SubscriptionDefinition& it) { it.removed = true, it.filters.clear(); });
  Kill();
  std::tie(progress.kept, definitions.subscriptions) = older;
  Start();
  EXPECT_TRUE(Stored().value().removed);
  EXPECT_THAT(Group("g").value().queues, IsEmpty());
}

TEST_F(StoredSubscriptionsTest, MembersThatOutliveTheirSubscriptionHaveTimeToAskAgain) {
  Start();
  Pass(absl::Minutes(5), [&] { Get(By("a", "a")), Get(By("b", "b")); });
  Store([](SubscriptionDefinition& it) { it.removed = true, it.filters.clear(); });
  Put({"b1", "a1"});
  PassWith("a", absl::Minutes(1));
  EXPECT_THAT(Get(By("b", "b")), ElementsAre("b1"));
}

TEST_F(StoredSubscriptionsTest, TheFilterOfABusyMemberOutlivesItsSubscriptionItsGroupAndItsTopic) {
  definitions.topics.at("t").version = definitions.groups.at("g").version = 0;  // below those of their deletions
  Start();
  const std::function<void()> deletions[] = {
      [&] { Store([](SubscriptionDefinition& it) { it.removed = true, it.filters.clear(); }); },
      [&] { definitions.DeleteGroup("g", [](const auto&) {}); },
      [&] { definitions.DeleteTopic("t", [](const auto&) {}); }};
  int round = 0;
  for (const auto& deletion : deletions) {
    Pass(absl::Minutes(5), [&] { Get(By("a", "a")), Get(By("b", "b")); });
    deletion();
    scheduler.RunFor(absl::Seconds(1));
    const std::string body = absl::StrCat("b", ++round);
    Put({body});

    Pass(absl::Hours(1), [&] { Beat("b"), Get(By("a", "a")); });

    EXPECT_THAT(Get(By("b", "b")), testing::Contains(body));
  }
}

TEST_F(StoredSubscriptionsTest, TheFilterOfAMemberThatHasLeftAfterItsGroupWasDeletedEndsSoonInTheNextGroup) {
  definitions.groups.at("g").version = 0;  // below that of its deletion
  Start();
  Pass(absl::Minutes(5), [&] { Get(By("b", "b")); });
  definitions.DeleteGroup("g", [](const auto&) {});
  scheduler.RunFor(absl::Minutes(5));
  Put({"b1"});

  Pass(absl::Seconds(140), [&] { Get(By("a", "a")); });

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(StoredSubscriptionsTest, AnOffsetServiceThatHasLostOneGetsItBack) {
  Start();
  Get(By("a", "a"));
  const SubscriptionDefinition before = Stored().value();
  definitions.subscriptions = {};
  Crash();
  EXPECT_EQ(Stored().value().created, before.created);
}

TEST_F(StoredSubscriptionsTest, TheOnlyFilterOfAGroupOutlastsARestart) {
  Start();
  Classic old{.id = "old", .filter = "b", .connection = 1}, first{.id = "first", .filter = "a", .connection = 2};
  Announce(old);
  ASSERT_TRUE(Take(old).ok());
  scheduler.RunFor(absl::Seconds(1));
  Pull(old);
  Put({"b1", "a1"});
  Crash();

  Announce(first);
  ASSERT_TRUE(Take(first).ok());
  EXPECT_THAT(Pull(first), IsEmpty());
  scheduler.RunFor(absl::Seconds(20));
  Announce(old);
  ASSERT_TRUE(Take(old).ok());
  EXPECT_THAT(Pull(old), ElementsAre("b1"));
}

TEST_F(StoredSubscriptionsTest, VersionAndCopiesOutlastTheSegmentsThatStoredThem) {
  options.log.segment_bytes = 64 << 10;
  options.log.max_message_bytes = 32 << 10;
  options.retention_time = options.retention_keep_unconsumed = absl::Minutes(1);
  Start();
  AddMemberElsewhere("b");
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(Send("t", {std::string(16 << 10, 'x')}).ok());
  scheduler.RunFor(absl::Minutes(10));
  ASSERT_GT(Status().log.begin.value, 64 << 10);
  Kill();
  kv = std::make_unique<index::MemKv>();
  definitions.subscriptions = {};
  definitions.format_version = kOldestRunningFormat;
  Start();

  EXPECT_EQ(Status().format_version, kNewestFormatVersion);
  EXPECT_THAT(Filters(), ElementsAre("b@shard-b"));
}

}  // namespace
}  // namespace fulmar::broker
