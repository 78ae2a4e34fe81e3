#include "services/broker/state/message_retries.h"

#include <algorithm>
#include <optional>

#include "absl/strings/numbers.h"
#include "services/broker/state/message_ttl.h"

namespace fulmar::broker {

int32_t RetriesOf(const MessageView& message) {
  int32_t retries = 0;
  const std::optional<std::string_view> text = FindUserProperty(message.user, kRetriesProperty);
  return text && absl::SimpleAtoi(*text, &retries) ? std::max(retries, 0) : 0;
}

}  // namespace fulmar::broker
