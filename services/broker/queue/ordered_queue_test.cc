#include "services/broker/queue/ordered_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "services/broker/queue/queue_model.h"

// Null without jemalloc.
extern "C" [[gnu::weak]] int mallctl(const char*, void*, size_t*, void*, size_t);

namespace fulmar::broker {
namespace {

using Handle = GroupQueue::Handle;

class OrderedQueueTest : public testing::Test {
 protected:
  // All messages of these groups lie in the queue.
  void Have(std::vector<uint64_t> of) { groups.of = std::move(of); }
  std::vector<int64_t> Take(size_t wanted) {
    std::vector<int64_t> taken;
    for (std::optional<int64_t> due; taken.size() < wanted && (due = queue.NextReady());) Hold(*due, taken);
    for (std::optional<int64_t> open; taken.size() < wanted && (open = queue.NextWaiting());) Hold(*open, taken);
    while (taken.size() < wanted && queue.front() < std::ssize(groups.of)) {
      if (queue.Pass(groups.of[static_cast<size_t>(queue.front())])) Hold(queue.front() - 1, taken);
    }
    for (size_t i = 0; i < taken.size() && taken.size() < wanted; ++i) {
      if (const auto next = queue.NextBehind(taken[i])) Hold(*next, taken);
    }
    for (const int64_t offset : taken) queue.Deliver(offset, {now, now + 100, 1, ++serial, false});
    return taken;
  }
  void Hold(int64_t offset, std::vector<int64_t>& taken) {
    queue.Hold(offset);
    taken.push_back(offset);
  }
  // The first message is out, and the front has passed all the others, which are of its group.
  void HaveLineOf(size_t messages) {
    Have(std::vector<uint64_t>(messages, 1));
    ASSERT_EQ(Take(1).size(), 1u);
    ASSERT_TRUE(Take(1).empty());
  }
  void Pass(int64_t ms) {
    now += ms;
    queue.OnTime(now, [](int64_t, const Flight&) { return std::nullopt; });
  }
  ListedGroups groups;
  OrderedQueue queue{0, groups};
  int64_t now = 1000;
  uint32_t serial = 0;
};

using testing::ElementsAre;
using testing::IsEmpty;

TEST_F(OrderedQueueTest, AReceiveTakesDifferentMessageGroupsBeforeMoreOfTheSame) {
  Have({1, 1, 1, 2, 2, 3});
  EXPECT_THAT(Take(5), ElementsAre(0, 3, 5, 1, 4));
  EXPECT_THAT(Take(5), IsEmpty());
}

TEST_F(OrderedQueueTest, ARangeEndsExceptForWhatFollowsAnOpenMessageOfItsGroup) {
  Have({1, 0, 2, 1, 0, 2, 3});

  queue.MarkHeadsDone({2, 6});

  queue.Audit(7);
  EXPECT_EQ(queue.Lag(7), 4);
  EXPECT_THAT(Take(9), ElementsAre(0, 1, 6, 3));
}

TEST_F(OrderedQueueTest, AnAcknowledgementBehindAnOpenMessageCountsWithIt) {
  Have({1, 1, 1});
  Take(3);
  EXPECT_TRUE(queue.MarkDone(1));
  EXPECT_TRUE(queue.MarkDone(2));
  EXPECT_EQ(queue.cursor(), 0);
  EXPECT_TRUE(queue.MarkDone(0));
  EXPECT_EQ(queue.cursor(), 3);
  EXPECT_EQ(queue.lines(), 0);
}

TEST_F(OrderedQueueTest, ANoteWhoseTimeIsOverIsVoidAndTheWholeBatchComesAgain) {
  Have({1, 1, 1});
  Take(3);
  queue.MarkDone(1);
  Pass(100);
  EXPECT_THAT(Take(3), ElementsAre(0, 1, 2));
  EXPECT_EQ(queue.Find(1)->attempt, 2);
}

TEST_F(OrderedQueueTest, WhatWasAcknowledgedBeforeItsPredecessorDiedCounts) {
  Have({1, 1, 1});
  Take(3);
  queue.MarkDone(1);
  Pass(100);                // the time of all three
  queue.Hold(0);            // on its way to the dead letters
  Pass(50);
  EXPECT_TRUE(queue.MarkDone(0));
  EXPECT_EQ(queue.cursor(), 2);
  EXPECT_THAT(Take(3), ElementsAre(2));
}

TEST_F(OrderedQueueTest, AForgottenDeliveryCannotEndAMessageThatIsReadToFollowARepeat) {
  Have({1, 1, 1});
  ASSERT_THAT(Take(1), ElementsAre(0));
  ASSERT_THAT(Take(1), IsEmpty());
  queue.MarkDone(0);
  const auto late_handle = [&] { return queue.Check(1, /*attempt=*/1, /*serial=*/7, /*own_term=*/false); };
  EXPECT_EQ(late_handle(), Handle::kStale);

  queue.Hold(1);
  EXPECT_EQ(late_handle(), Handle::kStale);

  queue.Release(1, now, now);
  EXPECT_EQ(late_handle(), Handle::kStale);
}

TEST_F(OrderedQueueTest, RetentionTakesTheBeginningOfALine) {
  Have({1, 1, 1, 1, 2, 1});
  EXPECT_THAT(Take(2), ElementsAre(0, 4));  // all of them were looked at
  EXPECT_EQ(queue.MoveUp(3), 3);
  groups.min = 3;
  EXPECT_EQ(queue.Lag(6), 3);
  EXPECT_EQ(queue.cursor(), 3);
  EXPECT_THAT(Take(9), ElementsAre(3, 5));
}

TEST_F(OrderedQueueTest, AShortLineNeedsNoSeekHoweverLongItLasts) {
  HaveLineOf(20);
  for (int64_t offset = 0; offset < 1000; ++offset) {
    groups.of.push_back(1);
    ASSERT_THAT(Take(1), IsEmpty());
    queue.MarkDone(offset);
    ASSERT_THAT(Take(1), ElementsAre(offset + 1));
  }
  EXPECT_EQ(groups.seeks, 0);
}

TEST_F(OrderedQueueTest, ALongLineNeedsOneSeekForManyMessagesAndNewOnesDoNotOvertake) {
  HaveLineOf(100);
  for (int64_t offset = 0; offset < 1000; ++offset) {
    groups.of.push_back(1);
    ASSERT_THAT(Take(1), IsEmpty());
    queue.MarkDone(offset);
    ASSERT_THAT(Take(1), ElementsAre(offset + 1));
  }
  EXPECT_LE(groups.seeks, 1000 / 32);
}

TEST_F(OrderedQueueTest, WhatCompactionRemovesFromALineIsNotOffered) {
  HaveLineOf(6);
  groups.compacted = {2, 4};
  groups.of.push_back(1);
  EXPECT_THAT(Take(1), IsEmpty());
  queue.MarkDone(0);
  EXPECT_THAT(Take(9), ElementsAre(1, 3, 5, 6));
  EXPECT_EQ(queue.waiting(), 0);
}

TEST_F(OrderedQueueTest, ARemovedMessageDoesNotBecomeAFlightBehindOthers) {
  HaveLineOf(3);
  groups.compacted = {1};
  ASSERT_EQ(queue.NextBehind(0), 1);
  queue.SkipGap(1, 2);
  EXPECT_EQ(queue.Find(1), nullptr);
}

// The offset service drops the copies of a group that it does not know for a while.
TEST_F(OrderedQueueTest, AnAnchorThatLacksAPartOffersEverythingAgainAndSkipsNothing) {
  Have({1, 2, 3, 4, 5, 6, 7, 8});
  Take(8);
  StoredCopies stored;
  uint64_t sequence = 0;
  for (int anchors = 0; anchors < 2;) {  // The second one follows a sweep whose parts are also complete changes.
    index::QueueProgress copy;
    queue.SaveNext(Chain::kFlushed, {.part_size = 2, .may_split = true}, sequence, copy);
    stored.Write(copy);
    anchors += copy.whole_at != 0 ? 1 : 0;
  }
  ASSERT_EQ(stored.Merged().value().in_flight.size(), 8u);

  stored.rows.erase(sequence - 1);

  OrderedQueue next(0, groups);
  next.Restore(stored.Merged().value(), {});
  EXPECT_EQ(next.Lag(8), 8);
}

TEST(SplitMapTest, ItKeepsItsElementsWhileItSplitsAndShrinks) {
  constexpr int64_t kElements = 20'000;
  SplitMap<int64_t, int64_t> map;
  for (int round = 0; round < 2; ++round) {
    for (int64_t key = 0; key < kElements; ++key) map[key] = -key;
    ASSERT_EQ(map.size(), size_t{kElements});
    for (int64_t key = 0; key < kElements; ++key) {
      ASSERT_EQ(map.at(key), -key);
      map.erase(key);
      ASSERT_FALSE(map.contains(key));
    }
  }
}

// What this thread has allocated and not freed. Only jemalloc tells that, so it is 0 in other builds.
size_t BytesInUse() {
  if (mallctl == nullptr) return 0;
  uint64_t allocated = 0, freed = 0;
  size_t size = sizeof allocated;
  EXPECT_EQ(mallctl("thread.allocated", &allocated, &size, nullptr, 0), 0);
  EXPECT_EQ(mallctl("thread.deallocated", &freed, &size, nullptr, 0), 0);
  return allocated - freed;
}

// Goal: memory follows the message groups in flight, not the messages that wait behind them, and other groups flow on past all of these.
// Method: 10,000 blocked groups, 1,000,000 messages behind them, one free group after every hundredth.
TEST(OrderedQueueMemoryTest, AMillionMessagesBehindTenThousandBlockedGroupsCostNoMemory) {
  constexpr int64_t kBlocked = 10'000, kBehind = 1'000'000;
  struct Computed final : MessageGroups {
    absl::StatusOr<uint64_t> GroupOf(int64_t offset) override {
      return offset % 101 == 100 ? 1'000'000 + static_cast<uint64_t>(offset) : 1 + static_cast<uint64_t>(offset) % kBlocked;
    }
    void ForEachOf(uint64_t group, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
      for (int64_t i = from; i < end; ++i) {
        if (*GroupOf(i) == group && !visit(i)) return;
      }
    }
  } groups;
  OrderedQueue queue(0, groups);
  const size_t before = BytesInUse();
  int64_t flowed = 0, blocked = 0;
  size_t when_blocked = 0;
  for (int64_t offset = 0; offset < kBlocked * 2 + kBehind; ++offset) {
    if (offset == kBlocked * 4) when_blocked = BytesInUse() - before;  // a message waits in each group by now
    const uint64_t group = *groups.GroupOf(offset);
    if (!queue.Pass(group)) continue;
    queue.Hold(offset);
    queue.Deliver(offset, {0, 3'600'000, 1, 1, false});
    if (group >= 1'000'000) {
      EXPECT_TRUE(queue.MarkDone(offset));
      ++flowed;
    } else {
      ++blocked;
    }
  }
  const size_t at_the_end = BytesInUse() - before;

  EXPECT_EQ(blocked, kBlocked);
  EXPECT_EQ(flowed, (kBlocked * 2 + kBehind) / 101);
  EXPECT_GT(queue.waiting(), kBehind - 10'000);
  EXPECT_EQ(queue.lines(), kBlocked);
  EXPECT_EQ(when_blocked > 0, mallctl != nullptr) << "the allocator counts";
  // The lines that come and go make some of the 256 tables of a SplitMap grow once.
  EXPECT_LT(at_the_end, when_blocked + kBehind / 4) << "bytes before: " << when_blocked;
  EXPECT_LT(at_the_end / kBlocked, 400u) << "bytes per blocked group";
  index::QueueProgress saved;
  queue.Save(absl::ZeroDuration(), saved);
  EXPECT_LT(index::Encode(saved).size() / kBlocked, 24u) << "bytes of progress per blocked group";
}

}  // namespace
}  // namespace fulmar::broker
