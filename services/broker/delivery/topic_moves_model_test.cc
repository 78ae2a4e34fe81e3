// Goal: a topic leaves a drained shard only when nothing is owed to anybody there, and then it does leave.
// Method: for each type of topic, each kind of producer sends each kind of message, and groups of each kind of consumer
// acknowledge, fail and give up at random. The model keeps what each group is owed, and is compared after each step.
// What is left at the end is settled kind by kind, in a random order, so that each kind is sometimes the last to hold
// the topic.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::TopicType;

enum class Producer { kOfficial, kClassic, kStream, kMirror };
enum Kind : uint8_t { kPlain = 1, kOrdered = 2, kDelayed = 3, kHalf = 4, kPriority = 6 };  // as SendCommand::type
enum class Verdict { kDone, kRetry, kDead };
// Each is a group, named after its kind of consumer. "both" has a classic member first, and receivers then.
// "late" connects only at the end.
const std::vector<std::string> kGroups = {"simple", "push", "pop", "stream", "classic", "both", "late"};
constexpr char kMarks[] = "FULMAR_REDRIVE";
constexpr absl::Duration kLongDelay = absl::Minutes(10), kLongRetry = absl::Minutes(20);
constexpr int32_t kLevelOfLongRetry = 15;

class MovesModel {
 public:
  MovesModel(uint64_t seed, TopicType type) : world_(seed), type_(type) {
    world_.options.route_lifetime = absl::Seconds(1);
    world_.options.transaction_max_checks = 1;
    world_.ask_producer = nullptr;
    world_.definitions.draining = true;
    // Half of the topics get their type only after they have taken everything.
    const TopicType first = type != TopicType::kPriority && Below(2) == 0 ? TopicType::kMixed : type;
    world_.definitions.EnsureTopic({.name = "t", .type = first, .queues = 2, .shards = {"shard-a"}},
                                   [](const auto&) {});
    for (const std::string& name : kGroups) DefineGroup(name);
    DefineGroup(kMarks);
  }

  void Run() {
    world_.Start();
    for (const std::string& group : kGroups) {
      if (group != "late") Consume(group, /*may_fail=*/false);
    }
    SendEverything();
    HandBackForReceivers();
    world_.definitions.topics["t"].type = type_;
    for (int step = 0; step < 30 && !testing::Test::HasFailure(); ++step) RandomStep();
    std::vector<std::function<void()>> endings = {[this] { Wait(kLongDelay); }, [this] { Wait(kLongRetry); },
                                                  [this] { EndTransactions(); },
                                                  [this] { Consume("late", /*may_fail=*/false); }};
    for (size_t i = endings.size(); i > 1; --i) std::swap(endings[i - 1], endings[Below(i)]);
    for (const auto& ending : endings) {
      ConsumeAll();
      ending();
    }
    ConsumeAll();
    for (const std::string& group : kGroups) {
      Wait(absl::Seconds(5));
      DismissAll(group);
    }
    Wait(absl::Seconds(10));
    EXPECT_EQ(Owed(), "");
    for (const auto& [name, topic] : world_.definitions.topics)
      EXPECT_TRUE(HasLeft(name)) << name << ": " << WaitsFor(name);
  }

  std::set<std::pair<Producer, Kind>> taken;
  int dead_letters = 0, retries = 0;

 private:
  size_t Below(size_t bound) { return world_.random.Next() % bound; }
  void DefineGroup(const std::string& name) {
    world_.definitions.EnsureGroup({.name = name,
                                    .order = index::DeliveryOrder::kConcurrent,
                                    .retry = {.max_attempts = 1000, .delays = {absl::Seconds(20)}}},
                                   [](const auto&) {});
  }

  // ---- the model

  bool HasLeft(const std::string& name) const {
    const auto topic = world_.definitions.topics.find(name);
    return topic != world_.definitions.topics.end() && topic->second.shards == std::vector<std::string>{"shard-b"} &&
           topic->second.closed.empty();
  }
  std::string WaitsFor(const std::string& name) {
    const auto state = world_.Ask<TopicState>([&](auto done) { world_.shard->DescribeTopic(name, done); });
    return state.ok() ? state->waits_for : state.status().ToString();
  }
  std::string Owed() const {
    std::string text;
    for (const auto& [body, id] : halves_) absl::StrAppend(&text, body, " is open. ");
    for (const auto& [group, bodies] : owed_) {
      if (!bodies.empty()) absl::StrAppend(&text, group, " lacks ", absl::StrJoin(bodies, " "), ". ");
    }
    return text;
  }
  void Owe(const std::string& body) {
    for (const std::string& group : kGroups) owed_[group].insert(body);
  }
  void Compare() {
    ASSERT_EQ(HasLeft("t") ? Owed() : "", "") << "the topic has left";
    for (const auto& [group, letters] : dead_) ASSERT_TRUE(letters == 0 || !HasLeft("%DLQ%" + group)) << group;
  }

  // As the offset service does with each topic of a drained shard, also with those that the shard makes meanwhile.
  void CloseTopics() {
    for (auto [name, topic] : std::map(world_.definitions.topics)) {
      if (topic.shards == std::vector<std::string>{"shard-b"}) continue;
      topic.shards = {"shard-b"};
      if (topic.closed.empty()) topic.closed = {{.shard = "shard-a", .ends = {}}};
      world_.definitions.UpdateTopic(topic, [](const auto&) {});
    }
  }
  void Wait(absl::Duration time) {
    CloseTopics();
    world_.scheduler.RunFor(time);
    Compare();
  }
  void RandomStep() {
    if (const size_t choice = Below(10); choice < 7) {
      Consume(kGroups[Below(kGroups.size() - 1)], /*may_fail=*/true);
    } else if (choice == 7) {
      world_.Stop();
      world_.Start();
    } else if (choice == 8 && !halves_.empty()) {
      EndTransaction(halves_.begin()->first);
    }
    Wait(absl::Seconds(Below(8)));
  }

  // ---- producers

  void SendEverything() {
    for (const Producer producer : {Producer::kOfficial, Producer::kClassic, Producer::kStream, Producer::kMirror}) {
      for (const Kind kind : {kPlain, kOrdered, kDelayed, kHalf, kPriority}) {
        const bool can =
            producer == Producer::kMirror ? kind <= kOrdered : producer != Producer::kStream || kind != kHalf;
        if (can) Send(producer, kind);
      }
    }
  }
  void Send(Producer producer, Kind kind) {
    const std::string body = absl::StrCat("kind", static_cast<int>(kind), "-producer", static_cast<int>(producer));
    SendCommand command = kind == kOrdered ? ShardWorld::MakeFifo("t", {body}) : ShardWorld::MakeSend("t", {body}, "");
    command.type = kind;
    command.is_classic = producer == Producer::kClassic;
    command.are_copies = producer == Producer::kMirror;
    if (command.is_classic) command.producer_group = "producers";
    if (producer == Producer::kStream) command.chain = std::make_shared<SendChain>();
    if (kind == kDelayed) {
      const absl::Duration delay = Below(2) == 0 ? kLongDelay : absl::Seconds(20);
      command.messages.front().delivery_ms = absl::ToUnixMillis(world_.clock.Now() + delay);
    }
    const auto sent =
        world_.Ask<std::vector<SendOutcome>>([&](auto done) { world_.shard->Send(std::move(command), done); });
    if (!sent.ok() || !sent->front().status.ok()) return;  // not for this type of topic
    taken.insert({producer, kind});
    if (kind == kHalf) {
      halves_[body] = sent->front().transaction_id;
    } else {
      Owe(body);
    }
  }
  void EndTransaction(std::string body) {
    const Resolution end = Below(3) == 0 ? Resolution::kRollback : Resolution::kCommit;
    ASSERT_EQ(world_.Do([&](auto done) { world_.shard->ResolveTransaction(halves_[body], end, done); }),
              absl::OkStatus());
    halves_.erase(body);
    if (end == Resolution::kCommit) Owe(body);
  }
  void EndTransactions() {
    while (!halves_.empty() && !testing::Test::HasFailure()) EndTransaction(halves_.begin()->first);
  }

  // ---- consumers

  // Until only messages that are not due and those of "late" are left.
  void ConsumeAll() {
    for (int round = 0; round < 3; ++round) {
      for (const std::string& group : kGroups) {
        if (group != "late" || late_has_come_) Consume(group, /*may_fail=*/false);
      }
      Wait(absl::Seconds(25));
    }
  }
  void Consume(const std::string& group, bool may_fail) {
    late_has_come_ = late_has_come_ || group == "late";
    if (group == "classic") {
      Pull("t", may_fail);
      if (world_.definitions.topics.contains("%RETRY%classic")) Pull("%RETRY%classic", may_fail);
    } else {
      while (Receive(group, may_fail) && !may_fail) {
      }
    }
    Compare();
  }
  Verdict Judge(bool may_fail) { return may_fail ? static_cast<Verdict>(Below(3)) : Verdict::kDone; }
  void Note(const std::string& group, const Delivered& message, Verdict verdict) {
    if (verdict != Verdict::kRetry) owed_[group].erase(ShardWorld::Body(message));
    retries += verdict == Verdict::kRetry ? 1 : 0;
    dead_letters += verdict == Verdict::kDead ? 1 : 0;
    dead_[group] += verdict == Verdict::kDead ? 1 : 0;
  }

  // Returns whether it got something.
  bool Receive(const std::string& group, bool may_fail) {
    if (HasLeft("t")) return false;  // no route leads here
    ReceiveCommand command;
    command.client.client_id = group;
    command.max_messages = 4;
    command.auto_renew = group == "push";
    command.reports_failures = group == "pop";
    command.stream = group == "stream" ? 1 : 0;
    const auto got = world_.Receive("t", group, command);
    if (!got.ok()) return false;
    for (const Delivered& message : *got) {
      const Verdict verdict = Judge(may_fail);
      EXPECT_EQ(
          group == "stream" ? SettleOnStream(*got->front().source, message, verdict) : Settle(group, message, verdict),
          absl::OkStatus());
      Note(group, message, verdict);
    }
    return true;
  }
  absl::Status Settle(const std::string& group, const Delivered& message, Verdict verdict) {
    if (verdict == Verdict::kDone) return world_.Ack("t", group, message.receipt_handle);
    if (verdict == Verdict::kDead) return world_.Forward("t", group, message.receipt_handle);
    const ChangeInvisibleCommand again{.client = {.client_id = group},
                                       .topic = "t",
                                       .group = group,
                                       .receipt_handle = message.receipt_handle,
                                       .invisible_duration = absl::Seconds(20),
                                       .has_failed = group == "pop"};
    return world_.Ask<std::string>([&](auto done) { world_.shard->ChangeInvisible(again, done); }).status();
  }
  absl::Status SettleOnStream(const HandleSource& source, const Delivered& message, Verdict verdict) {
    using Action = SettleCommand::Action;
    const HandleRun run{.queue = message.queue,
                        .offset = message.offset,
                        .attempt = message.attempt,
                        .serial = message.serial,
                        .count = 1};
    const SettleCommand command{.stream = {.client = {.client_id = "stream"}, .topic = "t", .group = "stream", .id = 1},
                                .action = verdict == Verdict::kDone    ? Action::kDone
                                          : verdict == Verdict::kRetry ? Action::kRetry
                                                                       : Action::kDeadLetter,
                                .handle = EncodeBatchHandle(source, {run})};
    return world_.Ask<std::vector<BatchRange>>([&](auto done) { world_.shard->Settle(command, done); }).status();
  }

  // A classic member reads by offset, and hands back what fails.
  void Pull(const std::string& topic, bool may_fail) {
    const ClientRef member{.client_id = "classic"};
    for (int32_t queue = 0; queue < world_.definitions.topics[topic].queues && !HasLeft(topic); ++queue) {
      int64_t& offset = pulled_[{topic, queue}];
      const PullCommand pull{.client = member, .topic = topic, .group = "classic", .queue = queue, .offset = offset};
      const auto got = world_.Ask<PullOutcome>([&](auto done) { world_.shard->Pull(pull, done); });
      ASSERT_EQ(got.status(), absl::OkStatus());
      for (const Delivered& message : got->messages) {
        const Verdict verdict = Judge(may_fail);
        const FailedMessage failed{.client = member,
                                   .group = "classic",
                                   .topic = "t",
                                   .position = message.position,
                                   .delay_level = verdict == Verdict::kDead ? -1 : 0};
        if (verdict != Verdict::kDone) {
          ASSERT_EQ(world_.Do([&](auto done) { world_.shard->SendBack(failed, done); }), absl::OkStatus());
        }
        Note("classic", message, verdict);
      }
      offset = got->next_offset;
      ASSERT_EQ(
          world_.Do([&](auto done) { world_.shard->UpdateOffset(member, topic, "classic", queue, offset, done); }),
          absl::OkStatus());
    }
  }

  // Its retry lies in another topic, but receivers get it only through "t".
  void HandBackForReceivers() {
    const ClientRef member{.client_id = "both"};
    for (int32_t queue = 0; queue < world_.definitions.topics["t"].queues; ++queue) {
      const PullCommand pull{.client = member, .topic = "t", .group = "both", .queue = queue, .max_messages = 1};
      const auto got = world_.Ask<PullOutcome>([&](auto done) { world_.shard->Pull(pull, done); });
      if (!got.ok() || got->messages.empty()) continue;
      const FailedMessage failed{.client = member,
                                 .group = "both",
                                 .topic = "t",
                                 .position = got->messages[0].position,
                                 .delay_level = kLevelOfLongRetry};
      ASSERT_EQ(world_.Do([&](auto done) { world_.shard->SendBack(failed, done); }), absl::OkStatus());
      ASSERT_EQ(world_.Do([&](auto done) { world_.shard->UpdateOffset(member, "t", "both", queue, 1, done); }),
                absl::OkStatus());
    }
  }

  void DismissAll(const std::string& group) {
    RetryLettersCommand preview{.letters = {group, kMarks}, .max_messages = 1000, .is_preview = true};
    const auto found = world_.Ask<RetriedLetters>([&](auto done) { world_.shard->RetryDeadLetters(preview, done); });
    ASSERT_EQ(found.status(), absl::OkStatus());
    EXPECT_EQ(std::ssize(found->results), dead_[group]) << group;
    for (const RetriedLetter& one : found->results) {
      Compare();
      const LetterPlace place{one.letter.queue, one.letter.offset};
      ASSERT_EQ(world_.Do([&](auto done) { world_.shard->MarkRetried(preview.letters, {place}, done); }),
                absl::OkStatus());
      --dead_[group];
    }
  }

  ShardWorld world_;
  const TopicType type_;
  std::map<std::string, std::set<std::string>> owed_;  // by group; delayed messages too
  std::map<std::string, std::string> halves_;          // transaction ids, by body
  std::map<std::string, int> dead_;                    // by group: neither sent again nor dismissed
  std::map<std::pair<std::string, int32_t>, int64_t> pulled_;
  bool late_has_come_ = false;
};

class TopicMovesModelTest : public testing::TestWithParam<TopicType> {};

TEST_P(TopicMovesModelTest, ATopicLeavesExactlyWhenNothingIsHeldForIt) {
  const common::LogCapture quiet;
  std::set<std::pair<Producer, Kind>> taken;
  int dead_letters = 0, retries = 0;
  for (uint64_t round = 0; round < 6 && !HasFailure(); ++round) {
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed(), ", round ", round));
    MovesModel model(sim::TestSeed() + round, GetParam());
    model.Run();
    taken.merge(model.taken);
    dead_letters += model.dead_letters;
    retries += model.retries;
  }
  for (const Kind kind : {kPlain, kOrdered, kDelayed, kHalf})
    EXPECT_TRUE(taken.contains({Producer::kClassic, kind})) << +kind;
  EXPECT_GT(dead_letters, 0);
  EXPECT_GT(retries, 0);
}

INSTANTIATE_TEST_SUITE_P(Types, TopicMovesModelTest,
                         testing::Values(TopicType::kNormal, TopicType::kFifo, TopicType::kDelay,
                                         TopicType::kTransaction, TopicType::kPriority, TopicType::kMixed));

}  // namespace
}  // namespace fulmar::broker
