// Random lives of a group that tries each message only a few times. Some messages fail, some kill the process that
// works on them. The group is ordered, unordered or fair. Push and POP consumers are sometimes slow, and their shard
// changes its leader. Whatever goes out together with those messages:
//
//   - only messages that failed or killed each time become dead letters, and all of those do,
//   - none of them before it was delivered as often as the group wants,
//   - everything else is consumed; by a group that begins with the latest, everything since its creation.
//
// Long run and replay as in shard_model_test.cc: FULMAR_MODEL_STEPS, FULMAR_SEED.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

class AttemptsRun {
 public:
  explicit AttemptsRun(uint64_t seed) : random_(seed), world_(seed) {
    using Order = index::DeliveryOrder;
    is_push_ = Below(3) != 0;
    pops_ = is_push_ && Below(3) == 0;
    const Order order = std::array{Order::kConcurrent, Order::kFair, Order::kByTopic}[Below(pops_ ? 2 : 3)];
    is_ordered_ = order == Order::kByTopic;
    max_attempts_ = static_cast<int32_t>(is_push_ ? 1 + Below(4) : 2 + Below(3));
    world_.definitions.topics["t"] = {
        .name = "t", .topic_id = 900, .version = 900, .type = index::TopicType::kMixed, .queues = 2};
    world_.options.log.tick_interval = absl::Minutes(10);
    world_.Start();
    Send();
    const bool from_latest = seed % 2 == 0;
    messages_.begin()->second = {.sort = Sort::kGood, .done = from_latest};
    world_.scheduler.RunFor(absl::Seconds(1));
    world_.definitions.groups["g"] = {.name = "g",
                                      .version = 901,
                                      .order = order,
                                      .from = from_latest ? index::StartFrom::kLatest : index::StartFrom::kEarliest,
                                      .retry = {.max_attempts = max_attempts_, .delays = {absl::Seconds(1)}},
                                      .created = world_.clock.Now()};
    Note(absl::StrCat(pops_      ? "POP"
                      : is_push_ ? "push"
                                 : "simple",
                      " consumers, order ", static_cast<int>(order), ", ", max_attempts_, " attempts"));
  }

  void Run(int steps) {
    for (int step = 0; step < steps && problem_.empty(); ++step) {
      const int64_t choice = Below(100);
      if (choice < 50) {
        Send();
      } else if (choice < 90) {
        Live(Below(3));
      } else if (choice < 92 && is_push_) {
        ChangeLeader();
      } else {
        Pass(absl::Milliseconds(Below(20'000)));
      }
    }
    Finish();
  }
  std::string problem() const {
    return problem_.empty() ? "" : absl::StrCat(problem_, "\n", absl::StrJoin(history_, "\n"));
  }

 private:
  enum class Sort { kGood, kFails, kKills };
  static constexpr size_t kHistory = 80;
  static constexpr int64_t kMostOpen = 60;
  struct Message {
    Sort sort = Sort::kGood;
    int deliveries = 0;
    bool done = false;
  };
  struct Process {
    int life = 0;
    std::vector<Delivered> held;
    absl::Duration holds_since;
  };

  int64_t Below(int64_t bound) { return static_cast<int64_t>(random_.Next() % static_cast<uint64_t>(bound)); }
  void Problem(std::string what) {
    if (problem_.empty()) problem_ = std::move(what);
  }
  void Note(std::string what) {
    history_.push_back(absl::StrCat(absl::ToInt64Milliseconds(world_.clock.Steady()), " ", what));
    if (history_.size() > kHistory) history_.erase(history_.begin());
  }

  void Send() {
    if (std::count_if(messages_.begin(), messages_.end(), [](const auto& message) { return !message.second.done; }) >
        kMostOpen)
      return;
    const int64_t sort = Below(20);
    const Sort kind = sort == 0 ? Sort::kKills : sort < 3 ? Sort::kFails : Sort::kGood;
    const bool has_group = Below(2) == 0;
    const std::string body = absl::StrCat(has_group ? absl::StrCat("k", Below(4)) : "", "-", ++sent_);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    world_.shard->Send(has_group ? ShardWorld::MakeFifo("t", {body}) : ShardWorld::MakeSend("t", {body}, ""),
                       [&](auto result) { answer = std::move(result); });
    if (!world_.Await(answer).ok()) return Problem("a send was refused");
    constexpr const char* kSorts[] = {"", ", which fails", ", which kills"};
    Note(absl::StrCat("send ", body, kSorts[static_cast<size_t>(kind)]));
    messages_[body] = {.sort = kind};
  }

  std::string NameOf(int64_t consumer) { return absl::StrCat("c", consumer, "@", processes_[consumer].life); }

  // A process fetches, and may die of what it gets. A slow one keeps that for later.
  void Live(int64_t consumer) {
    Process& process = processes_[consumer];
    if (process.held.empty()) process.holds_since = world_.clock.Steady();
    ReceiveCommand command;
    command.client.client_id = NameOf(consumer);
    command.auto_renew = is_push_ && !pops_;
    command.reports_failures = pops_;
    if (pops_) command.invisible_duration = absl::Minutes(1);
    command.max_messages = static_cast<int32_t>(1 + Below(32));
    std::vector<std::string> bodies;
    for (int64_t polls = is_push_ ? 1 + Below(10) : 1; polls > 0; --polls) {
      const auto got = world_.Receive("t", "g", command);
      if (!got.ok()) break;
      process.held.append_range(*got);
      for (const Delivered& one : *got) bodies.push_back(ShardWorld::Body(one));
    }
    for (const std::string& body : bodies) ++messages_[body].deliveries;
    if (!bodies.empty()) Note(absl::StrCat(command.client.client_id, " gets ", absl::StrJoin(bodies, " ")));
    // The listeners of a push consumer begin together; a simple one goes through its answer.
    const auto kills = [&](const std::string& body) { return messages_[body].sort == Sort::kKills; };
    if (is_push_ && std::ranges::any_of(bodies, kills)) return Die(process);
    if (!is_push_ || Below(3) != 0) Work(process);
  }

  void Work(Process& process) {
    std::map<std::string, bool> stopped;  // message groups that wait for one that failed
    for (const Delivered& one : std::exchange(process.held, {})) {
      const std::string body = ShardWorld::Body(one);
      const std::string group = is_ordered_ ? body.substr(0, body.find('-')) : "";
      Message& message = messages_[body];
      if (!group.empty() && stopped[group]) continue;
      if (message.done && !may_repeat_) return Problem(absl::StrCat(body, " came again though it was consumed"));
      if (message.sort == Sort::kKills) return Die(process);
      if (message.sort == Sort::kGood) {
        message.done = true;
        if (const absl::Status ended = world_.Ack("t", "g", one.receipt_handle); !ended.ok() && !may_repeat_)
          return Problem(absl::StrCat(body, ": ", ended.ToString()));
      } else {
        stopped[group] = true;
        Note(absl::StrCat(body, " fails"));
        // Simple consumers often just leave it.
        if (is_push_ || Below(2) == 0) world_.Change("t", "g", one.receipt_handle, absl::Seconds(1)).IgnoreError();
      }
    }
  }

  void Die(Process& process) {
    Note("dies of it");
    process = {.life = process.life + 1};
  }

  // Slow processes send heartbeats, and are done within the minute that the search waits for them.
  void Pass(absl::Duration time) {
    constexpr absl::Duration kBeat = absl::Seconds(5), kLongestJob = absl::Seconds(40);
    for (; time > absl::ZeroDuration(); time -= kBeat) {
      for (auto& [consumer, process] : processes_) {
        if (world_.clock.Steady() - process.holds_since > kLongestJob) Work(process);
        if (!process.held.empty()) world_.shard->TouchClient({.client_id = NameOf(consumer)}, "g");
      }
      world_.scheduler.RunFor(std::min(time, kBeat));
    }
  }

  void ChangeLeader() {
    Note("the leader changes");
    Pass(absl::Milliseconds(Below(1000)));
    world_.Kill();
    world_.Start();
    may_repeat_ = true;
  }

  void Finish() {
    for (int round = 0; round < 400 && problem_.empty(); ++round) {
      Pass(absl::Seconds(12));
      for (int64_t consumer = 0; consumer < 3; ++consumer) Live(consumer);
      LookForDeadLetters();
      if (std::none_of(messages_.begin(), messages_.end(), [&](const auto& message) { return !message.second.done; }))
        return;
    }
    for (const auto& [body, message] : messages_) {
      if (message.done) continue;
      Problem(absl::StrCat(
          body, message.sort == Sort::kGood ? " was never consumed" : " fails each time and is no dead letter",
          " after ", message.deliveries, " deliveries"));
    }
  }

  void LookForDeadLetters() {
    for (const std::string& body : world_.Drain("%DLQ%g", "undertaker")) {
      Message& message = messages_[body];
      Note(absl::StrCat(body, " is a dead letter"));
      if (message.sort == Sort::kGood)
        return Problem(absl::StrCat(body, " is a dead letter, though nothing was wrong with it"));
      if (message.deliveries < max_attempts_)
        return Problem(absl::StrCat(body, " is a dead letter after ", message.deliveries, " deliveries"));
      message.done = true;
    }
  }

  sim::SeededRandom random_;
  common::LogCapture quiet_;
  bool is_push_ = false;  // It fetches ahead, also with POP.
  bool pops_ = false, is_ordered_ = false, may_repeat_ = false;
  int32_t max_attempts_ = 0;
  ShardWorld world_;
  int64_t sent_ = 0;
  std::map<int64_t, Process> processes_;
  std::map<std::string, Message> messages_;
  std::vector<std::string> history_;
  std::string problem_;
};

TEST(ShardAttemptsModelTest, OnlyMessagesThatFailEachTimeBecomeDeadLetters) {
  int64_t steps = 4'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }
  constexpr int kStepsOfOneRun = 100;
  for (uint64_t seed = sim::TestSeed(); steps > 0; ++seed, steps -= kStepsOfOneRun) {
    AttemptsRun run(seed);
    run.Run(kStepsOfOneRun);
    ASSERT_EQ(run.problem(), "") << "FULMAR_SEED=" << seed;
  }
}

}  // namespace
}  // namespace fulmar::broker
