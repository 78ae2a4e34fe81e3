#ifndef FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_
#define FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_

#include <cstddef>
#include <string_view>

#include "absl/status/statusor.h"
#include "fulmar/client/message.h"
#include "services/client/producer/packer.h"

namespace fulmar::ctl {

using client::internal::kMaxBodyBytes;
// A line has the body twice: as text, which escapes can double, and in Base64, which adds a third.
inline constexpr size_t kMaxJsonLineBytes = 4 * kMaxBodyBytes;

// The reverse of MessageJson(): reads id, body, tag, keys, properties, message group and priority, and unpacks a
// compressed body. The topic stays empty. Errors: InvalidArgument, which names the field.
absl::StatusOr<client::Message> MessageOfJson(std::string_view line);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_
