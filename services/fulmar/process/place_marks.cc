#include "services/fulmar/process/place_marks.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <optional>
#include <string_view>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/encoding/crc32c.h"

namespace fulmar {
namespace {

// Each of these functions returns an empty text for what it cannot find out.

std::string FirstLineOf(const char* path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

std::optional<struct statx> StatusOf(const std::string& path) {
  struct statx status = {};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_INO | STATX_BTIME, &status) != 0) return std::nullopt;
  if ((status.stx_mask & STATX_BTIME) == 0) status.stx_btime = {};
  return status;
}

std::string BirthOf(const std::string& path) {
  const std::optional<struct statx> status = StatusOf(path);
  return status ? absl::StrCat(status->stx_btime.tv_sec, ".", status->stx_btime.tv_nsec) : "";
}

std::string InodeOf(const std::string& path) {
  const std::optional<struct statx> status = StatusOf(path);
  return status ? absl::StrCat(status->stx_dev_major, ":", status->stx_dev_minor, " ", status->stx_ino) : "";
}

// An unknown fact would make different places look alike, so then there is no mark.
void AddMark(backup::PlaceMarks& marks, std::initializer_list<std::string_view> facts) {
  if (std::ranges::any_of(facts, [](std::string_view fact) { return fact.empty(); })) return;
  marks.insert(absl::StrCat(absl::Hex(common::Crc32c(absl::StrJoin(facts, "\n")), absl::kZeroPad8)));
}

}  // namespace

backup::PlaceMarks PlaceOf(const std::string& data) {
  std::error_code ignored;
  const std::string path = std::filesystem::canonical(data, ignored).string();
  const std::string boot = FirstLineOf("/proc/sys/kernel/random/boot_id");
  const std::string machine = FirstLineOf("/etc/machine-id");
  backup::PlaceMarks marks;
  // Machines of one image can share their id, and containers their host's name, but each container has its own root.
  AddMark(marks, {path, machine.empty() ? boot : machine, FirstLineOf("/proc/sys/kernel/hostname"), BirthOf("/")});
  // A volume's snapshot has the same inodes, and only a running kernel can tell the two devices apart.
  AddMark(marks, {path, boot, InodeOf(path), BirthOf(path)});
  AddMark(marks, {Variable("FULMAR_KUBERNETES_CLUSTER"), Variable("FULMAR_KUBERNETES_SERVER")});
  return marks;
}

}  // namespace fulmar
