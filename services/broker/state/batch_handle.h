#ifndef FULMAR_BROKER_STATE_BATCH_HANDLE_H_
#define FULMAR_BROKER_STATE_BATCH_HANDLE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/state/receipt_handle.h"
#include "services/common/base/ids.h"

// One handle for all messages of a delivery. It says of each message what a receipt handle would. Little-endian bytes:
//
//   u8 version=4 | u8 key id | u8 shard bytes | shard | u32 topic_id | u64 term | u64 instance | runs | 16 bytes tag
//   run: u32 queue | i64 offset | u32 attempt | u32 serial | u16 count
//
// The tag is that of receipt handles. With kDatedHandle, the first and the last store time follow the instance, as i64.
namespace fulmar::broker {

inline constexpr uint32_t kMaxBatchMessages = 1024;
inline constexpr size_t kHandleRunBytes = 22;

// What the handles of one delivery share, and what signs them.
struct HandleSource {
  std::string shard, group, topic;
  uint32_t topic_id = 0;
  Term term;
  uint64_t instance = 0;
  HandleKey key;
};

// Messages of one queue and attempt. Offset and serial grow by one from each to the next.
struct HandleRun {
  int32_t queue = 0;
  int64_t offset = 0;
  int32_t attempt = 0;
  uint32_t serial = 0;
  uint16_t count = 1;
};
// Makes the last run longer if `next` continues it.
void AppendHandleRun(const HandleRun& next, std::vector<HandleRun>& runs);

// `runs` have 1 to kMaxBatchMessages messages.
std::string EncodeBatchHandle(const HandleSource& source, const std::vector<HandleRun>& runs,
                              std::optional<StoreSpan> stored = {});

struct BatchHandle {
  uint8_t key_id = 0;
  ReceiptHandle common;  // without what the runs say; its shard is a view into the bytes
  std::vector<HandleRun> runs;
  uint32_t messages = 0;

  // Of the message number `at` in `run`.
  ReceiptHandle HandleOf(const HandleRun& run, uint32_t at) const;
};
// Does not look at the tag. Errors: InvalidReceiptHandle.
absl::StatusOr<BatchHandle> ParseBatchHandle(std::string_view bytes);
// Of bytes that ParseBatchHandle() has accepted.
bool VerifyBatchHandle(std::string_view bytes, const HandleKey& key, std::string_view group, std::string_view topic);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_BATCH_HANDLE_H_
