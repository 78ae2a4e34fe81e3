// Every message that a group is offered ends in exactly one part of its balance.
#include <gtest/gtest.h>

#include <map>

#include "absl/strings/str_cat.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/testing/members_world.h"

namespace fulmar::broker {
namespace {

using index::Outcome;
using Ends = std::map<Outcome, int64_t>;

class BalanceTest : public testing::Test, public MembersWorld {
 protected:
  void Expect(int64_t offered, int64_t waiting, const Ends& ends) {
    const index::Balance balance = Row().balance;
    index::Outcomes wanted;
    for (const auto& [how, messages] : ends) wanted[how] = messages;
    EXPECT_EQ(balance.offered, offered);
    EXPECT_EQ(balance.waiting, waiting);
    EXPECT_EQ(balance.ended.of, wanted.of);
    EXPECT_EQ(balance.ended.unexplained, 0);
  }
  void ExpectAlsoAfterACrash(int64_t offered, int64_t waiting, const Ends& ends) {
    Expect(offered, waiting, ends);
    Crash();
    Expect(offered, waiting, ends);
  }
  void Reset(OffsetPolicy policy) {
    ASSERT_TRUE(
        Ask<absl::Status>([&](auto done) { shard->ResetGroupOffset("g", "t", {.policy = policy}, done); }).ok());
  }
  // Subscribes, and waits until no other filter is expected.
  void Begin(const std::string& tags) {
    Start();
    Pass(absl::Minutes(5), [&] { Get(By("c", tags)); });
  }
};

TEST_F(BalanceTest, WhatWasKeptUntilItsAcknowledgementDoesNotCountAsRemovedAfterACrash) {
  options.progress_flush_interval = absl::Seconds(10);
  options.retention_check_interval = absl::Seconds(1);
  definitions.topics["t"].retention = {.time = absl::Minutes(1), .unconsumed = absl::Hours(1)};
  Begin("*");
  Put({"a1", "a2"});
  scheduler.RunFor(absl::Minutes(5));

  ASSERT_EQ(Get(By("c", "*")).size(), 2);
  for (int i = 0; i < 600 && Row().min_offset < 2; ++i) scheduler.RunFor(absl::Milliseconds(100));
  ASSERT_EQ(Row().min_offset, 2);
  Kill();
  Start();

  Expect(2, 0, {{Outcome::kAcknowledged, 2}});
}

TEST_F(BalanceTest, AcknowledgedFilteredAndWaiting) {
  Begin("a");
  Put({"a1", "b1", "a2"});
  Get(By("c", "a"));
  Put({"a3"});
  ExpectAlsoAfterACrash(4, 1, {{Outcome::kAcknowledged, 2}, {Outcome::kFiltered, 1}});
}

TEST_F(BalanceTest, AResetSkipsOrOffersAgain) {
  Begin("*");
  Put({"a1"});
  Get(By("c", "*"));
  Put({"a2", "a3"});
  Reset(OffsetPolicy::kEnd);
  Expect(3, 0, {{Outcome::kAcknowledged, 1}, {Outcome::kSkipped, 2}});
  Reset(OffsetPolicy::kBeginning);
  ExpectAlsoAfterACrash(6, 3, {{Outcome::kAcknowledged, 1}, {Outcome::kSkipped, 2}});
}

TEST_F(BalanceTest, ExpiredAndDead) {
  definitions.topics["t"].message_ttl = absl::Minutes(1);
  Begin("*");
  Put({"a1"});
  ASSERT_TRUE(Forward("t", "g", Receive("t", "g").value().front().receipt_handle).ok());
  Put({"a2", "a3"});
  scheduler.RunFor(absl::Minutes(2));
  Get(By("c", "*"));
  ExpectAlsoAfterACrash(3, 0, {{Outcome::kDead, 1}, {Outcome::kExpired, 2}});
}

TEST_F(BalanceTest, RemovedByRetention) {
  definitions.topics["t"].retention.messages = 2;
  Begin("*");
  Put({"a1", "a2", "a3", "a4", "a5"});
  scheduler.RunFor(absl::Minutes(5));
  ExpectAlsoAfterACrash(5, 2, {{Outcome::kRemoved, 3}});
}

TEST_F(BalanceTest, DroppedOldest) {
  definitions.topics["t"].capacity = {.messages = 2, .overflow = index::Overflow::kDropOldest};
  Begin("*");
  Put({"a1", "a2", "a3", "a4", "a5"});
  scheduler.RunFor(absl::Seconds(1));  // they go by a record of the log
  ExpectAlsoAfterACrash(5, 2, {{Outcome::kDropped, 3}});
}

TEST_F(BalanceTest, DroppedBeforeTheyWereStored) {
  definitions.topics["t"].capacity = {.messages = 2, .overflow = index::Overflow::kDropNewest};
  Begin("*");
  Put({"a1", "a2", "a3", "a4", "a5"});
  ExpectAlsoAfterACrash(5, 2, {{Outcome::kDropped, 3}});
}

TEST_F(BalanceTest, ABroadcastClientThatIsAwayIsOfferedWhatWasDroppedBeforeItWasStored) {
  definitions.groups["g"].mode = index::ConsumeMode::kBroadcast;
  definitions.topics["t"].capacity = {.messages = 2, .overflow = index::Overflow::kDropNewest};
  Begin("*");
  scheduler.RunFor(absl::Minutes(5));
  Put({"a1", "a2", "a3", "a4", "a5"});
  Beat("c");
  scheduler.RunFor(absl::Seconds(2));
  Expect(5, 2, {{Outcome::kDropped, 3}});
}

TEST_F(BalanceTest, WhatWaitsForAnotherMemberWaitsForNoRetry) {
  Begin("a");
  Get(By("other", "b"));
  Put({"b1"});
  Get(By("c", "a"));
  EXPECT_EQ(Row().lag, 1);
  EXPECT_EQ(Row().waiting_retry, 0);
}

TEST_F(BalanceTest, TheOffsetOfAClassicMemberDoesNotAcknowledgeWhatWasFiltered) {
  Start();
  Classic member{.id = "m", .filter = "a", .connection = 1};
  Announce(member);
  ASSERT_TRUE(Take(member).ok());
  Pass(absl::Minutes(5), [&] { Announce(member), Pull(member); });
  Put({"a1", "b1", "b2", "a2"});
  Pull(member);
  ExpectAlsoAfterACrash(4, 0, {{Outcome::kAcknowledged, 2}, {Outcome::kFiltered, 2}});
}

// The model counts from what the clients saw. Each crash comes after the progress was written.
TEST_F(BalanceTest, TheShardAndAModelAgreeAfterEveryStep) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  if (random.Next() % 2 == 0) definitions.groups["g"].order = index::DeliveryOrder::kFifo;
  Begin("*");
  int64_t stored = 0, offered = 0, waiting = 0;
  Ends ends;
  for (int step = 0; step < 300 && !HasFailure(); ++step) {
    const uint64_t what = random.Next() % 20;
    if (what < 8) {
      Put({absl::StrCat("a", stored++)});
      ++offered, ++waiting;
    } else if (what < 17) {
      const auto got = Receive("t", "g", {.max_messages = 1});
      ASSERT_EQ(got.ok(), waiting > 0) << got.status();
      if (!got.ok()) continue;
      const bool fails = what == 16;
      const std::string& handle = got->front().receipt_handle;
      ASSERT_TRUE((fails ? Forward("t", "g", handle) : Ack("t", "g", handle)).ok());
      --waiting, ++ends[fails ? Outcome::kDead : Outcome::kAcknowledged];
    } else if (what == 17) {
      Reset(OffsetPolicy::kEnd);
      ends[Outcome::kSkipped] += std::exchange(waiting, 0);
    } else if (what == 18) {
      Reset(OffsetPolicy::kBeginning);
      offered += stored - std::exchange(waiting, stored);
    } else {
      Crash();
    }
    Expect(offered, waiting, ends);
  }
}

TEST(UnexplainedTest, AnEndThatIsNotCountedIsFound) {
  GroupQueue queue(0);
  queue.MarkDone(0);
  EXPECT_EQ(queue.BookUnexplained(), 0);
  queue.ResetTo(5);  // which counts nothing
  EXPECT_EQ(queue.BookUnexplained(), 4);
  EXPECT_EQ(queue.BookUnexplained(), 0);
  EXPECT_EQ(queue.BalanceBelow(5).ended.unexplained, 4);
}

TEST(UnexplainedTest, MessagesThatLeaveThoseThatWereOfferedAreFound) {
  GroupQueue queue(0);
  EXPECT_EQ(queue.BookUnexplained(), 0);
  queue.ResetTo(3);  // as nothing has ended yet, the group now seems to have begun there

  EXPECT_EQ(queue.BookUnexplained(), 3);
  EXPECT_EQ(queue.BookUnexplained(), 0);
  EXPECT_EQ(queue.BalanceBelow(5).offered, 5);
  EXPECT_EQ(queue.BalanceBelow(5).ended.unexplained, 3);
}

TEST(UnexplainedTest, ALaterStartSkipsWhatAStoredBalanceHasOffered) {
  GroupQueue queue(0);
  queue.StartAt(2);
  EXPECT_EQ(queue.BookUnexplained(), 0);
  EXPECT_EQ(queue.BalanceBelow(10).offered, 8);

  queue.StartAt(5);

  EXPECT_EQ(queue.BookUnexplained(), 0);
  EXPECT_EQ(queue.BalanceBelow(10).offered, 8);
  EXPECT_EQ(queue.BalanceBelow(10).ended[Outcome::kSkipped], 3);
}

}  // namespace
}  // namespace fulmar::broker
