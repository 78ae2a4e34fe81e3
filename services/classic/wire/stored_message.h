#ifndef FULMAR_CLASSIC_STORED_MESSAGE_H_
#define FULMAR_CLASSIC_STORED_MESSAGE_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/classic/wire/host.h"

namespace fulmar::classic {

// Bits of StoredMessage::sys_flag and of the header field of a send.
enum SysFlag : int32_t {
  kCompressed = 1,
  kMultiTags = 2,
  kHalfMessage = 4,
  kCommitted = 8,
  kRolledBack = 12,  // both bits
  kBornV6 = 16,
  kStoredV6 = 32,
  kCompression = 0x700,  // 0 and 3: zlib, 1: LZ4 frame, 2: zstd
};

// A message as consumers get it; the body of a pull's answer is some of these after each other. Big-endian:
//
//   u32 size | u32 magic | u32 crc of body | i32 queue | i32 flag | i64 offset | i64 position | i32 sys_flag | i64
//   born_ms | host | i64 store_ms | host | i32 reconsume_times | i64 0 | u32 + body | u8 + topic (u16 if it has more
//   than 127 bytes, with another magic) | u16 + properties
//
// Views belong to somebody else.
struct StoredMessage {
  int32_t queue = 0;
  int32_t flag = 0;      // the application's
  int64_t offset = 0;    // in the queue
  int64_t position = 0;  // by which the server finds it again; part of its offset message id
  int32_t sys_flag = 0;  // SysFlag; those of the hosts are set by AppendStoredMessage()
  int64_t born_ms = 0;
  Host born_host;
  int64_t store_ms = 0;
  Host store_host;
  int32_t reconsume_times = 0;  // how often it has failed
  std::string_view body;
  std::string_view topic;
  std::string_view properties;  // AppendProperty(); at most kMaxPropertyBytes
};

size_t StoredMessageBytes(const StoredMessage& message);
void AppendStoredMessage(const StoredMessage& message, std::string& out);
// Takes one off the front. Errors: DataLoss.
absl::StatusOr<StoredMessage> TakeStoredMessage(std::string_view& bytes);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_STORED_MESSAGE_H_
