#include "services/common/http2/placed_read.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace fulmar::common {
namespace {

std::string_view BytesOf(const iovec& piece) { return {static_cast<const char*>(piece.iov_base), piece.iov_len}; }

}  // namespace

PlacedRead::PlacedRead(Room room, size_t left_of_frame, size_t frame_bytes, std::span<char> buffer)
    : room_(std::move(room)), buffer_(buffer) {
  const size_t most = std::min(room_.size, buffer.size() - beside_.size());
  size_t placed = std::min(left_of_frame, most);
  Add(room_.memory.get(), placed);
  char* beside = beside_.data();
  for (size_t frames = 0; frames < kMostFrames && placed < most; ++frames, beside += kHeadBytes) {
    const size_t size = std::min(frame_bytes, most - placed);
    Add(beside, kHeadBytes);
    Add(room_.memory.get() + placed, size);
    placed += size;
  }
  if (placed == room_.size) Add(beside, kFollowingBytes);
}

void PlacedRead::Add(char* at, size_t size) {
  if (size > 0) pieces_.push_back({at, size});
  wanted_ += size;
}

bool PlacedRead::IsInRoom(const iovec& piece) const {
  const std::less<const void*> is_below;
  return !is_below(piece.iov_base, room_.memory.get()) && is_below(piece.iov_base, room_.memory.get() + room_.size);
}

void PlacedRead::Deliver(size_t size, absl::FunctionRef<bool(std::string_view)> is_in_place,
                         absl::FunctionRef<void(std::string_view)> receive) {
  // What was taken for a head may be data, which the stream then copies over the first bytes of the next piece.
  std::array<std::array<char, kHeadBytes>, kMostPieces> first_bytes;
  size_t count = 0;
  for (; size > 0; size -= pieces_[count++].iov_len) {
    pieces_[count].iov_len = std::min(size, pieces_[count].iov_len);
    BytesOf(pieces_[count]).copy(first_bytes[count].data(), kHeadBytes);
  }
  size_t next = 0, copied = 0;
  for (; next < count && (!IsInRoom(pieces_[next]) || is_in_place(BytesOf(pieces_[next]))); ++next)
    receive(BytesOf(pieces_[next]));
  for (; next < count; copied += pieces_[next++].iov_len) {
    const size_t bytes = BytesOf(pieces_[next]).copy(buffer_.data() + copied, buffer_.size() - copied);
    std::copy_n(first_bytes[next].data(), std::min(bytes, kHeadBytes), buffer_.data() + copied);
  }
  if (copied > 0) receive({buffer_.data(), copied});
}

}  // namespace fulmar::common
