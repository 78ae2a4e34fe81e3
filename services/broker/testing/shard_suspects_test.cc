// A message that kills every consumer which touches it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <bit>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/delivered_handle.h"
#include "services/broker/api/inspector.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;

struct Victims {
  bool push = false;
  int32_t max_attempts = 0;
  bool is_killed_once = false;
};
class ShardSuspectsTest : public testing::TestWithParam<Victims> {
 protected:
  // One life of a consumer, which works on all that it has at the same time. A push consumer fetches ahead.
  void Live(const std::string& client) {
    ReceiveCommand command;
    command.client.client_id = client;
    command.auto_renew = GetParam().push;
    while (true) {
      std::vector<Delivered> mine;
      for (int i = 0; i < (GetParam().push ? 40 : 1); ++i) {
        const auto got = world.Receive("t", "g", command);
        if (!got.ok()) break;
        mine.insert(mine.end(), got->begin(), got->end());
      }
      if (mine.empty()) return;
      for (const Delivered& message : mine) {
        if (ShardWorld::Body(message) == "killer") return;
      }
      if (std::exchange(is_killed_once, false)) return;
      for (const Delivered& message : mine) {
        ++done;
        EXPECT_TRUE(world.Ack("t", "g", message.receipt_handle).ok());
      }
    }
  }
  common::LogCapture quiet;
  ShardWorld world{sim::TestSeed()};
  int done = 0;
  bool is_killed_once = false;  // by somebody else, while it works on a good message
};

TEST_P(ShardSuspectsTest, ItEndsAsADeadLetterWithoutTheGoodOnesThatWentOutWithIt) {
  world.definitions.groups["g"] = {
      .name = "g", .version = 50, .retry = {.max_attempts = GetParam().max_attempts, .delays = {absl::Seconds(10)}}};
  is_killed_once = GetParam().is_killed_once;
  world.Start();
  std::vector<std::string> bodies;
  for (int i = 0; i < 31; ++i) bodies.push_back(absl::StrCat("good ", i));
  bodies.insert(bodies.begin() + 9, "killer");
  ASSERT_TRUE(world.Send("t", bodies).ok());
  for (int life = 0; life < 60; ++life) {
    Live(absl::StrCat("consumer ", life));
    world.scheduler.RunFor(absl::Seconds(35));
  }
  EXPECT_EQ(done, 31);
  EXPECT_THAT(world.Drain("%DLQ%g", "undertaker"), ElementsAre("killer"));
}
INSTANTIATE_TEST_SUITE_P(Consumers, ShardSuspectsTest,
                         testing::Values(Victims{true, 17}, Victims{true, 3}, Victims{true, 2}, Victims{false, 17},
                                         Victims{false, 2}, Victims{true, 1}, Victims{true, 3, true},
                                         Victims{true, 2, true}, Victims{true, 1, true}));

// Workers that fetch all they can get, and then work on as many jobs as they have threads. That is a round. A worker
// that dies is replaced at once.
class JobCrew {
 public:
  // The time of a hasty POP consumer's messages ends before it counts as vanished.
  enum class Way { kPush, kStream, kPop, kHastyPop };
  struct Plan {
    Way way = Way::kPush;
    index::DeliveryOrder order = index::DeliveryOrder::kConcurrent;
    int32_t max_attempts = 3;
    int jobs = 0;
    size_t workers = 1, threads = SIZE_MAX;
  };
  static constexpr absl::Duration kJobTime = absl::Seconds(2);

  JobCrew(uint64_t seed, const Plan& plan) : world(seed), plan_(plan), workers_(plan.workers) {
    world.options.log.tick_interval = absl::Minutes(10);
    world.definitions.topics["t"] = {
        .name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kMixed, .queues = 4};
    world.definitions.groups["g"] = {.name = "g",
                                     .version = 901,
                                     .order = plan.order,
                                     .retry = {.max_attempts = plan.max_attempts, .delays = {absl::Seconds(1)}},
                                     .max_per_member = 1'000'000};
    world.Start();
    for (const auto numbers : std::views::iota(0, plan.jobs) | std::views::chunk(100)) {
      const auto bodies = numbers | std::views::transform(JobName) | std::ranges::to<std::vector>();
      const auto send = [&](auto done) { world.shard->Send(ShardWorld::MakeFifo("t", bodies), std::move(done)); };
      EXPECT_TRUE(world.Ask<std::vector<SendOutcome>>(send).ok());
    }
    for (Worker& worker : workers_) Hire(worker);
  }

  // Two jobs share a message group.
  static std::string JobName(int number) { return absl::StrCat("k", number / 2, "-", number); }

  void Fetch() {
    for (Worker& worker : workers_) {
      while (const auto answer = AnswerTo(worker)) Keep(*answer, worker);
    }
  }
  void Work() {
    world.scheduler.RunFor(kJobTime);
    for (Worker& worker : workers_) {
      const auto begun = worker.held | std::views::take(std::min(plan_.threads, worker.held.size()));
      if (begun.empty()) continue;
      ++rounds;
      if (std::ranges::any_of(begun, [this](const Job& job) { return killers.contains(job.name); })) {
        Replace(worker);
        continue;
      }
      for (const Job& job : begun) Finish(job);
      worker.held.erase(begun.begin(), begun.end());
    }
  }
  void KillWithAllItCanGet() {
    while (workers_[0].held.empty()) {
      world.scheduler.RunFor(kJobTime);
      Fetch();
    }
    Replace(workers_[0]);
  }
  void ChangeLeader() {
    world.scheduler.RunFor(absl::Seconds(1));
    world.Kill();
    world.Start();
    for (Worker& worker : workers_) Hire(worker);
  }
  // `each` runs after each round.
  template <class Each>
  void WorkToTheEnd(Each each) {
    for (int step = 0; step < 5000 && std::ssize(finished) + std::ssize(dead) < plan_.jobs; ++step) {
      Fetch();
      Work();
      each();
      if (world.counts.dead_lettered > dead.size()) dead.insert_range(world.Drain("%DLQ%g", "undertaker"));
    }
  }
  size_t held() const { return workers_[0].held.size(); }
  Inspector::Reading Reading() {
    std::optional<Inspector::Reading> reading;
    world.shard->Inspect([&reading](const absl::StatusOr<Inspector*>& inspector) {
      reading = inspector.value()->Groups("g", 1, Inspector::Detail::kAll).at(0).readings.at(0);
    });
    world.scheduler.RunUntil([&reading] { return reading.has_value(); }, absl::Minutes(1));
    return reading.value();
  }

  common::LogCapture quiet;
  ShardWorld world;
  std::set<std::string> killers, finished, dead;
  int rounds = 0, crashes = 0;
  int32_t highest_innocent_attempt = 0;

 private:
  struct Job {
    std::string name, handle;
  };
  struct Worker {
    ReceiveCommand command;
    std::vector<Job> held;
  };

  void Hire(Worker& worker) {
    worker = {};
    ReceiveCommand& command = worker.command;
    command.client.client_id = absl::StrCat("worker ", ++hired_);
    command.auto_renew = plan_.way == Way::kPush || plan_.way == Way::kStream;
    command.reports_failures = !command.auto_renew;
    command.invisible_duration = absl::Seconds(plan_.way == Way::kHastyPop ? 10 : 60);
    if (plan_.way == Way::kStream) command.stream = hired_;
    world.shard->ClientStream(command.client, +1);
  }
  void Replace(Worker& worker) {
    ++crashes;
    world.scheduler.RunFor(kJobTime);  // The answers have surely arrived.
    const ReceiveCommand& command = worker.command;
    world.shard->ClientStream(command.client, -1);
    if (plan_.way == Way::kStream) {
      world.shard->EndStream(
          {.client = command.client, .topic = "t", .group = "g", .id = command.stream, .auto_renew = true},
          StreamEnd::kBroken);
    }
    Hire(worker);
  }
  std::optional<std::vector<Delivered>> AnswerTo(const Worker& worker) {
    absl::StatusOr<std::vector<Delivered>> answer = world.Receive("t", "g", worker.command);
    return answer.ok() ? std::optional(*std::move(answer)) : std::nullopt;
  }
  void Keep(const std::vector<Delivered>& answer, Worker& worker) {
    HandleText room;
    for (const Delivered& message : answer) {
      Job job{.name = ShardWorld::Body(message), .handle = message.receipt_handle};
      if (job.handle.empty()) job.handle = ReceiptHandleOf(message, answer.front().source.get(), room);
      if (!killers.contains(job.name)) highest_innocent_attempt = std::max(highest_innocent_attempt, message.attempt);
      worker.held.push_back(std::move(job));
    }
  }
  void Finish(const Job& job) {
    EXPECT_TRUE(world.Ack("t", "g", job.handle).ok()) << job.name;
    EXPECT_TRUE(finished.insert(job.name).second) << job.name;
  }

  const Plan plan_;
  std::vector<Worker> workers_;
  uint64_t hired_ = 0;
};

TEST(ShardSearchTest, KillersAreFoundInLogarithmicRoundsAndNobodyElseUsesAnAttempt) {
  using Order = index::DeliveryOrder;
  for (uint64_t run = 0; run < 48; ++run) {
    const uint64_t seed = sim::TestSeed() + run;
    sim::SeededRandom random(seed);
    const auto below = [&random](int bound) { return static_cast<int>(random.Next() % static_cast<uint64_t>(bound)); };
    JobCrew::Plan plan{.way = static_cast<JobCrew::Way>(seed % 4),
                       .order = std::array{Order::kConcurrent, Order::kFair, Order::kFifo}[seed % 3],
                       .max_attempts = std::array{1, 2, 3, 17}[below(4)],
                       .jobs = 2 + below(4 << below(11)),
                       .workers = static_cast<size_t>(1 + below(3))};
    if (plan.way >= JobCrew::Way::kPop && plan.order == Order::kFifo) plan.order = Order::kConcurrent;
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed, ": ", plan.jobs, " jobs, ", plan.max_attempts, " attempts"));
    JobCrew crew(seed, plan);
    for (int left = 1 + below(3); left > 0; --left) crew.killers.insert(JobCrew::JobName(below(plan.jobs)));
    const int most_failovers = below(2) * 4;

    int failovers = 0;
    crew.WorkToTheEnd([&] {
      if (failovers == most_failovers || below(15) != 0) return;
      ++failovers;
      crew.ChangeLeader();
    });

    EXPECT_EQ(crew.dead, crew.killers);
    EXPECT_EQ(crew.finished.size() + crew.killers.size(), plan.jobs);
    EXPECT_LE(crew.highest_innocent_attempt, 1);
    const auto killers = static_cast<int>(crew.killers.size());
    const int bits = std::bit_width(static_cast<unsigned>(plan.jobs));
    EXPECT_LE(crew.crashes, killers * (std::max(2, plan.max_attempts) + 2 + bits / 3 + failovers));
    EXPECT_LE(crew.rounds - crew.crashes, (killers + failovers) * (16 + 3 * bits));
  }
}

TEST(ShardSearchTest, AKillWithoutACauseCostsNoRoundAndASecondOneFew) {
  constexpr int kJobs = 400, kThreads = 20;
  for (const JobCrew::Way way : {JobCrew::Way::kPush, JobCrew::Way::kStream, JobCrew::Way::kPop}) {
    for (const int kills : {1, 2}) {
      SCOPED_TRACE(absl::StrCat("way ", static_cast<int>(way), ", ", kills, " kills"));
      JobCrew crew(sim::TestSeed(), {.way = way, .max_attempts = 1, .jobs = kJobs, .threads = kThreads});

      for (int kill = 0; kill < kills; ++kill) crew.KillWithAllItCanGet();
      crew.WorkToTheEnd([] {});

      EXPECT_EQ(crew.finished.size(), kJobs);
      EXPECT_EQ(crew.highest_innocent_attempt, 1);
      EXPECT_LE(crew.rounds, kills == 1 ? kJobs / kThreads : 3 * kJobs / kThreads / 2);
    }
  }
}

TEST(ShardSearchTest, AGoodbyeUsesUpNoAttempt) {
  const common::LogCapture quiet;
  ShardWorld world(sim::TestSeed());
  world.Start();
  ASSERT_TRUE(world.Send("t", {"never begun"}).ok());

  for (const char* const client : {"first", "second", "third"}) {
    const auto got = world.Receive("t", "g", {.client = {.client_id = client}, .auto_renew = true});
    ASSERT_TRUE(got.ok());
    EXPECT_EQ(got->front().attempt, 1);
    world.shard->ClientTerminated({.client_id = client}, "g");
    world.scheduler.RunFor(absl::Seconds(2));
  }
}

// After two crashes, a hundred jobs go out in rounds of eight.
class ShardRoundsTest : public testing::Test {
 protected:
  ShardRoundsTest() {
    crew.KillWithAllItCanGet();
    crew.KillWithAllItCanGet();
    crew.world.scheduler.RunFor(absl::Seconds(30));
  }
  JobCrew crew{sim::TestSeed(), {.jobs = 100}};
};

TEST_F(ShardRoundsTest, ANewLeaderGoesOnWithTheSearch) {
  crew.ChangeLeader();
  crew.Fetch();

  EXPECT_EQ(crew.held(), 8);
}

TEST_F(ShardRoundsTest, ARoundThatHangsHoldsUpItsConsumerForAMinute) {
  crew.Fetch();
  crew.world.scheduler.RunFor(absl::Seconds(55));
  crew.Fetch();
  EXPECT_EQ(crew.held(), 8);

  crew.world.scheduler.RunFor(absl::Seconds(6));
  crew.Fetch();
  EXPECT_EQ(crew.held(), 16);
}

TEST_F(ShardRoundsTest, ABacklogOfNewMessagesDoesNotPutThemOff) {
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(crew.world.Send("t", {absl::StrCat("new ", i)}).ok());

  for (int round = 0; round < 14; ++round) {
    crew.Fetch();
    crew.Work();
  }

  EXPECT_EQ(std::ranges::count_if(crew.finished, [](const std::string& name) { return name.starts_with("k"); }), 100);
}

TEST_F(ShardRoundsTest, AReportSaysHowManyAreLeftAndHowLongTheyTake) {
  crew.Fetch();
  EXPECT_EQ(crew.Reading().suspects, 100);
  EXPECT_EQ(crew.Reading().suspects_need, std::nullopt);

  crew.Work();
  crew.Fetch();
  const Inspector::Reading reading = crew.Reading();
  const absl::Duration asked = crew.world.clock.Steady();
  crew.WorkToTheEnd([] {});

  EXPECT_EQ(reading.suspects, 92);
  EXPECT_LT(absl::AbsDuration(reading.suspects_need.value() - (crew.world.clock.Steady() - asked)), JobCrew::kJobTime);
  EXPECT_EQ(crew.Reading().suspects, 0);
}

TEST_F(ShardRoundsTest, AReportGivesNoTimeWhileADeadWorkerHoldsSuspects) {
  crew.Fetch();
  crew.Work();
  crew.Fetch();
  ASSERT_NE(crew.Reading().suspects_need, std::nullopt);

  crew.KillWithAllItCanGet();

  EXPECT_EQ(crew.Reading().suspects, 92);
  EXPECT_EQ(crew.Reading().suspects_need, std::nullopt);
}

TEST_F(ShardRoundsTest, AReportGivesNoTimeWhileARoundIsOverdue) {
  crew.Fetch();
  crew.Work();
  crew.Fetch();

  crew.world.scheduler.RunFor(5 * JobCrew::kJobTime);

  EXPECT_EQ(crew.Reading().suspects, 92);
  EXPECT_EQ(crew.Reading().suspects_need, std::nullopt);
}

}  // namespace
}  // namespace fulmar::broker
