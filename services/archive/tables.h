#ifndef FULMAR_ARCHIVE_TABLES_H_
#define FULMAR_ARCHIVE_TABLES_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/archive/database.h"

namespace fulmar::archive {

// Errors: InvalidArgument.
absl::Status CheckTableName(std::string_view table);

// Puts the quoted names of the tables in place of $T, $T_sources and $T_version.
std::string WithTables(std::string_view sql, std::string_view table);

// Creates what is missing, in the transaction that is open. If nothing is, it needs no right but to read the version.
absl::Status PrepareTables(Database& database, const std::string& table);

// The same for the column `filter`, which an archive without the right to add it does without. Returns whether it is
// there.
absl::StatusOr<bool> PrepareFilterColumn(Database& database, const std::string& table);

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_TABLES_H_
