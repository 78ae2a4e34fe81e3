// A filter that comes gets what its group has skipped within a day, and older messages are counted.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/broker/groups/skipped_messages.h"
#include "services/broker/testing/members_world.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

// A body such as "k-r1" has the message group "k" and the tag "r".
class CatchUpWorld : public MembersWorld {
 public:
  using MembersWorld::MembersWorld;

  void PutInOrder(const Bodies& bodies) {
    for (const std::string& body : bodies) {
      SendCommand command = MakeFifo("t", {body});
      MessageView view = *ParseMessageRecord(command.messages[0].record);
      const std::string tag = body.substr(body.find('-') + 1, 1);
      view.tag = tag;
      view.tag_hash = command.messages[0].tag_hash = TagHash(tag);
      command.messages[0].record = EncodeMessageRecord(view);
      using Sent = absl::StatusOr<std::vector<SendOutcome>>;
      ASSERT_TRUE(Ask<Sent>([&](auto done) { shard->Send(std::move(command), done); }).ok());
    }
  }
  // The member "paid" runs until the filter of the member "refund" has ended.
  void LoseRefund() {
    Get(By("refund", "r"));
    shard->ClientTerminated({.client_id = "refund"}, "g");
    Pass(absl::Seconds(150), [this] { Get(By("paid", "p")); });
  }
  // Gives the review a moment to read the messages.
  Bodies GetSoon(const ReceiveCommand& command) {
    Bodies bodies = Get(command);
    scheduler.RunFor(absl::Seconds(2));
    std::ranges::copy(Get(command), std::back_inserter(bodies));
    return bodies;
  }
  Inspector::Reading Reading() {
    std::optional<Inspector::Reading> reading;
    shard->Inspect([&](absl::StatusOr<Inspector*> inspector) {
      reading = inspector.value()->Groups("g", 1, Inspector::Detail::kAll).at(0).readings.at(0);
    });
    scheduler.RunUntil([&] { return reading.has_value(); }, absl::Minutes(1));
    return reading.value();
  }
  void Reset(const ResetOffset& reset) {
    ASSERT_TRUE(Do([&](auto done) { shard->ResetGroupOffset("g", "t", reset, done); }).ok());
  }
};

class FilterCatchUpTest : public testing::Test, public CatchUpWorld {};

TEST_F(FilterCatchUpTest, AFilterThatReturnsGetsWhatWasSkippedAndNothingElse) {
  Start();
  Get(By("paid", "p"));
  Get(By("refund", "r"));
  Put({"x0", "r0", "p0"});
  Get(By("paid", "p"));
  LoseRefund();
  Put({"r1", "p1", "x1", "r2", "p2"});
  ASSERT_THAT(Get(By("paid", "p")), ElementsAre("p1", "p2"));
  ASSERT_EQ(Row().lag, 0);
  clock_ahead += absl::Hours(23);

  EXPECT_THAT(Get(By("refund", "r")), ElementsAre("r1", "r2"));

  EXPECT_THAT(Get(By("paid", "p")), IsEmpty());
  EXPECT_EQ(Row().lag, 0);
  EXPECT_EQ(Row().balance.ended.unexplained, 0);
  EXPECT_EQ(Reading().missed, 0);
}

TEST_F(FilterCatchUpTest, ItGetsThemOnceWhereverTheLeaderChanges) {
  Start();
  LoseRefund();
  Put({"r1", "p1", "r2"});
  Get(By("paid", "p"));
  Crash();
  shard->TouchClient({.client_id = "refund"}, "g");
  shard->ClientWillAsk({.client_id = "refund"}, "g", "t", By("", "r").filter);
  scheduler.RunFor(absl::Seconds(2));
  ASSERT_EQ(Row().lag, 2);
  Crash();

  EXPECT_THAT(GetSoon(By("refund", "r")), ElementsAre("r1", "r2"));

  Crash();
  LoseRefund();
  EXPECT_THAT(GetSoon(By("refund", "r || y")), IsEmpty());
}

TEST_F(FilterCatchUpTest, WorkersWithoutASessionThatStartOneAfterTheOtherShareABacklog) {
  const auto worker = [](const std::string& tag) {
    return ReceiveCommand{.client = {.client_id = "one address", .has_no_session = true}, .filter = By("", tag).filter};
  };
  Start();
  Put({"a1", "b1", "c1", "a2", "b2", "c2"});
  clock_ahead += absl::Hours(48);

  EXPECT_THAT(Get(worker("a")), ElementsAre("a1", "a2"));
  scheduler.RunFor(absl::Minutes(10));
  EXPECT_THAT(Get(worker("b")), ElementsAre("b1", "b2"));
  EXPECT_THAT(Get(worker("c")), ElementsAre("c1", "c2"));
}

TEST_F(FilterCatchUpTest, ARollbackGetsOnlyTheTagThatWasDropped) {
  Start();
  Put({"p1", "r1", "x1"});
  Get(By("service", "p || r"));
  Pass(absl::Seconds(150), [&] { Get(By("service", "p")); });
  Put({"r2", "p2", "r3"});
  ASSERT_THAT(Get(By("service", "p")), ElementsAre("p2"));

  EXPECT_THAT(Get(By("service", "p || r")), ElementsAre("r2", "r3"));
}

TEST_F(FilterCatchUpTest, SqlFiltersAreJudgedByTheStoredMessages) {
  const auto by_sql = [](const std::string& expression) {
    ReceiveCommand command = By("service", "*");
    command.filter = *Filter::Parse(FilterKind::kSql, expression);
    return command;
  };
  Start();
  Put({"a1", "b1", "c1", "a2", "b2", "c2"});
  ASSERT_THAT(Get(by_sql("TAGS <> 'b' AND TAGS <> 'c'")), ElementsAre("a1", "a2"));
  Crash();

  EXPECT_THAT(Get(by_sql("TAGS <> 'c'")), ElementsAre("b1", "b2"));
  EXPECT_THAT(Get(By("service", "*")), ElementsAre("c1", "c2"));
}

TEST_F(FilterCatchUpTest, AFilterThatOnlyAnotherShardHasReportedBringsItsMessagesBack) {
  definitions.topics["t"].shards = {options.name, "other"};
  Start();
  Pass(absl::Seconds(150), [&] { Get(By("paid", "p")); });
  Put({"r1", "p1"});
  Get(By("paid", "p"));
  ASSERT_EQ(Row().lag, 0);

  index::SubscriptionDefinition stored = *definitions.subscriptions.Find({"g", 900});
  stored.filters.push_back({.wish = {.expression = "r"}, .shards = {"other"}});
  definitions.PutSubscription(stored, [](const auto&) {});
  scheduler.RunFor(absl::Seconds(1));

  EXPECT_EQ(Row().lag, 1);
  EXPECT_THAT(Get(By("refund", "r")), ElementsAre("r1"));
}

TEST_F(FilterCatchUpTest, AfterMoreThanADayTheOlderMessagesAreCountedUntilAResetBringsThem) {
  Start();
  LoseRefund();
  Put({"r1", "p1", "x1", "r2"});
  Get(By("paid", "p"));
  clock_ahead += absl::Hours(25);
  Put({"r3"});
  Get(By("paid", "p"));

  EXPECT_THAT(Get(By("refund", "r")), ElementsAre("r3"));
  Crash();
  Get(By("refund", "r"));
  const Inspector::Reading reading = Reading();
  EXPECT_EQ(reading.missed, 2);

  Reset({.policy = OffsetPolicy::kTime, .time = reading.missed_since});
  EXPECT_THAT(Get(By("refund", "r")), ElementsAre("r1", "r2", "r3"));
  EXPECT_EQ(Reading().missed, 0);
}

TEST_F(FilterCatchUpTest, NothingComesBackFromBeforeAResetThatSkips) {
  Start();
  Put({"r1", "p1"});
  Get(By("paid", "p"));
  Put({"r2"});
  Reset({.policy = OffsetPolicy::kEnd});
  Put({"r3"});
  Get(By("paid", "p"));

  EXPECT_THAT(Get(By("refund", "r")), ElementsAre("r3"));
}

TEST_F(FilterCatchUpTest, AGuestBringsNothingBack) {
  Start();
  Put({"r1", "p1"});
  Get(By("paid", "p"));

  EXPECT_THAT(Get({.client = {.client_id = "guest", .guest = ClientRef::Guest::kLooks}}), IsEmpty());
}

TEST_F(FilterCatchUpTest, ManyScatteredMessagesComeInPortionsAndEachOnce) {
  constexpr size_t kEach = 6000;
  Start();
  for (size_t sent = 0; sent < kEach; sent += 100) {
    SendCommand command = MakeSend("t", {}, "");
    for (size_t i = sent; i < sent + 100; ++i) {
      for (const char* const tag : {"p", "r"})
        command.messages.push_back(std::move(MakeSend("t", {absl::StrCat(tag, i)}, tag).messages.front()));
    }
    using Sent = absl::StatusOr<std::vector<SendOutcome>>;
    ASSERT_TRUE(Ask<Sent>([&](auto done) { shard->Send(std::move(command), done); }).ok());
  }
  Get(By("paid", "x"));
  shard->TouchClient({.client_id = "refund"}, "g");
  shard->ClientWillAsk({.client_id = "refund"}, "g", "t", By("", "r").filter);
  scheduler.RunFor(absl::Seconds(3));
  EXPECT_LT(Row().lag, 4500) << "the progress would grow with their number";
  Crash();

  const Bodies got = GetSoon(By("refund", "r"));

  EXPECT_THAT(got, SizeIs(kEach));
  EXPECT_THAT(std::set(got.begin(), got.end()), SizeIs(kEach));
}

// ---- order

TEST_F(FilterCatchUpTest, OnlyTheMessageGroupsOfSkippedMessagesComeAgainAndEndOnTheirLastMessage) {
  definitions.topics["t"].type = index::TopicType::kFifo;
  Start();
  PutInOrder({"k-p1", "k-r2", "l-p1", "k-p3", "k-r4", "l-p2"});
  ASSERT_THAT(Get(By("service", "p")), SizeIs(4));
  Crash();

  EXPECT_THAT(GetSoon(By("service", "p || r")), ElementsAre("k-r2", "k-p3", "k-r4"));
}

TEST_F(FilterCatchUpTest, AMessageThatWasLeftForAnotherMemberDoesNotPassOneThatCameBack) {
  definitions.topics["t"].type = index::TopicType::kFifo;
  Start();
  Get(By("other", "x"));
  PutInOrder({"k-r1", "k-x2"});
  ASSERT_THAT(Get(By("paid", "p")), IsEmpty());
  const auto came_back = Receive("t", "g", By("refund", "r"));
  ASSERT_THAT(came_back.value(), SizeIs(1));

  EXPECT_THAT(Get(By("other", "x")), IsEmpty());

  ASSERT_TRUE(Ack("t", "g", came_back->front().receipt_handle).ok());
  EXPECT_THAT(Get(By("other", "x")), ElementsAre("k-x2"));
}

TEST_F(FilterCatchUpTest, AMessageThatWasSkippedBehindAnOpenOneComesToo) {
  definitions.topics["t"].type = index::TopicType::kFifo;
  Start();
  PutInOrder({"k-p1", "k-r2", "k-p3"});
  const auto out = Receive("t", "g", {.client = {.client_id = "simple"}, .filter = By("", "p").filter});
  ASSERT_THAT(out.value(), SizeIs(2));

  EXPECT_THAT(Get(By("service", "p || r")), IsEmpty());
  for (const Delivered& message : *out) Ack("t", "g", message.receipt_handle).IgnoreError();

  EXPECT_THAT(Get(By("service", "p || r")), ElementsAre("k-r2", "k-p3"));
}

TEST_F(FilterCatchUpTest, AGroupThatKeepsTheOrderOfItsQueueGoesBackAsAWhole) {
  definitions.groups["g"].order = index::DeliveryOrder::kFifo;
  Start();
  Put({"p1", "r2", "p3"});
  Get(By("service", "p"));

  EXPECT_THAT(Get(By("service", "p || r")), ElementsAre("r2", "p3"));
}

// ---- classic members

TEST_F(FilterCatchUpTest, AClassicMemberIsSentBackAndItsOldOffsetUndoesNothing) {
  Start();
  Classic member{.id = "m", .filter = "p", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Put({"p1", "r1", "p2", "r2", "p3"});
  ASSERT_THAT(Pull(member), ElementsAre("p1", "p2", "p3"));
  Crash();

  member.filter = "p || r";
  Announce(member);
  Crash();
  Announce(member);
  Do([&](auto done) { shard->SaveOffset({.client_id = "m"}, "g", {"t", 0}, member.next, done); }).IgnoreError();

  EXPECT_THAT(Pull(member), ElementsAre("r1", "r2"));
  EXPECT_EQ(Row().lag, 0);
}

TEST_F(FilterCatchUpTest, WhatAClassicMemberHasPassedButNotSavedIsNotLost) {
  Start();
  Classic member{.id = "m", .filter = "p", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Put({"r1", "p1"});
  PullCommand pull{.client = {.client_id = "m"}, .topic = "t", .group = "g", .filter = By("", "p").filter};
  pull.has_queue = true;
  member.next = Ask<absl::StatusOr<PullOutcome>>([&](auto done) { shard->Pull(pull, done); }).value().next_offset;

  member.filter = "p || r";
  Announce(member);

  EXPECT_THAT(Pull(member), ElementsAre("r1", "p1"));
}

TEST_F(FilterCatchUpTest, AnOrderedListenerEndsOnTheLastMessageOfItsQueue) {
  definitions.topics["t"].has_ordered_listeners = true;
  Start();
  Classic member{.id = "m", .filter = "p", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Put({"p1", "r2", "p3"});
  Pull(member);

  member.filter = "p || r";
  Announce(member);

  EXPECT_THAT(Pull(member), ElementsAre("r2", "p3"));
}

TEST_F(FilterCatchUpTest, AfterARestartAPullThatHidesItsSqlFilterWaitsForTheHeartbeat) {
  Start();
  Classic member{.id = "m", .filter = "TAGS <> 'u'", .connection = 1, .is_sql = true};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Pull(member);
  Crash();
  Put({"u1", "e1"});

  EXPECT_THAT(Pull(member, PullCommand::FilterIs::kUnknown), IsEmpty());

  Announce(member);
  EXPECT_THAT(Pull(member), ElementsAre("e1"));
}

// Goal: no message is lost, and each message group ends on its last message, however filters come and go. Method:
// three workers run alone or together for minutes, through crashes, and all of them at the end.
std::string FindSkipThatStays(uint64_t seed) {
  CatchUpWorld world(seed);
  sim::SeededRandom random(seed);
  const bool is_ordered = seed % 2 == 0;
  world.definitions.topics["t"].type = index::TopicType::kFifo;
  if (!is_ordered) world.definitions.groups["g"].order = index::DeliveryOrder::kConcurrent;
  world.Start();
  const std::vector<std::string> filters = {"a", "b", "b || c"};
  std::set<std::string> open;
  std::map<char, std::string> last_sent, last_got;
  const auto work = [&](const std::string& filter) {
    for (const std::string& body : world.Get(MembersWorld::By(filter, filter))) {
      open.erase(body);
      last_got[body.front()] = body;
    }
  };
  for (int step = 0; step < 80; ++step) {
    const uint64_t dice = random.Next() % 100;
    const std::string& filter = filters[random.Next() % filters.size()];
    if (dice < 55) {
      const std::string body = absl::StrCat(random.Next() % 4, "-", std::string(1, "abc"[random.Next() % 3]), step);
      world.PutInOrder({body});
      open.insert(last_sent[body.front()] = body);
    } else if (dice < 75) {
      work(filter);
    } else if (dice < 93) {
      world.Pass(absl::Seconds(160), [&] { work(filter); });
    } else {
      if (dice < 96) world.scheduler.RunFor(absl::Seconds(1));
      world.Kill();
      world.Start();
    }
    if (dice % 16 == 0) world.clock_ahead += absl::Hours(1);
  }
  for (int round = 0; round < 100 && (round < 5 || world.Row().lag > 0); ++round)
    world.Pass(absl::Seconds(10), [&] { std::ranges::for_each(filters, work); });
  if (!open.empty()) return absl::StrCat(*open.begin(), " never came");
  if (world.Row().balance.ended.unexplained != 0) return "the balance does not add up";
  return is_ordered && last_got != last_sent ? "a message group has ended on an older message" : "";
}

TEST(FilterCatchUpModelTest, EveryMessageComesHoweverFiltersComeAndGo) {
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 10; ++seed)
    ASSERT_EQ(FindSkipThatStays(seed), "") << "FULMAR_SEED=" << seed;
}

// ---- the spans

// Goal: however the spans are joined and stored, a filter reviews every message that was skipped without it.
TEST(SkippedMessagesTest, NoSkipIsForgottenAndTheSpansStayFew) {
  sim::SeededRandom random(sim::TestSeed());
  Takers takers;
  SkippedMessages skipped;
  std::set<int64_t> unreviewed;
  const Filter late = MembersWorld::By("", "late").filter;
  absl::Time now = absl::FromUnixSeconds(1'800'000'000);
  for (int64_t step = 0; step < 2000; ++step) {
    const int64_t offset = static_cast<int64_t>(random.Next() % 2 == 0 ? 10 * step : random.Next() % 20'000);
    const bool is_there = random.Next() % 3 == 0;
    skipped.Note({.offset = offset}, takers, is_there ? &late : nullptr, now += absl::Minutes(2));
    if (!is_there) unreviewed.insert(offset);
    if (step % 100 == 0) skipped = SkippedMessages::Decode(skipped.Encode());
  }
  EXPECT_LT(skipped.Encode().size(), 400u);

  takers.Add(late, 0);
  while (const auto review = skipped.NextReview(takers, now)) {
    const int64_t end = std::min(review->end, review->begin + 100);
    unreviewed.erase(unreviewed.lower_bound(review->begin), unreviewed.lower_bound(end));
    skipped.Reviewed(*review, end, takers, now);
  }

  EXPECT_THAT(unreviewed, IsEmpty()) << "FULMAR_SEED=" << sim::TestSeed();
}

TEST(SkippedMessagesTest, TheGroupMayGoBackToASkipForADay) {
  Takers takers;
  SkippedMessages skipped;
  const absl::Time start = absl::FromUnixSeconds(1'800'000'000);
  EXPECT_EQ(skipped.MayGoBackTo(start), INT64_MAX);

  for (int hour = 0; hour < 10; ++hour)
    skipped.Note({.offset = 100 + hour}, takers, nullptr, start + absl::Hours(hour));

  EXPECT_EQ(skipped.MayGoBackTo(start + absl::Hours(24)), 100);
  EXPECT_THAT(skipped.MayGoBackTo(start + absl::Hours(30)), testing::AllOf(testing::Ge(105), testing::Le(106)));
  EXPECT_EQ(skipped.MayGoBackTo(start + absl::Hours(34)), INT64_MAX);
}

TEST(SkippedMessagesTest, ANewFilterLearnsOnceHowManyOfItsMessagesWereRemoved) {
  const absl::Time now = absl::FromUnixSeconds(1'800'000'000);
  Takers takers;
  takers.Add(MembersWorld::By("", "paid").filter, 0);
  SkippedMessages skipped;
  for (int64_t offset = 0; offset < 30; ++offset)
    skipped.Note({.offset = offset, .message = {.tag_hash = TagHash(offset % 3 == 0 ? "refund" : "other")}}, takers,
                 nullptr, now);
  skipped.ForgetBelow(30);
  skipped = SkippedMessages::Decode(skipped.Encode());
  const auto removed_for = [&](FilterKind kind, const std::string& expression, absl::Duration later) {
    takers.Add(*Filter::Parse(kind, expression), 0);
    skipped.ReviewRemoved(takers, now + later);
    return skipped.removed(now + later);
  };

  EXPECT_FALSE(skipped.ReviewRemoved(takers, now));
  EXPECT_EQ(removed_for(FilterKind::kTag, "new", absl::Hours(0)), 0);
  EXPECT_EQ(removed_for(FilterKind::kTag, "refund", absl::Hours(48)), 10);
  EXPECT_EQ(removed_for(FilterKind::kTag, "refund || paid", absl::Hours(96)), 0);
  EXPECT_EQ(removed_for(FilterKind::kSql, "region = 'eu'", absl::Hours(144)), 20);
}

TEST(SkippedMessagesTest, ManyTagsShareOneCountThatIsNeverTooLow) {
  Takers takers;
  SkippedMessages skipped;
  for (int64_t offset = 0; offset < 1000; ++offset)
    skipped.Note({.offset = offset, .message = {.tag_hash = TagHash(absl::StrCat("t", offset))}}, takers, nullptr, {});
  skipped.ForgetBelow(1000);
  takers.Add(MembersWorld::By("", "t999").filter, 0);

  skipped.ReviewRemoved(takers, {});

  EXPECT_GE(skipped.removed({}), 1);
  EXPECT_LT(skipped.Encode().size(), 200u);
}

TEST(SkippedMessagesTest, BytesThatAreCutOffGiveNoSpans) {
  Takers takers;
  takers.Add(MembersWorld::By("", "a").filter, 0);
  SkippedMessages skipped;
  skipped.NoteEnded(Filter(), absl::UnixEpoch());
  for (const int64_t offset : {5, 7})
    skipped.Note({.offset = offset, .message = {.tag_hash = 3}, .was_overdue = true}, takers, nullptr,
                 absl::UnixEpoch());
  skipped.ForgetBelow(6);
  skipped.AddMissed(7, absl::UnixEpoch(), absl::UnixEpoch());
  const std::string bytes = skipped.Encode();

  EXPECT_EQ(SkippedMessages::Decode(bytes).Encode(), bytes);
  for (size_t size = 0; size < bytes.size(); ++size)
    EXPECT_TRUE(SkippedMessages::Decode(bytes.substr(0, size)).empty());
}

}  // namespace
}  // namespace fulmar::broker
