// Random lives of one consumer group whose members differ: other filters, push and simple consumers, clients that take
// no large messages. They fail, die with messages in their hands and come back under another id, and so does the
// server. Whatever happens, each message that some member takes is consumed by one that does, or is a dead letter after
// as many tries as the group allows; and message groups stay in order.
//
// Long run and replay as in shard_model_test.cc: FULMAR_MODEL_STEPS, FULMAR_SEED.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// What must be found.
enum class MembersFault { kNone, kForgottenFilters, kNoOrder };

constexpr char kSharedTopic[] = "t";
constexpr uint64_t kLarge = 5000;
constexpr int kMostTries = 10000;  // no dead letters: the model does not know all that makes one

class MembersRun {
 public:
  MembersRun(uint64_t seed, MembersFault fault)
      : random_(seed), in_order_(fault != MembersFault::kForgottenFilters && Below(3) > 0), world_(seed) {
    const bool keeps_order = in_order_ && fault != MembersFault::kNoOrder;
    world_.definitions.topics[kSharedTopic] = {
        .name = kSharedTopic, .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
    world_.definitions.groups["g"] = {
        .name = "g",
        .version = 50,
        .order = keeps_order ? index::DeliveryOrder::kFifo : index::DeliveryOrder::kConcurrent,
        .retry = {.max_attempts = kMostTries, .delays = {absl::Seconds(1)}}};
    if (fault == MembersFault::kForgottenFilters) world_.options.filter_memory = absl::ZeroDuration();
    world_.options.log.tick_interval = absl::Minutes(10);
    for (const char* tags : {"a", "a || b", "b || c"}) {
      members_.push_back({.tags = tags, .push = Below(3) > 0, .max_bytes = Below(3) == 0 ? kLarge : 0});
    }
    members_[0].max_bytes = 0;
    members_[2].max_bytes = 0;  // so that each tag has a member that takes all sizes
    world_.Start();
    for (Member& member : members_) Ask(member);
  }

  void Run(int steps) {
    for (int step = 0; step < steps && problem_.empty(); ++step) Step();
    Finish();
  }
  std::string problem() const {
    return problem_.empty() ? "" : absl::StrCat(problem_, "\n", absl::StrJoin(history_, "\n"));
  }

 private:
  struct Member {
    std::string tags;
    bool push = false;
    uint64_t max_bytes = 0;
    int life = 0;
    int64_t asked_ms = 0;
    int64_t absent_until_ms = 0;
  };
  struct Message {
    std::string group, body;
    char tag = 'a';
    bool done = false;
    size_t member = 0;  // who had it last, in which of its lives, by which handle
    int life = 0;
    std::string handle;
    int64_t until_ms = 0;  // of the delivery; a push consumer's is renewed
    int tries = 0;         // deliveries in which it was the first open message of its group: others do not count
    bool tried = false;    // the last one did
    int restarts = 0;      // of the server, while it was out behind an open message
  };

  int64_t Below(int64_t bound) { return static_cast<int64_t>(random_.Next() % static_cast<uint64_t>(bound)); }
  int64_t NowMs() const { return absl::ToInt64Milliseconds(world_.clock.Steady()); }
  bool ForgetsFilters() const { return world_.options.filter_memory == absl::ZeroDuration(); }
  void Problem(std::string what) {
    if (problem_.empty()) problem_ = std::move(what);
  }
  void Note(std::string_view what) {
    history_.push_back(absl::StrCat(NowMs(), " ", what));
    if (history_.size() > 60) history_.erase(history_.begin());
  }
  ClientRef RefOf(const Member& member) const {
    return {.client_id = absl::StrCat("member ", member.tags, " life ", member.life)};
  }
  static bool Takes(const Member& member, const Message& message) {
    return member.tags.find(message.tag) != std::string::npos &&
           (member.max_bytes == 0 || message.body.size() < member.max_bytes);
  }
  // Nobody else may have it.
  bool IsOut(const Message& message) const {
    const Member& member = members_[message.member];
    if (message.done || message.handle.empty()) return false;
    return message.until_ms > NowMs() || (member.push && message.life == member.life && message.until_ms == 0);
  }

  void Step() {
    Member& member = members_[static_cast<size_t>(Below(3))];
    const int64_t choice = Below(100);
    if (choice < 25)
      Send();
    else if (choice < 50)
      Ask(member);
    else if (choice < 80)
      UseOne();
    else if (choice < 93)
      Pass(1 + Below(choice < 90 ? 2000 : 15000));
    else if (choice < 97)
      Die(member);
    else if (choice < 98 && !ForgetsFilters())  // the jumps of the clock would end invisible times
      Restart();
  }

  void Send() {
    if (std::count_if(messages_.begin(), messages_.end(), [](const Message& message) { return !message.done; }) > 60)
      return;
    Message message;
    message.group = absl::StrCat("k", Below(4));
    message.tag = static_cast<char>('a' + Below(4));  // nobody takes d
    message.body =
        absl::StrCat(message.group, "-", messages_.size(), "-", Below(5) == 0 ? std::string(kLarge, '.') : "");
    SendCommand command = ShardWorld::MakeFifo(kSharedTopic, {message.body});
    MessageView view = *ParseMessageRecord(command.messages[0].record);
    const std::string tag(1, message.tag);
    view.tag = tag;
    view.tag_hash = command.messages[0].tag_hash = TagHash(tag);
    command.messages[0].record = EncodeMessageRecord(view);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world_.shard->Send(std::move(command), [&](auto result) { sent = std::move(result); });
    if (!world_.Await(sent).ok()) return Problem("a send was refused");
    Note(absl::StrCat("send ", messages_.size(), " of ", message.group, " with tag ", tag,
                      message.body.size() > kLarge ? ", large" : ""));
    message.done = message.tag == 'd';
    messages_.push_back(std::move(message));
  }

  void Ask(Member& member) {
    if (member.absent_until_ms > NowMs()) return;
    member.asked_ms = NowMs();
    ReceiveCommand command;
    command.client = RefOf(member);
    command.filter = *Filter::Parse(FilterKind::kTag, member.tags);
    command.auto_renew = member.push;
    command.max_bytes = member.max_bytes;
    command.max_messages = static_cast<int32_t>(1 + Below(8));
    command.invisible_duration = member.push ? absl::ZeroDuration() : absl::Seconds(20);
    const auto got = world_.Receive(kSharedTopic, "g", command);
    if (!got.ok()) return;
    BuryDead();
    std::map<std::string, int> of_group;
    for (const Delivered& delivered : *got) {
      const std::string body = ShardWorld::Body(delivered);
      const auto number = static_cast<size_t>(std::stoi(body.substr(body.find('-') + 1)));
      Message& message = messages_[number];
      Note(absl::StrCat(RefOf(member).client_id, " gets ", number, " of ", message.group));
      if (!Takes(member, message)) return Problem(absl::StrCat(number, " came to a member that does not take it"));
      if (message.done) return Problem(absl::StrCat(number, " came again though it was consumed"));
      if (IsOut(message)) return Problem(absl::StrCat(number, " is with another member"));
      if (++of_group[message.group] > 1 && member.push && in_order_)
        return Problem(absl::StrCat("a push consumer got two messages of ", message.group, " at once"));
      CheckOrder(number, *got);
      message.member = static_cast<size_t>(&member - members_.data());
      message.life = member.life;
      message.handle = delivered.receipt_handle;
      message.until_ms = member.push ? 0 : NowMs() + 20'000;
      message.tried = false;
      message.restarts = 0;
    }
    CountTries();
  }

  void CountTries() {
    std::map<std::string, bool> seen;
    for (size_t i = 0; i < messages_.size(); ++i) {
      Message& message = messages_[i];
      if (message.done || (in_order_ && std::exchange(seen[message.group], true))) continue;
      if (message.handle.empty() || std::exchange(message.tried, true)) continue;
      ++message.tries;
    }
  }

  void BuryDead() {
    if (std::exchange(dead_, world_.counts.dead_lettered) == world_.counts.dead_lettered) return;
    for (const std::string& body : world_.Drain("%DLQ%g", "undertaker")) {
      const auto number = static_cast<size_t>(std::stoi(body.substr(body.find('-') + 1)));
      Note(absl::StrCat(number, " is a dead letter"));
      if (messages_[number].tries < kMostTries)
        Problem(absl::StrCat(number, " is a dead letter after ", messages_[number].tries, " tries"));
      messages_[number].done = true;
    }
    CountTries();
  }

  // All before it in its group are over, or come with it.
  void CheckOrder(size_t number, const std::vector<Delivered>& answer) {
    for (size_t i = 0; i < number && in_order_; ++i) {
      const Message& before = messages_[i];
      if (before.done || before.group != messages_[number].group) continue;
      const bool with_it = std::any_of(answer.begin(), answer.end(),
                                       [&](const Delivered& other) { return ShardWorld::Body(other) == before.body; });
      if (!with_it) return Problem(absl::StrCat(number, " came before ", i, ", which is open"));
    }
  }

  // Members are done with some of their messages, or give them back. Where there is an order, in that of each group.
  void UseOne() {
    std::map<std::string, size_t> first;
    for (size_t i = 0; i < messages_.size(); ++i) {
      if (!messages_[i].done) first.try_emplace(in_order_ ? messages_[i].group : messages_[i].body, i);
    }
    for (const auto& [group, i] : first) {
      Message& message = messages_[i];
      const Member& member = members_[message.member];
      if (!IsOut(message) || message.life != member.life || Below(2) == 0) continue;
      if (member.push && Below(4) == 0) {
        Note(absl::StrCat("give back ", i));
        if (!world_.Change(kSharedTopic, "g", message.handle, absl::Seconds(2)).ok())
          return Problem(absl::StrCat(i, " could not be given back"));
        message.handle.clear();
      } else {
        Note(absl::StrCat("acknowledge ", i));
        message.done = world_.Ack(kSharedTopic, "g", message.handle).ok();
        // Nobody knows what a leader in between has delivered, so a message that followed an open one may come again.
        if (!message.done && message.restarts < 2) return Problem(absl::StrCat(i, " could not be acknowledged"));
        if (!message.done) message.handle.clear();
      }
    }
    CountTries();
  }

  // Members with a stream call at least now and then; each asks within the time for which its filter is remembered.
  void Pass(int64_t ms) {
    for (const int64_t end = NowMs() + ms; NowMs() < end && problem_.empty();) {
      for (Member& member : members_) {
        if (member.absent_until_ms > NowMs()) continue;
        world_.shard->TouchClient(RefOf(member), "g");
        if (NowMs() - member.asked_ms > 15'000) Ask(member);
      }
      // For the planted fault, a filter also returns too late for what was skipped.
      if (ForgetsFilters()) world_.clock_ahead += absl::Hours(25);
      world_.scheduler.RunFor(absl::Milliseconds(std::min<int64_t>(5000, end - NowMs())));
    }
  }

  // Comes back within a minute and a half, as another client.
  void Die(Member& member) {
    // Not before it has asked again, or its filter would be forgotten.
    if (member.absent_until_ms > NowMs() || member.asked_ms < member.absent_until_ms) return;
    Note(absl::StrCat(RefOf(member).client_id, " dies"));
    ++member.life;
    member.absent_until_ms = NowMs() + Below(90'000);
  }

  void Restart() {
    world_.scheduler.RunFor(absl::Seconds(1));  // what is known is written by then
    Note("the server restarts");
    world_.Kill();
    world_.Start();
    // Handles stay good, but a push consumer that shows no attempt id loses its messages to others after a while.
    std::map<std::string, bool> has_open;
    for (Message& message : messages_) {
      if (message.until_ms == 0) message.until_ms = NowMs();
      if (in_order_ && !message.done && std::exchange(has_open[message.group], true)) ++message.restarts;
    }
    for (Member& member : members_) Ask(member);  // they are connected again within seconds
  }

  void Finish() {
    for (int round = 0; round < 400 && problem_.empty(); ++round) {
      Pass(1000);
      for (Member& member : members_) Ask(member);
      for (int i = 0; i < 8; ++i) UseOne();
      BuryDead();
      if (std::all_of(messages_.begin(), messages_.end(), [](const Message& message) { return message.done; })) return;
    }
    for (size_t i = 0; i < messages_.size(); ++i) {
      if (!messages_[i].done)
        Problem(absl::StrCat(i, " with tag ", std::string(1, messages_[i].tag), " was never consumed"));
    }
  }

  sim::SeededRandom random_;
  const bool in_order_;
  common::LogCapture quiet_;
  ShardWorld world_;
  std::vector<Member> members_;
  std::vector<Message> messages_;
  std::vector<std::string> history_;
  std::string problem_;
  uint64_t dead_ = 0;
};

// The seed of the first run with a problem, and what it was.
std::string FindProblem(int64_t steps, MembersFault fault) {
  constexpr int kStepsOfOneRun = 400;
  for (uint64_t seed = sim::TestSeed(); steps > 0; ++seed, steps -= kStepsOfOneRun) {
    MembersRun run(seed, fault);
    run.Run(kStepsOfOneRun);
    if (!run.problem().empty()) return absl::StrCat("FULMAR_SEED=", seed, ": ", run.problem());
  }
  return "";
}

TEST(ShardMembersModelTest, WhateverSomeMemberTakesIsConsumedInOrder) {
  int64_t steps = 12'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }
  EXPECT_EQ(FindProblem(steps, MembersFault::kNone), "");
}

// Goal: the model can find what it is there for.
class MembersFaultTest : public testing::TestWithParam<MembersFault> {};
TEST_P(MembersFaultTest, IsFound) {
  const std::string problem = FindProblem(40'000, GetParam());
  EXPECT_NE(problem, "");
  std::cerr << "found: " << problem.substr(0, problem.find('\n')) << "\n";
}
INSTANTIATE_TEST_SUITE_P(ShardModel, MembersFaultTest,
                         testing::Values(MembersFault::kForgottenFilters, MembersFault::kNoOrder));

}  // namespace
}  // namespace fulmar::broker
