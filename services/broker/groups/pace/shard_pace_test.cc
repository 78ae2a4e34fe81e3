// What members of each kind get from a whole shard, and when their waiting receives go on.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;

ReceiveCommand PushOf(const std::string& client) { return {.client = {.client_id = client}, .auto_renew = true}; }
ReceiveCommand PopOf(const std::string& client) { return {.client = {.client_id = client}, .reports_failures = true}; }

class ShardPaceTest : public testing::Test, protected ShardWorld {
 protected:
  // A member with 20 listeners, which always has a receive waiting.
  struct Worker {
    ReceiveCommand command;
    std::deque<std::string> buffer{};
    int busy = 0, finished = 0;
  };

  ShardPaceTest() : ShardWorld(sim::TestSeed()) { definitions.groups["g"] = {.name = "g"}; }

  static std::vector<std::string> Jobs(int count) {
    std::vector<std::string> bodies(count);
    for (int i = 0; i < count; ++i) bodies[i] = absl::StrCat(i, "-job");
    return bodies;
  }
  void StartWith(int jobs) {
    Start();
    ASSERT_TRUE(Send("t", Jobs(jobs)).ok());
  }
  // Returns all that the member gets without finishing anything.
  std::vector<Delivered> Hoard(const ReceiveCommand& command) {
    std::vector<Delivered> all;
    for (auto got = Receive("t", "g", command); got.ok(); got = Receive("t", "g", command))
      all.insert(all.end(), got->begin(), got->end());
    return all;
  }
  void Park(ReceiveCommand command) {
    command.wait = absl::Seconds(20);
    shard->Receive(MakeReceive("t", "g", command),
                   [this](const auto& got) { parked_got += got.ok() ? got->size() : 0; });
  }
  void SetMaxPerMember(uint32_t most) {
    index::GroupDefinition group = definitions.groups["g"];
    group.max_per_member = most;
    definitions.UpdateGroup(group, [](const auto&) {});
  }
  std::vector<HoldBack> Reported() {
    return Ask<std::vector<HoldBack>>([this](auto done) {
             shard->Inspect([done](const absl::StatusOr<Inspector*>& inspector) {
               done(inspector.value()->Groups("g", 1, Inspector::Detail::kAll).at(0).readings.at(0).of_all.held_back);
             });
           })
        .value();
  }

  void Poll(Worker& worker) {
    worker.command.wait = absl::Seconds(20);
    shard->Receive(MakeReceive("t", "g", worker.command), [this, &worker](const auto& got) {
      if (!got.ok() && !absl::IsNotFound(got.status())) return;
      if (got.ok()) {
        for (const Delivered& message : *got) worker.buffer.push_back(message.receipt_handle);
      }
      Work(worker);
      Poll(worker);
    });
  }
  void Work(Worker& worker) {
    for (; worker.busy < 20 && !worker.buffer.empty(); ++worker.busy, worker.buffer.pop_front()) {
      stores_executor.After(absl::Seconds(3), [this, &worker, handle = worker.buffer.front()] {
        shard->Ack({.client = worker.command.client, .topic = "t", .group = "g", .entries = {{handle, ""}}},
                   [](const auto&) {});
        --worker.busy;
        ++worker.finished;
        Work(worker);
      });
    }
  }
  void ExpectThatLateWorkersShareTheJobs(ReceiveCommand (*command_of)(const std::string&)) {
    StartWith(600);
    Worker first{command_of("first")}, second{command_of("second")}, third{command_of("third")};
    Poll(first);
    scheduler.RunFor(absl::Seconds(5));

    Poll(second);
    Poll(third);
    scheduler.RunFor(absl::Seconds(35));  // 1.2 times the ideal of 33.3 s, in all

    EXPECT_EQ(counts.acknowledged, 600);
    EXPECT_EQ(counts.redelivered, 0);
    EXPECT_GE(third.finished, 160);
    Kill();  // The waiting receives refer to the workers.
  }

  common::LogCapture quiet;
  size_t parked_got = 0;
};

TEST_F(ShardPaceTest, PushConsumersThatJoinLaterGetTheirShare) { ExpectThatLateWorkersShareTheJobs(PushOf); }

TEST_F(ShardPaceTest, PopConsumersThatJoinLaterGetTheirShare) { ExpectThatLateWorkersShareTheJobs(PopOf); }

TEST_F(ShardPaceTest, OnlyThoseWhoFetchAheadAreLimited) {
  StartWith(300);
  ReceiveCommand stream = PushOf("stream");
  stream.stream = 1;
  stream.stream_prefetches = true;
  stream.max_messages = 1024;

  EXPECT_THAT(Hoard(PushOf("push")), SizeIs(32));
  EXPECT_THAT(Hoard(PopOf("pop")), SizeIs(32));
  EXPECT_THAT(Hoard(stream), SizeIs(32));
  EXPECT_THAT(Hoard({}), SizeIs(300 - 3 * 32));
}

TEST_F(ShardPaceTest, AStreamThatDoesNotPrefetchIsLimitedOnlyByAFixedNumber) {
  StartWith(100);
  ReceiveCommand stream = PushOf("exec");
  stream.stream = 1;
  EXPECT_THAT(Hoard(stream), SizeIs(100));

  SetMaxPerMember(110);
  ASSERT_TRUE(Send("t", Jobs(100)).ok());
  scheduler.RunFor(absl::Seconds(1));

  EXPECT_THAT(Hoard(stream), SizeIs(10));
}

TEST_F(ShardPaceTest, AFastMemberGetsMoreWithEachRound) {
  StartWith(1000);
  size_t before = 0;
  for (int round = 0; round < 4; ++round) {
    const std::vector<Delivered> held = Hoard(PushOf("a"));
    EXPECT_GE(held.size(), before * 3 / 2);
    before = held.size();
    for (const Delivered& message : held) ASSERT_TRUE(Ack("t", "g", message.receipt_handle).ok());
  }
}

TEST_F(ShardPaceTest, AWaitingReceiveGoesOnWithEachOutcome) {
  SetMaxPerMember(5);
  StartWith(100);
  const std::vector<Delivered> held = Hoard(PushOf("a"));
  ASSERT_THAT(held, SizeIs(5));
  const auto gets_one_after = [this](auto outcome) {
    Park(PushOf("a"));
    scheduler.RunFor(absl::Milliseconds(10));
    EXPECT_EQ(parked_got, 0);
    EXPECT_THAT(Reported(), ElementsAre(HoldBack::kMemberFull));
    outcome();
    scheduler.RunFor(absl::Milliseconds(10));
    EXPECT_THAT(Reported(), IsEmpty());
    return std::exchange(parked_got, 0) == 1;
  };

  EXPECT_TRUE(gets_one_after([&] { EXPECT_TRUE(Ack("t", "g", held[0].receipt_handle).ok()); }));
  EXPECT_TRUE(gets_one_after([&] { EXPECT_TRUE(Change("t", "g", held[1].receipt_handle, absl::Minutes(1)).ok()); }));
  EXPECT_TRUE(gets_one_after([&] { EXPECT_TRUE(Forward("t", "g", held[2].receipt_handle).ok()); }));
  EXPECT_TRUE(gets_one_after([&] { shard->ReturnUndelivered("g", {held[3].receipt_handle}); }));
}

TEST_F(ShardPaceTest, AFixedNumberHoldsInSilenceAndAChangeReachesWaitingReceives) {
  SetMaxPerMember(50);
  StartWith(100);
  ASSERT_THAT(Hoard(PushOf("a")), SizeIs(50));
  Park(PushOf("a"));
  scheduler.RunFor(absl::Seconds(15));
  EXPECT_EQ(parked_got, 0);

  SetMaxPerMember(60);
  scheduler.RunFor(absl::Milliseconds(1100));

  EXPECT_EQ(parked_got, 10);
}

TEST_F(ShardPaceTest, AMemberThatFinishesNothingGetsALittleMore) {
  StartWith(100);
  ASSERT_THAT(Hoard(PushOf("a")), SizeIs(32));

  Park(PushOf("a"));
  scheduler.RunFor(absl::Seconds(14));
  EXPECT_EQ(parked_got, 0);
  scheduler.RunFor(absl::Seconds(4));

  EXPECT_THAT(parked_got, testing::AnyOf(14, 15));
}

TEST_F(ShardPaceTest, ANewcomerStartsFromWhatAnotherMemberHasShown) {
  StartWith(200);
  const std::vector<Delivered> held = Hoard(PushOf("a"));
  for (size_t i = 0; i < 5; ++i) {
    scheduler.RunFor(absl::Seconds(2));
    ASSERT_TRUE(Ack("t", "g", held.at(i).receipt_handle).ok());
  }

  EXPECT_THAT(Hoard(PushOf("b")), SizeIs(2));
}

TEST_F(ShardPaceTest, MessagesWhoseTimeIsOverNoLongerCount) {
  SetMaxPerMember(5);
  StartWith(100);
  ReceiveCommand pop = PopOf("a");
  pop.invisible_duration = absl::Seconds(10);
  ASSERT_THAT(Hoard(pop), SizeIs(5));

  Park(pop);
  scheduler.RunFor(absl::Milliseconds(10'100));

  EXPECT_EQ(parked_got, 5);
}

TEST_F(ShardPaceTest, ReceivesThatReadTheirBodiesTogetherShareTheAllowance) {
  SetMaxPerMember(40);
  StartWith(200);
  Stop();
  Start();  // No body is in memory any more.

  for (int i = 0; i < 4; ++i) Park(PushOf("a"));
  scheduler.RunFor(absl::Seconds(5));

  EXPECT_EQ(parked_got, 40);
}

TEST_F(ShardPaceTest, ANewLeaderStartsEachMemberAfresh) {
  StartWith(200);
  const std::vector<Delivered> old = Hoard(PushOf("a"));
  Stop();
  Start();

  EXPECT_THAT(Hoard(PushOf("a")), SizeIs(32));
  for (const Delivered& message : old) ASSERT_TRUE(Ack("t", "g", message.receipt_handle).ok());
  EXPECT_THAT(Hoard(PushOf("a")), IsEmpty());
}

TEST_F(ShardPaceTest, AnOrderedGroupIsLimitedToo) {
  definitions.groups["g"].order = index::DeliveryOrder::kFifo;
  Start();
  ASSERT_TRUE(Ask<std::vector<SendOutcome>>([this](auto done) { shard->Send(MakeFifo("t", Jobs(100)), done); }).ok());

  EXPECT_THAT(Hoard(PushOf("a")), SizeIs(32));
}

}  // namespace
}  // namespace fulmar::broker
