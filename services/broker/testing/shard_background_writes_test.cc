// No acknowledgement waits behind progress that changes in bulk. Method: a broadcast group with progress in 19,200
// queues, an offset service that needs seconds for all of that, and another group that consumes meanwhile.
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_held_testing.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kClients = 300, kQueues = 64;
constexpr absl::Duration kWriteTakes = absl::Milliseconds(40);  // of 256 queues: 3 s for all
// The rest of one round and all of the next, each with three writes.
const absl::Duration kLongestAck = 7 * kWriteTakes;

class BackgroundWritesTest : public ShardHeldTest {
 protected:
  void SetUp() override {
    Topic("news", index::TopicType::kFifo).queues = kQueues;
    world.definitions.topics.at("news").version = 0;  // below those of updates
    world.definitions.groups["all"] = Broadcast();
    world.Start();
    UseQueues(0, kQueues);
    world.scheduler.RunFor(absl::Minutes(2));
    for (int64_t i = 0; i < kClients; ++i) ASSERT_TRUE(Receive(i).empty());
    world.scheduler.RunFor(absl::Seconds(5));
    ASSERT_EQ(Kept(), kClients * kQueues);
    world.progress.write_takes = kWriteTakes;
  }
  static index::GroupDefinition Broadcast() {
    return {.name = "all", .order = index::DeliveryOrder::kConcurrent, .mode = index::ConsumeMode::kBroadcast};
  }
  std::vector<Delivered> Receive(int64_t client) {
    const ReceiveCommand command{.client = {.client_id = absl::StrCat("host-", client, "@1")}, .max_messages = 32};
    return world.Receive("news", "all", command).value_or(std::vector<Delivered>());
  }
  int64_t Count(int64_t client) {
    int64_t count = 0;
    while (const int64_t more = std::ssize(Receive(client))) count += more;
    return count;
  }
  // A thousand message groups, so that every queue gets some.
  void SendToAllQueues() {
    std::vector<std::string> bodies;
    for (int i = 0; i < kMessages; ++i) bodies.push_back(absl::StrCat(i, "-1"));
    for (const std::string& body : bodies) {
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      world.shard->Send(ShardWorld::MakeFifo("news", {body}), [&answer](auto sent) { answer = std::move(sent); });
      ASSERT_TRUE(world.Await(answer).ok());
    }
  }
  // A group has progress only in queues that have had a message.
  void UseQueues(int32_t from, int32_t end) {
    for (int32_t queue = from; queue < end; ++queue) {
      SendCommand command = ShardWorld::MakeSend("news", {"x"}, "");
      command.is_classic = true;
      command.queue = queue;
      world.shard->Send(std::move(command), [](const auto& sent) { EXPECT_TRUE(sent.ok()) << sent.status(); });
    }
    world.scheduler.RunFor(absl::Milliseconds(10));
  }
  void Widen() {
    index::TopicDefinition wider = world.definitions.topics.at("news");
    wider.queues = 2 * kQueues;
    world.definitions.UpdateTopic(wider, [](const auto&) {});
    world.scheduler.RunFor(absl::Milliseconds(10));
    UseQueues(kQueues, 2 * kQueues);
  }
  void SkipAll(std::optional<absl::Status>& answer) {
    world.shard->ResetGroupOffset("all", "news", {.policy = OffsetPolicy::kEnd},
                                  [&answer](const absl::Status& reset) { answer = reset; });
  }
  // Queues of the broadcast group at the offset service.
  template <class Counts = bool (*)(const index::QueueProgress&)>
  int64_t Kept(Counts counts = [](const index::QueueProgress&) { return true; }) const {
    return std::ranges::count_if(world.progress.kept, [&](const auto& one) {
      return one.second.group == "all" && one.second.changes_since == 0 && counts(one.second);
    });
  }
  // Another group consumes another topic for ten seconds.
  absl::Duration LongestAck() {
    absl::Duration longest;
    for (const absl::Time end = world.clock.Now() + absl::Seconds(10); world.clock.Now() < end;) {
      EXPECT_TRUE(world.Send("other", {"x"}).ok());
      const std::vector<Delivered> got = world.Receive("other", "busy").value();
      const absl::Time begin = world.clock.Now();
      EXPECT_TRUE(world.Ack("other", "busy", got.front().receipt_handle).ok());
      longest = std::max(longest, world.clock.Now() - begin);
      world.scheduler.RunFor(absl::Milliseconds(20));
    }
    return longest;
  }

  static constexpr int kMessages = 1000;
};

TEST_F(BackgroundWritesTest, AcknowledgementsPassAddedQueues) {
  Widen();

  EXPECT_LE(LongestAck(), kLongestAck);
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_EQ(Kept(), 2 * kClients * kQueues);
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassAddedQueuesAlsoIfAllTheirClientsAskForMessages) {
  index::GroupDefinition suspended = Broadcast();
  suspended.suspended = true;  // so that nothing but their places has to be written
  world.definitions.UpdateGroup(suspended, [](const auto&) {});
  Widen();

  for (int64_t i = 0; i < kClients; ++i) {
    world.shard->Receive(world.MakeReceive("news", "all", {.client = {.client_id = absl::StrCat("host-", i, "@1")}}),
                         [](const auto&) {});
  }

  EXPECT_LE(LongestAck(), kLongestAck);
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassTheFirstWritesOfManyNewClients) {
  for (int64_t i = kClients; i < 2 * kClients; ++i) {
    world.shard->Receive(world.MakeReceive("news", "all", {.client = {.client_id = absl::StrCat("host-", i, "@1")}}),
                         [](const auto&) {});
  }

  EXPECT_LE(LongestAck(), kLongestAck + 2 * kWriteTakes);  // the first queue of each does not wait
  world.scheduler.RunFor(absl::Seconds(5));
  EXPECT_EQ(Kept(), 2 * kClients * kQueues);
}

TEST_F(BackgroundWritesTest, ANewClientLosesNothingIfOnlyItsFirstQueueWasWritten) {
  for (int64_t i = kClients; i < 2 * kClients; ++i) ASSERT_TRUE(Receive(i).empty());
  SendToAllQueues();
  world.scheduler.RunFor(absl::Milliseconds(500));
  ASSERT_LT(Kept(), 2 * kClients * kQueues);

  world.Kill();
  world.scheduler.RunFor(absl::Seconds(30));
  world.Start();

  EXPECT_EQ(Count(2 * kClients - 1), kMessages);
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassAChangeOfOrder) {
  index::GroupDefinition changed = Broadcast();
  changed.order = index::DeliveryOrder::kFifo;

  world.definitions.UpdateGroup(changed, [](const auto&) {});

  EXPECT_LE(LongestAck(), kLongestAck);
  EXPECT_EQ(Kept([](const auto& one) { return one.ordered; }), kClients * kQueues);
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassAReset) {
  std::optional<absl::Status> reset;

  SkipAll(reset);

  EXPECT_LE(LongestAck(), kLongestAck);
  EXPECT_EQ(reset, absl::OkStatus());
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassADeletion) {
  world.definitions.DeleteGroup("all", [](const auto&) {});

  EXPECT_LE(LongestAck(), kLongestAck);
  EXPECT_EQ(Kept(), 0);
}

TEST_F(BackgroundWritesTest, AcknowledgementsPassWhatANewLeaderOfTheOffsetServiceGetsAgain) {
  world.progress.leadership = 1;
  world.scheduler.RunFor(absl::Seconds(3));

  world.progress.kept.clear();
  world.progress.leadership = 2;

  EXPECT_LE(LongestAck(), kLongestAck);
  world.scheduler.RunFor(absl::Seconds(10));
  EXPECT_EQ(Kept(), kClients * kQueues);
}

TEST_F(BackgroundWritesTest, AResetIsAnsweredOnlyWhenAllOfItIsKept) {
  for (const bool away : {false, true}) {
    SCOPED_TRACE(away ? "in the log" : "at the offset service");
    SendToAllQueues();
    world.progress.away = away;
    std::optional<absl::Status> reset;
    SkipAll(reset);
    ASSERT_TRUE(world.scheduler.RunUntil([&] { return reset.has_value(); }, absl::Seconds(30)));
    ASSERT_EQ(reset, absl::OkStatus());

    world.LosePower();
    world.progress.away = false;
    world.Start();

    for (const int64_t client : {int64_t{0}, kClients / 2, kClients - 1}) EXPECT_EQ(Count(client), 0) << client;
  }
}

TEST_F(BackgroundWritesTest, AResetGetsAnErrorIfTheShardStopsServingBeforeItIsKept) {
  std::optional<absl::Status> reset;
  SkipAll(reset);
  world.scheduler.RunFor(absl::Milliseconds(500));

  world.progress.claimed = Term{world.progress.claimed.value + 1};

  ASSERT_TRUE(world.scheduler.RunUntil([&] { return reset.has_value(); }, absl::Seconds(5)));
  EXPECT_TRUE(absl::IsUnavailable(*reset)) << *reset;
}

TEST_F(BackgroundWritesTest, ALateDeletionDoesNotTakeTheProgressOfAGroupThatWasMadeAgain) {
  world.definitions.DeleteGroup("all", [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(10));
  world.definitions.EnsureGroup(Broadcast(), [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(10));

  ASSERT_TRUE(Receive(99).empty());  // the last one by its name
  world.scheduler.RunFor(absl::Seconds(10));

  EXPECT_EQ(Kept(), kQueues);
}

// The next leader begins those queues a minute before the client was last seen.
TEST_F(BackgroundWritesTest, ANewClientLosesNothingInQueuesThatWaitForMinutesToBeWritten) {
  world.progress.write_takes = absl::Milliseconds(1900);
  std::optional<absl::Status> reset;
  SkipAll(reset);
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_TRUE(Receive(kClients).empty());
  SendToAllQueues();
  for (int seconds = 0; seconds < 135; ++seconds) {
    world.shard->TouchClient({.client_id = absl::StrCat("host-", kClients, "@1")}, "all");
    world.scheduler.RunFor(absl::Seconds(1));
  }
  ASSERT_EQ(Kept(), kClients * kQueues + 1);

  world.Kill();
  world.progress.write_takes = absl::ZeroDuration();
  world.scheduler.RunFor(absl::Seconds(2));
  world.Start();

  EXPECT_EQ(Count(kClients), kMessages);
}

}  // namespace
}  // namespace fulmar::broker
