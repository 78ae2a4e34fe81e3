#include "services/http1/http_message.h"

#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/common/base/cut_text.h"

namespace fulmar::http1 {
namespace {

constexpr size_t kMaxErrorText = 2048;

std::string PercentDecoded(std::string_view text) {
  std::string plain;
  for (size_t at = 0; at < text.size(); ++at) {
    const auto is_digit = [&](size_t i) { return absl::ascii_isxdigit(static_cast<unsigned char>(text[i])); };
    if (text[at] == '%' && at + 2 < text.size() && is_digit(at + 1) && is_digit(at + 2)) {
      plain += absl::HexStringToBytes(text.substr(at + 1, 2));
      at += 2;
    } else {
      plain += text[at] == '+' ? ' ' : text[at];
    }
  }
  return plain;
}

}  // namespace

std::string RequestHead::Parameter(std::string_view name) const {
  for (const std::string_view part : absl::StrSplit(query, '&')) {
    if (part.starts_with(name) && part.substr(name.size()).starts_with('='))
      return PercentDecoded(part.substr(name.size() + 1));
  }
  return "";
}

std::string RequestHead::Header(std::string_view name) const {
  std::string joined;
  for (const auto& [key, value] : headers) {
    if (key == name) absl::StrAppend(&joined, joined.empty() ? "" : ",", value);
  }
  return joined;
}

int HttpStatusOf(const absl::Status& error) {
  if (absl::IsInvalidArgument(error) || absl::IsFailedPrecondition(error) || absl::IsOutOfRange(error)) return 400;
  if (absl::IsUnauthenticated(error)) return 401;
  if (absl::IsPermissionDenied(error)) return 403;
  if (absl::IsNotFound(error)) return 404;
  if (absl::IsAlreadyExists(error) || absl::IsAborted(error)) return 409;
  if (absl::IsResourceExhausted(error)) return 429;
  if (absl::IsCancelled(error)) return 499;
  if (absl::IsUnimplemented(error)) return 501;
  if (absl::IsUnavailable(error)) return 503;
  if (absl::IsDeadlineExceeded(error)) return 504;
  return 500;
}

Response ErrorResponse(const absl::Status& error, std::optional<int> http_status) {
  const std::string code =
      absl::IsCancelled(error) ? "canceled" : absl::AsciiStrToLower(absl::StatusCodeToString(error.code()));
  const nlohmann::json body = {{"code", code}, {"message", common::CutText(error.message(), kMaxErrorText)}};
  return {.status = http_status.value_or(HttpStatusOf(error)),
          .headers = {{"Content-Type", "application/json"}, {"Cache-Control", "no-store"}},
          .body = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

}  // namespace fulmar::http1
