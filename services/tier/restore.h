#ifndef FULMAR_TIER_RESTORE_H_
#define FULMAR_TIER_RESTORE_H_

#include <cstdint>
#include <string>

#include "services/log/backup/log_copy.h"
#include "services/tier/tiered_files.h"

namespace fulmar::tier {

// As log::RestoreLog(), from the pieces in `folder`. All of them are verified and stay where they are, so the new log
// needs little disk space. Errors: DataLoss (a piece is missing or damaged), as log::RestoreLog().
absl::StatusOr<log::CopiedLog> RestoreFromPieces(TieredFiles& files, Objects& objects, const std::string& folder,
                                                 const std::string& dir, uint64_t replica,
                                                 const log::CopyOptions& options = {});
// Lists the folder, and reads nothing. Errors: as Objects.
absl::StatusOr<log::RestoreSize> SizeOfPieces(Objects& objects, const std::string& folder);

}  // namespace fulmar::tier

#endif  // FULMAR_TIER_RESTORE_H_
