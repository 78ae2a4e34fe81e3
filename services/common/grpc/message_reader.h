#ifndef FULMAR_COMMON_GRPC_MESSAGE_READER_H_
#define FULMAR_COMMON_GRPC_MESSAGE_READER_H_

#include <cstddef>
#include <list>
#include <memory>
#include <string_view>

#include "services/common/base/bytes.h"
#include "services/common/http2/placed_read.h"

namespace fulmar::common {

// Cuts gRPC's messages out of the bytes of a stream: compressed (1 byte), size (4, big-endian), message.
//
//   Add(bytes) ─► Next()… ─► Keep()
//
// A message that came in one piece is never copied. Any other is copied once, into room for all of it, unless its bytes are put there.
class MessageReader {
 public:
  enum class Result { kMessage, kMore /* is needed */, kCompressed, kTooLarge };

  explicit MessageReader(size_t max_message_bytes) : max_(max_message_bytes) {}

  // The bytes stay until Keep().
  void Add(std::string_view bytes);
  // `message` lasts until the next call. The two errors stay.
  Result Next(std::string_view& message);
  // The message that Next() gave last, to keep. A long one that came in pieces is not copied for it. Once, and before any other call.
  SharedBytes Own();
  // Copies what is left of the last Add().
  void Keep();

  // The room for the rest of a message that has begun. Add() does not copy bytes that are at its begin already.
  Room RoomForRest() const;

  // Memory that is taken here, with the room for what was announced.
  size_t kept_bytes() const { return kept_.empty() ? 0 : closed_bytes_ + kept_.back().capacity; }
  // Nothing will be read any more.
  void Drop() { *this = MessageReader(max_); }

  // Before the first message.
  void SetMax(size_t max_message_bytes) { max_ = max_message_bytes; }
  size_t max_message_bytes() const { return max_; }

 private:
  struct Buffer {
    std::shared_ptr<char[]> memory;
    size_t size = 0, capacity = 0;
    std::string_view view() const { return {memory.get(), size}; }
    void Reserve(size_t bytes);
    void Append(std::string_view bytes);
  };

  void Store(std::string_view bytes);
  Buffer& OpenBuffer();
  Buffer TakeFirstBuffer();
  void DropTaken();

  size_t max_;
  bool has_given_ = false;  // a whole message
  // Buffers of whole messages; only the last may end with an incomplete one. A long message ends its buffer, so Own() can give that away.
  std::list<Buffer> kept_;
  size_t taken_ = 0;         // of the first buffer
  size_t whole_ = 0;         // of the last buffer: the bytes of its complete messages
  size_t closed_bytes_ = 0;  // the memory of all but the last
  std::string_view lent_;  // what was added and comes after kept_, which is empty then
  std::string_view last_;  // that Next() gave
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_MESSAGE_READER_H_
