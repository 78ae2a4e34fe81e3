#include "tests/simulation/cluster.h"

#include <algorithm>
#include <cerrno>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/channels/channel_rows_testing.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"
#include "tests/simulation/offset_link.h"

namespace fulmar::simulation {
namespace {

constexpr absl::Duration kFlushInterval = absl::Milliseconds(100);
// The interval, and some for the way of the acknowledgements.
const absl::Duration kAckWindow = kFlushInterval + absl::Milliseconds(50);
const std::vector<std::string> kGroups = {"billing", "search"};
const std::vector<std::string> kAllGroups = {"billing", "search", MixedGroup::kGroup};
constexpr uint64_t kFirstClient = 10000, kFirstStranger = 7001;

// But for the newest, which may be the open one, and what lies ready behind it.
std::vector<std::string> ClosedSegments(Machine& machine) {
  const std::string dir = log::SegmentsDir(machine.log_dir());
  std::vector<std::string> names = machine.files.List(dir).value_or(std::vector<std::string>());
  std::erase_if(names, [](const std::string& name) { return !log::ParseSegmentName(name).has_value(); });
  std::sort(names.begin(), names.end());
  if (!names.empty()) names.pop_back();
  for (std::string& name : names) name = absl::StrCat(dir, "/", name);
  return names;
}

}  // namespace

Cluster::Cluster(uint64_t seed, int64_t pace, std::optional<uint32_t> format_version) : world_(seed, kAckWindow), clients_executor_(world_.scheduler, "clients") {
  world_.pace = pace;
  world_.first_format_version = format_version.value_or(Below(2) == 0 ? kOldestRunningFormat : kNewestFormatVersion);  // a storm finalises an upgrade
  for (const uint64_t id : offsets_) world_.machines[id] = std::make_unique<OffsetMachine>(world_, id, offsets_);
  for (const uint64_t id : registries_) world_.machines[id] = std::make_unique<RegistryMachine>(world_, id);
  for (const uint64_t id : brokers_) world_.machines[id] = std::make_unique<BrokerMachine>(world_, id, kFirstShard, brokers_, BrokerMachine::Others{offsets_, registries_});
  for (const uint64_t id : second_shard_) world_.machines[id] = std::make_unique<BrokerMachine>(world_, id, kSecondShard, second_shard_, BrokerMachine::Others{offsets_, registries_});
  world_.may_go_back = world_.first_format_version == kOldestRunningFormat;
  for (const auto& [id, machine] : world_.machines) machine->is_older = world_.may_go_back && Below(2) == 0;
  for (const auto& [id, machine] : world_.machines) GiveLists(*machine);
}

Cluster::~Cluster() {
  producers_.clear();
  consumers_.clear();
  consumers_elsewhere_.clear();
  mixed_.reset();
  operator_.reset();
  clients_executor_.Stop();
  world_.machines.clear();
  channels_.reset();
}

std::vector<BrokerMachine*> Cluster::Brokers() {
  std::vector<BrokerMachine*> brokers;
  for (const uint64_t id : brokers_) brokers.push_back(static_cast<BrokerMachine*>(world_.Find(id)));
  return brokers;
}

std::vector<Machine*> Cluster::Offsets() {
  std::vector<Machine*> machines;
  for (const uint64_t id : offsets_) machines.push_back(world_.Find(id));
  return machines;
}

void Cluster::Start() {
  for (const auto& [id, machine] : world_.machines) {
    const absl::Status started = machine->Start();
    FULMAR_CHECK(started.ok(), started.ToString());
  }
  // The operator makes what the clients use.
  operator_ = std::make_unique<OffsetLink>(world_, kFirstClient - 1, clients_executor_, [this] { return offsets_; });
  const auto make = [&](auto call) {
    for (bool made = false; !made;) {
      bool answered = false;
      call([&](const auto& result) {
        answered = true;
        made = result.ok();
      });
      FULMAR_CHECK(world_.scheduler.RunUntil([&] { return answered; }, absl::Minutes(1)));
    }
  };
  for (const Kind kind : kKinds) {
    const int32_t queues = kind == Kind::kPriority ? 10 : 2;
    make([&](auto done) {
      operator_->EnsureTopic({.name = TopicOf(kind), .type = static_cast<index::TopicType>(kind), .queues = queues, .shards = {kFirstShard}}, std::move(done));
    });
  }
  for (const std::string& group : kAllGroups)
    make([&](auto done) { operator_->EnsureGroup({.name = group, .retry = {.max_attempts = 10000, .delays = {}}}, std::move(done)); });

  uint64_t id = kFirstClient;
  for (const Kind kind : {Kind::kPlain, Kind::kPlain, Kind::kOrdered, Kind::kOrdered, Kind::kDelayed, Kind::kTransaction, Kind::kPriority})
    producers_.push_back(std::make_unique<Producer>(world_, clients_executor_, id++, registries_, kind));
  for (const std::string& group : kGroups)
    for (const Kind kind : {Kind::kPlain, Kind::kPlain, Kind::kOrdered, Kind::kDelayed, Kind::kTransaction, Kind::kPriority})
      consumers_.push_back(std::make_unique<Consumer>(world_, clients_executor_, id++, registries_, Assigned{group, kind, kFirstShard, brokers_}));
  for (const std::string& group : kGroups)
    consumers_elsewhere_.push_back(std::make_unique<Consumer>(world_, clients_executor_, id++, registries_, Assigned{group, Kind::kOrdered, kSecondShard, second_shard_}));
  for (const auto& producer : producers_) producer->Start();
  for (const auto& consumer : consumers_) consumer->Start();
  mixed_ = std::make_unique<MixedGroup>(world_, clients_executor_, id, registries_, MixedGroup::Replicas{brokers_, second_shard_});
  mixed_->Start();
  if (!has_channels_) return;
  make([&](auto done) { operator_->EnsureTopic({.name = ChannelGroup::kTopic, .type = index::TopicType::kLite, .queues = 2, .shards = {kFirstShard}}, std::move(done)); });
  make([&](auto done) {
    operator_->EnsureGroup({.name = ChannelGroup::kGroup, .retry = {.max_attempts = 10000, .delays = {}}, .channels = index::ChannelMode::kExclusive}, std::move(done));
  });
  channels_ = std::make_unique<ChannelGroup>(world_, clients_executor_, id + 100, registries_);
  channels_->Start();
}

// ---- the storm

void Cluster::Storm(absl::Duration length) {
  const absl::Duration begin = world_.clock.Steady(), end = begin + length;
  const absl::Duration move = begin + length * static_cast<double>(Below(80)) / 100;
  // In every second storm, and before the topic moves.
  const absl::Duration set_back = Below(2) == 0 ? begin + (move - begin) * static_cast<double>(Below(100)) / 100 : absl::InfiniteDuration();
  SnapshotOffsets();
  const absl::Duration upgrade = begin + length * static_cast<double>(Below(80)) / 100;
  absl::Duration old_folder = Below(3) == 0 ? begin + length * static_cast<double>(Below(100)) / 100 : absl::InfiniteDuration();
  while (world_.clock.Steady() < end) {
    RunWatched(world_.pace * absl::Milliseconds(100 + Below(1500)));
    if (world_.clock.Steady() >= set_back && !moving_ && set_back_ == 0) SetBackInStorm();
    if (world_.clock.Steady() >= move && !std::exchange(moving_, true)) MoveOrdered();
    if (world_.clock.Steady() >= upgrade && !finalizing_) UpgradeNext();
    if (world_.clock.Steady() >= old_folder) {
      old_folder = absl::InfiniteDuration();
      BringBackOldFolder();
    }
    RestartFaulted();
    Strike();
    if (Below(20) == 0) SickenForAWhile();
    if (Below(15) == 0) RunShort();
    if (Below(6) == 0) FlipBitInRecord();
    if (Below(12) == 0) DamageAnIndex();
    if (Below(25) == 0) AttachForeignFolder();
    if (Below(10) == 0) MoveMachine();
    // The snapshots are those of the first replicas.
    if (Below(20) == 0 && (set_back == absl::InfiniteDuration() || set_back_ > 0 || moving_)) BeginToReplaceOffset();
    GoOnReplacingOffset();
  }
}

void Cluster::Later(absl::Duration most, std::function<void()> task) {
  clients_executor_.After(absl::Milliseconds(50 + Below(static_cast<uint64_t>(absl::ToInt64Milliseconds(most)))), std::move(task));
}

void Cluster::Restart(Machine& machine) {
  if (machine.running()) return;
  if (offsets_stay_down_ && std::count(offsets_.begin(), offsets_.end(), machine.id) > 0) return;
  if (world_.may_go_back) machine.is_older = !upgrading_ && Below(2) == 0;
  machine.files.SetCapacity(std::nullopt);
  // Faults that were ordered may strike now; whoever runs a service starts it again.
  absl::Status started = machine.Start();
  for (int i = 0; i < 10 && !started.ok(); ++i) started = machine.Start();
  if (machine.id == damaged_ && absl::IsDataLoss(started)) return;  // another one takes its place
  if (!started.ok()) world_.history.Problem(absl::StrCat("replica ", machine.id, " does not start: ", started.ToString()));
}

// What an operator does with a replica whose disk failed.
void Cluster::RestartFaulted() {
  for (const auto& [id, machine] : world_.machines) {
    if (!machine->running() || machine->frozen()) continue;
    const Machine::Report report = machine->Ask();
    if (report.format_version > kOldestRunningFormat && (world_.may_go_back || machine->is_older))
      world_.history.Problem(absl::StrCat("replica ", id, " has a format version that the older program cannot read"));
    if (report.fault.ok()) continue;
    CheckIsNoShortage(id, report.fault);
    if (Below(2) == 0) {
      machine->Kill();
    } else {
      machine->LosePower();
    }
    Restart(*machine);
  }
}

void Cluster::Strike() {
  ++strikes_;
  std::vector<Machine*> all;
  for (const auto& [id, machine] : world_.machines) all.push_back(machine.get());
  Machine& machine = *all[Below(all.size())];
  const uint64_t id = machine.id;
  const auto again = [this, id](void (*then)(Machine&)) {
    return [this, id, then] {
      Machine* const still = world_.Find(id);
      if (still != nullptr) then(*still);
    };
  };
  const bool usable = machine.running() && !machine.frozen();
  switch (Below(18)) {
    case 0:
    case 1:
    case 2:
      if (!usable) break;
      if (Below(2) == 0) {
        machine.Kill();
      } else {
        machine.LosePower();
      }
      Later(absl::Seconds(4), [this, id] {
        if (Machine* const still = world_.Find(id)) Restart(*still);
      });
      break;
    case 3:
    case 4:
      if (!usable) break;
      machine.Pause();
      Later(absl::Seconds(5), again([](Machine& still) {
              if (still.frozen()) still.Resume();
            }));
      break;
    case 5:
      if (!usable) break;
      machine.StallDisk(true);
      Later(absl::Seconds(2), again([](Machine& still) {
              if (still.running() && !still.frozen()) still.StallDisk(false);
            }));
      break;
    case 6:
    case 7: {  // cut off, or in one direction only, from all or from some
      const uint64_t how = Below(3);
      for (const auto& [other, ignored] : world_.machines) {
        if (Below(4) == 0) continue;
        if (how != 0) world_.network.Cut(id, other);
        if (how != 1) world_.network.Cut(other, id);
      }
      Later(absl::Seconds(8), [this] { world_.network.Heal(); });
      break;
    }
    case 8:
      world_.network.weather.lost_per_mille = static_cast<uint32_t>(Below(100));
      world_.network.weather.doubled_per_mille = static_cast<uint32_t>(Below(50));
      world_.network.weather.late_per_mille = static_cast<uint32_t>(Below(50));
      world_.flipped_per_mille = static_cast<uint32_t>(Below(50));
      Later(absl::Seconds(10), [this] {
        world_.network.weather = {};
        world_.flipped_per_mille = 0;
      });
      break;
    case 9: {
      constexpr sim::FileOp kOps[] = {sim::FileOp::kWrite, sim::FileOp::kSync, sim::FileOp::kSyncDir, sim::FileOp::kRename};
      if (usable) machine.files.FailNth(kOps[Below(4)], 1 + static_cast<int>(Below(20)), "", Below(2) == 0 ? ENOSPC : EIO);
      break;
    }
    case 10:
      machine.files.SetCapacity(machine.files.UsedBytes() + Below(64 << 10));
      Later(absl::Seconds(4), again([](Machine& still) { still.files.SetCapacity(std::nullopt); }));
      break;
    case 11:
      world_.LatestWall();
      machine.clock.wall_offset = absl::Milliseconds(Below(20000)) - absl::Seconds(10);
      break;
    case 12:
      HandOver();
      break;
    case 13:
      if (Below(3) == 0) ReplaceMember();
      break;
    case 14:
      FlipBit();
      break;
    case 15:
      FreezeInElection();
      break;
    case 16:
      FillDisks();
      break;
    case 17:
      // In a slow storm the shard is silent for more than 30 s at times. Then the stranger may take its name, as docs/replication.md says.
      if (stranger_ == 0 && world_.pace == 1) StartStranger();
      break;
  }
}

// At no moment two replicas may believe that nobody else leads.
void Cluster::RunWatched(absl::Duration time) {
  world_.scheduler.RunUntil(
      [this] {
        const auto holders = std::count_if(brokers_.begin(), brokers_.end(), [this](uint64_t id) {
          const auto* const broker = static_cast<BrokerMachine*>(world_.Find(id));
          return broker != nullptr && broker->HoldsLease();
        });
        if (holders > 1) world_.history.Problem("two replicas hold a lease");
        return false;
      },
      time);
}

// The leader stands still until others are about to elect one, is heard for a moment, and is then cut off.
void Cluster::FreezeInElection() {
  BrokerMachine* const leader = Leader();
  if (leader == nullptr) return;
  leader->Pause();
  Later(absl::Seconds(3), [this, id = leader->id] {
    Machine* const still = world_.Find(id);
    if (still == nullptr || !still->frozen()) return;
    still->Resume();
    Later(absl::Milliseconds(200), [this, id] {
      for (const auto& [other, ignored] : world_.machines) {
        world_.network.Cut(id, other);
        world_.network.Cut(other, id);
      }
      Later(absl::Seconds(4), [this] { world_.network.Heal(); });
    });
  });
}

// Of some machines at the same time, perhaps of all.
void Cluster::FillDisks() {
  for (const auto& [id, machine] : world_.machines) {
    if (Below(2) == 0) continue;
    machine->files.SetCapacity(machine->files.UsedBytes() + Below(64 << 10));
    Later(absl::Seconds(8), [this, id = id] {
      if (Machine* const still = world_.Find(id)) still->files.SetCapacity(std::nullopt);
    });
  }
}

// A broker of another cluster that was given the addresses of this one, and has a shard of the same name.
void Cluster::StartStranger() {
  stranger_ = kFirstStranger + strangers_++;
  world_.machines[stranger_] = std::make_unique<BrokerMachine>(world_, stranger_, kFirstShard, std::vector<uint64_t>{stranger_}, BrokerMachine::Others{offsets_, registries_});
  GiveLists(*world_.Find(stranger_));
  Restart(*world_.Find(stranger_));
  Later(absl::Seconds(15), [this] { RemoveStranger(); });
}

void Cluster::RemoveStranger() {
  if (stranger_ == 0) return;
  world_.LatestWall();
  world_.machines.erase(std::exchange(stranger_, 0));
}

void Cluster::CalmForAMoment() {
  MendAll();
  for (const auto& [id, machine] : world_.machines) machine->files.ForgetFaults();
  RestartFaulted();
  AwaitCalm("a leader serves", absl::Seconds(60), [this] { return Leader() != nullptr; });
  Run(absl::Seconds(3));
  // That leader may have been about to step down for what was mended, and the next one has the progress only when it serves.
  AwaitCalm("a leader still serves", absl::Seconds(60), [this] { return Leader() != nullptr; });
}

// The offset service returns as it was when the storm began or with nothing, or it is restored once or twice. It gets everything back from leaders that live on;
// so for a moment nothing else breaks.
void Cluster::SetBackInStorm() {
  CalmForAMoment();
  const uint64_t how = Below(4);
  for (int times = how == 3 ? 2 : 1; times > 0; --times) {
    ++set_back_;
    how < 2 ? SetOffsetsBack(/*to_nothing=*/how == 0) : RestoreOffsets();
    Run(absl::Seconds(5));
    AwaitCalm("a leader serves with an older offset service", absl::Seconds(60), [this] { return Leader() != nullptr; });
    Run(absl::Seconds(3));
  }
}

// In a closed segment of one broker. It may keep the process from starting, so another machine takes its place, sooner or later.
void Cluster::FlipBit() {
  if (damaged_ != 0) return ReplaceMember();
  Machine& machine = *world_.Find(brokers_[Below(brokers_.size())]);
  const std::vector<std::string> segments = ClosedSegments(machine);
  if (segments.empty()) return;
  const std::string& path = segments[Below(segments.size())];
  machine.files.FlipBit(path, Below(machine.files.Contents(path).size()), static_cast<int>(Below(8)));
  damaged_ = machine.id;
  ++flipped_;
  // In a slow storm the next strike may come when the retention has taken what is whole on the other replicas.
  for (int i = 0; i < 10 && world_.pace > 1 && damaged_ != 0; ++i) {
    world_.scheduler.RunFor(absl::Milliseconds(Below(6000)));
    ReplaceMember();
  }
}

// Once, and asked again until the definition says so.
void Cluster::MoveOrdered() {
  operator_->GetTopic(TopicOf(Kind::kOrdered), [this](absl::StatusOr<index::TopicDefinition> topic) {
    if (topic.ok() && topic->shards.front() == kSecondShard) {
      moved_ = true;
      for (const auto& consumer : consumers_elsewhere_) consumer->Start();
      mixed_->StartElsewhere();
      return;
    }
    const auto again = [this](const auto&) { Later(absl::Seconds(1), [this] { MoveOrdered(); }); };
    if (!topic.ok()) return again(topic);
    topic->shards = {kSecondShard};
    operator_->UpdateTopic(*std::move(topic), again);
  });
}

// As `fulmarctl cluster finalize` demands, no older program is left when the operator finalises.
void Cluster::UpgradeNext() {
  upgrading_ = true;
  const auto older = std::ranges::find_if(world_.machines, [](const auto& one) { return one.second->is_older; });
  if (older == world_.machines.end() || world_.mistakes.finalizes_too_early) return Finalize();
  older->second->Kill();
  Restart(*older->second);
}

// The operator repeats it every few seconds, since an offset service that is set back may forget it before any shard has heard of it.
void Cluster::Finalize() {
  finalizing_ = true;
  world_.may_go_back = false;
  operator_->RaiseFormat(kNewestFormatVersion, [this](const absl::Status&) { Later(absl::Seconds(10), [this] { Finalize(); }); });
}

// Every group that has had messages of a topic reads it.
void Cluster::AwaitSubscriptions() {
  const auto stored = std::make_shared<size_t>(0);
  AwaitCalm("the subscriptions are stored", absl::Seconds(60), [&] {
    operator_->ListSubscriptions({}, [stored](const absl::StatusOr<std::vector<index::SubscriptionDefinition>>& all) {
      if (all.ok()) *stored = static_cast<size_t>(std::count_if(all->begin(), all->end(), [](const auto& one) { return one.group != MixedGroup::kGroup && one.group != ChannelGroup::kGroup; }));
    });
    return *stored == kGroups.size() * std::size(kKinds);
  });
}

// A lite topic cannot leave its shard.
void Cluster::EndChannels() {
  AwaitCalm("every channel has arrived", absl::Minutes(1), [this] { return channels_->HasEverything(); });
  channels_->Stop();
  const auto deleted = std::make_shared<bool>(false);
  AwaitCalm("the lite topic is deleted", absl::Seconds(30), [&] {
    operator_->DeleteTopic(ChannelGroup::kTopic, [deleted](const absl::Status& status) { *deleted |= status.ok() || absl::IsNotFound(status); });
    return *deleted;
  });
}

// Asks the first shard to be empty; whether it is, but for transactions whose producers never heard that they began.
bool Cluster::FirstShardIsDrained() {
  const auto drained = std::make_shared<std::optional<bool>>();
  operator_->DrainShard(kFirstShard, true, [this, drained](const absl::Status& asked) {
    if (!asked.ok()) return void(*drained = false);
    operator_->ListTopics([drained](const absl::StatusOr<std::vector<index::TopicDefinition>>& topics) {
      *drained = topics.ok() && std::none_of(topics->begin(), topics->end(), [](const auto& topic) { return topic.name != TopicOf(Kind::kTransaction) && index::IsHeldBy(topic, kFirstShard); });
    });
  });
  world_.scheduler.RunUntil([&] { return drained->has_value(); }, absl::Seconds(10));
  return drained->value_or(false);
}

BrokerMachine* Cluster::Leader() {
  BrokerMachine* leader = nullptr;
  Term term;
  for (const uint64_t id : brokers_) {
    auto* const machine = static_cast<BrokerMachine*>(world_.Find(id));
    if (machine == nullptr || !machine->running() || machine->frozen()) continue;
    const Machine::Report report = machine->Ask();
    if (!report.serving || report.term < term) continue;
    leader = machine;
    term = report.term;
  }
  return leader;
}

void Cluster::HandOver() {
  BrokerMachine* const leader = Leader();
  if (leader != nullptr) leader->shard().TransferLeader(brokers_[Below(brokers_.size())], [](const absl::Status&) {});
}

bool Cluster::ChangeMembers(std::vector<log::MemberChange> changes) {
  BrokerMachine* const leader = Leader();
  if (leader == nullptr) return false;
  const auto answer = std::make_shared<std::optional<absl::Status>>();
  leader->shard().ChangeMembers(std::move(changes), [answer](absl::Status status) { *answer = std::move(status); });
  // A process that ends answers nobody.
  world_.scheduler.RunUntil([&] { return answer->has_value() || !leader->running(); }, absl::Seconds(20));
  return answer->has_value() && (*answer)->ok();
}

// An empty machine takes the place of one that is given up for good, in the middle of everything.
void Cluster::ReplaceMember() {
  using Change = log::MemberChange;
  std::optional<log::ReplicaGroup> group = Members();
  if (!group.has_value()) return;
  const auto learner = std::find_if(group->replicas.begin(), group->replicas.end(), [](const log::ReplicaState& replica) { return !replica.voter; });
  uint64_t fresh = learner == group->replicas.end() ? 0 : learner->id;  // of an attempt that came to nothing
  if (fresh != 0 && fresh == damaged_) {
    ChangeMembers({{Change::Kind::kRemove, fresh}});
    return RemoveStrangers();
  }
  if (fresh == 0) {
    fresh = next_broker_++;
    world_.machines[fresh] = std::make_unique<BrokerMachine>(world_, fresh, kFirstShard, std::vector<uint64_t>{}, BrokerMachine::Others{offsets_, registries_});
    brokers_.push_back(fresh);
    GiveLists(*world_.Find(fresh));
    Restart(*world_.Find(fresh));
    if (!ChangeMembers({{Change::Kind::kAddLearner, fresh}})) return RemoveStrangers();
  }
  const uint64_t gone = damaged_ != 0 ? damaged_ : group->replicas[Below(group->replicas.size())].id;
  for (int i = 0; i < 10 && gone != fresh; ++i) {
    world_.scheduler.RunFor(absl::Seconds(1));
    if (BrokerMachine* const leader = Leader(); leader != nullptr && leader->id == gone) {
      const uint64_t next = group->replicas[Below(group->replicas.size())].id;
      if (next != gone && next != fresh) leader->shard().TransferLeader(next, [](const absl::Status&) {});
      continue;
    }
    if (!ChangeMembers({{Change::Kind::kAddVoter, fresh}, {Change::Kind::kRemove, gone}})) continue;
    ++replaced_;
    break;
  }
  RemoveStrangers();
}

// Who takes part, if that is certain: after it said so, the leader still held its lease.
std::optional<log::ReplicaGroup> Cluster::Members() {
  BrokerMachine* const leader = Leader();
  if (leader == nullptr) return std::nullopt;
  const auto group = std::make_shared<std::optional<log::ReplicaGroup>>();
  const auto served = std::make_shared<std::optional<bool>>();
  leader->shard().Replicas([group](absl::StatusOr<log::ReplicaGroup> answer) { *group = *std::move(answer); });
  leader->shard().DescribeGroup(kGroups.front(), [served](const absl::StatusOr<broker::GroupState>& state) { *served = state.ok(); });
  world_.scheduler.RunUntil([&] { return served->has_value() || !leader->running(); }, absl::Seconds(10));
  if (!served->value_or(false) || (*group)->changing) return std::nullopt;
  return *group;
}

// A machine that is no member may still believe that it is one; it must not matter. Its disk is gone for good.
void Cluster::RemoveStrangers() {
  const std::optional<log::ReplicaGroup> group = Members();
  if (!group.has_value()) return;
  world_.LatestWall();
  std::erase_if(brokers_, [&](uint64_t id) {
    const bool member = std::any_of(group->replicas.begin(), group->replicas.end(), [&](const log::ReplicaState& replica) { return replica.id == id; });
    if (!member) world_.machines.erase(id);
    if (!member && id == damaged_) damaged_ = 0;
    return !member;
  });
}

// ---- calm weather

void Cluster::AwaitCalm(const std::string& what, absl::Duration limit, const std::function<bool()>& done) {
  const absl::Duration end = world_.clock.Steady() + limit;
  while (!done()) {
    if (world_.clock.Steady() >= end) return world_.history.Problem(absl::StrCat("not after ", absl::FormatDuration(limit), " of calm weather: ", what));
    world_.scheduler.RunFor(absl::Seconds(1));
    RestartFaulted();  // a fault that was ordered may strike late
  }
}

void Cluster::MendAll() {
  AttachOwnFolder();
  world_.network.Heal();
  world_.network.weather = {};
  world_.flipped_per_mille = 0;
  world_.LatestWall();
  for (const auto& [id, machine] : world_.machines) {
    machine->files.SetCapacity(std::nullopt);
    machine->files.SetShortage(0);
    machine->clock.wall_offset = {};
    Cure(*machine);
    if (machine->running()) {
      machine->Resume();
    } else {
      Restart(*machine);
    }
  }
}

bool Cluster::CalmDown() {
  RemoveStranger();
  MendAll();
  if (!problems().empty()) return false;
  for (const auto& producer : producers_) producer->Stop();
  mixed_->Settle();
  if (channels_ != nullptr) channels_->Settle();
  AwaitCalm("a leader serves", absl::Seconds(30), [this] { return Leader() != nullptr; });
  AwaitMachines();
  AwaitDamagedReplaced();
  AwaitRepairs();
  AwaitCalm("the topic of the message groups was moved", absl::Seconds(30), [this] { return moved_ || !moving_; });
  AwaitCalm("every send is answered", absl::Seconds(60), [this] {
    return std::all_of(producers_.begin(), producers_.end(), [](const auto& producer) { return producer->idle(); });
  });
  AwaitCalm("every group has everything", absl::Minutes(3) + world_.pace * kLongestDelay, [this] { return world_.history.AllDelivered(kAllGroups); });
  if (finalizing_) AwaitSubscriptions();
  if (channels_ != nullptr) EndChannels();
  AwaitCalm("the first shard is drained", absl::Minutes(3), [this] { return FirstShardIsDrained(); });
  for (const auto& consumer : consumers_) consumer->Stop();
  for (const auto& consumer : consumers_elsewhere_) consumer->Stop();
  mixed_->Stop();
  world_.history.Finish(kAllGroups);
  AwaitCalm("it is known who takes part", absl::Seconds(30), [this] { return Members().has_value(); });
  RemoveStrangers();
  if (problems().empty()) CompareReplicas();
  return problems().empty();
}

void Cluster::CompareReplicas() {
  for (const std::vector<uint64_t>& group : {brokers_, offsets_}) {
    // Retention goes on, and followers follow it: so the same index is waited for, too.
    std::string difference;
    AwaitCalm("all replicas hold the same", absl::Seconds(60), [&] {
      difference = DifferenceIn(group);
      return difference.empty();
    });
    if (!difference.empty()) world_.history.Problem(difference);
    CompareLogs(group);
  }
}

// What keeps the indexes of these replicas from being the same; nothing when they are.
std::string Cluster::DifferenceIn(const std::vector<uint64_t>& group) {
  const log::AppliedPoint first = world_.Find(group.front())->Ask().applied;
  for (const uint64_t id : group) {
    const LogIndex applied = world_.Find(id)->Ask().applied.index;
    if (applied != first.index) return absl::StrCat("replica ", id, " applied entry ", applied.value, ", replica ", group.front(), " ", first.index.value);
  }
  const std::map<std::string, std::string> rows = broker::ComparableWithChannels(*world_.Find(group.front())->kv);
  for (const uint64_t id : group) {
    const std::map<std::string, std::string> other = broker::ComparableWithChannels(*world_.Find(id)->kv);
    const auto [one, two] = std::mismatch(rows.begin(), rows.end(), other.begin(), other.end());
    if (one == rows.end() && two == other.end()) continue;
    const std::string& key = one == rows.end() || (two != other.end() && two->first < one->first) ? two->first : one->first;
    return absl::StrCat("the indexes of replicas ", group.front(), " and ", id, " differ at key ", absl::CHexEscape(key));
  }
  return "";
}

// Records by their position, of all that a replica still has.
void Cluster::CompareLogs(const std::vector<uint64_t>& group) {
  std::map<int64_t, std::string> records;
  for (const uint64_t id : group) {
    Machine& machine = *world_.Find(id);
    const LogIndex applied = machine.Ask().applied.index;
    const absl::Status scanned = log::ScanLog(machine.files, machine.log_dir(), [&](const log::AppliedEntry& entry) {
      if (entry.index > applied) return false;
      for (const log::AppliedRecord& record : entry.records) {
        const std::string text = absl::StrCat(entry.index.value, " ", entry.term.value, " ", static_cast<int>(record.type), " ", absl::ToUnixMillis(entry.time), " ", record.body.view());
        const auto [at, inserted] = records.emplace(record.position.value, text);
        if (!inserted && at->second != text) world_.history.Problem(absl::StrCat("replica ", id, " has another record at position ", record.position.value));
      }
      return true;
    });
    if (!scanned.ok()) world_.history.Problem(absl::StrCat("the log of replica ", id, " cannot be read: ", scanned.ToString()));
  }
}

std::string Cluster::Summary() const {
  const History& history = world_.history;
  return absl::StrCat(strikes_, " strikes, ", history.stored(), " stored, ", history.delivered(), " delivered, ", history.acknowledged(),
                      " acknowledged, ", history.undone(), " acknowledgements undone, ", replaced_, " replicas replaced, ", moves_, " processes moved, ", flipped_, " bits flipped, ", strangers_, " strangers, ", other_folders_, " other folders, ", set_back_, " times an older offset service, newest term ", history.newest_term().value);
}

}  // namespace fulmar::simulation
