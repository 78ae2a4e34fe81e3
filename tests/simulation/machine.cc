#include "tests/simulation/machine.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/api/audits.h"
#include "services/common/base/status.h"
#include "services/index/rows/keys.h"
#include "tests/simulation/call.h"
#include "tests/simulation/finder.h"
#include "tests/simulation/offset_link.h"

namespace fulmar::simulation {

absl::Time World::LatestWall() {
  for (const auto& [id, machine] : machines) latest_wall = std::max(latest_wall, machine->clock.Shown());
  return latest_wall;
}

Machine* World::At(const std::string& address) const {
  for (const auto& [id, machine] : machines)
    if (machine->address == address) return machine.get();
  return nullptr;
}

namespace {

// Heartbeats are most of what happens in an hour: where everything takes its time, elections do, too.
absl::Duration TickOf(const World& world) { return absl::Milliseconds(world.pace > 1 ? 500 : 100); }

absl::Status FaultOf(const log::LogStats& log, const index::KvStore& kv) {
  return !log.fault.ok() ? log.fault : log.beyond_repair ? log.damage : kv.damage();
}

// One row of a hundred is forgotten.
class LossyImport final : public index::KvStore::Import {
 public:
  explicit LossyImport(std::unique_ptr<Import> import) : import_(std::move(import)) {}
  absl::Status Add(std::string_view key, std::string_view value) override {
    return ++rows_ % 100 == 0 ? absl::OkStatus() : import_->Add(key, value);
  }
  absl::Status Finish() override { return import_->Finish(); }

 private:
  const std::unique_ptr<Import> import_;
  int64_t rows_ = 0;
};

}  // namespace

std::unique_ptr<index::KvStore::Import> SimIndex::BeginImport() {
  std::unique_ptr<Import> import = index::MemKv::BeginImport();
  if (mistakes_.copies_lack_rows) return std::make_unique<LossyImport>(std::move(import));
  return import;
}

Machine::Machine(World& world, uint64_t machine_id)
    : id(machine_id),
      address(absl::StrCat("machine-", machine_id, ":1")),
      files(world.random.Next()),
      kv(std::make_unique<SimIndex>(world.mistakes)),
      clock(world.clock),
      world_(world),
      random_(world.random.Next()),
      transport_(world, *this) {}

Machine::~Machine() = default;

void Machine::Transport::Send(log::ReplicaMessage message) {
  // Another process at that address refuses the message.
  if (machine_.finder() != nullptr && machine_.finder()->ReplicaAt(message.to) != world_.Find(message.to)) return;
  const auto is_large = [](const log::ReplicaPayload& payload) { return payload.bytes.size() > 1400; };
  if (machine_.loses_large_messages && std::ranges::any_of(message.payloads, is_large)) return;
  // As bytes on a wire: nothing is shared with the sender.
  const auto carry = [this](common::SharedBytes& carried) {
    std::string bytes(carried.view());
    if (world_.flipped_per_mille > 0 && !bytes.empty() && world_.random.Next() % 1000 < world_.flipped_per_mille)
      bytes[world_.random.Next() % bytes.size()] ^= static_cast<char>(1 << world_.random.Next() % 8);
    carried = common::SharedBytes(std::move(bytes));
  };
  for (log::ReplicaPayload& payload : message.payloads) carry(payload.bytes);
  if (message.store_chunk.copy != 0) carry(message.store_chunk.rows);
  const uint64_t to = message.to;
  world_.network.Send(machine_.id, to, [&world = world_, to, message = std::move(message)] {
    Machine* const machine = world.Find(to);
    if (machine != nullptr && machine->running()) machine->Step(message);
  });
}

absl::Status Machine::Start() {
  FULMAR_CHECK(!running());
  if (!kv->damage().ok()) kv = std::make_unique<SimIndex>(world_.mistakes);
  threads_ = std::make_unique<Threads>(world_.scheduler, files, write_time);
  if (lists.has_value()) finder_ = std::make_unique<Finder>(world_, *this, threads_->link);
  absl::Status opened = Open();
  if (opened.ok() && finder_ != nullptr) finder_->Start();
  if (!opened.ok()) End();
  return opened;
}

void Machine::End() {
  if (threads_ == nullptr) return;
  for (sim::SimExecutor* const thread : threads_->all()) thread->Stop();
  Close();
  finder_.reset();
  threads_.reset();
}

void Machine::Kill() {
  End();
  files.KillProcess();
  kv->Crash(random_.Next() % (kv->UnflushedBatches() + 1));
}

void Machine::LosePower() {
  End();
  files.LosePower();
  kv->Crash(0);
}

void Machine::Pause() {
  for (sim::SimExecutor* const thread : threads_->all()) thread->Pause();
}

void Machine::Resume() {
  for (sim::SimExecutor* const thread : threads_->all()) thread->Resume();
}

void Machine::StallDisk(bool stalled) {
  for (sim::SimExecutor* const thread : {&threads_->writer, &threads_->disk}) {
    if (stalled) {
      thread->Pause();
    } else {
      thread->Resume();
    }
  }
}

// ---- offset service

OffsetMachine::OffsetMachine(World& world, uint64_t id, std::vector<uint64_t> voters) : Machine(world, id) {
  options_.first_format_version = world.first_format_version;
  options_.log.dir = "/offset";
  options_.log.shard_name = "offset";
  options_.log.node_id = id;
  options_.log.voters = std::move(voters);
  options_.log.segment_bytes = 64 << 10;
  options_.log.cache_bytes = 32 << 10;
  options_.log.tick_interval = TickOf(world);
  options_.log.scrub_interval = world.pace * absl::Seconds(5);
}

absl::Status OffsetMachine::Open() {
  options_.log.may_migrate = world_.may_migrate;
  FULMAR_ASSIGN_OR_RETURN(core_, offset::OffsetCore::Open(options_, {{.files = files,
                                                                     .clock = clock,
                                                                     .random = random_,
                                                                     .shard = threads_->shard,
                                                                     .writer = threads_->slow_writer,
                                                                     .reader = threads_->reader,
                                                                     .transport = &transport_},
                                                                     *kv}));
  core_->Start();
  return absl::OkStatus();
}

Machine::Report OffsetMachine::Ask() {
  std::optional<offset::OffsetStatus> status;
  core_->GetStatus([&](offset::OffsetStatus answer) { status = std::move(answer); });
  FULMAR_CHECK(world_.scheduler.RunUntil([&] { return status.has_value(); }, absl::Seconds(1)));
  return {status->serving, status->log.term, FaultOf(status->log, *kv), index::ReadApplied(*kv), core_->format_version()};
}

void OffsetMachine::AskLog(KnowLog known) {
  core_->Replicas([known = std::move(known)](const absl::StatusOr<log::ReplicaGroup>& group) {
    if (group.ok()) known(0, *group);
  });
}

// ---- registry

absl::Status RegistryMachine::Open() {
  table_ = std::make_unique<registry::RouteTable>(clock);
  newest_.clear();
  return absl::OkStatus();
}

bool RegistryMachine::Announce(const registry::Announcement& announcement, uint64_t process, uint64_t number) {
  uint64_t& newest = newest_[process];
  if (number <= newest) return true;
  if (!announcement.full && number != newest + 1) return false;
  newest = number;
  table_->Announce(announcement);
  return true;
}

uint64_t RegistryMachine::LeaderOf(const std::string& shard) const {
  const std::optional<registry::BrokerView> leader = table_->LeaderOf(shard);
  return leader.has_value() ? leader->replica : 0;
}

uint64_t RegistryMachine::HomeOf(const std::string& topic) const {
  const std::optional<index::TopicDefinition> known = table_->FindTopic(topic);
  return known.has_value() ? LeaderOf(index::HomeOf(*known, 0)) : 0;
}

namespace {

// One registry over the network. The stream of one process ends when something was lost; the next announcement is whole.
class SimAnnounceSink final : public registry::AnnounceSink {
 public:
  SimAnnounceSink(World& world, common::Executor& executor, uint64_t self, uint64_t registry)
      : world_(world), executor_(executor), self_(self), registry_(registry), process_(world.random.Next()) {}
  bool TakeFresh() override { return std::exchange(*fresh_, false); }
  void Send(const registry::Announcement& announcement) override {
    const Finder* const finder = world_.Find(self_)->finder();
    if (finder != nullptr && !finder->AnnouncesTo(registry_)) return void(*fresh_ = true);
    Call<bool>(
        world_, executor_, alive_, self_, registry_, absl::Seconds(1),
        [announcement, process = process_, number = ++number_](Machine& machine, index::Done<bool> answer) {
          std::move(answer)(static_cast<RegistryMachine&>(machine).Announce(announcement, process, number));
        },
        [fresh = fresh_](const absl::StatusOr<bool>& taken) {
          if (!taken.value_or(false)) *fresh = true;
        });
  }
  void Leave(const std::string&, uint64_t, uint64_t) override {}

 private:
  World& world_;
  common::Executor& executor_;
  const uint64_t self_, registry_, process_;
  uint64_t number_ = 0;
  const std::shared_ptr<bool> fresh_ = std::make_shared<bool>(true);
  const std::shared_ptr<const bool> alive_ = std::make_shared<const bool>(true);
};

}  // namespace

// ---- broker

BrokerMachine::BrokerMachine(World& world, uint64_t id, std::string shard, std::vector<uint64_t> voters, Others others)
    : Machine(world, id), others_(std::move(others)) {
  broker::audits_are_on = true;
  options.name = std::move(shard);
  options.index_block_offsets = index::kTestBlockOffsets;
  options.log.dir = "/data/log";
  options.log.node_id = id;
  options.log.voters = std::move(voters);
  options.log.segment_bytes = 64 << 10;
  options.log.cache_bytes = 32 << 10;
  options.log.max_message_bytes = 32 << 10;
  options.log.tick_interval = TickOf(world);
  options.log.scrub_interval = world.pace * absl::Seconds(5);
  options.min_invisible = absl::Milliseconds(100);
  options.index_flush_interval = absl::Milliseconds(500);
  options.start_grace = absl::Seconds(1);
  options.retention_time = absl::Seconds(90);
  options.retention_check_interval = absl::Seconds(5);
  options.route_lifetime = absl::Seconds(2);
  if (id % 2 == 1) options.progress_copy_interval = absl::Seconds(3) * world.pace;  // as with object storage
}

BrokerMachine::~BrokerMachine() { Kill(); }

void BrokerMachine::OnUnexplained(std::string_view topic, std::string_view group, int64_t messages) {
  world_.history.Problem(absl::StrCat("the balance of ", group, " in ", topic, " is off by ", messages));
}

absl::Status BrokerMachine::Open() {
  options.log.may_migrate = world_.may_migrate;
  offsets_ = std::make_unique<OffsetLink>(world_, id, threads_->link, [this] { return finder() == nullptr ? others_.offsets : finder()->Offsets(); });
  FULMAR_ASSIGN_OR_RETURN(shard_, broker::Shard::Open(options, {{.files = files,
                                                                .clock = clock,
                                                                .random = random_,
                                                                .shard = threads_->shard,
                                                                .writer = threads_->slow_writer,
                                                                .reader = threads_->reader,
                                                                .transport = &transport_,
                                                                .async = &threads_->async},
                                                                *kv,
                                                                *offsets_,
                                                                *offsets_,
                                                                this}));
  shard_->Start();
  std::vector<std::unique_ptr<registry::AnnounceSink>> sinks;
  for (const uint64_t registry : others_.registries) sinks.push_back(std::make_unique<SimAnnounceSink>(world_, threads_->link, id, registry));
  const auto ask_state = [this](absl::AnyInvocable<void(registry::Announcer::State) &&> answer) {
    shard_->Status([answer = std::move(answer)](absl::StatusOr<broker::ShardStatus> status) mutable {
      std::move(answer)({.term = static_cast<uint64_t>(status->log.term.value), .leader = status->log.leader, .serving = status->serving, .log = status->log_identity});
    });
  };
  // As often as a process looks at its own shard: that is when it tells of a change.
  const registry::Announcer::Options announcing{.shard = options.name, .replica = id, .endpoint = {.host = absl::StrCat("machine-", id)}, .period = std::min(world_.pace * absl::Milliseconds(500), absl::Seconds(2))};
  announcer_ = std::make_unique<registry::Announcer>(announcing, threads_->link, ask_state, *offsets_, std::move(sinks));
  announcer_->Start();
  return absl::OkStatus();
}

void BrokerMachine::Close() {
  announcer_.reset();
  shard_.reset();
  offsets_.reset();
}

void BrokerMachine::AskLog(KnowLog known) {
  shard_->Status([known = std::move(known)](const absl::StatusOr<broker::ShardStatus>& status) {
    if (status.ok()) known(status->log_identity, status->replicas);
  });
}

Machine::Report BrokerMachine::Ask() {
  std::optional<broker::ShardStatus> status;
  shard_->Status([&](absl::StatusOr<broker::ShardStatus> answer) { status = *std::move(answer); });
  FULMAR_CHECK(world_.scheduler.RunUntil([&] { return status.has_value(); }, absl::Seconds(1)));
  return {status->serving, status->log.term, FaultOf(status->log, *kv), index::ReadApplied(*kv), status->format_version};
}

}  // namespace fulmar::simulation
