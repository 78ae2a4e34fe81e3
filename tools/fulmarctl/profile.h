#ifndef FULMAR_TOOLS_FULMARCTL_PROFILE_H_
#define FULMAR_TOOLS_FULMARCTL_PROFILE_H_

#include <CLI/CLI.hpp>
#include <string>

#include "absl/status/status.h"

namespace fulmar::ctl {

// Where profiles are kept: $FULMAR_PROFILES, else ~/.config/fulmar/profiles.yaml.
std::string ProfilesPath();

// Gives the global options of `app` the values that the profile `name` of the file at `path` has for them. What was set
// on the command line or in the environment stays. An empty name: the profile `default`, if there is one.
//
//   production: {endpoint: "registry-1:8081,registry-2:8081", tls: true, ca: /etc/fulmar/ca.crt, access-key: operator}
//
// In a value, $CONFIG_DIR stands for the folder of the file.
// Errors: NotFound (no such profile), InvalidArgument (an option that does not exist, or a wrong value).
absl::Status ApplyProfile(const std::string& path, const std::string& name, CLI::App& app);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_PROFILE_H_
