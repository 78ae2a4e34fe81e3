#ifndef FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_
#define FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "fulmar/client/message.h"
#include "services/client/producer/packer.h"

namespace fulmar::ctl {

using client::internal::kMaxBodyBytes;
// A line has the body twice: as text, which escapes can double, and in Base64, which adds a third.
inline constexpr size_t kMaxJsonLineBytes = 4 * kMaxBodyBytes;

// With its old id, a dedup window could take a message for a repeated send.
enum class MessageIds : uint8_t { kNew, kKept };

// The reverse of MessageJson(). It reads a message as the HTTP port does, and also unpacks a compressed body. The topic
// stays empty. Errors: InvalidArgument, which names the field.
absl::StatusOr<client::Message> MessageOfJson(const std::string& json, MessageIds ids);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_MESSAGE_INPUT_H_
