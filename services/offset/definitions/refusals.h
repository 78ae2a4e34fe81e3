#ifndef FULMAR_OFFSET_DEFINITIONS_REFUSALS_H_
#define FULMAR_OFFSET_DEFINITIONS_REFUSALS_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/index/definitions.h"
#include "services/offset/state/offset_state.h"

namespace fulmar::offset {

// A topic or group is created automatically if a client has only named it. That has a limit.
enum class Creation : uint8_t { kAskedFor, kAutomatic };

inline absl::Status NoSuchTopic(std::string_view name) {
  return errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist"));
}
inline absl::Status NoSuchGroup(std::string_view name) {
  return errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' does not exist"));
}

inline absl::Status TooMany(std::string_view kind, std::string_view name, size_t count) {
  return errors::TooManyRequests(absl::StrCat(kind, " '", name, "' does not exist, and with ", count, " ", kind,
                                              "s none is made by itself any more (definitions.auto_create_max_", kind,
                                              "s)"));
}

// Refuses a topic or group with settings that the cluster's format cannot store. The first shard decides that format.
template <class Definition>
absl::Status CheckFitsFormat(const Definition& wanted, const OffsetState& state) {
  absl::Status fits = index::CheckStorable(wanted, state.format_version());
  if (fits.ok() || !state.is_new()) return fits;
  return errors::HaNotAvailable(
      absl::StrCat("the settings of '", wanted.name, "' can be stored once the first shard has started"));
}

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DEFINITIONS_REFUSALS_H_
