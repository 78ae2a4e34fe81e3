#ifndef FULMAR_INDEX_SIGHTING_H_
#define FULMAR_INDEX_SIGHTING_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/common/base/history.h"
#include "services/common/base/ids.h"

namespace fulmar::index {

// What a shard has last seen of the offset service, or that service of a shard. From format version 4 on, each stores
// it in its own log. So a later leader that begins below `position` has lost data, whoever has restarted meanwhile.
//
// The position leaves out the records of sightings, or two idle logs would note each other's notes for ever.
struct Sighting {
  std::string shard = {};   // Empty if the offset service was seen.
  uint64_t log = 0;         // The identity of a shard's log.
  uint64_t leadership = 0;  // Tells leaders with the same term apart.
  Term term = {};
  LogPosition position = {};
  Term noted_in = {};  // The shard's own term, if it is the witness.
  History history = {};
  std::vector<uint64_t> replaced = {};  // The last histories that the witness has seen restores replace.

  // Sets the term and the history.
  void See(const Epoch& now);
  // Whether a log with this history would go back behind a restore or recovery.
  bool HasReplaced(const History& other) const;
  Epoch epoch() const { return {history, term}; }
  friend bool operator==(const Sighting&, const Sighting&) = default;
};

std::string Encode(const Sighting& sighting);
// Errors: DataLoss.
absl::StatusOr<Sighting> DecodeSighting(std::string_view bytes);

// In the index of either log.
inline constexpr char kSightingKind = 'W';
inline std::string SightingKey(std::string_view shard) { return kSightingKind + std::string(shard); }

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_SIGHTING_H_
