#include "services/common/grpc/call_context.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>

#include "absl/strings/numbers.h"
#include "services/common/system/system_clock.h"

namespace fulmar::common {
namespace {

constexpr size_t kUsualHeaderBytes = 512;

}  // namespace

size_t CallContext::SlotOf(std::string_view name) { return name.empty() ? 0 : (5 * name.size() + static_cast<uint8_t>(name.back())) % kSlots; }

void CallContext::AddHeader(std::string_view name, std::string_view value) {
  const std::array<uint32_t, 2> sizes = {static_cast<uint32_t>(name.size()), static_cast<uint32_t>(value.size())};
  const size_t at = header_bytes_;
  header_bytes_ += sizeof sizes + name.size() + value.size();
  if (header_bytes_ > headers_.size()) headers_.resize(std::max({header_bytes_, 2 * headers_.size(), kUsualHeaderBytes}));
  char* const out = headers_.data() + at;
  std::memcpy(out, sizes.data(), sizeof sizes);
  std::copy(value.begin(), value.end(), std::copy(name.begin(), name.end(), out + sizeof sizes));
  if (uint32_t& first = first_in_slot_[SlotOf(name)]; first == 0) first = static_cast<uint32_t>(at + 1);
}

std::string_view CallContext::Header(std::string_view name) const {
  const size_t first = first_in_slot_[SlotOf(name)];
  if (first == 0) return {};
  std::array<uint32_t, 2> sizes;
  std::string_view rest(headers_.data(), header_bytes_);
  for (rest.remove_prefix(first - 1); !rest.empty(); rest.remove_prefix(sizeof sizes + sizes[0] + sizes[1])) {
    std::memcpy(sizes.data(), rest.data(), sizeof sizes);
    if (sizes[0] == name.size() && rest.substr(sizeof sizes, sizes[0]) == name) return rest.substr(sizeof sizes + sizes[0], sizes[1]);
  }
  return {};
}

void CallContext::Begin(std::string peer, bool is_certified, uint64_t connection_id) {
  peer_ = std::move(peer);
  connection_id_ = connection_id;
  is_certified_ = is_certified;
  SetTimeout(ParseGrpcTimeout(Header("grpc-timeout")));
}

void CallContext::SetTimeout(absl::Duration timeout) { deadline_ = timeout == absl::InfiniteDuration() ? timeout : SystemClock().Steady() + timeout; }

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
