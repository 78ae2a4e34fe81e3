#include "tools/fulmarctl/profile.h"

#include <yaml-cpp/yaml.h>

#include <cstdlib>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "services/common/base/status.h"
#include "services/common/options/yaml_text.h"
#include "tools/fulmarctl/yaml_file.h"

namespace fulmar::ctl {
namespace {

absl::Status ApplyNode(const YAML::Node& profile, const std::string& path, CLI::App& app) {
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, profile, "{endpoint: HOST:PORT}"));
  const std::string folder = (std::filesystem::path(".") / path).parent_path();
  for (const auto& entry : profile) {
    if (!entry.second.IsScalar())
      return common::YamlError(path, entry.first, "this key needs one value, after a colon and a blank");
    const auto key = entry.first.as<std::string>();
    CLI::Option* const option = key == "profile" ? nullptr : app.get_option_no_throw("--" + key);
    if (option == nullptr)
      return common::YamlError(path, entry.first, absl::StrCat("fulmarctl has no global option --", key));
    if (option->count() > 0) continue;
    try {
      option->add_result(absl::StrReplaceAll(entry.second.Scalar(), {{"$CONFIG_DIR", folder}}));
      option->run_callback();
    } catch (const CLI::Error& error) {
      return common::YamlError(path, entry.first, absl::StrCat(key, ": ", error.what()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

std::string ProfilesPath() {
  if (const char* const path = std::getenv("FULMAR_PROFILES"); path != nullptr) return path;
  const char* const home = std::getenv("HOME");
  return home == nullptr ? "" : absl::StrCat(home, "/.config/fulmar/profiles.yaml");
}

absl::Status ApplyProfile(const std::string& path, const std::string& name, CLI::App& app) {
  const std::string wanted = name.empty() ? "default" : name;
  if (std::error_code ignored; path.empty() || !std::filesystem::exists(path, ignored))
    return name.empty() ? absl::OkStatus()
                        : absl::NotFoundError(absl::StrCat("--profile ", name, ": there is no file ", path));
  FULMAR_ASSIGN_OR_RETURN(const YAML::Node profiles, ReadYamlFile(path));
  FULMAR_RETURN_IF_ERROR(common::CheckYamlMap(path, profiles, "{default: {endpoint: HOST:PORT}}"));
  const YAML::Node profile = profiles[wanted];
  if (profile.IsDefined() && !profile.IsNull()) return ApplyNode(profile, path, app);
  return name.empty() ? absl::OkStatus() : absl::NotFoundError(absl::StrCat(path, " has no profile '", name, "'"));
}

}  // namespace fulmar::ctl
