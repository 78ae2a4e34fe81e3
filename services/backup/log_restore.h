#ifndef FULMAR_BACKUP_LOG_RESTORE_H_
#define FULMAR_BACKUP_LOG_RESTORE_H_

#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup/generation.h"
#include "services/backup/source_log.h"
#include "services/backup/target.h"
#include "services/log/backup/log_copy.h"

namespace fulmar::backup {

// As log::RestoreLog(), from one log of a generation. With `partial`, damaged pieces at the beginning are left out, and
// the log ends at the first damage after them.
// Errors: DataLoss, NotFound (with `partial`: nothing is left of the log), as log::RestoreLog() and Target.
absl::StatusOr<log::CopiedLog> RestoreCopy(Target& target, const LogCopy& copy, common::Files& files,
                                           const std::string& dir, uint64_t replica,
                                           const log::CopyOptions& options = {});

// Reads only the last piece. Errors: as Target.
absl::StatusOr<log::RestoreSize> SizeOfCopy(Target& target, const LogCopy& copy);

// Reads and checks everything as RestoreCopy() does, and writes nothing. Errors: DataLoss, as Target.
absl::StatusOr<log::CopiedLog> VerifyCopy(Target& target, const LogCopy& copy, const log::CopyOptions& options = {});

// Each record of a log, in order, with its position. Errors: those of `visit`, DataLoss, as Target or SourceLog.
using VisitRecord = absl::FunctionRef<absl::Status(const log::RecordView&, LogPosition)>;
absl::Status ReadRecords(Target& target, const LogCopy& copy, const log::CopyOptions& options, VisitRecord visit);
absl::Status ReadRecords(SourceLog& source, VisitRecord visit);

}  // namespace fulmar::backup

#endif  // FULMAR_BACKUP_LOG_RESTORE_H_
