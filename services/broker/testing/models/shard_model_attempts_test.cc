// Random lives of a group that tries each message only a few times. Some messages fail, some kill the process that
// works on them. Whatever goes out together with them:
//
//   - only messages that failed or killed each time become dead letters, and all of those do,
//   - none of them before it was delivered as often as the group wants,
//   - everything else is consumed; by a group that begins with the latest, everything since its creation.
//
// Long run and replay as in shard_model_test.cc: FULMAR_MODEL_STEPS, FULMAR_SEED.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>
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
    is_push_ = Below(2) == 0;
    max_attempts_ = static_cast<int32_t>(2 + Below(3));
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
                                      .from = from_latest ? index::StartFrom::kLatest : index::StartFrom::kEarliest,
                                      .retry = {.max_attempts = max_attempts_, .delays = {absl::Seconds(1)}},
                                      .created = world_.clock.Now()};
    Note(absl::StrCat(is_push_ ? "push" : "simple", " consumers, ", max_attempts_, " attempts"));
  }

  void Run(int steps) {
    for (int step = 0; step < steps && problem_.empty(); ++step) {
      const int64_t choice = Below(100);
      if (choice < 50) {
        Send();
      } else if (choice < 90) {
        Live(Below(3));
      } else {
        world_.scheduler.RunFor(absl::Milliseconds(Below(20'000)));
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

  // A process fetches, works on what it has, and may die of it.
  void Live(int64_t consumer) {
    int& life = lives_[consumer];
    ReceiveCommand command;
    command.client.client_id = absl::StrCat("c", consumer, "@", life);
    command.auto_renew = is_push_;
    command.max_messages = static_cast<int32_t>(1 + Below(32));
    std::vector<Delivered> mine;
    for (int64_t polls = is_push_ ? 1 + Below(10) : 1; polls > 0; --polls) {
      const auto got = world_.Receive("t", "g", command);
      if (!got.ok()) break;
      mine.insert(mine.end(), got->begin(), got->end());
    }
    if (mine.empty()) return;
    for (const Delivered& one : mine) ++messages_[ShardWorld::Body(one)].deliveries;
    Note(absl::StrCat(
        command.client.client_id, " gets ",
        absl::StrJoin(mine, " ", [](std::string* out, const Delivered& one) { out->append(ShardWorld::Body(one)); })));
    // The listeners of a push consumer begin together; a simple one goes through its answer.
    const auto kills = [&](const Delivered& one) { return messages_[ShardWorld::Body(one)].sort == Sort::kKills; };
    if (is_push_ && std::any_of(mine.begin(), mine.end(), kills)) return Die(life);
    std::map<std::string, bool> stopped;  // message groups that wait for one that failed
    for (const Delivered& one : mine) {
      const std::string body = ShardWorld::Body(one);
      const std::string group = body.substr(0, body.find('-'));
      Message& message = messages_[body];
      if (!group.empty() && stopped[group]) continue;
      if (message.done) return Problem(absl::StrCat(body, " came again though it was consumed"));
      if (message.sort == Sort::kKills) return Die(life);
      if (message.sort == Sort::kGood) {
        message.done = true;
        if (const absl::Status ended = world_.Ack("t", "g", one.receipt_handle); !ended.ok())
          return Problem(absl::StrCat(body, ": ", ended.ToString()));
      } else {
        stopped[group] = true;
        Note(absl::StrCat(body, " fails"));
        // Simple consumers often just leave it.
        if (is_push_ || Below(2) == 0) world_.Change("t", "g", one.receipt_handle, absl::Seconds(1)).IgnoreError();
      }
    }
  }

  void Die(int& life) {
    Note("dies of it");
    ++life;
  }

  void Finish() {
    for (int round = 0; round < 400 && problem_.empty(); ++round) {
      world_.scheduler.RunFor(absl::Seconds(12));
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
  bool is_push_ = false;
  int32_t max_attempts_ = 0;
  ShardWorld world_;
  int64_t sent_ = 0;
  std::map<int64_t, int> lives_;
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
