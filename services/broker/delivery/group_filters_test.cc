// A message is skipped only if no filter of its group takes it, and members that go use up no attempts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/groups/takers.h"
#include "services/broker/testing/members_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

class GroupFiltersTest : public testing::Test, public MembersWorld {};

// ---- receivers

TEST_F(GroupFiltersTest, TheFilterOfAReceiveThatTheQuotaRefusesCounts) {
  definitions.groups["g"].quota.messages = 1;
  Start();
  Pass(absl::Minutes(5), [&] { Get(By("early", "a")); });
  Put({"a1", "a2", "a3"});
  Get(By("early", "a"));
  ASSERT_TRUE(absl::IsResourceExhausted(Receive("t", "g", By("late", "b")).status()));
  Put({"b1"});
  Pass(absl::Minutes(1), [&] { Get(By("early", "a")); });

  EXPECT_THAT(Get(By("late", "b")), ElementsAre("b1"));
}

class SettingsFilterTest : public GroupFiltersTest {
 protected:
  void Connect(const std::string& client, const std::string& tags) {
    shard->TouchClient({.client_id = client}, "g");
    shard->ClientWillAsk({.client_id = client}, "g", "t", By(client, tags).filter);
  }
  void ExpectLateGetsItsMessageAfterMinutes() {
    Put({"b1", "c1"});
    Pass(absl::Minutes(5), [&] {
      shard->TouchClient({.client_id = "late"}, "g");
      Get(By("early", "a"));
    });
    EXPECT_EQ(Row().lag, 1);
    EXPECT_THAT(Get(By("late", "b")), ElementsAre("b1"));
  }
};

TEST_F(SettingsFilterTest, ItCountsUntilTheFirstReceiveHoweverLateThatComes) {
  Start();
  Pass(absl::Minutes(5), [&] { Get(By("early", "a")); });
  Connect("late", "b");
  ExpectLateGetsItsMessageAfterMinutes();
}

TEST_F(SettingsFilterTest, ItCountsAlsoIfTheGroupHasNotAskedForTheTopicYet) {
  Start();
  Connect("late", "b");
  Get(By("early", "a"));
  ExpectLateGetsItsMessageAfterMinutes();
}

TEST_F(SettingsFilterTest, AnOutdatedOneEndsWithTheFirstReceiveAndDoesNotComeBack) {
  Start();
  Connect("one", "b");
  Pass(absl::Minutes(5), [&] { Get(By("one", "a")); });
  Connect("one", "b");
  Put({"b1"});
  Get(By("one", "a"));

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(SettingsFilterTest, AStreamReplacesItAsAReceiveDoes) {
  Start();
  Connect("one", "b");
  ReceiveCommand stream = By("one", "a");
  stream.stream = 1;
  Pass(absl::Minutes(5), [&] { Get(stream); });
  Connect("one", "b");
  Put({"b1"});
  Get(stream);

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(SettingsFilterTest, AnOutdatedOneDoesNotEndTheFilterThatANewLeaderHasInherited) {
  Start();
  Get(By("early", "a"));
  Get(By("late", "b"));
  Pass(absl::Seconds(5), [] {});
  Kill();
  Start();
  Connect("late", "outdated");
  ExpectLateGetsItsMessageAfterMinutes();
}

TEST_F(SettingsFilterTest, ItEndsWhenItsMemberHasGoneWithoutAReceive) {
  Start();
  Get(By("early", "a"));
  Connect("late", "b");
  Put({"b1"});
  Pass(absl::Minutes(10), [&] { Get(By("early", "a")); });

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(GroupFiltersTest, AFilterCountsWhileItsMemberIsBusy) {
  Start();
  Get(By("busy", "a"));
  Get(By("quick", "b"));
  Put({"a1", "b1", "c1"});

  Pass(absl::Hours(1), [&] {
    Beat("busy");
    Get(By("quick", "b"));
  });

  EXPECT_EQ(Row().lag, 1);
  EXPECT_THAT(Get(By("busy", "a")), ElementsAre("a1"));
  EXPECT_EQ(counts.filtered, 1u);
}

TEST_F(GroupFiltersTest, AFilterEndsTwoMinutesAfterItsBusyMemberHasLeftAndThatIsLogged) {
  Start();
  Get(By("busy", "a"));
  Put({"a1"});
  Pass(absl::Minutes(10), [&] {
    Beat("busy");
    Get(By("quick", "b"));
  });

  shard->ClientTerminated({.client_id = "busy"}, "g");
  Pass(absl::Seconds(120), [&] { Get(By("quick", "b")); });
  EXPECT_EQ(Row().lag, 1);
  scheduler.RunFor(absl::Seconds(2));

  EXPECT_THAT(log.Text(), HasSubstr("filter_ended"));
  EXPECT_THAT(Get(By("quick", "b")), IsEmpty());
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(GroupFiltersTest, AStreamHasItsFilterUntilItEndsEvenIfItsClientLivesOn) {
  Start();
  ReceiveCommand stream = By("shared", "a");
  stream.stream = 7;
  Get(stream);
  Put({"a1"});

  Pass(absl::Minutes(10), [&] { Get(By("shared", "b")); });
  EXPECT_EQ(Row().lag, 1);
  shard->EndStream({.client = stream.client, .topic = "t", .group = "g", .id = 7}, StreamEnd::kBroken);
  Pass(absl::Seconds(140), [&] { Get(By("shared", "b")); });

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(GroupFiltersTest, TheFilterOfABusyMemberOutlastsTheLeader) {
  Start();
  Get(By("busy", "a"));
  Get(By("quick", "b"));
  Put({"a1"});

  Crash();
  Pass(absl::Hours(1), [&] {
    Beat("busy");
    Get(By("quick", "b"));
  });

  EXPECT_THAT(Get(By("busy", "a")), ElementsAre("a1"));
}

TEST_F(GroupFiltersTest, ABusyMemberThatLeavesWithoutHavingAskedTheNewLeaderHasItsTwoMinutesToComeBack) {
  Start();
  Get(By("busy", "a"));
  Put({"a1"});
  Crash();
  Pass(absl::Seconds(110), [&] { Beat("busy"); });

  shard->ClientTerminated({.client_id = "busy"}, "g");
  Pass(absl::Seconds(110), [&] { Get(By("quick", "b")); });

  EXPECT_THAT(Get(By("restarted", "a")), ElementsAre("a1"));
}

TEST_F(GroupFiltersTest, TheFilterOfAnEarlierLeaderEndsWhenNoClientCanBeItsMember) {
  Start();
  Get(By("gone", "a"));
  Get(By("quick", "b"));
  Put({"a1"});

  Crash();
  Pass(absl::Seconds(140), [&] { Get(By("quick", "b")); });

  EXPECT_EQ(Row().lag, 0);
}

TEST_F(GroupFiltersTest, OneFilterTooManyIsRefusedAndNoneIsForgotten) {
  Start();
  Get(By("first", "a"));
  for (size_t i = 1; i < Takers::kMaxTakers; ++i) Get(By(absl::StrCat("client", i), absl::StrCat("tag", i)));
  Put({"a1"});

  const absl::Status refused = Receive("t", "g", By("last", "z")).status();

  EXPECT_EQ(V2CodeOf(refused), 42900);
  EXPECT_THAT(std::string(refused.message()), HasSubstr("32 different filters"));
  EXPECT_THAT(Get(By("another", "tag1")), IsEmpty());
  EXPECT_THAT(Get(By("first", "a")), ElementsAre("a1"));
  scheduler.RunFor(absl::Minutes(3));
  Pass(absl::Seconds(130), [&] { Get(By("last", "z")); });
  Put({"z1"});
  EXPECT_THAT(Get(By("last", "z")), ElementsAre("z1"));
}

TEST_F(GroupFiltersTest, AShardThatATopicGetsWaitsForTheOtherMembers) {
  definitions.topics.clear();
  Start();
  definitions.EnsureTopic({.name = "t", .queues = 1, .shards = {"other"}, .created = clock.Now()}, [](const auto&) {});
  scheduler.RunFor(absl::Seconds(1));
  index::TopicDefinition topic = definitions.topics.at("t");
  topic.shards.push_back(options.name);
  definitions.UpdateTopic(topic, [](const auto&) {});
  Put({"a1", "b1", "c1"});
  Classic classic{"classic", "z", 1};
  Announce(classic);
  ASSERT_TRUE(Take(classic).ok());

  EXPECT_THAT(Pull(classic), IsEmpty());
  Pass(absl::Seconds(100), [&] { Get(By("first", "a")); });

  EXPECT_THAT(Get(By("second", "b")), ElementsAre("b1"));
  Pass(absl::Seconds(40), [&] { Get(By("first", "a")); });
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(GroupFiltersTest, NobodyIsAwaitedInATopicThatIsNewOnAllItsShards) {
  definitions.topics.clear();
  Start();
  definitions.EnsureTopic({.name = "t", .queues = 1, .shards = {"other", options.name}, .created = clock.Now()},
                          [](const auto&) {});
  Put({"a1", "b1"});

  EXPECT_THAT(Get(By("first", "a")), ElementsAre("a1"));
  EXPECT_EQ(Row().lag, 0);
}

// ---- classic members

TEST(GroupFiltersOfBothKindsTest, APullStopsAtWhatAnotherMemberTakesUntilThatOneHasTheQueue) {
  for (const bool is_sql : {false, true}) {
    MembersWorld world;
    world.Start();
    MembersWorld::Classic old{"old", is_sql ? "TAGS = 'a'" : "a", 1, is_sql},
        next{"new", is_sql ? "TAGS <> 'c'" : "a || b", 2, is_sql};
    world.Announce(old);
    world.Announce(next);
    world.Put({"c1", "a1", "c2", "b1", "c3", "a2"});
    ASSERT_TRUE(world.Take(old).ok());

    EXPECT_THAT(world.Pull(old), ElementsAre("a1"));
    world.Pass(absl::Minutes(10), [&] {
      world.Announce(old);
      world.Announce(next);
      EXPECT_THAT(world.Pull(old), IsEmpty());
    });
    EXPECT_EQ(world.Row().lag, 3);

    world.shard->Leave(old.connection, "g", /*said_so=*/true);
    ASSERT_TRUE(world.Take(next).ok());
    EXPECT_THAT(world.Pull(next), ElementsAre("b1", "a2"));
    EXPECT_EQ(world.counts.filtered, 3u);
  }
}

TEST_F(GroupFiltersTest, AStoppedPullIsAnsweredAfterASecondAndGoesOnWhenTheOtherFilterHasEnded) {
  Start();
  Classic stays{"stays", "a", 1}, leaves{"leaves", "b", 2};
  Announce(stays);
  Announce(leaves);
  Put({"b1", "a1"});
  ASSERT_TRUE(Take(stays).ok());
  PullCommand pull{.client = {.client_id = "stays"}, .topic = "t", .group = "g", .filter = By("", "a").filter};
  pull.wait = absl::Seconds(15);
  pull.has_queue = true;
  const absl::Time began = clock.Now();

  EXPECT_EQ(Ask<absl::StatusOr<PullOutcome>>([&](auto done) { shard->Pull(pull, done); }).value().next_offset, 0);
  EXPECT_NEAR(absl::ToDoubleSeconds(clock.Now() - began), 1, 0.1) << "clients pull again at once";

  shard->Leave(leaves.connection, "", /*said_so=*/false);
  Pass(absl::Seconds(120), [&] {
    Announce(stays);
    EXPECT_THAT(Pull(stays), IsEmpty());
  });
  EXPECT_THAT(Pull(stays), ElementsAre("a1"));
}

TEST_F(GroupFiltersTest, AMemberDoesNotWaitForItsOwnEarlierFilterNorForOthersAfterARestart) {
  Start();
  Classic member{"member", "a", 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Pull(member);
  member.filter = "b";
  Announce(member);
  Put({"a1", "b1"});
  EXPECT_THAT(Pull(member), ElementsAre("b1"));

  Crash();
  Put({"a2", "b2"});
  EXPECT_THAT(Pull(member), ElementsAre("b2"));
}

TEST_F(GroupFiltersTest, BeforeItsHeartbeatAMemberGetsOnlyWhatAllFiltersAgreeOn) {
  Start();
  Classic old{"old", "a", 1};
  Announce(old);
  ASSERT_TRUE(Take(old).ok());
  Announce(old);
  Announce({"new", "a || b", 2});
  Put({"a1", "c1", "b1", "a2"});

  Crash();

  EXPECT_THAT(Pull(old, PullCommand::FilterIs::kUnknown), ElementsAre("a1", "c1"));
}

TEST_F(GroupFiltersTest, WhileATopicMovesAMemberGetsNothingBeforeItsHeartbeatButOnlyForTwoMinutes) {
  definitions.topics.clear();
  Start();
  definitions.EnsureTopic({.name = "t", .queues = 1, .shards = {options.name}}, [](const auto&) {});
  Put({"b1", "a1"});
  Classic member{"member", "a", 1};
  ASSERT_TRUE(Take(member).ok());
  index::TopicDefinition topic = definitions.topics.at("t");
  topic.shards = {"the new one"};
  topic.closed = {{.shard = options.name, .ends = {}}};
  definitions.UpdateTopic(topic, [](const auto&) {});
  scheduler.RunFor(absl::Seconds(1));
  EXPECT_THAT(Pull(member, PullCommand::FilterIs::kUnknown), IsEmpty());

  scheduler.RunFor(options.filter_memory);
  Crash();
  Announce(member);

  EXPECT_THAT(Pull(member), ElementsAre("a1")) << "a new leader does not begin the wait again";
}

TEST_F(GroupFiltersTest, APullConsumerWhoseHeartbeatNamesAllTagsStopsNobody) {
  Start();
  for (const uint64_t connection : {1, 2}) {
    shard->Join({.client = {.client_id = absl::StrCat("puller", connection)},
                 .group = "g",
                 .connection = connection,
                 .topics = {{"t", "*"}},
                 .may_filter_in_pulls = true});
  }
  Classic member{"puller1", "a", 1};
  Put({"b1", "a1"});
  ASSERT_TRUE(Take(member).ok());

  EXPECT_THAT(Pull(member), ElementsAre("a1"));
}

TEST_F(GroupFiltersTest, AClassicMemberAndAReceiverTakeTurnsInOneQueue) {
  Start();
  Classic classic{"classic", "a", 1};
  Announce(classic);
  Get(By("receiver", "b"));
  ASSERT_TRUE(Take(classic).ok());
  Put({"a1", "b1", "a2", "b2", "a3"});

  EXPECT_THAT(Pull(classic), ElementsAre("a1"));
  EXPECT_THAT(Get(By("receiver", "b")), ElementsAre("b1", "b2"));
  EXPECT_THAT(Pull(classic), ElementsAre("a2", "a3"));
  EXPECT_EQ(Row().lag, 0);
}

// Goal: every message that a filter takes reaches a member that has this filter. Method: three classic members and a
// receiver, all with different filters, pass one queue around, start again, stay busy and lose their server.
std::string FindLostMessage(uint64_t seed) {
  MembersWorld world(seed);
  sim::SeededRandom random(seed);
  if (random.Next() % 2 == 0) world.definitions.groups["g"].order = index::DeliveryOrder::kFifo;
  world.Start();
  std::vector<MembersWorld::Classic> members = {{"m1", "a", 1}, {"m2", "a || b", 2}, {"m3", "c", 3}};
  const ReceiveCommand receiver = MembersWorld::By("receiver", "b || d");
  const auto beat = [&] {
    for (const auto& member : members) world.Announce(member);
    world.Beat("receiver");
  };
  std::set<std::string> open;
  const auto note = [&open](const Bodies& bodies) {
    for (const std::string& body : bodies) open.erase(body);
  };
  size_t owner = 0;
  const auto work = [&] {
    if (members[owner].next >= 0 || world.Take(members[owner]).ok()) note(world.Pull(members[owner]));
  };
  const auto hand_over = [&](size_t to) { members[std::exchange(owner, to)].next = -1; };
  beat();
  world.Get(receiver);
  for (uint64_t step = 10; step < 200; ++step) {
    const uint64_t dice = random.Next() % 100, who = random.Next() % members.size();
    if (dice < 35) {
      const std::string body = absl::StrCat(std::string(1, "abcde"[random.Next() % 5]), step);
      world.Put({body});
      if (body[0] != 'e') open.insert(body);
    } else if (dice < 60) {
      work();
    } else if (dice < 75) {
      note(world.Get(receiver));
    } else if (dice < 88) {
      hand_over(who);
    } else if (dice < 93) {
      world.shard->Leave(members[who].connection, "g", /*said_so=*/dice < 90);
      members[who] = {absl::StrCat("m", step), members[who].filter, step};
      if (who != owner) work();
      beat();
    } else if (dice < 98) {
      world.Pass(absl::Seconds(dice < 95 ? 200 : 10), beat);
    } else {
      world.Crash();
      work();
      beat();
    }
  }
  for (size_t round = 0; round < 600 && world.Row().lag > 0; ++round) {
    hand_over(round % members.size());
    work();
    note(world.Get(receiver));
    world.Pass(absl::Seconds(10), beat);
  }
  if (!open.empty()) return absl::StrCat(*open.begin(), " never came; the lag is ", world.Row().lag);
  return world.Row().lag == 0 ? "" : "the lag does not end";
}

TEST(GroupFiltersModelTest, EveryMessageReachesAMemberThatTakesIt) {
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 10; ++seed)
    ASSERT_EQ(FindLostMessage(seed), "") << "FULMAR_SEED=" << seed;
}

// ---- members that go

class LeavingMembersTest : public testing::Test, public MembersWorld {
 protected:
  LeavingMembersTest() { definitions.groups["g"].retry.max_attempts = 1; }

  absl::Status FailPopped(const Delivered& message, absl::Duration delay) {
    const ChangeInvisibleCommand command{.client = {.client_id = "popper"},
                                         .topic = "t",
                                         .group = "g",
                                         .receipt_handle = message.receipt_handle,
                                         .invisible_duration = delay,
                                         .has_failed = true};
    return Ask<absl::StatusOr<std::string>>([&](auto done) { shard->ChangeInvisible(command, done); }).status();
  }
};

TEST_F(LeavingMembersTest, APoppedMessageUsesAnAttemptOnlyByFailing) {
  Start();
  Put({"a1"});
  const auto pop = [&] {
    const Delivered message = Receive("t", "g", Popping("popper")).value().front();
    EXPECT_EQ(message.attempt, 1);
    return message;
  };

  Beat("popper");
  pop();
  scheduler.RunFor(absl::Seconds(1));
  Put({"a2"});
  ASSERT_THAT(Get(Popping("popper")), ElementsAre("a2"));  // so the first one may only be waiting for its turn
  scheduler.RunFor(absl::Seconds(10));
  pop();
  shard->ClientTerminated({.client_id = "popper"}, "g");
  scheduler.RunFor(absl::Seconds(2));
  pop();
  Crash();
  scheduler.RunFor(absl::Seconds(11));
  const Delivered last = pop();
  EXPECT_EQ(counts.dead_lettered, 0u);

  Crash();
  ASSERT_TRUE(FailPopped(last, absl::Seconds(1)).ok());
  scheduler.RunFor(absl::Seconds(2));
  EXPECT_EQ(counts.dead_lettered, 1u);
}

TEST_F(LeavingMembersTest, APoppedMessageAtWhichItsConsumerIsStuckMakesWayForTheOthers) {
  Start();
  Put({"a1", "a2", "a3"});
  Beat("popper");
  ASSERT_EQ(Receive("t", "g", Popping("popper")).value().size(), 3u);

  scheduler.RunFor(absl::Seconds(11));

  EXPECT_EQ(counts.dead_lettered, 1u);
  EXPECT_THAT(Get(Popping("popper")), ElementsAre("a2", "a3"));
}

TEST_F(LeavingMembersTest, AFailedPopWaitsForItsRetryAndKeepsNobodyFromTheQueue) {
  definitions.groups["g"].retry.max_attempts = 3;
  Start();
  Put({"a1"});
  ASSERT_TRUE(FailPopped(Receive("t", "g", Popping("popper")).value().front(), absl::Hours(2)).ok());
  Put({"a2"});
  Classic member{"member", "*", 1};

  EXPECT_EQ(Row().waiting_retry, 1);
  ASSERT_TRUE(Take(member).ok());
  EXPECT_THAT(Pull(member), ElementsAre("a1", "a2"));
}

TEST_F(LeavingMembersTest, AMemberThatStopsPoppingGetsItsQueueAtOnce) {
  Start();
  Put({"a1"});
  ASSERT_TRUE(Receive("t", "g", Popping("member")).ok());
  Classic member{"member", "*", 1}, other{"other", "*", 2};

  EXPECT_FALSE(Take(other).ok());
  ASSERT_TRUE(Take(member).ok());
  EXPECT_THAT(Pull(member), ElementsAre("a1"));
}

TEST(LeavingSimpleConsumerTest, AnInvisibleMessageKeepsMembersFromTheQueueOnlyWhileItsConsumerIsThere) {
  for (const bool crashes : {false, true}) {
    MembersWorld world;
    world.Start();
    world.Put({"a1"});
    ASSERT_TRUE(
        world.Receive("t", "g", {.client = {.client_id = "simple"}, .invisible_duration = absl::Hours(12)}).ok());
    if (crashes) world.Crash();
    MembersWorld::Classic member{"member", "*", 1};

    world.Pass(absl::Minutes(1), [&] {
      world.Beat("simple");
      EXPECT_FALSE(world.Take(member).ok());
    });
    world.shard->ClientTerminated({.client_id = "simple"}, "g");

    ASSERT_TRUE(world.Take(member).ok());
    EXPECT_THAT(world.Pull(member), ElementsAre("a1"));
  }
}

TEST_F(LeavingMembersTest, AClientThatLeavesOneGroupOrStopsProducingKeepsItsMessagesOfAnother) {
  Start();
  Put({"a1"});
  ASSERT_TRUE(Receive("t", "g", By("shared", "*")).ok());
  ASSERT_TRUE(Receive("t", "h", By("shared", "*")).ok());

  shard->ClientTerminated({.client_id = "shared"}, "h");
  shard->ClientTerminated({.client_id = "shared"}, "");
  Pass(absl::Minutes(2), [&] { Beat("shared"); });

  EXPECT_THAT(Drain("t", "g"), IsEmpty());
  EXPECT_EQ(Row().in_flight, 1);
  EXPECT_THAT(Drain("t", "h"), ElementsAre("a1"));
  EXPECT_THAT(Group("h").value().clients, Not(testing::Contains("shared")));
}

TEST_F(LeavingMembersTest, AStreamThatItsRegistryEndsUsesUpNoAttempt) {
  Start();
  Put({"a1"});
  ReceiveCommand stream = By("client", "*");

  for (stream.stream = 1; stream.stream < 4; ++stream.stream) {
    EXPECT_EQ(Receive("t", "g", stream).value().front().attempt, 1);
    shard->EndStream({.client = stream.client, .topic = "t", .group = "g", .id = stream.stream, .auto_renew = true},
                     StreamEnd::kEndedByRegistry);
    scheduler.RunFor(absl::Seconds(6));
  }

  EXPECT_EQ(counts.dead_lettered, 0u);
}

}  // namespace
}  // namespace fulmar::broker
