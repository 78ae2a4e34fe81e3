#ifndef FULMAR_ARCHIVE_ARCHIVE_OPTIONS_H_
#define FULMAR_ARCHIVE_ARCHIVE_OPTIONS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "services/common/options/options.h"

namespace fulmar {

#define ARCHIVE_OPTIONS(OPTION)                                                                                       \
  OPTION(std::vector<std::string>, endpoints, {"127.0.0.1:8081"}, IsHostPort(), kRestart,                             \
         "Addresses of all registries, or of the standalone server.")                                                 \
  OPTION(std::string, metrics, "127.0.0.1:9465", HostPortOrEmpty(), kRestart,                                         \
         "Address of the HTTP port for Prometheus (/metrics) and health checks (/healthz). Empty: none.")             \
  OPTION(std::string, tls_mode, "off", OneOf("off", "on"), kRestart, "Whether to call the servers over TLS.")         \
  OPTION(std::string, tls_authority, "", Any(), kRestart,                                                             \
         "PEM file with the authority that issued the servers' certificates. Empty: the system's authorities.")       \
  OPTION(std::string, access_key, "", Any(), kRestart,                                                                \
         "User that the archive is for the servers. It needs sub on the topics, groups with archive.group, and pub "  \
         "on the dead letters of that group.")                                                                        \
  OPTION(std::string, secret_file, "", Any(), kRestart, "File with the secret key of archive.access_key.")            \
  OPTION(std::string, database, "postgresql:///postgres", NotEmpty(), kRestart,                                       \
         "PostgreSQL database: a connection URI or string. The password can also come from PGPASSFILE or "            \
         "PGPASSWORD.")                                                                                               \
  OPTION(std::string, table, "fulmar_messages", NotEmpty(), kRestart,                                                 \
         "Table for the messages. The archive creates it, and others whose names begin in the same way.")             \
  OPTION(std::string, group, "fulmar-archive", NotEmpty(), kRestart,                                                  \
         "Consumer group of this archive. Archives with different topics or filters need different groups.")          \
  OPTION(std::vector<std::string>, topics, {}, Any(), kRestart, "The topics to archive.")                             \
  OPTION(std::string, tags, "*", NotEmpty(), kRestart, "Only messages with these tags: \"a || b\".")                  \
  OPTION(std::string, sql, "", Any(), kRestart,                                                                       \
         "Only messages that match this SQL92 expression over their properties. It replaces archive.tags.")           \
  OPTION(absl::Duration, older_than, absl::ZeroDuration(), Between(absl::ZeroDuration(), absl::Hours(24 * 3660)),     \
         kRestart, "Only messages that were stored at least this long ago.")                                          \
  OPTION(int32_t, rows_per_second, 0, Between(0, 1000000000), kRestart, "Maximum rate of the archive. 0: no limit.")  \
  OPTION(absl::Duration, timeout, absl::Seconds(30), Between(absl::Seconds(1), absl::Hours(24)), kRestart,            \
         "How long a statement may take, and the database may be silent. With archive.once, the archive gives up on " \
         "what "                                                                                                      \
         "has failed for twice as long.")                                                                             \
  OPTION(                                                                                                             \
      int32_t, max_rejected, 10, Between(0, 1000000000), kRestart,                                                    \
      "When the database rejects this many messages in a row, the archive waits until it accepts one. 0: no limit.")  \
  OPTION(bool, once, false, Any(), kRestart,                                                                          \
         "Whether to end when everything is archived, for transfers that are started every night.")
FULMAR_OPTIONS(ArchiveOptions, "archive", "tls", ARCHIVE_OPTIONS);

}  // namespace fulmar

#endif  // FULMAR_ARCHIVE_ARCHIVE_OPTIONS_H_
