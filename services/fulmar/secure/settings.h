#ifndef FULMAR_FULMAR_SECURE_SETTINGS_H_
#define FULMAR_FULMAR_SECURE_SETTINGS_H_

#include <string>

#include "services/fulmar/secure/plan.h"

// The texts of the files with settings. They name other files by $CONFIG_DIR, so a folder works wherever it is copied.
namespace fulmar::secure {

// The whole fulmar.yaml of a machine.
std::string ConfigurationOf(const Machine& machine, const Plan& plan);
// The lines of that file which make the machine a peer.
std::string PeerSettingsOf(const Machine& machine, const Plan& plan);
// The profiles of fulmarctl.
std::string ProfilesOf(const Plan& plan);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_SETTINGS_H_
