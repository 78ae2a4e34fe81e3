#include "services/messages/own_id.h"

#include "absl/strings/ascii.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::messages {

absl::Status CheckOwnId(std::string_view id) {
  unsigned char before = 0;
  for (const char letter : id) {
    const auto byte = static_cast<unsigned char>(letter);
    // In UTF-8, the control characters U+0080 to U+009F are C2 80 to C2 9F.
    if (absl::ascii_iscntrl(byte) || (before == 0xc2 && byte < 0xa0))
      return errors::IllegalMessageId("the messageId contains a control character");
    before = byte;
  }
  return absl::OkStatus();
}

absl::Status CheckOwnId(const v1::NewMessage& message) {
  FULMAR_RETURN_IF_ERROR(CheckOwnId(message.message_id()));
  if (message.has_delay() && !message.message_id().empty())
    return errors::BadRequest(
        "a message with a messageId needs deliverAt instead of delay, so that a repeat is the same");
  return absl::OkStatus();
}

}  // namespace fulmar::messages
