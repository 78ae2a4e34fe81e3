#ifndef FULMAR_COMMON_WIRE_BUILDER_H_
#define FULMAR_COMMON_WIRE_BUILDER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "services/common/base/bytes.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::wire {

// These write at a place that has room, and return where they have ended.
[[gnu::always_inline]] inline char* PutVarint(char* at, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
  *at++ = static_cast<char>(value);
  return at;
}
[[gnu::always_inline]] inline char* PutNumber(char* at, uint32_t field, int64_t value) {
  return PutVarint(PutVarint(at, field << 3), static_cast<uint64_t>(value));
}
[[gnu::always_inline]] inline char* PutHead(char* at, uint32_t field, size_t bytes) {
  return PutVarint(PutVarint(at, field << 3 | 2), bytes);
}
[[gnu::always_inline]] inline char* PutBytes(char* at, std::string_view bytes) {
  if (!bytes.empty()) std::memcpy(at, bytes.data(), bytes.size());
  return at + bytes.size();
}

// Writes the same bytes as Writer, for code that runs for each message. It owns its buffer, so a field costs one check
// for room and a few stores through a pointer. The buffer grows when it must, and is never filled with zeros.
class Builder {
 public:
  explicit Builder(size_t expected_bytes = 0) {
    if (expected_bytes > 0) Grow(expected_bytes);
  }
  // Begins in `buffer`, which has room for so many bytes.
  Builder(std::shared_ptr<char[]> buffer, size_t room) : buffer_(std::move(buffer)), room_(room) {}
  Builder(Builder&& other) noexcept { *this = std::move(other); }
  Builder& operator=(Builder&& other) noexcept {
    buffer_ = std::move(other.buffer_);
    room_ = std::exchange(other.room_, 0);
    size_ = std::exchange(other.size_, 0);
    return *this;
  }

  size_t size() const { return size_; }
  // Valid until the next change.
  std::string_view view() const { return {buffer_.get(), size_}; }
  // The memory that will be written next; only to prefetch it.
  std::string_view unused() const { return {buffer_.get() + size_, room_ - size_}; }
  // Keeps the memory.
  void Clear() { size_ = 0; }
  // Copies the bytes.
  std::string Take() && { return std::string(view()); }
  // Gives the buffer away, without a copy.
  common::SharedBytes Share() && {
    const std::string_view bytes = view();
    room_ = size_ = 0;
    return {std::move(buffer_), bytes};
  }

  // For several fields with one check: the caller puts at most so many bytes at the result, and then calls EndAt().
  [[gnu::always_inline]] char* Room(size_t bytes) {
    if (room_ - size_ < bytes) Grow(bytes);
    return buffer_.get() + size_;
  }
  void EndAt(const char* end) { size_ = static_cast<size_t>(end - buffer_.get()); }

  // Replaces bytes that are written already.
  void Overwrite(size_t at, std::string_view bytes) { PutBytes(buffer_.get() + at, bytes); }
  // Bytes that are encoded already.
  [[gnu::always_inline]] void Raw(std::string_view bytes) { EndAt(PutBytes(Room(bytes.size()), bytes)); }
  void Varint(uint64_t value) { EndAt(PutVarint(Room(kMostHeadBytes), value)); }
  [[gnu::always_inline]] void Number(uint32_t field, int64_t value) {
    EndAt(PutNumber(Room(kMostHeadBytes), field, value));
  }
  [[gnu::always_inline]] void NumberIfSet(uint32_t field, int64_t value) {
    if (value != 0) Number(field, value);
  }
  // Only tag and length; the caller adds `bytes` bytes.
  [[gnu::always_inline]] void Head(uint32_t field, size_t bytes) { EndAt(PutHead(Room(kMostHeadBytes), field, bytes)); }
  [[gnu::always_inline]] void Bytes(uint32_t field, std::string_view bytes) {
    EndAt(PutBytes(PutHead(Room(kMostHeadBytes + bytes.size()), field, bytes.size()), bytes));
  }
  [[gnu::always_inline]] void BytesIfSet(uint32_t field, std::string_view bytes) {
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
    PutVarint(buffer_.get() + begin - 1, bytes);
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

  [[gnu::noinline]] void Grow(size_t bytes) {
    room_ = std::max(size_ + bytes, 2 * room_);
    std::shared_ptr<char[]> larger = std::make_shared_for_overwrite<char[]>(room_);
    PutBytes(larger.get(), view());
    buffer_ = std::move(larger);
  }
  [[gnu::noinline]] void OpenGap(size_t at, size_t bytes) {
    Room(bytes);
    std::memmove(buffer_.get() + at + bytes, buffer_.get() + at, size_ - at);
    size_ += bytes;
  }

  std::shared_ptr<char[]> buffer_;
  size_t room_ = 0, size_ = 0;
};

}  // namespace fulmar::wire

#endif  // FULMAR_COMMON_WIRE_BUILDER_H_
