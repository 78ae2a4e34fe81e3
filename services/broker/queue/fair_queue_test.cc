#include "services/broker/queue/fair_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "services/broker/queue/key_turns.h"
#include "services/broker/queue/queue_model.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;

constexpr uint64_t kBusy = 7, kQuiet = 8, kFirstOther = 100;
constexpr int64_t kHourMs = 3'600'000;

class FairQueueTest : public testing::Test {
 protected:
  FairQueueTest() { Begin(); }

  void Begin() {
    queue_ = std::make_unique<FairQueue>(0, keys_);
    queue_->Join(turns_ = std::make_shared<KeyTurns>(), 0);
  }
  void Send(uint64_t key, int64_t count = 1) { keys_.list.of.insert(keys_.list.of.end(), count, key); }
  int64_t end() const { return std::ssize(keys_.list.of); }
  uint64_t KeyAt(int64_t offset) const { return keys_.list.of[static_cast<size_t>(offset)]; }

  // Delivers the next message as Delivery does, or returns -1.
  int64_t Take() {
    for (int32_t budget = 0;;) {
      if (budget <= 0) budget = 2000;
      EXPECT_TRUE(queue_->LookAhead(end(), most_keys_, budget).ok());
      const std::optional<KeyTurns::Turn> turn = turns_->Next(budget);
      if (!turn && budget > 0 && queue_->front() == end()) return -1;
      if (!turn) continue;
      queue_->Hold(turn->offset);
      turns_->EndTurn();
      queue_->Deliver(turn->offset,
                      {.now_ms = 0, .until_ms = kHourMs, .client = 1, .serial = ++serial_, .auto_renew = false});
      most_lines_ = std::max(most_lines_, queue_->lines());
      return turn->offset;
    }
  }
  // Acknowledges up to `most` messages, and returns their offsets.
  std::vector<int64_t> Finish(int64_t most = INT64_MAX) {
    std::vector<int64_t> finished;
    for (int64_t offset = 0; std::ssize(finished) < most && (offset = Take()) >= 0;) {
      queue_->MarkDone(offset);
      finished.push_back(offset);
    }
    return finished;
  }
  index::QueueProgress Stored() const {
    index::QueueProgress progress;
    queue_->Save({}, progress);
    progress.counts = queue_->counts();
    return *index::DecodeProgress(index::Encode(progress));
  }
  void Restore(const index::QueueProgress& progress) {
    Begin();
    queue_->Restore(progress, {});
    queue_->ContinueCounts(progress.counts, GroupQueue::Gaps::kNone);
  }

  ListedKeys keys_;
  std::shared_ptr<KeyTurns> turns_;
  std::unique_ptr<FairQueue> queue_;
  int64_t most_keys_ = 64, most_lines_ = 0;
  uint32_t serial_ = 0;
};

TEST_F(FairQueueTest, AQuietKeyAfterAMillionMessagesComesAtOnceAndNoSearchIsLong) {
  Send(kBusy, 1'000'000);
  Send(kQuiet);
  EXPECT_THAT(Finish(3), ElementsAre(0, 1'000'000, 1));

  Restore(Stored());
  Send(kQuiet);

  EXPECT_THAT(Finish(3), ElementsAre(2, 1'000'001, 3));
  EXPECT_LE(keys_.longest_search, 1 << 16);
}

TEST_F(FairQueueTest, AQuietKeyGoesBeforeTheRoundButManyOfThemDoNotStopIt) {
  for (uint64_t key = 0; key < 20; ++key) Send(kFirstOther + key, 10);
  Finish(40);
  const int64_t first_quiet = end();
  for (uint64_t key = 20; key < 60; ++key) Send(kFirstOther + key);

  const std::vector<int64_t> next = Finish(18);

  EXPECT_EQ(next.front(), first_quiet);
  EXPECT_EQ(std::ranges::count_if(next, [&](int64_t offset) { return offset < first_quiet; }), 2);
}

TEST_F(FairQueueTest, MessagesThatLieFarApartAreFoundInShortSearches) {
  Send(MessageKeys::kWithoutKey, 40);
  Send(kBusy, 200'000);
  Send(MessageKeys::kWithoutKey);

  const std::vector<int64_t> first = Finish(82);

  EXPECT_THAT(first, testing::Contains(end() - 1));
  EXPECT_LE(keys_.longest_search, 1 << 16);
}

TEST_F(FairQueueTest, MemoryDoesNotGrowWhileOneMessageWaitsAndLaterOnesOfItsKeyFinish) {
  for (int i = 0; i < 100'000; ++i) Send(i % 2 == 0 ? kBusy : kQuiet);
  ASSERT_EQ(Take(), 0);

  EXPECT_EQ(std::ssize(Finish()), end() - 1);

  EXPECT_EQ(queue_->Lag(end()), 1);
  EXPECT_LE(most_lines_, 4);
  EXPECT_LT(index::Encode(Stored()).size(), 100);
}

TEST_F(FairQueueTest, MemoryDoesNotGrowWhenEveryMessageHasAKeyOfItsOwn) {
  for (uint64_t key = 0; key < 100'000; ++key) Send(kFirstOther + key);

  const std::vector<int64_t> finished = Finish();

  EXPECT_EQ(std::ssize(finished), end());
  EXPECT_TRUE(std::ranges::is_sorted(finished));
  EXPECT_LE(most_lines_, most_keys_ + 1);
}

TEST_F(FairQueueTest, KeysAtTheirLimitOrInRetryKeepNoLaterKeyOut) {
  most_keys_ = 4;
  turns_->SetLimit(1);
  for (uint64_t key = 0; key < 20; ++key) Send(kFirstOther + key, key % 2 == 0 ? 3 : 1);
  Send(kQuiet);

  int64_t last = -1;
  for (int64_t offset = 0; (offset = Take()) >= 0; last = offset) {
    if (KeyAt(offset) % 2 == 1) queue_->NoteFailure(offset);
  }

  EXPECT_EQ(last, end() - 1);
  EXPECT_EQ(queue_->flights(), 21);
  EXPECT_TRUE(turns_->AreAllAtLimit());
  queue_->Audit(end());
}

TEST_F(FairQueueTest, RetriesTakeTheTurnsOfTheirKey) {
  Send(kBusy, 100);
  while (Take() >= 0) {
  }
  queue_->OnTime(kHourMs, [](int64_t, Flight&) { return std::nullopt; });
  Send(kQuiet);

  EXPECT_THAT(Finish(3), ElementsAre(100, 0, 1));
}

TEST_F(FairQueueTest, WhatCompactionRemovesFromALineIsCountedAndNothingElseIsLost) {
  for (int i = 0; i < 200; ++i) Send(i % 2 == 0 ? kBusy : MessageKeys::kWithoutKey);
  Finish(2);
  for (int64_t offset = 4; offset < 190; ++offset) keys_.list.compacted.insert(offset);
  EXPECT_THAT(Finish(4), ElementsAre(2, 3, 190, 191));
  ASSERT_TRUE(index::CheckProgress(Stored()).ok());

  EXPECT_THAT(Finish(), ElementsAre(192, 193, 194, 195, 196, 197, 198, 199));

  EXPECT_EQ(queue_->counts().ended[index::Outcome::kCompacted], 186);
  EXPECT_EQ(queue_->BookUnexplained(), 0);
}

TEST_F(FairQueueTest, AfterRetentionANewLeaderCountsWhatIsLostAndRepeatsNothing) {
  Send(kBusy, 100);
  Send(kQuiet, 5);
  Finish(10);
  const index::QueueProgress stored = Stored();
  keys_.list.min = 60;

  Restore(stored);

  EXPECT_EQ(queue_->MoveUp(60), 55);
  EXPECT_EQ(Finish().size(), 40);
  EXPECT_EQ(queue_->BookUnexplained(), 0);
}

TEST_F(FairQueueTest, TheLinesOfAnOrderedQueueAreTakenOverWithoutRepeats) {
  for (int i = 0; i < 10'000; ++i) Send(i % 2 == 0 ? kBusy : kQuiet);
  OrderedQueue ordered(0, keys_);
  while (ordered.front() < end()) {
    const int64_t offset = ordered.front();
    ordered.Pass(KeyAt(offset));
    if (KeyAt(offset) == kQuiet) ordered.MarkDone(offset);
  }

  queue_->TakeOver(ordered);

  queue_->Audit(end());
  EXPECT_LT(queue_->lines(), 2000);
  const std::vector<int64_t> finished = Finish();
  EXPECT_EQ(finished.size(), 5000);
  EXPECT_TRUE(std::ranges::all_of(finished, [this](int64_t offset) { return KeyAt(offset) == kBusy; }));
}

TEST_F(FairQueueTest, AChangeOfOrderLosesNothingOfABacklogThatIsTooLongToLookAt) {
  Send(kQuiet);
  Send(kBusy, 600'000);
  Send(kQuiet);
  ASSERT_THAT(Finish(3), ElementsAre(0, 1, 600'001));

  GroupQueue concurrent(0);
  concurrent.TakeOver(*queue_);

  EXPECT_EQ(concurrent.cursor(), 2);
  EXPECT_EQ(concurrent.Lag(end()), queue_->Lag(end()) + 1);  // The last message comes again.
}

}  // namespace
}  // namespace fulmar::broker
