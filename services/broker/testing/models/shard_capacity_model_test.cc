// What a full topic does, against a model that says which messages must be gone and who had not consumed them; over
// kills, and with indexes that are made anew from the log.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/common/system/random.h"

namespace fulmar::broker {
namespace {

using index::Overflow;

// What must be in the topic. Knows nothing of logs, cursors or records: only messages in the order in which they were
// sent.
class CapacityModel {
 public:
  CapacityModel(size_t limit, Overflow overflow, int queues, std::vector<std::string> groups)
      : limit_(limit),
        overflow_(overflow),
        groups_(std::move(groups)),
        used_(static_cast<size_t>(queues)),
        begin_(static_cast<size_t>(queues)) {}

  bool HasRoom(size_t messages) const { return Open() + messages <= limit_; }
  void Stored(const std::string& body, const SendOutcome& at) {
    messages_.push_back({.body = body, .queue = at.queue, .offset = at.offset});
  }
  void NotStored(size_t messages) {
    dropped_ += messages;
    dropped_of_groups_ += messages * groups_.size();
  }
  void Consumed(const std::string& group, const std::string& body) {
    for (Message& message : messages_) {
      if (message.body != body) continue;
      message.done.insert(group);
      used_[static_cast<size_t>(message.queue)] = ++last_use_;
    }
  }
  void ForgetUses() { std::fill(used_.begin(), used_.end(), 0); }

  // Removes what is too much, if the policy does that.
  void Settle() {
    if (overflow_ != Overflow::kDropOldest && overflow_ != Overflow::kDropIdle) return;
    while (Open() > limit_) {
      const auto victim = std::min_element(messages_.begin(), messages_.end(),
                                           [this](const Message& a, const Message& b) { return Rank(a) < Rank(b); });
      const auto queue = victim->queue;
      const auto last = victim->offset;
      begin_[static_cast<size_t>(queue)] = last + 1;
      std::erase_if(messages_, [&](const Message& message) {
        if (message.queue != queue || message.offset > last) return false;
        dropped_ += IsOpen(message) ? 1 : 0;
        dropped_of_groups_ += groups_.size() - message.done.size();
        return true;
      });
    }
  }

  std::set<std::string> OpenFor(const std::string& group) const {
    std::set<std::string> open;
    for (const Message& message : messages_) {
      if (!message.done.contains(group)) open.insert(message.body);
    }
    return open;
  }
  int64_t begin(int32_t queue) const { return begin_[static_cast<size_t>(queue)]; }
  uint64_t dropped() const { return dropped_; }
  uint64_t dropped_of_groups() const { return dropped_of_groups_; }

 private:
  struct Message {
    std::string body;
    int32_t queue = 0;
    int64_t offset = 0;
    std::set<std::string> done;
  };
  bool IsOpen(const Message& message) const { return message.done.size() < groups_.size(); }
  // Open ones first; then, for drop-idle, those of the queue that was consumed least recently; then the oldest.
  std::tuple<bool, int64_t, const Message*> Rank(const Message& message) const {
    return {!IsOpen(message), overflow_ == Overflow::kDropIdle ? used_[static_cast<size_t>(message.queue)] : 0,
            &message};
  }
  // In each queue, what the group that is furthest behind has not consumed.
  size_t Open() const {
    std::map<int32_t, std::map<std::string, size_t>> open;
    for (const Message& message : messages_) {
      for (const std::string& group : groups_) open[message.queue][group] += message.done.contains(group) ? 0 : 1;
    }
    size_t sum = 0;
    for (const auto& [queue, of_groups] : open) {
      sum += std::max_element(of_groups.begin(), of_groups.end(), [](const auto& a, const auto& b) {
               return a.second < b.second;
             })->second;
    }
    return sum;
  }

  const size_t limit_;
  const Overflow overflow_;
  const std::vector<std::string> groups_;
  std::vector<Message> messages_;
  std::vector<int64_t> used_, begin_;
  int64_t last_use_ = 0;
  uint64_t dropped_ = 0, dropped_of_groups_ = 0;
};

class CapacityRun {
 public:
  explicit CapacityRun(uint64_t seed)
      : world_(seed),
        overflow_(static_cast<Overflow>(1 + Below(5))),
        queues_(1 + static_cast<int32_t>(Below(3))),
        limit_(6 + Below(20)),
        groups_(Below(2) == 0 ? std::vector<std::string>{"a"} : std::vector<std::string>{"a", "b"}),
        model_(limit_, overflow_, queues_, groups_) {
    world_.options.progress_flush_interval = absl::ZeroDuration();
    world_.options.log.segment_bytes = 64 << 10;
    world_.definitions.topics["t"] = {.name = "t",
                                      .topic_id = 7,
                                      .version = 1,
                                      .queues = queues_,
                                      .capacity = {.messages = limit_, .bytes = 0, .overflow = overflow_}};
  }

  void Run(int steps) {
    world_.Start();
    // So that each group has its place in each queue.
    for (int32_t i = 0; i < queues_; ++i) Send(1);
    world_.scheduler.RunFor(absl::Milliseconds(1100));
    for (const std::string& group : groups_) {
      while (Consume(group, 1) > 0) {
      }
    }
    for (int step = 0; step < steps && !testing::Test::HasFailure(); ++step) {
      SCOPED_TRACE(absl::StrCat("step ", step, ", policy ", static_cast<int>(overflow_), ", limit ", limit_,
                                ", queues ", queues_));
      const uint64_t what = Below(20);
      if (what < 11) {
        Send(1 + Below(3));
      } else if (what < 18) {
        Consume(groups_[Below(groups_.size())],
                overflow_ == Overflow::kDropIdle ? 1 : 1 + static_cast<int32_t>(Below(5)));
      } else {
        KillAndStart(/*new_index=*/what == 19);
      }
      Check();
    }
    CheckWhatIsLeft();
  }

 private:
  uint64_t Below(uint64_t end) { return common::RandomBelow(world_.random, end); }
  void Settle() {
    world_.scheduler.RunFor(absl::Milliseconds(300));
    model_.Settle();
  }

  void Send(size_t messages) {
    std::vector<std::string> bodies;
    for (size_t i = 0; i < messages; ++i) bodies.push_back(absl::StrCat("m", ++sent_));
    SendCommand command = ShardWorld::MakeSend("t", bodies, "");
    command.remaining = absl::Seconds(1);
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
    const bool room = model_.HasRoom(messages);
    world_.shard->Send(std::move(command), [&](auto result) { answer = std::move(result); });
    const auto outcomes = world_.Await(answer);
    if (!room && (overflow_ == Overflow::kReject || overflow_ == Overflow::kSlowDown)) {
      EXPECT_EQ(V2CodeOf(outcomes.status()), 42900) << outcomes.status();
      return;
    }
    ASSERT_TRUE(outcomes.ok()) << outcomes.status();
    if (!room && overflow_ == Overflow::kDropNewest) return model_.NotStored(messages);
    for (size_t i = 0; i < messages; ++i) model_.Stored(bodies[i], (*outcomes)[i]);
    // Else the next command may come before what is too much has gone. After a kill it goes later; but who was idle is
    // forgotten then.
    if (overflow_ == Overflow::kDropIdle || Below(3) > 0) return Settle();
    KillAndStart(/*new_index=*/false);
  }

  size_t Consume(const std::string& group, int32_t messages) {
    ReceiveCommand command;
    command.max_messages = messages;
    const auto received = world_.Receive("t", group, std::move(command));
    if (!received.ok()) return 0;
    for (const Delivered& delivered : *received) {
      if (sent_ > 10 && Below(8) == 0) continue;  // it comes again
      EXPECT_TRUE(world_.Ack("t", group, delivered.receipt_handle).ok());
      model_.Consumed(group, ShardWorld::Body(delivered));
    }
    world_.scheduler.RunFor(absl::Milliseconds(1100));  // the use of queues is looked at each second
    return received->size();
  }

  void KillAndStart(bool new_index) {
    world_.Kill();
    if (new_index) world_.kv = std::make_unique<index::MemKv>();
    const uint64_t before = model_.dropped(), of_groups_before = model_.dropped_of_groups();
    world_.Start();
    world_.scheduler.RunFor(absl::Milliseconds(2500));
    model_.Settle();
    model_.ForgetUses();
    // What goes at the moment of the kill is counted by the next leader, then as lost, if the last one did not; or by
    // both.
    const uint64_t dropped = world_.counts.dropped - dropped_base_;
    const uint64_t of_groups = world_.counts.dropped_of_groups - groups_base_ + world_.counts.lost - lost_base_;
    EXPECT_GE(dropped, before);
    EXPECT_LE(dropped, model_.dropped());
    EXPECT_GE(of_groups, model_.dropped_of_groups());
    EXPECT_LE(of_groups, 2 * model_.dropped_of_groups() - of_groups_before);
    dropped_base_ = world_.counts.dropped - model_.dropped();
    groups_base_ = world_.counts.dropped_of_groups - model_.dropped_of_groups();
    lost_base_ = world_.counts.lost;
  }

  std::vector<QueueState> Queues() {
    std::optional<absl::StatusOr<TopicState>> answer;
    world_.shard->DescribeTopic("t", [&](auto result) { answer = std::move(result); });
    const auto state = world_.Await(answer);
    EXPECT_TRUE(state.ok()) << state.status();
    return state.ok() ? state->queues : std::vector<QueueState>();
  }

  void Check() {
    for (const QueueState& queue : Queues())
      EXPECT_EQ(queue.min_offset, model_.begin(queue.queue)) << "queue " << queue.queue;
    EXPECT_EQ(world_.counts.dropped - dropped_base_, model_.dropped());
    EXPECT_EQ(world_.counts.dropped_of_groups - groups_base_, model_.dropped_of_groups());
    EXPECT_EQ(world_.counts.lost, lost_base_);
  }

  // Every group gets all that it has not consumed and that was not dropped, and nothing else.
  void CheckWhatIsLeft() {
    world_.scheduler.RunFor(absl::Minutes(2));
    for (const std::string& group : groups_) {
      const std::vector<std::string> drained = world_.Drain("t", group);
      EXPECT_EQ(std::set<std::string>(drained.begin(), drained.end()), model_.OpenFor(group)) << "group " << group;
    }
  }

  common::LogCapture quiet_;
  ShardWorld world_;
  const Overflow overflow_;
  const int32_t queues_;
  const uint64_t limit_;
  const std::vector<std::string> groups_;
  CapacityModel model_;
  int sent_ = 0;
  uint64_t dropped_base_ = 0, groups_base_ = 0, lost_base_ = 0;
};

// Replay: FULMAR_SEED=<seed>.
TEST(ShardCapacityModelTest, ExactlyTheMessagesGoThatThePolicyNamesAndEachIsCounted) {
  for (uint64_t run = 0; run < 60 && !HasFailure(); ++run) {
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed(), ", run ", run));
    CapacityRun(sim::TestSeed() + run).Run(60);
  }
}

}  // namespace
}  // namespace fulmar::broker
