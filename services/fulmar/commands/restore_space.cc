#include "services/fulmar/commands/restore_space.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"
#include "services/tier/storage_check.h"

namespace fulmar {
namespace {

constexpr uint64_t kRestoreMiB = 1 << 20;  // also covers the small files of a log

uint64_t BytesOnDisk(const log::RestoreSize& size) { return size.log_bytes + size.segment_bytes + kRestoreMiB; }

// A segment leaves the disk when the next one has begun. Its stub takes two blocks, and little for each MiB.
uint64_t BytesWithStorage(const log::RestoreSize& size) {
  const uint64_t segments = size.log_bytes / std::max(size.segment_bytes, kRestoreMiB) + 1;
  const uint64_t stubs = segments * 2 * common::kBlockBytes + size.log_bytes / 1000;
  return std::min(BytesOnDisk(size), 2 * size.segment_bytes + stubs + kRestoreMiB);
}

uint64_t BytesOfSegmentsIn(const std::string& log_dir) {
  uint64_t bytes = 0;
  for (const std::string& name :
       common::PosixFiles().List(log::SegmentsDir(log_dir)).value_or(std::vector<std::string>())) {
    struct stat file = {};
    if (log::ParseSegmentName(name) && stat(absl::StrCat(log::SegmentsDir(log_dir), "/", name).c_str(), &file) == 0)
      bytes += static_cast<uint64_t>(file.st_size);
  }
  return bytes;
}

struct RestoreDisk {
  std::string folder;  // one that exists
  uint64_t needed = 0, least = 0, left_over = 0;
};

// The logs of one data folder can be on different file systems.
std::map<dev_t, RestoreDisk> DisksOf(const std::vector<PlannedLog>& logs) {
  std::map<dev_t, RestoreDisk> disks;
  for (const PlannedLog& log : logs) {
    std::error_code ignored;
    std::filesystem::path folder = std::filesystem::absolute(log.dir, ignored);
    struct stat found = {};
    while (stat(folder.c_str(), &found) != 0 && folder.has_relative_path()) folder = folder.parent_path();
    RestoreDisk& disk = disks[found.st_dev];
    disk.folder = folder.string();
    disk.needed += log.moves ? BytesWithStorage(log.size) : BytesOnDisk(log.size);
    disk.least += log.can_move ? BytesWithStorage(log.size) : BytesOnDisk(log.size);
    if (!log.keeps_old) disk.left_over += BytesOfSegmentsIn(log.dir);
  }
  return disks;
}

std::string RoundedUpMiB(uint64_t bytes) { return absl::StrCat((bytes + kRestoreMiB - 1) / kRestoreMiB, " MiB"); }

}  // namespace

absl::Status CheckLogsFit(const std::vector<PlannedLog>& logs) {
  for (const auto& [device, disk] : DisksOf(logs)) {
    FULMAR_ASSIGN_OR_RETURN(const uint64_t free, common::PosixFiles().FreeBytes(disk.folder));
    if (disk.needed <= free + disk.left_over) continue;
    std::string text = absl::StrCat("the restore needs ", RoundedUpMiB(disk.needed), ", but the disk of ", disk.folder,
                                    " has ", (free + disk.left_over) / kRestoreMiB,
                                    " MiB free, so nothing was copied. The server needs room for its index too");
    if (disk.least < disk.needed) {
      absl::StrAppend(&text, ". With --tier-location s3://BUCKET/FOLDER, old segments go to object storage, and ",
                      RoundedUpMiB(disk.least), " are enough");
    }
    return absl::ResourceExhaustedError(text);
  }
  return absl::OkStatus();
}

absl::Status RestoreMover::Check(BackupPlace& place, const std::string& location) {
  if (!tier::IsObjectName(location) || tier::ParseObjectName(location).bucket.empty())
    return absl::InvalidArgumentError(absl::StrCat("--tier-location is '", location, "', expected s3://BUCKET/FOLDER"));
  const std::string label = absl::StrCat(absl::Hex(place.random.Next(), absl::kZeroPad16));
  const std::string folder = absl::StrCat(absl::StripSuffix(location, "/"), "/check-", label);
  return Annotate(tier::CheckStorage(place.logs.objects, folder, label, tier::CheckScope::kRestoring,
                                     [](std::string_view, const absl::Status&) {}),
                  "--tier-location");
}

absl::Status RestoreMover::OnSegment(const log::SegmentHeader& segment, LogPosition end) {
  if (!std::exchange(has_segment_, true)) return absl::OkStatus();  // none is closed yet
  if (!mover_) {
    const std::string folder = absl::StrCat(absl::StripSuffix(location_, "/"), "/", segment.shard_name, "/restored-",
                                            absl::Hex(place_.random.Next(), absl::kZeroPad16));
    std::cerr << "broker: writing " << folder
              << "; keep it until the metric fulmar_tier_elsewhere_bytes of the restored shard is 0\n";
    mover_.emplace(tier::Mover::Options{.dir = dir_, .folder = folder, .upload_interval = absl::InfiniteDuration()},
                   place_.logs.files, place_.logs.objects, place_.logs.clock);
  }
  return mover_->Round({.leads = true, .replicas = {}, .applied = end.value, .indexed = end.value});
}

}  // namespace fulmar
