#include "services/v2/call_info_convert.h"

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"

namespace fulmar::v2edge {
namespace {

std::string_view Header(const common::CallContext& context, std::string_view name) { return absl::StripAsciiWhitespace(context.Header(name)); }

uint64_t ConnectionOf(const common::CallContext& context) {
  uint64_t to_gateway = 0;
  return absl::SimpleAtoi(context.Header(kConnectionHeader), &to_gateway) ? to_gateway : context.connection_id();
}

uint64_t NonceOf(const common::CallContext& context) {
  uint64_t nonce = 0;
  return absl::SimpleAtoi(context.Header(kNonceHeader), &nonce) ? nonce : 0;
}

}  // namespace

CallInfo CallInfoOf(const common::CallContext& context) {
  return {.client_id = Header(context, "x-mq-client-id"),
          .name_space = Header(context, "x-mq-namespace"),
          .language = Header(context, "x-mq-language"),
          .remaining = context.Remaining(),
          .caller = context.caller(),
          .connection = ConnectionOf(context),
          .nonce = NonceOf(context),
          .address = context.peer(),
          .is_passed_on = !context.Header(kConnectionHeader).empty(),
          .guest = context.Header(kGuestHeader)};
}

}  // namespace fulmar::v2edge
