#include "services/broker/queue/group_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <random>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/queue/queue_model.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using Handle = GroupQueue::Handle;

TEST(GroupQueueTest, AHandleOfAnEarlierDeliveryIsStale) {
  GroupQueue queue(0);
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 0, .until_ms = 10, .client = 1, .serial = 1, .auto_renew = false});
  queue.OnTime(10, [](int64_t, const Flight&) { return std::nullopt; });
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 10, .until_ms = 20, .client = 1, .serial = 2, .auto_renew = false});

  EXPECT_EQ(queue.Check(0, 1, 1, true), Handle::kStale);
  EXPECT_EQ(queue.Check(0, 2, 2, true), Handle::kCurrent);
}

TEST(GroupQueueTest, AnExpiredHandleIsGoodUntilTheMessageIsTakenAgain) {
  GroupQueue queue(0);
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 0, .until_ms = 10, .client = 1, .serial = 1, .auto_renew = false});
  queue.OnTime(10, [](int64_t, const Flight&) { return std::nullopt; });

  EXPECT_EQ(queue.Check(0, 1, 1, true), Handle::kCurrent);
}

TEST(GroupQueueTest, ANewLeaderHonoursWhatTheOldOneDeliveredEvenIfItsProgressWasNotWritten) {
  GroupQueue queue(0);
  queue.Restore({.cursor = 2}, {});

  EXPECT_EQ(queue.Check(5, 1, 77, /*own_term=*/false), Handle::kCurrent);
  EXPECT_TRUE(queue.MarkDone(5));
  EXPECT_EQ(queue.NextNew(10), 2);
  EXPECT_EQ(queue.Check(5, 1, 77, false), Handle::kDone);
  EXPECT_EQ(queue.Check(1, 1, 3, false), Handle::kDone);
}

TEST(GroupQueueTest, AfterAResetTheHandlesOfThisTermAreStale) {
  GroupQueue queue(0);
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 0, .until_ms = 10, .client = 1, .serial = 1, .auto_renew = false});
  queue.ResetTo(0);

  EXPECT_EQ(queue.Check(0, 1, 1, true), Handle::kStale);
  EXPECT_EQ(queue.flights(), 0);
  EXPECT_EQ(queue.out(), 0);
}

TEST(GroupQueueTest, AResetTakesWhatIsHeldAwayFromItsHolder) {
  GroupQueue queue(0);
  const uint32_t first = queue.Hold(0);
  queue.ResetTo(0);
  const uint32_t second = queue.Hold(0);

  EXPECT_FALSE(queue.IsHeld(0, first));
  EXPECT_TRUE(queue.IsHeld(0, second));
}

TEST(GroupQueueTest, OnlyWhatAGoneClientHoldsWithAutoRenewComesBackEarly) {
  GroupQueue queue(0);
  for (int64_t offset = 0; offset < 3; ++offset) queue.Hold(offset);
  queue.Deliver(0, {.now_ms = 0, .until_ms = 60000, .client = 1, .serial = 1, .auto_renew = true});
  queue.Deliver(1, {.now_ms = 0, .until_ms = 60000, .client = 2, .serial = 2, .auto_renew = true});
  queue.Deliver(2, {.now_ms = 0, .until_ms = 60000, .client = 1, .serial = 3, .auto_renew = false});

  EXPECT_EQ(queue.GiveBack([](uint64_t client) { return client == 1; }, 100, [](Flight&) { return 1100; }), 1);
  queue.OnTime(1100, [](int64_t, const Flight&) { return std::nullopt; });
  EXPECT_EQ(queue.NextReady(), 0);
  EXPECT_EQ(queue.out(), 2);
}

TEST(GroupQueueTest, RetentionCountsWhatTheGroupNeverFinished) {
  GroupQueue queue(0);
  queue.MarkDone(1);
  queue.Hold(2);
  queue.Deliver(2, {.now_ms = 0, .until_ms = 10, .client = 1, .serial = 1, .auto_renew = false});

  EXPECT_EQ(queue.MoveUp(4), 3);  // 0, 2, 3
  EXPECT_EQ(queue.cursor(), 4);
  EXPECT_EQ(queue.flights(), 0);
  EXPECT_EQ(queue.NextNew(6), 4);
  EXPECT_FALSE(queue.next_time_ms().has_value());
}

TEST(GroupQueueTest, TimesSurviveARestartAsWallTimes) {
  GroupQueue queue(0);
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 1000, .until_ms = 31000, .client = 1, .serial = 1, .auto_renew = false});
  index::QueueProgress saved;
  queue.Save(absl::Seconds(100), saved);
  ASSERT_EQ(saved.in_flight.size(), 1u);
  EXPECT_EQ(saved.in_flight[0].invisible_until, absl::UnixEpoch() + absl::Seconds(131));

  GroupQueue later(0);  // another boot: its steady clock runs 90 s behind
  later.Restore(saved, {.wall_minus_steady = absl::Seconds(10), .now_ms = 91000});
  EXPECT_EQ(later.next_time_ms(), 121000);
}

TEST(GroupQueueTest, AMessageThatWasLeftForAnotherMemberIsDueAfterARestartDuringItsRead) {
  GroupQueue queue(0);
  queue.Hold(0);
  queue.Deliver(0, {.now_ms = 0, .until_ms = 10, .client = 1, .serial = 1, .auto_renew = false});
  queue.OnTime(10, [](int64_t, const Flight&) { return std::nullopt; });
  queue.Hold(0);
  queue.Leave(0, /*now_ms=*/10, /*until_ms=*/120'010);
  queue.Hold(0);
  index::QueueProgress saved;
  queue.Save({}, saved);

  GroupQueue later(0);
  later.Restore(saved, {.now_ms = 1000});

  EXPECT_EQ(later.next_time_ms(), 1000);
}

// Goal: a whole copy and the changes behind it always come to what a whole copy would say now, through bytes. Replay: FULMAR_SEED=<seed>.
void ExpectChangesComeToTheSameAsAWholeCopy(const SaveRules& rules) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 random(sim::TestSeed());
  GroupQueue queue(0);
  int64_t now = 0;
  uint32_t serial = 0;
  uint64_t sequence = 0;
  int changes = 0;
  StoredCopies copies;
  const auto deliver = [&](int64_t offset) {
    queue.Hold(offset);
    queue.Deliver(offset, {.now_ms = now, .until_ms = now + 1 + static_cast<int64_t>(random() % 1000), .client = static_cast<uint64_t>(random() % 5), .serial = ++serial, .auto_renew = random() % 2 == 0});
  };
  for (int64_t offset = 0; offset < 3000; ++offset) deliver(offset);
  for (int round = 0; round < 100; ++round) {
    for (uint64_t step = random() % 30; step > 0; --step) {
      ++now;
      const int64_t offset = queue.cursor() + static_cast<int64_t>(random() % 3500);
      const Flight* const flight = queue.Find(offset);
      switch (random() % (rules.may_split ? 10 : 8)) {
        case 8: queue.Reopen(std::max<int64_t>(0, random() % 2 == 0 ? offset : queue.cursor() - 3), now); break;
        case 9: queue.MarkAllDone({offset, offset + 5}); break;
        case 0: queue.OnTime(now, [&](int64_t, const Flight&) { return random() % 2 == 0 ? std::optional<int64_t>(now + 50) : std::nullopt; }); break;
        case 1: queue.GiveBack([](uint64_t client) { return client == 1; }, now, [&](Flight&) { return now + 10; }); break;
        case 2: queue.MoveUp(queue.cursor() + static_cast<int64_t>(random() % 3)); break;
        case 3: if (const auto due = queue.NextReady()) deliver(*due); break;
        case 4: if (flight != nullptr) queue.Return(offset, flight->serial, now); break;
        case 5: if (flight != nullptr && flight->state == Flight::State::kOut) queue.Reschedule(offset, flight->attempt, now, now + 100, ++serial); break;
        case 6: queue.MarkDone(offset); break;
        default: deliver(*queue.NextNew(INT64_MAX)); break;
      }
    }
    index::QueueProgress copy, whole;
    const SaveRest rest = queue.SaveNext(Chain::kFlushed, rules, sequence, copy);
    copies.Write(copy);
    if (rest == SaveRest::kNow || copy.whole_at != 0) continue;
    changes += copy.changes_since != 0 ? 1 : 0;

    queue.Save(rules.wall_minus_steady, whole);
    const index::QueueProgress merged = copies.Merged().value();
    EXPECT_EQ(merged.sequence, sequence);
    ASSERT_EQ(merged.cursor, whole.cursor) << round;
    ASSERT_EQ(merged.acked, whole.acked) << round;
    ASSERT_EQ(merged.in_flight, whole.in_flight) << round;
  }
  EXPECT_GT(changes, rules.may_split ? 30 : 70);
}

TEST(GroupQueueTest, ChangesBehindAWholeCopyComeToTheSameAsAnotherWholeCopy) {
  ExpectChangesComeToTheSameAsAWholeCopy({.wall_minus_steady = absl::Seconds(7), .part_size = 500});
}

TEST(GroupQueueTest, SoDoChangesInPartsAlsoWhileMessagesAreOpenedAgain) {
  ExpectChangesComeToTheSameAsAWholeCopy({.wall_minus_steady = absl::Seconds(7), .part_size = 500, .may_split = true});
}

TEST(QueueCursorTest, RangesMergeAndAreAbsorbed) {
  QueueCursor cursor;
  for (const int64_t offset : {5, 3, 4, 1}) EXPECT_TRUE(cursor.MarkDone(offset));
  EXPECT_FALSE(cursor.MarkDone(4));
  EXPECT_THAT(cursor.RangesAbove(), testing::ElementsAre(index::OffsetRange{1, 2}, index::OffsetRange{3, 6}));
  EXPECT_EQ(cursor.NextOpen(3), 6);
  EXPECT_TRUE(cursor.MarkDone(0));
  EXPECT_EQ(cursor.cursor(), 2);
  EXPECT_EQ(cursor.done_above(), 3);
  EXPECT_TRUE(cursor.MarkDone(2));
  EXPECT_EQ(cursor.cursor(), 6);
  EXPECT_EQ(cursor.done_above(), 0);
}

// Goal: a run is delivered like its messages one by one, and leaves alone what somebody else has taken meanwhile.
TEST(GroupQueueTest, ARunBeginsLikeItsSingleMessages) {
  constexpr uint32_t kMessages = 3000;
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 random(sim::TestSeed());
  GroupQueue runs(0), singles(0);
  std::vector<uint32_t> mishaps(30);
  for (uint32_t& offset : mishaps) offset = random() % kMessages;
  for (GroupQueue* const queue : {&runs, &singles}) {
    for (uint32_t offset = 0; offset < kMessages; ++offset) queue->Hold(offset);
    for (const uint32_t offset : mishaps) offset % 2 == 0 ? void(queue->MarkDone(offset)) : void(queue->Hold(offset));
  }

  uint32_t continued = 0;
  GroupQueue::Delivery delivery{.now_ms = 0, .until_ms = 0, .client = 1, .serial = UINT32_MAX - 1000, .auto_renew = false};
  for (uint32_t offset = 0, left = 0; offset < kMessages; ++offset) {
    if (!singles.IsHeld(offset, offset + 1)) continue;
    delivery.serial = std::max(delivery.serial + 1, 1U);
    if (left-- == 0) {
      delivery.until_ms = random() % 4;
      runs.Deliver(offset, delivery);
      continued += left = runs.ContinueRun(offset, [count = random() % 200](uint32_t distance) { return distance <= count; });
    }
    singles.Deliver(offset, delivery);
    ASSERT_EQ(runs.Check(offset, 1, delivery.serial, true), Handle::kCurrent) << offset;
  }

  EXPECT_GT(continued, kMessages / 2);
  for (int64_t now_ms = 0; now_ms < 4; ++now_ms) {
    for (GroupQueue* const queue : {&runs, &singles}) queue->OnTime(now_ms, [](int64_t, const Flight&) { return std::nullopt; });
    runs.Audit(kMessages);
    EXPECT_EQ(runs.out(), singles.out());
    EXPECT_EQ(runs.busy(), singles.busy());
  }
}

// Goal: a run leaves the same state as its messages one by one. Method: two queues get the same deliveries and mishaps.
TEST(GroupQueueTest, ARunEndsLikeItsSingleMessages) {
  constexpr uint32_t kMessages = 3000;
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  std::mt19937_64 random(sim::TestSeed());
  GroupQueue runs(0), singles(0);
  for (uint32_t offset = 0; offset < kMessages; ++offset) {
    const uint64_t mishap = random() % 500;
    for (GroupQueue* const queue : {&runs, &singles}) {
      queue->Hold(offset);
      queue->Deliver(offset, {.now_ms = 0, .until_ms = mishap == 0 ? 0 : 10 + offset / 700, .client = 1, .serial = offset + 1, .auto_renew = false});
      if (mishap == 1) queue->Return(offset, offset + 1, 0);
      if (mishap == 2) queue->Reschedule(offset, 1, 0, 10, 9999);
      if (mishap == 3) queue->Hold(offset);
    }
  }
  const auto state = [](const GroupQueue& queue) {
    index::QueueProgress progress;
    queue.Save(absl::ZeroDuration(), progress);
    return absl::StrCat(queue.out(), " ", queue.busy(), " ", queue.flights(), " ", queue.Lag(kMessages), " ", queue.next_time_ms().value_or(0), index::Encode(progress));
  };

  for (uint32_t round = 0, first = 0; round < 100; ++round, first = random() % kMessages) {
    const uint32_t ended = runs.AcknowledgeRun(first, first + 1, 1 + random() % 200);
    for (uint32_t offset = first; offset < first + ended; ++offset) {
      ASSERT_EQ(singles.Check(offset, 1, offset + 1, true), Handle::kCurrent);
      singles.MarkDone(offset);
    }
    ASSERT_EQ(state(runs), state(singles));
  }

  EXPECT_LT(runs.flights(), kMessages - 500);
  for (GroupQueue* const queue : {&runs, &singles}) queue->OnTime(11, [](int64_t, const Flight&) { return std::nullopt; });
  EXPECT_EQ(state(runs), state(singles));
}

}  // namespace
}  // namespace fulmar::broker
