// Goal: the verdict on a group's pace is true and steady. Method: play its lag second by second, sample it as shards
// do, and list the verdicts in the order in which they appear.
#include "services/insight/course.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "services/insight/course_watch.h"
#include "services/insight/lag_causes.h"
#include "services/insight/meters.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

struct Second {
  int come = 0, finished = 0;
  bool is_held_up = false;
};

class PlayedShard {
 public:
  // Adds the shard's part to `sum`.
  void Play(int second, Second step, v1::Reading& sum) {
    const absl::Time now = absl::FromUnixSeconds(second);
    waiting_.insert(waiting_.end(), static_cast<size_t>(step.come), now);
    end_ += step.come;
    for (int i = 0; i < step.finished && !waiting_.empty(); ++i) waiting_.pop_front();
    const auto lag = static_cast<int64_t>(waiting_.size());
    const Inspector::Reading reading{.topic = "t", .lag = lag, .done = end_ - lag};
    if (second % 5 == 0) {
      const Snapshot snapshot{.topics = {{.name = "t", .end = end_}}, .groups = {{.name = "g", .readings = {reading}}}};
      meters_.Take(snapshot, absl::Seconds(second));
      courses_.Take(snapshot, now, [step](const auto&, const auto&) { return step.is_held_up; });
    }
    if (const auto course = courses_.CourseOf("g", reading, step.is_held_up, now))
      AddCourse(*course, *sum.mutable_course());
    v1::Backlog& backlog = *sum.mutable_backlog();
    backlog.set_lag(backlog.lag() + lag);
    backlog.set_in_rate(backlog.in_rate() + meters_.InRate("t").value_or(0));
    backlog.set_done_rate(backlog.done_rate() + meters_.DoneRate("g", "t").value_or(0));
    if (lag > 0 && (!backlog.has_oldest() || waiting_.front() < v2edge::FromProto(backlog.oldest())))
      *backlog.mutable_oldest() = v2edge::ToProto(waiting_.front());
  }

 private:
  std::deque<absl::Time> waiting_;
  int64_t end_ = 0;
  Meters meters_;
  CourseWatch courses_;
};

using Codes = std::vector<std::string>;
using Script = std::function<Second(int second)>;

// The verdicts from second `from` to second 400, without repeats.
Codes VerdictsFrom(int from, const std::vector<Script>& scripts) {
  std::vector<PlayedShard> shards(scripts.size());
  Codes codes;
  for (int second = 0; second < 400; ++second) {
    v1::GroupFigures group;
    group.set_consumers(1);
    v1::Reading& reading = *group.add_readings();
    for (size_t i = 0; i < shards.size(); ++i) shards[i].Play(second, scripts[i](second), reading);
    const std::vector<v1::Finding> causes = CausesOfLag(group, absl::FromUnixSeconds(second));
    const std::string code = causes.empty() ? "none" : causes[0].code();
    if (!causes.empty()) {
      EXPECT_EQ((causes[0].text() + causes[0].remedy()).find('{'), std::string::npos) << code;
    }
    if (second >= from && (codes.empty() || codes.back() != code)) codes.push_back(code);
  }
  return codes;
}

TEST(CourseTest, ASlowGroupIsCalledSlowOnceThatHasLasted) {
  const Script slow = [](int) { return Second{.come = 3, .finished = 1}; };

  EXPECT_EQ(VerdictsFrom(0, {slow}), (Codes{"none", "falling_behind", "measuring", "too_slow"}));
}

TEST(CourseTest, AGroupThatBecomesSlowAfterABacklogIsNotSaidToCatchUp) {
  for (int slow_from = 92; slow_from <= 100; ++slow_from) {
    const Script slowed = [slow_from](int second) {
      return Second{.come = second == 0 ? 1000 : 2, .finished = second < slow_from ? 13 : 1};
    };

    EXPECT_EQ(std::ranges::count(VerdictsFrom(slow_from, {slowed}), "catching_up"), 0) << slow_from;
  }
}

TEST(CourseTest, AConsumerThatTakesTwoShardsInTurnIsSteadilySlow) {
  const auto in_turn = [](int turn) -> Script {
    return [turn](int second) { return Second{.come = 1, .finished = second / 24 % 2 == turn && second % 3 == 0}; };
  };

  EXPECT_EQ(VerdictsFrom(50, {in_turn(0), in_turn(1)}), Codes{"too_slow"});
}

TEST(CourseTest, AGroupThatFinishesInBatchesJustWhatComesStaysBehind) {
  const Script even = [](int second) {
    return Second{.come = second == 0 ? 200 : 3, .finished = second % 6 == 0 ? 18 : 0};
  };

  EXPECT_EQ(VerdictsFrom(50, {even}), Codes{"behind"});
}

TEST(CourseTest, AGroupThatCatchesUpSlowlyIsNotCalledSlow) {
  const Script gaining = [](int second) { return Second{.come = second == 0 ? 2000 : 20, .finished = 21}; };

  EXPECT_EQ(VerdictsFrom(0, {gaining}), (Codes{"none", "measuring", "behind"}));
}

TEST(CourseTest, AGroupIsNotSlowForTheLagThatAHoldUpHasLeft) {
  const Script mended = [](int second) {
    return Second{.come = 3, .finished = second < 103 ? 2 : 4, .is_held_up = second < 100};
  };

  EXPECT_EQ(VerdictsFrom(100, {mended}), (Codes{"measuring", "catching_up", "none"}));
}

TEST(CourseTest, AGroupIsNotSlowForTheLagThatAPauseHasLeft) {
  const Script paused = [](int second) { return Second{.come = 3, .finished = second > 60 && second < 120 ? 0 : 5}; };

  EXPECT_EQ(VerdictsFrom(126, {paused}), (Codes{"measuring", "catching_up", "none"}));
}

TEST(CourseTest, AGroupIsNotSlowAfterABurst) {
  const Script burst = [](int second) { return Second{.come = second == 100 ? 300 : 2, .finished = 5}; };

  EXPECT_EQ(VerdictsFrom(116, {burst}), (Codes{"measuring", "catching_up", "none"}));
}

TEST(CourseTest, OneSlowMemberAmongFastOnesKeepsTheGroupBehind) {
  const Script slow = [](int) { return Second{.come = 2, .finished = 1}; };
  const Script fast = [](int second) { return Second{.come = 100, .finished = second % 2 * 200}; };

  EXPECT_EQ(VerdictsFrom(70, {slow, fast}), Codes{"behind"});
}

TEST(CourseTest, AResetEndsTheCourse) {
  CourseWatch watch;
  Snapshot snapshot{.groups = {{.name = "g", .readings = {{.topic = "t", .lag = 5, .done = 100}}}}};
  for (const int second : {0, 5})
    watch.Take(snapshot, absl::FromUnixSeconds(second), [](const auto&, const auto&) { return false; });
  const auto points_at = [&watch](int64_t done) {
    return watch.CourseOf("g", {.topic = "t", .done = done}, false, absl::FromUnixSeconds(7))->lag_size();
  };

  EXPECT_EQ(points_at(100), 3);
  EXPECT_EQ(points_at(20), 1);
}

}  // namespace
}  // namespace fulmar::insight
