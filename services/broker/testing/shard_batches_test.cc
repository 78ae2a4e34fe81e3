// What is done once for many messages must still be right for each of them, also when serials wrap.
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/base/serials.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/testing/shard_world.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;

TEST(SerialsTest, KeepTheirOrderAcrossEveryWrap) {
  for (const uint64_t round : {1, 2, 1000}) {
    Serials serials((round << 32) - 3);
    std::vector<std::pair<uint32_t, uint64_t>> given;
    for (int i = 0; i < 6; ++i) {
      const uint32_t serial = serials.Next();
      given.emplace_back(serial, serials.mark());
    }

    for (size_t i = 0; i < given.size(); ++i) {
      EXPECT_NE(given[i].first, 0u);
      EXPECT_FALSE(serials.IsBefore(given[i].first, /*mark=*/100)) << "a claim of long ago";
      for (size_t k = 0; k < given.size(); ++k) EXPECT_EQ(serials.IsBefore(given[i].first, given[k].second), i <= k);
    }
  }
}

TEST(HoldsTest, OnlyTheLastOneCountsAcrossTheWrap) {
  struct OldQueue : GroupQueue {
    OldQueue() : GroupQueue(0) { last_hold_ = UINT32_MAX - 1; }
  } queue;

  const uint32_t before = queue.Hold(0), after = queue.Hold(0);

  EXPECT_NE(after, 0u) << "which says that nobody holds it";
  EXPECT_FALSE(queue.IsHeld(0, before));
  EXPECT_TRUE(queue.IsHeld(0, after));
}

TEST(SavedFlightsTest, ThoseThatAreAlikeKeepTheirOwnOffsetsAndTimes) {
  index::QueueProgress progress;
  for (int32_t i = 0; i < 100; ++i) {
    progress.in_flight.push_back({.offset = i + i / 7,
                                  .attempt = 1 + i / 11,
                                  .invisible_until = absl::FromUnixMillis(i / 13),
                                  .given = absl::Seconds(1),
                                  .batch = static_cast<uint64_t>(i / 17)});
  }

  EXPECT_EQ(index::DecodeProgress(index::Encode(progress)).value().in_flight, progress.in_flight);
}

class ShardBatchesTest : public ::testing::Test {
 protected:
  ShardBatchesTest() {
    world.options.serials_from = UINT32_MAX - 1;  // the second delivery wraps
    world.options.auto_create_queues = 1;
    world.options.trace_bytes = 1 << 20;
    world.Start();
  }

  Delivered DeliverOne(const std::string& body, const ReceiveCommand& command = {}) {
    EXPECT_TRUE(world.Send("t", {body}).ok());
    return world.Receive("t", "g", command).value().at(0);
  }

  std::vector<bool> AckAll(AckEntries entries) {
    std::optional<absl::StatusOr<std::vector<absl::Status>>> answer;
    world.shard->Ack({.client = {.client_id = "consumer"}, .topic = "t", .group = "g", .entries = std::move(entries)},
                     [&](auto statuses) { answer = std::move(statuses); });
    const std::vector<absl::Status> statuses = world.Await(answer).value();
    std::vector<bool> accepted;
    for (const absl::Status& status : statuses) accepted.push_back(status.ok());
    return accepted;
  }

  ShardWorld world{7};
};

TEST_F(ShardBatchesTest, HandlesFromBeforeAndAfterANewClaimCountAcrossTheWrap) {
  const Delivered before = DeliverOne("before");
  world.progress.claimed = Term();  // the offset service has older data, so the shard claims again in the same term
  world.scheduler.RunFor(absl::Seconds(5));
  ASSERT_NE(world.progress.claimed, Term());
  const Delivered after = DeliverOne("after");
  ASSERT_LT(after.serial, before.serial);

  EXPECT_THAT(AckAll({{before.receipt_handle, ""}, {after.receipt_handle, ""}}), ElementsAre(true, true));
}

// Goal: only what a push consumer surely has is renewed after a restart. Method: it asks again after its first
// message, but not after its second, whose serial is the smaller one.
TEST_F(ShardBatchesTest, AReceiveProvesOnlyEarlierDeliveriesAcrossTheWrap) {
  ReceiveCommand push;
  push.auto_renew = true;
  push.attempt_id = "first";
  const Delivered arrived = DeliverOne("arrived", push);
  push.attempt_id = "second";
  ASSERT_LT(DeliverOne("maybe lost", push).serial, arrived.serial);

  world.Stop();
  world.Start();
  for (int i = 0; i < 10; ++i) {
    world.shard->TouchClient({.client_id = "consumer"}, "g");
    world.scheduler.RunFor(absl::Seconds(10));
  }

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("maybe lost"));
}

TEST_F(ShardBatchesTest, AGoodHandleDoesNotVouchForThoseAfterIt) {
  const std::string first = DeliverOne("a").receipt_handle, second = DeliverOne("b").receipt_handle;
  const std::string of_other_group = world.Receive("t", "h").value().at(1).receipt_handle;
  std::string wrong_tag = second;
  char& letter = wrong_tag[wrong_tag.size() - 5];
  letter = letter == 'A' ? 'B' : 'A';

  EXPECT_THAT(AckAll({{first, ""}, {wrong_tag, ""}, {of_other_group, ""}, {first, ""}, {second, ""}}),
              ElementsAre(true, false, false, false, true));
}

TEST_F(ShardBatchesTest, EachMessageOfATracedRunHasItsEventAndNoOtherHas) {
  Trace trace("/traces", 1 << 20, {world.files, world.clock, world.stores_executor, world.stores_executor});
  ASSERT_TRUE(trace.Open().ok());
  trace.Add(TraceKind::kDelivered, {1, 0}, 0, 7, "g", "c");
  trace.Flush();  // a chunk without runs, as earlier versions wrote all
  {
    Trace::Batch batch(trace, TraceKind::kDelivered, "g", "c");
    for (const int64_t offset : {2, 3, 4, 6}) batch.Add({1, 0}, offset, 1);
    batch.Add({1, 0}, 7, 2);
    batch.Add({1, 1}, 8, 2);
  }

  std::vector<int32_t> attempts(9);
  for (size_t offset = 0; offset < attempts.size(); ++offset) {
    trace.Find({{{1, 0}, static_cast<int64_t>(offset)}}, absl::UnixEpoch(), [&](const std::vector<TraceEvent>& events) {
      for (const TraceEvent& event : events) attempts[offset] += event.attempt;
    });
    world.scheduler.RunUntilIdle();
  }

  EXPECT_THAT(attempts, ElementsAre(7, 0, 1, 1, 1, 0, 1, 2, 0));
}

}  // namespace
}  // namespace fulmar::broker
