// Topics take turns with their delayed messages, and these are released in bulk. Simulated time does not pass while the
// shard works, so the tests count how many messages of a flood come first, and how many rows a release touches.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/held/timers.h"
#include "services/broker/state/timer_buckets.h"
#include "services/broker/testing/shard_held_testing.h"
#include "services/index/rows/queue_index.h"
#include "services/index/rows/queue_rows.h"
#include "services/index/rows/step_work_testing.h"

namespace fulmar::broker {
namespace {

class ShardLanesTest : public ShardHeldTest {
 protected:
  static constexpr int kFlood = 20'000;
  // A topic waits for the releases that are under way, and for the rest of one round.
  static constexpr auto kMostAhead = static_cast<int64_t>(3 * Timers::kBounds.under_way);

  ShardLanesTest() {
    for (const char* const name : {"a", "b", "c", "z"}) Topic(name, index::TopicType::kDelay).queues = 1;
    auto kv = std::make_unique<index::StepCountingKv>();
    counted_ = kv.get();
    world.kv = std::move(kv);
  }

  struct Sent {
    int64_t due_ms = 0;
    std::string body, handle;
  };
  int64_t InMs(absl::Duration delay) const { return absl::ToUnixMillis(world.clock.Now() + delay); }
  // Sends one batch, with a message for each time.
  void Send(const std::string& topic, const std::vector<int64_t>& times, int32_t queue = -1) {
    std::vector<std::string> bodies;
    while (bodies.size() < times.size()) bodies.push_back(absl::StrCat(++number_));
    SendCommand command = ShardWorld::MakeSend(topic, bodies, "");
    command.type = 3;
    command.queue = queue;
    for (size_t i = 0; i < times.size(); ++i) command.messages[i].delivery_ms = times[i];
    const auto outcomes =
        world.Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(std::move(command), std::move(done)); });
    ASSERT_TRUE(outcomes.ok()) << outcomes.status();
    for (size_t i = 0; i < times.size(); ++i)
      sent_[topic].push_back({times[i], bodies[i], (*outcomes)[i].recall_handle});
  }
  void Flood(const std::string& topic, int messages, int64_t due_ms) {
    for (int i = 0; i < messages; i += 500) Send(topic, std::vector<int64_t>(500, due_ms));
  }
  int64_t Released(const std::string& topic, int32_t number = 0) const {
    const index::QueueId queue{world.definitions.topics.at(topic).topic_id, number};
    const auto stored = index::QueueIndex(*world.kv).ReadCounters(queue).value();
    return stored ? stored->counters.next : 0;
  }
  bool AwaitReleased(const std::string& topic, int64_t messages) {
    return world.scheduler.RunUntil([&] { return Released(topic) >= messages; }, absl::Minutes(10));
  }
  void ExpectAllOnceInOrder(const std::string& topic) {
    std::ranges::stable_sort(sent_[topic], {}, &Sent::due_ms);
    std::vector<std::string> bodies;
    for (const Sent& sent : sent_[topic]) bodies.push_back(sent.body);
    EXPECT_EQ(world.Drain(topic, "g"), bodies) << topic;
  }
  void Finalise() {
    world.definitions.RaiseFormat(kNewestFormatVersion, [](const absl::Status&) {});
    world.scheduler.RunFor(absl::Seconds(1));
    ASSERT_EQ(world.Status().format_version, kNewestFormatVersion);
  }

  index::StepCountingKv* counted_ = nullptr;
  std::map<std::string, std::vector<Sent>> sent_;
  int number_ = 0;
};

TEST_F(ShardLanesTest, AnotherTopicPassesAFloodThatIsDueAtTheSameTime) {
  world.Start();
  const int64_t due_ms = InMs(absl::Minutes(1));
  Flood("a", kFlood, due_ms);
  Send("z", {due_ms});

  ASSERT_TRUE(AwaitReleased("z", 1));

  EXPECT_LE(Released("a"), kMostAhead);
  EXPECT_TRUE(AwaitReleased("a", kFlood));
}

TEST_F(ShardLanesTest, AMessageThatIsSentDuringAFloodPassesIt) {
  world.Start();
  Flood("a", kFlood, InMs(absl::Minutes(1)));
  ASSERT_TRUE(AwaitReleased("a", 1));

  Send("z", {InMs(absl::ZeroDuration())});
  const int64_t before = Released("a");
  ASSERT_TRUE(AwaitReleased("z", 1));

  EXPECT_LE(Released("a"), before + kMostAhead);
  EXPECT_LT(Released("a"), kFlood);
}

TEST_F(ShardLanesTest, ANewLeaderServesOverdueFloodsAndAnotherTopicInTurns) {
  world.Start();
  for (const char* const topic : {"a", "b", "c"}) Flood(topic, kFlood / 2, InMs(absl::Minutes(1)));
  Send("z", {InMs(absl::Minutes(2)), InMs(absl::Minutes(3))});
  world.Kill();
  world.scheduler.RunFor(absl::Minutes(5));

  world.Start(/*wait=*/false);
  ASSERT_TRUE(AwaitReleased("z", 2));

  EXPECT_LE(Released("a") + Released("b") + Released("c"), kMostAhead);
  ASSERT_TRUE(AwaitReleased("a", kFlood / 2));
  EXPECT_GE(std::min(Released("b"), Released("c")), kFlood / 2 - kMostAhead);
}

// A bucket of some 50 such messages reads two rows in scans, and changes two.
TEST_F(ShardLanesTest, AReleaseTouchesFewRowsAndSharesItsEntryOfTheLog) {
  world.Start();
  Flood("a", kFlood, InMs(absl::Minutes(1)));
  world.Stop();
  world.Start();  // Now the shard has none of them in memory.
  const LogIndex before = world.Status().log.committed;
  counted_->EndStep();

  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_LE(counted_->EndStep().rows, kFlood / 4);
  EXPECT_LE(world.Status().log.committed.value - before.value, kFlood / 200);
  EXPECT_EQ(Released("a"), kFlood);
}

// Each release changes two rows, and reads its row of the lane. Its bucket stays in memory, and no scan passes others.
TEST_F(ShardLanesTest, TimersThatAreDueOutOfOrderReadTheirBucketsOnce) {
  world.Start();
  const int64_t first_ms = InMs(absl::Minutes(1));
  for (int64_t number = 0; number < kFlood;) {
    std::vector<int64_t> times(500);
    for (int64_t& time : times) time = first_ms + number++ * 7919 % 2000;
    Send("a", times);
  }
  world.Stop();
  world.Start();
  counted_->EndStep();

  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_LE(counted_->EndStep().rows, kFlood * 4);
  ExpectAllOnceInOrder("a");
}

TEST_F(ShardLanesTest, ALaneCanBeReadFromAndUpToAnyTimerOfABucket) {
  world.Start();
  const int64_t due_ms = InMs(absl::Minutes(1));
  std::vector<int64_t> times;
  for (int i = 0; i < 120; ++i) times.push_back(due_ms + i % 3);
  Send("a", times);
  Send("b", times);
  const HeldMessages held(*world.kv);

  const std::vector<HeldDue> all = held.Read(HeldLine::kTimers, {}, SIZE_MAX);

  ASSERT_EQ(all.size(), 240U);
  ASSERT_TRUE(std::ranges::is_sorted(all));
  for (auto after = all.begin(); after + 7 < all.end(); ++after)
    EXPECT_EQ(held.Read(HeldLine::kTimers, *after, 7), std::vector(after + 1, after + 8));
}

TEST(TimerBucketTest, EveryNumberOfATimerSurvivesAndACutRowIsDamage) {
  const BucketedTimer waiting{.id = 3 * kIdsOfBucket,
                              .state = {.parked = true,
                                        .by_topic = true,
                                        .lacks_choice = true,
                                        .in_bucket = true,
                                        .checks = 1,
                                        .due_ms = INT64_MAX,
                                        .body = {2},
                                        .body_bytes = 3,
                                        .topic_id = UINT32_MAX,
                                        .tag_hash = 4,
                                        .sender = UINT64_MAX,
                                        .user = 5,
                                        .key_hash = 6},
                              .choice = {.queue = 7, .producer_group = 8}};
  const BucketedTimer released{.id = LastIdOfBucket(3),
                               .state = {.stage = HeldStage::kReleased, .in_bucket = true, .end = {9}}};
  const std::string row = EncodeTimerBucket({waiting, released});

  const TimerBucket read = DecodeTimerBucket(3, row).value();

  const auto all_of = [](const BucketedTimer& timer) {
    return std::tuple(timer.id, timer.state, timer.choice.queue, timer.choice.producer_group);
  };
  ASSERT_EQ(read.size(), 2U);
  EXPECT_TRUE(all_of(read[0]) == all_of(waiting) && all_of(read[1]) == all_of(released));
  EXPECT_TRUE(absl::IsDataLoss(DecodeTimerBucket(3, row.substr(0, row.size() - 1)).status()));
}

TEST_F(ShardLanesTest, ANewLeaderReleasesMessagesIntoTheQueuesThatWereChosen) {
  world.definitions.topics.at("a").queues = 2;
  world.Start();
  const std::vector<int64_t> times(100, InMs(absl::Minutes(1)));
  for (const int32_t queue : {1, -1, 1, 0, 1}) Send("a", times, queue);
  world.Stop();
  world.Start();

  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_EQ(Released("a", 0), 150);
  EXPECT_EQ(Released("a", 1), 350);
}

TEST_F(ShardLanesTest, TheFloodOfADeletedTopicIsDropped) {
  world.Start();
  Flood("a", 3000, InMs(absl::Minutes(1)));
  world.definitions.DeleteTopic("a", [](const absl::Status&) {});

  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_FALSE(world.kv->Scan("wt", "wu")->Valid());
  EXPECT_FALSE(world.kv->Scan("wn", "wo")->Valid());
}

TEST_F(ShardLanesTest, BeforeTheUpgradeIsFinalisedTheIndexHasOnlyTheRowsOfTheLastRelease) {
  world.definitions.format_version = kOldestRunningFormat;
  world.Start();
  Flood("a", 500, InMs(absl::Seconds(10)));
  Flood("a", 500, InMs(absl::Hours(1)));

  ASSERT_TRUE(AwaitReleased("a", 500));

  std::map<std::string, int> rows;
  for (const auto& [key, value] : world.kv->Contents()) {
    if (key.starts_with("w")) ++rows[absl::StrCat(key.substr(0, 2), " ", key.size())];
    EXPECT_FALSE(key.starts_with("q") && index::IsRun(value));
  }
  const std::map<std::string, int> expected = {
      {"wb 10", 1000}, {"wd 10", 500}, {"wi 10", 1000}, {"wn 2", 1}, {"wt 18", 500}};
  EXPECT_EQ(rows, expected);
}

// The parameter is added to the seed.
class ShardLanesModelTest : public ShardLanesTest, public testing::WithParamInterface<uint64_t> {
 protected:
  int64_t Below(int64_t limit) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(limit)); }
  std::string AnyTopic() { return {static_cast<char>('a' + Below(3))}; }

  // Most messages share a few instants, and the others lie between these.
  void SendSome() {
    constexpr int64_t kInstantMs = 40'000;
    const int64_t next_ms = (InMs(absl::Seconds(5)) / kInstantMs + 1) * kInstantMs;
    std::vector<int64_t> times(static_cast<size_t>(1 + Below(Below(3) == 0 ? 900 : 5)));
    for (int64_t& time : times) time = next_ms + Below(4) * kInstantMs + (Below(4) == 0 ? Below(kInstantMs) : 0);
    Send(AnyTopic(), times);
  }
  void RecallOne() {
    const std::string topic = AnyTopic();
    std::vector<Sent>& sent = sent_[topic];
    if (sent.empty()) return;
    const auto one = sent.begin() + Below(std::ssize(sent));
    const auto id =
        world.Ask<std::string>([&](auto done) { world.shard->Recall(topic, one->handle, std::move(done)); });
    if (id.ok()) sent.erase(one);
  }
  // Stops some steps after the next release, which is often in the middle of a flood.
  void RunIntoReleases() {
    const auto all = [this] { return Released("a") + Released("b") + Released("c"); };
    world.scheduler.RunUntil([&, before = all()] { return all() > before; }, absl::Seconds(45));
    world.scheduler.RunUntil([steps = Below(20)]() mutable { return steps-- <= 0; }, absl::Seconds(1));
  }
  void Crash() {
    Below(2) == 0 ? world.Kill() : world.LosePower();
    world.scheduler.RunFor(absl::Seconds(Below(60)));
    world.Start();
  }

  std::mt19937_64 random_{sim::TestSeed() + GetParam()};
};

// The upgrade is finalised on the way, and retention carries what waits.
TEST_P(ShardLanesModelTest, EachTopicGetsItsMessagesOnceAndInTheOrderOfTheirTimes) {
  world.definitions.format_version = kOldestRunningFormat;
  world.options.retention_time = absl::Minutes(1);
  world.Start();
  for (const char* const topic : {"a", "b", "c"}) ExpectAllOnceInOrder(topic);  // Retention now waits for the group.

  for (int round = 0; round < 16; ++round) {
    if (round == 5) Finalise();
    for (int sends = 0; sends < 4; ++sends) SendSome();
    if (Below(2) == 0) RunIntoReleases();
    for (int recalls = 0; recalls < Below(4); ++recalls) RecallOne();
    if (Below(3) == 0) Crash();
  }
  world.scheduler.RunFor(absl::Minutes(4));

  for (const char* const topic : {"a", "b", "c"}) ExpectAllOnceInOrder(topic);
  world.scheduler.RunFor(absl::Minutes(4));
  ExpectRebuildsAlike();
}

INSTANTIATE_TEST_SUITE_P(Seeds, ShardLanesModelTest, testing::Range<uint64_t>(0, 4));

}  // namespace
}  // namespace fulmar::broker
