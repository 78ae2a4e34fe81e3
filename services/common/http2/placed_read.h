#ifndef FULMAR_COMMON_HTTP2_PLACED_READ_H_
#define FULMAR_COMMON_HTTP2_PLACED_READ_H_

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <string_view>

#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"

namespace fulmar::common {

// Memory in which a stream would put its next bytes.
struct Room {
  std::shared_ptr<char[]> memory;
  size_t size = 0;
};

// One read of a socket that puts the rest of a long message where its stream wants it, so that nobody has to copy it.
//
//   the socket  | data | head | data | head | data | whatever follows |
//   the room    | data | data | data |
//
// It guesses that full frames of this stream come next. If something else does, the rest is copied as after any read.
class PlacedRead {
 public:
  // A message with a smaller room is short, and not worth a read of its own.
  static constexpr size_t kLeastRoomBytes = 32 << 10;
  // Enough for the headers of the next request, and so little that its message is placed too.
  static constexpr size_t kFollowingBytes = 2048;

  // `left_of_frame` bytes of data come before the next head, and `frame_bytes` after each. It reads no more than
  // `buffer` holds. Borrows: `buffer`.
  PlacedRead(Room room, size_t left_of_frame, size_t frame_bytes, std::span<char> buffer);
  PlacedRead(const PlacedRead&) = delete;
  PlacedRead& operator=(const PlacedRead&) = delete;

  std::span<iovec> pieces() { return {pieces_.data(), pieces_.size()}; }
  size_t wanted() const { return wanted_; }
  // Gives the `size` bytes that have come to `receive`, in their order. A piece stays in the room only if `is_in_place`
  // says that the stream is about to put just these bytes there.
  void Deliver(size_t size, absl::FunctionRef<bool(std::string_view)> is_in_place,
               absl::FunctionRef<void(std::string_view)> receive);

 private:
  static constexpr size_t kHeadBytes = 9, kMostFrames = 16, kMostPieces = 2 * kMostFrames + 2;

  void Add(char* at, size_t size);
  bool IsInRoom(const iovec& piece) const;

  const Room room_;  // The stream may drop it while its bytes are delivered.
  const std::span<char> buffer_;
  std::array<char, kMostFrames * kHeadBytes + kFollowingBytes> beside_;
  absl::InlinedVector<iovec, kMostPieces> pieces_;
  size_t wanted_ = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_PLACED_READ_H_
