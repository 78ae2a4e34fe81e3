// Groups that are moved, or suspended and moved, while a consumer is at work: every target, for every kind of group.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

struct Kind {
  const char* name;
  index::TopicType topic;
  index::ConsumeMode mode;
};
void PrintTo(const Kind& kind, std::ostream* out) { *out << kind.name; }

// Six messages a minute apart; the consumer has acknowledged 0 to 3, holds 4 and 5, and waits for more.
class ShardResetTest : public testing::TestWithParam<Kind> {
 protected:
  static constexpr int kSent = 6, kDone = 4;

  ShardResetTest() : world(sim::TestSeed()) {
    world.definitions.topics["t"] = {.name = "t", .topic_id = 900, .version = 900, .type = GetParam().topic, .queues = 1};
    world.definitions.groups["g"] = {.name = "g", .mode = GetParam().mode};
  }

  void SetUp() override {
    world.Start();
    std::optional<absl::StatusOr<bool>> subscribed;
    world.shard->Subscribe(Consumer(), "g", {"t"}, [&](const absl::Status& status) { subscribed = absl::StatusOr<bool>(status.ok()); });
    ASSERT_TRUE(world.Await(subscribed).value());
    for (int i = 0; i < kSent; ++i) {
      times.push_back(world.clock.Now() - absl::Milliseconds(1));
      Send(i);
      world.scheduler.RunFor(absl::Minutes(1));
    }
    for (const Delivered& message : Take()) {
      if (message.offset < kDone) ASSERT_TRUE(world.Ack("t", "g", message.receipt_handle).ok());
      else held.push_back(message.receipt_handle);
    }
    ASSERT_EQ(held.size(), 2u);
    Park();
    world.scheduler.RunFor(absl::Seconds(1));
    ASSERT_FALSE(parked.has_value());
  }

  static ClientRef Consumer() { return {.client_id = "consumer"}; }
  void Send(int number) {
    MessageView view;
    const std::string id = absl::StrCat("id-", number), body = absl::StrCat(number);
    view.type = GetParam().topic == index::TopicType::kFifo ? 2 : 1;
    view.message_id = id;
    view.body = body;
    if (view.type == 2) view.group_hash = MessageGroupHash("orders");
    SendCommand command{.client = {.client_id = "producer"}, .topic = "t", .type = view.type, .messages = {}};
    command.messages.push_back({.record = EncodeMessageRecord(view), .message_id = id, .group_hash = view.group_hash});
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
    ASSERT_TRUE(world.Await(sent).ok());
  }
  std::vector<Delivered> Take() {
    ReceiveCommand command;
    command.invisible_duration = absl::Hours(1);
    return world.Receive("t", "g", command).value_or(std::vector<Delivered>());
  }
  void Park() {
    parked.reset();
    world.shard->Receive(world.MakeReceive("t", "g", {.invisible_duration = absl::Hours(1), .wait = absl::Seconds(50)}),
                         [this](auto result) { parked = std::move(result); });
  }
  absl::Status Reset(const ResetOffset& to) {
    std::optional<absl::StatusOr<bool>> answer;
    world.shard->ResetGroupOffset("g", "t", to, [&](const absl::Status& status) {
      answer = status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status);
    });
    return world.Await(answer).status();
  }
  void Suspend(bool suspended) {
    index::GroupDefinition group = world.definitions.groups["g"];
    group.suspended = suspended;
    world.definitions.UpdateGroup(group, [](const auto&) {});
    world.scheduler.RunFor(absl::Seconds(1));
  }
  // The rest, acknowledged; what the parked receive got comes first.
  std::vector<int> Rest() {
    std::vector<int> numbers;
    std::vector<Delivered> messages = parked.has_value() && parked->ok() ? **parked : Take();
    for (; !messages.empty(); messages = Take()) {
      for (const Delivered& message : messages) {
        numbers.push_back(std::stoi(ShardWorld::Body(message)));
        EXPECT_TRUE(world.Ack("t", "g", message.receipt_handle).ok());
      }
    }
    return numbers;
  }
  static std::vector<int> From(int first, int end = kSent) {
    std::vector<int> numbers;
    for (int i = first; i < end; ++i) numbers.push_back(i);
    return numbers;
  }
  struct Target {
    const char* name;
    ResetOffset to;
    int first;
  };
  std::vector<Target> Targets() const {
    return {
        {"the beginning", {.policy = OffsetPolicy::kBeginning, .time = {}, .offset = {}}, 0},
        {"the end", {.policy = OffsetPolicy::kEnd, .time = {}, .offset = {}}, kSent},
        {"a time back", {.policy = OffsetPolicy::kTime, .time = times[2], .offset = {}}, 2},
        {"a time forward", {.policy = OffsetPolicy::kTime, .time = times[5], .offset = {}}, 5},
        {"a time to come", {.policy = OffsetPolicy::kTime, .time = times[5] + absl::Hours(9), .offset = {}}, kSent},
        {"an offset back", {.policy = OffsetPolicy::kBeginning, .time = {}, .offset = 1}, 1},
        {"an offset forward", {.policy = OffsetPolicy::kBeginning, .time = {}, .offset = 5}, 5},
        {"an offset behind the end", {.policy = OffsetPolicy::kBeginning, .time = {}, .offset = 1000}, kSent},
    };
  }

  common::LogCapture quiet;
  ShardWorld world;
  std::vector<absl::Time> times;
  std::vector<std::string> held;
  std::optional<absl::StatusOr<std::vector<Delivered>>> parked;
};

TEST_P(ShardResetTest, AConsumerAtWorkGoesOnFromThereAndWhatItHeldIsVoid) {
  for (const Target& target : Targets()) {
    SCOPED_TRACE(target.name);
    ASSERT_TRUE(Reset(target.to).ok());
    // In an ordered group, the first would make its successor come once more (shard_last_message_test).
    if (GetParam().topic != index::TopicType::kFifo) {
      EXPECT_EQ(V2CodeOf(world.Ack("t", "g", held.front())), 40013);
    }
    EXPECT_EQ(V2CodeOf(world.Ack("t", "g", held.back())), 40013);
    world.scheduler.RunFor(absl::Seconds(1));
    EXPECT_EQ(parked.has_value(), target.first < kSent) << "who waits is woken when there is something";
    EXPECT_EQ(Rest(), From(target.first));
    if (parked.has_value()) Park();
  }
  Send(kSent);
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(Rest(), From(kSent, kSent + 1));
}

TEST_P(ShardResetTest, AResetIsKeptOverAKill) {
  world.scheduler.RunFor(absl::Minutes(1));  // nobody waits any more: what is delivered before the kill would be out
  for (const Target& target : Targets()) {
    SCOPED_TRACE(target.name);
    ASSERT_TRUE(Reset(target.to).ok());
    world.Kill();
    parked.reset();
    world.Start();
    EXPECT_EQ(Rest(), From(target.first));
  }
}

TEST_P(ShardResetTest, ASuspendedGroupIsMovedAndGetsItWhenItIsResumed) {
  for (const Target& target : Targets()) {
    SCOPED_TRACE(target.name);
    Suspend(true);
    ASSERT_TRUE(Reset(target.to).ok());
    world.scheduler.RunFor(absl::Seconds(1));
    EXPECT_FALSE(parked.has_value());
    Suspend(false);
    EXPECT_EQ(parked.has_value(), target.first < kSent);
    EXPECT_EQ(Rest(), From(target.first));
    if (parked.has_value()) Park();
  }
}

INSTANTIATE_TEST_SUITE_P(All, ShardResetTest,
                         testing::Values(Kind{"Concurrent", index::TopicType::kNormal, index::ConsumeMode::kClustering},
                                         Kind{"Ordered", index::TopicType::kFifo, index::ConsumeMode::kClustering},
                                         Kind{"Broadcast", index::TopicType::kNormal, index::ConsumeMode::kBroadcast},
                                         Kind{"OrderedBroadcast", index::TopicType::kFifo, index::ConsumeMode::kBroadcast}),
                         [](const auto& info) { return info.param.name; });

}  // namespace
}  // namespace fulmar::broker
