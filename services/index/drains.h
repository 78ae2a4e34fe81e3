#ifndef FULMAR_INDEX_DRAINS_H_
#define FULMAR_INDEX_DRAINS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace fulmar::index {

// The last `shard drain` of a shard, or its cancellation.
struct DrainMark {
  bool drained = false;
  uint64_t version = 0;  // It follows the clock, like that of any definition.
  friend bool operator==(const DrainMark&, const DrainMark&) = default;
};

// The marks by shard. The offset service decides them. Every shard keeps all of them, because a drained one may be gone
// when the service has lost its data.
using Drains = std::map<std::string, DrainMark>;

// Takes the marks of `given` that are newer than those of `own`. Passes over what no service can have written.
void TakeNewer(const Drains& given, Drains& own);

std::string Encode(const Drains& drains);
// Errors: DataLoss.
absl::StatusOr<Drains> DecodeDrains(std::string_view bytes);

// The key of their row in the index of either log.
inline constexpr std::string_view kDrainsKey = "D";

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_DRAINS_H_
