#include "services/common/encoding/wire_reader.h"

#include <simdjson.h>

#include <cstring>

namespace fulmar::wire {
namespace {

// As deep as the generated parser goes.
constexpr int kMaxGroupDepth = 100;
constexpr int kMaxShortVarintBytes = 5;  // of tags and lengths
constexpr int kMaxVarintBytes = 10;

}  // namespace

bool Reader::NextOfAnyKind() {
  if (ReadTag() && type_ != WireType::kEndGroup && ReadValue()) return true;
  Fail();
  return false;
}

inline bool Reader::ReadTag() {
  const char* begin = at_;
  uint64_t tag = 0;
  if (!ReadVarint(tag) || at_ - begin > kMaxShortVarintBytes) return false;
  field_ = static_cast<uint32_t>(tag) >> 3;
  type_ = static_cast<WireType>(tag & 7);
  return field_ != 0;
}

inline bool Reader::ReadVarint(uint64_t& value) {
  uint64_t sum = 0;
  for (int i = 0; i < kMaxVarintBytes && at_ + i != end_; ++i) {
    const auto byte = static_cast<uint8_t>(at_[i]);
    sum |= static_cast<uint64_t>(byte & 0x7f) << (7 * i);
    if (byte >= 0x80) continue;
    at_ += i + 1;
    value = sum;
    return true;
  }
  return false;
}

bool Reader::Skip(uint64_t bytes) {
  if (bytes > static_cast<uint64_t>(end_ - at_)) return false;
  at_ += bytes;
  return true;
}

inline bool Reader::ReadValue() {
  switch (type_) {
    case WireType::kVarint: return ReadVarint(varint_);
    case WireType::kFixed64: return Skip(8);
    case WireType::kFixed32: return Skip(4);
    case WireType::kGroup: return SkipGroup();
    case WireType::kBytes: {
      const char* begin = at_;
      uint64_t size = 0;
      if (!ReadVarint(size) || at_ - begin > kMaxShortVarintBytes || !Skip(size)) return false;
      bytes_ = {at_ - size, static_cast<size_t>(size)};
      return true;
    }
    default: return false;  // kEndGroup without a group; 6 and 7 do not exist
  }
}

// Groups are a form that nobody writes any more, but an unknown field may be one. Without recursion: depth is not stack.
bool Reader::SkipGroup() {
  uint32_t open[kMaxGroupDepth];
  int depth = 0;
  const uint32_t outer = field_;
  open[depth++] = field_;
  while (depth > 0) {
    if (at_ == end_ || !ReadTag()) return false;
    if (type_ == WireType::kEndGroup) {
      if (field_ != open[--depth]) return false;
    } else if (type_ == WireType::kGroup) {
      if (depth == kMaxGroupDepth) return false;
      open[depth++] = field_;
    } else if (!ReadValue()) {
      return false;
    }
  }
  field_ = outer;
  type_ = WireType::kGroup;
  return true;
}

bool IsUtf8(std::string_view text) { return simdjson::validate_utf8(text.data(), text.size()); }

}  // namespace fulmar::wire
