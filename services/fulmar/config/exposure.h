#ifndef FULMAR_FULMAR_CONFIG_EXPOSURE_H_
#define FULMAR_FULMAR_CONFIG_EXPOSURE_H_

#include "absl/status/status.h"
#include "services/common/security/access_control.h"
#include "services/fulmar/config/process_options.h"

// What a configuration exposes to other machines. These functions do not look at the role, because one file may serve
// all roles, and `fulmar config --check` knows none.
namespace fulmar {

// Refuses a server that other machines could use without credentials, or that would send them its signature in
// plaintext, unless a setting allows that. Errors: InvalidArgument, with the ways on.
absl::Status CheckExposure(const ProcessOptions& options);

security::AccessOptions AccessOptionsOf(const ProcessOptions& options);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CONFIG_EXPOSURE_H_
