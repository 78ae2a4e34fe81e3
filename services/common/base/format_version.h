#ifndef FULMAR_COMMON_FORMAT_VERSION_H_
#define FULMAR_COMMON_FORMAT_VERSION_H_

#include <algorithm>
#include <cstdint>

// The format version of a cluster says which records its logs may contain (docs/formats.md). It rises only when the
// operator finalises an upgrade, so that the previous program can take over again until then.
namespace fulmar {

inline constexpr uint32_t kFirstFormatVersion = 1;
inline constexpr uint32_t kFormatWithSubscriptions = 2;   // and with the counts of their balances
inline constexpr uint32_t kFormatWithLastingFilters = 3;  // and with all else that version 0.3.0 adds
inline constexpr uint32_t kFormatWithUndelete = kFormatWithLastingFilters;
inline constexpr uint32_t kFormatWithChannels = kFormatWithLastingFilters;
inline constexpr uint32_t kFormatWithKindsOfReaders = 4;
inline constexpr uint32_t kFormatWithChannelRuns = kFormatWithKindsOfReaders;  // and with numbers in channels
inline constexpr uint32_t kFormatWithIdentities = kFormatWithKindsOfReaders;   // rosters and sightings
inline constexpr uint32_t kFormatWithDrains = kFormatWithKindsOfReaders;
inline constexpr uint32_t kFormatWithSafeDefaults = 5;  // and with all else that version 0.5.0 adds
inline constexpr uint32_t kNewestFormatVersion = kFormatWithSafeDefaults;

// Programs and logs from before format versions say 0.
inline uint32_t FormatVersionOf(uint32_t said) { return std::max(said, kFirstFormatVersion); }

}  // namespace fulmar

#endif  // FULMAR_COMMON_FORMAT_VERSION_H_
