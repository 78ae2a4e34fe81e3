#include "services/common/grpc/message_reader.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "services/common/base/prefetch.h"

namespace fulmar::common {
namespace {

constexpr size_t kHead = 5;
// Room is made for what a client announces, up to here; beyond, for what it has sent.
constexpr size_t kMostAhead = (1 << 20) + (1 << 16);
// The same after a stream's first message. Replicas send each other entries of 4 MiB and a little.
constexpr size_t kMostAheadLater = (4 << 20) + (1 << 16);
// A buffer with so many bytes takes no further message.
constexpr size_t kFullBufferBytes = 1024;

size_t SizeOf(std::string_view head) {
  size_t size = 0;
  for (const char c : head.substr(1, 4)) size = size << 8 | static_cast<uint8_t>(c);
  return size;
}

}  // namespace

// As a string does, it at least doubles.
void MessageReader::Buffer::Reserve(size_t bytes) {
  if (bytes <= capacity) return;
  capacity = std::max(bytes, 2 * capacity);
  std::shared_ptr<char[]> larger = std::make_shared_for_overwrite<char[]>(capacity);
  view().copy(larger.get(), size);
  memory = std::move(larger);
}

void MessageReader::Buffer::Append(std::string_view bytes) {
  Reserve(size + bytes.size());
  if (bytes.data() != memory.get() + size) CopyPrefetching(bytes, memory.get() + size);
  size += bytes.size();
}

void MessageReader::Add(std::string_view bytes) {
  DropTaken();
  if (kept_.empty()) lent_ = bytes;
  else Store(bytes);
}

void MessageReader::Store(std::string_view bytes) {
  while (!bytes.empty()) {
    Buffer& buffer = OpenBuffer();
    const auto fill_to = [&](size_t size) {
      const std::string_view part = bytes.substr(0, size - std::min(size, buffer.size));
      buffer.Append(part);
      bytes.remove_prefix(part.size());
      return buffer.size >= size;
    };
    if (!fill_to(whole_ + kHead)) return;
    const size_t size = SizeOf(buffer.view().substr(whole_));
    if (buffer.view()[whole_] == 0) buffer.Reserve(whole_ + kHead + std::min({size, max_, has_given_ ? kMostAheadLater : kMostAhead}));
    if (fill_to(whole_ + kHead + size)) whole_ = buffer.size;
  }
}

Room MessageReader::RoomForRest() const {
  if (kept_.empty() || kept_.back().size < whole_ + kHead) return {};
  const Buffer& buffer = kept_.back();
  const size_t end = std::min(buffer.capacity, whole_ + kHead + SizeOf(buffer.view().substr(whole_)));
  return {{buffer.memory, buffer.memory.get() + buffer.size}, end - buffer.size};
}

MessageReader::Buffer& MessageReader::OpenBuffer() {
  if (!kept_.empty() && whole_ < kFullBufferBytes) return kept_.back();
  closed_bytes_ = kept_bytes();
  whole_ = 0;
  return kept_.emplace_back();
}

MessageReader::Buffer MessageReader::TakeFirstBuffer() {
  Buffer buffer = std::move(kept_.front());
  kept_.pop_front();
  taken_ = 0;
  if (!kept_.empty()) closed_bytes_ -= buffer.capacity;
  return buffer;
}

void MessageReader::DropTaken() {
  if (!kept_.empty() && taken_ == kept_.front().size) TakeFirstBuffer();
}

MessageReader::Result MessageReader::Next(std::string_view& message) {
  DropTaken();
  const std::string_view rest = kept_.empty() ? lent_ : kept_.front().view().substr(taken_);
  if (rest.size() < kHead) return Result::kMore;
  if (rest[0] != 0) return Result::kCompressed;
  const size_t size = SizeOf(rest);
  if (size > max_) return Result::kTooLarge;
  if (rest.size() - kHead < size) return Result::kMore;
  has_given_ = true;
  message = last_ = rest.substr(kHead, size);
  if (lent_.empty()) taken_ += kHead + size;
  else lent_.remove_prefix(kHead + size);
  return Result::kMessage;
}

SharedBytes MessageReader::Own() {
  // Whoever keeps the message keeps all that came with it.
  if (kept_.empty() || taken_ < kept_.front().size || last_.size() < taken_ / 2) return SharedBytes(std::string(last_));
  return {TakeFirstBuffer().memory, last_};
}

void MessageReader::Keep() {
  DropTaken();
  Store(std::exchange(lent_, {}));
}

}  // namespace fulmar::common
