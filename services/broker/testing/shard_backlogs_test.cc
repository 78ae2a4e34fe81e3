// The figures for an autoscaler come from what is stored, and no step that finds them grows with it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/redrive_group.h"
#include "services/broker/testing/shard_held_testing.h"
#include "services/index/rows/step_work_testing.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;

class ShardBacklogsTest : public ShardHeldTest {
 protected:
  ShardBacklogsTest() {
    Topic("later", index::TopicType::kDelay);
    Topic("never", index::TopicType::kDelay);
    Topic("jobs", index::TopicType::kNormal).queues = 1;
    auto kv = std::make_unique<index::StepCountingKv>();
    counted_ = kv.get();
    world.kv = std::move(kv);
  }

  Backlogs Collect() {
    return world.Ask<Backlogs>([this](auto done) { world.shard->CollectBacklogs(done); }).value();
  }
  // Also returns the work of the step that has done most.
  std::pair<Backlogs, index::MostWork> CollectAndWatch() {
    std::optional<Backlogs> backlogs;
    index::MostWork most;
    counted_->EndStep();
    world.shard->CollectBacklogs([&backlogs](absl::StatusOr<Backlogs> all) { backlogs = std::move(all).value(); });
    const auto after_each_task = [&] {
      most.Add(counted_->EndStep());
      return backlogs.has_value();
    };
    EXPECT_TRUE(world.scheduler.RunUntil(after_each_task, absl::Minutes(1)));
    return {backlogs.value_or(Backlogs()), most};
  }
  static std::map<std::string, int64_t> ByName(const std::vector<Backlogs::Count>& counts) {
    std::map<std::string, int64_t> by_name;
    for (const auto& [name, messages] : counts) by_name[name] = messages;
    return by_name;
  }
  // Returns the age in whole minutes, or -1 if the group has no lag to show.
  int64_t MinutesOf(const std::string& group) {
    const Backlogs backlogs = Collect();
    const auto lag = std::ranges::find(backlogs.lags, group, &GroupLag::group);
    return lag == backlogs.lags.end() ? -1 : absl::ToInt64Minutes(lag->age);
  }
  void Delay(const std::string& topic, size_t messages, absl::Duration delay) {
    SendCommand command = ShardWorld::MakeSend(topic, std::vector<std::string>(messages, "x"), "");
    command.type = static_cast<uint8_t>(index::TopicType::kDelay);
    for (NewMessage& message : command.messages) message.delivery_ms = absl::ToUnixMillis(world.clock.Now() + delay);
    ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(command, done); }).ok());
  }
  std::vector<Delivered> Take(const std::string& topic, int32_t messages) {
    return world.Receive(topic, "g", {.max_messages = messages, .invisible_duration = absl::Hours(1)}).value();
  }
  void Crash() {
    world.scheduler.RunFor(absl::Seconds(2));
    world.Kill();
    world.Start();
  }

 private:
  index::StepCountingKv* counted_;
};

TEST_F(ShardBacklogsTest, TheAgeIsThatOfTheOldestUnfinishedMessageAlsoAfterACrash) {
  world.Start();
  ASSERT_TRUE(world.Send("jobs", {"old"}).ok());
  const std::vector<Delivered> old = Take("jobs", 1);
  world.scheduler.RunFor(absl::Minutes(2));
  ASSERT_TRUE(world.Send("jobs", {"new"}).ok());
  world.scheduler.RunFor(absl::Seconds(61));
  EXPECT_EQ(MinutesOf("g"), 3);

  Crash();

  EXPECT_EQ(MinutesOf("g"), 3);
  ASSERT_TRUE(world.Ack("jobs", "g", old.at(0).receipt_handle).ok());
  EXPECT_EQ(MinutesOf("g"), 1);
  EXPECT_THAT(world.Drain("jobs", "g"), ElementsAre("new"));
  EXPECT_EQ(Collect().lags.at(0).age, absl::ZeroDuration());
}

TEST_F(ShardBacklogsTest, TheAgeOfADelayedMessageCountsFromItsDeliveryTime) {
  world.Start();
  Delay("later", 1, absl::Minutes(3));
  EXPECT_THAT(world.Drain("later", "g"), IsEmpty());

  world.scheduler.RunFor(absl::Seconds(250));

  EXPECT_EQ(MinutesOf("g"), 1);
}

TEST_F(ShardBacklogsTest, DeadLettersWaitUntilTheyAreDismissedAlsoAfterACrash) {
  world.Start();
  ASSERT_TRUE(world.Send("jobs", {"a", "b", "c"}).ok());
  for (const Delivered& failed : Take("jobs", 3)) ASSERT_TRUE(world.Forward("jobs", "g", failed.receipt_handle).ok());
  EXPECT_THAT(ByName(Collect().dead_letters), ElementsAre(Pair("g", 3)));

  const LettersOf letters{.group = "g", .progress_group = RedriveGroupOf("")};
  ASSERT_TRUE(world.Do([&](auto done) { world.shard->DismissLetters(letters, {{.offset = 1}}, done); }).ok());
  Crash();

  EXPECT_THAT(ByName(Collect().dead_letters), ElementsAre(Pair("g", 2)));
  world.definitions.DeleteGroup("g", [](const absl::Status&) {});
  world.scheduler.RunFor(absl::Seconds(2));
  EXPECT_THAT(Collect().dead_letters, IsEmpty());
}

TEST_F(ShardBacklogsTest, DelayedMessagesCountUntilTheyAreDueOrTheirTopicIsDeleted) {
  world.Start();
  Delay("later", 2, absl::Minutes(1));
  Delay("later", 3, absl::Minutes(2));
  Delay("never", 4, absl::Hours(24));

  Crash();

  EXPECT_THAT(ByName(Collect().delayed), ElementsAre(Pair("later", 5), Pair("never", 4)));
  world.scheduler.RunFor(absl::Minutes(1));
  EXPECT_THAT(ByName(Collect().delayed), ElementsAre(Pair("later", 3), Pair("never", 4)));
  world.definitions.DeleteTopic("never", [](const absl::Status&) {});
  world.scheduler.RunFor(absl::Minutes(1));
  EXPECT_THAT(ByName(Collect().delayed), ElementsAre(Pair("later", 0)));
}

// The index of format 4 does not say how many timers each topic has.
TEST_F(ShardBacklogsTest, TimersOfTheLastFormatAreCountedInBoundedStepsBeforeTheyAreShown) {
  world.definitions.format_version = kOldestRunningFormat;
  world.Start();
  for (int batch = 0; batch < 40; ++batch) Delay(batch % 4 == 0 ? "never" : "later", 200, absl::Hours(1));
  Crash();

  const auto [backlogs, most] = CollectAndWatch();

  EXPECT_THAT(ByName(backlogs.delayed), ElementsAre(Pair("later", 6000), Pair("never", 2000)));
  EXPECT_LE(most.rows, 2500);
}

TEST_F(ShardBacklogsTest, ManyGroupsTakeBoundedStepsAndNoReadsWhileTheyStandStill) {
  constexpr int kGroups = 10'000;
  world.Start();
  for (int batch = 0; batch < kGroups / 200; ++batch)
    ASSERT_TRUE(world.Send("jobs", std::vector<std::string>(200, "x")).ok());
  for (int i = 0; i < kGroups; ++i)
    world.definitions.EnsureGroup({.name = absl::StrCat("g", i), .created = world.clock.Now()}, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(3));
  for (int i = 0; i < kGroups; ++i) {
    world.shard->ResetGroupOffset(absl::StrCat("g", i), "jobs", {.offset = i, .queue = 0},
                                  [](const absl::Status& reset) { ASSERT_TRUE(reset.ok()) << reset; });
    if (i % 250 == 249) world.scheduler.RunFor(absl::Milliseconds(100));
  }
  world.scheduler.RunFor(absl::Seconds(3));

  const auto [backlogs, first] = CollectAndWatch();
  const auto [same, second] = CollectAndWatch();

  EXPECT_EQ(std::ranges::count_if(same.lags, [](const GroupLag& lag) { return lag.age > absl::Seconds(3); }), kGroups);
  EXPECT_GT(first.rows, 0);
  EXPECT_LE(first.rows, 2500);
  EXPECT_LE(first.visits, 4000);
  EXPECT_EQ(second.rows, 0);
}

}  // namespace
}  // namespace fulmar::broker
