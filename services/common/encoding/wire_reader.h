#ifndef FULMAR_COMMON_WIRE_READER_H_
#define FULMAR_COMMON_WIRE_READER_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace fulmar::wire {

enum class WireType : uint8_t { kVarint = 0, kFixed64 = 1, kBytes = 2, kGroup = 3, kEndGroup = 4, kFixed32 = 5 };

// Steps through the fields of one protobuf message. Never reads outside of its bytes, whatever they are.
//   for (Reader in(bytes); in.Next();) switch (in.field()) { case 1: name = in.bytes(); ... }   then ask ok()
class Reader {
 public:
  explicit Reader(std::string_view bytes) : at_(bytes.data()), end_(bytes.data() + bytes.size()) {}

  // To the next field; false at the end and on damage.
  bool Next() { return at_ != end_ && (NextShort() || NextRare()); }
  // As Next(), but only to a field that has this one byte as its tag. False: nothing was read, and Next() may still find such a field.
  bool NextIf(uint8_t tag) { return end_ - at_ >= 2 && static_cast<uint8_t>(*at_) == tag && ReadShort(tag, at_ + 1); }
  bool ok() const { return ok_; }

  uint32_t field() const { return field_; }
  WireType type() const { return type_; }
  bool Is(WireType type) const { return type_ == type; }
  uint64_t varint() const { return varint_; }         // of a kVarint
  std::string_view bytes() const { return bytes_; }   // of a kBytes
  // For a field found to be damaged inside: ends the walk.
  void Fail() { ok_ = false; at_ = end_; }

 private:
  // Most fields have one or two bytes of tag, and a length or value below 2^35. False: this one is different, and nothing was read.
  bool NextShort() {
    if (end_ - at_ < 2) return false;
    const char* at = at_;
    uint32_t tag = static_cast<uint8_t>(*at++);
    if (tag >= 0x80) {
      tag = (tag & 0x7f) | uint32_t{static_cast<uint8_t>(*at++)} << 7;
      if (tag >= 1 << 14 || at == end_) return false;
    }
    return tag >> 3 != 0 && ReadShort(tag, at);
  }
  // The field's length or value begins at `at`, which is not the end.
  [[gnu::always_inline]] bool ReadShort(uint32_t tag, const char* at) {
    auto byte = static_cast<uint8_t>(*at++);
    uint64_t value = byte & 0x7f;
    for (int shift = 7; byte >= 0x80; shift += 7) {
      if (at == end_ || shift == 35) return false;
      byte = static_cast<uint8_t>(*at++);
      value |= static_cast<uint64_t>(byte & 0x7f) << shift;
    }
    const auto type = static_cast<WireType>(tag & 7);
    if (type == WireType::kBytes && value <= static_cast<uint64_t>(end_ - at)) {
      bytes_ = {at, static_cast<size_t>(value)};
      at_ = at + value;
    } else if (type == WireType::kVarint) {
      varint_ = value;
      at_ = at;
    } else {
      return false;
    }
    field_ = tag >> 3;
    type_ = type;
    return true;
  }
  // With another reader, so that no call gets the address of this one, which can then stay in registers.
  bool NextRare() {
    Reader rest({at_, static_cast<size_t>(end_ - at_)});
    ok_ = rest.NextOfAnyKind();
    at_ = rest.at_;
    field_ = rest.field_;
    type_ = rest.type_;
    varint_ = rest.varint_;
    bytes_ = {rest.bytes_.data(), rest.bytes_.size()};
    return ok_;
  }
  bool NextOfAnyKind();
  bool ReadTag();
  bool ReadVarint(uint64_t& value);
  bool ReadValue();
  bool Skip(uint64_t bytes);
  bool SkipGroup();

  const char* at_;
  const char* end_;
  uint32_t field_ = 0;
  WireType type_ = WireType::kVarint;
  uint64_t varint_ = 0;
  std::string_view bytes_;
  bool ok_ = true;
};

// As protobuf demands of `string` fields: no overlong forms, no surrogates, nothing above U+10FFFF.
bool IsUtf8(std::string_view text);

}  // namespace fulmar::wire

#endif  // FULMAR_COMMON_WIRE_READER_H_
