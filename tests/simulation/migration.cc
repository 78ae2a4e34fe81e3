// The part of Cluster in which its logs have an old format version, and are migrated.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/index/format_record.h"
#include "services/log/format/frame.h"
#include "services/log/format/segment_names.h"
#include "tests/simulation/cluster.h"

namespace fulmar::simulation {
namespace {

// Gives the format records of one entry another version, which has the same length.
void RewriteFormatRecords(uint32_t version, char* payload, log::FrameHeader& frame) {
  std::vector<log::RecordView> records;
  FULMAR_CHECK(log::SplitRecords({payload, frame.payload_bytes}, frame.record_count, records));
  for (const log::RecordView& record : records) {
    char* const at = payload + record.offset;
    log::PutRecordHeader(at, record.type, static_cast<uint32_t>(record.body.size()));
    if (record.type == log::RecordType::kShardFormat || record.type == log::RecordType::kClusterFormat)
      std::ranges::copy(index::EncodeFormatRecord(version), at + log::kRecordHeaderBytes);
  }
  frame.payload_crc =
      log::SealRecords(payload, frame.payload_bytes, {frame.position.value + int64_t{log::kFrameHeaderBytes}});
}

// Each frame names the checksum of the one before, so all of them change. `chain` has the last new one.
void RewriteSegment(uint32_t version, std::string& file, std::optional<uint32_t>& chain) {
  log::SegmentHeader header = log::ParseSegmentHeader(file.substr(0, log::kSegmentHeaderBytes)).value();
  uint32_t old_chain = header.chain;
  chain = header.chain = chain.value_or(header.chain);
  std::ranges::copy(log::EncodeSegmentHeader(header), file.begin());
  for (size_t at = log::kSegmentHeaderBytes; at + log::kFrameHeaderBytes <= file.size();) {
    std::optional<log::FrameHeader> frame =
        log::ParseFrameHeader(std::string_view(file).substr(at, log::kFrameHeaderBytes));
    if (!frame || frame->chain != old_chain) return;
    if (frame->kind == log::EntryKind::kRecords)
      RewriteFormatRecords(version, &file[at + log::kFrameHeaderBytes], *frame);
    old_chain = frame->crc;
    frame->chain = *chain;
    log::EncodeFrameHeader(*frame, &file[at]);
    chain = frame->crc;
    at += log::kFrameHeaderBytes + frame->payload_bytes;
  }
}

}  // namespace

// No program of today writes an old log, so the cluster runs in the oldest version that it can, and its format records
// are rewritten. Channels are left out, because their records depend on that version.
void Cluster::BeginWithOldData(uint32_t format_version) {
  FULMAR_CHECK(world_.first_format_version == kOldestRunningFormat && format_version > kFirstFormatVersion);
  has_channels_ = false;
  Start();
  Run(absl::Seconds(3));
  for (const auto& [id, machine] : world_.machines) {
    machine->Kill();
    if (machine->log_name().empty()) continue;
    Volume volume = TakeSnapshot(machine->files, machine->log_dir());
    std::optional<uint32_t> chain;
    for (auto& [path, file] : volume) {
      if (log::ParseSegmentName(path.substr(path.rfind('/') + 1))) RewriteSegment(format_version, file, chain);
    }
    ReturnTo(volume, machine->files, machine->log_dir());
    machine->kv = std::make_unique<SimIndex>(world_.mistakes);
  }
  Run(absl::Seconds(3));  // What was under way on the network is gone.
}

void Cluster::StartWithoutConsent() {
  for (const auto& [id, machine] : world_.machines) Restart(*machine);
  Run(absl::Seconds(10));
  for (const auto& [id, machine] : world_.machines) {
    if (machine->log_name().empty()) continue;
    const Machine::Report report = machine->Ask();
    if (report.serving || report.format_version >= kOldestRunningFormat)
      world_.history.Problem(absl::StrCat("replica ", id, " has migrated without consent"));
  }
  for (const auto& [id, machine] : world_.machines) machine->Kill();
}

// A migration takes only milliseconds, so each replica is struck right after one of its next writes.
void Cluster::MigrateAmidFaults() {
  world_.may_migrate = true;
  for (int round = 0; round < 20; ++round) {
    for (const auto& [id, machine] : world_.machines) Restart(*machine);
    Machine& victim = *std::next(world_.machines.begin(), static_cast<int64_t>(Below(world_.machines.size())))->second;
    if (Below(3) == 0) FillDisks();
    const int64_t writes = victim.files.Count(sim::FileOp::kWrite) + 1 + static_cast<int64_t>(Below(6));
    world_.scheduler.RunUntil([&] { return victim.files.Count(sim::FileOp::kWrite) >= writes; }, absl::Seconds(1));
    Below(2) == 0 ? victim.Kill() : victim.LosePower();
  }
  CalmForAMoment();
}

}  // namespace fulmar::simulation
