#ifndef FULMAR_BROKER_API_REDRIVE_GROUP_H_
#define FULMAR_BROKER_API_REDRIVE_GROUP_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"

// The group whose progress says which messages `dlq retry`, `dlq redrive` and `topic merge` have sent again, so that a
// second run goes on there. It belongs to no application, so its lag is nobody's. Each namespace has one.
namespace fulmar::broker {

inline std::string RedriveGroupOf(std::string_view name_space) {
  return absl::StrCat(name_space, name_space.empty() ? "" : "%", "FULMAR_REDRIVE");
}

inline bool IsRedriveGroup(std::string_view name) {
  return name == "FULMAR_REDRIVE" || name.ends_with("%FULMAR_REDRIVE");
}

// One call of these commands handles a batch. Its letters are stored in runs, each in a step of one or two
// milliseconds.
inline constexpr int32_t kMostLettersOfBatch = 1000;
inline constexpr size_t kLettersOfRun = 500;

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_REDRIVE_GROUP_H_
