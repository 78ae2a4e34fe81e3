// The part of Cluster in which bits flip in logs and indexes, and no operator hears of it.
#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "services/index/rows/keys.h"
#include "services/log/format/frame.h"
#include "services/log/format/raft_state.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

class FailedScan final : public index::KvStore::Iterator {
 public:
  explicit FailedScan(absl::Status why) : why_(std::move(why)) {}
  void Seek(std::string_view) override {}
  bool Valid() const override { return false; }
  void Next() override {}
  std::string_view key() const override { return {}; }
  std::string_view value() const override { return {}; }
  absl::Status status() const override { return why_; }

 private:
  const absl::Status why_;
};

// Those that are closed, oldest first.
std::vector<log::RecoveredSegment> FullSegments(Machine& machine) {
  auto segments = log::ListSegments(machine.files, machine.log_dir()).value_or(std::vector<log::RecoveredSegment>());
  if (!segments.empty()) segments.pop_back();
  return segments;
}

absl::Status ScanWholeLog(Machine& machine) {
  return log::ScanLog(machine.files, machine.log_dir(), [](const log::AppliedEntry&) { return true; });
}

}  // namespace

bool SimIndex::Fails(std::string_view begin, std::string_view end) const {
  const bool fails = !unreadable.empty() && begin < index::PrefixEnd(unreadable) && end >= unreadable;
  if (fails) ReportDamage(absl::DataLossError("a simulated block has a wrong checksum"));
  return fails;
}

std::optional<std::string> SimIndex::Get(std::string_view key) const {
  return Fails(key, key) ? std::nullopt : index::MemKv::Get(key);
}

std::unique_ptr<index::KvStore::Iterator> SimIndex::Scan(std::string_view begin, std::string_view end) const {
  if (Fails(begin, end)) return std::make_unique<FailedScan>(damage());
  return index::MemKv::Scan(begin, end);
}

// A storm may kill the process at any time, and a start passes over damage only in the records of entries that it knows
// to be committed. Elsewhere, a real process would begin anew, which FlipBit() imitates.
void Cluster::FlipBitInRecord() {
  const std::vector<uint64_t>& log = Below(3) == 0 ? offsets_ : brokers_;
  Machine* const machine = world_.Find(log[Below(log.size())]);
  if (machine == nullptr || machine->id == wrong_disk_at_) return;
  const absl::StatusOr<log::RaftState> state = log::ReadRaftState(machine->files, machine->log_dir());
  const std::vector<log::RecoveredSegment> segments = FullSegments(*machine);
  if (!state.ok() || state->voters.size() < 3 || segments.empty()) return;
  const LogPosition end = std::min(state->committed_end, segments.back().end);
  std::vector<LogPosition> records;
  const auto collect = [&](const log::AppliedEntry& entry) {
    if (entry.end > end) return false;
    for (const log::AppliedRecord& record : entry.records) records.push_back(record.position);
    return true;
  };
  log::ScanLog(machine->files, machine->log_dir(), collect).IgnoreError();  // It ends at an earlier flip.
  if (records.empty()) return;
  const LogPosition record = records[Below(records.size())];
  const auto segment = std::ranges::find_if(segments, [record](const auto& one) { return record < one.end; });
  const auto offset = static_cast<uint64_t>(record.value - segment->header.base.value);
  machine->files.FlipBit(segment->path, log::kSegmentHeaderBytes + offset + Below(log::kRecordHeaderBytes));
  ++flipped_;
}

// All rows of one kind become unreadable. The applied point and the counters of queues stay, because the checks read
// them.
void Cluster::DamageIndexOf(Machine& machine) {
  const std::map<std::string, std::string> rows = machine.kv->Contents();
  if (rows.empty()) return;
  const char kind = std::next(rows.begin(), static_cast<int64_t>(Below(rows.size())))->first.front();
  if (kind == index::kAppliedKey.front() || kind == 'c') return;
  machine.kv->unreadable = {kind};
  ++flipped_;
}

void Cluster::DamageAnIndex() {
  DamageIndexOf(*std::next(world_.machines.begin(), static_cast<int64_t>(Below(world_.machines.size())))->second);
}

void Cluster::AwaitDamagedReplaced() {
  AwaitCalm("a damaged replica is replaced", absl::Minutes(3), [this] {
    if (damaged_ != 0) ReplaceMember();
    return damaged_ == 0;
  });
}

// A real process that gives its log up leaves the others, and gets a new copy.
void Cluster::ReplaceIfBeyondRepair(uint64_t id) {
  world_.scheduler.RunFor(world_.pace * absl::Seconds(10));  // It may just have started.
  Machine& machine = *world_.Find(id);
  if (!machine.running() || !machine.kv->damage().ok() || machine.Ask().fault.ok()) return;
  if (std::ranges::contains(offsets_, id)) {
    BeginToReplaceOffset(id);
    AwaitMachines();
  } else if (std::ranges::contains(brokers_, id)) {
    damaged_ = id;
    AwaitDamagedReplaced();
  }
}

// The scrub of an index finds what nobody has read.
void Cluster::AwaitRepairs() {
  for (const auto& [id, machine] : world_.machines) machine->kv->Scan("", "\xff");
  absl::Status damage;
  const auto find_damaged = [&]() -> uint64_t {
    for (const auto& [id, machine] : world_.machines) {
      damage = machine->kv->damage();
      if (!machine->log_name().empty()) damage.Update(ScanWholeLog(*machine));
      if (!damage.ok()) return id;
    }
    return 0;
  };
  const absl::Duration late = world_.clock.Steady() + world_.pace * absl::Seconds(20);
  AwaitCalm("all damage is repaired", world_.pace * absl::Seconds(30), [&] {
    if (const uint64_t id = world_.clock.Steady() >= late ? find_damaged() : 0; id != 0) ReplaceIfBeyondRepair(id);
    return find_damaged() == 0;
  });
  if (!damage.ok()) world_.history.Problem(damage.ToString());
}

// Each replica gets flips in segments of its own, which may hit any header.
void Cluster::OutlastFlippedBits() {
  AwaitCalm("the shard has closed some segments", absl::Minutes(2),
            [this] { return FullSegments(*Brokers().front()).size() > 2 * brokers_.size(); });
  Run(absl::Seconds(1));
  size_t turn = 0;
  for (BrokerMachine* const broker : Brokers()) {
    const std::vector<log::RecoveredSegment> segments = FullSegments(*broker);
    const log::RecoveredSegment& segment = segments.at(2 * turn++);
    broker->files.FlipBit(segment.path, Below(log::kSegmentHeaderBytes));
    const auto frame_bytes = static_cast<uint64_t>(segment.end.value - segment.header.base.value);
    // The header is made with the help of the first frame's.
    for (int flip = 0; flip < 20; ++flip) {
      const uint64_t at = log::kFrameHeaderBytes + Below(frame_bytes - log::kFrameHeaderBytes);
      broker->files.FlipBit(segment.path, log::kSegmentHeaderBytes + at, static_cast<int>(Below(8)));
    }
  }
  AwaitRepairs();
  for (Machine* const leader : std::vector<Machine*>{Leader(), OffsetLeader(), world_.Find(second_shard_.front())}) {
    if (leader != nullptr) DamageIndexOf(*leader);
  }
  for (int second = 0; second < 10; ++second) {
    Run(absl::Seconds(1));
    RestartFaulted();
  }
}

}  // namespace fulmar::simulation
