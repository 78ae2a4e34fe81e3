#ifndef FULMAR_MESSAGES_OWN_ID_H_
#define FULMAR_MESSAGES_OWN_ID_H_

#include <string_view>

#include "absl/status/status.h"
#include "fulmar/messages/v1/messages.pb.h"

namespace fulmar::messages {

// Checks the id that a sender has chosen, if there is one. Errors: IllegalMessageId; BadRequest if the message also has
// a delay.
absl::Status CheckOwnId(const v1::NewMessage& message);
absl::Status CheckOwnId(std::string_view id);

}  // namespace fulmar::messages

#endif  // FULMAR_MESSAGES_OWN_ID_H_
