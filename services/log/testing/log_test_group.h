#ifndef FULMAR_LOG_LOG_TEST_GROUP_H_
#define FULMAR_LOG_LOG_TEST_GROUP_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "services/common/sim/sim_network.h"
#include "services/log/testing/log_test_node.h"

namespace fulmar::log {

// Replicas of one log in a simulated world, joined by a network that loses, delays and reorders. Everything comes from one seed.
class LogGroup {
 public:
  explicit LogGroup(uint64_t seed);

  // A replica of `options.voters` begins to live, or one that will be told by a leader who takes part.
  void Start(uint64_t id);
  void StartAll();
  // `applied`, `records`: what the state machine had when its last life ended. Errors: as ReplicatedLog::Open.
  absl::Status TryStart(uint64_t id, AppliedPoint applied = {}, std::vector<RecordingMachine::Record> records = {});
  // Power loss, and kill -9.
  void Crash(uint64_t id);
  void Kill(uint64_t id);
  // In both directions, from everybody.
  void CutOff(uint64_t id);

  LogNode& Node(uint64_t id) { return *replicas.at(id)->node; }
  static uint64_t IdOf(const LogNode* node) { return node->options().node_id; }
  // The leader of the highest term; null when there is none.
  LogNode* Leader();
  LogNode* AwaitLeader();

  class Transport final : public LogTransport {
   public:
    Transport(LogGroup& group, uint64_t id) : group_(group), id_(id) {}
    void Send(ReplicaMessage message) override { group_.Deliver(id_, std::move(message)); }

   private:
    LogGroup& group_;
    const uint64_t id_;
  };
  struct Replica {
    Replica(LogGroup& group, uint64_t id, uint64_t seed) : files(seed + id), transport(group, id) {}
    sim::SimFiles files;
    Transport transport;
    std::unique_ptr<LogNode> node;  // null: no process runs
  };

  sim::SimClock clock;
  sim::SeededRandom random;
  sim::SimScheduler scheduler{clock, &random};
  sim::SimNetwork network{scheduler, random};
  LogOptions options;
  common::Clock* clock_of_processes = &clock;
  bool copy_stores = true;  // by replicas that begin to live from now on
  uint32_t format_version = kNewestFormatVersion;  // likewise
  bool drop_store_chunks = false;
  // Sees each message as it leaves, and may change it.
  std::function<bool(uint64_t from, ReplicaMessage& message)> is_lost = [](uint64_t, ReplicaMessage&) { return false; };
  // What a replica sees of its disk.
  std::function<common::Files&(uint64_t id, sim::SimFiles& disk)> files_of = [](uint64_t, sim::SimFiles& disk) -> common::Files& { return disk; };
  std::function<FarSegments*(uint64_t id)> far_segments_of = [](uint64_t) { return nullptr; };
  std::map<uint64_t, std::unique_ptr<Replica>> replicas;

 private:
  void Deliver(uint64_t from, ReplicaMessage message);

  const uint64_t seed_;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_LOG_TEST_GROUP_H_
