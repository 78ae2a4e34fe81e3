#include "services/fulmar/config/config.h"

#include <pwd.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_replace.h"
#include "services/common/base/status.h"
#include "services/common/files/files.h"
#include "services/common/files/posix_files.h"
#include "services/common/monitoring/log.h"

namespace fulmar {
namespace {

// A server that is started in another working folder must find its data again. If the user has no home folder, the
// result is one that they cannot create, and the error of the first write names it.
std::string DefaultDataFolder() {
  constexpr char kInWorkingFolder[] = "fulmar-data";
  std::error_code ignored;
  // A link whose volume is not mounted counts too.
  if (std::filesystem::exists(std::filesystem::symlink_status(kInWorkingFolder, ignored))) return kInWorkingFolder;
  const auto is_absolute = [](const char* path) { return path != nullptr && path[0] == '/'; };
  if (const char* const data = std::getenv("XDG_DATA_HOME"); is_absolute(data))
    return std::filesystem::path(data) / "fulmar";
  const char* home = std::getenv("HOME");
  if (const passwd* const user = is_absolute(home) ? nullptr : getpwuid(geteuid())) home = user->pw_dir;
  return std::filesystem::path(is_absolute(home) ? home : "/") / ".local/share/fulmar";
}

}  // namespace

absl::Status Config::Load() {
  common::OptionSources sources;
  if (!file_.empty()) {
    common::PosixFiles files;
    absl::StatusOr<std::string> text = common::ReadWholeFile(files, file_);
    if (!text.ok()) return Annotate(text.status(), "configuration file " + file_);
    sources.yaml = *std::move(text);
    sources.yaml_name = file_;
  }
  if (environment_ == Environment::kRead) sources.environment = common::SystemEnvironment();
  sources.flags = flags_;
  FULMAR_RETURN_IF_ERROR(set_.Load(sources));
  for (std::string* const path : {&options_.server.tls_certificate, &options_.server.tls_key,
                                  &options_.server.tls_authority, &options_.security.acl})
    absl::StrReplaceAll({{"$CONFIG_DIR", (std::filesystem::path(".") / file_).parent_path().string()}}, path);
  if (environment_ == Environment::kRead && options_.server.data == "auto") options_.server.data = DefaultDataFolder();
  return absl::OkStatus();
}

absl::Status Config::Reload() {
  Config fresh(file_, flags_, environment_);
  FULMAR_RETURN_IF_ERROR(fresh.Load());
  options_.logging.level = fresh.options_.logging.level;
  const absl::StatusOr<common::LogLevel> level = common::ParseLogLevel(options_.logging.level);
  if (level.ok()) common::SetLogLevel(*level);
  return absl::OkStatus();
}

}  // namespace fulmar
