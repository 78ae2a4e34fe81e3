#include "services/common/grpc/call_context.h"

#include <array>
#include <cstdint>
#include <cstring>

#include "absl/strings/numbers.h"
#include "services/common/system_clock.h"

namespace fulmar::common {
namespace {

constexpr size_t kUsualHeaderBytes = 512;

}  // namespace

void CallContext::AddHeader(std::string_view name, std::string_view value) {
  if (headers_.empty()) headers_.reserve(kUsualHeaderBytes);
  const std::array<uint32_t, 2> sizes = {static_cast<uint32_t>(name.size()), static_cast<uint32_t>(value.size())};
  headers_.append(reinterpret_cast<const char*>(sizes.data()), sizeof sizes);
  headers_.append(name);
  headers_.append(value);
}

std::string_view CallContext::Header(std::string_view name) const {
  std::array<uint32_t, 2> sizes;
  for (std::string_view rest = headers_; !rest.empty(); rest.remove_prefix(sizeof sizes + sizes[0] + sizes[1])) {
    std::memcpy(sizes.data(), rest.data(), sizeof sizes);
    if (sizes[0] == name.size() && rest.substr(sizeof sizes, sizes[0]) == name) return rest.substr(sizeof sizes + sizes[0], sizes[1]);
  }
  return {};
}

void CallContext::Begin(std::string peer, bool is_certified, uint64_t connection_id) {
  peer_ = std::move(peer);
  connection_id_ = connection_id;
  is_certified_ = is_certified;
  const absl::Duration timeout = ParseGrpcTimeout(Header("grpc-timeout"));
  if (timeout != absl::InfiniteDuration()) deadline_ = SystemClock().Steady() + timeout;
}

absl::Duration CallContext::Remaining() const { return deadline_ == absl::InfiniteDuration() ? deadline_ : deadline_ - SystemClock().Steady(); }

absl::Duration ParseGrpcTimeout(std::string_view text) {
  constexpr size_t kMostDigits = 8;
  if (text.size() < 2 || text.size() > kMostDigits + 1) return absl::InfiniteDuration();
  int64_t number = 0;
  for (const char digit : text.substr(0, text.size() - 1)) {
    if (digit < '0' || digit > '9') return absl::InfiniteDuration();
    number = number * 10 + (digit - '0');
  }
  switch (text.back()) {
    case 'H': return absl::Hours(number);
    case 'M': return absl::Minutes(number);
    case 'S': return absl::Seconds(number);
    case 'm': return absl::Milliseconds(number);
    case 'u': return absl::Microseconds(number);
    case 'n': return absl::Nanoseconds(number);
    default: return absl::InfiniteDuration();
  }
}

std::string EncodeGrpcMessage(std::string_view text) {
  constexpr char kHex[] = "0123456789ABCDEF";
  std::string encoded;
  encoded.reserve(text.size());
  for (const char c : text) {
    const auto byte = static_cast<uint8_t>(c);
    if (byte >= 0x20 && byte <= 0x7e && byte != '%') {
      encoded += c;
    } else {
      encoded += '%';
      encoded += kHex[byte >> 4];
      encoded += kHex[byte & 15];
    }
  }
  return encoded;
}

std::string DecodeGrpcMessage(std::string_view encoded) {
  std::string text;
  text.reserve(encoded.size());
  for (size_t i = 0; i < encoded.size(); ++i) {
    int byte = 0;
    if (encoded[i] == '%' && i + 2 < encoded.size() && absl::SimpleHexAtoi(encoded.substr(i + 1, 2), &byte)) {
      text += static_cast<char>(byte);
      i += 2;
    } else {
      text += encoded[i];
    }
  }
  return text;
}

}  // namespace fulmar::common
