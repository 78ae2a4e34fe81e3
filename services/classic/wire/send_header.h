#ifndef FULMAR_CLASSIC_SEND_HEADER_H_
#define FULMAR_CLASSIC_SEND_HEADER_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "services/classic/wire/frame.h"

namespace fulmar::classic {

// The header fields of a message to send. SEND_MESSAGE spells them out; its successors write one letter for each.
struct SendHeader {
  std::string topic, producer_group;
  int32_t queue = -1;  // that the client has chosen; below 0: any
  int32_t flag = 0, sys_flag = 0;
  int64_t born_ms = 0;
  std::string properties;
  bool is_batch = false;
  int32_t reconsume_times = 0, max_reconsume_times = -1;  // of a failed message that a consumer sends again
};

// Errors: InvalidArgument names the field by its long name.
absl::StatusOr<SendHeader> ParseSendHeader(const Frame& request);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_SEND_HEADER_H_
