#ifndef FULMAR_OFFSET_CORE_OPTIONS_H_
#define FULMAR_OFFSET_CORE_OPTIONS_H_

#include <cstddef>
#include <cstdint>

#include "absl/time/time.h"
#include "services/common/base/format_version.h"
#include "services/log/api/replicated_log.h"
#include "services/offset/core/log_compaction.h"

namespace fulmar::offset {

struct LedgerOptions {
  absl::Duration default_lease = absl::Minutes(1), min_lease = absl::Seconds(1), max_lease = absl::Hours(12);
  absl::Duration default_ttl = absl::Hours(7 * 24), min_ttl = absl::Seconds(1), max_ttl = absl::Hours(90 * 24);
  size_t max_key_bytes = 256, max_holder_bytes = 256, max_result_bytes = 4096;
  size_t max_waiting = 10000;  // calls whose key another call is changing; more are refused with TooManyRequests
  absl::Duration cleanup_interval = absl::Seconds(1);
  size_t cleanup_slice = 512;  // entries that one record removes; between two slices others get their turn
};

struct DeletionOptions {
  absl::Duration keep = absl::Hours(24);
  size_t max_kept = 10'000;  // beyond that, the oldest are purged early
};

struct OffsetCoreOptions {
  log::LogOptions log;
  LogCompaction::Options compaction;
  LedgerOptions ledger;
  DeletionOptions deleted;
  size_t max_progress_record_bytes = 1 << 20;  // above, entries of one write go into several records
  size_t max_deletions = 65536;                // newest ones remembered for watchers
  size_t max_waiting = 100000;  // requests that wait for the log; more are refused with ResourceExhausted
  size_t max_auto_topics = 10000, max_auto_groups = 10000;  // with so many, a client that names one more creates none
  absl::Duration start_grace = absl::Seconds(5);            // how long requests wait for the first leader
  uint32_t first_format_version = kNewestFormatVersion;     // of a new cluster
};

struct OffsetEnv : log::LogEnv {
  index::KvStore& kv;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_OPTIONS_H_
