#ifndef FULMAR_INDEX_MAY_CREATE_H_
#define FULMAR_INDEX_MAY_CREATE_H_

#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"

namespace fulmar::index {

// Whether a caller has the right to create a missing topic or group by using its name. The switches
// `definitions.auto_create_*` can still forbid it.
enum class MayCreate : bool { kNo, kYes };

// The answers to a caller who lacks that right.
inline absl::Status TopicNeedsCreating(std::string_view name) {
  return errors::TopicNotFound(absl::StrCat("topic '", name,
                                            "' does not exist: create it with `fulmarctl topic create ", name,
                                            "`, or add `create: true` to the user"));
}
inline absl::Status GroupNeedsCreating(std::string_view name) {
  return errors::ConsumerGroupNotFound(absl::StrCat("group '", name,
                                                    "' does not exist: create it with `fulmarctl group create ", name,
                                                    "`, or add `create: true` to the user"));
}

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_MAY_CREATE_H_
