// GroupQueue, OrderedQueue and FairQueue against one model of all three.
#include "services/broker/queue/queue_model.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/queue/key_turns.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using Fate = QueueModel::Fate;
using Handle = GroupQueue::Handle;

constexpr size_t kMessages = 40;

enum class Order { kConcurrent, kInOrder, kFair };

// One queue and its model through the same random steps.
class Pair {
 public:
  Pair(std::mt19937_64& random, Order order) : random_(random), in_order_(order == Order::kInOrder), is_fair_(order == Order::kFair) {
    const uint64_t kinds = 1 + Below(8);
    for (size_t i = 0; i < kMessages; ++i) groups_.of.push_back(in_order_ ? Below(kinds + 1) : 0);  // 0: a message without a group
    for (size_t i = 0; i < kMessages && is_fair_; ++i) keys_.list.of.push_back(MessageKeys::kWithoutKey + std::min(Below(kinds), Below(kinds)));
    keys_.most_read = 1 + Below(kMessages);
    model_.groups = &groups_.of;
    model_.messages.resize(kMessages);
    model_.now = 1000;
    queue_ = NewQueue();
    JoinNewTurns();
    rules_ = {.wall_minus_steady = absl::Seconds(5), .part_size = 1 + static_cast<int64_t>(Below(6)), .may_split = Below(8) != 0};
  }

  void Step() {
    const size_t i = Below(kMessages);
    switch (Below(is_fair_ ? 18 : 16)) {
      case 0: end_ = std::min<int64_t>(kMessages, end_ + static_cast<int64_t>(Below(6))); break;
      case 1:
      case 2: is_fair_ ? ReceiveInTurns(1 + Below(8)) : Receive(1 + Below(5)); break;
      case 3:
      case 4: Deliver(i); break;
      case 5: Release(i); break;
      case 6:
      case 7: Acknowledge(i); break;
      case 8: Change(i); break;
      case 9: LetTimePass(static_cast<int64_t>(Below(30))); break;
      case 10: Crash(); break;
      case 11: AcknowledgeForgotten(i); break;
      case 12: ReportLate(i); break;
      case 16: Reopen(i); break;
      case 17: Below(4) == 0 ? ChangeOrderAndBack() : void(limit_ = static_cast<int64_t>(Below(4))); break;
      default: SaveNextCopy(); break;
    }
    Compare();
  }

 private:
  uint64_t Below(uint64_t bound) { return random_() % bound; }
  std::unique_ptr<GroupQueue> NewQueue() {
    // Lines are short here. With small limits, they too go back and forth between their memory and the index.
    if (in_order_) return std::make_unique<OrderedQueue>(0, groups_, /*max_upcoming=*/Below(4) == 0 ? kMessages : Below(5));
    if (is_fair_) return std::make_unique<FairQueue>(0, keys_, /*max_upcoming=*/Below(3));
    return std::make_unique<GroupQueue>(0);
  }
  void JoinNewTurns() {
    if (is_fair_) queue_->fair()->Join(turns_ = std::make_shared<KeyTurns>(), 0);
  }
  bool IsAtLimit(uint64_t key) {
    int64_t at_work = 0;
    for (size_t i = 0; i < kMessages; ++i) at_work += keys_.list.of[i] == key && (IsHeld(i) || (Of(i).fate == Fate::kOut && !model_.Due(i))) ? 1 : 0;
    return limit_ > 0 && at_work >= limit_;
  }
  bool MayHaveTurn(size_t i) { return model_.MayTake(i, {}) && !IsAtLimit(keys_.list.of[i]); }
  QueueModel::Message& Of(size_t i) { return model_.messages[i]; }
  bool IsHeld(size_t i) const { return model_.messages[i].fate == Fate::kHeld && !model_.messages[i].for_good; }

  // As Delivery does it: what is due, what is new, then (in order) what follows in the same groups. Nothing may be taken out of its turn,
  // and nothing withheld.
  void Receive(size_t wanted) {
    std::vector<int64_t> taken;
    const auto take = [&](int64_t offset) {
      const auto i = static_cast<size_t>(offset);
      ASSERT_TRUE(model_.MayTake(i, taken)) << offset;
      model_.Hold(i);
      Of(i).hold = queue_->Hold(offset);
      taken.push_back(offset);
    };
    for (std::optional<int64_t> due; taken.size() < wanted && (due = queue_->NextReady());) take(*due);
    if (OrderedQueue* const order = queue_->ordered(); order != nullptr) {
      for (std::optional<int64_t> open; taken.size() < wanted && (open = order->NextWaiting());) take(*open);
      while (taken.size() < wanted && order->front() < end_) {
        const int64_t offset = order->front();
        const uint64_t group = groups_.of[static_cast<size_t>(offset)];
        if (Below(4) == 0 ? order->Pass(group) : order->Offer(group)) take(offset);
      }
      for (size_t i = 0; i < taken.size() && taken.size() < wanted; ++i) {
        if (const auto next = order->NextBehind(taken[i])) take(*next);
      }
    } else {
      for (std::optional<int64_t> open; taken.size() < wanted && (open = queue_->NextNew(end_));) take(*open);
    }
    if (taken.size() == wanted) return;
    for (size_t i = 0; i < static_cast<size_t>(end_); ++i) ASSERT_FALSE(model_.MayTake(i, taken)) << i << " is withheld";
  }
  // No key goes beyond its limit, and nothing else is withheld. While a key waits, another one has at most two turns: one as a quiet key, and one in the round.
  void ReceiveInTurns(size_t wanted) {
    FairQueue& fair = *queue_->fair();
    const int64_t most_keys = Below(3) == 0 ? 1 + static_cast<int64_t>(Below(3)) : INT64_MAX;
    turns_->SetLimit(limit_);
    std::map<uint64_t, int> taken;
    for (int32_t budget = INT32_MAX; wanted > 0; --wanted) {
      std::optional<KeyTurns::Turn> turn;
      do {
        ASSERT_TRUE(fair.LookAhead(end_, most_keys, budget).ok());
      } while (!(turn = turns_->Next(budget)) && fair.front() < end_);
      if (!turn) break;
      const auto i = static_cast<size_t>(turn->offset);
      ASSERT_TRUE(MayHaveTurn(i)) << i;
      if (++taken[keys_.list.of[i]] > 2 && most_keys == INT64_MAX) {
        for (size_t j = 0; j < static_cast<size_t>(end_); ++j) ASSERT_FALSE(MayHaveTurn(j) && !taken.contains(keys_.list.of[j])) << j << " gets no turn";
      }
      model_.Hold(i);
      Of(i).hold = fair.Hold(turn->offset);
      turns_->EndTurn();
    }
    for (size_t i = 0; i < static_cast<size_t>(end_) && wanted > 0; ++i) ASSERT_FALSE(MayHaveTurn(i)) << i << " is withheld";
  }
  void Reopen(size_t i) {
    const bool was_done = Of(i).fate == Fate::kDone;
    ASSERT_EQ(queue_->Reopen(static_cast<int64_t>(i), model_.now), was_done ? GroupQueue::Reopened::kYes : GroupQueue::Reopened::kWasOpen) << i;
    if (was_done) model_.Reopen(i);
  }
  // What was delivered stays as it is, and nothing that is done comes again.
  void ChangeOrderAndBack() {
    GroupQueue concurrent(0);
    concurrent.TakeOver(*queue_);
    for (QueueModel::Message& m : model_.messages) {
      if (m.fate != Fate::kDone && m.attempt == 0) m = {};
    }
    ASSERT_EQ(concurrent.Lag(kMessages), model_.Lag());
    queue_ = NewQueue();
    JoinNewTurns();
    queue_->TakeOver(concurrent);
  }
  void Deliver(size_t i) {
    if (Of(i).hold != 0) {
      ASSERT_EQ(queue_->IsHeld(static_cast<int64_t>(i), Of(i).hold), IsHeld(i)) << i;
    }
    if (!IsHeld(i)) return;
    const bool again = Of(i).attempt > 0 && Below(4) == 0;
    const int64_t until = SomeTime(50);
    model_.Deliver(i, until, ++serial_, again);
    if (!again && queue_->Find(static_cast<int64_t>(i))->group != 0) lowest_delivered_ = std::min(lowest_delivered_, i);
    ASSERT_EQ(queue_->Deliver(static_cast<int64_t>(i), {model_.now, until, 7, serial_, false, again}).attempt, Of(i).attempt);
  }
  void Release(size_t i) {
    if (!IsHeld(i)) return;
    const int64_t until = SomeTime(20) - 1;
    model_.Release(i, until);
    queue_->Release(static_cast<int64_t>(i), model_.now, until);
  }
  // With the newest handle, or with the one before.
  void Acknowledge(size_t i) {
    if (Of(i).serial == 0) return;
    const auto offset = static_cast<int64_t>(i);
    const Handle worth = model_.Check(i);
    if (Below(4) == 0) {
      ASSERT_EQ(queue_->Check(offset, Of(i).attempt, Of(i).serial - 1, true), worth == Handle::kCurrent ? Handle::kStale : worth) << i;
      return;
    }
    ASSERT_EQ(queue_->Check(offset, Of(i).attempt, Of(i).serial, true), worth) << i;
    if (worth != Handle::kCurrent) return;
    ASSERT_EQ(queue_->Acknowledge(offset, model_.now), model_.Acknowledge(i)) << i;
  }
  // Another invisible time, or it never reached its client. Only with a handle that counts: Acknowledgements refuses all others.
  void Change(size_t i) {
    if (Of(i).fate != Fate::kOut || Of(i).noted || Of(i).serial == 0 || model_.Check(i) != Handle::kCurrent) return;
    const auto offset = static_cast<int64_t>(i);
    if (Below(2) == 0) {
      const int64_t until = SomeTime(50);
      queue_->Reschedule(offset, Of(i).attempt, model_.now, until, ++serial_);
      model_.Reschedule(i, until, serial_);
    } else {
      ASSERT_TRUE(queue_->Return(offset, Of(i).serial, model_.now));
      model_.Return(i);
    }
  }
  void LetTimePass(int64_t ms) {
    model_.PassTo(model_.now + ms);
    queue_->OnTime(model_.now, [](int64_t, const Flight&) { return std::nullopt; });
  }
  // One copy, which may be one part of many. Whenever a crash comes, the stored copies must be exactly the queue at one moment: now, if this copy
  // ends a save, and otherwise no earlier than the end of the last one.
  void SaveNextCopy() {
    if (Below(40) == 0) queue_->EndChain(Chain::kFlushed);  // as after a write without an answer
    if (Below(40) == 0) queue_->RenewChain(Chain::kFlushed);
    index::QueueProgress copy, whole;
    const SaveRest rest = queue_->SaveNext(Chain::kFlushed, rules_, sequence_, copy);
    if (copy.changes_since == 0) copy.replaces_changes = true;
    stored_.Write(copy);
    has_anchor_ |= copy.whole_at != 0;
    queue_->Save(rules_.wall_minus_steady, whole);
    if (copy.whole_at == 0) moments_[copy.sequence] = {model_, whole};
    if (rest != SaveRest::kNow) durable_ = std::max(copy.sequence, copy.whole_at);
    std::optional<index::QueueProgress> merged = stored_.Merged();
    ASSERT_GE(merged ? merged->sequence : 0, durable_);
    if (!merged) return;
    moments_.erase(moments_.begin(), moments_.lower_bound(merged->sequence));
    // Until a whole copy or a sweep replaces them, a continued chain has the times of the last leader. Crash() checks what it means.
    if (stored_.rows.at(0).sequence < exact_from_ || (stored_.rows.at(0).sequence == exact_from_ && !has_anchor_)) return;
    index::QueueProgress& then = moments_.at(merged->sequence).second;
    ASSERT_EQ(merged->cursor, then.cursor);
    ASSERT_EQ(merged->acked, then.acked);
    ASSERT_EQ(merged->in_flight, then.in_flight);
    ASSERT_EQ(merged->open, then.open);
    for (index::QueueProgress* const each : {&*merged, &then}) std::ranges::sort(each->lines, {}, [](const index::SavedLine& line) { return line.offsets.front(); });
    if (!then.lines.empty()) {
      ASSERT_EQ(merged->lines, then.lines);
    }
  }
  // A new leader takes over what is stored, also between two parts.
  void Crash() {
    std::optional<index::QueueProgress> saved = stored_.Merged();
    if (!saved || Below(6) != 0) return;
    if (Below(2) == 0 && !is_fair_) saved->lines.clear();  // The index has them too.
    const int64_t now = model_.now;
    model_ = moments_.at(saved->sequence).first;
    model_.Restart(now);
    for (QueueModel::Message& m : model_.messages) m.serial = m.hold = 0;
    lowest_delivered_ = kMessages;
    queue_ = NewQueue();
    const bool is_restored_aside = is_fair_ && Below(2) == 0;
    if (!is_restored_aside) JoinNewTurns();
    queue_->Restore(*saved, {.wall_minus_steady = absl::Seconds(5), .now_ms = now, .renew_until_ms = now});
    if (is_restored_aside) JoinNewTurns();
    if (saved->sequence != sequence_) queue_->EndChain(Chain::kFlushed);  // Parts that do not count follow it.
    exact_from_ = saved->sequence;
    has_anchor_ = false;
    LetTimePass(0);
  }
  // An earlier leader delivered it and had no time to say so: its handle is good, unless an earlier message may have overtaken it.
  void AcknowledgeForgotten(size_t i) {
    const auto offset = static_cast<int64_t>(i);
    if (offset >= end_ || Of(i).fate != Fate::kOpen) return;
    const bool counts = i <= lowest_delivered_;
    ASSERT_EQ(queue_->Check(offset, 1, 77, /*own_term=*/false), counts ? Handle::kCurrent : Handle::kStale) << i;
    if (counts) {
      ASSERT_EQ(queue_->Acknowledge(offset, model_.now), model_.Acknowledge(i)) << i;
    }
  }
  void ReportLate(size_t i) {
    if (!in_order_ || Below(4) != 0) return;
    const size_t from = Below(2) == 0 ? 0 : Below(kMessages);
    queue_->ordered()->RepeatAfter(static_cast<int64_t>(i), static_cast<int64_t>(from), model_.now);
    model_.RepeatAfter(i, from);
    lowest_delivered_ = std::min(lowest_delivered_, i);
    queue_->Audit(kMessages);
  }

  int64_t SomeTime(uint64_t within) { return model_.now + 1 + static_cast<int64_t>(Below(within)); }

  void Compare() {
    if (is_fair_) queue_->Audit(kMessages);
    ASSERT_EQ(queue_->cursor(), static_cast<int64_t>(model_.cursor()));
    ASSERT_EQ(queue_->Lag(kMessages), model_.Lag());
    for (size_t i = 0; i < kMessages; ++i) {
      ASSERT_EQ(queue_->Done(static_cast<int64_t>(i)), Of(i).fate == Fate::kDone) << i;
    }
  }

  std::mt19937_64& random_;
  const bool in_order_, is_fair_;
  ListedGroups groups_;
  ListedKeys keys_;
  std::shared_ptr<KeyTurns> turns_;
  int64_t limit_ = 0;  // of each key
  QueueModel model_;
  SaveRules rules_;
  StoredCopies stored_;
  uint64_t sequence_ = 0, durable_ = 0, exact_from_ = 0;
  bool has_anchor_ = false;  // since the last crash
  std::map<uint64_t, std::pair<QueueModel, index::QueueProgress>> moments_;  // at which the copy with each sequence was made
  std::unique_ptr<GroupQueue> queue_;
  int64_t end_ = 0;  // messages that are there
  uint32_t serial_ = 0;
  size_t lowest_delivered_ = kMessages;
};

void AgreeAfterEveryRandomStep(Order order, int runs) {
  const uint64_t seed = sim::TestSeed();
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed));
  std::mt19937_64 random(seed);
  for (int run = 0; run < runs; ++run) {
    Pair pair(random, order);
    for (int step = 0; step < 500; ++step) {
      SCOPED_TRACE(absl::StrCat("run ", run, " step ", step));
      pair.Step();
      if (testing::Test::HasFatalFailure()) return;
    }
  }
}

// Goal: queue and model agree after every step of any sequence of steps, also over saves in changes and parts, and crashes: nothing is taken out of its turn,
// nothing that may be taken is withheld, and what counts as done is the same. Replay: FULMAR_SEED=<seed>.
TEST(QueueModelTest, AConcurrentQueueAgreesWithTheModelAfterEveryRandomStep) { AgreeAfterEveryRandomStep(Order::kConcurrent, 60); }
TEST(QueueModelTest, AnOrderedQueueAgreesWithTheModelAfterEveryRandomStep) { AgreeAfterEveryRandomStep(Order::kInOrder, 120); }
TEST(QueueModelTest, AFairQueueAgreesWithTheModelAfterEveryRandomStep) { AgreeAfterEveryRandomStep(Order::kFair, 200); }

}  // namespace
}  // namespace fulmar::broker
