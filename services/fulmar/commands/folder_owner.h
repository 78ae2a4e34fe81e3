#ifndef FULMAR_FULMAR_COMMANDS_FOLDER_OWNER_H_
#define FULMAR_FULMAR_COMMANDS_FOLDER_OWNER_H_

#include <string>

#include "absl/status/status.h"

namespace fulmar {

// For root: the files that this thread and its later threads make belong to the owner of `folder`, or of the nearest
// folder above it that exists. So the server can open them. The process may still read whatever root may, such as a
// backup. It does nothing for other users, whom the folder's rights stop.
// Errors: PermissionDenied (the system does not allow it; names the user as whom to run the command).
absl::Status WriteAsOwnerOf(const std::string& folder);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_COMMANDS_FOLDER_OWNER_H_
