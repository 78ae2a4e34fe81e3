// The part of Cluster in which the offset service returns with older data, or with none.
#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/status.h"
#include "tests/simulation/cluster.h"
#include "tests/simulation/offset_link.h"

namespace fulmar::simulation {
namespace {

constexpr int kMessages = 5;
constexpr absl::Duration kLongestUse = absl::Minutes(1);

std::string BodyIn(const std::string& topic, int number) { return absl::StrCat(topic, "-", number); }

}  // namespace

void Cluster::Run(absl::Duration time) { world_.scheduler.RunFor(time); }

void Cluster::SnapshotOffsets() {
  for (Machine* const machine : Offsets()) snapshots_[machine->id] = TakeSnapshot(machine->files, machine->log_dir());
}

void Cluster::StopOffsets() {
  for (Machine* const machine : Offsets()) machine->Kill();
  offsets_stay_down_ = true;
  Run(absl::Seconds(10));  // what was under way on the network is gone
  offsets_stay_down_ = false;
}

void Cluster::SetOffsetsBack(bool to_nothing) {
  StopOffsets();
  for (Machine* const machine : Offsets()) {
    FULMAR_CHECK(!machine->running(), "its disk and index are about to be replaced");
    ReturnTo(to_nothing ? Volume() : snapshots_[machine->id], machine->files, machine->log_dir());
    machine->kv = std::make_unique<SimIndex>(world_.mistakes);
  }
  world_.history.OffsetsAreSetBack();
  for (Machine* const machine : Offsets()) Restart(*machine);
}

// One message after the other, each until it is stored.
void Cluster::UseNewTopic(const std::string& name) {
  const auto until_done = [this, &name](const std::function<void(std::function<void(bool)>)>& step) {
    const absl::Duration end = world_.clock.Steady() + kLongestUse;
    while (world_.clock.Steady() < end) {
      const auto answer = std::make_shared<std::optional<bool>>();
      step([answer](bool done) { *answer = done; });
      world_.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10));
      if (answer->value_or(false)) return;
      Run(absl::Milliseconds(200));
    }
    world_.history.Problem(absl::StrCat("topic ", name, " cannot be used"));
  };
  until_done([&](auto done) {
    operator_->EnsureTopic({.name = name, .queues = 1, .shards = {kFirstShard}},
                           [done](const auto& topic) { done(topic.ok()); });
  });
  for (int number = 0; number < kMessages; ++number) {
    until_done([&](auto done) {
      BrokerMachine* const leader = Leader();
      if (leader == nullptr) return done(false);
      broker::MessageView view;
      const std::string body = BodyIn(name, number);
      view.type = static_cast<uint8_t>(Kind::kPlain);
      view.message_id = view.body = body;
      broker::SendCommand command{.client = {.client_id = "user"}, .topic = name, .type = view.type, .messages = {}};
      command.messages.push_back({.record = broker::EncodeMessageRecord(view), .message_id = body});
      leader->shard().Send(std::move(command),
                           [done](const auto& sent) { done(sent.ok() && sent->front().status.ok()); });
    });
  }
  used_topics_.push_back(name);
}

// Every topic has its own messages, and nothing else.
void Cluster::CheckUsedTopics() {
  for (const std::string& name : used_topics_) {
    std::set<std::string> got;
    const absl::Duration end = world_.clock.Steady() + kLongestUse;
    while (got.size() < kMessages && world_.clock.Steady() < end) {
      BrokerMachine* const leader = Leader();
      Run(absl::Milliseconds(200));
      if (leader == nullptr) continue;
      const auto answer = std::make_shared<std::optional<absl::StatusOr<std::vector<broker::Delivered>>>>();
      broker::ReceiveCommand command{.client = {.client_id = "auditor"}, .topic = name, .group = "auditors"};
      command.max_messages = 32;
      command.invisible_duration = absl::Minutes(5);
      command.wait = absl::Seconds(1);
      leader->shard().Receive(command, [answer](auto messages) { *answer = std::move(messages); });
      world_.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10));
      if (!answer->has_value() || !(*answer)->ok()) continue;
      broker::AckCommand acknowledge{.client = command.client, .topic = name, .group = command.group, .entries = {}};
      for (const broker::Delivered& one : ***answer) {
        got.emplace(broker::ParseMessageRecord(one.record.view())->body);
        acknowledge.entries.push_back({one.receipt_handle, ""});
      }
      leader->shard().Ack(std::move(acknowledge), [](const auto&) {});
    }
    std::set<std::string> wanted;
    for (int number = 0; number < kMessages; ++number) wanted.insert(BodyIn(name, number));
    if (got != wanted)
      world_.history.Problem(absl::StrCat("topic ", name, " has ", got.size(), " messages",
                                          got.empty() ? "" : absl::StrCat(", one of them ", *got.begin())));
  }
}

}  // namespace fulmar::simulation
