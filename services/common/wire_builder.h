#ifndef FULMAR_COMMON_WIRE_BUILDER_H_
#define FULMAR_COMMON_WIRE_BUILDER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "services/common/wire_writer.h"

namespace fulmar::wire {

// Writes the same bytes as Writer, for code that runs for each message. It owns its buffer, so a field costs one check
// for room and a few stores through a pointer. The buffer grows when it must.
class Builder {
 public:
  explicit Builder(size_t expected_bytes = 0) : buffer_(expected_bytes, '\0') {}

  size_t size() const { return size_; }
  // Valid until the next change.
  std::string_view view() const { return {buffer_.data(), size_}; }
  // Keeps the memory.
  void Clear() { size_ = 0; }
  std::string Take() && {
    buffer_.resize(std::exchange(size_, 0));
    return std::move(buffer_);
  }

  // Bytes that are encoded already.
  void Raw(std::string_view bytes) { EndAt(PutBytes(Room(bytes.size()), bytes)); }
  void Varint(uint64_t value) { EndAt(PutVarint(Room(kMostHeadBytes), value)); }
  void Number(uint32_t field, int64_t value) {
    EndAt(PutVarint(PutVarint(Room(kMostHeadBytes), field << 3), static_cast<uint64_t>(value)));
  }
  void NumberIfSet(uint32_t field, int64_t value) {
    if (value != 0) Number(field, value);
  }
  // Only tag and length; the caller adds `bytes` bytes.
  void Head(uint32_t field, size_t bytes) { EndAt(PutHead(Room(kMostHeadBytes), field, bytes)); }
  void Bytes(uint32_t field, std::string_view bytes) {
    EndAt(PutBytes(PutHead(Room(kMostHeadBytes + bytes.size()), field, bytes.size()), bytes));
  }
  void BytesIfSet(uint32_t field, std::string_view bytes) {
    if (!bytes.empty()) Bytes(field, bytes);
  }

  // A sub-message that `fill()` writes through this builder. One of 128 bytes or more is moved once.
  template <class Fill>
  void Message(uint32_t field, Fill&& fill) {
    Head(field, 0);
    const size_t begin = size_;
    fill();
    const size_t bytes = size_ - begin;
    if (bytes >= 0x80) OpenGap(begin, VarintBytes(bytes) - 1);
    PutVarint(buffer_.data() + begin - 1, bytes);
  }

  // A Timestamp or Duration from its parts.
  void Time(uint32_t field, int64_t seconds, int32_t nanos) {
    Message(field, [&] {
      NumberIfSet(1, seconds);
      NumberIfSet(2, nanos);
    });
  }
  // Of a time after 1970.
  void TimeMs(uint32_t field, int64_t ms) { Time(field, ms / 1000, static_cast<int32_t>(ms % 1000) * 1'000'000); }

 private:
  static constexpr size_t kMostHeadBytes = 5 + 10;  // a tag and a varint

  static char* PutVarint(char* at, uint64_t value) {
    for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
    *at++ = static_cast<char>(value);
    return at;
  }
  static char* PutHead(char* at, uint32_t field, size_t bytes) {
    return PutVarint(PutVarint(at, field << 3 | 2), bytes);
  }
  static char* PutBytes(char* at, std::string_view bytes) { return std::copy(bytes.begin(), bytes.end(), at); }

  char* Room(size_t bytes) {
    if (buffer_.size() - size_ < bytes) Grow(bytes);
    return buffer_.data() + size_;
  }
  void EndAt(const char* end) { size_ = static_cast<size_t>(end - buffer_.data()); }
  [[gnu::noinline]] void Grow(size_t bytes) { buffer_.resize(std::max(size_ + bytes, 2 * buffer_.size())); }
  [[gnu::noinline]] void OpenGap(size_t at, size_t bytes) {
    Room(bytes);
    std::memmove(buffer_.data() + at + bytes, buffer_.data() + at, size_ - at);
    size_ += bytes;
  }

  std::string buffer_;  // its size is the room
  size_t size_ = 0;
};

}  // namespace fulmar::wire

#endif  // FULMAR_COMMON_WIRE_BUILDER_H_
