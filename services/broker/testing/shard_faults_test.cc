// Rare orders of events in which a shard must keep its promises: a disk that fills while sends wait, an index that cannot be read, a
// group made again at once, a retry while a message becomes a dead letter.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/state/records.h"
#include "services/broker/state/shard_state.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

// An index whose queue entries cannot be read while `broken`.
class BreakableKv final : public index::MemKv {
 public:
  std::unique_ptr<Iterator> Scan(std::string_view begin, std::string_view end) const override {
    if (broken) return std::make_unique<Broken>();
    return MemKv::Scan(begin, end);
  }
  bool broken = false;

 private:
  struct Broken final : Iterator {
    void Seek(std::string_view) override {}
    bool Valid() const override { return false; }
    void Next() override {}
    std::string_view key() const override { return {}; }
    std::string_view value() const override { return {}; }
    absl::Status status() const override { return absl::DataLossError("a block has a wrong checksum"); }
  };
};

class ShardFaultsTest : public testing::Test {
 protected:
  ShardFaultsTest() : world(sim::TestSeed()) {}
  common::LogCapture quiet;
  ShardWorld world;
};

// Goal: offsets of sends that were refused behind others are given again, else the queue has a hole that no start gets over.
TEST_F(ShardFaultsTest, SendsThatAFullDiskRefusesWhileTheyWaitLeaveNoHoleInTheirQueues) {
  world.options.log.segment_bytes = 256 << 10;
  world.options.log.max_batch_bytes = 48 << 10;
  world.Start();
  ASSERT_TRUE(world.Send("t", {"first"}).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.files.SetCapacity(600 << 10);
  const std::string big(32 << 10, 'x');
  int stored = 0, refused = 0;
  for (int i = 0; i < 60; ++i) {
    world.shard->Send(ShardWorld::MakeSend("t", {absl::StrCat(i, big)}, ""), [&](const auto& result) { result.ok() ? ++stored : ++refused; });
  }
  world.scheduler.RunFor(absl::Seconds(10));
  ASSERT_GT(stored, 0);
  ASSERT_GT(refused, 0);

  world.files.SetCapacity(std::nullopt);
  world.scheduler.RunFor(absl::Seconds(5));
  ASSERT_TRUE(world.Send("t", {"a", "b", "c", "d"}).ok());
  world.Kill();
  world.Start();
  EXPECT_EQ(world.Drain("t", "g").size(), static_cast<size_t>(stored + 5));
}

// The same at random: space comes and goes while sends of both kinds wait and the process dies; what was answered is there, once.
TEST_F(ShardFaultsTest, NothingAnsweredIsLostWhileTheDiskFillsAndEmpties) {
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed()));
  world.options.log.segment_bytes = 256 << 10;
  world.options.log.max_batch_bytes = 64 << 10;
  world.definitions.topics["fast"] = {.name = "fast", .topic_id = 900, .version = 900, .queues = 2, .durability = log::Durability::kAsync};
  std::set<std::string> stored;
  int refused = 0, number = 0;
  for (int life = 0; life < 30; ++life) {
    world.files.SetCapacity(std::nullopt);
    world.Start();
    for (int step = 0; step < 20; ++step) {
      if (world.random.Next() % 4 == 0) {
        const uint64_t used = world.files.UsedBytes();
        world.files.SetCapacity(world.random.Next() % 3 == 0 ? std::nullopt : std::optional<uint64_t>(used + world.random.Next() % (700 << 10)));
      }
      const int burst = static_cast<int>(world.random.Next() % 12);
      for (int i = 0; i < burst; ++i) {
        const std::string body = absl::StrCat(number++, " ", std::string(world.random.Next() % (40 << 10), 'x'));
        world.shard->Send(ShardWorld::MakeSend(i % 3 == 0 ? "fast" : "t", {body}, ""), [&, body](const auto& result) {
          if (result.ok() && result->front().status.ok()) stored.insert(body);
          else ++refused;
        });
      }
      world.scheduler.RunFor(absl::Milliseconds(static_cast<int64_t>(world.random.Next() % 1500)));
    }
    if (life % 3 == 0) world.Stop();
    else world.Kill();  // not a power loss: that may take what was answered before its sync
  }
  world.files.SetCapacity(std::nullopt);
  world.Start();
  ASSERT_GT(refused, 0);
  std::multiset<std::string> got;
  for (const char* topic : {"t", "fast"}) {
    for (std::string& body : world.Drain(topic, "g")) got.insert(std::move(body));
  }
  for (const std::string& body : stored) EXPECT_EQ(got.count(body), 1u) << body.substr(0, 10);
}

// Goal: what the index cannot show is not the same as what retention removed: it must not count as consumed.
TEST_F(ShardFaultsTest, MessagesWhoseIndexEntriesCannotBeReadAreDeliveredLater) {
  auto kv = std::make_unique<BreakableKv>();
  BreakableKv& breakable = *kv;
  world.kv = std::move(kv);
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a", "b", "c", "d", "e"}).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Stop();
  world.Start();  // nothing of the queues is in memory
  breakable.broken = true;
  EXPECT_EQ(V2CodeOf(world.Receive("t", "g").status()), 40401);
  EXPECT_EQ(world.counts.lost, 0u);
  breakable.broken = false;
  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_THAT(world.Drain("t", "g"), UnorderedElementsAre("a", "b", "c", "d", "e"));
}

// Goal: also when a copy of the old progress arrives late: the new ones have higher sequences.
TEST_F(ShardFaultsTest, AGroupMadeAgainAtOnceKeepsItsNewProgress) {
  world.options.progress_flush_interval = absl::Seconds(5);
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a", "b", "c", "d"}).ok());
  EXPECT_EQ(world.Drain("t", "g").size(), 4u);
  world.scheduler.RunFor(absl::Seconds(10));
  uint64_t newest = 0;
  for (const auto& [key, copy] : world.progress.kept) newest = std::max(newest, copy.sequence);
  ASSERT_GT(newest, 0u);
  world.definitions.DeleteGroup("g", [](const absl::Status&) {});
  world.scheduler.RunUntilIdle();
  EXPECT_EQ(world.Drain("t", "g").size(), 4u);  // made again, from the beginning
  world.scheduler.RunFor(absl::Seconds(10));    // written
  for (const auto& [key, copy] : world.progress.kept) EXPECT_GT(copy.sequence, newest);
  world.Kill();
  world.Start();
  EXPECT_THAT(world.Drain("t", "g"), IsEmpty());
}

// Goal: whoever has deleted something can tell from its description whether this shard still uses it.
TEST_F(ShardFaultsTest, WhatWasDeletedIsDeniedOnlyOnceThisShardHasHeardOfIt) {
  world.Start();
  ASSERT_TRUE(world.Send("t", {"a"}).ok());
  ASSERT_THAT(world.Drain("t", "g"), ElementsAre("a"));
  const auto topic = [&] {
    std::optional<absl::StatusOr<TopicState>> answer;
    world.shard->DescribeTopic("t", [&](absl::StatusOr<TopicState> state) { answer = std::move(state); });
    return world.Await(answer).status();
  };
  world.definitions.news_take = absl::Seconds(5);
  world.definitions.DeleteGroup("g", [](const absl::Status&) {});
  world.definitions.DeleteTopic("t", [](const absl::Status&) {});

  EXPECT_TRUE(absl::IsUnavailable(topic()));                    // after two seconds
  EXPECT_TRUE(absl::IsUnavailable(world.Group("g").status()));  // after four
  EXPECT_TRUE(absl::IsNotFound(topic()));
  EXPECT_EQ(world.Status().topics, 0);
  EXPECT_TRUE(absl::IsNotFound(world.Group("g").status()));
}

// Goal: a deletion that comes while the copy of what it deletes is still on its way is not overlooked.
TEST_F(ShardFaultsTest, ADeletionRightBehindTheCreationIsNotOverlooked) {
  world.options.auto_create_topics = world.options.auto_create_groups = false;
  world.Start();
  world.definitions.EnsureTopic({.name = "brief"}, [](const auto&) {});
  world.definitions.DeleteTopic("brief", [](const auto&) {});
  world.definitions.EnsureGroup({.name = "brief-g"}, [](const auto&) {});
  world.definitions.DeleteGroup("brief-g", [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_EQ(world.Status().topics, 0);
  EXPECT_EQ(world.Status().groups, 0);
  EXPECT_EQ(V2CodeOf(world.Send("brief", {"x"}).status()), 40402);
}

// Goal: retention says old progress again while newer progress is on its way in front of it; the newer one stays.
TEST_F(ShardFaultsTest, OlderProgressThatIsSaidAgainDoesNotReplaceNewer) {
  index::MemKv kv;
  ShardState state(kv);
  ASSERT_TRUE(state.Load().ok());
  Changes changes;
  int64_t at = 0;
  const auto apply = [&](uint64_t sequence, int64_t cursor) {
    index::QueueProgress progress;
    progress.group = "g";
    progress.topic_id = 1;
    progress.queue = 0;
    progress.cursor = cursor;
    progress.sequence = sequence;
    const std::vector<log::AppliedRecord> records = {
        {log::RecordType::kProgressBatch, {at}, common::SharedBytes(EncodeProgressBatch({index::Encode(progress)}))}};
    at += 1000;
    state.Apply({.index = {at / 1000}, .term = {1}, .end = {at}, .time = absl::UnixEpoch(), .records = records}, changes);
  };
  apply(4, 40);
  apply(5, 50);
  apply(4, 40);
  const auto kept = state.ReadLoggedProgress({"g", {1, 0}, "", 0});
  ASSERT_TRUE(kept.ok());
  EXPECT_EQ(kept->cursor, 50);
}

// Goal: a client that only receives, and whose poll was parked for longer than silence is allowed, is alive when it gets its message.
TEST_F(ShardFaultsTest, AnAutoRenewedMessageOfALongParkedPollIsRenewed) {
  world.Start();
  ASSERT_TRUE(world.Send("t", {"x"}).ok());
  world.Drain("t", "g");
  ReceiveCommand command;
  command.auto_renew = true;
  command.wait = absl::Seconds(55);
  command.client.client_id = "push";
  int got = 0;
  world.shard->Receive(world.MakeReceive("t", "g", command), [&](const auto& result) { got += result.ok() ? static_cast<int>(result->size()) : 0; });
  world.scheduler.RunFor(absl::Seconds(40));
  ASSERT_TRUE(world.Send("t", {"y"}).ok());
  for (int i = 0; i < 12; ++i) {
    world.shard->TouchClient({.client_id = "push"}, "g");
    world.scheduler.RunFor(absl::Seconds(10));
  }
  EXPECT_EQ(got, 1);
  EXPECT_EQ(V2CodeOf(world.Receive("t", "g").status()), 40401);
}

// Goal: while a message is on its way to the dead letters nobody gives it back to the queue, else it would be in both.
TEST_F(ShardFaultsTest, AMessageOnItsWayToTheDeadLettersCannotBeGivenBack) {
  world.Start();
  ASSERT_TRUE(world.Send("t", {"x"}).ok());
  const auto received = world.Receive("t", "g");
  ASSERT_TRUE(received.ok());
  const std::string handle = received->front().receipt_handle;
  std::optional<absl::Status> forwarded;
  std::optional<absl::StatusOr<std::string>> changed;
  world.shard->ForwardToDeadLetter({.client = {.client_id = "consumer"}, .topic = "t", .group = "g", .receipt_handle = handle, .message_id = "", .delivery_attempt = 1},
                                   [&](const absl::Status& status) { forwarded = status; });
  world.shard->ChangeInvisible({.client = {.client_id = "consumer"}, .topic = "t", .group = "g", .receipt_handle = handle, .message_id = "", .invisible_duration = absl::Seconds(5)},
                               [&](absl::StatusOr<std::string> result) { changed = std::move(result); });
  world.scheduler.RunFor(absl::Minutes(1));
  ASSERT_TRUE(forwarded.has_value());
  EXPECT_TRUE(forwarded->ok()) << *forwarded;
  ASSERT_TRUE(changed.has_value());
  EXPECT_FALSE(changed->ok());
  EXPECT_EQ(V2CodeOf(world.Receive("t", "g").status()), 40401);
  EXPECT_THAT(world.Drain("%DLQ%g", "h"), ElementsAre("x"));
}

// Goal: an index that cannot write keeps in memory what the log says, but not without end: then sends wait for space as with a full log,
// what is there goes on being delivered and acknowledged, and the health tells why.
TEST_F(ShardFaultsTest, AnIndexThatHoldsTooMuchInMemoryMakesSendsWaitForSpace) {
  world.Start();
  ASSERT_TRUE(world.Send("t", {"before"}).ok());
  ASSERT_TRUE(world.kv->Flush().ok());
  EXPECT_TRUE(world.Status().health.ok());
  world.kv->SetFull(true);
  world.kv->SetMaxUnflushed(20);
  absl::Status refusal;
  int stored = 0;
  while (refusal.ok() && stored < 100) {
    refusal = world.Send("t", {absl::StrCat(stored)}).status();
    if (refusal.ok()) ++stored;
  }

  EXPECT_EQ(V2CodeOf(refusal), 42900) << refusal;
  EXPECT_THAT(std::string(refusal.message()), testing::HasSubstr("no disk space for the index"));
  EXPECT_GT(stored, 5);
  EXPECT_TRUE(world.Status().serving);
  EXPECT_FALSE(world.Status().health.ok());
  EXPECT_THAT(std::string(world.Status().health.message()), testing::HasSubstr("no space left"));
  EXPECT_EQ(world.Drain("t", "new-group").size(), static_cast<size_t>(stored) + 1) << "a new group is an internal record";

  world.kv->SetFull(false);
  ASSERT_TRUE(world.kv->Flush().ok());
  EXPECT_TRUE(world.Status().health.ok());
  EXPECT_TRUE(world.Send("t", {"after"}).ok());
}

// Goal: an attempt to write to an offset service that is away keeps no change from the log: what was acknowledged before the last two flush
// intervals stays so. Method: a change right before such an attempt, which is never answered; the leader takes others, and dies.
TEST_F(ShardFaultsTest, AnAttemptAtALostOffsetServiceHoldsNoAcknowledgementBack) {
  world.Start();
  ASSERT_TRUE(world.Send("early", {"x"}).ok());
  ASSERT_TRUE(world.Send("late", {"a", "b"}).ok());
  const auto early = world.Receive("early", "g");
  const auto late = world.Receive("late", "g", {.max_messages = 2});
  ASSERT_TRUE(early.ok() && late.ok());
  world.progress.away = true;
  ASSERT_TRUE(world.Ack("late", "g", late->front().receipt_handle).ok());
  const auto next_attempt = [&] {
    const int64_t before = world.progress.writes;
    while (world.progress.writes == before) world.scheduler.RunFor(absl::Milliseconds(1));
    return world.clock.Steady();
  };
  for (int i = 0; i < 8; ++i) next_attempt();  // until the pauses grow no more
  const absl::Duration one = next_attempt(), pause = next_attempt() - one;
  world.scheduler.RunFor(pause - absl::Milliseconds(50));
  world.progress.silent = true;

  ASSERT_TRUE(world.Ack("early", "g", early->front().receipt_handle).ok());
  next_attempt();
  world.scheduler.RunFor(absl::Milliseconds(500));
  ASSERT_TRUE(world.Ack("late", "g", late->back().receipt_handle).ok());
  world.Kill();

  world.progress.away = world.progress.silent = false;
  world.Start();
  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_THAT(world.Drain("early", "g"), IsEmpty());
}

// Goal: while the offset service is away, progress that the log refuses is not forgotten: it is offered again, and until the log has it no later
// acknowledgement is answered. Method: the log takes small records only.
TEST_F(ShardFaultsTest, ProgressThatTheLogRefusesIsOfferedAgain) {
  world.Start();
  ASSERT_TRUE(world.Send("large", std::vector<std::string>(200, "x")).ok());
  ASSERT_TRUE(world.Send("small", {"y"}).ok());
  const auto large = world.Receive("large", "g", {.max_messages = 32});
  const auto small = world.Receive("small", "g");
  ASSERT_TRUE(large.ok() && small.ok());
  world.Stop();
  world.options.log.max_pending_bytes = 100;
  world.Start();
  world.progress.away = true;

  ASSERT_TRUE(world.Ack("large", "g", large->back().receipt_handle).ok());
  world.scheduler.RunFor(absl::Seconds(1));

  EXPECT_FALSE(world.Ack("small", "g", small->front().receipt_handle).ok());
}

// Goal: with very much in flight an acknowledgement costs its own few bytes of progress, not all of it, and none is forgotten: at the offset
// service, in the own log while that is away, and back.
TEST_F(ShardFaultsTest, ProgressOfAQueueWithMuchInFlightCostsWhatChanged) {
  constexpr int kInFlight = 20000;
  world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .queues = 1};
  world.options.log.segment_bytes = 16 << 20;
  world.options.max_batch = 1000;
  world.Start();
  std::vector<std::string> handles;
  for (int i = 0; i < kInFlight / 1000; ++i) {
    ASSERT_TRUE(world.Send("t", std::vector<std::string>(1000, "x")).ok());
    const auto received = world.Receive("t", "g", {.max_messages = 1000, .invisible_duration = absl::Hours(10)});
    ASSERT_TRUE(received.ok());
    for (const Delivered& message : *received) handles.push_back(message.receipt_handle);
  }
  world.scheduler.RunFor(absl::Seconds(1));
  int64_t left = kInFlight;
  const auto acknowledge = [&](int count) {
    for (int i = 0; i < count; ++i) {
      const size_t which = world.random.Next() % handles.size();
      ASSERT_TRUE(world.Ack("t", "g", handles[which]).ok());
      handles.erase(handles.begin() + static_cast<ptrdiff_t>(which));
      --left;
      world.scheduler.RunFor(absl::Milliseconds(100));
    }
  };
  const uint64_t before = world.progress.bytes;
  acknowledge(200);
  EXPECT_LT(world.progress.bytes - before, 200 * 100u) << "a whole copy has some " << kInFlight * 8 << " bytes";
  for (int i = 0; i < 2; ++i) {
    world.progress.away = i == 0;
    const int64_t log_bytes = world.Status().log.end.value;
    acknowledge(100);
    EXPECT_LT(world.Status().log.end.value - log_bytes, 3 * kInFlight * 8 + 100 * 300) << "whole once, then what changed";
  }
  for (const bool away : {false, true}) {
    world.progress.away = away;
    acknowledge(50);
    world.scheduler.RunFor(absl::Seconds(5));
    world.Kill();
    world.progress.away = false;
    world.Start();
    EXPECT_EQ(world.Group("g")->queues.front().lag, left);
    EXPECT_EQ(world.Group("g")->queues.front().in_flight, left);
  }
}

// Goal: however many queues changed, no write and no record of progress grows with their number: above 64 MB it would fail for ever. Method:
// 200,000 changed queues, kept by the service; then by the own log while the service is away; then by the service again.
TEST_F(ShardFaultsTest, ProgressOfVeryManyQueuesGoesOutInPieces) {
  constexpr int kGroups = 10, kQueues = 5000;
  constexpr size_t kAll = size_t{kGroups} * kQueues;
  world.definitions.topics["wide"] = {.name = "wide", .topic_id = 900, .version = 900, .queues = kQueues};
  world.Start();
  for (int queue = 0; queue < kQueues; ++queue) {  // a group has progress only in queues that have had a message
    SendCommand send = ShardWorld::MakeSend("wide", {"x"}, "");
    send.queue = queue;
    world.shard->Send(std::move(send), [](const auto&) {});
  }
  world.scheduler.RunFor(absl::Seconds(1));
  const auto reset = [&](int64_t offset) {
    int done = 0;
    for (int group = 0; group < kGroups; ++group) {
      world.shard->ResetGroupOffset(absl::StrCat("g", group), "wide", {.policy = offset == 0 ? OffsetPolicy::kBeginning : OffsetPolicy::kEnd},
                                    [&](const absl::Status& status) { done += status.ok(); });
    }
    EXPECT_TRUE(world.scheduler.RunUntil([&] { return done == kGroups; }, absl::Minutes(1)));
  };
  for (int group = 0; group < kGroups; ++group) ASSERT_TRUE(world.Receive("wide", absl::StrCat("g", group)).ok());

  reset(1);
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.progress.kept.size() == kAll; }, absl::Minutes(1))) << world.progress.kept.size();
  EXPECT_LE(world.progress.largest_write, 5000u);
  EXPECT_GE(world.progress.writes, 10);

  world.progress.away = true;
  reset(0);
  world.scheduler.RunFor(absl::Seconds(10));
  world.progress.kept.clear();
  world.Kill();
  size_t records = 0, largest = 0;
  ASSERT_TRUE(log::ScanLog(world.files, world.options.log.dir, [&](const log::AppliedEntry& entry) {
                for (const log::AppliedRecord& record : entry.records) {
                  if (record.type != log::RecordType::kProgressBatch) continue;
                  ++records;
                  largest = std::max(largest, record.body.size());
                }
                return true;
              }).ok());
  EXPECT_GE(records, 10u);
  EXPECT_LE(largest, 2u << 20);

  world.progress.away = false;
  world.Start();
  EXPECT_TRUE(world.scheduler.RunUntil([&] { return world.progress.kept.size() == kAll; }, absl::Minutes(1))) << world.progress.kept.size();
  EXPECT_LE(world.progress.largest_write, 5000u);
}

TEST_F(ShardFaultsTest, WhatWaitsForTheClaimHasABound) {
  world.options.max_parked_receives = 100;
  world.progress.silent = true;
  world.Start(/*wait=*/false);
  world.scheduler.RunFor(absl::Milliseconds(200));
  int refused_at_once = 0;
  for (int i = 0; i < 1000; ++i) {
    world.shard->Ack({.client = {.client_id = "c"}, .topic = "t", .group = "g", .entries = {{"x", ""}}},
                     [&](const auto& result) { refused_at_once += V2CodeOf(result.status()) == 42900; });
  }
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(refused_at_once, 900);
}

}  // namespace
}  // namespace fulmar::broker
