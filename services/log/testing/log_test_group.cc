#include "services/log/testing/log_test_group.h"

#include <algorithm>
#include <utility>

#include "services/common/base/status.h"

namespace fulmar::log {

LogGroup::LogGroup(uint64_t seed) : random(seed), options(SmallLog()), seed_(seed) {
  options.voters = {1, 2, 3};
}

void LogGroup::StartAll() {
  for (const uint64_t id : options.voters) Start(id);
}

void LogGroup::Start(uint64_t id) {
  const absl::Status started = TryStart(id);
  FULMAR_CHECK(started.ok(), started.ToString());
}

absl::Status LogGroup::TryStart(uint64_t id, AppliedPoint applied, std::vector<RecordingMachine::Record> records) {
  std::unique_ptr<Replica>& replica = replicas[id];
  if (replica == nullptr) replica = std::make_unique<Replica>(*this, id, seed_);
  LogOptions own = options;
  own.node_id = id;
  if (std::find(own.voters.begin(), own.voters.end(), id) == own.voters.end()) own.voters = {};
  replica->node = std::make_unique<LogNode>(files_of(id, replica->files), scheduler, random, own, &replica->transport);
  replica->node->far_segments = far_segments_of(id);
  replica->node->clock = clock_of_processes;
  replica->node->machine.records = std::move(records);
  replica->node->machine.copies_stores = copy_stores;
  replica->node->machine.format_version = format_version;
  if (absl::Status opened = replica->node->Open(applied); !opened.ok()) {
    replica->node.reset();
    return opened;
  }
  replica->node->OnShard([&] { replica->node->log().Start(); });
  return absl::OkStatus();
}

void LogGroup::Crash(uint64_t id) {
  replicas.at(id)->node.reset();
  replicas.at(id)->files.LosePower();
}

void LogGroup::Kill(uint64_t id) {
  replicas.at(id)->node.reset();
  replicas.at(id)->files.KillProcess();
}

void LogGroup::CutOff(uint64_t id) {
  for (const auto& [other, replica] : replicas) {
    network.Cut(id, other);
    network.Cut(other, id);
  }
}

void LogGroup::Deliver(uint64_t from, ReplicaMessage message) {
  if ((drop_store_chunks && message.store_chunk.copy != 0) || is_lost(from, message)) return;
  // As bytes on a wire: nothing is shared with the sender.
  for (ReplicaPayload& payload : message.payloads) payload.bytes = common::SharedBytes(std::string(payload.bytes.view()));
  message.store_chunk.rows = common::SharedBytes(std::string(message.store_chunk.rows.view()));
  const uint64_t to = message.to;
  network.Send(from, to, [this, to, message = std::move(message)] {
    const auto replica = replicas.find(to);
    if (replica == replicas.end() || replica->second->node == nullptr) return;
    LogNode& node = *replica->second->node;
    node.shard().Post([&node, message] { node.log().Step(message); });
  });
}

LogNode* LogGroup::Leader() {
  LogNode* leader = nullptr;
  Term term;
  for (const auto& [id, replica] : replicas) {
    if (replica->node == nullptr) continue;
    const LogStats stats = replica->node->Stats();
    if (!stats.leader || stats.term <= term) continue;
    term = stats.term;
    leader = replica->node.get();
  }
  return leader;
}

LogNode* LogGroup::AwaitLeader() {
  scheduler.RunUntil([this] { return Leader() != nullptr; }, absl::Seconds(60));
  return Leader();
}

}  // namespace fulmar::log
