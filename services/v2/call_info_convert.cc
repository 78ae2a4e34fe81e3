#include "services/v2/call_info_convert.h"

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"

namespace fulmar::v2edge {
namespace {

std::string_view Header(const common::CallContext& context, std::string_view name) { return absl::StripAsciiWhitespace(context.Header(name)); }

uint64_t NumberIn(std::string_view header, uint64_t otherwise) {
  uint64_t number = 0;
  return !header.empty() && absl::SimpleAtoi(header, &number) ? number : otherwise;
}

}  // namespace

std::string_view NamespaceOf(const common::CallContext& context) { return Header(context, "x-mq-namespace"); }

CallInfo CallInfoOf(const common::CallContext& context) {
  const std::string_view to_gateway = context.Header(kConnectionHeader);
  return {.client_id = Header(context, "x-mq-client-id"),
          .name_space = NamespaceOf(context),
          .language = Header(context, "x-mq-language"),
          .remaining = context.Remaining(),
          .caller = context.caller(),
          .connection = NumberIn(to_gateway, context.connection_id()),
          .nonce = NumberIn(context.Header(kNonceHeader), 0),
          .address = context.peer(),
          .is_passed_on = !to_gateway.empty(),
          .guest = context.Header(kGuestHeader)};
}

}  // namespace fulmar::v2edge
