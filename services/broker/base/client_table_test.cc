#include "services/broker/base/client_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

TEST(ClientTableTest, ASilentClientIsGoneAfter25Seconds) {
  ClientTable clients({});
  const uint64_t number = clients.Touch({.client_id = "a"}, 0);

  EXPECT_THAT(clients.TakeGone(24999), IsEmpty());
  EXPECT_THAT(clients.TakeGone(25000), ElementsAre(number));
  EXPECT_FALSE(clients.Alive(number));
}

TEST(ClientTableTest, AClientThatBeatsSlowlyHas90Seconds) {
  ClientTable clients({});
  const uint64_t number = clients.Touch({.client_id = "rust", .slow_heartbeat = true}, 0);

  EXPECT_THAT(clients.TakeGone(89999), IsEmpty());
  EXPECT_THAT(clients.TakeGone(90000), ElementsAre(number));
}

TEST(ClientTableTest, AnOpenStreamKeepsAClientFor90SecondsWithoutACall) {
  ClientTable clients({});
  clients.Stream({.client_id = "a"}, +1, 0);

  EXPECT_THAT(clients.TakeGone(60000), IsEmpty());
  EXPECT_THAT(clients.TakeGone(90000), ElementsAre(1u));
}

TEST(ClientTableTest, AClassicMemberStaysBetweenItsHeartbeatsUntilItsConnectionEnds) {
  ClientTable clients({});
  clients.Beat({.client_id = "silent"}, 0);
  clients.Beat({.client_id = "closed"}, 0);
  clients.EndBeats({.client_id = "closed"});

  EXPECT_THAT(clients.TakeGone(times::kSilenceMs), ElementsAre(2u));
  EXPECT_THAT(clients.TakeGone(times::kMemberSilenceMs - 1), IsEmpty());
  EXPECT_THAT(clients.TakeGone(times::kMemberSilenceMs), ElementsAre(1u));
}

TEST(ClientTableTest, TheEndOfAStreamAloneMeansNothing) {
  ClientTable clients({});
  const uint64_t number = clients.Touch({.client_id = "a"}, 0);
  clients.Stream({.client_id = "a"}, +1, 0);
  clients.Stream({.client_id = "a"}, -1, 20000);

  EXPECT_THAT(clients.TakeGone(44999), IsEmpty());
  EXPECT_TRUE(clients.Alive(number));
  EXPECT_THAT(clients.TakeGone(45000), ElementsAre(number));
}

TEST(ClientTableTest, ACutConnectionIsToldOnceWithTheTimeSinceWhichAnswersMayBeMissing) {
  ClientTable clients({});
  const ClientRef client{.client_id = "a"}, brief{.client_id = "rust", .slow_heartbeat = true}, polite{.client_id = "polite"};
  for (const ClientRef& one : {client, brief, polite}) clients.Stream(one, +1, 0);
  clients.Stream(brief, -1, 5);
  const uint64_t number = clients.Touch(client, 50000);
  clients.Remove(clients.Find({.client_id = "polite"}));
  clients.Stream(polite, -1, 60000);
  clients.Stream(client, -1, 60000);

  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().number, number);
  EXPECT_EQ(cut.front().since_ms, 48000);
  EXPECT_TRUE(clients.TakeCut().empty());
}

// A proxy closes streams on which nothing is said for a while. The client works on what it got just before, and nobody else may get it meanwhile.
TEST(ClientTableTest, AStreamThatEndsAloneIsNoCutConnection) {
  ClientTable clients({});
  clients.Stream({.client_id = "java"}, +1, 0);
  clients.Touch({.client_id = "java"}, 50000);

  clients.Stream({.client_id = "java", .still_connected = true}, -1, 60000);

  EXPECT_TRUE(clients.TakeCut().empty());
  EXPECT_FALSE(clients.Connected("java"));
}

TEST(ClientTableTest, CallsOverANewConnectionSayNothingOfTheOneThatWasLeft) {
  ClientTable clients({});
  clients.Stream({.client_id = "go"}, +1, 0);
  clients.Touch({.client_id = "go"}, 59000);

  clients.Stream({.client_id = "go", .left_ago_ms = 40000}, -1, 60000);

  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().since_ms, 18000);
}

// Its last answer would be renewed for hours: it lives, and nobody could tell that it does not have it.
TEST(ClientTableTest, AConnectionThatBreaksSoonIsToldToo) {
  ClientTable clients({});
  const ClientRef client{.client_id = "go"};
  clients.Stream(client, +1, 10000);
  clients.Touch(client, 10500);
  clients.Stream(client, -1, 11000);
  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().since_ms, 8500);
}

// It came back over another connection before the end of the old one was noticed, into which answers had gone meanwhile.
TEST(ClientTableTest, TheEndOfAConnectionThatWasGivenUpIsToldToo) {
  ClientTable clients({});
  const ClientRef client{.client_id = "go"};
  clients.Stream(client, +1, 0);
  clients.Touch(client, 20000);
  clients.Stream(client, +1, 25000);
  clients.Touch(client, 30000);
  clients.Stream(client, -1, 31000);
  std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().since_ms, 18000);

  clients.Stream(client, +1, 40000);
  clients.Touch(client, 200000);
  clients.Stream(client, -1, 201000);
  EXPECT_TRUE(clients.TakeCut().empty()) << "both were in use";
}

TEST(ClientTableTest, OfSeveralConnectionsThatWereGivenUpTheFirstCounts) {
  ClientTable clients({});
  const ClientRef client{.client_id = "go"};
  clients.Stream(client, +1, 0);
  clients.Touch(client, 20000);
  clients.Stream(client, +1, 25000);
  clients.Touch(client, 30000);
  clients.Stream(client, +1, 35000);
  clients.Touch(client, 40000);
  clients.Stream(client, -1, 41000);
  clients.Stream(client, -1, 42000);

  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_FALSE(cut.empty());
  for (const ClientTable::Cut& one : cut) EXPECT_EQ(one.since_ms, 18000);
}

// Whichever of them ends first: the new one may be short-lived, and the old one noticed later.
TEST(ClientTableTest, TheEndOfTheNewConnectionDoesNotHideWhatTheOldOneMissed) {
  ClientTable clients({});
  const ClientRef client{.client_id = "go"};
  clients.Stream(client, +1, 0);
  clients.Touch(client, 20000);
  clients.Stream(client, +1, 25000);
  clients.Stream(client, -1, 26000);
  clients.TakeCut();
  clients.Touch(client, 40000);
  clients.Stream(client, -1, 41000);

  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().since_ms, 18000);
}

// Go's client after its connection broke: if that happens again, nobody says so.
TEST(ClientTableTest, WhatWasSentToAClientThatLacksItsStreamCountsAsMissed) {
  ClientTable clients({});
  const ClientRef go{.client_id = "go", .may_lack_stream = true}, other{.client_id = "other"};
  const uint64_t number = clients.Touch(go, 0);
  clients.Sent(number, 1000);
  clients.Sent(number, 1500);
  clients.Sent(clients.Touch(other, 0), 1000);
  const std::vector<ClientTable::Cut> cut = clients.TakeCut();
  ASSERT_EQ(cut.size(), 1u);
  EXPECT_EQ(cut.front().number, number);
  EXPECT_EQ(cut.front().since_ms, 1000);
  EXPECT_TRUE(clients.TakeCut().empty());

  clients.Sent(number, 2000);
  clients.Stream(go, +1, 2500);
  clients.Sent(number, 3000);
  EXPECT_TRUE(clients.TakeCut().empty()) << "the end of the stream would say so";
}

TEST(ClientTableTest, AClientThatReturnsIsAnotherOne) {
  ClientTable clients({});
  const uint64_t first = clients.Touch({.client_id = "a"}, 0);
  EXPECT_EQ(clients.Find({.client_id = "a"}), first);
  clients.Remove(first);
  EXPECT_EQ(clients.Find({.client_id = "a"}), 0u);
  const uint64_t second = clients.Touch({.client_id = "a"}, 1);

  EXPECT_NE(first, second);
  EXPECT_FALSE(clients.Alive(first));
}

TEST(ClientTableTest, AStreamThatEndsAfterTheGoodByeDoesNotBringTheClientBack) {
  ClientTable clients({});
  clients.Stream({.client_id = "a"}, +1, 0);
  clients.Remove(clients.Find({.client_id = "a"}));
  clients.Stream({.client_id = "a"}, -1, 1);

  EXPECT_EQ(clients.size(), 0);
}

// A process that slept for minutes goes on with the stream that it has.
TEST(ClientTableTest, AClientThatReturnsHasTheStreamsThatItLeftOpen) {
  ClientTable clients({});
  clients.Stream({.client_id = "a"}, +1, 0);
  clients.Stream({.client_id = "a"}, +1, 0);
  EXPECT_THAT(clients.TakeGone(90000), ElementsAre(1u));
  EXPECT_FALSE(clients.Connected("a"));
  clients.Stream({.client_id = "a"}, -1, 90001);

  const uint64_t number = clients.Touch({.client_id = "a"}, 100000);

  EXPECT_EQ(clients.Reachable(number), "a");
  clients.Stream({.client_id = "a"}, -1, 100001);
  EXPECT_FALSE(clients.Connected("a"));
  EXPECT_EQ(clients.size(), 1);
}

// Goal: names that a hostile client invents cost bounded memory.
TEST(ClientTableTest, AClientIsAMemberOfABoundedNumberOfGroups) {
  ClientTable clients({});
  const uint64_t number = clients.Touch({.client_id = "a"}, 0);
  for (int i = 0; i < 10000; ++i) clients.JoinGroup(number, std::to_string(i));
  size_t groups = 0;
  for (int i = 0; i < 10000; ++i) groups += clients.MembersOf(std::to_string(i)).size();

  EXPECT_EQ(groups, ClientTable::kMaxGroupsOfClient);
  EXPECT_THAT(clients.MembersOf("9999"), ElementsAre("a")) << "the newest counts";
}

// Goal: new client ids without end cost bounded memory, and nobody who works here is forgotten for them.
TEST(ClientTableTest, WhoeverInventsIdsDisplacesNobodyWithAStreamOrMessages) {
  ClientTable clients({.max_bytes = 100'000});
  const uint64_t connected = clients.Touch({.client_id = "connected"}, 0), consumer = clients.Touch({.client_id = "consumer"}, 0);
  clients.Stream({.client_id = "connected"}, +1, 0);
  clients.Sent(consumer, 0);
  std::vector<uint64_t> invented;
  for (int i = 0; i < 10000; ++i) {
    invented.push_back(clients.Touch({.client_id = absl::StrCat("invented-", i)}, i));
    clients.JoinGroup(invented.back(), "g");
    ASSERT_LE(clients.bytes(), 101'000u);
  }

  EXPECT_TRUE(clients.Alive(connected));
  EXPECT_TRUE(clients.Alive(consumer));
  EXPECT_TRUE(clients.Alive(invented.back()));
  const std::vector<uint64_t> gone = clients.TakeGone(10000);
  EXPECT_EQ(gone.size() + static_cast<size_t>(clients.size()), 10002u) << "all that were forgotten are told";
  EXPECT_THAT(gone, testing::Contains(invented.front()));

  clients.TakeGone(200'000);
  EXPECT_EQ(clients.bytes(), 0u);
}

TEST(ClientTableTest, ClientsWithStreamsAreKeptWhateverTheyCostButNothingMoreIsNotedOfThem) {
  ClientTable clients({.max_bytes = 10'000});
  for (int i = 0; i < 1000; ++i) clients.Stream({.client_id = absl::StrCat(i)}, +1, 0);
  clients.JoinGroup(clients.Touch({.client_id = "1"}, 0), "g");

  EXPECT_EQ(clients.size(), 1000);
  EXPECT_THAT(clients.MembersOf("g"), IsEmpty());
}

TEST(ClientTableTest, KnowsTheMembersOfAGroup) {
  ClientTable clients({});
  clients.JoinGroup(clients.Touch({.client_id = "b"}, 0), "g");
  clients.JoinGroup(clients.Touch({.client_id = "a"}, 0), "g");
  clients.JoinGroup(clients.Touch({.client_id = "c"}, 0), "h");

  EXPECT_THAT(clients.MembersOf("g"), testing::UnorderedElementsAre("a", "b"));
}

TEST(ClientTableTest, ClientsWithOneIdAndDifferentNoncesEndEachByItself) {
  ClientTable clients({});
  const ClientRef first{.client_id = "a", .nonce = 1}, second{.client_id = "a", .nonce = 2};
  const uint64_t silent = clients.Touch(first, 0), polite = clients.Touch(second, 0);
  const uint64_t staying = clients.Touch({.client_id = "a", .nonce = 3}, 20000);

  EXPECT_EQ(clients.Find(second), polite);
  clients.Remove(polite);
  EXPECT_THAT(clients.TakeGone(25000), ElementsAre(silent));

  EXPECT_TRUE(clients.Alive(staying));
  EXPECT_TRUE(clients.Alive("a"));
}

}  // namespace
}  // namespace fulmar::broker
