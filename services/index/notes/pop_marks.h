#ifndef FULMAR_INDEX_POP_MARKS_H_
#define FULMAR_INDEX_POP_MARKS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"

// The classic consumers of a group pop from a topic while their mark exists: an empty topic that is in no list, and
// that is deleted with either of the two. A new field in the group's definition would make the logs unreadable for the
// previous version, whereas every version replicates and backs up a topic.
namespace fulmar::index {

inline constexpr std::string_view kPopMarkPrefix = "%POP%";

// FNV-1a. It is stored, so it must never change.
inline uint64_t StoredHashOf(std::string_view name) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : name) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return hash;
}

// Both names together may be too long for a topic.
inline std::string PopMarkPart(std::string_view kind, std::string_view name) {
  return absl::StrCat(kind, absl::Hex(StoredHashOf(name), absl::kZeroPad16));
}
inline std::string GroupInPopMark(std::string_view group) { return PopMarkPart("g", group); }
inline std::string TopicInPopMark(std::string_view topic) { return PopMarkPart("t", topic); }

inline std::string PopMarkOf(std::string_view group, std::string_view topic) {
  return absl::StrCat(kPopMarkPrefix, GroupInPopMark(group), TopicInPopMark(topic));
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_POP_MARKS_H_
