#ifndef FULMAR_TESTS_SIMULATION_MACHINE_H_
#define FULMAR_TESTS_SIMULATION_MACHINE_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/api/shard.h"
#include "services/broker/api/shard_options.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_async_writes.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"
#include "services/common/sim/sim_files.h"
#include "services/common/sim/sim_network.h"
#include "services/index/rows/group_index_testing.h"
#include "services/index/store/mem_kv.h"
#include "services/log/testing/slow_executor.h"
#include "services/offset/offset_core.h"
#include "services/registry/announcer.h"
#include "services/registry/route_table.h"
#include "tests/simulation/history.h"

namespace fulmar::simulation {

class Finder;
class Machine;

// Mistakes that no machine's files, clock or options can make.
struct Mistakes {
  bool claims_give_nothing = false, progress_is_dropped = false, new_homes_do_not_wait = false, copies_lack_rows = false;
  bool progress_is_cut_only_in_memory = false;  // at the ends of a shortened log
  bool finalizes_too_early = false;
  bool folders_share_an_id = false;  // a folder that was replaced has that of its successor
  bool lists_are_final = false;      // a process calls only the addresses that it had at its start
  bool callers_are_ignored = false;  // it does not ask a process that has called it from an unknown address
};

// What all machines share.
struct World {
  explicit World(uint64_t seed, absl::Duration ack_window)
      : random(seed), scheduler(clock, &random), network(scheduler, random), history(ack_window) {}

  sim::SimClock clock;
  sim::SeededRandom random;
  sim::SimScheduler scheduler;
  sim::SimNetwork network;
  History history;
  std::map<uint64_t, std::unique_ptr<Machine>> machines;
  absl::Time latest_wall = absl::InfinitePast();
  int64_t pace = 1;  // how many times as long as in a dense storm it takes until clients ask for something new, delayed messages are due, and something breaks
  uint32_t flipped_per_mille = 0;  // of the payloads between replicas: one bit of them
  uint32_t first_format_version = kNewestFormatVersion;
  bool may_go_back = false;  // to the older program, so nothing may be written that it cannot read
  bool may_migrate = false;  // for processes that start from now on
  Mistakes mistakes;

  // The latest time that any machine's clock has shown: a timer may be due by a clock that was set right since.
  absl::Time LatestWall();

  Machine* Find(uint64_t id) const {
    const auto found = machines.find(id);
    return found == machines.end() ? nullptr : found->second.get();
  }
  // Null: no machine has this address.
  Machine* At(const std::string& address) const;
};

// A machine's own clock: its wall clock may be wrong.
class MachineClock final : public common::Clock {
 public:
  explicit MachineClock(const sim::SimClock& world) : world_(world) {}
  absl::Time Now() const override { return Shown() + unseen_offset; }
  absl::Time Shown() const { return world_.Now() + wall_offset; }
  absl::Duration Steady() const override { return stands_still.value_or(world_.Steady()); }

  absl::Duration wall_offset;
  // For planted bugs: timers are early, leases never run out.
  absl::Duration unseen_offset;
  std::optional<absl::Duration> stands_still;

 private:
  const sim::SimClock& world_;
};

// Without its sizes, which nobody needs here, and which would cost a third of the time.
class SimIndex final : public index::MemKv {
 public:
  explicit SimIndex(const Mistakes& mistakes) : mistakes_(mistakes) {}
  Stats GetStats() const override { return {.healthy = true}; }
  std::unique_ptr<Import> BeginImport() override;
  std::optional<std::string> Get(std::string_view key) const override;
  std::unique_ptr<Iterator> Scan(std::string_view begin, std::string_view end) const override;

  std::string unreadable;  // reads of keys with this prefix fail; empty: none does

 private:
  bool Fails(std::string_view begin, std::string_view end) const;
  const Mistakes& mistakes_;
};

// One machine and the process on it, which runs one replica. The disk and the index on it survive the process.
class Machine {
 public:
  Machine(World& world, uint64_t id);
  virtual ~Machine();

  // A process begins.
  absl::Status Start();
  // It ends: by kill -9, or because the machine loses power.
  void Kill();
  void LosePower();
  // It is frozen, and goes on.
  void Pause();
  void Resume();
  // Its disk answers no write, for as long as this is so.
  void StallDisk(bool stalled);
  bool running() const { return threads_ != nullptr; }
  bool frozen() const { return running() && threads_->shard.paused(); }

  // A message of another replica came.
  virtual void Step(log::ReplicaMessage message) = 0;
  struct Report {
    bool serving = false;
    Term term;
    absl::Status fault;  // or other damage after which the process has to start again
    log::AppliedPoint applied;
    uint32_t format_version = kFirstFormatVersion;
  };
  virtual Report Ask() = 0;
  virtual const std::string& log_dir() const = 0;
  // Empty: it is a registry.
  virtual const std::string& log_name() const = 0;
  // `known` runs later, unless the process ends or has no log. Only a shard's log has an identity.
  using KnowLog = std::function<void(uint64_t identity, const log::ReplicaGroup& group)>;
  virtual void AskLog(KnowLog known) = 0;
  // Of the process that runs. Null without `lists`.
  Finder* finder() const { return finder_.get(); }

  const uint64_t id;
  std::string address;  // changes only while no process runs
  // Of the configuration, for the next start. Without them, a process reaches every machine by its id.
  struct Lists {
    std::map<uint64_t, std::string> replicas;
    std::vector<std::string> offsets, registries;
  };
  std::optional<Lists> lists;
  std::string durable_members;  // what its Finder has stored last
  sim::SimFiles files;
  std::unique_ptr<SimIndex> kv;
  MachineClock clock;
  log::WriteTime write_time;
  bool loses_large_messages = false;  // of those that it sends to other replicas
  // Its program knows only kOldestRunningFormat. It is today's code, and OffsetLink says that in its calls.
  bool is_older = false;

 protected:
  struct Threads {
    Threads(sim::SimScheduler& scheduler, common::Files& files, const log::WriteTime& write_time)
        : shard(scheduler, "shard"), writer(scheduler, "log-writer"), reader(scheduler, "cold-read"), disk(scheduler, "disk"), link(scheduler, "link"),
          slow_writer(writer, write_time, 1), slow_disk(disk, write_time, 2), async(files, slow_disk) {}
    std::array<sim::SimExecutor*, 5> all() { return {&shard, &writer, &reader, &disk, &link}; }
    sim::SimExecutor shard, writer, reader, disk, link;
    log::SlowExecutor slow_writer, slow_disk;
    sim::SimAsyncWrites async;
  };
  virtual absl::Status Open() = 0;
  virtual void Close() = 0;

  // To the other replicas of this one.
  class Transport final : public log::LogTransport {
   public:
    Transport(World& world, const Machine& machine) : world_(world), machine_(machine) {}
    void Send(log::ReplicaMessage message) override;

   private:
    World& world_;
    const Machine& machine_;
  };

  World& world_;
  sim::SeededRandom random_;
  Transport transport_;
  std::unique_ptr<Threads> threads_;

 private:
  void End();
  std::unique_ptr<Finder> finder_;
};

class OffsetMachine final : public Machine {
 public:
  OffsetMachine(World& world, uint64_t id, std::vector<uint64_t> voters);
  ~OffsetMachine() override { Kill(); }
  void Step(log::ReplicaMessage message) override { core_->Step(std::move(message)); }
  Report Ask() override;
  const std::string& log_dir() const override { return options_.log.dir; }
  const std::string& log_name() const override { return options_.log.shard_name; }
  void AskLog(KnowLog known) override;
  offset::OffsetCore& core() { return *core_; }
  // From now on, it waits to be filled if it starts empty.
  void ForgetFounders() { options_.log.voters.clear(); }

 private:
  absl::Status Open() override;
  void Close() override { core_.reset(); }
  offset::OffsetCoreOptions options_;
  std::unique_ptr<offset::OffsetCore> core_;
};

// A registry: what brokers tell it, in memory. With its process everything is gone.
class RegistryMachine final : public Machine {
 public:
  using Machine::Machine;
  ~RegistryMachine() override { Kill(); }
  void Step(log::ReplicaMessage) override {}
  Report Ask() override { return {.serving = true}; }
  const std::string& log_dir() const override { return no_dir_; }
  const std::string& log_name() const override { return no_dir_; }
  void AskLog(KnowLog) override {}

  // Announcements of one process come in the order in which it made them, as on a stream; false: something is missing between them.
  bool Announce(const registry::Announcement& announcement, uint64_t process, uint64_t number);
  // The machine that leads the shard, or the one that takes the topic's message groups. 0: it is not known.
  uint64_t LeaderOf(const std::string& shard) const;
  uint64_t HomeOf(const std::string& topic) const;

 private:
  absl::Status Open() override;
  void Close() override { table_.reset(); }
  const std::string no_dir_;
  std::unique_ptr<registry::RouteTable> table_;
  std::map<uint64_t, uint64_t> newest_;  // process -> number of its last announcement
};

class OffsetLink;

// Topics begin on the first shard; that of the message groups moves to the second one.
constexpr char kFirstShard[] = "shard-a", kSecondShard[] = "shard-b";

class BrokerMachine final : public Machine, private broker::ShardObserver {
 public:
  struct Others {
    std::vector<uint64_t> offsets, registries;
  };
  BrokerMachine(World& world, uint64_t id, std::string shard, std::vector<uint64_t> voters, Others others);
  ~BrokerMachine() override;
  void Step(log::ReplicaMessage message) override { shard_->Step(std::move(message)); }
  Report Ask() override;
  const std::string& log_dir() const override { return options.log.dir; }
  const std::string& log_name() const override { return options.name; }
  void AskLog(KnowLog known) override;
  broker::Shard& shard() { return *shard_; }
  bool HoldsLease() const { return running() && shard_->HoldsLease(); }

  broker::ShardOptions options;

 private:
  absl::Status Open() override;
  void Close() override;
  void OnUnexplained(std::string_view topic, std::string_view group, int64_t messages) override;
  const Others others_;
  std::unique_ptr<OffsetLink> offsets_;
  std::unique_ptr<broker::Shard> shard_;
  std::unique_ptr<registry::Announcer> announcer_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_MACHINE_H_
