#ifndef FULMAR_CLASSIC_BATCH_H_
#define FULMAR_CLASSIC_BATCH_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace fulmar::classic {

// One message of a batch (SEND_BATCH_MESSAGE). Views into the bytes that it was read from.
struct BatchEntry {
  int32_t flag = 0;
  std::string_view body, properties;
};

// The most that one request may hold, as in gRPC.
inline constexpr size_t kMaxBatchEntries = 1024;

// A batch is its entries after each other: u32 size of all | u32 0 | u32 0 | i32 flag | u32 + body | u16 + properties.
// Errors: InvalidArgument (no such entries, none, too many).
absl::StatusOr<std::vector<BatchEntry>> ParseBatch(std::string_view bytes);
void AppendBatchEntry(const BatchEntry& entry, std::string& out);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_BATCH_H_
