// The members here are thread pools that begin their messages in order, and always have a receive waiting.
#include "services/broker/groups/pace/pace.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "services/common/sim/seeded_random.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using JobTime = std::function<int64_t()>;

struct PoolSetup {
  int64_t listeners = 20;
  JobTime job_ms{};
  int64_t joins_ms = 0;
  size_t shards = 1;
  int64_t stuck = 0;    // So many of its first messages never reach a listener.
  int64_t gathers = 1;  // No listener begins until so many can.
};

class Pools {
 public:
  struct Held {
    size_t shard = 0;
    Pace::Message message;
  };
  struct Pool {
    PoolSetup setup;
    std::vector<Pace> paces;
    std::deque<Held> buffer{};
    int64_t busy = 0, finished = 0;
    int64_t busy_ms = 0, held_ms = 0;  // summed over its listeners and messages

    int64_t held() const { return busy + std::ssize(buffer); }
  };
  struct Load {
    double busy = 0, held = 0;  // for each listener, on average
  };

  explicit Pools(const std::vector<PoolSetup>& setups, int64_t backlog = INT64_MAX) : backlog_(backlog) {
    for (const PoolSetup& setup : setups) pools_.push_back({.setup = setup, .paces = std::vector<Pace>(setup.shards)});
  }

  Pool& at(size_t pool) { return pools_.at(pool); }
  void SetBacklog(int64_t backlog) { backlog_ = backlog; }

  // Returns the load of the first pool.
  Load RunFor(int64_t time_ms) {
    Pool& first = pools_.front();
    first.busy_ms = first.held_ms = 0;
    for (const int64_t end_ms = now_ms_ + time_ms; now_ms_ < end_ms;) Step(end_ms);
    const auto whole = static_cast<double>(time_ms * first.setup.listeners);
    return {static_cast<double>(first.busy_ms) / whole, static_cast<double>(first.held_ms) / whole};
  }
  // Returns how long it takes until all messages are finished.
  int64_t RunToEnd() {
    const int64_t begin_ms = now_ms_;
    while (backlog_ > 0 || !ends_.empty()) Step(INT64_MAX);
    return now_ms_ - begin_ms;
  }

 private:
  void Step(int64_t end_ms) {
    for (size_t pool = 0; pool < pools_.size(); ++pool) Feed(pool);
    // The shard looks at waiting receives once a second.
    const int64_t next_ms =
        std::min({end_ms, (now_ms_ / 1000 + 1) * 1000, ends_.empty() ? end_ms : ends_.begin()->first});
    for (Pool& pool : pools_) {
      pool.busy_ms += pool.busy * (next_ms - now_ms_);
      pool.held_ms += pool.held() * (next_ms - now_ms_);
    }
    now_ms_ = next_ms;
    if (ends_.empty() || ends_.begin()->first > now_ms_) return;
    const auto [number, held] = ends_.extract(ends_.begin()).mapped();
    --pools_[number].busy;
    ++pools_[number].finished;
    pools_[number].paces[held.shard].NoteFinished(held.message, 1, now_ms_, now_ms_);
  }

  void Feed(size_t number) {
    Pool& pool = pools_[number];
    for (size_t shard = 0; shard < pool.paces.size() && now_ms_ >= pool.setup.joins_ms; ++shard) Receive(pool, shard);
    const int64_t free = std::min(std::ssize(pool.buffer), pool.setup.listeners - pool.busy);
    for (int64_t begins = free - free % pool.setup.gathers; begins > 0; --begins) {
      ends_.emplace(now_ms_ + pool.setup.job_ms(), std::pair(number, pool.buffer.front()));
      pool.buffer.pop_front();
      ++pool.busy;
    }
  }

  void Receive(Pool& pool, size_t shard) {
    constexpr int64_t kBatch = 32, kCache = 1024;
    Pace& pace = pool.paces[shard];
    while (const int64_t count = std::min({pace.Room(kBatch, now_ms_), backlog_, kCache - pace.held()})) {
      pace.NoteDelivered({now_ms_, serial_}, static_cast<uint32_t>(count));
      backlog_ -= count;
      for (int64_t i = 0; i < count; ++i, ++serial_) {
        if (pool.setup.stuck-- <= 0) pool.buffer.push_back({shard, {now_ms_, serial_}});
      }
    }
  }

  std::vector<Pool> pools_;
  std::multimap<int64_t, std::pair<size_t, Held>> ends_;
  int64_t backlog_, now_ms_ = 0;
  uint32_t serial_ = UINT32_MAX - 100;  // It wraps in every test.
};

class PaceTest : public testing::Test {
 protected:
  double Chance() { return static_cast<double>(random_.Next() % 1'000'000 + 1) / 1e6; }
  JobTime Between(int64_t least_ms, int64_t most_ms) {
    return [=, this] { return least_ms + std::llround(Chance() * static_cast<double>(most_ms - least_ms)); };
  }
  JobTime Alike(int64_t ms) { return Between(ms, ms + ms / 500); }
  JobTime Exponential(int64_t mean_ms) {
    return [=, this] { return 1 + std::llround(-std::log(Chance()) * static_cast<double>(mean_ms)); };
  }

 private:
  sim::SeededRandom random_{sim::TestSeed()};
};

TEST_F(PaceTest, WorkersThatJoinLaterFinishTheBacklogNearlyAsSoonAsPossible) {
  for (const int64_t listeners : {1, 4, 20}) {
    const PoolSetup first{.listeners = listeners, .job_ms = Alike(3000)};
    const PoolSetup later{.listeners = listeners, .job_ms = Alike(3000), .joins_ms = 5000};
    const int64_t ideal_ms = (int64_t{600} * 3000 + 2 * listeners * 5000) / (3 * listeners);

    EXPECT_LE(Pools({first, later, later}, 600).RunToEnd(), ideal_ms * 6 / 5) << listeners;
  }
}

TEST_F(PaceTest, ListenersStayBusyAndLittleWaitsInTheClient) {
  for (const int64_t listeners : {1, 4, 20, 200}) {
    for (const int64_t ms : {1600, 3000, 300'000}) {
      // Chance makes a member with few listeners and uneven jobs seem to have some more.
      const double by_chance = 12.0 / static_cast<double>(listeners);
      for (const auto& [job_ms, most_held] :
           {std::pair(Alike(ms), 1.7 + by_chance / 6), std::pair(Between(ms * 6 / 10, ms * 14 / 10), 2 + by_chance / 2),
            std::pair(Exponential(ms), 3 + by_chance)}) {
        SCOPED_TRACE(testing::Message() << listeners << " listeners, " << ms << " ms, at most " << most_held);
        Pools pools({{.listeners = listeners, .job_ms = job_ms}});
        pools.RunFor((60 + 600 / listeners) * ms);  // It works off what it got before its pace was known.

        const Pools::Load load = pools.RunFor(std::max<int64_t>(100, 1000 / listeners) * ms);

        EXPECT_GE(load.busy, 0.93);
        EXPECT_LE(load.held, most_held);
      }
    }
  }
}

TEST_F(PaceTest, AFewLongJobsAmongQuickOnesLeaveNoListenerIdle) {
  Pools pools({{.job_ms = [this] { return Chance() < 0.2 ? 15'000 : 5; }}});

  EXPECT_GE(pools.RunFor(600'000).busy, 0.93);
}

TEST_F(PaceTest, AStopTakesTwoJobsAtMost) {
  for (int64_t after_ms = 1000; after_ms < 300'000; after_ms += 7000) {
    Pools pools({{.job_ms = Alike(3000)}});
    pools.RunFor(after_ms);

    pools.SetBacklog(0);

    EXPECT_LE(pools.RunToEnd(), 6100) << after_ms;
  }
}

TEST_F(PaceTest, TwentyListenersAreBusyAtOnceAndNearlyTwoHundredAfterThreeJobs) {
  for (const auto& [listeners, after_ms] : {std::pair(20, 1), std::pair(200, 9100)}) {
    Pools pools({{.listeners = listeners, .job_ms = Alike(3000)}});

    pools.RunFor(after_ms);

    EXPECT_GE(pools.at(0).busy, listeners == 20 ? 20 : 175);
  }
}

TEST_F(PaceTest, BeforeItsFirstJobEndsAMemberGetsMoreOnlySlowly) {
  Pools pools({{.listeners = 200, .job_ms = Alike(3'600'000)}});

  pools.RunFor(1000);
  EXPECT_EQ(pools.at(0).held(), 32);
  pools.RunFor(14'000);
  EXPECT_EQ(pools.at(0).held(), 32);
  pools.RunFor(31'500);
  EXPECT_EQ(pools.at(0).held(), 64);
  pools.RunFor(540'000);
  EXPECT_EQ(pools.at(0).busy, 200);
}

TEST_F(PaceTest, AFastMemberHasItsWholeCacheWithinMilliseconds) {
  Pools pools({{.listeners = 1024, .job_ms = Alike(1)}});

  pools.RunFor(6);

  EXPECT_EQ(pools.RunFor(200).busy, 1);
}

TEST_F(PaceTest, TrialsCostAFastMemberNothing) {
  Pools pools({{.job_ms = Alike(10)}});

  EXPECT_EQ(pools.RunFor(70'000).busy, 1);
}

TEST_F(PaceTest, AFastMemberIsNotGivenABurstOfSlowJobs) {
  Pools pools({{.job_ms = Alike(2)}}, 50'000);
  pools.RunToEnd();
  pools.RunFor(2000);

  pools.at(0).setup.job_ms = Alike(3000);
  pools.SetBacklog(600);

  EXPECT_LE(pools.RunFor(30'000).held, 1.8);
}

TEST_F(PaceTest, SlowJobsRightBehindQuickOnesAreLeftForOthers) {
  for (const auto& [pause_ms, most] : {std::pair(0, 130), std::pair(200, 32)}) {
    Pools pools({{.listeners = 4, .job_ms = Alike(2)}}, 5000);
    pools.RunToEnd();
    if (pause_ms > 0) pools.RunFor(pause_ms);

    pools.at(0).setup.job_ms = Alike(3000);
    pools.SetBacklog(600);
    pools.RunFor(500);

    EXPECT_LE(pools.at(0).held(), most);
    EXPECT_EQ(pools.at(0).paces[0].ShownListeners(), 0);
  }
}

TEST_F(PaceTest, AFastMemberFarAwayOrWithLateAcknowledgementsLosesNoSpeed) {
  for (const JobTime& round_trip_ms : {Alike(80), Between(80, 180), Between(1, 50)}) {
    Pools pools({{.listeners = 500, .job_ms = round_trip_ms}});
    pools.RunFor(1000);

    EXPECT_GE(pools.RunFor(70'000).busy, 0.99);
  }
}

TEST_F(PaceTest, AFastMemberGetsWholeAnswers) {
  Pace pace;
  std::deque<Pace::Message> held;
  uint32_t serial = 0;
  for (int64_t now_ms = 0; now_ms < 10'000; now_ms += 2) {
    if (const int64_t room = pace.Room(32, now_ms); room > 0) {
      ASSERT_TRUE(room == 32 || now_ms < 500) << now_ms;
      pace.NoteDelivered({now_ms, serial}, static_cast<uint32_t>(room));
      for (int64_t i = 0; i < room; ++i) held.push_back({now_ms, serial++});
    }
    ASSERT_FALSE(held.empty());
    pace.NoteFinished(held.front(), 1, now_ms + 2, now_ms + 2);
    held.pop_front();
  }
}

TEST_F(PaceTest, ANewcomerStartsWithTheListenersThatAnotherHasShown) {
  for (const int64_t listeners : {1, 2, 200}) {
    const PoolSetup setup{.listeners = listeners, .job_ms = Alike(3000)};
    Pools first({setup}), second({setup});
    first.RunFor(30'000);
    second.at(0).paces[0] = Pace(first.at(0).paces[0].ShownListeners());

    EXPECT_EQ(second.RunFor(1000).busy, 1) << listeners;
    second.RunFor(11'000);
    second.SetBacklog(0);
    EXPECT_LE(second.RunToEnd(), 6100) << listeners;
  }
}

TEST_F(PaceTest, ANewcomerWithFarMoreListenersFillsThemInFiveJobs) {
  for (const int64_t shown : {1, 2, 20}) {
    Pools pools({{.listeners = 200, .job_ms = Alike(3000)}});
    pools.at(0).paces[0] = Pace(shown);

    pools.RunFor(15'100);

    EXPECT_EQ(pools.at(0).busy, 200) << shown;
  }
}

TEST_F(PaceTest, NoTrialComesSoonAfterTheFirstMeasuring) {
  // With these jobs, trials begin at the multiples of 1,049 s.
  Pools pools({{.listeners = 200, .job_ms = Alike(20'000), .joins_ms = 900'000}});
  pools.RunFor(1'020'000);

  EXPECT_EQ(pools.RunFor(300'000).busy, 1);
}

TEST_F(PaceTest, ItFollowsJobsThatBecomeLongerOrShorter) {
  Pools pools({{.listeners = 50, .job_ms = Alike(20)}});
  pools.RunFor(5000);
  for (const int64_t ms : {3000, 60'000, 2000, 2500}) {
    pools.at(0).setup.job_ms = Between(ms, ms + ms / 20);
    pools.RunFor(120'000 + 100 * ms);

    const Pools::Load load = pools.RunFor(100 * ms);

    EXPECT_GE(load.busy, 0.93) << ms;
    EXPECT_LE(load.held, 2) << ms;
  }
}

TEST_F(PaceTest, MessagesThatAreNeverFinishedDoNotStarveTheListeners) {
  for (const int64_t stuck : {3, 32, 40}) {
    Pools pools({{.job_ms = Alike(3000), .stuck = stuck}});
    pools.RunFor(30'000);

    EXPECT_GE(pools.RunFor(600'000).busy, 0.93) << stuck;
  }
}

TEST_F(PaceTest, ListenersThatWaitForEachOtherGetTheirMessages) {
  Pools pools({{.listeners = 100, .job_ms = Alike(3000), .gathers = 100}});
  pools.RunFor(140'000);
  EXPECT_GE(pools.at(0).finished, 100);

  EXPECT_GE(pools.RunFor(600'000).busy, 0.7);
}

// Each shard sees the others' messages only as longer jobs, and would keep raising its allowance for that.
TEST_F(PaceTest, ShardsThatShareTheListenersDoNotDriveEachOtherUp) {
  Pools pools({{.job_ms = Between(2000, 4000), .shards = 4}});
  pools.RunFor(3'000'000);

  const Pools::Load load = pools.RunFor(600'000);

  EXPECT_GE(load.busy, 0.93);
  EXPECT_LE(load.held, 4 * 3.5);
}

TEST_F(PaceTest, ARecountKeepsOnlyWhatItIsTold) {
  Pace pace;
  pace.NoteDelivered({10, 100}, 20);
  pace.NoteDelivered({10, 200}, 12);

  pace.BeginRecount();
  pace.Count({10, 211});
  pace.Count({10, 212});
  pace.Count({9, 100});
  pace.EndRecount();
  pace.NoteFinished({10, 100}, 1, 20, 20);

  EXPECT_EQ(pace.held(), 1);
  EXPECT_EQ(pace.Room(32, 20), 31);
}

}  // namespace
}  // namespace fulmar::broker
