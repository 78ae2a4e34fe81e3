// The rules of channels, on a whole shard.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "services/broker/testing/channel_world.h"
#include "services/common/base/errors.h"
#include "services/common/sim/test_seed.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {
namespace {

using index::ChannelMode;
using index::Outcome;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;
using At = ChannelStart::At;

constexpr int kIllegalTopic = 40002, kIllegalGroup = 40003, kBadName = 40020, kOverQuota = 42902;

class ChannelsTest : public testing::Test, public ChannelWorld {
 protected:
  ChannelsTest() : ChannelWorld(sim::TestSeed()) {}

  static void Ok(const absl::Status& status) { EXPECT_EQ(status, absl::OkStatus()); }
  void Say(const Names& bodies) { Ok(Post(bodies).status()); }
  static Names Numbered(const std::string& before, int count, const std::string& after = "") {
    Names names;
    for (int i = 0; i < count; ++i) names.push_back(absl::StrCat(before, i, after));
    return names;
  }
  void SayMany(const Names& bodies) {
    for (auto from = bodies.begin(); from != bodies.end(); from += 500) Say({from, from + 500});
  }
  size_t Rows(const std::string& prefix) {
    List({});  // which writes the pending ones
    size_t rows = 0;
    for (const auto row = kv->Scan(prefix, index::PrefixEnd(prefix)); row->Valid(); row->Next()) ++rows;
    return rows;
  }
};

TEST_F(ChannelsTest, ANewSubscriberGetsAllThatIsKeptOfItsChannelsAndNothingElse) {
  Begin();
  Say({"a-1", "b-1", "a-2", "c-1"});
  EXPECT_THAT(Read("x"), IsEmpty());
  Ok(Add("x", {"a"}));
  Ok(Add("y", {"b"}));
  Say({"a-3", "b-2", "c-2"});

  EXPECT_THAT(Read("x"), ElementsAre("a-1", "a-2", "a-3"));

  const index::Balance balance = Balance();
  EXPECT_EQ(balance.offered, 7);
  EXPECT_EQ(balance.waiting, 2);
  EXPECT_EQ(balance.ended[Outcome::kAcknowledged], 3);
  EXPECT_EQ(balance.ended[Outcome::kUnread], 2);
}

TEST_F(ChannelsTest, SubscribersPositionsAndAttemptsOutlastAPowerFailureAndTheLossOfIndexAndOffsetService) {
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  Ok(Finish(Push("x").at(0)));
  Ok(Postpone("x", Push("x").at(0), {}).status());
  Pass(options.progress_flush_interval);
  Ok(Add("y", {"b"}));

  LosePower();
  kv = std::make_unique<index::MemKv>();
  progress.kept.clear();
  Begin();
  Say({"b-1"});

  EXPECT_THAT(Read("y"), ElementsAre("b-1"));
  EXPECT_THAT(Push("x"), IsEmpty());
  Pass(absl::Seconds(1));
  const Delivered again = Push("x").at(0);
  EXPECT_EQ(Body(again), "a-2");
  EXPECT_EQ(again.attempt, 2);
}

TEST_F(ChannelsTest, ALostAnswerComesAgainFromTheNextLeader) {
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1"});
  const ReceiveCommand receive{.auto_renew = true, .attempt_id = "same"};
  ASSERT_THAT(Get("x", receive), SizeIs(1));
  Pass(absl::Milliseconds(200));
  Crash();

  EXPECT_EQ(Get("x", receive).at(0).attempt, 1);
}

TEST_F(ChannelsTest, SubscriptionsEndWithAGoodbyeAndIdleOnesADayAfterTheirClientHasVanished) {
  Begin();
  for (const char* client : {"x", "y", "z"}) Ok(Add(client, {client}));
  shard->ClientTerminated({.client_id = "x"}, "g");
  alive = {"z"};
  Pass(absl::Seconds(1));
  EXPECT_EQ(Rows("zs"), 2U);
  Pass(absl::Hours(23));
  EXPECT_EQ(Rows("zs"), 2U);
  Pass(absl::Hours(2));
  EXPECT_EQ(Rows("zs"), 1U);

  alive = {};
  Crash();
  Pass(absl::Hours(23));
  EXPECT_EQ(Rows("zs"), 1U);
  Pass(absl::Hours(2));
  EXPECT_EQ(Rows("zs"), 0U);
}

TEST_F(ChannelsTest, AVanishedSubscriberHasItsChannelsAgainWithItsFirstCall) {
  Begin();
  Ok(Add("x", {"a"}));
  alive = {};
  Pass(absl::Minutes(10));
  Say({"a-1"});
  Crash();
  Pass(absl::Minutes(10));

  EXPECT_EQ(Balance().waiting, 1);
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
}

TEST_F(ChannelsTest, OnlyAChannelWithASubscriberOutlastsTheRetention) {
  options.retention_time = absl::Minutes(5);
  definitions.topics.begin()->second.queues = 1;
  Begin();
  Ok(Add("x", {"a"}));
  alive = {};
  Say({"nobody-1", "a-1", "a-2"});
  FillLog();
  Crash();

  Pass(absl::Minutes(10));

  EXPECT_GT(Status().log.begin.value, 0);
  Ok(Add("y", {"nobody"}));
  EXPECT_THAT(Read("y"), IsEmpty());
  EXPECT_THAT(Read("x"), ElementsAre("a-1", "a-2"));
}

TEST_F(ChannelsTest, TheRemovalOfWhatAVanishedSubscriberWantedIsALoss) {
  options.retention_time = options.retention_keep_unconsumed = absl::Minutes(5);
  Begin();
  Ok(Add("x", {"a"}));
  alive = {};
  Pass(absl::Minutes(1));
  Say({"a-1", "a-2", "nobody-1"});
  FillLog();

  Pass(absl::Minutes(10));

  EXPECT_EQ(Balance().ended[Outcome::kRemoved], 3);
  EXPECT_EQ(counts.lost, 2U) << "nobody waited for the third";
}

TEST_F(ChannelsTest, TheNextLeaderCountsWhatWasRemovedFromQueuesThatNobodyHasRead) {
  options.retention_time = absl::Minutes(5);
  topic().queues = 4;
  Begin();
  Say(Numbered("nobody", 20, "-1"));
  Ok(Add("x", {"a"}));
  Say({"a-1"});
  ASSERT_THAT(Read("x"), ElementsAre("a-1"));
  FillLog();
  Pass(absl::Minutes(10));
  ASSERT_EQ(Balance().ended[Outcome::kRemoved], 20);

  Crash();

  EXPECT_EQ(Balance().offered, 21);
  EXPECT_EQ(Balance().ended[Outcome::kRemoved], 20);
}

TEST_F(ChannelsTest, AnotherSubscriberReplacesOneThatHasVanishedBeforeOrAfterItCame) {
  Begin();
  Ok(Add("x", {"before", "after", "alone"}));
  Ok(Add("y", {"before"}));
  alive = {"y"};
  Pass(absl::Seconds(30));
  Ok(Add("y", {"after"}));
  Ok(Sync("y", Action::kRemoveAll, {}));

  Say({"before-1", "after-1", "alone-1"});

  EXPECT_EQ(Balance().waiting, 1);
  EXPECT_EQ(Rows("zs"), 1U);
}

TEST_F(ChannelsTest, ACompleteListDoesNotUndoAChangeThatItMayHaveCrossed) {
  Begin();
  Ok(Add("x", {"a", "b"}));
  Ok(Sync("x", Action::kRemove, {"b"}));
  Ok(Sync("x", Action::kReplace, {"b"}));
  Say({"a-1", "b-1"});
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));

  Pass(absl::Seconds(30));
  Ok(Sync("x", Action::kReplace, {"b"}));
  Say({"a-2"});
  EXPECT_THAT(Read("x"), ElementsAre("b-1"));

  Pass(absl::Seconds(30));
  const LogPosition end = Status().log.end;
  Ok(Sync("x", Action::kReplace, {"b"}));
  EXPECT_EQ(Status().log.end, end);
}

TEST_F(ChannelsTest, AFailingChannelHoldsUpNoOtherAndItsDeadLetterKeepsTheName) {
  topic().queues = 1;
  group().retry.max_attempts = 2;
  Begin();
  Ok(Add("x", {"a", "b"}));
  Say({"a-1", "a-2"});
  for (const char* other : {"b-1", "b-2"}) {
    Ok(Postpone("x", Push("x").at(0), {}).status());
    Ok(Sync("x", Action::kRemove, {"a"}));
    Say({other});
    EXPECT_THAT(Read("x"), ElementsAre(other));
    Pass(absl::Seconds(3));
    Ok(Add("x", {"a"}));
    Pass(absl::Seconds(1));
  }

  EXPECT_THAT(Read("x"), ElementsAre("a-2"));
  const Delivered letter = Receive("%DLQ%g", "operator").value().at(0);
  EXPECT_EQ(ChannelOf(*ParseMessageRecord(letter.record.view())), "a");
}

TEST_F(ChannelsTest, APauseTakesTheClientsTimeAndNoAttempt) {
  group().retry.max_attempts = 1;
  Begin();
  Ok(Add("x", {"a", "b"}));
  Say({"a-1"});
  for (int pause = 0; pause < 4; ++pause) {
    const Delivered message = (pause % 2 == 0 ? Push("x") : Get("x")).at(0);
    EXPECT_EQ(message.attempt, 1);
    Ok(Postpone("x", message, absl::Milliseconds(600), /*pauses=*/true).status());
    Pass(absl::Milliseconds(200));
    if (pause >= 2) Crash();
    Say({"b-1"});
    EXPECT_THAT(Read("x"), ElementsAre("b-1"));
    Pass(absl::Milliseconds(400));
  }

  // Java's simple consumer asks for more time in this way.
  Ok(Ack("chat", "g", Postpone("x", Get("x").at(0), absl::Seconds(10), /*pauses=*/true).value()));
  EXPECT_EQ(Balance().waiting, 0);
}

TEST_F(ChannelsTest, EachStartMovesOnlyItsChannel) {
  topic().queues = 1;
  Begin();
  Say({"a-1", "b-1", "a-2"});
  Pass(absl::Seconds(1));
  const int64_t time_ms = absl::ToUnixMillis(clock.Now());
  Say({"a-3"});
  const auto from = [&](ChannelStart start) {
    Ok(Add("x", {"a"}, start));
    return Read("x");
  };

  EXPECT_THAT(from({At::kEnd}), IsEmpty());
  EXPECT_EQ(Balance().ended[Outcome::kSkipped], 3);
  EXPECT_THAT(from({At::kTime, time_ms}), ElementsAre("a-3"));
  EXPECT_THAT(from({At::kTail, 2}), ElementsAre("a-2", "a-3"));
  EXPECT_THAT(from({At::kTail, 0}), IsEmpty());
  EXPECT_THAT(from({At::kTail, 9}), SizeIs(3));
  EXPECT_THAT(from({At::kOffset, 1}), ElementsAre("a-2", "a-3"));
  EXPECT_THAT(from({At::kFirst}), SizeIs(3));
  EXPECT_THAT(from({At::kPosition}), IsEmpty());
  EXPECT_EQ(Balance().ended[Outcome::kUnread], 1);
}

TEST_F(ChannelsTest, ALongChannelIsCountedInSlicesAndReadInOrder) {
  Begin();
  const Names bodies = Numbered("a-", 3000);
  SayMany(bodies);
  Ok(Add("x", {"a"}));
  EXPECT_EQ(Balance().waiting, 3000);
  EXPECT_EQ(Read("x"), bodies);

  for (const int tail : {1, 700}) {
    Ok(Add("x", {"a"}, {At::kTail, tail}));
    EXPECT_EQ(Read("x"), Names(bodies.end() - tail, bodies.end()));
  }
}

TEST_F(ChannelsTest, AStartWaitsForTheListenerAndOutlastsACrash) {
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  Ok(Finish(Push("x").at(0)));
  const Delivered out = Push("x").at(0);
  Ok(Add("y", {"a"}, {At::kFirst}));
  Crash();

  EXPECT_THAT(Read("y"), IsEmpty());
  Ok(Finish(out));
  EXPECT_THAT(Read("y"), ElementsAre("a-1", "a-2"));
}

TEST_F(ChannelsTest, ALateListenerMakesTheRestComeAgainAlsoInAClosedChannel) {
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  Pass(absl::Seconds(1));
  const Delivered slow = Push("x").at(0);
  Crash();
  ASSERT_THAT(Read("x"), ElementsAre("a-1", "a-2"));
  Ok(Sync("x", Action::kRemoveAll, {}));
  Pass(absl::Seconds(3));

  EXPECT_FALSE(Finish(slow).ok());

  Crash();
  Ok(Add("y", {"a"}));
  EXPECT_THAT(Read("y"), ElementsAre("a-2"));
}

TEST_F(ChannelsTest, ALoserThatFinishesAfterTheWinnerMakesTheRestComeAgain) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  const Delivered slow = Push("x").at(0);
  Ok(Add("y", {"a"}));
  Pass(absl::Seconds(61));
  ASSERT_THAT(Read("y"), ElementsAre("a-1", "a-2"));

  EXPECT_FALSE(Finish(slow).ok());

  EXPECT_THAT(Read("y"), ElementsAre("a-2"));
}

TEST_F(ChannelsTest, ALateLoserBringsNothingBackThatTheWinnerHasSkipped) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  const Delivered slow = Push("x").at(0);
  Ok(Add("y", {"a"}, {At::kEnd}));
  Say({"a-3"});
  Pass(absl::Seconds(61));
  ASSERT_THAT(Read("y"), ElementsAre("a-3"));

  EXPECT_FALSE(Finish(slow).ok());

  EXPECT_THAT(Read("y"), ElementsAre("a-3"));
}

TEST_F(ChannelsTest, AListenerFromBeforeAChangeOfTheModeMakesTheRestComeAgain) {
  group().channels = ChannelMode::kAll;
  Begin();
  Say({"a-1", "a-2"});
  const Delivered slow = Push("x").at(0);
  SetMode(ChannelMode::kShared);
  Ok(Add("x", {"a"}));
  ASSERT_THAT(Read("x"), ElementsAre("a-1", "a-2"));

  EXPECT_FALSE(Finish(slow).ok());

  EXPECT_THAT(Read("x"), ElementsAre("a-2"));
}

TEST_F(ChannelsTest, AResetNeverHidesThatItHasSkippedUnreadMessages) {
  topic().queues = 1;
  Begin();
  Ok(Add("x", {"a"}));
  Say({"b-1", "a-1", "a-2"});
  ASSERT_THAT(Read("x"), SizeIs(2));

  Ok(Do([&](auto done) { shard->ResetGroupOffset("g", "chat", {.offset = 1}, done); }));

  EXPECT_EQ(Balance().ended[Outcome::kSkipped], 1);
  EXPECT_EQ(Balance().offered, 5);
}

TEST_F(ChannelsTest, AReceiveFromBeforeTheTopicBecameLiteGetsNoChannel) {
  topic().type = index::TopicType::kMixed;
  group().order = index::DeliveryOrder::kConcurrent;
  Begin();
  std::optional<absl::StatusOr<std::vector<Delivered>>> early;
  shard->Receive(MakeReceive("chat", "g", {.wait = absl::Seconds(20)}), [&early](auto got) { early = std::move(got); });
  Pass(absl::Seconds(1));
  index::TopicDefinition lite = topic();
  lite.type = index::TopicType::kLite;
  definitions.UpdateTopic(lite, [](const auto&) {});
  Pass(absl::Seconds(1));

  Say({"a-1", "b-1"});

  EXPECT_FALSE(Await(early).ok());
  Ok(Add("x", {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
}

TEST_F(ChannelsTest, ALoserThatGoesOnNamingItsChannelDoesNotGetItBackWhenTheWinnerLeaves) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a", "b"}));
  Ok(Add("y", {"a", "b"}));
  Ok(Sync("y", Action::kRemoveAll, {}));
  Crash();
  Say({"a-1", "b-1"});

  Ok(Sync("x", Action::kReplace, {"a", "b"}));
  EXPECT_THAT(Read("x"), IsEmpty());

  Ok(Add("x", {"a"}));
  Ok(Sync("x", Action::kReplace, {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
  EXPECT_EQ(Rows("zs"), 1U);
}

// Clients here never hear of a loss, as those for Node.js and Python.
TEST_F(ChannelsTest, WhateverOutagesComeBetweenAChannelGoesOnlyToTheClientThatAddedItLast) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  std::mt19937_64 random(sim::TestSeed());
  Names clients = {"x", "y", "z"};
  std::map<std::string, std::set<std::string>> believed;
  std::map<std::string, std::string> owners;
  for (int round = 0; round < 60; ++round) {
    std::ranges::shuffle(clients, random);
    const std::string channel = absl::StrCat("c", random() % 3), client = clients[0];
    if (random() % 3 != 0) {
      Ok(Add(client, {channel}));
      believed[client].insert(channel);
      owners[channel] = client;
    } else {
      Ok(Sync(client, Action::kRemove, {channel}));
      believed[client].erase(channel);
      if (owners[channel] == client) owners[channel].clear();
    }
    alive = {clients[random() % 3]};
    if (random() % 4 == 0) Crash();
    Pass(absl::Seconds(random() % 2 == 0 ? 30 : 200));
    if (random() % 2 == 0) continue;

    std::ranges::shuffle(clients, random);
    for (const std::string& one : clients)
      Ok(Sync(one, Action::kReplace, {believed[one].begin(), believed[one].end()}));
    Say({"c0-m", "c1-m", "c2-m"});
    std::map<std::string, std::string> readers;
    for (const std::string& one : clients)
      for (const std::string& body : Read(one)) readers[body.substr(0, 2)] = one;
    for (const char* name : {"c0", "c1", "c2"}) ASSERT_EQ(readers[name], owners[name]) << name << " in round " << round;
  }
}

TEST_F(ChannelsTest, AnAbsentOwnerKeepsAChannelWithMessagesAndAnIdleOneForADay) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a"}));
  Ok(Add("y", {"b"}));
  Say({"a-1"});
  alive = {};
  Pass(absl::Hours(25));
  EXPECT_EQ(Balance().waiting, 1);

  Ok(Sync("x", Action::kReplace, {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
  Ok(Sync("y", Action::kReplace, {"b"}));
  EXPECT_THAT(told, ElementsAre("y lost b"));
  shard->ClientTerminated({.client_id = "x"}, "g");
  Pass(absl::Seconds(1));
  EXPECT_EQ(Rows("zs"), 0U);
}

TEST_F(ChannelsTest, AnOldListThatReachesTheNextLeaderDoesNotCostAnExclusiveChannel) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a", "b"}));
  Crash();
  Say({"a-1", "b-1"});

  Ok(Sync("x", Action::kReplace, {}));
  Ok(Sync("x", Action::kReplace, {"a"}));

  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
  EXPECT_EQ(Rows("zs"), 1U);
}

TEST_F(ChannelsTest, TwoNamesWithOneHashAreNeverMixed) {
  const std::string one = "oilifkafkimlicjk", other = "ibplgnpliipammgd";
  ASSERT_EQ(MessageGroupHash(one), MessageGroupHash(other));
  Begin();
  Say({other + "-1", one + "-1", other + "-2", one + "-2"});
  EXPECT_EQ(V2CodeOf(Add("x", {one, other})), kBadName);
  Ok(Add("x", {one}));
  EXPECT_EQ(V2CodeOf(Add("y", {other})), kBadName);
  Ok(Sync("x", Action::kRemove, {other}));

  EXPECT_THAT(Read("x"), ElementsAre(one + "-1", one + "-2"));

  Ok(Sync("x", Action::kRemove, {one}));
  Pass(absl::Seconds(2));
  Ok(Add("y", {other}));
  EXPECT_THAT(Read("y"), ElementsAre(other + "-1", other + "-2"));
}

TEST_F(ChannelsTest, AResetMovesAlsoTheChannelsThatNobodySubscribesTo) {
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "b-1"});
  ASSERT_THAT(Read("x"), SizeIs(1));
  Ok(Sync("x", Action::kRemoveAll, {}));
  Ok(Reset(OffsetPolicy::kBeginning));
  Crash();
  Ok(Add("x", {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
  EXPECT_EQ(Balance().ended[Outcome::kUnread], 1);

  Ok(Reset(OffsetPolicy::kEnd));
  Crash();
  Say({"b-2"});
  Ok(Add("x", {"b"}));
  EXPECT_THAT(Read("x"), ElementsAre("b-2"));
  EXPECT_EQ(Balance().ended[Outcome::kSkipped], 1);
}

TEST_F(ChannelsTest, AChangeOfTheModeSkipsNothing) {
  Begin();
  Say({"a-1", "b-1"});
  EXPECT_THAT(Read("x"), IsEmpty());
  SetMode(ChannelMode::kAll);
  EXPECT_THAT(Read("x"), UnorderedElementsAre("a-1", "b-1"));
  EXPECT_EQ(V2CodeOf(Add("x", {"a"})), kIllegalGroup);
  Ok(Sync("x", Action::kReplace, {}));
  EXPECT_EQ(Balance().offered, 2);

  Say({"a-2", "b-2"});
  SetMode(ChannelMode::kShared);
  Ok(Add("x", {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-2"));
}

TEST_F(ChannelsTest, WhatWouldPassTheSubscribersByIsRefused) {
  Begin();
  Ok(Add("x", {"a"}));
  const auto says_how = [](const absl::Status& status) { EXPECT_THAT(status.ToString(), HasSubstr("--channels all")); };
  const ClientRef client{.client_id = "y"};

  says_how(Receive("chat", "g", {.filter = *Filter::Parse(FilterKind::kTag, "t")}).status());
  says_how(Receive("chat", "g", {.reports_failures = true}).status());
  says_how(Ask<PullOutcome>([&](auto done) {
             shard->Pull({.client = client, .topic = "chat", .group = "new"}, done);
           }).status());
  says_how(Do([&](auto done) { shard->UpdateOffset(client, "chat", "g", 0, 0, done); }));
  says_how(Do([&](auto done) { shard->SaveOffset(client, "g", {"chat", 0}, 0, done); }));
  definitions.EnsureGroup({.name = "each", .mode = index::ConsumeMode::kBroadcast}, [](const auto&) {});
  says_how(Receive("chat", "each").status());

  EXPECT_THAT(Send("chat", {"plain"}).status().ToString(), HasSubstr("only messages with a channel"));
  EXPECT_THAT(Post({"a-1"}, "mixed").status().ToString(), HasSubstr("--type lite"));
  EXPECT_EQ(V2CodeOf(Do([&](auto done) {
              shard->SubscribeChannels({client, "mixed", "g", Action::kAdd, {"a"}}, done);
            })),
            kIllegalTopic);
}

TEST_F(ChannelsTest, PagesHaveEachChannelOnceWithItsLagSubscribersAndBlockingMessage) {
  Begin();
  Say(Numbered("c", 25, "-1"));
  Ok(Add("x", {"c1", "empty"}));
  Ok(Postpone("x", Push("x").at(0), {}).status());

  std::multiset<std::string> names;
  ChannelList page;
  do {
    page = List({.max = 4, .page = page.next_page});
    for (const ChannelState& channel : page.channels) names.insert(channel.name);
  } while (!page.next_page.empty());
  EXPECT_THAT(names, testing::UnorderedElementsAreArray(Numbered("c", 25)));

  const std::vector<ChannelState> found = List({.group = "g", .search = "c1"}).channels;
  ASSERT_THAT(found, SizeIs(11));
  EXPECT_THAT(found[0].subscribers, ElementsAre("x"));
  EXPECT_EQ(found[0].next.value().state, OpenDelivery::State::kWaiting);
  EXPECT_EQ(found[1].lag, 1);
  EXPECT_THAT(List({.group = "g", .which = ListChannelsCommand::Which::kSubscribed}).channels, SizeIs(2));
  EXPECT_THAT(List({.group = "g", .which = ListChannelsCommand::Which::kBehind}).channels, SizeIs(1));
}

TEST_F(ChannelsTest, AnIdleChannelKeepsItsMessagesAndItsPositionWhileTheLogIsCleaned) {
  options.retention_time = absl::Minutes(1);
  topic().retention.time = absl::Hours(10);
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  Ok(Finish(Push("x").at(0)));
  Ok(Sync("x", Action::kRemove, {"a"}));
  for (int round = 0; round < 2; ++round) {
    Pass(absl::Seconds(1));
    const LogPosition end = Status().log.end;
    FillLog();
    Pass(absl::Minutes(10));
    ASSERT_GT(Status().log.begin, end);
  }
  Kill();
  kv = std::make_unique<index::MemKv>();
  Begin();

  EXPECT_EQ(List({}).channels.at(0).name, "a");
  Ok(Add("x", {"a"}));
  EXPECT_THAT(Read("x"), ElementsAre("a-2"));
}

// ---- What users have reported of RocketMQ, by the numbers of its issues.

TEST_F(ChannelsTest, Report11191AnAcknowledgementDuringAReceiveLeavesNoChannelStuck) {
  Begin();
  Ok(Add("x", {"a"}));
  Say(Numbered("a-", 20));
  Delivered message = Push("x").at(0);
  for (int i = 1; i < 20; ++i) {
    std::optional<absl::StatusOr<std::vector<Delivered>>> next;
    shard->Receive(
        MakeReceive("chat", "g", {.client = {.client_id = "x"}, .auto_renew = true, .wait = absl::Seconds(20)}),
        [&next](auto got) { next = std::move(got); });
    Pass(absl::Milliseconds(i % 2));
    Ok(Finish(message));
    message = Await(next, absl::Milliseconds(5)).value().at(0);
    ASSERT_EQ(Body(message), absl::StrCat("a-", i));
  }
}

TEST_F(ChannelsTest, Reports11163And10929NewChannelsComeAtOnceAndNoReceiveSearchesTheIdleOnes) {
  Begin();
  for (const ChannelMode mode : {ChannelMode::kAll, ChannelMode::kShared}) {
    SetMode(mode);
    Ok(Sync("x", Action::kReplace, Numbered("c", 2001)));
    SayMany(Numbered("c", 2000, "-1"));
    ASSERT_THAT(Read("x"), SizeIs(2000));
    Pass(absl::Seconds(2));

    const int64_t visits = common::Visits();
    Say({"c2000-1"});
    EXPECT_THAT(Read("x"), ElementsAre("c2000-1"));
    EXPECT_LT(common::Visits() - visits, 200);
  }
}

TEST_F(ChannelsTest, Report10384TheLoserOfAnExclusiveChannelGetsNothingWhateverItDoes) {
  group().channels = ChannelMode::kExclusive;
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  ASSERT_THAT(Push("x"), SizeIs(1));
  Ok(Add("y", {"a"}));
  Pass(absl::Seconds(30));
  Ok(Sync("x", Action::kReplace, {"a"}));
  EXPECT_THAT(told, ElementsAre("x lost a", "x lost a"));
  EXPECT_THAT(Push("y"), IsEmpty());  // The loser may still be at work.
  Pass(absl::Seconds(31));
  EXPECT_THAT(Push("x"), IsEmpty());

  // It can neither ask for more time, nor for a lost answer, nor be the first to call the next leader.
  const ReceiveCommand receive{.attempt_id = "same"};
  const Delivered held = Get("y", receive).at(0);
  Ok(Add("z", {"a"}));
  EXPECT_FALSE(Postpone("y", held, absl::Hours(1)).ok());
  EXPECT_THAT(Get("y", receive), IsEmpty());
  Pass(absl::Seconds(1));
  alive = {};
  Crash();
  Ok(Sync("y", Action::kReplace, {"a"}));
  EXPECT_THAT(Read("y"), IsEmpty());
  EXPECT_THAT(Read("z"), ElementsAre("a-1", "a-2"));
}

TEST_F(ChannelsTest, Report10549OffsetZeroFreesABlockedChannelAndLeavesNothingBehind) {
  group().retry.delays = {absl::Hours(1)};
  Begin();
  Ok(Add("x", {"a"}));
  Say({"a-1", "a-2"});
  Ok(Finish(Push("x").at(0)));
  Ok(Postpone("x", Push("x").at(0), {}).status());

  Ok(Add("x", {"a"}, {At::kOffset, 0}));

  EXPECT_THAT(Read("x"), ElementsAre("a-1", "a-2"));
  const GroupState state = Group("g").value();
  for (const GroupQueueState& queue : state.queues) EXPECT_EQ(queue.lag + queue.waiting_retry, 0);
}

TEST_F(ChannelsTest, Report10722AChannelGoesWithItsMessagesButItsSubscriberStays) {
  options.retention_time = absl::Minutes(1);
  Begin();
  Ok(Add("x", Numbered("c", 200)));
  Ok(Add("y", {"late"}));
  Say(Numbered("c", 300, "-1"));
  ASSERT_THAT(Read("x"), SizeIs(200));
  Ok(Sync("x", Action::kRemoveAll, {}));
  Pass(absl::Seconds(1));
  EXPECT_EQ(Rows("zp"), 200U);

  FillLog();
  Pass(absl::Minutes(3));

  EXPECT_EQ(Rows("o") + Rows("zm") + Rows("zp"), 0U);
  EXPECT_EQ(Rows("zs"), 1U);
  EXPECT_EQ(Rows("zn"), 300U) << "only the counters stay";
  Crash();
  Say({"late-1"});
  EXPECT_THAT(Read("y"), ElementsAre("late-1"));
}

TEST_F(ChannelsTest, Reports10894And10962AQuotaRefusesWholeRequestsButNoRepeatsOrRemovals) {
  options.log.segment_bytes = 4 << 20;
  options.max_client_bytes = 10'001 * 320;
  Begin();
  Say({"a-1"});
  Ok(Add("x", Numbered("c", 9'999)));

  EXPECT_EQ(V2CodeOf(Add("x", {"a", "b"})), kOverQuota);
  EXPECT_EQ(V2CodeOf(Add("x", {"a", "bad name"})), kBadName);
  EXPECT_EQ(V2CodeOf(Add("y", {"a", "b", "d"})), kOverQuota);
  EXPECT_THAT(Read("x"), IsEmpty());
  EXPECT_THAT(Read("y"), IsEmpty());

  Ok(Add("x", {"b"}));
  Ok(Add("y", {"b"}));
  Ok(Add("x", {"b", "c1"}));
  Ok(Sync("x", Action::kRemove, {"b"}));
  Ok(Add("x", {"a"}));
  Crash();
  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
}

}  // namespace
}  // namespace fulmar::broker
