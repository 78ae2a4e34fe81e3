#ifndef FULMAR_COMMON_FORMAT_VERSION_H_
#define FULMAR_COMMON_FORMAT_VERSION_H_

#include <cstdint>

// The format version of a cluster says which records its logs may contain (docs/formats.md). It rises only when the
// operator finalises an upgrade, so that the previous program can take over again until then.
namespace fulmar {

// Servers run in these two versions. A leader migrates an older log before it serves (log/api/migration.h).
inline constexpr uint32_t kOldestRunningFormat = 4;
inline constexpr uint32_t kNewestFormatVersion = 5;

// Each use of this constant is a branch that lets version 0.4.0 take over again. The next release deletes them.
inline constexpr uint32_t kFormatWithSafeDefaults = 5;

// These constants only serve to apply the entries of older logs, from which an index can still be built.
inline constexpr uint32_t kFirstFormatVersion = 1;  // of a log without a format record
inline constexpr uint32_t kFormatWithChannelRuns = 4;

}  // namespace fulmar

#endif  // FULMAR_COMMON_FORMAT_VERSION_H_
