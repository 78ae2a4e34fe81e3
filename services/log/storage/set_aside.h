#ifndef FULMAR_LOG_SET_ASIDE_H_
#define FULMAR_LOG_SET_ASIDE_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/files/files.h"

namespace fulmar::log {

// A replica whose log is damaged begins anew, and the others fill it. Until they have taken it in, the damaged files stay in DIR.damaged: should
// too many replicas be damaged at once, they are what is left.
// All of these block. Nobody has the log in `dir` open. Errors: as Files.

// Puts the log in `dir` aside, in one step. When an older one is there already, that one stays, and this one is removed: the others had not
// filled it yet.
absl::Status SetAside(common::Files& files, const std::string& dir);
// For a replica without a log that must wait for the others in the same way, instead of founding a new log with them.
absl::Status SetAsideNothing(common::Files& files, const std::string& dir);
// Whether one is there: the log in `dir` may be a part of what this replica had acknowledged.
absl::StatusOr<bool> IsSetAside(common::Files& files, const std::string& dir);
// Once the others have taken the replica in. Fine when there is none.
absl::Status RemoveSetAside(common::Files& files, const std::string& dir);

// Damage that no start would meet, found while the log was in use: the next start is to know of it.
absl::Status ReportDamage(common::Files& files, const std::string& dir, std::string_view damage);
// DataLoss with what was reported; OK when nothing was.
absl::Status ReportedDamage(common::Files& files, const std::string& dir);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_SET_ASIDE_H_
