#ifndef FULMAR_FULMAR_NODES_OLD_DATA_H_
#define FULMAR_FULMAR_NODES_OLD_DATA_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "services/common/files/files.h"
#include "services/fulmar/config/budgets.h"
#include "services/fulmar/config/process_options.h"

// Decides whether a server may migrate data of the format versions 1 to 3 (log/api/migration.h). A migration locks the
// older programs of a cluster out, so it needs the operator's consent unless the server is alone. All calls block.
namespace fulmar {

// `fulmar restore` leaves this empty file, which gives that consent for one log.
inline std::string MayMigratePath(const std::string& log_dir) { return log_dir + "/may-migrate"; }

// The value of LogOptions::may_migrate for the log in `log_dir`.
bool MayMigrate(common::Files& files, const ServerOptions& server, const std::string& log_dir);

enum class Evidence : uint8_t {
  kIndex,       // It takes milliseconds. If the index says nothing, the log's leader checks later.
  kIndexOrLog,  // A server that still runs may never have saved its index. Its log is then read.
};

// Comes before anything is written to the data folder, and changes nothing there. For a single server, it sets
// `server.migrate`. Errors: FailedPrecondition (a log has old data and may not migrate; names the ways out).
absl::Status AdmitData(common::Files& files, KeptLogs logs, ServerOptions& server,
                       Evidence evidence = Evidence::kIndex);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_NODES_OLD_DATA_H_
